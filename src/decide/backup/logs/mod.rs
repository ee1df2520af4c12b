//! The binary logs that continue a backup: those stored beside it, and those of the running cluster.

pub mod history;
pub mod scope;

use jiff::{SignedDuration, Timestamp};

use crate::failure::{Failure, Kind};
use crate::model::backup::{Backup, Method, Origin};
use crate::model::binary_log::LogStart;
use crate::model::gtid::{Gtid, GtidList};
use crate::model::log_summary::{LogSummary, ServerLog, ServerLogs, StoredLogName};
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// A dump takes its snapshot within this time after it began.
const SNAPSHOT_DELAY: SignedDuration = SignedDuration::from_secs(60);

/// Where binary logs have to continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Base {
    pub position: GtidList,
    /// Everything up to the position was committed by this time.
    pub committed_by: Timestamp,
    /// The position is not certain, and is wrong if an earlier transaction follows it.
    pub nothing_before: Option<Timestamp>,
}

/// Why binary logs do not continue a backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Discontinuity {
    #[error("{0} is in the future: the changes until then are not known")]
    Future(Timestamp),
    #[error(
        "the backup shows the databases as of {as_of}, which is after {until}: choose an older backup"
    )]
    BeforeBackup { as_of: Timestamp, until: Timestamp },
    #[error(
        "binary logs continue only backups of `backup create` and `backup schedule`, which record their position"
    )]
    NotRecorded,
    #[error(
        "the backup contains no GTID position: its server has no binary log or, for a dump, does not log what it \
         replicates (log_slave_updates)"
    )]
    NoPosition,
    #[error(
        "the changes since the backup are in the binary logs of {origin}, and not in those of {cluster}"
    )]
    OtherName { origin: String, cluster: String },
    #[error(
        "the changes since the backup would be in the binary logs of {0}, which does not respond, has none, or logs only \
         its own changes (log_slave_updates)"
    )]
    NoSource(String),
    #[error(
        "the binary log of {0} is in InnoDB (binlog_storage_engine), which cannot be read as files"
    )]
    InInnoDb(String),
    #[error(
        "{pod} has not reached {position}, the position of the backup: the cluster was restored or created again"
    )]
    NotReached { pod: String, position: GtidList },
    #[error(
        "the binary log of {pod} {start}, and is required from {position} on: the changes in between are missing"
    )]
    Purged {
        pod: String,
        start: LogStart,
        position: GtidList,
    },
    #[error(
        "the binary log of {pod} was begun at {began}, after {position}: the cluster was restored or created again"
    )]
    BegunAgain {
        pod: String,
        began: Timestamp,
        position: GtidList,
    },
    #[error("{0} is a replica, and the primary does not respond or has no binary log")]
    OnlyReplica(String),
    #[error(
        "{pod} has begun its binary log again, and its {log} would replace a stored log of that name"
    )]
    NameReused { pod: String, log: String },
}

impl Discontinuity {
    /// Whether the cluster can never continue this backup again.
    #[must_use]
    pub const fn is_final(&self) -> bool {
        matches!(
            self,
            Self::NotReached { .. }
                | Self::Purged { .. }
                | Self::BegunAgain { .. }
                | Self::NameReused { .. }
        )
    }
}

impl From<Discontinuity> for Failure {
    fn from(error: Discontinuity) -> Self {
        let kind = match error {
            Discontinuity::Future(_) => Kind::Usage,
            _ => Kind::Refused,
        };
        Self::new(kind, error.to_string())
    }
}

impl Base {
    /// # Errors
    /// The position of the backup is not known.
    pub fn of(backup: &Backup) -> Result<Self, Discontinuity> {
        if backup.origin.is_none() || backup.method == Method::Offline {
            return Err(Discontinuity::NotRecorded);
        }
        let position = backup
            .gtid
            .as_deref()
            .and_then(|gtid| gtid.parse::<GtidList>().ok());
        let position = position
            .filter(|position| !position.is_empty())
            .ok_or(Discontinuity::NoPosition)?;
        if backup.method != Method::Logical {
            return Ok(Self {
                position,
                committed_by: backup.ended,
                nothing_before: None,
            });
        }

        // Earlier releases recorded the position of any binary log, also of an incomplete one.
        let is_certain = backup.contents.has_all_databases.is_some();
        let latest_snapshot = backup.began.checked_add(SNAPSHOT_DELAY);
        Ok(Self {
            position,
            committed_by: latest_snapshot.map_or(backup.ended, |latest| latest.min(backup.ended)),
            nothing_before: backup
                .began
                .checked_sub(SNAPSHOT_DELAY)
                .ok()
                .filter(|_| !is_certain),
        })
    }

