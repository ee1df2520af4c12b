//! What must be true before the next step.

use std::collections::BTreeSet;
use std::time::Duration;

use uuid::Uuid;

use crate::decide::can_stop::{PodContext, StopReason, StopScope, Weight, can_stop};
use crate::decide::exit::unobserved;
use crate::decide::rules::operations as rules;
use crate::model::fact::{Fact, Obstacle, Why};
use crate::model::galera::{Groups, OtherMemberKind};
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::server::{Galera, Server};
use crate::model::snapshot::{Member, Snapshot};
use crate::model::wsrep::{ClusterStatus, LocalState};

use super::action::Range;
use super::manager::steering;
use super::memo::Memo;
use super::plan::{Decision, Refusal};

/// How long the controller may take to act on a change of the StatefulSet.
pub const CONTROLLER: Duration = Duration::from_secs(60);
/// How long a graceful shutdown may take: flushing a large buffer pool takes minutes.
pub const LEAVE: Duration = Duration::from_secs(600);
/// How long the members may take to agree after one has left.
pub const AGREE: Duration = Duration::from_secs(120);
/// How long a member may take to start and join: an SST copies all data.
pub const JOIN: Duration = Duration::from_secs(3600);

/// A wait.
pub fn wait(why: impl Into<String>, limit: Duration) -> Decision {
    Decision::Wait {
        why: why.into(),
        limit,
    }
}

/// Whether every required fact is known.
///
/// # Errors
/// Why one of them is not.
pub fn observed(seen: &Snapshot) -> Result<(), Why> {
    let Some(gap) = unobserved(seen).needed.into_iter().next() else {
        return Ok(());
    };
    Err(match (gap.pod, gap.why) {
        (None, why) | (_, why @ Why::Forbidden(_)) => why,
        (Some(pod), why) => Why::Failed(format!("{pod}: {why}")),
    })
}

/// Whether exactly `members` form the one primary component with the state UUID `history`, and all of them are Synced. The members are
/// compared, not their number: a second cluster is Primary and Synced, too (safety A7).
///
/// # Errors
/// What is missing, in words that follow "waiting: ".
pub fn together(seen: &Snapshot, members: &BTreeSet<Ordinal>, history: Uuid) -> Result<(), String> {
    gathered(seen, members, history, |_| false)
}

/// The same, where an arbitrator may be in the group: a vote without data.
///
/// # Errors
/// As [`together`].
pub fn together_or_arbitrated(
    seen: &Snapshot,
    members: &BTreeSet<Ordinal>,
    history: Uuid,
) -> Result<(), String> {
    gathered(seen, members, history, |who| {
        who == OtherMemberKind::Arbitrator
    })
}

/// The same, where members outside of the StatefulSet may have joined, too.
///
/// # Errors
/// As [`together`].
pub fn together_with_outsiders(
    seen: &Snapshot,
    members: &BTreeSet<Ordinal>,
    history: Uuid,
) -> Result<(), String> {
    gathered(seen, members, history, |who| {
        matches!(who, OtherMemberKind::Arbitrator | OtherMemberKind::Stranger)
    })
}

