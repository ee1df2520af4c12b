//! Replication: transactions that only one server has.

use crate::decide::errant::missing_on_primary;
use crate::decide::finding::Finding;
use crate::decide::rules::replication as rule;
use crate::decide::verdict::scene::{Scene, list};
use crate::model::gtid::Errant;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;

use super::Roles;

pub(super) fn findings(scene: &Scene, roles: &Roles) -> Vec<Finding> {
    let Some((primary, source)) = roles.primary_server(scene) else {
        return Vec::new();
    };
    let mut found: Vec<Finding> = emptied(scene, primary).into_iter().collect();
    for (ordinal, server) in scene.up().filter(|(ordinal, _)| *ordinal != primary) {
        let name = scene.pod_name(ordinal);
        let mut errant = missing_on_primary(scene.seen, ordinal, primary).unwrap_or_default();
        // MDB356 reports what the primary has lost, if its replica has it.
        errant.retain(|errant| errant.server != source.server_id);
        if !errant.is_empty() {
            let gtids: Vec<String> = errant.iter().map(ToString::to_string).collect();
            let summary = format!(
                "{name} has transactions that the primary {} lacks: {}",
                scene.pod_name(primary),
                list(&gtids)
            );
            found.push(
                Finding::new(&rule::ERRANT, summary)
                    .seen(
                        format!("gtid_binlog_state on {name}"),
                        &server.gtid.binlog_state,
                    )
                    .seen(
                        format!("gtid_binlog_state on {}", scene.pod_name(primary)),
                        &source.gtid.binlog_state,
                    )
                    .about([name]),
            );
        } else if is_incomparable(server, source) {
            found.push(
                Finding::new(
                    &rule::NOT_COMPARABLE,
                    format!("the position of {name} cannot be compared with the primary's"),
                )
                .seen(format!("gtid_slave_pos on {name}"), &server.gtid.slave_pos)
                .seen(
                    format!("gtid_current_pos on {}", scene.pod_name(primary)),
                    &source.gtid.current_pos,
                )
                .about([name]),
            );
        }
    }
    found
}

/// Transactions that the primary has written itself, and does not have any more: its data was lost, or is from an old backup. With the replica
/// that has them.
#[must_use]
pub fn lost(seen: &Snapshot, primary: Ordinal) -> Vec<(Ordinal, Errant)> {
    let servers = || {
        seen.members
            .iter()
            .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)))
    };
    let Some((_, source)) = servers().find(|(ordinal, _)| *ordinal == primary) else {
        return Vec::new();
    };
    let of = |(ordinal, _): (Ordinal, &Server)| {
        let missing = missing_on_primary(seen, ordinal, primary).unwrap_or_default();
        let own = missing
            .into_iter()
            .filter(|errant| errant.server == source.server_id);
        own.map(move |errant| (ordinal, errant))
    };
    servers()
        .filter(|(ordinal, server)| *ordinal != primary && !server.channels.is_empty())
        .flat_map(of)
        .collect()
}

fn emptied(scene: &Scene, primary: Ordinal) -> Option<Finding> {
    let (lost, source) = (lost(scene.seen, primary), primary);
    let most = lost.iter().max_by_key(|(_, errant)| errant.to)?;
    let (name, primary, replica) = (
        &scene.seen.target.name,
        scene.pod_name(primary),
        scene.pod_name(most.0),
    );
    let summary = format!(
        "the primary {primary} lacks transactions that it wrote itself ({}): {replica} has them",
        most.1
    );
    let finding = Finding::new(&rule::EMPTIED, summary).plugin(&format!(
        "backup create {name} --from {replica} --to {replica}.sql"
    ));
    let state = |ordinal: Ordinal| {
        let state = scene
            .up()
            .find(|(other, _)| *other == ordinal)
            .map(|(_, server)| &server.gtid.binlog_state);
        state
            .filter(|state| !state.is_empty())
            .map_or_else(|| "empty".to_owned(), ToString::to_string)
    };
    let finding = finding.seen(format!("gtid_binlog_state on {replica}"), state(most.0));
    Some(
        finding
            .seen(format!("gtid_binlog_state on {primary}"), state(source))
            .about([primary]),
    )
}

/// Whether the position has a domain that the primary lacks, and no binary log shows where these transactions come from.
fn is_incomparable(server: &Server, source: &Server) -> bool {
    let known = source.gtid.applied();
    server.gtid.binlog_state.is_empty()
        && server
            .gtid
            .slave_pos
            .0
            .keys()
            .any(|domain| !known.0.contains_key(domain))
}
