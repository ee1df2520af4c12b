//! The result of a scale-out or scale-in.

use diagnose::pvc::logs::can_compare_volumes;
use diagnose::report::command::Verb;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;

use crate::engine::procedure::OperationSummary;

use super::steps::{format_member_count, pods_with_kept_volumes};

pub(crate) fn scale_completion_summary(snapshot: &Snapshot, is_galera: bool) -> OperationSummary {
    let name = &snapshot.target.name;
    let replicas = snapshot.target_workload().replicas;
    let members = format_member_count(replicas);
    let synced = match (is_galera, replicas) {
        (true, 1) => ", and it is Synced",
        (true, _) => ", all Synced",
        (false, _) => "",
    };

    let total = match snapshot.desired_member_count() {
        total if total == replicas => String::new(),
        total => format!(" of the cluster's {total}"),
    };

    with_kept_volumes_note(
        snapshot,
        OperationSummary::new(format!("{name} has {members}{total}{synced}.")),
    )
}

/// Adds to the summary a list of the volumes that remain from removed pods.
pub(crate) fn with_kept_volumes_note(
    snapshot: &Snapshot,
    mut completion: OperationSummary,
) -> OperationSummary {
    let kept_pods = pods_with_kept_volumes(snapshot);
    let (volumes, are) = match kept_pods.len() {
        0 => return completion,
        1 => ("volume", "is"),
        _ => ("volumes", "are"),
    };

    completion.message = format!(
        "{}; the {volumes} of {} {are} kept.",
        completion.message.trim_end_matches('.'),
        kept_pods.join(", ")
    );

    if snapshot.desired_member_count() == 1 && Topology::from_snapshot(snapshot) != Topology::Galera
    {
        completion.message += " `scale` can add a replica again only on a volume that it has had.";
    }
    if can_compare_volumes(snapshot) || !snapshot.objects.removed_replicas.is_empty() {
        completion.suggest(Verb::PrunePvcs, &snapshot.target.name)
    } else {
        completion
    }
}
