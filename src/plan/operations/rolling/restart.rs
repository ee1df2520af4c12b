//! `restart`: evicts one pod after the other, with the same checks as an upgrade but without
//! changing the template (safety B9).

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::manager::mariadb_object;
use diagnose::manager::{is_mariadb_object_unreadable, max_scale};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::kubernetes::Pod;
use model::kubernetes::disruption::DisruptionBudget;
use model::names::Ordinal;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;

use super::pod_labels::PodLabelsToRestore;
use super::primary_switch::{
    record_move_result, remaining_move_steps, switchover_before_replacing,
};
use super::restarted_primary::{
    RestartedPrimary, still_read_only_note, writable_standalone_ordinal,
};
use super::restarted_replicas::{WritableReplicas, refuse_if_replica_is_broken};
use super::termination::refuse_if_pod_was_killed;
use crate::engine::checks::expected_topology::{
    ExpectedTopology, POD_STARTUP_TIMEOUT, permanent_start_failure,
};
use crate::engine::checks::gates::{check_external_changes, refuse_if_bootstrapped_alone};
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Note, Plan, StartedStep, Step, StepId};
use crate::engine::operator_settings::wait_for_operator_object;
use crate::engine::procedure::{OperationSummary, PreflightQuery, Procedure, Traits};
use crate::operations::replication::primary_move::WRITE_OUTAGE_TIMEOUT;
use crate::operations::rolling::recreate::{decide_around_recreation, strategy_clause};

/// The pod of a member before its restart. The journal stores the uid, or an empty text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum OldPod {
    Uid(String),
    /// The member needs no further restart, but perhaps its role.
    Gone,
}

impl OldPod {
    pub(crate) fn is(&self, pod: &Pod) -> bool {
        matches!(self, Self::Uid(uid) if *uid == pod.uid)
    }
}

impl From<String> for OldPod {
    fn from(uid: String) -> Self {
        if uid.is_empty() {
            Self::Gone
        } else {
            Self::Uid(uid)
        }
    }
}

impl From<OldPod> for String {
    fn from(pod: OldPod) -> Self {
        match pod {
            OldPod::Uid(uid) => uid,
            OldPod::Gone => Self::new(),
        }
    }
}

/// The state of a rolling restart, as the journal stores it. Holds only what cannot be read from
/// the cluster later.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartProcedure {
    /// The uid of each pod that is to be replaced.
    #[serde(rename = "pods")]
    pub old_pod_uids: BTreeMap<Ordinal, OldPod>,
    /// The single pod that the user asked to restart, or `None` to restart all pods.
    #[serde(rename = "only")]
    pub requested_pod: Option<Ordinal>,
    #[serde(rename = "formation")]
    pub topology: ExpectedTopology,
    /// The ordinal of a standalone server that was writable when the restart began. `None` in any
    /// other case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "singleWriter")]
    pub writable_standalone_server: Option<Ordinal>,
    #[serde(default, skip_serializing_if = "WritableReplicas::is_empty")]
    pub writable_replicas: WritableReplicas,
    #[serde(default, skip_serializing_if = "PodLabelsToRestore::is_empty")]
    #[serde(rename = "labels")]
    pub pod_labels_to_restore: PodLabelsToRestore,
    /// The pods that are deleted instead of evicted, each with the PodDisruptionBudget that would
    /// never allow its eviction.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub overridden_budgets: BTreeMap<Ordinal, String>,
    /// The switchover in progress, if any. `topology` names the old primary until it is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_move: Option<PrimaryMove>,
}

impl RestartProcedure {
    fn originally_writable_primary(&self, snapshot: &Snapshot) -> Option<RestartedPrimary> {
        RestartedPrimary::from_topology(snapshot, self.topology, self.writable_standalone_server)
    }

