//! Which cluster a command is about.

use crate::api::Api;
use crate::api::deployments::instead_of;
use crate::api::objects::{Scope, list_stateful_sets};
use crate::failure::{Exit, Failure, Kind};
use crate::model::names::{Ordinal, Target};
use crate::model::target_name::TargetName;
use crate::output::Printer;
use crate::output::prompt::{can_choose, choose};
use crate::process::Terminal;

/// The named StatefulSet, or the only one of the namespace. If there are several, the user chooses one at the terminal.
///
/// # Errors
/// There is none; there are several, and none was chosen.
pub async fn target(
    api: &Api,
    named: Option<String>,
    terminal: Terminal,
) -> Result<Target, Failure> {
    let namespace = api.namespace().to_owned();
    if let Some(name) = named {
        return Ok(Target { namespace, name });
    }
    let scope = Scope::Namespace(&namespace);
    let mut names: Vec<String> = list_stateful_sets(api, scope, None)
        .await?
        .into_iter()
        .map(|set| set.name)
        .collect();
    let index = match names.len() {
        0 => {
            let text = format!("no StatefulSet in namespace {namespace} runs MariaDB");
            let failure = Failure::new(Kind::NotFound, text).hint("name another namespace with -n");
            return Err(instead_of(api, scope, None, failure).await);
        }
        1 => 0,
        _ if can_choose(terminal) => {
            let chosen = choose(&format!("Which cluster of namespace {namespace}?"), &names).await;
            chosen.ok_or_else(|| {
                Failure::new(
                    Kind::Declined,
                    "no cluster was chosen, and nothing was changed",
                )
            })?
        }
        _ => {
            let text = format!(
                "namespace {namespace} has several clusters: {}",
                names.join(", ")
            );
            return Err(Failure::new(Kind::Usage, text).hint("name one of them"));
        }
    };
    Ok(Target {
        name: names.swap_remove(index),
        namespace,
    })
}

/// The cluster that a command changes; `--yes` requires its name.
pub async fn changed_target(
    api: &Api,
    named: Option<&TargetName>,
    yes: bool,
    terminal: Terminal,
) -> Result<Target, Failure> {
    // A cluster from a list would not have been confirmed.
    let terminal = if yes { Terminal::default() } else { terminal };
    let found = target(api, named.map(|target| target.name().to_owned()), terminal).await?;
    if yes && named.is_none() {
        return Err(Failure::new(
            Kind::Usage,
            "-y requires the name of the cluster".to_owned(),
        )
        .hint(format!("the only one is {}", found.name)));
    }
    Ok(found)
}

/// The set and the ordinal in the name of a pod.
pub fn member(pod: &str) -> Option<(&str, Ordinal)> {
    pod.rsplit_once('-')
        .and_then(|(set, _)| Some((set, Ordinal::of_pod(set, pod)?)))
}

pub fn no_member(pod: &str, printer: &mut Printer) -> Exit {
    let text = format!("{pod} is no pod of a StatefulSet: their names end in a number");
    printer.fail(&Failure::new(Kind::Usage, text))
}
