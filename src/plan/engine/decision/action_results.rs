//! The results of actions, which the journal records.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use diagnose::manifests::helper::BootstrapTestResult;
use model::backup::BackupFileInfo;
use model::cluster::outside::ExternalMemberVolume;
use model::fact::{Fact, Why};
use model::galera::protocols::GaleraProtocols;
use model::galera::recovered::RecoveredPosition;
use model::names::Ordinal;
use model::version::Version;
use model::version::unsupported::UnsupportedServer;
use model::volumes::disk::DataDirState;

use crate::engine::decision::maintenance::Diagnosis;
use crate::engine::decision::staged_restore::RestoreStepResult;

use diagnose::galera::stop_record::StoppedGrastate;

/// The results of one action. Each kind of action fills only the fields that apply to it.
#[derive(Default)]
pub struct ActionResults {
    pub grastates_of_stopped_members: BTreeMap<Ordinal, StoppedGrastate>,
    pub data_directories: BTreeMap<Ordinal, DataDirState>,
    /// The data directories that could not be read: the name of the pod, and the reason.
    pub unreadable_datadir_pods_and_reasons: BTreeMap<Ordinal, (String, Why)>,
    /// The data directory contents of each volume that no longer belongs to a member, by ordinal.
    pub leftover_volumes: BTreeMap<Ordinal, Fact<DataDirState>>,
    /// The names of helper Jobs that may still exist, because their deletion was not confirmed.
    pub leftover_helper_jobs: Vec<String>,
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The volumes that were read in other StatefulSets of the same Galera cluster, by member name.
    pub other_stateful_set_volumes: BTreeMap<String, ExternalMemberVolume>,
    pub image_test_result: Option<ImageTestResult>,
    /// The highest Galera protocols that the server of the tested image speaks.
    pub image_protocols: Option<GaleraProtocols>,
    pub startup_test_result: Option<BootstrapTestResult>,
    /// How long no client could write during a switchover.
    pub write_downtime: Option<Duration>,
    /// The dump of the databases that a restore is about to replace.
    pub pre_restore_dump: Option<PreRestoreDump>,
    pub restore_step_result: Option<RestoreStepResult>,
    pub created_pvc_uids_by_name: BTreeMap<String, String>,
    pub diagnosis: Option<Diagnosis>,
    /// Sentences for the end of the operation.
    pub remarks: Vec<String>,
    /// The members that were not seen to accept a new password or setting, each with the reason.
    pub unconfirmed_members: BTreeMap<Ordinal, String>,
    pub damaged_tables: Vec<String>,
    pub move_result: Option<super::volume_move::MoveResult>,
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

/// The result of test-starting a container image in a pod without any volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ImageTestResult {
    /// The version that the image's server reports.
    #[serde(rename = "version")]
    ReportedVersion(Version),
    /// The image does not start, or contains no server.
    Unusable(String),
    /// The node cannot pull the image, for this reason.
    NotPulled(String),
    Unsupported(UnsupportedServer),
    /// The image has no Galera library at the required path. Holds that path.
    #[serde(rename = "noProvider")]
    MissingGaleraLibrary(String),
}

/// The dump of the databases as they were before a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PreRestoreDump {
    /// Information about the dump file. `None` if none of the databases existed, so that nothing
    /// was dumped.
    #[serde(rename = "dump")]
    pub file_info: Option<BackupFileInfo>,
    pub databases: Vec<String>,
    /// The parts of these databases that a dump cannot hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omissions: Vec<String>,
}
