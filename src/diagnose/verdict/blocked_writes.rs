//! Whether the writes of clients get through: a server that responds may still make them wait.

use std::time::Duration;

use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::waits::{BlockerTree, LONG_COMMIT_WAIT, WaitCause};
use model::cluster::sessions::{MemberSessions, SLOW_STATEMENT_TIME, Session, SessionKind};
use model::replication::replica::IoThreadState;

use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule, Severity};
use crate::report::rules::sessions as rule;
use crate::servers::sessions::kill::command_without_blocking_session;
use crate::servers::sessions::{
    MAX_DESCRIBED_SESSIONS, Protection, describe_blocker, describe_sessions, describe_waits,
};

use super::context::VerdictContext;

/// The wait for a lock from which clients count as blocked. A wait ends when its client gives up,
/// so this is below the usual timeouts of applications.
const LONG_LOCK_WAIT: Duration = Duration::from_secs(5);

/// The time from which an idle blocker counts as abandoned.
const LONG_IDLE_TIME: Duration = Duration::from_secs(10);

/// How many blockers of one server and cause are reported. `top` shows all.
const MAX_REPORTED_BLOCKERS: usize = 3;

const ENABLE_SEMI_SYNC_SQL: &str =
    "SET GLOBAL rpl_semi_sync_slave_enabled=ON; STOP SLAVE IO_THREAD; START SLAVE IO_THREAD";

/// A replica never acknowledges what it has received before its semi-sync began. This ends the
/// wait for such a commit.
const RESTART_SEMI_SYNC_SQL: &str =
    "SET GLOBAL rpl_semi_sync_master_enabled=OFF; SET GLOBAL rpl_semi_sync_master_enabled=ON";

/// Returns a finding for each blocker of clients. `earlier` are the findings of the other checks.
pub(super) fn blocked_write_findings(
    context: &VerdictContext,
    earlier: &[Finding],
) -> Vec<Finding> {
    let has_error = earlier.iter().any(|it| it.rule.severity == Severity::Error);
    let mut blocked: Vec<(MemberSessions, BlockerTree)> = Vec::new();
    for member in MemberSessions::all(context.snapshot) {
        for tree in member.blocker_trees() {
            let alike = blocked
                .iter()
                .filter(|(other, it)| other.ordinal == member.ordinal && it.cause == tree.cause);
            if blocks_clients(&member, &tree) && alike.count() < MAX_REPORTED_BLOCKERS {
                blocked.push((member.clone(), tree));
            }
        }
    }

    // Commits that hang are a symptom, which a full volume or a blocked applier explains better.
    if has_error
        || blocked
            .iter()
            .any(|(_, tree)| tree.cause != WaitCause::Commit)
    {
        blocked.retain(|(_, tree)| tree.cause != WaitCause::Commit);
    }
    // Findings of one rule are merged, and keep the commands of the first.
    blocked.sort_by_key(|(_, tree)| {
        !(tree.root.is_unproven() || tree.root.session().is_some_and(|it| it.is_client()))
    });
    blocked
        .iter()
        .map(|(member, tree)| match tree.cause {
            WaitCause::SemiSync => semi_sync_finding(context, member, tree, has_error),
            _ => lock_finding(context, member, tree),
        })
        .collect()
}

/// Whether clients have waited long. Clients with a short lock timeout never do, so a shorter wait
/// counts if its certain blocker has been idle for long. A Synced member's applier counts as a
/// client, because flow control makes the clients of all members wait for it.
fn blocks_clients(member: &MemberSessions, tree: &BlockerTree) -> bool {
    let is_synced = member
        .server
        .galera
        .as_ref()
        .is_some_and(|it| it.status.is_synced());
    let limit = match tree.root.session() {
        Some(blocker) if blocker.is_idle() && blocker.time >= LONG_IDLE_TIME => SLOW_STATEMENT_TIME,
        _ if tree.cause.is_in_commit() => LONG_COMMIT_WAIT,
        _ => LONG_LOCK_WAIT,
    };

    tree.waits.iter().any(|(_, wait)| {
        let counts = match wait.session.kind() {
            SessionKind::Client => !member.may_be_backup(wait.session),
            SessionKind::Internal => is_synced,
            SessionKind::Replication => false,
        };
        counts && wait.duration >= limit
    })
}

