//! Whether the API server admits a member's next pod. A new policy or quota leaves the running pod
//! alone, and rejects only its successor.

use serde_json::{Value, json};

use crate::decide::operation::rebuild::replica_pod::build_member_pod;
use crate::model::cluster::member_lookup::member_pod;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::kubernetes::WorkloadKind;
use crate::model::names::Ordinal;
use crate::model::storage::quantity::parse_thousandths;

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
        WorkloadKind::StatefulSet => {
            let object = json!({"spec": {"template": template}, "status": {"updateRevision": set.update_revision}});
            (
                build_member_pod(set, &object, member),
                "StatefulSet",
                set.object_name.clone(),
            )
        }
        WorkloadKind::Deployment => {
            let hash = present.name.rsplit('-').nth(1).unwrap_or_default();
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

/// Whether the rejection of that dry run also holds once the present pod is gone. A quota has
/// counted both pods, so it holds only if the namespace is above it already.
#[must_use]
pub fn outlasts_present_pod(rejection: &str) -> bool {
    let Some((_, quota)) = rejection.split_once("exceeded quota") else {
        return true;
    };
    let amounts = |label| {
        let list = quota.split(", ").find_map(|it| it.strip_prefix(label));
        list.unwrap_or_default()
            .split(',')
            .map(|it| parse_thousandths(it.split_once('=')?.1))
    };
    amounts("used: ")
        .zip(amounts("limited: "))
        .any(|(used, limit)| limit.is_some() && used > limit)
}

/// Why a controller has last failed to create a pod that is missing, if that was after `since`.
#[must_use]
pub fn find_creation_failure(snapshot: &Snapshot, since: jiff::Timestamp) -> Option<&str> {
    let missing = snapshot
        .desired_ordinals()
        .find(|it| member_pod(snapshot, *it).is_none())?;
    let set = snapshot.workload_of(missing);
    let is_creator = |object: &str| match object.split_once('/') {
        Some(("ReplicaSet", name)) => set.has_replica_set(name),
        other => other == Some(("StatefulSet", &set.object_name)),
    };
    let events = snapshot.objects.events.known_items();
    events
        .filter(|it| {
            it.reason == "FailedCreate"
                && it.last_seen_at >= Some(since)
                && is_creator(&it.involved_object)
        })
        .max_by_key(|it| it.last_seen_at)
        // Each attempt of a ReplicaSet has another pod name before the reason.
        .and_then(|it| it.message.splitn(2, "is forbidden: ").last())
}

#[cfg(test)]
mod tests {
    use super::outlasts_present_pod;

    #[test]
    fn a_quota_rejects_a_replacement_only_if_it_is_exceeded_already() {
        for (used, limited, is_rejected) in [
            ("pods=1", "pods=1", false),
            ("pods=1", "pods=0", true),
            ("cpu=900m,memory=1Gi", "cpu=1,memory=1500Mi", false),
            ("cpu=1100m,memory=1Gi", "cpu=1,memory=1500Mi", true),
            ("cpu=900m,memory=2Gi", "cpu=1,memory=1500Mi", true),
        ] {
            let text =
                format!("exceeded quota: q, requested: {used}, used: {used}, limited: {limited}");
            assert_eq!(outlasts_present_pod(&text), is_rejected, "{text}");
        }
        assert!(outlasts_present_pod(
            "failed quota: q: must specify limits.cpu"
        ));
    }
}
