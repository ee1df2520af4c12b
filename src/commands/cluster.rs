//! Selects the cluster that a command works on.

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::deployments::explain_unsupported_deployment;
use crate::api::objects::{NamespaceScope, PodFilter, get_workload, list_pods, list_stateful_sets};
use crate::api::secret::with_password_from_secret;
use crate::cli::CommandLine;
use crate::failure::{Exit, Failure, FailureKind};
use crate::model::cluster::peer_sets::without_declared_peers;
use crate::model::names::{Ordinal, Target};
use crate::model::target_name::TargetName;
use crate::output::Printer;
use crate::output::prompt::{can_prompt_choice, prompt_choice};
use crate::process::{Process, Terminal};

/// Selects the named StatefulSet, or the only one in the namespace. If there are several, the user
/// chooses one at the terminal.
///
/// # Errors
/// If no StatefulSet is found, or if there are several and the user chooses none.
pub async fn select_target(
    api: &Api,
    named: Option<String>,
    terminal: Terminal,
) -> Result<Target, Failure> {
    let namespace = api.namespace().to_owned();
    if let Some(name) = named {
        return Ok(Target { namespace, name });
    }

    let scope = NamespaceScope::Namespace(&namespace);
    let sets = list_stateful_sets(api, scope, None).await?;
    let clusters = without_declared_peers(&sets);
    let mut names: Vec<String> = clusters.iter().map(|set| set.name.clone()).collect();
    let index = match names.len() {
        0 => {
            let text = format!("no StatefulSet in namespace {namespace} runs MariaDB");
            let failure = Failure::new(FailureKind::NotFound, text)
                .with_hint("name another namespace with -n");
            return Err(explain_unsupported_deployment(api, scope, None, failure).await);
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
            return Err(Failure::new(FailureKind::Usage, text).with_hint("name one of them"));
        }
    };

    Ok(Target {
        name: names.swap_remove(index),
        namespace,
    })
}

/// Connects to the API server, and selects the cluster for a command that only reads it: the named
/// one, that of a named pod, or the only one.
pub async fn connect_and_select(
    request: &CommandLine,
    named: Option<&TargetName>,
    process: &Process,
) -> Result<(Api, TargetName), Failure> {
    let flags = (&request.connection).into();
    let api = connect(&flags, &process.env, process.home.as_deref()).await?;
    let api = with_password_from_secret(api, request.password_from.as_ref(), false).await?;

    let name = match named {
        Some(name) => resolve_pod_to_cluster(&api, name).await,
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
    let found = select_target(api, named.map(|target| target.name().to_owned()), terminal).await?;
    if assume_yes && named.is_none() {
        return Err(Failure::new(
            FailureKind::Usage,
            "-y requires the name of the cluster".to_owned(),
        )
        .with_hint(format!("the only one is {}", found.name)));
    }
    Ok(found)
}

/// The StatefulSet of the pod `named`, if no StatefulSet has that name itself. Otherwise `named`.
pub async fn resolve_pod_to_cluster(api: &Api, named: &TargetName) -> TargetName {
    let (TargetName::AnyKind(name), Some((set, ordinal))) = (named, parse_pod_name(named.name()))
    else {
        return named.clone();
    };

    let namespace = api.namespace();
    let only_pod = PodFilter::Ordinals {
        set,
        ordinals: ordinal.number()..ordinal.number().saturating_add(1),
    };
    let (namesake, owner, pods) = Box::pin(futures::future::join3(
        get_workload(api, namespace, name),
        get_workload(api, namespace, set),
        list_pods(api, NamespaceScope::Namespace(namespace), &only_pod),
    ))
    .await;

    // The pod may be missing at the moment, or remain from a larger StatefulSet.
    let is_member = owner.is_ok_and(|owner| {
        owner.desired_ordinals().any(|desired| desired == ordinal)
            || pods.is_ok_and(|pods| pods.into_values().flatten().next().is_some())
    });
    if is_member && namesake.is_err_and(|failure| failure.kind == FailureKind::NotFound) {
        TargetName::StatefulSet(set.to_owned())
    } else {
        named.clone()
    }
}

/// Splits the name of a pod into the name of its StatefulSet and its ordinal.
pub fn parse_pod_name(pod: &str) -> Option<(&str, Ordinal)> {
    pod.rsplit_once('-')
        .and_then(|(set, _)| Some((set, Ordinal::from_pod_name(set, pod)?)))
}

pub fn report_invalid_pod_name(pod: &str, printer: &mut Printer) -> Exit {
    let text = format!("{pod} is no pod of a StatefulSet: their names end in a number");
    printer.print_failure(&Failure::new(FailureKind::Usage, text))
}
