//! `failover` on a cluster of mariadb-operator, when the operator does not do it.
//!
//! The operator chooses among Ready replicas, and none is Ready some seconds after its source has
//! failed. Given a `podIndex`, it would leave those replicas on the old primary. So the operator is
//! suspended for the plain failover, and finds the new primary in its object when it is resumed.
//! In a Galera cluster, it only has to point its Services to another member.

use std::time::Duration;

use jiff::Timestamp;

use diagnose::evidence::witnesses::proof_of_life;
use diagnose::galera::component::verify_member_synced;
use diagnose::manager::conditions::waits_for_partition;
use diagnose::manager::{self, mariadb_object, max_scale};
use diagnose::replication::primary_services::primary_services;
use diagnose::replication::roles::has_operator_left_replica_behind;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use diagnose::report::rules::primary::{
    NO_PROMOTABLE_REPLICA, OPERATOR_CANNOT_SWITCH, PRIMARY_RESPONDS,
};
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject};

use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step};
use crate::engine::operator_settings;
use crate::engine::procedure::Procedure;
use crate::operations::replication::primary_move::operator::{
    CONFIRMATION_TIMEOUT, binary_log_steps, deleted_logs_note, record_primary_step,
};
use crate::operations::replication::primary_move::routing::ensure_endpoints_updated;
use crate::operations::replication::switchover::failover::{FailoverRequest, begin_failover};
use crate::operations::replication::switchover::roles::begin_restoring_roles;
use crate::operations::replication::switchover::{Switchover, SwitchoverMethod, SwitchoverRequest};

/// How long a failover that the operator has begun may take before the plugin takes over.
pub(super) const OPERATOR_FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long after the promotion the operator stays suspended while other servers are waited for.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(90);

/// Decides how a failover begins, with or without mariadb-operator.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn begin_failover_around_operator(
    request: &FailoverRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<Switchover>, Why> {
    let Some(view) = mariadb_object(snapshot) else {
        return begin_failover(request, snapshot);
    };
    if let Some(refusal) = max_scale::failover_refusal(snapshot) {
        return Ok(BeginDecision::Refuse(refusal));
    }
    if view.spec.mode != ClusterMode::Replication {
        return begin_galera_failover(request, snapshot, view)
            .map_or_else(|| begin_failover(request, snapshot), Ok);
    }

    let decision = begin_failover(request, snapshot).map(|decision| {
        decision.map_memo(|memo| operator_settings::with_operator_settings(snapshot, memo))
    });
    if view.spec.is_suspended || view.spec.auto_failover == Some(false) {
        return decision;
    }

    let switched = view.status.condition("PrimarySwitched");
    let recent_switch = switched
        .filter(|switched| is_within(snapshot, switched.since, OPERATOR_FAILOVER_TIMEOUT))
        .and_then(|switched| switched.status);
    let is_switch_requested = view.spec.primary_index != view.status.current_primary_index;
    let wait = |operation_after_timeout| BeginDecision::Wait {
        why: format!(
            "mariadb-operator has begun a failover: {}",
            view.describe_status()
        ),
        limit: OPERATOR_FAILOVER_TIMEOUT,
        operation_after_timeout,
    };

    match decision {
        Ok(BeginDecision::Begin(memo, failover)) if is_switch_requested => {
            Ok(wait(Some((memo, failover))))
        }
        _ if is_switch_requested && recent_switch == Some(false) => Ok(wait(None)),
        Ok(BeginDecision::Refuse(refusal))
            if request.to.is_none() || request.to == view.status.current_primary =>
        {
            let has_switched = [&PRIMARY_RESPONDS, &NO_PROMOTABLE_REPLICA].contains(&refusal.rule);
            Ok(match view.status.current_primary_index {
                Some(primary)
                    if has_switched && has_operator_left_replica_behind(snapshot, primary) =>
                {
                    begin_restoring_roles(snapshot, primary, &SwitchoverRequest::default())
                }
                Some(primary)
                    if refusal.rule == &PRIMARY_RESPONDS && recent_switch == Some(true) =>
                {
                    let (pod, name) = (snapshot.pod_name(primary), &snapshot.target.name);
                    BeginDecision::NothingToDo(format!(
                        "mariadb-operator has made {pod} the primary of {name}. It does not repoint \
                         a replica that is down now: run `kubectl mariadb status {name}` when all pods run"
                    ))
                }
                _ => BeginDecision::Refuse(refusal),
            })
        }
        decision => decision,
    }
}

