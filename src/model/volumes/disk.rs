//! The contents of a pod's files, read in the container without the server.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::file_system::FileSystemUsage;
use crate::containers::usage::ContainerUsage;
use crate::galera::bootstrap_switch::SwitchFileOrigins;
use crate::galera::grastate::Grastate;
use crate::galera::gvwstate::Gvwstate;
use crate::galera::state_file_error::StateFileError;
use crate::galera::stored_view::StoredView;
use crate::replication::gtid::GtidState;
use crate::version::Version;

/// The state of a member's data directory, and of the server process in its container, at one point
/// in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataDirState {
    #[serde(rename = "asked")]
    pub checked_at: Timestamp,
    pub datadir: String,
    /// Whether the data directory has a `mysql` schema. A directory without one has never held a
    /// complete database.
    #[serde(rename = "initialised")]
    pub has_mysql_schema: bool,
    /// Whether the volume contains no file at all. This is checked only while no server runs. A
    /// directory that only lacks the `mysql` schema is not empty: it may still hold data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "empty")]
    pub is_empty: bool,
    /// Whether a physical restore has begun to replace the files, and has not finished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_half_restored: bool,
    /// Whether a Galera member has files of MyISAM or Aria tables outside the system databases.
    #[serde(skip)]
    pub has_local_tables: bool,
    #[serde(skip)]
    pub older_datadir: Option<OlderDataDir>,
    pub grastate: StateFile<Grastate>,
    pub gvwstate: StateFile<Gvwstate>,
    /// Read only without `gvwstate.dat`, that is after a graceful shutdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_view: Option<StoredView>,
    /// The marker files of a running or interrupted SST that exist in the data directory:
    /// `sst_in_progress` and `.sst`.
    ///
    /// `wsrep_sst.pid` is ignored, because a donor's script writes it too. A killed joiner is still
    /// recognized: it has one of the two markers, or its `grastate.dat` is empty or has the zero
    /// UUID (10.11 and 11.8, every SST method).
    #[serde(rename = "transferMarkers")]
    pub sst_marker_files: Vec<String>,
    /// The state transfer script that runs beside the server, if any.
    #[serde(rename = "copying")]
    pub sst_process: Option<SstProcess>,
    /// Text of `mariadb_upgrade_info` or `mysql_upgrade_info`. No SST or physical backup copies
    /// that file, so it can be missing or wrong: ask [`Self::tables_version`].
    #[serde(rename = "upgradeInfo")]
    pub upgrade_info_file_text: Option<String>,
    /// The version that has last written the definitions of the system tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definitions_version: Option<Version>,
    /// When a server has last written the files that every start writes. Only helper pods read this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_written_at: Option<Timestamp>,
    /// The last position of each binary log (from the `*.state` file beside it), by log name. A
    /// server writes that file at a graceful shutdown and deletes it at its start (observed on
    /// 11.8.6). Only set if no server runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "logged")]
    pub binlog_states: BTreeMap<String, GtidState>,
    /// What a stopped replica has received from its source, according to its relay logs. Empty if
    /// they do not show it.
    #[serde(default, skip_serializing_if = "GtidState::is_empty")]
    #[serde(rename = "received")]
    pub received_gtid_state: GtidState,
    /// Whether the binary log is stored in InnoDB (`*.ibb`, 12.3 and later); checked only while no
    /// server runs.
    ///
    /// No file shows where such a log ended. `binlog_states` is then empty, because any `*.state`
    /// file belongs to an older log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "logsInInnodb")]
    pub has_innodb_binlog: bool,
    /// Whether the data directory names a replication source in `master.info`. This is checked only
    /// while no server runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "follows")]
    pub has_replication_source: bool,
    /// The usage of the file system that holds the data directory.
    #[serde(rename = "space")]
    pub disk_space: DiskSpace,
    /// The file systems of the data directory, of the container's mounts and of `/`. Empty if they
    /// could not be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub file_systems: Vec<FileSystemUsage>,
    /// The size of the data directory in bytes; the file system may contain other data as well.
    /// `None` if it was not measured, or measuring took too long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
    /// The mount path of the volume that contains the data directory, after following symbolic
    /// links. It is written as in the pod template, and is `/` if the directory is on no volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "mount")]
    pub mount_path: Option<String>,
    pub process: ServerProcess,
    /// Whether a server has run in this container and has exited, while the container keeps
    /// running.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "died")]
    pub has_server_exited: bool,
    /// Whether the running server is the temporary one that the image's entrypoint starts to
    /// initialize the database. It accepts no clients, and is replaced by the real server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "preparing")]
    pub is_temporary_init_server: bool,
    /// Whether stopping the pod kills the server instead of shutting it down gracefully. This
    /// happens if the container's first process is not the server and ignores SIGTERM.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "killedAtStop")]
    pub is_killed_on_pod_stop: bool,
    /// Whether the server process runs but has not opened its databases yet, because it waits for
    /// other members or receives an SST.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "unopened")]
    pub is_waiting_to_open_databases: bool,
    /// The value of `read_only` at the next start, according to the server's configuration files
    /// and command line. `None` if no server runs or its options cannot be read.
    pub starts_read_only: Option<bool>,
    /// Whether an operation has left an option file here, with which the server starts read-only.
    #[serde(skip)]
    pub has_start_mark: bool,
    /// The settings (flags, configuration file entries, environment variables) of this
    /// container that bootstrap a new cluster. `PodSwitches` tells which of them a later start uses.
    #[serde(rename = "bootstrapSwitches")]
    pub bootstrap_settings: Vec<String>,
    #[serde(skip)]
    pub switch_file_origins: SwitchFileOrigins,
    /// The certificate that the server's configuration names. `None` if no server runs, none is
    /// configured, or it cannot be read.
    pub certificate: Option<Certificate>,
    /// Read together with all sessions, if the container shows its cgroup.
    #[serde(skip)]
    pub usage: Option<ContainerUsage>,
}

