//! The findings about tables that fail `CHECK TABLE`, and what brings their rows back.

use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::cluster::verify_data::table_check::{MemberTables, StoredTable};

use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::on_request::DAMAGED_TABLES;
use crate::servers::server_choice::synced_members;

/// One finding for each member with damage. The primary is first, because replicas copy it.
#[must_use]
pub fn damaged_table_findings(snapshot: &Snapshot, members: &[MemberTables]) -> Vec<Finding> {
    let topology = Topology::from_snapshot(snapshot);
    let primary = match topology {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(primary),
        _ => None,
    };
    let synced = synced_members(snapshot);
    let (mut damaged, undamaged): (Vec<_>, Vec<_>) =
        members.iter().partition(|it| it.damaged().next().is_some());
    damaged.sort_by_key(|member| Some(member.ordinal) != primary);

    let finding_for = |member: &MemberTables| {
        let name = &snapshot.target.name;
        let pod = snapshot.pod_name(member.ordinal);
        let is_primary = primary == Some(member.ordinal);
        let has_rows = |other: &MemberTables, table| {
            other.intact_copy(table).is_some_and(|copy| match topology {
                Topology::Galera => {
                    synced.contains(&other.ordinal) && is_replicated_by_galera(copy)
                }
                _ => is_primary || primary == Some(other.ordinal),
            })
        };
        let source = undamaged
            .iter()
            .find(|other| member.damaged().all(|(table, _)| has_rows(other, table)));

        let mut finding = describe_damage(&pod, member);
        match source.map(|source| snapshot.pod_name(source.ordinal)) {
            Some(source) if !is_primary => {
                return finding
                    .with_evidence("intact on", source)
                    .suggest(Verb::Rebuild, &pod);
            }
            Some(replica) => {
                finding = finding.with_evidence("intact on", format!(
                    "{replica}; to keep the rows that a repair may lose, run `kubectl mariadb switchover {name} --to {replica}` and `kubectl mariadb rebuild {pod}` instead"
                ));
            }
            None => {}
        }

        let mut words = vec!["repair".to_owned(), name.clone()];
        if !is_primary && members.len() > 1 {
            words.extend(["--pod".to_owned(), pod]);
        }
        for (table, _) in member.damaged() {
            match table.qualified_name() {
                name if name.starts_with('-') => words.push(format!("--table={name}")),
                name => words.extend(["--table".to_owned(), name]),
            }
        }
        finding.next_commands.push(NextCommand::from_words(words));
        finding
    };
    damaged.into_iter().map(finding_for).collect()
}

/// By default, the rows of other engines stay on the member that has written them.
fn is_replicated_by_galera(table: &StoredTable) -> bool {
    table.engine.as_deref() == Some("InnoDB") || ["mysql", "sys"].contains(&table.database.as_str())
}

fn describe_damage(pod: &str, member: &MemberTables) -> Finding {
    let summary = match member.damaged().count() {
        1 => format!("{pod} has a damaged table"),
        count => format!("{pod} has {count} damaged tables"),
    };
    let finding = Finding::new(&DAMAGED_TABLES, summary).with_pods([pod]);
    member.damaged().fold(finding, |finding, (table, message)| {
        finding.with_evidence(table.qualified_name(), message)
    })
}

#[cfg(test)]
mod tests;
