//! Checks whether mariadb-operator would scale safely now. When it cannot, the operator does not
//! wait: it lets the StatefulSet grow at once, and the new replica starts on an empty data
//! directory, or on the data of an earlier replica.

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::manager::conditions::describe_condition;
use diagnose::manager::replica_backup::{
    missing_backup_template_refusal, scale_out_backup, scale_out_backup_claim,
    scale_out_backup_name,
};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::MariaDbObject;

use crate::engine::checks::expected_topology::ExpectedTopology;

use super::OperatorScale;

/// The replication topology as the servers report it now. It is not stored, because the operator
/// may change the primary at any time.
///
/// # Errors
/// There is no primary from which all others replicate.
pub(crate) fn current_replication_topology(
    snapshot: &Snapshot,
) -> Result<ExpectedTopology, WaitReason> {
    match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Ok(ExpectedTopology::Replication {
            primary,
            was_writable: true,
        }),
        _ => Err(WaitReason::new(
            "the replicas do not all replicate from one primary of this StatefulSet now",
        )),
    }
}

/// Refuses if mariadb-operator cannot add a replica now. This runs before each new replica.
///
/// # Errors
/// The PVCs could not be read.
pub(crate) fn operator_scale_out_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    current: OrdinalRange,
    replicas: u32,
) -> Result<Option<Refusal>, Why> {
    match missing_backup_template_refusal(snapshot, view) {
        Some(refusal) => Ok(Some(refusal)),
        None => refuse_if_new_ordinals_have_pvcs(snapshot, current, replicas),
    }
}

/// The refusal if the backup of an earlier scale-out has left something behind.
///
/// # Errors
/// The PVCs or the backups are not known.
pub(crate) fn leftover_backup_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
) -> Result<Option<Refusal>, Why> {
    let name = &snapshot.target.name;
    let backup_name = scale_out_backup_name(view);
    let has_backup = scale_out_backup(snapshot, view)?.is_some();
    let has_claim = scale_out_backup_claim(snapshot, view)?.is_some();
    if !has_backup && !has_claim {
        return Ok(None);
    }

    let summary = format!(
        "left-over objects of an earlier scale-out of {name} would disturb the next backup"
    );
    let mut refusal = Refusal::new(&rules::OPERATOR_LEFTOVERS, summary);
    if has_backup {
        refusal = refusal.with_evidence([format!(
            "PhysicalBackup {backup_name}: exists, and would be restored instead of a new backup"
        )]);
        refusal = refusal.suggest_kubectl(&format!(
            "delete physicalbackups.{} {backup_name}",
            view.api_group.name()
        ));
    }
    if has_claim {
        refusal = refusal.with_evidence([format!(
            "PVC {backup_name}: exists, and may be on a node where the next backup cannot run"
        )]);
        refusal = refusal.suggest_kubectl(&format!("delete pvc {backup_name}"));
    }

    Ok(Some(refusal))
}

fn refuse_if_new_ordinals_have_pvcs(
    snapshot: &Snapshot,
    current: OrdinalRange,
    replicas: u32,
) -> Result<Option<Refusal>, Why> {
    let set = snapshot.target_workload();
    let new_ordinals = current.end()..current.with_replicas(replicas).end();
    let claims = snapshot.objects.claims.required()?.iter();
    let stale_claims = claims.filter(|claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| new_ordinals.contains(&ordinal.number()))
    });
    let evidence: Vec<String> = stale_claims
        .map(|claim| format!("PVC {}: {}", claim.name, claim.phase))
        .collect();
    if evidence.is_empty() {
        return Ok(None);
    }

    let name = &snapshot.target.name;
    let summary = format!(
        "PVCs exist at the ordinals of new replicas of {name}, and mariadb-operator adds no replica there"
    );
    Ok(Some(
        Refusal::new(&rules::OPERATOR_LEFTOVERS, summary)
            .with_evidence(evidence)
            .suggest(Verb::PrunePvcs, name),
    ))
}

/// Refuses a scale-in that would remove the primary, or that mariadb-operator would ignore because
/// of its update strategy.
pub(crate) fn operator_scale_in_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    current: OrdinalRange,
    replicas: u32,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let is_removed = |ordinal: &Ordinal| {
        current
            .ordinals()
            .skip(replicas as usize)
            .any(|removed| removed == *ordinal)
    };

    let primary = match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(primary),
        _ => None,
    };
    let primaries = [
        primary,
        view.spec.primary_index,
        view.status.current_primary_index,
    ];
    if let Some(primary) = primaries.into_iter().flatten().find(is_removed) {
        let pod = snapshot.pod_name(primary);
        let summary = format!(
            "{pod} is the primary of {name}, and would be removed: make another server the primary first"
        );
        let remaining_pod = snapshot.pod_name(current.first);
        return Some(
            Refusal::new(&rules::SERVER_NEEDED, summary)
                .suggest(Verb::Switchover, &format!("{name} --to {remaining_pod}")),
        );
    }

    (view.spec.update_strategy.as_deref() == Some("Never")).then(|| {
        let summary =
            format!("mariadb-operator is configured never to change the StatefulSet {name}, so it would remove no replica");
        Refusal::new(&rules::OPERATOR_BUSY, summary)
            .with_evidence([format!("spec.updateStrategy.type of MariaDB {}: Never", view.name)])
            .suggest(Verb::Status, name)
    })
}

/// The reason why a scale-out by mariadb-operator has failed, if it has. The backup that the
/// operator takes for it can fail even when its condition says Complete.
pub(crate) fn scale_out_failure(snapshot: &Snapshot, view: &MariaDbObject) -> Option<String> {
    if let Some(condition) = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.reason.ends_with("Error"))
    {
        return Some(describe_condition(view, condition));
    }

    let backup = scale_out_backup(snapshot, view).ok().flatten()?;
    let (_, why) = backup.last_failure_time_and_reason()?;
    Some(format!("PhysicalBackup {}: {why}", backup.name))
}

/// Describes what the operator is doing to add the next replica, as its conditions report it.
pub(crate) fn describe_scale_out_progress(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    scale: &OperatorScale,
    current: OrdinalRange,
) -> String {
    let next_pod = snapshot.pod_list(
        current
            .with_replicas(current.replicas + 1)
            .ordinals()
            .skip(current.replicas as usize),
    );
    let scaled_out = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.status == Some(false));
    let Some(scaled_out) = scaled_out else {
        return format!(
            "mariadb-operator has not started to add {next_pod} yet: {}",
            view.describe_status()
        );
    };

    let backup_status = scale_out_backup(snapshot, view)
        .ok()
        .flatten()
        .map(|backup| match &backup.complete_condition {
            Some(complete) => format!("; PhysicalBackup {}: Complete is {complete}", backup.name),
            None => format!("; PhysicalBackup {}: no status yet", backup.name),
        });
    let total_suffix = if scale.desired_replicas > current.replicas + 1 {
        format!(" (of {} in all)", scale.desired_replicas)
    } else {
        String::new()
    };

    format!(
        "mariadb-operator copies the data for {next_pod}{total_suffix}: ScaledOut is {scaled_out}{}",
        backup_status.unwrap_or_default()
    )
}
