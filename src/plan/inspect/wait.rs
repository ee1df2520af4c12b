//! The conditions of `wait`: whether one check meets them, and whether a second one confirms that.

mod waiting;

use std::fmt;

use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{SqlObstacle, Why};
use model::galera::wsrep::LocalState;
use model::names::Ordinal;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::verdict::{ClusterState, compute_verdict};

pub use waiting::{ConditionWaiter, WaitProgress};

/// A condition that `wait` waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitCondition {
    /// The cluster's overall state is Healthy.
    Healthy,
    /// Every member is Synced in one primary component; every replica replicates and has caught up.
    Synced,
    /// The named pod is a primary. In a Galera cluster, it must be Synced in the primary component.
    /// With replication, it must be writable and all other servers must replicate from it.
    Primary(String),
}

impl fmt::Display for WaitCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => f.write_str("healthy"),
            Self::Synced => f.write_str("synced"),
            Self::Primary(pod) => write!(f, "primary={pod}"),
        }
    }
}

/// Whether a condition is met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConditionState {
    Met,
    /// The condition is not met yet. Each entry names one thing that is missing.
    NotYet(Vec<String>),
    /// The condition cannot be met by waiting. Holds the reason.
    Impossible(String),
}

impl ConditionState {
    fn from_unmet_requirements(missing: Vec<String>) -> Self {
        if missing.is_empty() {
            Self::Met
        } else {
            Self::NotYet(missing)
        }
    }
}

/// Evaluates a wait condition against one snapshot of the cluster.
#[must_use]
pub(crate) fn evaluate_condition(condition: &WaitCondition, snapshot: &Snapshot) -> ConditionState {
    if snapshot.desired_member_count() == 0 && !matches!(condition, WaitCondition::Primary(_)) {
        return ConditionState::NotYet(vec![format!(
            "{} is scaled to 0: no server runs",
            snapshot.target
        )]);
    }

    match condition {
        WaitCondition::Healthy => {
            let verdict = compute_verdict(snapshot);
            ConditionState::from_unmet_requirements(if verdict.state == ClusterState::Healthy {
                Vec::new()
            } else {
                vec![verdict.headline]
            })
        }
        WaitCondition::Synced => evaluate_synced(snapshot),
        WaitCondition::Primary(pod) => evaluate_primary(pod, snapshot),
    }
}

fn evaluate_synced(snapshot: &Snapshot) -> ConditionState {
    let topology = Topology::from_snapshot(snapshot);
    let has_one_member = snapshot.desired_member_count() == 1;
    if has_one_member && !matches!(topology, Topology::Galera | Topology::Replication { .. }) {
        return ConditionState::Impossible(format!(
            "{} has one server, which is not a Galera member: there is no other server to be in sync with",
            snapshot.target
        ));
    }

    match topology {
        Topology::Galera => ConditionState::from_unmet_requirements(galera_sync_problems(snapshot)),
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if has_one_member => ConditionState::Impossible(format!(
            "the replicas of {} are outside of this StatefulSet: wait for the StatefulSet that they belong to",
            snapshot.pod_name(primary)
        )),
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => ConditionState::from_unmet_requirements(replication_sync_problems(
            snapshot,
            Some(primary),
        )),
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { .. },
        } => ConditionState::from_unmet_requirements(replication_sync_problems(snapshot, None)),
        Topology::Replication { .. } => ConditionState::NotYet(vec![
            "the replicas do not replicate from one primary of this StatefulSet".to_owned(),
        ]),
        Topology::SingleServer | Topology::IndependentServers => {
            ConditionState::NotYet(vec!["no server replicates from another one".to_owned()])
        }
        Topology::Unknown { .. } => ConditionState::NotYet(describe_unresponsive_servers(snapshot)),
    }
}

fn galera_sync_problems(snapshot: &Snapshot) -> Vec<String> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let primaries: Vec<_> = groups.primary_components().collect();
    let [component] = primaries[..] else {
        let problem = if primaries.is_empty() {
            "there is no primary component"
        } else if groups.split_brain_components().is_empty() {
            "the membership is changing"
        } else {
            "there is more than one primary component"
        };
        return [
            vec![problem.to_owned()],
            describe_unresponsive_servers(snapshot),
        ]
        .concat();
    };

    let mut missing = describe_unresponsive_servers(snapshot);
    for ordinal in snapshot.desired_ordinals() {
        let name = snapshot.pod_name(ordinal);
        let Some(galera) =
            responding_server(snapshot, ordinal).and_then(|server| server.galera.as_ref())
        else {
            continue;
        };
        let status = &galera.status;
        if !component.ordinals.contains(&ordinal) {
            missing.push(format!("{name} is not in the primary component"));
        } else if status.local_state != LocalState::Synced {
            missing.push(format!("{name} is {}", status.state_comment));
        } else if !status.is_serving() {
            missing.push(format!("{name} accepts no statements"));
        } else if status.cluster_state_uuid.is_nil() {
            missing.push(format!("the cluster of {name} has a zero UUID"));
        }
    }

    missing
}

/// Lists the reasons why not all replicas have caught up yet. `primary` is `None` if the primary is
/// outside of this StatefulSet.
fn replication_sync_problems(snapshot: &Snapshot, primary: Option<Ordinal>) -> Vec<String> {
    let mut missing = describe_unresponsive_servers(snapshot);
    missing.extend(describe_stopped_replicas(snapshot, primary));
    let undelayed =
        responding_replicas(snapshot, primary).filter(|(_, server)| !is_delayed(server));
    missing.extend(undelayed.filter_map(|(name, server)| {
        let lag = server
            .channels
            .iter()
            .filter_map(|channel| channel.lag_seconds)
            .max()?;
        (lag > 1).then(|| format!("{name} is {lag} s behind"))
    }));
    missing
}

