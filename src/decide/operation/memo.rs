//! What every operation keeps in its journal, because the cluster does not show it any more, or not yet. What only those of one kind keep
//! is in [`super::task`].

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::helper::TrialResult;
use crate::model::disk::Disk;
use crate::model::fact::Why;
use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;
use crate::model::operator::Steering;
use crate::model::outside::OutsideRecord;
use crate::model::recovered::Recovered;
use crate::model::snapshot::Snapshot;

use super::action::Range;
use super::departure::Departure;
use super::plan::Loss;
use super::stopped::{BootstrapNode, Closed};

/// What the cluster does not show any more, or not yet. Kept in the journal; no secret is ever part of it (safety E2).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Memo {
    /// The range before the first step, or, of a start, before the stop.
    pub range: Range,
    /// `whenScaled` was `Delete` then.
    pub deleted_claims: bool,
    /// The bootstrap node. Of a stop: the member that stops last. Of a recovery: `None` before the election.
    #[serde(default)]
    #[serde(rename = "founder")]
    pub bootstrap_node: Option<BootstrapNode>,
    /// State files as the helper pods read them.
    #[serde(default)]
    pub closed: BTreeMap<Ordinal, Closed>,
    /// Of a start: the position of the member that stopped last.
    #[serde(default)]
    pub stopped_at: Option<Closed>,
    /// The values of the range that this operation may have left: the last one it wrote, and the one before if the answer to
    /// that is unknown. Any other value was written by another client.
    pub ranges: Vec<Range>,
    /// The settings of mariadb-operator before the first step, or, of a start, before the stop. `None`: they are not changed.
    #[serde(default)]
    pub steering: Option<Steering>,
    /// The settings that this operation may have left, like `ranges`.
    #[serde(default)]
    pub steerings: Vec<Steering>,
    /// The record of the stop was written, or removed.
    #[serde(default)]
    pub recorded: bool,
    /// A server was started on the files of the bootstrap node, so what was read of them is outdated.
    #[serde(default, rename = "founded")]
    pub bootstrapped: bool,
    /// The bootstrap pod has ended once, and all data directories were read again for a new election (safety A8).
    #[serde(default)]
    pub begun_again: bool,
    /// Joiners that were restarted once because their first start failed.
    #[serde(default)]
    pub restarted: BTreeSet<Ordinal>,
    /// The step that stopped a pod because it had bootstrapped a second cluster.
    #[serde(default)]
    pub stray: Option<String>,
    /// The image of each pod's database container before, by pod: what it really ran (safety B8).
    #[serde(default)]
    pub images: BTreeMap<String, String>,
    /// `status.updateRevision` of the StatefulSet: if it changes, the pod template was changed.
    pub revision: String,
    /// Of a recovery: its results so far.
    #[serde(default)]
    pub recovery: Recovery,
    /// Of an upgrade and a restart: how the pods went that were replaced.
    #[serde(default)]
    pub departures: BTreeMap<Ordinal, Departure>,
    /// Of one that bootstraps the cluster, or stops it: whether a start was tried, and what that showed.
    #[serde(default)]
    pub trial: Option<TrialResult>,
    /// The only member has a `gvwstate.dat` that names it alone.
    #[serde(default)]
    pub formed: bool,
    #[serde(default)]
    pub written: Written,
}

/// How the spec of a StatefulSet without an operator was written before the first step: restored fields are written in the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Written {
    /// There was no `ordinals`.
    pub no_ordinals: bool,
    /// There was no `updateStrategy.rollingUpdate`.
    pub no_rolling_update: bool,
    /// Other containers, init containers among them, that had the server's image.
    pub same_image: BTreeSet<String>,
}

impl Written {
    #[must_use]
    pub fn of(set: &StatefulSet) -> Self {
        let same_image = set.layout.same_image().map(str::to_owned).collect();
        Self {
            no_ordinals: set.omits.ordinals,
            no_rolling_update: set.omits.rolling_update,
            same_image,
        }
    }
}

