//! Selects the cluster that a command works on.

use api::Api;
use api::connection::connect;
use api::lookup::workloads::{get_workload, get_workload_of_kind, list_pods_of, list_workloads};
use api::objects::NamespaceScope;
use api::process::{Process, Terminal};
use api::secret::with_password_from_secret;
use diagnose::MissingFact;
use model::cluster::peer_sets::without_declared_peers;
use model::failure::{Failure, FailureKind};
use model::kubernetes::set_role::is_meant_for_replicas;
use model::kubernetes::target_name::TargetName;
use model::kubernetes::{Workload, WorkloadKind};
use model::names::{Target, deployment_of_pod, stateful_set_of_pod};

use crate::flags::global::GlobalArgs;
use crate::output::prompt::{can_prompt_choice, prompt_choice};

/// Turns any form of a name into the name of the cluster. Whether a plain name exists is left to
/// the first check, which saves a request.
pub async fn resolve_target(api: &Api, named: &TargetName) -> Result<TargetName, Failure> {
    let namespace = api.namespace();
    let workload = match named {
        TargetName::MariaDb(_) => None,
        TargetName::Workload(WorkloadKind::Pod, pod) => Some(workload_of_pod(api, pod).await?),
        TargetName::Workload(kind, name) => {
            match Box::pin(get_workload_of_kind(api, namespace, *kind, name)).await {
                // The check says more about a StatefulSet that is missing.
                Err(_) if *kind == WorkloadKind::StatefulSet && is_no_cluster(api, name).await => {
                    None
                }
                found => Some(found?),
            }
        }
        TargetName::AnyKind(name) => {
            let may_be_pod = stateful_set_of_pod(name)
                .or(deployment_of_pod(name))
                .is_some();
            if may_be_pod && is_no_cluster(api, name).await {
                workload_of_pod(api, name).await.ok()
            } else {
                None
            }
        }
    };
    Ok(workload.map_or_else(|| named.clone(), |it| TargetName::AnyKind(it.name)))
}

async fn is_no_cluster(api: &Api, name: &str) -> bool {
    let found = get_workload(api, api.namespace(), name).await;
    found.is_err_and(|it| matches!(it.kind, FailureKind::NotFound | FailureKind::Forbidden))
}

