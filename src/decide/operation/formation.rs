//! The kind of cluster while its pods are replaced one after the other, and whether the cluster is whole now.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::can_stop::{Leave, Load, PodContext, StopScope, Weight, can_stop};
use crate::decide::disputed_primary::dispute_refusal;
use crate::decide::exit::database;
use crate::decide::rules::operations as rules;
use crate::decide::settled::settled;
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::ContainerState;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of};
use crate::model::topology::{Primary, Topology, all_chains_end_in};

use super::action::{Action, Range};
use super::gates::{galera, leaving, together_or_arbitrated};
use super::manager::primary::waits_again;
use super::plan::{Refusal, Step};
use super::restarted_primary::replica_correction;
use super::writable::starts_writable;

/// How long a pod may take to start and catch up: an SST copies all data.
pub const BACK: Duration = Duration::from_secs(3600);

/// A replica that is further behind than this has not caught up. In seconds.
pub const LAG: u64 = 1;

/// The kind of cluster, and what of it must stay as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Formation {
    /// One primary component with this state UUID.
    Galera { state_uuid: Uuid },
    /// All others replicate from this one. `writable`: it was so when the operation began.
    Replication { primary: Ordinal, writable: bool },
    /// All replicate from a server outside of the StatefulSet.
    Replicas,
    /// One server.
    Single,
    /// Only this pod is checked: its server does not run, and without it the others do not show which kind of cluster this is.
    Alone { ordinal: Ordinal },
}

impl Formation {
    /// The kind that the servers report. Pods in `but` are left out.
    ///
    /// # Errors
    /// It is unknown.
    pub fn of(
        seen: &Snapshot,
        verb: &str,
        but: &BTreeSet<Ordinal>,
    ) -> Result<Result<Self, Refusal>, Why> {
        let name = &seen.target.name;
        let not_this = |what: &str| {
            Ok(Err(Refusal::new(
                &rules::NOT_THIS_KIND,
                format!("{name} is {what}"),
            )
            .plugin(&format!("status {name}"))))
        };
        if let Some(refusal) = dispute_refusal(seen) {
            return Ok(Err(refusal));
        }
        match Topology::of(seen) {
            Topology::Galera if seen.objects.stateful_set.replicas < 2 => {
                Ok(Err(alone(seen, verb)))
            }
            Topology::Galera => {
                let ask =
                    |ordinal| galera(seen, ordinal).map(|galera| galera.status.cluster_state_uuid);
                let asked = seen
                    .objects
                    .stateful_set
                    .wanted()
                    .filter(|ordinal| !but.contains(ordinal))
                    .find_map(ask);
                match asked.filter(|uuid| !uuid.is_nil()) {
                    Some(state_uuid) => Ok(Ok(Self::Galera { state_uuid })),
                    None => Err(Why::Failed(
                        "no member reports the state UUID of the cluster".to_owned(),
                    )),
                }
            }
            Topology::Replication {
                primary: Primary::Pod(primary),
            } => {
                let server = server(seen, primary).ok_or_else(|| {
                    Why::Failed(format!(
                        "the primary {} does not respond",
                        seen.pod_name(primary)
                    ))
                })?;
                Ok(Ok(Self::Replication {
                    primary,
                    writable: !server.read_only,
                }))
            }
            Topology::Replication {
                primary: Primary::Outside { .. },
            } if !is_chained(seen) => Ok(Ok(Self::Replicas)),
            Topology::Replication { .. } => not_this(
                "a replication cluster whose replicas do not all replicate from one primary in the StatefulSet",
            ),
            Topology::Single => Ok(Ok(Self::Single)),
            Topology::Independent => {
                not_this("no cluster: its servers do not replicate from each other")
            }
            Topology::Unknown { .. } => Err(Why::Failed(
                "the kind of cluster is unknown: too few servers respond".to_owned(),
            )),
        }
    }

    /// The primary, if it is one of these servers; it is replaced last.
    #[must_use]
    pub const fn primary(self) -> Option<Ordinal> {
        match self {
            Self::Replication { primary, .. } => Some(primary),
            Self::Galera { .. } | Self::Replicas | Self::Single | Self::Alone { .. } => None,
        }
    }

    /// Whether this one replicates from a primary.
    #[must_use]
    pub fn is_replica(self, ordinal: Ordinal) -> bool {
        match self {
            Self::Replication { primary, .. } => primary != ordinal,
            Self::Replicas => true,
            Self::Galera { .. } | Self::Single | Self::Alone { .. } => false,
        }
    }

