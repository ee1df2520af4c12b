//! The StatefulSet, its pods and nodes, as Kubernetes reports them. Every pod whose server is down
//! gets exactly one cause here.

pub(crate) mod denied_probes;
mod deployment;
pub(crate) mod events;
mod nodes;
mod operation;
mod pods;
mod probe_faults;
mod readiness;

use serde_json::json;

use model::cluster::member_lookup::creator_of_pods;
use model::kubernetes::{Pod, PodManagement, UpdateStrategy, Workload};
use model::names::Ordinal;

use crate::evidence::unselected_pods::check_unselected_pods;
use crate::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use crate::report::advice::SpecChange;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;

use crate::evidence::exit::ServerAvailability;
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

pub(super) use pods::{container_age_secs, not_accepting_sql_finding};

pub(super) fn kubernetes_findings(context: &VerdictContext) -> Vec<Finding> {
    let sets = context.snapshot.workloads();
    let mut findings: Vec<Finding> = sets
        .clone()
        .flat_map(|set| stateful_set_findings(context, set))
        .collect();
    let has_bootstrap_pod =
        (context.pods()).any(|(member, pod)| pod.name == bootstrap_pod_name(member));
    if context.snapshot.desired_member_count() == 0 && !has_bootstrap_pod {
        findings.push(operation::scaled_to_zero_finding(context));
    } else {
        findings.extend(operation::check_unfinished_operation(context));
    }
    findings.extend(operation::check_gitops_pauses(context));
    findings.extend(check_unselected_pods(context.snapshot));

    let (node_findings, on_bad_nodes) = nodes::node_findings_and_affected_members(context);
    findings.extend(node_findings);
    findings.extend(
        sets.clone()
            .filter_map(|set| check_missing_pods(context, set)),
    );
    findings.extend(check_all_servers_down(context));

    for (ordinal, pod) in context.pods() {
        if !on_bad_nodes.contains(&ordinal) {
            findings.extend(pods::check_pod(context, ordinal, pod));
        }
        findings.extend(pods::check_downgrade(context, ordinal, pod));
        findings.extend(pods::check_system_tables(context, ordinal, pod));
        findings.extend(pods::check_recent_restart(context, ordinal, pod));
        findings.extend(events::check_probe_kills(context, ordinal, pod));
        findings.extend(events::check_volume_attachment(context, ordinal, pod));
    }

    findings.extend(readiness::readiness_findings(context));
    findings.extend(sets.filter_map(|set| check_rollout_state(context, set)));
    findings
}

/// Findings about the StatefulSet itself.
fn stateful_set_findings(context: &VerdictContext, set: &Workload) -> Vec<Finding> {
    let describe = format!("describe {}", set.reference());
    let mut findings = Vec::new();

    if let Some(deleted_at) = set.deletion_timestamp {
        findings.push(
            Finding::new(
                &rule::SET_BEING_DELETED,
                format!("{} {} is being deleted", set.kind, set.name),
            )
            .with_evidence(
                format!("metadata.deletionTimestamp of {}", set.path()),
                deleted_at,
            )
            .suggest_kubectl(&describe),
        );
    }

    if set.observed_generation < set.generation {
        findings.push(
            Finding::new(
                &rule::CONTROLLER_BEHIND,
                format!(
                    "the {} controller has not processed the last change",
                    set.kind
                ),
            )
            .with_evidence("metadata.generation", set.generation)
            .with_evidence("status.observedGeneration", set.observed_generation)
            .suggest_kubectl(&describe),
        );
    }

    if set.deletes_claims_when_scaled {
        findings.push(
            Finding::new(
                &rule::CLAIMS_DELETED_WHEN_SCALED,
                format!("a scale-in of StatefulSet {} deletes volumes", set.name),
            )
            .with_evidence(
                "spec.persistentVolumeClaimRetentionPolicy.whenScaled",
                "Delete",
            ),
        );
    }

    if let Some(finding) = deployment::check_several_servers(context, set) {
        findings.push(finding);
        return findings;
    }
    for (ordinal, _) in context
        .pods()
        .filter(|(ordinal, _)| set.owns_member(*ordinal) && !set.includes_ordinal(*ordinal))
    {
        let name = context.pod_name(ordinal);
        findings.push(
            Finding::new(
                &rule::EXTRA_POD,
                format!(
                    "{name} still exists, although the {} has {} replicas",
                    set.kind, set.replicas
                ),
            )
            .with_evidence("spec.replicas", set.replicas)
            .with_evidence("spec.ordinals.start", set.start_ordinal)
            .suggest_kubectl(&format!("describe pod {name}"))
            .with_pods([name]),
        );
    }

    findings
}

