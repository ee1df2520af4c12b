//! Findings about the settings and versions of replicating servers.

use model::cluster::replication_source::external_replica_count;
use model::cluster::server::Server;
use model::names::Ordinal;

use crate::report::finding::Finding;
use crate::report::rules::replication as rule;

use super::{ReplicationRoles, finding_for_servers, format_replica_count};
use crate::verdict::context::VerdictContext;
use crate::verdict::galera::check_mixed_versions;

/// The finding for replicas whose binary log settings make their promotion costly.
pub(super) fn check_replicas_promotable(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    // A replica that the operator promotes starts a binary log of its own.
    let is_operator_managed = context.operator_configures_replicas();
    let lacks_binlog = |(_, server): &(Ordinal, &Server)| {
        !(server.binlog.is_enabled && (server.binlog.logs_replica_updates || is_operator_managed))
    };
    finding_for_servers(
        context,
        &rule::NOT_A_CANDIDATE,
        [
            "has no complete binary log for a promotion",
            "have no complete binary log for a promotion",
        ],
        roles.replicas(context).filter(lacks_binlog),
        |server| {
            let on_off = |is_on: bool| if is_on { "ON" } else { "OFF" };
            (
                "log_bin, log_slave_updates",
                format!(
                    "{}, {}",
                    on_off(server.binlog.is_enabled),
                    on_off(server.binlog.logs_replica_updates)
                ),
            )
        },
    )
}

pub(super) fn check_primary_has_binary_log(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    let primary = roles.primary_server(context).into_iter();
    finding_for_servers(
        context,
        &rule::PRIMARY_WITHOUT_BINARY_LOG,
        [
            "is the primary and has no binary log: nothing replicates",
            "",
        ],
        primary.filter(|(_, server)| !server.binlog.is_enabled),
        |_| ("log_bin", "OFF".to_owned()),
    )
}

/// The finding for replicas that skip errors: changes that failed on them are missing there.
pub(super) fn check_skipped_errors(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    let skips = |(_, server): &(Ordinal, &Server)| !server.error_skipping_settings.is_empty();
    finding_for_servers(
        context,
        &rule::SKIPS_ERRORS,
        [
            "skips replication errors: its rows may differ",
            "skip replication errors: their rows may differ",
        ],
        roles.replicas(context).filter(skips),
        |server| {
            (
                "settings that skip errors",
                server.error_skipping_settings.join(", "),
            )
        },
    )
}

/// The finding for replicas of the primary that belong to another StatefulSet, or to none.
pub(super) fn check_external_replicas(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    let (ordinal, server) = roles.primary_server(context)?;
    let name = context.pod_name(ordinal);
    let count = external_replica_count(context.snapshot, ordinal);

    let summary = format!(
        "{name} is the primary of {} outside of this StatefulSet",
        format_replica_count(count)
    );
    let mut finding = Finding::new(&rule::REPLICAS_ELSEWHERE, summary).with_evidence(
        format!("Slaves_connected on {name}"),
        server.connected_replica_count,
    );
    for host in &server.replica_hosts {
        finding = finding.with_evidence(
            format!("replica of {name}"),
            format!("{}, server_id {}", host.host, host.server_id),
        );
    }

    (count > 0).then(|| finding.with_pods([name]))
}

pub(super) fn check_replica_versions(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    let primary = roles.primary_server(context);
    let is_older = |(_, server): &(Ordinal, &Server)| {
        primary.is_some_and(|(_, primary)| {
            (server.version.major, server.version.minor)
                < (primary.version.major, primary.version.minor)
        })
    };
    finding_for_servers(
        context,
        &rule::OLDER_THAN_SOURCE,
        ["is older than the primary", "are older than the primary"],
        roles.replicas(context).filter(is_older),
        |server| ("version", server.version.text.clone()),
    )
    .or_else(|| check_mixed_versions(context, &rule::MIXED_VERSIONS))
}
