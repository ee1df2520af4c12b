//! Helper pods, for example to read a volume or to recover a position. No selector mistakes them
//! for members, and they always terminate (safety C1, C2, C4).

pub(crate) mod admission;
mod backups;
pub mod bootstrap_pod;
mod containers;
mod host_name;
mod log;
mod maintenance;
mod manifest;
pub mod memory;
pub mod password_container;
mod plan;
mod refusal;
pub mod rehearsal;
mod seeder;
mod selinux;
pub mod server_option;
mod standalone;
mod template_error;
#[cfg(test)]
mod tests;
mod trial;
pub mod variables;

use std::time::Duration;

use anyhow::bail;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use model::galera::grastate::Grastate;
use model::names::Ordinal;

use crate::servers::progress::STALL_TIMEOUT;
use crate::servers::progress::pod_setup::SETUP_TIMEOUT;

pub(crate) use backups::{
    AUTHENTICATION_PLUGINS, MISSING_OBJECT_ERRORS, place_with_other_pvc_users, remove_disk_limit,
};
pub use backups::{
    BACKUPS_MOUNT_PATH, SUCCESSOR_CONTAINER_NAME, TEMPORARY_SERVER_PATH, TemporaryServerVolume,
    clone_claim_spec, requested_claim_size,
};
pub use log::{
    HelperLogError, confirm_copy_task_finished, confirm_file_changed, confirm_grastate_written,
    confirm_gvwstate_written, missing_galera_library, parse_server_version,
};
pub use maintenance::MaintenancePurpose;
pub(crate) use manifest::metadata_without_sidecars;
pub use manifest::{
    HELPER_CONTAINER_NAME, HELPER_LABEL, HelperBuilder, STATEFUL_SET_LABEL, helper_name,
    helper_selector,
};
pub use plan::{
    HelperPlan, exclusive_mount_conflict, ordinals_needing_helper, plan_file_reading_helpers,
    plan_helpers, plan_position_recovery_helpers, plan_reading_helpers_for_ordinals,
};
pub use seeder::{DonorRole, ReseedTask};
pub use standalone::standalone_storage_helpers;
pub use template_error::PodTemplateError;
pub use trial::BootstrapTestResult;

/// Shell functions for helper scripts. They distinguish databases from other folders, and find the
/// option file of a Helm chart.
pub const SHARED_SHELL_FUNCTIONS: &str = include_str!("helper/folders.sh");
/// The shell functions that add and remove the option file with which a server starts read-only.
pub const START_MARK_SHELL_FUNCTIONS: &str = include_str!("helper/start_mark.sh");
/// The same, and those that work on the files in a data directory.
pub const DATADIR_FILE_SHELL_FUNCTIONS: &str = concat!(
    include_str!("helper/folders.sh"),
    include_str!("helper/files.sh")
);
/// Shell functions that start a temporary server.
pub const LAUNCH_SHELL_FUNCTIONS: &str = include_str!("helper/launch.sh");
/// Those that fill and check it. They follow [`LAUNCH_SHELL_FUNCTIONS`].
pub const SERVER_SCRIPT: &str = include_str!("helper/drill.sh");

/// What a helper pod is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HelperKind {
    /// The helper reads a member's files. Every volume is mounted read-only.
    Inspect,
    /// Runs `mariadbd --wsrep-recover`, which writes to the data directory.
    RecoverPosition,
    /// Writes or removes one small file, such as `grastate.dat`, and nothing else.
    WriteStateFile,
    /// Removes the position from a data directory, so that its server takes an SST.
    ResetPosition,
    /// Starts an image to print the version of its server. Mounts no data.
    CheckImage,
    /// Receives a copy of another server's data.
    ReceiveCopy,
    /// The helper replaces a member's old data by a copy of another server's data, or deletes that
    /// copy. A `ReceiveCopy` helper has stored the copy on the volume before.
    InstallCopy,
    /// Tests whether a bootstrap option would reach the server, by starting the database container
    /// once without its data.
    TestBootstrapOption,
    /// Tries the next start of a member on scratch volumes.
    RehearseStart,
    /// The helper mounts a PVC with backups, so that they can be read or written.
    BackupStorage,
    /// Runs a temporary server on a backup.
    TemporaryServer,
    /// Runs a client program for which the container of a server has no room.
    Client,
    /// Deletes old binary logs of a server that does not start.
    PurgeBinlogs,
    /// Tests or repairs the files of a server that is held.
    Maintenance,
}

