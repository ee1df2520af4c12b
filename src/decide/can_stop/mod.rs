//! Whether pods can be stopped now without harm to their cluster (safety D1, D2, D7, B11).
//!
//! A pod can be stopped if the cluster continues without it even without a graceful shutdown, if no other server depends on it now,
//! and if it can return. If a required fact is unknown, the answer is not yes.

mod galera;
mod replication;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::model::disruption::{Budget, LocalVolume};
use crate::model::fact::Fact;
use crate::model::galera::Groups;
use crate::model::kubernetes::{Pod, UpdateStrategy};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::Topology;

use super::exit::{Standing, standing};
use super::settled::settled;

/// What is to stop of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopScope {
    pub ordinals: BTreeSet<Ordinal>,
    /// Their nodes stop, too: volumes on local disks are unavailable, and lost if the node does not return.
    pub nodes: bool,
    pub load: Load,
    pub leave: Leave,
}

/// How a member leaves its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leave {
    /// With or without a graceful shutdown: the others must keep the majority either way.
    EitherWay,
    /// By a graceful shutdown: without one the others would lose the majority. Otherwise no member of two could leave.
    Cleanly,
    /// It is restarted and returns at once: servers that replicate from it then continue. Irrelevant to a Galera cluster.
    ToReturn,
}

/// How busy the others may be (safety D7). No acknowledged row depends on it: a write set that waits has been delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// For a caller that can choose another moment.
    Quiet,
    /// As busy as a cluster under full load always is.
    Burst,
    /// It is too late to choose.
    Any,
}

/// Optional information about the pods. Without it there are fewer notes, but the answer is the same.
#[derive(Clone, Debug, PartialEq)]
pub struct PodContext {
    pub budgets: Fact<Vec<Budget>>,
    /// Of the PVCs of the pods that are to stop.
    pub volumes: Fact<Vec<LocalVolume>>,
}

/// From harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Answer {
    Yes,
    /// A required fact is unknown.
    Unknown,
    No,
}

/// From harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Weight {
    /// A note.
    Note,
    /// Required for a yes, and unknown.
    Unknown,
    /// A reason against the stop.
    Against,
}

/// One reason, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopReason {
    pub weight: Weight,
    pub text: String,
}

impl StopReason {
    fn against(text: impl Into<String>) -> Self {
        Self {
            weight: Weight::Against,
            text: text.into(),
        }
    }

    fn unknown(text: impl Into<String>) -> Self {
        Self {
            weight: Weight::Unknown,
            text: text.into(),
        }
    }

    fn note(text: impl Into<String>) -> Self {
        Self {
            weight: Weight::Note,
            text: text.into(),
        }
    }
}

/// The decision about one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopDecision {
    /// About the whole cluster.
    pub whole: Vec<StopReason>,
    /// About each pod that is to stop.
    pub pods: BTreeMap<Ordinal, Vec<StopReason>>,
}

impl StopDecision {
    /// Yes only if nothing speaks against it, and every required fact is known.
    #[must_use]
    pub fn answer(&self) -> Answer {
        answer(self.whole.iter().chain(self.pods.values().flatten()))
    }

    /// The answer for one pod: what is about the cluster is about every pod.
    #[must_use]
    pub fn answer_of(&self, ordinal: Ordinal) -> Answer {
        answer(
            self.whole
                .iter()
                .chain(self.pods.get(&ordinal).into_iter().flatten()),
        )
    }
}

fn answer<'a>(reasons: impl Iterator<Item = &'a StopReason>) -> Answer {
    match reasons.map(|reason| reason.weight).max() {
        Some(Weight::Against) => Answer::No,
        Some(Weight::Unknown) => Answer::Unknown,
        Some(Weight::Note) | None => Answer::Yes,
    }
}

