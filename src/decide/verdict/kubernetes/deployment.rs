//! Findings about a Deployment that runs more than one server.

use crate::decide::data_volume::commands_to_save_each_server;
use crate::decide::finding::Finding;
use crate::decide::rules::kubernetes as rule;
use crate::decide::verdict::context::VerdictContext;
use crate::model::cluster::folders::StorageMedium;
use crate::model::kubernetes::{Workload, WorkloadKind};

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
    let shares_data = match medium {
        StorageMedium::HostPath { .. } => pods.iter().all(|(_, pod)| pod.node == pods[0].1.node),
        _ => !medium.is_deleted_with_pod(),
    } && !set.pod_layout.has_subpath_per_pod;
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

    if shares_data && set.replicas == 1 {
        // The new pod may have a fault of its own, so the rollout is not simply completed.
        finding = finding.with_evidence("spec.strategy.type", "RollingUpdate");
        if context
            .responding_servers()
            .any(|(ordinal, _)| ordinal == set.first_ordinal())
        {
            finding = finding.suggest_plugin_command(&format!("backup create {name}"));
        }
        return Some(finding.suggest_kubectl(&set.merge_patch_arguments(serde_json::json!({}))));
    }
    finding
        .next_commands
        .extend(commands_to_save_each_server(snapshot));
    Some(if shares_data {
        finding.suggest_kubectl(&format!("scale {reference} --replicas=1"))
    } else {
        finding
    })
}
