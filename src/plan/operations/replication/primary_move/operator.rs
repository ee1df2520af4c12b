//! The steps around a move of the primary in a cluster of mariadb-operator.
//!
//! The operator's own switchover has no deadline, and can neither be finished nor taken back after an
//! error. With an archive of binary logs, it fails on an idle cluster (error 1947, seen with 26.6.0).
//! So it is suspended, and finds the new primary in its object when it is resumed.

use std::time::Duration;

use diagnose::manager::{mariadb_object, resets_binary_logs};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::{MariaDbObject, OperatorControls};

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{Step, StepId};
use crate::engine::operator_settings::suspend_operator_step;

use super::{PrimaryMoveWaitReason, ReplicationProgress, replication_progress};

/// How long the operator may take to confirm that it is suspended or resumed. A hanging primary
/// blocks it for 30 s.
pub(crate) const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(45);

impl PrimaryMove {
    pub(super) fn remaining_steps_around_operator(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        let object = mariadb_object(snapshot).ok_or(PrimaryMoveWaitReason::OperatorUnreadable)?;
        let waiting_until = |until| PrimaryMoveWaitReason::Operator {
            until,
            status: object.describe_status(),
        };

        let mut steps = Vec::new();
        if !self.has_promotion_begun(snapshot) {
            if !object.names_primary(self.from) {
                return Err(waiting_until("has ended a switchover of its own"));
            }
            if !object.spec.is_suspended {
                steps.push(suspend_operator_step(object));
            } else if !object.status.is_suspended() {
                return Err(waiting_until("confirms that it is suspended"));
            }
        }
        steps.extend(self.remaining_server_steps(snapshot)?);

        let steps = self.with_hand_back(snapshot, object, steps);
        if steps.first().is_some_and(ends_move) && object.status.is_suspended() {
            return Err(waiting_until("has resumed its work"));
        }
        Ok(steps)
    }

    /// Inserts the steps that give the cluster back to the operator before the last of `steps`, if
    /// that ends the move.
    pub(super) fn with_hand_back(
        &self,
        snapshot: &Snapshot,
        object: &MariaDbObject,
        mut steps: Vec<Step>,
    ) -> Vec<Step> {
        let Some(last) = steps.pop_if(|step| ends_move(step)) else {
            return steps;
        };
        let will_be_suspended =
            object.spec.is_suspended || steps.iter().any(|step| step.id == StepId::SuspendOperator);

        if last.id == StepId::RecordPrimary(self.to) {
            if !object.names_primary(self.to) {
                steps.push(record_primary_step(snapshot, self.to).into_unconfirmed());
            }
            if steps.is_empty() && object.spec.is_suspended {
                steps.extend(binary_log_steps(snapshot, self.from, self.to));
            }
        }
        if will_be_suspended {
            steps.push(resume_step(object));
        }
        steps.push(last);
        steps
    }
}

pub(crate) const fn ends_move(step: &Step) -> bool {
    matches!(step.action, Action::FinishPrimaryMove { .. })
}

pub(crate) fn record_primary_step(snapshot: &Snapshot, primary: Ordinal) -> Step {
    let description = format!(
        "name {} as the primary in the spec and the status of MariaDB {}",
        snapshot.pod_name(primary),
        snapshot.target.name
    );
    Step::new(
        StepId::SetOperatorPrimary,
        description,
        Action::RecordOperatorPrimary { ordinal: primary },
    )
}

pub(crate) fn resume_step(object: &MariaDbObject) -> Step {
    let controls = |is_suspended| OperatorControls {
        is_suspended,
        ..OperatorControls::from_mariadb_object(object)
    };
    let action = Action::SetOperatorSettings {
        from: controls(true),
        to: controls(false),
    };
    Step::new(StepId::ResumeOperator, "resume mariadb-operator", action).into_unconfirmed()
}

/// The steps that leave the binary logs as the operator's next switchover of its own needs them.
///
/// Before 26.10, that fails with error 1948 if the promoted server still has a log from its time as
/// the primary. And no version begins one while the log of the primary is empty.
pub(crate) fn binary_log_steps(snapshot: &Snapshot, from: Ordinal, to: Ordinal) -> Vec<Step> {
    let Some(new) = responding_server(snapshot, to) else {
        return Vec::new();
    };
    let has_spent_log = responding_server(snapshot, from).is_some_and(|old| {
        let logged = &old.gtid_variables.binlog_pos;
        !logged.is_empty() && new.gtid_variables.slave_pos.covers(logged)
    });

    let mut steps = Vec::new();
    if has_spent_log
        && resets_binary_logs(snapshot) == Some(true)
        && replication_progress(snapshot, from, to) == ReplicationProgress::Replicating
    {
        let pod = snapshot.pod_name(from);
        steps.push(Step::new(
            StepId::ResetBinlog(from),
            format!("delete the binary logs of {pod}, as mariadb-operator does on a new replica"),
            Action::ResetBinaryLog { ordinal: from },
        ));
    }
    // Without a replica, the operator writes one itself.
    if new.binlog.is_enabled
        && new.gtid_variables.binlog_pos.is_empty()
        && new.connected_replica_count > 0
    {
        let pod = snapshot.pod_name(to);
        steps.push(Step::new(
            StepId::LogTransaction(to),
            (
                format!("log an empty transaction on {pod}"),
                ": mariadb-operator needs a GTID there",
            ),
            Action::LogEmptyTransaction { ordinal: to },
        ));
    }
    steps.into_iter().map(Step::into_unconfirmed).collect()
}

/// What happens to the binary logs of the old primary, unless they simply stay.
pub(crate) fn deleted_logs_note(snapshot: &Snapshot, old_primary: Ordinal) -> Option<String> {
    let old = snapshot.pod_name(old_primary);
    match resets_binary_logs(snapshot) {
        Some(false) => None,
        Some(true) => Some(format!(
            "When {old} has become a replica, its binary logs are deleted: mariadb-operator before \
             26.10 requires that. `backup logs` saves them."
        )),
        None => Some(format!(
            "The version of mariadb-operator is unknown, so {old} keeps its binary logs. If it is \
             older than 26.10, run RESET MASTER on {old} once it is a replica: the operator's own \
             switchover to it would fail with error 1948."
        )),
    }
}
