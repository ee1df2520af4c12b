//! Processes that outlive the program that started them.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

/// The identity of a process. PIDs are reused, but a PID together with the start time (clock ticks
/// since boot) and the boot ID is unique.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    pub pid: u32,
    #[serde(rename = "started")]
    start_time: u64,
    #[serde(rename = "boot")]
    boot_id: String,
}

impl Process {
    /// Returns the process that has this PID now, or `None` if there is none or it is a zombie.
    #[must_use]
    pub fn from_pid(pid: u32) -> Option<Self> {
        let (state, _, start_time) = read_stat(pid)?;
        let boot_id = current_boot_id();
        (!matches!(state, 'Z' | 'X')).then_some(Self {
            pid,
            start_time,
            boot_id,
        })
    }

    #[must_use]
    pub fn is_alive(&self) -> bool {
        Self::from_pid(self.pid).as_ref() == Some(self)
    }

    /// Whether the process has exited with all its threads. A killed process is already a zombie
    /// while its other threads still exit.
    fn has_exited(&self) -> bool {
        let Some((state, _, start_time)) = read_stat(self.pid) else {
            return true;
        };
        let is_other_process = start_time != self.start_time || current_boot_id() != self.boot_id;
        is_other_process || (matches!(state, 'Z' | 'X') && thread_count(self.pid) <= 1)
    }

    /// Sends `signal` if the process still runs.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) else {
            return Ok(());
        };

        // The pidfd pins the process, so the one that is checked below is the one that gets the
        // signal.
        let Ok(pinned) = pidfd_open(pid, PidfdFlags::empty()) else {
            return Ok(());
        };
        if !self.is_alive() {
            return Ok(());
        }

        match pidfd_send_signal(&pinned, signal) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(cause) => {
                Err(cause).with_context(|| format!("Process {} cannot be signalled", self.pid))
            }
        }
    }

    /// Kills the process and waits until it is gone, with all its threads: as long as one of them
    /// runs, its ports are in use.
    ///
    /// # Errors
    /// If it is not gone after ten seconds.
    pub fn kill(&self) -> Result<()> {
        self.signal(Signal::KILL)?;
        if wait_until(Duration::from_secs(10), || self.has_exited()) {
            return Ok(());
        }
        bail!(
            "Process {} was killed but does not end; look at /proc/{0}/stack.",
            self.pid
        )
    }

    /// Resident memory in KiB.
    #[must_use]
    pub fn resident_kib(&self) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).ok()?;
        let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"))?;
        line.split_whitespace().next()?.parse().ok()
    }
}

/// State, parent and start time of a process.
fn read_stat(pid: u32) -> Option<(char, u32, u64)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The second field is the name in parentheses, which may itself hold anything.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    Some((
        fields.first()?.chars().next()?,
        fields.get(1)?.parse().ok()?,
        fields.get(19)?.parse().ok()?,
    ))
}

/// The number of threads of a process, including the main thread.
fn thread_count(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count)
}

/// Every process id of the machine.
pub(crate) fn all_pids() -> Vec<u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

/// The processes whose parent is `pid`.
pub(crate) fn child_pids(pid: u32) -> Vec<u32> {
    let mut pids = all_pids();
    pids.retain(|child| read_stat(*child).is_some_and(|(_, parent, _)| parent == pid));
    pids
}

/// The PIDs of this process and its ancestors.
pub(crate) fn own_and_ancestor_pids() -> Vec<u32> {
    let mut pids = vec![std::process::id()];
    while let Some((_, parent, _)) = pids.last().and_then(|pid| read_stat(*pid)) {
        if parent == 0 {
            break;
        }
        pids.push(parent);
    }
    pids
}

/// The kernel's ID of the current boot.
pub(crate) fn current_boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .map(|id| id.trim().to_owned())
        .unwrap_or_default()
}

/// Starts `command` detached in a new session, with its output appended to `log`, and returns its
/// PID.
///
/// # Errors
/// If the log cannot be opened or the program not be started.
pub(crate) fn spawn_detached(command: &Command, log: &Path) -> Result<u32> {
    let log_file = File::options()
        .create(true)
        .append(true)
        .open(log)
        .with_context(|| format!("The log {} cannot be opened", log.display()))?;
    let mut child = Command::new("setsid")
        .arg(command.get_program())
        .args(command.get_args())
        // The services are Go programs with little work. Fewer collections and one thread each
        // leave CPU time to the servers.
        .envs([("GOGC", "300"), ("GOMAXPROCS", "1")])
        .stdin(Stdio::null())
        .stderr(log_file.try_clone()?)
        .stdout(log_file)
        .spawn()
        .context("setsid (package util-linux) cannot be started")?;

    let pid = child.id();
    // A long-running process, such as a test, must not leave its exited children as zombies.
    std::thread::spawn(move || child.wait());
    Ok(pid)
}

/// Calls `condition` every 20 ms until it returns true or `timeout` has passed; returns the last
/// result.
pub(crate) fn wait_until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    loop {
        if condition() {
            return true;
        }
        if start.elapsed() > timeout {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Reads a JSON record, or returns `None` if it is missing or incomplete.
pub(crate) fn read_record<T: for<'de> Deserialize<'de>>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Writes a JSON record to a temporary file and renames it, so that no reader sees half of it.
pub(crate) fn write_record<T: Serialize>(path: &Path, record: &T) -> Result<()> {
    let temporary = path.with_extension("new");
    fs::write(&temporary, serde_json::to_vec(record)?)
        .and_then(|()| fs::rename(&temporary, path))
        .with_context(|| format!("{} cannot be written", path.display()))
}

/// Removes a file if it exists.
pub(crate) fn remove_file_if_exists(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(e).with_context(|| format!("{} cannot be removed", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_known_by_more_than_its_id() {
        let me = Process::from_pid(std::process::id()).unwrap();
        assert!(me.is_alive());
        let earlier = Process {
            start_time: me.start_time - 1,
            ..me.clone()
        };
        assert!(!earlier.is_alive());
        let other_boot = Process {
            boot_id: String::from("other"),
            ..me
        };
        assert!(!other_boot.is_alive());
        other_boot.kill().unwrap();
    }

    #[test]
    fn a_detached_process_is_killed_and_gone() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let mut command = Command::new("sh");
        command.args(["-c", "echo begun; exec sleep 60"]);
        let process = Process::from_pid(spawn_detached(&command, &log).unwrap()).unwrap();
        assert!(wait_until(Duration::from_secs(50), || {
            fs::read(&log).unwrap() == b"begun\n"
        }));
        let record = folder.path().join("record");
        write_record(&record, &process).unwrap();
        let read: Process = read_record(&record).unwrap();
        assert!(read.is_alive());
        read.kill().unwrap();
        assert!(!process.is_alive());
    }

    #[test]
    fn parents_and_children_are_found() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let me = std::process::id();
        assert!(child_pids(me).contains(&child.id()));
        assert_eq!(own_and_ancestor_pids().first(), Some(&me));
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!child_pids(me).contains(&child.id()));
    }
}
