//! Replication: which server accepts writes, and which one replicates from which.

mod channels;
pub mod gtids;
mod services;

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::disputed_primary::{dispute_finding, read_only_command, servers_ahead_of};
use crate::decide::finding::{Finding, NextCommand, Rule};
use crate::decide::rules::replication as rule;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::server::Server;
use crate::model::source::{Source, replicas_elsewhere, source_of};
use crate::model::topology::{Primary, Topology, ring};

use super::galera::mixed_versions;
use crate::decide::exit::Standing;
use crate::decide::verdict::scene::{Scene, list, verb};

pub(super) fn findings(scene: &Scene) -> Vec<Finding> {
    match &scene.topology {
        // A member of a Galera cluster may be the replica of another cluster.
        Topology::Galera => channels::findings(scene, &Roles::of(scene, &Primary::Unclear)),
        Topology::Unknown { .. } => Vec::new(),
        Topology::Single => read_only_alone(scene).into_iter().collect(),
        Topology::Independent => independent(scene)
            .into_iter()
            .chain(mixed_versions(scene, &rule::MIXED_VERSIONS))
            .collect(),
        Topology::Replication { primary } => {
            let roles = Roles::of(scene, primary);
            let mut found = writers(scene, &roles, primary);
            found.extend(channels::findings(scene, &roles));
            found.extend(gtids::findings(scene, &roles));
            found.extend(bystanders(scene, &roles));
            found.extend(settings(scene, &roles));
            found.extend(skips_errors(scene, &roles));
            found.extend(elsewhere(scene, &roles));
            found.extend(services::findings(scene, &roles));
            found.extend(versions(scene, &roles));
            found
        }
    }
}

/// Primary and replicas in one phrase, when that much is clear.
pub(super) fn shape(scene: &Scene) -> Option<String> {
    match &scene.topology {
        Topology::Single => {
            let (ordinal, server) = scene.up().next()?;
            let mode = if server.read_only {
                "is read-only"
            } else {
                "accepts writes"
            };
            Some(format!(
                "{} is the only server and {mode}",
                scene.pod_name(ordinal)
            ))
        }
        Topology::Replication { primary } => {
            let roles = Roles::of(scene, primary);
            let existing = roles.replicas(scene).map(|(ordinal, _)| ordinal);
            let all: BTreeSet<Ordinal> = scene
                .wanted()
                .chain(existing)
                .filter(|ordinal| Some(*ordinal) != roles.primary)
                .collect();
            let running = roles
                .replicas(scene)
                .filter(|(_, server)| server.channels.iter().all(Channel::runs))
                .count();
            let elsewhere = roles
                .primary
                .map_or(0, |primary| replicas_elsewhere(scene.seen, primary));
            let head = match (roles.primary, primary) {
                (Some(ordinal), _) if scene.standing(ordinal) == Standing::Up => {
                    format!("primary {}", scene.pod_name(ordinal))
                }
                (None, Primary::Outside { host, .. }) => {
                    format!("primary {host} outside of this StatefulSet")
                }
                _ => return None,
            };
            let own =
                (!all.is_empty()).then(|| format!(", {running} of {} replicas running", all.len()));
            let others = (elsewhere > 0)
                .then(|| format!(", {} outside of this StatefulSet", replicas(elsewhere)));
            Some([Some(head), own, others].into_iter().flatten().collect())
        }
        Topology::Galera | Topology::Independent | Topology::Unknown { .. } => None,
    }
}

fn replicas(count: usize) -> String {
    if count == 1 {
        "1 replica".to_owned()
    } else {
        format!("{count} replicas")
    }
}

/// The roles of the servers.
struct Roles<'a> {
    /// The primary of the topology. Of a cluster with a source outside: the writable server that
    /// passes its transactions on to the others.
    primary: Option<Ordinal>,
    /// Writable servers that replicate from no other pod; nor from a server outside of the StatefulSet, unless others replicate from them.
    writers: Vec<Ordinal>,
    /// Writable servers that replicate in a circle.
    ring: Vec<Ordinal>,
    /// The source of every channel.
    sources: BTreeMap<Ordinal, Vec<(&'a Channel, Source)>>,
}

