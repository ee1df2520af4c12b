//! The counters that show whether a server lacks CPU or memory, or conflicts with other members.

use std::time::Duration;

use crate::containers::usage::ContainerUsage;

/// Since the start of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadCounters {
    pub uptime: Duration,
    pub pool_bytes: u64,
    pub free_pool_bytes: u64,
    /// What InnoDB has read into the buffer pool.
    pub read_bytes: u64,
    /// Galera: the writes of this member's own clients, including `conflicts`.
    pub transactions: u64,
    pub conflicts: u64,
}

/// A server at the beginning and the end of an interval, which can be empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServerLoad {
    pub first: LoadCounters,
    pub last: LoadCounters,
    /// `None` if the container does not show its cgroup.
    pub usage: Option<ContainerUsage>,
}
