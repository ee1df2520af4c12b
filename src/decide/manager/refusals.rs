//! Refusals of operations that the owner of a StatefulSet performs itself, or would revert.

use crate::decide::goal::Goal;
use crate::decide::refusal::Refusal;
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::{DESIRED_MEMBERS_NOT_RUNNING, SIZE_OF_OPERATOR};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, MariaDbObject};
use crate::model::ordinal_range::OrdinalRange;
use crate::model::quantity::Quantity;
use crate::model::snapshot::Snapshot;

use super::{mariadb_object, owning_operator};

/// Refuses to scale a cluster if mariadb-operator would not scale it one member at a time (safety
/// F5). A replication cluster may be scaled to two or more servers: see
/// [`crate::decide::operation::operator::scale`].
///
/// The refusal suggests patching the `MariaDB` object, because its scale subresource would skip the
/// operator's checks (F4a).
pub fn operator_scale_refusal(
    snapshot: &Snapshot,
    current: OrdinalRange,
    replicas: u32,
) -> Option<Refusal> {
    let view = mariadb_object(snapshot)?;
    if view.spec.mode == ClusterMode::Replication && replicas >= 2 {
        return None;
    }

    let name = &snapshot.target.name;
    let because = match view.spec.mode {
        ClusterMode::Galera => {
            "mariadb-operator adds or removes all members at once, and then restarts the others"
                .to_owned()
        }
        ClusterMode::Replication => {
            "mariadb-operator requires at least two servers for replication".to_owned()
        }
        ClusterMode::Standalone => {
            "the MariaDB object defines a single server without replication".to_owned()
        }
    };

    let summary = format!("mariadb-operator scales {name} itself, and not one member at a time");
    let refusal = Refusal::new(&rules::OPERATOR_SCALES, summary).with_evidence([because]);
    let refusal = refusal.with_evidence(scale_obstacles(snapshot, view, current, replicas));

    let Some((replicas, is_even)) = replicas_and_allow_even_flag(view, current, replicas) else {
        return Some(refusal.suggest_plugin_command(&format!("status {name}")));
    };
    let allow_even_field = if is_even {
        ",\"replicasAllowEvenNumber\":true"
    } else {
        ""
    };
    let patch = format!("{{\"spec\":{{\"replicas\":{replicas}{allow_even_field}}}}}");
    Some(refusal.suggest_kubectl(&format!(
        "patch mariadbs.{} {} --type=merge -p {patch}",
        view.api_group.name(),
        view.name
    )))
}

/// Returns the value for `spec.replicas` of the `MariaDB` object, and whether
/// `replicasAllowEvenNumber` must be set with it. `None` if the operator would refuse the change.
fn replicas_and_allow_even_flag(
    view: &MariaDbObject,
    current: OrdinalRange,
    replicas: u32,
) -> Option<(u32, bool)> {
    if replicas < 2
        || replicas == current.replicas
        || view
            .spec
            .primary_index
            .is_some_and(|primary| primary.number() >= replicas)
    {
        return None;
    }

    match view.spec.mode {
        ClusterMode::Galera => Some((replicas, replicas.is_multiple_of(2))),
        ClusterMode::Replication | ClusterMode::Standalone => None,
    }
}

fn scale_obstacles(
    snapshot: &Snapshot,
    view: &MariaDbObject,
    current: OrdinalRange,
    replicas: u32,
) -> Vec<String> {
    let mut obstacles = Vec::new();
    if view.spec.is_suspended {
        obstacles.push(
            "spec.suspend of the MariaDB object: true, so the operator does nothing now".to_owned(),
        );
    }
    if replicas < 2 && view.spec.mode != ClusterMode::Standalone {
        obstacles.push(format!(
            "mariadb-operator refuses `replicas: {replicas}` for a cluster"
        ));
    }
    if let Some(primary) = view
        .spec
        .primary_index
        .filter(|primary| primary.number() >= replicas && replicas > 0)
    {
        obstacles.push(format!(
            "the primary {} would be removed: mariadb-operator refuses that",
            snapshot.pod_name(primary)
        ));
    }

    let set = &snapshot.objects.stateful_set;
    let stale_claims = snapshot
        .objects
        .claims
        .as_result()
        .into_iter()
        .flatten()
        .filter(|claim| {
            let ordinal = set.ordinal_of_claim(&claim.name);
            ordinal.is_some_and(|ordinal| {
                (current.end()..current.with_replicas(replicas).end()).contains(&ordinal.number())
            })
        });
    obstacles.extend(stale_claims.map(|claim| {
        format!(
            "PVC {} already exists: it would be reused as it is",
            claim.name
        )
    }));

    obstacles
}

