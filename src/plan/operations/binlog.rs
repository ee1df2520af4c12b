//! Which binary logs `binlog purge` deletes, and how.

mod replicas;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use diagnose::evidence::exit::{ServerAvailability, database_container, server_availability};
use model::backup::LastBackup;
use model::cluster::journal_summary::UnfinishedOperation;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::external_replica_count;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{SqlObstacle, Why};
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::schedules::BackupCronJob;
use model::volumes::binlog_files::{BinlogFile, BinlogFiles};
use model::volumes::file_system::{FILLING_PERCENT, NEARLY_FULL_PERCENT};

use replicas::log_consumers;

/// `PURGE BINARY LOGS` first writes the names of the files to a new file, and hangs without space.
const BYTES_REQUIRED_BY_PURGE: u64 = 256 << 10;

/// The binary logs of each member that has some, or why they could not be read.
pub type LogsByMember = BTreeMap<Ordinal, Result<BinlogFiles, Why>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PurgeGoal {
    /// Delete the files that were last written longer ago than this.
    Keep(Duration),
    /// Delete the oldest files until this many bytes are available on the volume.
    Free(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeRequest {
    pub goal: PurgeGoal,
    /// The only member whose logs are deleted.
    pub only: Option<Ordinal>,
    /// The replicas for which no logs are kept.
    pub ignored_replicas: BTreeSet<Ordinal>,
}

/// How the binary logs of a member can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogAccess {
    /// The server writes no binary log.
    NoLogs,
    OwnContainer,
    /// The container is crash-looping.
    HelperPod,
    Unavailable(Why),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgePlan {
    pub servers: Vec<ServerPurge>,
    pub unread: Vec<(Ordinal, Why)>,
}

/// What is deleted on one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerPurge {
    pub ordinal: Ordinal,
    pub logs: BinlogFiles,
    /// How many of the oldest files are deleted.
    pub purge_count: usize,
    /// How many of these are removed without the server, which is down or has no space to purge.
    pub unlink_count: usize,
    /// Why the goal is not reached, if it is not.
    pub shortfall: Option<Shortfall>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// Replicas need the next file. Each has its position, if that is known.
    Replicas(Vec<(Ordinal, Option<GtidList>)>),
    /// An unfinished operation of this name may attach a replica to the logs since its start.
    Operation(String),
    /// Whether an operation is unfinished is unknown.
    UnreadJournal(Why),
    /// A replica outside of the cluster is reading an unknown file, and only the server can tell
    /// which. The server has no space to purge.
    OutsideReader,
    /// The server was told to purge the next file, and has kept it.
    KeptByServer,
    /// Only the files that the server itself needs are left.
    NoMoreLogs,
}

#[must_use]
pub fn log_access(snapshot: &Snapshot, ordinal: Ordinal) -> LogAccess {
    let member = &snapshot.members[&ordinal];
    let why = match member.server.as_result() {
        Ok(server) if !server.binlog.is_enabled => return LogAccess::NoLogs,
        Ok(server) if server.binlog.is_in_innodb => {
            let problem = "its binary log is stored in InnoDB; use PURGE BINARY LOGS";
            return LogAccess::Unavailable(Why::Failed(problem.to_owned()));
        }
        Ok(_) => return LogAccess::OwnContainer,
        Err(why) => why,
    };

    let has_crashed = database_container(snapshot, member).is_some_and(|it| it.restart_count > 0);
    match server_availability(snapshot, ordinal) {
        ServerAvailability::NotAcceptingSql
        | ServerAvailability::Hung
        | ServerAvailability::Unknown(Why::SqlUnavailable {
            obstacle: SqlObstacle::TooManyConnections,
            ..
        }) => LogAccess::OwnContainer,
        ServerAvailability::Down if has_crashed => LogAccess::HelperPod,
        _ => LogAccess::Unavailable(why.clone()),
    }
}

#[must_use]
pub fn plan_purge(snapshot: &Snapshot, logs: &LogsByMember, request: &PurgeRequest) -> PurgePlan {
    let mut plan = PurgePlan::default();
    let is_selected = |ordinal: &Ordinal| request.only.is_none_or(|only| only == *ordinal);

    for (ordinal, own_logs) in logs.iter().filter(|(ordinal, _)| is_selected(ordinal)) {
        match own_logs {
            Ok(own)
                if own.server.is_none() && own.usage.highest_used_percent() < FILLING_PERCENT =>
            {
                let problem = "its server does not respond, and its volume is not full";
                plan.unread
                    .push((*ordinal, Why::NotRunning(problem.to_owned())));
            }
            Ok(own) => {
                let limits = purge_limits(snapshot, *ordinal, own, logs, request);
                plan.servers.push(ServerPurge::new(
                    snapshot,
                    *ordinal,
                    own,
                    request.goal,
                    limits,
                ));
            }
            Err(why) => plan.unread.push((*ordinal, why.clone())),
        }
    }

    plan
}

/// How many files may be deleted at most, for each reason to keep later ones.
fn purge_limits(
    snapshot: &Snapshot,
    owner: Ordinal,
    own: &BinlogFiles,
    logs: &LogsByMember,
    request: &PurgeRequest,
) -> Vec<(usize, Shortfall)> {
    let files = &own.files;
    // A running server itself keeps what its crash recovery needs.
    let needed_by_server = match own.server {
        Some(_) => files.len().saturating_sub(1),
        None => own.checkpoint_index().unwrap_or(0),
    };
    let mut limits = vec![(needed_by_server, Shortfall::NoMoreLogs)];

    let consumers = log_consumers(snapshot, owner, |it| logs.get(&it)?.as_ref().ok());
    let mut replicas_by_limit: BTreeMap<usize, Vec<_>> = BTreeMap::new();
    for consumer in consumers {
        let can_begin_at = |file: &BinlogFile| {
            let start = file.head.start_position.as_ref();
            start.is_some_and(|start| consumer.can_continue_from(start))
        };
        if !request.ignored_replicas.contains(&consumer.ordinal) {
            let limit = files.iter().rposition(can_begin_at).unwrap_or(0);
            let replicas = replicas_by_limit.entry(limit).or_default();
            replicas.push((consumer.ordinal, consumer.position));
        }
    }
    let of_replicas = replicas_by_limit.into_iter();
    limits.extend(of_replicas.map(|(limit, replicas)| (limit, Shortfall::Replicas(replicas))));

    match operation_needing_logs(snapshot) {
        Ok(Some(operation)) => {
            let limit = count_written_before(files, operation.started_at);
            limits.push((limit, Shortfall::Operation(operation.name.clone())));
        }
        Ok(None) => {}
        Err(why) => limits.push((0, Shortfall::UnreadJournal(why.clone()))),
    }

    if let Some(open) = snapshot.outgoing_move() {
        let limit = count_written_before(files, open.needs_logs_since());
        let mut names = files.iter().map(BinlogFile::name);
        let level = open.level.as_ref();
        let applied = names.position(|name| level.is_some_and(|it| it.1.file == name));
        limits.push((
            applied.unwrap_or(limit),
            Shortfall::Operation("copy".to_owned()),
        ));
    }

    if has_no_room_to_purge(own) && is_outside_replica_reading(snapshot, owner, own) {
        limits.push((0, Shortfall::OutsideReader));
    }

    limits
}

/// The unfinished operation, if it may attach a replica to the logs since its start. The journal
/// must be readable on Galera, too: it can hold an open move.
fn operation_needing_logs(snapshot: &Snapshot) -> Result<Option<&UnfinishedOperation>, &Why> {
    let journal = snapshot.objects.journal_summary.as_result()?;
    if Topology::from_snapshot(snapshot) == Topology::Galera {
        return Ok(None);
    }
    Ok(journal.unfinished_operation.as_ref())
}

/// Whether a replica outside of the cluster may be reading an old file. Only the server knows which.
fn is_outside_replica_reading(snapshot: &Snapshot, owner: Ordinal, logs: &BinlogFiles) -> bool {
    logs.server.is_some_and(|server| server.readers_behind > 0)
        && external_replica_count(snapshot, owner) > 0
}

fn has_no_room_to_purge(logs: &BinlogFiles) -> bool {
    logs.usage.space.available_bytes < BYTES_REQUIRED_BY_PURGE || logs.usage.is_out_of_inodes()
}

/// How many of the oldest files were last written before `time`, or do not exist.
fn count_written_before(files: &[BinlogFile], time: Timestamp) -> usize {
    let is_older = |file: &&BinlogFile| file.modified_at < Some(time);
    files.iter().take_while(is_older).count()
}

impl PurgeGoal {
    /// How many files have to be deleted. It is more than exist if all of them are too few.
    fn file_count(self, logs: &BinlogFiles) -> usize {
        match self {
            Self::Keep(age) => {
                let cutoff = logs.listed_at.checked_sub(age).unwrap_or(Timestamp::MIN);
                let closed_files = logs.files.len().saturating_sub(1);
                count_written_before(&logs.files, cutoff).min(closed_files)
            }
            Self::Free(bytes) => {
                let mut available = logs.usage.space.available_bytes;
                let is_required = |file: &&BinlogFile| {
                    let is_short = available < bytes;
                    available += file.size_bytes;
                    is_short
                };
                logs.files.iter().take_while(is_required).count()
            }
        }
    }
}

impl ServerPurge {
    fn new(
        snapshot: &Snapshot,
        ordinal: Ordinal,
        logs: &BinlogFiles,
        goal: PurgeGoal,
        limits: Vec<(usize, Shortfall)>,
    ) -> Self {
        let missing_count = count_written_before(&logs.files, Timestamp::MIN);
        let wanted = goal.file_count(logs).max(missing_count);
        let strictest = limits
            .into_iter()
            .map(|(limit, reason)| (limit.max(missing_count), reason))
            .filter(|(limit, _)| *limit < wanted)
            .min_by_key(|(limit, _)| *limit);
        let purge_count = strictest.as_ref().map_or(wanted, |(limit, _)| *limit);

        // An encrypted log does not show its checkpoint. It is in one of the last two files, unless
        // a commit has lasted for a whole file.
        let before_checkpoint = logs.checkpoint_index();
        let before_checkpoint = before_checkpoint.unwrap_or(logs.files.len().saturating_sub(2));
        // Writers may use up the last space before the server has begun its purge.
        let is_nearly_full = logs.usage.highest_used_percent() >= NEARLY_FULL_PERCENT;
        let must_unlink = logs.server.is_none()
            || ((is_nearly_full || has_no_room_to_purge(logs))
                && !is_outside_replica_reading(snapshot, ordinal, logs));

        Self {
            ordinal,
            logs: logs.clone(),
            purge_count,
            unlink_count: usize::from(must_unlink) * purge_count.min(before_checkpoint),
            shortfall: strictest.map(|(_, reason)| reason),
        }
    }

    /// The existing files that are deleted.
    pub fn purged_files(&self) -> impl Iterator<Item = &BinlogFile> {
        let files = self.logs.files[..self.purge_count].iter();
        files.filter(|file| file.modified_at.is_some())
    }

    /// The oldest file that stays.
    #[must_use]
    pub fn first_kept_file(&self) -> &BinlogFile {
        &self.logs.files[self.purge_count]
    }

    /// Whether anything is to be done. The index is changed only by a running server.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.purged_files().next().is_some() || (self.purge_count > 0 && self.logs.server.is_some())
    }

    /// The time of the newest transaction that is deleted.
    #[must_use]
    pub fn purged_until(&self) -> Option<Timestamp> {
        self.purged_files().last()?.modified_at
    }

    #[must_use]
    pub fn may_have_deleted(&self, after: &Result<BinlogFiles, Why>) -> bool {
        let oldest = self.purged_files().next();
        oldest.is_some_and(|file| {
            !after.as_ref().is_ok_and(|logs| {
                logs.files
                    .iter()
                    .any(|it| it.path == file.path && it.modified_at.is_some())
            })
        })
    }

    /// Whether commits may have been waiting for the space that is available `after` the purge.
    #[must_use]
    pub fn may_resume_writes(&self, after: &Result<BinlogFiles, Why>) -> bool {
        let has_room = after.as_ref().is_ok_and(|logs| !has_no_room_to_purge(logs));
        self.logs.server.is_some() && self.logs.usage.is_out_of_space() && has_room
    }

    /// Reduces this plan to the files that `after` shows to be gone.
    #[must_use]
    pub fn reduced_to_deleted(mut self, after: &BinlogFiles) -> Self {
        let remaining = after.files.iter().filter(|it| it.modified_at.is_some());
        let remaining: BTreeSet<&str> = remaining.map(BinlogFile::name).collect();
        let planned = &self.logs.files[..self.purge_count];

        if let Some(kept) = planned.iter().position(|it| remaining.contains(it.name())) {
            self.purge_count = kept;
            self.shortfall = Some(Shortfall::KeptByServer);
        }
        self
    }
}

