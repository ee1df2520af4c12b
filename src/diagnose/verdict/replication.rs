//! Replication: which server accepts writes, and which one replicates from which.

mod channels;
pub(crate) mod gtids;
pub(crate) mod probe_kills;
mod services;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::replica_option::leftover_replica_lines;
use model::cluster::replication_source::{
    ReplicationSource, external_replica_count, resolve_channel_source,
};
use model::cluster::server::Server;
use model::cluster::topology::{PrimaryEvidence, ReplicationPrimary, Topology, replication_ring};
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;

use crate::replication::disputed_primary::{ambiguous_primary_finding, make_read_only_command};
use crate::replication::roles::{replica_ahead_of_primary, restore_roles_arguments};
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::replication as rule;

use super::galera::check_mixed_versions;
use crate::evidence::exit::ServerAvailability;
use crate::evidence::witnesses::proof_of_life;
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};
use settings::{
    check_external_replicas, check_primary_has_binary_log, check_replica_versions,
    check_replicas_promotable, check_skipped_errors,
};

pub(super) fn replication_findings(context: &VerdictContext) -> Vec<Finding> {
    match &context.topology {
        // A member of a Galera cluster may be the replica of another cluster.
        Topology::Galera => channels::channel_findings(
            context,
            &ReplicationRoles::new(context, &ReplicationPrimary::Unidentified),
        ),
        Topology::Unknown { .. } => Vec::new(),
        Topology::SingleServer => check_single_server_read_only(context).into_iter().collect(),
        Topology::IndependentServers => check_independent_servers(context)
            .into_iter()
            .chain(check_mixed_versions(context, &rule::MIXED_VERSIONS))
            .collect(),
        Topology::Replication { primary } => {
            let roles = ReplicationRoles::new(context, primary);
            let mut findings = writability_findings(context, &roles, primary);
            findings.extend(check_primary_has_binary_log(context, &roles));
            findings.extend(channels::channel_findings(context, &roles));
            findings.extend(gtids::gtid_findings(context, &roles));
            findings.extend(role_mismatch_findings(context, &roles));
            findings.extend(check_replicas_promotable(context, &roles));
            findings.extend(check_skipped_errors(context, &roles));
            findings.extend(check_external_replicas(context, &roles));
            findings.extend(services::writer_service_findings(context, &roles));
            findings.extend(check_replica_versions(context, &roles));
            findings
        }
    }
}

/// Returns a phrase that names the primary and counts the replicas. `None` if the roles are
/// unclear.
pub(super) fn replication_summary(context: &VerdictContext) -> Option<String> {
    match &context.topology {
        Topology::SingleServer => {
            let (ordinal, server) = context.responding_servers().next()?;
            let mode = if server.read_only {
                "is read-only"
            } else {
                "accepts writes"
            };
            Some(format!(
                "{} is the only server and {mode}",
                context.pod_name(ordinal)
            ))
        }
        Topology::Replication { primary } => {
            let roles = ReplicationRoles::new(context, primary);
            let existing = roles.replicas(context).map(|(ordinal, _)| ordinal);
            let expected_replicas: BTreeSet<Ordinal> = context
                .desired_ordinals()
                .chain(existing)
                .filter(|ordinal| Some(*ordinal) != roles.primary)
                .collect();
            let running_count = roles
                .replicas(context)
                .filter(|(_, server)| server.channels.iter().all(ReplicationChannel::is_running))
                .count();
            let outside_count = roles.primary.map_or(0, |primary| {
                external_replica_count(context.snapshot, primary)
            });

            let primary_phrase = match (roles.primary, primary) {
                (Some(ordinal), _)
                    if context.availability(ordinal) == ServerAvailability::Responding =>
                {
                    format!("primary {}", context.pod_name(ordinal))
                }
                (None, ReplicationPrimary::OutsideStatefulSet { host, .. }) => {
                    format!("primary {host} outside of this StatefulSet")
                }
                _ => return None,
            };

            let mut phrases = vec![primary_phrase];
            if !expected_replicas.is_empty() {
                phrases.push(format!(
                    "{running_count} of {} replicas running",
                    expected_replicas.len()
                ));
            }
            if outside_count > 0 {
                phrases.push(format!(
                    "{} outside of this StatefulSet",
                    format_replica_count(outside_count)
                ));
            }
            Some(phrases.join(", "))
        }
        Topology::Galera | Topology::IndependentServers | Topology::Unknown { .. } => None,
    }
}

