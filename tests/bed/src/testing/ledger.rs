//! Faults are recorded before they are injected, so that the next run can undo them: a test can be
//! killed at any moment.
//!
//! One JSON line per entry: `{"id":…,"fault":{…}}` before the fault, and `{"id":…,"undone":true}`
//! after it was undone.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::process::Process;

/// A fault injected into the bed, with everything that another process needs to undo it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fault {
    /// Processes got SIGKILL: their container restarts by itself.
    Killed {
        pod: String,
        processes: Vec<Process>,
    },
    /// Processes got SIGSTOP.
    Paused {
        pod: String,
        processes: Vec<Process>,
    },
    /// Pods were deleted; their StatefulSet recreates them.
    PodsDeleted { pods: Vec<String> },
    /// The node is unschedulable.
    Cordoned { node: String },
    /// The node was powered off.
    PoweredOff { node: String },
    /// The network cable was pulled, both ways.
    Unplugged { node: String },
    /// Packets are dropped by these rules, each an argument list of `iptables` after `-I`.
    #[serde(rename = "dropping")]
    PacketsDropped {
        node: String,
        rules: Vec<Vec<String>>,
    },
    /// The node's link is slow, both ways.
    #[serde(rename = "slowed")]
    LinkThrottled { node: String },
    /// A ballast file fills a volume; `path` is as seen on the node.
    #[serde(rename = "filled")]
    VolumeFilled { node: String, path: PathBuf },
    /// The API server does not run.
    ApiServerDown,
}

impl Fault {
    /// The node that the fault affects, if it is a node fault.
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        match self {
            Self::PoweredOff { node }
            | Self::Cordoned { node }
            | Self::Unplugged { node }
            | Self::PacketsDropped { node, .. }
            | Self::LinkThrottled { node }
            | Self::VolumeFilled { node, .. } => Some(node),
            Self::Killed { .. }
            | Self::Paused { .. }
            | Self::PodsDeleted { .. }
            | Self::ApiServerDown => None,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct LedgerEntry {
    id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fault: Option<Fault>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "undone")]
    is_undone: bool,
}

/// The file in which faults are recorded. Any number of processes may use it at once.
#[derive(Clone, Debug)]
pub struct FaultLedger {
    path: PathBuf,
}

impl FaultLedger {
    /// The ledger of a bed with this state directory.
    #[must_use]
    pub fn at(state: &Path) -> Self {
        Self {
            path: state.join("faults.jsonl"),
        }
    }

    /// Tries to take the exclusive lock for injecting faults, which is held until the file is
    /// dropped. Returns `None` if another test run holds it.
    ///
    /// # Errors
    /// The lock's file cannot be made.
    pub fn try_lock(&self) -> Result<Option<File>> {
        let path = self.path.with_file_name("testing.lock");
        let lock =
            File::create(&path).with_context(|| format!("{} cannot be made", path.display()))?;
        Ok(lock.try_lock().is_ok().then_some(lock))
    }

    /// Records `fault` on disk and returns its ID.
    ///
    /// # Errors
    /// The file cannot be written; the fault must not be injected then.
    pub fn record_fault(&self, fault: &Fault) -> Result<u64> {
        self.append(|id| LedgerEntry {
            id,
            fault: Some(fault.clone()),
            is_undone: false,
        })
    }

