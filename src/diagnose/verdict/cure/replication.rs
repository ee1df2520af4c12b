//! The commands that repair findings about replication.

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::kubernetes::Service;
use model::names::Ordinal;
use model::replication::replica::IoThreadState;

use model::cluster::topology::{PrimaryEvidence, ReplicationPrimary, Topology};
use model::cluster::writer_service::{
    has_contradictory_selector, pod_named_by_selector, writer_services,
};

use super::{affected_ordinals, rebuild_commands};
use crate::evidence::exit::ServerAvailability;
use crate::evidence::witnesses::proof_of_life;
use crate::replication::binary_log_setup::{commands_to_enable_binary_log, lacks_binary_log};
use crate::replication::errant::find_replication_primary;
use crate::replication::primary_services::select_pod_command;
use crate::replication::roles::{
    has_operator_left_replica_behind, primary_behind_held_pod, restore_roles_arguments,
};
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::kubernetes::{NO_SERVER_RUNS, POD_MISSING};
use crate::report::rules::replication as rule;
use crate::verdict::context::VerdictContext;
use crate::verdict::replication::gtids::transactions_lost_by_primary;

/// The diagnostic rules whose findings are repaired by rebuilding the replica from another server.
const RULES_REQUIRING_REBUILD: &[&Rule] = &[
    &rule::SQL_STOPPED,
    &rule::PURGED,
    &rule::DIVERGED,
    &rule::OUT_OF_ORDER,
    &rule::DUPLICATE_KEY,
    &rule::ROW_MISSING,
    &rule::ERRANT,
];

/// The diagnostic rules whose findings are repaired by making the server replicate from the
/// primary.
const RULES_REQUIRING_CHANGE_MASTER: &[&Rule] = &[&rule::WRONG_SOURCE, &rule::NOT_REPLICATING];

/// Whether the repair of a finding of `rule` may have to wait until another server is running
/// again.
pub(super) fn repair_may_need_other_server(rule: &Rule) -> bool {
    let role_rules = [
        &rule::NO_PRIMARY,
        &rule::PRIMARY_READ_ONLY,
        &rule::TWO_WRITABLE,
        &rule::STOPPED,
    ];
    [
        &role_rules,
        RULES_REQUIRING_REBUILD,
        RULES_REQUIRING_CHANGE_MASTER,
    ]
    .concat()
    .contains(&rule)
}

fn primary_ordinal(context: &VerdictContext) -> Option<Ordinal> {
    match context.topology {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(primary),
        Topology::SingleServer => context
            .responding_servers()
            .next()
            .map(|(ordinal, _)| ordinal),
        // No replica names it. To be the only writable server is no proof: a replica with a new
        // volume may be that while the primary is down.
        Topology::Unknown { .. } | Topology::IndependentServers => {
            let snapshot = context.snapshot;
            find_replication_primary(snapshot).filter(|primary| {
                PrimaryEvidence::from_snapshot(snapshot).intended_primary() == Some(*primary)
                    && responding_server(snapshot, *primary)
                        .is_some_and(|server| !server.gtid_variables.binlog_pos.0.is_empty())
            })
        }
        _ => None,
    }
}

/// Returns the primary if it responds and has lost none of its own transactions. If it has lost
/// some, the replicas may hold the only copies, and even `START SLAVE` would discard their relay
/// logs.
pub(super) fn intact_running_primary(context: &VerdictContext) -> Option<Ordinal> {
    primary_ordinal(context).filter(|primary| {
        context.availability(*primary) == ServerAvailability::Responding
            && transactions_lost_by_primary(context.snapshot, *primary).is_empty()
    })
}

/// The `failover` command, if the finding is about a primary that does not respond.
pub(super) fn failover_command(context: &VerdictContext, finding: &Finding) -> Option<NextCommand> {
    let primary = primary_ordinal(context)
        .filter(|primary| context.availability(*primary) != ServerAvailability::Responding)
        .filter(|primary| proof_of_life(context.snapshot, *primary).is_none())?;
    let is_affected = affected_ordinals(context, finding).any(|ordinal| ordinal == primary);
    is_affected.then(|| Verb::Failover.command(&context.snapshot.target.name))
}

fn has_operator(context: &VerdictContext) -> bool {
    context.snapshot.operator().is_some()
}

