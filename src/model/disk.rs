//! The contents of a pod's files, read in the container without the server.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::grastate::Grastate;
use super::gtid::GtidState;
use super::gvwstate::Gvwstate;

/// One check of a data directory, and of the server process in the same container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    pub asked: Timestamp,
    pub datadir: String,
    /// The directory holds a `mysql` schema. A directory without one has never been a complete server.
    pub initialised: bool,
    /// The volume contains no file at all. Only set if no server runs: without a `mysql` schema there may still be data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    pub grastate: StateFile<Grastate>,
    pub gvwstate: StateFile<Gvwstate>,
    /// Marks of a state transfer to it that is running or was interrupted: `sst_in_progress`, `.sst`. Not `wsrep_sst.pid`, which the
    /// script of a donor writes, too: a joiner that was killed has one of the others, or a `grastate.dat` of 0 bytes or with the zero
    /// UUID (10.11, 11.8: every method).
    pub transfer_markers: Vec<String>,
    /// The script of a state transfer that runs beside the server. `None`: none runs.
    pub copying: Option<Copying>,
    /// Text of `mariadb_upgrade_info` or `mysql_upgrade_info`: the last version whose system tables are installed.
    pub upgrade_info: Option<String>,
    /// The last position of the binary log (`*.state` beside it), by the name of the log. A server writes it at a graceful shutdown, and
    /// deletes it at its start (11.8.6, seen). Only set if no server runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logged: BTreeMap<String, GtidState>,
    /// There is a binary log in InnoDB (`*.ibb`, 12.3 and later). No file of a stopped server shows where it ended, and `logged` is
    /// empty: a `*.state` beside it is of an older log. Only set if no server runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_in_innodb: bool,
    /// It has a replication source (`master.info`). Only set if no server runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows: bool,
    /// The file system of the data directory.
    pub space: Space,
    /// Size of the data directory, in bytes: the file system may contain other data. `None`: it was not measured, or that took too long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
    /// Path of the volume mount that contains it, as in the pod template, with symbolic links followed. `/`: no mount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    pub process: ServerProcess,
    /// No server runs, although one has run since the container was started: it has ended, and the container still runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub died: bool,
    /// The running server was started by the entrypoint of the image to prepare the database. It accepts no clients; the real one follows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preparing: bool,
    /// The first process of the container is not the server and does not react to SIGTERM: with it the server is killed, not shut down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub killed_at_stop: bool,
    /// The server runs and has not opened its databases since its start: it waits for other members, or receives an SST.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unopened: bool,
    /// The value of `read_only` at the next start, by the options of the server (configuration files and command line). `None`: no
    /// server runs, or its options cannot be read.
    pub starts_read_only: Option<bool>,
    /// Switches by which this container would bootstrap a new cluster at its next start (flag, configuration file, environment).
    pub bootstrap_switches: Vec<String>,
    /// The certificate that the server's configuration names. `None`: no server runs, it names none, or it cannot be read.
    pub certificate: Option<Certificate>,
}

impl Disk {
    /// Its server was alone in a primary component when it ended: it was the last to shut down (`safe_to_bootstrap: 1`), or was killed
    /// while its view had no other member (Galera 26.4; a later start that fails keeps the flag: seen on 10.11 and 11.8). So members that
    /// continue without this data directory lack what it wrote then, and may have other rows under the same seqnos.
    #[must_use]
    pub fn was_alone(&self) -> bool {
        match &self.gvwstate {
            // After a kill the flag proves nothing: another program may have written it (mariadb-operator does).
            StateFile::Parsed(view) => view.members.len() == 1,
            _ => self
                .grastate
                .parsed()
                .is_some_and(|state| state.safe_to_bootstrap == Some(true)),
        }
    }
}

/// A certificate in a file. The server uses the contents that it had at its start or at the last `FLUSH SSL`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Certificate {
    pub path: String,
    pub starts: Timestamp,
    pub ends: Timestamp,
}

/// One side of a state transfer (SST), as its script shows in the process list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Copying {
    pub side: TransferSide,
    /// `rsync`, `mariabackup`, `mysqldump`: the end of the script's name.
    pub method: String,
    /// Since the script was started.
    pub seconds: u64,
    /// The host to which a donor sends.
    pub peer: Option<String>,
    /// Bytes. On the donor: of the databases, the InnoDB files and the Aria log, which are copied. On the joiner: of the files that were
    /// written since the transfer began. `None`: they could not be counted.
    pub bytes: Option<u64>,
}

/// Which end of a state transfer.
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
    /// 0 bytes: for `grastate.dat` the mark of a first state transfer that never completed.
    Empty,
    Parsed(T),
    /// The text as it is, and what is wrong with it.
    Malformed {
        text: String,
        problem: String,
    },
}

impl<T> StateFile<T> {
    /// Parses a file, given its bytes (`None`: there is no such file) and the parser of its text.
    pub fn read(bytes: Option<&[u8]>, parse: impl FnOnce(&str) -> Result<T, String>) -> Self {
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
                problem,
            },
        }
    }

    /// The value, if the file is there and readable.
    pub const fn parsed(&self) -> Option<&T> {
        match self {
            Self::Parsed(value) => Some(value),
            _ => None,
        }
    }
}

/// Bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Space {
    pub total: u64,
    pub used: u64,
    pub available: u64,
}

impl Space {
    /// Used part in percent, as `df` counts it: of the space that a normal user can use.
    #[must_use]
    pub fn used_percent(&self) -> u64 {
        let reachable = self.used + self.available;
        if reachable == 0 {
            0
        } else {
            (self.used * 100).div_ceil(reachable)
        }
    }
}

/// The server process of the container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ServerProcess {
    /// No mariadbd or mysqld is running. One that has died and is still in the process list does not run.
    None,
    /// A server runs. `state` is the letter of `/proc/PID/stat` (T = stopped by a signal); `listening` are TCP ports.
    Running {
        pid: u32,
        state: char,
        listening: Vec<u16>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{fixture, fixtures};

    #[test]
    fn no_file_an_empty_file_and_a_damaged_file_are_three_things() {
        let read = |bytes: Option<&[u8]>| StateFile::read(bytes, Grastate::parse);
        assert_eq!(read(None), StateFile::Absent);
        let empty = fixture!("galera-10.11/e9-joiner-killed-mid-rsync-SST-grastate.dat");
        assert_eq!(read(Some(empty.as_bytes())), StateFile::Empty);
        assert!(
            read(Some(
                fixture!("galera-10.11/running-grastate.dat").as_bytes()
            ))
            .parsed()
            .is_some()
        );
        let damaged = StateFile::Malformed {
            text: "\u{fffd}".to_owned(),
            problem: "it has no `uuid:` line".to_owned(),
        };
        assert_eq!(read(Some(b"\xff")), damaged);
    }

    #[test]
    fn every_recorded_file_is_readable_or_empty() {
        for (path, bytes) in fixtures("grastate.dat") {
            let file = StateFile::read(Some(&bytes), Grastate::parse);
            assert!(
                file == StateFile::Empty || file.parsed().is_some(),
                "{path}: {file:?}"
            );
        }
        for (path, bytes) in fixtures("gvwstate.dat") {
            assert!(
                StateFile::read(Some(&bytes), Gvwstate::parse)
                    .parsed()
                    .is_some(),
                "{path}"
            );
        }
    }
}
