//! Begins an operation for a verb that has nothing to read first.

use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use model::names::stateful_set_of_pod;
use plan::lifecycle::intent::Intent;

use super::context::run_with_context;
use super::new_operation::begin_operation;
use crate::common::context::CommandContext;
use crate::flags::write::ClusterChangeArgs;

/// Begins a switchover or a failover. `to` is the pod that the user named, which also identifies
/// the cluster.
pub fn begin_promotion(
    intent: &Intent,
    to: Option<String>,
    args: &ClusterChangeArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let cluster_of_pod = to
        .as_deref()
        .and_then(stateful_set_of_pod)
        .map(|set_name| TargetName::AnyKind(set_name.to_owned()));
    let target = args.target.clone().or(cluster_of_pod);

    begin_cluster_operation(
        intent,
        &ClusterChangeArgs {
            target,
            ..args.clone()
        },
        context,
    )
}

pub fn begin_cluster_operation(
    intent: &Intent,
    args: &ClusterChangeArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    run_with_context(
        (args.target.as_ref(), args.write),
        context,
        async |context, api, target| {
            let target = if intent.goal().stops_or_starts_all() {
                observe::find_stop_target(api, target).await
            } else {
                target.clone()
            };
            begin_operation(context, api, &target, intent, args.gitops_paused).await
        },
    )
}
