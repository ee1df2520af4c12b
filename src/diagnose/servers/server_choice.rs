//! The choice of the server for a statement. Roles are read by SQL, never from labels.

use std::fmt;

use model::cluster::galera::GaleraComponents;
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology, replication_ring};
use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;
use sql::statement::{
    Quoting, SplitStatement, ensure_read_only, is_server_local, split_statements,
};

use crate::servers::version::unsupported::ensure_is_supported;

/// Where the user wants a statement to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerSelector {
    /// The primary or, in a Galera cluster, any Synced member of the primary component.
    Primary,
    /// A replica whose replication threads are running.
    Replica,
    All,
    Pod(String),
}

/// The server that was chosen to run a statement or a backup, and its role in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerChoice {
    pub ordinal: Ordinal,
    pub role: ChosenServerRole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChosenServerRole {
    Primary,
    Replica,
    /// A Synced member of the primary component of a Galera cluster.
    SyncedGaleraMember,
    /// The server is the only one in its cluster.
    OnlyServer,
    /// The user named the pod.
    NamedByUser,
}

impl fmt::Display for ChosenServerRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary => "the primary",
            Self::Replica => "a replica",
            Self::SyncedGaleraMember => "a Synced member of the primary component",
            Self::OnlyServer => "the only server",
            Self::NamedByUser => "the pod you named",
        })
    }
}

/// What statements do to the server that runs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlEffect {
    ReadsOnly,
    /// The statements change only the settings or replication of this server, so a replica or a
    /// read-only server may run them too.
    ChangesServerSettings,
    /// The statements may change data.
    ChangesData,
}

/// Checks that `--write` can be used with this `--on`, before any server is queried (safety G4).
///
/// A refusal does not suggest another server, because the statements may be meant only for the
/// selected one.
pub fn ensure_write_allowed(on: &ServerSelector) -> Result<(), Failure> {
    let refuse = |message: &str| {
        Err(Failure::refused(message)
            .with_hint("name one server with --on POD; `kubectl mariadb status` shows their roles"))
    };
    match on {
        ServerSelector::All => refuse(
            "--write cannot be used with --on all: the same change on every server breaks replication",
        ),
        ServerSelector::Replica => {
            refuse("--write cannot be used with --on replica: any replica could be chosen")
        }
        ServerSelector::Primary | ServerSelector::Pod(_) => Ok(()),
    }
}

/// Returns an error if `statement` may change data. This protects a replica or a read-only primary.
pub fn ensure_no_data_change(statement: &SplitStatement, quoting: Quoting) -> Result<(), Failure> {
    if is_server_local(&statement.text, quoting) {
        return Ok(());
    }
    Err(
        Failure::refused("this server accepts no changes of data: it is a replica, or read-only")
            .with_hint(SERVER_LOCAL_STATEMENTS_HINT),
    )
}

const SERVER_LOCAL_STATEMENTS_HINT: &str = "SET GLOBAL, STOP SLAVE, CHANGE MASTER and other statements that change this server alone can run here";

/// Splits the texts into statements and checks all of them, so that either all may run or none does
/// (safety G4).
///
/// # Errors
/// If a statement requires `--write`, a text cannot be sent, or there is no statement.
pub fn split_and_check_statements(
    texts: &[String],
    quoting: Quoting,
    allow_write: bool,
) -> Result<Vec<SplitStatement>, Failure> {
    let mut statements = Vec::new();
    for text in texts {
        let usage_error =
            |line: usize, what: &str| Err(Failure::usage(format!("line {line}: {what}")));
        let split = match split_statements(text, quoting, ";") {
            Ok(split) => split,
            Err(problem) => return usage_error(problem.line, &problem.message),
        };

        let rest_offset = text.len() - split.remainder.trim_start().len();
        let line = 1 + text
            .get(..rest_offset)
            .unwrap_or_default()
            .matches('\n')
            .count();
        if split.ends_in_quote_or_comment {
            return usage_error(
                line,
                "a quote or a comment that begins here or later does not end",
            );
        }

        statements.extend(split.statements);
        if !split.remainder.trim().is_empty() {
            statements.push(SplitStatement {
                text: split.remainder.trim().to_owned(),
                line,
                requests_vertical_output: false,
            });
        }
    }

    if statements.is_empty() {
        return Err(no_statement_failure());
    }
    if !allow_write {
        statements
            .iter()
            .try_for_each(|statement| ensure_only_reads(statement, quoting))?;
    }

    Ok(statements)
}