pub(super) fn replication_repair_commands(
    context: &VerdictContext,
    finding: &Finding,
) -> Vec<NextCommand> {
    let name = &context.snapshot.target.name;
    if finding.rule == &rule::INDEPENDENT {
        let mut commands = rebuild_commands(&context.pod_names(detached_replica(context)));
        let tables = "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) AS 'name', TABLE_ROWS, UPDATE_TIME FROM information_schema.TABLES \
            WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY 1";
        commands.push(Verb::Sql.with_arguments([name, "--on", "all", "-e", tables]));
        let save = |pod| Verb::CreateBackup.command(&format!("{name} --from {pod}"));
        commands.extend(finding.pods.iter().map(save));
        return commands;
    }
    if finding.rule == &rule::STOPPED && context.is_galera() {
        let remove =
            |member| NextCommand::sql_write(name, &context.pod_name(member), "RESET SLAVE ALL");
        let members = affected_ordinals(context, finding);
        return members
            .filter(|it| follows_own_cluster(context, *it))
            .map(remove)
            .collect();
    }
    if [&rule::NO_PRIMARY, &NO_SERVER_RUNS, &POD_MISSING].contains(&finding.rule)
        && let Some(primary) = primary_behind_held_pod(context.snapshot)
    {
        return vec![attach_replicas_command(context, primary)];
    }
    let Some(primary) = intact_running_primary(context) else {
        return Vec::new();
    };

    let others = || affected_ordinals(context, finding).filter(|ordinal| *ordinal != primary);
    let needs_binary_log = [
        &[&rule::PRIMARY_WITHOUT_BINARY_LOG, &rule::STOPPED],
        RULES_REQUIRING_CHANGE_MASTER,
        RULES_REQUIRING_REBUILD,
    ]
    .concat()
    .contains(&finding.rule);
    match *finding.rule {
        _ if needs_binary_log && lacks_binary_log(context.snapshot, primary) => {
            commands_to_enable_binary_log(context.snapshot, primary)
        }
        _ if RULES_REQUIRING_CHANGE_MASTER.contains(&finding.rule) && !has_operator(context) => {
            vec![attach_replicas_command(context, primary)]
        }
        rule::WRONG_SOURCE if has_operator_left_replica_behind(context.snapshot, primary) => {
            vec![attach_replicas_command(context, primary)]
        }
        _ if RULES_REQUIRING_CHANGE_MASTER.contains(&finding.rule)
            || RULES_REQUIRING_REBUILD.contains(&finding.rule) =>
        {
            rebuild_commands(&context.pod_names(others()))
        }
        rule::CONNECTING => {
            let is_unanswered = |replica: &Ordinal| {
                upstream_channel(context.snapshot, *replica)
                    .is_some_and(|channel| channel.io_thread == IoThreadState::Preparing)
            };
            rebuild_commands(&context.pod_names(others().filter(is_unanswered)))
        }
        rule::CHAINED if !has_operator(context) => vec![attach_replicas_command(context, primary)],
        rule::PRIMARY_READ_ONLY if finding.next_commands.is_empty() => {
            writable_primary_command(context, primary)
                .into_iter()
                .collect()
        }
        rule::STOPPED
            if (!has_operator(context)
                || has_operator_left_replica_behind(context.snapshot, primary))
                && others().any(|replica| has_had_other_source(context, replica, primary)) =>
        {
            vec![attach_replicas_command(context, primary)]
        }
        rule::STOPPED => others()
            .map(|replica| start_replica_command(context, replica))
            .collect(),
        rule::NO_GTID | rule::LOST_GTID => others()
            .filter_map(|replica| use_gtid_command(context, replica, primary))
            .collect(),
        rule::LAG => others()
            .map(|replica| process_list_command(context, replica))
            .collect(),
        rule::SERVICE_ELSEWHERE => commands_to_fix_service_selector(context, primary),
        _ => Vec::new(),
    }
}

/// A Galera member gets the rows of its own cluster anyway, so such a channel is left over.
fn follows_own_cluster(context: &VerdictContext, member: Ordinal) -> bool {
    responding_server(context.snapshot, member).is_some_and(|server| {
        server.galera.is_some()
            && matches!(&server.channels[..], [only] if only.name.is_empty() && context.snapshot.ordinal_for_host(&only.source_host).is_some())
    })
}

/// A read-only server beside the primary, in a cluster in which no server has a source any more.
/// Its rebuild provides the replication account with which the others can be attached.
fn detached_replica(context: &VerdictContext) -> Option<Ordinal> {
    let primary = intact_running_primary(context)?;
    let mut servers = context.responding_servers();
    servers.find_map(|(ordinal, server)| {
        let was_replica = server.read_only && !server.gtid_variables.slave_pos.0.is_empty();
        (ordinal != primary && was_replica).then_some(ordinal)
    })
}

