//! Scales a cluster of mariadb-operator while the operator is suspended (safety F5). The
//! StatefulSet is scaled like a plain one, with the same checks and one member at a time, and the
//! operator finds the same number in its object when it is resumed.
//!
//! By itself, the operator adds or removes all Galera members at once and on whatever volumes
//! exist, and adds no replica without a backup template.

use std::collections::BTreeSet;

use diagnose::manager::conditions::operator_busy_reasons;
use diagnose::manager::mariadb_object;
use diagnose::manager::rollout::{is_rolling_out, operator_restarts_outdated_pods};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject};

use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Plan, Step, StepId};
use crate::engine::operator_settings::{self, OPERATOR_SUSPEND_TIMEOUT};
use crate::engine::procedure::Procedure;
use crate::operations::scale::{ExistingVolumePolicy, ScaleProcedure, ScaleRequest, begin_scale};

use super::{busy_operator_refusal, checks, decide_against_scale};

/// Decides how the scale begins. `None`: no operator manages the cluster, or it can do this scale
/// itself.
pub(crate) fn begin_suspended_scale(
    request: &ScaleRequest,
    snapshot: &Snapshot,
) -> Result<Option<BeginDecision<ScaleProcedure>>, Why> {
    let Some(view) = mariadb_object(snapshot).filter(|view| !can_operator_scale(view, request))
    else {
        return Ok(None);
    };
    let current = snapshot.ordinal_range();
    if let Some(decision) = decide_against_scale(snapshot, view, request.replicas, current) {
        return Ok(Some(decision));
    }

    let mut because = operator_busy_reasons(snapshot, view);
    because.extend(
        operator_settings::pod_with_bootstrap_config(snapshot).map(|pod| {
            format!("{pod} would bootstrap a new cluster when mariadb-operator restarts it")
        }),
    );

    Ok(Some(match begin_scale(request, snapshot)? {
        BeginDecision::Refuse(refusal) => BeginDecision::Refuse(refusal.with_evidence(because)),
        _ if !because.is_empty() => BeginDecision::Refuse(busy_operator_refusal(snapshot, because)),
        decision => {
            decision.map_memo(|memo| operator_settings::with_operator_settings(snapshot, memo))
        }
    }))
}

fn can_operator_scale(view: &MariaDbObject, request: &ScaleRequest) -> bool {
    let spec = &view.spec;
    let is_supported = if request.replicas > spec.replicas {
        spec.replica_bootstrap_backup.is_some()
            && request.existing_volume_policy == ExistingVolumePolicy::Refuse
    } else {
        spec.update_strategy.as_deref() != Some("Never")
    };
    spec.mode == ClusterMode::Replication && is_supported
}

/// Decides the next step of `scale`, with the steps that concern the operator.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn decide_suspended_scale(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
) -> Result<Decision, Why> {
    let Some(view) = mariadb_object(snapshot) else {
        return Ok(operator_settings::wait_for_operator_object());
    };

    let replicas = scale.desired_replicas;
    let is_handed_back = !view.spec.is_suspended
        && view.spec.replicas == replicas
        && snapshot.desired_member_count() == replicas;
    if is_handed_back {
        let decision = wait_for_resumed_operator(snapshot, view, scale);
        return Ok(operator_settings::resume_operator_last(
            snapshot, memo, decision, false,
        ));
    }
    if let Some(decision) = wait_before_scaling(snapshot, view, replicas) {
        return Ok(decision);
    }

    let mut plan = match scale.decide(snapshot, memo)? {
        Decision::Proceed(plan) => plan,
        Decision::Done => Plan::default(),
        other => return Ok(other),
    };
    add_operator_steps(snapshot, view, replicas, &mut plan);
    plan.notes.extend(operator_notes(snapshot, view, replicas));

    let mut decision =
        operator_settings::resume_operator_last(snapshot, memo, Decision::Proceed(plan), false);
    if let Decision::Proceed(plan) = &mut decision
        && let Some(step) = plan
            .steps
            .iter_mut()
            .find(|step| step.id == StepId::ResumeOperator)
    {
        step.is_irreversible = true;
        step.description
            .full
            .extend(restarts_clause(snapshot, view, replicas));
    }
    Ok(decision)
}

/// The member of a Galera cluster that the operator sends writers to, if the scale removes it.
fn primary_to_remove(view: &MariaDbObject, replicas: u32) -> Option<Ordinal> {
    [view.spec.primary_index, view.status.current_primary_index]
        .into_iter()
        .flatten()
        .find(|primary| view.spec.mode == ClusterMode::Galera && primary.number() >= replicas)
}

/// Waits until the operator has moved its primary to a member that stays, and has confirmed its
/// suspension.
fn wait_before_scaling(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    replicas: u32,
) -> Option<Decision> {
    let name = &snapshot.target.name;
    let Some(primary) = primary_to_remove(view, replicas) else {
        let why = operator_settings::ensure_operator_suspended(view).err();
        return why
            .filter(|_| view.spec.is_suspended)
            .map(|why| wait_decision(why, OPERATOR_SUSPEND_TIMEOUT));
    };

    let pod = snapshot.pod_name(primary);
    if view.spec.is_suspended {
        let summary = format!("mariadb-operator has just made {pod} the primary of {name}");
        return Some(Decision::Refuse(
            Refusal::new(&rules::SERVER_NEEDED, summary)
                .suggest(Verb::Scale, &format!("{name} --replicas {replicas}")),
        ));
    }
    (view.spec.primary_index != Some(primary)).then(|| {
        let why = format!("mariadb-operator still sends writers to {pod}");
        wait_decision(why, CONVERGENCE_TIMEOUT)
    })
}

