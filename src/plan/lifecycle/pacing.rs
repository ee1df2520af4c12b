//! When the next step of an operation may be taken: after how many checks, how often, and together
//! with which other steps.

use std::time::Duration;

use diagnose::report::command::Verb;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use diagnose::manager;
use diagnose::manager::switchover::refuse_during_stuck_switchover;

use super::abort::{drop_unavailable_commands, plan_operation_abort};
use super::journal::Operation;
use crate::engine::checks::gates::is_member_joining;
use crate::engine::decision::action::{Action, PrimaryMove, RequiredSnapshots};
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Plan, Step};
use crate::engine::guards::{Impact, Objection, Scope, announce_series_changes, find_objections};
use crate::engine::held_rollout::donors::steer_donors_step;
use crate::engine::held_rollout::{keep_revisions, members_to_convert};
use crate::lifecycle::decide::decide_operation;
use crate::lifecycle::pod_admission::find_creation_failure;
use crate::operations::operator::failover::complete_galera_switchover_step;
use crate::operations::replication::primary_move::WRITE_OUTAGE_TIMEOUT;
use crate::operations::upgrade::planner::upgrade_system_tables_step;

/// How many times reading a data directory is tried before the election treats it as unreadable.
/// Each attempt may take a minute.
const MAX_READ_ATTEMPTS: u32 = 3;

/// The interval between two checks is at most this fraction of the time waited so far, and so is
/// the delay with which the end of a wait is noticed.
const WAIT_TO_INTERVAL_RATIO: u32 = 50;

/// The longest interval between two checks, as a multiple of the shortest.
const MAX_INTERVAL_FACTOR: u32 = 7;

/// The interval between two checks of a wait that has lasted for `waited`.
#[must_use]
pub fn check_interval_after(waited: Duration, shortest: Duration) -> Duration {
    (waited / WAIT_TO_INTERVAL_RATIO).clamp(shortest, shortest * MAX_INTERVAL_FACTOR)
}

/// Adds what the pod that a wait names has last printed, if its start takes long.
fn with_last_log_line(snapshot: &Snapshot, why: String) -> String {
    let mut starts = snapshot.pending_starts.iter();
    let line = starts.find_map(|(member, start)| {
        let pod = snapshot.pod_name(*member);
        let line = &start.last_line.as_ref()?.text;
        if why.starts_with(&pod) {
            Some(format!("its log ends with: {line}"))
        } else {
            (line.contains("[ERROR]")).then(|| format!("{pod} has logged: {line}"))
        }
    });
    match line {
        Some(line) => format!("{why}; {line}"),
        None => why,
    }
}

fn with_operator_error(snapshot: &Snapshot, why: String) -> String {
    match manager::mariadb_object(snapshot).and_then(|object| object.status.error()) {
        Some(error) if !why.contains(error) => format!("{why}; mariadb-operator reports: {error}"),
        _ => why,
    }
}

impl Operation {
    /// Whether a changed plan is part of the operation's course, so that the user is asked at once.
    #[must_use]
    pub fn expects_further_plan(&self) -> bool {
        self.goal.plans_after_reading_volumes()
            || self.task.traits().expects_further_plan
            || self
                .task
                .bootstrap_progress()
                .is_some_and(|it| it.volume_passwords.are_needed)
    }

    /// Whether a long wait may be checked less often. It may not while clients cannot write because
    /// of this operation, nor while a pod stops: how its server ended is visible only for a moment.
    #[must_use]
    pub fn can_check_less_often(&self, snapshot: &Snapshot) -> bool {
        let mut pods = snapshot.member_pods();
        !self.interrupts_writes() && pods.all(|pod| pod.deletion_timestamp.is_none())
    }

    /// Whether progress renews the `limit` of a wait. It never prolongs the pause in writes while
    /// the primary moves.
    #[must_use]
    pub fn can_prolong_wait(&self, snapshot: &Snapshot, limit: Duration) -> bool {
        let awaits_promotion = self
            .task
            .primary_move()
            .is_some_and(|it| !it.has_begun_promotion);
        let is_operator_moving = manager::mariadb_object(snapshot).is_some_and(|it| {
            !it.spec.is_suspended && it.status.is_condition_false("PrimarySwitched")
        });
        limit > WRITE_OUTAGE_TIMEOUT && !awaits_promotion && !is_operator_moving
    }

    /// Decides what the operation, or its abort, does next.
    ///
    /// # Errors
    /// Required information about the cluster could not be read.
    pub fn decide_next(&self, snapshot: &Snapshot) -> Result<Decision, Why> {
        let decision = self.decide_remaining_steps(snapshot)?;
        let is_idle = matches!(decision, Decision::Wait { .. } | Decision::Done);
        let step = steer_donors_step(
            self.goal,
            snapshot,
            &self.memo,
            &self.started_steps,
            &decision,
        )
        .or_else(|| complete_galera_switchover_step(snapshot).filter(|_| is_idle));
        Ok(step.map_or(decision, |step| Decision::take(vec![step])))
    }

