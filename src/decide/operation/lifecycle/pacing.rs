//! When the next step of an operation may be taken: after how many checks, how often, and together
//! with which other steps.

use std::time::Duration;

use crate::model::fact::Why;
use crate::model::member_lookup::responding_server;
use crate::model::snapshot::Snapshot;

use super::abort::{drop_unavailable_commands, plan_operation_abort};
use super::journal::Operation;
use crate::decide::goal::Goal;
use crate::decide::operation::checks::gates::is_member_joining;
use crate::decide::operation::decide_operation;
use crate::decide::operation::plan::action::{Action, PrimaryMove, RequiredChecks};
use crate::decide::operation::plan::{Decision, Plan, Step};
use crate::decide::operation::primary_move::WRITE_OUTAGE_TIMEOUT;

/// How many times reading a data directory is tried before the election treats it as unreadable.
/// Each attempt may take a minute.
const MAX_READ_ATTEMPTS: u32 = 3;

impl Operation {
    /// Decides what the operation, or its abort, does next.
    ///
    /// # Errors
    /// A required fact is not known.
    pub fn decide_next(&self, snapshot: &Snapshot) -> Result<Decision, Why> {
        if self.is_aborting {
            return Ok(plan_operation_abort(snapshot, self));
        }

        Ok(
            match decide_operation(self.goal, &self.task, snapshot, &self.memo)? {
                Decision::Refuse(refusal) => {
                    Decision::Refuse(drop_unavailable_commands(snapshot, self, refusal))
                }
                decision => decision,
            },
        )
    }

    /// Whether a member that the last step started is still joining. If all are Synced in the next
    /// check, a message has just reached every member, so none is partitioned.
    #[must_use]
    pub fn is_waiting_for_joiner(&self, snapshot: &Snapshot) -> bool {
        self.goal.bootstraps_cluster()
            && self
                .started_steps
                .last()
                .is_some_and(|last| last.action.only_starts_members())
            && is_member_joining(snapshot)
    }

    /// The checks that must lead to `step` before it runs. `has_waited_for_joiner` is the result of
    /// [`Self::is_waiting_for_joiner`] during the last wait.
    #[must_use]
    pub fn required_checks_for_step(
        &self,
        step: &Step,
        snapshot: &Snapshot,
        has_waited_for_joiner: bool,
    ) -> RequiredChecks {
        let bootstraps = self.goal.bootstraps_cluster();
        match step.action.properties().required_checks {
            _ if step.is_emergency
                || self.goal.is_urgent()
                || (bootstraps && snapshot.is_scaled_to_zero()) =>
            {
                RequiredChecks::One
            }
            RequiredChecks::TwoSpacedApart if bootstraps && step.action.only_starts_members() => {
                RequiredChecks::TwoConsecutive
            }
            RequiredChecks::TwoSpacedApart => self.required_checks_for_cluster(
                snapshot,
                has_waited_for_joiner && step.action.relies_on_joined_members(),
            ),
            checks => checks,
        }
    }

    /// The checks that prove a state of the whole cluster. For 6.3 s after a network partition
    /// begins, servers on both sides report that all is well (safety G1). A single server cannot be
    /// partitioned, but it must keep running before other copies of its data are deleted (safety
    /// D5).
    #[must_use]
    pub fn required_checks_for_cluster(
        &self,
        snapshot: &Snapshot,
        has_waited_for_joiner: bool,
    ) -> RequiredChecks {
        let responding_count = snapshot
            .members
            .values()
            .filter(|member| member.server.known().is_ok())
            .count();

        if has_waited_for_joiner
            || (responding_count < 2 && self.goal != Goal::PrunePvcs)
            || self.task.is_partition_safe()
            || self.goal.is_proven_by_positions(snapshot)
        {
            RequiredChecks::TwoConsecutive
        } else {
            RequiredChecks::TwoSpacedApart
        }
    }

    /// How soon a step must run after its journal entry. Later, another client may have taken over,
    /// which takes `heartbeat_timeout` (safety E1). The successor of a preemptible operation begins
    /// at once, but checks the cluster for several seconds before it uses a volume.
    #[must_use]
    pub fn lease_duration(&self, heartbeat_timeout: Duration) -> Duration {
        if self.goal.is_preemptible() {
            Duration::from_secs(5).min(heartbeat_timeout / 2)
        } else {
            heartbeat_timeout / 2
        }
    }

    /// How long [`Self::verify_two_checks`] may keep failing. `None`: until the deadline of the
    /// command.
    #[must_use]
    pub fn verification_timeout(&self) -> Option<Duration> {
        (self.task.primary_move().is_some() || self.goal.is_preemptible())
            .then_some(WRITE_OUTAGE_TIMEOUT)
    }

    /// Whether, after this many attempts, the operation continues without the files that could not
    /// be read.
    #[must_use]
    pub const fn can_skip_unreadable(&self, attempts: u32) -> bool {
        self.goal.elects_bootstrap_node() && attempts >= MAX_READ_ATTEMPTS
    }

    /// Whether a statement that makes a server read-only may still be waiting for a locked table,
    /// after its response was lost.
    #[must_use]
    pub fn may_become_read_only(&self) -> bool {
        self.started_steps
            .last()
            .is_some_and(|last| !last.is_done && last.action.waits_for_locks())
    }

    /// The move of the primary, if no client can write from `step` until another server is
    /// promoted. Those steps run without checks in between.
    #[must_use]
    pub fn uninterrupted_primary_move(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        step: &Step,
    ) -> Option<&PrimaryMove> {
        let primary_move = self.task.primary_move().filter(|_| !self.is_aborting)?;
        let begins_write_downtime = match step.action {
            Action::MakeReadOnly { ordinal } | Action::FencePod { ordinal } => {
                ordinal == primary_move.from
            }
            // An interrupted promotion may have ended the replication already, so it is only
            // repeated.
            Action::RepointServices { .. } | Action::PromoteReplica { .. } => {
                self.goal.is_urgent()
                    && !primary_move.has_begun_promotion
                    && responding_server(snapshot, primary_move.from).is_none()
            }
            _ => false,
        };

        let promotes = |step: &Step| matches!(step.action, Action::PromoteReplica { ordinal, .. } if ordinal == primary_move.to);
        (begins_write_downtime && plan.steps.iter().any(promotes)).then_some(primary_move)
    }
}
