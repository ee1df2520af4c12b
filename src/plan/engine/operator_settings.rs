//! Suspends mariadb-operator while members are stopped and started, and resumes it when the cluster
//! is healthy (safety F4). A recovery that the operator would do correctly is left to it: see
//! [`ensure_operator_recovery_is_lossless`].
//!
//! The operator's forced bootstrap is not used for a recovery. A server that has tried to start has
//! lost its position, and the operator writes none, so all members would get a new state UUID and
//! take an SST (observed with 25.10.4, on 10.11 and 11.8).

mod recovery_forecast;

use std::time::Duration;

use uuid::Uuid;

use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use diagnose::evidence::start_fault::describe_rejected_option;
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_component_allowing_arbitrator;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::recover::{
    RecoveryStrategy, are_all_members_synced, are_probes_denied, choose_recovery_strategy,
};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::kubernetes::{PROBE_DENIED, SCALED_TO_ZERO};
use diagnose::report::rules::operations as rules;
use diagnose::verdict::find_obstacle_to_all_pods;
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::snapshot::Snapshot;
use model::galera::bootstrap_switch::OPERATOR_BOOTSTRAP_FILE;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject, OperatorControls};
use recovery_forecast::ensure_operator_recovery_is_lossless;

use diagnose::manager::mariadb_object;

/// How long mariadb-operator may take to finish its current work after it is suspended. That work
/// can include waiting for Jobs and for pods to stop.
pub(crate) const OPERATOR_SUSPEND_TIMEOUT: Duration = Duration::from_secs(600);
/// How long to wait for mariadb-operator to recover a Galera cluster. The operator restarts its
/// recovery after 10 minutes (`clusterBootstrapTimeout`).
const OPERATOR_RECOVERY_TIMEOUT: Duration = Duration::from_secs(900);

/// Adds the operator's current settings to the memo of an operation that suspends the operator.
pub(crate) fn with_operator_settings(snapshot: &Snapshot, mut memo: Memo) -> Memo {
    let Some(view) = mariadb_object(snapshot) else {
        return memo;
    };

    let current = OperatorControls::from_mariadb_object(view);
    memo.original_operator_settings
        .get_or_insert_with(|| current.clone());
    memo.expected_operator_settings = vec![current];
    if memo.original_ordinal_range.replicas == 0 {
        // The operator has scaled the StatefulSet to 0 for a recovery of its own.
        memo.original_ordinal_range.replicas = view.spec.replicas;
    }

    memo
}

/// The decision to wait because the `MariaDB` object cannot be read. Without that object, the
/// operation can neither run a step nor confirm one.
pub(crate) fn wait_for_operator_object() -> Decision {
    wait_decision(
        "the MariaDB object of the cluster cannot be read",
        CONVERGENCE_TIMEOUT,
    )
}

/// Refuses if another client changed the operator's settings, and waits if they cannot be read.
/// `None`: the operation may continue.
pub(crate) fn check_settings_unchanged(snapshot: &Snapshot, memo: &Memo) -> Option<Decision> {
    memo.original_operator_settings.as_ref()?;
    let Some(view) = mariadb_object(snapshot) else {
        return Some(wait_for_operator_object());
    };

    let current = OperatorControls::from_mariadb_object(view);
    if memo.expected_operator_settings.contains(&current) {
        return None;
    }

    let summary = format!(
        "another client changed MariaDB {} during this operation; nothing was overwritten",
        view.name
    );
    let last_written = memo
        .expected_operator_settings
        .last()
        .map_or_else(String::new, OperatorControls::describe);
    Some(Decision::Refuse(
        Refusal::new(&rules::CHANGED_OUTSIDE, summary).with_evidence([
            format!("this operation wrote: {last_written}"),
            format!("the object has now: {}", current.describe()),
        ]),
    ))
}

