//! Whether the API server admits a member's next pod. A new policy or quota leaves the running pod
//! alone, and rejects only its successor.

use serde_json::{Value, json};

use model::cluster::member_lookup::{creator_of_pods, member_pod};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::WorkloadKind;
use model::kubernetes::json::items;
use model::names::Ordinal;
use model::volumes::quantity::Quantity;

use crate::engine::member_pod::build_member_pod;

/// The pod with which its controller would replace that of `member`, for a dry run.
#[must_use]
pub fn build_next_pod(
    snapshot: &Snapshot,
    member: Ordinal,
    template: &Value,
    new_image: Option<&str>,
) -> Option<Value> {
    let (set, present) = (snapshot.workload_of(member), member_pod(snapshot, member)?);
    let (mut pod, kind, owner) = match set.kind {
        WorkloadKind::StatefulSet => (
            build_member_pod(set, template, &set.update_revision, member),
            "StatefulSet",
            set.object_name.clone(),
        ),
        WorkloadKind::Deployment => {
            // The next hash is not known, and any serves a policy.
            let hash = present.name.rsplit('-').nth(1).unwrap_or("next");
            let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": template["spec"], "metadata": {
                "name": present.name,
                "labels": template["metadata"]["labels"],
                "annotations": template["metadata"]["annotations"],
            }});
            pod["metadata"]["labels"]["pod-template-hash"] = json!(hash);
            (pod, "ReplicaSet", format!("{}-{hash}", set.object_name))
        }
        WorkloadKind::Pod => return None,
    };
    // Some policies reject pods without an owner. Only the garbage collector would check its uid.
    pod["metadata"]["ownerReferences"] = json!([
        {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": set.uid, "controller": true}
    ]);
    let image = &set.pod_layout.image;
    for list in ["initContainers", "containers"] {
        let containers = pod["spec"]
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for container in containers.filter(|it| it["image"] == *image) {
            container["image"] = json!(new_image.unwrap_or(image));
        }
    }
    Some(pod)
}

/// Combines checks. One that has failed does not hide what another has found.
pub fn first_obstacle(
    checks: impl IntoIterator<Item = Result<Option<String>, Why>>,
) -> Result<Option<String>, Why> {
    checks
        .into_iter()
        .filter_map(Result::transpose)
        .min_by_key(Result::is_err)
        .transpose()
}

/// The memory limit that a LimitRange would give the server in `pod`, if it is below the present one.
#[must_use]
pub fn find_new_memory_limit(
    snapshot: &Snapshot,
    member: Ordinal,
    pod: &Value,
    limit_ranges: &[Value],
) -> Option<Quantity> {
    let server = &snapshot.layout_of(member).server_container;
    items(&pod["spec"]["containers"])
        .iter()
        .find(|it| it["name"] == *server && it["resources"]["limits"]["memory"].is_null())?;
    limit_ranges
        .iter()
        .flat_map(|it| items(&it["spec"]["limits"]))
        .filter_map(|it| it["default"]["memory"].as_str()?.parse::<Quantity>().ok())
        .min_by_key(|it| it.bytes)
        .filter(|next| {
            snapshot
                .memory_limit_of(member)
                .is_none_or(|it| next.bytes < it.into())
        })
}

/// Why a controller has last failed to create a pod that is missing, if that was after `since`.
#[must_use]
pub(crate) fn find_creation_failure(snapshot: &Snapshot, since: jiff::Timestamp) -> Option<&str> {
    let missing = snapshot
        .desired_ordinals()
        .find(|it| member_pod(snapshot, *it).is_none())?;
    let creator = creator_of_pods(snapshot, snapshot.workload_of(missing));
    let events = snapshot.objects.events.known_items();
    events
        .filter(|it| {
            it.reason == "FailedCreate"
                && it.last_seen_at >= Some(since)
                && it.involved_object == creator
        })
        .max_by_key(|it| it.last_seen_at)
        // Each attempt of a ReplicaSet has another pod name before the reason.
        .and_then(|it| it.message.splitn(2, "is forbidden: ").last())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_check_hides_no_obstacle() {
        let (unknown, found) = (Err(Why::NotRequested), Ok(Some("a policy".to_owned())));
        assert_eq!(
            first_obstacle([Ok(None), unknown.clone(), found.clone()]),
            found
        );
        assert_eq!(first_obstacle([Ok(None), unknown.clone()]), unknown);
    }
}
