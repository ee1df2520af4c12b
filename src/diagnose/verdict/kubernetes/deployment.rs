//! Findings about a Deployment that runs more than one server.

use model::kubernetes::{Workload, WorkloadKind};

use crate::evidence::exit::ServerAvailability;
use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::verdict::context::VerdictContext;
use crate::volumes::data_volume::commands_to_save_each_server;

pub(super) fn check_several_servers(context: &VerdictContext, set: &Workload) -> Option<Finding> {
    let snapshot = context.snapshot;
    let replicates = (context.responding_servers()).any(|(_, server)| !server.channels.is_empty());
    let pods: Vec<_> = context
        .pods()
        .filter(|(_, pod)| pod.deletion_timestamp.is_none())
        .collect();
    if set.kind != WorkloadKind::Deployment
        || set.replicas == 0
        || pods.len() < 2
        || context.is_galera()
        || replicates
    {
        return None;
    }

    let (name, reference) = (&set.name, set.reference());
    let medium = snapshot
        .server_folders(set.first_ordinal())
        .first()?
        .medium
        .clone();
    let shares_data = snapshot.do_pods_share_data();
    let count = pods.len();
    let finding = if shares_data {
        let summary = format!(
            "{count} pods of {name} have the same data directory, which only one server can use"
        );
        Finding::new(&rule::SERVERS_SHARE_DATA, summary)
    } else {
        let summary = format!(
            "each of the {count} pods of {name} has its own data, and clients reach any of them"
        );
        Finding::new(&rule::SERVERS_DIVERGE, summary)
    };
    let mut finding = finding
        .with_evidence("spec.replicas", set.replicas)
        .with_evidence("the data is on", &medium)
        .with_pods(pods.iter().map(|(_, pod)| &pod.name));

    if !shares_data {
        finding
            .next_commands
            .extend(commands_to_save_each_server(snapshot));
        return Some(finding);
    }
    if set.replicas > 1 {
        return Some(finding.with_command(SpecChange::Scale(1).of(&reference)));
    }

    // The new pod may have a fault of its own, and `upgrade` finds it before the server stops.
    if context.availability(set.first_ordinal()) != ServerAvailability::Down {
        let finding = finding.suggest(Verb::Upgrade, name);
        return Some(finding.with_command(SpecChange::UndoRollout.of(&reference)));
    }
    Some(finding.with_command(NextCommand::merge_into_spec(set, serde_json::json!({}))))
}
