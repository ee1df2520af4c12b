//! Whether pods can be stopped now without harm to their cluster (safety D1, D2, D7, B11).
//!
//! A pod can be stopped if the cluster continues without it even without a graceful shutdown, if no
//! other server depends on it now, and if it can return. If a required fact is unknown, the answer
//! is not yes.

mod galera;
mod replication;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::model::disruption::{DisruptionBudget, LocalVolume};
use crate::model::fact::Fact;
use crate::model::galera::GaleraComponents;
use crate::model::kubernetes::{Pod, UpdateStrategy};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::Topology;

use super::exit::{ServerAvailability, server_availability};
use super::stability::compare_checks;

/// The pods of one cluster that are to be stopped, and the conditions of the stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopScope {
    pub ordinals: BTreeSet<Ordinal>,
    /// Whether the nodes of the pods stop too. Volumes on local disks are then unavailable, and
    /// lost if the node does not return.
    pub includes_nodes: bool,
    pub tolerated_load: ToleratedLoad,
    pub leave_mode: LeaveMode,
}

/// How a member leaves its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaveMode {
    /// With or without a graceful shutdown: the others must keep the majority either way.
    PossiblyAbrupt,
    /// By a graceful shutdown, without which the others would lose the majority. This lets a member
    /// of a cluster of two leave.
    Graceful,
    /// The member is restarted and returns at once, so servers that replicate from it continue.
    /// Irrelevant to a Galera cluster.
    Restart,
}

/// How busy the remaining members may be (safety D7). No acknowledged row depends on this: a queued
/// write set has already been delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToleratedLoad {
    /// Almost no queued write sets. For a caller that can choose another moment.
    Quiet,
    /// As busy as a cluster under full load always is.
    Burst,
    /// Any load is accepted, because it is too late to choose another moment.
    Any,
}

/// Optional information about the pods. Without it there are fewer notes, but the answer is the
/// same.
#[derive(Clone, Debug, PartialEq)]
pub struct PodContext {
    pub budgets: Fact<Vec<DisruptionBudget>>,
    /// The local volumes behind the PVCs of the pods that are to stop.
    pub local_volumes: Fact<Vec<LocalVolume>>,
}

/// From harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Answer"))]
pub enum StopAnswer {
    Yes,
    /// A required fact is unknown.
    Unknown,
    No,
}

/// From harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Weight"))]
pub enum ReasonWeight {
    /// A note.
    Note,
    /// Required for a yes, and unknown.
    Unknown,
    /// A reason against the stop.
    Against,
}

/// A sentence that bears on whether a pod can be stopped, with its weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopReason {
    pub weight: ReasonWeight,
    pub text: String,
}

impl StopReason {
    fn against(text: impl Into<String>) -> Self {
        Self {
            weight: ReasonWeight::Against,
            text: text.into(),
        }
    }

    fn unknown(text: impl Into<String>) -> Self {
        Self {
            weight: ReasonWeight::Unknown,
            text: text.into(),
        }
    }

    fn note(text: impl Into<String>) -> Self {
        Self {
            weight: ReasonWeight::Note,
            text: text.into(),
        }
    }
}

/// The reasons that decide whether the pods of one cluster can be stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopDecision {
    /// The reasons that concern the whole cluster.
    pub cluster_reasons: Vec<StopReason>,
    /// The reasons that concern each pod that is to stop.
    pub pod_reasons: BTreeMap<Ordinal, Vec<StopReason>>,
}

impl StopDecision {
    /// The overall answer: yes only if no reason is against the stop and every required fact is
    /// known.
    #[must_use]
    pub fn answer(&self) -> StopAnswer {
        answer_from_reasons(
            self.cluster_reasons
                .iter()
                .chain(self.pod_reasons.values().flatten()),
        )
    }

    /// The answer for one pod, from its own reasons and those of the whole cluster.
    #[must_use]
    pub fn answer_for_pod(&self, ordinal: Ordinal) -> StopAnswer {
        answer_from_reasons(
            self.cluster_reasons
                .iter()
                .chain(self.pod_reasons.get(&ordinal).into_iter().flatten()),
        )
    }
}

fn answer_from_reasons<'a>(reasons: impl Iterator<Item = &'a StopReason>) -> StopAnswer {
    match reasons.map(|reason| reason.weight).max() {
        Some(ReasonWeight::Against) => StopAnswer::No,
        Some(ReasonWeight::Unknown) => StopAnswer::Unknown,
        Some(ReasonWeight::Note) | None => StopAnswer::Yes,
    }
}

