//! The server that is dumped.

use crate::failure::Failure;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use crate::decide::sql::{ChosenRole, On, ServerChoice, SqlEffect, choose, synced};

/// A replica if there is one, so that the primary is spared. Of a Galera cluster the last Synced member: Services that select a single one
/// usually select the first.
///
/// # Errors
/// No server can be dumped.
pub fn source(seen: &Snapshot, from: Option<&str>) -> Result<ServerChoice, Failure> {
    if let Some(pod) = from {
        return choose(seen, &On::Pod(pod.to_owned()), SqlEffect::Reads);
    }
    let replica = choose(seen, &On::Replica, SqlEffect::Reads)
        .ok()
        .and_then(|_| whole_replica(seen));
    let choice = replica.map_or_else(|| choose(seen, &On::Primary, SqlEffect::Reads), Ok)?;
    let last = synced(seen)
        .into_iter()
        .max()
        .filter(|_| Topology::of(seen) == Topology::Galera);
    Ok(last.map_or(choice, |ordinal| ServerChoice {
        ordinal,
        role: ChosenRole::Synced,
    }))
}

/// The most current replica that has every row of its primary: its position says nothing about rows that a filter or a setting has skipped.
fn whole_replica(seen: &Snapshot) -> Option<ServerChoice> {
    let lag = |server: &Server| {
        server
            .channels
            .iter()
            .map(|channel| channel.lag_seconds.unwrap_or(u64::MAX))
            .max()
    };
    let servers = seen
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)));
    let whole = servers.filter(|(_, server)| {
        server.is_full_replica() && server.channels.iter().all(Channel::runs)
    });
    let (ordinal, _) = whole.min_by_key(|(ordinal, server)| (lag(server), *ordinal))?;
    Some(ServerChoice {
        ordinal,
        role: ChosenRole::Replica,
    })
}

/// What a server must have before it is dumped: everything that clients had committed when the command began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    Nothing,
    /// Of a Galera member: what the others have committed.
    Members,
    /// Of a replica: this GTID position of its primary.
    Position(GtidList),
}

/// What is awaited of this server: nothing if its replication has stopped, because then the user wants what it has.
#[must_use]
pub fn awaited(seen: &Snapshot, ordinal: Ordinal) -> Awaited {
    let server = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.server.known().ok());
    match Topology::of(seen) {
        Topology::Galera => Awaited::Members,
        Topology::Replication {
            primary: Primary::Pod(primary),
        } if server.is_some_and(|server| {
            !server.channels.is_empty() && server.channels.iter().all(Channel::runs)
        }) =>
        {
            let primary = seen
                .members
                .get(&primary)
                .and_then(|member| member.server.known().ok());
            let position = primary
                .map(|server| server.gtid.binlog_pos.clone())
                .filter(|position| !position.is_empty());
            position.map_or(Awaited::Nothing, Awaited::Position)
        }
        _ => Awaited::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{healthy_galera, healthy_replication, server_of};

    #[test]
    fn the_primary_is_spared() {
        let chosen =
            |seen: &Snapshot, from| source(seen, from).map(|choice| choice.ordinal).unwrap();
        assert_eq!(chosen(&healthy_galera(), None), Ordinal(2));
        let mut seen = healthy_replication();
        assert_eq!(chosen(&seen, None), Ordinal(1));
        assert_eq!(chosen(&seen, Some("db-0")), Ordinal(0));
        assert_eq!(awaited(&seen, Ordinal(0)), Awaited::Nothing);
        assert!(matches!(awaited(&seen, Ordinal(1)), Awaited::Position(_)));
        let mut partial = seen.clone();
        server_of(&mut partial, 1).channels[0].filters = vec!["Replicate_Do_DB: shop".to_owned()];
        assert_eq!(chosen(&partial, None), Ordinal(2), "it lacks rows");
        server_of(&mut partial, 2).skips_errors = vec!["slave_skip_errors: ALL".to_owned()];
        assert_eq!(chosen(&partial, None), Ordinal(0), "both lack rows");
        for ordinal in [1, 2] {
            server_of(&mut seen, ordinal).channels[0].sql_running = false;
        }
        assert_eq!(
            awaited(&seen, Ordinal(1)),
            Awaited::Nothing,
            "it would never catch up"
        );
        assert_eq!(chosen(&seen, None), Ordinal(0), "no replica keeps up");
    }
}
