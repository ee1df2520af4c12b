//! The common checks before an operation begins.

use crate::decide::refusal::Refusal;
use crate::decide::rules::{galera, operations as rules};
use crate::decide::unsupported::{other_product_finding, unsupported_cluster_finding};
use crate::decide::verdict::compute_verdict;
use crate::model::cluster::folders::{FolderContents, StorageMedium};
use crate::model::cluster::snapshot::{Member, Snapshot};
use crate::model::cluster::topology::Topology;
use crate::model::fact::Why;
use crate::model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use crate::model::kubernetes::{Claim, Pod, UpdateStrategy};
use crate::model::names::Ordinal;
use crate::model::operator::ClusterMode;

use crate::decide::goal::{Goal, GoalEffect};
use crate::decide::manager;
use crate::decide::manager::refusals::owner_refusal;
use crate::decide::manager::rollout::is_rolling_out;

/// The exclusive upper limit of the pod ordinals that operations support. A snapshot always lists
/// the pods below it, but would miss a pod with a higher ordinal that is still stopping.
pub const ORDINAL_LIMIT: u32 = 9;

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
pub fn run_shared_preflight_checks(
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

    let spec_refusal = || {
        if !request.goal.stops_or_starts_pods() {
            return None;
        }
        let restarts_peers = request.only_scales
            || (request.goal == Goal::Restart && request.target_ordinal.is_none());
        let mut peers = snapshot
            .with_each_peer_as_target()
            .filter(|_| restarts_peers);
        refuse_unsuitable_stateful_set(request, snapshot)
            .or_else(|| peers.find_map(|peer| refuse_unsuitable_stateful_set(request, &peer)))
    };
    refuse_competing_controller(request, snapshot, controllers)
        .or_else(spec_refusal)
        .or_else(|| refuse_bootstrap_on_restart(request, snapshot))
        .or_else(|| refuse_ungraceful_shutdown(request, snapshot))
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
    .filter_map(|found| found.as_result().ok());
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

    if !request.goal.elects_bootstrap_node() {
        // `rollout status` fails with OnDelete, and reports a partitioned rollout as complete.
        return match set.update_strategy {
            UNPARTITIONED_ROLLING_UPDATE if set.is_stateful_set() => {
                refusal.suggest_kubectl(&format!("rollout status sts {name}"))
            }
            UpdateStrategy::OnDelete if manager::declared_cluster_mode(snapshot).is_some() => {
                refusal.suggest_plugin_command(&format!("wait {name} --for=healthy"))
            }
            _ => refusal.suggest_plugin_command(&format!("upgrade {name}")),
        };
    }

    // The rollout cannot finish while no server runs, so all members have to get the newest
    // revision.
    let pods: Vec<&Pod> = snapshot
        .members
        .values()
        .filter_map(|member| member.pod.as_ref())
        .collect();
    let revision_of = |pod: &&Pod| pod.revision.clone().unwrap_or_else(|| "unknown".to_owned());
    let refusal = refusal.with_evidence(
        pods.iter()
            .map(|pod| format!("revision of {}: {}", pod.name, revision_of(pod))),
    );

    let refusal = match set.update_strategy {
        UpdateStrategy::RollingUpdate { .. } => {
            // A merge patch works with and without an existing `rollingUpdate`.
            let change = r#"{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}"#;
            refusal.suggest_kubectl(&format!(
                "patch statefulset {name} --type=merge -p {change}"
            ))
        }
        UpdateStrategy::OnDelete => {
            let outdated_pods = pods
                .iter()
                .filter(|pod| pod.revision.as_ref() != Some(&set.update_revision));
            let outdated_pods: Vec<&str> = outdated_pods.map(|pod| pod.name.as_str()).collect();
            refusal.suggest_kubectl(&format!("delete pod {}", outdated_pods.join(" ")))
        }
    };
    refusal.suggest_plugin_command(&request.command_line)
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
    let is_only_member = goal.is_maintenance() && snapshot.desired_member_count() == 1;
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
    if request.only_scales && goal == Goal::Start {
        return None;
    }

    // A replica can keep mariadb-operator from finishing a rollout. It then has to be rebuilt, and
    // gets the newest revision.
    let may_block_rollout = goal == Goal::Rebuild
        && manager::declared_cluster_mode(snapshot) == Some(ClusterMode::Replication);
    let completes_rollout =
        (goal.elects_bootstrap_node() || goal == Goal::PhysicalRestore || request.only_scales)
            && set.update_strategy == UNPARTITIONED_ROLLING_UPDATE;
    if goal != Goal::Upgrade
        && !goal.is_maintenance()
        && is_rolling_out(snapshot)
        && !completes_rollout
        && !may_block_rollout
    {
        // Completing the rollout would delete data that is on no volume.
        let data_loss = refuse_unsafe_storage(request, snapshot).filter(|_| !set.is_stateful_set());
        return data_loss.or_else(|| Some(unfinished_rollout_refusal(request, snapshot)));
    }

    refuse_unsafe_storage(request, snapshot)
}

