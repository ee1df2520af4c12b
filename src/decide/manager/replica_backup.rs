//! The backup from which mariadb-operator creates a new replica.

use crate::decide::refusal::Refusal;
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::kubernetes::Claim;
use crate::model::operator::{BackupKind, OperatorBackup, OperatorView};
use crate::model::snapshot::Snapshot;

/// The name of the backup that the operator takes for new replicas, and of the PVC that it leaves.
pub fn scale_out_backup_name(view: &OperatorView) -> String {
    format!("{}-pb-scaleout", view.name)
}

/// The `PhysicalBackup` that the operator takes for new replicas, as long as it exists.
///
/// # Errors
/// The backups could not be read.
pub fn scale_out_backup<'a>(
    snapshot: &'a Snapshot,
    view: &OperatorView,
) -> Result<Option<&'a OperatorBackup>, Why> {
    let Some(operator) = snapshot.objects.manager.operator() else {
        return Ok(None);
    };

    let name = scale_out_backup_name(view);
    let is_scale_out_backup =
        |backup: &&OperatorBackup| backup.kind == BackupKind::Physical && backup.name == name;
    Ok(operator
        .backups
        .known()
        .map_err(Clone::clone)?
        .iter()
        .find(is_scale_out_backup))
}

/// The PVC of the backup that the operator takes for new replicas. On a local disk, it ties the
/// next backup to the same node forever (operator-run 3.4).
///
/// # Errors
/// The PVCs could not be read.
pub fn scale_out_backup_claim<'a>(
    snapshot: &'a Snapshot,
    view: &OperatorView,
) -> Result<Option<&'a Claim>, Why> {
    let name = scale_out_backup_name(view);
    Ok(snapshot
        .objects
        .claims
        .known()
        .map_err(Clone::clone)?
        .iter()
        .find(|claim| claim.name == name))
}

/// The refusal if the operator has no backup from which it could create the data of a replica.
#[must_use]
pub fn missing_template_refusal(snapshot: &Snapshot, view: &OperatorView) -> Option<Refusal> {
    view.spec.replica_bootstrap_backup.is_none().then(|| {
        let summary = format!(
            "mariadb-operator has no backup template for a new replica of {}",
            snapshot.target.name
        );
        let because = format!(
            "spec.replication.replica.bootstrapFrom of MariaDB {}: not set",
            view.name
        );
        Refusal::new(&rules::NO_TEMPLATE, summary)
            .with_evidence([because])
            .suggest_plugin("explain MDB776")
    })
}
