//! Long-running programs of the bed: started once, found again by any later process, and reliably
//! killed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::cache::digest;
use crate::command::new_command;
use crate::process::{
    Process, child_pids, read_record, remove_file_if_exists, spawn_detached, wait_until,
    write_record,
};

/// The size in bytes above which a log is rotated.
const MAX_LOG_BYTES: u64 = 32 << 20;

/// Where a service runs.
#[derive(Debug, Clone)]
pub(crate) enum ServiceLocation {
    /// In a network namespace, otherwise on the host.
    Network(PathBuf),
    /// In every namespace of the node that has this PID 1.
    Node(Process),
}

/// The command line and configuration of a service.
#[derive(Debug, Clone)]
pub(crate) struct ServiceSpec {
    pub location: ServiceLocation,
    /// The program and its arguments. The path is as seen from where the service runs.
    pub command_line: Vec<String>,
    /// The contents of the service's configuration. A running service is restarted if they change.
    pub configuration: Vec<String>,
}

/// A handle to a service: the record of its process, and its log.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub name: String,
    record_path: PathBuf,
    pub log_path: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
struct ServiceRecord {
    process: Process,
    /// Digest of the command line and configuration that the process was started with.
    #[serde(rename = "program")]
    spec_digest: String,
}

impl Service {
    pub(crate) fn new(name: &str, run_dir: &Path, log_dir: &Path) -> Self {
        Self {
            name: name.to_owned(),
            record_path: run_dir.join(format!("{name}.json")),
            log_path: log_dir.join(format!("{name}.log")),
        }
    }

    /// The service's process, if it is running.
    pub(crate) fn process(&self) -> Option<Process> {
        let record: ServiceRecord = read_record(&self.record_path)?;
        record.process.is_alive().then_some(record.process)
    }

    /// Starts the service according to `spec`. A process that already runs with the same spec is
    /// left alone.
    ///
    /// # Errors
    /// If it cannot be started.
    pub(crate) fn start(&self, spec: &ServiceSpec) -> Result<()> {
        let wanted_digest = digest(spec.command_line.iter().chain(&spec.configuration));
        if let Some(record) = read_record::<ServiceRecord>(&self.record_path)
            && record.process.is_alive()
        {
            if record.spec_digest == wanted_digest {
                return Ok(());
            }
            record.process.kill()?;
        }

        self.rotate_log()?;
        let process = match &spec.location {
            ServiceLocation::Network(path) => self.spawn_in_network(path, &spec.command_line)?,
            ServiceLocation::Node(init) => self.spawn_in_node(init, &spec.command_line)?,
        };
        let spec_digest = wanted_digest;
        write_record(
            &self.record_path,
            &ServiceRecord {
                process,
                spec_digest,
            },
        )
    }

    /// Rotates the log if it is large; only one older log is kept.
    fn rotate_log(&self) -> Result<()> {
        if fs::metadata(&self.log_path).is_ok_and(|log| log.len() > MAX_LOG_BYTES) {
            fs::rename(&self.log_path, self.log_path.with_extension("log.1"))?;
        }
        Ok(())
    }

    fn spawn_in_network(&self, network: &Path, words: &[String]) -> Result<Process> {
        let mut command_words = vec![
            String::from("nsenter"),
            format!("--net={}", network.display()),
        ];
        command_words.extend_from_slice(words);
        // Neither setsid nor nsenter forks here, so the PID stays the same when the program is
        // executed.
        let pid = spawn_detached(&new_command(&command_words), &self.log_path)?;
        Process::from_pid(pid).with_context(|| self.early_exit_message())
    }

    fn spawn_in_node(&self, init: &Process, words: &[String]) -> Result<Process> {
        let mut command_words = nsenter_node_prefix(init.pid);
        command_words.extend_from_slice(words);
        let parent = spawn_detached(&new_command(&command_words), &self.log_path)?;

        let is_program = |pid: &u32| {
            let path = fs::read_link(format!("/proc/{pid}/exe"));
            path.is_ok_and(|exe| !exe.ends_with("nsenter"))
        };
        let mut service_pid = None;
        wait_until(Duration::from_secs(10), || {
            // nsenter forks to enter a PID namespace: the service is its child.
            service_pid = child_pids(parent).into_iter().find(is_program);
            service_pid.is_some() || Process::from_pid(parent).is_none()
        });
        service_pid
            .and_then(Process::from_pid)
            .with_context(|| self.early_exit_message())
    }