/// Refuses a failover in a cluster of mariadb-operator, which fails over by itself or can be
/// configured to.
pub fn operator_failover_refusal(snapshot: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let view = mariadb_object(snapshot)?;
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(from);
    let refuse = |summary: String| {
        Refusal::new(&rules::UNPAUSABLE_CONTROLLER, summary).with_evidence([view.describe_status()])
    };

    if view.spec.is_suspended {
        let summary = format!(
            "mariadb-operator is suspended for {name}: it would replace {pod} as the primary otherwise"
        );
        return Some(refuse(summary).suggest_plugin_command(&format!("unsuspend {name}")));
    }

    if view.spec.auto_failover == Some(true) {
        let summary =
            format!("mariadb-operator replaces {pod} as the primary by itself (autoFailover)");
        return Some(refuse(summary).suggest_plugin_command(&format!("status {name} --watch")));
    }

    let group = view.api_group.name();
    let change = r#"{"spec":{"replication":{"primary":{"autoFailover":true}}}}"#;
    let summary = format!(
        "only mariadb-operator can replace {pod} as the primary, and autoFailover is not enabled"
    );
    Some(refuse(summary).suggest_kubectl(&format!(
        "patch mariadbs.{group} {} --type=merge -p {change}",
        view.name
    )))
}

/// Refuses if the StatefulSet has a controller that cannot be suspended, or if the owning object is
/// unreadable or being deleted.
pub fn owner_refusal(goal: Goal, snapshot: &Snapshot) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let verb = goal.command_name();
    let owner = snapshot.objects.stateful_set.owner.as_ref()?;
    let kind = &owner.kind;
    let owner = &owner.name;
    let because = format!("ownerReferences of the StatefulSet: {kind} {owner}");

    match snapshot
        .objects
        .manager
        .operator()
        .map(|operator| (&operator.mariadb_object, operator.owns_stateful_set))
    {
        Some((Fact::Known(view), true)) => view.deletion_timestamp.map(|at| {
            let summary = format!("MariaDB {owner} is being deleted, and {name} with it");
            Refusal::new(&rules::SET_BEING_DELETED, summary).with_evidence([format!(
                "metadata.deletionTimestamp of MariaDB {owner}: {at}"
            )])
        }),
        Some((Fact::Unknown(why), _)) => {
            let summary = format!("{name} belongs to {kind} {owner}, which cannot be read");
            Some(
                Refusal::new(&rules::UNPAUSABLE_CONTROLLER, summary)
                    .with_evidence([because, format!("{kind} {owner}: {why}")]),
            )
        }
        _ => {
            let summary = format!(
                "{name} belongs to {kind} {owner}, whose controller would revert each step; `{verb}` supports plain StatefulSets and \
                 clusters of mariadb-operator"
            );
            Some(Refusal::new(&rules::UNPAUSABLE_CONTROLLER, summary).with_evidence([because]))
        }
    }
}

/// Refuses to expand volumes whose size is set by an owner of the StatefulSet.
pub fn volume_expansion_refusal(snapshot: &Snapshot, size: &Quantity) -> Option<Refusal> {
    let set = &snapshot.objects.stateful_set;
    let name = &snapshot.target.name;
    if let Some(operator) = owning_operator(snapshot) {
        let object = &operator.name;
        let group = operator.api_group.name();
        let summary = format!(
            "the size of the volumes of {name} is set in MariaDB {object}: mariadb-operator expands them"
        );
        let patch = format!("{{\"spec\":{{\"storage\":{{\"size\":\"{size}\"}}}}}}");
        return Some(
            Refusal::new(&SIZE_OF_OPERATOR, summary)
                .with_evidence([format!(
                    "ownerReferences of the StatefulSet: MariaDB {object}"
                )])
                .suggest_kubectl(&format!(
                    "patch mariadbs.{group} {object} --type merge -p {patch}"
                )),
        );
    }

    let owner = set.owner.as_ref()?;
    let kind = &owner.kind;
    let object = &owner.name;
    let summary =
        format!("{name} belongs to {kind} {object}, which may set the size of its volumes");
    Some(
        Refusal::new(&rules::UNPAUSABLE_CONTROLLER, summary).with_evidence([format!(
            "ownerReferences of the StatefulSet: {kind} {object}"
        )]),
    )
}

/// Refuses to prune volumes if the operator is about to add members, which would use them.
///
/// # Errors
/// The `MariaDB` object could not be read.
pub fn volume_prune_refusal(snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
    let Some(operator) = owning_operator(snapshot) else {
        return Ok(None);
    };

    let name = &snapshot.target.name;
    let replicas = snapshot.objects.stateful_set.replicas;
    let desired = operator
        .mariadb_object
        .as_result()
        .map_err(Clone::clone)?
        .spec
        .replicas;
    Ok((desired > replicas).then(|| {
        let summary = format!("mariadb-operator is to run {desired} members of {name}, but the StatefulSet has {replicas}");
        let because = format!("spec.replicas of MariaDB {}: {desired}", operator.name);
        Refusal::new(&DESIRED_MEMBERS_NOT_RUNNING, summary).with_evidence([because]).suggest_plugin_command(&format!("status {name}"))
    }))
}
