//! The `Restore` objects of mariadb-operator for one cluster.

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, read_all_objects};
use diagnose::backup::operator_restore::{RestoreRun, parse_restore_runs};
use model::cluster::snapshot::Snapshot;

/// Lists the operator's restores of a cluster, the newest first. Empty if no operator manages the
/// cluster.
pub async fn list_restores(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<Vec<RestoreRun>, ChangeFailure> {
    let Some(operator) = snapshot.operator() else {
        return Ok(Vec::new());
    };
    let target = &snapshot.target;
    let restores = match read_all_objects(
        api,
        ResourceKind::Restores(operator.api_group),
        &target.namespace,
    )
    .await
    {
        Ok(restores) if !restores.is_empty() => restores,
        Ok(_) | Err(ChangeFailure::NotFound) => return Ok(Vec::new()),
        Err(failure) => return Err(failure),
    };

    let jobs = read_all_objects(api, ResourceKind::Jobs, &target.namespace).await?;
    Ok(parse_restore_runs(&target.name, &restores, &jobs))
}
