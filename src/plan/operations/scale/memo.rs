//! What the journal stores about a scale operation.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::report::refusal::loss_token::DataLossToken;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::ExpectedTopology;

/// What the user requests with `scale`.
#[derive(Clone, Debug)]
pub struct ScaleRequest {
    pub replicas: u32,
    /// The number of replicas that the cluster must have now (`--current-replicas`).
    pub expected_current_replicas: Option<u32>,
    pub existing_volume_policy: ExistingVolumePolicy,
    /// The value of `--accept-data-loss`, if the user gave one.
    pub accepted_loss: Option<DataLossToken>,
}

impl ScaleRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        let volume_flag = match self.existing_volume_policy {
            ExistingVolumePolicy::Refuse => "",
            ExistingVolumePolicy::Reuse => " --reuse-pvcs",
            ExistingVolumePolicy::Prune => " --prune-pvcs",
        };
        format!(" --replicas {}{volume_flag}", self.replicas)
    }
}

/// The state of a scale operation on a StatefulSet without an active operator, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScaleProcedure {
    /// The desired number of members.
    #[serde(rename = "replicas")]
    pub desired_replicas: u32,
    /// The state UUID of a Galera cluster. `None`: asynchronous replication.
    #[serde(rename = "history")]
    pub state_uuid: Option<Uuid>,
    #[serde(rename = "volumes")]
    pub existing_volume_policy: ExistingVolumePolicy,
    /// PVCs that already existed at the new ordinals when the operation began, with their uids.
    #[serde(default)]
    #[serde(rename = "stale")]
    pub preexisting_pvc_uids_by_name: BTreeMap<String, String>,
    /// How new replicas get their data.
    #[serde(default)]
    pub seeding: Option<ReplicaSeeding>,
    /// One more than the highest ordinal that the StatefulSet has had during this operation. PVCs
    /// of lower ordinals may have been created by the operation itself.
    #[serde(rename = "reached")]
    pub first_unreached_ordinal: u32,
    /// The data loss that the user has accepted.
    #[serde(default)]
    #[serde(rename = "accepted")]
    pub accepted_loss: Option<DataLossToken>,
}

impl ScaleProcedure {
    /// Each loss that the user has accepted.
    pub(super) fn accepted_losses(&self) -> impl Iterator<Item = &str> {
        self.accepted_loss
            .iter()
            .flat_map(DataLossToken::individual_losses)
            .flat_map(|part| part.split(','))
    }
}

/// What becomes of volumes that already exist at the new ordinals (safety D5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ExistingVolumePolicy {
    /// Refuses to scale out if volumes already exist at the new ordinals.
    #[default]
    Refuse,
    Reuse,
    /// Deletes the volumes that already exist at the new ordinals.
    Prune,
}

/// How new replicas get their data: what they replicate from, and what has been created for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaSeeding {
    #[serde(rename = "formation")]
    pub topology: ExpectedTopology,
    #[serde(rename = "first")]
    pub first_new_ordinal: u32,
    /// The value of the annotation [`super::CREATED_BY_ANNOTATION`] on the PVCs that this operation
    /// creates.
    #[serde(rename = "mark")]
    pub operation_id: String,
    /// The names and uids of the PVCs that this operation has created.
    #[serde(default)]
    #[serde(rename = "made")]
    pub created_pvc_uids_by_name: BTreeMap<String, String>,
    /// The new ordinals whose volumes already hold a complete copy of the donor's data.
    #[serde(default)]
    #[serde(rename = "seeded")]
    pub seeded_ordinals: BTreeSet<Ordinal>,
}
