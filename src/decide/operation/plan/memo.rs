//! The facts that every operation stores in its journal, because the cluster no longer shows them
//! or does not show them yet. Facts that only one kind of operation needs are in
//! [`crate::decide::operation::lifecycle::task`].

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::helper::TrialResult;
use crate::decide::loss_token::LossToken;
use crate::decide::operation::plan::pod_termination::PodTermination;
use crate::model::disk::Disk;
use crate::model::fact::Why;
use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;
use crate::model::operator::OperatorControls;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::outside::OutsideRecord;
use crate::model::recovered::RecoveredPosition;
use crate::model::snapshot::Snapshot;

use crate::decide::stop_record::{BootstrapNode, StoppedGrastate};

/// The facts that an operation needs and cannot read from the cluster. They are stored in the
/// journal, and never include a secret (safety E2).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Memo {
    /// The ordinal range before the first step. For `start`: the range before the stop.
    #[serde(rename = "range")]
    pub original_range: OrdinalRange,
    /// `whenScaled` was `Delete` before the first step. For `start`: before the stop.
    #[serde(rename = "deletedClaims")]
    pub was_when_scaled_delete: bool,
    /// The bootstrap node. For `stop`, the member that stops last. For a recovery, `None` until the
    /// election.
    #[serde(default)]
    #[serde(rename = "founder")]
    pub bootstrap_node: Option<BootstrapNode>,
    /// The state files of stopped members, as helper pods read them.
    #[serde(default)]
    #[serde(rename = "closed")]
    pub stopped_grastates: BTreeMap<Ordinal, StoppedGrastate>,
    /// For `start`: the recorded state file of the member that stopped last.
    #[serde(default)]
    #[serde(rename = "stoppedAt")]
    pub last_stopped_grastate: Option<StoppedGrastate>,
    /// The ranges that the StatefulSet may have because of this operation: the last one written,
    /// and the previous one if the result of that write is unknown. Any other value was written by
    /// another client.
    #[serde(rename = "ranges")]
    pub expected_ranges: Vec<OrdinalRange>,
    /// The settings of mariadb-operator before the first step (for `start`: before the stop).
    /// `None`: the operation does not change them.
    #[serde(default)]
    #[serde(rename = "steering")]
    pub original_operator_settings: Option<OperatorControls>,
    /// The operator settings that may be in effect because of this operation. Any other value was
    /// written by another client.
    #[serde(default)]
    #[serde(rename = "steerings")]
    pub expected_operator_settings: Vec<OperatorControls>,
    /// The record of the stop is up to date: it was written or removed as this operation requires.
    #[serde(default)]
    #[serde(rename = "recorded")]
    pub is_stop_record_current: bool,
    /// A server was started on the bootstrap node's files, so what was read from them is outdated.
    #[serde(default, rename = "founded")]
    pub has_bootstrapped: bool,
    /// The bootstrap pod has ended once, and all data directories were read again for a new
    /// election (safety A8).
    #[serde(default)]
    #[serde(rename = "begunAgain")]
    pub has_discarded_election: bool,
    /// Joiners that were restarted once because their first start failed.
    #[serde(default)]
    #[serde(rename = "restarted")]
    pub restarted_joiners: BTreeSet<Ordinal>,
    /// The id of the step that stopped a pod because the pod had bootstrapped a second cluster.
    #[serde(default)]
    #[serde(rename = "stray")]
    pub second_cluster_step: Option<String>,
    /// By pod name, the image that the database container really ran before the operation (safety
    /// B8).
    #[serde(default)]
    #[serde(rename = "images")]
    pub pod_images: BTreeMap<String, String>,
    /// `status.updateRevision` of the StatefulSet: if it changes, the pod template was changed.
    #[serde(rename = "revision")]
    pub update_revision: String,
    /// The progress of a recovery.
    #[serde(default)]
    pub recovery: RecoveryProgress,
    /// For an upgrade or a restart: how each replaced pod terminated.
    #[serde(default)]
    #[serde(rename = "departures")]
    pub pod_terminations: BTreeMap<Ordinal, PodTermination>,
    /// For an operation that bootstraps or stops the cluster: the result of the trial start, if one
    /// was made.
    #[serde(default)]
    #[serde(rename = "trial")]
    pub trial_result: Option<TrialResult>,
    /// A `gvwstate.dat` that names only the single member was written.
    #[serde(default)]
    #[serde(rename = "formed")]
    pub has_written_gvwstate: bool,
    #[serde(default)]
    #[serde(rename = "written")]
    pub original_spec_form: OriginalSpecForm,
}

/// The form that the spec of a StatefulSet without an operator had before the first step. Restored
/// fields are written in the same form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OriginalSpecForm {
    /// The spec had no `ordinals`.
    #[serde(rename = "noOrdinals")]
    pub omits_ordinals: bool,
    /// The spec had no `updateStrategy.rollingUpdate`.
    #[serde(rename = "noRollingUpdate")]
    pub omits_rolling_update: bool,
    /// The other containers, including init containers, that had the server's image.
    #[serde(rename = "sameImage")]
    pub containers_with_server_image: BTreeSet<String>,
}

impl OriginalSpecForm {
    #[must_use]
    pub fn from_stateful_set(set: &StatefulSet) -> Self {
        let containers_with_server_image = set
            .layout
            .containers_with_server_image()
            .map(str::to_owned)
            .collect();
        Self {
            omits_ordinals: set.omitted_fields.omits_ordinals,
            omits_rolling_update: set.omitted_fields.omits_rolling_update,
            containers_with_server_image,
        }
    }
}

