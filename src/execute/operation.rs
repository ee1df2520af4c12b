//! The loop that runs every operation: check the cluster, decide, record the next step in the
//! journal (compare-and-swap), carry it out, and check again.

pub mod application;
mod ending;
pub mod gitops;
pub mod journal;
mod loop_state;
mod parallel_steps;
pub mod peer_sets;
pub mod prepare;
mod primary_switch;
mod steps;

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::Value;

use api::process::Pace;
use api::process::deadline::Deadline;
use api::process::presence::SleepDetector;
use api::{Api, CheckKind};
use diagnose::galera::component::has_arbitrator;
use diagnose::galera::signs::has_signs_of_galera;
use diagnose::manager::has_operator;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use diagnose::operation::goal::{ExtraFacts, Goal};
use diagnose::servers::progress::describe_stall;
use diagnose::servers::progress::transfer::describe_running_sst;
use diagnose::volumes::missing_claims::missing_claims;
use futures::future::LocalBoxFuture;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::names::{Ordinal, Target};
use observe::ObserveOptions;
use observe::inspect::client_access::probe_tests::add_probe_tests;
use plan::engine::decision::action::RequiredSnapshots;
use plan::engine::decision::{Decision, Plan};
use plan::lifecycle::application::ApplicationVerdict;
use plan::lifecycle::events::{OperationEnd, OperationEvent, StopPoint};
use plan::lifecycle::journal::Operation;
use plan::lifecycle::pacing::check_interval_after;
use plan::lifecycle::step_numbers::StepCounter;
use plan::operations::replication::primary_move::needs_binlog_start_position;

use crate::executor::handover::SavedTables;

use journal::JournalHandle;
use loop_state::{ObservationConclusion, OperationLoopState};
use steps::{journal_error_to_operation_end, release_lock};

/// Carries out an operation on one cluster, by repeatedly observing the cluster and running the
/// next step.
pub struct OperationRunner<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub observe_options: ObserveOptions,
    pub pace: Pace,
    pub workload_json: &'a Value,
    /// How many times Ctrl-C or SIGTERM was received.
    pub interrupt_count: &'a Cell<u32>,
    /// The deadline of the whole command.
    pub deadline: Deadline,
    /// How long the operation may make no progress.
    pub stall_timeout: Duration,
    pub step_counter: Cell<StepCounter>,
    pub sleep_detector: SleepDetector,
    pub saved_tables: Cell<SavedTables>,
}

/// Takes a snapshot of the cluster. If `bootstrap_node` is given, the temporary bootstrap pod is
/// treated as the pod of that member.
///
/// # Errors
/// The StatefulSet, its pods or the bootstrap pod could not be read.
pub async fn take_cluster_snapshot(
    goal: Goal,
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
    bootstrap_node: Option<Ordinal>,
) -> Result<Snapshot, Failure> {
    let observe_options = ObserveOptions {
        is_hurried: observe_options.is_hurried
            || goal.kind().is_urgent
            || goal.kind().elects_bootstrap_node,
        ..observe_options
    };
    // `stop` and `start` act on all StatefulSets, except with Galera.
    let may_span = goal.stops_or_starts_all() && bootstrap_node.is_none();
    let mut snapshot = if goal.spans_stateful_sets() || may_span {
        observe::observe_cluster(api, target, observe_options).await?
    } else {
        Box::pin(observe::observe_stateful_set(api, target, observe_options)).await?
    };
    if may_span && snapshot.has_peers() && has_signs_of_galera(&snapshot, None) {
        snapshot = Box::pin(observe::observe_stateful_set(api, target, observe_options)).await?;
    }
    observe::add_claim_nodes(api, &mut snapshot, observe_options).await;
    if !missing_claims(&snapshot).is_empty()
        || (goal.kind().starts_stopped_cluster && snapshot.is_scaled_to_zero())
    {
        observe::add_reserved_volumes(api, &mut snapshot, observe_options.pod_timeout).await;
    }
    if needs_binlog_start_position(&snapshot) {
        Box::pin(observe::add_binlog_starts(
            api,
            &mut snapshot,
            observe_options,
        ))
        .await;
    }

    if let Some(ordinal) = bootstrap_node {
        observe::add_bootstrap_node(
            api,
            &mut snapshot,
            ordinal,
            &bootstrap_pod_name(ordinal),
            observe_options,
        )
        .await?;
        if snapshot.target_workload().replicas == 0 {
            Box::pin(add_probe_tests(
                api,
                &mut snapshot,
                observe_options.pod_timeout,
            ))
            .await;
        }
    }

    Ok(snapshot)
}

