//! mariadb-operator: what stops it, what it has left behind, and known bugs of its version.

use serde_json::json;

use model::fact::Fact;
use model::kubernetes::{Claim, UpdateStrategy};
use model::names::Ordinal;
use model::operator::{ClusterMode, Condition, MaintenanceMode, OperatorVersion};

use crate::manager::maintenance::end_maintenance_command;
use crate::report::advice::SpecChange;
use crate::report::finding::Finding;
use crate::report::rules::managers as rule;
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

use super::{OperatorContext, certificates};

/// How many seconds a reconciliation step of the operator may keep failing before it is reported.
const RECONCILE_FAILURE_GRACE_SECS: i64 = 60;
/// How many seconds a rollout may take to replace a pod before it is reported as stuck.
const ROLLOUT_STUCK_SECS: i64 = 600;
/// How many seconds a scale-out may take before it is reported as stuck. The limit is enough for a
/// small cluster.
const SCALE_OUT_STUCK_SECS: i64 = 300;
/// The condition that reports whether binary logs are archived (mariadb-operator 26.3 and later).
const BINLOGS_ARCHIVED_CONDITION: &str = "BinlogsArchived";
/// The first operator version whose recovery compares positions, and whose switchover bugs are
/// fixed.
const FIRST_SAFE_OPERATOR_VERSION: OperatorVersion = OperatorVersion::new(26, 10, 0);

pub(super) fn operator_findings(context: &OperatorContext) -> Vec<Finding> {
    let findings = [
        check_suspended(context),
        check_reconcile_failure(context),
        check_operator_blocked(context),
        check_binlog_archiving(context),
        check_maintenance(context),
        check_stuck_scale_out(context),
        check_forced_bootstrap(context),
        check_recovery_in_progress(context),
        check_operator_rollout(context),
        check_replica_count(context),
        check_mariadb_being_deleted(context),
        check_stateful_set_ownership(context),
        check_replicas_start_writable(context),
        check_known_bugs(context),
        certificates::check_operator_certificate(context),
    ];
    findings.into_iter().flatten().collect()
}