/// The finding for pods of the StatefulSet that do not exist.
fn check_missing_pods(context: &VerdictContext, set: &Workload) -> Option<Finding> {
    let missing_pods: Vec<String> = set
        .desired_ordinals()
        .filter(|ordinal| context.pod(*ordinal).is_none())
        .map(|ordinal| context.pod_name(ordinal))
        .collect();
    let describe = format!("describe {}", set.reference());
    if missing_pods.is_empty() {
        return None;
    }

    if context.pods().next().is_none() {
        let summary = format!(
            "{} {} should have {} {} and has none",
            set.kind,
            set.name,
            set.replicas,
            if set.replicas == 1 { "pod" } else { "pods" }
        );
        let finding =
            Finding::new(&rule::NO_PODS, summary).with_evidence("spec.replicas", set.replicas);
        return Some(
            events::with_newest_event(
                context,
                finding,
                &creator_of_pods(context.snapshot, set),
                &["FailedCreate"],
            )
            .suggest_kubectl(&describe)
            .with_pods(missing_pods),
        );
    }

    let mut finding = Finding::new(
        &rule::POD_MISSING,
        format!(
            "{} {} not exist",
            join_with_and(&missing_pods),
            singular_or_plural(&missing_pods, "does", "do")
        ),
    )
    .with_evidence("spec.replicas", set.replicas);
    let unready = context
        .pods()
        .find(|(ordinal, pod)| set.includes_ordinal(*ordinal) && !pod.is_ready);
    if let (PodManagement::OrderedReady, Some((_, pod))) = (set.pod_management, unready) {
        finding = finding.with_evidence(
            "podManagementPolicy",
            format!("OrderedReady: waits until {} is Ready", pod.name),
        );
    }

    let finding = events::with_newest_event(
        context,
        finding,
        &creator_of_pods(context.snapshot, set),
        &["FailedCreate"],
    );
    Some(finding.suggest_kubectl(&describe).with_pods(missing_pods))
}

/// Returns a finding if all servers are down, which leaves the kind of cluster unknown.
fn check_all_servers_down(context: &VerdictContext) -> Option<Finding> {
    let wanted: Vec<Ordinal> = context.desired_ordinals().collect();
    let is_down = |ordinal: &Ordinal| context.availability(*ordinal) == ServerAvailability::Down;
    let has_ended = |ordinal: &Ordinal| {
        context
            .database_container(*ordinal)
            .is_some_and(|container| container.last_termination.is_some())
    };
    if wanted.len() < 2
        || context.is_galera()
        || !wanted.iter().all(is_down)
        || !wanted.iter().any(has_ended)
    {
        return None;
    }

    let names = context.pod_names(wanted.iter().copied());
    let mut finding = Finding::new(
        &rule::NO_SERVER_RUNS,
        format!("none of {} runs", join_with_and(&names)),
    );
    for ordinal in wanted {
        if let Some(why) = context.server_error(ordinal) {
            finding =
                finding.with_evidence(format!("server of {}", context.pod_name(ordinal)), why);
        }
    }
    Some(finding.with_pods(names))
}