    /// Whether every member except those in `but` serves and is in sync with the others: the condition Ready does not show that.
    ///
    /// # Errors
    /// What is missing, in words that follow "waiting: ".
    pub fn whole(self, seen: &Snapshot, but: &BTreeSet<Ordinal>) -> Result<(), String> {
        self.within(seen, but, LAG)
    }

    /// The same, but a replica may lag by `behind` seconds.
    ///
    /// # Errors
    /// As [`Self::whole`].
    pub fn within(
        self,
        seen: &Snapshot,
        but: &BTreeSet<Ordinal>,
        behind: u64,
    ) -> Result<(), String> {
        let range = Range::of(&seen.objects.stateful_set);
        if let Some(pod) = leaving(seen, range) {
            return Err(format!(
                "{} still exists, but its ordinal is not in the StatefulSet any more",
                pod.name
            ));
        }
        let is_judged = |ordinal: &Ordinal| match self {
            Self::Alone { ordinal: only } => *ordinal == only,
            Self::Galera { .. } | Self::Replication { .. } | Self::Replicas | Self::Single => true,
        };
        let wanted: BTreeSet<Ordinal> = range
            .ordinals()
            .filter(|ordinal| !but.contains(ordinal) && is_judged(ordinal))
            .collect();
        for ordinal in &wanted {
            serves(seen, *ordinal)?;
        }
        match self {
            Self::Galera { state_uuid } => together_or_arbitrated(seen, &wanted, state_uuid)?,
            Self::Replication { primary, writable } => {
                // A single server has no replicas yet.
                if range.replicas > 1 {
                    lead_to(seen, primary)?;
                }
                for ordinal in wanted.iter().filter(|ordinal| **ordinal != primary) {
                    follows(seen, *ordinal, primary)?;
                    keeps_up(seen, *ordinal, behind)?;
                }
                leads(seen, primary, writable)?;
            }
            Self::Replicas => {
                for ordinal in &wanted {
                    replicates(seen, *ordinal, "the primary outside of this StatefulSet")?;
                    keeps_up(seen, *ordinal, behind)?;
                }
            }
            Self::Single | Self::Alone { .. } => {}
        }
        wanted.iter().try_for_each(|ordinal| ready(seen, *ordinal))
    }

    /// Whether a second check, some seconds after the first, confirms that: nothing has changed, and every replica has applied what the
    /// primary had at the first one. A lag of 0 does not prove that.
    ///
    /// # Errors
    /// What has not been confirmed, in words that follow "waiting: ".
    pub fn confirmed(self, first: &Snapshot, second: &Snapshot) -> Result<(), String> {
        if let Some(moved) = settled(first, second).moved.into_iter().next() {
            return Err(moved);
        }
        let primary = match self {
            Self::Replication { primary, .. } => primary,
            Self::Replicas => return received(first, second).map_or(Ok(()), Err),
            Self::Galera { .. } | Self::Single | Self::Alone { .. } => return Ok(()),
        };
        let had = server(first, primary).map(|server| &server.gtid.binlog_pos);
        let had = had.ok_or_else(|| {
            format!(
                "the GTID position of {} some seconds ago is unknown",
                first.pod_name(primary)
            )
        })?;
        for (ordinal, _) in second.expected().filter(|(ordinal, _)| *ordinal != primary) {
            let Some(replica) = server(second, ordinal).filter(|server| !server.is_delayed())
            else {
                continue;
            };
            if had.0.values().any(|gtid| {
                replica
                    .gtid
                    .slave_pos
                    .0
                    .get(&gtid.domain)
                    .is_none_or(|own| own.sequence < gtid.sequence)
            }) {
                let (name, source) = (second.pod_name(ordinal), second.pod_name(primary));
                return Err(format!(
                    "{name} has not yet applied the transactions that {source} had some seconds ago"
                ));
            }
        }
        Ok(())
    }

    /// Why this member cannot be stopped now although the cluster is whole (safety D1, D2, D7). Of two members, one can always be stopped:
    /// its graceful shutdown keeps the other one Primary.
    #[must_use]
    pub fn holds_back(self, seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
        if seen.objects.stateful_set.replicas < 3 || self.primary() == Some(ordinal) {
            return None;
        }
        let ordinals = BTreeSet::from([ordinal]);
        // A server that replicates from this one waits for it, and continues.
        let leave = if self.is_replica(ordinal) {
            Leave::ToReturn
        } else {
            Leave::EitherWay
        };
        let stop = StopScope {
            ordinals,
            nodes: false,
            load: Load::Burst,
            leave,
        };
        let beside = PodContext {
            budgets: Fact::Unknown(Why::NotAsked),
            volumes: Fact::Unknown(Why::NotAsked),
        };
        let decision = can_stop(seen, &stop, &beside);
        let mut reasons = decision
            .whole
            .into_iter()
            .chain(decision.pods.into_values().flatten());
        reasons
            .find(|reason| reason.weight != Weight::Note)
            .map(|reason| format!("{}: {}", seen.pod_name(ordinal), reason.text))
    }

