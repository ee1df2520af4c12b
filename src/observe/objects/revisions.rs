//! The earlier pod templates of a workload.

use std::cmp::Reverse;
use std::time::Duration;

use serde_json::Value;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, read_labelled_objects};
use model::kubernetes::Workload;
use model::kubernetes::json::items;

/// The names and pod templates of the revisions of `set`, the newest first.
///
/// # Errors
/// They cannot be listed.
pub async fn read_revisions(
    api: &Api,
    set: &Workload,
) -> Result<Vec<(String, Value)>, ChangeFailure> {
    let kind = if set.is_stateful_set() {
        ResourceKind::ControllerRevisions
    } else {
        ResourceKind::ReplicaSets
    };
    let mut revisions =
        read_labelled_objects(api, kind, &set.namespace, &set.label_selector()).await?;
    revisions.retain(|revision| {
        items(&revision["metadata"]["ownerReferences"])
            .iter()
            .any(|owner| owner["uid"] == *set.uid)
    });
    revisions.sort_by_key(|revision| {
        let annotation =
            revision["metadata"]["annotations"]["deployment.kubernetes.io/revision"].as_str();
        Reverse(
            revision["revision"]
                .as_u64()
                .or_else(|| annotation?.parse().ok()),
        )
    });
    let with_template = |revision: &Value| {
        let mut template = revision.get("data").unwrap_or(revision)["spec"]["template"].clone();
        template.as_object_mut()?.remove("$patch");
        template["metadata"]["labels"]
            .as_object_mut()?
            .remove("pod-template-hash");
        Some((revision["metadata"]["name"].as_str()?.to_owned(), template))
    };
    Ok(revisions.iter().filter_map(with_template).collect())
}

/// The revisions, if members of `set` may be held back. Without them, an earlier template is known
/// only by the image of its pods.
pub(crate) async fn read_revisions_in_use(
    api: &Api,
    set: &Workload,
    limit: Duration,
) -> Vec<(String, Value)> {
    if !set.may_hold_members_back() {
        return Vec::new();
    }
    match tokio::time::timeout(limit, read_revisions(api, set)).await {
        Ok(Ok(revisions)) => revisions,
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}