fn check_suspended(context: &OperatorContext) -> Option<Finding> {
    if !context.mariadb_object.spec.is_suspended {
        return None;
    }

    let finding = Finding::new(
        &rule::SUSPENDED,
        "the operator is suspended: no failover, no recovery, no changes",
    );
    let finding = finding.with_evidence(
        format!("spec.suspend of {}", context.mariadb_object_ref()),
        true,
    );
    Some(
        context
            .with_condition(finding, "Ready")
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

/// Returns a finding if the `MariaDB` object is not Ready because the operator fails to reconcile
/// it.
fn check_reconcile_failure(context: &OperatorContext) -> Option<Finding> {
    let ready = context
        .mariadb_object
        .status
        .condition("Ready")
        .filter(|ready| ready.status == Some(false) && ready.reason == "Failed")?;

    let finding = if ready.message.contains("Error reconciling Spec") {
        Finding::new(
            &rule::STOPPED,
            "the operator has stopped: it cannot reconcile its own object",
        )
    } else if context
        .condition_age_secs(ready)
        .is_some_and(|age| age >= RECONCILE_FAILURE_GRACE_SECS)
    {
        Finding::new(
            &rule::STEP_FAILS,
            format!("the operator fails at a step: {}", ready.message),
        )
    } else {
        return None;
    };

    let finding = context.with_condition(finding, "Ready").with_evidence(
        format!("spec.replicas of {}", context.mariadb_object_ref()),
        context.mariadb_object.spec.replicas,
    );
    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

fn check_operator_blocked(context: &OperatorContext) -> Option<Finding> {
    let is_error = |condition: &&Condition| {
        // A sidecar archives the binary logs, independently of the other steps.
        condition.status == Some(false)
            && condition.reason.ends_with("Error")
            && !condition.is_about_log_archive()
    };
    // Ready repeats the message of another condition.
    let condition = context
        .mariadb_object
        .status
        .conditions
        .iter()
        .filter(is_error)
        .max_by_key(|condition| condition.name != "Ready")?;

    let finding = Finding::new(
        &rule::BLOCKED,
        format!("the operator is blocked: {}", condition.message),
    );
    Some(
        context
            .with_condition(finding, &condition.name)
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

/// Returns a finding if the operator's sidecar reports that it fails to archive binary logs. This
/// failure does not block the operator's other work.
fn check_binlog_archiving(context: &OperatorContext) -> Option<Finding> {
    let archived = context
        .mariadb_object
        .status
        .condition(BINLOGS_ARCHIVED_CONDITION)
        .filter(|archived| archived.status == Some(false))?;
    let finding = Finding::new(
        &rule::ARCHIVE_FAILS,
        format!("binary logs are not archived: {}", archived.message),
    );
    Some(
        context
            .with_condition(finding, BINLOGS_ARCHIVED_CONDITION)
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

/// Returns a finding if the operator's maintenance mode is set. It is reported even while the
/// operator is suspended, because the mode takes effect when it resumes.
fn check_maintenance(context: &OperatorContext) -> Option<Finding> {
    let mode = context.mariadb_object.spec.maintenance?;
    let finding = match context.mariadb_object.active_maintenance() {
        Some(MaintenanceMode {
            is_cordoned: true, ..
        }) => Finding::new(
            &rule::MAINTENANCE_BLOCKS_CLIENTS,
            "the operator's maintenance mode keeps clients from connecting",
        ),
        Some(MaintenanceMode {
            read_only: true, ..
        }) => Finding::new(
            &rule::MAINTENANCE_BLOCKS_CLIENTS,
            "the operator's maintenance mode keeps every server read-only",
        ),
        Some(_) => Finding::new(&rule::MAINTENANCE, "the operator's maintenance mode is on"),
        None => Finding::new(
            &rule::MAINTENANCE,
            "the operator's maintenance mode is set, and begins when the operator is resumed",
        ),
    };

    let patch = end_maintenance_command(context.mariadb_object);
    Some(
        context
            .with_condition(
                finding.with_evidence(
                    format!("spec.maintenance of {}", context.mariadb_object_ref()),
                    mode,
                ),
                "Ready",
            )
            .with_command(patch),
    )
}

/// The finding that a scale-out has not added the new replicas in time.
fn check_stuck_scale_out(context: &OperatorContext) -> Option<Finding> {
    let scaled = context
        .mariadb_object
        .status
        .condition("ScaledOut")
        .filter(|scaled| scaled.status == Some(false) && scaled.reason == "ScalingOut")?;
    if context
        .condition_age_secs(scaled)
        .is_none_or(|age| age < SCALE_OUT_STUCK_SECS)
    {
        return None;
    }

    let finding = Finding::new(&rule::SCALE_OUT_HANGS, "the operator's scale-out is stuck");
    let mut finding = context.with_condition(finding, "ScaledOut").with_evidence(
        format!("spec.replicas of {}", context.mariadb_object_ref()),
        context.mariadb_object.spec.replicas,
    );

    let claims = context
        .cluster
        .snapshot
        .objects
        .claims
        .as_result()
        .map_or(&[][..], Vec::as_slice);
    if let Some(claim) = claims
        .iter()
        .find(|claim| claim.name.ends_with("-pb-scaleout"))
    {
        finding =
            finding.with_evidence(format!("status.phase of pvc/{}", claim.name), &claim.phase);
    }

    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

fn check_forced_bootstrap(context: &OperatorContext) -> Option<Finding> {
    let pod = context.mariadb_object.spec.force_bootstrap_pod.as_ref()?;
    let finding = if context
        .mariadb_object
        .status
        .is_condition_false("GaleraReady")
    {
        Finding::new(
            &rule::FORCED_BOOTSTRAP_PENDING,
            format!("the operator bootstraps from {pod}, whatever data the other pods have"),
        )
    } else {
        Finding::new(
            &rule::FORCED_BOOTSTRAP_LEFT,
            format!(
                "a forced bootstrap from {pod} is left in the object: after the next crash it loses newer rows"
            ),
        )
    };

    let finding = finding.with_evidence(
        format!(
            "spec.galera.recovery.forceClusterBootstrapInPod of {}",
            context.mariadb_object_ref()
        ),
        pod,
    );

    let remove_patch =
        SpecChange::Merge(json!({"galera": {"recovery": {"forceClusterBootstrapInPod": null}}}));
    let patch = remove_patch.of_mariadb(context.operator.api_group, &context.operator.name);
    Some(
        context
            .with_condition(finding, "GaleraReady")
            .with_command(patch)
            .with_pods([pod]),
    )
}

fn check_recovery_in_progress(context: &OperatorContext) -> Option<Finding> {
    if !context
        .mariadb_object
        .status
        .is_condition_false("GaleraReady")
    {
        return None;
    }

    let recovery = context.mariadb_object.status.recovery.as_ref();
    let phase = match recovery {
        None => "it has read no state file yet".to_owned(),
        Some(recovery) => match (&recovery.bootstrap_pod, recovery.has_restarted_pods) {
            (Some(pod), true) => format!(
                "{pod} was bootstrapped and the others restarted: it waits until all are Ready"
            ),
            (Some(pod), false) => format!("it bootstraps {pod} and restarts the others"),
            (None, _) => format!(
                "it has read {} state files and recovered {} positions, of {} pods",
                recovery.grastates.len(),
                recovery.recovered_positions.len(),
                context.mariadb_object.spec.replicas
            ),
        },
    };

    let finding = Finding::new(
        &rule::RECOVERING,
        format!("the operator is recovering the cluster: {phase}"),
    );
    let mut finding = context.with_condition(finding, "GaleraReady");
    for (pod, state) in recovery
        .into_iter()
        .flat_map(|recovery| &recovery.grastates)
    {
        let safe = u8::from(state.safe_to_bootstrap);
        finding = finding.with_evidence(
            format!("state of {pod} as the operator read it"),
            format!("{}, safe_to_bootstrap {safe}", state.position),
        );
    }
    for (pod, position) in recovery
        .into_iter()
        .flat_map(|recovery| &recovery.recovered_positions)
    {
        finding = finding.with_evidence(
            format!("position of {pod} as the operator recovered it"),
            position,
        );
    }

    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

/// Returns a finding if a rollout by mariadb-operator is stuck or on hold.
fn check_operator_rollout(context: &OperatorContext) -> Option<Finding> {
    let updated = context
        .mariadb_object
        .status
        .condition("Updated")
        .filter(|updated| updated.status == Some(false))?;
    let set = context.cluster.snapshot.target_workload();
    let strategy = context
        .mariadb_object
        .spec
        .update_strategy
        .as_deref()
        .unwrap_or("ReplicasFirstPrimaryLast");
    let is_paused = match strategy {
        "OnDelete" => true,
        "RollingUpdate" => matches!(
            set.update_strategy,
            UpdateStrategy::RollingUpdate { partition: 1.. }
        ),
        _ => false,
    };

    let finding = if is_paused {
        Finding::new(
            &rule::UPDATE_PAUSED,
            "a rollout is held halfway: meanwhile the operator makes no backups and rebuilds no replica",
        )
    } else if strategy == "ReplicasFirstPrimaryLast"
        && context
            .condition_age_secs(updated)
            .is_some_and(|age| age > ROLLOUT_STUCK_SECS)
    {
        Finding::new(&rule::ROLLOUT_STUCK, "the operator's rollout is stuck")
    } else {
        return None;
    };

    let finding = finding.with_evidence(
        format!(
            "spec.updateStrategy.type of {}",
            context.mariadb_object_ref()
        ),
        strategy,
    );
    let mut finding = context.with_condition(context.with_condition(finding, "Updated"), "Ready");
    if let UpdateStrategy::RollingUpdate { partition } = set.update_strategy {
        finding =
            finding.with_evidence(format!("partition of statefulset/{}", set.name), partition);
    }
    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

fn check_replica_count(context: &OperatorContext) -> Option<Finding> {
    let declared = context.mariadb_object.spec.replicas;
    let set = context.cluster.snapshot.target_workload();
    if declared == set.replicas
        || context
            .mariadb_object
            .status
            .is_condition_false("ScaledOut")
    {
        return None;
    }

    let summary = format!(
        "the MariaDB object has {declared} replicas, but the StatefulSet has {}",
        set.replicas
    );
    let finding = Finding::new(&rule::REPLICAS_DIFFER, summary)
        .with_evidence(
            format!("spec.replicas of {}", context.mariadb_object_ref()),
            declared,
        )
        .with_evidence(
            format!("spec.replicas of statefulset/{}", set.name),
            set.replicas,
        );

    let finding = match context.mariadb_object.spec.update_strategy.as_deref() {
        Some("Never") => finding.with_evidence(
            format!(
                "spec.updateStrategy.type of {}",
                context.mariadb_object_ref()
            ),
            "Never",
        ),
        _ => finding,
    };
    Some(
        context
            .with_condition(finding, "Ready")
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

fn check_mariadb_being_deleted(context: &OperatorContext) -> Option<Finding> {
    let deleted_at = context.mariadb_object.deletion_timestamp?;
    let finding = Finding::new(
        &rule::DELETED,
        format!("MariaDB {} is being deleted", context.mariadb_object.name),
    );
    Some(
        finding
            .with_evidence(
                format!(
                    "metadata.deletionTimestamp of {}",
                    context.mariadb_object_ref()
                ),
                deleted_at,
            )
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

fn check_stateful_set_ownership(context: &OperatorContext) -> Option<Finding> {
    let set = context.cluster.snapshot.target_workload();
    if context.operator.owns_stateful_set {
        return None;
    }

    let owner = set.owner.as_ref().map_or_else(
        || "none".to_owned(),
        |owner| format!("{}/{} {}", owner.kind, owner.name, owner.uid),
    );
    let summary = format!(
        "MariaDB {} exists, but does not own the StatefulSet of its name",
        context.mariadb_object.name
    );
    let finding = Finding::new(&rule::NOT_OWNED, summary)
        .with_evidence(format!("owner of statefulset/{}", set.name), owner)
        .with_evidence(
            format!("uid of {}", context.mariadb_object_ref()),
            &context.mariadb_object.uid,
        );
    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

/// Returns a finding if replicas are writable after each start, until the operator sets
/// `read_only`. This one finding replaces MDB343 and MDB345, which would appear for every replica.
fn check_replicas_start_writable(context: &OperatorContext) -> Option<Finding> {
    let replicas = context
        .cluster
        .responding_servers()
        .filter(|(_, server)| !server.channels.is_empty());
    let starts_read_only = |ordinal: Ordinal| {
        context
            .cluster
            .data_dir_state(ordinal)
            .and_then(|disk| disk.starts_read_only)
    };
    let names = context.cluster.pod_names(
        replicas
            .filter(|(ordinal, _)| starts_read_only(*ordinal) == Some(false))
            .map(|(ordinal, _)| ordinal),
    );
    if names.is_empty() || !context.cluster.operator_configures_replicas() {
        return None;
    }

    let summary = format!(
        "{} {} writable after {} start, until the operator sets read_only",
        join_with_and(&names),
        singular_or_plural(&names, "is", "are"),
        singular_or_plural(&names, "its", "their")
    );
    Some(
        Finding::new(&rule::STARTS_WRITABLE, summary)
            .with_evidence("read_only by the start options", "OFF")
            .with_pods(names),
    )
}

fn check_known_bugs(context: &OperatorContext) -> Option<Finding> {
    let (version, source, image) = operator_version_origin_and_image(context)?;
    if version >= FIRST_SAFE_OPERATOR_VERSION {
        return None;
    }

    let (rule, summary) = match context.mariadb_object.spec.mode {
        ClusterMode::Galera => (
            &rule::RECOVERY_CHOICE,
            format!("the Galera recovery of operator {version} may choose the wrong pod"),
        ),
        ClusterMode::Replication => (
            &rule::SWITCHOVER_BUGS,
            format!("the switchover of operator {version} has known bugs"),
        ),
        ClusterMode::Standalone => return None,
    };
    Some(Finding::new(rule, summary).with_evidence(source, image))
}

/// Returns the operator's version, a description of where it was read, and the image name. The
/// version is read from the operator's Deployment if possible, otherwise from its agents in the
/// pods. The Deployment may be newer, and it performs recovery and switchover.
fn operator_version_origin_and_image<'a>(
    context: &OperatorContext<'a>,
) -> Option<(OperatorVersion, String, &'a str)> {
    if let (Fact::Known(version), Ok([first, ..])) = (
        context.operator.operator_version(),
        context.operator.deployments.as_result().map(Vec::as_slice),
    ) {
        return Some((
            version,
            format!("image of deployment/{} in {}", first.name, first.namespace),
            &first.image,
        ));
    }

    let image = context.mariadb_object.spec.data_plane_image.as_deref()?;
    Some((
        context.mariadb_object.data_plane_version()?,
        "image of the operator's agent in the pods".to_owned(),
        image,
    ))
}

/// Findings for PVCs that scale-ins and scale-outs have left.
pub(super) fn leftover_claim_findings(context: &VerdictContext) -> Vec<Finding> {
    let (Ok(claims), set) = (
        context.snapshot.objects.claims.as_result(),
        context.snapshot.target_workload(),
    ) else {
        return Vec::new();
    };

    let is_operator_busy = context.snapshot.mariadb_object().is_some_and(|view| {
        view.status.is_condition_false("ScaledOut")
            || view.status.is_condition_false("ReplicaRecovered")
    });
    let is_temporary = |claim: &&Claim| {
        ["pb-scaleout", "pb-recovery"]
            .iter()
            .any(|suffix| claim.name == format!("{}-{suffix}", set.name))
    };

    let mut findings = Vec::new();
    for claim in claims
        .iter()
        .filter(is_temporary)
        .filter(|_| !is_operator_busy)
    {
        findings.push(
            Finding::new(
                &rule::LEFTOVER_BACKUP_CLAIM,
                format!(
                    "PVC {} is left from an earlier scale-out or rebuild",
                    claim.name
                ),
            )
            .with_evidence(format!("status.phase of pvc/{}", claim.name), &claim.phase)
            .suggest_kubectl(&format!("describe pvc {}", claim.name)),
        );
    }

    let removed_pod_claims: Vec<&Claim> = claims
        .iter()
        .filter(|claim| {
            set.ordinal_of_claim(&claim.name)
                .is_some_and(|ordinal| ordinal.number() >= set.start_ordinal + set.replicas)
        })
        .collect();
    if let Some(first) = removed_pod_claims
        .first()
        .filter(|_| set.replicas > 0 && !is_operator_busy)
    {
        let names: Vec<&String> = removed_pod_claims.iter().map(|claim| &claim.name).collect();
        let summary = format!(
            "{} {} left from {}",
            join_with_and(&names),
            singular_or_plural(&names, "is", "are"),
            singular_or_plural(&names, "a removed pod", "removed pods")
        );
        let finding =
            Finding::new(&rule::OLD_CLAIMS, summary).with_evidence("spec.replicas", set.replicas);
        findings.push(
            finding.with_evidence(format!("status.phase of pvc/{}", first.name), &first.phase),
        );
    }

    findings
}