#[must_use]
pub fn no_statement_failure() -> Failure {
    Failure::usage("there is no statement to run")
        .with_hint("give one with -e, a file with -f, or stdin")
}

/// Refuses a statement that requires `--write`, and quotes it in the refusal (safety G4).
pub fn ensure_only_reads(statement: &SplitStatement, quoting: Quoting) -> Result<(), Failure> {
    ensure_read_only(&statement.text, quoting).map_err(|reason| {
        let one_line: String = statement.text.split_whitespace().collect::<Vec<_>>().join(" ");
        let quoted: String = if one_line.chars().count() > 60 { one_line.chars().take(59).chain(['…']).collect() } else { one_line };
        Failure::refused(format!("not without --write: {quoted} ({reason})"))
            .with_hint("allowed are SELECT, SHOW, EXPLAIN, DESCRIBE, CHECKSUM TABLE, WITH … SELECT, USE and SET @x; nothing was run")
    })
}

/// Chooses the server to query. Not meant for [`ServerSelector::All`].
///
/// # Errors
/// `Refused` if several servers match and their data may differ, and `Unobserved` if a required
/// fact is unknown.
pub fn choose_server(
    snapshot: &Snapshot,
    on: &ServerSelector,
    effect: SqlEffect,
) -> Result<ServerChoice, Failure> {
    let changes_data = effect == SqlEffect::ChangesData;
    if !matches!(on, ServerSelector::Pod(_)) {
        ensure_is_supported(snapshot)?;
    }
    let choice = match on {
        ServerSelector::Primary | ServerSelector::All => choose_primary(snapshot)?,
        ServerSelector::Replica => choose_replica(snapshot)?,
        ServerSelector::Pod(name) => choose_named_pod(snapshot, name, changes_data)?,
    };

    let server = snapshot.members[&choice.ordinal].server.as_result();
    if changes_data && server.is_ok_and(|server| server.read_only) {
        let pod = snapshot.pod_name(choice.ordinal);
        return Err(Failure::refused(format!(
            "{pod} is read-only (read_only is ON): it accepts no changes of data now"
        ))
        .with_hint("see why with `kubectl mariadb status`"));
    }
    Ok(choice)
}

/// Fails if the cluster has no member to query.
pub fn ensure_has_members(snapshot: &Snapshot) -> Result<(), Failure> {
    if snapshot.members.is_empty() {
        Err(too_few_servers_failure(snapshot))
    } else {
        Ok(())
    }
}

fn choose_named_pod(
    snapshot: &Snapshot,
    name: &str,
    changes_data: bool,
) -> Result<ServerChoice, Failure> {
    let set_name = &snapshot.target.name;
    let ordinal = snapshot
        .ordinal_of_pod(name)
        .filter(|ordinal| snapshot.members.contains_key(ordinal));
    let Some(ordinal) = ordinal else {
        let pods = snapshot.pod_names(snapshot.members.keys());
        return Err(Failure::not_found(format!("{set_name} has no pod {name}"))
            .with_hint(format!("its pods: {}", pods.join(", "))));
    };

    match snapshot.members[&ordinal].server.as_result() {
        Ok(_) | Err(Why::NotRequested) => {}
        Err(why) => {
            return Err(unreachable_server_failure(
                format!("{name} cannot be queried: {why}"),
                why,
            ));
        }
    }
    if changes_data {
        ensure_writes_replicate(snapshot, ordinal)?;
    }

    Ok(ServerChoice {
        ordinal,
        role: ChosenServerRole::NamedByUser,
    })
}

