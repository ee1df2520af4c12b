//! What could not be read, and the exit code of a verdict.

use model::cluster::server::Server;
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, SqlObstacle, Why};
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::{Container, ContainerState};
use model::names::Ordinal;

use super::witnesses::{is_hang_confirmed, proof_of_life};
use crate::report::finding::{Finding, Severity};

/// The information about a cluster that could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingFacts {
    /// Missing information that prevents a complete verdict. It leads to exit code 4, or to 8 if a
    /// permission is missing.
    pub required: Vec<MissingFact>,
    /// Missing information that does not change the exit code.
    pub optional: Vec<MissingFact>,
}

/// One piece of information about a cluster that could not be read, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingFact {
    /// What could not be read: `server`, `files`, `log`, or a kind of Kubernetes object such as
    /// `nodes`.
    pub subject: &'static str,
    /// The pod that could not be read, or `None` if the information concerns the whole cluster.
    pub pod: Option<String>,
    pub why: Why,
}

/// Lists what could not be read for this snapshot, split into required and optional information.
///
/// A server and its files are required if the database container runs. They are missing after a
/// timeout, a missing permission, a rejected password, a missing client or an unknown error.
///
/// A member that is known to be down is not missing information, and gets a finding (MDB1xx to
/// MDB3xx) instead. That covers a missing pod, a container that is waiting, crashing or ended, a
/// hung server, and a server without an SQL socket whose files show its state.
///
/// What `--no-exec` skips is not required either. It only prevents the verdict Healthy.
#[must_use]
pub fn missing_facts(snapshot: &Snapshot) -> MissingFacts {
    let mut missing = MissingFacts::default();
    for (ordinal, member) in &snapshot.members {
        if !is_container_running(snapshot, member) {
            continue;
        }

        let mut add_required = |subject, why: &Why| {
            missing.required.push(MissingFact {
                subject,
                pod: Some(snapshot.pod_name(*ordinal)),
                why: why.clone(),
            });
        };
        match server_availability(snapshot, *ordinal) {
            ServerAvailability::Unknown(why) if *why != Why::NotRequested => {
                add_required("server", why);
            }
            _ => {}
        }
        match &member.data_dir {
            Fact::Unknown(Why::NotRequested | Why::NotRunning(_)) | Fact::Known(_) => {}
            Fact::Unknown(why) => add_required("files", why),
        }
    }

    for (ordinal, member) in &snapshot.members {
        // A Galera member that is not ready rejects the statements, and has a finding.
        let is_ready =
            |server: &&Server| server.galera.as_ref().is_none_or(|it| it.status.is_ready);
        let server = member.server.known().filter(is_ready);
        if let Some(Err(why @ Why::Failed(_))) = server.map(|it| it.sessions.as_result()) {
            missing.optional.push(MissingFact {
                subject: "sessions",
                pod: Some(snapshot.pod_name(*ordinal)),
                why: why.clone(),
            });
        }
    }

    for start in &snapshot.failing_containers {
        if let Err(why) = start.failure.as_result() {
            missing.optional.push(MissingFact {
                subject: "log",
                pod: Some(start.pod.clone()),
                why: why.clone(),
            });
        }
    }

    let objects = &snapshot.objects;
    let mut add_optional = |subject, why: Option<&Why>| {
        if let Some(why) = why.filter(|why| **why != Why::NotRequested) {
            missing.optional.push(MissingFact {
                subject,
                pod: None,
                why: why.clone(),
            });
        }
    };
    add_optional("persistentvolumeclaims", objects.claims.as_result().err());
    add_optional(
        "persistentvolumes",
        snapshot.storage.reserved_volumes.as_result().err(),
    );
    add_optional("statefulsets", snapshot.why_peers_unknown.as_ref());
    add_optional("services", objects.services.as_result().err());
    add_optional("endpointslices", objects.endpoint_slices.as_result().err());
    add_optional("nodes", objects.nodes.as_result().err());
    add_optional("events", objects.events.as_result().err());
    for (subject, why) in &snapshot.clients.unread {
        add_optional(subject, Some(why));
    }

    if let Some(operator) = objects.manager.operator() {
        add_optional("mariadbs", operator.mariadb_object.as_result().err());
        let backups = operator.backups.as_result();
        add_optional("backups", backups.err());
        add_optional(
            "jobs",
            backups.ok().and_then(|backups| {
                backups
                    .iter()
                    .find_map(|backup| backup.runs.as_result().err())
            }),
        );
    }

    missing
}

