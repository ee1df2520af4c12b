//! Whether the operator, the labels, the Services and the servers agree on which server is the
//! primary.

use model::cluster::member_lookup::responding_server;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::kubernetes::{LabelledRole, RoleLabel};
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::manager::switchover::is_switchover_stuck;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::managers as rule;
use crate::report::rules::replication::{
    INDEPENDENT, NO_PRIMARY, PRIMARY_DISPUTED, PRIMARY_READ_ONLY,
};
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

use super::OperatorContext;

pub(super) fn primary_findings(context: &OperatorContext) -> Vec<Finding> {
    let findings = [
        check_switchover(context),
        check_pending_switchover(context),
        check_operator_primary_mismatch(context),
        check_primary_not_serving(context),
        check_primary_service(context),
        check_galera_role_labels(context),
    ];
    findings.into_iter().flatten().collect()
}

/// The primary of a replicating cluster, as the servers report it.
fn primary_reported_by_servers(context: &VerdictContext) -> Option<Ordinal> {
    match &context.topology {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Some(*primary),
        _ => None,
    }
}

/// Returns a finding for pods whose role label differs from the replication role that their server
/// reports. Galera clusters are skipped, because every member accepts writes there.
pub(super) fn check_role_labels(context: &VerdictContext) -> Option<Finding> {
    let primary = primary_reported_by_servers(context)?;
    let mislabelled: Vec<(Ordinal, &RoleLabel)> = context
        .responding_servers()
        .filter_map(|(ordinal, _)| Some((ordinal, context.pod(ordinal)?.role_label.as_ref()?)))
        .filter(|(ordinal, label)| (label.role == LabelledRole::Primary) != (*ordinal == primary))
        .collect();
    let (first, label) = mislabelled.first()?;

    let names = context.pod_names(mislabelled.iter().map(|(ordinal, _)| *ordinal));
    let actual_role = if *first == primary {
        "the primary"
    } else {
        "a replica"
    };
    let summary = match names.as_slice() {
        [name] => format!("{name} is labelled {}, but is {actual_role}", label.value),
        _ => format!(
            "the role labels of {} are wrong: the primary is {}",
            join_with_and(&names),
            context.pod_name(primary)
        ),
    };

    let mut finding = Finding::new(&rule::ROLE_LABEL, summary);
    for (ordinal, label) in &mislabelled {
        finding = finding.with_evidence(
            format!("label {} of pod/{}", label.key, context.pod_name(*ordinal)),
            &label.value,
        );
    }
    let key = label.key.clone();
    Some(
        finding
            .with_evidence("primary by SQL", context.pod_name(primary))
            .suggest_kubectl(&format!("get pods -L {key}"))
            .with_pods(names),
    )
}

