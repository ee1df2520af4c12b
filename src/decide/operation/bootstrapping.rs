//! From a stopped cluster to a whole one. The bootstrap node starts in a pod outside of the StatefulSet (safety A6). The StatefulSet starts
//! the members above it, or those below, one by one. Then the bootstrap pod shuts down, and the StatefulSet starts the rest, the bootstrap
//! node included (safety A7, A8).
//!
//! The bootstrap node is chosen elsewhere: [`super::start`] takes it from the record of a stop, [`super::recover`] elects it.

use std::collections::BTreeSet;

use crate::decide::helper::TrialResult;
use crate::decide::recover::{Route, route};
use crate::decide::rules::galera::NO_PRIMARY_SEEN;
use crate::decide::rules::operations as rules;
use crate::model::galera::{Groups, OtherMemberKind};
use crate::model::grastate::Grastate;
use crate::model::kubernetes::{ContainerState, Pod};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::wsrep::ClusterStatus;

use super::action::{Action, Range};
use super::alone::{self, is_alone};
use super::bootstrap::bootstrap_name;
use super::gates::{AGREE, JOIN, LEAVE, galera, leaving, together_with_outsiders, wait};
use super::hold::hold;
use super::init_containers::after_blocked_start;
use super::memo::Memo;
use super::plan::{Decision, Plan, Refusal, Step};
use super::procedure::Completion;
use super::rebuild::volume;
use super::recover::{reading, starts_with};
use super::stopped::{BootstrapNode, Closed};

/// The bootstrap pod, if it exists.
fn bootstrap_pod(seen: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    let pod = seen.members.get(&ordinal)?.pod.as_ref()?;
    (pod.name == bootstrap_name(&seen.target.name, ordinal)).then_some(pod)
}

