//! The facts that every operation stores in its journal, because the cluster no longer shows them
//! or does not show them yet. Facts that only one kind of operation needs are in
//! [`crate::decide::operation::lifecycle::task`].

use std::collections::{BTreeMap, BTreeSet};

use super::action::Action;
use super::action_results::ActionResults;
use serde::{Deserialize, Serialize};

use crate::decide::operation::plan::pod_termination::PodTermination;
use crate::model::disk::{DataDirState, StateFile};
use crate::model::fact::Why;
use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;
use crate::model::operator::OperatorControls;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::recovered::RecoveredPosition;
use crate::model::snapshot::Snapshot;

/// What an operation has to remember because it cannot be read from the cluster later. It is stored
/// in the journal, and never includes a secret (safety E2).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Memo {
    /// The StatefulSet's ordinals before the operation began. For `start`, these are the ordinals
    /// from before the cluster was stopped.
    #[serde(rename = "range")]
    pub original_range: OrdinalRange,
    /// Whether the PVC retention policy `whenScaled` was `Delete` before the operation began. For
    /// `start`, this is the value from before the cluster was stopped.
    #[serde(rename = "deletedClaims")]
    pub was_when_scaled_delete: bool,
    /// The ordinal ranges that this operation expects the StatefulSet to have: the last one that it
    /// wrote, plus the previous one if that write is unconfirmed. Any other range means that
    /// another client has changed the StatefulSet.
    #[serde(rename = "ranges")]
    pub expected_ranges: Vec<OrdinalRange>,
    /// The settings that mariadb-operator had before the operation began, or, for `start`, before
    /// the cluster was stopped. `None` if the operation does not change them.
    #[serde(default)]
    #[serde(rename = "steering")]
    pub original_operator_settings: Option<OperatorControls>,
    /// The operator settings that may be in effect because of this operation. Any other value was
    /// written by another client.
    #[serde(default)]
    #[serde(rename = "steerings")]
    pub expected_operator_settings: Vec<OperatorControls>,
    /// Whether this operation has already saved, or removed, the journal entry that describes how
    /// the cluster was stopped.
    #[serde(default)]
    #[serde(rename = "recorded")]
    pub is_stop_record_current: bool,
    /// The id of the step that stopped a pod because the pod had bootstrapped a second cluster.
    #[serde(default)]
    #[serde(rename = "stray")]
    pub second_cluster_stop_step_id: Option<String>,
    /// By pod name, the image that the database container really ran before the operation (safety
    /// B8).
    #[serde(default)]
    #[serde(rename = "images")]
    pub pod_images: BTreeMap<String, String>,
    /// `status.updateRevision` of the StatefulSet: if it changes, the pod template was changed.
    #[serde(rename = "revision")]
    pub update_revision: String,
    #[serde(default)]
    #[serde(rename = "recovery")]
    pub volume_reads: VolumeReads,
    /// For an upgrade or a restart: how each replaced pod terminated.
    #[serde(default)]
    #[serde(rename = "departures")]
    pub pod_terminations: BTreeMap<Ordinal, PodTermination>,
    #[serde(default)]
    #[serde(rename = "written")]
    pub original_spec_form: OriginalSpecForm,
}

/// How the StatefulSet's spec was written before the operation, such as which optional fields it
/// omitted. Used to restore the spec exactly. Applies only to clusters without an operator.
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
    /// The initial state of a new operation: the cluster's current settings, and no results yet.
    #[must_use]
    pub fn new(snapshot: &Snapshot) -> Self {
        let set = &snapshot.objects.stateful_set;
        let original_range = OrdinalRange::from_stateful_set(set);

        Self {
            original_range,
            was_when_scaled_delete: set.deletes_claims_when_scaled,
            expected_ranges: vec![original_range],
            original_operator_settings: None,
            expected_operator_settings: Vec::new(),
            is_stop_record_current: true,
            second_cluster_stop_step_id: None,
            pod_images: running_images(snapshot),
            update_revision: set.update_revision.clone(),
            volume_reads: VolumeReads::default(),
            pod_terminations: BTreeMap::new(),
            original_spec_form: OriginalSpecForm::from_stateful_set(set),
        }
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

/// What helper pods have read on the volumes of stopped servers. A recovery, a rebuild, a scale-out
/// and a physical restore all rely on it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct VolumeReads {
    /// The contents of the data directories, read while all servers were stopped and updated with
    /// the changes that this recovery has written.
    #[serde(default)]
    #[serde(rename = "files")]
    pub data_directories: BTreeMap<Ordinal, DataDirState>,
    /// Data directories that could not be read after several attempts, and why.
    #[serde(default)]
    #[serde(rename = "unread")]
    pub unreadable_directories: BTreeMap<Ordinal, Why>,
    /// The results of position recovery.
    #[serde(default)]
    #[serde(rename = "positions")]
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The StatefulSet's `metadata.generation` when the data directories were read. A different
    /// generation means that servers may have run and changed the data.
    #[serde(default)]
    #[serde(rename = "generation")]
    pub generation_when_read: Option<i64>,
}

impl VolumeReads {
    /// Records what an action has read on the volumes, or written to them. `generation` is that of
    /// the StatefulSet.
    pub fn record_result(&mut self, action: &Action, results: &ActionResults, generation: i64) {
        self.data_directories
            .extend(results.data_directories.clone());
        self.recovered_positions
            .extend(results.recovered_positions.clone());
        for (ordinal, (_, why)) in &results.unreadable_directories {
            self.unreadable_directories.insert(*ordinal, why.clone());
        }
        if !results.data_directories.is_empty() {
            self.generation_when_read = Some(generation);
        }

        match action {
            Action::WriteGrastate {
                ordinal, change, ..
            } => {
                if let Some(disk) = self.data_directories.get_mut(ordinal)
                    && let Some(after) = &change.after
                {
                    disk.grastate = StateFile::Parsed(after.clone());
                }
            }
            Action::InvalidatePosition { ordinal, .. } => {
                self.unreadable_directories.remove(ordinal);
            }
            _ => {}
        }
    }

    /// Forgets the reads that have failed, so that they are tried again.
    pub fn discard_failures(&mut self) {
        self.unreadable_directories.clear();
        self.recovered_positions
            .retain(|_, recovered| recovered.position.known().is_ok());
    }
}