impl Memo {
    /// The memo at the beginning: the current state, without results.
    #[must_use]
    pub fn new(seen: &Snapshot) -> Self {
        let set = &seen.objects.stateful_set;
        let range = Range::of(set);
        Self {
            range,
            deleted_claims: set.deletes_claims_when_scaled,
            bootstrap_node: None,
            closed: BTreeMap::new(),
            stopped_at: None,
            ranges: vec![range],
            steering: None,
            steerings: Vec::new(),
            recorded: true,
            bootstrapped: false,
            begun_again: false,
            restarted: BTreeSet::new(),
            stray: None,
            images: images(seen),
            revision: set.update_revision.clone(),
            recovery: Recovery::default(),
            departures: BTreeMap::new(),
            trial: None,
            formed: false,
            written: Written::of(set),
        }
    }

    /// The bootstrap node, of an operation that knows it from the beginning.
    ///
    /// # Errors
    /// The journal does not name it.
    pub fn bootstrap_node(&self) -> Result<BootstrapNode, Why> {
        self.bootstrap_node
            .ok_or_else(|| Why::Failed("the journal does not name the bootstrap node".to_owned()))
    }
}

/// The image each database container really runs, by pod (safety B8).
fn images(seen: &Snapshot) -> BTreeMap<String, String> {
    let container = &seen.objects.stateful_set.layout.container;
    let pods = seen
        .members
        .values()
        .filter_map(|member| member.pod.as_ref());
    pods.filter_map(|pod| {
        // A container that never ran has none.
        let own = pod
            .containers
            .iter()
            .find(|known| known.name == *container && !known.image_id.is_empty())?;
        Some((pod.name.clone(), own.image_id.clone()))
    })
    .collect()
}

/// The results of a recovery.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// Data directories as they were read while no server ran, and as they were written since.
    #[serde(default)]
    pub files: BTreeMap<Ordinal, Disk>,
    /// Data directories that could not be read after several attempts, and why.
    #[serde(default)]
    pub unread: BTreeMap<Ordinal, Why>,
    /// The results of position recovery.
    #[serde(default)]
    pub positions: BTreeMap<Ordinal, Recovered>,
    /// The bootstrap node that the user has chosen. `None`: one is elected.
    #[serde(default)]
    pub choice: Option<Choice>,
    /// The members had time to find each other again, and did not.
    #[serde(default)]
    pub waited: bool,
    /// When it began, if the members were proven dead then. Their containers keep restarting, and may still find each other.
    #[serde(default)]
    pub began: Option<Timestamp>,
    /// `--hold-traffic`: clients are kept away from the bootstrap pod, and the user checks its data before others join (safety A10).
    #[serde(default)]
    pub holds: bool,
    /// It has stopped for that: a user who resumes it has checked the data.
    #[serde(default)]
    pub held: bool,
    /// Members whose `grastate.dat` was restored.
    #[serde(default)]
    pub restored: BTreeSet<Ordinal>,
    /// It began with a StatefulSet that was scaled to 0: the number of members that the user gave.
    #[serde(default)]
    pub members: Option<u32>,
    /// `metadata.generation` of the StatefulSet when the files were read. If it changes, servers may have run on them since.
    #[serde(default)]
    pub generation: Option<i64>,
    #[serde(default, skip_serializing_if = "OutsideRecord::is_empty")]
    pub outside: OutsideRecord,
    /// The trial start of the elected member. [`Memo::trial`] is that of the first ordinal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected_trial: Option<TrialResult>,
    /// The ordinal whose host name the bootstrap pod has, if not its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<Ordinal>,
}

impl Recovery {
    /// The same without results. Servers without quorum get the time to find the others once more.
    #[must_use]
    pub fn anew(&self, now: Timestamp) -> Self {
        let (choice, members) = (self.choice.clone(), self.members);
        Self {
            choice,
            members,
            began: Some(now),
            holds: self.holds,
            outside: OutsideRecord {
                volumes: BTreeMap::new(),
                ..self.outside.clone()
            },
            ..Self::default()
        }
    }

    /// Whether this belongs to a recovery, and not to another operation that reads files.
    #[must_use]
    pub const fn elects(&self) -> bool {
        self.began.is_some() || self.waited
    }
}

/// The bootstrap node that the user chose, and the loss that was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Choice {
    pub ordinal: Ordinal,
    #[serde(default)]
    pub accepted: Option<Loss>,
}