    /// The same without the steps that a held rollout of Galera needs in between.
    pub(super) fn decide_remaining_steps(&self, snapshot: &Snapshot) -> Result<Decision, Why> {
        let refusal = if self.started_steps.is_empty() {
            self.other_volume_refusal_before_first_step(snapshot)?
        } else {
            self.other_volume_refusal(snapshot)?
        };
        // Neither the operation nor its abort can give the writes back; a failover ends it.
        let stuck_switchover = || {
            let needs_primary = self.goal.kind().replaces_pods_in_turn && !self.moves_primary();
            needs_primary.then(|| refuse_during_stuck_switchover(snapshot))?
        };
        if let Some(refusal) = refusal.or_else(stuck_switchover) {
            return Ok(Decision::Refuse(refusal));
        }
        let mut decision = self.decide_by_procedure(snapshot)?;
        if let Decision::Proceed(plan) = &mut decision {
            announce_series_changes(self.goal, snapshot, plan, &self.started_steps);
        }
        let overruling = match &decision {
            Decision::Proceed(plan) => self.guard_next_step(snapshot, plan)?,
            // Only the waits for a pod to start or to join are this long.
            Decision::Wait { limit, .. } if *limit >= MEMBER_JOIN_TIMEOUT => {
                self.failed_start_refusal(snapshot).map(Decision::Refuse)
            }
            _ => None,
        };
        Ok(match overruling.unwrap_or(decision) {
            Decision::Refuse(refusal) => Decision::Refuse(refusal.with_safe_advice(snapshot)),
            Decision::Wait { why, limit } => Decision::Wait {
                why: match find_creation_failure(snapshot, self.started_at) {
                    Some(failure) => {
                        format!("{why}; the last attempt to create a pod failed: {failure}")
                    }
                    None => with_operator_error(snapshot, with_last_log_line(snapshot, why)),
                },
                limit,
            },
            decision => decision,
        })
    }

    /// What the guards decide instead of the first step of `plan`. Later steps do not count, so an
    /// obstacle to them never delays the step that lets clients work again.
    fn guard_next_step(&self, snapshot: &Snapshot, plan: &Plan) -> Result<Option<Decision>, Why> {
        let Some(step) = plan.steps.first().filter(|it| !it.is_emergency) else {
            return Ok(None);
        };
        let impact = Impact::of_steps(snapshot, std::slice::from_ref(step), &self.started_steps);
        let mut objections = find_objections(self.goal, &impact, Scope::NextStep)?.into_iter();
        Ok(objections.find_map(|objection| match objection {
            Objection::Refusal(refusal) if self.has_changed_nothing() => {
                Some(Decision::Refuse(refusal))
            }
            Objection::Refusal(refusal) => {
                let way_out = if self.can_abort() && !self.is_aborting {
                    Verb::Abort
                } else {
                    Verb::GiveUp
                };
                Some(Decision::Refuse(
                    refusal.suggest(way_out, &snapshot.target.name),
                ))
            }
            Objection::Wait(why) => Some(wait_decision(why, MEMBER_JOIN_TIMEOUT)),
            Objection::Warning(_) => None,
        }))
    }

    fn decide_by_procedure(&self, snapshot: &Snapshot) -> Result<Decision, Why> {
        if self.is_aborting {
            let decision = plan_operation_abort(snapshot, self);
            return Ok(match self.memo.held_rollout {
                Some(_) => keep_revisions(self.goal, snapshot, &self.memo, decision),
                None => decision,
            });
        }

        Ok(
            match decide_operation(self.goal, &self.task, snapshot, &self.memo)? {
                Decision::Refuse(refusal) => {
                    Decision::Refuse(drop_unavailable_commands(snapshot, self, refusal))
                }
                Decision::Done => {
                    Decision::Done.with_steps_appended(self.conversion_steps(snapshot))
                }
                decision => decision,
            },
        )
    }

    /// A copy or a bootstrap between two series leaves servers with the older system tables.
    fn conversion_steps(&self, snapshot: &Snapshot) -> Vec<Step> {
        let brings_data =
            self.goal.kind().replaces_member_data || self.goal.kind().elects_bootstrap_node;
        let has_two_series =
            self.memo.held_rollout.is_some() || !self.confirmed_plan.series_changes.is_empty();
        if !(brings_data && has_two_series) {
            return Vec::new();
        }
        (members_to_convert(snapshot, &self.memo).into_iter())
            .map(|member| upgrade_system_tables_step(snapshot, member).into_unconfirmed())
            .collect()
    }

    /// Whether a member that the operation's last step started is still joining the cluster. A
    /// completed join rules out a network partition, because it needs a message to reach every
    /// member.
    #[must_use]
    pub fn is_waiting_for_joiner(&self, snapshot: &Snapshot) -> bool {
        self.goal.bootstraps_cluster()
            && self
                .started_steps
                .last()
                .is_some_and(|last| last.action.only_starts_members())
            && is_member_joining(snapshot)
    }