    /// Returns the primary that must be made writable again after its restart. Returns `None` until
    /// its original pod is terminating or gone. If it turns read-only before then, another client
    /// did that, perhaps for a switchover.
    fn primary_to_make_writable(&self, snapshot: &Snapshot) -> Option<RestartedPrimary> {
        let primary = self.originally_writable_primary(snapshot)?;
        let old_pod = self.old_pod_uids.get(&primary.0)?;
        let pod = member_pod(snapshot, primary.0);

        pod.is_none_or(|pod| !old_pod.is(pod) || pod.deletion_timestamp.is_some())
            .then_some(primary)
    }

    /// This restart as it will be when `primary` has been promoted.
    fn after_move_to(&self, primary: Ordinal) -> Self {
        Self {
            topology: ExpectedTopology::Replication {
                primary,
                was_writable: true,
            },
            ..self.clone()
        }
    }

    /// How an abort ends the switchover in progress, if there is one.
    pub(crate) fn abort_primary_move(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Option<Decision> {
        let steps = (self.primary_move.as_ref()?).abort_steps(snapshot, started_steps);
        Some(steps.map_or_else(
            |why| wait_decision(why, WRITE_OUTAGE_TIMEOUT),
            Decision::take,
        ))
    }

    /// The steps that restore the labels and the write access that the replaced pods had.
    fn restore_labels_and_writes_steps(&self, snapshot: &Snapshot) -> Vec<Step> {
        let mut steps = self.pod_labels_to_restore.steps_to_restore_labels(snapshot);
        steps.extend(
            self.primary_to_make_writable(snapshot)
                .and_then(|primary| primary.make_writable_step_if_needed(snapshot)),
        );
        steps
    }
}

/// Decides whether a restart begins. `requested_pod` is the pod that the user named, if any.
pub(crate) fn begin_restart(
    requested_pod: Option<Ordinal>,
    snapshot: &Snapshot,
) -> Result<BeginDecision<RestartProcedure>, Why> {
    let set = snapshot.target_workload();
    if let Some(ordinal) = requested_pod.filter(|ordinal| !set.includes_ordinal(*ordinal)) {
        let summary = format!(
            "{} is not a pod of {}",
            snapshot.pod_name(ordinal),
            set.name
        );
        let refusal = Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
            .with_evidence([format!("spec.replicas: {}", set.replicas)]);
        return Ok(BeginDecision::Refuse(refusal));
    }

    let is_requested =
        |ordinal: &Ordinal| requested_pod.is_none_or(|named_pod| named_pod == *ordinal);
    let old_pod_uids: BTreeMap<Ordinal, OldPod> = snapshot
        .expected_members()
        .filter(|(ordinal, _)| is_requested(ordinal))
        .filter_map(|(ordinal, member)| {
            Some((ordinal, OldPod::Uid(member.pod.as_ref()?.uid.clone())))
        })
        .collect();
    if old_pod_uids.is_empty() {
        let subject =
            requested_pod.map_or_else(|| set.name.clone(), |ordinal| snapshot.pod_name(ordinal));
        return Ok(BeginDecision::NothingToDo(format!(
            "{subject} has no pod that could be restarted"
        )));
    }

    let broken_pods = requested_pod_if_broken(snapshot, old_pod_uids.keys(), requested_pod);
    let topology = match topology_with_primary_down(snapshot, &broken_pods) {
        Some(topology) => topology,
        None => match ExpectedTopology::from_snapshot(snapshot, "restart", &broken_pods) {
            Ok(topology) => topology,
            Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
        },
    };
    if let Err(why) = verify_healthy_for_restart(topology, snapshot, &broken_pods) {
        let summary = format!("{} is not healthy, so no pod of it is restarted", set.name);
        let refusal = Refusal::new(&rules::UNHEALTHY_FOR_RESTART, summary)
            .mark_as_transient()
            .with_evidence([why.into()])
            .suggest(Verb::Status, &set.name);
        return Ok(BeginDecision::Refuse(refusal));
    }

    let pending_pods: Vec<Ordinal> = old_pod_uids.keys().copied().collect();
    if let Some(refusal) = max_scale::restart_refusal(snapshot, &pending_pods) {
        return Ok(BeginDecision::Refuse(refusal));
    }

    Ok(BeginDecision::begin_from_snapshot(
        snapshot,
        RestartProcedure {
            old_pod_uids,
            requested_pod,
            topology,
            writable_standalone_server: writable_standalone_ordinal(snapshot, topology),
            writable_replicas: WritableReplicas::from_snapshot(snapshot, topology),
            pod_labels_to_restore: PodLabelsToRestore::from_snapshot(snapshot),
            overridden_budgets: BTreeMap::new(),
            primary_move: None,
        },
    ))
}

/// The refusal if several PodDisruptionBudgets cover a pod of the plan. Kubernetes never evicts
/// such a pod, whatever the budgets allow.
#[must_use]
pub fn refuse_overlapping_budgets(
    snapshot: &Snapshot,
    plan: &Plan,
    budgets: &[DisruptionBudget],
) -> Option<Refusal> {
    plan.steps.iter().find_map(|step| {
        let Action::EvictPod { ordinal } = step.action else { return None };
        let pod = snapshot.pod_name(ordinal);
        let covers = |budget: &&DisruptionBudget| budget.namespace == snapshot.target.namespace && budget.covered_pods.contains(&pod);
        let covering_budgets: Vec<&str> = budgets.iter().filter(covers).map(|budget| budget.name.as_str()).collect();
        let summary = format!("{pod} is covered by several PodDisruptionBudgets, and Kubernetes never evicts such a pod");
        let refusal = Refusal::new(&rules::SEVERAL_BUDGETS, summary).with_evidence([format!("selected by: {}", covering_budgets.join(", "))]);
        (covering_budgets.len() > 1).then(|| refusal.suggest_kubectl(&format!("get pdb {}", covering_budgets.join(" "))))
    })
}

/// Returns the pod that the user asked to restart if it is broken, and otherwise an empty set. A
/// pod is broken if its server does not respond or cannot start.
fn requested_pod_if_broken<'a>(
    snapshot: &Snapshot,
    members: impl Iterator<Item = &'a Ordinal>,
    named_pod: Option<Ordinal>,
) -> BTreeSet<Ordinal> {
    let is_broken = |ordinal: &Ordinal| {
        let member = &snapshot.members[ordinal];
        member.server.as_result().is_err() || permanent_start_failure(snapshot, *ordinal).is_some()
    };

    members
        .copied()
        .filter(|ordinal| named_pod == Some(*ordinal) && is_broken(ordinal))
        .collect()
}