/// Begins to move the writers of a Galera cluster to another member. `None` if the operator's
/// primary serves them, or no other member could.
fn begin_galera_failover(
    request: &FailoverRequest,
    snapshot: &Snapshot,
    view: &MariaDbObject,
) -> Option<BeginDecision<Switchover>> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let [component] = groups.primary_components().collect::<Vec<_>>()[..] else {
        return None;
    };
    let serves_clients = |member: &Ordinal| {
        member_pod(snapshot, *member).is_some_and(|pod| pod.is_ready)
            && verify_member_synced(snapshot, *member, component.state_uuid).is_ok()
    };

    let from = view.status.current_primary_index;
    let from = from.filter(|from| !serves_clients(from) && view.spec.max_scale_ref.is_none())?;
    if proof_of_life(snapshot, from).is_some() && member_pod(snapshot, from)?.is_ready {
        return None;
    }
    let is_requested = |member: &Ordinal| {
        request
            .to
            .as_ref()
            .is_none_or(|pod| *pod == snapshot.pod_name(*member))
    };
    let mut members = snapshot.desired_ordinals();
    let to = members.find(|member| serves_clients(member) && is_requested(member))?;

    if view.spec.is_suspended {
        let name = &snapshot.target.name;
        let summary =
            format!("mariadb-operator is suspended for {name}: it would not move its Services");
        return Some(BeginDecision::Refuse(
            Refusal::new(&OPERATOR_CANNOT_SWITCH, summary)
                .suggest(Verb::Unsuspend, name)
                .suggest(Verb::Failover, name),
        ));
    }
    let failover = Switchover::new(from, to, SwitchoverMethod::DelegateToOperator {});
    Some(BeginDecision::begin_from_snapshot(snapshot, failover))
}

/// Decides the next step of a failover, with the steps that concern the operator.
///
/// # Errors
/// Required information about the cluster could not be read.
pub(crate) fn decide_failover_around_operator(
    snapshot: &Snapshot,
    memo: &Memo,
    failover: &Switchover,
) -> Result<Decision, Why> {
    let is_delegated = failover.method == SwitchoverMethod::DelegateToOperator {};
    if !is_delegated && memo.original_operator_settings.is_none() {
        return failover.decide(snapshot, memo);
    }
    let Some(view) = mariadb_object(snapshot) else {
        return Ok(operator_settings::wait_for_operator_object());
    };

    let is_recorded = view.spec.primary_index == Some(failover.to)
        && view.status.current_primary_index == Some(failover.to);
    let is_handed_back = !view.spec.is_suspended
        && (failover.failed_primary.as_ref()).is_some_and(|failed| failed.has_resumed_operator);
    if is_delegated && !is_recorded {
        failover.decide(snapshot, memo)
    } else if is_handed_back {
        let Switchover { from, to, .. } = *failover;
        Ok(wait_until_adopted(snapshot, view, from, to))
    } else if failover.primary_move.is_some() {
        decide_until_promoted(snapshot, memo, view, failover)
    } else if !is_recorded {
        let steps = hand_back_steps(snapshot, memo, failover.to);
        Ok(Decision::Done.with_steps_appended(steps))
    } else if view.spec.is_suspended {
        decide_before_resuming(snapshot, memo, failover)
    } else {
        Ok(wait_until_adopted(
            snapshot,
            view,
            failover.from,
            failover.to,
        ))
    }
}

