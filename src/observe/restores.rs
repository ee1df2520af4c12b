//! The `Restore` objects of mariadb-operator for one cluster.

use crate::api::Api;
use crate::api::writes::{Denied, Resource, read_all};
use crate::decide::backup::operator_restore::{RestoreRun, restore_runs};
use crate::model::snapshot::Snapshot;

/// The newest first; none without the operator.
///
/// # Errors
/// They or their Jobs cannot be listed.
pub async fn list_restores(api: &Api, snapshot: &Snapshot) -> Result<Vec<RestoreRun>, Denied> {
    let Some(operator) = snapshot.objects.manager.operator() else {
        return Ok(Vec::new());
    };
    let target = &snapshot.target;
    let restores = match read_all(api, Resource::Restores(operator.group), &target.namespace).await
    {
        Ok(restores) if !restores.is_empty() => restores,
        Ok(_) | Err(Denied::Gone) => return Ok(Vec::new()),
        Err(denied) => return Err(denied),
    };

    let jobs = read_all(api, Resource::Jobs, &target.namespace).await?;
    Ok(restore_runs(&target.name, &restores, &jobs))
}