/// The topology to assume when the pod to restart is the primary or the only server, and is already
/// down. Returns `None` if that server is running or its state is unknown.
fn topology_with_primary_down(
    snapshot: &Snapshot,
    broken_pods: &BTreeSet<Ordinal>,
) -> Option<ExpectedTopology> {
    let is_down = |ordinal: &&Ordinal| {
        !matches!(
            server_availability(snapshot, **ordinal),
            ServerAvailability::Responding | ServerAvailability::Unknown(_)
        )
    };
    let ordinal = *broken_pods.first().filter(is_down)?;

    match Topology::from_snapshot(snapshot) {
        Topology::Unknown { .. } => Some(ExpectedTopology::UnknownWithServerDown { ordinal }),
        // All other servers replicate from it, so it was writable.
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if primary == ordinal => Some(ExpectedTopology::Replication {
            primary,
            was_writable: true,
        }),
        _ => None,
    }
}

/// Checks that the cluster is healthy apart from `broken_pods`. The check is skipped if the primary
/// is among them, because the replicas cannot be in sync then.
fn verify_healthy_for_restart(
    topology: ExpectedTopology,
    snapshot: &Snapshot,
    broken_pods: &BTreeSet<Ordinal>,
) -> Result<(), WaitReason> {
    let is_primary_broken = topology
        .primary()
        .is_some_and(|primary| broken_pods.contains(&primary));
    if is_primary_broken {
        Ok(())
    } else {
        topology.verify_healthy(snapshot, broken_pods)
    }
}