/// Fails unless writes on this pod would replicate to the other members. The pod must be the
/// primary, or a Synced member of the only primary component.
fn ensure_writes_replicate(snapshot: &Snapshot, ordinal: Ordinal) -> Result<(), Failure> {
    let pod = snapshot.pod_name(ordinal);
    // In a ring, each server replicates its writes to the next one.
    if replication_ring(snapshot).contains(&ordinal) {
        return Ok(());
    }

    let writer = choose_primary(snapshot)?;
    match writer.role {
        ChosenServerRole::SyncedGaleraMember if synced_members(snapshot).contains(&ordinal) => {
            Ok(())
        }
        ChosenServerRole::SyncedGaleraMember => Err(Failure::refused(format!(
            "{pod} is no Synced member of the primary component: it accepts no writes"
        ))
        .with_hint(format!(
            "{} is one: name it with --on, or omit --on",
            snapshot.pod_name(writer.ordinal)
        ))),
        _ if writer.ordinal == ordinal => Ok(()),
        _ => {
            let primary = snapshot.pod_name(writer.ordinal);
            let message = format!(
                "{pod} is not the primary, {primary} is: data written on {pod} reaches no other server"
            );
            Err(Failure::refused(message).with_hint(SERVER_LOCAL_STATEMENTS_HINT))
        }
    }
}

fn choose_primary(snapshot: &Snapshot) -> Result<ServerChoice, Failure> {
    let choice = |ordinal: Ordinal, role: ChosenServerRole| ServerChoice { ordinal, role };
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => choose_galera_member(snapshot)
            .map(|ordinal| choice(ordinal, ChosenServerRole::SyncedGaleraMember)),
        Topology::SingleServer => match snapshot.servers_by_member().next() {
            Some((ordinal, _)) => Ok(choice(ordinal, ChosenServerRole::OnlyServer)),
            None => Err(too_few_servers_failure(snapshot)),
        },
        Topology::Replication {
            primary: ReplicationPrimary::Pod(ordinal),
        } => {
            let other_writers: Vec<Ordinal> = independent_writable_servers(snapshot)
                .filter(|writer| *writer != ordinal)
                .collect();
            match snapshot.members[&ordinal].server.as_result() {
                _ if !other_writers.is_empty() => Err(ambiguous_primary_failure(
                    snapshot,
                    other_writers.into_iter().chain([ordinal]),
                )),
                Ok(_) => Ok(choice(ordinal, ChosenServerRole::Primary)),
                Err(why) => Err(unreachable_server_failure(
                    format!(
                        "the primary {} cannot be queried: {why}",
                        snapshot.pod_name(ordinal)
                    ),
                    why,
                )),
            }
        }
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { host, .. },
        } => Err(Failure::other(format!(
            "the primary is {host}, which is no pod of {}",
            snapshot.target.name
        ))
        .with_hint(CHOOSE_SERVER_HINT)),
        Topology::Replication {
            primary: ReplicationPrimary::Ambiguous(pods),
        } => Err(ambiguous_primary_failure(snapshot, pods)),
        Topology::IndependentServers => Err(ambiguous_primary_failure(
            snapshot,
            snapshot.servers_by_member().map(|(ordinal, _)| ordinal),
        )),
        Topology::Replication {
            primary: ReplicationPrimary::Unidentified,
        }
        | Topology::Unknown { .. } => Err(too_few_servers_failure(snapshot)),
    }
}

const CHOOSE_SERVER_HINT: &str =
    "choose a server with --on POD or --on replica, or query every server with --on all";

/// The writable servers that do not replicate from any pod of the StatefulSet.
fn independent_writable_servers(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
    let is_from_member = |ordinal, channel: &ReplicationChannel| {
        matches!(
            resolve_channel_source(snapshot, ordinal, channel),
            ReplicationSource::Pod(_)
        )
    };
    let is_independent_writer = move |(ordinal, server): &(Ordinal, &Server)| {
        !server.read_only
            && !server
                .channels
                .iter()
                .any(|channel| is_from_member(*ordinal, channel))
    };
    snapshot
        .servers_by_member()
        .filter(is_independent_writer)
        .map(|(ordinal, _)| ordinal)
}

/// The Synced members of primary components, which are the ones that serve clients.
pub fn synced_members(snapshot: &Snapshot) -> Vec<Ordinal> {
    let is_synced = |ordinal: &Ordinal| {
        let server = snapshot.members[ordinal].server.known();
        server
            .and_then(|server| server.galera.as_ref())
            .is_some_and(|galera| galera.status.is_serving())
    };
    GaleraComponents::from_snapshot(snapshot)
        .primary_components()
        .flat_map(|component| component.ordinals.iter().copied())
        .filter(is_synced)
        .collect()
}

