//! The document of `top`.

mod resources;
mod tables;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::servers::limited_account::limited_account_finding;
use diagnose::servers::sessions::{Protection, describe_blocker, describe_session, describe_waits};
use diagnose::verdict::compute_verdict_ignoring_sessions;
use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::rates::Rates;
use model::cluster::sessions::waits::{BlockerTree, WaitCause};
use model::cluster::sessions::{MAX_SESSIONS, MemberSessions, Session};
use model::cluster::snapshot::Snapshot;
use model::fact::WatchInterruption;
use model::failure::Exit;
use model::names::Ordinal;

use self::resources::ServerResources;
use self::tables::render_top;
use super::args::SessionGrouping;
use crate::flags::global::OutputFormat;
use crate::output::command_line::InheritedFlags;
use crate::output::session::SessionDetails;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;
use crate::output::unknown::UnknownReason;
use crate::output::{CommandOutput, Printer};
use crate::verbs::status::screen::{ClusterStatusReport, Role};

/// What the servers of a cluster do at one moment.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopReport {
    pub namespace: String,
    pub name: String,
    #[serde(rename = "taken")]
    pub checked_at: Timestamp,
    pub servers: Vec<TopServer>,
    /// Each blocker with the sessions behind it, the longest wait first.
    pub blockers: Vec<BlockerReport>,
    /// The clients' sessions that run a statement or have an open transaction, the oldest first.
    pub sessions: Vec<SessionDetails>,
    /// The groups of `--by`, the busiest first. `null` without that flag.
    pub groups: Option<Vec<SessionGroup>>,
    /// What is incomplete or out of date, apart from servers that could not be read.
    pub notes: Vec<String>,
    #[serde(skip)]
    pub grouping: Option<SessionGrouping>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopServer {
    pub pod: String,
    pub role: Option<Role>,
    pub resources: ServerResources,
    /// `null` if the server could not be read; `activityUnknown` then has the reason.
    pub activity: Option<ServerActivity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity_unknown: Option<UnknownReason>,
}

/// The load of one server. Rates are `null` if the server was restarted during their interval,
/// and in the first refresh of `--watch`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerActivity {
    /// The time over which the rates were measured.
    pub rate_interval_seconds: Option<f64>,
    pub queries_per_second: Option<f64>,
    /// The transactions that changed data. Without Galera and a binary log, it is an estimate.
    pub commits_per_second: Option<f64>,
    #[serde(flatten)]
    pub counts: SessionCounts,
    /// `null` if the server is not a Galera member.
    pub galera: Option<GaleraActivity>,
}

/// Numbers of clients' sessions. A waiting session does not count as running.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionCounts {
    pub sessions: usize,
    pub running: usize,
    pub waiting: usize,
    pub idle_in_transaction: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GaleraActivity {
    /// The share of the time in which flow control paused the writes of this member.
    pub paused_percent: Option<f64>,
    /// Whether this member makes the others pause, because it cannot apply their writes in time.
    pub causes_flow_control: bool,
    pub receive_queue: u64,
    /// Local transactions that failed certification, or that an applier aborted.
    pub conflicts_per_second: Option<f64>,
    /// The number of such transactions since the server's start.
    pub conflicts: Option<u64>,
}