/// Takes a snapshot of the cluster, including the additional data that operations with this `goal`
/// need.
///
/// # Errors
/// The StatefulSet, its pods or the bootstrap pod could not be read.
pub async fn take_snapshot_for_goal(
    goal: Goal,
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
    bootstrap_node: Option<Ordinal>,
) -> Result<Snapshot, Failure> {
    let api = &api.begin_check(CheckKind::Snapshot, target);
    let mut snapshot = Box::pin(take_cluster_snapshot(
        goal,
        api,
        target,
        observe_options,
        bootstrap_node,
    ))
    .await?;

    let may_bootstrap = || {
        let is_without_galera = !snapshot.target_workload().is_stateful_set()
            || (bootstrap_node.is_none()
                && !snapshot.members.is_empty()
                && Topology::from_snapshot(&snapshot) != Topology::Galera);
        let only_scales = goal.kind().starts_stopped_cluster && is_without_galera;
        !only_scales && !GaleraComponents::from_snapshot(&snapshot).has_primary()
    };
    match goal.kind().also_reads {
        ExtraFacts::Arbitrator if has_arbitrator(&snapshot) => {
            let outside =
                observe::observe_members_outside_stateful_set(api, target, observe_options);
            // It only names the arbitrator in a refusal.
            *snapshot.members_outside_stateful_set = Box::pin(outside).await.unwrap_or_default();
        }
        ExtraFacts::StorageToDelete => {
            Box::pin(observe::storage::add_storage_for_deletion(
                api,
                &mut snapshot,
                observe_options,
            ))
            .await;
        }
        ExtraFacts::StorageToExpand => {
            Box::pin(observe::storage::add_storage_for_expansion(
                api,
                &mut snapshot,
            ))
            .await;
        }
        ExtraFacts::OutsideMembers if may_bootstrap() => {
            *snapshot.members_outside_stateful_set = Box::pin(
                observe::observe_members_outside_stateful_set(api, target, observe_options),
            )
            .await?;
        }
        _ => {}
    }

    Ok(snapshot)
}

/// Whether no other server and no operator has to follow a step.
fn is_alone(snapshot: &Snapshot) -> bool {
    snapshot.members.len() <= 1 && !has_operator(snapshot)
}