/// A data directory with tables that the server does not use, beside its own, newer one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OlderDataDir {
    pub path: String,
    pub version: Option<Version>,
    /// When the server's own was created.
    pub replaced_at: Timestamp,
    /// Whether the server's own has tables of applications, too.
    pub has_new_tables: bool,
}

impl DataDirState {
    /// The version that has created or last converted the system tables (safety L4).
    #[must_use]
    pub fn tables_version(&self) -> Option<Version> {
        (self.definitions_version.clone())
            .or_else(|| self.upgrade_info_file_text.as_ref()?.parse().ok())
    }

    /// Whether the server was the only member of a primary component when it stopped.
    ///
    /// Such a server may have transactions that the other members lack. They may have used the same
    /// seqnos for other rows.
    ///
    /// A server counts if it was the last to shut down (`safe_to_bootstrap: 1`), or was killed
    /// while alone in its view (Galera 26.4). A later failed start does not clear
    /// `safe_to_bootstrap` (observed on 10.11 and 11.8).
    #[must_use]
    pub fn was_sole_member(&self) -> bool {
        match &self.gvwstate {
            // After a kill the flag proves nothing: another program may have written it
            // (mariadb-operator does).
            StateFile::Parsed(view) => view.segments_by_member.len() == 1,
            _ => self
                .grastate
                .parsed()
                .is_some_and(|state| state.safe_to_bootstrap == Some(true)),
        }
    }
}

/// A TLS certificate file and its validity period. The server may still use an older version of the
/// file, because it reads it only at its start and at `FLUSH SSL`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Certificate {
    pub path: String,
    #[serde(rename = "starts")]
    pub not_before: Timestamp,
    #[serde(rename = "ends")]
    pub not_after: Timestamp,
    /// When the certificate expires that the server has loaded. It is read only if the file has
    /// changed since the server started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loaded_not_after: Option<Timestamp>,
    /// The CA file. `None` if none is configured, or it was not read completely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<Box<CertificateAuthority>>,
}