impl<'a> Roles<'a> {
    fn of(scene: &Scene<'a>, told: &Primary) -> Self {
        let sources: BTreeMap<Ordinal, Vec<(&Channel, Source)>> = scene
            .up()
            .map(|(ordinal, server)| {
                let channels = server
                    .channels
                    .iter()
                    .map(|channel| (channel, source_of(scene.seen, ordinal, channel)));
                (ordinal, channels.collect())
            })
            .collect();
        let is_source = |ordinal: &Ordinal| {
            sources
                .values()
                .flatten()
                .any(|(_, source)| *source == Source::Pod(*ordinal))
        };
        let follows = |ordinal: &Ordinal| {
            let own = &sources[ordinal];
            own.iter()
                .any(|(_, source)| matches!(source, Source::Pod(_)))
                || (!own.is_empty() && !is_source(ordinal))
        };
        let writable: Vec<Ordinal> = scene
            .up()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| ordinal)
            .collect();
        let writers: Vec<Ordinal> = writable
            .iter()
            .copied()
            .filter(|ordinal| !follows(ordinal))
            .collect();
        let primary = match (told, writers.as_slice()) {
            (Primary::Pod(primary), _) => Some(*primary),
            (Primary::Outside { .. }, [only]) => Some(*only),
            _ => None,
        };
        let ring = ring(scene.seen);
        let ring = if ring.iter().all(|ordinal| writable.contains(ordinal)) {
            ring
        } else {
            Vec::new()
        };
        Self {
            primary,
            writers,
            ring,
            sources,
        }
    }

    /// Servers that replicate from a pod or from a server outside, except the primary.
    fn replicas(&self, scene: &Scene<'a>) -> impl Iterator<Item = (Ordinal, &'a Server)> + use<'a> {
        let primary = self.primary;
        scene.up().filter(move |(ordinal, server)| {
            Some(*ordinal) != primary && !server.channels.is_empty()
        })
    }

    fn primary_server(&self, scene: &Scene<'a>) -> Option<(Ordinal, &'a Server)> {
        scene
            .up()
            .find(|(ordinal, _)| Some(*ordinal) == self.primary)
    }
}

/// Findings about writable servers: none, a read-only primary, more than one.
fn writers(scene: &Scene, roles: &Roles, told: &Primary) -> Vec<Finding> {
    let dispute = dispute_finding(scene.seen);
    let mut found = Vec::new();
    if roles.writers.len() > 1 {
        let names = scene.names(roles.writers.iter().copied());
        let summary = format!(
            "{} accept writes: there is more than one primary",
            list(&names)
        );
        let mut finding = with_roles(scene, Finding::new(&rule::TWO_WRITABLE, summary), roles);
        finding.next = match (&dispute, roles.primary) {
            (Some(dispute), _) => dispute.next.clone(),
            (None, Some(primary)) => {
                let others = roles.writers.iter().filter(|writer| **writer != primary);
                others
                    .map(|other| read_only_command(scene.seen, *other))
                    .collect()
            }
            (None, None) => Vec::new(),
        };
        found.push(finding.about(names));
    }
    if let Some(dispute) = dispute {
        found.push(dispute);
        return found;
    }
    if !roles.ring.is_empty() {
        found.push(circle(scene, roles));
        return found;
    }
    let writable = scene.names(
        scene
            .up()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| ordinal),
    );
    let is_read_only = roles
        .primary_server(scene)
        .is_some_and(|(_, server)| server.read_only);
    if (!writable.is_empty() && !is_read_only) || matches!(told, Primary::Outside { .. }) {
        found.extend(follower(scene, roles));
        return found;
    }
    let hidden: Vec<String> = scene.names(
        scene
            .wanted()
            .filter(|ordinal| matches!(scene.standing(*ordinal), Standing::Unseen(_))),
    );
    let primary = roles.primary;
    let standing = primary.map(|ordinal| scene.standing(ordinal));
    let finding = match (primary, standing) {
        // The operator would revert what MDB302 advises; another finding explains that.
        (Some(_), Some(Standing::Up)) if scene.is_kept_read_only() => return found,
        (Some(ordinal), Some(Standing::Up)) => {
            let name = scene.pod_name(ordinal);
            let summary = if writable.is_empty() {
                format!("{name}, the primary, is read-only: no server accepts writes")
            } else {
                let accept = verb(&writable, "its replica accepts", "its replicas accept");
                format!(
                    "{name}, the primary, is read-only, while {accept} writes ({})",
                    list(&writable)
                )
            };
            Finding {
                next: writable_commands(scene, ordinal),
                ..Finding::new(&rule::PRIMARY_READ_ONLY, summary)
            }
        }
        // It could not be queried, so its state is unknown: a finding 9xx reports that.
        (Some(_), Some(Standing::Unseen(_))) => return found,
        (Some(ordinal), _) => {
            let summary = format!(
                "no primary: {}, the source of the replicas, is down",
                scene.pod_name(ordinal)
            );
            let finding = Finding::new(&rule::NO_PRIMARY, summary);
            let is_operated = scene.seen.objects.manager.view().is_some();
            if is_operated {
                finding
            } else {
                finding.plugin(&format!("failover {}", scene.seen.target.name))
            }
        }
        (None, _) => Finding::new(
            &rule::NO_PRIMARY,
            "no primary: no server that responds accepts writes",
        ),
    };
    let mut finding = with_roles(scene, finding, roles);
    for name in &hidden {
        finding = finding.seen(format!("server of {name}"), "could not be queried");
    }
    found.push(finding.about(primary.map(|ordinal| scene.pod_name(ordinal))));
    found
}