/// Decides by one check. A yes requires a second one: see [`confirmed`].
#[must_use]
pub fn can_stop(seen: &Snapshot, stop: &StopScope, beside: &PodContext) -> StopDecision {
    let case = Case::new(seen, stop);
    let mut decision = StopDecision {
        whole: Vec::new(),
        pods: stop
            .ordinals
            .iter()
            .map(|ordinal| (*ordinal, Vec::new()))
            .collect(),
    };
    if case.running.is_empty() {
        for (ordinal, reasons) in &mut decision.pods {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
            reasons.extend(doomed_claim(seen, *ordinal));
        }
        return decision;
    }
    decision.whole.extend(rollout(seen));
    match &case.topology {
        Topology::Galera => galera::decide(&case, &mut decision),
        Topology::Replication { primary } => replication::decide(&case, primary, &mut decision),
        Topology::Single => {
            decision.whole.push(StopReason::against(
                "it is the only server: while it is down, clients cannot connect",
            ));
        }
        Topology::Independent => {
            decision.whole.push(StopReason::against(
                "the servers do not replicate: no other server has the data of this one",
            ));
        }
        Topology::Unknown { .. } => {
            decision.whole.push(StopReason::unknown(
                "too few servers respond to tell what kind of cluster this is",
            ));
        }
    }
    for (ordinal, reasons) in &mut decision.pods {
        if !case.running.contains(ordinal) {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
        } else {
            reasons.extend(volume(&case, *ordinal, beside));
            reasons.extend(switches(seen, *ordinal));
            reasons.extend(budgets(seen, *ordinal, beside));
        }
        reasons.extend(doomed_claim(seen, *ordinal));
    }
    decision
}

/// Decides by two checks at least eight seconds apart (safety G1, D7): both must allow it, and nothing may have changed.
#[must_use]
pub fn confirmed(
    first: &Snapshot,
    second: &Snapshot,
    stop: &StopScope,
    beside: &PodContext,
) -> StopDecision {
    let mut decision = can_stop(second, stop, beside);
    let before = can_stop(first, stop, beside);
    let spoke = |reason: &StopReason| reason.weight == Weight::Against;
    decision.whole.extend(
        before
            .whole
            .into_iter()
            .chain(before.pods.into_values().flatten())
            .filter(spoke),
    );
    let settlement = settled(first, second);
    decision
        .whole
        .extend(settlement.too_soon.map(StopReason::unknown));
    decision.whole.extend(
        settlement
            .moved
            .into_iter()
            .map(|moved| StopReason::against(format!("the cluster is changing: {moved}"))),
    );
    decision
        .whole
        .extend(galera::reach_in_time(first, second, stop));
    let mut seen = BTreeSet::new();
    decision
        .whole
        .retain(|reason| seen.insert(reason.text.clone()));
    decision
}

/// One check of the cluster, and what follows from it before any rule.
struct Case<'a> {
    seen: &'a Snapshot,
    stop: &'a StopScope,
    topology: Topology,
    groups: Groups,
    /// The pods to stop in which a server runs, or may run.
    running: BTreeSet<Ordinal>,
}

impl<'a> Case<'a> {
    fn new(seen: &'a Snapshot, stop: &'a StopScope) -> Self {
        let running = stop
            .ordinals
            .iter()
            .copied()
            .filter(|ordinal| standing(seen, *ordinal) != Standing::Down)
            .collect();
        Self {
            seen,
            stop,
            topology: Topology::of(seen),
            groups: Groups::of(seen),
            running,
        }
    }

    fn name(&self, ordinal: Ordinal) -> String {
        self.seen.pod_name(ordinal)
    }

    fn member(&self, ordinal: Ordinal) -> Option<&'a Member> {
        self.seen.members.get(&ordinal)
    }

    fn pod(&self, ordinal: Ordinal) -> Option<&'a Pod> {
        self.member(ordinal)?.pod.as_ref()
    }

    /// The other members: every ordinal that the StatefulSet has, or that has a pod, and that is not to stop.
    fn others(&self) -> BTreeSet<Ordinal> {
        let all = self
            .seen
            .objects
            .stateful_set
            .wanted()
            .chain(self.seen.members.keys().copied());
        all.filter(|ordinal| !self.stop.ordinals.contains(ordinal))
            .collect()
    }
}

/// The controller is restarting pods itself: the next one may be one of the others.
fn rollout(seen: &Snapshot) -> Option<StopReason> {
    let set = &seen.objects.stateful_set;
    if set.deletion.is_some() {
        return Some(StopReason::against("the StatefulSet is being deleted"));
    }
    if set.observed_generation < set.generation {
        return Some(StopReason::against(
            "the StatefulSet controller has not processed the last change yet",
        ));
    }
    let UpdateStrategy::RollingUpdate { partition } = set.update_strategy else {
        return None;
    };
    let due = |(ordinal, member): (Ordinal, &Member)| {
        let old = member
            .pod
            .as_ref()?
            .revision
            .as_ref()
            .is_some_and(|revision| *revision != set.update_revision);
        (old && ordinal.0 >= set.start.saturating_add(partition)).then(|| seen.pod_name(ordinal))
    };
    let due: Vec<String> = seen.expected().filter_map(due).collect();
    (!due.is_empty()).then(|| {
        StopReason::against(format!(
            "a rollout is in progress, and will restart {}",
            due.join(", ")
        ))
    })
}