    /// Records that the fault is undone.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn record_undone(&self, fault_id: u64) -> Result<()> {
        self.append(|_| LedgerEntry {
            id: fault_id,
            fault: None,
            is_undone: true,
        })
        .map(drop)
    }

    /// The faults that were not undone, newest first, which is the order in which to undo them. A
    /// line that a crash truncated is skipped: its fault was never injected.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn active_faults(&self) -> Result<Vec<(u64, Fault)>> {
        let text = match std::fs::read_to_string(&self.path) {
            Err(why) if why.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            read => {
                read.with_context(|| format!("the ledger {} cannot be read", self.path.display()))?
            }
        };

        let mut active = BTreeMap::new();
        for line in text
            .lines()
            .filter_map(|line| serde_json::from_str::<LedgerEntry>(line).ok())
        {
            match line.fault {
                Some(fault) => active.insert(line.id, fault),
                None => active.remove(&line.id),
            };
        }
        Ok(active.into_iter().rev().collect())
    }

    /// Deletes the ledger, for a bed that is taken down with all its faults.
    ///
    /// # Errors
    /// The file is there and cannot be removed.
    pub fn clear(&self) -> Result<()> {
        match std::fs::remove_file(&self.path) {
            Err(why) if why.kind() != std::io::ErrorKind::NotFound => {
                Err(why).context("the ledger cannot be removed")
            }
            _ => Ok(()),
        }
    }

    /// Appends under the file's lock, so that ids are unique and lines whole.
    fn append(&self, line: impl FnOnce(u64) -> LedgerEntry) -> Result<u64> {
        let work = || -> Result<u64> {
            let mut file = self.open_locked()?;
            let mut text = String::new();
            file.rewind()?;
            file.read_to_string(&mut text)?;
            let id = text.lines().count() as u64;

            let separator = if text.is_empty() || text.ends_with('\n') {
                ""
            } else {
                "\n"
            };
            let line = serde_json::to_string(&line(id))?;
            file.write_all(format!("{separator}{line}\n").as_bytes())?;
            file.sync_all()?;
            Ok(id)
        };
        work().with_context(|| format!("the ledger {} cannot be written", self.path.display()))
    }

    fn open_locked(&self) -> Result<File> {
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .read(true)
            .open(&self.path)?;
        file.lock()?;
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn powered_off(name: &str) -> Fault {
        Fault::PoweredOff { node: name.into() }
    }

    #[test]
    fn faults_that_were_not_undone_are_listed_newest_first() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = FaultLedger::at(dir.path());
        assert!(ledger.active_faults().unwrap().is_empty());
        let first = ledger.record_fault(&powered_off("n1")).unwrap();
        let second = ledger.record_fault(&powered_off("n2")).unwrap();
        let third = ledger.record_fault(&Fault::ApiServerDown).unwrap();
        ledger.record_undone(second).unwrap();
        // Another process reads the same.
        assert_eq!(
            FaultLedger::at(dir.path()).active_faults().unwrap(),
            [(third, Fault::ApiServerDown), (first, powered_off("n1"))]
        );
        ledger.clear().unwrap();
        assert!(ledger.active_faults().unwrap().is_empty());
    }

    #[test]
    fn only_one_run_at_a_time_holds_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = FaultLedger::at(dir.path());
        let run = ledger.try_lock().unwrap();
        assert!(run.is_some());
        assert!(ledger.try_lock().unwrap().is_none());
        // Closing is not enough: a process that another test is starting has a copy of the
        // descriptor.
        run.unwrap().unlock().unwrap();
        assert!(ledger.try_lock().unwrap().is_some());
    }

    #[test]
    fn a_truncated_line_hides_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = FaultLedger::at(dir.path());
        ledger.record_fault(&powered_off("n1")).unwrap();
        let mut file = OpenOptions::new()
            .append(true)
            .open(dir.path().join("faults.jsonl"))
            .unwrap();
        file.write_all(b"{\"id\":1,\"fau").unwrap();
        let next = ledger.record_fault(&powered_off("n2")).unwrap();
        assert_eq!(
            ledger.active_faults().unwrap(),
            [(next, powered_off("n2")), (0, powered_off("n1"))]
        );
    }

    #[test]
    fn threads_get_ids_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = FaultLedger::at(dir.path());
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| ledger.record_fault(&Fault::ApiServerDown).unwrap());
            }
        });
        assert_eq!(ledger.active_faults().unwrap().len(), 8);
    }
}
