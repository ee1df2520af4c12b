//! Which sessions `kill` ends, and whether they have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::statement::DDL_KEYWORDS;
use model::cluster::sessions::waits::{Blocker, BlockerTree, WaitCause};
use model::cluster::sessions::{MemberSessions, Session};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use sql::quote::to_hex;

use crate::report::command::{NextCommand, Verb};
use crate::report::refusal::Refusal;
use crate::report::rules::sessions as rule;

use super::{Protection, describe_blocker, describe_session, describe_sessions, describe_waits};

/// How long a session must have made another one wait to count as a blocker. Shorter waits are
/// normal on a busy server.
const MIN_BLOCKING_TIME: Duration = Duration::from_secs(1);

/// How many candidates a refusal lists.
const MAX_LISTED_CANDIDATES: usize = 10;

/// The sessions that the user has asked to end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionSelector {
    Blockers,
    /// Sessions by pod name and id.
    Ids(Vec<(String, u64)>),
    /// A workload, a pod or an address, as [`ClientDirectory::is_session_of`] accepts it.
    Client(String),
    IdleInTransaction(Duration),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KillRequest {
    pub selector: SessionSelector,
    /// Whether only the running statement is ended, and the session stays connected.
    pub is_query_only: bool,
    /// Whether the user has consented in advance, so that no user reads the plan.
    pub is_confirmed_in_advance: bool,
}

/// A session that the selector matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedSession {
    pub ordinal: Ordinal,
    pub pod: String,
    pub session: Session,
    pub description: String,
    /// The `query_id` of each statement that waits behind the session.
    pub waiting_statements: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    Protected(Protection),
    /// `--query` was given, and the session is idle.
    NoStatement,
}

impl SkipReason {
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Protected(protection) => protection.reason(),
            Self::NoStatement => "it runs no statement, so --query would change nothing",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KillPlan {
    pub targets: Vec<SelectedSession>,
    pub skipped: Vec<(SelectedSession, SkipReason)>,
    /// With `--blockers`, the statements that wait for an unknown holder, by member and `query_id`.
    pub unexplained_waits: Vec<(Ordinal, u64)>,
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KillObstacle {
    #[error("{}", .0.summary)]
    Refused(Box<Refusal>),
    #[error("the sessions of {pod} cannot be read: {why}")]
    Unread { pod: String, why: Why },
    #[error("the pod of {client} cannot be found: {why}")]
    ClientsUnread { client: String, why: Why },
    #[error("{pod} is no pod of {cluster}")]
    UnknownPod { pod: String, cluster: String },
    #[error("{pod} has no session {id}")]
    UnknownSession { pod: String, id: u64 },
    #[error("{0} has no sessions")]
    UnknownClient(String),
}

/// Selects the sessions to end. An empty plan means that all servers were read and none matches.
pub fn plan_kill(
    request: &KillRequest,
    snapshot: &Snapshot,
    clients: &ClientDirectory,
) -> Result<KillPlan, KillObstacle> {
    if let SessionSelector::Ids(ids) = &request.selector {
        ids.iter()
            .try_for_each(|(pod, id)| ensure_session_exists(snapshot, pod, *id))?;
    }

    let mut plan = KillPlan::default();
    for member in MemberSessions::all(snapshot) {
        if request.selector == SessionSelector::Blockers {
            let waits = unproven_trees(&member).flat_map(|tree| tree.waits);
            (plan.unexplained_waits)
                .extend(waits.map(|(_, it)| (member.ordinal, it.session.query_id)));
        }

        let waits = member.waits();
        for selected in select_sessions(&request.selector, &member, clients) {
            let session = &selected.session;
            let protection = Protection::of(snapshot, &member, session, &waits, clients);
            let has_no_effect = request.is_query_only && session.statement.is_none();
            match protection {
                Some(protection) => plan
                    .skipped
                    .push((selected, SkipReason::Protected(protection))),
                None if has_no_effect => plan.skipped.push((selected, SkipReason::NoStatement)),
                None => plan.targets.push(selected),
            }
        }
    }

    match obstacle_without_targets(request, snapshot, clients, &plan) {
        Some(obstacle) => Err(obstacle),
        None => Ok(plan),
    }
}

fn ensure_session_exists(snapshot: &Snapshot, pod: &str, id: u64) -> Result<(), KillObstacle> {
    let pod = pod.to_owned();
    let ordinal = snapshot.ordinal_of_pod(&pod);
    let Some(ordinal) = ordinal.filter(|ordinal| snapshot.members.contains_key(ordinal)) else {
        let cluster = snapshot.target.name.clone();
        return Err(KillObstacle::UnknownPod { pod, cluster });
    };

    match MemberSessions::of(snapshot, ordinal).map_err(Clone::clone) {
        Ok(member) if member.session(id).is_some() => Ok(()),
        Ok(_) => Err(KillObstacle::UnknownSession { pod, id }),
        Err(why) => Err(KillObstacle::Unread { pod, why }),
    }
}

fn lasting_trees<'a>(member: &MemberSessions<'a>) -> Vec<BlockerTree<'a>> {
    let mut trees = member.blocker_trees();
    trees.retain(|tree| tree.longest_wait() >= MIN_BLOCKING_TIME);
    trees
}