fn gathered(
    seen: &Snapshot,
    members: &BTreeSet<Ordinal>,
    history: Uuid,
    welcome: fn(OtherMemberKind) -> bool,
) -> Result<(), String> {
    for ordinal in members {
        synced(seen, *ordinal, history)?;
    }
    let groups = Groups::of(seen);
    let primaries: Vec<_> = groups.primaries().collect();
    let [one] = primaries[..] else {
        return Err("the members do not see each other in one primary component yet".to_owned());
    };
    if let Some(other) = one.others.iter().find(|other| !welcome(other.who)) {
        return Err(match other.who {
            OtherMemberKind::Arbitrator => "an arbitrator (garbd) is in the group".to_owned(),
            OtherMemberKind::Unresponsive(ordinal) | OtherMemberKind::Elsewhere(ordinal) => {
                format!(
                    "the others still count {} as a member",
                    seen.pod_name(ordinal)
                )
            }
            OtherMemberKind::Stranger => {
                format!(
                    "{} ({}) is in the group, and is not a pod of the StatefulSet",
                    other.name, other.address
                )
            }
        });
    }
    if one.ordinals == *members {
        Ok(())
    } else {
        let names = |set: BTreeSet<&Ordinal>| {
            set.into_iter()
                .map(|ordinal| seen.pod_name(*ordinal))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let more = names(one.ordinals.difference(members).collect());
        let fewer = names(members.difference(&one.ordinals).collect());
        Err(if more.is_empty() {
            format!("{fewer} is not in the primary component")
        } else {
            format!("{more} has not left yet")
        })
    }
}

/// Whether one member is Synced in a primary component with the state UUID `history`, and neither desynced nor in a membership change.
///
/// # Errors
/// What is missing, in words that follow "waiting: ".
pub fn synced(seen: &Snapshot, ordinal: Ordinal, history: Uuid) -> Result<(), String> {
    let name = seen.pod_name(ordinal);
    let member = seen
        .members
        .get(&ordinal)
        .ok_or_else(|| format!("{name} has no pod yet"))?;
    // The bootstrap pod has another name than the member whose volume it uses.
    let name = member.pod.as_ref().map_or(name, |pod| pod.name.clone());
    let server = member
        .server
        .known()
        .map_err(|why| format!("{name}: {why}"))?;
    let galera = server
        .galera
        .as_ref()
        .ok_or_else(|| format!("{name} runs without Galera"))?;
    let status = &galera.status;
    if status.cluster_status != ClusterStatus::Primary {
        return Err(format!("{name} is in no primary component"));
    }
    if status.cluster_state_uuid != history || status.local_state_uuid != history {
        return Err(format!(
            "{name} has the state UUID {}, not {history}",
            status.cluster_state_uuid
        ));
    }
    if status.local_state != LocalState::Synced || !status.ready {
        return Err(format!("{name} is {}", status.state_comment));
    }
    if status.evs_state.as_deref() != Some("OPERATIONAL") {
        return Err(format!("{name} is negotiating the membership of the group"));
    }
    if galera.desync || status.desync_count.is_some_and(|count| count > 0) {
        return Err(format!("{name} is desynced"));
    }
    Ok(())
}

/// A member that bootstrapped a cluster of its own after its restart, instead of joining the others, perhaps by its start script. Its view
/// names no other member, which a network partition does not cause.
pub fn bootstrapped_apart(
    seen: &Snapshot,
    restarted: impl Fn(&Ordinal) -> bool,
) -> Option<Refusal> {
    let groups = Groups::of(seen);
    let mut apart = groups
        .primaries()
        .filter(|one| one.ordinals.len() == 1 && one.others.is_empty());
    let ordinal =
        *apart.find_map(|one| one.ordinals.first().filter(|ordinal| restarted(ordinal)))?;
    (groups.primaries().count() > 1).then(|| {
        let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
        let summary = format!("{pod} bootstrapped a cluster of its own after its restart, instead of joining the others");
        Refusal::new(&rules::BOOTSTRAPPED_APART, summary)
            .because([format!("wsrep_cluster_size on {pod}: 1"), "no other pod is restarted".to_owned()])
            .plugin(&format!("status {name}"))
    })
}

/// The reasons of `can-stop` against a stop, without PodDisruptionBudgets and volumes.
///
/// # Errors
/// There is no reason against it, but a required fact is not known.
pub fn against(seen: &Snapshot, stop: &StopScope) -> Result<Vec<String>, Why> {
    let beside = PodContext {
        budgets: Fact::Unknown(Why::NotAsked),
        volumes: Fact::Unknown(Why::NotAsked),
    };
    let decision = can_stop(seen, stop, &beside);
    let whole = decision.whole.iter().map(|reason| (None, reason));
    let all = || {
        whole.clone().chain(
            decision
                .pods
                .iter()
                .flat_map(|(pod, reasons)| reasons.iter().map(move |one| (Some(pod), one))),
        )
    };
    let told = |(pod, reason): (Option<&Ordinal>, &StopReason)| match pod
        .filter(|_| stop.ordinals.len() > 1)
    {
        Some(pod) => format!("{}: {}", seen.pod_name(*pod), reason.text),
        None => reason.text.clone(),
    };
    let against: Vec<String> = all()
        .filter(|(_, reason)| reason.weight == Weight::Against)
        .map(told)
        .collect();
    match all().find(|(_, reason)| reason.weight == Weight::Unknown) {
        Some(unknown) if against.is_empty() => Err(Why::Failed(told(unknown))),
        _ => Ok(against),
    }
}

/// The grace period of a pod that is deleted, in seconds. `None`: its own. A server that waits for other members ignores SIGTERM until
/// it gives up, and has nothing to close.
pub fn grace(member: &Member) -> Option<u32> {
    // A server that hangs may have open databases, and some file systems do not report their locks.
    let listens_nowhere = matches!(
        &member.server,
        Fact::Unknown(Why::NoSql {
            obstacle: Obstacle::NoSocket,
            ..
        })
    );
    let waits = listens_nowhere && member.files.known().is_ok_and(|disk| disk.unopened);
    waits.then_some(1)
}

/// Whether a member is seen on its way to Synced, and every server that is not is seen to be starting. If all are Synced at the next check,
/// a message has reached every member in between.
pub fn is_joining(seen: &Snapshot) -> bool {
    let starts = |why: &Why| {
        matches!(
            why,
            Why::NotRunning(_)
                | Why::NoSql {
                    obstacle: Obstacle::NoSocket | Obstacle::Starting,
                    ..
                }
        )
    };
    let servers = || seen.expected().map(|(_, member)| member.server.known());
    let is_synced = |server: &Server| {
        server
            .galera
            .as_ref()
            .is_some_and(|galera| galera.status.is_synced())
    };
    servers().all(|server| server.map_or_else(starts, |_| true))
        && servers().any(|server| !server.is_ok_and(is_synced))
}

/// Whether the pod has to be deleted; also one that is stopping already, but has a longer grace period than it needs.
pub fn is_to_delete(seen: &Snapshot, member: &Member) -> bool {
    const SOON: Duration = Duration::from_secs(3);
    let goes_soon = |pod: &Pod| pod.deletion.is_some_and(|until| until <= seen.taken + SOON);
    member
        .pod
        .as_ref()
        .is_some_and(|pod| pod.deletion.is_none() || (grace(member).is_some() && !goes_soon(pod)))
}

/// What the server of one ordinal reports about Galera.
pub fn galera(seen: &Snapshot, ordinal: Ordinal) -> Option<&Galera> {
    match &seen.members.get(&ordinal)?.server {
        Fact::Known(server) => server.galera.as_ref(),
        Fact::Unknown(_) => None,
    }
}

/// The controller has not acted on the last change yet, so the pods may be from before it.
pub fn unobserved_change(seen: &Snapshot) -> Option<Decision> {
    let set = &seen.objects.stateful_set;
    (set.observed_generation < set.generation).then(|| {
        wait(
            "the StatefulSet controller has not seen the last change yet",
            CONTROLLER,
        )
    })
}

/// A pod outside of the range, which the controller is about to stop.
pub fn leaving(seen: &Snapshot, range: Range) -> Option<&Pod> {
    let outside = seen
        .members
        .iter()
        .filter(|(ordinal, _)| !range.ordinals().any(|wanted| wanted == **ordinal));
    outside
        .filter_map(|(_, member)| member.pod.as_ref())
        .next_back()
}

/// The refusal if another client changed what this operation relies on, or the wait if the controller has not seen the last change.
pub fn changed_outside(seen: &Snapshot, memo: &Memo) -> Option<Decision> {
    let set = &seen.objects.stateful_set;
    let now = Range::of(set);
    if !memo.ranges.contains(&now) {
        return Some(Decision::Refuse(other_range(seen, memo, now)));
    }
    if let Some(decision) = steering::changed_outside(seen, memo) {
        return Some(decision);
    }
    if let Some(wait) = unobserved_change(seen) {
        return Some(wait);
    }
    (set.update_revision != memo.revision).then(|| {
        let summary = format!(
            "another client changed the pod template of {} during this operation",
            seen.target.name
        );
        Decision::Refuse(Refusal::new(&rules::CHANGED_OUTSIDE, summary).because([
            format!("status.updateRevision at the beginning: {}", memo.revision),
            format!("status.updateRevision now: {}", set.update_revision),
        ]))
    })
}

fn other_range(seen: &Snapshot, memo: &Memo, now: Range) -> Refusal {
    let wrote = memo.ranges.last().copied().unwrap_or(memo.range);
    let told = |range: Range| {
        format!(
            "replicas {}, ordinals.start {}",
            range.replicas, range.start
        )
    };
    let name = &seen.target.name;
    let refusal = Refusal::new(
        &rules::CHANGED_OUTSIDE,
        format!("another client changed the StatefulSet {name} during this operation; nothing was overwritten"),
    )
    .because([format!("this operation wrote: {}", told(wrote)), format!("the StatefulSet has now: {}", told(now))]);
    // The command that reverts the change, in case it was a mistake. Not during a recovery before the bootstrap: servers may have started
    // by now, and may be the running cluster.
    let checks = memo.recovery.elects() && !memo.bootstrapped;
    let refusal = if now.start == wrote.start && !checks {
        refusal.kubectl(&format!(
            "scale statefulset/{name} --replicas={}",
            wrote.replicas
        ))
    } else {
        refusal
    };
    refusal.plugin(&format!("operation resume {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::healthy_galera;

    /// One member whose server does not respond, for this reason, and has not opened its databases.
    fn with(why: Why) -> Snapshot {
        let mut seen = healthy_galera();
        let member = seen.members.get_mut(&Ordinal(2)).unwrap();
        member.server = Fact::Unknown(why);
        if let Fact::Known(disk) = &mut member.files {
            disk.unopened = true;
        }
        seen
    }

    #[test]
    fn only_a_server_that_is_seen_to_wait_stops_within_a_second_and_proves_something_when_it_joins()
    {
        let no_socket = Why::NoSql {
            obstacle: Obstacle::NoSocket,
            message: String::new(),
        };
        let unresponsive = Why::NoSql {
            obstacle: Obstacle::Unresponsive,
            message: String::new(),
        };
        for (why, waits) in [
            (no_socket, true),
            (unresponsive, false),
            (Why::TimedOut(Duration::from_secs(3)), false),
        ] {
            let seen = with(why);
            assert_eq!(
                (
                    grace(&seen.members[&Ordinal(2)]).is_some(),
                    is_joining(&seen)
                ),
                (waits, waits)
            );
        }
        assert!(!is_joining(&healthy_galera()));
    }
}
