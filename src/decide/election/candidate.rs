//! One data directory as a candidate: its position, the source of this position, and whether to
//! trust it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::exit::ServerAvailability;
use crate::model::disk::{Disk, ServerProcess, StateFile};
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
    /// Every state UUID in its files, its server or the result of a recovery, except the nil UUID.
    pub state_uuids: BTreeSet<Uuid>,
    pub trust: DirectoryTrust,
    /// The flag as Galera reads it: a missing `grastate.dat` counts as 1, a missing line as 0. It
    /// is a hint, and never decides alone.
    pub safe_to_bootstrap: bool,
    /// Position recovery in a helper pod was tried.
    pub was_recovery_tried: bool,
    /// Whether the files were read, and no server runs on them.
    pub is_at_rest: bool,
    /// What would be lost if this candidate were chosen. Also empty if it can never be chosen.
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

/// A position and its source.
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
    /// The log of the last start, in which the position was recovered.
    StartLog,
}

/// Whether a data directory may be bootstrapped from.
#[derive(Clone, Debug, PartialEq)]
pub enum DirectoryTrust {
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

/// What is lost if one candidate is chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CandidateLoss {
    /// Write sets `first_seqno..=last_seqno`, which only these members have. This is an upper
    /// bound, because membership changes also use seqnos.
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
    /// Whatever only these members have; how much is unknown, because their positions are.
    Unknown { members: BTreeSet<Ordinal> },
}

impl ElectionCandidate {
    /// The best known position, whether it is trusted or not.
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
            .filter(|_| self.trust == DirectoryTrust::Complete)
    }

    /// Whether the directory may contain acknowledged rows that others lack. An incomplete SST or
    /// an empty directory does not: when the member requested the transfer, its group had discarded
    /// what it had before.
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
        !matches!(&self.trust, DirectoryTrust::Disqualified(reasons) if reasons.iter().any(is_discarded))
    }

    /// Whether the directory may contain more data than is known.
    #[must_use]
    pub fn may_have_unknown_data(&self) -> bool {
        self.may_have_unique_data()
            && match (&self.trust, &self.position) {
                (DirectoryTrust::Unread(_), _) | (_, ReportedPosition::Unknown(_)) => true,
                // `grastate.dat` has a state UUID, but the database has none.
                (_, ReportedPosition::None) => !self.state_uuids.is_empty(),
                (_, ReportedPosition::Known(_)) => false,
            }
    }
}

/// What is known of one data directory and its server.
pub(super) struct Participant<'a> {
    /// `None` if only the files were read.
    pub server: Option<&'a Fact<Server>>,
    pub files: Result<&'a Disk, &'a Why>,
    pub availability: ServerAvailability<'a>,
}

pub(super) type Participants<'a> = BTreeMap<Ordinal, Participant<'a>>;

pub(super) fn build_candidate(
    layout: &PodLayout,
    participant: &Participant<'_>,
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
    let trust = match disk {
        Err(why) => DirectoryTrust::Unread(why.clone()),
        Ok(_) if runs_without_galera => {
            DirectoryTrust::Disqualified([reasons, vec![Disqualification::WithoutGalera]].concat())
        }
        Ok(_) if !reasons.is_empty() => DirectoryTrust::Disqualified(reasons),
        Ok(_) => DirectoryTrust::Complete,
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
    let is_at_rest = participant
        .files
        .is_ok_and(|disk| disk.process == ServerProcess::NotRunning);

    ElectionCandidate {
        is_at_rest,
        position,
        state_uuids,
        trust,
        safe_to_bootstrap,
        was_recovery_tried,
        losses: Vec::new(),
    }
}

/// Why the files cannot be relied on, if the data directory is on no volume. Without a running
/// server, the configuration files name the directory. If they are wrong, a directory of the image
/// would be read instead. It would look empty, and an empty directory never prevents an election.
fn check_datadir_on_volume(layout: &PodLayout, disk: &Disk) -> Option<Why> {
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

/// The position from the first source that has one: the server, a recovery just made,
/// `grastate.dat` after a graceful shutdown, the recovery of the last start.
fn best_position(
    disk: Option<&Disk>,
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

/// The position that a server saved in a graceful shutdown. A server that was killed while Galera
/// was paused has also saved a seqno, but still has its `gvwstate.dat`. That seqno is wrong: in a
/// trial, trusting it lost four acknowledged rows.
fn graceful_shutdown_position(disk: &Disk) -> Option<(Uuid, u64)> {
    let state = disk.grastate.parsed().filter(|_| {
        disk.gvwstate == StateFile::Absent && disk.process == ServerProcess::NotRunning
    })?;
    state
        .seqno
        .filter(|_| !state.uuid.is_nil())
        .map(|seqno| (state.uuid, seqno))
}

fn explain_unknown_position(disk: &Disk, availability: ServerAvailability<'_>) -> String {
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

fn disqualifications(disk: &Disk) -> Vec<Disqualification> {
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

fn is_safe_to_bootstrap(disk: &Disk) -> bool {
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
        .filter(|own| own.trust == DirectoryTrust::Complete)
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