fn format_replica_count(count: usize) -> String {
    if count == 1 {
        "1 replica".to_owned()
    } else {
        format!("{count} replicas")
    }
}

/// The replication roles of the servers that responded.
struct ReplicationRoles<'a> {
    /// The primary of the StatefulSet. If the cluster replicates from an external server, this is
    /// the writable pod that passes those transactions on to the other pods.
    primary: Option<Ordinal>,
    /// The writable servers that do not replicate from another pod. A replica of an external server
    /// is included only if other pods replicate from it.
    writable_servers: Vec<Ordinal>,
    /// Writable servers that replicate in a circle.
    circular_replication_members: Vec<Ordinal>,
    /// The channels of each server, each with its source.
    channels_with_sources: BTreeMap<Ordinal, Vec<(&'a ReplicationChannel, ReplicationSource)>>,
}

impl<'a> ReplicationRoles<'a> {
    fn new(context: &VerdictContext<'a>, topology_primary: &ReplicationPrimary) -> Self {
        let channels_with_sources: BTreeMap<
            Ordinal,
            Vec<(&ReplicationChannel, ReplicationSource)>,
        > = context
            .responding_servers()
            .map(|(ordinal, server)| {
                let channels = server.channels.iter().map(|channel| {
                    (
                        channel,
                        resolve_channel_source(context.snapshot, ordinal, channel),
                    )
                });
                (ordinal, channels.collect())
            })
            .collect();

        let is_source = |ordinal: &Ordinal| {
            channels_with_sources
                .values()
                .flatten()
                .any(|(_, source)| *source == ReplicationSource::Pod(*ordinal))
        };
        let is_replica = |ordinal: &Ordinal| {
            let channels = &channels_with_sources[ordinal];
            channels
                .iter()
                .any(|(_, source)| matches!(source, ReplicationSource::Pod(_)))
                || (!channels.is_empty() && !is_source(ordinal))
        };
        let writable: Vec<Ordinal> = context
            .responding_servers()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| ordinal)
            .collect();
        let writable_servers: Vec<Ordinal> = writable
            .iter()
            .copied()
            .filter(|ordinal| !is_replica(ordinal))
            .collect();

        let primary = match (topology_primary, writable_servers.as_slice()) {
            (ReplicationPrimary::Pod(primary), _) => Some(*primary),
            (ReplicationPrimary::OutsideStatefulSet { .. }, [only]) => Some(*only),
            _ => None,
        };
        let ring = replication_ring(context.snapshot);
        let circular_replication_members = if ring.iter().all(|ordinal| writable.contains(ordinal))
        {
            ring
        } else {
            Vec::new()
        };

        Self {
            primary,
            writable_servers,
            circular_replication_members,
            channels_with_sources,
        }
    }

    /// The servers other than the primary that have a replication source, inside or outside of the
    /// StatefulSet.
    fn replicas(
        &self,
        context: &VerdictContext<'a>,
    ) -> impl Iterator<Item = (Ordinal, &'a Server)> + use<'a> {
        let primary = self.primary;
        context
            .responding_servers()
            .filter(move |(ordinal, server)| {
                Some(*ordinal) != primary && !server.channels.is_empty()
            })
    }

    fn primary_server(&self, context: &VerdictContext<'a>) -> Option<(Ordinal, &'a Server)> {
        context
            .responding_servers()
            .find(|(ordinal, _)| Some(*ordinal) == self.primary)
    }
}

