//! Prepares an operation before its first step: finds other writers, checks the cluster twice,
//! plans, and runs the server-side dry run.

use std::cell::Cell;

use serde_json::Value;

use api::lookup::disruption::list_disruption_budgets;
use api::lookup::other_writers::find_other_controllers;
use api::lookup::workloads::get_workload_json;
use api::objects::{NamespaceScope, list_nodes};
use api::process::Pace;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::backup::operator_restore::running_restore_refusal;
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::operation::goal::GoalEffect;
use diagnose::passwords::with_reset_hint;
use diagnose::recover::are_probes_denied;
use diagnose::report::refusal::Refusal;
use futures::future::LocalBoxFuture;
use model::cluster::activity::PrimaryClientActivity;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Failure, FailureKind};
use model::kubernetes::Workload;
use model::names::{Ordinal, Target};
use observe::inspect::client_access::activity::{read_activity, read_replicated_events};
use observe::objects::restores::list_restores;
use observe::passwords::check_pod_credentials;
use observe::{ObserveOptions, add_backups, add_binlog_starts, is_view_intact, unknown_on_timeout};
use plan::engine::decision::action::Action;
use plan::engine::decision::begin_decision::BeginDecision;
use plan::engine::decision::memo::PausedBy;
use plan::engine::decision::{Note, Plan};
use plan::engine::guards::{OPERATOR_RESTORE, judge_pod_passwords, needs_pod_passwords};
use plan::engine::procedure::PreflightQuery;
use plan::lifecycle::events::JournalWriteError;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::Operation;
use plan::lifecycle::preview::{OperationPreview, PreparedOperation, concurrent_eviction_note};
use plan::lifecycle::resumption::unfinished_operation_refusal;
use plan::operations::replication::switchover::failover::{
    refuse_if_any_node_unresponsive, scheduled_events_note,
};
use plan::operations::replication::switchover::scorecard;
use plan::operations::rolling::restart::refuse_overlapping_budgets;

use super::journal::JournalHandle;
use super::peer_sets::{ReplaceableOperation, find_peer_operation, refuse_if_peer_is_locked};
use super::take_snapshot_for_goal;
use crate::executor::StepExecutor;
use crate::executor::handover::SavedTables;
use crate::galera::sst_account;
use crate::replication::replication_source::find_failed_logins;

pub struct OperationPreparer<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub intent: &'a Intent,
    pub observe_options: ObserveOptions,
    pub pace: Pace,
    /// Who pauses Argo CD or Flux.
    pub paused_by: PausedBy,
    /// Whether the command has already waited the full time that [`OperationPreview::Wait`] allows
    /// for the cluster to become ready.
    pub has_wait_timed_out: bool,
}

/// Reads the complete JSON of the cluster's StatefulSet. Fails if it does not exist or does not run
/// MariaDB.
pub async fn read_workload_json(api: &Api, target: &Target) -> Result<Value, Failure> {
    get_workload_json(api, &target.namespace, &target.name).await
}

