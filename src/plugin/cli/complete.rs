//! Shell completion: `__complete`, and the program's second name `kubectl_complete-mariadb`.

mod partial_line;
mod protocol;

use std::time::Duration;

use futures::future::join;
use tokio::time::Instant;

use api::Api;
use api::connection::connect;
use api::connection::flags::ConnectionFlags;
use api::lookup::names;
use api::lookup::names::KubeconfigNames;
use api::lookup::workloads::{list_pods_of, list_workloads};
use api::objects::NamespaceScope;
use api::process::{Process, run_async};
use diagnose::report::rules;
use model::failure::{Exit, Failure};
use model::kubernetes::WorkloadKind;
use model::kubernetes::target_name::TargetName;

pub use self::partial_line::words_to_complete;
use self::partial_line::{CursorContext, ExpectedWord, NameKind, Suggestion, parse_to_cursor};
use self::protocol::{CompletionFallback, Completions};
use crate::flags::duration;
use crate::flags::global::ConnectionArgs;

/// The time limit for shell completion, measured from the start of the program to the end of its
/// output. It is short because the user is waiting at the prompt.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(150);

/// The environment variable that extends the time limit for shell completion. A distant API server
/// may need that, because TCP, TLS and the request take three round trips.
const TIMEOUT_ENV_VAR: &str = "KUBECTL_MARIADB_COMPLETION_TIMEOUT";

/// The part of the shell completion time limit that is reserved for starting the program and
/// writing its output.
const STARTUP_TIME_ALLOWANCE: Duration = Duration::from_millis(15);

/// Completes the last of `words`, which is at the cursor. Failures are not printed: the message
/// would appear in the middle of the line that is being typed.
pub fn complete_words(words: &[String], process: &Process) -> Completions {
    let CursorContext {
        expected_word,
        typed_prefix,
        connection,
    } = parse_to_cursor(words);
    let (candidates, otherwise) = match expected_word {
        ExpectedWord::OneOf(words) => (words, CompletionFallback::Nothing),
        ExpectedWord::Files => (Vec::new(), CompletionFallback::Files),
        ExpectedWord::FreeText => (Vec::new(), CompletionFallback::Nothing),
        ExpectedWord::Names(names) => {
            let found = connection.map(|connection| {
                suggest_names(
                    names,
                    &typed_prefix,
                    &non_interactive_connection_flags(&connection),
                    process,
                )
            });
            (
                found.and_then(Result::ok).unwrap_or_default(),
                CompletionFallback::Nothing,
            )
        }
    };
    Completions::new(candidates, &typed_prefix, otherwise)
}

fn suggest_names(
    names: NameKind,
    typed_prefix: &str,
    flags: &ConnectionFlags,
    process: &Process,
) -> Result<Vec<Suggestion>, Failure> {
    let without_description = |names: Vec<String>| {
        names
            .into_iter()
            .map(|name| Suggestion::new(name, ""))
            .collect()
    };
    let kubeconfig = |part: fn(KubeconfigNames) -> Vec<String>| {
        names::read_kubeconfig_names(flags, &process.env, process.home.as_deref())
            .map(|names| without_description(part(names)))
    };

    match names {
        NameKind::ExplainCodes => Ok(suggest_finding_and_exit_codes()),
        NameKind::Contexts => kubeconfig(|names| names.contexts),
        NameKind::KubeconfigClusters => kubeconfig(|names| names.clusters),
        NameKind::KubeconfigUsers => kubeconfig(|names| names.users),
        NameKind::Namespaces => query_with_timeout(flags, process, async |api| {
            Ok(without_description(
                names::list_namespace_names(&api).await?,
            ))
        }),
        NameKind::Nodes => query_with_timeout(flags, process, async |api| {
            Ok(without_description(names::list_node_names(&api).await?))
        }),
        NameKind::Clusters => query_with_timeout(flags, process, async |api| {
            suggest_clusters(&api, typed_prefix).await
        }),
        NameKind::Pods => query_with_timeout(flags, process, async |api| {
            suggest_pods(&api, typed_prefix).await
        }),
    }
}

/// Returns the connection flags for shell completion. They forbid a credential plugin to prompt,
/// because the user is in the middle of typing a command.
fn non_interactive_connection_flags(connection: &ConnectionArgs) -> ConnectionFlags {
    ConnectionFlags {
        is_unattended: true,
        ..connection.into()
    }
}