fn check_switchover(context: &OperatorContext) -> Option<Finding> {
    let switched = context
        .mariadb_object
        .status
        .condition("PrimarySwitched")
        .filter(|switched| switched.status == Some(false))?;

    let snapshot = context.cluster.snapshot;
    let finding = if is_switchover_stuck(snapshot) {
        let summary = if is_old_primary_read_only(context.cluster) {
            "clients cannot write: the operator's switchover hangs".to_owned()
        } else {
            format!("the operator's switchover hangs: {}", switched.message)
        };
        let finding = Finding::new(&rule::SWITCHOVER_HANGS, summary);
        if context.mariadb_object.spec.mode == ClusterMode::Replication {
            finding.suggest(Verb::Failover, &snapshot.target.name)
        } else {
            finding
        }
    } else if is_old_primary_read_only(context.cluster) {
        let summary = "clients cannot write: the operator's switchover is under way";
        Finding::new(&rule::SWITCHING, summary)
    } else {
        Finding::new(
            &rule::SWITCHING,
            format!("a switchover is under way: {}", switched.message),
        )
    };

    let finding =
        context.with_condition(context.with_condition(finding, "PrimarySwitched"), "Ready");
    let operator_primary = context
        .mariadb_object
        .status
        .current_primary
        .as_deref()
        .unwrap_or("none");
    Some(
        finding
            .with_evidence(
                format!("status.currentPrimary of {}", context.mariadb_object_ref()),
                operator_primary,
            )
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

/// Whether the server to which the operator's Service still leads accepts no writes.
fn is_old_primary_read_only(context: &VerdictContext) -> bool {
    let snapshot = context.snapshot;
    let old_primary = (snapshot.mariadb_object())
        .and_then(|object| responding_server(snapshot, object.status.current_primary_index?));
    old_primary.is_some_and(|server| server.read_only)
}

/// Whether the finding is about a switchover that keeps clients from writing.
pub(in crate::verdict) fn is_switchover_blocking(
    context: &VerdictContext,
    finding: &Finding,
) -> bool {
    [&rule::SWITCHOVER_HANGS, &rule::SWITCHING].contains(&finding.rule)
        && is_old_primary_read_only(context)
}

/// Puts such a switchover first. Halfway through it, the roles of the servers mean nothing.
pub(in crate::verdict) fn lead_with_switchover(
    context: &VerdictContext,
    findings: &mut Vec<Finding>,
) {
    let is_blocking = |finding: &Finding| is_switchover_blocking(context, finding);
    if let Some(position) = findings.iter().position(is_blocking) {
        findings[..=position].rotate_right(1);
        let symptoms = [
            &INDEPENDENT,
            &NO_PRIMARY,
            &PRIMARY_DISPUTED,
            &PRIMARY_READ_ONLY,
        ];
        findings.retain(|finding| !symptoms.contains(&finding.rule));
    }
}

fn check_pending_switchover(context: &OperatorContext) -> Option<Finding> {
    let wanted = context.mariadb_object.spec.primary_index?;
    let current = context.mariadb_object.status.current_primary_index?;
    if wanted == current
        || context
            .mariadb_object
            .status
            .is_condition_false("PrimarySwitched")
    {
        return None;
    }

    let summary = format!(
        "the operator is to make {} the primary instead of {}",
        context.cluster.pod_name(wanted),
        context.cluster.pod_name(current)
    );
    let finding = Finding::new(&rule::SWITCHOVER_PENDING, summary)
        .with_evidence(
            format!("primary.podIndex of {}", context.mariadb_object_ref()),
            wanted,
        )
        .with_evidence(
            format!(
                "status.currentPrimaryPodIndex of {}",
                context.mariadb_object_ref()
            ),
            current,
        );
    Some(finding.suggest_kubectl(&context.kubectl_describe_arguments()))
}

fn check_operator_primary_mismatch(context: &OperatorContext) -> Option<Finding> {
    let operator_primary = context.mariadb_object.status.current_primary.as_ref()?;
    let primary = context
        .cluster
        .pod_name(primary_reported_by_servers(context.cluster)?);
    // An operation names the new primary in the object before it resumes the operator.
    let journal = context.cluster.snapshot.objects.journal_summary.known();
    let is_being_moved = context.mariadb_object.spec.is_suspended
        && journal.is_some_and(|journal| journal.unfinished_operation.is_some());
    if context.mariadb_object.spec.mode != ClusterMode::Replication
        || *operator_primary == primary
        || is_being_moved
        || context
            .mariadb_object
            .status
            .is_condition_false("PrimarySwitched")
    {
        return None;
    }

    let finding = Finding::new(
        &rule::PRIMARY_DIFFERS,
        format!("for the operator, {operator_primary} is the primary; by SQL it is {primary}"),
    )
    .with_evidence(
        format!("status.currentPrimary of {}", context.mariadb_object_ref()),
        operator_primary,
    )
    .with_evidence("primary by SQL", &primary);
    Some(
        finding
            .suggest_kubectl(&context.kubectl_describe_arguments())
            .with_pods([operator_primary.clone(), primary]),
    )
}

/// Returns a finding if the pod that receives the clients' writes cannot serve them, although
/// another pod could.
fn check_primary_not_serving(context: &OperatorContext) -> Option<Finding> {
    let operator_primary = context
        .mariadb_object
        .status
        .current_primary
        .as_ref()
        .filter(|_| context.mariadb_object.spec.mode == ClusterMode::Galera)?;
    let ordinal = Ordinal::from_pod_name(&context.cluster.snapshot.target.name, operator_primary)?;

    let others: Vec<String> = context
        .cluster
        .pod_names(context.cluster.desired_ordinals().filter(|other| {
            *other != ordinal && context.cluster.can_serve_clients(*other) == Some(true)
        }));
    let is_unavailable = context.cluster.can_serve_clients(ordinal) == Some(false)
        || context.cluster.is_down(ordinal);
    if others.is_empty() || !is_unavailable {
        return None;
    }

    let summary = format!(
        "the operator sends writers to {operator_primary}, which does not serve clients; {} {}",
        join_with_and(&others),
        singular_or_plural(&others, "does", "do")
    );
    let finding = Finding::new(&rule::PRIMARY_NOT_SERVING, summary);
    let finding = finding.with_evidence(
        format!("status.currentPrimary of {}", context.mariadb_object_ref()),
        operator_primary,
    );
    Some(
        context
            .with_condition(finding, "GaleraReady")
            .suggest(Verb::Failover, &context.cluster.snapshot.target.name)
            .suggest_kubectl(&context.kubectl_describe_arguments())
            .with_pods([operator_primary]),
    )
}

/// Returns a finding if the role labels of a Galera cluster do not match the primary that the
/// operator has chosen. The servers cannot be used for this comparison, because all of them are
/// writable.
fn check_galera_role_labels(context: &OperatorContext) -> Option<Finding> {
    let operator_primary = context
        .mariadb_object
        .status
        .current_primary
        .as_ref()
        .filter(|_| context.mariadb_object.spec.mode == ClusterMode::Galera)?;
    if context
        .mariadb_object
        .status
        .is_condition_false("PrimarySwitched")
    {
        return None;
    }

    let labelled = context
        .cluster
        .pods()
        .filter_map(|(_, pod)| Some((&pod.name, pod.role_label.as_ref()?)));
    let mislabelled: Vec<(&String, &RoleLabel)> = labelled
        .filter(|(pod, label)| (label.role == LabelledRole::Primary) != (*pod == operator_primary))
        .collect();
    let (first, label) = mislabelled.first()?;

    let names: Vec<&String> = mislabelled.iter().map(|(pod, _)| *pod).collect();
    let summary = match names.as_slice() {
        [_] => format!(
            "{first} is labelled {}, but for the operator {operator_primary} is the primary",
            label.value
        ),
        _ => format!(
            "the role labels of {} are wrong: for the operator, {operator_primary} is the primary",
            join_with_and(&names)
        ),
    };

    let mut finding = Finding::new(&rule::ROLE_LABEL, summary);
    for (pod, label) in &mislabelled {
        finding = finding.with_evidence(format!("label {} of pod/{pod}", label.key), &label.value);
    }
    let key = label.key.clone();
    let finding = finding.with_evidence(
        format!("status.currentPrimary of {}", context.mariadb_object_ref()),
        operator_primary,
    );
    Some(
        finding
            .suggest_kubectl(&format!("get pods -L {key}"))
            .with_pods(names),
    )
}

/// Returns a finding if the `-primary` Service of a Galera cluster does not select the primary that
/// the operator has chosen. For replication clusters, MDB351 covers this.
fn check_primary_service(context: &OperatorContext) -> Option<Finding> {
    let operator_primary = context
        .mariadb_object
        .status
        .current_primary
        .as_ref()
        .filter(|_| context.mariadb_object.spec.mode == ClusterMode::Galera)?;
    let name = format!("{}-primary", context.mariadb_object.name);
    let service = context
        .cluster
        .snapshot
        .objects
        .services
        .known()?
        .iter()
        .find(|service| service.name == name)?;
    let selected = service.selector.get("statefulset.kubernetes.io/pod-name")?;
    if selected == operator_primary {
        return None;
    }

    let summary = format!(
        "Service {name} selects {selected}, but for the operator {operator_primary} is the primary"
    );
    Some(
        Finding::new(&rule::PRIMARY_SERVICE, summary)
            .with_evidence(format!("selector of service/{name}"), selected)
            .with_evidence(
                format!("status.currentPrimary of {}", context.mariadb_object_ref()),
                operator_primary,
            )
            .suggest_kubectl(&format!("describe service {name}")),
    )
}
