//! Replication: transactions that only one server has.

use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;

use crate::replication::errant::transactions_missing_on_primary;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::replication as rule;
use crate::verdict::context::{VerdictContext, join_with_and};

use super::ReplicationRoles;

pub(super) fn gtid_findings(context: &VerdictContext, roles: &ReplicationRoles) -> Vec<Finding> {
    let Some((primary, source)) = roles.primary_server(context) else {
        return Vec::new();
    };

    let mut findings: Vec<Finding> = check_primary_lost_data(context, primary)
        .into_iter()
        .collect();
    for (ordinal, server) in context
        .responding_servers()
        .filter(|(ordinal, _)| *ordinal != primary)
    {
        let name = context.pod_name(ordinal);
        let mut errant =
            transactions_missing_on_primary(context.snapshot, ordinal, primary).unwrap_or_default();
        // MDB356 reports what the primary has lost, if its replica has it.
        errant.retain(|errant| errant.server != source.server_id);
        if !errant.is_empty() {
            let gtids: Vec<String> = errant.iter().map(ToString::to_string).collect();
            let summary = format!(
                "{name} has transactions that the primary {} lacks: {}",
                context.pod_name(primary),
                join_with_and(&gtids)
            );
            findings.push(
                Finding::new(&rule::ERRANT, summary)
                    .with_evidence(
                        format!("gtid_binlog_state on {name}"),
                        &server.gtid_variables.binlog_state,
                    )
                    .with_evidence(
                        format!("gtid_binlog_state on {}", context.pod_name(primary)),
                        &source.gtid_variables.binlog_state,
                    )
                    .with_pods([name]),
            );
        } else if has_incomparable_gtids(server, source) {
            findings.push(
                Finding::new(
                    &rule::NOT_COMPARABLE,
                    format!("the position of {name} cannot be compared with the primary's"),
                )
                .with_evidence(
                    format!("gtid_slave_pos on {name}"),
                    &server.gtid_variables.slave_pos,
                )
                .with_evidence(
                    format!("gtid_current_pos on {}", context.pod_name(primary)),
                    &source.gtid_variables.current_pos,
                )
                .with_pods([name]),
            );
        }
    }

    findings
}

/// Returns the transactions that the primary wrote itself and no longer has, each with a replica
/// that has them. This happens if the primary's data was lost, or restored from an old backup.
#[must_use]
pub(crate) fn transactions_lost_by_primary(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Vec<(Ordinal, ErrantRange)> {
    let servers = || snapshot.servers_by_member();
    let Some((_, source)) = servers().find(|(ordinal, _)| *ordinal == primary) else {
        return Vec::new();
    };

    let lost_on_replica = |(ordinal, _): (Ordinal, &Server)| {
        let missing =
            transactions_missing_on_primary(snapshot, ordinal, primary).unwrap_or_default();
        let written_by_primary = missing
            .into_iter()
            .filter(|errant| errant.server == source.server_id);
        written_by_primary.map(move |errant| (ordinal, errant))
    };
    servers()
        .filter(|(ordinal, server)| *ordinal != primary && !server.channels.is_empty())
        .flat_map(lost_on_replica)
        .collect()
}

fn check_primary_lost_data(context: &VerdictContext, primary: Ordinal) -> Option<Finding> {
    let lost = transactions_lost_by_primary(context.snapshot, primary);
    let source = primary;
    let newest = lost.iter().max_by_key(|(_, errant)| errant.last_sequence)?;

    let name = &context.snapshot.target.name;
    let primary = context.pod_name(primary);
    let replica = context.pod_name(newest.0);
    let summary = format!(
        "the primary {primary} lacks transactions that it wrote itself ({}): {replica} has them",
        newest.1
    );
    let finding = Finding::new(&rule::PRIMARY_LOST_DATA, summary).suggest(
        Verb::CreateBackup,
        &format!("{name} --from {replica} --to {replica}.sql"),
    );

    let binlog_state_of = |ordinal: Ordinal| {
        let state = context
            .responding_servers()
            .find(|(other, _)| *other == ordinal)
            .map(|(_, server)| &server.gtid_variables.binlog_state);
        state
            .filter(|state| !state.is_empty())
            .map_or_else(|| "empty".to_owned(), ToString::to_string)
    };
    let finding = finding.with_evidence(
        format!("gtid_binlog_state on {replica}"),
        binlog_state_of(newest.0),
    );
    Some(
        finding
            .with_evidence(
                format!("gtid_binlog_state on {primary}"),
                binlog_state_of(source),
            )
            .with_pods([primary]),
    )
}

/// Whether the GTIDs of `server` cannot be compared with those of `source`. True if `server` has a
/// GTID domain that `source` lacks, and no binary log shows where those transactions came from.
fn has_incomparable_gtids(server: &Server, source: &Server) -> bool {
    let known = source.gtid_variables.applied_position();
    server.gtid_variables.binlog_state.is_empty()
        && server
            .gtid_variables
            .slave_pos
            .0
            .keys()
            .any(|domain| !known.0.contains_key(domain))
}
