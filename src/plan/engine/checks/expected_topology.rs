//! The topology that a cluster must keep while its pods are replaced one by one, and whether the
//! cluster is healthy in that topology.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::evidence::exit::database_container;
use diagnose::evidence::stability::compare_snapshots;
use diagnose::galera::component::verify_component_allowing_arbitrator;
use diagnose::replication::disputed_primary::ambiguous_primary_refusal;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::{galera_state_of, member_pod, responding_server};
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology, all_replicas_follow};
use model::containers::start_failure::{log_message_suffix, redact_log_line};
use model::fact::Why;
use model::kubernetes::ContainerState;
use model::names::Ordinal;

use diagnose::evidence::wait_reason::WaitReason;

use super::writable_replicas::starts_writable;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::MEMBER_JOIN_TIMEOUT;
use crate::engine::decision::{Step, StepId};

/// How long a replaced pod may take to start and catch up. The limit is long because the pod may
/// need an SST, which copies all data.
pub(crate) const POD_STARTUP_TIMEOUT: Duration = MEMBER_JOIN_TIMEOUT;

/// The maximum lag, in seconds, at which a replica counts as caught up.
pub(crate) const MAX_LAG_SECONDS: u64 = 1;

/// The topology of a cluster, with the properties that must not change during an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ExpectedTopology {
    /// One primary component with this state UUID.
    Galera { state_uuid: Uuid },
    /// All other servers replicate from `primary`. `was_writable` says whether the primary accepted
    /// writes when the operation began.
    Replication {
        primary: Ordinal,
        #[serde(rename = "writable")]
        was_writable: bool,
    },
    /// All servers replicate from a server outside of the StatefulSet.
    #[serde(rename = "replicas")]
    ExternalPrimary,
    /// The cluster consists of a single server.
    #[serde(rename = "single")]
    SingleServer,
    /// The topology cannot be determined, because the server of this pod is down and the other
    /// servers do not reveal it. Health checks then cover only this pod.
    #[serde(rename = "alone")]
    UnknownWithServerDown { ordinal: Ordinal },
}

impl ExpectedTopology {
    /// The topology that the servers report, ignoring the pods in `excluded`.
    ///
    /// # Errors
    /// The topology is unknown, or is not supported.
    pub fn from_snapshot(
        snapshot: &Snapshot,
        verb: &str,
        excluded: &BTreeSet<Ordinal>,
    ) -> Result<Self, PreconditionFailure> {
        let name = &snapshot.target.name;
        let refuse_as = |what: &str| {
            let refusal = Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, format!("{name} is {what}"));
            Err(refusal.suggest(Verb::Status, name).into())
        };

        if let Some(refusal) = ambiguous_primary_refusal(snapshot) {
            return Err(refusal.into());
        }

