//! The facts that every operation stores in its journal, because the cluster no longer shows them
//! or does not show them yet. Facts that only one kind of operation needs are in
//! [`crate::lifecycle::task`].

use std::collections::{BTreeMap, BTreeSet};

use super::action::Action;
use super::action_results::ActionResults;
use serde::{Deserialize, Serialize};

use diagnose::backup::data_location::DataLocation;
use model::cluster::revisions::VolumeSeries;
use model::cluster::service_address::WorkingLogin;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::recovered::RecoveredPosition;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::revision::HeldRollout;
use model::names::Ordinal;
use model::operator::OperatorControls;
use model::volumes::disk::{DataDirState, StateFile};

use crate::engine::decision::StepId;
use crate::engine::decision::pod_termination::PodTermination;

/// What an operation has to remember because it cannot be read from the cluster later. It is stored
/// in the journal, and never includes a secret (safety E2).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Memo {
    /// The StatefulSet's ordinals before the operation began. For `start`, these are the ordinals
    /// from before the cluster was stopped.
    #[serde(rename = "range")]
    pub original_ordinal_range: OrdinalRange,
    /// Whether the PVC retention policy `whenScaled` was `Delete` before the operation began. For
    /// `start`, this is the value from before the cluster was stopped.
    #[serde(rename = "deletedClaims")]
    pub was_pvc_retention_delete: bool,
    /// The ordinal ranges that this operation expects the StatefulSet to have: the last one that it
    /// wrote, plus the previous one if that write is unconfirmed. Any other range means that
    /// another client has changed the StatefulSet.
    #[serde(rename = "ranges")]
    pub expected_ordinal_ranges: Vec<OrdinalRange>,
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
    /// Whether the journal entry that describes how the cluster was stopped is up to date. False
    /// only while this operation still has to save or remove that entry.
    #[serde(default)]
    #[serde(rename = "recorded")]
    pub is_stop_record_current: bool,
    /// The id of the emergency step that stopped a pod which had bootstrapped a separate Galera
    /// cluster, if such a step has run.
    #[serde(default)]
    #[serde(rename = "stray")]
    pub split_brain_stop_step_id: Option<StepId>,
    /// The image that each pod's database container was running before the operation, by pod name
    /// (safety B8).
    #[serde(default)]
    #[serde(rename = "images")]
    pub original_images_by_pod: BTreeMap<String, String>,
    /// The StatefulSet's `status.updateRevision`, saved to detect a change of the pod template.
    #[serde(rename = "revision")]
    pub update_revision: String,
    #[serde(default)]
    #[serde(rename = "recovery")]
    pub volume_read_results: VolumeReadResults,
    /// For an upgrade or a restart: how each replaced pod terminated.
    #[serde(default)]
    #[serde(rename = "departures")]
    pub pod_terminations: BTreeMap<Ordinal, PodTermination>,
    #[serde(default)]
    #[serde(rename = "written")]
    pub original_spec_details: OriginalSpecDetails,
    /// For a scale: the replicas, running or removed earlier, that had no data of their own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub replicas_without_own_data: BTreeSet<Ordinal>,
    /// For the recovery of a cluster with a zero UUID: the state UUID that it gets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_state_uuid: Option<uuid::Uuid>,
    /// For a restore: where the data was at its start. Empty in a journal of an earlier version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_locations: Vec<DataLocation>,
    /// The Helm release to which the cluster belongs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_release: Option<String>,
    /// `None` without Argo CD or Flux.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gitops: Option<PausedBy>,
    /// The revisions that the members keep, which a StatefulSet without pods does not show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_rollout: Option<HeldRollout>,
    /// The series of the volumes, as their pods and files have shown them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volume_series: BTreeMap<Ordinal, VolumeSeries>,
    /// The members whose system tables this operation has converted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub converted_members: BTreeSet<Ordinal>,
    /// The Galera members that this operation may have desynced.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub desynced_members: BTreeSet<Ordinal>,
    /// The logins of applications that have worked before the first step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub working_logins: Vec<WorkingLogin>,
    /// How one of them has failed after the last step, if the change stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application_fault: Option<String>,
}

/// Who pauses Argo CD or Flux if the operation requires it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PausedBy {
    Plugin,
    /// `upgrade --follow`: the plugin, but not for the partition, and only if it can.
    PluginIfPossible,
    User,
}

/// How the StatefulSet's spec was written before the operation, such as which optional fields it
/// omitted. Used to restore the spec exactly. Applies only to clusters without an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OriginalSpecDetails {
    /// Whether the StatefulSet's spec omitted the `ordinals` field.
    #[serde(rename = "noOrdinals")]
    pub omits_ordinals: bool,
    /// Whether the StatefulSet's spec omitted `updateStrategy.rollingUpdate`.
    #[serde(rename = "noRollingUpdate")]
    pub omits_rolling_update: bool,
    /// The names of the sidecar and init containers that used the same image as the database
    /// container.
    #[serde(rename = "sameImage")]
    pub containers_with_server_image: BTreeSet<String>,
    /// `spec.strategy` of a Deployment, unless it was `Recreate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlapping_strategy: Option<serde_json::Value>,
}