/// Puts the suspension of the operator at the start of the plan. The other steps wait until the
/// operator has confirmed it.
pub(crate) fn suspend_operator_first(
    snapshot: &Snapshot,
    memo: &Memo,
    decision: Decision,
) -> Decision {
    let Decision::Proceed(mut plan) = decision else {
        return decision;
    };

    let starts_with_settings_change = plan
        .steps
        .first()
        .is_some_and(|step| step.action.old_and_new_operator_settings().is_some());
    if memo.original_operator_settings.is_none() || starts_with_settings_change {
        return Decision::Proceed(plan);
    }

    let Some(view) = mariadb_object(snapshot) else {
        return wait_for_operator_object();
    };
    if !view.spec.is_suspended {
        plan.notes.extend(
            ensure_operator_recovery_is_lossless(snapshot)
                .err()
                .filter(|_| view.recovers_galera() || memo.held_rollout.is_none())
                .map(|risk| Note::warning(risk.to_string())),
        );
        plan.steps.insert(0, suspend_operator_step(view));
    } else if let Err(why) = ensure_operator_suspended(view) {
        return wait_decision(why, OPERATOR_SUSPEND_TIMEOUT);
    }

    Decision::Proceed(plan)
}

pub(crate) fn suspend_operator_step(view: &MariaDbObject) -> Step {
    let from = OperatorControls::from_mariadb_object(view);
    let to = OperatorControls {
        is_suspended: true,
        ..from.clone()
    };
    let undo_action = Some(Action::SetOperatorSettings {
        from: to.clone(),
        to: from.clone(),
    });

    let description = (
        "suspend mariadb-operator for this cluster",
        ", and wait until it confirms that",
    );
    Step {
        undo_action,
        ..Step::new(
            StepId::SuspendOperator,
            description,
            Action::SetOperatorSettings { from, to },
        )
    }
}

/// The member that an unfinished recovery of mariadb-operator has given its bootstrap switch.
pub(crate) fn member_bootstrapped_by_operator(snapshot: &Snapshot) -> Option<Ordinal> {
    let object = mariadb_object(snapshot).filter(|it| operator_considers_cluster_lost(it))?;
    let pod = object.status.recovery.as_ref()?.bootstrap_pod.as_ref()?;
    snapshot.desired_ordinals().find(|it| it.name() == *pod)
}

/// Checks that the suspended mariadb-operator has finished its current work, which it reports
/// through the Ready condition.
///
/// # Errors
/// A message for the user that says that the operator has not finished yet.
pub(crate) fn ensure_operator_suspended(view: &MariaDbObject) -> Result<(), WaitReason> {
    if view.status.is_suspended() {
        return Ok(());
    }

    let ready_condition = view
        .status
        .condition("Ready")
        .map_or_else(|| "missing".to_owned(), ToString::to_string);
    Err(WaitReason::new(format!(
        "mariadb-operator is not suspended yet: the condition Ready is {ready_condition}"
    )))
}

/// Decides how a recovery begins on a cluster managed by mariadb-operator. Returns `None` if the
/// operator makes no difference, so that the normal recovery applies.
pub(crate) fn begin_operator_recovery(
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
    adds_passwords: bool,
) -> Option<BeginDecision<()>> {
    let view = mariadb_object(snapshot)?;
    let replicas = snapshot.desired_member_count();
    let name = &snapshot.target.name;
    if stop_record.is_some() && replicas == 0 {
        let summary =
            format!("{name} was stopped with `kubectl mariadb stop`: there is nothing to recover");
        return Some(BeginDecision::Refuse(
            Refusal::new(&SCALED_TO_ZERO, summary).suggest(Verb::Start, name),
        ));
    }

    // The operator would bootstrap a member that rejects it, and that can be no donor.
    let operator_recovers =
        view.recovers_galera() && (!adds_passwords || describe_rejected_option(snapshot).is_some());
    let leave_to_operator = || {
        if let Some(fault) = describe_rejected_option(snapshot) {
            let refusal = Refusal::new(
                &rules::DOES_NOT_COME_UP,
                format!("mariadb-operator cannot recover {name}, because {fault}"),
            );
            return Some(BeginDecision::Refuse(
                refusal
                    .suggest(Verb::Suspend, name)
                    .suggest(Verb::Recover, name),
            ));
        }
        if let Some(cause) = find_obstacle_to_all_pods(snapshot) {
            let summary = format!("no recovery can start a pod of {name}: {}", cause.summary);
            return Some(BeginDecision::Refuse(
                Refusal::new(cause.rule, summary).suggest(Verb::Status, name),
            ));
        }
        if are_probes_denied(snapshot) {
            let summary = format!(
                "mariadb-operator cannot recover {name}: the servers reject its root password"
            );
            let refusal = Refusal::new(&PROBE_DENIED, summary);
            return Some(BeginDecision::Refuse(
                refusal.suggest(Verb::ResetPassword, name),
            ));
        }
        let why = format!(
            "mariadb-operator recovers {name} itself, without losing known data: {}",
            describe_operator_recovery(view)
        );
        Some(BeginDecision::Wait {
            why,
            limit: OPERATOR_RECOVERY_TIMEOUT,
            operation_after_timeout: None,
        })
    };

    // The operator detects an outage within 40 s. During its recovery, its own steps cause various
    // findings.
    let is_recovering = replicas == 0 || view.status.is_condition_false("GaleraReady");

    match choose_recovery_strategy(snapshot) {
        RecoveryStrategy::NotNeeded => None,
        RecoveryStrategy::Bootstrap { .. }
        | RecoveryStrategy::Wait {
            bootstrap_after_timeout: Some(_),
            ..
        } if operator_recovers && ensure_operator_recovery_is_lossless(snapshot).is_ok() => {
            leave_to_operator()
        }
        RecoveryStrategy::Refused(_)
            if operator_recovers
                && is_recovering
                && ensure_operator_recovery_is_lossless(snapshot).is_ok() =>
        {
            leave_to_operator()
        }
        // The operator has scaled the StatefulSet to 0 for its recovery.
        RecoveryStrategy::Refused(finding)
            if finding.rule == &SCALED_TO_ZERO && view.spec.replicas > 0 =>
        {
            Some(BeginDecision::begin_from_snapshot(snapshot, ()))
        }
        _ => None,
    }
}

