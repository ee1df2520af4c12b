//! The lines that make a former primary restart read-only, where its own StatefulSet starts it as a
//! primary, as in Bitnami's chart.

use super::member_lookup::member_datadir_state;
use super::snapshot::Snapshot;
use super::writer_service::is_set_of_primary;
use crate::names::Ordinal;

/// A pod keeps the old copy of a file that is mounted by `subPath`. The check of a pod does not know
/// the prefix `loose_`, so only the ConfigMap tells whether these lines count.
const REPLICA_LINES: &str = "\n# kubectl mariadb: only while this server is a replica. A switchover to it removes this option.\n\
                             [mysqld]\nloose_read_only=ON\n";

/// The option file of the member that its StatefulSet starts as the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrimaryOptionFile {
    pub member: Ordinal,
    pub config_map: String,
    pub key: String,
    pub has_replica_lines: bool,
}

#[must_use]
pub fn has_replica_lines(text: &str) -> bool {
    text.contains(REPLICA_LINES)
}

/// The text of an option file, for a replica or for the primary.
#[must_use]
pub fn text_for_role(text: &str, is_replica: bool) -> String {
    let own_text = match text.split_once(REPLICA_LINES) {
        None => text.to_owned(),
        Some((before, "")) => before.to_owned(),
        // Options that were added since keep their group.
        Some((before, after)) => format!("{before}\n[mysqld]\n{after}"),
    };
    if is_replica {
        own_text + REPLICA_LINES
    } else {
        own_text
    }
}

/// The member that its StatefulSet starts as the primary, if the replicas have another one.
#[must_use]
pub fn declared_primary(snapshot: &Snapshot) -> Option<Ordinal> {
    let mut sets = snapshot.workloads();
    let set = sets.find(|set| is_set_of_primary(snapshot, set))?;
    set.desired_ordinals().next()
}

/// The file that still has the lines although its member is the primary, as after a promotion by hand.
#[must_use]
pub fn leftover_replica_lines(snapshot: &Snapshot, primary: Ordinal) -> Option<&PrimaryOptionFile> {
    let file = snapshot.objects.primary_option_file.as_ref();
    file.filter(|file| file.member == primary && file.has_replica_lines)
}

impl PrimaryOptionFile {
    /// Whether the file may get the lines: they would change the start of no other member.
    #[must_use]
    pub fn concerns_only_its_member(&self, snapshot: &Snapshot) -> bool {
        let mut others = (snapshot.expected_ordinals()).filter(|other| *other != self.member);
        others.all(|other| {
            let is_mounted = (snapshot.layout_of(other).config_maps).contains(&self.config_map);
            let files = member_datadir_state(snapshot, other);
            !is_mounted || files.is_some_and(|files| files.starts_read_only == Some(true))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owners_text_comes_back_as_it_was() {
        for own in ["", "[mysqld]\nport=3306", "[mysqld]\n\n[client]\nport=1\n"] {
            let of_replica = text_for_role(own, true);
            assert!(has_replica_lines(&of_replica) && !has_replica_lines(own));
            assert_eq!(text_for_role(&of_replica, true), of_replica);
            assert_eq!(text_for_role(&of_replica, false), own);
        }

        let extended = text_for_role("[client]\n", true) + "max_connections=333\n";
        let of_primary = text_for_role(&extended, false);
        assert_eq!(of_primary, "[client]\n\n[mysqld]\nmax_connections=333\n");
    }
}
