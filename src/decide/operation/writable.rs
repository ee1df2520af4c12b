//! Replicas whose own configuration leaves `read_only` off: after a restart they accept writes, whatever they did before.

use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::formation::{Formation, server};
use super::manager;
use super::plan::Refusal;

/// Whether a server is writable after a start. mariadb-operator makes its replicas read-only itself.
pub fn starts_writable(seen: &Snapshot, ordinal: Ordinal) -> bool {
    let files = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.files.known().ok());
    !manager::sets_roles(seen) && files.is_some_and(|disk| disk.starts_read_only == Some(false))
}

/// Why these pods must not be replaced: a replica among them is read-only now and would not be afterwards.
pub fn refused(seen: &Snapshot, formation: Formation, due: &[Ordinal]) -> Option<Refusal> {
    let changes = |ordinal: &&Ordinal| {
        formation.is_replica(**ordinal)
            && server(seen, **ordinal).is_some_and(|server| server.read_only)
            && starts_writable(seen, **ordinal)
    };
    let pods: Vec<String> = due
        .iter()
        .filter(changes)
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    let (first, others) = pods.split_first()?;
    let summary = if others.is_empty() {
        format!("{first} is a read-only replica and would accept writes after its restart")
    } else {
        format!(
            "{} are read-only replicas and would accept writes after their restart",
            pods.join(", ")
        )
    };
    let because = pods
        .iter()
        .map(|pod| format!("read_only at the next start of {pod}, by its configuration: OFF"));
    Some(
        Refusal::new(&rules::OPENS_ITSELF, summary)
            .because(because)
            .plugin("explain MDB742"),
    )
}

/// The warning before a restart of replicas that are writable, and will be again.
pub fn note(seen: &Snapshot, formation: Formation) -> Option<String> {
    let writable = |ordinal: &Ordinal| {
        formation.is_replica(*ordinal)
            && !manager::sets_roles(seen)
            && server(seen, *ordinal).is_some_and(|server| !server.read_only)
    };
    let pods: Vec<String> = seen
        .objects
        .stateful_set
        .wanted()
        .filter(writable)
        .map(|ordinal| seen.pod_name(ordinal))
        .collect();
    let primary = formation.primary().map_or_else(
        || "the primary".to_owned(),
        |primary| seen.pod_name(primary),
    );
    (!pods.is_empty()).then(|| {
        format!(
            "read_only is OFF on {}, as configured, and stays so. Clients must write to {primary} only: no other server gets what is \
             written on a replica.",
            pods.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::model::testing::{files_of, healthy_replication, server_of};

    const FORMATION: Formation = Formation::Replication {
        primary: Ordinal(0),
        writable: true,
    };

    /// db-0 is the primary; `read_only` of its two replicas now, and after a restart.
    fn replicas(read_only: bool, starts_read_only: bool) -> Snapshot {
        let mut seen = healthy_replication();
        for ordinal in [1, 2] {
            server_of(&mut seen, ordinal).read_only = read_only;
            files_of(&mut seen, ordinal).starts_read_only = Some(starts_read_only);
        }
        seen
    }

    #[test]
    fn a_replica_that_is_read_only_has_to_be_so_after_its_restart() {
        let all = [0, 1, 2].map(Ordinal);
        let refusal = refused(&replicas(true, false), FORMATION, &all).unwrap();
        assert_eq!(
            refusal.summary,
            "db-1, db-2 are read-only replicas and would accept writes after their restart"
        );
        assert_eq!(
            refused(&replicas(true, false), FORMATION, &all[..1]),
            None,
            "the primary alone"
        );
        for (now, then) in [(true, true), (false, false), (false, true)] {
            assert_eq!(
                refused(&replicas(now, then), FORMATION, &all),
                None,
                "{now} {then}"
            );
        }
    }

    #[test]
    fn replicas_that_are_writable_by_their_configuration_are_restarted_as_they_are() {
        let whole = |seen: &Snapshot| FORMATION.whole(seen, &BTreeSet::new());
        let seen = replicas(false, false);
        assert_eq!(whole(&seen), Ok(()));
        assert!(
            note(&seen, FORMATION)
                .unwrap()
                .contains("Clients must write to db-0 only")
        );
        let made_writable = replicas(false, true);
        assert_eq!(
            whole(&made_writable),
            Err("db-1 accepts writes, although db-0 is the primary".to_owned())
        );
        assert_eq!(note(&replicas(true, true), FORMATION), None);
    }
}