impl OperationPreparer<'_> {
    /// Returns the operation's plan or a refusal, after observing the cluster twice (safety G1).
    /// Fails if information that the plan needs cannot be read.
    pub fn prepare<'f>(
        &'f self,
        set: &'f Value,
        handle: &'f JournalHandle<'_>,
    ) -> LocalBoxFuture<'f, Result<OperationPreview, Failure>> {
        Box::pin(self.observe_and_plan(set, handle))
    }

    async fn observe_and_plan(
        &self,
        set: &Value,
        handle: &JournalHandle<'_>,
    ) -> Result<OperationPreview, Failure> {
        let journal = &handle.journal;
        let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
        let unfinished = journal
            .current_operation
            .as_ref()
            .filter(|_| journal.stateful_set_uid == uid);
        if let Some(operation) = unfinished
            && !self.intent.can_replace(operation)
        {
            return Ok(OperationPreview::Refused(unfinished_operation_refusal(
                self.target,
                operation,
                handle.now(),
            )));
        }

        let goal = self.intent.goal();
        let (snapshot, custody) = tokio::join!(
            take_snapshot_for_goal(goal, self.api, self.target, self.observe_options, None),
            find_other_controllers(self.api, &self.target.namespace, set)
        );
        let mut snapshot = snapshot?;

        let stopped = journal
            .stop_record
            .as_ref()
            .filter(|_| journal.stateful_set_uid == uid);
        let begin = |intent: &Intent, snapshot: &Snapshot| {
            let beginning = intent
                .decide_begin(snapshot, &custody, stopped)
                .map_err(missing_information_failure);
            let is_blocked = !matches!(
                beginning,
                Ok(BeginDecision::Begin(..) | BeginDecision::NothingToDo(_))
            );
            if is_blocked && goal.kind().needs_exec {
                ensure_exec_is_permitted(snapshot)
                    .map_err(|it| it.with_detail("nothing was changed"))?;
            }
            if self.has_wait_timed_out {
                beginning.map(BeginDecision::after_wait_timeout)
            } else {
                beginning
            }
        };

        // That the user's password is wrong says nothing about the one of the probes.
        if self.api.password().is_some() && are_probes_denied(&snapshot) {
            let message = "no server accepts the password that you have given; nothing was changed";
            return Err(Failure::unobserved(message).with_hint("correct or omit --password-from"));
        }
        let peers = snapshot.peer_workloads();
        let peer_lock =
            refuse_if_peer_is_locked(handle, peers, self.intent, ReplaceableOperation::Keep);
        if let Some(refusal) = Box::pin(peer_lock).await? {
            return Ok(OperationPreview::Refused(refusal));
        }

        let replaced = match unfinished {
            Some(operation) => Some((self.target.name.clone(), operation.clone())),
            None if goal.kind().replaces_failed_primary => {
                Box::pin(find_peer_operation(handle, peers)).await?
            }
            None => None,
        };
        let intent = self.intent.replacing(replaced.as_ref(), journal, &snapshot);

        let mut beginning = begin(&intent, &snapshot)?;
        if matches!(beginning, BeginDecision::Begin(..)) {
            let delay = self.pace.settle;
            if goal.needs_delayed_second_observation(&snapshot)
                && !(goal.kind().replaces_pods_in_turn
                    && is_view_intact(self.api, &snapshot, delay).await)
            {
                if delay.as_secs() > 0 {
                    let (name, seconds) = (&self.target.name, delay.as_secs());
                    self.api
                        .log_notice(&format!("checking {name} twice, {seconds} s apart"));
                }
                tokio::time::sleep(delay).await;
            }
            if !goal.kind().is_urgent {
                snapshot =
                    take_snapshot_for_goal(goal, self.api, self.target, self.observe_options, None)
                        .await?;
            }
            if goal.effect() == GoalEffect::MovesPrimary {
                Box::pin(add_binlog_starts(
                    self.api,
                    &mut snapshot,
                    self.observe_options,
                ))
                .await;
            }
            beginning = begin(&intent, &snapshot)?;
            if goal.kind().changes_image {
                let limit = self.observe_options.pod_timeout;
                Box::pin(add_backups(self.api, &mut snapshot, limit)).await;
            }
        }

        let mut prospect = OperationPreview::new(goal, beginning, snapshot, journal, &custody)
            .map_err(missing_information_failure)?;
        if let OperationPreview::ReadyToConfirm(ready) = &mut prospect {
            let mut services = ready.snapshot.objects.services.known_items();
            // A `User` object often comes with the application, from another repository.
            let may_change_users = goal.kind().may_change_accounts
                && !goal.restores_backup()
                && ready.snapshot.operator().is_some();
            if custody.gitops_owner.is_some()
                || may_change_users
                || services.any(|it| it.gitops.is_some())
            {
                ready.memo.gitops = Some(self.paused_by);
            }
            if let Some(refusal) = refuse_during_operator_restore(self.api, ready).await? {
                return Ok(OperationPreview::Refused(refusal));
            }
            if needs_pod_passwords(goal, &ready.impact()) {
                let limit = self.observe_options.pod_timeout;
                let checked = Box::pin(check_pod_credentials(
                    self.api,
                    &ready.snapshot,
                    None,
                    limit,
                ))
                .await;
                ready.has_unread_passwords = checked
                    .credentials
                    .iter()
                    .any(|it| it.credential.is_in_unread_secret());
                let objection = judge_pod_passwords(&ready.impact(), &checked);
                if let Some(refusal) = objection.and_then(|it| ready.heed(it)) {
                    return Ok(OperationPreview::Refused(refusal));
                }
            }
            for query in ready.task.preflight_queries(&ready.snapshot) {
                if let Some(refusal) = Box::pin(self.run_preflight_query(query, ready)).await? {
                    return Ok(OperationPreview::Refused(refusal));
                }
            }
        }

        Ok(prospect)
    }

    /// Runs one preflight query, and returns a refusal if its result rules out the operation.
    async fn run_preflight_query(
        &self,
        query: PreflightQuery,
        ready: &mut PreparedOperation,
    ) -> Result<Option<Refusal>, Failure> {
        let (snapshot, plan) = (&ready.snapshot, &mut ready.plan);
        let limit = self.observe_options.pod_timeout;
        Ok(match query {
            PreflightQuery::DonorLogins(member) => {
                Box::pin(sst_account::sst_account_refusal(
                    self.api, snapshot, member, limit,
                ))
                .await
            }
            PreflightQuery::UnresponsiveNodes(server) => {
                let nodes = Box::pin(unknown_on_timeout(limit, list_nodes(self.api))).await;
                refuse_if_any_node_unresponsive(
                    snapshot,
                    server,
                    nodes
                        .as_result()
                        .map_err(|why| missing_information_failure(why.clone()))?,
                )
            }
            PreflightQuery::BlockingStatements(server) => self
                .read_activity_if_needed(snapshot, plan, server)
                .await
                .and_then(|activity| scorecard::busy_primary_refusal(snapshot, server, &activity)),
            PreflightQuery::ClientActivity { from, to } => {
                let activity = self.read_activity_if_needed(snapshot, plan, from).await;
                plan.server_scorecards =
                    scorecard::build_scorecards(snapshot, from, to, activity.as_ref());
                activity
                    .and_then(|activity| scorecard::busy_primary_refusal(snapshot, from, &activity))
            }
            PreflightQuery::ReplicaLogins => Box::pin(self.login_refusal(snapshot, plan)).await,
            PreflightQuery::ReplicatedEvents { from, to } => {
                let pod = PodRef::for_member(snapshot, to);
                let events = Box::pin(read_replicated_events(self.api, &pod, limit)).await;
                plan.notes.extend(
                    scheduled_events_note(snapshot, (from, to), &events).map(Note::warning),
                );
                None
            }
            PreflightQuery::DisruptionBudgets => {
                let budgets = list_disruption_budgets(
                    self.api,
                    NamespaceScope::Namespace(&self.target.namespace),
                );
                let budgets = Box::pin(unknown_on_timeout(limit, budgets)).await;
                plan.notes
                    .extend(concurrent_eviction_note(&budgets, snapshot).map(Note::detail));
                budgets.known().and_then(|budgets| {
                    ready.adapt_to_budgets(budgets);
                    refuse_overlapping_budgets(&ready.snapshot, &ready.plan, budgets)
                })
            }
        })
    }

    /// Returns a refusal if the plan contains a switchover and a server cannot log in to the new
    /// primary as a replica.
    async fn login_refusal(&self, snapshot: &Snapshot, plan: &Plan) -> Option<Refusal> {
        let primary_move = plan.steps.iter().find_map(|step| match &step.action {
            Action::BeginPrimaryMove { primary_move } => Some(primary_move),
            _ => None,
        })?;
        primary_move.failed_login_refusal(
            snapshot,
            &find_failed_logins(self.api, snapshot, primary_move).await,
        )
    }

    /// Reads what clients are doing on a server, such as long transactions. Returns `None` without
    /// a query unless the plan makes a server read-only.
    async fn read_activity_if_needed(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        server: Ordinal,
    ) -> Option<Fact<PrimaryClientActivity>> {
        plan.steps
            .iter()
            .find(|step| step.action.makes_read_only())?;
        let pod = PodRef::for_member(snapshot, server);
        Some(
            Box::pin(read_activity(
                self.api,
                &pod,
                self.observe_options.pod_timeout,
            ))
            .await,
        )
    }

    fn executor<'e>(
        &'e self,
        workload_json: &'e Value,
        ready: &PreparedOperation,
        saved_tables: &'e Cell<SavedTables>,
    ) -> StepExecutor<'e> {
        StepExecutor {
            api: self.api,
            clock: self.observe_options.clock,
            poll_interval: self.pace.check,
            workload_json,
            original_spec: ready.memo.original_spec_details.clone(),
            can_skip_helper_removal_wait: false,
            operation_details: None,
            saved_tables,
        }
    }

    /// Tries the image of an upgrade before the question, and returns a refusal if it is unfit. If
    /// that test cannot run now, it stays the first step.
    pub async fn test_image(
        &self,
        workload_json: &Value,
        ready: &mut PreparedOperation,
    ) -> Result<Option<Refusal>, ChangeFailure> {
        let Some(action) = ready.image_test() else {
            return Ok(None);
        };
        let saved_tables = Cell::default();
        let executor = self.executor(workload_json, ready, &saved_tables);
        let results = Box::pin(executor.execute(&action, &ready.snapshot)).await?;
        Ok(ready.record_image_test(&action, &results))
    }

    /// Validates the steps of a plan by server-side dry runs (safety C3). For `stop`, it also
    /// validates the pod that `start` will need. Returns one result per step, which is `None` if
    /// the step has no dry run.
    pub async fn dry_run_steps(
        &self,
        workload_json: &Value,
        ready: &PreparedOperation,
    ) -> Vec<Option<Result<(), ChangeFailure>>> {
        let saved_tables = Cell::default();
        let executor = StepExecutor {
            api: &self.api.dry_run(),
            ..self.executor(workload_json, ready, &saved_tables)
        };
        let mut results = Vec::new();
        for step in &ready.plan.steps {
            let is_testable = step.action.properties().supports_dry_run;
            results.push(if is_testable {
                Some(
                    Box::pin(executor.execute(&step.action, &ready.snapshot))
                        .await
                        .map(drop),
                )
            } else {
                None
            });
        }

        if let Some(later_action) = ready.future_bootstrap_pod_action() {
            results.push(Some(
                Box::pin(executor.execute(&later_action, &ready.snapshot))
                    .await
                    .map(drop),
            ));
        }

        results
    }
}

