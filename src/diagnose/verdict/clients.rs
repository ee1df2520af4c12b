//! Whether clients can use a running server: a response on its own socket does not prove that they
//! can connect and write.

use model::client_access::settings::DEFAULT_PORT;
use model::cluster::server::Server;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{SqlObstacle, Why};
use model::kubernetes::Service;
use model::names::Ordinal;

use crate::client_access::health::application_findings;
use crate::client_access::health::may_have_local_client;
use crate::client_access::route::with_listener_fix;
use crate::copy::pause::RELEASE_SQL;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::finding::Rule;
use crate::report::rules::kubernetes as rule;
use crate::report::rules::on_request;
use crate::verdict::ClusterState;

use crate::evidence::exit::ServerAvailability;
use crate::verdict::context::VerdictContext;
use crate::verdict::galera;
use crate::verdict::volume_usage::has_no_space_for_writes;

impl VerdictContext<'_> {
    /// Whether the server of this pod can serve clients. `None` if that is unknown, or the server
    /// is starting.
    pub(super) fn can_serve_clients(&self, ordinal: Ordinal) -> Option<bool> {
        match self.availability(ordinal) {
            ServerAvailability::Responding => {
                let server = self.member(ordinal)?.server.known()?;
                match &server.galera {
                    _ if network_blocking_setting(self, server).is_some() => Some(false),
                    Some(galera) => galera::member_serves_clients(&galera.status),
                    None => Some(true),
                }
            }
            ServerAvailability::NotAcceptingSql | ServerAvailability::Hung => Some(false),
            ServerAvailability::Down | ServerAvailability::Unknown(_) => None,
        }
    }
}

/// The percentage of free connections at or below which a server is reported as running out of
/// connections.
const LOW_FREE_CONNECTIONS_PERCENT: u32 = 5;

pub(super) fn client_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings: Vec<Finding> = context
        .responding_servers()
        .filter_map(|(ordinal, server)| check_client_access(context, ordinal, server))
        .collect();
    findings.extend(check_all_read_only(context));

    findings.extend(
        context
            .pods()
            .filter(|(ordinal, _)| {
                context
                    .data_dir_state(*ordinal)
                    .is_some_and(|disk| disk.is_temporary_init_server)
            })
            .map(|(_, pod)| {
                let name = &pod.name;
                let summary = format!(
                    "{name} is starting: its database is being prepared, and accepts no clients yet"
                );
                Finding::new(&rule::STARTING, summary)
                    .suggest_kubectl(&format!("logs {name} --tail=50"))
                    .with_pods([name])
            }),
    );

    findings.extend(context.pods().filter_map(|(ordinal, pod)| {
        let why = too_many_connections_error(context, ordinal)?;
        let summary = format!(
            "{} refuses new clients: all its connections are in use",
            pod.name
        );
        Some(
            Finding::new(&rule::CONNECTIONS_USED_UP, summary)
                .with_evidence(format!("SQL on {}", pod.name), why)
                .with_pods([&pod.name]),
        )
    }));

    findings
}

/// Returns a finding if all responding Galera members are read-only. Read-only members are not
/// reported as long as one member is writable.
fn check_all_read_only(context: &VerdictContext) -> Option<Finding> {
    let mut members = context
        .responding_servers()
        .filter(|(_, server)| server.galera.is_some())
        .peekable();
    members.peek()?;
    let names: Vec<String> = members
        .map(|(ordinal, server)| server.read_only.then(|| context.pod_name(ordinal)))
        .collect::<Option<_>>()?;

    let finding = Finding::new(
        &rule::REJECTS_WRITES,
        "no member accepts writes (read_only: ON)",
    );
    Some(
        names
            .iter()
            .fold(finding, |finding, name| {
                finding.with_evidence(format!("read_only on {name}"), "ON")
            })
            .with_pods(names),
    )
}

