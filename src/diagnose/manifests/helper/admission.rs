//! What admission policies and node autoscalers expect of the plugin's Jobs.

use serde_json::{Value, json};

use model::kubernetes::Workload;

/// Adds that to a Job, or to the template of one.
pub(crate) fn adapt_job(job: &mut Value, set: Option<&Workload>) {
    add_metadata(&mut job["metadata"], set);
    let pod = &mut job["spec"]["template"];
    add_metadata(&mut pod["metadata"], set);
    keep_node(&mut pod["metadata"]["annotations"]);
    for container in pod["spec"]["containers"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        for name in ["livenessProbe", "readinessProbe"] {
            // These exist only for policies, and must not end a pod that is busy.
            set_default(
                &mut container[name],
                json!({"exec": {"command": ["sh", "-c", ":", name]}, "periodSeconds": 3600, "timeoutSeconds": 60, "failureThreshold": 1000}),
            );
        }
    }
}

/// Keeps Karpenter and the cluster autoscaler from evicting a pod that nothing would replace.
pub(crate) fn keep_node(annotations: &mut Value) {
    set_default(
        &mut annotations["karpenter.sh/do-not-disrupt"],
        json!("true"),
    );
    set_default(
        &mut annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"],
        json!("false"),
    );
}

pub(crate) fn add_metadata(metadata: &mut Value, set: Option<&Workload>) {
    set_default(
        &mut metadata["labels"]["app.kubernetes.io/name"],
        json!("kubectl-mariadb"),
    );
    for (field, key, value) in set.into_iter().flat_map(chosen_metadata) {
        metadata[field][key] = json!(value);
    }
}

/// Whether `metadata` has all labels and annotations that the user has chosen for helpers.
#[must_use]
pub(crate) fn has_chosen_metadata(metadata: &Value, set: &Workload) -> bool {
    chosen_metadata(set).all(|(field, key, value)| metadata[field][key] == value)
}

fn chosen_metadata(set: &Workload) -> impl Iterator<Item = (&str, &str, &str)> {
    [
        ("labels", &set.helper_labels),
        ("annotations", &set.helper_annotations),
    ]
    .into_iter()
    .flat_map(|(field, list)| {
        list.split(',').map(move |pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            (field, key.trim(), value.trim())
        })
    })
    .filter(|(_, key, _)| !key.is_empty() && !key.starts_with("kubectl-mariadb/"))
    // With a label of the servers, a Service could send clients to this pod.
    .filter(|(_, key, value)| set.selector.get(*key).is_none_or(|it| it != value))
}

fn set_default(field: &mut Value, value: Value) {
    if field.is_null() {
        *field = value;
    }
}
