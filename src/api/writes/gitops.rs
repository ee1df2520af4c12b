//! Reads and patches the objects of Argo CD and Flux, and reads those that they apply.

use kube::core::params::ListParams;
use serde_json::Value;

use model::kubernetes::gitops::definition::{GitOpsDefinition, PAUSE_FIELD_MANAGER};
use model::kubernetes::gitops::record::{AppliedKind, AppliedObject, GitOpsRecord};
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};

use super::{
    Api, ApiRequest, ChangeFailure, MERGE_PATCH, ResourceKind, list_objects, read_object,
    send_patch_as,
};

impl From<AppliedKind> for ResourceKind {
    fn from(kind: AppliedKind) -> Self {
        match kind {
            AppliedKind::StatefulSet => Self::StatefulSets,
            AppliedKind::Deployment => Self::Deployments,
            AppliedKind::MariaDb(group) => Self::MariaDbs(group),
            AppliedKind::User(group) => Self::Users(group),
            AppliedKind::Service => Self::Services,
            AppliedKind::PersistentVolumeClaim => Self::Claims,
            AppliedKind::ConfigMap => Self::ConfigMaps,
        }
    }
}

pub async fn read_applied(
    api: &Api,
    namespace: &str,
    object: &AppliedObject,
) -> Result<Value, ChangeFailure> {
    let kind = ResourceKind::from(object.kind);
    if !matches!(kind, ResourceKind::Services | ResourceKind::Claims) {
        return read_object(api, kind, namespace, &object.name).await;
    }
    // The documented roles may only list these.
    let found = list_by_name(
        api,
        &kind.api_request("list", namespace, None),
        &object.name,
    )
    .await?;
    found.into_iter().next().ok_or(ChangeFailure::NotFound)
}

async fn list_by_name(
    api: &Api,
    request: &ApiRequest<'_>,
    name: &str,
) -> Result<Vec<Value>, ChangeFailure> {
    let params = ListParams::default().fields(&format!("metadata.name={name}"));
    let mut found: Vec<Value> = list_objects(api, request, params).await?;
    found.retain(|it| it["metadata"]["name"] == name);
    Ok(found)
}

pub async fn read_definition(
    api: &Api,
    owner: &GitOpsOwner,
) -> Result<GitOpsDefinition, ChangeFailure> {
    let kind = ResourceKind::GitOps(owner.kind);
    let object = read_object(api, kind, owner.namespace_or_usual(), &owner.name).await?;
    Ok(to_definition(owner, object))
}

fn to_definition(owner: &GitOpsOwner, object: Value) -> GitOpsDefinition {
    let namespace = object["metadata"]["namespace"].as_str().map(str::to_owned);
    GitOpsDefinition {
        owner: GitOpsOwner {
            namespace,
            ..owner.clone()
        },
        object,
    }
}

/// Finds the owner of the object `applied_name`. Argo CD may run in any namespace, and more than
/// once, so a matching name alone is not enough.
pub async fn find_definition(
    api: &Api,
    owner: &GitOpsOwner,
    applied_name: &str,
) -> Result<GitOpsDefinition, ChangeFailure> {
    let may_apply = |it: &GitOpsDefinition| {
        let inventory = it.inventory();
        inventory.is_empty() || inventory.iter().any(|(_, name)| *name == applied_name)
    };
    let usual = read_definition(api, owner).await;
    if owner.namespace.is_some() || usual.as_ref().is_ok_and(may_apply) {
        return usual;
    }

    let everywhere = ApiRequest {
        namespace: None,
        ..ResourceKind::GitOps(owner.kind).api_request("list", "", None)
    };
    let listed = match list_by_name(api, &everywhere, &owner.name).await {
        Ok(listed) => listed,
        Err(failure) => {
            return Err(usual
                .err()
                .filter(|it| *it != ChangeFailure::NotFound)
                .unwrap_or(failure));
        }
    };
    let mut candidates = listed
        .into_iter()
        .map(|it| to_definition(owner, it))
        .filter(may_apply);
    match (candidates.next(), candidates.next()) {
        (Some(first), Some(second)) => Err(ChangeFailure::Rejected(format!(
            "both {} and {} apply {applied_name}",
            first.owner, second.owner
        ))),
        (only, _) => only.ok_or(ChangeFailure::NotFound),
    }
}

pub async fn patch_definition(
    api: &Api,
    owner: &GitOpsOwner,
    patch: &Value,
) -> Result<(), ChangeFailure> {
    let request = ResourceKind::GitOps(owner.kind).api_request(
        "patch",
        owner.namespace_or_usual(),
        Some(&owner.name),
    );
    send_patch_as(api, PAUSE_FIELD_MANAGER, request, MERGE_PATCH, patch).await?;
    Ok(())
}

/// What the owner would apply now, in the form of [`GitOpsDefinition::revision`].
pub async fn read_next_revision(api: &Api, definition: &GitOpsDefinition) -> Option<String> {
    if definition.owner.kind != GitOpsKind::Kustomization {
        return definition.revision();
    }
    let source = &definition.object["spec"]["sourceRef"];
    let request = ApiRequest {
        verb: "get",
        api_group_path: "/apis/source.toolkit.fluxcd.io/v1",
        resource: match source["kind"].as_str()? {
            "GitRepository" => "gitrepositories",
            "OCIRepository" => "ocirepositories",
            "Bucket" => "buckets",
            _ => return None,
        },
        namespace: source["namespace"]
            .as_str()
            .or(definition.owner.namespace.as_deref()),
        name: source["name"].as_str(),
    };
    let source: Value = api.get_object(&request).await.ok()?;
    source["status"]["artifact"]["revision"]
        .as_str()
        .map(str::to_owned)
}

/// Whether another client has resumed or deleted everything that `record` has paused.
pub async fn has_pause_ended(api: &Api, record: &GitOpsRecord) -> bool {
    for pause in &record.pauses {
        match read_definition(api, &pause.owner).await {
            Ok(definition) if definition.has_left_pause() => {}
            Err(ChangeFailure::NotFound) => {}
            _ => return false,
        }
    }
    record.rollout_holds.is_empty()
}