/// Whether the restart targets a primary that is down or broken. In that case the replicas cannot
/// be compared with the primary.
fn is_restarting_broken_primary(snapshot: &Snapshot, restart: &RestartProcedure) -> bool {
    restart.requested_pod.is_some()
        && restart.requested_pod == restart.topology.primary()
        && restart
            .requested_pod
            .and_then(|named_pod| responding_server(snapshot, named_pod))
            .is_none()
}

impl Procedure for RestartProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        Ok(decide_around_recreation(
            snapshot,
            memo,
            decide_restart(snapshot, memo, self)?,
        ))
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            interrupts_writes: self.topology.primary().is_some()
                || self.writable_standalone_server.is_some()
                || !self.pod_labels_to_restore.is_empty(),
            measures_pod_termination: true,
            target_ordinal: self.requested_pod,
            yields_to_repair: true,
            ..Traits::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let pods = self.requested_pod.map_or_else(
            || {
                let names: Vec<&str> = snapshot.workloads().map(|set| set.name.as_str()).collect();
                format!("Every pod of {}", names.join(" and "))
            },
            |ordinal| snapshot.pod_name(ordinal),
        );
        OperationSummary::new(format!(
            "{pods} was restarted, and all members are healthy."
        ))
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _default_summary: OperationSummary,
    ) -> OperationSummary {
        OperationSummary::new(format!(
            "The restart of {} was ended. Pods that have restarted stay as they are.",
            snapshot.target.name
        ))
    }

    /// Plans the abort of a restart: the replaced pods get their labels and write access back
    /// (safety E5). The restarts themselves cannot be undone.
    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        let decision = self
            .abort_primary_move(snapshot, started_steps)
            .or_else(|| self.pod_labels_to_restore.plan_abort(snapshot))
            .or_else(|| {
                self.primary_to_make_writable(snapshot)?
                    .plan_abort(snapshot)
            })
            .unwrap_or(Decision::Done);
        decide_around_recreation(snapshot, memo, decision)
    }

    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Vec<Step> {
        match &self.primary_move {
            Some(primary_move) => primary_move.steps_to_restore_writes(snapshot, started_steps),
            None => self.restore_labels_and_writes_steps(snapshot),
        }
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Option<String> {
        if let Some(primary_move) = &self.primary_move {
            return primary_move.no_writable_server_warning(snapshot, started_steps);
        }
        let primary = self.primary_to_make_writable(snapshot);
        primary
            .and_then(|primary| primary.read_only_warning(snapshot))
            .or_else(|| self.pod_labels_to_restore.missing_labels_warning(snapshot))
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.primary_move.as_ref()
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        if self.primary_move.is_none() {
            self.topology.follow_operator(snapshot);
        }
        self.pod_labels_to_restore
            .refresh_from_current_pods(snapshot);
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        still_read_only_note(snapshot, self.topology)
            .into_iter()
            .collect()
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        _is_aborting: bool,
    ) -> Result<(), WaitReason> {
        if self.primary_move.is_some() {
            return Ok(());
        }
        // Replicas may be unable to catch up until labels and roles are restored.
        if is_restarting_broken_primary(second, self)
            || !self.restore_labels_and_writes_steps(second).is_empty()
            || self
                .writable_replicas
                .needs_correction(second, self.topology)
        {
            Ok(())
        } else {
            self.topology.verify_stable_between(first, second)
        }
    }

    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        vec![
            PreflightQuery::DisruptionBudgets,
            PreflightQuery::ReplicaLogins,
        ]
    }

    fn adapt_to_budgets(&mut self, snapshot: &Snapshot, budgets: &[DisruptionBudget]) -> bool {
        let blocking_budget = |ordinal: &Ordinal| {
            let pod = snapshot.pod_name(*ordinal);
            let budget = (budgets.iter())
                .find(|budget| budget.requires_all_pods && budget.covered_pods.contains(&pod))?;
            Some((*ordinal, budget.name.clone()))
        };
        self.overridden_budgets = self
            .old_pod_uids
            .keys()
            .filter_map(blocking_budget)
            .collect();
        !self.overridden_budgets.is_empty()
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        if let (Action::PromoteReplica { ordinal, .. }, Some(primary_move)) =
            (&step.action, &mut self.primary_move)
        {
            primary_move.record_promotion_start(*ordinal);
        }
    }

    fn record_result(&mut self, action: &Action, _results: &ActionResults, _is_aborting: bool) {
        record_move_result(action, &mut self.primary_move, &mut self.topology);
    }
}