/// Refuses if the storage is unsafe for the operation: the data would be deleted with its pod, a
/// replacement pod might not find it, or a helper pod cannot read it.
fn refuse_unsafe_storage(request: &PreflightRequest, snapshot: &Snapshot) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;
    let verb = request.goal.command_name();
    let ordinals = || {
        snapshot
            .members
            .keys()
            .copied()
            .chain([set.first_ordinal()])
    };
    if let Some((pod, folder)) = ordinals().find_map(|ordinal| {
        Some((
            snapshot.pod_name(ordinal),
            snapshot.folder_lost_with_pod(ordinal)?,
        ))
    }) {
        let summary = format!(
            "the {} of {name} is deleted together with its pod",
            folder.contents
        );
        let evidence = format!("{} in {pod} is on: {}", folder.path, folder.medium);
        let advice = format!(
            "to keep the data: stop the clients, make a backup, mount a PVC at {}, and restore the backup",
            folder.path
        );
        return Some(Refusal::new(&rules::NO_CLAIM, summary).with_evidence([evidence, advice]));
    }

    let needs_pvcs = !request.only_scales
        && !request.goal.is_maintenance()
        && !matches!(request.goal, Goal::Restart | Goal::Upgrade);
    let folder = ordinals()
        .flat_map(|ordinal| snapshot.server_folders(ordinal))
        .find(|folder| match folder.medium {
            StorageMedium::HostPath {
                is_pod_pinned_to_node,
                ..
            } => needs_pvcs || !is_pod_pinned_to_node,
            StorageMedium::Remote(_) => needs_pvcs && folder.contents == FolderContents::Data,
            StorageMedium::Claim(_)
            | StorageMedium::EphemeralVolume(_)
            | StorageMedium::ContainerLayer => false,
        })?;

    let evidence = format!("{} is on: {}", folder.path, folder.medium);
    if needs_pvcs {
        let summary = format!(
            "{verb} reads data directories on PersistentVolumeClaims, and {name} has its data elsewhere"
        );
        let refusal = Refusal::new(&rules::NO_CLAIM, summary).with_evidence([evidence]);
        let is_single_server_stop = request.goal == Goal::Stop && set.replicas == 1;
        // A single server has no other member to be compared with before it starts again.
        return Some(if is_single_server_stop {
            refusal.suggest_kubectl(&format!("scale statefulset {name} --replicas=0"))
        } else {
            refusal
        });
    }

    let summary = format!("a pod of {name} may start on another node, without its data");
    let refusal = Refusal::new(&rules::NO_CLAIM, summary).with_evidence([evidence]);
    let node = snapshot
        .members
        .values()
        .find_map(|member| member.pod.as_ref()?.node.as_ref())
        .filter(|_| set.replicas == 1);
    Some(match node {
        Some(node) => refusal.suggest_kubectl(&set.merge_patch_arguments(serde_json::json!(
            {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": node}}}}
        ))),
        None => refusal,
    })
}

/// Refuses if a pod would bootstrap a new cluster at its next start, for example because of a file
/// that an init container writes. Only the files of running members can be checked.
fn refuse_bootstrap_on_restart(request: &PreflightRequest, snapshot: &Snapshot) -> Option<Refusal> {
    if !matches!(
        request.goal,
        Goal::Restart | Goal::Upgrade | Goal::Rebuild | Goal::ResetPassword
    ) || snapshot.desired_member_count() < 2
    {
        return None;
    }

    let switch = &galera::BOOTSTRAP_SWITCH;
    let finding = compute_verdict(snapshot)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == switch.code)?;
    if request
        .target_ordinal
        .is_some_and(|ordinal| !finding.pods.contains(&snapshot.pod_name(ordinal)))
    {
        return None;
    }

    let pods = finding.pods.join(", ");
    let summary = format!(
        "at the next start {pods} would bootstrap a new cluster instead of joining the others"
    );
    Some(Refusal {
        summary,
        ..Refusal::from_finding(&finding)
    })
}

