//! Each helper pod evaluates `subPathExpr` anew, so one could archive a folder, and the next one
//! replace another.

use std::time::Duration;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::PhysicalRestoreStep;
use crate::api::Api;
use crate::api::writes::{ChangeFailure, read_object};
use crate::decide::helper::variables::{array_items, changeable_variables};
use crate::model::credentials::ValueOrigin;
use crate::model::credentials::environment::{ContainerEnvironment, ReferencedData};
use crate::model::fact::Why;
use crate::model::kubernetes::{VolumeSource, Workload};
use crate::model::quote::to_hex;
use crate::observe::credentials::resolve_with_data;

const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// A digest of the values that select the server's folders on its PVCs. `None` if no variable does.
pub async fn read_sub_path_digest(api: &Api, set: &Workload) -> Result<Option<String>, Why> {
    let layout = &set.pod_layout;
    let on_claims = layout
        .mounts
        .iter()
        .filter(|it| it.source == VolumeSource::Claim);
    let names = Vec::from_iter(on_claims.flat_map(|it| changeable_variables(layout, it)));
    if names.is_empty() {
        return Ok(None);
    }

    let workload = read_object(api, set.kind.into(), &set.namespace, &set.object_name).await?;
    let pod_spec = &workload["spec"]["template"]["spec"];
    let container = array_items(&pod_spec["containers"])
        .find(|it| it["name"] == *layout.server_container)
        .unwrap_or(&Value::Null);
    let resolve = |data: &mut ReferencedData| {
        let mut environment = ContainerEnvironment {
            pod_spec,
            container,
            data,
            running: None,
        };
        Vec::from_iter(names.iter().map(|it| environment.variable(it)))
    };
    let values = resolve_with_data(
        api,
        &set.namespace,
        &mut ReferencedData::default(),
        READ_TIMEOUT,
        resolve,
    )
    .await;

    let mut digest = Sha256::new();
    for (name, value) in names.iter().zip(values) {
        let value = value.ok_or_else(|| {
            Why::Failed(format!(
                "no object that you can read sets {name}, which subPathExpr uses"
            ))
        })?;
        let text = match value.origin {
            // It depends on a field of the pod, so only its definition can be compared.
            ValueOrigin::Container => &container["env"].to_string(),
            _ => value.text.required()?.reveal(),
        };
        digest.update([text, "\0"].concat());
    }
    Ok(Some(to_hex(&digest.finalize())))
}

impl PhysicalRestoreStep<'_> {
    pub(super) async fn ensure_same_sub_path(&self) -> Result<(), ChangeFailure> {
        let recorded = &self.volumes.sub_path_digest;
        if recorded.is_none() {
            return Ok(());
        }
        let problem = match read_sub_path_digest(self.executor.api, self.snapshot.target_workload()).await {
Ok(present) if present == *recorded => return Ok(()),
Ok(_) => "a variable in subPathExpr has changed, and may lead to other data: set it back before you resume".to_owned(),
Err(why) => format!("the folder of the data is unknown: {why}"),
};
        Err(ChangeFailure::Rejected(problem))
    }
}
