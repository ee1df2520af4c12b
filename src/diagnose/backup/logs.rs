//! The binary logs that continue a backup: those stored beside it, and those of the running
//! cluster.

pub mod history;
pub mod scope;
mod staged_restore;

use jiff::{SignedDuration, Timestamp};

use model::backup::{BackupCreationMethod, BackupDescription, BackupOrigin};
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::failure::{Failure, FailureKind};
use model::names::Ordinal;
use model::replication::binary_log::BinlogStart;
use model::replication::gtid::{Gtid, GtidList};
use model::replication::log_summary::{LogSummary, ServerBinlogFile, ServerLogs, StoredLogName};

/// The longest time between the start of a dump and the moment at which it takes its consistent
/// snapshot.
const MAX_DUMP_SNAPSHOT_DELAY: SignedDuration = SignedDuration::from_secs(60);

/// The point from which binary logs must continue: the position of a backup, or the end of its
/// stored logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayStartPoint {
    pub position: GtidList,
    /// An upper bound for the commit time of all transactions up to `position`.
    pub commit_time_upper_bound: Timestamp,
    /// The earliest plausible time of the transaction that follows `position`. An older transaction
    /// shows that the recorded position is wrong. `None` if the position is certain.
    pub min_next_commit_time: Option<Timestamp>,
}

/// Why binary logs cannot be applied on top of a backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BinlogReplayError {
    #[error("{0} is in the future: the changes until then are not known")]
    TimeInFuture(Timestamp),
    #[error(
        "the backup shows the databases as of {backup_time}, which is after {target_time}: choose an older backup"
    )]
    TimeBeforeBackup {
        backup_time: Timestamp,
        target_time: Timestamp,
    },
    #[error(
        "binary logs continue only backups of `backup create` and `backup schedule`, which record their position"
    )]
    BackupKindRecordsNoPosition,
    #[error(
        "the backup can be restored only as it is, without --to-time: its server had no binary log or, for a dump, \
         did not log what it replicated (log_slave_updates)"
    )]
    BackupWithoutGtidPosition,
    #[error(
        "the changes since the backup are in the binary logs of {backup_cluster}, and not in those of {cluster}"
    )]
    BackupOfOtherCluster {
        backup_cluster: String,
        cluster: String,
    },
    #[error(
        "the changes since the backup would be in the binary logs of {0}, which does not respond, has none, or logs only \
         its own changes (log_slave_updates)"
    )]
    NoUsableBinlogSource(String),
    #[error(
        "the binary log of {0} is in InnoDB (binlog_storage_engine), which cannot be read as files"
    )]
    BinlogInInnoDb(String),
    #[error(
        "{pod} has not reached {position}, the position of the backup: the cluster was restored or created again"
    )]
    ServerBehindBackup { pod: String, position: GtidList },
    #[error(
        "the binary log of {pod} {binlog_start}, and is required from {position} on: the changes in between are missing"
    )]
    Purged {
        pod: String,
        binlog_start: BinlogStart,
        position: GtidList,
    },
    #[error(
        "the binary log of {pod} was begun at {created_at}, after {position}: the cluster was restored or created again"
    )]
    BinlogReset {
        pod: String,
        created_at: Timestamp,
        position: GtidList,
    },
    #[error("{0} is a replica, and the primary does not respond or has no binary log")]
    OnlyReplicaHasLogs(String),
    #[error(
        "{pod} has begun its binary log again, and its {log} would replace a stored log of that name"
    )]
    LogNameReused { pod: String, log: String },
}

impl BinlogReplayError {
    /// Whether the error is permanent: the binary logs of this cluster will never fit this backup,
    /// so a retry cannot help.
    #[must_use]
    pub const fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::ServerBehindBackup { .. }
                | Self::Purged { .. }
                | Self::BinlogReset { .. }
                | Self::LogNameReused { .. }
        )
    }
}

impl From<BinlogReplayError> for Failure {
    fn from(error: BinlogReplayError) -> Self {
        let kind = match error {
            BinlogReplayError::TimeInFuture(_) => FailureKind::Usage,
            _ => FailureKind::Refused,
        };
        Self::new(kind, error.to_string())
    }
}