        match Topology::from_snapshot(snapshot) {
            Topology::Galera if snapshot.desired_member_count() < 2 => {
                Err(single_member_restart_refusal(snapshot, verb).into())
            }
            Topology::Galera => {
                let state_uuid_of = |ordinal| {
                    galera_state_of(snapshot, ordinal)
                        .map(|galera| galera.status.cluster_state_uuid)
                };
                let reported_uuid = snapshot
                    .desired_ordinals()
                    .filter(|ordinal| !excluded.contains(ordinal))
                    .find_map(state_uuid_of);
                match reported_uuid.filter(|uuid| !uuid.is_nil()) {
                    Some(state_uuid) => Ok(Self::Galera { state_uuid }),
                    None => Err(Why::Failed(
                        "no member reports the state UUID of the cluster".to_owned(),
                    )
                    .into()),
                }
            }
            Topology::Replication {
                primary: ReplicationPrimary::Pod(primary),
            } => {
                let server = responding_server(snapshot, primary).ok_or_else(|| {
                    Why::Failed(format!(
                        "the primary {} does not respond",
                        snapshot.pod_name(primary)
                    ))
                })?;
                Ok(Self::Replication {
                    primary,
                    was_writable: !server.read_only,
                })
            }
            Topology::Replication {
                primary: ReplicationPrimary::OutsideStatefulSet { .. },
            } if !has_internal_replication(snapshot) => Ok(Self::ExternalPrimary),
            Topology::Replication { .. } => refuse_as(
                "a replication cluster whose replicas do not all replicate from one primary in the StatefulSet",
            ),
            Topology::SingleServer => Ok(Self::SingleServer),
            // Each is a single server. One that is read-only may be a replica that has lost its source.
            Topology::IndependentServers
                if snapshot.desired_ordinals().all(|it| {
                    responding_server(snapshot, it).is_some_and(|server| !server.read_only)
                }) =>
            {
                Ok(Self::SingleServer)
            }
            Topology::IndependentServers => {
                refuse_as("no cluster: its servers do not replicate from each other")
            }
            Topology::Unknown { .. } => Err(Why::Failed(
                "the kind of cluster is unknown: too few servers respond".to_owned(),
            )
            .into()),
        }
    }

    /// The ordinal of the primary, if it is a pod of the StatefulSet. That pod is the last one to
    /// be replaced.
    #[must_use]
    pub const fn primary(self) -> Option<Ordinal> {
        match self {
            Self::Replication { primary, .. } => Some(primary),
            Self::Galera { .. }
            | Self::ExternalPrimary
            | Self::SingleServer
            | Self::UnknownWithServerDown { .. } => None,
        }
    }

    /// Whether the server with this ordinal replicates from a primary.
    #[must_use]
    pub fn is_replica(self, ordinal: Ordinal) -> bool {
        match self {
            Self::Replication { primary, .. } => primary != ordinal,
            Self::ExternalPrimary => true,
            Self::Galera { .. } | Self::SingleServer | Self::UnknownWithServerDown { .. } => false,
        }
    }

    /// Checks that every member except those in `excluded` can serve clients and is in sync with
    /// the others. A pod's Ready condition does not prove that.
    ///
    /// # Errors
    /// A message for the user that says which condition is not met yet.
    pub(crate) fn verify_healthy(
        self,
        snapshot: &Snapshot,
        excluded: &BTreeSet<Ordinal>,
    ) -> Result<(), WaitReason> {
        self.verify_healthy_with_lag(snapshot, excluded, MAX_LAG_SECONDS)
    }

    /// Checks that every member except those in `excluded` is healthy, allowing a replica to lag by
    /// up to `max_lag_seconds`.
    ///
    /// # Errors
    /// A message for the user that says which condition is not met yet.
    pub(crate) fn verify_healthy_with_lag(
        self,
        snapshot: &Snapshot,
        excluded: &BTreeSet<Ordinal>,
        max_lag_seconds: u64,
    ) -> Result<(), WaitReason> {
        let mut leftovers = snapshot.members.iter().filter(|(ordinal, _)| {
            !snapshot.is_desired(**ordinal)
                && !snapshot.workload_of(**ordinal).has_stalled_rollout()
        });
        if let Some(pod) = leftovers.find_map(|(_, member)| member.pod.as_ref()) {
            return Err(WaitReason::new(format!(
                "{} still exists, but its ordinal is not in the {} any more",
                pod.name,
                snapshot.target_workload().kind
            )));
        }

        let is_checked = |ordinal: &Ordinal| match self {
            Self::UnknownWithServerDown { ordinal: only } => *ordinal == only,
            Self::Galera { .. }
            | Self::Replication { .. }
            | Self::ExternalPrimary
            | Self::SingleServer => true,
        };
        let checked_members: BTreeSet<Ordinal> = snapshot
            .desired_ordinals()
            .filter(|ordinal| !excluded.contains(ordinal) && is_checked(ordinal))
            .collect();
        for ordinal in &checked_members {
            verify_server_responds(snapshot, *ordinal)?;
        }

        match self {
            Self::Galera { state_uuid } => {
                verify_component_allowing_arbitrator(snapshot, &checked_members, state_uuid)?;
            }
            Self::Replication {
                primary,
                was_writable,
            } => {
                // A single server has no replicas yet.
                if snapshot.desired_member_count() > 1 {
                    verify_replicas_follow(snapshot, primary)?;
                }
                for ordinal in checked_members
                    .iter()
                    .filter(|ordinal| **ordinal != primary)
                {
                    verify_follows_primary(snapshot, *ordinal, primary)?;
                    verify_lag_within(snapshot, *ordinal, max_lag_seconds)?;
                }
                verify_still_primary(snapshot, primary, was_writable)?;
            }
            Self::ExternalPrimary => {
                for ordinal in &checked_members {
                    verify_replication_runs(
                        snapshot,
                        *ordinal,
                        "the primary outside of this StatefulSet",
                    )?;
                    verify_lag_within(snapshot, *ordinal, max_lag_seconds)?;
                }
            }
            Self::SingleServer | Self::UnknownWithServerDown { .. } => {}
        }

        checked_members
            .iter()
            .try_for_each(|ordinal| verify_pod_ready(snapshot, *ordinal))
    }

    /// Checks that the cluster was stable between two snapshots taken several seconds apart. Every
    /// replica must also have applied the transactions that the primary had in the first snapshot,
    /// which a reported lag of 0 does not prove.
    ///
    /// # Errors
    /// A message for the user that says what changed, or which replica is behind.
    pub fn verify_stable_between(
        self,
        first: &Snapshot,
        second: &Snapshot,
    ) -> Result<(), WaitReason> {
        if let Some(change) = compare_snapshots(first, second).changes.into_iter().next() {
            return Err(WaitReason::new(change));
        }

        let primary = match self {
            Self::Replication { primary, .. } => primary,
            Self::ExternalPrimary => {
                return describe_lagging_replica(first, second)
                    .map_or(Ok(()), |replica| Err(WaitReason::new(replica)));
            }
            Self::Galera { .. } | Self::SingleServer | Self::UnknownWithServerDown { .. } => {
                return Ok(());
            }
        };
        let primary_position =
            responding_server(first, primary).map(|server| &server.gtid_variables.binlog_pos);
        let primary_position = primary_position.ok_or_else(|| {
            WaitReason::new(format!(
                "the GTID position of {} some seconds ago is unknown",
                first.pod_name(primary)
            ))
        })?;

        for (ordinal, _) in second
            .expected_members()
            .filter(|(ordinal, _)| *ordinal != primary)
        {
            let Some(replica) =
                responding_server(second, ordinal).filter(|server| !server.is_delayed())
            else {
                continue;
            };
            let is_behind = primary_position.0.values().any(|gtid| {
                let applied = replica.gtid_variables.slave_pos.0.get(&gtid.domain);
                applied.is_none_or(|applied| applied.sequence < gtid.sequence)
            });
            if is_behind {
                let name = second.pod_name(ordinal);
                let source = second.pod_name(primary);
                return Err(WaitReason::new(format!(
                    "{name} has not yet applied the transactions that {source} had some seconds ago"
                )));
            }
        }

        Ok(())
    }
}

