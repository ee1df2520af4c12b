//! Keeps mariadb-operator from ending the second password of an account. It sets the password of a
//! `User` object at each of its starts and about every ten hours, unless the object names none.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::api::Api;
use crate::api::writes::ChangeFailure;
use crate::api::writes::ResourceKind;
use crate::api::writes::patch_if_unchanged;
use crate::api::writes::read_all_objects;
use crate::model::cluster::snapshot::Snapshot;

const FIELD: &str = "passwordSecretKeyRef";
/// Holds [`FIELD`] meanwhile.
const PAUSED_ANNOTATION: &str = "kubectl-mariadb/paused-password";

pub(super) async fn pause(
    api: &Api,
    snapshot: &Snapshot,
    users: &BTreeSet<String>,
) -> Result<(), ChangeFailure> {
    patch_users(api, snapshot, users, |user| {
        // Without a password, the operator creates a missing account locked, except with `require`.
        let reference = user["spec"]
            .get(FIELD)
            .filter(|_| user["spec"]["require"].is_null())?;
        Some(merge_patch(&Value::Null, Some(&reference.to_string())))
    })
    .await
}

pub(super) async fn resume(
    api: &Api,
    snapshot: &Snapshot,
    users: &BTreeSet<String>,
) -> Result<(), ChangeFailure> {
    let resumed = patch_users(api, snapshot, users, |user| {
        let saved =
            serde_json::from_str(user["metadata"]["annotations"][PAUSED_ANNOTATION].as_str()?)
                .ok()?;
        Some(merge_patch(user["spec"].get(FIELD).unwrap_or(&saved), None))
    });
    match resumed.await {
        // Such a role could not have paused any.
        Err(ChangeFailure::Forbidden(permission)) if permission.starts_with("list") => Ok(()),
        result => result,
    }
}

fn merge_patch(reference: &Value, saved: Option<&str>) -> Value {
    json!({"metadata": {"annotations": {PAUSED_ANNOTATION: saved}}, "spec": {FIELD: reference}})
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
        let name = user["spec"]["name"]
            .as_str()
            .or(user["metadata"]["name"].as_str());
        if user["spec"]["mariaDbRef"]["name"] == operator.name
            && name.is_some_and(|it| users.contains(it))
            && let Some(patch) = patch_for(&user)
        {
            let mut changed = user.clone();
            json_patch::merge(&mut changed, &patch);
            patch_if_unchanged(api, kind, &user, &changed, false).await?;
        }
    }
    Ok(())
}