/// Refuses if stopping a pod would kill its server instead of shutting it down gracefully.
///
/// Galera treats a killed member as failed. In a cluster of two, the other member then loses quorum
/// and becomes NotReady, so an `OrderedReady` StatefulSet never recreates the stopped pod. If all
/// members are killed, it is unknown which one has all the data.
fn refuse_ungraceful_shutdown(request: &PreflightRequest, snapshot: &Snapshot) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let needs_graceful_shutdown = match request.goal {
        Goal::Stop => true,
        Goal::Restart | Goal::Upgrade | Goal::Rebuild => snapshot.desired_member_count() == 2,
        Goal::Scale => {
            let in_peer_sets = snapshot.desired_member_count() - set.replicas;
            snapshot.desired_member_count() > 1
                && request
                    .desired_member_count
                    .is_some_and(|members| members.saturating_add(in_peer_sets) < 2)
        }
        _ => false,
    };
    if !needs_graceful_shutdown
        || set.pod_layout.has_pre_stop_hook
        || Topology::from_snapshot(snapshot) != Topology::Galera
    {
        return None;
    }

    let is_killed = |member: &Member| {
        member
            .data_dir
            .as_result()
            .is_ok_and(|disk| disk.is_killed_on_pod_stop)
    };
    let (killed_ordinal, _) = snapshot
        .members
        .iter()
        .find(|(_, member)| is_killed(member))?;

    let summary = format!(
        "the servers of {} would be killed instead of being shut down",
        set.name
    );
    let evidence = format!(
        "process 1 of {}: it is not the server, and does not react to SIGTERM",
        snapshot.pod_name(*killed_ordinal)
    );
    Some(Refusal::new(&rules::KILLED_AT_STOP, summary).with_evidence([evidence]))
}

/// The refusal if a PVC would be deleted as soon as its pod stops (safety B2, B11).
///
/// # Errors
/// The PVCs are not known.
pub fn refuse_pending_pvc_deletion(snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
    refuse_pending_deletion_of_selected_pvcs(snapshot, |_| true)
}

/// Like [`refuse_pending_pvc_deletion`], for an operation that stops the pods of all workloads.
///
/// # Errors
/// The PVCs are not known.
pub fn refuse_pending_pvc_deletion_in_cluster(snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
    for peer in snapshot.with_each_peer_as_target() {
        if let Some(refusal) = refuse_pending_pvc_deletion(&peer)? {
            return Ok(Some(refusal));
        }
    }
    refuse_pending_pvc_deletion(snapshot)
}

/// Refuses if a PVC of an ordinal that `is_selected` accepts would be deleted as soon as its pod
/// stops.
///
/// # Errors
/// The PVCs could not be read.
pub fn refuse_pending_deletion_of_selected_pvcs(
    snapshot: &Snapshot,
    is_selected: impl Fn(Ordinal) -> bool,
) -> Result<Option<Refusal>, Why> {
    let claims = snapshot.objects.claims.as_result().map_err(Clone::clone)?;
    let selected_claims = claims.iter().filter(|claim| {
        let set = snapshot.target_workload();
        let mut shared = set.pod_layout.shared_pvcs_by_volume.values();
        shared.any(|name| *name == claim.name)
            || set.ordinal_with_data_in(claim).is_some_and(&is_selected)
    });
    let doomed_claims: Vec<&Claim> = selected_claims
        .filter(|claim| claim.deletion_timestamp.is_some() || claim.owner_pod.is_some())
        .collect();
    if doomed_claims.is_empty() {
        return Ok(None);
    }

    let names: Vec<&str> = doomed_claims
        .iter()
        .map(|claim| claim.name.as_str())
        .collect();
    let evidence = doomed_claims.iter().map(|claim| match &claim.owner_pod {
        Some(pod) => format!("metadata.ownerReferences of PVC {}: Pod {pod}", claim.name),
        None => format!("metadata.deletionTimestamp of PVC {}: set", claim.name),
    });
    let summary = format!(
        "Kubernetes deletes the PVC {} and its data when the pod stops",
        names.join(", ")
    );
    Ok(Some(
        Refusal::new(&rules::CLAIM_BEING_DELETED, summary).with_evidence(evidence),
    ))
}
