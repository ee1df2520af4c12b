//! Pauses and resumes the `User` objects of mariadb-operator around a rotation.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::api::Api;
use crate::api::writes::ChangeFailure;
use crate::api::writes::ResourceKind;
use crate::api::writes::patch_if_unchanged;
use crate::api::writes::read_all_objects;
use crate::decide::user_objects::{account_name, pause_patch, resume_patch};
use crate::model::cluster::snapshot::Snapshot;

pub(super) async fn pause(
    api: &Api,
    snapshot: &Snapshot,
    users: &BTreeSet<String>,
) -> Result<(), ChangeFailure> {
    patch_users(api, snapshot, users, pause_patch).await
}

pub(super) async fn resume(
    api: &Api,
    snapshot: &Snapshot,
    users: &BTreeSet<String>,
) -> Result<(), ChangeFailure> {
    match patch_users(api, snapshot, users, resume_patch).await {
        // Such a role could not have paused any.
        Err(ChangeFailure::Forbidden(permission)) if permission.starts_with("list") => Ok(()),
        result => result,
    }
}

async fn patch_users(
    api: &Api,
    snapshot: &Snapshot,
    users: &BTreeSet<String>,
    patch_for: impl Fn(&Value) -> Option<Value>,
) -> Result<(), ChangeFailure> {
    let Some(operator) = snapshot
        .operator()
        .filter(|_| users.iter().any(|it| it != "root"))
    else {
        return Ok(());
    };
    let kind = ResourceKind::Users(operator.api_group);
    for user in read_all_objects(api, kind, &snapshot.target.namespace).await? {
        if user["spec"]["mariaDbRef"]["name"] == operator.name
            && users.contains(account_name(&user))
            && let Some(patch) = patch_for(&user)
        {
            let mut changed = user.clone();
            json_patch::merge(&mut changed, &patch);
            patch_if_unchanged(api, kind, &user, &changed, false).await?;
        }
    }
    Ok(())
}
