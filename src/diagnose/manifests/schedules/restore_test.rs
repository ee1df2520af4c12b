//! The CronJob that loads the newest backup of a schedule into a temporary server.

use std::sync::LazyLock;

use serde_json::{Value, json};

use model::containers::image_profile::with_image_lists;
use model::containers::shell::{CLIENT_SHELL_FUNCTIONS, COMMON_SHELL_FUNCTIONS};

use super::objects::{backup_pvc_spec, extend_pod, literal_env_variable};
use super::request::{NewPvcSpec, RestoreTestRequest};
use crate::manifests::helper::variables::array_items;
use crate::manifests::helper::{
    AUTHENTICATION_PLUGINS, HelperBuilder, LAUNCH_SHELL_FUNCTIONS, MISSING_OBJECT_ERRORS,
    PodTemplateError, SERVER_SCRIPT, SHARED_SHELL_FUNCTIONS, TEMPORARY_SERVER_PATH,
    TemporaryServerVolume,
};

/// The functions with which `backup verify --level start` runs its server, and then `load.sh`.
pub(super) static LOAD_SCRIPT: LazyLock<String> = LazyLock::new(|| {
    let variables = format!(
        "volume={TEMPORARY_SERVER_PATH} plugins='{}' missing_object_errors='{}'\n",
        AUTHENTICATION_PLUGINS.join(" "),
        MISSING_OBJECT_ERRORS.replace(", ", "|")
    );
    [
        &with_image_lists(&variables),
        COMMON_SHELL_FUNCTIONS,
        CLIENT_SHELL_FUNCTIONS,
        SHARED_SHELL_FUNCTIONS,
        LAUNCH_SHELL_FUNCTIONS,
        SERVER_SCRIPT,
        include_str!("load.sh"),
    ]
    .concat()
});

impl RestoreTestRequest {
    /// The settings of an existing CronJob.
    #[must_use]
    pub fn of(cron_job: &Value) -> Option<Self> {
        let pod = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        let pvc = array_items(&pod["volumes"]).find_map(|volume| {
            let spec = volume.pointer("/ephemeral/volumeClaimTemplate/spec")?;
            Some(NewPvcSpec {
                size: spec["resources"]["requests"]["storage"]
                    .as_str()?
                    .parse()
                    .ok()?,
                storage_class: spec["storageClassName"].as_str().map(str::to_owned),
            })
        });
        Some(Self {
            cron: cron_job["spec"]["schedule"].as_str()?.parse().ok()?,
            pvc,
        })
    }

    /// Adds the temporary server to the spec of a Job's pod.
    pub(super) fn add_to(
        &self,
        pod: &mut Value,
        template: HelperBuilder<'_>,
    ) -> Result<(), PodTemplateError> {
        let volume = if let Some(pvc) = &self.pvc {
            TemporaryServerVolume::Ephemeral(json!(backup_pvc_spec(pvc)))
        } else {
            let variable = literal_env_variable("USES_NODE_DISK", "yes");
            extend_pod(pod, vec![variable], Vec::new(), Vec::new());
            TemporaryServerVolume::NodeDisk
        };
        let own_volume_count = array_items(&pod["volumes"]).count();
        template.add_temporary_server(pod, &volume)?;

        // The CronJob outlives objects whose names change with their contents.
        let volumes = pod["volumes"].as_array_mut().into_iter().flatten();
        for volume in volumes.skip(own_volume_count) {
            for kind in ["configMap", "secret"] {
                if let Some(source) = volume.get_mut(kind) {
                    source["optional"] = json!(true);
                }
            }
        }
        Ok(())
    }
}