/// A `Restore` object outlives the command that has created it, so it is a lock of its own.
pub async fn refuse_during_operator_restore(
    api: &Api,
    ready: &PreparedOperation,
) -> Result<Option<Refusal>, Failure> {
    if !OPERATOR_RESTORE.applies_to(ready.goal) {
        return Ok(None);
    }
    match Box::pin(list_restores(api, &ready.snapshot)).await {
        Ok(runs) => Ok(running_restore_refusal(&ready.snapshot.target.name, &runs)),
        // The released roles lack this permission.
        Err(ChangeFailure::Forbidden(_)) => Ok(None),
        Err(failure) => Err(missing_information_failure(failure.into())),
    }
}

/// Takes the lock by writing the new operation to the journal.
///
/// # Errors
/// Another client began an operation at the same moment, or the journal cannot be written.
pub async fn acquire_lock(
    handle: &mut JournalHandle<'_>,
    set: &Value,
    peers: &[Workload],
    operation: &Operation,
) -> Result<(), JournalWriteError> {
    let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
    let earlier = handle.journal.clone();

    loop {
        let written = handle
            .write(|journal| {
                journal.begin_operation(uid, operation.clone());
                if operation.goal.spans_stateful_sets() || !peers.is_empty() {
                    journal.peer_set_names = peers.iter().map(|peer| peer.name.clone()).collect();
                }
            })
            .await;
        if !matches!(written, Err(JournalWriteError::TakenOver(_)))
            || handle.refresh().await.is_err()
            || !handle.journal.can_still_begin(operation.goal, &earlier)
        {
            return written;
        }
    }
}