/// The progress of the operator's recovery, as the `MariaDB` object reports it.
fn describe_operator_recovery(view: &MariaDbObject) -> String {
    let recovery = view
        .status
        .recovery
        .as_ref()
        .filter(|_| view.status.is_condition_false("GaleraReady"));

    match recovery.map(|recovery| (&recovery.bootstrap_pod, recovery.has_restarted_pods)) {
        None => view.describe_status(),
        Some((None, _)) => "it reads positions".to_owned(),
        Some((Some(pod), false)) => format!("it bootstraps {pod} and restarts the others"),
        Some((Some(pod), true)) => {
            format!("it has bootstrapped {pod} and waits until all are Ready")
        }
    }
}

/// Whether mariadb-operator considers the Galera cluster to be down.
///
/// An operator in that state scales even a healthy cluster to 0 as soon as it is resumed. Setting
/// `forceClusterBootstrapInPod` prevents this: the operator then finds every pod Synced and
/// restarts none (observed with 25.10.4).
pub(crate) fn operator_considers_cluster_lost(view: &MariaDbObject) -> bool {
    view.spec.mode == ClusterMode::Galera && view.status.is_condition_false("GaleraReady")
}

/// Whether mariadb-operator is working towards a bootstrap of its own.
pub(crate) fn is_operator_recovering(snapshot: &Snapshot) -> bool {
    mariadb_object(snapshot)
        .is_some_and(|it| it.recovers_galera() && operator_considers_cluster_lost(it))
}

/// The settings to give mariadb-operator once the cluster is healthy. These are the original
/// settings without `forceClusterBootstrapInPod`, which would lose rows at the next outage.
fn final_operator_settings(original: &OperatorControls) -> OperatorControls {
    OperatorControls {
        force_bootstrap_pod: None,
        ..original.clone()
    }
}

/// Appends the steps that restore the operator's original settings to the decision.
pub(crate) fn resume_operator_last(
    snapshot: &Snapshot,
    memo: &Memo,
    decision: Decision,
    is_recovery_before_election: bool,
) -> Decision {
    let Some(original) = &memo.original_operator_settings else {
        return decision;
    };
    let Some(view) = mariadb_object(snapshot) else {
        return wait_for_operator_object();
    };

    match decision {
        Decision::Proceed(mut plan) => {
            plan.steps.extend(resume_operator_steps(
                snapshot,
                view,
                final_operator_settings(original),
                memo.original_ordinal_range,
            ));
            if original.is_suspended {
                plan.notes
                    .push(Note::warning(stays_suspended_note(&snapshot.target.name)));
            }
            Decision::Proceed(plan)
        }
        Decision::Done => {
            match pending_operator_work(snapshot, view, &final_operator_settings(original)) {
                Some(why) => wait_decision(why, MEMBER_JOIN_TIMEOUT),
                None => match remaining_resume_steps(
                    snapshot,
                    view,
                    final_operator_settings(original),
                    memo.original_ordinal_range,
                ) {
                    steps if steps.is_empty() => Decision::Done,
                    steps => Decision::take(steps),
                },
            }
        }
        // A healthy cluster is returned to the operator with the same care as after a recovery.
        Decision::Refuse(refusal)
            if is_recovery_before_election
                && are_all_members_synced(snapshot)
                && check_settings_unchanged(snapshot, memo).is_none() =>
        {
            match resume_operator_last(snapshot, memo, Decision::Done, is_recovery_before_election)
            {
                Decision::Done => Decision::Refuse(refusal),
                remaining => remaining,
            }
        }
        other => other,
    }
}