/// The file with the CAs that a server trusts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateAuthority {
    pub path: String,
    /// Equal for files with the same certificates.
    pub digest: String,
    /// Whether one of them has signed the server's certificate or its chain. `None` if the algorithm
    /// is not supported.
    pub has_signed: Option<bool>,
    /// The DNS names in the server's certificate, which may begin with `*.`.
    #[serde(skip)]
    pub server_names: Vec<String>,
}

/// The script of a state transfer (SST) on a donor or a joiner, as seen in the container's process
/// list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SstProcess {
    pub side: TransferSide,
    /// The SST method, from the end of the script's name: `rsync`, `mariabackup` or `mysqldump`.
    pub method: String,
    /// Seconds since the SST script was started.
    #[serde(rename = "seconds")]
    pub elapsed_seconds: u64,
    /// The host to which a donor sends.
    #[serde(rename = "peer")]
    pub joiner_host: Option<String>,
    /// The size of the transfer's data, or `None` if it could not be measured.
    ///
    /// On the donor, this is everything to copy: the databases, the InnoDB files and the Aria log.
    /// On the joiner, it is the files written since the transfer began.
    #[serde(rename = "bytes")]
    pub data_size_bytes: Option<u64>,
}

/// The role of a member in a state transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TransferSide {
    Donor,
    Joiner,
}

/// A small state file of Galera.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StateFile<T> {
    Absent,
    /// The file exists but has 0 bytes. An empty `grastate.dat` means that the member's first state
    /// transfer never completed.
    Empty,
    Parsed(T),
    /// The file could not be parsed: its raw text, and what is wrong with it.
    Malformed {
        text: String,
        problem: String,
    },
}

impl<T> StateFile<T> {
    /// Parses a file, given its bytes (`None`: there is no such file) and the parser of its text.
    pub fn from_bytes(
        bytes: Option<&[u8]>,
        parse: impl FnOnce(&str) -> Result<T, StateFileError>,
    ) -> Self {
        let Some(bytes) = bytes else {
            return Self::Absent;
        };
        if bytes.is_empty() {
            return Self::Empty;
        }

        let text = String::from_utf8_lossy(bytes);
        match parse(&text) {
            Ok(value) => Self::Parsed(value),
            Err(problem) => Self::Malformed {
                text: text.into_owned(),
                problem: problem.to_string(),
            },
        }
    }

    /// The parsed contents, if the file exists and is well-formed.
    pub const fn parsed(&self) -> Option<&T> {
        match self {
            Self::Parsed(value) => Some(value),
            _ => None,
        }
    }
}

/// The size and usage of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskSpace {
    #[serde(rename = "total")]
    pub total_bytes: u64,
    #[serde(rename = "used")]
    pub used_bytes: u64,
    #[serde(rename = "available")]
    pub available_bytes: u64,
}

impl DiskSpace {
    /// The used space in percent of the space available to a normal user, as `df` counts it.
    #[must_use]
    pub fn used_percent(&self) -> u64 {
        let usable = self.used_bytes + self.available_bytes;
        if usable == 0 {
            0
        } else {
            (self.used_bytes * 100).div_ceil(usable)
        }
    }
}

/// The server process of the container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ServerProcess {
    /// No mariadbd or mysqld is running. A dead process that is still in the process list does not
    /// count.
    #[serde(rename = "none")]
    NotRunning,
    /// A server process exists. `proc_stat_state` is its state letter in `/proc/PID/stat`; `T`
    /// means stopped by a signal.
    Running {
        pid: u32,
        #[serde(rename = "state")]
        proc_stat_state: char,
        #[serde(rename = "listening")]
        listening_ports: Vec<u16>,
    },
}

#[cfg(test)]
mod tests;