/// A blocker that does not wait itself, and all sessions behind it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlockerReport {
    pub pod: String,
    pub cause: WaitCause,
    /// How many sessions wait and for what, as one sentence.
    pub summary: String,
    /// What they are behind. `null` if nothing on this server is known to cause the waits.
    pub description: Option<String>,
    /// `null` if the blocker is not a session, or is unknown.
    pub session: Option<SessionDetails>,
    /// Whether the server does not name the holder of the lock, so that there are only candidates.
    #[serde(rename = "inferred")]
    pub is_inferred: bool,
    /// The sessions that may hold the lock if its holder is unknown, the most probable first.
    pub candidates: Vec<LockCandidate>,
    /// Why `kill` does not end the session. `null` if it does, or if there is no session.
    pub protected: Option<&'static str>,
    pub longest_wait_seconds: u64,
    /// Each session is followed by those that wait behind it.
    pub waiting: Vec<WaitingSession>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockCandidate {
    pub session: SessionDetails,
    pub description: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitingSession {
    pub session: SessionDetails,
    pub cause: WaitCause,
    pub wait_seconds: u64,
    /// The number of waiting sessions between this one and the blocker.
    pub depth: usize,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionGroup {
    /// The client, the user, or the statement with `?` for its values.
    pub name: String,
    #[serde(flatten)]
    pub counts: SessionCounts,
    /// The time of the oldest running statement or open transaction.
    pub longest_seconds: u64,
}

impl TopReport {
    #[must_use]
    pub fn new(
        snapshot: &Snapshot,
        clients: &ClientDirectory,
        rates: &BTreeMap<Ordinal, Rates>,
        grouping: Option<SessionGrouping>,
    ) -> Self {
        let mut report = Self {
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            checked_at: snapshot.taken_at,
            servers: Vec::new(),
            blockers: Vec::new(),
            sessions: Vec::new(),
            groups: None,
            notes: Vec::from_iter(
                clients
                    .lookup_failure
                    .as_ref()
                    .map(|why| format!("some clients may be shown by their address only: {why}")),
            ),
            grouping,
        };
        report
            .notes
            .extend(limited_account_finding(snapshot).map(|it| it.summary));

        let verdict = compute_verdict_ignoring_sessions(snapshot);
        let status = ClusterStatusReport::new(snapshot, &verdict, None, &InheritedFlags::default());
        let mut groups = BTreeMap::new();
        for ordinal in snapshot.members.keys() {
            let pod = snapshot.pod_name(*ordinal);
            let member = MemberSessions::of(snapshot, *ordinal);
            let activity = member.as_ref().ok().map(|member| {
                let counts = report.add_sessions(snapshot, member, clients, &mut groups);
                ServerActivity::new(member, counts, rates.get(ordinal))
            });
            report.servers.push(TopServer {
                role: status
                    .pods
                    .iter()
                    .find(|it| it.name == pod)
                    .and_then(|it| it.role),
                pod,
                resources: ServerResources::new(snapshot, *ordinal),
                activity,
                activity_unknown: member.err().map(Into::into),
            });
        }

        let mut groups: Vec<SessionGroup> = groups.into_values().collect();
        groups
            .sort_by_key(|it| Reverse((it.counts.running + it.counts.waiting, it.counts.sessions)));
        report.groups = grouping.map(|_| groups);
        report
            .blockers
            .sort_by_key(|it| Reverse(it.longest_wait_seconds));
        report
            .sessions
            .sort_by_key(|it| Reverse(it.transaction_seconds.max(Some(it.time_seconds))));
        report
    }

    /// Adds the blockers, sessions and groups of one server, and returns its counts.
    fn add_sessions(
        &mut self,
        snapshot: &Snapshot,
        member: &MemberSessions,
        clients: &ClientDirectory,
        groups: &mut BTreeMap<String, SessionGroup>,
    ) -> SessionCounts {
        let trees = member.blocker_trees();
        let waits = trees.iter().flat_map(|tree| &tree.waits);
        let waiting_ids: BTreeSet<u64> = waits.map(|(_, wait)| wait.session.id).collect();
        let blockers = trees
            .iter()
            .map(|tree| BlockerReport::new(snapshot, member, tree, clients));
        self.blockers.extend(blockers);
        if member.list.sessions.len() >= MAX_SESSIONS {
            self.notes.push(format!(
                "only {MAX_SESSIONS} sessions of {} were read",
                member.pod
            ));
        }

        let mut counts = SessionCounts::default();
        for session in member.list.sessions.iter().filter(|it| it.is_client()) {
            let is_waiting = waiting_ids.contains(&session.id);
            let is_active = !session.is_idle() || session.transaction.is_some();
            counts.add(session, is_waiting);
            if is_active {
                self.sessions
                    .push(SessionDetails::new(&member.pod, session, clients));
            }

            let Some(name) = self
                .grouping
                .and_then(|it| group_name(it, session, clients))
            else {
                continue;
            };
            let group = groups.entry(name.clone()).or_default();
            group.name = name;
            group.counts.add(session, is_waiting);
            if is_active {
                let age = session
                    .transaction
                    .as_ref()
                    .map(|it| it.age)
                    .unwrap_or_default();
                group.longest_seconds = group.longest_seconds.max(age.max(session.time).as_secs());
            }
        }
        counts
    }

    /// Adds a note if the watch has lost the API server, so that the report is out of date.
    #[must_use]
    pub fn with_connection_loss(mut self, outage: Option<&WatchInterruption>) -> Self {
        self.notes.extend(outage.map(|outage| {
            format!(
                "out of date since {} UTC: {}",
                outage.since.strftime("%T"),
                outage.reason
            )
        }));
        self
    }

    /// Prints one refresh of `top --watch`.
    ///
    /// # Errors
    /// If stdout is closed.
    pub fn print_update(&self, printer: &mut Printer) -> io::Result<()> {
        if printer.can_show_live_screen() {
            printer.redraw_live_screen(self, |out| {
                out.end_line();
                out.push_line(TextStyle::Faint, "q quits");
            })
        } else if printer.format() == OutputFormat::Jsonl {
            printer.print_jsonl(self)
        } else {
            printer.print_result(self);
            printer.print_line("")
        }
    }
}

fn group_name(
    grouping: SessionGrouping,
    session: &Session,
    clients: &ClientDirectory,
) -> Option<String> {
    match grouping {
        SessionGrouping::Client => Some(clients.client_of(session)),
        SessionGrouping::User => Some(session.user.clone()),
        SessionGrouping::Statement => session.statement_without_values(),
    }
}

impl SessionCounts {
    fn add(&mut self, session: &Session, is_waiting: bool) {
        self.sessions += 1;
        self.waiting += usize::from(is_waiting);
        self.running += usize::from(!is_waiting && !session.is_idle());
        self.idle_in_transaction += usize::from(session.is_idle_in_transaction());
    }
}

impl ServerActivity {
    fn new(member: &MemberSessions, counts: SessionCounts, rates: Option<&Rates>) -> Self {
        let rounded =
            |value: fn(&Rates) -> f64| rates.map(|it| (value(it) * 100.0).round() / 100.0);
        let galera = member.server.galera.as_ref().map(|galera| {
            let status = &galera.status;
            let is_overloaded =
                status.is_synced() && status.recv_queue > galera.flow_control_limit();
            GaleraActivity {
                paused_percent: rounded(|it| it.paused_fraction * 100.0),
                causes_flow_control: rates.is_some_and(|it| it.has_requested_pause)
                    || (is_overloaded && status.flow_control.is_active),
                receive_queue: status.recv_queue,
                conflicts_per_second: rounded(|it| it.conflicts_per_second),
                conflicts: member.list.counters.map(|[_, last]| last.conflicts),
            }
        });

        Self {
            rate_interval_seconds: rounded(|it| it.interval.as_secs_f64()),
            queries_per_second: rounded(|it| it.queries_per_second),
            commits_per_second: rounded(|it| it.commits_per_second),
            counts,
            galera,
        }
    }
}

impl BlockerReport {
    fn new(
        snapshot: &Snapshot,
        member: &MemberSessions,
        tree: &BlockerTree,
        clients: &ClientDirectory,
    ) -> Self {
        let details = |session: &Session| SessionDetails::new(&member.pod, session, clients);
        let root = tree.root.session();
        let protection = root.and_then(|it| Protection::of(snapshot, member, it, &[], clients));
        let candidates = tree.root.candidates().iter().map(|it| LockCandidate {
            session: details(it),
            description: describe_session(member, it, clients),
        });
        let waiting = tree.waits.iter().map(|(depth, wait)| WaitingSession {
            session: details(wait.session),
            cause: wait.cause,
            wait_seconds: wait.duration.as_secs(),
            depth: *depth,
        });

        Self {
            pod: member.pod.clone(),
            cause: tree.cause,
            summary: describe_waits(member, tree),
            description: describe_blocker(member, tree, clients),
            session: root.map(details),
            is_inferred: tree.root.is_unproven(),
            candidates: candidates.collect(),
            protected: protection.map(Protection::reason),
            longest_wait_seconds: tree.longest_wait().as_secs(),
            waiting: waiting.collect(),
        }
    }
}

impl CommandOutput for TopReport {
    const KIND: &'static str = "Top";

    fn render(&self, wide: bool, out: &mut StyledText) {
        render_top(self, wide, out);
    }

    fn name_lines(&self) -> Vec<String> {
        match &self.groups {
            Some(groups) => groups
                .iter()
                .map(|it| it.name.replace(char::is_control, " "))
                .collect(),
            None => self.sessions.iter().map(|it| it.id.clone()).collect(),
        }
    }

    fn exit_status(&self) -> Exit {
        let unknown = self
            .servers
            .iter()
            .filter_map(|it| it.activity_unknown.as_ref());
        let reasons: Vec<&str> = unknown.map(|it| it.reason.as_str()).collect();
        if reasons.contains(&"Forbidden") {
            Exit::Forbidden
        } else if reasons.len() == self.servers.len()
            || reasons.iter().any(|it| *it != "NotRunning")
        {
            Exit::Unobserved
        } else {
            Exit::Ok
        }
    }
}