/// The step that restores the original settings of mariadb-operator in a single change. Returns
/// `None` if they are already in effect.
pub(crate) fn restore_operator_settings_step(snapshot: &Snapshot, memo: &Memo) -> Option<Step> {
    let from = OperatorControls::from_mariadb_object(mariadb_object(snapshot)?);
    let to = final_operator_settings(memo.original_operator_settings.as_ref()?);
    (from != to).then(|| {
        let description = "restore the settings of mariadb-operator";
        Step::new(
            StepId::RestoreOperatorSettings,
            description,
            Action::SetOperatorSettings { from, to },
        )
    })
}

/// Predicts all the steps that resume the suspended mariadb-operator and give it `final_settings`.
pub(crate) fn resume_operator_steps(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    final_settings: OperatorControls,
    range: OrdinalRange,
) -> Vec<Step> {
    if final_settings.is_suspended {
        return Vec::new();
    }

    let mut steps = vec![resume_operator_step(snapshot, view, &final_settings, range)];
    if operator_considers_cluster_lost(view) {
        steps.extend([
            remove_forced_bootstrap_step(view, final_settings),
            clear_safe_to_bootstrap_step(snapshot, range.first, String::new()),
        ]);
    }

    steps
}

/// The steps that are still needed to give the operator `final_settings`, once the cluster is
/// healthy.
pub(crate) fn remaining_resume_steps(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    final_settings: OperatorControls,
    range: OrdinalRange,
) -> Vec<Step> {
    let current = OperatorControls::from_mariadb_object(view);
    if current == final_settings {
        clear_safe_to_bootstrap_if_set(snapshot, range)
            .filter(|_| !final_settings.is_suspended)
            .into_iter()
            .collect()
    } else if current.is_suspended && !final_settings.is_suspended {
        resume_operator_steps(snapshot, view, final_settings, range)
    } else {
        vec![remove_forced_bootstrap_step(view, final_settings)]
    }
}

/// Describes what mariadb-operator still has to finish after being resumed, for the message shown
/// while waiting.
pub(crate) fn pending_operator_work(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    final_settings: &OperatorControls,
) -> Option<String> {
    if view.spec.is_suspended {
        return None;
    }

    if operator_considers_cluster_lost(view) {
        return Some(format!(
            "mariadb-operator does not report GaleraReady yet: {}",
            describe_operator_recovery(view)
        ));
    }

    let pod = pod_with_bootstrap_config(snapshot)
        .filter(|_| OperatorControls::from_mariadb_object(view) == *final_settings)?;
    Some(format!(
        "{pod} still has the file {OPERATOR_BOOTSTRAP_FILE}"
    ))
}

fn stays_suspended_note(name: &str) -> String {
    format!(
        "mariadb-operator stays suspended, as it was before. `kubectl mariadb unsuspend {name}` resumes it, and prevents it from scaling \
         the whole cluster to 0."
    )
}

fn resume_operator_step(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    final_settings: &OperatorControls,
    range: OrdinalRange,
) -> Step {
    let pod = snapshot.pod_name(range.first);
    let force_bootstrap_pod = operator_considers_cluster_lost(view).then_some(pod);
    let description = match &force_bootstrap_pod {
        Some(pod) => (
            "resume mariadb-operator with forceClusterBootstrapInPod",
            format!(
                ": {pod}, so that it finds every pod Synced and restarts none; otherwise it would \
                 scale the cluster to 0 to read positions"
            ),
        ),
        None => ("resume mariadb-operator", String::new()),
    };

    let to = OperatorControls {
        force_bootstrap_pod,
        ..final_settings.clone()
    };
    Step::new(
        StepId::ResumeOperator,
        description,
        Action::SetOperatorSettings {
            from: OperatorControls::from_mariadb_object(view),
            to,
        },
    )
}