/// Adds the steps up to the resumption of the operator.
///
/// `spec.replicas` never exceeds the number of members: the operator compares a percentage in
/// `minClusterSize` with it, and declares a smaller cluster lost even while it is suspended.
fn add_operator_steps(snapshot: &Snapshot, view: &MariaDbObject, replicas: u32, plan: &mut Plan) {
    if replicas != view.spec.replicas {
        let position = if replicas < view.spec.replicas {
            0
        } else {
            plan.steps.len()
        };
        plan.steps
            .insert(position, set_replicas_step(view, replicas));
    }
    if !view.spec.is_suspended {
        plan.steps
            .insert(0, operator_settings::suspend_operator_step(view));
    }

    if let Some(primary) = primary_to_remove(view, replicas) {
        let to = snapshot.target_workload().ordinal(0);
        let pod = snapshot.pod_name(to);
        let description = (
            format!("let mariadb-operator point its Services to {pod}"),
            format!(", because {} is removed", snapshot.pod_name(primary)),
        );
        let action = Action::RequestOperatorSwitchover { to };
        plan.steps.insert(
            0,
            Step::new(StepId::RequestPrimary(to), description, action),
        );
    }
}

/// The id names the old number, so that another client's change of it is not overwritten without a
/// new confirmation.
fn set_replicas_step(view: &MariaDbObject, to: u32) -> Step {
    let from = view.spec.replicas;
    let even_clause = if view.spec.mode == ClusterMode::Galera && to.is_multiple_of(2) {
        ", with replicasAllowEvenNumber"
    } else {
        ""
    };
    Step::new(
        StepId::SetOperatorReplicas(from, to),
        (
            format!("set spec.replicas of MariaDB {} to {to}", view.name),
            even_clause,
        ),
        Action::SetOperatorReplicaCount {
            from,
            to,
            scale_out_failure_reason: None,
        },
    )
}

/// The configuration of every Galera member lists all members, so a scale outdates all pods.
fn restarts_members(view: &MariaDbObject) -> bool {
    view.spec.mode == ClusterMode::Galera && operator_restarts_outdated_pods(view)
}

fn restarts_clause(snapshot: &Snapshot, view: &MariaDbObject, replicas: u32) -> Option<String> {
    let members = snapshot.ordinal_range().with_replicas(replicas).ordinals();
    restarts_members(view).then(|| {
        format!(
            ", which restarts {} one at a time with the new list of members, and wait until all are Synced",
            snapshot.pod_list( members)
        )
    })
}

fn operator_notes(snapshot: &Snapshot, view: &MariaDbObject, replicas: u32) -> Vec<Note> {
    let name = &snapshot.target.name;
    let mut notes = vec![Note::detail(format!(
        "While mariadb-operator is suspended, it does no failover, recovery or physical backup. If \
         MariaDB {name} comes from Git or Helm, set spec.replicas to {replicas} there as well."
    ))];

    if restarts_members(view) {
        let until = if view.spec.auto_failover == Some(false) {
            "that member is back, because autoFailover is off"
        } else {
            "the operator has chosen another member, which takes a few seconds"
        };
        notes.push(Note::clients(format!(
            "Each restart closes the connections to that member. When the operator restarts its \
             primary, writes through Service {name}-primary fail until {until}."
        )));
    } else if view.spec.mode == ClusterMode::Galera {
        notes.push(Note::detail(
            "With this update strategy, the operator does not restart all members. Each gets the \
             new list of members with its next pod.",
        ));
    }
    notes
}

/// Waits until the resumed operator has restarted the members that it restarts, and all are
/// healthy.
fn wait_for_resumed_operator(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &ScaleProcedure,
) -> Decision {
    if view.status.is_suspended() {
        return wait_decision(
            "mariadb-operator has not resumed its work yet",
            CONVERGENCE_TIMEOUT,
        );
    }
    if let Some(wait) = wait_for_controller(snapshot) {
        return wait;
    }

    let topology = match scale.state_uuid {
        Some(state_uuid) => Ok(ExpectedTopology::Galera { state_uuid }),
        None => checks::current_replication_topology(snapshot),
    };
    let health = topology.and_then(|topology| {
        topology.verify_healthy_with_lag(snapshot, &BTreeSet::new(), u64::MAX)
    });
    if restarts_members(view) && is_rolling_out(snapshot) {
        return wait_decision(describe_restarts(snapshot), MEMBER_JOIN_TIMEOUT);
    }
    health.map_or_else(
        |why| wait_decision(why, MEMBER_JOIN_TIMEOUT),
        |()| Decision::Done,
    )
}

fn describe_restarts(snapshot: &Snapshot) -> String {
    let set = snapshot.target_workload();
    let remaining = set.desired_ordinals().filter(|ordinal| {
        !member_pod(snapshot, *ordinal)
            .is_some_and(|pod| pod.is_ready && pod.revision.as_ref() == Some(&set.update_revision))
    });
    format!(
        "mariadb-operator restarts the members; not done yet: {}",
        snapshot.pod_list(remaining)
    )
}

/// The step of an abort that sets `spec.replicas` back, if the scale has changed it.
#[must_use]
pub(crate) fn revert_replicas_step(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
) -> Option<Step> {
    mariadb_object(snapshot)
        .filter(|view| view.spec.replicas == scale.desired_replicas)
        .map(|view| set_replicas_step(view, memo.original_ordinal_range.replicas))
}

#[cfg(test)]
mod tests;