fn decide_until_promoted(
    snapshot: &Snapshot,
    memo: &Memo,
    view: &MariaDbObject,
    failover: &Switchover,
) -> Result<Decision, Why> {
    if failover.is_failover_before_promotion() {
        if let Some(decision) = operator_settings::check_settings_unchanged(snapshot, memo) {
            return Ok(decision);
        }
        if let Some(refusal) = promoted_by_operator_refusal(snapshot, view, failover) {
            return Ok(Decision::Refuse(refusal));
        }

        let failed_primary = failover.failed_primary.as_ref();
        let suspended_at = failed_primary.and_then(|failed| failed.operator_suspended_at);
        if let Some(wait) = wait_for_suspension(snapshot, view, suspended_at) {
            return Ok(wait);
        }
    }

    let mut plan = match failover.decide(snapshot, memo)? {
        Decision::Proceed(plan) => plan,
        other => return Ok(other),
    };
    if !view.spec.is_suspended {
        plan.steps
            .insert(0, operator_settings::suspend_operator_step(view));
    }
    plan.steps
        .extend(hand_back_steps(snapshot, memo, failover.to));
    plan.notes
        .extend(deleted_logs_note(snapshot, failover.from).map(Note::detail));
    plan.notes
        .push(Note::warning(late_return_note(snapshot, failover)));
    Ok(Decision::Proceed(plan))
}

/// Waits until the operator confirms its suspension. One that needs too long is taken not to run.
pub(super) fn wait_for_suspension(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    suspended_at: Option<Timestamp>,
) -> Option<Decision> {
    let why = operator_settings::ensure_operator_suspended(view).err()?;
    (view.spec.is_suspended && is_within(snapshot, suspended_at, CONFIRMATION_TIMEOUT))
        .then(|| wait_decision(why, 2 * CONFIRMATION_TIMEOUT))
}

/// Refuses if the operator has completed a failover of its own before it was suspended.
fn promoted_by_operator_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    failover: &Switchover,
) -> Option<Refusal> {
    let primary = view.status.current_primary_index.filter(|primary| {
        *primary != failover.from
            && responding_server(snapshot, *primary)
                .is_some_and(|server| server.channels.is_empty())
    })?;

    let name = &snapshot.target.name;
    let summary = format!(
        "mariadb-operator has made {} the primary of {name} in the meantime",
        snapshot.pod_name(primary)
    );
    Some(Refusal::new(&CHANGED_OUTSIDE, summary).suggest(Verb::Status, name))
}

/// The steps that name the new primary in the `MariaDB` object and resume the operator. They need
/// no new confirmation if another replica is elected.
fn hand_back_steps(snapshot: &Snapshot, memo: &Memo, primary: Ordinal) -> Vec<Step> {
    let steps = [record_primary_step(snapshot, primary)]
        .into_iter()
        .chain(resume_step(snapshot, memo));
    steps.map(without_confirmation).collect()
}

/// The step that moves the Services of a Galera cluster to the member that the spec names. While
/// its rollout is held, the operator requests that when its primary fails, but never does it.
pub(crate) fn complete_galera_switchover_step(snapshot: &Snapshot) -> Option<Step> {
    let view = mariadb_object(snapshot)?;
    let requested = view.spec.primary_index?;
    let is_due = view.spec.mode == ClusterMode::Galera
        && !view.spec.is_suspended
        && view.spec.max_scale_ref.is_none()
        && waits_for_partition(snapshot, view)
        && view.status.current_primary_index != Some(requested)
        && member_pod(snapshot, requested)?.is_ready;
    is_due.then(|| record_primary_step(snapshot, requested).into_unconfirmed())
}

pub(super) fn resume_step(snapshot: &Snapshot, memo: &Memo) -> Option<Step> {
    let original = memo.original_operator_settings.clone()?;
    let range = memo.original_ordinal_range;
    operator_settings::resume_operator_steps(snapshot, mariadb_object(snapshot)?, original, range)
        .pop()
}

fn without_confirmation(step: Step) -> Step {
    step.into_unconfirmed()
}

/// Lets the plain failover attach the old primary, and then resumes the operator.
fn decide_before_resuming(
    snapshot: &Snapshot,
    memo: &Memo,
    failover: &Switchover,
) -> Result<Decision, Why> {
    let may_wait = is_within(snapshot, failover.promotion_started_at, ATTACH_TIMEOUT);
    match failover.decide(snapshot, memo)? {
        decision @ Decision::Proceed(_) => return Ok(decision),
        decision @ Decision::Wait { .. } if may_wait => return Ok(decision),
        Decision::Wait { .. } | Decision::Done | Decision::Refuse(_) => {}
    }

    let resume =
        resume_step(snapshot, memo).filter(|_| !failover.has_old_primary_diverged(snapshot));
    let steps = binary_log_steps(snapshot, failover.from, failover.to)
        .into_iter()
        .chain(resume);
    Ok(Decision::Done.with_steps_appended(steps.map(without_confirmation)))
}