/// Whether a replica was last connected to another server than the primary. `START SLAVE` would
/// then connect it to the wrong one, or at a position that the primary cannot serve.
fn has_had_other_source(context: &VerdictContext, replica: Ordinal, primary: Ordinal) -> bool {
    let primary_id = responding_server(context.snapshot, primary).map(|server| server.server_id);
    upstream_channel(context.snapshot, replica).is_some_and(|channel| {
        channel.source_server_id != 0 && Some(channel.source_server_id) != primary_id
    })
}

/// Returns the command that makes the other servers replicate from the current primary. It is a
/// `switchover` to that same primary.
fn attach_replicas_command(context: &VerdictContext, primary: Ordinal) -> NextCommand {
    NextCommand::plugin(&restore_roles_arguments(context.snapshot, primary))
}

/// Returns the command that makes the primary writable, if that is safe. All other servers must be
/// read-only replicas. mariadb-operator must name the same primary, and must not be switching it.
fn writable_primary_command(context: &VerdictContext, primary: Ordinal) -> Option<NextCommand> {
    let objects = &context.snapshot.objects;
    let view = objects.manager.mariadb_object()?;
    let is_settled = view.status.current_primary_index == Some(primary)
        && view
            .spec
            .primary_index
            .is_none_or(|wanted| wanted == primary)
        && !view.status.is_condition_false("PrimarySwitched")
        && objects
            .journal_summary
            .as_result()
            .is_ok_and(|undertaking| undertaking.unfinished_operation.is_none());

    let is_replica = |ordinal| {
        responding_server(context.snapshot, ordinal)
            .is_some_and(|server| server.read_only && !server.channels.is_empty())
    };
    let has_no_rival = context
        .desired_ordinals()
        .all(|ordinal| (ordinal == primary) != is_replica(ordinal));

    let name = &context.snapshot.target.name;
    let pod = context.pod_name(primary);
    (is_settled && has_no_rival)
        .then(|| NextCommand::sql_write(name, &pod, "SET GLOBAL read_only = OFF"))
}

/// The switch from file and position to GTID, if `gtid_slave_pos` is proven to be current. After a
/// setup from a dump it may not be, and the replica would apply transactions twice.
fn use_gtid_command(
    context: &VerdictContext,
    replica: Ordinal,
    primary: Ordinal,
) -> Option<NextCommand> {
    let snapshot = context.snapshot;
    let channel = upstream_channel(snapshot, replica)?;
    let applied = &responding_server(snapshot, replica)?
        .gtid_variables
        .slave_pos;
    let written = &responding_server(snapshot, primary)?
        .gtid_variables
        .binlog_pos;

    let statements = "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE";
    (channel.is_running() && channel.name.is_empty() && applied.covers(written)).then(|| {
        NextCommand::sql_write(
            &snapshot.target.name,
            &context.pod_name(replica),
            statements,
        )
    })
}

/// The command that shows what the replica is applying, and what else keeps it busy.
fn process_list_command(context: &VerdictContext, replica: Ordinal) -> NextCommand {
    let name = &context.snapshot.target.name;
    let pod = context.pod_name(replica);
    let query = "SELECT user, time, state, info FROM information_schema.PROCESSLIST";
    let args = ["sql", name, "--on", &pod, "-e", query];
    NextCommand::from_words(args)
}

fn start_replica_command(context: &VerdictContext, replica: Ordinal) -> NextCommand {
    let has_named_channel = responding_server(context.snapshot, replica).is_some_and(|server| {
        server
            .channels
            .iter()
            .any(|channel| !channel.name.is_empty())
    });
    let statement = if has_named_channel {
        "START ALL SLAVES"
    } else {
        "START SLAVE"
    };
    NextCommand::sql_write(
        &context.snapshot.target.name,
        &context.pod_name(replica),
        statement,
    )
}

/// Returns the commands that make the Services for writers select the primary. They apply to those
/// that select a read-only replica, or no pod at all.
fn commands_to_fix_service_selector(
    context: &VerdictContext,
    primary: Ordinal,
) -> Vec<NextCommand> {
    let snapshot = context.snapshot;
    let selects_replica = |service: &Service| {
        pod_named_by_selector(snapshot, service)
            .and_then(|ordinal| responding_server(snapshot, ordinal))
            .is_some_and(|server| server.read_only && !server.channels.is_empty())
    };

    writer_services(snapshot)
        .into_iter()
        .filter(|service| selects_replica(service) || has_contradictory_selector(snapshot, service))
        .filter(|_| !has_operator(context))
        .map(|service| select_pod_command(snapshot, service, primary))
        .collect()
}
