//! What an operation does to each PVC.

use serde::{Deserialize, Serialize};

use crate::decide::finding::{NextCommand, Rule};
use crate::decide::operation::plan::Loss;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::volumes::Volume;

#[derive(Clone, Debug)]
pub struct VolumeReport {
    pub outcome: VolumeOutcome,
    /// One sentence.
    pub message: String,
    /// Why it stopped early.
    pub rule: Option<&'static Rule>,
    pub items: Vec<Item>,
    pub notes: Vec<String>,
    pub next: Vec<NextCommand>,
    /// Jobs whose deletion is not confirmed.
    pub left: Vec<String>,
}

impl VolumeReport {
    /// Unless it is a plan, the PVCs that are still to do were not reached. `why` is the reason, given at the first of them.
    #[must_use]
    pub fn new(outcome: VolumeOutcome, items: &[Item], mut why: Option<&str>) -> Self {
        let is_plan = matches!(outcome, VolumeOutcome::Planned | VolumeOutcome::Denied);
        let mut items = items.to_vec();
        for item in items.iter_mut().filter(|item| item.is_open() && !is_plan) {
            let has_failed =
                why.is_some() && matches!(outcome, VolumeOutcome::Failed | VolumeOutcome::TimedOut);
            item.did = match item.did {
                _ if has_failed => Did::Failed,
                Did::Growing => Did::Pending,
                _ => Did::NotReached,
            };
            if let Some(why) = why.take() {
                why.clone_into(&mut item.because);
            }
        }
        Self {
            outcome,
            message: String::new(),
            rule: None,
            items,
            notes: Vec::new(),
            next: Vec::new(),
            left: Vec::new(),
        }
    }

    #[must_use]
    pub fn count(&self, did: Did) -> usize {
        self.items.iter().filter(|item| item.did == did).count()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeOutcome {
    Done,
    NothingToDo,
    Planned,
    /// Of a dry run: the API server would reject it.
    Denied,
    Declined,
    NoTerminal,
    /// The cluster changed before the end.
    Stopped,
    TimedOut,
    Failed,
}

/// One PVC.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub name: String,
    pub uid: String,
    pub ordinal: Ordinal,
    pub did: Did,
    pub because: String,
    /// The loss that has to be accepted before it is deleted.
    pub loss: Option<Loss>,
    /// `persistentVolumeReclaimPolicy` of its volume.
    pub reclaim: Fact<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Did {
    Deleted,
    /// The API server has accepted the deletion, but the PVC still exists.
    Going,
    Kept,
    WouldDelete,
    /// A helper pod would read it first, and its contents decide.
    WouldRead,
    Expanded,
    /// Kubernetes completes it later, for example when a pod mounts it.
    Pending,
    WouldExpand,
    /// The size was requested, and is not reached yet.
    Growing,
    Failed,
    NotReached,
}

impl Item {
    pub fn new(volume: &Volume, ordinal: Ordinal, did: Did, because: impl Into<String>) -> Self {
        let (name, uid, reclaim) = (
            volume.name.clone(),
            volume.uid.clone(),
            Fact::Unknown(Why::NotAsked),
        );
        Self {
            name,
            uid,
            ordinal,
            did,
            because: because.into(),
            loss: None,
            reclaim,
        }
    }

    /// Whether it is still to do.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        matches!(
            self.did,
            Did::WouldRead | Did::WouldDelete | Did::WouldExpand | Did::Growing
        )
    }

    /// What becomes of the data, if the PVC is deleted.
    #[must_use]
    pub fn consequence(&self) -> Option<String> {
        matches!(self.did, Did::WouldDelete | Did::Going | Did::Deleted).then(|| {
            match self.reclaim.known().map(String::as_str) {
                Ok("Retain") => {
                    "its PersistentVolume and the data stay (reclaim policy Retain)".to_owned()
                }
                Ok("Delete") if self.did == Did::Deleted => {
                    "its data was deleted as well (reclaim policy Delete)".to_owned()
                }
                Ok("Delete") => "its data is deleted as well (reclaim policy Delete)".to_owned(),
                Ok(policy) => format!("reclaim policy {policy}"),
                Err(why) => {
                    format!("its data is probably deleted as well (reclaim policy unknown: {why})")
                }
            }
        })
    }
}

#[must_use]
pub fn volumes(count: usize) -> String {
    if count == 1 {
        "1 volume".to_owned()
    } else {
        format!("{count} volumes")
    }
}

#[must_use]
pub const fn was(count: usize) -> &'static str {
    if count == 1 { "was" } else { "were" }
}