impl OperationRunner<'_> {
    /// Carries out the journal's current operation, as far as possible.
    pub fn run_operation<'f>(
        &'f self,
        handle: &'f mut JournalHandle<'_>,
        report_progress: &'f mut dyn FnMut(&OperationEvent<'_>),
    ) -> LocalBoxFuture<'f, OperationEnd> {
        Box::pin(async move {
            tokio::select! {
                biased;
                never = self.sleep_detector.watch() => match never {},
                end = Box::pin(self.run_loop(handle, report_progress)) => end,
            }
        })
    }

    async fn run_loop(
        &self,
        handle: &mut JournalHandle<'_>,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> OperationEnd {
        let mut state = OperationLoopState::new();
        loop {
            // What was seen before a sleep is outdated, and that time counts for no limit.
            if self.sleep_detector.take_sleep() {
                let attempts = std::mem::take(&mut state.step_id_and_attempt_count);
                state = OperationLoopState::new();
                state.step_id_and_attempt_count = attempts;
            }
            match Box::pin(self.run_iteration(handle, &mut state, report_progress)).await {
                Ok(()) => {}
                Err(end) => return end,
            }
            let waited = state.end_iteration();
            if !std::mem::take(&mut state.skips_pause) {
                self.pause_before_next_check(waited).await;
            }
        }
    }

    /// Pauses longer after a long wait. Ctrl-C and the deadline end the additional pause.
    async fn pause_before_next_check(&self, waited: Duration) {
        let shortest = self.pace.check;
        tokio::time::sleep(shortest).await;

        let additional = check_interval_after(waited, shortest).saturating_sub(shortest);
        if !additional.is_zero() {
            let _ = tokio::time::timeout(additional, self.wait_for_interrupt()).await;
        }
    }

    /// Runs one iteration of the operation loop: observes the cluster, decides what to do, and does
    /// it. `Err` ends the loop.
    async fn run_iteration(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        if handle.time_since_write() >= self.pace.beat {
            handle
                .write(|_| {})
                .await
                .map_err(journal_error_to_operation_end)?;
        }

        let Some(operation) = handle.journal.current_operation.clone() else {
            return Err(OperationEnd::TakenOverByOtherClient);
        };
        let snapshot = self.try_take_snapshot(handle, &operation, state).await?;
        let Some(snapshot) = snapshot.filter(|_| !self.sleep_detector.has_slept()) else {
            return Ok(());
        };
        let operation = Box::pin(self.record_observations(handle, operation, &snapshot)).await?;

        let should_stop = self.interrupt_count.get() > 0 || operation.is_stop_requested;
        if should_stop && operation.goal.is_preemptible() {
            let after_step = operation.started_steps.last().map(|begun| begun.id.clone());
            return Err(
                release_lock(handle, OperationEnd::Stopped(StopPoint::after(after_step))).await,
            );
        }
        if should_stop && !state.has_announced_stop {
            state.has_announced_stop = true;
            report_progress(&OperationEvent::StopRequested);
        }

        if self.interrupt_count.get() > 0 {
            state.interrupted_at.get_or_insert_with(Instant::now);
        }

        match operation.decide_next(&snapshot) {
            Err(why) => {
                self.wait_for_missing_information(handle, state, &snapshot, &why, report_progress)
                    .await
            }
            Ok(Decision::Wait { why, limit }) => {
                state.unreadable_since = None;
                let can_prolong = operation.can_prolong_wait(&snapshot, limit);
                let waited = self
                    .time_without_progress(state, &snapshot, can_prolong, report_progress)
                    .await;
                self.wait_or_time_out(
                    handle,
                    state,
                    &snapshot,
                    &why,
                    waited >= limit,
                    report_progress,
                )
                .await
            }
            Ok(Decision::Done) => {
                let required = operation
                    .required_snapshots_for_cluster(&snapshot, state.has_waited_for_joiner);
                // After a bootstrap, the delay also shows whether the cluster stays up.
                let may_read = operation.goal.kind().replaces_pods_in_turn;
                let done = (ObservationConclusion::Done, required, may_read);
                if !self.is_confirmed(state, &snapshot, done).await {
                    return Ok(());
                }
                let mut verdict = Some(ApplicationVerdict::Works);
                if operation.checks_application() {
                    verdict =
                        Box::pin(self.heed_application(handle, &operation, &snapshot)).await?;
                }
                let Some(verdict) = verdict else {
                    state.reset_conclusion();
                    return Ok(());
                };
                Err(self
                    .finish_operation(handle, operation.is_aborting, snapshot, verdict)
                    .await)
            }
            Ok(Decision::Refuse(refusal))
                if operation.cleanup_steps_after_refusal(&snapshot).is_some() =>
            {
                // A cluster that has just formed again passes through states that do not last.
                if state.confirm_conclusion(
                    ObservationConclusion::Refuse(refusal.rule),
                    self.pace.settle,
                ) {
                    return Err(Box::pin(self.close_refused_operation(
                        handle,
                        operation.goal,
                        snapshot,
                        refusal,
                    ))
                    .await?);
                }
                Ok(())
            }
            Ok(Decision::Refuse(refusal))
                if state.confirm_conclusion(
                    ObservationConclusion::Refuse(refusal.rule),
                    Duration::ZERO,
                ) =>
            {
                let refusal = refusal.with_evidence(self.restore_writes(handle).await?);
                Err(self.end_with_refusal(handle, &operation, refusal).await)
            }
            Ok(Decision::Refuse(_)) => Ok(()),
            Ok(Decision::Proceed(plan)) => {
                Box::pin(self.run_next_step(
                    handle,
                    state,
                    &operation,
                    &snapshot,
                    &plan,
                    report_progress,
                ))
                .await
            }
        }
    }

    /// Runs the first step of the plan, if it may be taken now.
    async fn run_next_step(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        operation: &Operation,
        snapshot: &Snapshot,
        plan: &Plan,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let Some(step) = plan.steps.first() else {
            return Ok(());
        };

        if !operation.is_aborting && !plan.is_covered_by_confirmed_plan(&operation.confirmed_plan) {
            if state.confirm_conclusion(
                ObservationConclusion::PlanChanged(step.id.clone()),
                Duration::ZERO,
            ) {
                self.restore_writes(handle).await?;
                let end = OperationEnd::PlanChanged(plan.clone(), Box::new(snapshot.clone()));
                return Err(release_lock(handle, end).await);
            }
            return Ok(());
        }

        let last_step_id = operation.started_steps.last().map(|begun| begun.id.clone());
        let should_stop = self.interrupt_count.get() > 0 || operation.is_stop_requested;
        let is_urgent = step.is_emergency || step.action.properties().defers_ctrl_c;
        let is_repeated = last_step_id.as_ref() == Some(&step.id);
        if is_repeated && !is_urgent && self.is_interrupt_overdue(state) {
            return Err(self.end_interrupted_wait(handle, snapshot).await?);
        }
        if should_stop && !is_urgent && !is_repeated {
            self.restore_writes(handle).await?;
            return Err(release_lock(
                handle,
                OperationEnd::Stopped(StopPoint::after(last_step_id)),
            )
            .await);
        }
        if (self.is_past_deadline() || self.has_stalled(state)) && !is_urgent {
            let mut why = format!("the step \"{}\" was not started", step.description.full);
            if self.has_stalled(state) && !state.wait_reason.is_empty() {
                why = format!("{why}: {}", state.wait_reason);
            }
            return Err(self.end_with_timeout(handle, &why).await);
        }

        let required_checks =
            operation.required_snapshots_for_step(step, snapshot, state.has_waited_for_joiner);
        let may_read = operation.goal.kind().replaces_pods_in_turn
            || operation.goal.kind().elects_bootstrap_node;
        let run = (
            ObservationConclusion::RunStep(step.id.clone()),
            required_checks,
            may_read,
        );
        if required_checks != RequiredSnapshots::One
            && !self.is_confirmed(state, snapshot, run).await
        {
            state
                .first_snapshot_of_conclusion
                .get_or_insert_with(|| Box::new(snapshot.clone()));
            return Ok(());
        }
        if let Some(Err(why)) = state
            .first_snapshot_of_conclusion
            .as_ref()
            .map(|first| operation.verify_stable_between(first, snapshot))
        {
            let is_overdue = operation
                .verification_timeout()
                .is_some_and(|limit| state.last_step_at.elapsed() >= limit);
            return self
                .wait_or_time_out(
                    handle,
                    state,
                    snapshot,
                    &why.to_string(),
                    is_overdue,
                    report_progress,
                )
                .await;
        }

        if operation.checks_application_before(snapshot, plan)
            && Box::pin(self.heed_application(handle, operation, snapshot))
                .await?
                .is_none()
        {
            state.reset_conclusion();
            return Ok(());
        }

        let parallel_count = plan
            .steps
            .iter()
            .take_while(|step| step.action.can_run_in_parallel())
            .count();
        if parallel_count > 1 {
            Box::pin(self.run_parallel_steps(
                handle,
                state,
                snapshot,
                plan,
                parallel_count,
                report_progress,
            ))
            .await
        } else {
            Box::pin(self.run_step(handle, state, snapshot, plan, step, report_progress)).await
        }
    }

    /// Saves in the journal what only this snapshot shows, such as how a pod terminated. Returns
    /// the updated operation.
    async fn record_observations(
        &self,
        handle: &mut JournalHandle<'_>,
        mut operation: Operation,
        snapshot: &Snapshot,
    ) -> Result<Operation, OperationEnd> {
        if !operation.record_observations(snapshot) {
            return Ok(operation);
        }

        let write = handle.write(|journal| {
            if let Some(current) = &mut journal.current_operation {
                current
                    .memo
                    .pod_terminations
                    .clone_from(&operation.memo.pod_terminations);
                (current.memo.held_rollout).clone_from(&operation.memo.held_rollout);
                current.task.clone_from(&operation.task);
            }
        });
        write.await.map_err(journal_error_to_operation_end)?;
        handle
            .journal
            .current_operation
            .clone()
            .ok_or(OperationEnd::TakenOverByOtherClient)
    }

    /// Takes a snapshot of the cluster for the next iteration of the operation loop. Returns `None`
    /// if the API server does not respond at the moment.
    async fn try_take_snapshot(
        &self,
        handle: &mut JournalHandle<'_>,
        operation: &Operation,
        state: &mut OperationLoopState,
    ) -> Result<Option<Snapshot>, OperationEnd> {
        // While no client can write, a hanging server must not use up the whole time limit. The
        // servers that are needed have just responded.
        let failed_primary = (operation.task.as_switchover())
            .filter(|switchover| switchover.is_failover_before_promotion())
            .and_then(|failover| failover.failed_primary.as_ref());
        let pod_timeout = if failed_primary.is_some() {
            self.observe_options.pod_timeout / 3
        } else {
            self.observe_options.pod_timeout
        };
        let observe_options = ObserveOptions {
            pod_timeout,
            is_hurried: operation.moves_primary(),
            ..self.observe_options
        };

        match take_snapshot_for_goal(
            operation.goal,
            self.api,
            self.target,
            observe_options,
            operation.task.bootstrap_node().map(|node| node.ordinal),
        )
        .await
        {
            Ok(mut snapshot) => {
                operation.memo.add_revisions_to(&mut snapshot);
                if let Some(node) = failed_primary.and_then(|failed| failed.node.as_ref()) {
                    observe::add_node(
                        self.api,
                        &mut snapshot,
                        node,
                        self.observe_options.pod_timeout,
                    )
                    .await;
                }
                Ok(Some(snapshot))
            }
            Err(_) if self.sleep_detector.has_slept() => Ok(None),
            Err(failure) if failure.kind == FailureKind::Unreachable => {
                state.wait_reason.clone_from(&failure.message);
                state.has_waited_for_joiner = false;
                let unreadable_since = *state.unreadable_since.get_or_insert_with(Instant::now);
                // The journal cannot be written now, either. A client that resumes the operation
                // will find a heartbeat that does not change.
                if unreadable_since.elapsed() > self.pace.patience || self.is_past_deadline() {
                    Err(OperationEnd::Failed(failure))
                } else {
                    Ok(None)
                }
            }
            Err(failure) => Err(release_lock(handle, OperationEnd::Failed(failure)).await),
        }
    }

    /// Whether enough checks have led to this conclusion. With `may_read`, a causal read can replace
    /// the delay between them.
    async fn is_confirmed(
        &self,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        (conclusion, required, may_read): (ObservationConclusion, RequiredSnapshots, bool),
    ) -> bool {
        let delay = self.pace.settle;
        let is_repeated = state.confirm_conclusion(conclusion.clone(), Duration::ZERO);
        state.skips_pause = !is_repeated
            && required != RequiredSnapshots::TwoWithDelayBetween
            && is_alone(snapshot);
        is_repeated
            && (required != RequiredSnapshots::TwoWithDelayBetween
                || state.confirm_conclusion(conclusion, delay)
                || (may_read && observe::is_view_intact(self.api, snapshot, delay).await))
    }

    /// How much of its limit a wait has used. Also reports the progress of an SST.
    async fn time_without_progress(
        &self,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        can_prolong: bool,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Duration {
        let mut waited = state.last_step_at.elapsed();
        if can_prolong {
            if state.progress.is_sample_due()
                && let Some(why) = &describe_running_sst(snapshot)
            {
                report_progress(&OperationEvent::Waiting { why });
            }
            Box::pin(state.progress.sample(self.api, snapshot)).await;
            waited = waited.min(state.progress.idle_time());
        }
        waited
    }

    /// Whether the current step has had its time to end after Ctrl-C or SIGTERM.
    fn is_interrupt_overdue(&self, state: &OperationLoopState) -> bool {
        (state.interrupted_at).is_some_and(|at| at.elapsed() >= self.pace.settle)
    }

    fn has_stalled(&self, state: &OperationLoopState) -> bool {
        state.progress.idle_time() >= self.stall_timeout
    }

    fn is_past_deadline(&self) -> bool {
        self.deadline.has_passed()
    }

    /// Waits because a value that the operation needs could not be read. Ends the loop when the
    /// time limit for an unreadable cluster has passed.
    async fn wait_for_missing_information(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        why: &Why,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let unreadable_since = *state.unreadable_since.get_or_insert_with(Instant::now);
        self.wait_or_time_out(
            handle,
            state,
            snapshot,
            &why.to_string(),
            unreadable_since.elapsed() >= self.pace.patience,
            report_progress,
        )
        .await
    }

    /// Reports the reason for waiting. Ends the loop if `is_overdue` is set, the command's
    /// deadline has passed, or it was interrupted.
    async fn wait_or_time_out(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        why: &str,
        is_overdue: bool,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        state.reset_conclusion();
        let operation = handle.journal.current_operation.as_ref();
        state.has_waited_for_joiner =
            operation.is_some_and(|operation| operation.is_waiting_for_joiner(snapshot));
        let can_check_less_often =
            operation.is_some_and(|operation| operation.can_check_less_often(snapshot));
        // A primary that restarts may need the next step to accept writes again.
        let owes_writes = operation.is_some_and(|operation| {
            !operation.moves_primary() && operation.blocked_writes_warning(snapshot).is_some()
        });
        if state.record_wait(why, can_check_less_often) {
            report_progress(&OperationEvent::Waiting { why });
        }

        if self.is_interrupt_overdue(state) && !owes_writes {
            return Err(self.end_interrupted_wait(handle, snapshot).await?);
        }
        let has_stalled = self.has_stalled(state);
        if self.sleep_detector.has_slept()
            || (!is_overdue && !has_stalled && !self.is_past_deadline())
        {
            return Ok(());
        }

        self.revert_after_timeout(handle, snapshot).await?;
        let why = if has_stalled {
            describe_stall(snapshot, why)
        } else {
            why.to_owned()
        };
        Err(self.end_with_timeout(handle, &why).await)
    }
}
