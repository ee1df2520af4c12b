//! One data directory as a candidate: its position, the source of this position, and whether to trust it.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::exit::Standing;
use crate::model::disk::{Disk, ServerProcess, StateFile};
use crate::model::fact::{Fact, Why};
use crate::model::folders::is_below;
use crate::model::kubernetes::Layout;
use crate::model::names::Ordinal;
use crate::model::recovered::{Recovered, RecoveredBy};
use crate::model::server::Galera;
use crate::model::server::Server;

#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    pub position: ReportedPosition,
    /// Every state UUID in its files, its server or the result of a recovery, except the nil UUID.
    pub histories: BTreeSet<Uuid>,
    pub trust: Trust,
    /// As Galera reads it: a missing `grastate.dat` counts as 1, a missing line as 0. It is a hint, and never decides alone.
    pub safe_to_bootstrap: bool,
    /// Position recovery in a helper pod was tried.
    pub recovery_tried: bool,
    /// Its files were read, and no server runs on them.
    pub is_at_rest: bool,
    /// What would be lost if it were chosen. Also empty if it can never be chosen.
    pub losses: Vec<CandidateLoss>,
}

/// What is known about a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportedPosition {
    At(At),
    /// Position recovery shows that this directory never had one.
    None,
    /// Why it is unknown.
    Unknown(String),
}

/// A position and its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct At {
    pub uuid: Uuid,
    pub seqno: u64,
    pub from: PositionSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionSource {
    /// The running server.
    Sql,
    /// `grastate.dat` after a graceful shutdown.
    Grastate,
    /// `--wsrep-recover` in a helper pod.
    Recovery,
    /// The log of the last start, which recovered it.
    StartLog,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Trust {
    /// Nothing in its files is against it.
    Whole,
    /// It is never chosen, whatever its position is (safety A3).
    Never(Vec<Bar>),
    /// Its files could not be read.
    Unread(Why),
}

/// Why a data directory is never chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bar {
    /// A state transfer into it was interrupted, and has left these marks.
    HalfCopy(Vec<String>),
    /// `grastate.dat` has 0 bytes: its first state transfer was never completed.
    EmptyGrastate,
    /// Zero UUID: Galera marks data in this way that must not be trusted.
    ZeroUuid,
    /// There is a database, but no `grastate.dat`.
    NoGrastate,
    /// `grastate.dat` cannot be parsed, and why.
    DamagedGrastate(String),
    /// It contains no database.
    NoDatabase,
    /// Its server runs without Galera, and changes on its own.
    WithoutGalera,
}

/// What is lost if one candidate is chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CandidateLoss {
    /// Write sets `from..=to`, which only these members have. This is an upper bound: changes of the membership also have numbers.
    WriteSets {
        of: BTreeSet<Ordinal>,
        from: u64,
        to: u64,
    },
    /// All data that these members have under another state UUID.
    History { uuid: Uuid, of: BTreeSet<Ordinal> },
    /// Everything that only these members have: their positions are unknown.
    Unknown { of: BTreeSet<Ordinal> },
}

impl Candidate {
    /// The best known position, whether it is trusted or not.
    #[must_use]
    pub const fn at(&self) -> Option<At> {
        match self.position {
            ReportedPosition::At(at) => Some(at),
            ReportedPosition::None | ReportedPosition::Unknown(_) => None,
        }
    }

    /// Its position, if it may be chosen.
    #[must_use]
    pub fn electable(&self) -> Option<At> {
        self.at().filter(|_| self.trust == Trust::Whole)
    }

    /// An incomplete SST or an empty directory contains no acknowledged row that others lack: when the member requested the transfer, its
    /// group had discarded what it had before.
    #[must_use]
    pub fn counts(&self) -> bool {
        let discarded =
            |bar: &Bar| matches!(bar, Bar::HalfCopy(_) | Bar::EmptyGrastate | Bar::NoDatabase);
        !matches!(&self.trust, Trust::Never(bars) if bars.iter().any(discarded))
    }

    /// It may have more than is known.
    #[must_use]
    pub fn hides(&self) -> bool {
        self.counts()
            && match (&self.trust, &self.position) {
                (Trust::Unread(_), _) | (_, ReportedPosition::Unknown(_)) => true,
                // Its own file has a state UUID, and the database has none.
                (_, ReportedPosition::None) => !self.histories.is_empty(),
                (_, ReportedPosition::At(_)) => false,
            }
    }
}

/// What is known of one data directory and its server.
pub(super) struct Participant<'a> {
    /// `None`: only the files were read.
    pub server: Option<&'a Fact<Server>>,
    pub files: Result<&'a Disk, &'a Why>,
    pub standing: Standing<'a>,
}

