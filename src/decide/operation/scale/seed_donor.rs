//! Chooses the replica whose data a new replica gets.

use crate::decide::operation::checks::expected_topology::ExpectedTopology;
use crate::model::fact::Why;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// Why a replica cannot be the donor of a copy. The text follows the name of its pod.
#[derive(Debug, thiserror::Error)]
pub enum UncopyableReplica {
    #[error("it does not respond")]
    Unresponsive,
    #[error("it has {0} replication channels, and only one can be copied")]
    ChannelCount(usize),
    #[error("it replicates by file and position of the binary log, not by GTID")]
    NoGtid,
    #[error("it has a replication filter of its own ({0}), so it may lack rows")]
    OwnFilter(String),
    #[error("it skips replication errors ({0}), so its rows may differ")]
    SkipsErrors(String),
    #[error("it has a replication delay of {seconds} s")]
    Delayed { seconds: u64 },
    #[error("log_slave_updates is OFF, so a copy of it would not log what it replicates either")]
    UpdatesNotLogged,
    #[error("its pod has no address")]
    NoPodAddress,
    #[error("its data directory is unknown: {0}")]
    DatadirUnknown(Why),
}

/// No replica can be copied.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.evidence().join("; "))]
pub struct NoSeedDonor {
    /// The pod of each replica, and why it cannot be copied.
    obstacles: Vec<(String, UncopyableReplica)>,
}

impl NoSeedDonor {
    /// One line for each replica.
    pub fn evidence(&self) -> Vec<String> {
        self.obstacles
            .iter()
            .map(|(pod, obstacle)| format!("{pod}: {obstacle}"))
            .collect()
    }
}

/// Chooses the existing replica with the highest ordinal that can be copied, and returns its
/// ordinal and the path of its data directory. The primary is never chosen, to spare it the load.
///
/// # Errors
/// Why no replica can be copied.
pub fn choose_seed_donor(
    snapshot: &Snapshot,
    formation: ExpectedTopology,
    first_new_ordinal: u32,
) -> Result<(Ordinal, &str), NoSeedDonor> {
    let mut obstacles = Vec::new();
    let ordinals: Vec<Ordinal> = snapshot
        .objects
        .stateful_set
        .desired_ordinals()
        .filter(|ordinal| ordinal.0 < first_new_ordinal)
        .collect();

    for ordinal in ordinals
        .into_iter()
        .rev()
        .filter(|ordinal| formation.primary() != Some(*ordinal))
    {
        match datadir_if_copyable(snapshot, ordinal) {
            Ok(datadir) => return Ok((ordinal, datadir)),
            Err(obstacle) => obstacles.push((snapshot.pod_name(ordinal), obstacle)),
        }
    }

    Err(NoSeedDonor { obstacles })
}

/// The data directory of a replica, or the reason why it cannot be copied.
pub fn datadir_if_copyable(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<&str, UncopyableReplica> {
    let server = responding_server(snapshot, ordinal).ok_or(UncopyableReplica::Unresponsive)?;
    let [channel] = &server.channels[..] else {
        return Err(UncopyableReplica::ChannelCount(server.channels.len()));
    };
    if !channel.uses_gtid {
        return Err(UncopyableReplica::NoGtid);
    }

    // A filter that all replicas have is in the configuration, so the copy has it, too.
    let mut channels = snapshot
        .members
        .values()
        .filter_map(|member| member.server.known().ok())
        .flat_map(|other| &other.channels);
    if let Some(filter) = channel
        .filters
        .first()
        .filter(|_| channels.any(|other| other.filters != channel.filters))
    {
        return Err(UncopyableReplica::OwnFilter(filter.clone()));
    }

    if let Some(setting) = server.error_skipping_settings.first() {
        return Err(UncopyableReplica::SkipsErrors(setting.clone()));
    }
    if channel.delay_seconds > 0 {
        return Err(UncopyableReplica::Delayed {
            seconds: channel.delay_seconds,
        });
    }
    if !server.binlog.logs_replica_updates && server.binlog.is_enabled {
        return Err(UncopyableReplica::UpdatesNotLogged);
    }

    let member = &snapshot.members[&ordinal];
    member
        .pod
        .as_ref()
        .and_then(|pod| pod.ip.as_ref())
        .ok_or(UncopyableReplica::NoPodAddress)?;
    member
        .files
        .known()
        .map(|disk| disk.datadir.as_str())
        .map_err(|why| UncopyableReplica::DatadirUnknown(why.clone()))
}