/// The refusal to restart the only Galera member. It would find no other member to join, so the
/// cluster would have to be bootstrapped again.
fn single_member_restart_refusal(snapshot: &Snapshot, verb: &str) -> Refusal {
    let name = &snapshot.target.name;
    single_member_refusal(name, verb, "stop and start it")
        .suggest(Verb::Stop, name)
        .suggest(Verb::Start, name)
}

/// The refusal to upgrade a Galera cluster of one member to `image`. `None` for any other cluster.
pub(crate) fn refuse_single_member_upgrade(snapshot: &Snapshot, image: &str) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;

    // `start` would bring back what was stopped, with the image that it had.
    (snapshot.desired_member_count() < 2 && Topology::from_snapshot(snapshot) == Topology::Galera)
        .then(|| {
            single_member_refusal(name, "upgrade", "change its image and recover it")
                .with_command(NextCommand::set_image(set, image))
                .suggest(Verb::Recover, name)
        })
}

fn single_member_refusal(name: &str, verb: &str, instead: &str) -> Refusal {
    let summary = format!(
        "{name} is a Galera cluster of one member, which after its {verb} would find no other \
         member: {instead} instead"
    );
    Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
}

/// The step that makes a primary writable again.
pub(crate) fn make_writable_step(snapshot: &Snapshot, primary: Ordinal) -> Step {
    let pod = snapshot.pod_name(primary);
    let description = (
        format!("make {pod} writable again"),
        ": its configuration starts it read-only, and all others still replicate from it",
    );
    Step::new(
        StepId::MakeWritable(primary),
        description,
        Action::MakeWritable { ordinal: primary },
    )
}

