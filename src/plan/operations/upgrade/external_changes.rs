//! Halts an upgrade when another client has changed the image or the rollout.

use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;

use crate::engine::decision::waiting::wait_decision;

use diagnose::manager::rollout::{RolloutSettings, unapplied_rollout_change};

use super::Upgrade;
use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::Decision;
use crate::engine::decision::memo::Memo;
use crate::engine::operator_settings::OPERATOR_SUSPEND_TIMEOUT;

/// Checks that the StatefulSet is as the upgrade expects, and returns `None` if so. Returns a
/// refusal if another client has changed it. Returns a wait if the controller has not processed the
/// last change yet.
pub(super) fn halt_if_stateful_set_changed(
    snapshot: &Snapshot,
    memo: &Memo,
    upgrade: &Upgrade,
) -> Option<Decision> {
    let set = snapshot.target_workload();
    let refuse = |summary: String, written: String, found: String| {
        let refusal = Refusal::new(&rules::CHANGED_OUTSIDE, summary);
        Some(Decision::Refuse(refusal.with_evidence([
            format!("this operation wrote: {written}"),
            format!("the StatefulSet has now: {found}"),
        ])))
    };

    let current = set.ordinal_range();
    if !memo.expected_ordinal_ranges.contains(&current) {
        let summary = format!(
            "another client scaled {} during this operation; nothing was overwritten",
            set.name
        );
        return refuse(
            summary,
            format!("replicas {}", memo.original_ordinal_range.replicas),
            format!("replicas {}", current.replicas),
        );
    }

    let rollout = RolloutSettings::from_snapshot(snapshot);
    if rollout
        .as_ref()
        .is_none_or(|rollout| !upgrade.possibly_applied_rollout_settings.contains(rollout))
    {
        let summary = format!(
            "another client changed the image or the partition of {} during this operation; nothing was overwritten",
            set.name
        );
        let written = upgrade
            .possibly_applied_rollout_settings
            .last()
            .map_or_else(String::new, RolloutSettings::describe);
        return refuse(
            summary,
            written,
            rollout.map_or_else(
                || "update strategy OnDelete".to_owned(),
                |rollout| rollout.describe(),
            ),
        );
    }

    if let Some(why) = unapplied_rollout_change(snapshot) {
        return Some(wait_decision(why, OPERATOR_SUSPEND_TIMEOUT));
    }
    if let Some(wait) = wait_for_controller(snapshot) {
        return Some(wait);
    }

    let revision = upgrade
        .target_template_revision
        .as_ref()
        .filter(|revision| **revision != set.update_revision)?;
    let summary = format!(
        "another client changed the pod template of {} during this operation: restarted pods would get that change, too",
        set.name
    );
    refuse(
        summary,
        format!("status.updateRevision {revision}"),
        format!("status.updateRevision {}", set.update_revision),
    )
}