pub(super) type Participants<'a> = BTreeMap<Ordinal, Participant<'a>>;

pub(super) fn of(
    layout: &Layout,
    participant: &Participant<'_>,
    recovered: Option<&Recovered>,
) -> Candidate {
    let server = participant.server.and_then(|server| server.known().ok());
    let galera = server.and_then(|server| server.galera.as_ref());
    let misplaced = participant
        .files
        .ok()
        .and_then(|disk| misplaced(layout, disk));
    let disk = match &misplaced {
        Some(why) => Err(why),
        None => participant.files,
    };
    let bars = disk.map(bars).unwrap_or_default();
    let alone = server.is_some() && galera.is_none();
    let trust = match disk {
        Err(why) => Trust::Unread(why.clone()),
        Ok(_) if alone => Trust::Never([bars, vec![Bar::WithoutGalera]].concat()),
        Ok(_) if !bars.is_empty() => Trust::Never(bars),
        Ok(_) => Trust::Whole,
    };
    let position = if alone {
        ReportedPosition::Unknown("its server runs with Galera switched off".to_owned())
    } else {
        position(disk.ok(), galera, participant.standing, recovered)
    };
    let in_file = disk
        .ok()
        .and_then(|disk| disk.grastate.parsed())
        .map(|state| state.uuid);
    let by_recovery = recovered
        .and_then(|recovered| recovered.position.known().ok())
        .map(|found| found.uuid);
    let by_server = galera.map(|galera| galera.status.local_state_uuid);
    let histories = [in_file, by_recovery, by_server]
        .into_iter()
        .flatten()
        .filter(|uuid| !uuid.is_nil())
        .collect();
    let recovery_tried = recovered.is_some_and(|recovered| recovered.by == RecoveredBy::Helper);
    let safe_to_bootstrap = disk.is_ok_and(safe);
    let is_at_rest = participant
        .files
        .is_ok_and(|disk| disk.process == ServerProcess::None);
    Candidate {
        is_at_rest,
        position,
        histories,
        trust,
        safe_to_bootstrap,
        recovery_tried,
        losses: Vec::new(),
    }
}

/// Without a running server, the configuration files name the data directory. If they are wrong, a directory of the image would be read
/// instead of the volume, and look empty, and an empty directory never prevents an election.
fn misplaced(layout: &Layout, disk: &Disk) -> Option<Why> {
    let on_a_mount = layout
        .mounts
        .iter()
        .any(|mount| is_below(&disk.datadir, &mount.path));
    let text = || {
        format!(
            "the data directory {} is on no volume of the pod",
            disk.datadir
        )
    };
    (disk.process == ServerProcess::None && !on_a_mount).then(|| Why::Failed(text()))
}

/// In this order: the server, a recovery just made, the file after a graceful shutdown, the recovery of the last start.
fn position(
    disk: Option<&Disk>,
    galera: Option<&Galera>,
    standing: Standing<'_>,
    recovered: Option<&Recovered>,
) -> ReportedPosition {
    let status = galera
        .map(|galera| &galera.status)
        .filter(|status| !status.local_state_uuid.is_nil());
    if let Some((uuid, seqno)) =
        status.and_then(|status| Some((status.local_state_uuid, status.last_committed?)))
    {
        return ReportedPosition::At(At {
            uuid,
            seqno,
            from: PositionSource::Sql,
        });
    }
    if galera.is_some() {
        return ReportedPosition::Unknown("its server reports no position".to_owned());
    }
    let helper = recovered.filter(|recovered| recovered.by == RecoveredBy::Helper);
    if let Some(recovered) = helper {
        return recovery(recovered, PositionSource::Recovery);
    }
    let Some(disk) = disk else {
        return ReportedPosition::Unknown("its files could not be read".to_owned());
    };
    if let Some((uuid, seqno)) = clean(disk) {
        return ReportedPosition::At(At {
            uuid,
            seqno,
            from: PositionSource::Grastate,
        });
    }
    match recovered.map(|recovered| recovery(recovered, PositionSource::StartLog)) {
        Some(told @ ReportedPosition::At(_)) => told,
        _ => ReportedPosition::Unknown(why_unknown(disk, standing)),
    }
}

fn recovery(recovered: &Recovered, from: PositionSource) -> ReportedPosition {
    match &recovered.position {
        Fact::Unknown(why) => ReportedPosition::Unknown(why.to_string()),
        Fact::Known(found) => match (found.known(), found.seqno) {
            (Some((uuid, seqno)), _) => ReportedPosition::At(At { uuid, seqno, from }),
            (None, None) => ReportedPosition::None,
            (None, Some(_)) => ReportedPosition::Unknown(
                "its data has a zero UUID, so its position cannot be compared".to_owned(),
            ),
        },
    }
}