/// Builds the step that removes `forceClusterBootstrapInPod`. The step runs without confirmation,
/// because it cannot be planned ahead. Even a suspended operator can declare the cluster down at
/// any moment (observed with 25.10.4).
fn remove_forced_bootstrap_step(view: &MariaDbObject, final_settings: OperatorControls) -> Step {
    let description = (
        "remove forceClusterBootstrapInPod",
        ": if it stayed, rows could be lost at the next outage",
    );
    Step::new(
        StepId::RemoveForcedBootstrap,
        description,
        Action::SetOperatorSettings {
            from: OperatorControls::from_mariadb_object(view),
            to: final_settings,
        },
    )
    .into_unconfirmed()
}

/// The step that clears `safe_to_bootstrap: 1`, if the operator's agent has written it on the
/// member of a forced bootstrap.
fn clear_safe_to_bootstrap_if_set(snapshot: &Snapshot, range: OrdinalRange) -> Option<Step> {
    let ordinal = range.first;
    let disk = member_datadir_state(snapshot, ordinal)?;
    // For a single member, `safe_to_bootstrap: 1` is correct.
    let is_wrongly_set =
        range.replicas > 1 && disk.grastate.parsed()?.safe_to_bootstrap == Some(true);
    is_wrongly_set.then(|| clear_safe_to_bootstrap_step(snapshot, ordinal, disk.datadir.clone()))
}

fn clear_safe_to_bootstrap_step(snapshot: &Snapshot, ordinal: Ordinal, datadir: String) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("set safe_to_bootstrap back to 0 in grastate.dat of {pod}"),
        ": with the 1 of the operator it would be bootstrapped after the next outage, even \
         if it is behind then",
    );
    Step::new(
        StepId::ClearSafeToBootstrap(ordinal),
        description,
        Action::ClearSafeToBootstrap { ordinal, datadir },
    )
    .into_unconfirmed()
}

/// A pod whose configuration would bootstrap a cluster at its next start.
pub(crate) fn pod_with_bootstrap_config(snapshot: &Snapshot) -> Option<String> {
    let has_bootstrap_config = |ordinal: &Ordinal| {
        let files = member_datadir_state(snapshot, *ordinal);
        files.is_some_and(|disk| {
            disk.bootstrap_settings
                .iter()
                .any(|switch| switch.ends_with(OPERATOR_BOOTSTRAP_FILE))
        })
    };

    snapshot
        .members
        .keys()
        .find(|ordinal| has_bootstrap_config(ordinal))
        .map(|ordinal| snapshot.pod_name(*ordinal))
}

/// The steps of an abort that restore the settings of mariadb-operator. They must run last, because
/// the operator starts changing the cluster as soon as it is resumed.
pub(crate) fn revert_operator_settings_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
    state_uuid: Option<Uuid>,
) -> Vec<Step> {
    let mut changes = started_steps
        .iter()
        .filter_map(|step| step.action.old_and_new_operator_settings());
    let (Some(view), Some((original, _))) = (mariadb_object(snapshot), changes.clone().next())
    else {
        return Vec::new();
    };

    let current = OperatorControls::from_mariadb_object(view);
    // Another client has changed the settings, or the change was never made.
    if current == *original || !changes.any(|(_, to)| *to == current) {
        return Vec::new();
    }

    let is_healthy = state_uuid.is_some_and(|state_uuid| {
        verify_component_allowing_arbitrator(
            snapshot,
            &memo.original_ordinal_range.ordinals().collect(),
            state_uuid,
        )
        .is_ok()
    });
    if is_healthy {
        return remaining_resume_steps(
            snapshot,
            view,
            original.clone(),
            memo.original_ordinal_range,
        );
    }

    let action = Action::SetOperatorSettings {
        from: current,
        to: original.clone(),
    };
    vec![Step::new(
        StepId::RestoreOperatorSettings,
        "restore the settings of mariadb-operator",
        action,
    )]
}

#[cfg(test)]
mod tests;
