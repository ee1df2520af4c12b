//! Each helper pod evaluates `subPathExpr` anew, so one could archive a folder, and the next one
//! replace another.

use std::time::Duration;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use api::Api;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::variables::sub_path_variables;
use model::fact::Why;
use model::kubernetes::{VolumeSource, Workload};
use observe::passwords::read_server_environment;
use sql::quote::to_hex;

use super::PhysicalRestoreStep;

const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// A digest of the values that select the server's folders on its PVCs. `None` if no variable does.
pub async fn read_sub_path_digest(
    api: &Api,
    set: &Workload,
    workload_json: &Value,
) -> Result<Option<String>, Why> {
    let on_claims = set
        .pod_layout
        .mounts
        .iter()
        .filter(|it| it.source == VolumeSource::Claim);
    let names = Vec::from_iter(on_claims.flat_map(sub_path_variables));
    if names.is_empty() {
        return Ok(None);
    }

    let pod_spec = with_pod_fields_as_text(&workload_json["spec"]["template"]);
    let values = read_server_environment(api, set, &pod_spec, READ_TIMEOUT, |environment| {
        Vec::from_iter(names.iter().map(|it| environment.variable(it)))
    })
    .await;

    let mut digest = Sha256::new();
    for (name, value) in names.iter().zip(values) {
        let value = value.ok_or_else(|| {
            Why::Failed(format!(
                "no object that you can read sets {name}, which subPathExpr uses"
            ))
        })?;
        digest.update([value.text.required()?.reveal(), "\0"].concat());
    }
    Ok(Some(to_hex(&digest.finalize())))
}

/// The pod spec of `template`. A variable that only a pod can fill gets the label or annotation
/// that the template has for it, or else the name of its field.
fn with_pod_fields_as_text(template: &Value) -> Value {
    let mut pod_spec = template["spec"].clone();
    let containers = pod_spec["containers"].as_array_mut().into_iter().flatten();
    for variable in containers
        .filter_map(|it| it["env"].as_array_mut())
        .flatten()
    {
        let Some(path) = variable
            .pointer("/valueFrom/fieldRef/fieldPath")
            .and_then(Value::as_str)
        else {
            continue;
        };
        let entry = path
            .trim_start_matches("metadata.")
            .trim_end_matches("']")
            .split_once("['");
        let declared = entry.and_then(|(map, key)| template["metadata"][map][key].as_str());
        *variable = json!({"name": variable["name"], "value": declared.unwrap_or(path)});
    }
    pod_spec
}

impl PhysicalRestoreStep<'_> {
    pub(super) async fn ensure_same_sub_path(&self) -> Result<(), ChangeFailure> {
        let recorded = &self.volumes.sub_path_digest;
        if recorded.is_none() {
            return Ok(());
        }
        let (executor, set) = (self.executor, self.snapshot.target_workload());
        let problem = match read_sub_path_digest(executor.api, set, executor.workload_json).await {
            Ok(present) if present == *recorded => return Ok(()),
            Ok(_) => "a variable in subPathExpr has changed, and may lead to other data: \
                      set it back before you resume"
                .to_owned(),
            Err(why) => format!("the folder of the data is unknown: {why}"),
        };
        Err(ChangeFailure::Rejected(problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_field_has_the_value_from_the_template_or_its_own_name() {
        for (path, expected) in [
            ("metadata.name", "metadata.name"),
            ("metadata.labels['a.io/dir']", "blue"),
            ("metadata.labels['index']", "metadata.labels['index']"),
        ] {
            let variable = json!({"name": "DIR", "valueFrom": {"fieldRef": {"fieldPath": path}}});
            let pod_spec = with_pod_fields_as_text(&json!({
                "metadata": {"labels": {"a.io/dir": "blue"}},
                "spec": {"containers": [{"env": [variable]}]},
            }));
            assert_eq!(
                pod_spec["containers"][0]["env"],
                json!([{"name": "DIR", "value": expected}])
            );
        }
    }
}