impl PurgePlan {
    /// Removes from this plan every deletion that `confirmed` does not have.
    #[must_use]
    pub fn within(mut self, confirmed: &Self) -> Self {
        for purge in &mut self.servers {
            let earlier = confirmed.servers.iter();
            let allowed: BTreeSet<&str> = earlier
                .filter(|earlier| earlier.ordinal == purge.ordinal)
                .flat_map(|earlier| &earlier.logs.files[..earlier.purge_count])
                .map(|file| file.path.as_str())
                .collect();

            let planned = purge.logs.files[..purge.purge_count].iter();
            let count = planned.take_while(|it| allowed.contains(&*it.path)).count();
            purge.purge_count = count;
            purge.unlink_count = purge.unlink_count.min(count);
        }
        self
    }

    /// Whether this deletes logs that `copier` has yet to copy.
    #[must_use]
    pub fn interrupts(&self, snapshot: &Snapshot, copier: &BackupCronJob) -> bool {
        let backup = snapshot.objects.last_scheduled_backup.as_deref();
        // A Job copies only the logs that exist at its start.
        let last_copy = copier
            .last_success_at
            .map(|end| copier.last_scheduled_at.map_or(end, |start| start.min(end)));
        let copied_until = last_copy.max(backup.map(|it| it.as_of));
        copier.is_copying_logs()
            && self
                .restore_logs_purged_until(snapshot, backup)
                .is_some_and(|it| Some(it) >= copied_until)
    }

