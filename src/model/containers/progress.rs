//! What the processes of a container have read, written and computed.

use std::collections::BTreeMap;
use std::time::Duration;

/// Logs and heartbeats stay below this rate, and the slowest disk is above it.
const MIN_BYTES_PER_SECOND: u64 = 4 << 10;
/// 2 % of a core. A server that only waits uses less.
const MIN_TICKS_PER_SECOND: u64 = 2;
/// A shell inherits the counters of its ended children, also in a loop that only polls.
const SHELLS: [&str; 4] = ["sh", "ash", "dash", "bash"];

/// The counters of each process, by PID.
#[derive(Clone, Debug, Default)]
pub struct ProcessCounters(BTreeMap<u32, Counters>);

#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    is_shell: bool,
    cpu_ticks: u64,
    /// Bytes to and from disks. Like the next, zero for a process of another user.
    disk_bytes: u64,
    /// Bytes of `read` and `write`, which include pipes and cached files.
    call_bytes: u64,
}

impl ProcessCounters {
    /// Parses the lines of `/proc/PID/stat` and `/proc/PID/io`, each after its path and a colon.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut counters = Self::default();
        for line in text.lines() {
            counters.add_line(line);
        }
        counters
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let (pid, rest) = line.strip_prefix("/proc/")?.split_once('/')?;
        let process = self.0.entry(pid.parse().ok()?).or_default();
        let (counter, value) = if let Some(stat) = rest.strip_prefix("stat:") {
            let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
            process.is_shell = SHELLS.contains(&name) || name.starts_with("wsrep_sst_");
            let mut times = fields.split(' ').skip(11).map(|it| it.parse::<u64>().ok());
            let ticks = times.next()??.saturating_add(times.next()??);
            (&mut process.cpu_ticks, ticks)
        } else {
            match rest.split_once(": ")? {
                ("io:rchar" | "io:wchar", bytes) => (&mut process.call_bytes, bytes.parse().ok()?),
                ("io:read_bytes" | "io:write_bytes", bytes) => {
                    (&mut process.disk_bytes, bytes.parse().ok()?)
                }
                _ => return None,
            }
        };
        *counter = counter.saturating_add(value);
        Some(())
    }

    /// Whether a process has done more than wait since `earlier`. Short ones, such as probes, are
    /// not in both samples.
    #[must_use]
    pub fn has_worked_since(&self, earlier: &Self, interval: Duration) -> bool {
        let rate = |now: u64, before| now.saturating_sub(before) / interval.as_secs().max(1);
        self.0.iter().any(|(pid, now)| {
            earlier.0.get(pid).is_some_and(|before| {
                let is_busy = rate(now.call_bytes, before.call_bytes) >= MIN_BYTES_PER_SECOND
                    || rate(now.cpu_ticks, before.cpu_ticks) >= MIN_TICKS_PER_SECOND;
                rate(now.disk_bytes, before.disk_bytes) >= MIN_BYTES_PER_SECOND
                    || (is_busy && !now.is_shell)
            })
        })
    }
}
