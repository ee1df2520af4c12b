//! Backups, by the operator's objects and their jobs.

use crate::decide::finding::Finding;
use crate::decide::rules::backup as rule;
use crate::decide::verdict::kubernetes::before;
use crate::decide::verdict::scene::Scene;
use crate::model::manager::Operator;
use crate::model::operator::{OperatorBackup, OperatorView};

use super::object;

pub(super) fn findings(scene: &Scene, operator: &Operator) -> Vec<Finding> {
    let Ok(backups) = operator.backups.known() else {
        return Vec::new();
    };
    if backups.is_empty() {
        let summary = "no Backup and no PhysicalBackup names this cluster";
        return vec![
            Finding::new(&rule::NONE, summary)
                .seen(format!("backups of {}", object(operator)), "none"),
        ];
    }
    // A suspended one is a template, or is intentionally off.
    let active = backups.iter().filter(|backup| !backup.suspended);
    let check = |backup| {
        [
            failed(scene, operator, backup),
            waits(operator, backup),
            late(scene, operator, backup),
        ]
    };
    let complete = backups
        .iter()
        .filter_map(|backup| shown_complete(operator, backup));
    active.flat_map(check).flatten().chain(complete).collect()
}

fn name(backup: &OperatorBackup) -> String {
    format!("{} {}", backup.kind.name(), backup.name)
}

fn describe(operator: &Operator, backup: &OperatorBackup) -> String {
    format!(
        "describe {}.{} {}",
        backup.kind.resource(),
        operator.group.name(),
        backup.name
    )
}

/// When it last succeeded, in words.
fn last(scene: &Scene, backup: &OperatorBackup) -> String {
    backup.last_success().map_or_else(
        || "none known".to_owned(),
        |at| format!("{} ago", before(scene.seen.taken, at)),
    )
}

fn with_condition(finding: Finding, backup: &OperatorBackup) -> Finding {
    match &backup.complete {
        Some(complete) => finding.seen(format!("condition Complete of {}", name(backup)), complete),
        None => finding,
    }
}

fn failed(scene: &Scene, operator: &Operator, backup: &OperatorBackup) -> Option<Finding> {
    let (at, why) = backup.last_failure()?;
    let ago = at
        .map(|at| format!(" {} ago", before(scene.seen.taken, at)))
        .unwrap_or_default();
    let finding = Finding::new(
        &rule::FAILED,
        format!(
            "{} failed{ago}; its last success: {}",
            name(backup),
            last(scene, backup)
        ),
    )
    .seen(format!("newest run of {}", name(backup)), why);
    Some(with_condition(finding, backup).kubectl(&describe(operator, backup)))
}

fn shown_complete(operator: &Operator, backup: &OperatorBackup) -> Option<Finding> {
    let complete = backup
        .complete
        .as_ref()
        .filter(|complete| complete.holds == Some(true))?;
    if !complete.says_failed() && backup.last_failure().is_none() {
        return None;
    }
    let finding = Finding::new(
        &rule::SHOWN_COMPLETE,
        format!("{} is shown as complete although it failed", name(backup)),
    )
    .seen(format!("condition Complete of {}", name(backup)), complete);
    Some(finding.kubectl(&describe(operator, backup)))
}

fn waits(operator: &Operator, backup: &OperatorBackup) -> Option<Finding> {
    backup
        .complete
        .as_ref()
        .filter(|complete| complete.waits_for_ready())?;
    let finding = Finding::new(
        &rule::WAITS,
        format!(
            "{} waits: for the operator, the cluster is not Ready",
            name(backup)
        ),
    );
    Some(with_condition(finding, backup).kubectl(&describe(operator, backup)))
}

/// Scheduled, and without a success for more than two intervals.
fn late(scene: &Scene, operator: &Operator, backup: &OperatorBackup) -> Option<Finding> {
    if !backup.is_late(scene.seen.taken) {
        return None;
    }
    let finding = Finding::new(
        &rule::LATE,
        format!(
            "{} is late; its last success: {}",
            name(backup),
            last(scene, backup)
        ),
    )
    .seen(
        format!("spec.schedule.cron of {}", name(backup)),
        backup.schedule.as_deref().unwrap_or_default(),
    );
    Some(with_condition(finding, backup).kubectl(&describe(operator, backup)))
}

/// The operator's binary log archive ends with a transaction that the primary has not reached.
pub(super) fn archive_ahead(
    scene: &Scene,
    operator: &Operator,
    view: &OperatorView,
) -> Option<Finding> {
    let archive = view.spec.binary_log_archive.as_ref()?;
    let archived = view.status.last_archived?;
    let primary = view.status.current_primary_index?;
    let server = scene.seen.members.get(&primary)?.server.known().ok()?;
    let reached = server.gtid.binlog_pos.0.get(&archived.domain);
    if reached.is_some_and(|reached| reached.sequence >= archived.sequence) {
        return None;
    }

    let pod = scene.pod_name(primary);
    let summary = format!(
        "the binary logs of {pod} are not archived: PointInTimeRecovery {archive} ends with a transaction of an earlier history"
    );
    Some(
        Finding::new(&rule::ARCHIVE_AHEAD, summary)
            .seen(
                format!(
                    "status.pointInTimeRecovery.lastArchivedGtid of {}",
                    object(operator)
                ),
                archived,
            )
            .seen(
                format!("gtid_binlog_pos of {pod}"),
                reached.map_or_else(|| "empty".to_owned(), ToString::to_string),
            )
            .kubectl(&format!(
                "describe pointintimerecoveries.{} {archive}",
                operator.group.name()
            )),
    )
}