    /// Corrects what the restart of a replica or a switchover has left: the same for an upgrade and
    /// a restart.
    #[must_use]
    pub fn corrected(self, seen: &Snapshot, restarted: impl Fn(&Ordinal) -> bool) -> Option<Step> {
        replica_correction(seen, self, &restarted)
            .or_else(|| self.closing(seen, &restarted))
            .or_else(|| waits_again(seen))
    }
}

/// A Galera member that restarts looks for other members. The only one finds none, so the cluster has to be bootstrapped again.
fn alone(seen: &Snapshot, verb: &str) -> Refusal {
    let name = &seen.target.name;
    single_member_refusal(name, verb, "stop and start it")
        .plugin(&format!("stop {name}"))
        .plugin(&format!("start {name}"))
}

/// The refusal to upgrade a Galera cluster of one member to `image`. `None`: it is no such cluster.
pub(super) fn single_member_upgrade(seen: &Snapshot, image: &str) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let (name, container) = (&set.name, &set.layout.container);

    // `start` would bring back what was stopped, with the image that it had.
    (set.replicas < 2 && Topology::of(seen) == Topology::Galera).then(|| {
        single_member_refusal(name, "upgrade", "change its image and recover it")
            .kubectl(&format!("set image statefulset/{name} {container}={image}"))
            .plugin(&format!("galera recover {name}"))
    })
}

fn single_member_refusal(name: &str, verb: &str, instead: &str) -> Refusal {
    let summary = format!(
        "{name} is a Galera cluster of one member, which after its {verb} would find no other \
         member: {instead} instead"
    );
    Refusal::new(&rules::NOT_THIS_KIND, summary)
}

/// Makes a primary writable again.
pub fn make_writable(seen: &Snapshot, primary: Ordinal) -> Step {
    let pod = seen.pod_name(primary);
    let say = format!(
        "make {pod} writable again: its configuration starts it read-only, and all others still replicate from it"
    );
    Step::new(
        format!("open {pod}"),
        say,
        Action::MakeWritable { ordinal: primary },
    )
}

pub fn server(seen: &Snapshot, ordinal: Ordinal) -> Option<&Server> {
    seen.members.get(&ordinal)?.server.known().ok()
}

/// Whether its server responds.
fn serves(seen: &Snapshot, ordinal: Ordinal) -> Result<(), String> {
    let name = seen.pod_name(ordinal);
    let member = seen
        .members
        .get(&ordinal)
        .filter(|member| member.pod.is_some());
    let member = member.ok_or_else(|| format!("{name} has no pod yet"))?;
    if member
        .pod
        .as_ref()
        .is_some_and(|pod| pod.deletion.is_some())
    {
        return Err(format!("{name} is stopping"));
    }
    if let Some(why) = member.pod.as_ref().and_then(|pod| pod.unscheduled.as_ref()) {
        return Err(format!("{name} cannot be scheduled: {why}"));
    }
    member
        .server
        .known()
        .map(drop)
        .map_err(|why| format!("{name}: {why}"))
}

fn ready(seen: &Snapshot, ordinal: Ordinal) -> Result<(), String> {
    let ready = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref())
        .is_some_and(|pod| pod.ready);
    if ready {
        Ok(())
    } else {
        Err(format!("{} is not Ready yet", seen.pod_name(ordinal)))
    }
}

/// Whether every replica replicates from the primary, directly or through another replica. Running threads and a lag of 0 do not prove
/// that: its source may be another server.
pub fn lead_to(seen: &Snapshot, primary: Ordinal) -> Result<(), String> {
    match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Pod(found),
        } if found == primary && all_chains_end_in(seen, primary) => Ok(()),
        _ => Err(format!(
            "not every replica replicates from {} now",
            seen.pod_name(primary)
        )),
    }
}

/// Whether a server of the StatefulSet replicates from another one of the same.
fn is_chained(seen: &Snapshot) -> bool {
    let sources = |ordinal: Ordinal, server: &Server| -> Vec<Source> {
        server
            .channels
            .iter()
            .map(|channel| source_of(seen, ordinal, channel))
            .collect()
    };
    let of_set = |source: &Source| matches!(source, Source::Pod(_));
    seen.expected().any(|(ordinal, _)| {
        server(seen, ordinal).is_some_and(|server| sources(ordinal, server).iter().any(of_set))
    })
}