fn decide_restart(
    snapshot: &Snapshot,
    memo: &Memo,
    restart: &RestartProcedure,
) -> Result<Decision, Why> {
    if is_mariadb_object_unreadable(snapshot) {
        return Ok(wait_for_operator_object());
    }
    if let Some(decision) = check_external_changes(snapshot, memo) {
        return Ok(decision);
    }

    let pending_pods = pods_to_restart(snapshot, restart);
    let broken_pods = requested_pod_if_broken(snapshot, pending_pods.iter(), restart.requested_pod);
    let is_restarted = |ordinal: &Ordinal| {
        restart.old_pod_uids.contains_key(ordinal) && !pending_pods.contains(ordinal)
    };

    if let Some(primary_move) = &restart.primary_move {
        let mut steps = match remaining_move_steps(snapshot, primary_move) {
            Ok(steps) => steps,
            Err(decision) => return Ok(*decision),
        };
        let restart = &restart.after_move_to(primary_move.to);
        let restart_step = |member: &Ordinal| restart_pod_step(snapshot, *member, restart, false);
        steps.extend(pending_pods.iter().map(restart_step));
        return Ok(Decision::take(steps));
    }
    if let Some(refusal) = refuse_if_bootstrapped_alone(snapshot, is_restarted) {
        return Ok(Decision::Refuse(refusal));
    }
    let correction = restart
        .restore_labels_and_writes_steps(snapshot)
        .into_iter()
        .next()
        .or_else(|| {
            restart
                .writable_replicas
                .correction_step(snapshot, restart.topology, is_restarted)
        });
    if let Some(step) = correction.or_else(|| {
        restart
            .topology
            .make_replica_read_only_step(snapshot, is_restarted)
    }) {
        return Ok(Decision::take(vec![step]));
    }

    if let Err(why) = verify_healthy_for_restart(restart.topology, snapshot, &broken_pods) {
        let command = format!("restart {}", snapshot.target.name);
        let command = (!pending_pods.is_empty()).then_some(command.as_str());
        return Ok(
            refuse_if_replica_is_broken(snapshot, restart.topology, command)
                .map_or_else(|| wait_decision(why, POD_STARTUP_TIMEOUT), Decision::Refuse),
        );
    }
    if pending_pods.is_empty() {
        return Ok(Decision::Done);
    }

    let mut steps = Vec::new();
    let mut notes = Vec::new();
    for ordinal in &pending_pods {
        let mut moved = None;
        if restart.topology.primary() == Some(*ordinal) {
            match switchover_before_replacing(snapshot, *ordinal, &steps) {
                Ok(Some((primary_move, move_steps)))
                    if !promotes_canary_needlessly(snapshot, &primary_move) =>
                {
                    steps.extend(move_steps);
                    moved = Some(restart.after_move_to(primary_move.to));
                    notes.extend(primary_move.switchover_notes(snapshot));
                }
                Ok(_) => {}
                Err(decision) => return Ok(*decision),
            }
        }
        steps.push(restart_pod_step(
            snapshot,
            *ordinal,
            moved.as_ref().unwrap_or(restart),
            broken_pods.contains(ordinal),
        ));
        steps.extend(
            restart
                .pod_labels_to_restore
                .forecast_relabel_step(snapshot, *ordinal),
        );
        let primary = restart
            .originally_writable_primary(snapshot)
            .filter(|primary| primary.0 == *ordinal);
        steps.extend(primary.map(|primary| primary.forecast_make_writable_step(snapshot)));
    }

    let warnings = (restart.writable_replicas).plan_notes(snapshot, restart.topology);
    notes.extend(warnings.into_iter().map(Note::warning));
    Ok(refuse_if_pod_was_killed(
        snapshot,
        memo,
        Decision::take_with_notes(steps, notes),
        &pending_pods,
    ))
}

