//! Which data all current members are proven to have.

use crate::evidence::stability::compare_snapshots;
use crate::evidence::wait_reason::WaitReason;
use crate::galera::component::verify_component_allowing_arbitrator;
use crate::pvc::logs::BinlogHistory;
use crate::report::command::Verb;
use crate::report::finding::Severity;
use crate::report::refusal::Refusal;
use crate::report::rules::volumes::MEMBERS_UNHEALTHY;
use crate::verdict::compute_verdict_ignoring_sessions;
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::topology::Topology;
use model::fact::Why;
use model::names::Ordinal;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The data that every current member of the cluster has. A left-over volume can be deleted without
/// loss if it has nothing beyond this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum DataOnAllMembers {
    /// All members have every write set of `state_uuid` up to the seqno `last_committed`.
    Galera {
        state_uuid: Uuid,
        #[serde(rename = "committed")]
        last_committed: u64,
    },
    /// The transactions that the members have replicated.
    Replication {
        #[serde(rename = "logs")]
        binlog_history: BinlogHistory,
    },
    /// The members' data cannot be compared with the files of a stopped server. Holds the reason.
    #[serde(rename = "other")]
    NotComparable(String),
}

/// A problem of the current members that makes it impossible to tell which data they have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemainingMemberProblem {
    #[error("{0} has no pod")]
    NoPod(String),
    #[error("{0} is being deleted")]
    Terminating(String),
    #[error("the server of {pod} does not respond: {why}")]
    Unresponsive { pod: String, why: Why },
    #[error("{0} is not Ready")]
    NotReady(String),
    #[error("{code}: {summary}")]
    ErrorFinding { code: &'static str, summary: String },
    #[error("it is unknown what kind of cluster this is")]
    UnknownTopology,
    #[error("not every member runs with Galera")]
    GaleraDisabled,
    #[error("the members do not have the same state UUID")]
    DifferentStateUuids,
    #[error("{0}")]
    IncompleteComponent(WaitReason),
    #[error("a member does not report its last commit")]
    UnknownLastCommit,
}

/// Returns the data that all members have, according to one snapshot.
///
/// # Errors
/// If a member or the cluster is unhealthy, or the kind of cluster is unknown. The error lists
/// every problem of the cluster.
pub fn data_on_all_members(
    snapshot: &Snapshot,
) -> Result<DataOnAllMembers, Vec<RemainingMemberProblem>> {
    let mut problems: Vec<RemainingMemberProblem> = snapshot
        .expected_members()
        .filter_map(|(ordinal, member)| member_problem(snapshot.pod_name(ordinal), member))
        .collect();

    // Failed backups do not matter for these volumes.
    let findings = compute_verdict_ignoring_sessions(snapshot).findings;
    let errors = findings.iter().filter(|finding| {
        finding.rule.severity == Severity::Error && !finding.rule.is_about_missing_fact()
    });
    problems.extend(
        errors
            .filter(|finding| !finding.rule.code.starts_with("MDB6"))
            .map(|finding| RemainingMemberProblem::ErrorFinding {
                code: finding.rule.code,
                summary: finding.summary.clone(),
            }),
    );

    match Topology::from_snapshot(snapshot) {
        _ if !problems.is_empty() => Err(problems),
        Topology::Unknown { .. } => Err(vec![RemainingMemberProblem::UnknownTopology]),
        Topology::Galera => data_on_all_galera_members(snapshot).map_err(|why| vec![why]),
        Topology::Replication { .. } => Ok(match BinlogHistory::from_snapshot(snapshot) {
            Ok(binlog_history) => DataOnAllMembers::Replication { binlog_history },
            Err(why) => DataOnAllMembers::NotComparable(why.to_string()),
        }),
        Topology::SingleServer | Topology::IndependentServers => Ok(
            DataOnAllMembers::NotComparable("they do not replicate".to_owned()),
        ),
    }
}