/// Returns findings if no server is writable, the primary is read-only, or several servers are
/// writable.
fn writability_findings(
    context: &VerdictContext,
    roles: &ReplicationRoles,
    topology_primary: &ReplicationPrimary,
) -> Vec<Finding> {
    let dispute = ambiguous_primary_finding(context.snapshot);
    let mut findings = Vec::new();
    if roles.writable_servers.len() > 1 {
        let names = context.pod_names(roles.writable_servers.iter().copied());
        let summary = format!(
            "{} accept writes: there is more than one primary",
            join_with_and(&names)
        );
        let mut finding =
            with_role_evidence(context, Finding::new(&rule::TWO_WRITABLE, summary), roles);
        finding.next_commands = match (&dispute, roles.primary) {
            (Some(dispute), _) => dispute.next_commands.clone(),
            (None, Some(primary)) if can_restore_roles(context, primary) => {
                restore_roles_commands(context, primary)
            }
            (None, Some(primary)) => {
                let others = roles
                    .writable_servers
                    .iter()
                    .filter(|writer| **writer != primary);
                others
                    .map(|other| make_read_only_command(context.snapshot, *other))
                    .collect()
            }
            (None, None) => Vec::new(),
        };
        findings.push(finding.with_pods(names));
    }

    if let Some(dispute) = dispute {
        findings.push(dispute);
        return findings;
    }
    if !roles.circular_replication_members.is_empty() {
        findings.push(circular_replication_finding(context, roles));
        return findings;
    }

    let writable = context.pod_names(
        context
            .responding_servers()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| ordinal),
    );
    let is_read_only = roles
        .primary_server(context)
        .is_some_and(|(_, server)| server.read_only);
    if (!writable.is_empty() && !is_read_only)
        || matches!(
            topology_primary,
            ReplicationPrimary::OutsideStatefulSet { .. }
        )
    {
        findings.extend(check_primary_is_also_replica(context, roles));
        return findings;
    }

    let unqueried: Vec<String> = context.pod_names(context.desired_ordinals().filter(|ordinal| {
        matches!(
            context.availability(*ordinal),
            ServerAvailability::Unknown(_)
        )
    }));
    let primary = roles.primary;
    let availability = primary.map(|ordinal| context.availability(ordinal));
    let finding = match (primary, availability) {
        // The operator would revert what MDB302 advises; another finding explains that.
        (Some(_), Some(ServerAvailability::Responding))
            if context.is_in_read_only_maintenance() =>
        {
            return findings;
        }
        (Some(ordinal), Some(ServerAvailability::Responding)) => {
            let name = context.pod_name(ordinal);
            let summary = if writable.is_empty() {
                format!("{name}, the primary, is read-only: no server accepts writes")
            } else {
                let accept =
                    singular_or_plural(&writable, "its replica accepts", "its replicas accept");
                format!(
                    "{name}, the primary, is read-only, while {accept} writes ({})",
                    join_with_and(&writable)
                )
            };
            Finding {
                next_commands: restore_roles_commands(context, ordinal),
                ..Finding::new(&rule::PRIMARY_READ_ONLY, summary)
            }
        }
        // Kubernetes takes the pods of such a node out of the Services.
        (Some(ordinal), _)
            if context.is_on_failed_node(ordinal)
                && proof_of_life(context.snapshot, ordinal).is_none() =>
        {
            let node = context.pod(ordinal).and_then(|pod| pod.node.as_deref());
            let summary = format!(
                "no primary: {} is on node {}, which is down or cut off",
                context.pod_name(ordinal),
                node.unwrap_or_default()
            );
            Finding::new(&rule::NO_PRIMARY, summary)
                .suggest(Verb::Failover, &context.snapshot.target.name)
        }
        // The primary could not be queried, so its state is unknown: a finding `MDB9xx` reports
        // that.
        (Some(_), Some(ServerAvailability::Unknown(_))) => return findings,
        (Some(ordinal), _) => {
            let summary = format!(
                "no primary: {}, the source of the replicas, is down",
                context.pod_name(ordinal)
            );
            let finding = Finding::new(&rule::NO_PRIMARY, summary);
            // The operator promotes only a replica that is Ready.
            let can_operator_fail_over = context.snapshot.mariadb_object().is_some()
                && (context.pods()).any(|(other, pod)| other != ordinal && pod.is_ready);
            if can_operator_fail_over {
                finding
            } else {
                finding.suggest(Verb::Failover, &context.snapshot.target.name)
            }
        }
        (None, _) => Finding {
            next_commands: PrimaryEvidence::from_snapshot(context.snapshot)
                .intended_primary()
                .filter(|intended| replication_ring(context.snapshot).contains(intended))
                .map_or_else(Vec::new, |intended| {
                    restore_roles_commands(context, intended)
                }),
            ..Finding::new(
                &rule::NO_PRIMARY,
                "no primary: no server that responds accepts writes",
            )
        },
    };

    let mut finding = with_role_evidence(context, finding, roles);
    for name in &unqueried {
        finding = finding.with_evidence(format!("server of {name}"), "could not be queried");
    }
    findings.push(finding.with_pods(primary.map(|ordinal| context.pod_name(ordinal))));
    findings
}