fn unproven_trees<'a>(
    member: &MemberSessions<'a>,
) -> impl Iterator<Item = BlockerTree<'a>> + use<'a> {
    lasting_trees(member)
        .into_iter()
        .filter(|tree| tree.root.is_unproven())
}

/// The members on which the plugin `metadata_lock_info` could name a holder that is unknown now.
/// It cannot be loaded during a global lock.
#[must_use]
pub fn members_lacking_proof(snapshot: &Snapshot) -> Vec<Ordinal> {
    let lacks_proof = |member: &MemberSessions| {
        unproven_trees(member).any(|tree| tree.cause == WaitCause::TableLock)
    };
    MemberSessions::all(snapshot)
        .filter(lacks_proof)
        .map(|member| member.ordinal)
        .collect()
}

/// Lists the candidates for an unknown holder, each with the command by which the user chooses it.
fn refuse_unproven_holder(snapshot: &Snapshot, clients: &ClientDirectory) -> Option<Refusal> {
    let (member, tree) = MemberSessions::all(snapshot).find_map(|member| {
        let tree = unproven_trees(&member).next()?;
        Some((member, tree))
    })?;
    let name = &snapshot.target.name;
    let waits = member.waits();
    let protection_of = |it: &Session| Protection::of(snapshot, &member, it, &waits, clients);
    let kill_command = |session: &Session, flags: &str| {
        let arguments = format!("kill {name} --id {}{flags}", member.name_of(session));
        protection_of(session)
            .is_none()
            .then(|| NextCommand::plugin(&arguments))
    };

    let candidates = tree.root.candidates();
    let described = describe_sessions(&member, candidates, MAX_LISTED_CANDIDATES, clients);
    let mut evidence: Vec<_> = described
        .iter()
        .map(|it| format!("candidate: {it}"))
        .collect();
    let mut commands = Vec::new();
    if let [(_, first), (1, _), ..] = &tree.waits[..]
        && first.cause != WaitCause::RowLock
        && let Some(cancel) = kill_command(first.session, " --query")
    {
        let first = describe_session(&member, first.session, clients);
        evidence.push(format!(
            "the others queue behind {first}; cancel it to let them continue"
        ));
        commands.push(cancel);
    }

    let most_probable = candidates.first()?;
    if let Some(protection) = protection_of(most_probable) {
        let session = member.name_of(most_probable);
        evidence.push(format!(
            "{session} is not to be killed: {}",
            protection.reason()
        ));
        commands.push(Verb::Top.command(&format!("{name} --watch")));
    } else {
        evidence.push(
            "the most probable candidate is first, but any of them may be a bystander".to_owned(),
        );
        let listed = candidates.iter().take(MAX_LISTED_CANDIDATES);
        commands.extend(listed.filter_map(|it| kill_command(it, "")));
    }

    let summary = format!(
        "{}, and the holder is unknown",
        describe_waits(&member, &tree)
    );
    let refusal = Refusal::new(&rule::UNPROVEN_HOLDER, summary);
    Some(refusal.with_evidence(evidence).with_commands(commands))
}

fn select_sessions(
    selector: &SessionSelector,
    member: &MemberSessions,
    clients: &ClientDirectory,
) -> Vec<SelectedSession> {
    let trees = lasting_trees(member);
    let select = |session: &Session| {
        let is_root =
            |tree: &&BlockerTree| tree.root.sessions().iter().any(|it| it.id == session.id);
        let blocked: Vec<&BlockerTree> = trees.iter().filter(is_root).collect();
        let is_selected = match selector {
            SessionSelector::Blockers => !blocked.is_empty(),
            SessionSelector::Ids(ids) => ids.contains(&(member.pod.clone(), session.id)),
            SessionSelector::Client(client) => clients.is_session_of(session, client),
            SessionSelector::IdleInTransaction(time) => {
                session.is_idle_in_transaction() && session.time >= *time
            }
        };

        let waits = blocked.into_iter().flat_map(|tree| &tree.waits);
        is_selected.then(|| SelectedSession {
            ordinal: member.ordinal,
            pod: member.pod.clone(),
            session: session.clone(),
            description: describe_session(member, session, clients),
            waiting_statements: waits.map(|(_, wait)| wait.session.query_id).collect(),
        })
    };
    member.list.sessions.iter().filter_map(select).collect()
}