fn evaluate_primary(pod: &str, snapshot: &Snapshot) -> ConditionState {
    let Some(ordinal) = snapshot
        .ordinal_of_pod(pod)
        .filter(|ordinal| snapshot.is_desired(*ordinal))
    else {
        let pods = snapshot.pod_names(snapshot.desired_ordinals());
        let pods = if pods.is_empty() {
            "none, it is scaled to 0".to_owned()
        } else {
            pods.join(", ")
        };
        return ConditionState::Impossible(format!(
            "{pod} is not a pod of {}; its pods: {pods}",
            snapshot.target
        ));
    };

    match Topology::from_snapshot(snapshot) {
        Topology::Galera => {
            let groups = GaleraComponents::from_snapshot(snapshot);
            let primaries: Vec<_> = groups.primary_components().collect();
            let [component] = primaries[..] else {
                return ConditionState::NotYet(vec![format!(
                    "there are {} primary components",
                    primaries.len()
                )]);
            };
            let galera =
                responding_server(snapshot, ordinal).and_then(|server| server.galera.as_ref());
            ConditionState::from_unmet_requirements(match galera {
                None => vec![describe_unresponsive_server(snapshot, ordinal)],
                Some(_) if !component.ordinals.contains(&ordinal) => {
                    vec![format!("{pod} is not in the primary component")]
                }
                Some(galera) if galera.status.local_state != LocalState::Synced => {
                    vec![format!("{pod} is {}", galera.status.state_comment)]
                }
                Some(galera) if !galera.status.is_serving() => {
                    vec![format!("{pod} accepts no statements")]
                }
                Some(_) => Vec::new(),
            })
        }
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if primary == ordinal => {
            let mut missing = describe_unresponsive_servers(snapshot);
            if responding_server(snapshot, ordinal).is_some_and(|server| server.read_only) {
                missing.push(format!("{pod} is read-only"));
            }
            let writable = responding_replicas(snapshot, Some(ordinal))
                .filter(|(_, server)| !server.read_only);
            missing.extend(writable.map(|(name, _)| format!("{name} is writable, too")));
            missing.extend(describe_stopped_replicas(snapshot, Some(ordinal)));
            ConditionState::from_unmet_requirements(missing)
        }
        Topology::Replication {
            primary: ReplicationPrimary::Pod(other),
        } => ConditionState::NotYet(vec![format!("the primary is {}", snapshot.pod_name(other))]),
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { host, .. },
        } => ConditionState::NotYet(vec![format!(
            "the primary is {host}, outside of this StatefulSet"
        )]),
        Topology::Replication { .. } => ConditionState::NotYet(vec![
            "the replicas do not replicate from one primary of this StatefulSet".to_owned(),
        ]),
        Topology::SingleServer => {
            let read_only =
                responding_server(snapshot, ordinal).is_none_or(|server| server.read_only);
            ConditionState::from_unmet_requirements(if read_only {
                vec![format!("{pod} is read-only")]
            } else {
                Vec::new()
            })
        }
        Topology::IndependentServers => {
            ConditionState::NotYet(vec!["no server replicates from another one".to_owned()])
        }
        Topology::Unknown { .. } => ConditionState::NotYet(describe_unresponsive_servers(snapshot)),
    }
}

/// A message for each replica whose threads do not run, or that does not replicate.
fn describe_stopped_replicas(
    snapshot: &Snapshot,
    primary: Option<Ordinal>,
) -> impl Iterator<Item = String> {
    responding_replicas(snapshot, primary).filter_map(|(name, server)| {
        if server.channels.is_empty() {
            return Some(format!("{name} does not replicate from any server"));
        }
        let channel = server
            .channels
            .iter()
            .find(|channel| !channel.is_running())?;
        Some(format!(
            "replication from {} does not run on {name}{}",
            channel.source_host,
            channel.error_suffix()
        ))
    })
}

fn is_delayed(server: &Server) -> bool {
    server
        .channels
        .iter()
        .any(|channel| channel.delay_seconds > 0)
}

/// Every server that responded, except the primary.
fn responding_replicas(
    snapshot: &Snapshot,
    primary: Option<Ordinal>,
) -> impl Iterator<Item = (String, &Server)> {
    let wanted = snapshot
        .expected_members()
        .filter(move |(ordinal, _)| Some(*ordinal) != primary);
    wanted
        .filter_map(|(ordinal, member)| Some((snapshot.pod_name(ordinal), member.server.known()?)))
}

/// A message for each server that did not respond, with the reason.
fn describe_unresponsive_servers(snapshot: &Snapshot) -> Vec<String> {
    let wanted = snapshot.desired_ordinals();
    wanted
        .filter(|ordinal| responding_server(snapshot, *ordinal).is_none())
        .map(|ordinal| describe_unresponsive_server(snapshot, ordinal))
        .collect()
}

fn describe_unresponsive_server(snapshot: &Snapshot, ordinal: Ordinal) -> String {
    let why = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| member.server.as_result().err());
    if let Some(
        why @ Why::SqlUnavailable {
            obstacle: SqlObstacle::NoSocket,
            ..
        },
    ) = why
    {
        let member = snapshot.members.get(&ordinal);
        return WaitReason::for_server(&snapshot.pod_name(ordinal), member, why).into();
    }

    format!(
        "{} does not respond: {}",
        snapshot.pod_name(ordinal),
        why.map_or_else(|| "there is no pod".to_owned(), ToString::to_string)
    )
}

#[cfg(test)]
mod tests;