/// Where its data is stored.
fn volume(case: &Case, ordinal: Ordinal, beside: &PodContext) -> Vec<StopReason> {
    let (seen, mut reasons) = (case.seen, Vec::new());
    let lost = seen.lost_with_pod(ordinal);
    reasons.extend(lost.map(|folder| {
        StopReason::against(format!("its {} is on {}", folder.contents, folder.medium))
    }));
    let Some(pod) = case.pod(ordinal) else {
        return reasons;
    };
    let claims = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| pod.claims.contains(&claim.name));
    let volumes: BTreeSet<&String> = claims.filter_map(|claim| claim.volume.as_ref()).collect();
    match &beside.volumes {
        Fact::Known(local) => {
            let local = local.iter().find(|volume| volumes.contains(&volume.name));
            let node = pod.node.as_deref().unwrap_or("its node");
            reasons.extend(local.map(|volume| {
                let (name, kind) = (&volume.name, &volume.kind);
                StopReason::note(if case.stop.nodes {
                    format!("its volume {name} ({kind}) is on {node}: if the node does not return, this copy is lost")
                } else {
                    format!("its volume {name} ({kind}) is on {node}: the pod can run only there")
                })
            }));
        }
        Fact::Unknown(why) => reasons.push(StopReason::note(format!(
            "? whether its volume exists only on its node: {why}"
        ))),
    }
    let cordoned = seen
        .objects
        .nodes
        .known()
        .into_iter()
        .flatten()
        .find(|node| Some(&node.name) == pod.node.as_ref() && node.cordoned);
    reasons.extend(cordoned.map(|node| {
        StopReason::note(format!(
            "{} is cordoned: the pod cannot return to it now",
            node.name
        ))
    }));
    reasons
}

/// A PVC that is deleted as soon as its pod stops (safety B11).
fn doomed_claim(seen: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let pod = seen.members.get(&ordinal)?.pod.as_ref()?;
    let claims = seen.objects.claims.known().ok()?;
    let doomed = claims
        .iter()
        .find(|claim| pod.claims.contains(&claim.name) && claim.deletion.is_some())?;
    Some(StopReason::against(format!(
        "its PVC {} is being deleted: the data is deleted when the pod stops",
        doomed.name
    )))
}

/// A switch that makes the next start of this pod bootstrap a cluster of its own.
fn switches(seen: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let files = seen.members.get(&ordinal)?.files.known().ok();
    // The running server's own flag was its start script's choice for that start; what is in files and template counts next time.
    let lasting = |switch: &&String| !switch.starts_with("flag ");
    let own = files
        .into_iter()
        .flat_map(|disk| &disk.bootstrap_switches)
        .filter(lasting);
    let switch = own
        .chain(&seen.objects.stateful_set.layout.bootstrap_switches)
        .next()?;
    Some(StopReason::against(format!(
        "its next start would bootstrap a cluster of its own ({switch})"
    )))
}

fn budgets(seen: &Snapshot, ordinal: Ordinal, beside: &PodContext) -> Vec<StopReason> {
    let name = seen.pod_name(ordinal);
    let budgets = match &beside.budgets {
        Fact::Known(budgets) => budgets,
        Fact::Unknown(why) => {
            return vec![StopReason::note(format!(
                "? whether a PodDisruptionBudget allows it: {why}"
            ))];
        }
    };
    let own: Vec<&Budget> = budgets
        .iter()
        .filter(|budget| budget.namespace == seen.target.namespace && budget.pods.contains(&name))
        .collect();
    let told = |budget: &&Budget| match (budget.current, budget.allowed) {
        (true, 0) => Some(StopReason::against(format!(
            "PodDisruptionBudget {} allows no disruption now",
            budget.name
        ))),
        (true, _) => None,
        (false, _) => Some(StopReason::note(format!(
            "? PodDisruptionBudget {} was changed and has not been evaluated yet",
            budget.name
        ))),
    };
    if own.is_empty() {
        return vec![StopReason::note(
            "no PodDisruptionBudget selects it: Kubernetes would evict it at any time",
        )];
    }
    let several = (own.len() > 1).then(|| {
        let names: Vec<&str> = own.iter().map(|budget| budget.name.as_str()).collect();
        StopReason::against(format!(
            "several PodDisruptionBudgets select it ({}): Kubernetes does not evict such a pod, and a drain fails",
            names.join(", ")
        ))
    });
    own.iter().filter_map(told).chain(several).collect()
}