fn member_problem(name: String, member: &Member) -> Option<RemainingMemberProblem> {
    let Some(pod) = &member.pod else {
        return Some(RemainingMemberProblem::NoPod(name));
    };

    if pod.deletion_timestamp.is_some() {
        return Some(RemainingMemberProblem::Terminating(name));
    }

    if let Err(why) = member.server.as_result() {
        return Some(RemainingMemberProblem::Unresponsive {
            pod: name,
            why: why.clone(),
        });
    }

    (!pod.is_ready).then_some(RemainingMemberProblem::NotReady(name))
}

fn data_on_all_galera_members(
    snapshot: &Snapshot,
) -> Result<DataOnAllMembers, RemainingMemberProblem> {
    let members: BTreeSet<Ordinal> = snapshot.expected_ordinals().collect();
    let status = |member: &Member| Some(member.server.known()?.galera.as_ref()?.status.clone());
    let statuses: Option<Vec<_>> = snapshot
        .expected_members()
        .map(|(_, member)| status(member))
        .collect();
    let statuses = statuses
        .filter(|statuses| !statuses.is_empty())
        .ok_or(RemainingMemberProblem::GaleraDisabled)?;

    let state_uuid = statuses[0].cluster_state_uuid;
    if state_uuid.is_nil()
        || statuses
            .iter()
            .any(|status| status.local_state_uuid != state_uuid)
    {
        return Err(RemainingMemberProblem::DifferentStateUuids);
    }
    verify_component_allowing_arbitrator(snapshot, &members, state_uuid)
        .map_err(RemainingMemberProblem::IncompleteComponent)?;

    // Use the position of the member that is furthest behind.
    let committed = statuses
        .iter()
        .map(|status| status.last_committed)
        .collect::<Option<Vec<_>>>();
    let last_committed = committed
        .and_then(|seqnos| seqnos.into_iter().min())
        .ok_or(RemainingMemberProblem::UnknownLastCommit)?;

    Ok(DataOnAllMembers::Galera {
        state_uuid,
        last_committed,
    })
}

/// Returns the data that all current members have, confirmed by two snapshots taken some seconds
/// apart (safety D5, G1).
///
/// # Errors
/// If a member is unhealthy in either snapshot, or the cluster changed between them.
pub fn confirm_data_on_all_members(
    first: &Snapshot,
    second: &Snapshot,
) -> Result<DataOnAllMembers, Refusal> {
    match (data_on_all_members(first), data_on_all_members(second)) {
        // Positions only grow, so the second check counts.
        (Ok(before), Ok(now)) => {
            let settlement = compare_snapshots(first, second);
            let changes = [settlement.changes, settlement.read_failures].concat();
            if changes.is_empty() && is_same_history(&before, &now) {
                return Ok(now);
            }
            Err(unhealthy_cluster_refusal(second, &changes))
        }
        (Err(problems), _) | (_, Err(problems)) => {
            Err(unhealthy_cluster_refusal(second, &problems))
        }
    }
}

/// Whether two observations of the members' data belong to the same history: the same Galera state
/// UUID, or binary logs of which one continues the other.
#[must_use]
pub fn is_same_history(one: &DataOnAllMembers, other: &DataOnAllMembers) -> bool {
    match (one, other) {
        (
            DataOnAllMembers::Galera {
                state_uuid: one, ..
            },
            DataOnAllMembers::Galera {
                state_uuid: other, ..
            },
        ) => one == other,
        (
            DataOnAllMembers::Replication {
                binlog_history: one,
            },
            DataOnAllMembers::Replication {
                binlog_history: other,
            },
        ) => one.has_same_history(other),
        (DataOnAllMembers::NotComparable(_), DataOnAllMembers::NotComparable(_)) => true,
        _ => false,
    }
}

/// The refusal to prune while members are unhealthy.
#[must_use]
pub fn unhealthy_cluster_refusal(snapshot: &Snapshot, problems: &[impl ToString]) -> Refusal {
    let name = &snapshot.target.name;
    let summary =
        format!("{name} is not healthy: until it is, a left-over volume may be the best copy");
    Refusal::new(&MEMBERS_UNHEALTHY, summary)
        .with_evidence(problems.iter().map(ToString::to_string))
        .suggest(Verb::Status, name)
}