    /// The same for a restore of the second `until`.
    ///
    /// # Errors
    /// Also: that time is before the backup, or after `now`.
    pub fn for_time(
        backup: &Backup,
        until: Timestamp,
        now: Timestamp,
    ) -> Result<Self, Discontinuity> {
        if until > now {
            return Err(Discontinuity::Future(until));
        }
        if until < backup.as_of() {
            return Err(Discontinuity::BeforeBackup {
                as_of: backup.as_of(),
                until,
            });
        }
        Self::of(backup)
    }

    /// The base after a stored log.
    #[must_use]
    pub fn after(&self, log: &LogSummary) -> Self {
        Self {
            position: self.position.furthest(&log.end),
            committed_by: self.committed_by.max(log.last_activity()),
            nothing_before: None,
        }
    }
}

/// The server whose binary logs contain the changes after a backup.
#[derive(Clone, Debug)]
pub struct LogSource<'a> {
    pub ordinal: Ordinal,
    pub pod: String,
    server: &'a Server,
    /// When its StatefulSet was created.
    created: Option<Timestamp>,
    base: Base,
}

impl<'a> LogSource<'a> {
    /// The primary; in a Galera cluster, whose members may have GTIDs of their own, the member that
    /// was backed up.
    ///
    /// # Errors
    /// No server can have the changes.
    pub fn choose(seen: &'a Snapshot, backup: &Backup) -> Result<Self, Discontinuity> {
        let base = Base::of(backup)?;
        let target = &seen.target;
        let is_own =
            |origin: &&Origin| origin.namespace == target.namespace && origin.name == target.name;
        let origin =
            backup
                .origin
                .as_ref()
                .filter(is_own)
                .ok_or_else(|| Discontinuity::OtherName {
                    origin: backup.cluster(),
                    cluster: target.to_string(),
                })?;

        let logging = |ordinal: Ordinal| {
            let server = seen.members.get(&ordinal)?.server.known().ok()?;
            server.binlog.enabled.then_some((ordinal, server))
        };
        let topology = Topology::of(seen);
        let primary = match topology {
            Topology::Replication {
                primary: Primary::Pod(primary),
            } => logging(primary),
            _ => None,
        };
        let backed_up = Ordinal::of_pod(&target.name, &origin.pod)
            .and_then(logging)
            .filter(|(_, server)| server.binlog.logs_replicated || topology == Topology::Single);
        let (ordinal, server) = primary
            .or(backed_up)
            .ok_or_else(|| Discontinuity::NoSource(origin.pod.clone()))?;

        let pod = seen.pod_name(ordinal);
        if server.binlog.in_innodb {
            return Err(Discontinuity::InInnoDb(pod));
        }
        let after_backup = LogStart::after(base.position.0.values().copied());
        if server.galera.is_none() && !after_backup.reaches(&server.gtid.current_pos) {
            return Err(Discontinuity::NotReached {
                pod,
                position: base.position,
            });
        }
        Ok(Self {
            ordinal,
            pod,
            server,
            created: seen.objects.stateful_set.created,
            base,
        })
    }

    /// The same for a copy, which has to contain everything that was committed when it began.
    ///
    /// # Errors
    /// Also: only a replica has the logs.
    pub fn choose_current(seen: &'a Snapshot, backup: &Backup) -> Result<Self, Discontinuity> {
        let source = Self::choose(seen, backup)?;
        match Topology::of(seen) {
            Topology::Replication { primary } if primary != Primary::Pod(source.ordinal) => {
                Err(Discontinuity::OnlyReplica(source.pod))
            }
            _ => Ok(source),
        }
    }

    #[must_use]
    pub const fn is_galera_member(&self) -> bool {
        self.server.galera.is_some()
    }

