//! Steps and messages that all kinds of scaling share.

use std::collections::BTreeSet;

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::galera::quorum::Quorum;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Note, Step, StepId};

pub(crate) fn unhealthy_cluster_refusal(
    snapshot: &Snapshot,
    because: impl IntoIterator<Item = String>,
) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!("{name} is not healthy, so no member is added or removed");
    Refusal::new(&rules::SCALE_NOT_NOW, summary)
        .mark_as_transient()
        .with_evidence(because)
        .suggest(Verb::Status, name)
}

/// Surrounds `steps` with a step that sets the PVC retention policy `whenScaled` to `Retain`, and
/// one that sets it back to `Delete` (safety B2). Setting it back does not delete the PVCs of pods
/// that are already gone, because Kubernetes applies the policy only when it removes a pod.
pub(crate) fn with_pvc_retention_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    steps: Vec<Step>,
) -> Vec<Step> {
    if !memo.was_pvc_retention_delete {
        return steps;
    }

    let is_policy_delete = snapshot.target_workload().deletes_claims_when_scaled;
    let mut all_steps = Vec::new();
    if is_policy_delete && !steps.is_empty() {
        all_steps.push(retain_volumes_step());
    }
    if !is_policy_delete || !steps.is_empty() {
        let description = (
            "set whenScaled back to Delete",
            ": the volumes of pods that are already gone stay",
        );
        all_steps.extend(steps);
        all_steps.push(Step::new(
            StepId::RestoreRetention,
            description,
            Action::SetPvcRetentionWhenScaled { deletes_pvcs: true },
        ));
    }

    all_steps
}

pub(crate) fn retain_volumes_step() -> Step {
    let description = (
        "set whenScaled to Retain",
        ": otherwise Kubernetes would delete the volumes of removed pods",
    );
    let step = Step::new(
        StepId::RetainVolumes,
        description,
        Action::SetPvcRetentionWhenScaled {
            deletes_pvcs: false,
        },
    );
    Step {
        undo_action: Some(Action::SetPvcRetentionWhenScaled { deletes_pvcs: true }),
        ..step
    }
}

/// Returns a note on how many members can fail at once without loss of quorum. The note also says
/// if an odd number of members would tolerate as many failures.
pub(crate) fn fault_tolerance_note(replicas: u32, quorum: Option<&Quorum>) -> Option<Note> {
    let tolerated_failures = quorum?.tolerated_failures();
    let usual_tolerance = (replicas as usize).saturating_sub(1) / 2;
    let note = match replicas {
        1 if quorum?.unresponsive_members_weight() > 0 => "A single member has the only copy, and stops accepting writes if the arbitrator \
              (garbd) fails: remove the arbitrator."
            .to_owned(),
        1 => "A single member has no redundancy: no client can connect while its pod is down, and its volume has the only copy. After a \
              restart it must be bootstrapped again, because there is no other member to join."
            .to_owned(),
        _ if tolerated_failures == 0 => format!("With {replicas} members none may fail: the others would stop accepting writes."),
        _ if replicas.is_multiple_of(2) && tolerated_failures == usual_tolerance => {
            format!(
                "Writes continue with any {tolerated_failures} of {replicas} members down, as with {} members: an even number adds no safety.",
                replicas - 1
            )
        }
        _ => return Some(Note::detail(format!("Writes continue with any {tolerated_failures} of {replicas} members down."))),
    };
    Some(Note::warning(note))
}

pub(crate) fn format_member_count(count: u32) -> String {
    if count == 1 {
        "1 member".to_owned()
    } else {
        format!("{count} members")
    }
}

/// The names of the pods outside the StatefulSet's ordinal range whose PVCs still exist.
#[must_use]
pub(crate) fn pods_with_kept_volumes(snapshot: &Snapshot) -> Vec<String> {
    let set = snapshot.target_workload();
    let claims = snapshot
        .known_claims()
        .filter(|claim| claim.deletion_timestamp.is_none());
    let outside: BTreeSet<Ordinal> = claims
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .filter(|ordinal| !set.includes_ordinal(*ordinal))
        .collect();

    outside
        .into_iter()
        .map(|ordinal| snapshot.pod_name(ordinal))
        .collect()
}