/// Decides from one check whether the pods can be stopped. A yes requires a second check: see
/// [`can_stop_confirmed`].
#[must_use]
pub fn decide_stop(
    snapshot: &Snapshot,
    scope: &StopScope,
    pod_context: &PodContext,
) -> StopDecision {
    let context = StopContext::new(snapshot, scope);
    let mut decision = StopDecision {
        cluster_reasons: Vec::new(),
        pod_reasons: scope
            .ordinals
            .iter()
            .map(|ordinal| (*ordinal, Vec::new()))
            .collect(),
    };

    if context.running.is_empty() {
        for (ordinal, reasons) in &mut decision.pod_reasons {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
            reasons.extend(check_terminating_claim(snapshot, *ordinal));
        }
        return decision;
    }

    decision.cluster_reasons.extend(check_rollout(snapshot));
    match &context.topology {
        Topology::Galera => galera::add_galera_reasons(&context, &mut decision),
        Topology::Replication { primary } => {
            replication::add_replication_reasons(&context, primary, &mut decision);
        }
        Topology::Single => {
            decision.cluster_reasons.push(StopReason::against(
                "it is the only server: while it is down, clients cannot connect",
            ));
        }
        Topology::Independent => {
            decision.cluster_reasons.push(StopReason::against(
                "the servers do not replicate: no other server has the data of this one",
            ));
        }
        Topology::Unknown { .. } => {
            decision.cluster_reasons.push(StopReason::unknown(
                "too few servers respond to tell what kind of cluster this is",
            ));
        }
    }

    for (ordinal, reasons) in &mut decision.pod_reasons {
        if !context.running.contains(ordinal) {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
        } else {
            reasons.extend(check_storage(&context, *ordinal, pod_context));
            reasons.extend(check_bootstrap_switches(snapshot, *ordinal));
            reasons.extend(check_disruption_budgets(snapshot, *ordinal, pod_context));
        }
        reasons.extend(check_terminating_claim(snapshot, *ordinal));
    }

    decision
}

/// Decides from two checks at least eight seconds apart (safety G1, D7): both must allow the stop,
/// and nothing may have changed.
#[must_use]
pub fn can_stop_confirmed(
    first: &Snapshot,
    second: &Snapshot,
    scope: &StopScope,
    pod_context: &PodContext,
) -> StopDecision {
    let mut decision = decide_stop(second, scope, pod_context);
    let first_decision = decide_stop(first, scope, pod_context);
    let is_against = |reason: &StopReason| reason.weight == ReasonWeight::Against;
    decision.cluster_reasons.extend(
        first_decision
            .cluster_reasons
            .into_iter()
            .chain(first_decision.pod_reasons.into_values().flatten())
            .filter(is_against),
    );

    let comparison = compare_checks(first, second);
    decision
        .cluster_reasons
        .extend(comparison.short_interval.map(StopReason::unknown));
    decision.cluster_reasons.extend(
        comparison
            .changes
            .into_iter()
            .map(|change| StopReason::against(format!("the cluster is changing: {change}"))),
    );
    decision
        .cluster_reasons
        .extend(galera::rejoin_notes(first, second, scope));

    let mut reported_texts = BTreeSet::new();
    decision
        .cluster_reasons
        .retain(|reason| reported_texts.insert(reason.text.clone()));
    decision
}

/// A snapshot and the requested stop, with the facts that all checks derive from them.
struct StopContext<'a> {
    snapshot: &'a Snapshot,
    scope: &'a StopScope,
    topology: Topology,
    groups: GaleraComponents,
    /// The pods to stop in which a server runs, or may run.
    running: BTreeSet<Ordinal>,
}

impl<'a> StopContext<'a> {
    fn new(snapshot: &'a Snapshot, scope: &'a StopScope) -> Self {
        let running = scope
            .ordinals
            .iter()
            .copied()
            .filter(|ordinal| server_availability(snapshot, *ordinal) != ServerAvailability::Down)
            .collect();
        Self {
            snapshot,
            scope,
            topology: Topology::from_snapshot(snapshot),
            groups: GaleraComponents::from_snapshot(snapshot),
            running,
        }
    }

    fn pod_name(&self, ordinal: Ordinal) -> String {
        self.snapshot.pod_name(ordinal)
    }

    fn member(&self, ordinal: Ordinal) -> Option<&'a Member> {
        self.snapshot.members.get(&ordinal)
    }

    fn pod(&self, ordinal: Ordinal) -> Option<&'a Pod> {
        self.member(ordinal)?.pod.as_ref()
    }

    /// The other members: every ordinal that the StatefulSet has, or that has a pod, and that is
    /// not to stop.
    fn remaining_members(&self) -> BTreeSet<Ordinal> {
        let all = self
            .snapshot
            .objects
            .stateful_set
            .desired_ordinals()
            .chain(self.snapshot.members.keys().copied());
        all.filter(|ordinal| !self.scope.ordinals.contains(ordinal))
            .collect()
    }
}