impl OriginalSpecDetails {
    #[must_use]
    pub(crate) fn from_workload(set: &Workload) -> Self {
        let containers_with_server_image = set
            .pod_layout
            .containers_with_server_image()
            .map(str::to_owned)
            .collect();
        Self {
            omits_ordinals: set.omitted_fields.omits_ordinals,
            omits_rolling_update: set.omitted_fields.omits_rolling_update,
            containers_with_server_image,
            overlapping_strategy: set.overlapping_strategy.clone(),
        }
    }
}

impl Memo {
    /// Whether `range` is one of the workload that has the journal, and not of a peer.
    #[must_use]
    pub(crate) fn is_of_target(&self, range: OrdinalRange) -> bool {
        range.first.workload_name() == self.original_ordinal_range.first.workload_name()
    }

    /// The initial state of a new operation: the cluster's current settings, and no results yet.
    #[must_use]
    pub fn new(snapshot: &Snapshot) -> Self {
        let set = snapshot.target_workload();
        let original_ordinal_range = set.ordinal_range();

        Self {
            original_ordinal_range,
            was_pvc_retention_delete: set.deletes_claims_when_scaled,
            expected_ordinal_ranges: vec![original_ordinal_range],
            original_operator_settings: None,
            expected_operator_settings: Vec::new(),
            is_stop_record_current: true,
            split_brain_stop_step_id: None,
            original_images_by_pod: running_images_by_pod(snapshot),
            update_revision: set.update_revision.clone(),
            volume_read_results: VolumeReadResults::default(),
            pod_terminations: BTreeMap::new(),
            original_spec_details: OriginalSpecDetails::from_workload(set),
            replicas_without_own_data: BTreeSet::new(),
            new_state_uuid: None,
            data_locations: Vec::new(),
            helm_release: None,
            gitops: None,
            held_rollout: None,
            volume_series: BTreeMap::new(),
            converted_members: BTreeSet::new(),
            desynced_members: BTreeSet::new(),
            working_logins: Vec::new(),
            application_fault: None,
        }
    }

    /// Remembers the revisions and series, for an operation that must keep them.
    #[must_use]
    pub(crate) fn with_revisions(self, snapshot: &Snapshot) -> Self {
        let members = snapshot.members.keys();
        Self {
            held_rollout: snapshot.held_rollout(snapshot.target_workload()),
            volume_series: (members.map(|member| (*member, snapshot.volume_series(*member))))
                .collect(),
            ..self
        }
    }

    /// Adds the revisions and series to a snapshot, which may lack the pods that have shown them.
    pub fn add_revisions_to(&self, snapshot: &mut Snapshot) {
        (snapshot.target_workload_mut().recorded_rollout).clone_from(&self.held_rollout);
        snapshot.recorded_series.clone_from(&self.volume_series);
        for (member, files) in &self.volume_read_results.data_directories {
            let series = snapshot.recorded_series.entry(*member).or_default();
            let tables = files.tables_version().map(|tables| tables.series_numbers());
            series.proven = series.proven.max(tables);
        }
    }
}

/// Returns the image that each pod's database container is running, by pod name (safety B8).
fn running_images_by_pod(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let pods = snapshot.member_pods();

    pods.filter_map(|pod| {
        // A container that never ran has no image id.
        let database_container = snapshot
            .server_container_in(pod)
            .filter(|it| !it.image_id.is_empty())?;
        Some((pod.name.clone(), database_container.image_id.clone()))
    })
    .collect()
}

/// What helper pods have read on the volumes of stopped servers. A recovery, a rebuild, a scale-out
/// and a physical restore all rely on it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct VolumeReadResults {
    /// The contents of the data directories, read while all servers were stopped and updated with
    /// the changes that this recovery has written.
    #[serde(default)]
    #[serde(rename = "files")]
    pub data_directories: BTreeMap<Ordinal, DataDirState>,
    /// Data directories that could not be read after several attempts, and why.
    #[serde(default)]
    #[serde(rename = "unread")]
    pub unreadable_directories: BTreeMap<Ordinal, Why>,
    /// The Galera position that `--wsrep-recover` found in each member's data directory.
    #[serde(default)]
    #[serde(rename = "positions")]
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The StatefulSet's `metadata.generation` when the data directories were read. A different
    /// generation means that servers may have run and changed the data.
    #[serde(default)]
    #[serde(rename = "generation")]
    pub generation_when_read: Option<i64>,
}

impl VolumeReadResults {
    /// Records what an action has read on the volumes, or written to them. `generation` is that of
    /// the StatefulSet.
    pub fn record_result(&mut self, action: &Action, results: &ActionResults, generation: i64) {
        self.data_directories
            .extend(results.data_directories.clone());
        self.recovered_positions
            .extend(results.recovered_positions.clone());
        for (ordinal, (_, why)) in &results.unreadable_datadir_pods_and_reasons {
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
            Action::RemoveBootstrapFile { ordinal, path } => {
                if let Some(disk) = self.data_directories.get_mut(ordinal) {
                    disk.bootstrap_settings.retain(|it| !it.ends_with(path));
                }
            }
            Action::InvalidateGaleraPosition { ordinal, .. } => {
                self.unreadable_directories.remove(ordinal);
            }
            _ => {}
        }
    }

    /// Forgets the reads that have failed, so that they are tried again.
    pub(crate) fn discard_failures(&mut self) {
        self.unreadable_directories.clear();
        self.recovered_positions
            .retain(|_, recovered| recovered.position.as_result().is_ok());
    }
}