/// Whether `primary` may be made the only writable server. It may not if mariadb-operator or an
/// unfinished operation controls the roles, or if it has lost transactions that a replica has.
fn can_restore_roles(context: &VerdictContext, primary: Ordinal) -> bool {
    let objects = &context.snapshot.objects;
    let journal = objects.journal_summary.as_result();
    objects.manager.mariadb_object().is_none()
        && !journal.is_ok_and(|journal| journal.unfinished_operation.is_some())
        && replica_ahead_of_primary(context.snapshot, primary).is_none()
}

/// The command that makes `primary` the only writable server, if that is safe.
fn restore_roles_commands(context: &VerdictContext, primary: Ordinal) -> Vec<NextCommand> {
    if !can_restore_roles(context, primary) {
        return Vec::new();
    }

    vec![if context.topology == Topology::SingleServer {
        let name = &context.snapshot.target.name;
        NextCommand::sql_write(
            name,
            &context.pod_name(primary),
            "SET GLOBAL read_only = OFF",
        )
    } else {
        NextCommand::plugin(&restore_roles_arguments(context.snapshot, primary))
    }]
}

/// Adds `read_only` and the sources of every server as evidence.
fn with_role_evidence(
    context: &VerdictContext,
    mut finding: Finding,
    roles: &ReplicationRoles,
) -> Finding {
    for (ordinal, server) in context.responding_servers() {
        let name = context.pod_name(ordinal);
        finding = finding.with_evidence(
            format!("read_only on {name}"),
            if server.read_only { "ON" } else { "OFF" },
        );
        for (channel, _) in &roles.channels_with_sources[&ordinal] {
            finding = finding.with_evidence(format!("Master_Host on {name}"), &channel.source_host);
        }
    }
    finding
}

/// The finding for writable servers that each replicate from the next one.
fn circular_replication_finding(context: &VerdictContext, roles: &ReplicationRoles) -> Finding {
    let names = context.pod_names(roles.circular_replication_members.iter().copied());
    let ring_path: Vec<&str> = names
        .iter()
        .chain(names.first())
        .map(String::as_str)
        .collect();
    let summary = format!(
        "{} replicate in a ring and all accept writes ({})",
        join_with_and(&names),
        ring_path.join(" from ")
    );
    with_role_evidence(context, Finding::new(&rule::WRITABLE_RING, summary), roles).with_pods(names)
}