/// Returns the exit code for a verdict. The first that applies is used: 3 for a finding at or above
/// `fail_on`, 8 for a missing required permission, 4 for other missing required information,
/// otherwise 0.
///
/// The code is never 3 if `fail_on` is `None`. `MDB9xx` findings never cause it either, because
/// they only report what could not be read.
#[must_use]
pub fn verdict_exit_code(
    findings: &[Finding],
    missing: &MissingFacts,
    fail_on: Option<Severity>,
) -> Exit {
    let is_failing = |finding: &&Finding| {
        !finding.rule.is_about_missing_fact()
            && fail_on.is_some_and(|threshold| finding.rule.severity >= threshold)
    };

    if findings.iter().any(|finding| is_failing(&finding)) {
        Exit::Unhealthy
    } else {
        exit_code_of_unread(missing.required.iter().map(|gap| &gap.why))
    }
}

/// The exit code for required information that could not be read: 8 if a permission is missing,
/// 4 for other reasons, and 0 if there are none.
#[must_use]
pub fn exit_code_of_unread<'a>(reasons: impl IntoIterator<Item = &'a Why>) -> Exit {
    reasons.into_iter().fold(Exit::Ok, |exit, why| {
        if exit == Exit::Forbidden || matches!(why, Why::Forbidden(_)) {
            Exit::Forbidden
        } else {
            Exit::Unobserved
        }
    })
}

/// Fails if the user may not query a server. A command that cannot continue checks this first,
/// because its own diagnosis would blame the servers.
pub fn ensure_exec_is_permitted(snapshot: &Snapshot) -> Result<(), Failure> {
    for (ordinal, member) in &snapshot.members {
        if let Fact::Unknown(why @ Why::Forbidden(_)) = &member.server {
            let message = format!("{} cannot be queried: {why}", snapshot.pod_name(*ordinal));
            return Err(Failure::new(FailureKind::Forbidden, message));
        }
    }
    Ok(())
}

/// Whether the server of one member can be queried, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ServerAvailability<'a> {
    /// The server responded to SQL. [`Member::server`] holds what it reported.
    Responding,
    /// The container runs and can be reached, but its server does not accept SQL statements, or not
    /// yet. The server's files show what it is doing.
    NotAcceptingSql,
    /// The server accepts a connection but does not respond, or its process is stopped.
    Hung,
    /// The member's pod or database container is not running. A separate finding reports why.
    Down,
    /// The container runs, but its server could not be queried.
    Unknown(&'a Why),
}

pub fn server_availability(snapshot: &Snapshot, ordinal: Ordinal) -> ServerAvailability<'_> {
    let Some(member) = snapshot.members.get(&ordinal) else {
        return ServerAvailability::Down;
    };
    let why = match &member.server {
        Fact::Known(_) => return ServerAvailability::Responding,
        Fact::Unknown(why) => why,
    };

    let files = member.data_dir.as_result();
    match why {
        _ if !is_container_running(snapshot, member) => ServerAvailability::Down,
        _ if proof_of_life(snapshot, ordinal).is_some() => ServerAvailability::Unknown(why),
        Why::NotRunning(_) => {
            if files.is_ok() {
                ServerAvailability::NotAcceptingSql
            } else {
                ServerAvailability::Down
            }
        }
        Why::SqlUnavailable {
            obstacle: SqlObstacle::Unresponsive | SqlObstacle::StatementHangs,
            ..
        } => ServerAvailability::Hung,
        Why::SqlUnavailable {
            obstacle: SqlObstacle::NoSocket | SqlObstacle::Starting,
            ..
        } if files.is_ok() => ServerAvailability::NotAcceptingSql,
        Why::TimedOut(_) if files.is_ok() && is_hang_confirmed(snapshot, ordinal) => {
            ServerAvailability::Hung
        }
        _ => ServerAvailability::Unknown(why),
    }
}

/// The container that runs the server.
pub fn database_container<'a>(snapshot: &Snapshot, member: &'a Member) -> Option<&'a Container> {
    snapshot.server_container_in(member.pod.as_ref()?)
}

/// Whether the database container of this member runs, as the API server reports.
pub(crate) fn is_container_running(snapshot: &Snapshot, member: &Member) -> bool {
    database_container(snapshot, member)
        .is_some_and(|container| matches!(container.state, ContainerState::Running { .. }))
}