fn obstacle_without_targets(
    request: &KillRequest,
    snapshot: &Snapshot,
    clients: &ClientDirectory,
    plan: &KillPlan,
) -> Option<KillObstacle> {
    if !plan.targets.is_empty() {
        return None;
    }
    if !plan.unexplained_waits.is_empty()
        && let Some(refusal) = refuse_unproven_holder(snapshot, clients)
    {
        return Some(KillObstacle::Refused(Box::new(refusal)));
    }
    if let Some(refusal) = refuse_skipped_sessions(request, snapshot, plan) {
        return Some(KillObstacle::Refused(Box::new(refusal)));
    }

    let has_no_server = MemberSessions::all(snapshot).next().is_none();
    let stopped = snapshot
        .members
        .keys()
        .filter(|_| has_no_server)
        .find_map(|ordinal| {
            Some((
                snapshot.pod_name(*ordinal),
                MemberSessions::of(snapshot, *ordinal).err()?,
            ))
        });
    if let Some((pod, why)) = MemberSessions::unread(snapshot)
        .into_iter()
        .next()
        .or(stopped)
    {
        let why = why.clone();
        return Some(KillObstacle::Unread { pod, why });
    }

    match &request.selector {
        SessionSelector::Blockers => refuse_waits_without_session(snapshot, clients)
            .map(|refusal| KillObstacle::Refused(Box::new(refusal))),
        SessionSelector::Client(client) if plan.skipped.is_empty() => {
            let client = client.clone();
            Some(match clients.lookup_failure.clone() {
                Some(why) if client.contains('/') => KillObstacle::ClientsUnread { client, why },
                _ => KillObstacle::UnknownClient(client),
            })
        }
        _ => None,
    }
}

/// Refuses if a matching session is protected, or if `--query` cannot release a blocker's lock.
fn refuse_skipped_sessions(
    request: &KillRequest,
    snapshot: &Snapshot,
    plan: &KillPlan,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let is_protected = |(_, reason): &&(_, SkipReason)| *reason != SkipReason::NoStatement;
    let for_blockers = request.selector == SessionSelector::Blockers;
    let first_skipped = plan.skipped.first().filter(|_| for_blockers);
    let (first, reason) = plan.skipped.iter().find(is_protected).or(first_skipped)?;

    let SelectedSession { pod, session, .. } = first;
    let summary = format!("{pod}:{} is not killed: {}", session.id, reason.text());
    let evidence = plan.skipped.iter().map(|it| it.0.description.clone());
    let watch = Verb::Top.command(&format!("{name} --watch"));
    let commands = match reason {
        SkipReason::NoStatement => vec![Verb::Kill.command(&format!("{name} --blockers"))],
        SkipReason::Protected(Protection::Backup | Protection::MaintenancePod) => {
            vec![
                watch,
                NextCommand::sql_write(name, pod, &format!("KILL {}", session.id)),
            ]
        }
        SkipReason::Protected(Protection::UnfinishedOperation) => {
            vec![Verb::ShowOperation.command(name), watch]
        }
        SkipReason::Protected(_) => vec![watch],
    };
    let refusal = Refusal::new(&rule::PROTECTED_SESSION, summary);
    Some(refusal.with_evidence(evidence).with_commands(commands))
}

fn refuse_waits_without_session(snapshot: &Snapshot, clients: &ClientDirectory) -> Option<Refusal> {
    let (member, tree) = MemberSessions::all(snapshot).find_map(|member| {
        let tree = lasting_trees(&member).into_iter().next()?;
        Some((member, tree))
    })?;

    let summary = format!(
        "{}, and no session causes it",
        describe_waits(&member, &tree)
    );
    let blocker = describe_blocker(&member, &tree, clients);
    let command = command_without_blocking_session(snapshot, &member, &tree)
        .unwrap_or_else(|| Verb::Status.command(&snapshot.target.name));
    Some(
        Refusal::new(&rule::NO_BLOCKING_SESSION, summary)
            .with_evidence(blocker.map(|blocker| format!("blocker: {blocker}")))
            .with_commands(vec![command]),
    )
}

/// The command that lists the prepared XA transactions, if one of them is the root of `tree`.
#[must_use]
pub(crate) fn command_without_blocking_session(
    snapshot: &Snapshot,
    member: &MemberSessions,
    tree: &BlockerTree,
) -> Option<NextCommand> {
    matches!(tree.root, Blocker::DetachedTransaction(_)).then(|| {
        NextCommand::sql_write(
            &snapshot.target.name,
            &member.pod,
            "XA RECOVER FORMAT='SQL'",
        )
    })
}

/// Builds the statement that kills those of `targets` that have not changed since the plan, and
/// prints their ids. All targets must be sessions of one server.
#[must_use]
pub fn kill_statement(request: &KillRequest, targets: &[&SelectedSession]) -> String {
    kill_unchanged_statement(request, targets.iter().map(|it| &it.session))
}