impl ReplayStartPoint {
    /// Returns the point at which a backup was made.
    ///
    /// # Errors
    /// If the GTID position of the backup is unknown.
    pub fn from_backup(backup: &BackupDescription) -> Result<Self, BinlogReplayError> {
        if backup.origin.is_none() || backup.method == BackupCreationMethod::Offline {
            return Err(BinlogReplayError::BackupKindRecordsNoPosition);
        }

        let position = backup
            .gtid
            .as_deref()
            .and_then(|gtid| gtid.parse::<GtidList>().ok());
        let position = position
            .filter(|position| !position.is_empty())
            .ok_or(BinlogReplayError::BackupWithoutGtidPosition)?;

        if backup.method != BackupCreationMethod::Logical {
            return Ok(Self {
                position,
                commit_time_upper_bound: backup.ended_at,
                min_next_commit_time: None,
            });
        }

        // Earlier releases recorded the position of any binary log, even of an incomplete one.
        let is_certain = backup.contents.has_all_databases.is_some();
        let latest_snapshot = backup.started_at.checked_add(MAX_DUMP_SNAPSHOT_DELAY);
        Ok(Self {
            position,
            commit_time_upper_bound: latest_snapshot
                .map_or(backup.ended_at, |latest| latest.min(backup.ended_at)),
            min_next_commit_time: backup
                .started_at
                .checked_sub(MAX_DUMP_SNAPSHOT_DELAY)
                .ok()
                .filter(|_| !is_certain),
        })
    }

    /// Returns the point at which a backup was made, for a restore up to the second `target_time`.
    ///
    /// # Errors
    /// If the position of the backup is unknown, or `target_time` is before the backup or after
    /// `now`.
    pub fn for_target_time(
        backup: &BackupDescription,
        target_time: Timestamp,
        now: Timestamp,
    ) -> Result<Self, BinlogReplayError> {
        if target_time > now {
            return Err(BinlogReplayError::TimeInFuture(target_time));
        }
        if target_time < backup.as_of() {
            return Err(BinlogReplayError::TimeBeforeBackup {
                backup_time: backup.as_of(),
                target_time,
            });
        }

        Self::from_backup(backup)
    }

    /// Returns the position and time that are reached after applying the stored binary log `log`.
    #[must_use]
    pub(crate) fn advanced_past(&self, log: &LogSummary) -> Self {
        Self {
            position: self.position.max_per_domain(&log.end_position),
            commit_time_upper_bound: self.commit_time_upper_bound.max(log.last_activity_at()),
            min_next_commit_time: None,
        }
    }
}

/// The server whose binary logs contain the changes after a backup.
#[derive(Clone, Debug)]
pub struct BinlogSource<'a> {
    pub ordinal: Ordinal,
    pub pod: String,
    server: &'a Server,
    /// When the server's StatefulSet was created.
    cluster_created_at: Option<Timestamp>,
    start_point: ReplayStartPoint,
}

