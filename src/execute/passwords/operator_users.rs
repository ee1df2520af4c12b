//! Pauses and resumes the `User` objects of mariadb-operator around a rotation.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use api::Api;
use api::writes::ChangeFailure;
use api::writes::ResourceKind;
use api::writes::patch_if_unchanged;
use api::writes::read_all_objects;
use diagnose::passwords::user_objects::{account_name, pause_patch, resume_patch};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

/// By user, why the API server would not let one of `objects` be paused.
pub async fn find_pause_obstacles(
    api: &Api,
    snapshot: &Snapshot,
    objects: impl Iterator<Item = &Value>,
) -> BTreeMap<String, Why> {
    let mut obstacles = BTreeMap::new();
    for user in objects {
        if let Some((operator, patch)) = snapshot.operator().zip(pause_patch(user)) {
            let kind = ResourceKind::Users(operator.api_group);
            match patch_user(&api.dry_run(), kind, user, &patch).await {
                Ok(()) | Err(ChangeFailure::Conflict | ChangeFailure::NotFound) => {}
                Err(failure) => {
                    obstacles.insert(account_name(user).to_owned(), failure.into());
                }
            }
        }
    }
    obstacles
}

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
            patch_user(api, kind, &user, &patch).await?;
        }
    }
    Ok(())
}

async fn patch_user(
    api: &Api,
    kind: ResourceKind,
    user: &Value,
    patch: &Value,
) -> Result<(), ChangeFailure> {
    let mut changed = user.clone();
    json_patch::merge(&mut changed, patch);
    patch_if_unchanged(api, kind, user, &changed).await
}
