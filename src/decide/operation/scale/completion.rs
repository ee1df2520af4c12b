//! The result of a scale-out or scale-in.

use crate::decide::operation::procedure::Completion;
use crate::decide::volumes::logs::are_comparable;
use crate::model::snapshot::Snapshot;

use super::steps::kept;

pub fn scaled(seen: &Snapshot, is_galera: bool) -> Completion {
    let (name, replicas) = (&seen.target.name, seen.objects.stateful_set.replicas);
    let members = if replicas == 1 {
        "1 member".to_owned()
    } else {
        format!("{replicas} members")
    };
    let synced = match (is_galera, replicas) {
        (true, 1) => ", and it is Synced",
        (true, _) => ", all Synced",
        (false, _) => "",
    };
    with_kept(
        seen,
        Completion::new(format!("{name} has {members}{synced}.")),
    )
}

/// Adds the volumes of ordinals that the StatefulSet does not have any more.
pub fn with_kept(seen: &Snapshot, mut completion: Completion) -> Completion {
    let kept = kept(seen);
    let (volumes, are) = match kept.len() {
        0 => return completion,
        1 => ("volume", "is"),
        _ => ("volumes", "are"),
    };
    completion.message = format!(
        "{}; the {volumes} of {} {are} kept.",
        completion.message.trim_end_matches('.'),
        kept.join(", ")
    );
    if are_comparable(seen) {
        completion.plugin(&format!("pvc prune {}", seen.target.name))
    } else {
        completion
    }
}