/// A canary becomes the primary only if the operator would otherwise fail over to it.
fn promotes_canary_needlessly(snapshot: &Snapshot, primary_move: &PrimaryMove) -> bool {
    let series = |member| snapshot.volume_series(member).proven;
    series(primary_move.to) > series(primary_move.from)
        && mariadb_object(snapshot).is_some_and(|object| object.spec.auto_failover == Some(false))
}

/// The pods that were not replaced yet: the highest ordinal first, and the primary last.
fn pods_to_restart(snapshot: &Snapshot, restart: &RestartProcedure) -> Vec<Ordinal> {
    let is_old_pod = |(ordinal, old_pod): &(&Ordinal, &OldPod)| {
        member_pod(snapshot, **ordinal).is_some_and(|pod| old_pod.is(pod))
    };

    let mut pending_pods: Vec<Ordinal> = restart
        .old_pod_uids
        .iter()
        .filter(is_old_pod)
        .map(|(ordinal, _)| *ordinal)
        .collect();

    pending_pods.sort_by_key(|ordinal| {
        (
            restart.topology.primary() == Some(*ordinal),
            std::cmp::Reverse(*ordinal),
        )
    });
    pending_pods
}

pub(crate) fn restart_pod_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    restart: &RestartProcedure,
    is_broken: bool,
) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let wait_condition = match restart.topology {
        ExpectedTopology::Galera { .. } => {
            "until it is Synced again in one primary component with all others"
        }
        ExpectedTopology::Replication { primary, .. } if primary == ordinal => {
            "until it serves clients again; it is the primary, so no client can write until then"
        }
        ExpectedTopology::Replication { .. } | ExpectedTopology::ExternalPrimary => {
            "until it replicates from the primary again and has caught up"
        }
        ExpectedTopology::SingleServer => {
            "until its server responds again; there is no other one for clients until then"
        }
        ExpectedTopology::UnknownWithServerDown { .. } => "until its server responds again",
    };

    let id = StepId::Restart(ordinal);
    if !snapshot.workload_of(ordinal).is_stateful_set() {
        let description = (
            format!("replace {pod}"),
            format!("{}, and wait {wait_condition}", strategy_clause(snapshot)),
        );
        return Step::new(id, description, Action::RecreatePod);
    }
    let may_serve_clients = matches!(
        server_availability(snapshot, ordinal),
        ServerAvailability::Unknown(_)
    ) && (snapshot.members[&ordinal].pod.as_ref())
        .is_some_and(|pod| pod.is_ready);
    let reason_to_delete = match restart.overridden_budgets.get(&ordinal) {
        _ if is_broken && !may_serve_clients => Some("whose server does not work".to_owned()),
        Some(budget) => Some(format!(
            "whose eviction the PodDisruptionBudget {budget} never allows"
        )),
        None => None,
    };
    if let Some(reason) = reason_to_delete {
        let detail = format!(", {reason}, and wait {wait_condition}");
        let description = (format!("delete {pod}"), detail);
        return Step::new(
            id,
            description,
            Action::DeletePods {
                ordinals: vec![ordinal],
            },
        );
    }
    Step::new(
        id,
        (
            format!("evict {pod}"),
            format!(", and wait {wait_condition}"),
        ),
        Action::EvictPod { ordinal },
    )
}

#[cfg(test)]
mod tests;