impl<'a> BinlogSource<'a> {
    /// Chooses the server to read binary logs from. With replication, it is the primary if that
    /// responds and has a binary log. Otherwise it is the server that was backed up. In a Galera
    /// cluster no other member is used, because each member may have GTIDs of its own.
    ///
    /// # Errors
    /// If no server can have the changes made after the backup.
    pub fn choose(
        snapshot: &'a Snapshot,
        backup: &BackupDescription,
    ) -> Result<Self, BinlogReplayError> {
        let start_point = ReplayStartPoint::from_backup(backup)?;
        let target = &snapshot.target;
        let is_this_cluster = |origin: &&BackupOrigin| {
            origin.namespace == target.namespace && origin.name == target.name
        };
        let origin = backup
            .origin
            .as_ref()
            .filter(is_this_cluster)
            .ok_or_else(|| BinlogReplayError::BackupOfOtherCluster {
                backup_cluster: backup.describe_cluster(),
                cluster: target.to_string(),
            })?;

        let server_with_binlog = |ordinal: Ordinal| {
            let server = responding_server(snapshot, ordinal)?;
            server.binlog.is_enabled.then_some((ordinal, server))
        };
        let topology = Topology::from_snapshot(snapshot);
        let primary = match topology {
            Topology::Replication {
                primary: ReplicationPrimary::Pod(primary),
            } => server_with_binlog(primary),
            _ => None,
        };
        let backed_up = snapshot
            .ordinal_of_pod(&origin.pod)
            .or_else(|| snapshot.ordinal_of_pod(&target.name))
            .and_then(server_with_binlog)
            .filter(|(_, server)| {
                server.binlog.logs_replica_updates || topology == Topology::SingleServer
            });
        let (ordinal, server) = primary
            .or(backed_up)
            .ok_or_else(|| BinlogReplayError::NoUsableBinlogSource(origin.pod.clone()))?;

        let pod = snapshot.pod_name(ordinal);
        if server.binlog.is_in_innodb {
            return Err(BinlogReplayError::BinlogInInnoDb(pod));
        }

        let after_backup = BinlogStart::after_gtids(start_point.position.0.values().copied());
        if server.galera.is_none()
            && !after_backup.has_all_transactions_after(&server.gtid_variables.current_pos)
        {
            return Err(BinlogReplayError::ServerBehindBackup {
                pod,
                position: start_point.position,
            });
        }

        Ok(Self {
            ordinal,
            pod,
            server,
            cluster_created_at: snapshot.created_at(),
            start_point,
        })
    }

    /// Chooses a server whose binary logs contain everything committed so far, for copying them to
    /// the backup storage.
    ///
    /// # Errors
    /// If [`Self::choose`] fails, or if only a replica has the logs.
    pub fn choose_with_latest_commits(
        snapshot: &'a Snapshot,
        backup: &BackupDescription,
    ) -> Result<Self, BinlogReplayError> {
        let source = Self::choose(snapshot, backup)?;
        match Topology::from_snapshot(snapshot) {
            Topology::Replication { primary }
                if primary != ReplicationPrimary::Pod(source.ordinal) =>
            {
                Err(BinlogReplayError::OnlyReplicaHasLogs(source.pod))
            }
            _ => Ok(source),
        }
    }

    #[must_use]
    pub const fn is_galera_member(&self) -> bool {
        self.server.galera.is_some()
    }

