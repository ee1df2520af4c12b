//! `pvc …`: lists PVCs, deletes left-over ones, and expands volumes, one at a time.

pub mod expand;
mod guard;
pub mod list;
pub mod prune;
pub mod read;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::api::Api;
use crate::api::objects::{ByNamespace, Scope};
use crate::api::volumes::{get_reclaim_policies, list_mounts, list_volumes, volumes};
use crate::decide::finding::{NextCommand, Rule};
use crate::decide::operation::plan::{Loss, Refusal};
use crate::decide::volumes::prune::Mounts;
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::volumes::Volume;
use crate::observe::within;

use super::prepare::unseen;

/// The result of such a command.
pub enum VolumesEnd {
    /// Nothing was changed.
    Refused(Refusal),
    Report(VolumeReport),
}

/// The result for each volume.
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

impl VolumeOutcome {
    #[must_use]
    pub const fn exit(self) -> Exit {
        match self {
            Self::Done | Self::NothingToDo | Self::Planned => Exit::Ok,
            Self::Declined => Exit::Declined,
            Self::NoTerminal | Self::Stopped => Exit::Refused,
            Self::TimedOut => Exit::TimedOut,
            Self::Denied | Self::Failed => Exit::Failed,
        }
    }
}

/// One PVC.
#[derive(Clone, Debug)]
pub struct Item {
    pub volume: Volume,
    pub ordinal: Ordinal,
    pub did: Did,
    pub because: String,
    /// The loss that has to be accepted before it is deleted.
    pub loss: Option<Loss>,
    /// `persistentVolumeReclaimPolicy` of its volume.
    pub reclaim: Fact<String>,
    /// The response of the API server to a dry run of the change.
    pub server: Option<Result<(), Why>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Did {
    Deleted,
    /// The API server has accepted the deletion, but the PVC still exists.
    Going,
    Kept,
    WouldDelete,
    /// A helper pod would read it first, and its contents decide.
    WouldRead,
    Expanded,
    /// Its file system grows when a pod mounts it.
    Pending,
    WouldExpand,
    Failed,
    NotReached,
}

impl Item {
    fn new(volume: &Volume, ordinal: Ordinal, did: Did, because: impl Into<String>) -> Self {
        Self {
            volume: volume.clone(),
            ordinal,
            did,
            because: because.into(),
            loss: None,
            reclaim: Fact::Unknown(Why::NotAsked),
            server: None,
        }
    }
}

/// Every PVC of the namespace, which is required.
async fn needed_volumes(api: &Api, namespace: &str) -> Result<Vec<Volume>, Failure> {
    list_volumes(api, namespace).await.known().cloned().map_err(|why| unlisted("its PVCs", why))
}

/// Every PVC of each namespace.
async fn volumes_in(api: &Api, scope: Scope<'_>) -> Result<ByNamespace<Volume>, Failure> {
    volumes(api, scope).await.known().cloned().map_err(|why| unlisted("PVCs", why))
}

/// Which pods mount which PVCs.
async fn needed_mounts(api: &Api, namespace: &str) -> Result<Mounts, Failure> {
    list_mounts(api, namespace).await.known().cloned().map_err(|why| unlisted("its pods", why))
}

fn unlisted(what: &str, why: &Why) -> Failure {
    match why {
        Why::Forbidden(permission) => Failure::new(Kind::Forbidden, format!("listing {what} is forbidden"))
            .hint(format!("you need the permission to {permission}")),
        why => unseen(why.clone()),
    }
}

/// Adds the reclaim policy of each volume. Optional.
async fn tell_reclaim(api: &Api, items: &mut [Item], limit: Duration) {
    let names: BTreeSet<&str> = items.iter().filter_map(|item| item.volume.volume.as_deref()).collect();
    let policies = within(limit, get_reclaim_policies(api, names)).await;
    for item in items {
        let name = item.volume.volume.clone().unwrap_or_default();
        item.reclaim = policies.clone().known().map_err(Clone::clone).map_or_else(Fact::Unknown, |policies| {
            policies.get(&name).cloned().map_or_else(|| Fact::Unknown(Why::Failed("it has no volume".to_owned())), Fact::Known)
        });
    }
}