/// Waits until the operator works again, and clients reach the new primary. If it has an update to
/// finish, it may move the primary at once. That is left to it.
pub(super) fn wait_until_adopted(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    from: Ordinal,
    to: Ordinal,
) -> Decision {
    let to = view.spec.primary_index.unwrap_or(to);
    let pod = snapshot.pod_name(to);
    let service = format!("{}-primary", view.name);
    let why = if view.status.is_suspended() {
        "mariadb-operator has not resumed its work yet".to_owned()
    } else if !view.names_primary(to) {
        let status = view.describe_status();
        format!("mariadb-operator is moving the primary to {pod}: {status}")
    } else if responding_server(snapshot, to).is_none_or(|server| server.read_only) {
        format!("{pod} does not accept writes")
    } else if from != to
        && primary_services(snapshot, from).is_ok_and(|names| names.contains(&service))
    {
        format!("Service {service} does not select {pod} yet")
    } else if let Err(why) = ensure_endpoints_updated(snapshot, to) {
        why.to_string()
    } else {
        return Decision::Done;
    };
    wait_decision(why, CONVERGENCE_TIMEOUT)
}

fn late_return_note(snapshot: &Snapshot, failover: &Switchover) -> String {
    let name = &snapshot.target.name;
    let old = snapshot.pod_name(failover.from);
    let new = snapshot.pod_name(failover.to);
    let deletion = match manager::resets_returning_server(snapshot) {
        Some(false) => {
            return format!(
                "If {old} returns after this command, mariadb-operator makes it a replica and keeps \
                 its binary logs. `kubectl mariadb status {name}` then shows transactions that {new} lacks."
            );
        }
        Some(true) => "deletes",
        None => "may delete",
    };
    format!(
        "If {old} returns after this command, mariadb-operator {deletion} its binary logs and makes it \
         a replica, even if it has rows that {new} lacks: `kubectl mariadb verify-data {name}` finds \
         them. To save such transactions instead, run `kubectl mariadb suspend {name}` before {old} \
         returns."
    )
}

pub(super) fn moved_again_note(snapshot: &Snapshot, promoted: Ordinal) -> Option<String> {
    let primary = mariadb_object(snapshot)?.status.current_primary_index?;
    let pod = snapshot.pod_name(primary);
    (primary != promoted).then(|| format!("mariadb-operator has since made {pod} the primary."))
}

/// What the user has to know about the operator when a failover has ended.
#[must_use]
pub(crate) fn operator_remark(
    snapshot: &Snapshot,
    memo: &Memo,
    failover: &Switchover,
) -> Option<String> {
    memo.original_operator_settings
        .as_ref()
        .filter(|_| failover.is_promotion_done_or_requested)?;
    let name = &snapshot.target.name;
    let old = snapshot.pod_name(failover.from);

    Some(if manager::is_operator_active(snapshot) {
        let manages = moved_again_note(snapshot, failover.to)
            .unwrap_or_else(|| format!("mariadb-operator manages {name} again."));
        match responding_server(snapshot, failover.from) {
            Some(_) => manages,
            None => format!("{manages} {}", late_return_note(snapshot, failover)),
        }
    } else if failover.has_old_primary_diverged(snapshot) {
        format!(
            "mariadb-operator stays suspended, because it would make {old} a replica as it is. After \
             the rebuild, run `kubectl mariadb unsuspend {name}`."
        )
    } else {
        format!(
            "mariadb-operator stays suspended, as it was before: `kubectl mariadb unsuspend {name}` resumes it."
        )
    })
}

/// Whether `since` is known, and less than `limit` before the snapshot.
fn is_within(snapshot: &Snapshot, since: Option<Timestamp>, limit: Duration) -> bool {
    since.is_some_and(|since| snapshot.taken_at < since + limit)
}

#[cfg(test)]
mod tests;
