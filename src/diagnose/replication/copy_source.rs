//! Whether a replica can stand in for its primary as the source of a backup or of another replica.

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

/// Why the rows of a replica may differ from those of its primary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaFlaw {
    #[error("it does not respond")]
    Unresponsive,
    #[error("it skips replication errors ({0}), so its rows may differ")]
    SkipsErrors(String),
    #[error("it has a replication delay of {seconds} s")]
    Delayed { seconds: u64 },
    #[error("it does not replicate from the primary")]
    Detached,
    /// A copy starts a new binary log, so they could no longer be detected there.
    #[error("it has transactions that the primary lacks")]
    Errant,
}

/// `primary` is `None` if it is no member. Filters are the caller's matter: they may be intended.
///
/// # Errors
/// The first flaw.
pub fn ensure_replica_is_sound(
    snapshot: &Snapshot,
    replica: Ordinal,
    primary: Option<Ordinal>,
) -> Result<(), ReplicaFlaw> {
    let server = responding_server(snapshot, replica).ok_or(ReplicaFlaw::Unresponsive)?;
    if let Some(setting) = server.error_skipping_settings.first() {
        return Err(ReplicaFlaw::SkipsErrors(setting.clone()));
    }
    if let Some(channel) = server.channels.iter().find(|it| it.delay_seconds > 0) {
        return Err(ReplicaFlaw::Delayed {
            seconds: channel.delay_seconds,
        });
    }

    // A replica of a former primary reports no lag either.
    let follows = server.channels.iter().all(|channel| {
        let source = resolve_channel_source(snapshot, replica, channel);
        channel.is_running() && primary.is_none_or(|it| source == ReplicationSource::Pod(it))
    });
    if server.channels.is_empty() || !follows {
        return Err(ReplicaFlaw::Detached);
    }
    if let Some(primary) = primary {
        let primary = responding_server(snapshot, primary).ok_or(ReplicaFlaw::Detached)?;
        if !server
            .errant_ranges_missing_from_primary(primary)
            .is_empty()
        {
            return Err(ReplicaFlaw::Errant);
        }
    }
    Ok(())
}