    /// How many snapshots must agree on `step` before it runs. `has_waited_for_joiner` says that a
    /// member was still joining during the last wait. If all members are Synced now, that rules out
    /// a network partition.
    #[must_use]
    pub fn required_snapshots_for_step(
        &self,
        step: &Step,
        snapshot: &Snapshot,
        has_waited_for_joiner: bool,
    ) -> RequiredSnapshots {
        let bootstraps = self.goal.bootstraps_cluster();
        match step.action.properties().required_snapshots {
            _ if step.is_emergency
                || self.goal.kind().is_urgent
                || (bootstraps && snapshot.is_scaled_to_zero()) =>
            {
                RequiredSnapshots::One
            }
            RequiredSnapshots::TwoWithDelayBetween
                if bootstraps && step.action.only_starts_members() =>
            {
                RequiredSnapshots::TwoConsecutive
            }
            // Clients can write on a replica that has started writable until this step has run.
            RequiredSnapshots::TwoWithDelayBetween
                if step.skips_confirmation
                    && matches!(step.action, Action::MakeReadOnly { .. })
                    && !manager::operator_manages_replication_roles(snapshot) =>
            {
                RequiredSnapshots::TwoConsecutive
            }
            RequiredSnapshots::TwoWithDelayBetween => self.required_snapshots_for_cluster(
                snapshot,
                has_waited_for_joiner && step.action.requires_all_members_joined(),
            ),
            checks => checks,
        }
    }

    /// How many snapshots are needed to trust the state of the whole cluster.
    ///
    /// Usually two, several seconds apart: for 6.3 s after a network partition begins, servers on
    /// both sides still report that all is well (safety G1). A single server cannot be partitioned,
    /// but gets the same delay before other copies of its data are deleted, to prove that it keeps
    /// running (safety D5).
    #[must_use]
    pub fn required_snapshots_for_cluster(
        &self,
        snapshot: &Snapshot,
        has_waited_for_joiner: bool,
    ) -> RequiredSnapshots {
        let responding_count = snapshot
            .members
            .values()
            .filter(|member| member.server.as_result().is_ok())
            .count();

        if has_waited_for_joiner
            || (responding_count < 2 && !self.goal.kind().deletes_pvcs)
            || self.task.traits().tolerates_network_partition
            // Positions prove a switchover, and the operator must not stay suspended for long.
            || (self.task.primary_move()).is_some_and(|it| it.suspends_operator)
            || self.goal.can_skip_delay_between_observations(snapshot)
        {
            RequiredSnapshots::TwoConsecutive
        } else {
            RequiredSnapshots::TwoWithDelayBetween
        }
    }

    /// The time within which a step must run after it was written to the journal. It is at most
    /// `max_lease`, which ends before another client may take over (safety E1).
    ///
    /// A PVC prune or expansion gets only a few seconds. Another operation may replace it at once,
    /// and may use a volume after observing the cluster for several seconds.
    #[must_use]
    pub fn lease_duration(&self, max_lease: Duration) -> Duration {
        if self.goal.is_preemptible() {
            Duration::from_secs(5).min(max_lease)
        } else {
            max_lease
        }
    }

    /// How long the operation waits for two snapshots to confirm its next step. `None` means that
    /// it waits until the command's deadline.
    #[must_use]
    pub fn verification_timeout(&self) -> Option<Duration> {
        (self.task.primary_move().is_some() || self.goal.is_preemptible())
            .then_some(WRITE_OUTAGE_TIMEOUT)
    }

    /// Whether the operation should stop retrying after this many failed reads, and continue
    /// without the unreadable files.
    #[must_use]
    pub const fn can_skip_unreadable_files(&self, attempts: u32) -> bool {
        self.goal.kind().elects_bootstrap_node && attempts >= MAX_READ_ATTEMPTS
    }

    /// Whether a server may still turn read-only because of the last step. The statement may be
    /// waiting for a table lock even though its response was lost.
    #[must_use]
    pub fn may_have_pending_read_only_change(&self) -> bool {
        self.started_steps
            .last()
            .is_some_and(|last| !last.is_done && last.action.waits_for_locks())
    }

    /// Returns the switchover or failover in progress, if `step` is the one that stops clients from
    /// writing. To keep that outage short, the steps up to the promotion then run without observing
    /// the cluster in between.
    #[must_use]
    pub fn primary_move_starting_write_outage(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        step: &Step,
    ) -> Option<&PrimaryMove> {
        if self.is_aborting && !PrimaryMove::is_part_of_abort(&self.started_steps) {
            return None;
        }
        let primary_move = self.task.primary_move()?;
        let begins_write_downtime = match step.action {
            Action::MakeReadOnly { ordinal } | Action::FencePod { ordinal, .. } => {
                ordinal == primary_move.from
            }
            // An interrupted promotion may have ended the replication already, so it is only
            // repeated.
            Action::RepointServices { .. } | Action::PromoteReplica { .. } => {
                self.goal.kind().replaces_failed_primary
                    && !primary_move.has_begun_promotion
                    && responding_server(snapshot, primary_move.from).is_none()
            }
            _ => false,
        };

        let promotes = |step: &Step| matches!(step.action, Action::PromoteReplica { ordinal, .. } if ordinal == primary_move.to);
        (begins_write_downtime && plan.steps.iter().any(promotes)).then_some(primary_move)
    }
}

#[cfg(test)]
mod tests;
