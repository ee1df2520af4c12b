//! One data directory as a candidate: its position, the source of this position, and whether to
//! trust it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::cluster::folders::is_within_folder;
use model::cluster::server::{GaleraState, Server};
use model::fact::{Fact, Why};
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::kubernetes::PodLayout;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::evidence::exit::ServerAvailability;

/// One data directory as a candidate for the bootstrap node.
#[derive(Clone, Debug, PartialEq)]
pub struct ElectionCandidate {
    pub position: ReportedPosition,
    /// All state UUIDs, except the nil UUID, that were found for this member: in its files, from
    /// its server, or by position recovery.
    pub state_uuids: BTreeSet<Uuid>,
    pub eligibility: BootstrapEligibility,
    /// The `safe_to_bootstrap` flag as Galera reads it: true if `grastate.dat` is missing, false if
    /// only the line is missing. The election uses it only as a hint.
    pub safe_to_bootstrap: bool,
    /// Whether a helper pod has tried to recover the member's Galera position with
    /// `--wsrep-recover`.
    pub was_position_recovery_tried: bool,
    /// Whether the member's data directory was read while no server was running on it.
    pub was_read_while_stopped: bool,
    /// Whether it is a canary that is ahead of a held-back member only by a change of membership.
    pub leads_without_data: bool,
    /// The data that would be lost by bootstrapping from this member. Empty if nothing would be
    /// lost, or if the member cannot be elected.
    pub data_lost_if_elected: Vec<BootstrapDataLoss>,
}

/// What is known about the Galera position of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportedPosition {
    Known(GaleraPositionWithOrigin),
    /// The data directory never had a Galera position, as `--wsrep-recover` has shown.
    NeverHadPosition,
    /// The Galera position of the data directory is unknown. The text says why.
    Unknown(String),
}

/// A Galera position (state UUID and seqno), and where it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GaleraPositionWithOrigin {
    pub uuid: Uuid,
    pub seqno: u64,
    pub origin: GaleraPositionOrigin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GaleraPositionOrigin {
    /// The position was reported by the running server.
    RunningServer,
    /// The position was read from `grastate.dat` after a graceful shutdown.
    Grastate,
    /// The position was found by running `--wsrep-recover` in a helper pod.
    WsrepRecover,
    /// The position was read from the log of the last server start, which recovered it.
    StartupLog,
}

/// Whether a data directory may be bootstrapped from.
#[derive(Clone, Debug, PartialEq)]
pub enum BootstrapEligibility {
    /// The cluster may be bootstrapped from this data directory: nothing in its files rules that
    /// out.
    Eligible,
    /// The directory is never chosen, whatever its position is (safety A3).
    Disqualified(Vec<Disqualification>),
    /// The files of the directory could not be read.
    FilesUnreadable(Why),
}

/// Why a data directory must not be used to bootstrap the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Disqualification {
    /// A state transfer into the directory was interrupted, and left these marker files.
    InterruptedTransfer(Vec<String>),
    /// `grastate.dat` has 0 bytes: the first state transfer was never completed.
    EmptyGrastate,
    /// The state UUID is all zeros, which is how Galera marks data that must not be trusted.
    ZeroUuid,
    /// There is a database, but no `grastate.dat`.
    NoGrastate,
    /// `grastate.dat` cannot be parsed, for this reason.
    DamagedGrastate(String),
    /// The directory contains no database.
    NoDatabase,
    /// The server runs without Galera, so its data changes independently of the cluster.
    WithoutGalera,
}

/// Data that is lost if the cluster is bootstrapped from a particular member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapDataLoss {
    /// The write sets `first_seqno..=last_seqno` are lost, because only `members` have them. Some
    /// of these seqnos may be membership changes rather than transactions.
    WriteSets {
        members: BTreeSet<Ordinal>,
        first_seqno: u64,
        last_seqno: u64,
    },
    /// All data that `members` have under the state UUID `uuid` is lost, because the bootstrap node
    /// has another state UUID.
    OtherStateUuid {
        uuid: Uuid,
        members: BTreeSet<Ordinal>,
    },
    /// An unknown amount of data may be lost, because the Galera positions of `members` are
    /// unknown.
    Unknown { members: BTreeSet<Ordinal> },
}

impl ElectionCandidate {
    /// The Galera position of this member if it is known, even if the member cannot be elected.
    #[must_use]
    pub const fn known_position(&self) -> Option<GaleraPositionWithOrigin> {
        match self.position {
            ReportedPosition::Known(position) => Some(position),
            ReportedPosition::NeverHadPosition | ReportedPosition::Unknown(_) => None,
        }
    }

