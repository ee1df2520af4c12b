//! Ends an operation that has nothing left to do. The operation restores what it has paused and
//! finishes its journal, so that it blocks neither mariadb-operator nor the next command.

use std::collections::BTreeMap;

use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::version::Version;

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::has_operator;
use diagnose::replication::errant::find_replication_primary;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::REPLICATION_BROKEN;

use super::journal::Operation;
use crate::engine::decision::Step;
use crate::engine::decision::action::Action;
use crate::engine::operator_settings;
use crate::engine::procedure::OperationSummary;
use crate::engine::procedure::undo::step_to_restore_retention_policy;

/// Adds which versions run, and the command that finishes the rollout if it cannot be held any more.
fn with_state_of_rollout(snapshot: &Snapshot, mut summary: OperationSummary) -> OperationSummary {
    let mut members_by_version: BTreeMap<&Version, Vec<Ordinal>> = BTreeMap::new();
    for (member, server) in snapshot.servers_by_member() {
        (members_by_version.entry(&server.version).or_default()).push(member);
    }
    for (version, members) in members_by_version {
        summary.message += &format!(" MariaDB {version} runs on {}.", snapshot.pod_list(members));
    }

    let set = snapshot.target_workload();
    let is_held_back =
        |member| (snapshot.held_rollout(set)).is_some_and(|rollout| rollout.holds_back(member));
    let (name, image) = (&set.name, &set.pod_layout.image);
    if !is_held_back(set.first_ordinal()) {
        if set.has_partition() || has_operator(snapshot) {
            summary.message += " `upgrade` restores the settings of the rollout.";
            summary = summary.suggest(Verb::Upgrade, &format!("{name} --image {image}"));
        }
    } else if find_replication_primary(snapshot).is_some_and(|primary| !is_held_back(primary)) {
        summary.message += &format!(
            " The primary is the canary: when all members run, finish with `kubectl mariadb upgrade {name}`."
        );
    }
    summary
}

impl Operation {
    /// The summary of the completed operation.
    #[must_use]
    pub fn completion_summary(
        &self,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        if self.goal.kind().elects_bootstrap_node && self.task.bootstrap_node().is_none() {
            return OperationSummary::new(format!(
                "{} is running: its members have formed a primary component by themselves, and all \
                 are Synced. No member was bootstrapped by this command.",
                snapshot.target.name
            ));
        }

        let mut summary = self.task.completion_summary(snapshot, stop_record);
        if self.goal.kind().repairs_start
            && stop_record.is_some()
            && !self.task.has_missed_goal(snapshot)
        {
            summary.message += " `start` restores the rest of what `stop` has changed.";
            let start = Verb::Start.command(&snapshot.target.name);
            summary.next_commands.insert(0, start);
        }
        if self.memo.held_rollout.is_some() || !self.confirmed_plan.series_changes.is_empty() {
            summary = with_state_of_rollout(snapshot, summary);
        }
        self.with_application_fault(&snapshot.target.name, summary)
    }

    /// Whether `refusal` ends the operation, instead of leaving it to be resumed or aborted. A broken
    /// replica does, because its repair is another operation, which needs the lock.
    #[must_use]
    pub fn is_ended_by(&self, refusal: &Refusal) -> bool {
        self.has_changed_nothing()
            || self.task.traits().has_withdrawn
            || (refusal.rule == &REPLICATION_BROKEN && self.task.primary_move().is_none())
    }

    /// Returns the steps that restore the original settings after a refusal ends the operation.
    /// This applies to an operation that suspends mariadb-operator, if it has changed only the
    /// operator's settings or has yet to elect its bootstrap node. Returns `None` if it has changed
    /// nothing, or must stay open to be resumed or aborted.
    #[must_use]
    pub fn cleanup_steps_after_refusal(&self, snapshot: &Snapshot) -> Option<Vec<Step>> {
        let memo = &self.memo;

        let started_actions = self.started_steps.iter().map(|step| &step.action);
        let has_only_suspended = started_actions
            .filter(|action| action.properties().counts_as_cluster_change)
            .all(|action| matches!(action, Action::SetOperatorSettings { .. }));
        let is_before_election =
            self.goal.kind().elects_bootstrap_node && self.task.bootstrap_node().is_none();
        let is_plain_procedure = self.suspends_operator_around_procedure();
        let has_no_work = (self.goal.suspends_operator() || is_plain_procedure)
            && (has_only_suspended || is_before_election);

        let has_primary_component = GaleraComponents::from_snapshot(snapshot).has_primary();
        let serves_as_before = (has_primary_component || is_plain_procedure)
            && snapshot.ordinal_range() == memo.original_ordinal_range
            && operator_settings::check_settings_unchanged(snapshot, memo).is_none();

        let should_close =
            has_no_work && serves_as_before && !self.is_aborting && !self.has_changed_nothing();
        should_close.then(|| self.steps_to_restore_settings(snapshot))
    }

    /// The remaining steps that restore `whenScaled` and the settings of mariadb-operator. They do
    /// not depend on the health of the cluster, because a resumed operator may change the
    /// StatefulSet at once.
    #[must_use]
    pub fn steps_to_restore_settings(&self, snapshot: &Snapshot) -> Vec<Step> {
        let mut steps = Vec::new();
        steps.extend(step_to_restore_retention_policy(
            snapshot,
            &self.started_steps,
        ));
        steps.extend(operator_settings::restore_operator_settings_step(
            snapshot, &self.memo,
        ));
        steps
    }
}
