//! Aborts a switchover: the old primary is made writable again, unless the new one has been
//! promoted.

use diagnose::manager::mariadb_object;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{StartedStep, Step, StepId};

use super::{
    PrimaryMoveWaitReason, ReplicationProgress, is_writable_primary, record_new_primary_step,
    replication_progress, require_responding_server,
};

impl PrimaryMove {
    /// Whether an abort has begun the last move, because it replaces the pod of the primary.
    #[must_use]
    pub(crate) fn is_part_of_abort(begun_steps: &[StartedStep]) -> bool {
        let is_start = |step: &&StartedStep| matches!(step.action, Action::BeginPrimaryMove { .. });
        (begun_steps.iter().rfind(is_start)).is_some_and(|step| step.undoes_earlier_step)
    }

    /// Returns the remaining steps that abort this switchover or failover. A move that the abort
    /// itself needs is completed.
    ///
    /// # Errors
    /// The abort cannot continue yet. The error says what it is waiting for.
    pub(crate) fn abort_steps(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        if Self::is_part_of_abort(begun_steps) {
            self.remaining_steps(snapshot)
        } else {
            self.steps_to_call_off(snapshot, begun_steps)
        }
    }

    fn steps_to_call_off(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        let mut steps = self.server_steps_to_call_off(snapshot, begun_steps)?;
        if !self.suspends_operator {
            return Ok(steps);
        }

        let object = mariadb_object(snapshot).ok_or(PrimaryMoveWaitReason::OperatorUnreadable)?;
        if steps.is_empty() {
            steps.push(record_new_primary_step(snapshot, self.from, self.to));
        }
        Ok(self.with_hand_back(snapshot, object, steps))
    }

    fn server_steps_to_call_off(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        if !self.has_changed_cluster(begun_steps) {
            return Ok(Vec::new());
        }

        // The new primary may have been promoted by hand meanwhile.
        if self.has_begun_promotion || self.is_new_primary_writable(snapshot) {
            return self.steps_to_finish_without_waiting(snapshot);
        }

        // The old primary was not changed: so far, the failover has only moved the clients.
        if responding_server(snapshot, self.from).is_none()
            && !self.may_old_primary_be_read_only(begun_steps)
        {
            return Ok(self
                .reversed()
                .repoint_services_step(snapshot)?
                .into_iter()
                .collect());
        }

        self.steps_to_restore_old_primary(snapshot)
    }

    /// This move with the old and the new primary swapped.
    #[must_use]
    pub fn reversed(&self) -> Self {
        Self {
            from: self.to,
            to: self.from,
            ..self.clone()
        }
    }

    /// Whether the old primary may have been made read-only.
    fn may_old_primary_be_read_only(&self, begun_steps: &[StartedStep]) -> bool {
        begun_steps
            .iter()
            .any(|step| step.action == Action::MakeReadOnly { ordinal: self.from })
    }

    /// The steps that give the primary role back to the old primary. That server is made writable
    /// first, without waiting for the others, because it has every transaction.
    fn steps_to_restore_old_primary(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        let old = require_responding_server(snapshot, self.from)?;
        self.ensure_can_become_writable(snapshot, self.from)?;

        let reverse_move = self.reversed();
        let repoint_services = reverse_move.repoint_services_step(snapshot);
        let mut steps: Vec<Step> = repoint_services.iter().flatten().cloned().collect();
        if is_writable_primary(old) {
            repoint_services?;
        } else {
            // This also happens while the Services cannot be read: they may still select this
            // server.
            steps.push(self.promotion_step(snapshot, self.from));
        }

        let others = snapshot
            .expected_ordinals()
            .filter(|ordinal| *ordinal != self.from);
        let should_repoint = |ordinal: &Ordinal| {
            responding_server(snapshot, *ordinal).is_some()
                && replication_progress(snapshot, *ordinal, self.from)
                    == ReplicationProgress::NotStarted
        };
        let replicas_to_repoint: Vec<Ordinal> = others.filter(should_repoint).collect();
        if !replicas_to_repoint.is_empty() {
            steps.push(reverse_move.repoint_replicas_step(snapshot, replicas_to_repoint));
        }

        steps.push(record_new_primary_step(snapshot, self.from, self.to));
        Ok(steps)
    }

