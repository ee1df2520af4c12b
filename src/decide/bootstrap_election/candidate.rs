//! One data directory as a candidate: its position, the source of this position, and whether to
//! trust it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::exit::ServerAvailability;
use crate::model::disk::{DataDirState, ServerProcess, StateFile};
use crate::model::fact::{Fact, Why};
use crate::model::folders::is_within_folder;
use crate::model::kubernetes::PodLayout;
use crate::model::names::Ordinal;
use crate::model::recovered::{RecoveredBy, RecoveredPosition};
use crate::model::server::GaleraState;
use crate::model::server::Server;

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
    /// Position recovery in a helper pod was tried.
    pub was_recovery_tried: bool,
    /// Whether the files were read, and no server runs on them.
    pub was_read_while_stopped: bool,
    /// The data that would be lost by bootstrapping from this member. Empty if nothing would be
    /// lost, or if the member cannot be elected.
    pub losses: Vec<CandidateLoss>,
}

/// What is known about the Galera position of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportedPosition {
    Known(SourcedPosition),
    /// Position recovery shows that this directory never had a position.
    None,
    /// The position is unknown, for this reason.
    Unknown(String),
}

/// A Galera position (state UUID and seqno), and where it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourcedPosition {
    pub uuid: Uuid,
    pub seqno: u64,
    pub source: PositionSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionSource {
    /// The position was reported by the running server.
    Sql,
    /// `grastate.dat` after a graceful shutdown.
    Grastate,
    /// `--wsrep-recover` in a helper pod.
    Recovery,
    /// The position was read from the server log of the last start, which recovered it.
    StartLog,
}

/// Whether a data directory may be bootstrapped from.
#[derive(Clone, Debug, PartialEq)]
pub enum BootstrapEligibility {
    /// The directory is complete: nothing in its files rules it out.
    Complete,
    /// The directory is never chosen, whatever its position is (safety A3).
    Disqualified(Vec<Disqualification>),
    /// The files of the directory could not be read.
    Unread(Why),
}

/// Why a data directory is never chosen.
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
pub enum CandidateLoss {
    /// The write sets `first_seqno..=last_seqno`, which only `members` have. Fewer transactions may
    /// be lost than that, because membership changes also use seqnos.
    WriteSets {
        members: BTreeSet<Ordinal>,
        first_seqno: u64,
        last_seqno: u64,
    },
    /// All data that these members have under another state UUID.
    OtherStateUuid {
        uuid: Uuid,
        members: BTreeSet<Ordinal>,
    },
    /// An unknown amount of data that only `members` may have, because their positions are unknown.
    Unknown { members: BTreeSet<Ordinal> },
}

impl ElectionCandidate {
    /// The Galera position of this member if it is known, even if the member cannot be elected.
    #[must_use]
    pub const fn known_position(&self) -> Option<SourcedPosition> {
        match self.position {
            ReportedPosition::Known(position) => Some(position),
            ReportedPosition::None | ReportedPosition::Unknown(_) => None,
        }
    }

    /// The position, if this candidate may be chosen.
    #[must_use]
    pub fn electable_position(&self) -> Option<SourcedPosition> {
        self.known_position()
            .filter(|_| self.eligibility == BootstrapEligibility::Complete)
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
                (BootstrapEligibility::Unread(_), _) | (_, ReportedPosition::Unknown(_)) => true,
                // `grastate.dat` has a state UUID, but the database has none.
                (_, ReportedPosition::None) => !self.state_uuids.is_empty(),
                (_, ReportedPosition::Known(_)) => false,
            }
    }
}

/// What is known of one data directory and its server.
pub(super) struct ElectionMemberState<'a> {
    /// The result of querying the server, or `None` if the election uses only files.
    pub server: Option<&'a Fact<Server>>,
    pub files: Result<&'a DataDirState, &'a Why>,
    pub availability: ServerAvailability<'a>,
}

pub(super) type ElectionMemberStates<'a> = BTreeMap<Ordinal, ElectionMemberState<'a>>;