fn suggest_finding_and_exit_codes() -> Vec<Suggestion> {
    let findings = rules::all_rules()
        .iter()
        .map(|rule| Suggestion::new(rule.code, rule.title));
    findings
        .chain(
            Exit::ALL
                .iter()
                .map(|exit| Suggestion::new(exit.code().to_string(), exit.meaning())),
        )
        .collect()
}

/// Queries the API server, and returns no suggestions if the time limit is exceeded.
fn query_with_timeout(
    flags: &ConnectionFlags,
    process: &Process,
    query: impl AsyncFnOnce(Api) -> Result<Vec<Suggestion>, Failure>,
) -> Result<Vec<Suggestion>, Failure> {
    run_async(process.signals, async {
        let deadline =
            Instant::now() + completion_timeout(process).saturating_sub(STARTUP_TIME_ALLOWANCE);
        let answer =
            async { query(connect(flags, &process.env, process.home.as_deref()).await?).await };
        tokio::time::timeout_at(deadline, answer)
            .await
            .unwrap_or_else(|_| Ok(Vec::new()))
    })
}

fn completion_timeout(process: &Process) -> Duration {
    process
        .env
        .get(TIMEOUT_ENV_VAR)
        .and_then(|text| duration::parse(text).ok())
        .unwrap_or(COMPLETION_TIMEOUT)
}

/// Suggests StatefulSets that run MariaDB and the operator's `MariaDB` objects, with the `kind/`
/// prefix that was typed.
async fn suggest_clusters(api: &Api, typed_prefix: &str) -> Result<Vec<Suggestion>, Failure> {
    let kind = typed_prefix
        .split_once('/')
        .map(|(kind, _)| format!("{kind}/"));
    let (sets, objects) = join(
        list_workloads(api, NamespaceScope::Namespace(api.namespace()), None),
        names::list_mariadb_names(api, api.namespace()),
    )
    .await;
    // Without the operator, or the permission to list its objects, there are still the
    // StatefulSets.
    let objects = objects.unwrap_or_default();
    let objects = objects
        .into_iter()
        .map(|name| Suggestion::new(name, "MariaDB of the operator"));
    let sets = sets.map(|it| it.found).unwrap_or_default();
    let typed_kind = match kind.as_ref().map(|kind| format!("{kind}x").parse()) {
        Some(Ok(TargetName::Workload(kind, _))) => Some(kind),
        _ => None,
    };
    if typed_kind == Some(WorkloadKind::Pod) {
        return suggest_pods(api, typed_prefix).await;
    }
    let sets = sets
        .into_iter()
        .filter(|set| typed_kind.is_none_or(|kind| kind == set.kind))
        .map(|set| {
            let unit = if set.replicas == 1 {
                "replica"
            } else {
                "replicas"
            };
            let label = format!("{}, {} {unit}", set.kind, set.replicas);
            Suggestion::new(
                if typed_kind.is_some() {
                    set.object_name
                } else {
                    set.name
                },
                label,
            )
        });

    let mut found: Vec<Suggestion> = match kind.as_deref() {
        Some(kind) if kind.starts_with("mariadb") => objects.collect(),
        Some(_) => sets.collect(),
        // The operator names its set like its object: the object is more specific.
        None => objects.chain(sets).collect(),
    };
    let mut unique_words = std::collections::BTreeSet::new();
    found.retain(|candidate| unique_words.insert(candidate.word.clone()));
    Ok(with_kind_prefix(kind.as_deref(), found))
}

/// Suggests the pods that run MariaDB.
async fn suggest_pods(api: &Api, typed_prefix: &str) -> Result<Vec<Suggestion>, Failure> {
    let sets = list_workloads(api, NamespaceScope::Namespace(api.namespace()), None)
        .await?
        .found;
    let pods = futures::future::try_join_all(sets.iter().map(|set| list_pods_of(api, set))).await?;
    let found = sets.iter().zip(&pods).flat_map(|(set, pods)| {
        pods.iter().map(|pod| {
            let node = pod.node.as_deref().unwrap_or("no node");
            Suggestion::new(&pod.name, format!("{} on {node}", set.name))
        })
    });

    let kind = typed_prefix
        .split_once('/')
        .map(|(kind, _)| format!("{kind}/"));
    Ok(with_kind_prefix(kind.as_deref(), found.collect()))
}

fn with_kind_prefix(kind: Option<&str>, mut found: Vec<Suggestion>) -> Vec<Suggestion> {
    let kind = kind.unwrap_or_default();
    for candidate in &mut found {
        candidate.word.insert_str(0, kind);
    }
    found
}
