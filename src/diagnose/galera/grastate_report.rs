//! What was found in the state files of a Galera cluster, and which helper pods that took.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::recovered::RecoveredPosition;
use model::names::Ordinal;
use model::volumes::disk::StateFile;

use crate::galera::bootstrap_election::{Election, ElectionOutcome};
use crate::galera::stop_record::{ClusterStopRecord, StoppedGrastate};
use crate::manifests::helper::Helper;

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
    /// The journal's record, if `stop` has stopped the cluster and the user may read it.
    pub stop_record: Option<Box<ClusterStopRecord>>,
}

impl GrastateReport {
    /// Whether `start` would bootstrap the elected member: it stopped last, and its files are as
    /// `stop` left them.
    #[must_use]
    pub fn can_start(&self) -> bool {
        if let Some(record) = &self.stop_record
            && let ElectionOutcome::Elected { ordinal, .. } = self.election.outcome
            && ordinal == record.last_stopped_member
            && let Some(recorded) = record.grastates.get(&ordinal)
            && let Some(member) = self.snapshot.members.get(&ordinal)
            && let Ok(files) = member.data_dir.as_result()
            && let StateFile::Parsed(grastate) = &files.grastate
        {
            StoppedGrastate::new(
                grastate,
                files.gvwstate != StateFile::Absent,
                &files.datadir,
            )
            .is_still_safe_to_bootstrap(recorded)
        } else {
            false
        }
    }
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
