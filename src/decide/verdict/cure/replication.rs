//! The commands that repair findings about replication.

use crate::decide::exit::ServerAvailability;
use crate::decide::finding::{Finding, NextCommand, Rule};
use crate::decide::rules::replication as rule;
use crate::decide::verdict::context::VerdictContext;
use crate::decide::verdict::replication::gtids::transactions_lost_by_primary;
use crate::model::kubernetes::POD_NAME_LABEL;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;

use crate::model::topology::{ReplicationPrimary, Topology};

use super::{affected_ordinals, rebuild_commands};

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

/// The `failover` command, if the finding is about a primary that does not respond and there is no
/// operator to fail over.
pub(super) fn failover_command(context: &VerdictContext, finding: &Finding) -> Option<NextCommand> {
    let primary = primary_ordinal(context)
        .filter(|primary| context.availability(*primary) != ServerAvailability::Responding)?;
    let is_affected = affected_ordinals(context, finding).any(|ordinal| ordinal == primary);
    (is_affected && !has_operator(context))
        .then(|| NextCommand::plugin(&format!("failover {}", context.snapshot.target.name)))
}

fn has_operator(context: &VerdictContext) -> bool {
    context.snapshot.objects.manager.operator().is_some()
}

pub(super) fn replication_repair_commands(
    context: &VerdictContext,
    finding: &Finding,
) -> Vec<NextCommand> {
    let name = &context.snapshot.target.name;
    if finding.rule == &rule::INDEPENDENT {
        return vec![NextCommand::plugin(&format!("verify-data {name}"))];
    }
    let Some(primary) = intact_running_primary(context) else {
        return Vec::new();
    };

    let others = || affected_ordinals(context, finding).filter(|ordinal| *ordinal != primary);
    match *finding.rule {
        _ if RULES_REQUIRING_CHANGE_MASTER.contains(&finding.rule) && !has_operator(context) => {
            vec![attach_replicas_command(context, primary)]
        }
        _ if RULES_REQUIRING_CHANGE_MASTER.contains(&finding.rule)
            || RULES_REQUIRING_REBUILD.contains(&finding.rule) =>
        {
            rebuild_commands(&context.pod_names(others()))
        }
        rule::CHAINED if !has_operator(context) => vec![attach_replicas_command(context, primary)],
        rule::PRIMARY_READ_ONLY if finding.next_commands.is_empty() => {
            writable_primary_command(context, primary)
                .into_iter()
                .collect()
        }
        rule::STOPPED => others()
            .map(|replica| start_replica_command(context, replica))
            .collect(),
        rule::LAG => others()
            .map(|replica| process_list_command(context, replica))
            .collect(),
        rule::SERVICE_ELSEWHERE => commands_to_fix_service_selector(context, primary),
        _ => Vec::new(),
    }
}

/// Returns the command that makes the other servers replicate from the current primary. It is a
/// `switchover` to that same primary.
fn attach_replicas_command(context: &VerdictContext, primary: Ordinal) -> NextCommand {
    let name = &context.snapshot.target.name;
    let pod = context.pod_name(primary);
    NextCommand::plugin(&format!("switchover {name} --to {pod}"))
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

/// The command that shows what the replica is applying, and what else keeps it busy.
fn process_list_command(context: &VerdictContext, replica: Ordinal) -> NextCommand {
    let name = &context.snapshot.target.name;
    let pod = context.pod_name(replica);
    let query = "SELECT user, time, state, info FROM information_schema.PROCESSLIST";
    let args = ["sql", name, "--on", &pod, "-e", query];
    NextCommand::Plugin(args.map(str::to_owned).to_vec())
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

/// Returns the commands that make the Service for writing clients select the primary. They apply
/// only if there is one such Service, and it selects a read-only replica by pod name.
fn commands_to_fix_service_selector(
    context: &VerdictContext,
    primary: Ordinal,
) -> Vec<NextCommand> {
    let services = context
        .snapshot
        .objects
        .services
        .as_result()
        .map_or(&[][..], Vec::as_slice);
    let mut by_name = services
        .iter()
        .filter(|service| !service.is_headless && !service.is_for_readers())
        .filter_map(|service| Some((&service.name, service.selector.get(POD_NAME_LABEL)?)));
    let (Some((service, selected)), None) = (by_name.next(), by_name.next()) else {
        return Vec::new();
    };

    let selects_replica = context
        .snapshot
        .ordinal_of_pod(selected)
        .and_then(|ordinal| responding_server(context.snapshot, ordinal))
        .is_some_and(|server| server.read_only && !server.channels.is_empty());
    if has_operator(context) || !selects_replica {
        return Vec::new();
    }

    let patch =
        serde_json::json!({"spec": {"selector": {POD_NAME_LABEL: context.pod_name(primary)}}});
    vec![NextCommand::kubectl(&format!(
        "patch service {service} --type=merge -p {patch}"
    ))]
}