/// Checks that the member has a running pod and that its server responds.
pub(crate) fn verify_server_responds(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<(), WaitReason> {
    let name = snapshot.pod_name(ordinal);
    let member = snapshot
        .members
        .get(&ordinal)
        .filter(|member| member.pod.is_some());
    let member = member.ok_or_else(|| WaitReason::new(format!("{name} has no pod yet")))?;

    if member
        .pod
        .as_ref()
        .is_some_and(|pod| pod.deletion_timestamp.is_some())
    {
        return Err(WaitReason::new(format!("{name} is stopping")));
    }
    if let Some(why) = member
        .pod
        .as_ref()
        .and_then(|pod| pod.unscheduled_reason.as_ref())
    {
        return Err(WaitReason::new(format!(
            "{name} cannot be scheduled: {why}"
        )));
    }

    member
        .server
        .as_result()
        .map(drop)
        .map_err(|why| WaitReason::for_server(&name, Some(member), why))
}

pub(crate) fn verify_pod_ready(snapshot: &Snapshot, ordinal: Ordinal) -> Result<(), WaitReason> {
    let pod = member_pod(snapshot, ordinal);
    if pod.is_some_and(|pod| pod.is_ready) {
        return Ok(());
    }

    let events = snapshot.objects.events.known();
    let probe_failure = pod.zip(events).and_then(|(pod, events)| {
        let failures = pod.events_with_reason(events, "Unhealthy");
        let latest = failures.max_by_key(|event| event.last_seen_at)?;
        // Probes fail a few times during every start.
        (latest.count > 3)
            .then(|| format!(": {}", redact_log_line(&latest.message.replace('\n', " "))))
    });
    Err(WaitReason::new(format!(
        "{} is not Ready yet{}",
        snapshot.pod_name(ordinal),
        probe_failure.unwrap_or_default()
    )))
}

/// Checks that every replica replicates from `primary`, directly or through another replica.
/// Running threads and a lag of 0 do not prove that, because the source may be another server.
pub(crate) fn verify_replicas_follow(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<(), WaitReason> {
    match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(found),
        } if found == primary && all_replicas_follow(snapshot, primary) => Ok(()),
        _ => Err(WaitReason::new(format!(
            "not every replica replicates from {} now",
            snapshot.pod_name(primary)
        ))),
    }
}

/// Whether a server of the StatefulSet replicates from another server of the same StatefulSet.
fn has_internal_replication(snapshot: &Snapshot) -> bool {
    let sources = |ordinal: Ordinal, server: &Server| -> Vec<ReplicationSource> {
        server
            .channels
            .iter()
            .map(|channel| resolve_channel_source(snapshot, ordinal, channel))
            .collect()
    };
    let is_internal = |source: &ReplicationSource| matches!(source, ReplicationSource::Pod(_));

    snapshot.expected_members().any(|(ordinal, _)| {
        responding_server(snapshot, ordinal)
            .is_some_and(|server| sources(ordinal, server).iter().any(is_internal))
    })
}

/// Describes the first replica that, in `second`, has still not applied the transactions that it
/// had received in `first`. Used when the primary is outside the StatefulSet, where its position
/// cannot be read.
#[must_use]
pub(crate) fn describe_lagging_replica(first: &Snapshot, second: &Snapshot) -> Option<String> {
    second.expected_ordinals().find_map(|ordinal| {
        let earlier = responding_server(first, ordinal)?;
        let later = responding_server(second, ordinal).filter(|server| !server.is_delayed())?;
        let channel = earlier
            .channels
            .iter()
            .find(|channel| !later.gtid_variables.slave_pos.covers(&channel.gtid_io_pos))?;
        let name = second.pod_name(ordinal);
        let received = &channel.gtid_io_pos;
        Some(format!(
            "{name} is at {} and has not applied {received} yet",
            later.gtid_variables.slave_pos
        ))
    })
}

