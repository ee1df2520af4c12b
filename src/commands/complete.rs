//! `__complete`, and the program's other name `kubectl_complete-mariadb`: what to offer for the word under the cursor.

use std::time::Duration;

use futures::future::join;
use tokio::time::Instant;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::flags::ConnectionFlags;
use crate::api::names::{self, KubeconfigNames};
use crate::api::objects::{Pods, Scope, list_pods, list_stateful_sets};
use crate::cli::complete::{CursorContext, ExpectedWord, Names, Suggestion, place};
use crate::cli::duration;
use crate::cli::global::ConnectionArgs;
use crate::decide::rules;
use crate::failure::{Exit, Failure};
use crate::output::complete::{Completions, Otherwise};
use crate::process::{Process, run_async};

/// From the start of the program to its last line. Users do not wait longer for a completion.
const LIMIT: Duration = Duration::from_millis(150);
/// Sets a longer limit for a distant API server: TCP, TLS and the request are three round trips.
const LIMIT_VARIABLE: &str = "KUBECTL_MARIADB_COMPLETION_TIMEOUT";
/// The part of it that the start of the program and its output take.
const MARGIN: Duration = Duration::from_millis(15);

/// What may follow `words`, whose last one is at the cursor. Failures are not printed: the message would appear in the middle of the
/// line that is being typed.
pub fn run(words: &[String], process: &Process) -> Completions {
    let CursorContext {
        what,
        begun,
        connection,
    } = place(words);
    let (candidates, otherwise) = match what {
        ExpectedWord::Words(words) => (words, Otherwise::Nothing),
        ExpectedWord::Files => (Vec::new(), Otherwise::Files),
        ExpectedWord::Nothing => (Vec::new(), Otherwise::Nothing),
        ExpectedWord::Names(names) => {
            let found = connection
                .map(|connection| named(names, &begun, &unattended(&connection), process));
            (
                found.and_then(Result::ok).unwrap_or_default(),
                Otherwise::Nothing,
            )
        }
    };
    Completions::new(candidates, &begun, otherwise)
}

fn named(
    names: Names,
    begun: &str,
    flags: &ConnectionFlags,
    process: &Process,
) -> Result<Vec<Suggestion>, Failure> {
    let plain = |names: Vec<String>| {
        names
            .into_iter()
            .map(|name| Suggestion::new(name, ""))
            .collect()
    };
    let kubeconfig = |part: fn(KubeconfigNames) -> Vec<String>| {
        names::kubeconfig(flags, &process.env, process.home.as_deref())
            .map(|names| plain(part(names)))
    };
    match names {
        Names::Codes => Ok(codes()),
        Names::Contexts => kubeconfig(|names| names.contexts),
        Names::KubeconfigClusters => kubeconfig(|names| names.clusters),
        Names::KubeconfigUsers => kubeconfig(|names| names.users),
        Names::Namespaces => ask(flags, process, async |api| {
            Ok(plain(names::namespaces(&api).await?))
        }),
        Names::Nodes => ask(flags, process, async |api| {
            Ok(plain(names::nodes(&api).await?))
        }),
        Names::Clusters => ask(flags, process, async |api| clusters(&api, begun).await),
        Names::Pods => ask(flags, process, async |api| pods(&api, begun).await),
    }
}

/// A credential plugin must not ask for a password while a line is being typed.
fn unattended(connection: &ConnectionArgs) -> ConnectionFlags {
    ConnectionFlags {
        unattended: true,
        ..connection.into()
    }
}

fn codes() -> Vec<Suggestion> {
    let findings = rules::catalog()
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

/// Queries the API server within the time limit.
fn ask(
    flags: &ConnectionFlags,
    process: &Process,
    question: impl AsyncFnOnce(Api) -> Result<Vec<Suggestion>, Failure>,
) -> Result<Vec<Suggestion>, Failure> {
    run_async(process.signals, async {
        let end = Instant::now() + limit(process).saturating_sub(MARGIN);
        let answer =
            async { question(connect(flags, &process.env, process.home.as_deref()).await?).await };
        tokio::time::timeout_at(end, answer)
            .await
            .unwrap_or_else(|_| Ok(Vec::new()))
    })
}

fn limit(process: &Process) -> Duration {
    process
        .env
        .get(LIMIT_VARIABLE)
        .and_then(|text| duration::parse(text).ok())
        .unwrap_or(LIMIT)
}

/// StatefulSets that run MariaDB, and the operator's objects; with the prefix that was typed.
async fn clusters(api: &Api, begun: &str) -> Result<Vec<Suggestion>, Failure> {
    let kind = begun.split_once('/').map(|(kind, _)| format!("{kind}/"));
    let (sets, objects) = join(
        list_stateful_sets(api, Scope::Namespace(api.namespace()), None),
        names::mariadbs(api, api.namespace()),
    )
    .await;
    // Without the operator, or the permission to list its objects, there are still the StatefulSets.
    let objects = objects.unwrap_or_default();
    let objects = objects
        .into_iter()
        .map(|name| Suggestion::new(name, "MariaDB of the operator"));
    let sets = sets.unwrap_or_default();
    let sets = sets
        .into_iter()
        .map(|set| Suggestion::new(set.name, replicas(set.replicas)));
    let mut found: Vec<Suggestion> = match kind.as_deref() {
        Some(kind) if kind.starts_with("mariadb") => objects.collect(),
        Some(_) => sets.collect(),
        // The operator names its set like its object: the object is more specific.
        None => objects.chain(sets).collect(),
    };
    let mut seen = std::collections::BTreeSet::new();
    found.retain(|candidate| seen.insert(candidate.word.clone()));
    Ok(prefixed(kind.as_deref(), found))
}

fn replicas(count: u32) -> String {
    format!(
        "StatefulSet, {count} {}",
        if count == 1 { "replica" } else { "replicas" }
    )
}

/// Pods of sets that run MariaDB.
async fn pods(api: &Api, begun: &str) -> Result<Vec<Suggestion>, Failure> {
    let scope = Scope::Namespace(api.namespace());
    let (sets, pods) = join(
        list_stateful_sets(api, scope, None),
        list_pods(api, scope, &Pods::OfAnySet),
    )
    .await;
    let (sets, pods) = (sets?, pods?);
    let found = pods.into_values().flatten().filter_map(|owned| {
        let set = sets
            .iter()
            .find(|set| owned.controller.as_ref() == Some(&set.uid))?;
        let node = owned.pod.node.as_deref().unwrap_or("no node");
        Some(Suggestion::new(
            &owned.pod.name,
            format!("{} on {node}", set.name),
        ))
    });
    let kind = begun.split_once('/').map(|(kind, _)| format!("{kind}/"));
    Ok(prefixed(kind.as_deref(), found.collect()))
}

fn prefixed(kind: Option<&str>, mut found: Vec<Suggestion>) -> Vec<Suggestion> {
    let kind = kind.unwrap_or_default();
    found
        .iter_mut()
        .for_each(|candidate| candidate.word.insert_str(0, kind));
    found
}