fn choose_galera_member(snapshot: &Snapshot) -> Result<Ordinal, Failure> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let split_components = groups.split_brain_components();
    if !split_components.is_empty() {
        let halves: Vec<String> = split_components
            .iter()
            .map(|half| snapshot.pod_list(half.ordinals.iter().copied()))
            .collect();
        let message = format!(
            "split brain: {} are primary components at once, with different data",
            halves.join(" and ")
        );
        return Err(Failure::refused(message)
            .with_hint("choose a server with --on POD, or query every server with --on all"));
    }

    let members = synced_members(snapshot);
    let is_writable = |ordinal: &&Ordinal| {
        snapshot.members[*ordinal]
            .server
            .as_result()
            .is_ok_and(|server| !server.read_only)
    };
    match members.iter().find(is_writable).or(members.first()) {
        Some(first) => Ok(*first),
        None if snapshot.servers_by_member().count() < snapshot.members.len() => Err(too_few_servers_failure(snapshot)),
        None => Err(Failure::other("no member is Synced in a primary component: the cluster serves no data now")
            .with_hint("see why with `kubectl mariadb status`; to query a member that responds, name it with --on POD")),
    }
}

fn choose_replica(snapshot: &Snapshot) -> Result<ServerChoice, Failure> {
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => {
            return Err(Failure::other(
                "a Galera cluster has no replicas: every Synced member has the same data",
            )
            .with_hint("omit --on, or name a pod"));
        }
        Topology::SingleServer => {
            return Err(Failure::other(format!(
                "{} is a single server: there is no replica",
                snapshot.target.name
            )));
        }
        Topology::Replication { .. } | Topology::IndependentServers | Topology::Unknown { .. } => {}
    }

    let lag = |server: &Server| {
        server
            .channels
            .iter()
            .map(|channel| channel.lag_seconds.unwrap_or(u64::MAX))
            .max()
    };
    let healthy = snapshot.servers_by_member().filter(|(_, server)| {
        !server.channels.is_empty() && server.channels.iter().all(ReplicationChannel::is_running)
    });
    match healthy.min_by_key(|(ordinal, server)| (lag(server), *ordinal)) {
        Some((ordinal, _)) => Ok(ServerChoice {
            ordinal,
            role: ChosenServerRole::Replica,
        }),
        None if snapshot.servers_by_member().count() < snapshot.members.len() => {
            Err(too_few_servers_failure(snapshot))
        }
        None => Err(
            Failure::other("no server is a replica whose threads run").with_hint(
                "see why with `kubectl mariadb status`; to query any server, name it with --on POD",
            ),
        ),
    }
}

/// The refusal if several servers match, and their data may differ.
fn ambiguous_primary_failure(
    snapshot: &Snapshot,
    pods: impl IntoIterator<Item = Ordinal>,
) -> Failure {
    let pods: std::collections::BTreeSet<Ordinal> = pods.into_iter().collect();
    let message = format!(
        "there is no single primary: {} each could be, and their data may differ",
        snapshot.pod_list(pods)
    );
    Failure::refused(message).with_hint(CHOOSE_SERVER_HINT)
}

/// Builds the error that says that no server can be chosen, because too few of them respond.
fn too_few_servers_failure(snapshot: &Snapshot) -> Failure {
    let unresponsive = snapshot
        .members
        .iter()
        .find_map(|(ordinal, member)| Some((*ordinal, member.server.as_result().err()?)));
    match unresponsive {
        Some((ordinal, why)) => unreachable_server_failure(
            format!(
                "no server can be chosen: {} cannot be queried: {why}",
                snapshot.pod_name(ordinal)
            ),
            why,
        ),
        None if snapshot.members.is_empty() => Failure::other(format!(
            "{} is scaled to 0: there is no server to query",
            snapshot.target.name
        )),
        None => Failure::unobserved("the servers do not report which of them is the primary")
            .with_hint(CHOOSE_SERVER_HINT),
    }
}

fn unreachable_server_failure(message: String, why: &Why) -> Failure {
    match why {
        Why::Forbidden(permission) => Failure::new(FailureKind::Forbidden, message)
            .with_hint(format!("you need the permission to {permission}")),
        _ => Failure::unobserved(message)
            .with_hint("`kubectl mariadb status` shows why, and which servers respond"),
    }
}

#[cfg(test)]
mod tests;