/// Watches the heartbeat of the current operation, and returns whether the operation may be taken
/// over (safety E1). That is the case if no client holds it, or if its heartbeat has stopped.
pub async fn wait_for_stale_heartbeat(
    handle: &mut JournalHandle<'_>,
    pace: Pace,
) -> Result<bool, Failure> {
    let Some(heartbeat) = handle
        .journal
        .current_operation
        .as_ref()
        .map(|operation| (operation.lock_holder.clone(), operation.heartbeat_counter))
    else {
        return Ok(true);
    };
    if heartbeat.0.is_none() {
        return Ok(true);
    }

    let started_at = std::time::Instant::now();
    while started_at.elapsed() < pace.silence {
        tokio::time::sleep(pace.silence / 20).await;
        handle.refresh().await?;
        match &handle.journal.current_operation {
            None => return Ok(true),
            Some(operation) if operation.lock_holder.is_none() => return Ok(true),
            Some(operation)
                if (operation.lock_holder.clone(), operation.heartbeat_counter) != heartbeat =>
            {
                return Ok(false);
            }
            Some(_) => {}
        }
    }

    Ok(true)
}

#[must_use]
pub fn missing_information_failure(why: Why) -> Failure {
    let kind = if matches!(why, Why::Forbidden(_)) {
        FailureKind::Forbidden
    } else {
        FailureKind::Unreachable
    };
    let message = format!("a required fact is unknown: {why}; nothing more was changed");
    with_reset_hint(Failure::new(kind, message), &why)
}
