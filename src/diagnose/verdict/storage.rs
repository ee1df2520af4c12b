//! Volumes and PVCs.

use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::storage as rule;
use crate::verdict::replaced_volumes::{check_replaced_volumes, stop_writes_command};
use crate::volumes::missing_claims::{
    commands_to_recreate_claim, describe_kept_data, find_kept_volume,
};
use crate::volumes::pod_loss::rescuing_move;
use crate::volumes::pod_loss::{VolumeFate, commands_to_keep_volumes, commands_to_renew_claims};
use model::kubernetes::{Claim, ContainerState, Pod, VolumeSource};
use model::names::Ordinal;
use serde_json::json;

use super::kubernetes::events;
use crate::evidence::exit::ServerAvailability;
use crate::verdict::context::{VerdictContext, join_with_and};

pub(super) fn storage_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings: Vec<Finding> = context
        .pods()
        .filter_map(|(_, pod)| check_claim_status(context, pod))
        .collect();
    findings.extend(
        context
            .pods()
            .filter_map(|(member, pod)| check_terminating_claims(context, member, pod)),
    );
    findings.extend(check_undone_move(context).or_else(|| check_ephemeral_data(context)));
    findings.extend(check_replaced_volumes(context.snapshot));
    findings.extend(check_flush_log_at_commit(context));
    findings
}

/// Whether a PVC is the reason why this pod does not run.
pub(super) fn is_blocked_by_claim(context: &VerdictContext, pod: &Pod) -> bool {
    check_claim_status(context, pod).is_some()
}

/// The finding for a PVC of this pod that is missing or lost, or that has no volume while the pod
/// waits for it.
fn check_claim_status(context: &VerdictContext, pod: &Pod) -> Option<Finding> {
    let claims = context.snapshot.objects.claims.known()?;
    pod.claim_names.iter().find_map(|name| {
        let claim = claims.iter().find(|claim| claim.name == *name);
        let (rule, summary): (&'static Rule, _) = match claim.map(|claim| claim.phase.as_str()) {
            None => (
                &rule::CLAIM_MISSING,
                format!("PVC {name} of {} does not exist", pod.name),
            ),
            // A reservation of its volume has this effect on the old PVC.
            Some("Lost") if claim.is_some_and(|it| it.deletion_timestamp.is_some()) => return None,
            Some("Lost") => (
                &rule::CLAIM_LOST,
                format!("PVC {name} of {} has lost its volume", pod.name),
            ),
            Some("Pending") if waits_for_claim(pod) => (
                &rule::CLAIM_PENDING,
                format!("PVC {name} has no volume, and {} waits for it", pod.name),
            ),
            Some(_) => return None,
        };

        let phase = claim.map_or("not found", |claim| claim.phase.as_str());
        let mut finding =
            Finding::new(rule, summary).with_evidence(format!("status.phase of pvc/{name}"), phase);
        if let Some(class) = claim.and_then(|claim| claim.storage_class.as_ref()) {
            finding = finding.with_evidence(format!("storage class of pvc/{name}"), class);
        }
        if let Some(reason) = &pod.unscheduled_reason {
            finding = finding.with_evidence(
                format!("condition PodScheduled of pod/{}", pod.name),
                reason,
            );
        }

        let mut finding = events::with_newest_event(
            context,
            finding,
            &format!("PersistentVolumeClaim/{name}"),
            &["ProvisioningFailed", "FailedBinding"],
        );
        finding.next_commands = match (claim, find_kept_volume(context.snapshot, name)) {
            (Some(_), _) => vec![NextCommand::kubectl(&format!("describe pvc {name}"))],
            (None, None) => vec![NextCommand::kubectl("get pv")],
            (None, Some(volume)) => {
                finding.summary += &format!(
                    ", but a volume {}",
                    describe_kept_data(context.snapshot, volume)
                );
                commands_to_recreate_claim(volume)
            }
        };
        Some(finding.with_pods([&pod.name]))
    })
}

/// Whether the scheduler reports that the pod waits for its PVCs. A Pending PVC alone does not show
/// this: with `WaitForFirstConsumer`, the PVC waits for the pod.
fn waits_for_claim(pod: &Pod) -> bool {
    pod.unscheduled_reason.as_ref().is_some_and(|reason| {
        let reason = reason.to_lowercase();
        reason.contains("persistentvolumeclaim") || reason.contains("persistent volume")
    })
}

/// The finding for a PVC that is deleted as soon as its pod stops (safety B11).
fn check_terminating_claims(
    context: &VerdictContext,
    member: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let snapshot = context.snapshot;
    let claims = snapshot.objects.claims.known()?;
    let terminating: Vec<&Claim> = claims
        .iter()
        .filter(|claim| pod.claim_names.contains(&claim.name) && claim.deletion_timestamp.is_some())
        .collect();
    let first = terminating.first()?;
    let is_running = pod
        .containers
        .iter()
        .any(|container| matches!(container.state, ContainerState::Running { .. }));

    let pod_phrase = if is_running {
        "of the running pod"
    } else {
        "of"
    };
    let fate = terminating
        .iter()
        .map(|it| VolumeFate::of(snapshot, it))
        .min()?;
    let summary = format!(
        "PVC {} {pod_phrase} {} is being deleted: {}",
        first.name,
        pod.name,
        fate.describe()
    );
    let mut finding = Finding::new(&rule::CLAIM_DELETED, summary);

    for claim in &terminating {
        if let Some(deleted_at) = claim.deletion_timestamp {
            finding = finding.with_evidence(
                format!("metadata.deletionTimestamp of pvc/{}", claim.name),
                deleted_at,
            );
        }
        if let Some(volume) = &claim.volume_name {
            finding = finding.with_evidence(format!("volume of pvc/{}", claim.name), volume);
        }
    }

    if fate == VolumeFate::Reserved {
        finding.next_commands = commands_to_renew_claims(snapshot, member, &terminating);
    } else {
        finding.next_commands = commands_to_keep_volumes(snapshot, &terminating);
        if context.availability(member) == ServerAvailability::Responding {
            finding = finding.suggest(Verb::CreateBackup, &snapshot.target.name);
        }
        finding = finding.suggest(Verb::Status, &snapshot.target.name);
    }
    Some(finding.with_pods([&pod.name]))
}