/// The finding for a primary that replicates from another pod.
fn check_primary_is_also_replica(
    context: &VerdictContext,
    roles: &ReplicationRoles,
) -> Option<Finding> {
    let primary = roles.primary?;
    let pod_source = roles.channels_with_sources.get(&primary)?.iter().find_map(
        |(channel, source)| match source {
            ReplicationSource::Pod(pod) => Some((*channel, *pod)),
            ReplicationSource::OutsideStatefulSet { .. } | ReplicationSource::Unidentified => None,
        },
    );
    let (channel, pod) = pod_source?;

    let name = context.pod_name(primary);
    let summary = format!(
        "{name} accepts the writes and itself replicates from {}",
        context.pod_name(pod)
    );
    let finding = Finding::new(&rule::PRIMARY_HAS_SOURCE, summary)
        .with_evidence(format!("Master_Host on {name}"), &channel.source_host);
    Some(finding.with_pods([name]))
}

/// Findings for servers that do not replicate, replicas that accept writes, and servers that start
/// writable.
fn role_mismatch_findings(context: &VerdictContext, roles: &ReplicationRoles) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_detached = |(ordinal, server): &(Ordinal, &Server)| {
        roles.primary.is_some_and(|primary| primary != *ordinal)
            && server.channels.is_empty()
            && server.read_only
    };
    findings.extend(finding_for_servers(
        context,
        &rule::NOT_REPLICATING,
        [
            "does not replicate from any server",
            "do not replicate from any server",
        ],
        context.responding_servers().filter(is_detached),
        |server| {
            (
                "gtid_current_pos",
                server.gtid_variables.current_pos.to_string(),
            )
        },
    ));

    let is_writable_replica = |(ordinal, server): &(Ordinal, &Server)| {
        !server.read_only
            && !roles.writable_servers.contains(ordinal)
            && !roles.circular_replication_members.contains(ordinal)
            && roles.primary != Some(*ordinal)
    };
    let writable_replicas = finding_for_servers(
        context,
        &rule::WRITABLE_REPLICA,
        [
            "is a replica but accepts writes",
            "are replicas but accept writes",
        ],
        context.responding_servers().filter(is_writable_replica),
        |_| ("read_only", "OFF".to_owned()),
    );
    if let Some(mut finding) = writable_replicas {
        finding.next_commands = context
            .responding_servers()
            .filter(is_writable_replica)
            .map(|(ordinal, _)| make_read_only_command(context.snapshot, ordinal))
            .collect();
        findings.push(finding);
    }

    let is_locked_replica = |(ordinal, server): &(Ordinal, &Server)| {
        server.client_access.is_write_locked && roles.primary != Some(*ordinal)
    };
    let locked_replicas = finding_for_servers(
        context,
        &rule::WRITE_LOCKED,
        [
            "is still locked after a switchover, and applies nothing",
            "are still locked after a switchover, and apply nothing",
        ],
        context.responding_servers().filter(is_locked_replica),
        |_| ("global read lock", "held".to_owned()),
    );
    if let Some(mut finding) = locked_replicas {
        if let Some(primary) = roles.primary {
            finding.next_commands = restore_roles_commands(context, primary);
        }
        findings.push(finding);
    }

    let starts_read_only = |ordinal: Ordinal| {
        context
            .data_dir_state(ordinal)
            .and_then(|disk| disk.starts_read_only)
    };
    let restarts_writable = |(ordinal, server): &(Ordinal, &Server)| {
        server.read_only && starts_read_only(*ordinal) == Some(false)
    };
    // With a working operator, this applies to all of them, and MDB523 reports it.
    let replicas = roles
        .replicas(context)
        .filter(restarts_writable)
        .filter(|_| !context.operator_configures_replicas());
    findings.extend(finding_for_servers(
        context,
        &rule::RESTARTS_WRITABLE,
        [
            "would be writable after its next start",
            "would be writable after their next start",
        ],
        replicas,
        |_| {
            (
                "read_only now, read_only by its start options",
                "ON, OFF".to_owned(),
            )
        },
    ));

    if let Some(primary) = roles.primary
        && let Some(file) = leftover_replica_lines(context.snapshot, primary)
    {
        let pod = context.pod_name(primary);
        let summary = format!("{pod} is the primary, but would restart read-only");
        let mut finding = Finding::new(&rule::REPLICA_OPTION_LEFT, summary).with_evidence(
            format!("configmap/{}", file.config_map),
            "read_only for a replica",
        );
        finding.next_commands = restore_roles_commands(context, primary);
        findings.push(finding.with_pods([pod]));
    }

    let primary = roles.primary_server(context).into_iter();
    let starts_writable = primary
        .filter(|(ordinal, server)| !server.read_only && starts_read_only(*ordinal) == Some(false));
    findings.extend(finding_for_servers(
        context,
        &rule::PRIMARY_STARTS_WRITABLE,
        ["is writable after each start", ""],
        starts_writable,
        |_| ("read_only by its start options", "OFF".to_owned()),
    ));

    findings
}