    /// The time up to which the logs that continue `backup` are deleted. `None` if none of them is.
    #[must_use]
    pub fn restore_logs_purged_until(
        &self,
        snapshot: &Snapshot,
        backup: Option<&LastBackup>,
    ) -> Option<Timestamp> {
        // Galera members may number transactions differently, so only the logs of the member that
        // was backed up continue its backup.
        let source = match Topology::from_snapshot(snapshot) {
            Topology::Replication {
                primary: ReplicationPrimary::Pod(primary),
            } => Some(primary),
            Topology::Galera => backup
                .and_then(|backup| backup.description.as_ref()?.origin.as_ref())
                .and_then(|origin| snapshot.ordinal_of_pod(&origin.pod)),
            _ => None,
        };

        let purges = self.servers.iter();
        purges
            .filter(|purge| source.is_none_or(|source| source == purge.ordinal))
            .filter_map(ServerPurge::purged_until)
            .max()
    }
}

/// Why the logs of a server never expire by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryObstacle {
    NotConfigured,
    /// Fewer replicas are connected than `slave_connections_needed_for_purge`.
    TooFewReplicas,
}

#[must_use]
pub fn expiry_obstacle(snapshot: &Snapshot, purge: &ServerPurge) -> Option<ExpiryObstacle> {
    let state = purge.logs.server?;
    let connected = responding_server(snapshot, purge.ordinal)?.connected_replica_count;

    if state.has_expiry {
        let is_suspended = state.replicas_needed_for_expiry > Some(connected);
        is_suspended.then_some(ExpiryObstacle::TooFewReplicas)
    } else {
        Some(ExpiryObstacle::NotConfigured)
    }
}