    /// Returns the candidate's Galera position, or `None` if it is unknown or the candidate is not
    /// eligible as the bootstrap node.
    #[must_use]
    pub fn electable_position(&self) -> Option<GaleraPositionWithOrigin> {
        self.known_position()
            .filter(|_| self.eligibility == BootstrapEligibility::Eligible)
    }

    /// The position up to which the member may have transactions.
    pub(super) fn data_position(&self) -> Option<GaleraPositionWithOrigin> {
        let mut position = self.known_position()?;
        position.seqno -= u64::from(self.leads_without_data);
        Some(position)
    }

    /// Whether the data directory may contain committed rows that other members lack. This is false
    /// for an empty directory. It is also false after an incomplete SST, because the cluster had
    /// already discarded the member's old data when the transfer began.
    #[must_use]
    pub fn may_have_unique_data(&self) -> bool {
        let is_discarded = |reason: &Disqualification| {
            matches!(
                reason,
                Disqualification::InterruptedTransfer(_)
                    | Disqualification::EmptyGrastate
                    | Disqualification::NoDatabase
            )
        };
        !matches!(&self.eligibility, BootstrapEligibility::Disqualified(reasons) if reasons.iter().any(is_discarded))
    }

    /// Whether the data directory may contain committed rows that other members lack, and its
    /// position is unknown.
    #[must_use]
    pub fn may_have_unknown_data(&self) -> bool {
        self.may_have_unique_data()
            && match (&self.eligibility, &self.position) {
                (BootstrapEligibility::FilesUnreadable(_), _)
                | (_, ReportedPosition::Unknown(_)) => true,
                // `grastate.dat` has a state UUID, but the database has none.
                (_, ReportedPosition::NeverHadPosition) => !self.state_uuids.is_empty(),
                (_, ReportedPosition::Known(_)) => false,
            }
    }
}

/// What the bootstrap election knows about one member: the state of its server and of its data
/// directory.
pub(super) struct ElectionMemberState<'a> {
    /// The result of querying the server, or `None` if the election uses only files.
    pub server: Option<&'a Fact<Server>>,
    pub datadir_state: Result<&'a DataDirState, &'a Why>,
    pub availability: ServerAvailability<'a>,
}

pub(super) type ElectionMemberStates<'a> = BTreeMap<Ordinal, ElectionMemberState<'a>>;

pub(super) fn build_candidate(
    layout: &PodLayout,
    participant: &ElectionMemberState<'_>,
    recovered: Option<&RecoveredPosition>,
) -> ElectionCandidate {
    let server = participant.server.and_then(|server| server.known());
    let galera = server.and_then(|server| server.galera.as_ref());
    let datadir_problem = participant
        .datadir_state
        .ok()
        .and_then(|disk| datadir_outside_volume_error(layout, disk));
    let disk = match &datadir_problem {
        Some(why) => Err(why),
        None => participant.datadir_state,
    };

    let reasons = disk.map(disqualifications).unwrap_or_default();
    let runs_without_galera = server.is_some() && galera.is_none();
    let eligibility = match disk {
        Err(why) => BootstrapEligibility::FilesUnreadable(why.clone()),
        Ok(_) if runs_without_galera => BootstrapEligibility::Disqualified(
            [reasons, vec![Disqualification::WithoutGalera]].concat(),
        ),
        Ok(_) if !reasons.is_empty() => BootstrapEligibility::Disqualified(reasons),
        Ok(_) => BootstrapEligibility::Eligible,
    };

    let position = if runs_without_galera {
        ReportedPosition::Unknown("its server runs with Galera switched off".to_owned())
    } else {
        most_reliable_position(disk.ok(), galera, participant.availability, recovered)
    };

    let file_uuid = disk
        .ok()
        .and_then(|disk| disk.grastate.parsed())
        .map(|state| state.uuid);
    let recovered_uuid = recovered
        .and_then(|recovered| recovered.position.known())
        .map(|found| found.uuid);
    let server_uuid = galera.map(|galera| galera.status.local_state_uuid);
    let state_uuids = [file_uuid, recovered_uuid, server_uuid]
        .into_iter()
        .flatten()
        .filter(|uuid| !uuid.is_nil())
        .collect();

    let was_position_recovery_tried =
        recovered.is_some_and(|recovered| recovered.recovered_by == RecoveredBy::HelperPod);
    let safe_to_bootstrap = disk.is_ok_and(is_safe_to_bootstrap);
    let was_read_while_stopped = participant
        .datadir_state
        .is_ok_and(|disk| disk.process == ServerProcess::NotRunning);

    ElectionCandidate {
        was_read_while_stopped,
        position,
        state_uuids,
        eligibility,
        safe_to_bootstrap,
        was_position_recovery_tried,
        leads_without_data: false,
        data_lost_if_elected: Vec::new(),
    }
}