/// Returns a finding for the worst problem that clients of this server have, if any.
fn check_client_access(
    context: &VerdictContext,
    ordinal: Ordinal,
    server: &Server,
) -> Option<Finding> {
    let name = context.pod_name(ordinal);
    let with_setting = |finding: Finding, assignment: String| {
        let (variable, value) = assignment.split_once(": ").unwrap_or((&assignment, ""));
        finding
            .with_evidence(format!("{variable} on {name}"), value)
            .with_pods([&name])
    };

    if context
        .data_dir_state(ordinal)
        .is_some_and(|disk| disk.is_temporary_init_server)
    {
        return None;
    }

    if let Some(blocking_setting) = network_blocking_setting(context, server) {
        let problem = match &server.client_access.refusing_address {
            Some(address) => format!("does not listen on its pod's address {address}"),
            None => "accepts connections from its own pod only".to_owned(),
        };
        let summary = format!("{name} {problem}, so no client can connect ({blocking_setting})");
        return Some(with_setting(
            with_listener_fix(
                Finding::new(&rule::ACCEPTS_NO_NETWORK, summary),
                context.snapshot,
                ordinal,
            ),
            blocking_setting,
        ));
    }

    let free_connections = server.connections.available();
    let limit = server.connections.limit;
    let with_connection_usage = |finding: Finding| {
        let mut finding = finding
            .with_evidence(
                format!("Threads_connected on {name}"),
                server.connections.connected,
            )
            .with_evidence(format!("max_connections on {name}"), limit);
        let statement = "SELECT user, command, COUNT(*) FROM information_schema.PROCESSLIST GROUP BY user, command";
        let args = [
            "sql",
            &context.snapshot.target.name,
            "--on",
            &name,
            "-e",
            statement,
        ];
        finding.next_commands.push(NextCommand::from_words(args));
        let raise = format!(
            "config set {} max_connections={}",
            context.snapshot.target.name,
            (limit + limit / 2).next_multiple_of(50)
        );
        finding.suggest_plugin_command(&raise).with_pods([&name])
    };

    if free_connections == 0 {
        let summary = format!("{name} refuses new clients: all {limit} connections are in use");
        return Some(with_connection_usage(Finding::new(
            &rule::CONNECTIONS_USED_UP,
            summary,
        )));
    }

    if let Some(unwritable) = server.client_access.setting_blocking_writes() {
        let mut finding = Finding::new(
            &rule::REJECTS_WRITES,
            format!("{name} accepts no writes ({unwritable})"),
        );
        let snapshot = context.snapshot;
        let open_move = super::moved::check_open_move(snapshot)
            .filter(|_| server.client_access.has_moved && snapshot.outgoing_move().is_some());
        if let Some(open_move) = open_move {
            finding.summary.push_str(": `copy --final` has closed it");
            finding.next_commands = open_move.next_commands;
            finding = finding.with_evidence(
                "fix",
                "End the move, which switches the Services and stops this server.",
            );
        // With the record, clients may have written to the copy: MDB424 has the way on.
        } else if server.client_access.has_moved && snapshot.move_record().is_none() {
            finding.summary.push_str(
                ": `copy --final` has moved its data. Switch the clients to the copy; \
                 or, if none has written there, go back",
            );
            finding.next_commands.push(NextCommand::sql_write(
                &context.snapshot.target.name,
                &name,
                RELEASE_SQL,
            ));
        }
        return Some(with_setting(finding, unwritable));
    }

    (free_connections * 100 <= limit * LOW_FREE_CONNECTIONS_PERCENT).then(|| {
        let summary = format!("{name} has {free_connections} of {limit} connections left");
        with_connection_usage(Finding::new(&rule::FEW_CONNECTIONS_LEFT, summary))
    })
}

/// Returns the server setting that blocks connections from other pods, if any. Returns `None` if a
/// proxy in the pod forwards connections to the server.
pub(super) fn network_blocking_setting(
    context: &VerdictContext,
    server: &Server,
) -> Option<String> {
    server
        .client_access
        .setting_blocking_connections()
        .filter(|_| {
            !context
                .snapshot
                .workloads()
                .any(|it| it.pod_layout.has_sql_proxy)
                && !serves_only_its_pod(context)
        })
}

/// Returns the "too many connections" error, if that is why this member's server could not be
/// queried.
pub(super) fn too_many_connections_error<'a>(
    context: &VerdictContext<'a>,
    ordinal: Ordinal,
) -> Option<&'a Why> {
    match context.availability(ordinal) {
        ServerAvailability::Unknown(
            why @ Why::SqlUnavailable {
                obstacle: SqlObstacle::TooManyConnections,
                ..
            },
        ) => Some(why),
        _ => None,
    }
}

/// Whether new clients cannot write to any server, even though at least one server is running.
pub(super) fn are_client_writes_blocked(context: &VerdictContext) -> bool {
    let writers: Vec<Ordinal> = match context.topology {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => vec![primary],
        _ => context.desired_ordinals().collect(),
    };

    let refuses_writers = |ordinal: &Ordinal| match context
        .member(*ordinal)
        .map(|member| member.server.as_result())
    {
        Some(Ok(server)) => {
            network_blocking_setting(context, server).is_some()
                || server.connections.available() == 0
                || server.client_access.setting_blocking_writes().is_some()
                || has_no_space_for_writes(context, *ordinal)
        }
        _ => too_many_connections_error(context, *ordinal).is_some() || context.is_down(*ordinal),
    };

    !writers.is_empty() && writers.iter().all(refuses_writers)
}

/// Whether a single server shares its pod with its application, and no Service offers it to others.
fn serves_only_its_pod(context: &VerdictContext) -> bool {
    let snapshot = context.snapshot;
    let is_offered = |it: &Service| it.unchanged_ports.contains(&DEFAULT_PORT);
    context.topology == Topology::SingleServer
        && may_have_local_client(snapshot)
        && snapshot
            .objects
            .services
            .known()
            .is_some_and(|it| !it.iter().any(is_offered))
}

/// The findings about the way in, for a cluster whose servers are not known to be unusable.
pub(super) fn way_in_findings(context: &VerdictContext, findings: &[Finding]) -> Vec<Finding> {
    let snapshot = context.snapshot;
    let state = super::cluster_state(context, findings);
    if state == ClusterState::Critical {
        return Vec::new();
    }
    if context.pods().any(|(_, it)| it.is_ready) {
        return application_findings(snapshot);
    }
    let name = &snapshot.target.name;
    let summary =
        format!("no pod of {name} is Ready yet, so its Services have no server for clients");
    let finding = Finding::new(&rule::STARTING, summary)
        .with_pods(context.pods().map(|(_, it)| &it.name))
        .suggest(Verb::Wait, &format!("{name} --for healthy"));
    Vec::from_iter((state == ClusterState::Healthy).then_some(finding))
}

/// The findings about one client or Service each. Their commands help only together.
pub(super) const APPLICATION_RULES: [&Rule; 6] = [
    &on_request::NO_NETWORK_ACCOUNT,
    &on_request::CLIENT_FAILS,
    &on_request::CLIENT_ROUTE,
    &on_request::CLIENT_SETTINGS,
    &on_request::CLIENT_LOGIN,
    &on_request::CLIENT_DATABASE,
];
