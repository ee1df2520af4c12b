//! The helper that copies the data of another server to the volume of a replica.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use model::containers::image_profile::with_image_lists;
use model::kubernetes::Pod;
use model::names::Ordinal;

use crate::manifests::helper::variables::array_items;
use crate::manifests::helper::variables::push_item;

use super::{Helper, HelperBuilder, HelperKind, PodTemplateError};

/// The script that receives a physical copy of another server's data, prepares it, and moves it
/// into place when it is complete.
const DATA_COPY_SCRIPT: &str = concat!(
    include_str!("folders.sh"),
    include_str!("files.sh"),
    include_str!("launch.sh"),
    include_str!("start_mark.sh"),
    include_str!("seed.sh")
);

/// How long after a check of the cluster a helper may begin to replace data. It leaves 5 minutes
/// beyond the time to start, for clocks that differ.
const MAX_INSTALL_DELAY: Duration = Duration::from_secs(900);

/// One task of a helper pod in replacing a replica's data by a copy from another server.
/// `operation_id` identifies the operation that the copy belongs to.
#[derive(Clone, Copy, Debug)]
pub enum ReseedTask<'a> {
    /// Receives a copy from another pod, and stores it beside the old data.
    Copy {
        operation_id: &'a str,
        donor: DonorRole,
    },
    /// The helper replaces the replica's old data by the copy that it has received.
    Install {
        operation_id: &'a str,
        checked_at: Timestamp,
    },
    /// The helper deletes the received copy, and keeps the replica's old data.
    Discard,
    /// The helper deletes the member's data.
    Erase { checked_at: Timestamp },
}

/// The role of the server whose data is copied. It decides from where the copy replicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DonorRole {
    Replica,
    Primary,
    /// The copy has no position, and does not replicate.
    PrimaryWithoutBinaryLog,
}

impl DonorRole {
    const fn script_argument(self) -> &'static str {
        match self {
            Self::Replica => "replica",
            Self::Primary => "primary",
            Self::PrimaryWithoutBinaryLog => "unlogged",
        }
    }
}

impl HelperBuilder<'_> {
    /// Builds a helper that fills the data directory of a new member with a copy from another
    /// server.
    pub fn new_member_seeding_helper(
        &self,
        ordinal: Ordinal,
        datadir: &str,
        donor: DonorRole,
    ) -> Result<Helper, PodTemplateError> {
        let task = ["new", "", donor.script_argument()];
        let mut helper = self.copy_receiving_helper(ordinal, None, datadir, &task)?;

        // The new volume is created where this pod runs, and the member must be able to run there,
        // too: usually on another node than the others.
        let members = json!({"matchLabels": self.pod_template["metadata"]["labels"]});
        let spec = &self.pod_template["spec"];
        // A spread constraint would not count the helper itself, so it becomes a preference.
        let spread = array_items(&spec["topologySpreadConstraints"])
            .filter_map(|it| it["topologyKey"].as_str());
        let affinity = &mut helper.job_manifest["spec"]["template"]["spec"]["affinity"];
        for kind in ["podAffinity", "podAntiAffinity"] {
            if let Some(rules) = spec["affinity"].get(kind) {
                affinity[kind] = rules.clone();
            }
        }
        for key in ["kubernetes.io/hostname"].into_iter().chain(spread) {
            push_item(
                &mut affinity["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"],
                json!({"weight": 100, "podAffinityTerm": {"topologyKey": key, "labelSelector": members}}),
            );
        }
        Ok(helper)
    }

    /// Builds a helper for one `task` of replacing a replica's data by a copy. `pod` is the pod of
    /// that replica.
    pub fn reseed_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        task: ReseedTask<'_>,
    ) -> Result<Helper, PodTemplateError> {
        let deadline =
            |checked_at: Timestamp| (checked_at + MAX_INSTALL_DELAY).as_second().to_string();
        let arguments = match task {
            ReseedTask::Copy {
                operation_id,
                donor,
            } => {
                let task = ["copy", operation_id, donor.script_argument()];
                return self.copy_receiving_helper(ordinal, pod, datadir, &task);
            }
            ReseedTask::Install {
                operation_id,
                checked_at,
            } => vec!["place".into(), operation_id.into(), deadline(checked_at)],
            ReseedTask::Discard => vec!["discard".into()],
            ReseedTask::Erase { checked_at } => vec!["erase".into(), deadline(checked_at)],
        };
        let script = with_image_lists(DATA_COPY_SCRIPT);
        let mut command = Vec::from(["sh", "-c", &script, "seed", datadir].map(str::to_owned));
        command.extend(arguments);
        self.data_writing_helper(
            ordinal,
            HelperKind::InstallCopy,
            pod,
            datadir,
            &json!(command),
        )
    }

    fn copy_receiving_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        task: &[&str],
    ) -> Result<Helper, PodTemplateError> {
        let script = with_image_lists(DATA_COPY_SCRIPT);
        let command = [&["sh", "-c", script.as_str(), "seed", datadir], task].concat();
        let mut helper = self.data_writing_helper(
            ordinal,
            HelperKind::ReceiveCopy,
            pod,
            datadir,
            &json!(command),
        )?;

        let database = self.database_container()?;
        // Preparing a copy is a crash recovery, so it gets the resources of the server.
        helper.job_manifest["spec"]["template"]["spec"]["containers"][0]["resources"] =
            if database["resources"].is_null() {
                json!({})
            } else {
                database["resources"].clone()
            };
        Ok(helper)
    }
}
