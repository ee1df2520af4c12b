//! Whether the load of a server has lasted. Its counters since the start raise a suspicion, which
//! an interval of the present then has to confirm.

use std::collections::BTreeMap;
use std::time::Duration;

use model::cluster::load::ServerLoad;
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::kubernetes::ContainerState;
use model::names::Ordinal;

use crate::evidence::exit::database_container;

/// For how long a suspect server is watched.
pub const WATCH_TIME: Duration = Duration::from_secs(5);
/// The share of the time from which throttling counts. The probes of an idle server cause less.
pub const MIN_THROTTLED_SHARE: f64 = 0.3;
const MIN_THROTTLED_TIME: Duration = Duration::from_secs(20);
/// An average over this time needs no confirmation.
const LONG_UPTIME: Duration = Duration::from_secs(1800);
/// How often the pool has been filled, and all data read. A backup reads the data once.
const MIN_POOL_FILLS: u64 = 20;
const MIN_DATA_READS: u64 = 5;
const MAX_POOL_FILL_SECONDS: u64 = 60;
const MIN_CONFLICTS: u64 = 20;
const MAX_TRANSACTIONS_PER_CONFLICT: u64 = 1000;

/// The load of the servers that could be read.
pub struct ClusterLoad<'a> {
    snapshot: &'a Snapshot,
    pub servers: BTreeMap<Ordinal, ServerLoad>,
}

impl<'a> ClusterLoad<'a> {
    #[must_use]
    pub fn new(snapshot: &'a Snapshot, load: &BTreeMap<Ordinal, Fact<ServerLoad>>) -> Self {
        let known = load
            .iter()
            .filter_map(|(member, load)| Some((*member, *load.known()?)));
        Self {
            snapshot,
            servers: known.collect(),
        }
    }

    #[must_use]
    pub fn is_worth_watching(&self) -> bool {
        let is_suspect = |member: &Ordinal| {
            self.past_throttling(*member).is_some() || self.has_reread_data(*member)
        };
        self.servers.keys().any(is_suspect) || self.conflict_counts().0 >= MIN_CONFLICTS
    }

    /// The throttled share of a server's uptime, if it is suspect.
    fn past_throttling(&self, member: Ordinal) -> Option<f64> {
        let (snapshot, load) = (self.snapshot, &self.servers[&member]);
        let uptime = load.last.uptime;
        // The creation of the database is throttled, too.
        let setup_time = match database_container(snapshot, &snapshot.members[&member])?.state {
            ContainerState::Running { since: Some(since) } => snapshot
                .taken_at
                .duration_since(since)
                .unsigned_abs()
                .saturating_sub(uptime),
            _ => Duration::ZERO,
        };
        let throttled = load.usage?.last.throttled_time.saturating_sub(setup_time);
        let least = uptime.min(LONG_UPTIME).mul_f64(MIN_THROTTLED_SHARE);
        (throttled >= least.max(MIN_THROTTLED_TIME))
            .then(|| throttled.div_duration_f64(uptime).min(1.0))
    }

    /// The share of the time in which a server is throttled, if that has lasted.
    #[must_use]
    pub fn sustained_throttling(&self, member: Ordinal) -> Option<f64> {
        let (load, past) = (&self.servers[&member], self.past_throttling(member)?);
        let average = (load.last.uptime >= LONG_UPTIME).then_some(past);
        let mut shares = [load.usage?.throttled_share(), average]
            .into_iter()
            .flatten();
        shares.find(|share| *share >= MIN_THROTTLED_SHARE)
    }

    fn has_reread_data(&self, member: Ordinal) -> bool {
        let now = self.servers[&member].last;
        let data = member_datadir_state(self.snapshot, member).and_then(|files| files.data_bytes);
        // The page cleaner keeps up to 24 MiB free.
        now.free_pool_bytes < now.pool_bytes / 4
            && now.read_bytes >= MIN_POOL_FILLS * now.pool_bytes
            && data.is_none_or(|data| now.read_bytes >= MIN_DATA_READS * data)
    }

    /// The bytes a second that a server reads, if they fill its buffer pool repeatedly.
    #[must_use]
    pub fn sustained_reads(&self, member: Ordinal) -> Option<u64> {
        if !self.has_reread_data(member) {
            return None;
        }
        let ServerLoad { first, last, .. } = self.servers[&member];
        let seconds = last.uptime.saturating_sub(first.uptime).as_secs();
        let present = last
            .read_bytes
            .saturating_sub(first.read_bytes)
            .checked_div(seconds);
        let average = (last.uptime >= LONG_UPTIME).then(|| last.read_bytes / last.uptime.as_secs());
        let mut rates = [present, average].into_iter().flatten();
        rates.find(|rate| rate * MAX_POOL_FILL_SECONDS >= last.pool_bytes)
    }

    /// The conflicts of all members, and their transactions.
    #[must_use]
    pub fn conflict_counts(&self) -> (u64, u64) {
        let counters = || self.servers.values().map(|load| load.last);
        (
            counters().map(|now| now.conflicts).sum(),
            counters().map(|now| now.transactions).sum(),
        )
    }

    /// The members that take writes now, if there are several and conflicts are frequent.
    #[must_use]
    pub fn conflicting_writers(&self) -> Option<Vec<Ordinal>> {
        let (conflicts, transactions) = self.conflict_counts();
        let is_frequent = conflicts * MAX_TRANSACTIONS_PER_CONFLICT >= transactions
            || self
                .servers
                .values()
                .any(|load| load.last.conflicts > load.first.conflicts);
        let writers = self
            .servers
            .iter()
            .filter(|(_, load)| load.last.transactions > load.first.transactions);
        let writers = Vec::from_iter(writers.map(|(member, _)| *member));
        (conflicts >= MIN_CONFLICTS && is_frequent && writers.len() > 1).then_some(writers)
    }
}
