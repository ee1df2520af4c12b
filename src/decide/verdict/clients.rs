//! Whether clients can use a running server: a response on its own socket does not prove that they can connect and write.

use crate::decide::finding::{Finding, NextCommand};
use crate::decide::rules::kubernetes as rule;
use crate::model::fact::{Obstacle, Why};
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::topology::{Primary, Topology};

use crate::decide::exit::Standing;
use crate::decide::verdict::galera;
use crate::decide::verdict::scene::Scene;

impl Scene<'_> {
    /// Whether the server of this pod can serve clients; `None`: unknown, or starting.
    pub(super) fn serves(&self, ordinal: Ordinal) -> Option<bool> {
        match self.standing(ordinal) {
            Standing::Up => {
                let server = self.member(ordinal)?.server.known().ok()?;
                match &server.galera {
                    _ if closed(self, server).is_some() => Some(false),
                    Some(galera) => galera::serves(&galera.status),
                    None => Some(true),
                }
            }
            Standing::Quiet | Standing::Hung => Some(false),
            Standing::Down | Standing::Unseen(_) => None,
        }
    }
}

/// Percent of all connections: a server that has no more than this left has few.
const FEW: u32 = 5;

pub(super) fn findings(scene: &Scene) -> Vec<Finding> {
    let mut found: Vec<Finding> = scene
        .up()
        .filter_map(|(ordinal, server)| of_server(scene, ordinal, server))
        .collect();
    found.extend(read_only(scene));
    found.extend(
        scene
            .pods()
            .filter(|(ordinal, _)| scene.files(*ordinal).is_some_and(|disk| disk.preparing))
            .map(|(_, pod)| {
                let name = &pod.name;
                let summary = format!(
                    "{name} is starting: its database is being prepared, and accepts no clients yet"
                );
                Finding::new(&rule::STARTING, summary)
                    .kubectl(&format!("logs {name} --tail=50"))
                    .about([name])
            }),
    );
    found.extend(scene.pods().filter_map(|(ordinal, pod)| {
        let why = full(scene, ordinal)?;
        let summary = format!(
            "{} refuses new clients: all its connections are in use",
            pod.name
        );
        Some(
            Finding::new(&rule::CONNECTIONS_USED_UP, summary)
                .seen(format!("SQL on {}", pod.name), why)
                .about([&pod.name]),
        )
    }));
    found
}

/// No Galera member accepts writes. With a single writer, the others may be read-only.
fn read_only(scene: &Scene) -> Option<Finding> {
    let mut members = scene
        .up()
        .filter(|(_, server)| server.galera.is_some())
        .peekable();
    members.peek()?;
    let names: Vec<String> = members
        .map(|(ordinal, server)| server.read_only.then(|| scene.pod_name(ordinal)))
        .collect::<Option<_>>()?;
    let finding = Finding::new(
        &rule::TAKES_NO_WRITES,
        "no member accepts writes (read_only: ON)",
    );
    Some(
        names
            .iter()
            .fold(finding, |finding, name| {
                finding.seen(format!("read_only on {name}"), "ON")
            })
            .about(names),
    )
}

/// The worst problem that clients of this server have.
fn of_server(scene: &Scene, ordinal: Ordinal, server: &Server) -> Option<Finding> {
    let name = scene.pod_name(ordinal);
    let setting = |finding: Finding, setting: String| {
        let (variable, value) = setting.split_once(": ").unwrap_or((&setting, ""));
        finding
            .seen(format!("{variable} on {name}"), value)
            .about([&name])
    };
    if scene.files(ordinal).is_some_and(|disk| disk.preparing) {
        return None;
    }
    if let Some(closed) = closed(scene, server) {
        let summary = format!(
            "{name} accepts connections from its own pod only, so no client can connect ({closed})"
        );
        return Some(setting(
            Finding::new(&rule::ACCEPTS_NO_NETWORK, summary),
            closed,
        ));
    }
    let (left, limit) = (server.connections.left(), server.connections.limit);
    let holders = |finding: Finding| {
        let mut finding = finding
            .seen(
                format!("Threads_connected on {name}"),
                server.connections.now,
            )
            .seen(format!("max_connections on {name}"), limit);
        let statement = "SELECT user, command, COUNT(*) FROM information_schema.PROCESSLIST GROUP BY user, command";
        let words = [
            "sql",
            &scene.seen.target.name,
            "--on",
            &name,
            "-e",
            statement,
        ];
        finding
            .next
            .push(NextCommand::Plugin(words.map(str::to_owned).to_vec()));
        finding.about([&name])
    };
    if left == 0 {
        let summary = format!("{name} refuses new clients: all {limit} connections are in use");
        return Some(holders(Finding::new(&rule::CONNECTIONS_USED_UP, summary)));
    }
    if let Some(unwritable) = server.access.unwritable_by() {
        let summary = format!("{name} accepts no writes ({unwritable})");
        return Some(setting(
            Finding::new(&rule::TAKES_NO_WRITES, summary),
            unwritable,
        ));
    }
    (left * 100 <= limit * FEW).then(|| {
        let summary = format!("{name} has {left} of {limit} connections left");
        holders(Finding::new(&rule::FEW_CONNECTIONS_LEFT, summary))
    })
}

/// The setting that prevents connections from other pods. A proxy in the pod may still forward them to a server that listens there only.
pub(super) fn closed(scene: &Scene, server: &Server) -> Option<String> {
    server
        .access
        .closed_by()
        .filter(|_| !scene.seen.objects.stateful_set.layout.proxied)
}

/// The error of a server that has no connection left, not even for this plugin.
pub(super) fn full<'a>(scene: &Scene<'a>, ordinal: Ordinal) -> Option<&'a Why> {
    match scene.standing(ordinal) {
        Standing::Unseen(
            why @ Why::NoSql {
                obstacle: Obstacle::TooManyConnections,
                ..
            },
        ) => Some(why),
        _ => None,
    }
}

/// Whether no server accepts writes of new clients, although one runs.
pub(super) fn are_turned_away(scene: &Scene) -> bool {
    let writers: Vec<Ordinal> = match scene.topology {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => vec![primary],
        _ => scene.wanted().collect(),
    };
    let turns_away =
        |ordinal: &Ordinal| match scene.member(*ordinal).map(|member| member.server.known()) {
            Some(Ok(server)) => {
                closed(scene, server).is_some()
                    || server.connections.left() == 0
                    || server.access.unwritable_by().is_some()
            }
            _ => full(scene, *ordinal).is_some() || scene.is_down(*ordinal),
        };
    !writers.is_empty() && writers.iter().all(turns_away)
}
