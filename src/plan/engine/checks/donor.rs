//! Chooses the server whose data a new or rebuilt replica gets.

use std::cmp::Reverse;

use diagnose::manager::operator_manages_replication_roles;
use diagnose::replication::copy_source::{ReplicaFlaw, ensure_replica_is_sound};
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

#[derive(Clone, Copy)]
pub enum Recipient {
    /// The members that a scale-out adds, from this one on.
    New(Ordinal),
    Rebuilt(Ordinal),
}

/// Why a server cannot be copied. The message is printed after the name of its pod.
#[derive(Debug, thiserror::Error)]
enum UnfitDonor {
    #[error(transparent)]
    Flawed(#[from] ReplicaFlaw),
    #[error("it has {0} replication channels, and only one can be copied")]
    UnsupportedChannelCount(usize),
    #[error("it replicates by file and position of the binary log, not by GTID")]
    ReplicatesWithoutGtid,
    #[error("it has a replication filter of its own ({0}), so it may lack rows")]
    HasOwnReplicationFilter(String),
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

/// Returns the server to copy, with its data directory: the highest fit replica, preferably of the
/// recipient's StatefulSet. To spare it the load, the primary comes later, and a newer series last.
///
/// # Errors
/// For each server, a line that says why it cannot be copied.
pub(crate) fn choose_donor(
    snapshot: &Snapshot,
    primary: Option<Ordinal>,
    recipient: Recipient,
) -> Result<(Ordinal, &str), Vec<String>> {
    let (Recipient::New(member) | Recipient::Rebuilt(member)) = recipient;
    let is_sibling = |it: &Ordinal| it.belongs_to(member.workload_name());
    let mut candidates = Vec::from_iter(snapshot.desired_ordinals().filter(|it| match recipient {
        Recipient::New(first) => !is_sibling(it) || *it < first,
        Recipient::Rebuilt(member) => *it != member,
    }));
    let own_series = snapshot.series_of_image(&snapshot.revision_of(member).image);
    candidates.sort_by_key(|it| {
        (
            own_series.is_some() && snapshot.volume_series(*it).proven > own_series,
            primary == Some(*it),
            !is_sibling(it),
            it.with_number(0),
            Reverse(it.number()),
        )
    });

    let mut reasons = Vec::new();
    for donor in candidates {
        let fitness = if primary == Some(donor) {
            ensure_primary_is_fit(snapshot, donor, recipient)
        } else {
            ensure_replica_is_fit(snapshot, donor, primary, recipient)
        };
        match fitness.and_then(|()| reachable_datadir(snapshot, donor)) {
            Ok(datadir) => return Ok((donor, datadir)),
            Err(why) => reasons.push(format!("{}: {why}", snapshot.pod_name(donor))),
        }
    }
    Err(reasons)
}

/// The size of the donor's data plus 10 %, if it is known.
pub(crate) fn bytes_needed_for_copy(snapshot: &Snapshot, donor: Ordinal) -> Option<u64> {
    let bytes = member_datadir_state(snapshot, donor)?.data_bytes?;
    Some(bytes + bytes / 10)
}

fn ensure_replica_is_fit(
    snapshot: &Snapshot,
    replica: Ordinal,
    primary: Option<Ordinal>,
    recipient: Recipient,
) -> Result<(), UnfitDonor> {
    let server = responding_server(snapshot, replica).ok_or(ReplicaFlaw::Unresponsive)?;
    let [channel] = &server.channels[..] else {
        return Err(UnfitDonor::UnsupportedChannelCount(server.channels.len()));
    };
    if !channel.uses_gtid {
        return Err(UnfitDonor::ReplicatesWithoutGtid);
    }

    // A filter that all replicas have is in the configuration, so a new replica has it, too.
    let servers = snapshot.servers();
    let is_shared = servers
        .flat_map(|it| &it.channels)
        .all(|it| it.filters == channel.filters);
    if let Some(filter) = channel.filters.first()
        && !(is_shared && matches!(recipient, Recipient::New(_)))
    {
        return Err(UnfitDonor::HasOwnReplicationFilter(filter.clone()));
    }
    ensure_replica_is_sound(snapshot, replica, primary)?;

    // mariadb-operator configures all servers in this way.
    if !server.binlog.logs_replica_updates
        && server.binlog.is_enabled
        && !operator_manages_replication_roles(snapshot)
    {
        return Err(UnfitDonor::LogSlaveUpdatesOff);
    }
    Ok(())
}

fn ensure_primary_is_fit(
    snapshot: &Snapshot,
    primary: Ordinal,
    recipient: Recipient,
) -> Result<(), UnfitDonor> {
    let server = responding_server(snapshot, primary).ok_or(ReplicaFlaw::Unresponsive)?;
    let has_replica = snapshot
        .desired_ordinals()
        .any(|it| upstream_channel(snapshot, it).is_some());
    match recipient {
        Recipient::New(_) if !server.binlog.is_enabled => Err(UnfitDonor::NoBinaryLog),
        Recipient::New(_) if !has_replica => Err(UnfitDonor::NoReplicationAccount),
        // A rebuild has steps for both.
        Recipient::New(_) | Recipient::Rebuilt(_) => Ok(()),
    }
}

fn reachable_datadir(snapshot: &Snapshot, donor: Ordinal) -> Result<&str, UnfitDonor> {
    let member = &snapshot.members[&donor];
    member
        .pod
        .as_ref()
        .and_then(|pod| pod.ip.as_ref())
        .ok_or(UnfitDonor::NoPodAddress)?;
    let files = member.data_dir.as_result();
    Ok(&files
        .map_err(|why| UnfitDonor::DatadirUnknown(why.clone()))?
        .datadir)
}