/// The first replica that has not applied, at the second check, what it had received at the first one. What a primary outside of the
/// StatefulSet has written cannot be seen.
#[must_use]
pub fn received(first: &Snapshot, second: &Snapshot) -> Option<String> {
    second
        .expected()
        .map(|(ordinal, _)| ordinal)
        .find_map(|ordinal| {
            let (before, now) = (
                server(first, ordinal)?,
                server(second, ordinal).filter(|server| !server.is_delayed())?,
            );
            let channel = before
                .channels
                .iter()
                .find(|channel| !now.gtid.slave_pos.covers(&channel.gtid_io_pos))?;
            let (name, received) = (second.pod_name(ordinal), &channel.gtid_io_pos);
            Some(format!(
                "{name} is at {} and has not applied {received} yet",
                now.gtid.slave_pos
            ))
        })
}

/// Whether it replicates from the primary, and accepts no writes of its own unless its configuration says so.
fn follows(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Result<(), String> {
    replicates(seen, ordinal, &seen.pod_name(primary))
}

fn replicates(seen: &Snapshot, ordinal: Ordinal, source: &str) -> Result<(), String> {
    let name = seen.pod_name(ordinal);
    let Some(replica) = server(seen, ordinal) else {
        return Err(format!("{name} does not respond"));
    };
    if replica.channels.is_empty() {
        return Err(format!("{name} does not replicate from any server"));
    }
    if let Some(channel) = replica.channels.iter().find(|channel| !channel.runs()) {
        return Err(format!(
            "replication from {source} does not run on {name}{}",
            channel.because()
        ));
    }
    // One that is writable by its configuration was so before, or else its restart was refused.
    if !replica.read_only && !starts_writable(seen, ordinal) {
        return Err(format!(
            "{name} accepts writes, although {source} is the primary"
        ));
    }
    Ok(())
}

/// Whether it lags by at most `behind` seconds.
pub fn keeps_up(seen: &Snapshot, ordinal: Ordinal, behind: u64) -> Result<(), String> {
    match lag(seen, ordinal) {
        Some(lag) if lag > behind => Err(format!("{} is {lag} s behind", seen.pod_name(ordinal))),
        _ => Ok(()),
    }
}

/// The lag of a replica in seconds, without channels that are delayed on purpose.
#[must_use]
pub fn lag(seen: &Snapshot, ordinal: Ordinal) -> Option<u64> {
    let channels = server(seen, ordinal)?
        .channels
        .iter()
        .filter(|channel| channel.delay_seconds == 0);
    channels.filter_map(|channel| channel.lag_seconds).max()
}

/// Whether the primary still is one.
pub(super) fn leads(seen: &Snapshot, primary: Ordinal, writable: bool) -> Result<(), String> {
    let name = seen.pod_name(primary);
    match server(seen, primary) {
        None => Err(format!("{name} does not respond")),
        Some(server) if !server.channels.is_empty() => Err(format!(
            "the primary {name} replicates from another server now"
        )),
        Some(server) if server.read_only && writable => {
            Err(format!("the primary {name} is read-only"))
        }
        Some(_) => Ok(()),
    }
}

/// What keeps the server of a pod from starting, where waiting does not help.
#[must_use]
pub fn does_not_start(seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
    const LASTING: [&str; 8] = [
        "ImagePullBackOff",
        "ErrImagePull",
        "ErrImageNeverPull",
        "InvalidImageName",
        "CreateContainerConfigError",
        "CreateContainerError",
        "RunContainerError",
        "CrashLoopBackOff",
    ];
    let member = seen.members.get(&ordinal)?;
    let pod = member.pod.as_ref().filter(|pod| pod.deletion.is_none())?;
    let waits = |state: &ContainerState| match state {
        ContainerState::Waiting { reason, message } if LASTING.contains(&reason.as_str()) => {
            Some(if message.is_empty() {
                reason.clone()
            } else {
                format!("{reason} ({message})")
            })
        }
        _ => None,
    };
    let containers = pod.init_containers.iter().chain(&pod.containers);
    let state = containers
        .into_iter()
        .find_map(|container| waits(&container.state))?;
    // How the container ended last says more than why it waits.
    let end = database(seen, member).and_then(|container| container.last_end.as_ref());
    let end = end.map_or_else(String::new, |end| {
        format!(
            "; it ended with exit code {} ({})",
            end.exit_code, end.reason
        )
    });
    Some(format!("{state}{end}"))
}