/// The commands that make a read-only primary the only writable server. Empty: mariadb-operator or
/// an unfinished operation is in charge, or another server has transactions that it lacks.
fn writable_commands(scene: &Scene, primary: Ordinal) -> Vec<NextCommand> {
    let objects = &scene.seen.objects;
    let journal = objects.undertaking.known();
    let has_source =
        |(ordinal, server): (Ordinal, &Server)| ordinal == primary && !server.channels.is_empty();
    if objects.manager.view().is_some()
        || journal.is_ok_and(|journal| journal.unfinished.is_some())
        || scene.up().any(has_source)
        || !servers_ahead_of(scene.seen, primary).is_empty()
    {
        return Vec::new();
    }

    let (name, pod) = (&scene.seen.target.name, scene.pod_name(primary));
    scene
        .up()
        .filter(|(_, server)| !server.read_only)
        .map(|(ordinal, _)| read_only_command(scene.seen, ordinal))
        .chain([NextCommand::write(name, &pod, "SET GLOBAL read_only = OFF")])
        .collect()
}

/// Read-only or not, and the sources, of every server.
fn with_roles(scene: &Scene, mut finding: Finding, roles: &Roles) -> Finding {
    for (ordinal, server) in scene.up() {
        let name = scene.pod_name(ordinal);
        finding = finding.seen(
            format!("read_only on {name}"),
            if server.read_only { "ON" } else { "OFF" },
        );
        for (channel, _) in &roles.sources[&ordinal] {
            finding = finding.seen(format!("Master_Host on {name}"), &channel.source_host);
        }
    }
    finding
}

/// Writable servers, each of which replicates from the next one.
fn circle(scene: &Scene, roles: &Roles) -> Finding {
    let names = scene.names(roles.ring.iter().copied());
    let way: Vec<&str> = names
        .iter()
        .chain(names.first())
        .map(String::as_str)
        .collect();
    let summary = format!(
        "{} replicate in a ring and all accept writes ({})",
        list(&names),
        way.join(" from ")
    );
    with_roles(scene, Finding::new(&rule::CIRCLE, summary), roles).about(names)
}