/// What to do once the bootstrap node is known, up to the last step. `None`: it was not started yet.
pub(super) fn onward(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Option<Decision> {
    Some(progress(seen, memo, bootstrap_node, now)?.then(afterwards(seen, memo)))
}

/// The same, until all members are back.
fn progress(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Option<Decision> {
    if is_alone(memo) {
        return alone::progress(seen, bootstrap_node, now);
    }
    let pod = bootstrap_pod(seen, bootstrap_node.ordinal);
    if pod.is_none() && starts_by_itself(memo) {
        return started_together(seen, memo, bootstrap_node, now);
    }
    if let Some(pod) = pod.filter(|pod| pod.deletion.is_some()) {
        return Some(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    if let Some(decision) =
        pod.and_then(|pod| after_blocked_start(seen, memo, bootstrap_node.ordinal, pod))
    {
        return Some(decision);
    }
    if pod.is_some_and(|pod| end_of(seen, pod).is_none()) {
        return Some(with_bootstrap_node(seen, memo, bootstrap_node, now));
    }
    if now.replicas == 0 && pod.is_some() {
        return Some(over(seen, memo, bootstrap_node, now, pod));
    }
    if let Some(other) =
        leaving(seen, now).filter(|other| pod.is_none_or(|pod| pod.name != other.name))
    {
        return Some(wait(format!("{} is stopping", other.name), LEAVE));
    }
    (now.replicas > 0).then(|| without_bootstrap_node(seen, memo, bootstrap_node, now, pod))
}

/// Whether the start program of the pods starts no server before all members have reported, as the trial has shown. Then it chooses itself
/// which one bootstraps, by the state files, which are written before.
const fn starts_by_itself(memo: &Memo) -> bool {
    matches!(memo.trial, Some(TrialResult::Unclear(_))) && !memo.bootstrapped
}

/// `None`: no member was started yet.
fn started_together(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Option<Decision> {
    if let Some(pod) = leaving(seen, now) {
        return Some(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    (now.replicas > 0).then(|| {
        match together_with_outsiders(
            seen,
            &memo.range.ordinals().collect(),
            bootstrap_node.state_uuid,
        ) {
            Ok(()) => Decision::Done,
            Err(why) => wait(why, JOIN),
        }
    })
}

/// The server of the bootstrap pod has ended: the other members serve without it, until all are back (safety A8). `ended`: that pod, if it
/// still exists.
fn without_bootstrap_node(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
    ended: Option<&Pod>,
) -> Decision {
    let limit = if now == beside(memo, bootstrap_node, others(memo, bootstrap_node)) {
        AGREE
    } else {
        JOIN
    };
    match together_with_outsiders(seen, &now.ordinals().collect(), bootstrap_node.state_uuid) {
        Ok(()) => {
            let mut steps: Vec<Step> = ended
                .map(|pod| remove(pod, bootstrap_node))
                .into_iter()
                .collect();
            steps.extend(take_over(seen, memo, now));
            if steps.is_empty() {
                Decision::Done
            } else {
                Decision::Go(Plan {
                    steps,
                    ..Plan::default()
                })
            }
        }
        Err(why) if Groups::of(seen).primaries().next().is_some() => {
            restart(seen, memo, now).unwrap_or_else(|| wait(why, limit))
        }
        Err(_) => over(seen, memo, bootstrap_node, now, ended),
    }
}

/// No member is Primary any more. Clients may have written in the meantime, so the earlier election does not count: all data directories
/// are read again, and a new election follows (safety A8).
fn over(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
    ended: Option<&Pod>,
) -> Decision {
    if let Some(twice) = ended.filter(|_| memo.begun_again) {
        return Decision::Refuse(ends_always(seen, Some(twice)));
    }
    if now.replicas > 0 {
        match route(seen) {
            Route::Wait { why, limit, .. } => return wait(why, limit),
            Route::Refused(finding) if finding.rule == &NO_PRIMARY_SEEN => {
                return wait(finding.summary, AGREE);
            }
            Route::Refused(finding) => return Decision::Refuse(Refusal::of(&finding)),
            Route::Nothing | Route::Rebuild(_) | Route::Bootstrap { .. } => {}
        }
    }
    if memo.begun_again {
        return Decision::Refuse(ends_always(seen, None));
    }
    let mut steps = Vec::new();
    if now.replicas > 0 {
        let say = "set replicas to 0: no member is Primary any more, and no server may start during the next steps";
        steps.push(Step {
            undo: None,
            ..Step::range("stop every pod again", say, now, now.with(0))
        });
    }
    steps.extend(begin_again(memo, ended.map(|_| bootstrap_node.ordinal)));
    Decision::Go(Plan {
        steps,
        ..Plan::default()
    })
}

/// Back to reading and to an election. `ended`: the ordinal whose bootstrap pod still exists.
pub(super) fn begin_again(memo: &Memo, ended: Option<Ordinal>) -> Vec<Step> {
    let say = "discard the election: the server of the bootstrap node has ended, and no member is Primary";
    let mut steps = vec![Step::new("begin again", say, Action::BeginAgain { ended })];
    steps.extend(reading(memo.range.ordinals().collect()));
    steps
}

/// The cluster was lost twice after its bootstrap: another attempt would end in the same way. `pod`: the bootstrap pod, if its server has
/// ended.
fn ends_always(seen: &Snapshot, pod: Option<&Pod>) -> Refusal {
    let name = &seen.target.name;
    let summary = match pod {
        Some(pod) => format!(
            "the server in {} has ended again, and no other member is Primary",
            pod.name
        ),
        None => format!(
            "{name} was bootstrapped twice, and each time no member was Primary any more soon after"
        ),
    };
    let refusal = Refusal::new(&rules::BOOTSTRAP_ENDED, summary);
    let refusal = match pod {
        Some(pod) => refusal
            .because(end_of(seen, pod))
            .kubectl(&format!("logs {}", pod.name)),
        None => refusal.plugin(&format!("status {name}")),
    };
    refusal.plugin(&format!("operation resume {name}"))
}

/// The range of the StatefulSet beside the bootstrap node: `joined` of the members above it, or of those below if there are more.
pub(super) fn beside(memo: &Memo, bootstrap_node: BootstrapNode, joined: u32) -> Range {
    let (first, above) = (bootstrap_node.ordinal.0, above(memo, bootstrap_node));
    let lowest = lowest_joiner(memo);
    let start = if above >= first.saturating_sub(lowest) {
        first + 1
    } else {
        lowest
    };
    Range {
        start,
        replicas: joined,
    }
}

/// The lowest ordinal that can run beside the bootstrap pod: not the one whose host name it has.
fn lowest_joiner(memo: &Memo) -> u32 {
    memo.recovery
        .host
        .map_or(memo.range.start, |host| host.0 + 1)
}

fn above(memo: &Memo, bootstrap_node: BootstrapNode) -> u32 {
    (memo.range.start + memo.range.replicas).saturating_sub(bootstrap_node.ordinal.0 + 1)
}

pub(super) fn others(memo: &Memo, bootstrap_node: BootstrapNode) -> u32 {
    above(memo, bootstrap_node).max(bootstrap_node.ordinal.0.saturating_sub(lowest_joiner(memo)))
}

/// How the server of the pod ended, if it has. Other containers may end at any time: nothing restarts them in this pod.
fn end_of(seen: &Snapshot, pod: &Pod) -> Option<String> {
    let name = &seen.objects.stateful_set.layout.container;
    match &pod
        .containers
        .iter()
        .find(|container| container.name == *name)?
        .state
    {
        ContainerState::Terminated(end) => Some(format!(
            "container {name}: {} (exit code {})",
            end.reason, end.exit_code
        )),
        _ => None,
    }
}

fn remove(pod: &Pod, bootstrap_node: BootstrapNode) -> Step {
    let say = format!("delete the pod {}: its server has ended", pod.name);
    Step::new(
        format!("remove {}", pod.name),
        say,
        Action::EndBootstrap {
            ordinal: bootstrap_node.ordinal,
        },
    )
}

fn with_bootstrap_node(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Decision {
    if let Some(step) = stop_second(seen, bootstrap_node, now) {
        return Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        });
    }
    let members: BTreeSet<Ordinal> = now.ordinals().chain([bootstrap_node.ordinal]).collect();
    match together_with_outsiders(seen, &members, bootstrap_node.state_uuid) {
        Err(why) => restart(seen, memo, now).unwrap_or_else(|| wait(why, JOIN)),
        Ok(()) => match unnamed(seen, memo, bootstrap_node, now) {
            Some(why) => wait(why, JOIN),
            None => Decision::Go(Plan {
                steps: joining(seen, memo, bootstrap_node, now.replicas),
                ..Plan::default()
            }),
        },
    }
}

/// Why a joiner would not find the bootstrap node: without `publishNotReadyAddresses`, a pod has its name in DNS only while it is Ready. A
/// server that finds no member exits, and loses the position in its `grastate.dat`.
fn unnamed(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Option<String> {
    let services = seen.objects.services.known().ok()?;
    let own = services
        .iter()
        .find(|service| service.name == seen.objects.stateful_set.service_name)?;
    let pod = bootstrap_pod(seen, bootstrap_node.ordinal)?;
    let is_first = now.replicas == 0 && !own.publishes_not_ready && !memo.recovery.holds;
    (is_first && !pod.ready).then(|| {
        format!(
            "{} is not Ready yet, and the next member finds it by its name only then",
            pod.name
        )
    })
}

/// A joiner whose server has left the group for good does not rejoin by itself. A restart cures that, and is tried once: seen on 11.8 after
/// an SST over data with a higher seqno ("Receiving IST failed, node restart required").
fn restart(seen: &Snapshot, memo: &Memo, now: Range) -> Option<Decision> {
    let gone = |ordinal: &Ordinal| {
        galera(seen, *ordinal)
            .is_some_and(|galera| galera.status.cluster_status == ClusterStatus::Disconnected)
    };
    let joiner = now
        .ordinals()
        .find(|ordinal| gone(ordinal) && !memo.restarted.contains(ordinal))?;
    let pod = seen.pod_name(joiner);
    let say = format!("restart {pod}: its server has left the group and does not rejoin by itself");
    let step = Step::new(
        format!("restart {pod}"),
        say,
        Action::DeletePods {
            ordinals: vec![joiner],
        },
    );
    Some(Decision::Go(Plan {
        steps: vec![Step {
            unasked: true,
            ..step
        }],
        ..Plan::default()
    }))
}

/// A joiner that is Primary without the bootstrap node is a second cluster: it is stopped at once.
fn stop_second(seen: &Snapshot, bootstrap_node: BootstrapNode, now: Range) -> Option<Step> {
    let groups = Groups::of(seen);
    let own = groups
        .primaries()
        .find(|one| one.ordinals.contains(&bootstrap_node.ordinal))?;
    // After a network partition, the bootstrap node still counts those that it cannot reach.
    let is_counted = |ordinal: &Ordinal| {
        own.others
            .iter()
            .any(|other| other.who == OtherMemberKind::Elsewhere(*ordinal))
    };
    let apart = groups
        .primaries()
        .filter(|one| !one.ordinals.contains(&bootstrap_node.ordinal) && one.others.is_empty());
    let strays = apart
        .flat_map(|one| &one.ordinals)
        .copied()
        .filter(|ordinal| !is_counted(ordinal));
    // The StatefulSet can only stop the newest ones, from one ordinal on.
    let first = strays
        .filter(|ordinal| now.ordinals().any(|one| one == *ordinal))
        .min()?;
    let pod = seen.pod_name(first);
    let beside: Vec<String> = now
        .ordinals()
        .filter(|ordinal| *ordinal > first)
        .map(|ordinal| seen.pod_name(ordinal))
        .collect();
    let beside = if beside.is_empty() {
        String::new()
    } else {
        format!(" ({} stops with it)", beside.join(", "))
    };
    let say =
        format!("stop {pod} again: it bootstrapped a second cluster instead of joining{beside}");
    let step = Step::range(
        format!("stop the second cluster in {pod}"),
        say,
        now,
        now.with(first.0 - now.start),
    );
    Some(Step {
        emergency: true,
        undo: None,
        ..step
    })
}

/// Every step from `now`, while no server runs, to the whole cluster.
pub(super) fn bootstrapping(
    seen: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    now: Range,
) -> Vec<Step> {
    if is_alone(memo) {
        return alone::steps(seen, memo, bootstrap_node, now);
    }
    if starts_by_itself(memo) {
        let say = "start all members at once: their start program waits until all have reported, and then bootstraps one of them by itself";
        return vec![Step::range("start all members", say, now, memo.range).without_return()];
    }
    let (first, idle) = (
        seen.pod_name(bootstrap_node.ordinal),
        beside(memo, bootstrap_node, 0),
    );
    let mut steps = Vec::new();
    if now != idle {
        let say = format!(
            "set ordinals.start to {}, so that the StatefulSet leaves out {first}; no pod starts yet",
            idle.start
        );
        steps.push(Step::range(format!("set {first} apart"), say, now, idle));
    }
    let pod = bootstrap_name(&seen.target.name, bootstrap_node.ordinal);
    let holds = memo.recovery.holds;
    let clients = if holds {
        "no Service sends clients to it (--hold-traffic)"
    } else {
        "clients can connect when it is Ready"
    };
    let say =
        format!("bootstrap the cluster in the pod {pod}, on the volume of {first}; {clients}");
    let found = Action::Bootstrap {
        ordinal: bootstrap_node.ordinal,
        holds,
        host: memo.recovery.host,
    };
    steps.push(Step::new(format!("found in {pod}"), say, found).without_return());
    steps.extend(joining(seen, memo, bootstrap_node, 0));
    steps
}

/// Every step from a bootstrap pod with `joined` other members to the whole cluster.
fn joining(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode, joined: u32) -> Vec<Step> {
    let first = seen.pod_name(bootstrap_node.ordinal);
    let mut steps = Vec::new();
    if joined == 0 {
        steps.extend(hold(seen, memo, bootstrap_node.ordinal));
    }
    let rejoining = rejoining(seen, memo, bootstrap_node);
    let mut joined = joined;
    while joined < others(memo, bootstrap_node) {
        let from = beside(memo, bootstrap_node, joined);
        let next = Ordinal(from.start + joined);
        steps.extend(discard_given_up_data(seen, memo, next));
        let rest = beside(memo, bootstrap_node, others(memo, bootstrap_node))
            .ordinals()
            .skip_while(|ordinal| *ordinal <= next);
        let beside_it =
            rest.take_while(|ordinal| rejoining.contains(&next) && rejoining.contains(ordinal));
        let pods: Vec<String> = std::iter::once(next)
            .chain(beside_it)
            .map(|ordinal| seen.pod_name(ordinal))
            .collect();
        joined += u32::try_from(pods.len()).unwrap_or(u32::MAX);
        let (pods, they_are) = (
            pods.join(", "),
            if pods.len() == 1 { "it is" } else { "they are" },
        );
        let say = format!("start {pods}, and wait until {they_are} Synced with {first}");
        steps.push(Step {
            undo: None,
            ..Step::range(
                format!("start {pods}"),
                say,
                from,
                beside(memo, bootstrap_node, joined),
            )
        });
    }
    let pod = bootstrap_name(&seen.target.name, bootstrap_node.ordinal);
    let say = format!("shut {pod} down gracefully: the other members keep the cluster running");
    steps.push(Step::new(
        format!("end {pod}"),
        say,
        Action::EndBootstrap {
            ordinal: bootstrap_node.ordinal,
        },
    ));
    steps.extend(take_over(
        seen,
        memo,
        beside(memo, bootstrap_node, others(memo, bootstrap_node)),
    ));
    steps
}

/// Members that require no copy of the data, by the state files with which they start: they join at the same time. A copy occupies its
/// donor, so members that require one join one by one.
fn rejoining(seen: &Snapshot, memo: &Memo, bootstrap_node: BootstrapNode) -> BTreeSet<Ordinal> {
    if memo.recovery.files.is_empty() {
        let has_position =
            |closed: &Closed| closed.left() && closed.state_uuid == bootstrap_node.state_uuid;
        return memo
            .closed
            .iter()
            .filter(|(_, closed)| has_position(closed))
            .map(|(ordinal, _)| *ordinal)
            .collect();
    }
    let has_position =
        |state: &Grastate| state.seqno.is_some() && state.uuid == bootstrap_node.state_uuid;
    starts_with(seen, memo, bootstrap_node)
        .into_iter()
        .filter(|(_, state)| has_position(state))
        .map(|(ordinal, _)| ordinal)
        .collect()
}

/// The steps before the start of a member whose data was given up. A volume that is lost with its
/// node is replaced, because no pod could ever start on it.
fn discard_given_up_data(seen: &Snapshot, memo: &Memo, ordinal: Ordinal) -> Vec<Step> {
    if !memo.recovery.unread.contains_key(&ordinal) {
        return Vec::new();
    }

    let replacement = match volume::lost(seen, ordinal) {
        Ok(Ok(lost)) => volume::replace(seen, ordinal, &lost).ok(),
        Ok(Err(_)) | Err(_) => None,
    };
    replacement.unwrap_or_else(|| mark(seen, memo, ordinal).into_iter().collect())
}

/// A member whose data could not be read and was given up is marked before its server starts, so that it takes an SST. With a position of
/// its own it might take an IST and keep rows that no other member has, and nothing would show them. A deleted PVC returns empty and
/// requires no mark.
fn mark(seen: &Snapshot, memo: &Memo, ordinal: Ordinal) -> Option<Step> {
    let set = &seen.objects.stateful_set;
    let own: Vec<String> = set.claims_of(ordinal).collect();
    if seen
        .objects
        .claims
        .known()
        .is_ok_and(|claims| !claims.iter().any(|claim| own.contains(&claim.name)))
    {
        return None;
    }
    // That of the others: all have the same pod template.
    let read = memo
        .recovery
        .files
        .values()
        .next()
        .map(|disk| disk.datadir.clone());
    let datadir = read
        .or_else(|| set.layout.mounts.first().map(|mount| mount.path.clone()))
        .unwrap_or_default();
    let pod = seen.pod_name(ordinal);
    let claims = own.join(", ");
    let say = format!(
        "mark the data of {pod}, which was given up, as invalid, so that its server takes an SST (if the volume is lost for good, delete \
         the PVC {claims} and resume)"
    );
    Some(Step::new(
        format!("mark {pod}"),
        say,
        Action::Reset {
            ordinal,
            datadir,
            pod: None,
        },
    ))
}

/// Every step from the members beside the bootstrap node to the full range, one ordinal at a time.
fn take_over(seen: &Snapshot, memo: &Memo, now: Range) -> Vec<Step> {
    let (mut now, mut steps) = (now, Vec::new());
    while now != memo.range && now.replicas < memo.range.replicas {
        let more = now.replicas + 1;
        let (to, pod) = if now.start > memo.range.start {
            (
                Range {
                    start: now.start - 1,
                    replicas: more,
                },
                Ordinal(now.start - 1),
            )
        } else {
            (now.with(more), Ordinal(now.start + now.replicas))
        };
        steps.extend(discard_given_up_data(seen, memo, pod));
        let pod = seen.pod_name(pod);
        let say = format!("let the StatefulSet start {pod}, and wait until it is Synced");
        steps.push(Step {
            undo: None,
            ..Step::range(format!("start {pod}"), say, now, to)
        });
        now = to;
    }
    steps
}

/// The last steps, when every member is back.
pub(super) fn afterwards(seen: &Snapshot, memo: &Memo) -> Vec<Step> {
    let mut steps = Vec::new();
    if memo.deleted_claims && !seen.objects.stateful_set.deletes_claims_when_scaled {
        steps.push(Step::restore_when_scaled());
    }
    if !memo.recorded {
        steps.push(Step::new(
            "forget the stop",
            "remove the record of the stop",
            Action::Forget,
        ));
    }
    steps
}

/// After a second cluster was stopped, the operation continues only when the user resumes it.
pub(super) fn second_cluster(seen: &Snapshot, step: &str) -> Refusal {
    let name = &seen.target.name;
    Refusal::new(
        &rules::SECOND_CLUSTER,
        format!("a pod of {name} bootstrapped a second cluster and was stopped again"),
    )
    .because([format!("step: {step}")])
    .plugin(&format!("status {name}"))
    .plugin(&format!("operation resume {name}"))
}

/// The result of a start or a recovery.
pub(super) fn running(seen: &Snapshot) -> Completion {
    let name = &seen.target.name;
    // A single member gets a new state UUID if its first start fails, see `alone`.
    if seen.objects.stateful_set.replicas == 1 {
        return Completion::new(format!(
            "{name} is running: its member is Synced in a primary component."
        ));
    }
    Completion::new(format!(
        "{name} is running: all members are Synced in one primary component, with the same state UUID as before."
    ))
}
