//! Steps and sentences that all ways of scaling share.

use std::collections::BTreeSet;

use crate::decide::operation::action::Action;
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Refusal, Step};
use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::quorum::Quorum;
use crate::model::snapshot::Snapshot;

pub fn not_now(seen: &Snapshot, because: impl IntoIterator<Item = String>) -> Refusal {
    let name = &seen.target.name;
    let summary = format!("{name} is not healthy, so no member is added or removed");
    Refusal::new(&rules::SCALE_NOT_NOW, summary)
        .may_pass()
        .because(because)
        .plugin(&format!("status {name}"))
}

/// The steps, after one that sets `whenScaled` to Retain and before one that restores Delete (safety B2). The latter deletes no PVC of a
/// pod that is gone: Kubernetes applies the policy when a pod leaves the range, and then deletes the PVC with the pod.
pub fn around(seen: &Snapshot, memo: &Memo, steps: Vec<Step>) -> Vec<Step> {
    if !memo.deleted_claims {
        return steps;
    }
    let deletes = seen.objects.stateful_set.deletes_claims_when_scaled;
    let mut all = Vec::new();
    if deletes && !steps.is_empty() {
        all.push(keep());
    }
    if !deletes || !steps.is_empty() {
        let say = "set whenScaled back to Delete: the volumes of pods that are already gone stay";
        all.extend(steps);
        all.push(Step::new(
            "restore whenScaled",
            say,
            Action::WhenScaled { delete: true },
        ));
    }
    all
}

pub fn keep() -> Step {
    let say =
        "set whenScaled to Retain: otherwise Kubernetes would delete the volumes of removed pods";
    let step = Step::new(
        "keep the volumes",
        say,
        Action::WhenScaled { delete: false },
    );
    Step {
        undo: Some(Action::WhenScaled { delete: true }),
        ..step
    }
}

/// How many members may fail at once, and whether an odd number would be as good.
pub fn arithmetic(replicas: u32, quorum: Option<&Quorum>) -> Option<String> {
    let (spare, usual) = (quorum?.spare(), (replicas as usize).saturating_sub(1) / 2);
    let told = match replicas {
        1 => "A single member has no redundancy: no client can connect while its pod is down, and its volume has the only copy. After a \
              restart it must be bootstrapped again, because there is no other member to join."
            .to_owned(),
        _ if spare == 0 => format!("With {replicas} members none may fail: the others would stop accepting writes."),
        _ if replicas.is_multiple_of(2) && spare == usual => {
            format!(
                "Writes continue with any {spare} of {replicas} members down, as with {} members: an even number adds no safety.",
                replicas - 1
            )
        }
        _ => format!("Writes continue with any {spare} of {replicas} members down."),
    };
    Some(told)
}

pub fn members(count: u32) -> String {
    if count == 1 {
        "1 member".to_owned()
    } else {
        format!("{count} members")
    }
}

pub fn names(seen: &Snapshot, ordinals: impl IntoIterator<Item = Ordinal>) -> String {
    ordinals
        .into_iter()
        .map(|ordinal| seen.pod_name(ordinal))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Pods outside of the range whose PVCs still exist.
#[must_use]
pub fn kept(seen: &Snapshot) -> Vec<String> {
    let set = &seen.objects.stateful_set;
    let claims = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| claim.deletion.is_none());
    let outside: BTreeSet<Ordinal> = claims
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .filter(|ordinal| !set.wants(*ordinal))
        .collect();
    outside
        .into_iter()
        .map(|ordinal| seen.pod_name(ordinal))
        .collect()
}
