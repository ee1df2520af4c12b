//! Whether an operation fits this kind of cluster. What its steps would harm is for the guards.

use diagnose::evidence::unselected_pods::check_unselected_pods;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::servers::version::unsupported::{other_product_finding, unsupported_cluster_finding};
use diagnose::volumes::pod_loss::ephemeral_data_refusal;
use diagnose::volumes::series::finish_or_undo_commands;
use model::cluster::folders::{FolderContents, StorageMedium};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::UpdateStrategy;
use model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use model::names::Ordinal;
use model::operator::ClusterMode;

use diagnose::manager;
use diagnose::manager::refusals::owner_refusal;
use diagnose::manager::rollout::is_rolling_out;
use diagnose::operation::goal::{Goal, GoalEffect};

/// The exclusive upper limit of the pod ordinals that operations support. A snapshot always lists
/// the pods below it, but would miss a pod with a higher ordinal that is still stopping.
pub(crate) const ORDINAL_LIMIT: u32 = 9;

/// What the preflight checks have to know about a request.
pub struct PreflightRequest {
    pub goal: Goal,
    pub target_ordinal: Option<Ordinal>,
    pub desired_member_count: Option<u32>,
    /// The number of members that the user gave for a StatefulSet that is scaled to 0.
    pub member_count_from_user: Option<u32>,
    /// Whether this is a `stop` or `start` without Galera, which scales all workloads of the cluster.
    pub only_scales: bool,
    /// Whether this request stops no server, although its goal may.
    pub keeps_pods: bool,
    /// The command as the user types it.
    pub command_line: String,
}

/// Runs the checks that all operations share, and returns the first refusal.
pub(crate) fn run_shared_preflight_checks(
    request: &PreflightRequest,
    snapshot: &Snapshot,
    controllers: &OtherControllers,
) -> Option<Refusal> {
    let unsupported = match request.goal.effect() {
        GoalEffect::ChangesPvcs | GoalEffect::ChangesOperatorSettings => {
            other_product_finding(snapshot)
        }
        _ => unsupported_cluster_finding(snapshot),
    };
    if let Some(finding) = unsupported {
        return Some(Refusal::from_finding(&finding));
    }
    if request.goal.kind().needs_running_cluster
        && let Some(refusal) = manager::switchover::refuse_during_stuck_switchover(snapshot)
    {
        return Some(refusal);
    }
    if request.keeps_pods {
        return None;
    }
    if let Some(refusal) = super::workload_kind::refuse_for_workload_kind(request, snapshot) {
        return Some(refusal);
    }
    match request.goal.effect() {
        // These operations change no object that another controller writes.
        GoalEffect::ReplacesDatabases | GoalEffect::ChangesPvcs => return None,
        GoalEffect::MovesPrimary => return owner_refusal(request.goal, snapshot),
        GoalEffect::StopsCluster
        | GoalEffect::BootstrapsCluster
        | GoalEffect::StopsOrStartsPods
        | GoalEffect::ChangesOperatorSettings => {}
    }

    if let Some(finding) = check_unselected_pods(snapshot) {
        return Some(Refusal::from_finding(&finding));
    }
    let spec_refusal = || {
        if !request.goal.stops_or_starts_pods() {
            return None;
        }
        let restarts_peers = request.only_scales
            || (request.goal.kind().replaces_pods_in_turn
                && !request.goal.kind().changes_image
                && request.target_ordinal.is_none());
        let mut peers = snapshot
            .with_each_peer_as_target()
            .filter(|_| restarts_peers);
        refuse_unsuitable_stateful_set(request, snapshot)
            .or_else(|| peers.find_map(|peer| refuse_unsuitable_stateful_set(request, &peer)))
    };
    refuse_competing_controller(request, snapshot, controllers).or_else(spec_refusal)
}

/// Refuses if another controller manages the StatefulSet fields that the operation would change
/// (safety D6).
fn refuse_competing_controller(
    request: &PreflightRequest,
    snapshot: &Snapshot,
    controllers: &OtherControllers,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let verb = request.goal.command_name();
    if let Some(refusal) = owner_refusal(request.goal, snapshot) {
        return Some(refusal);
    }

    // If the autoscalers could not be listed, a note in the plan says so.
    let listed = [
        &controllers.horizontal_autoscalers,
        &controllers.vertical_autoscalers,
    ]
    .into_iter()
    .filter_map(|found| found.known());
    let autoscalers: Vec<&Autoscaler> = listed.flatten().collect();
    if autoscalers.is_empty() {
        return None;
    }

    let descriptions: Vec<String> = autoscalers
        .iter()
        .map(|scaler| scaler.kind_and_name())
        .collect();
    let summary = format!(
        "{} could change the pods of {name} during `{verb}`",
        descriptions.join(", ")
    );
    let refusal = Refusal::new(&rules::AUTOSCALED, summary).with_evidence(descriptions.iter().map(
        |scaler| {
            format!(
                "target of {scaler}: {} {name}",
                snapshot.target_workload().kind
            )
        },
    ));
    Some(autoscalers.iter().fold(refusal, |refusal, scaler| {
        refusal.suggest_kubectl(&scaler.pause_arguments())
    }))
}

/// The update strategy under which every new pod gets the newest revision.
const UNPARTITIONED_ROLLING_UPDATE: UpdateStrategy = UpdateStrategy::RollingUpdate { partition: 0 };

