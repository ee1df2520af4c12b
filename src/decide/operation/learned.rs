//! The results of steps.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decide::helper::TrialResult;
use crate::model::backup::Dump;
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::outside::OutsideVolume;
use crate::model::recovered::Recovered;
use crate::model::version::Version;

use super::restore::staged::StepResult;
use super::stopped::Closed;

/// The results of a step.
#[derive(Default)]
pub struct Learned {
    pub closed: BTreeMap<Ordinal, Closed>,
    pub files: BTreeMap<Ordinal, Disk>,
    /// Files that could not be read: of which pod, and why.
    pub unread: BTreeMap<Ordinal, (String, Why)>,
    /// The files of volumes that belong to no member.
    pub volumes: BTreeMap<Ordinal, Fact<Disk>>,
    /// Jobs whose deletion is not confirmed.
    pub left: Vec<String>,
    pub positions: BTreeMap<Ordinal, Recovered>,
    /// The volumes of other StatefulSets, by member.
    pub outside: BTreeMap<String, OutsideVolume>,
    pub tried: Option<Tried>,
    pub trial: Option<TrialResult>,
    /// How long no client could write during a switchover.
    pub unwritable: Option<Duration>,
    /// What databases held before a restore.
    pub saved: Option<Saved>,
    pub restore_step: Option<StepResult>,
    /// PVCs that were created, and their uids.
    pub claims: BTreeMap<String, String>,
}

impl Learned {
    #[must_use]
    pub fn of_restore(result: StepResult) -> Self {
        Self {
            restore_step: Some(result),
            ..Self::default()
        }
    }
}

/// The result of starting the image once without any volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Tried {
    /// The version that its server reports.
    Version(Version),
    /// It does not start, or contains no server.
    Unusable(String),
    /// There is no Galera library at this path.
    NoProvider(String),
}

/// What databases held before a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Saved {
    /// `None`: there was none of these databases.
    pub dump: Option<Dump>,
    pub databases: Vec<String>,
}
