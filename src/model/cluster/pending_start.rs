//! What the log of a container shows that runs, but has not started its server yet.

use super::member_lookup::member_pod;
use super::snapshot::Snapshot;
use crate::containers::start_failure::redact_log_line;
use crate::kubernetes::{Container, ContainerState};
use crate::names::Ordinal;
use crate::volumes::disk::ServerProcess;

/// Most starts are over by then, so their logs are not read.
const QUIET_SECONDS: i64 = 15;
/// A script that has tried the same for this long is stuck.
const RETRY_SECONDS: i64 = 60;
/// A script that prints nothing, or different lines, may be copying data.
const SCRIPT_SECONDS: i64 = 600;
/// Of the last [`RECENT_LINES`], this many equal ones are a loop.
const LOOP_LINES: usize = 5;
const RECENT_LINES: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingStart {
    pub container: String,
    pub is_init_container: bool,
    pub running_seconds: i64,
    /// `None` if the log is empty or could not be read.
    pub last_line: Option<LastLogLine>,
}

/// The end of a log, without secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastLogLine {
    pub text: String,
    pub is_repeated: bool,
}

impl LastLogLine {
    /// A loop often prints an error and then that it waits, so an error among the last lines wins.
    #[must_use]
    pub fn parse(log: &str) -> Option<Self> {
        // A line of `set -x` shows a whole command, with its passwords.
        let lines = log.lines().rev().map(str::trim);
        let recent: Vec<&str> = lines
            .filter(|line| !line.is_empty() && !line.starts_with('+'))
            .take(RECENT_LINES)
            .map(without_leading_time)
            .collect();
        let error = (recent.iter().take(3)).find(|line| line.to_lowercase().contains("error"));
        // A server logs many notes after the error that has ended its join.
        let fatal = || (log.lines().rev()).find(|line| line.contains("node restart required"));
        let error = fatal().map(without_leading_time).or(error.copied());
        let last = &error.or(recent.first().copied())?;
        Some(Self {
            text: redact_log_line(last),
            is_repeated: recent.iter().filter(|line| *line == last).count() >= LOOP_LINES,
        })
    }
}

fn without_leading_time(line: &str) -> &str {
    let rest = line.trim_start_matches(|letter: char| {
        letter.is_ascii_digit() || " -:.,+/TZ[]".contains(letter)
    });
    let prefix = &line[..line.len() - rest.len()];
    match prefix.rfind(' ') {
        Some(end) if prefix.contains(':') => &line[end + 1..],
        _ => line,
    }
}

impl PendingStart {
    /// The running container that keeps the member's server from serving, without its log.
    #[must_use]
    pub fn find(snapshot: &Snapshot, member: Ordinal) -> Option<Self> {
        let pod = member_pod(snapshot, member)?;
        // A joiner whose transfer has failed can keep running, and only its log has the reason.
        let has_server = (snapshot.members[&member].server.known()).is_some_and(|server| {
            (server.galera.as_ref()).is_none_or(|galera| !galera.status.has_left_group())
        });
        if pod.is_ready || pod.deletion_timestamp.is_some() || has_server {
            return None;
        }

        let init = pod.blocking_init_container(&snapshot.layout_of(member).server_container);
        let Container { name, state, .. } = init.or(snapshot.server_container_in(pod))?;
        let ContainerState::Running { since: Some(since) } = state else {
            return None;
        };
        let running_seconds = snapshot.taken_at.duration_since(*since).as_secs();
        (running_seconds >= QUIET_SECONDS).then(|| Self {
            container: name.clone(),
            is_init_container: init.is_some(),
            running_seconds,
            last_line: None,
        })
    }

    /// The container, as the subject of a sentence.
    #[must_use]
    pub fn subject(&self) -> String {
        let kind = if self.is_init_container { "init " } else { "" };
        format!("{kind}container {}", self.container)
    }
}

impl Snapshot {
    /// The start of this member, if a script has kept it from its server for too long. A pod may
    /// wait for an earlier one, or for any server: then the cause is there.
    #[must_use]
    pub fn stuck_start(&self, member: Ordinal) -> Option<&PendingStart> {
        let start = self.pending_starts.get(&member)?;
        let files = self.members.get(&member)?.data_dir.known();
        let is_in_script = start.is_init_container
            || files.is_some_and(|files| files.process == ServerProcess::NotRunning);
        let is_looping = (start.last_line.as_ref()).is_some_and(|line| line.is_repeated);
        let limit = if is_looping {
            RETRY_SECONDS
        } else {
            SCRIPT_SECONDS
        };

        let mut earlier = self.desired_ordinals().filter(|other| *other < member);
        let may_wait_for_other = earlier
            .any(|other| member_pod(self, other).is_none_or(|pod| !pod.is_ready))
            || (self.desired_member_count() > 1 && self.servers().next().is_none());
        (is_in_script && start.running_seconds >= limit && !may_wait_for_other).then_some(start)
    }

    /// Describes the loop in which the start of this member is stuck.
    #[must_use]
    pub fn describe_start_loop(&self, member: Ordinal) -> Option<String> {
        let start = self.stuck_start(member)?;
        let line = start.last_line.as_ref().filter(|line| line.is_repeated)?;
        Some(format!("{} keeps printing: {}", start.subject(), line.text))
    }
}

#[cfg(test)]
mod tests {
    use super::LastLogLine;

    #[test]
    fn a_loop_is_recognised_by_its_error_whatever_the_time() {
        let log: String = (10..16)
            .map(|second| {
                format!(
                    "2026-01-02 10:00:{second} ERROR 2026: SSL is required\n+ sleep 3\nwaiting\n"
                )
            })
            .collect();
        let line = LastLogLine::parse(&log).unwrap();
        assert_eq!(line.text, "ERROR 2026: SSL is required");
        assert!(line.is_repeated);
    }

    #[test]
    fn progress_is_no_loop() {
        let log: String = (1..30).map(|part| format!("{part} MB copied\n")).collect();
        let line = LastLogLine::parse(&log).unwrap();
        assert_eq!((&*line.text, line.is_repeated), ("29 MB copied", false));
        assert_eq!(LastLogLine::parse("+ mariadb -psecret\n"), None);
    }
}
