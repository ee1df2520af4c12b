//! The steps and notes of a scale that mariadb-operator carries out.

use diagnose::manager::replica_backup::scale_out_backup_name;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::operator::MariaDbObject;

use super::{OperatorScale, checks};
use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, Note, Step, StepId, StepText};

pub(super) fn plan_operator_scale_out(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    if let Some(refusal) =
        checks::operator_scale_out_refusal(snapshot, view, current, scale.desired_replicas)?
    {
        return Ok(Decision::Refuse(with_resume_or_abort_command(
            snapshot, refusal,
        )));
    }

    let steps = (current.replicas..scale.desired_replicas).map(|replicas| {
        let pod = snapshot.pod_name(current.nth(replicas));
        let description = (
            format!("let mariadb-operator copy the data for {pod} and start it"),
            ", and wait until it replicates from the primary, has caught up and is read-only",
        );
        set_replicas_step(
            StepId::Add(current.nth(replicas)),
            description,
            replicas,
            replicas + 1,
        )
    });

    Ok(Decision::take_with_notes(
        steps.collect(),
        operator_scale_out_notes(snapshot, view, scale, current),
    ))
}

/// Suggests how to continue after a refusal has interrupted a scaling operation. That is normally
/// `operation resume`. If the refusal requires `pvc prune`, it is `operation abort`, because `pvc
/// prune` cannot run during an operation.
pub(super) fn with_resume_or_abort_command(snapshot: &Snapshot, refusal: Refusal) -> Refusal {
    let name = &snapshot.target.name;
    if refusal.rule != &rules::OPERATOR_LEFTOVERS {
        return refusal.suggest(Verb::Resume, name);
    }

    let with_abort = Refusal::new(refusal.rule, refusal.summary)
        .with_evidence(refusal.evidence)
        .suggest(Verb::Abort, name);
    Refusal {
        suggested_commands: [with_abort.suggested_commands, refusal.suggested_commands].concat(),
        ..with_abort
    }
}

pub(super) fn plan_operator_scale_in(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    if let Some(refusal) =
        checks::operator_scale_in_refusal(snapshot, view, current, scale.desired_replicas)
    {
        return Ok(Decision::Refuse(with_resume_or_abort_command(
            snapshot, refusal,
        )));
    }

    let steps = (scale.desired_replicas..current.replicas)
        .rev()
        .map(|remaining| {
            let pod = snapshot.pod_name(current.nth(remaining));
            let description = (
                format!("let mariadb-operator remove {pod}"),
                ", and wait until it is gone and the others are healthy",
            );
            set_replicas_step(
                StepId::Remove(current.nth(remaining).name()),
                description,
                remaining + 1,
                remaining,
            )
        });

    Ok(Decision::take_with_notes(
        steps.collect(),
        operator_scale_in_notes(snapshot, scale, current),
    ))
}

/// A reversible step that changes `spec.replicas` by one.
pub(super) fn set_replicas_step(
    id: StepId,
    description: impl Into<StepText>,
    from: u32,
    to: u32,
) -> Step {
    let undo_action = Some(Action::SetOperatorReplicaCount {
        from: to,
        to: from,
        scale_out_failure_reason: None,
    });
    Step {
        undo_action,
        ..Step::new(
            id,
            description,
            Action::SetOperatorReplicaCount {
                from,
                to,
                scale_out_failure_reason: None,
            },
        )
    }
}

pub(super) fn operator_scale_out_notes(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Vec<Note> {
    let name = &snapshot.target.name;
    let temporary = scale_out_backup_name(view);
    let new_pods = snapshot.pod_list(
        current
            .with_replicas(scale.desired_replicas)
            .ordinals()
            .skip(current.replicas as usize),
    );
    let template = view
        .spec
        .replica_bootstrap_backup
        .as_deref()
        .unwrap_or_default();

    vec![
        Note::detail(format!(
            "For each new replica, mariadb-operator takes a physical backup of a replica (PhysicalBackup {temporary}, template {template}) \
             and restores it into the new volume. The PVC {temporary} that it leaves is deleted: it could keep the next backup from \
             being scheduled."
        )),
        Note::detail(format!(
            "`operation abort` cancels what is not complete, and removes {new_pods} again. The volumes stay, and mariadb-operator adds no \
             replica there until you delete them (`kubectl mariadb pvc prune {name}`)."
        )),
    ]
}

pub(super) fn operator_scale_in_notes(
    snapshot: &Snapshot,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> Vec<Note> {
    let name = &snapshot.target.name;
    let removed = snapshot.pod_list(current.ordinals().skip(scale.desired_replicas as usize));
    let volumes = if snapshot.target_workload().deletes_claims_when_scaled {
        Note::data(format!(
            "whenScaled is Delete: Kubernetes deletes the volumes of {removed} with their pods."
        ))
    } else {
        Note::data(format!(
            "The volumes of {removed} stay, and mariadb-operator adds no replica there until you delete them (`kubectl mariadb pvc prune \
             {name}`)."
        ))
    };

    vec![
        volumes,
        Note::undo(
            "`operation abort` does not bring back a removed replica: it returns only as a new one.",
        ),
    ]
}
