//! The statement with which every switchover and failover ends: which server accepts writes.

use crate::decide::exit::{Standing, standing};
use crate::decide::operation::formation::server;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

/// One sentence without its full stop. `None`: in a Galera cluster every member does.
#[must_use]
pub fn writable_servers(seen: &Snapshot) -> Option<String> {
    if Topology::of(seen) == Topology::Galera {
        return None;
    }

    let pods = |is_listed: &dyn Fn(Ordinal) -> bool| -> Vec<String> {
        let ordinals = seen.members.keys().filter(|ordinal| is_listed(**ordinal));
        ordinals.map(|ordinal| seen.pod_name(*ordinal)).collect()
    };
    let writable = pods(&|ordinal| server(seen, ordinal).is_some_and(|server| !server.read_only));
    let unknown =
        pods(&|ordinal| !matches!(standing(seen, ordinal), Standing::Up | Standing::Down));

    let known = match writable.as_slice() {
        [] if unknown.is_empty() => "No server accepts writes".to_owned(),
        [] => "No server that responds accepts writes".to_owned(),
        [only] => format!("{only} accepts writes"),
        several => format!("{} accept writes", several.join(" and ")),
    };
    Some(if unknown.is_empty() {
        known
    } else {
        format!("{known}; {} could not be queried", unknown.join(" and "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{healthy_replication, replica_left_behind, server_of, silence};

    #[test]
    fn unknown_servers_are_not_called_read_only() {
        let mut seen = healthy_replication();
        assert_eq!(writable_servers(&seen).unwrap(), "db-0 accepts writes");
        server_of(&mut seen, 0).read_only = true;
        assert_eq!(writable_servers(&seen).unwrap(), "No server accepts writes");
        silence(&mut seen, 1);
        assert_eq!(
            writable_servers(&seen).unwrap(),
            "No server that responds accepts writes; db-1 could not be queried"
        );
        assert_eq!(
            writable_servers(&replica_left_behind()).unwrap(),
            "db-0 and db-1 accept writes"
        );
    }
}