impl HelperKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Inspect => "inspect",
            Self::RecoverPosition => "recover",
            Self::WriteStateFile => "write",
            Self::ResetPosition => "reset",
            Self::CheckImage => "try",
            Self::ReceiveCopy => "seed",
            Self::InstallCopy => "place",
            Self::TestBootstrapOption => "trial",
            Self::RehearseStart => "rehearse",
            Self::BackupStorage => "store",
            Self::TemporaryServer => "drill",
            Self::Client => "client",
            Self::PurgeBinlogs => "purge",
            Self::Maintenance => "repair",
        }
    }

    /// The maximum lifetime of a helper pod. Kubernetes ends the pod after this time, even if the
    /// plugin has crashed.
    #[must_use]
    pub const fn max_lifetime(self) -> Duration {
        self.max_start_time().saturating_add(self.max_run_time())
    }

    /// The part of the lifetime that is reserved for attaching volumes and pulling the image.
    #[must_use]
    pub const fn max_start_time(self) -> Duration {
        match self {
            // It mounts no data, and only the end of its lifetime stops it.
            Self::TestBootstrapOption => Duration::ZERO,
            // These must not change a volume long after their command was killed.
            Self::WriteStateFile | Self::ResetPosition | Self::InstallCopy => STALL_TIMEOUT,
            _ => SETUP_TIMEOUT,
        }
    }

    /// How long the container of a helper pod may run.
    #[must_use]
    pub const fn max_run_time(self) -> Duration {
        match self {
            Self::Inspect
            | Self::WriteStateFile
            | Self::ResetPosition
            | Self::TestBootstrapOption => Duration::from_secs(120),
            Self::CheckImage | Self::RehearseStart => Duration::from_secs(300),
            // Deleting a terabyte of binary logs.
            Self::PurgeBinlogs => Duration::from_secs(900),
            // The size of the data decides, so a command ends these when they make no progress.
            Self::RecoverPosition | Self::InstallCopy => Duration::from_secs(24 * 3600),
            Self::Client
            | Self::ReceiveCopy
            | Self::BackupStorage
            | Self::TemporaryServer
            | Self::Maintenance => Duration::from_secs(7 * 24 * 3600),
        }
    }
}

/// The contents of `grastate.dat` before and after a change. `None` means that the file does not
/// exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GrastateChange {
    pub before: Option<Grastate>,
    pub after: Option<Grastate>,
}

impl GrastateChange {
    /// The change that invalidates the position, whatever `grastate.dat` contained before.
    #[must_use]
    pub fn reset() -> Self {
        Self {
            before: None,
            after: Some(Grastate::forcing_sst()),
        }
    }

    /// The change that undoes this one.
    #[must_use]
    pub fn reversed(&self) -> Self {
        Self {
            before: self.after.clone(),
            after: self.before.clone(),
        }
    }
}

/// A helper pod that is ready to be created. It runs as a Job of one pod, so that Kubernetes itself
/// terminates and removes it.
#[derive(Clone, Debug, PartialEq)]
pub struct Helper {
    /// The name of the helper's Job. Kubernetes appends five random characters to it to name the
    /// pod.
    pub name: String,
    pub ordinal: Ordinal,
    pub kind: HelperKind,
    /// The PVCs that the helper mounts, each with whether it may write to it.
    pub pvc_names_and_writability: Vec<(String, bool)>,
    /// The node that the helper must run on, because the volume is in use there.
    pub required_node: Option<String>,
    /// The mount paths of the database container that are on the helper's PVCs.
    pub mount_paths: Vec<String>,
    /// The image of the helper container.
    pub image: String,
    /// The names of the containers in the helper's manifest. Any other container in the running pod
    /// was injected by an admission controller.
    pub container_names: Vec<String>,
    /// The manifest of the Job, without a namespace.
    pub job_manifest: Value,
}

impl Helper {
    pub fn set_image(&mut self, image: &str) {
        self.job_manifest["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
        image.clone_into(&mut self.image);
    }

    /// The pod as the Job would create it, for a server-side dry run (safety C3).
    #[must_use]
    pub fn pod_manifest(&self) -> Value {
        let template = &self.job_manifest["spec"]["template"];
        let mut metadata = template["metadata"].clone();
        metadata["name"] = Value::String(self.name.clone());
        serde_json::json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})
    }
}

/// Checks that admission controllers have not made a helper pod unsafe (safety C3). `stored` is the
/// pod as the API server returned it. It must have no injected container, which would keep it
/// running, and no writable volume that should be read-only.
pub fn check_admitted_pod(helper: &Helper, stored: &Value) -> anyhow::Result<()> {
    let spec_items = |field: &str| stored["spec"][field].as_array().into_iter().flatten();

    // An init container ends before the helper begins, unless it is a native sidecar.
    let sidecars =
        spec_items("initContainers").filter(|container| container["restartPolicy"] == "Always");
    let injected = spec_items("containers")
        .chain(sidecars)
        .filter_map(|container| container["name"].as_str())
        .find(|name| !helper.container_names.iter().any(|own| own == name));
    if let Some(name) = injected {
        bail!(
            "an admission controller adds the container {name} to the helper pod, which would then never \
         end"
        );
    }

    let is_read_only = |volume: &Value| {
        let claim = &volume["persistentVolumeClaim"];
        claim.is_null() || claim["readOnly"] == true
    };
    if helper.kind == HelperKind::Inspect && !spec_items("volumes").all(is_read_only) {
        bail!("an admission controller makes a volume of the helper pod writable");
    }

    Ok(())
}