pub(super) fn build_candidate(
    layout: &PodLayout,
    participant: &ElectionMemberState<'_>,
    recovered: Option<&RecoveredPosition>,
) -> ElectionCandidate {
    let server = participant.server.and_then(|server| server.known().ok());
    let galera = server.and_then(|server| server.galera.as_ref());
    let datadir_problem = participant
        .files
        .ok()
        .and_then(|disk| check_datadir_on_volume(layout, disk));
    let disk = match &datadir_problem {
        Some(why) => Err(why),
        None => participant.files,
    };

    let reasons = disk.map(disqualifications).unwrap_or_default();
    let runs_without_galera = server.is_some() && galera.is_none();
    let eligibility = match disk {
        Err(why) => BootstrapEligibility::Unread(why.clone()),
        Ok(_) if runs_without_galera => BootstrapEligibility::Disqualified(
            [reasons, vec![Disqualification::WithoutGalera]].concat(),
        ),
        Ok(_) if !reasons.is_empty() => BootstrapEligibility::Disqualified(reasons),
        Ok(_) => BootstrapEligibility::Complete,
    };

    let position = if runs_without_galera {
        ReportedPosition::Unknown("its server runs with Galera switched off".to_owned())
    } else {
        best_position(disk.ok(), galera, participant.availability, recovered)
    };

    let file_uuid = disk
        .ok()
        .and_then(|disk| disk.grastate.parsed())
        .map(|state| state.uuid);
    let recovered_uuid = recovered
        .and_then(|recovered| recovered.position.known().ok())
        .map(|found| found.uuid);
    let server_uuid = galera.map(|galera| galera.status.local_state_uuid);
    let state_uuids = [file_uuid, recovered_uuid, server_uuid]
        .into_iter()
        .flatten()
        .filter(|uuid| !uuid.is_nil())
        .collect();

    let was_recovery_tried =
        recovered.is_some_and(|recovered| recovered.recovered_by == RecoveredBy::Helper);
    let safe_to_bootstrap = disk.is_ok_and(is_safe_to_bootstrap);
    let was_read_while_stopped = participant
        .files
        .is_ok_and(|disk| disk.process == ServerProcess::NotRunning);

    ElectionCandidate {
        was_read_while_stopped,
        position,
        state_uuids,
        eligibility,
        safe_to_bootstrap,
        was_recovery_tried,
        losses: Vec::new(),
    }
}

/// Returns an error if the server is stopped and its data directory is not on any volume of the
/// pod.
///
/// The path of a stopped server comes from its configuration files, and may be wrong. It would then
/// point to an empty directory of the image, and the election would ignore the member's real data.
fn check_datadir_on_volume(layout: &PodLayout, disk: &DataDirState) -> Option<Why> {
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
fn best_position(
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
        return ReportedPosition::Known(SourcedPosition {
            uuid,
            seqno,
            source: PositionSource::Sql,
        });
    }
    if galera.is_some() {
        return ReportedPosition::Unknown("its server reports no position".to_owned());
    }

    let helper_recovery =
        recovered.filter(|recovered| recovered.recovered_by == RecoveredBy::Helper);
    if let Some(recovered) = helper_recovery {
        return position_from_recovery(recovered, PositionSource::Recovery);
    }

    let Some(disk) = disk else {
        return ReportedPosition::Unknown("its files could not be read".to_owned());
    };
    if let Some((uuid, seqno)) = graceful_shutdown_position(disk) {
        return ReportedPosition::Known(SourcedPosition {
            uuid,
            seqno,
            source: PositionSource::Grastate,
        });
    }

    match recovered.map(|recovered| position_from_recovery(recovered, PositionSource::StartLog)) {
        Some(logged_position @ ReportedPosition::Known(_)) => logged_position,
        _ => ReportedPosition::Unknown(explain_unknown_position(disk, availability)),
    }
}

fn position_from_recovery(
    recovered: &RecoveredPosition,
    source: PositionSource,
) -> ReportedPosition {
    match &recovered.position {
        Fact::Unknown(why) => ReportedPosition::Unknown(why.to_string()),
        Fact::Known(found) => match (found.uuid_and_seqno(), found.seqno) {
            (Some((uuid, seqno)), _) => ReportedPosition::Known(SourcedPosition {
                uuid,
                seqno,
                source,
            }),
            (None, None) => ReportedPosition::None,
            (None, Some(_)) => ReportedPosition::Unknown(
                "its data has a zero UUID, so its position cannot be compared".to_owned(),
            ),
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
        .transfer_markers
        .iter()
        .filter(|mark| *mark != "wsrep_sst.pid")
        .cloned()
        .collect();
    if !marks.is_empty() {
        reasons.push(Disqualification::InterruptedTransfer(marks));
    }

    if !disk.is_initialised {
        reasons.push(Disqualification::NoDatabase);
    }
    match &disk.grastate {
        StateFile::Empty => reasons.push(Disqualification::EmptyGrastate),
        StateFile::Absent if disk.is_initialised => reasons.push(Disqualification::NoGrastate),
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
) -> Vec<CandidateLoss> {
    let Some(own) = candidates
        .get(&chosen)
        .filter(|own| own.eligibility == BootstrapEligibility::Complete)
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
            .map(|(uuid, members)| CandidateLoss::OtherStateUuid { uuid, members }),
    );

    if let Some(own_position) = own.known_position() {
        let ahead: BTreeMap<Ordinal, u64> = others()
            .filter_map(|(ordinal, other)| Some((*ordinal, other.known_position()?)))
            .filter(|(_, other)| {
                other.uuid == own_position.uuid && other.seqno > own_position.seqno
            })
            .map(|(ordinal, other)| (ordinal, other.seqno))
            .collect();
        if let Some(last_seqno) = ahead.values().copied().max() {
            losses.push(CandidateLoss::WriteSets {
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
        losses.push(CandidateLoss::Unknown { members });
    }

    losses
}