/// Returns an error if the server is stopped and its data directory is not on any volume of the
/// pod.
///
/// The path of a stopped server comes from its configuration files, and may be wrong. It would then
/// point to an empty directory of the image, and the election would ignore the member's real data.
fn datadir_outside_volume_error(layout: &PodLayout, disk: &DataDirState) -> Option<Why> {
    let is_on_mount = layout
        .mounts
        .iter()
        .any(|mount| is_within_folder(&disk.datadir, &mount.path));
    let text = || {
        format!(
            "the data directory {} is on no volume of the pod",
            disk.datadir
        )
    };
    (disk.process == ServerProcess::NotRunning && !is_on_mount).then(|| Why::Failed(text()))
}

/// Returns the member's Galera position from the best available source. In order of preference: the
/// running server, a position recovery by this command, `grastate.dat` after a graceful shutdown,
/// and the log of the last start.
fn most_reliable_position(
    disk: Option<&DataDirState>,
    galera: Option<&GaleraState>,
    availability: ServerAvailability<'_>,
    recovered: Option<&RecoveredPosition>,
) -> ReportedPosition {
    let status = galera
        .map(|galera| &galera.status)
        .filter(|status| !status.local_state_uuid.is_nil());
    if let Some((uuid, seqno)) =
        status.and_then(|status| Some((status.local_state_uuid, status.last_committed?)))
    {
        return ReportedPosition::Known(GaleraPositionWithOrigin {
            uuid,
            seqno,
            origin: GaleraPositionOrigin::RunningServer,
        });
    }
    if galera.is_some() {
        return ReportedPosition::Unknown("its server reports no position".to_owned());
    }

    let helper_recovery =
        recovered.filter(|recovered| recovered.recovered_by == RecoveredBy::HelperPod);
    if let Some(recovered) = helper_recovery {
        return position_from_recovery(recovered, GaleraPositionOrigin::WsrepRecover);
    }

    let Some(disk) = disk else {
        return ReportedPosition::Unknown("its files could not be read".to_owned());
    };
    if let Some((uuid, seqno)) = graceful_shutdown_position(disk) {
        return ReportedPosition::Known(GaleraPositionWithOrigin {
            uuid,
            seqno,
            origin: GaleraPositionOrigin::Grastate,
        });
    }

    match recovered
        .map(|recovered| position_from_recovery(recovered, GaleraPositionOrigin::StartupLog))
    {
        Some(logged_position @ ReportedPosition::Known(_)) => logged_position,
        _ => ReportedPosition::Unknown(explain_unknown_position(disk, availability)),
    }
}

const ZERO_UUID_IN_DATA: &str = "its data has a zero UUID, so its position cannot be compared";

impl ElectionCandidate {
    #[must_use]
    pub fn has_zero_uuid_in_data(&self) -> bool {
        matches!(&self.position, ReportedPosition::Unknown(why) if why == ZERO_UUID_IN_DATA)
    }

    /// Whether only a zero UUID, in `grastate.dat` or in the data, keeps it from being compared.
    #[must_use]
    pub fn has_only_zero_uuid(&self) -> bool {
        match &self.eligibility {
            BootstrapEligibility::Disqualified(reasons) => *reasons == [Disqualification::ZeroUuid],
            BootstrapEligibility::Eligible => self.has_zero_uuid_in_data(),
            BootstrapEligibility::FilesUnreadable(_) => false,
        }
    }
}

fn position_from_recovery(
    recovered: &RecoveredPosition,
    origin: GaleraPositionOrigin,
) -> ReportedPosition {
    match &recovered.position {
        Fact::Unknown(why) => ReportedPosition::Unknown(why.to_string()),
        Fact::Known(found) => match (found.uuid_and_seqno(), found.seqno) {
            (Some((uuid, seqno)), _) => ReportedPosition::Known(GaleraPositionWithOrigin {
                uuid,
                seqno,
                origin,
            }),
            (None, None) => ReportedPosition::NeverHadPosition,
            (None, Some(_)) => ReportedPosition::Unknown(ZERO_UUID_IN_DATA.to_owned()),
        },
    }
}

/// Returns the state UUID and seqno from `grastate.dat`, but only after a graceful shutdown, which
/// removes `gvwstate.dat`.
///
/// A server that was killed while Galera was paused also leaves a seqno, but a wrong one. In a
/// test, trusting that seqno lost four committed rows.
fn graceful_shutdown_position(disk: &DataDirState) -> Option<(Uuid, u64)> {
    let state = disk.grastate.parsed().filter(|_| {
        disk.gvwstate == StateFile::Absent && disk.process == ServerProcess::NotRunning
    })?;
    state
        .seqno
        .filter(|_| !state.uuid.is_nil())
        .map(|seqno| (state.uuid, seqno))
}