fn unfinished_rollout_refusal(request: &PreflightRequest, snapshot: &Snapshot) -> Refusal {
    let set = snapshot.target_workload();
    let name = &set.name;
    let verb = request.goal.command_name();
    let summary = format!(
        "a rollout of {name} is unfinished: pods could return with another revision after `{verb}`"
    );
    let refusal = Refusal::new(&rules::ROLLOUT, summary).with_evidence([
        format!("status.currentRevision: {}", set.current_revision),
        format!("status.updateRevision: {}", set.update_revision),
    ]);

    // `rollout status` fails with OnDelete, and reports a partitioned rollout as complete.
    match set.update_strategy {
        _ if snapshot.held_rollout(set).is_some() => {
            refusal.with_commands(finish_or_undo_commands(snapshot, set))
        }
        UNPARTITIONED_ROLLING_UPDATE if set.is_stateful_set() => {
            refusal.suggest_kubectl(&format!("rollout status sts {name}"))
        }
        UpdateStrategy::OnDelete if manager::declared_cluster_mode(snapshot).is_some() => {
            refusal.suggest(Verb::Wait, &format!("{name} --for=healthy"))
        }
        _ => refusal.suggest(Verb::Upgrade, name),
    }
}

/// The refusal if the StatefulSet's own spec or status rules out the operation.
fn refuse_unsuitable_stateful_set(
    request: &PreflightRequest,
    snapshot: &Snapshot,
) -> Option<Refusal> {
    let goal = request.goal;
    let set = snapshot.target_workload();
    let name = &set.name;
    let verb = goal.command_name();

    if set.deletion_timestamp.is_some() {
        return Some(Refusal::new(
            &rules::SET_BEING_DELETED,
            format!("the {} {name} is being deleted", set.kind),
        ));
    }
    let is_only_member = goal.kind().is_maintenance && snapshot.desired_member_count() == 1;
    if !set.pod_layout.bootstrap_settings.is_empty() && !is_only_member {
        return Some(
            Refusal::new(
                &rules::TEMPLATE_BOOTSTRAPS,
                format!("the pod template of {name} bootstraps a new cluster at every start"),
            )
            .with_evidence(
                set.pod_layout
                    .bootstrap_settings
                    .iter()
                    .map(|switch| format!("pod template: {switch}")),
            ),
        );
    }

    let members = request.member_count_from_user.unwrap_or(set.replicas);
    if set.start_ordinal.saturating_add(members) > ORDINAL_LIMIT {
        let summary = format!(
            "{name} has an ordinal above {}, which `{verb}` does not support",
            ORDINAL_LIMIT - 1
        );
        return Some(
            Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
                .with_evidence([format!("replicas: {members}")]),
        );
    }

    // No pod is removed, so nothing can be lost.
    if request.only_scales && goal.kind().starts_stopped_cluster {
        return None;
    }

    // A replica can keep mariadb-operator from finishing a rollout. It then has to be rebuilt, and
    // gets the newest revision.
    let may_block_rollout = goal.kind().replaces_member_data
        && manager::declared_cluster_mode(snapshot) == Some(ClusterMode::Replication);
    let is_held = snapshot.held_rollout(set).is_some();
    let kind = goal.kind();
    let can_run_in_rollout = if kind.runs_in_held_rollout {
        is_held || may_block_rollout
    } else if kind.replaces_data_directories || request.only_scales {
        !is_held && set.update_strategy == UNPARTITIONED_ROLLING_UPDATE
    } else {
        kind.changes_image || kind.elects_bootstrap_node || kind.is_maintenance
    };
    if is_rolling_out(snapshot) && !can_run_in_rollout {
        // Completing the rollout would delete data that is on no volume.
        let data_loss = ephemeral_data_refusal(snapshot, set.first_ordinal())
            .filter(|_| !set.is_stateful_set());
        return data_loss.or_else(|| Some(unfinished_rollout_refusal(request, snapshot)));
    }

    refuse_without_pvcs(request, snapshot)
}

/// Refuses an operation whose helper pods mount PVCs, if the data is elsewhere.
fn refuse_without_pvcs(request: &PreflightRequest, snapshot: &Snapshot) -> Option<Refusal> {
    let goal = request.goal;
    if request.only_scales || goal.kind().is_maintenance || goal.kind().replaces_pods_in_turn {
        return None;
    }
    let range = snapshot.ordinal_range();
    let ordinals = || snapshot.members.keys().copied().chain([range.first]);
    if let Some(refusal) = ordinals().find_map(|it| ephemeral_data_refusal(snapshot, it)) {
        return Some(refusal);
    }

    let mut folders = ordinals().flat_map(|it| snapshot.server_folders(it));
    let folder = folders.find(|folder| match folder.medium {
        StorageMedium::HostPath { .. } => true,
        StorageMedium::Remote(_) => folder.contents == FolderContents::Data,
        StorageMedium::Claim(_)
        | StorageMedium::EphemeralVolume(_)
        | StorageMedium::ContainerLayer => false,
    })?;
    let (name, verb) = (&snapshot.target.name, goal.command_name());
    let summary = format!(
        "{verb} reads data directories on PersistentVolumeClaims, and {name} has its data elsewhere"
    );
    let refusal = Refusal::new(&rules::NO_CLAIM, summary)
        .with_evidence([format!("{} is on: {}", folder.path, folder.medium)]);
    // A single server has no other member to be compared with before it starts again.
    Some(if goal.stops_cluster() && range.replicas == 1 {
        refusal.with_command(SpecChange::Scale(0).of_stateful_set(name))
    } else {
        refusal
    })
}
