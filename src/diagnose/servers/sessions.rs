//! How sessions are described to the user, and which of them must not be killed.

pub mod kill;
#[cfg(test)]
mod tests;

use std::time::Duration;

use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::waits::{Blocker, BlockerTree, Wait};
use model::cluster::sessions::{MemberSessions, Session, SessionKind};
use model::cluster::snapshot::Snapshot;

use crate::report::age::format_seconds;

/// How many characters of a statement a sentence quotes.
const QUOTED_STATEMENT_CHARS: usize = 60;

/// How many holders or candidates a finding describes.
pub(crate) const MAX_DESCRIBED_SESSIONS: usize = 3;

/// Why a session is never killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    Replication,
    ServerThread,
    Sst,
    Backup,
    MaintenancePod,
    GaleraDdl,
    Committing,
    UnfinishedOperation,
}

impl Protection {
    /// Returns why a session must not be killed, if it must not. `waits` are those of its server.
    #[must_use]
    pub fn of(
        snapshot: &Snapshot,
        member: &MemberSessions,
        session: &Session,
        waits: &[Wait],
        clients: &ClientDirectory,
    ) -> Option<Self> {
        let journal = snapshot.objects.journal_summary.as_result();
        let operation = journal.ok().and_then(|it| it.unfinished_operation.as_ref());
        let is_operation_running = operation.is_some_and(|it| it.executing_client.is_some());
        let is_committing =
            |wait: &Wait| wait.session.id == session.id && wait.cause.is_in_commit();

        Some(match session.kind() {
            SessionKind::Replication => Self::Replication,
            SessionKind::Internal => Self::ServerThread,
            _ if member.runs_galera_ddl(session) => Self::GaleraDdl,
            _ if member.is_sst_donor && session.is_local() => Self::Sst,
            _ if member.may_be_backup(session) => Self::Backup,
            _ if clients
                .pod_of(session)
                .is_some_and(|pod| pod.is_maintenance) =>
            {
                Self::MaintenancePod
            }
            _ if waits.iter().any(is_committing) => Self::Committing,
            _ if is_operation_running && session.is_local() => Self::UnfinishedOperation,
            SessionKind::Client => return None,
        })
    }

    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Replication => "it belongs to replication",
            Self::ServerThread => "it is a Galera applier or another thread of the server",
            Self::Sst => "it may belong to the running SST",
            Self::Backup => "it may belong to a running backup",
            Self::MaintenancePod => "its pod runs a backup program or mariadb-operator",
            Self::GaleraDdl => "Galera runs its DDL statement on all members",
            Self::Committing => "its transaction is being committed",
            Self::UnfinishedOperation => "it may belong to the unfinished operation",
        }
    }
}

/// Describes a session, such as `db-0:24 (app from deploy/web, pod web-5d9c-x2k4f): idle for 25 s,
/// in a transaction for 30 s, 12 rows to roll back`. Statements are quoted without their values.
#[must_use]
pub fn describe_session(
    member: &MemberSessions,
    session: &Session,
    clients: &ClientDirectory,
) -> String {
    let client = clients.client_of(session);
    let origin = match clients.pod_of(session) {
        _ if client.is_empty() => String::new(),
        Some(pod) if !pod.workload.starts_with("pod/") => {
            format!(" from {client}, pod {}", pod.name)
        }
        _ => format!(" from {client}"),
    };

    let time = format_time(session.time);
    let mut facts = vec![match session.statement_without_values() {
        _ if session.is_killed() => "killed, and has not ended yet".to_owned(),
        Some(statement) => {
            let text = shorten(&statement, QUOTED_STATEMENT_CHARS);
            // Backquotes would mark a command for the user to run.
            format!("has been running \"{}\" for {time}", text.replace('`', ""))
        }
        None if session.is_idle() => format!("idle for {time}"),
        None => format!("{} for {time}", session.command),
    }];
    if let Some(transaction) = &session.transaction {
        facts.push(format!(
            "in a transaction for {}",
            format_time(transaction.age)
        ));
    }
    if session.rows_to_roll_back() > 0 {
        facts.push(format!(
            "{} to roll back",
            count_of(session.rows_to_roll_back(), "row")
        ));
    }

    let name = member.name_of(session);
    format!("{name} ({}{origin}): {}", session.user, facts.join(", "))
}

/// Describes the first `limit` sessions, and counts the others.
#[must_use]
pub(crate) fn describe_sessions(
    member: &MemberSessions,
    sessions: &[&Session],
    limit: usize,
    clients: &ClientDirectory,
) -> Vec<String> {
    let (first, others) = sessions.split_at(limit.min(sessions.len()));
    let others = (!others.is_empty()).then(|| count_of(others.len() as u64, "more session"));
    let described = first.iter().map(|it| describe_session(member, it, clients));
    described.chain(others).collect()
}

/// Describes what the sessions of a tree wait for, as the object of "behind".
#[must_use]
pub fn describe_blocker(
    member: &MemberSessions,
    tree: &BlockerTree,
    clients: &ClientDirectory,
) -> Option<String> {
    match &tree.root {
        Blocker::Sessions(sessions) => {
            let described = describe_sessions(member, sessions, MAX_DESCRIBED_SESSIONS, clients);
            Some(described.join("; "))
        }
        Blocker::Unproven(_) => {
            Some("unknown: the server does not name the holder of this lock".to_owned())
        }
        Blocker::DetachedTransaction(transaction) => Some(format!(
            "a transaction without a session, probably a prepared XA transaction, begun {} ago",
            format_time(transaction.age)
        )),
        Blocker::Sst => Some(format!("the SST that {} sends", member.pod)),
        Blocker::NoSession => None,
    }
}

/// Describes the waits of a tree, such as `12 sessions of db-0 wait for a table lock, the longest
/// for 20 s`.
#[must_use]
pub fn describe_waits(member: &MemberSessions, tree: &BlockerTree) -> String {
    let pod = &member.pod;
    let cause = tree.cause.phrase();
    let time = format_time(tree.longest_wait());
    match tree.waits.len() {
        1 => format!("1 session of {pod} has been waiting for {cause} for {time}"),
        count => format!("{count} sessions of {pod} wait for {cause}, the longest for {time}"),
    }
}

/// Cuts `text` to at most `limit` characters, and marks the cut.
#[must_use]
pub fn shorten(text: &str, limit: usize) -> String {
    if text.chars().count() <= limit {
        return text.to_owned();
    }
    text.chars()
        .take(limit.saturating_sub(1))
        .chain(['…'])
        .collect()
}

/// Formats a count with its noun, such as `1 row` or `2 rows`.
#[must_use]
pub fn count_of(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn format_time(time: Duration) -> String {
    format_seconds(i64::try_from(time.as_secs()).unwrap_or(i64::MAX))
}
