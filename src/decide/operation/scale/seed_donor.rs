//! Chooses the server whose data a new replica gets.

use std::cmp::Reverse;

use crate::decide::manager::operator_manages_replication_roles;
use crate::decide::operation::checks::expected_topology::ExpectedTopology;
use crate::model::cluster::member_lookup::responding_server;
use crate::model::cluster::replication_source::upstream_channel;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Why;
use crate::model::names::Ordinal;

/// The reason why a replica's data cannot be copied to seed a new replica. The message is printed
/// after the name of the replica's pod.
#[derive(Debug, thiserror::Error)]
pub enum UnfitDonorReason {
    #[error("it does not respond")]
    Unresponsive,
    #[error("it has {0} replication channels, and only one can be copied")]
    UnsupportedChannelCount(usize),
    #[error("it replicates by file and position of the binary log, not by GTID")]
    ReplicatesWithoutGtid,
    #[error("it has a replication filter of its own ({0}), so it may lack rows")]
    HasOwnReplicationFilter(String),
    #[error("it skips replication errors ({0}), so its rows may differ")]
    SkipsErrors(String),
    #[error("it has a replication delay of {seconds} s")]
    Delayed { seconds: u64 },
    #[error("log_slave_updates is OFF, so a copy of it would not log what it replicates either")]
    LogSlaveUpdatesOff,
    #[error("it has no binary log")]
    NoBinaryLog,
    #[error(
        "it is the primary, and there is no replica whose replication account a copy could use"
    )]
    NoReplicationAccount,
    #[error("its pod has no address")]
    NoPodAddress,
    #[error("its data directory is unknown: {0}")]
    DatadirUnknown(Why),
}

/// The error for a scale-out in which no existing replica can supply the data for a new one.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.describe_unfit_replicas().join("; "))]
pub struct NoSeedDonor {
    /// The pod of each replica, and why it cannot be copied.
    pods_and_unfit_reasons: Vec<(String, UnfitDonorReason)>,
}

impl NoSeedDonor {
    /// Returns one line per replica, with its pod name and the reason why its data cannot be
    /// copied.
    pub fn describe_unfit_replicas(&self) -> Vec<String> {
        self.pods_and_unfit_reasons
            .iter()
            .map(|(pod, obstacle)| format!("{pod}: {obstacle}"))
            .collect()
    }
}

/// Chooses the server to copy, and returns its ordinal and the path of its data directory. That is
/// the existing replica with the highest ordinal that can be copied, preferably of the same
/// StatefulSet. To spare it the load, the primary is chosen only if there is none.
///
/// # Errors
/// Why no server can be copied.
pub fn choose_seed_donor(
    snapshot: &Snapshot,
    formation: ExpectedTopology,
    first_new_ordinal: u32,
) -> Result<(Ordinal, &str), NoSeedDonor> {
    let mut replicas: Vec<Ordinal> = snapshot
        .desired_ordinals()
        .filter(|ordinal| {
            !ordinal.belongs_to(&snapshot.target.name) || ordinal.number() < first_new_ordinal
        })
        .filter(|ordinal| formation.primary() != Some(*ordinal))
        .collect();
    replicas.sort_by_key(|ordinal| {
        (
            !ordinal.belongs_to(&snapshot.target.name),
            ordinal.with_number(0),
            Reverse(ordinal.number()),
        )
    });

    let mut pods_and_unfit_reasons = Vec::new();
    for ordinal in replicas {
        match datadir_if_copyable(snapshot, ordinal) {
            Ok(datadir) => return Ok((ordinal, datadir)),
            Err(obstacle) => pods_and_unfit_reasons.push((snapshot.pod_name(ordinal), obstacle)),
        }
    }

    if let Some(primary) = formation.primary() {
        match primary_datadir_if_copyable(snapshot, primary) {
            Ok(datadir) => return Ok((primary, datadir)),
            Err(obstacle) => pods_and_unfit_reasons.push((snapshot.pod_name(primary), obstacle)),
        }
    }

    Err(NoSeedDonor {
        pods_and_unfit_reasons,
    })
}

/// The data directory of a replica, or the reason why it cannot be copied.
pub fn datadir_if_copyable(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<&str, UnfitDonorReason> {
    let server = responding_server(snapshot, ordinal).ok_or(UnfitDonorReason::Unresponsive)?;
    let [channel] = &server.channels[..] else {
        return Err(UnfitDonorReason::UnsupportedChannelCount(
            server.channels.len(),
        ));
    };
    if !channel.uses_gtid {
        return Err(UnfitDonorReason::ReplicatesWithoutGtid);
    }

    // A filter that all replicas have is in the configuration, so the copy has it, too.
    let mut channels = snapshot
        .members
        .values()
        .filter_map(|member| member.server.as_result().ok())
        .flat_map(|other| &other.channels);
    if let Some(filter) = channel
        .filters
        .first()
        .filter(|_| channels.any(|other| other.filters != channel.filters))
    {
        return Err(UnfitDonorReason::HasOwnReplicationFilter(filter.clone()));
    }

    if let Some(setting) = server.error_skipping_settings.first() {
        return Err(UnfitDonorReason::SkipsErrors(setting.clone()));
    }
    if channel.delay_seconds > 0 {
        return Err(UnfitDonorReason::Delayed {
            seconds: channel.delay_seconds,
        });
    }
    // mariadb-operator configures all servers in this way.
    if !server.binlog.logs_replica_updates
        && server.binlog.is_enabled
        && !operator_manages_replication_roles(snapshot)
    {
        return Err(UnfitDonorReason::LogSlaveUpdatesOff);
    }

    datadir_if_reachable(snapshot, ordinal)
}

/// The data directory of the primary, or the reason why a copy of it could not replicate.
fn primary_datadir_if_copyable(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<&str, UnfitDonorReason> {
    let server = responding_server(snapshot, primary).ok_or(UnfitDonorReason::Unresponsive)?;
    if !server.binlog.is_enabled {
        return Err(UnfitDonorReason::NoBinaryLog);
    }
    if !snapshot
        .desired_ordinals()
        .any(|other| upstream_channel(snapshot, other).is_some())
    {
        return Err(UnfitDonorReason::NoReplicationAccount);
    }

    datadir_if_reachable(snapshot, primary)
}

fn datadir_if_reachable(snapshot: &Snapshot, ordinal: Ordinal) -> Result<&str, UnfitDonorReason> {
    let member = &snapshot.members[&ordinal];
    member
        .pod
        .as_ref()
        .and_then(|pod| pod.ip.as_ref())
        .ok_or(UnfitDonorReason::NoPodAddress)?;
    member
        .data_dir
        .as_result()
        .map(|disk| disk.datadir.as_str())
        .map_err(|why| UnfitDonorReason::DatadirUnknown(why.clone()))
}
