//! Edits a workload, a ConfigMap or a `MariaDB` object.

use serde_json::Value;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, patch_if_unchanged, read_object};
use diagnose::manager::mariadb_object;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::kubernetes::object_edit::{EditedObject, ObjectEdit};

pub(crate) async fn read_edited_object(
    api: &Api,
    snapshot: &Snapshot,
    set: &Workload,
    object: &EditedObject,
) -> Result<(ResourceKind, Value), ChangeFailure> {
    let (kind, name) = match object {
        EditedObject::Workload => (set.kind.into(), &set.object_name),
        EditedObject::ConfigMap(name) => (ResourceKind::ConfigMaps, name),
        EditedObject::MariaDb => mariadb_object(snapshot)
            .map(|it| (ResourceKind::MariaDbs(it.api_group), &it.name))
            .ok_or(ChangeFailure::NotFound)?,
    };
    Ok((kind, read_object(api, kind, &set.namespace, name).await?))
}

/// Edits an object of the workload `set`. Returns `false` if the edit had been made already.
pub(crate) async fn edit_object(
    api: &Api,
    snapshot: &Snapshot,
    set: &Workload,
    edit: &ObjectEdit,
) -> Result<bool, ChangeFailure> {
    let (kind, before) = read_edited_object(api, snapshot, set, &edit.object).await?;
    let after = edit
        .applied_to(&before)
        .ok_or_else(|| ChangeFailure::Rejected(ChangeFailure::Conflict.to_string()))?;
    if before != after {
        patch_if_unchanged(api, kind, &before, &after).await?;
    }
    Ok(before != after)
}