/// Builds one finding that names all of `servers`, or returns `None` if there are none. `phrases`
/// holds the singular and the plural form of the summary.
fn finding_for_servers<'a>(
    context: &VerdictContext,
    rule: &'static Rule,
    phrases: [&'static str; 2],
    servers: impl Iterator<Item = (Ordinal, &'a Server)>,
    evidence: impl Fn(&Server) -> (&'static str, String),
) -> Option<Finding> {
    let servers: Vec<(Ordinal, &Server)> = servers.collect();
    let names = context.pod_names(servers.iter().map(|(ordinal, _)| *ordinal));
    let mut finding = Finding::new(
        rule,
        format!(
            "{} {}",
            join_with_and(&names),
            singular_or_plural(&names, phrases[0], phrases[1])
        ),
    );
    for (name, (_, server)) in names.iter().zip(&servers) {
        let (source, value) = evidence(server);
        finding = finding.with_evidence(format!("{source} on {name}"), value);
    }
    (!names.is_empty()).then(|| finding.with_pods(names))
}

fn check_single_server_read_only(context: &VerdictContext) -> Option<Finding> {
    let (ordinal, _) = context
        .responding_servers()
        .find(|(_, server)| server.read_only && !context.is_in_read_only_maintenance())?;
    let name = context.pod_name(ordinal);
    let finding = Finding::new(
        &rule::PRIMARY_READ_ONLY,
        format!("{name} is read-only: no server accepts writes"),
    );
    let mut finding = finding.with_evidence(format!("read_only on {name}"), "ON");
    finding.next_commands = restore_roles_commands(context, ordinal);
    Some(finding.with_pods([name]))
}

/// The finding for several servers that do not replicate from each other.
fn check_independent_servers(context: &VerdictContext) -> Option<Finding> {
    let names: BTreeSet<String> = context
        .responding_servers()
        .map(|(ordinal, _)| context.pod_name(ordinal))
        .collect();
    let names: Vec<String> = names.into_iter().collect();

    let mut finding = Finding::new(
        &rule::INDEPENDENT,
        format!(
            "{} are independent servers: nothing replicates",
            join_with_and(&names)
        ),
    );
    for (ordinal, server) in context.responding_servers() {
        let mode = if server.read_only { "ON" } else { "OFF" };
        let value = format!("none, {mode}, {}", server.gtid_variables.binlog_pos);
        finding = finding.with_evidence(
            format!(
                "replication channels, read_only, gtid_binlog_pos on {}",
                context.pod_name(ordinal)
            ),
            value,
        );
    }

    // The pods of a Deployment have a finding of their own.
    let is_stateful_set = context.snapshot.workloads().all(|it| it.is_stateful_set());
    (is_stateful_set && names.len() > 1).then(|| finding.with_pods(names))
}