/// Checks that a replica replicates from `primary`, and is read-only unless its configuration says
/// otherwise.
fn verify_follows_primary(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Result<(), WaitReason> {
    verify_replication_runs(snapshot, ordinal, &snapshot.pod_name(primary))
}

fn verify_replication_runs(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    source: &str,
) -> Result<(), WaitReason> {
    let name = snapshot.pod_name(ordinal);
    let Some(replica) = responding_server(snapshot, ordinal) else {
        return Err(WaitReason::new(format!("{name} does not respond")));
    };

    if replica.channels.is_empty() {
        return Err(WaitReason::new(format!(
            "{name} does not replicate from any server"
        )));
    }
    if let Some(channel) = replica
        .channels
        .iter()
        .find(|channel| !channel.is_running())
    {
        return Err(WaitReason::new(format!(
            "replication from {source} does not run on {name}{}",
            channel.error_suffix()
        )));
    }

    if !replica.read_only && !starts_writable(snapshot, ordinal) {
        return Err(WaitReason::new(format!(
            "{name} accepts writes, although {source} is the primary"
        )));
    }
    Ok(())
}

/// Checks that a replica lags by at most `max_lag_seconds`.
pub(crate) fn verify_lag_within(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    max_lag_seconds: u64,
) -> Result<(), WaitReason> {
    match replica_lag_seconds(snapshot, ordinal) {
        Some(lag) if lag > max_lag_seconds => Err(WaitReason::new(format!(
            "{} is {lag} s behind",
            snapshot.pod_name(ordinal)
        ))),
        _ => Ok(()),
    }
}

/// The lag of a replica in seconds, without channels that are delayed on purpose.
#[must_use]
pub(crate) fn replica_lag_seconds(snapshot: &Snapshot, ordinal: Ordinal) -> Option<u64> {
    let channels = responding_server(snapshot, ordinal)?
        .channels
        .iter()
        .filter(|channel| channel.delay_seconds == 0);
    channels.filter_map(|channel| channel.lag_seconds).max()
}

/// Checks that the primary responds and has no replication source. If `was_writable` is set, it
/// must also still be writable.
pub(crate) fn verify_still_primary(
    snapshot: &Snapshot,
    primary: Ordinal,
    was_writable: bool,
) -> Result<(), WaitReason> {
    let name = snapshot.pod_name(primary);
    match responding_server(snapshot, primary) {
        None => Err(WaitReason::new(format!("{name} does not respond"))),
        Some(server) if !server.channels.is_empty() => Err(WaitReason::new(format!(
            "the primary {name} replicates from another server now"
        ))),
        Some(server) if server.read_only && was_writable => {
            Err(WaitReason::new(format!("the primary {name} is read-only")))
        }
        Some(_) => Ok(()),
    }
}

/// Why a pod's server cannot start, if waiting will not help.
#[must_use]
pub(crate) fn permanent_start_failure(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    const PERMANENT_WAITING_REASONS: [&str; 8] = [
        "ImagePullBackOff",
        "ErrImagePull",
        "ErrImageNeverPull",
        "InvalidImageName",
        "CreateContainerConfigError",
        "CreateContainerError",
        "RunContainerError",
        "CrashLoopBackOff",
    ];

    let member = snapshot.members.get(&ordinal)?;
    let pod = member
        .pod
        .as_ref()
        .filter(|pod| pod.deletion_timestamp.is_none())?;
    let permanent_reason = |state: &ContainerState| match state {
        ContainerState::Waiting { reason, message }
            if PERMANENT_WAITING_REASONS.contains(&reason.as_str()) =>
        {
            Some(if message.is_empty() {
                reason.clone()
            } else {
                format!("{reason} ({message})")
            })
        }
        _ => None,
    };
    let containers = pod.init_containers.iter().chain(&pod.containers);
    let waiting_reason = containers
        .into_iter()
        .find_map(|container| permanent_reason(&container.state))?;

    // The container's last exit says more than the reason why it is waiting.
    let end = database_container(snapshot, member)
        .and_then(|container| container.last_termination.as_ref());
    let end = end.map_or_else(String::new, |end| {
        format!(
            "; it ended with exit code {} ({})",
            end.exit_code, end.reason
        )
    });
    let log = snapshot
        .failing_containers
        .iter()
        .find(|log| log.pod == pod.name);
    let message = log.map_or_else(String::new, |log| log_message_suffix(&log.failure));
    Some(format!("{waiting_reason}{end}{message}"))
}