/// A reason against the stop if the StatefulSet controller may stop pods itself: the next one may
/// be a remaining member.
fn check_rollout(snapshot: &Snapshot) -> Option<StopReason> {
    let set = &snapshot.objects.stateful_set;
    if set.deletion_timestamp.is_some() {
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
    let pod_if_outdated = |(ordinal, member): (Ordinal, &Member)| {
        let is_outdated = member
            .pod
            .as_ref()?
            .revision
            .as_ref()
            .is_some_and(|revision| *revision != set.update_revision);
        (is_outdated && ordinal.0 >= set.start_ordinal.saturating_add(partition))
            .then(|| snapshot.pod_name(ordinal))
    };
    let outdated_pods: Vec<String> = snapshot
        .expected_members()
        .filter_map(pod_if_outdated)
        .collect();
    (!outdated_pods.is_empty()).then(|| {
        StopReason::against(format!(
            "a rollout is in progress, and will restart {}",
            outdated_pods.join(", ")
        ))
    })
}

/// The reasons that follow from where the pod stores its data: ephemeral storage, a local volume, a
/// cordoned node.
fn check_storage(
    context: &StopContext,
    ordinal: Ordinal,
    pod_context: &PodContext,
) -> Vec<StopReason> {
    let snapshot = context.snapshot;
    let mut reasons = Vec::new();
    if let Some(folder) = snapshot.folder_lost_with_pod(ordinal) {
        reasons.push(StopReason::against(format!(
            "its {} is on {}",
            folder.contents, folder.medium
        )));
    }

    let Some(pod) = context.pod(ordinal) else {
        return reasons;
    };

    let claims = snapshot
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| pod.claim_names.contains(&claim.name));
    let volume_names: BTreeSet<&String> = claims
        .filter_map(|claim| claim.volume_name.as_ref())
        .collect();
    match &pod_context.local_volumes {
        Fact::Known(local) => {
            let local = local
                .iter()
                .find(|volume| volume_names.contains(&volume.name));
            let node = pod.node.as_deref().unwrap_or("its node");
            reasons.extend(local.map(|volume| {
                let name = &volume.name;
                let kind = &volume.kind;
                StopReason::note(if context.scope.includes_nodes {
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

    let cordoned = snapshot
        .objects
        .nodes
        .known()
        .into_iter()
        .flatten()
        .find(|node| Some(&node.name) == pod.node.as_ref() && node.is_cordoned);
    if let Some(node) = cordoned {
        reasons.push(StopReason::note(format!(
            "{} is cordoned: the pod cannot return to it now",
            node.name
        )));
    }
    reasons
}

/// A reason against the stop if a PVC of the pod would be deleted as soon as the pod stops (safety
/// B11).
fn check_terminating_claim(snapshot: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let pod = snapshot.members.get(&ordinal)?.pod.as_ref()?;
    let claims = snapshot.objects.claims.known().ok()?;
    let terminating = claims.iter().find(|claim| {
        pod.claim_names.contains(&claim.name) && claim.deletion_timestamp.is_some()
    })?;
    Some(StopReason::against(format!(
        "its PVC {} is being deleted: the data is deleted when the pod stops",
        terminating.name
    )))
}

/// A reason against the stop if a setting makes the next start of this pod bootstrap a cluster of
/// its own.
fn check_bootstrap_switches(snapshot: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let files = snapshot.members.get(&ordinal)?.files.known().ok();
    // A flag of the running server was chosen by its start script for that start only. Files and
    // the pod template decide the next start.
    let is_persistent = |switch: &&String| !switch.starts_with("flag ");
    let pod_switches = files
        .into_iter()
        .flat_map(|disk| &disk.bootstrap_switches)
        .filter(is_persistent);
    let switch = pod_switches
        .chain(&snapshot.objects.stateful_set.layout.bootstrap_switches)
        .next()?;

    Some(StopReason::against(format!(
        "its next start would bootstrap a cluster of its own ({switch})"
    )))
}

fn check_disruption_budgets(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    pod_context: &PodContext,
) -> Vec<StopReason> {
    let name = snapshot.pod_name(ordinal);
    let budgets = match &pod_context.budgets {
        Fact::Known(budgets) => budgets,
        Fact::Unknown(why) => {
            return vec![StopReason::note(format!(
                "? whether a PodDisruptionBudget allows it: {why}"
            ))];
        }
    };

    let matching_budgets: Vec<&DisruptionBudget> = budgets
        .iter()
        .filter(|budget| {
            budget.namespace == snapshot.target.namespace && budget.pods.contains(&name)
        })
        .collect();
    let budget_reason =
        |budget: &&DisruptionBudget| match (budget.is_current, budget.disruptions_allowed) {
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

    if matching_budgets.is_empty() {
        return vec![StopReason::note(
            "no PodDisruptionBudget selects it: Kubernetes would evict it at any time",
        )];
    }
    let mut reasons: Vec<StopReason> = matching_budgets.iter().filter_map(budget_reason).collect();
    if matching_budgets.len() > 1 {
        let names: Vec<&str> = matching_budgets
            .iter()
            .map(|budget| budget.name.as_str())
            .collect();
        reasons.push(StopReason::against(format!(
        "several PodDisruptionBudgets select it ({}): Kubernetes does not evict such a pod, and a drain fails",
        names.join(", ")
    )));
    }
    reasons
}