    /// Returns the server's log files with the transactions after `reached`, which is the position
    /// of the backup or the end of its stored logs.
    ///
    /// # Errors
    /// If required files were purged, or if the log was begun anew and only reuses the same GTIDs.
    pub fn files_after<'l>(
        &self,
        logs: &'l ServerLogs,
        reached: &ReplayStartPoint,
    ) -> Result<&'l [ServerBinlogFile], BinlogReplayError> {
        let pod = self.pod.clone();
        let position = reached.position.clone();
        let oldest = logs
            .files
            .first()
            .ok_or_else(|| BinlogReplayError::NoUsableBinlogSource(pod.clone()))?;

        let observed = self
            .server
            .binlog
            .start
            .as_ref()
            .and_then(|start| start.known());
        let oldest_start = BinlogStart::after_gtids(oldest.start_position.0.values().copied());
        let mut starts = [observed.cloned(), Some(oldest_start)]
            .into_iter()
            .flatten();
        if let Some(binlog_start) =
            starts.find(|start| !start.has_all_transactions_after(&position))
        {
            return Err(BinlogReplayError::Purged {
                pod,
                binlog_start,
                position,
            });
        }

        // A log that was created later cannot contain the last transaction. It can only follow it,
        // on a server that was idle and has purged its earlier logs.
        let is_old = |created: Timestamp| created <= reached.commit_time_upper_bound;
        let follows =
            oldest.start_position == position && self.cluster_created_at.is_some_and(is_old);
        if !is_old(oldest.created_at) && !follows {
            return Err(BinlogReplayError::BinlogReset {
                pod,
                created_at: oldest.created_at,
                position,
            });
        }

        // After a failover, the histories may have diverged before `reached`.
        let is_common = |gtid: &Gtid| {
            let in_backup = self.start_point.position.0.get(&gtid.domain);
            in_backup.is_some_and(|last| gtid.sequence <= last.sequence)
                || position.0.get(&gtid.domain).is_some_and(|last| {
                    gtid.server == last.server && gtid.sequence <= last.sequence
                })
        };

        let first = logs
            .files
            .iter()
            .rposition(|file| file.start_position.0.values().all(is_common));
        Ok(&logs.files[first.unwrap_or(0)..])
    }

    /// Returns the log files that are not stored yet, or have grown since they were copied.
    ///
    /// # Errors
    /// If they do not continue the stored ones.
    pub fn files_to_copy<'l>(
        &self,
        logs: &'l ServerLogs,
        stored: &StoredBinlogIndex,
    ) -> Result<Vec<&'l ServerBinlogFile>, BinlogReplayError> {
        let reached = stored
            .last_logs
            .iter()
            .fold(self.start_point.clone(), |base, tail| {
                base.advanced_past(&tail.summary)
            });
        let own_tail = stored
            .last_logs
            .iter()
            .find(|tail| tail.name.server_id == logs.server_id);

        let mut wanted = Vec::new();
        for file in self.files_after(logs, &reached)? {
            let name = StoredLogName::new(logs.server_id, &file.name);
            let stored_before = own_tail
                .zip(name)
                .filter(|(tail, name)| name.file_number <= tail.name.file_number);
            let is_current = match stored_before {
                Some((tail, _)) if file.created_at > tail.summary.created_at => {
                    return Err(BinlogReplayError::LogNameReused {
                        pod: self.pod.clone(),
                        log: file.name.clone(),
                    });
                }
                Some((tail, name)) if name == tail.name => {
                    file.size_bytes <= tail.uncompressed_size
                }
                Some((_, name)) => stored.names.contains(&name),
                None => false,
            };
            if !is_current {
                wanted.push(file);
            }
        }

        Ok(wanted)
    }
}

/// The binary logs that are stored beside a backup, with details of the last one of each server.
#[derive(Clone, Debug, Default)]
pub struct StoredBinlogIndex {
    pub names: Vec<StoredLogName>,
    /// Details of the newest stored log of each server. Only these may be incomplete copies.
    pub last_logs: Vec<LastStoredBinlog>,
}

#[derive(Clone, Debug)]
pub struct LastStoredBinlog {
    pub name: StoredLogName,
    pub summary: LogSummary,
    pub uncompressed_size: u64,
}

/// The range of times that can be restored from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestorableRange {
    pub from: Timestamp,
    /// The last second that the stored logs cover.
    pub stored_logs_cover_until: Option<Timestamp>,
    pub until: Timestamp,
    /// Why no later time than `until` can be restored, if that is before the present.
    pub limit_reason: Option<String>,
}

impl RestorableRange {
    /// Returns a range that covers only the time of the backup itself.
    #[must_use]
    pub fn backup_only(backup: &BackupDescription, limit_reason: String) -> Self {
        Self {
            from: backup.as_of(),
            stored_logs_cover_until: None,
            until: backup.as_of(),
            limit_reason: Some(limit_reason),
        }
    }

    /// Returns the error for a requested time `until` that is later than the last restorable time.
    #[must_use]
    pub fn target_time_too_late_failure(&self, until: Timestamp) -> Failure {
        let limit = self
            .limit_reason
            .as_ref()
            .map_or_else(String::new, |limit| format!(": {limit}"));

        if self.until > self.from {
            let message = format!(
                "the binary logs reach from {} to {}, and not to {until}{limit}",
                self.from, self.until
            );
            Failure::refused(message).with_hint(format!(
                "--to-time {} restores the last second that they cover",
                self.until
            ))
        } else {
            let message = format!(
                "no binary logs continue the backup of {} to {until}{limit}",
                self.from
            );
            Failure::refused(message).with_hint("choose a newer backup, or leave out --to-time")
        }
    }
}