/// A primary that replicates from another pod.
fn follower(scene: &Scene, roles: &Roles) -> Option<Finding> {
    let primary = roles.primary?;
    let followed = roles
        .sources
        .get(&primary)?
        .iter()
        .find_map(|(channel, source)| match source {
            Source::Pod(pod) => Some((*channel, *pod)),
            Source::Outside { .. } | Source::Unclear => None,
        });
    let (channel, pod) = followed?;
    let name = scene.pod_name(primary);
    let summary = format!(
        "{name} accepts the writes and itself replicates from {}",
        scene.pod_name(pod)
    );
    let finding = Finding::new(&rule::RING, summary)
        .seen(format!("Master_Host on {name}"), &channel.source_host);
    Some(finding.about([name]))
}

/// Servers that do not replicate, and replicas that accept writes.
fn bystanders(scene: &Scene, roles: &Roles) -> Vec<Finding> {
    let mut found = Vec::new();
    let idle = |(ordinal, server): &(Ordinal, &Server)| {
        roles.primary.is_some_and(|primary| primary != *ordinal)
            && server.channels.is_empty()
            && server.read_only
    };
    found.extend(tell(
        scene,
        &rule::NOT_REPLICATING,
        [
            "does not replicate from any server",
            "do not replicate from any server",
        ],
        scene.up().filter(idle),
        |server| ("gtid_current_pos", server.gtid.current_pos.to_string()),
    ));
    let writes = |(ordinal, server): &(Ordinal, &Server)| {
        !server.read_only
            && !roles.writers.contains(ordinal)
            && !roles.ring.contains(ordinal)
            && roles.primary != Some(*ordinal)
    };
    let writable_replicas = tell(
        scene,
        &rule::WRITABLE_REPLICA,
        [
            "is a replica but accepts writes",
            "are replicas but accept writes",
        ],
        scene.up().filter(writes),
        |_| ("read_only", "OFF".to_owned()),
    );
    found.extend(writable_replicas.map(|finding| {
        let replicas = scene.up().filter(writes);
        let next = replicas.map(|(ordinal, _)| read_only_command(scene.seen, ordinal));
        Finding {
            next: next.collect(),
            ..finding
        }
    }));
    let options = |ordinal: Ordinal| scene.files(ordinal).and_then(|disk| disk.starts_read_only);
    let returns = |(ordinal, server): &(Ordinal, &Server)| {
        server.read_only && options(*ordinal) == Some(false)
    };
    // With a working operator, this applies to all of them, and MDB523 reports it.
    let replicas = roles
        .replicas(scene)
        .filter(returns)
        .filter(|_| !scene.is_kept_by_operator());
    found.extend(tell(
        scene,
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
    let primary = roles.primary_server(scene).into_iter();
    let starts_writable =
        primary.filter(|(ordinal, server)| !server.read_only && options(*ordinal) == Some(false));
    found.extend(tell(
        scene,
        &rule::PRIMARY_STARTS_WRITABLE,
        ["is writable after each start", ""],
        starts_writable,
        |_| ("read_only by its start options", "OFF".to_owned()),
    ));
    found
}

/// One finding about all servers of an iterator, if there are any.
fn tell<'a>(
    scene: &Scene,
    rule: &'static Rule,
    says: [&'static str; 2],
    servers: impl Iterator<Item = (Ordinal, &'a Server)>,
    evidence: impl Fn(&Server) -> (&'static str, String),
) -> Option<Finding> {
    let servers: Vec<(Ordinal, &Server)> = servers.collect();
    let names = scene.names(servers.iter().map(|(ordinal, _)| *ordinal));
    let mut finding = Finding::new(
        rule,
        format!("{} {}", list(&names), verb(&names, says[0], says[1])),
    );
    for (name, (_, server)) in names.iter().zip(&servers) {
        let (what, value) = evidence(server);
        finding = finding.seen(format!("{what} on {name}"), value);
    }
    (!names.is_empty()).then(|| finding.about(names))
}

/// Settings that prevent the promotion of a replica.
fn settings(scene: &Scene, roles: &Roles) -> Option<Finding> {
    // A replica that the operator promotes starts a binary log of its own.
    let kept = scene.is_kept_by_operator();
    let mute = |(_, server): &(Ordinal, &Server)| {
        !(server.binlog.enabled && (server.binlog.logs_replicated || kept))
    };
    tell(
        scene,
        &rule::NOT_A_CANDIDATE,
        ["cannot be promoted", "cannot be promoted"],
        roles.replicas(scene).filter(mute),
        |server| {
            let on = |switch: bool| if switch { "ON" } else { "OFF" };
            (
                "log_bin, log_slave_updates",
                format!(
                    "{}, {}",
                    on(server.binlog.enabled),
                    on(server.binlog.logs_replicated)
                ),
            )
        },
    )
}

/// Replicas that skip errors: changes that failed on them are missing there.
fn skips_errors(scene: &Scene, roles: &Roles) -> Option<Finding> {
    let skips = |(_, server): &(Ordinal, &Server)| !server.skips_errors.is_empty();
    tell(
        scene,
        &rule::SKIPS_ERRORS,
        [
            "skips replication errors: its rows may differ",
            "skip replication errors: their rows may differ",
        ],
        roles.replicas(scene).filter(skips),
        |server| ("settings that skip errors", server.skips_errors.join(", ")),
    )
}

/// Replicas that belong to another StatefulSet, or to none.
fn elsewhere(scene: &Scene, roles: &Roles) -> Option<Finding> {
    let (ordinal, server) = roles.primary_server(scene)?;
    let (name, count) = (
        scene.pod_name(ordinal),
        replicas_elsewhere(scene.seen, ordinal),
    );
    let summary = format!(
        "{name} is the primary of {} outside of this StatefulSet",
        replicas(count)
    );
    let mut finding = Finding::new(&rule::REPLICAS_ELSEWHERE, summary).seen(
        format!("Slaves_connected on {name}"),
        server.replicas_connected,
    );
    for host in &server.replica_hosts {
        finding = finding.seen(
            format!("replica of {name}"),
            format!("{}, server_id {}", host.host, host.server_id),
        );
    }
    (count > 0).then(|| finding.about([name]))
}

fn versions(scene: &Scene, roles: &Roles) -> Option<Finding> {
    let primary = roles.primary_server(scene);
    let older = |(_, server): &(Ordinal, &Server)| {
        primary.is_some_and(|(_, primary)| {
            (server.version.major, server.version.minor)
                < (primary.version.major, primary.version.minor)
        })
    };
    tell(
        scene,
        &rule::OLDER_THAN_SOURCE,
        ["is older than the primary", "are older than the primary"],
        roles.replicas(scene).filter(older),
        |server| ("version", server.version.text.clone()),
    )
    .or_else(|| mixed_versions(scene, &rule::MIXED_VERSIONS))
}

fn read_only_alone(scene: &Scene) -> Option<Finding> {
    let (ordinal, _) = scene
        .up()
        .find(|(_, server)| server.read_only && !scene.is_kept_read_only())?;
    let name = scene.pod_name(ordinal);
    let finding = Finding::new(
        &rule::PRIMARY_READ_ONLY,
        format!("{name} is read-only: no server accepts writes"),
    );
    let mut finding = finding.seen(format!("read_only on {name}"), "ON");
    finding.next = writable_commands(scene, ordinal);
    Some(finding.about([name]))
}

/// Several servers that do not replicate from each other.
fn independent(scene: &Scene) -> Option<Finding> {
    let names: BTreeSet<String> = scene
        .up()
        .map(|(ordinal, _)| scene.pod_name(ordinal))
        .collect();
    let names: Vec<String> = names.into_iter().collect();
    let mut finding = Finding::new(
        &rule::INDEPENDENT,
        format!(
            "{} are independent servers: nothing replicates",
            list(&names)
        ),
    );
    for (ordinal, server) in scene.up() {
        let mode = if server.read_only { "ON" } else { "OFF" };
        let value = format!("none, {mode}, {}", server.gtid.binlog_pos);
        finding = finding.seen(
            format!(
                "replication channels, read_only, gtid_binlog_pos on {}",
                scene.pod_name(ordinal)
            ),
            value,
        );
    }
    (names.len() > 1).then(|| finding.about(names))
}