impl Memo {
    /// The memo of a new operation: the current state of the cluster, and no results yet.
    #[must_use]
    pub fn new(snapshot: &Snapshot) -> Self {
        let set = &snapshot.objects.stateful_set;
        let original_range = OrdinalRange::from_stateful_set(set);

        Self {
            original_range,
            was_when_scaled_delete: set.deletes_claims_when_scaled,
            bootstrap_node: None,
            stopped_grastates: BTreeMap::new(),
            last_stopped_grastate: None,
            expected_ranges: vec![original_range],
            original_operator_settings: None,
            expected_operator_settings: Vec::new(),
            is_stop_record_current: true,
            has_bootstrapped: false,
            has_discarded_election: false,
            restarted_joiners: BTreeSet::new(),
            second_cluster_step: None,
            pod_images: running_images(snapshot),
            update_revision: set.update_revision.clone(),
            recovery: RecoveryProgress::default(),
            pod_terminations: BTreeMap::new(),
            trial_result: None,
            has_written_gvwstate: false,
            original_spec_form: OriginalSpecForm::from_stateful_set(set),
        }
    }

    /// The bootstrap node, for operations that know it from the beginning.
    ///
    /// # Errors
    /// The journal does not name it.
    pub fn require_bootstrap_node(&self) -> Result<BootstrapNode, Why> {
        self.bootstrap_node
            .ok_or_else(|| Why::Failed("the journal does not name the bootstrap node".to_owned()))
    }
}

/// The image each database container really runs, by pod (safety B8).
fn running_images(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let container = &snapshot.objects.stateful_set.layout.server_container;
    let pods = snapshot
        .members
        .values()
        .filter_map(|member| member.pod.as_ref());

    pods.filter_map(|pod| {
        // A container that never ran has no image id.
        let database_container = pod
            .containers
            .iter()
            .find(|candidate| candidate.name == *container && !candidate.image_id.is_empty())?;
        Some((pod.name.clone(), database_container.image_id.clone()))
    })
    .collect()
}

/// The settings and the results so far of a Galera recovery.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryProgress {
    /// The data directories as read while no server was running, including the changes written
    /// since.
    #[serde(default)]
    #[serde(rename = "files")]
    pub data_directories: BTreeMap<Ordinal, Disk>,
    /// Data directories that could not be read after several attempts, and why.
    #[serde(default)]
    #[serde(rename = "unread")]
    pub unreadable_directories: BTreeMap<Ordinal, Why>,
    /// The results of position recovery.
    #[serde(default)]
    #[serde(rename = "positions")]
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The bootstrap node that the user has chosen. `None`: a node is elected.
    #[serde(default)]
    pub choice: Option<BootstrapChoice>,
    /// The members had time to find each other again, and did not.
    #[serde(default)]
    #[serde(rename = "waited")]
    pub has_waited_for_quorum: bool,
    /// When the recovery began, if the members were proven dead at that time. Their containers keep
    /// restarting, and may still find each other.
    #[serde(default)]
    #[serde(rename = "began")]
    pub began_at: Option<Timestamp>,
    /// `--hold-traffic`: clients are kept away from the bootstrap pod, and the user checks its data
    /// before others join (safety A10).
    #[serde(default)]
    #[serde(rename = "holds")]
    pub holds_traffic: bool,
    /// The operation has paused for `--hold-traffic`. A user who resumes it has checked the data.
    #[serde(default)]
    #[serde(rename = "held")]
    pub has_paused_for_data_check: bool,
    /// Members whose `grastate.dat` was restored.
    #[serde(default)]
    #[serde(rename = "restored")]
    pub restored_grastates: BTreeSet<Ordinal>,
    /// The number of members that the user gave, if the recovery began with a StatefulSet that was
    /// scaled to 0.
    #[serde(default)]
    #[serde(rename = "members")]
    pub requested_members: Option<u32>,
    /// `metadata.generation` of the StatefulSet when the files were read. If it changes, servers
    /// may have run on them since.
    #[serde(default)]
    #[serde(rename = "generation")]
    pub generation_when_read: Option<i64>,
    #[serde(default, skip_serializing_if = "OutsideRecord::is_empty")]
    #[serde(rename = "outside")]
    pub outside_members: OutsideRecord,
    /// The result of the elected member's trial start. [`Memo::trial_result`] holds that of the
    /// first ordinal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "electedTrial")]
    pub elected_trial_result: Option<TrialResult>,
    /// The ordinal whose host name the bootstrap pod has, if not its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "host")]
    pub borrowed_host: Option<Ordinal>,
}

impl RecoveryProgress {
    /// A copy that keeps the user's settings and drops all results. Servers without quorum get time
    /// to find each other once more.
    #[must_use]
    pub fn without_results(&self, now: Timestamp) -> Self {
        let choice = self.choice.clone();
        let requested_members = self.requested_members;
        Self {
            choice,
            requested_members,
            began_at: Some(now),
            holds_traffic: self.holds_traffic,
            outside_members: OutsideRecord {
                volumes: BTreeMap::new(),
                ..self.outside_members.clone()
            },
            ..Self::default()
        }
    }

    /// Whether this data belongs to a recovery, and not to another operation that reads files.
    #[must_use]
    pub const fn belongs_to_recovery(&self) -> bool {
        self.began_at.is_some() || self.has_waited_for_quorum
    }
}

/// The bootstrap node that the user chose, and the loss that was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapChoice {
    pub ordinal: Ordinal,
    #[serde(default)]
    #[serde(rename = "accepted")]
    pub accepted_loss: Option<LossToken>,
}
