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

use diagnose::galera::bootstrap_switch::PodSwitches;
use diagnose::servers::version::unsupported::unsupported_cluster_finding;
use diagnose::volumes::pod_loss::returns_with_next_pod;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::topology::Topology;
use model::fact::Fact;
use model::kubernetes::disruption::{DisruptionBudget, LocalVolume};
use model::kubernetes::{Pod, UpdateStrategy, Workload};
use model::names::Ordinal;

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::stability::compare_snapshots;

/// The pods of one cluster that are to be stopped, and the conditions of the stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodStopRequest {
    pub ordinals: BTreeSet<Ordinal>,
    /// Whether the Kubernetes nodes of the pods are shut down too. Volumes on local disks are then
    /// unavailable, and lost if the node does not return.
    pub stops_nodes_too: bool,
    pub tolerated_load: ToleratedLoad,
    pub shutdown_mode: MemberShutdownMode,
}

impl PodStopRequest {
    /// The request to stop these pods while their nodes keep running.
    pub(crate) fn of_members(
        members: impl IntoIterator<Item = Ordinal>,
        tolerated_load: ToleratedLoad,
        shutdown_mode: MemberShutdownMode,
    ) -> Self {
        Self {
            ordinals: members.into_iter().collect(),
            stops_nodes_too: false,
            tolerated_load,
            shutdown_mode,
        }
    }
}

/// How a member is expected to shut down when its pod is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberShutdownMode {
    /// The member may be killed without a graceful shutdown, so the others must keep the majority
    /// even then.
    PossiblyAbrupt,
    /// The member shuts down gracefully, so its vote no longer counts for the quorum. This lets one
    /// member of a two-member cluster leave.
    Graceful,
    /// The member is restarted and returns at once, so its replicas are only briefly interrupted.
    /// This makes no difference in a Galera cluster.
    Restart,
}

/// How many write sets may be queued on the remaining members when a pod is stopped (safety D7). No
/// choice risks committed rows, because a queued write set has already reached its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToleratedLoad {
    /// Almost no write sets may be queued. Use this if the stop can be postponed.
    NearlyIdle,
    /// As many write sets may be queued as is normal under full load.
    FullLoad,
    /// Any load is accepted. Use this if the stop can no longer be postponed.
    Any,
}

/// The PodDisruptionBudgets and local volumes of the pods to stop. If they cannot be read, that
/// only adds a note to the decision.
#[derive(Clone, Debug, PartialEq)]
pub struct PodBudgetsAndVolumes {
    pub disruption_budgets: Fact<Vec<DisruptionBudget>>,
    /// The local volumes behind the PVCs of the pods that are to stop.
    pub local_volumes: Fact<Vec<LocalVolume>>,
}

/// Whether pods can be stopped safely. The variants are ordered from harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "testing", schemars(rename = "Answer"))]
pub enum CanStopAnswer {
    Yes,
    /// Information that is required for the answer could not be read.
    Unknown,
    No,
}

/// How a reason affects the answer to whether a pod can be stopped. The variants are ordered from
/// harmless to serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "testing", schemars(rename = "Weight"))]
pub enum StopReasonSeverity {
    /// The reason is only information, and does not affect the answer.
    Note,
    /// Information that is required to allow the stop could not be read.
    #[serde(rename = "unknown")]
    MissingInformation,
    /// The reason makes the stop unsafe.
    #[serde(rename = "against")]
    Blocker,
}

/// One sentence about whether a pod can be stopped, and how it affects the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopReason {
    pub severity: StopReasonSeverity,
    pub text: String,
}

impl StopReason {
    fn blocker(text: impl Into<String>) -> Self {
        Self {
            severity: StopReasonSeverity::Blocker,
            text: text.into(),
        }
    }

    fn missing_information(text: impl Into<String>) -> Self {
        Self {
            severity: StopReasonSeverity::MissingInformation,
            text: text.into(),
        }
    }