/// The position that a server saved in a graceful shutdown. One that was killed while Galera was paused has also saved a seqno, but still
/// has its view file. Its seqno is wrong: in a trial, trusting it lost four acknowledged rows.
fn clean(disk: &Disk) -> Option<(Uuid, u64)> {
    let state = disk
        .grastate
        .parsed()
        .filter(|_| disk.gvwstate == StateFile::Absent && disk.process == ServerProcess::None)?;
    state
        .seqno
        .filter(|_| !state.uuid.is_nil())
        .map(|seqno| (state.uuid, seqno))
}

fn why_unknown(disk: &Disk, standing: Standing<'_>) -> String {
    let seqno = disk.grastate.parsed().and_then(|state| state.seqno);
    let why = match (&disk.process, seqno) {
        (ServerProcess::Running { .. }, _) if standing == Standing::Quiet => {
            "its server runs and takes no statements"
        }
        (ServerProcess::Running { .. }, _) => "its server runs",
        (ServerProcess::None, Some(_)) => {
            "it has a seqno, and gvwstate.dat shows that its server did not stop cleanly"
        }
        (ServerProcess::None, None) => {
            "no position was saved (seqno -1): the server was killed, or a later start failed"
        }
    };
    why.to_owned()
}

fn bars(disk: &Disk) -> Vec<Bar> {
    let mut bars = Vec::new();
    // Older journals contain marks that a donor leaves, too.
    let marks: Vec<String> = disk
        .transfer_markers
        .iter()
        .filter(|mark| *mark != "wsrep_sst.pid")
        .cloned()
        .collect();
    if !marks.is_empty() {
        bars.push(Bar::HalfCopy(marks));
    }
    if !disk.initialised {
        bars.push(Bar::NoDatabase);
    }
    match &disk.grastate {
        StateFile::Empty => bars.push(Bar::EmptyGrastate),
        StateFile::Absent if disk.initialised => bars.push(Bar::NoGrastate),
        StateFile::Malformed { problem, .. } => bars.push(Bar::DamagedGrastate(problem.clone())),
        StateFile::Parsed(state) if state.uuid.is_nil() => bars.push(Bar::ZeroUuid),
        StateFile::Absent | StateFile::Parsed(_) => {}
    }
    bars
}

fn safe(disk: &Disk) -> bool {
    match &disk.grastate {
        StateFile::Absent => true,
        StateFile::Parsed(state) => state.safe_to_bootstrap == Some(true),
        StateFile::Empty | StateFile::Malformed { .. } => false,
    }
}

/// What the others have and `chosen` lacks.
pub(super) fn losses(
    chosen: Ordinal,
    candidates: &BTreeMap<Ordinal, Candidate>,
) -> Vec<CandidateLoss> {
    let Some(own) = candidates
        .get(&chosen)
        .filter(|own| own.trust == Trust::Whole)
    else {
        return Vec::new();
    };
    let others = || {
        candidates
            .iter()
            .filter(|(ordinal, other)| **ordinal != chosen && other.counts())
    };
    let mut losses = Vec::new();
    let mut erased: BTreeMap<Uuid, BTreeSet<Ordinal>> = BTreeMap::new();
    for (ordinal, other) in others() {
        for uuid in other.histories.difference(&own.histories) {
            erased.entry(*uuid).or_default().insert(*ordinal);
        }
    }
    losses.extend(
        erased
            .into_iter()
            .map(|(uuid, of)| CandidateLoss::History { uuid, of }),
    );
    if let Some(at) = own.at() {
        let ahead: BTreeMap<Ordinal, u64> = others()
            .filter_map(|(ordinal, other)| Some((*ordinal, other.at()?)))
            .filter(|(_, other)| other.uuid == at.uuid && other.seqno > at.seqno)
            .map(|(ordinal, other)| (ordinal, other.seqno))
            .collect();
        if let Some(to) = ahead.values().copied().max() {
            losses.push(CandidateLoss::WriteSets {
                of: ahead.into_keys().collect(),
                from: at.seqno + 1,
                to,
            });
        }
    }
    // If its own position is unknown, it is unknown what the others have more than it.
    let unknown = others()
        .filter(|(_, other)| other.hides() || (own.at().is_none() && !other.histories.is_empty()));
    let of: BTreeSet<Ordinal> = unknown.map(|(ordinal, _)| *ordinal).collect();
    if !of.is_empty() {
        losses.push(CandidateLoss::Unknown { of });
    }
    losses
}
