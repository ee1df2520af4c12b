//! The conditions of `wait`: whether one check meets them, and whether a second one confirms that.

mod waiting;

use std::fmt;

use crate::model::galera::Groups;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};
use crate::model::wsrep::LocalState;

use super::verdict::{State, verdict};

pub use waiting::{WaitProgress, Waiting};

/// One thing to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    /// The verdict is Healthy.
    Healthy,
    /// Every member is Synced in one primary component; every replica replicates and has caught up.
    Synced,
    /// Galera: this pod is Synced in the primary component. Replication: it is writable and all others replicate from it.
    Primary(String),
}

impl fmt::Display for Wish {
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
pub enum Met {
    Yes,
    /// What is missing, one thing each.
    NotYet(Vec<String>),
    /// Waiting cannot help; why, in one sentence.
    Never(String),
}

impl Met {
    fn unless(missing: Vec<String>) -> Self {
        if missing.is_empty() {
            Self::Yes
        } else {
            Self::NotYet(missing)
        }
    }
}

/// Whether one check meets the condition.
#[must_use]
pub fn met(wish: &Wish, seen: &Snapshot) -> Met {
    if seen.objects.stateful_set.replicas == 0 && !matches!(wish, Wish::Primary(_)) {
        return Met::NotYet(vec![format!(
            "{} is scaled to 0: no server runs",
            seen.target
        )]);
    }
    match wish {
        Wish::Healthy => {
            let verdict = verdict(seen);
            Met::unless(if verdict.state == State::Healthy {
                Vec::new()
            } else {
                vec![verdict.headline]
            })
        }
        Wish::Synced => synced(seen),
        Wish::Primary(pod) => primary(pod, seen),
    }
}

fn synced(seen: &Snapshot) -> Met {
    let topology = Topology::of(seen);
    let set = &seen.objects.stateful_set;
    if set.replicas == 1 && !matches!(topology, Topology::Galera | Topology::Replication { .. }) {
        return Met::Never(format!(
            "{} has one server, which is not a Galera member: there is no other server to be in sync with",
            seen.target
        ));
    }
    match topology {
        Topology::Galera => Met::unless(galera_synced(seen)),
        Topology::Replication {
            primary: Primary::Pod(primary),
        } if set.replicas == 1 => Met::Never(format!(
            "the replicas of {} are outside of this StatefulSet: wait for the StatefulSet that they belong to",
            seen.pod_name(primary)
        )),
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Met::unless(replication_synced(seen, Some(primary))),
        Topology::Replication {
            primary: Primary::Outside { .. },
        } => Met::unless(replication_synced(seen, None)),
        Topology::Replication { .. } => Met::NotYet(vec![
            "the replicas do not replicate from one primary of this StatefulSet".to_owned(),
        ]),
        Topology::Single | Topology::Independent => {
            Met::NotYet(vec!["no server replicates from another one".to_owned()])
        }
        Topology::Unknown { .. } => Met::NotYet(unanswered(seen)),
    }
}

fn galera_synced(seen: &Snapshot) -> Vec<String> {
    let groups = Groups::of(seen);
    let primaries: Vec<_> = groups.primaries().collect();
    let [component] = primaries[..] else {
        let what = if primaries.is_empty() {
            "there is no primary component"
        } else {
            "there is more than one primary component"
        };
        return [vec![what.to_owned()], unanswered(seen)].concat();
    };
    let mut missing = unanswered(seen);
    for ordinal in seen.objects.stateful_set.wanted() {
        let name = seen.pod_name(ordinal);
        let Some(galera) = server(seen, ordinal).and_then(|server| server.galera.as_ref()) else {
            continue;
        };
        let status = &galera.status;
        if !component.ordinals.contains(&ordinal) {
            missing.push(format!("{name} is not in the primary component"));
        } else if status.local_state != LocalState::Synced {
            missing.push(format!("{name} is {}", status.state_comment));
        } else if !status.serves() {
            missing.push(format!("{name} accepts no statements"));
        } else if status.cluster_state_uuid.is_nil() {
            missing.push(format!("the cluster of {name} has a zero UUID"));
        }
    }
    missing
}

/// `None`: the primary is outside of this StatefulSet.
fn replication_synced(seen: &Snapshot, primary: Option<Ordinal>) -> Vec<String> {
    let mut missing = unanswered(seen);
    missing.extend(following(seen, primary));
    let behind = others(seen, primary).filter(|(_, server)| !is_delayed(server));
    missing.extend(behind.filter_map(|(name, server)| {
        let lag = server
            .channels
            .iter()
            .filter_map(|channel| channel.lag_seconds)
            .max()?;
        (lag > 1).then(|| format!("{name} is {lag} s behind"))
    }));
    missing
}

fn primary(pod: &str, seen: &Snapshot) -> Met {
    let set = &seen.objects.stateful_set;
    let Some(ordinal) = Ordinal::of_pod(&set.name, pod).filter(|ordinal| set.wants(*ordinal))
    else {
        let pods: Vec<String> = set.wanted().map(|ordinal| seen.pod_name(ordinal)).collect();
        let pods = if pods.is_empty() {
            "none, it is scaled to 0".to_owned()
        } else {
            pods.join(", ")
        };
        return Met::Never(format!(
            "{pod} is not a pod of {}; its pods: {pods}",
            seen.target
        ));
    };
    match Topology::of(seen) {
        Topology::Galera => {
            let groups = Groups::of(seen);
            let primaries: Vec<_> = groups.primaries().collect();
            let [component] = primaries[..] else {
                return Met::NotYet(vec![format!(
                    "there are {} primary components",
                    primaries.len()
                )]);
            };
            let galera = server(seen, ordinal).and_then(|server| server.galera.as_ref());
            Met::unless(match galera {
                None => vec![unanswered_by(seen, ordinal)],
                Some(_) if !component.ordinals.contains(&ordinal) => {
                    vec![format!("{pod} is not in the primary component")]
                }
                Some(galera) if galera.status.local_state != LocalState::Synced => {
                    vec![format!("{pod} is {}", galera.status.state_comment)]
                }
                Some(galera) if !galera.status.serves() => {
                    vec![format!("{pod} accepts no statements")]
                }
                Some(_) => Vec::new(),
            })
        }
        Topology::Replication {
            primary: Primary::Pod(primary),
        } if primary == ordinal => {
            let mut missing = unanswered(seen);
            missing.extend(
                server(seen, ordinal)
                    .filter(|server| server.read_only)
                    .map(|_| format!("{pod} is read-only")),
            );
            let writable = others(seen, Some(ordinal)).filter(|(_, server)| !server.read_only);
            missing.extend(writable.map(|(name, _)| format!("{name} is writable, too")));
            missing.extend(following(seen, Some(ordinal)));
            Met::unless(missing)
        }
        Topology::Replication {
            primary: Primary::Pod(other),
        } => Met::NotYet(vec![format!("the primary is {}", seen.pod_name(other))]),
        Topology::Replication {
            primary: Primary::Outside { host, .. },
        } => Met::NotYet(vec![format!(
            "the primary is {host}, outside of this StatefulSet"
        )]),
        Topology::Replication { .. } => Met::NotYet(vec![
            "the replicas do not replicate from one primary of this StatefulSet".to_owned(),
        ]),
        Topology::Single => {
            let read_only = server(seen, ordinal).is_none_or(|server| server.read_only);
            Met::unless(if read_only {
                vec![format!("{pod} is read-only")]
            } else {
                Vec::new()
            })
        }
        Topology::Independent => {
            Met::NotYet(vec!["no server replicates from another one".to_owned()])
        }
        Topology::Unknown { .. } => Met::NotYet(unanswered(seen)),
    }
}

/// Replicas whose threads do not run, or that do not replicate.
fn following(seen: &Snapshot, primary: Option<Ordinal>) -> impl Iterator<Item = String> {
    others(seen, primary).filter_map(|(name, server)| {
        if server.channels.is_empty() {
            return Some(format!("{name} does not replicate from any server"));
        }
        let channel = server.channels.iter().find(|channel| !channel.runs())?;
        Some(format!(
            "replication from {} does not run on {name}{}",
            channel.source_host,
            channel.because()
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
fn others(seen: &Snapshot, primary: Option<Ordinal>) -> impl Iterator<Item = (String, &Server)> {
    let wanted = seen
        .expected()
        .filter(move |(ordinal, _)| Some(*ordinal) != primary);
    wanted
        .filter_map(|(ordinal, member)| Some((seen.pod_name(ordinal), member.server.known().ok()?)))
}

fn server(seen: &Snapshot, ordinal: Ordinal) -> Option<&Server> {
    seen.members.get(&ordinal)?.server.known().ok()
}

/// Every server that did not respond, and why.
fn unanswered(seen: &Snapshot) -> Vec<String> {
    let wanted = seen.objects.stateful_set.wanted();
    wanted
        .filter(|ordinal| server(seen, *ordinal).is_none())
        .map(|ordinal| unanswered_by(seen, ordinal))
        .collect()
}

fn unanswered_by(seen: &Snapshot, ordinal: Ordinal) -> String {
    let why = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.server.known().err());
    format!(
        "{} does not respond: {}",
        seen.pod_name(ordinal),
        why.map_or_else(|| "there is no pod".to_owned(), ToString::to_string)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::replica::IoThread;
    use crate::model::testing::{
        channel, cut_off, galera_of, healthy_galera, healthy_replication, server_of, silence,
        single, snapshot, snapshot_of_replicas, split_brain, zero_uuid,
    };

    fn missing(wish: &Wish, seen: &Snapshot) -> String {
        match met(wish, seen) {
            Met::NotYet(missing) => missing.join("; "),
            other => panic!("{wish} is {other:?}"),
        }
    }

    fn pod(name: &str) -> Wish {
        Wish::Primary(name.to_owned())
    }

    #[test]
    fn healthy_clusters_meet_every_condition() {
        for seen in [healthy_galera(), healthy_replication()] {
            for wish in [Wish::Healthy, Wish::Synced, pod("db-0")] {
                assert_eq!(met(&wish, &seen), Met::Yes, "{wish}");
            }
        }
        assert_eq!(met(&pod("db-2"), &healthy_galera()), Met::Yes);
        assert_eq!(
            missing(&pod("db-2"), &healthy_replication()),
            "the primary is db-0"
        );
        assert_eq!(met(&pod("db-0"), &single()), Met::Yes);
    }

    #[test]
    fn what_is_missing_is_listed() {
        assert_eq!(
            missing(&Wish::Synced, &cut_off()),
            "db-2 is not in the primary component"
        );
        assert!(missing(&Wish::Healthy, &cut_off()).starts_with("Degraded: "));
        assert_eq!(
            missing(&Wish::Synced, &split_brain()),
            "there is more than one primary component"
        );
        assert_eq!(
            missing(&pod("db-0"), &split_brain()),
            "there are 2 primary components"
        );
        assert!(missing(&Wish::Synced, &zero_uuid()).contains("zero UUID"));
        let mut donor = healthy_galera();
        galera_of(&mut donor, 1).status.local_state = LocalState::DonorDesynced;
        galera_of(&mut donor, 1).status.state_comment = "Donor/Desynced".to_owned();
        assert_eq!(missing(&Wish::Synced, &donor), "db-1 is Donor/Desynced");
        let mut unresponsive = healthy_galera();
        silence(&mut unresponsive, 2);
        assert_eq!(
            missing(&Wish::Synced, &unresponsive),
            "db-2 does not respond: no response within 3s"
        );
        assert_eq!(met(&pod("db-0"), &unresponsive), Met::Yes);
    }

    #[test]
    fn replicas_must_replicate_without_lag_and_be_read_only() {
        let mut seen = healthy_replication();
        server_of(&mut seen, 2).channels[0].lag_seconds = Some(40);
        assert_eq!(missing(&Wish::Synced, &seen), "db-2 is 40 s behind");
        server_of(&mut seen, 2).channels[0].delay_seconds = 60;
        assert_eq!(met(&Wish::Synced, &seen), Met::Yes);
        server_of(&mut seen, 2).channels[0].io = IoThread::Connecting;
        assert!(missing(&Wish::Synced, &seen).contains("does not run on db-2"));
        let mut seen = healthy_replication();
        server_of(&mut seen, 1).read_only = false;
        assert_eq!(missing(&pod("db-0"), &seen), "db-1 is writable, too");
        server_of(&mut seen, 0).read_only = true;
        assert!(missing(&pod("db-0"), &seen).starts_with("db-0 is read-only"));
        let mut seen = healthy_replication();
        server_of(&mut seen, 2).channels = vec![channel(1, "0-10-3514")];
        assert_eq!(met(&Wish::Synced, &seen), Met::Yes);
    }

    #[test]
    fn without_a_server_no_condition_is_met() {
        for wish in [Wish::Healthy, Wish::Synced] {
            assert_eq!(
                missing(&wish, &snapshot([])),
                "shop/db is scaled to 0: no server runs",
                "{wish}"
            );
        }
    }

    #[test]
    fn replicas_may_be_in_sync_with_a_primary_outside_of_the_stateful_set() {
        let mut seen = snapshot_of_replicas();
        assert_eq!(met(&Wish::Synced, &seen), Met::Yes);
        assert_eq!(
            missing(&pod("db-0"), &seen),
            "the primary is main.example.org, outside of this StatefulSet"
        );
        server_of(&mut seen, 1).channels[0].lag_seconds = Some(40);
        assert_eq!(missing(&Wish::Synced, &seen), "db-1 is 40 s behind");
        let mut primary = single();
        server_of(&mut primary, 0).replicas_connected = 2;
        assert!(
            matches!(met(&Wish::Synced, &primary), Met::Never(why) if why.contains("outside of this StatefulSet"))
        );
    }

    #[test]
    fn impossible_conditions_are_refused() {
        assert!(
            matches!(met(&Wish::Synced, &single()), Met::Never(why) if why.starts_with("shop/db has one server"))
        );
        for (name, seen) in [
            ("db-7", healthy_galera()),
            ("other-0", healthy_replication()),
            ("db", single()),
        ] {
            assert!(
                matches!(met(&pod(name), &seen), Met::Never(why) if why.contains("is not a pod of shop/db")),
                "{name}"
            );
        }
    }
}
