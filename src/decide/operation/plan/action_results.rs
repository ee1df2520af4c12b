//! The results of actions, which the journal records.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decide::helper::BootstrapTestResult;
use crate::decide::operation::plan::staged_restore::RestoreStepResult;
use crate::model::backup::BackupFileInfo;
use crate::model::disk::DataDirState;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::outside::ExternalMemberVolume;
use crate::model::recovered::RecoveredPosition;
use crate::model::version::Version;

use crate::decide::stop_record::StoppedGrastate;

/// The results of one action. Each kind of action fills only the fields that apply to it.
#[derive(Default)]
pub struct ActionResults {
    pub stopped_grastates: BTreeMap<Ordinal, StoppedGrastate>,
    pub data_directories: BTreeMap<Ordinal, DataDirState>,
    /// The data directories that could not be read: the name of the pod, and the reason.
    pub unreadable_directories: BTreeMap<Ordinal, (String, Why)>,
    /// The files of volumes that belong to no member.
    pub leftover_volumes: BTreeMap<Ordinal, Fact<DataDirState>>,
    /// The names of helper Jobs that may still exist, because their deletion was not confirmed.
    pub leftover_helper_jobs: Vec<String>,
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The volumes that were read in other StatefulSets of the same Galera cluster, by member name.
    pub other_stateful_set_volumes: BTreeMap<String, ExternalMemberVolume>,
    pub image_test: Option<ImageTestResult>,
    pub startup_test_result: Option<BootstrapTestResult>,
    /// How long no client could write during a switchover.
    pub write_downtime: Option<Duration>,
    /// The dump of the databases that a restore is about to replace.
    pub saved_databases: Option<SavedDatabases>,
    pub restore_step_result: Option<RestoreStepResult>,
    /// The uids of the PVCs that were created, by name.
    pub created_pvcs: BTreeMap<String, String>,
}

impl ActionResults {
    #[must_use]
    pub fn from_restore_step(result: RestoreStepResult) -> Self {
        Self {
            restore_step_result: Some(result),
            ..Self::default()
        }
    }
}

/// The result of starting the image once without any volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ImageTestResult {
    /// The version that the image's server reports.
    Version(Version),
    /// The image does not start, or contains no server.
    Unusable(String),
    /// There is no Galera library at this path.
    #[serde(rename = "noProvider")]
    MissingGaleraLibrary(String),
}

/// The dump of the databases as they were before a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedDatabases {
    /// The dump. `None`: none of the databases existed.
    pub dump: Option<BackupFileInfo>,
    pub databases: Vec<String>,
}