/// Returns a finding if a database folder is on storage that is deleted with the pod. Checking one
/// pod is enough, because all pods have the same template.
fn check_ephemeral_data(context: &VerdictContext) -> Option<Finding> {
    let snapshot = context.snapshot;
    let was_read = |ordinal: &Ordinal| {
        context.data_dir_state(*ordinal).is_some()
            || context.availability(*ordinal) == ServerAvailability::Responding
    };
    let (pod, folder) = context
        .pods()
        .filter(|(ordinal, _)| was_read(ordinal))
        .find_map(|(ordinal, pod)| Some((&pod.name, snapshot.folder_lost_with_pod(ordinal)?)))?;

    let contents = folder.contents;
    let path = &folder.path;
    let mut finding = Finding::new(
        &rule::LOST_WITH_POD,
        format!("the {contents} {path} is deleted together with its pod"),
    )
    .with_evidence(format!("{path} in {pod} is on"), &folder.medium);

    let claim_mounts = snapshot
        .layout_of_pod(pod)?
        .mounts
        .iter()
        .filter(|mount| mount.source == VolumeSource::Claim);
    for mount in claim_mounts {
        finding = finding.with_evidence(
            format!("volume {} is mounted at", mount.volume),
            &mount.path,
        );
    }

    if let Some(command) = rescuing_move(snapshot) {
        finding = finding.with_command(command);
    } else if snapshot.desired_member_count() == 1 {
        finding = finding.suggest(Verb::CreateBackup, &snapshot.target.name);
    }
    Some(finding.with_pods(context.pods().map(|(_, pod)| pod.name.clone())))
}

fn check_flush_log_at_commit(context: &VerdictContext) -> Option<Finding> {
    let non_durable: Vec<(Ordinal, u32)> = context
        .responding_servers()
        .filter(|(_, server)| server.flush_log_at_commit != 1)
        .map(|(ordinal, server)| (ordinal, server.flush_log_at_commit))
        .collect();
    let names: Vec<String> = non_durable
        .iter()
        .map(|(ordinal, _)| context.pod_name(*ordinal))
        .collect();

    let mut finding = Finding::new(
        &rule::FLUSH_NOT_ONE,
        format!(
            "{} can lose acknowledged rows in a power failure",
            join_with_and(&names)
        ),
    );
    for (ordinal, value) in &non_durable {
        finding = finding.with_evidence(
            format!(
                "innodb_flush_log_at_trx_commit on {}",
                context.pod_name(*ordinal)
            ),
            value,
        );
    }

    (!non_durable.is_empty()).then(|| finding.with_pods(names))
}

fn check_undone_move(context: &VerdictContext) -> Option<Finding> {
    let snapshot = context.snapshot;
    let (member, pod) = context.pods().next()?;
    let place = snapshot.data_place(member);
    let claim = &snapshot
        .objects
        .claims
        .known_items()
        .find(|it| {
            it.moved_from
                .iter()
                .flat_map(|it| it.lines())
                .any(|it| it == place)
        })?
        .name;
    let (set, folder) = (
        snapshot.workload_of(member),
        snapshot.server_folders(member).swap_remove(0),
    );
    if set
        .pod_layout
        .shared_pvcs_by_volume
        .values()
        .any(|it| it == claim)
    {
        return None;
    }

    let path = snapshot
        .mount_containing(member, &folder.path, None)
        .map_or(&folder.path, |it| &it.path);
    let mut spec = json!({"template": {"spec": {
     "volumes": [{"name": "moved-data", "persistentVolumeClaim": {"claimName": claim}}],
     "containers": [{"name": set.pod_layout.server_container, "volumeMounts": [{"name": "moved-data", "mountPath": path}]}],
    }}});
    if set.overlapping_strategy.is_some() {
        spec["strategy"] = json!({"type": "Recreate", "rollingUpdate": null});
    }
    let summary = format!(
        "the data of {} was moved to the PVC {claim}, which it no longer mounts",
        set.name
    );

    let mut finding = Finding::new(&rule::MOVE_UNDONE, summary);
    finding
        .next_commands
        .extend(stop_writes_command(snapshot, member));
    Some(
        finding
            .with_evidence(
                "rows written since",
                "the PVC lacks them; copy them from the backup afterwards",
            )
            .with_evidence(format!("{} is on", folder.path), &folder.medium)
            .suggest(Verb::CreateBackup, &set.name)
            .with_command(SpecChange::MergeByKeys(spec).of(set.path()))
            .with_pods([&pod.name]),
    )
}
