//! What the journal stores about a scale operation.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::operation::formation::Formation;
use crate::decide::operation::plan::Loss;
use crate::model::names::Ordinal;

/// What the user requests.
#[derive(Clone, Debug)]
pub struct ScaleRequest {
    pub replicas: u32,
    /// The number that is required now (`--current-replicas`).
    pub current: Option<u32>,
    pub volumes: Volumes,
    /// What may be lost, in the words of the refusal that named it.
    pub accepted: Option<Loss>,
}

impl ScaleRequest {
    pub fn flags(&self) -> String {
        let volumes = match self.volumes {
            Volumes::Refuse => "",
            Volumes::Reuse => " --reuse-pvcs",
            Volumes::Prune => " --prune-pvcs",
        };
        format!(" --replicas {}{volumes}", self.replicas)
    }
}

/// A scale operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Scale {
    /// The desired number of members.
    pub replicas: u32,
    /// The state UUID of a Galera cluster. `None`: asynchronous replication.
    pub history: Option<Uuid>,
    pub volumes: Volumes,
    /// PVCs that already existed at the new ordinals when the operation began, with their uids.
    #[serde(default)]
    pub stale: BTreeMap<String, String>,
    /// How new replicas get their data.
    #[serde(default)]
    pub seeding: Option<Seeding>,
    /// The highest end that the range ever had: this operation may have created the PVCs below it.
    pub reached: u32,
    /// The data loss that the user has accepted.
    #[serde(default)]
    pub accepted: Option<Loss>,
}

impl Scale {
    /// Each loss that the user has accepted.
    pub(super) fn accepts(&self) -> impl Iterator<Item = &str> {
        self.accepted
            .iter()
            .flat_map(Loss::parts)
            .flat_map(|words| words.split(','))
    }
}

/// What becomes of volumes that already exist at the new ordinals (safety D5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Volumes {
    /// The operation is refused.
    #[default]
    Refuse,
    Reuse,
    /// They are deleted.
    Prune,
}

/// What new replicas replicate from, and what was created for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Seeding {
    pub formation: Formation,
    /// The lowest ordinal that is new.
    pub first: u32,
    /// The value of [`super::MADE_BY`] on PVCs of this operation.
    pub mark: String,
    /// PVCs that it has created, with their uids.
    #[serde(default)]
    pub made: BTreeMap<String, String>,
    /// Ordinals whose volumes have a complete copy.
    #[serde(default)]
    pub seeded: BTreeSet<Ordinal>,
}
