//! Findings about backups, from the operator's objects and their jobs.

use model::cluster::manager::OperatorObjects;
use model::cluster::member_lookup::responding_server;
use model::operator::{MariaDbObject, OperatorBackup};

use crate::report::age::format_age;
use crate::report::finding::Finding;
use crate::report::rules::backup as rule;
use crate::verdict::context::VerdictContext;

use super::mariadb_ref;

pub(super) fn backup_findings(
    context: &VerdictContext,
    operator: &OperatorObjects,
) -> Vec<Finding> {
    let Ok(backups) = operator.backups.as_result() else {
        return Vec::new();
    };
    if backups.is_empty() {
        let summary = "no Backup and no PhysicalBackup names this cluster";
        return vec![
            Finding::new(&rule::NO_BACKUPS, summary)
                .with_evidence(format!("backups of {}", mariadb_ref(operator)), "none"),
        ];
    }

    // A suspended backup is a template, or is intentionally off.
    let active = backups.iter().filter(|backup| !backup.is_suspended);
    let check = |backup| {
        [
            check_backup_failed(context, operator, backup),
            check_backup_waiting(operator, backup),
            check_backup_overdue(context, operator, backup),
        ]
    };
    let falsely_complete = backups
        .iter()
        .filter_map(|backup| check_backup_falsely_complete(operator, backup));
    active
        .flat_map(check)
        .flatten()
        .chain(falsely_complete)
        .collect()
}

fn backup_kind_and_name(backup: &OperatorBackup) -> String {
    format!("{} {}", backup.kind.kind_name(), backup.name)
}

fn kubectl_describe_arguments(operator: &OperatorObjects, backup: &OperatorBackup) -> String {
    format!(
        "describe {}.{} {}",
        backup.kind.resource_name(),
        operator.api_group.name(),
        backup.name
    )
}

/// When the backup last succeeded, such as `5 h ago`.
fn describe_last_success(context: &VerdictContext, backup: &OperatorBackup) -> String {
    backup.last_success().map_or_else(
        || "none known".to_owned(),
        |at| format!("{} ago", format_age(context.snapshot.taken_at, at)),
    )
}

fn with_complete_condition(finding: Finding, backup: &OperatorBackup) -> Finding {
    match &backup.complete_condition {
        Some(complete) => finding.with_evidence(
            format!("condition Complete of {}", backup_kind_and_name(backup)),
            complete,
        ),
        None => finding,
    }
}

fn check_backup_failed(
    context: &VerdictContext,
    operator: &OperatorObjects,
    backup: &OperatorBackup,
) -> Option<Finding> {
    let (at, why) = backup.last_failure_time_and_reason()?;
    let ago = at
        .map(|at| format!(" {} ago", format_age(context.snapshot.taken_at, at)))
        .unwrap_or_default();

    let finding = Finding::new(
        &rule::FAILED,
        format!(
            "{} failed{ago}; its last success: {}",
            backup_kind_and_name(backup),
            describe_last_success(context, backup)
        ),
    )
    .with_evidence(
        format!("newest run of {}", backup_kind_and_name(backup)),
        why,
    );
    Some(
        with_complete_condition(finding, backup)
            .suggest_kubectl(&kubectl_describe_arguments(operator, backup)),
    )
}

fn check_backup_falsely_complete(
    operator: &OperatorObjects,
    backup: &OperatorBackup,
) -> Option<Finding> {
    let complete = backup
        .complete_condition
        .as_ref()
        .filter(|complete| complete.status == Some(true))?;
    if !complete.reports_failure() && backup.last_failure_time_and_reason().is_none() {
        return None;
    }

    let finding = Finding::new(
        &rule::FAILED_SHOWN_COMPLETE,
        format!(
            "{} is shown as complete although it failed",
            backup_kind_and_name(backup)
        ),
    )
    .with_evidence(
        format!("condition Complete of {}", backup_kind_and_name(backup)),
        complete,
    );
    Some(finding.suggest_kubectl(&kubectl_describe_arguments(operator, backup)))
}

fn check_backup_waiting(operator: &OperatorObjects, backup: &OperatorBackup) -> Option<Finding> {
    backup
        .complete_condition
        .as_ref()
        .filter(|complete| complete.is_waiting_for_cluster())?;

    let finding = Finding::new(
        &rule::WAITS_FOR_READY,
        format!(
            "{} waits: for the operator, the cluster is not Ready",
            backup_kind_and_name(backup)
        ),
    );
    Some(
        with_complete_condition(finding, backup)
            .suggest_kubectl(&kubectl_describe_arguments(operator, backup)),
    )
}

/// The finding for a scheduled backup that has not succeeded for more than two intervals.
fn check_backup_overdue(
    context: &VerdictContext,
    operator: &OperatorObjects,
    backup: &OperatorBackup,
) -> Option<Finding> {
    if !backup.is_overdue_at(context.snapshot.taken_at) {
        return None;
    }

    let finding = Finding::new(
        &rule::LATE,
        format!(
            "{} is late; its last success: {}",
            backup_kind_and_name(backup),
            describe_last_success(context, backup)
        ),
    )
    .with_evidence(
        format!("spec.schedule.cron of {}", backup_kind_and_name(backup)),
        backup.schedule.as_deref().unwrap_or_default(),
    );
    Some(
        with_complete_condition(finding, backup)
            .suggest_kubectl(&kubectl_describe_arguments(operator, backup)),
    )
}

/// Returns a finding if the binary logs that mariadb-operator has archived are ahead of the
/// primary's GTID position.
pub(super) fn check_archived_binlogs_ahead(
    context: &VerdictContext,
    operator: &OperatorObjects,
    view: &MariaDbObject,
) -> Option<Finding> {
    let archive = view.spec.point_in_time_recovery_ref.as_ref()?;
    let archived = view.status.last_archived_gtid?;
    let primary = view.status.current_primary_index?;
    let server = responding_server(context.snapshot, primary)?;
    let reached = server.gtid_variables.binlog_pos.0.get(&archived.domain);
    if reached.is_some_and(|reached| reached.sequence >= archived.sequence) {
        return None;
    }

    let pod = context.pod_name(primary);
    let summary = format!(
        "the binary logs of {pod} are not archived: PointInTimeRecovery {archive} ends with a transaction of an earlier history"
    );
    Some(
        Finding::new(&rule::ARCHIVE_AHEAD, summary)
            .with_evidence(
                format!(
                    "status.pointInTimeRecovery.lastArchivedGtid of {}",
                    mariadb_ref(operator)
                ),
                archived,
            )
            .with_evidence(
                format!("gtid_binlog_pos of {pod}"),
                reached.map_or_else(|| "empty".to_owned(), ToString::to_string),
            )
            .suggest_kubectl(&format!(
                "describe pointintimerecoveries.{} {archive}",
                operator.api_group.name()
            )),
    )
}