/// The same for one proven holder of a lock, which is killed without a question.
#[must_use]
pub fn kill_holder_statement(holder: &Session) -> String {
    let request = KillRequest {
        selector: SessionSelector::Blockers,
        is_query_only: false,
        is_confirmed_in_advance: true,
    };
    kill_unchanged_statement(&request, [holder].into_iter())
}

fn kill_unchanged_statement<'a>(
    request: &KillRequest,
    sessions: impl Iterator<Item = &'a Session>,
) -> String {
    let conditions = sessions.map(|it| unchanged_condition(request, it));
    let conditions: Vec<String> = conditions.collect();
    let scope = if request.is_query_only {
        "QUERY"
    } else {
        "CONNECTION"
    };
    // Error 1094: the session has ended by itself.
    format!(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; FOR km_target IN (SELECT id \
         FROM information_schema.processlist WHERE {}) DO KILL {scope} km_target.id; SELECT \
         km_target.id; END FOR; END",
        conditions.join(" OR ")
    )
}

/// The SQL condition that a session is still what was confirmed.
///
/// A user confirms a session as the plan shows it, so it must not have begun another statement. With
/// `--yes`, the selector is what was confirmed, and a busy session must still match it. The host
/// with its port tells a session from one with the same id after a restart of the server.
fn unchanged_condition(request: &KillRequest, session: &Session) -> String {
    let host = to_hex(session.host.as_bytes());
    let same_connection = format!("id={} AND host=X'{host}'", session.id);
    let same_statement = format!("query_id={}", session.query_id);
    let runs_no_ddl = format!(
        "IFNULL(info,'') NOT RLIKE '(?i)^[^a-z]*({})'",
        DDL_KEYWORDS.join("|")
    );
    let transaction = session.transaction.as_ref().filter(|it| it.id != 0);

    let still_matches = match (&request.selector, transaction) {
        _ if !request.is_confirmed_in_advance || request.is_query_only => None,
        (SessionSelector::Ids(_) | SessionSelector::Client(_), _) => Some(runs_no_ddl),
        (SessionSelector::Blockers, Some(transaction)) => Some(format!(
            "{runs_no_ddl} AND id IN (SELECT trx_mysql_thread_id FROM \
             information_schema.innodb_trx WHERE trx_id={})",
            transaction.id
        )),
        (SessionSelector::Blockers | SessionSelector::IdleInTransaction(_), _) => None,
    };
    match still_matches {
        Some(condition) => format!("({same_connection} AND ({same_statement} OR {condition}))"),
        None => format!("({same_connection} AND {same_statement})"),
    }
}

/// What has become of a target after the kill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KillProgress {
    Ended,
    /// The session still runs, and has this many rows left to roll back.
    Ending(u64),
    Unknown(Why),
}

impl SelectedSession {
    /// Reads from a later snapshot whether the session, or with `--query` its statement, has ended.
    #[must_use]
    pub fn progress(&self, request: &KillRequest, snapshot: &Snapshot) -> KillProgress {
        let member = match MemberSessions::of(snapshot, self.ordinal) {
            Ok(member) => member,
            Err(why) => return KillProgress::Unknown(why.clone()),
        };
        let has_not_ended = |now: &&Session| {
            let runs_same_statement = now.query_id == self.session.query_id && !now.is_idle();
            now.host == self.session.host && (runs_same_statement || !request.is_query_only)
        };
        match member.session(self.session.id).filter(has_not_ended) {
            Some(now) => KillProgress::Ending(now.rows_to_roll_back()),
            None => KillProgress::Ended,
        }
    }
}

impl KillPlan {
    /// Describes the trees of a later snapshot in which statements still wait that waited behind a
    /// session of the plan, or for an unknown holder.
    #[must_use]
    pub fn remaining_waits(&self, snapshot: &Snapshot, clients: &ClientDirectory) -> Vec<String> {
        let selected = self
            .targets
            .iter()
            .chain(self.skipped.iter().map(|it| &it.0));
        let statements: BTreeSet<(Ordinal, u64)> = selected
            .flat_map(|it| it.waiting_statements.iter().map(|id| (it.ordinal, *id)))
            .chain(self.unexplained_waits.iter().copied())
            .collect();

        let mut remaining = Vec::new();
        for member in MemberSessions::all(snapshot) {
            for tree in member.blocker_trees() {
                let mut waiting = tree.waits.iter().map(|(_, wait)| wait.session.query_id);
                if waiting.any(|id| statements.contains(&(member.ordinal, id))) {
                    let blocker = describe_blocker(&member, &tree, clients);
                    let behind = blocker
                        .map(|it| format!("; blocker: {it}"))
                        .unwrap_or_default();
                    remaining.push(format!("{}{behind}", describe_waits(&member, &tree)));
                }
            }
        }
        remaining
    }
}