const fn rule_for(cause: WaitCause) -> &'static Rule {
    match cause {
        WaitCause::RowLock => &rule::ROW_LOCK_WAIT,
        WaitCause::TableLock => &rule::TABLE_LOCK_WAIT,
        WaitCause::GlobalLock => &rule::GLOBAL_LOCK_WAIT,
        WaitCause::GaleraDdl => &rule::GALERA_DDL_WAIT,
        WaitCause::SemiSync => &rule::SEMI_SYNC_WAIT,
        WaitCause::Commit => &rule::COMMIT_WAIT,
    }
}

fn new_finding(member: &MemberSessions, tree: &BlockerTree) -> Finding {
    Finding::new(rule_for(tree.cause), describe_waits(member, tree)).with_pods([&member.pod])
}

fn lock_finding(context: &VerdictContext, member: &MemberSessions, tree: &BlockerTree) -> Finding {
    let snapshot = context.snapshot;
    let name = &snapshot.target.name;
    let clients = ClientDirectory::default();
    let mut finding = match describe_blocker(member, tree, &clients) {
        Some(blocker) => new_finding(member, tree).with_evidence("blocker", blocker),
        None => new_finding(member, tree)
            .with_evidence(format!("blocker on {}", member.pod), "none of its sessions"),
    };

    let candidates = tree.root.candidates();
    for candidate in describe_sessions(member, candidates, MAX_DESCRIBED_SESSIONS, &clients) {
        finding = finding.with_evidence("candidate", candidate);
    }

    // `kill --blockers` gets the proof that is missing here, and ends no session without it.
    let kill_blockers = format!("kill {name} --blockers");
    let protection_of =
        |session: &&Session| Protection::of(snapshot, member, session, &[], &clients);
    match tree
        .root
        .sessions()
        .iter()
        .map(protection_of)
        .min_by_key(Option::is_some)
    {
        None if tree.root.is_unproven() => finding = finding.suggest_plugin_command(&kill_blockers),
        Some(None) => finding = finding.suggest_plugin_command(&kill_blockers),
        Some(Some(protection)) => {
            finding = finding.with_evidence("not to be killed", protection.reason());
        }
        None => {
            let command = command_without_blocking_session(snapshot, member, tree);
            finding.next_commands.extend(command);
        }
    }
    finding.suggest(Verb::Top, name)
}

/// If `has_error` is set and no replica lacks only the setting, the finding gets no commands here:
/// it inherits those that repair the replicas.
fn semi_sync_finding(
    context: &VerdictContext,
    member: &MemberSessions,
    tree: &BlockerTree,
    has_error: bool,
) -> Finding {
    let name = &context.snapshot.target.name;
    let primary = &member.pod;
    let connected = member.server.connected_replica_count;
    let mut finding = new_finding(member, tree)
        .with_evidence(format!("Slaves_connected on {primary}"), connected);

    let written = &member.server.gtid_variables.binlog_pos;
    let mut replicas_without_setting = Vec::new();
    let mut has_second_copy = false;
    for (ordinal, server) in context.responding_servers() {
        let channel = server.channels.first();
        let Some(channel) = channel.filter(|_| ordinal != member.ordinal) else {
            continue;
        };
        let pod = context.pod_name(ordinal);
        if channel.io_thread != IoThreadState::Yes {
            finding = finding.with_evidence(format!("IO thread of {pod}"), "not connected");
        } else if !server.semi_sync.is_enabled_as_replica {
            finding = finding.with_evidence(format!("rpl_semi_sync_slave_enabled on {pod}"), "OFF");
            replicas_without_setting.push(pod);
        } else if channel.gtid_io_pos.covers(written) {
            finding = finding.with_evidence(pod, "has received the waiting commits");
            has_second_copy = true;
        }
    }

    let restart = NextCommand::sql_write(name, primary, RESTART_SEMI_SYNC_SQL);
    if has_second_copy {
        finding.next_commands.push(restart);
    } else if let Some(replica) = replicas_without_setting.first() {
        let enable = NextCommand::sql_write(name, replica, ENABLE_SEMI_SYNC_SQL);
        finding.next_commands.extend([enable, restart]);
    }

    if finding.next_commands.is_empty() && !has_error {
        let statement = "SET GLOBAL rpl_semi_sync_master_enabled=OFF";
        finding = finding
            .with_evidence("without semi-sync", "a failover may lose acknowledged rows")
            .suggest(Verb::Top, name);
        finding
            .next_commands
            .push(NextCommand::sql_write(name, primary, statement));
    }
    finding
}
