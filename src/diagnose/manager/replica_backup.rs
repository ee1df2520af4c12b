//! The backup from which mariadb-operator creates a new replica.

use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Claim;
use model::operator::{BackupKind, MariaDbObject, OperatorBackup};

use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::operations as rules;

/// The name of the backup that mariadb-operator takes to create new replicas. The PVC of that
/// backup has the same name.
pub fn scale_out_backup_name(view: &MariaDbObject) -> String {
    format!("{}-pb-scaleout", view.name)
}

/// The `PhysicalBackup` that the operator takes for new replicas, as long as it exists.
///
/// # Errors
/// The backups could not be read.
pub fn scale_out_backup<'a>(
    snapshot: &'a Snapshot,
    view: &MariaDbObject,
) -> Result<Option<&'a OperatorBackup>, Why> {
    let Some(operator) = snapshot.operator() else {
        return Ok(None);
    };

    let name = scale_out_backup_name(view);
    let is_scale_out_backup =
        |backup: &&OperatorBackup| backup.kind == BackupKind::Physical && backup.name == name;
    Ok(operator
        .backups
        .required()?
        .iter()
        .find(is_scale_out_backup))
}

/// Returns the PVC of the backup that the operator takes for new replicas. If that PVC is on a
/// local disk, all later backups of this kind must run on the same node (operator-run 3.4).
///
/// # Errors
/// If the PVCs could not be read.
pub fn scale_out_backup_claim<'a>(
    snapshot: &'a Snapshot,
    view: &MariaDbObject,
) -> Result<Option<&'a Claim>, Why> {
    let name = scale_out_backup_name(view);
    Ok(snapshot
        .objects
        .claims
        .required()?
        .iter()
        .find(|claim| claim.name == name))
}

/// Returns a refusal if mariadb-operator has no backup template from which it could create the data
/// of a new replica.
#[must_use]
pub fn missing_backup_template_refusal(
    snapshot: &Snapshot,
    view: &MariaDbObject,
) -> Option<Refusal> {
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
            .suggest(Verb::Explain, "MDB776")
    })
}
