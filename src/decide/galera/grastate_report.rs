//! What was found in the state files of a Galera cluster, and which helper pods that took.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::galera::bootstrap_election::Election;
use crate::decide::helper::Helper;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Why;
use crate::model::galera::recovered::RecoveredPosition;
use crate::model::names::Ordinal;

/// Everything that `galera grastate` has read and done.
#[derive(Clone, Debug)]
pub struct GrastateReport {
    pub snapshot: Snapshot,
    pub election: Election,
    pub recovered_positions: BTreeMap<Ordinal, RecoveredPosition>,
    /// The members whose data directories were read by a helper pod.
    pub members_read_by_helper: BTreeSet<Ordinal>,
    /// Helper pods that were planned, in order.
    pub planned_helpers: Vec<PlannedHelper>,
    /// Why some of the planned helper pods were not created.
    pub helper_skip_reason: Option<HelperSkipReason>,
    /// Why positions were not recovered, although that was requested.
    pub recovery_skip_reason: Option<String>,
}

#[derive(Clone, Debug)]
pub struct PlannedHelper {
    pub helper: Helper,
    pub state: HelperState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelperState {
    Planned,
    /// The API server would accept the helper pod.
    AcceptedInDryRun,
    /// The API server would reject the helper pod, for this reason.
    DeniedInDryRun(Why),
    /// The helper pod has run, and its Job was removed.
    Finished,
}

/// Why planned helper pods were not created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelperSkipReason {
    DryRun,
    DeniedByApiServer,
    DeclinedByUser,
    NoTerminalToConfirm,
}
