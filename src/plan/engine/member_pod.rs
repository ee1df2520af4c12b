//! Creates the pod of a member where Kubernetes does not: with `OrderedReady`, above a pod
//! that is not Ready, such as a failed primary (safety B1).

use serde_json::{Value, json};

use diagnose::manifests::helper::bootstrap_pod::member_pod_volumes;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::POD_STARTUP_TIMEOUT;
use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};

/// The step that creates the next pod of this member. `None` if Kubernetes does that, or would use
/// a template for it that is not known.
#[must_use]
pub(crate) fn create_pod_step(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Step> {
    let why = why_pod_would_not_be_recreated(snapshot, ordinal)?;
    let set = snapshot.workload_of(ordinal);
    let is_template_known =
        snapshot.image_of_next_pod(ordinal) == Some(snapshot.revision_of(ordinal).image);

    let description = (
        format!(
            "create the pod {} from the template",
            snapshot.pod_name(ordinal)
        ),
        format!(": {why}"),
    );
    (set.includes_ordinal(ordinal) && is_template_known).then(|| {
        Step::new(
            StepId::CreatePod(ordinal),
            description,
            Action::CreateMemberPod { ordinal },
        )
        .into_unconfirmed()
    })
}

/// What has to happen first if the pod is gone or going, and Kubernetes creates no other.
#[must_use]
pub(crate) fn decide_about_missing_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Decision> {
    let step = create_pod_step(snapshot, ordinal)?;
    match member_pod(snapshot, ordinal) {
        None => Some(Decision::Done.with_steps_appended([step])),
        Some(pod) => (pod.deletion_timestamp.is_some() && !pod.has_replacement_blocking_finalizer)
            .then(|| wait_decision(format!("{} is stopping", pod.name), POD_STARTUP_TIMEOUT)),
    }
}

/// The pod as the StatefulSet controller builds it, but without an owner: the controller adopts it.
#[must_use]
pub fn build_member_pod(
    set: &Workload,
    template: &Value,
    revision: &str,
    ordinal: Ordinal,
) -> Value {
    let name = ordinal.name();
    let mut labels = template["metadata"]["labels"].clone();
    labels["statefulset.kubernetes.io/pod-name"] = json!(name);
    labels["apps.kubernetes.io/pod-index"] = json!(ordinal.number().to_string());
    labels["controller-revision-hash"] = json!(revision);

    let mut spec = template["spec"].clone();
    spec["hostname"] = json!(name);
    spec["subdomain"] = json!(set.service_name);
    spec["volumes"] = json!(member_pod_volumes(set, &spec, &name));
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "labels": labels, "annotations": template["metadata"]["annotations"]},
        "spec": spec,
    })
}