fn explain_unknown_position(disk: &DataDirState, availability: ServerAvailability<'_>) -> String {
    let seqno = disk.grastate.parsed().and_then(|state| state.seqno);
    let why = match (&disk.process, seqno) {
        (ServerProcess::Running { .. }, _)
            if availability == ServerAvailability::NotAcceptingSql =>
        {
            "its server runs and takes no statements"
        }
        (ServerProcess::Running { .. }, _) => "its server runs",
        (ServerProcess::NotRunning, Some(_)) => {
            "it has a seqno, and gvwstate.dat shows that its server did not stop cleanly"
        }
        (ServerProcess::NotRunning, None) => {
            "no position was saved (seqno -1): the server was killed, or a later start failed"
        }
    };
    why.to_owned()
}

fn disqualifications(disk: &DataDirState) -> Vec<Disqualification> {
    let mut reasons = Vec::new();
    // Older journals contain marks that a donor leaves, too.
    let marks: Vec<String> = disk
        .sst_marker_files
        .iter()
        .filter(|mark| *mark != "wsrep_sst.pid")
        .cloned()
        .collect();
    if !marks.is_empty() {
        reasons.push(Disqualification::InterruptedTransfer(marks));
    }

    if !disk.has_mysql_schema {
        reasons.push(Disqualification::NoDatabase);
    }
    match &disk.grastate {
        StateFile::Empty => reasons.push(Disqualification::EmptyGrastate),
        StateFile::Absent if disk.has_mysql_schema => reasons.push(Disqualification::NoGrastate),
        StateFile::Malformed { problem, .. } => {
            reasons.push(Disqualification::DamagedGrastate(problem.clone()));
        }
        StateFile::Parsed(state) if state.uuid.is_nil() => reasons.push(Disqualification::ZeroUuid),
        StateFile::Absent | StateFile::Parsed(_) => {}
    }

    reasons
}

fn is_safe_to_bootstrap(disk: &DataDirState) -> bool {
    match &disk.grastate {
        StateFile::Absent => true,
        StateFile::Parsed(state) => state.safe_to_bootstrap == Some(true),
        StateFile::Empty | StateFile::Malformed { .. } => false,
    }
}

/// The data that the other candidates have and `chosen` lacks.
pub(super) fn losses_if_chosen(
    chosen: Ordinal,
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
) -> Vec<BootstrapDataLoss> {
    let Some(own) = candidates
        .get(&chosen)
        .filter(|own| own.eligibility == BootstrapEligibility::Eligible)
    else {
        return Vec::new();
    };
    let others = || {
        candidates
            .iter()
            .filter(|(ordinal, other)| **ordinal != chosen && other.may_have_unique_data())
    };

    let mut losses = Vec::new();
    let mut erased: BTreeMap<Uuid, BTreeSet<Ordinal>> = BTreeMap::new();
    for (ordinal, other) in others() {
        for uuid in other.state_uuids.difference(&own.state_uuids) {
            erased.entry(*uuid).or_default().insert(*ordinal);
        }
    }
    losses.extend(
        erased
            .into_iter()
            .map(|(uuid, members)| BootstrapDataLoss::OtherStateUuid { uuid, members }),
    );

    if let Some(own_position) = own.known_position() {
        let ahead: BTreeMap<Ordinal, u64> = others()
            .filter_map(|(ordinal, other)| Some((*ordinal, other.data_position()?)))
            .filter(|(_, other)| {
                other.uuid == own_position.uuid && other.seqno > own_position.seqno
            })
            .map(|(ordinal, other)| (ordinal, other.seqno))
            .collect();
        if let Some(last_seqno) = ahead.values().copied().max() {
            losses.push(BootstrapDataLoss::WriteSets {
                members: ahead.into_keys().collect(),
                first_seqno: own_position.seqno + 1,
                last_seqno,
            });
        }
    }

    // If its own position is unknown, it is unknown what the others have more than it.
    let unknown = others().filter(|(_, other)| {
        other.may_have_unknown_data()
            || (own.known_position().is_none() && !other.state_uuids.is_empty())
    });
    let members: BTreeSet<Ordinal> = unknown.map(|(ordinal, _)| *ordinal).collect();
    if !members.is_empty() {
        losses.push(BootstrapDataLoss::Unknown { members });
    }

    losses
}