    fn note(text: impl Into<String>) -> Self {
        Self {
            severity: StopReasonSeverity::Note,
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
    pub fn answer(&self) -> CanStopAnswer {
        answer_from_reasons(
            self.cluster_reasons
                .iter()
                .chain(self.pod_reasons.values().flatten()),
        )
    }

    /// The answer for one pod, from its own reasons and those of the whole cluster.
    #[must_use]
    pub fn answer_for_pod(&self, ordinal: Ordinal) -> CanStopAnswer {
        answer_from_reasons(
            self.cluster_reasons
                .iter()
                .chain(self.pod_reasons.get(&ordinal).into_iter().flatten()),
        )
    }
}

fn answer_from_reasons<'a>(reasons: impl Iterator<Item = &'a StopReason>) -> CanStopAnswer {
    match reasons.map(|reason| reason.severity).max() {
        Some(StopReasonSeverity::Blocker) => CanStopAnswer::No,
        Some(StopReasonSeverity::MissingInformation) => CanStopAnswer::Unknown,
        Some(StopReasonSeverity::Note) | None => CanStopAnswer::Yes,
    }
}

/// Decides from one snapshot whether the pods can be stopped. Do not act on a yes before
/// [`decide_stop_from_two_snapshots`] has confirmed it.
#[must_use]
pub fn decide_stop(
    snapshot: &Snapshot,
    scope: &PodStopRequest,
    pod_context: &PodBudgetsAndVolumes,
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

    if context.running_ordinals.is_empty() {
        for (ordinal, reasons) in &mut decision.pod_reasons {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
            reasons.extend(check_pvc_being_deleted(snapshot, *ordinal));
        }
        return decision;
    }

    (decision.cluster_reasons).extend(check_rollout(snapshot, &context.running_ordinals));
    match &context.topology {
        Topology::Galera => galera::add_galera_stop_reasons(&context, &mut decision),
        Topology::Replication { primary } => {
            replication::add_replication_stop_reasons(&context, primary, &mut decision);
        }
        Topology::SingleServer => {
            decision.cluster_reasons.push(StopReason::blocker(
                "it is the only server: while it is down, clients cannot connect",
            ));
        }
        Topology::IndependentServers => {
            decision.cluster_reasons.push(StopReason::blocker(
                "the servers do not replicate: no other server has the data of this one",
            ));
        }
        Topology::Unknown { .. } => {
            let reason = match unsupported_cluster_finding(snapshot) {
                Some(finding) => finding.summary,
                None => "too few servers respond to tell what kind of cluster this is".to_owned(),
            };
            decision
                .cluster_reasons
                .push(StopReason::missing_information(reason));
        }
    }

    for (ordinal, reasons) in &mut decision.pod_reasons {
        if !context.running_ordinals.contains(ordinal) {
            reasons.push(StopReason::note(
                "it is already down: stopping it changes nothing",
            ));
        } else {
            reasons.extend(check_storage(&context, *ordinal, pod_context));
            reasons.extend(check_bootstrap_settings(snapshot, *ordinal));
            reasons.extend(check_disruption_budgets(snapshot, *ordinal, pod_context));
        }
        reasons.extend(check_pvc_being_deleted(snapshot, *ordinal));
    }

    decision
}

/// Decides whether the pods can be stopped, from two snapshots taken at least eight seconds apart
/// (safety G1, D7). Both must allow the stop, and the cluster must not have changed between them.
#[must_use]
pub fn decide_stop_from_two_snapshots(
    first: &Snapshot,
    second: &Snapshot,
    scope: &PodStopRequest,
    pod_context: &PodBudgetsAndVolumes,
) -> StopDecision {
    let mut decision = decide_stop(second, scope, pod_context);
    let first_decision = decide_stop(first, scope, pod_context);
    let is_second_yes = decision.answer() == CanStopAnswer::Yes;
    let keep_objection = |reason: StopReason| match reason.severity {
        StopReasonSeverity::Blocker => Some(reason),
        StopReasonSeverity::MissingInformation if is_second_yes => Some(
            StopReason::missing_information(format!("in the first check, {}", reason.text)),
        ),
        StopReasonSeverity::MissingInformation | StopReasonSeverity::Note => None,
    };
    decision.cluster_reasons.extend(
        first_decision
            .cluster_reasons
            .into_iter()
            .chain(first_decision.pod_reasons.into_values().flatten())
            .filter_map(keep_objection),
    );

    let comparison = compare_snapshots(first, second);
    decision.cluster_reasons.extend(
        comparison
            .short_interval_message
            .map(StopReason::missing_information),
    );
    decision.cluster_reasons.extend(
        comparison
            .changes
            .into_iter()
            .map(|change| StopReason::blocker(format!("the cluster is changing: {change}"))),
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

/// The input of all checks on whether pods can be stopped: a snapshot, the requested stop, and
/// values derived from them.
struct StopContext<'a> {
    snapshot: &'a Snapshot,
    scope: &'a PodStopRequest,
    topology: Topology,
    components: GaleraComponents,
    /// The pods to stop in which a server runs, or may run.
    running_ordinals: BTreeSet<Ordinal>,
}

impl<'a> StopContext<'a> {
    fn new(snapshot: &'a Snapshot, scope: &'a PodStopRequest) -> Self {
        let running_ordinals = scope
            .ordinals
            .iter()
            .copied()
            .filter(|ordinal| server_availability(snapshot, *ordinal) != ServerAvailability::Down)
            .collect();
        Self {
            snapshot,
            scope,
            topology: Topology::from_snapshot(snapshot),
            components: GaleraComponents::from_snapshot(snapshot),
            running_ordinals,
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

    /// The members that are not being stopped. This includes ordinals that the StatefulSet requires
    /// but that have no pod.
    fn remaining_members(&self) -> BTreeSet<Ordinal> {
        let all = self
            .snapshot
            .desired_ordinals()
            .chain(self.snapshot.members.keys().copied());
        all.filter(|ordinal| !self.scope.ordinals.contains(ordinal))
            .collect()
    }
}

/// Returns a reason against stopping a pod if the StatefulSet controller may delete pods itself, as
/// in a rolling update. It could then take down a second member at the same time.
fn check_rollout(snapshot: &Snapshot, stopped: &BTreeSet<Ordinal>) -> Option<StopReason> {
    let mut sets = snapshot.workloads();
    sets.find_map(|set| check_rollout_of_set(snapshot, set, stopped))
}

fn check_rollout_of_set(
    snapshot: &Snapshot,
    set: &Workload,
    stopped: &BTreeSet<Ordinal>,
) -> Option<StopReason> {
    if set.deletion_timestamp.is_some() {
        return Some(StopReason::blocker("the StatefulSet is being deleted"));
    }
    if set.observed_generation < set.generation {
        return Some(StopReason::blocker(
            "the StatefulSet controller has not processed the last change yet",
        ));
    }

    let UpdateStrategy::RollingUpdate { partition } = set.update_strategy else {
        return None;
    };
    // The controller deletes no further pod while it waits for this one.
    let stalls_rollout = |member: &Ordinal| {
        set.owns_member(*member)
            && member_pod(snapshot, *member).is_some_and(|pod| {
                !pod.is_ready && pod.revision.as_ref() == Some(&set.update_revision)
            })
    };
    if stopped.iter().any(stalls_rollout) {
        return None;
    }
    let pod_if_outdated = |(ordinal, member): (Ordinal, &Member)| {
        let is_outdated = member
            .pod
            .as_ref()?
            .revision
            .as_ref()
            .is_some_and(|revision| *revision != set.update_revision);
        (is_outdated && ordinal.number() >= set.start_ordinal.saturating_add(partition))
            .then(|| snapshot.pod_name(ordinal))
    };
    let outdated_pods: Vec<String> = snapshot
        .expected_members()
        .filter(|(ordinal, _)| set.owns_member(*ordinal))
        .filter_map(pod_if_outdated)
        .collect();
    (!outdated_pods.is_empty()).then(|| {
        StopReason::blocker(format!(
            "a rollout is in progress, and will restart {}",
            outdated_pods.join(", ")
        ))
    })
}

/// Returns the reasons that the pod's storage adds to the decision to stop it: ephemeral storage, a
/// local volume, or a cordoned node.
fn check_storage(
    context: &StopContext,
    ordinal: Ordinal,
    pod_context: &PodBudgetsAndVolumes,
) -> Vec<StopReason> {
    let snapshot = context.snapshot;
    let mut reasons = Vec::new();
    if let Some(folder) = snapshot.folder_lost_with_pod(ordinal) {
        reasons.push(StopReason::blocker(format!(
            "its {} is on {}",
            folder.contents, folder.medium
        )));
    }

    let Some(pod) = context.pod(ordinal) else {
        return reasons;
    };

    let claims = snapshot
        .known_claims()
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
                let kind = &volume.source_type;
                StopReason::note(if context.scope.stops_nodes_too {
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
        .known_items()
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
fn check_pvc_being_deleted(snapshot: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let pod = member_pod(snapshot, ordinal)?;
    let claims = snapshot.objects.claims.known()?;
    let terminating = claims.iter().find(|claim| {
        pod.claim_names.contains(&claim.name)
            && claim.deletion_timestamp.is_some()
            && !returns_with_next_pod(snapshot, claim)
    })?;
    Some(StopReason::blocker(format!(
        "its PVC {} is being deleted: the data is deleted when the pod stops",
        terminating.name
    )))
}

/// Returns a reason against stopping the pod if a setting would make it bootstrap a separate
/// cluster at its next start.
fn check_bootstrap_settings(snapshot: &Snapshot, ordinal: Ordinal) -> Option<StopReason> {
    let files = snapshot.members.get(&ordinal)?.data_dir.known();
    let layout = snapshot.layout_of(ordinal);
    let switch = files
        .into_iter()
        .flat_map(|disk| PodSwitches::new(layout, disk).lasting)
        .chain(layout.bootstrap_settings.iter().map(String::as_str))
        .next()?;

    Some(StopReason::blocker(format!(
        "its next start would bootstrap a cluster of its own ({switch})"
    )))
}

fn check_disruption_budgets(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    pod_context: &PodBudgetsAndVolumes,
) -> Vec<StopReason> {
    let name = snapshot.pod_name(ordinal);
    let budgets = match &pod_context.disruption_budgets {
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
            budget.namespace == snapshot.target.namespace && budget.covered_pods.contains(&name)
        })
        .collect();
    let budget_reason = |budget: &&DisruptionBudget| match (
        budget.is_status_up_to_date,
        budget.disruptions_allowed,
    ) {
        (true, 0) => Some(StopReason::blocker(format!(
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
        reasons.push(StopReason::blocker(format!(
        "several PodDisruptionBudgets select it ({}): Kubernetes does not evict such a pod, and a drain fails",
        names.join(", ")
    )));
    }
    reasons
}