/// The finding for a rollout that is in progress, held by a partition, or waiting for pods to be
/// deleted.
fn check_rollout_state(context: &VerdictContext, set: &Workload) -> Option<Finding> {
    let outdated: Vec<(Ordinal, &Pod)> = context
        .pods()
        .filter(|(ordinal, pod)| {
            set.includes_ordinal(*ordinal)
                && !(pod.is_orphan && set.is_stateful_set())
                && pod
                    .revision
                    .as_ref()
                    .is_some_and(|revision| *revision != set.update_revision)
        })
        .collect();
    let names_of = |pods: &[(Ordinal, &Pod)]| {
        pods.iter()
            .map(|(_, pod)| pod.name.clone())
            .collect::<Vec<_>>()
    };

    let (rule, pods, summary) = match set.update_strategy {
        UpdateStrategy::OnDelete if outdated.is_empty() => return None,
        UpdateStrategy::OnDelete if context.operator_deletes_outdated_pods() => {
            let pods = names_of(&outdated);
            let summary = format!(
                "the operator's rollout has not finished: {} still {} an older revision",
                join_with_and(&pods),
                singular_or_plural(&pods, "runs", "run")
            );
            (&rule::ROLLOUT_UNFINISHED, pods, summary)
        }
        UpdateStrategy::OnDelete => {
            let pods = names_of(&outdated);
            let summary = format!(
                "{} {} the newest template only when deleted",
                join_with_and(&pods),
                singular_or_plural(&pods, "gets", "get")
            );
            (&rule::ON_DELETE_MIXED, pods, summary)
        }
        UpdateStrategy::RollingUpdate { partition } => {
            let first_updated = set.ordinal(set.start_ordinal.saturating_add(partition));
            let due: Vec<_> = outdated
                .iter()
                .filter(|(ordinal, _)| *ordinal >= first_updated)
                .copied()
                .collect();
            if !due.is_empty() {
                let pods = names_of(&due);
                let summary = format!(
                    "a rollout has not finished: {} still {} an older revision",
                    join_with_and(&pods),
                    singular_or_plural(&pods, "runs", "run")
                );
                (&rule::ROLLOUT_UNFINISHED, pods, summary)
            } else if !outdated.is_empty() {
                let pods = names_of(&outdated);
                let summary = format!(
                    "an upgrade is paused, held by partition {partition}: {} {} an older revision",
                    join_with_and(&pods),
                    singular_or_plural(&pods, "runs", "run")
                );
                (&rule::PARTITION_PAUSED, pods, summary)
            } else if partition > 0 {
                let summary = format!(
                    "partition {partition} is set: the next rollout replaces only ordinals from {first_updated} up"
                );
                (&rule::PARTITION_SET, Vec::new(), summary)
            } else {
                return None;
            }
        }
    };

    let mut finding =
        Finding::new(rule, summary).with_evidence("status.updateRevision", &set.update_revision);
    let has_older_image = outdated.iter().any(|(_, pod)| {
        (pod.containers.iter()).all(|container| container.image != set.pod_layout.image)
    });
    for (_, pod) in outdated {
        finding = finding.with_evidence(
            format!("revision of pod/{}", pod.name),
            pod.revision.as_deref().unwrap_or_default(),
        );
    }

    let held = context.snapshot.held_rollout(set);
    if let Some(rollout) = held.as_ref().filter(|it| it.exposes_unready_members(set)) {
        let partition = rollout.first_new - set.start_ordinal;
        let pause = json!({"updateStrategy": {"rollingUpdate": {"partition": partition}}});
        finding = finding.with_command(match context.snapshot.mariadb_object() {
            Some(object) => SpecChange::Merge(pause).of_mariadb(object.api_group, &object.name),
            None => SpecChange::Merge(pause).of_stateful_set(&set.name),
        });
    }
    if has_older_image && held.is_some() {
        let undo = Verb::Upgrade.command(&format!("{} --undo", set.name));
        finding.alternatives.push(undo);
    }
    let finding = if rule == &rule::PARTITION_PAUSED {
        finding.suggest(Verb::Upgrade, &set.name)
    } else {
        finding
    };
    Some(
        finding
            .suggest_kubectl(&format!("describe {}", set.reference()))
            .with_pods(pods),
    )
}
