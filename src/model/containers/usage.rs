//! The CPU and memory that a container uses, from its cgroup.

use std::time::Duration;

/// The node's clock has hundredths of a second, and a period of the scheduler ten of them.
const MIN_INTERVAL: Duration = Duration::from_millis(500);

/// An amount of CPU, in thousandths of a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Millicores(pub u64);

impl Millicores {
    /// Whether a start, a probe or a login can time out under this limit.
    #[must_use]
    pub const fn is_small(self) -> bool {
        self.0 < 500
    }

    /// The limit to try if this one is too low.
    #[must_use]
    pub const fn raised(self) -> Self {
        Self((2 * self.0).next_multiple_of(1000))
    }
}

/// As the API server stores it.
impl std::fmt::Display for Millicores {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.0 / 1000, self.0 % 1000) {
            (cores @ 1.., 0) => write!(f, "{cores}"),
            _ => write!(f, "{}m", self.0),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CgroupReading {
    pub node_uptime: Duration,
    pub cpu_time: Duration,
    /// The length of all periods in which the container has used up its quota.
    pub throttled_time: Duration,
    /// Without the inactive file cache, as `kubectl top` counts it.
    pub memory_bytes: u64,
}

impl CgroupReading {
    /// Parses lines of the form `FILE:TEXT`, of cgroup v2 or else v1.
    fn parse(text: &str) -> Option<Self> {
        let field = |start: &str| text.lines().find_map(|line| line.strip_prefix(start));
        let number = |start: &str| field(start)?.rsplit(' ').next()?.parse::<u64>().ok();
        let either = |v2: &str, v1: &str| number(v2).or_else(|| number(v1));

        let uptime = field("/proc/uptime:")?.split(' ').next()?.parse().ok()?;
        let cpu_microseconds = number("cpu.stat:usage_usec")
            .or_else(|| Some(number("cpuacct/cpuacct.usage:")? / 1000))?;
        // Without the controller for bandwidth, nothing is throttled.
        let periods = either("cpu.stat:nr_throttled", "cpu/cpu.stat:nr_throttled").unwrap_or(0);
        let period = either("cpu.max:", "cpu/cpu.cfs_period_us:").unwrap_or(0);
        let memory = either("memory.current:", "memory/memory.usage_in_bytes:")?;
        let cache = either(
            "memory.stat:inactive_file",
            "memory/memory.stat:total_inactive_file",
        )?;
        Some(Self {
            node_uptime: Duration::try_from_secs_f64(uptime).ok()?,
            cpu_time: Duration::from_micros(cpu_microseconds),
            throttled_time: Duration::from_micros(periods.saturating_mul(period)),
            memory_bytes: memory.saturating_sub(cache),
        })
    }
}

/// Two readings of one container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContainerUsage {
    pub first: CgroupReading,
    pub last: CgroupReading,
}

impl ContainerUsage {
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.split_once("\n--\n")?;
        Some(Self {
            first: CgroupReading::parse(first)?,
            last: CgroupReading::parse(last)?,
        })
    }

    fn share_of(&self, time: fn(&CgroupReading) -> Duration) -> Option<f64> {
        let interval = self.last.node_uptime.saturating_sub(self.first.node_uptime);
        let spent = time(&self.last).checked_sub(time(&self.first))?;
        (interval >= MIN_INTERVAL).then(|| spent.div_duration_f64(interval))
    }

    #[must_use]
    pub fn cpu(&self) -> Option<Millicores> {
        let cores = self.share_of(|reading| reading.cpu_time)?;
        Some(Millicores((cores * 1000.0).round() as u64))
    }

    /// Of the time on the clock. The kernel's own count of periods leaves out the idle ones.
    #[must_use]
    pub fn throttled_share(&self) -> Option<f64> {
        Some(self.share_of(|reading| reading.throttled_time)?.min(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::{ContainerUsage, Millicores};

    #[test]
    fn both_versions_of_cgroups_give_the_same_figures() {
        let v2 = "/proc/uptime:1#.00 7.5\ncpu.stat:usage_usec #00000\ncpu.stat:nr_throttled #\n\
                  cpu.max:10000 100000\nmemory.current:900\nmemory.stat:inactive_file 200";
        let v1 = "/proc/uptime:1#.00 7.5\ncpu/cpu.stat:nr_throttled #\ncpu/cpu.cfs_period_us:100000\n\
                  cpuacct/cpuacct.usage:#00000000\nmemory/memory.usage_in_bytes:900\n\
                  memory/memory.stat:inactive_file 1\nmemory/memory.stat:total_inactive_file 200";
        for text in [v1, v2] {
            let read = |steps: [&str; 2]| {
                ContainerUsage::parse(&steps.map(|step| text.replace('#', step)).join("\n--\n"))
                    .unwrap()
            };
            let usage = read(["1", "3"]);
            assert_eq!(usage.cpu(), Some(Millicores(100)));
            assert_eq!(usage.throttled_share(), Some(0.1));
            assert_eq!(usage.last.memory_bytes, 700);
            assert_eq!(read(["1", "1"]).cpu(), None);
        }
        assert_eq!(
            ContainerUsage::parse("/proc/uptime:1 1\n--\n/proc/uptime:2 2"),
            None
        );
    }
}