/// The workload of a pod. The pod may be missing at the moment, or have been replaced.
pub async fn workload_of_pod(api: &Api, pod: &str) -> Result<Workload, Failure> {
    let namespace = api.namespace();
    let message = format!("there is no pod {pod} of a MariaDB server in namespace {namespace}");
    let not_found = Failure::not_found(message)
        .with_hint("`kubectl mariadb status` shows the pods of every cluster of the namespace");

    let owners = [
        (WorkloadKind::StatefulSet, stateful_set_of_pod(pod)),
        (WorkloadKind::Deployment, deployment_of_pod(pod)),
    ];
    for (kind, name) in owners {
        let Some(name) = name else { continue };
        match Box::pin(get_workload_of_kind(api, namespace, kind, name)).await {
            Ok(owner)
                if owner
                    .ordinal_of_pod(pod)
                    .is_some_and(|it| owner.includes_ordinal(it))
                    || has_pod(api, &owner, pod).await? =>
            {
                return Ok(owner);
            }
            Err(failure) if failure.kind != FailureKind::NotFound => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }

    // A single pod, or one in whose name Kubernetes has cut off a long name of a Deployment.
    let listed = match list_workloads(api, NamespaceScope::Namespace(namespace), None).await {
        Err(failure) if failure.kind == FailureKind::Forbidden => return Err(not_found),
        listed => listed?,
    };
    for workload in listed.found {
        if !workload.is_stateful_set() && has_pod(api, &workload, pod).await? {
            return Ok(workload);
        }
    }
    Err(not_found)
}

async fn has_pod(api: &Api, workload: &Workload, name: &str) -> Result<bool, Failure> {
    let pods = list_pods_of(api, workload).await?;
    Ok(pods.iter().any(|pod| pod.name == name))
}

/// Selects the named cluster, or the only one in the namespace. If there are several, the user
/// chooses one at the terminal.
///
/// # Errors
/// If no cluster is found, or if there are several and the user chooses none.
pub async fn select_target(
    api: &Api,
    named: Option<&TargetName>,
    terminal: Terminal,
) -> Result<Target, Failure> {
    let namespace = api.namespace().to_owned();
    if let Some(named) = named {
        // A command that may change the cluster takes a pod only as `pod/NAME`.
        let name = match named {
            TargetName::AnyKind(name) => name.clone(),
            _ => Box::pin(resolve_target(api, named))
                .await?
                .name()
                .to_owned(),
        };
        return Ok(Target { namespace, name });
    }

    let scope = NamespaceScope::Namespace(&namespace);
    let listed = list_workloads(api, scope, None).await?;
    let mut clusters = without_declared_peers(&listed.found);
    // Scripts rely on the only StatefulSet being the default.
    let set_count = clusters.iter().filter(|it| it.is_stateful_set()).count();
    if set_count == 1 && !can_prompt_choice(terminal) {
        clusters.retain(|it| it.is_stateful_set());
    }
    let mut names: Vec<String> = clusters.iter().map(|set| set.name.clone()).collect();
    let index = match names.len() {
        0 => {
            return Err(no_cluster_failure(
                scope,
                None,
                &observe::unlisted_kinds(&listed),
            ));
        }
        1 => 0,
        _ if can_prompt_choice(terminal) => {
            let chosen =
                prompt_choice(&format!("Which cluster of namespace {namespace}?"), &names).await;
            chosen.ok_or_else(|| {
                Failure::new(
                    FailureKind::Declined,
                    "no cluster was chosen, and nothing was changed",
                )
            })?
        }
        _ => {
            let text = format!(
                "namespace {namespace} has several clusters: {}",
                names.join(", ")
            );
            return Err(Failure::usage(text).with_hint("name one of them"));
        }
    };

    Ok(Target {
        name: names.swap_remove(index),
        namespace,
    })
}

/// Connects to the API server, and reads the password of `--password-from`.
pub async fn connect_with_password(
    global: &GlobalArgs,
    process: &Process,
    is_all_namespaces: bool,
) -> Result<Api, Failure> {
    let flags = (&global.connection).into();
    let api = connect(&flags, &process.env, process.home.as_deref()).await?;
    with_password_from_secret(api, global.password_from.as_ref(), is_all_namespaces).await
}

/// Like [`connect_with_password`], for a command that sends a single request before its first check.
pub async fn connect_for_checks(global: &GlobalArgs, process: &Process) -> Result<Api, Failure> {
    let api = connect_with_password(global, process, false).await?;
    api.open_spare_connections();
    Ok(api)
}

/// Connects to the API server, and selects the cluster for a command that only reads it: the named
/// one, that of a named pod, or the only one.
pub async fn connect_and_select(
    global: &GlobalArgs,
    named: Option<&TargetName>,
    process: &Process,
) -> Result<(Api, TargetName), Failure> {
    let api = connect_with_password(global, process, false).await?;

    let name = match named {
        Some(name) => Box::pin(resolve_target(&api, name)).await?,
        None => TargetName::AnyKind(select_target(&api, None, process.terminal).await?.name),
    };
    Ok((api, name))
}

/// Selects the cluster for a command that changes it. With `--yes`, the user must name it.
pub async fn select_target_to_change(
    api: &Api,
    named: Option<&TargetName>,
    assume_yes: bool,
    terminal: Terminal,
) -> Result<Target, Failure> {
    // A cluster from a list would not have been confirmed.
    let terminal = if assume_yes {
        Terminal::default()
    } else {
        terminal
    };
    let found = select_target(api, named, terminal).await?;
    if assume_yes && named.is_none() {
        return Err(
            Failure::usage("-y requires the name of the cluster".to_owned())
                .with_hint(format!("the only one is {}", found.name)),
        );
    }

    // The command changes more than the pod that was named, and no plan is confirmed.
    if let Some(pod) = named
        .map(TargetName::name)
        .filter(|it| assume_yes && *it != found.name)
    {
        let workload = get_workload(api, &found.namespace, &found.name).await?;
        if workload.is_stateful_set() && (workload.replicas > 1 || is_meant_for_replicas(&workload))
        {
            let text =
                format!("-y requires the name of the cluster, and {pod} is only one of its pods");
            return Err(Failure::usage(text).with_hint(format!("the cluster is {}", found.name)));
        }
    }
    Ok(found)
}

pub fn no_cluster_failure(
    scope: NamespaceScope<'_>,
    selector: Option<&str>,
    unlisted: &[MissingFact],
) -> Failure {
    let mut failure = no_workload_failure(scope, selector);
    for MissingFact { subject, why, .. } in unlisted {
        failure.message = format!("{}; {subject} could not be listed: {why}", failure.message);
    }
    failure
}

fn no_workload_failure(scope: NamespaceScope<'_>, selector: Option<&str>) -> Failure {
    let labels = selector
        .map(|selector| format!(" with the labels {selector}"))
        .unwrap_or_default();
    match scope {
        NamespaceScope::Namespace(namespace) => {
            Failure::not_found(format!("no StatefulSet or Deployment{labels} in namespace {namespace} runs MariaDB"))
                .with_hint("use -n for another namespace, or -A for all")
        }
        NamespaceScope::AllNamespaces => Failure::not_found(format!("no StatefulSet or Deployment{labels} in any namespace runs MariaDB"))
            .with_hint("check that this is the right API server: `kubectl config get-contexts`, then --context"),
    }
}