    /// Starts the service according to `spec` and waits until `is_ready`. Like a service manager,
    /// it restarts a program that exits before that, up to `max_starts` starts in all.
    ///
    /// # Errors
    /// If it exits at every start, or is not ready after `timeout`.
    pub(crate) fn start_until_ready(
        &self,
        spec: &ServiceSpec,
        max_starts: u32,
        timeout: Duration,
        is_ready: impl Fn() -> bool,
    ) -> Result<()> {
        let mut remaining_starts = max_starts;
        loop {
            remaining_starts = remaining_starts.saturating_sub(1);
            match self
                .start(spec)
                .and_then(|()| self.wait_ready(timeout, &is_ready))
            {
                Err(_) if remaining_starts > 0 && self.process().is_none() => {
                    std::thread::sleep(Duration::from_secs(1));
                }
                result => return result,
            }
        }
    }

    /// Kills the service, if it runs.
    ///
    /// # Errors
    /// If it does not end.
    pub(crate) fn kill(&self) -> Result<()> {
        if let Some(process) = self.process() {
            process.kill()?;
        }
        remove_file_if_exists(&self.record_path)
    }

    /// Waits until `is_ready` returns true.
    ///
    /// # Errors
    /// If the service exits first, or is not ready after `timeout`.
    pub(crate) fn wait_ready(&self, timeout: Duration, is_ready: impl Fn() -> bool) -> Result<()> {
        let mut has_exited = false;
        let in_time = wait_until(timeout, || {
            has_exited = self.process().is_none();
            has_exited || is_ready()
        });

        if has_exited {
            bail!(self.early_exit_message());
        }
        if !in_time {
            bail!(
                "{} is not ready after {} s; its log is {}.",
                self.name,
                timeout.as_secs(),
                self.log_path.display()
            );
        }
        Ok(())
    }

    fn early_exit_message(&self) -> String {
        let log = fs::read_to_string(&self.log_path).unwrap_or_default();
        let last_line = log.lines().rev().find(|line| !line.trim().is_empty());
        format!(
            "{} ended at once; the last line of {} is: {}",
            self.name,
            self.log_path.display(),
            last_line.unwrap_or("(empty)")
        )
    }
}

/// The command prefix that runs a command in every namespace of a node. Without the PID namespace,
/// /proc/self would not exist there and mount(8) would fail.
pub(crate) fn nsenter_node_prefix(init_pid: u32) -> Vec<String> {
    let pid = init_pid.to_string();
    ["nsenter", "-t", &pid, "-m", "-p", "-n", "-u", "-i", "--"]
        .map(String::from)
        .to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::prerequisites::is_root;

    fn sleeper_service(folder: &Path) -> Service {
        Service::new("sleeper", folder, folder)
    }

    fn sleep_spec(seconds: &str) -> ServiceSpec {
        ServiceSpec {
            location: ServiceLocation::Network(PathBuf::from("/proc/self/ns/net")),
            command_line: ["sleep", seconds].map(String::from).to_vec(),
            configuration: Vec::new(),
        }
    }

    #[test]
    fn starting_twice_starts_once_unless_the_program_changed() {
        let folder = tempfile::tempdir().unwrap();
        let service = sleeper_service(folder.path());
        assert_eq!(service.process(), None);
        if !is_root() {
            return; // nsenter needs root
        }

        service.start(&sleep_spec("60")).unwrap();
        let first = service.process().unwrap();
        service.start(&sleep_spec("60")).unwrap();
        assert_eq!(service.process(), Some(first.clone()));

        service.start(&sleep_spec("61")).unwrap();
        let second = service.process().unwrap();
        assert_ne!(first, second);
        assert!(!first.is_alive());

        service.kill().unwrap();
        assert!(!second.is_alive());
        service.kill().unwrap();
    }

    #[test]
    fn a_program_that_ends_before_it_is_ready_is_started_again() {
        if !is_root() {
            return; // nsenter needs root
        }
        let folder = tempfile::tempdir().unwrap();
        let service = sleeper_service(folder.path());
        let starts = folder.path().join("starts");
        let ends_twice = format!(
            "echo >>{0}; [ $(wc -l <{0}) -gt 2 ] || exit 1; sleep 60",
            starts.display()
        );
        let command_line = ["sh", "-c", &ends_twice].map(String::from).to_vec();
        let program = ServiceSpec {
            command_line,
            ..sleep_spec("60")
        };
        let count = || {
            std::fs::read_to_string(&starts)
                .unwrap_or_default()
                .lines()
                .count()
        };

        let timeout = Duration::from_secs(50);
        let refused = service
            .start_until_ready(&program, 2, timeout, || count() > 2)
            .unwrap_err();
        assert!(refused.to_string().contains("ended at once"), "{refused}");
        service
            .start_until_ready(&program, 2, timeout, || count() > 2)
            .unwrap();
        assert_eq!(count(), 3);
        service.kill().unwrap();
    }
}