    /// The files that continue `reached`, which is the backup or the end of its stored logs.
    ///
    /// # Errors
    /// Some were purged, or they are those of another history with the same GTIDs.
    pub fn files_after<'l>(
        &self,
        logs: &'l ServerLogs,
        reached: &Base,
    ) -> Result<&'l [ServerLog], Discontinuity> {
        let (pod, position) = (self.pod.clone(), reached.position.clone());
        let oldest = logs
            .files
            .first()
            .ok_or_else(|| Discontinuity::NoSource(pod.clone()))?;
        let observed = self
            .server
            .binlog
            .start
            .as_ref()
            .and_then(|start| start.known().ok());
        let mut starts = observed
            .cloned()
            .into_iter()
            .chain([LogStart::after(oldest.start.0.values().copied())]);
        if let Some(start) = starts.find(|start| !start.reaches(&position)) {
            return Err(Discontinuity::Purged {
                pod,
                start,
                position,
            });
        }

        // A log that was begun later cannot contain the last transaction. It can only follow it, on
        // a server that was idle and has purged the earlier ones.
        let is_old = |created: Timestamp| created <= reached.committed_by;
        let follows = oldest.start == position && self.created.is_some_and(is_old);
        if !is_old(oldest.created) && !follows {
            return Err(Discontinuity::BegunAgain {
                pod,
                began: oldest.created,
                position,
            });
        }

        // After a failover, the histories may have parted before `reached`.
        let is_common = |gtid: &Gtid| {
            let in_backup = self.base.position.0.get(&gtid.domain);
            in_backup.is_some_and(|last| gtid.sequence <= last.sequence)
                || position.0.get(&gtid.domain).is_some_and(|last| {
                    gtid.server == last.server && gtid.sequence <= last.sequence
                })
        };
        let first = logs
            .files
            .iter()
            .rposition(|file| file.start.0.values().all(is_common));
        Ok(&logs.files[first.unwrap_or(0)..])
    }

    /// The files that are not stored yet, or have grown since.
    ///
    /// # Errors
    /// They do not continue the stored ones.
    pub fn files_to_copy<'l>(
        &self,
        logs: &'l ServerLogs,
        stored: &StoredTails,
    ) -> Result<Vec<&'l ServerLog>, Discontinuity> {
        let reached = stored
            .tails
            .iter()
            .fold(self.base.clone(), |base, tail| base.after(&tail.summary));
        let own_tail = stored
            .tails
            .iter()
            .find(|tail| tail.name.server_id == logs.server_id);

        let mut wanted = Vec::new();
        for file in self.files_after(logs, &reached)? {
            let name = StoredLogName::new(logs.server_id, &file.name);
            let stored_before = own_tail
                .zip(name)
                .filter(|(tail, name)| name.number <= tail.name.number);
            let is_current = match stored_before {
                Some((tail, _)) if file.created > tail.summary.created => {
                    return Err(Discontinuity::NameReused {
                        pod: self.pod.clone(),
                        log: file.name.clone(),
                    });
                }
                Some((tail, name)) if name == tail.name => file.size <= tail.size,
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

/// What is stored beside a backup.
#[derive(Clone, Debug, Default)]
pub struct StoredTails {
    pub names: Vec<StoredLogName>,
    /// The last log of each server. The others were complete when they were copied.
    pub tails: Vec<StoredTail>,
}

#[derive(Clone, Debug)]
pub struct StoredTail {
    pub name: StoredLogName,
    pub summary: LogSummary,
    /// Uncompressed.
    pub size: u64,
}

/// The times that can be restored from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    pub from: Timestamp,
    /// The last second that the stored logs cover.
    pub stored_until: Option<Timestamp>,
    pub until: Timestamp,
    /// Why it ends before the present.
    pub limit: Option<String>,
}

impl Window {
    /// A window of nothing but the backup.
    #[must_use]
    pub fn closed(backup: &Backup, limit: String) -> Self {
        Self {
            from: backup.as_of(),
            stored_until: None,
            until: backup.as_of(),
            limit: Some(limit),
        }
    }

    /// The refusal of a time after its end.
    #[must_use]
    pub fn refuse(&self, until: Timestamp) -> Failure {
        let limit = self
            .limit
            .as_ref()
            .map_or_else(String::new, |limit| format!(": {limit}"));
        if self.until > self.from {
            let message = format!(
                "the binary logs reach from {} to {}, and not to {until}{limit}",
                self.from, self.until
            );
            Failure::new(Kind::Refused, message).hint(format!(
                "--to-time {} restores the last second that they cover",
                self.until
            ))
        } else {
            let message = format!(
                "no binary logs continue the backup of {} to {until}{limit}",
                self.from
            );
            Failure::new(Kind::Refused, message)
                .hint("choose a newer backup, or leave out --to-time")
        }
    }
}