    /// The next steps that leave a writable primary when the command ends early. mariadb-operator
    /// also gets the cluster back, but only once a snapshot shows that the steps before have worked.
    #[must_use]
    pub fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Vec<Step> {
        match self.steps_to_call_off(snapshot, begun_steps) {
            Ok(mut steps) if self.suspends_operator => {
                steps.pop_if(|step| super::operator::ends_move(step));
                let edits_object = |step: &Step| {
                    [StepId::SetOperatorPrimary, StepId::ResumeOperator].contains(&step.id)
                };
                let first_edit = steps.iter().position(edits_object);
                steps.truncate(first_edit.map_or(steps.len(), |index| index.max(1)));
                steps
            }
            Ok(mut steps) if self.is_new_primary_writable(snapshot) => {
                steps.retain(|step| matches!(step.action, Action::RepointServices { .. }));
                steps
            }
            _ => self.steps_to_make_old_primary_writable(snapshot, begun_steps),
        }
    }

    /// Empty if it is already writable, or if making it writable is unsafe.
    fn steps_to_make_old_primary_writable(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Vec<Step> {
        if !self.has_changed_cluster(begun_steps)
            || self.has_begun_promotion
            || self
                .ensure_can_become_writable(snapshot, self.from)
                .is_err()
        {
            return Vec::new();
        }

        match responding_server(snapshot, self.from) {
            Some(old) if !old.read_only => Vec::new(),
            None if self.may_old_primary_be_read_only(begun_steps) => {
                vec![self.promotion_step(snapshot, self.from)]
            }
            None => Vec::new(),
            Some(_) => {
                let steps = self
                    .steps_to_restore_old_primary(snapshot)
                    .unwrap_or_default();
                steps
                    .into_iter()
                    .filter(|step| {
                        matches!(
                            step.action,
                            Action::RepointServices { .. } | Action::PromoteReplica { .. }
                        )
                    })
                    .collect()
            }
        }
    }

    /// The warning to print if the command ends while neither the old nor the new primary is known
    /// to be writable, or while mariadb-operator is still suspended.
    #[must_use]
    pub(crate) fn no_writable_server_warning(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Option<String> {
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        if self.has_begun_promotion && !self.is_new_primary_writable(snapshot) {
            return Some(format!(
                "{new} was not seen to be writable: no client can write until `operation resume` has promoted it"
            ));
        }

        if self.has_begun_promotion && matches!(self.repoint_services_step(snapshot), Ok(Some(_))) {
            return Some(format!(
                "clients still reach {old}: none can write until `operation resume` has sent them to {new}"
            ));
        }

        if !(self.steps_to_make_old_primary_writable(snapshot, begun_steps)).is_empty() {
            return Some(format!(
                "{old} was not seen to be writable again: no client can write until `operation abort` has made it writable"
            ));
        }
        let is_suspended = mariadb_object(snapshot).is_none_or(|object| object.spec.is_suspended);
        (self.suspends_operator && is_suspended).then(|| {
            "mariadb-operator stays suspended until `operation resume` or `operation abort`"
                .to_owned()
        })
    }

    /// Whether this switchover or failover has changed anything in the cluster, apart from the
    /// journal.
    fn has_changed_cluster(&self, begun_steps: &[StartedStep]) -> bool {
        let is_cluster_change = |action: &Action| match action {
            Action::MakeReadOnly { ordinal } | Action::PromoteReplica { ordinal, .. } => {
                *ordinal == self.from || *ordinal == self.to
            }
            Action::RepointReplicas { .. } | Action::RepointServices { .. } => true,
            _ => false,
        };
        begun_steps
            .iter()
            .any(|step| is_cluster_change(&step.action))
    }
}
