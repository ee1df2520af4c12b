//! Operations that the owner of a StatefulSet does itself, or would revert.

use crate::decide::operation::action::Range;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::plan::Refusal;
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::{NOT_AS_WANTED, SIZE_OF_OPERATOR};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, OperatorView};
use crate::model::quantity::Quantity;
use crate::model::snapshot::Snapshot;

use super::{owner, view};

/// A cluster of mariadb-operator that cannot be scaled one member at a time (safety F5). The printed command patches the `MariaDB` object,
/// because its scale subresource skips the operator's checks (F4a). Replicas can be scaled one at a time: [`super::scale`].
pub fn scale(seen: &Snapshot, now: Range, replicas: u32) -> Option<Refusal> {
    let view = view(seen)?;
    if view.spec.mode == ClusterMode::Replication && replicas >= 2 {
        return None;
    }
    let name = &seen.target.name;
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
    let refusal = Refusal::new(&rules::OPERATOR_SCALES, summary).because([because]);
    let refusal = refusal.because(obstacles(seen, view, now, replicas));
    let Some((replicas, even)) = asked(view, now, replicas) else {
        return Some(refusal.plugin(&format!("status {name}")));
    };
    let even = if even {
        ",\"replicasAllowEvenNumber\":true"
    } else {
        ""
    };
    let patch = format!("{{\"spec\":{{\"replicas\":{replicas}{even}}}}}");
    Some(refusal.kubectl(&format!(
        "patch mariadbs.{} {} --type=merge -p {patch}",
        view.group.name(),
        view.name
    )))
}

/// The number of replicas to request from the operator, and whether an even number must be allowed. `None`: it would refuse.
fn asked(view: &OperatorView, now: Range, replicas: u32) -> Option<(u32, bool)> {
    if replicas < 2
        || replicas == now.replicas
        || view
            .spec
            .primary_index
            .is_some_and(|primary| primary.0 >= replicas)
    {
        return None;
    }
    match view.spec.mode {
        ClusterMode::Galera => Some((replicas, replicas.is_multiple_of(2))),
        ClusterMode::Replication | ClusterMode::Standalone => None,
    }
}

fn obstacles(seen: &Snapshot, view: &OperatorView, now: Range, replicas: u32) -> Vec<String> {
    let mut obstacles = Vec::new();
    if view.spec.suspended {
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
        .filter(|primary| primary.0 >= replicas && replicas > 0)
    {
        obstacles.push(format!(
            "the primary {} would be removed: mariadb-operator refuses that",
            seen.pod_name(primary)
        ));
    }
    let set = &seen.objects.stateful_set;
    let stale = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| {
            let ordinal = set.ordinal_of_claim(&claim.name);
            ordinal
                .is_some_and(|ordinal| (now.end()..now.with(replicas).end()).contains(&ordinal.0))
        });
    obstacles.extend(stale.map(|claim| {
        format!(
            "PVC {} already exists: it would be reused as it is",
            claim.name
        )
    }));
    obstacles
}

/// mariadb-operator fails over by itself, or can be configured to.
pub fn failover(seen: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let view = view(seen)?;
    let (name, pod) = (&seen.target.name, seen.pod_name(from));
    let refusal = |summary: String| Refusal::new(&rules::OWNED, summary).because([view.says()]);
    if view.spec.suspended {
        let summary = format!(
            "mariadb-operator is suspended for {name}: it would replace {pod} as the primary otherwise"
        );
        return Some(refusal(summary).plugin(&format!("unsuspend {name}")));
    }
    if view.spec.auto_failover == Some(true) {
        let summary =
            format!("mariadb-operator replaces {pod} as the primary by itself (autoFailover)");
        return Some(refusal(summary).plugin(&format!("status {name} --watch")));
    }
    let group = view.group.name();
    let change = r#"{"spec":{"replication":{"primary":{"autoFailover":true}}}}"#;
    let summary = format!(
        "only mariadb-operator can replace {pod} as the primary, and autoFailover is not enabled"
    );
    Some(refusal(summary).kubectl(&format!(
        "patch mariadbs.{group} {} --type=merge -p {change}",
        view.name
    )))
}

/// The StatefulSet has a controller that cannot be suspended, or its object cannot be read.
pub fn owned(goal: Goal, seen: &Snapshot) -> Option<Refusal> {
    let (name, verb) = (&seen.target.name, goal.verb());
    let owner = seen.objects.stateful_set.owner.as_ref()?;
    let (kind, owner) = (&owner.kind, &owner.name);
    let because = format!("ownerReferences of the StatefulSet: {kind} {owner}");
    match seen
        .objects
        .manager
        .operator()
        .map(|operator| (&operator.view, operator.owns))
    {
        Some((Fact::Known(view), true)) => view.deletion.map(|at| {
            let summary = format!("MariaDB {owner} is being deleted, and {name} with it");
            Refusal::new(&rules::GOING, summary).because([format!(
                "metadata.deletionTimestamp of MariaDB {owner}: {at}"
            )])
        }),
        Some((Fact::Unknown(why), _)) => {
            let summary = format!("{name} belongs to {kind} {owner}, which cannot be read");
            Some(
                Refusal::new(&rules::OWNED, summary)
                    .because([because, format!("{kind} {owner}: {why}")]),
            )
        }
        _ => {
            let summary = format!(
                "{name} belongs to {kind} {owner}, whose controller would revert each step; `{verb}` supports plain StatefulSets and \
                 clusters of mariadb-operator"
            );
            Some(Refusal::new(&rules::OWNED, summary).because([because]))
        }
    }
}

/// An owner of the StatefulSet sets the size of its volumes.
pub fn expansion(seen: &Snapshot, size: &Quantity) -> Option<Refusal> {
    let (set, name) = (&seen.objects.stateful_set, &seen.target.name);
    if let Some(operator) = owner(seen) {
        let (object, group) = (&operator.name, operator.group.name());
        let summary = format!(
            "the size of the volumes of {name} is set in MariaDB {object}: mariadb-operator expands them"
        );
        let patch = format!("{{\"spec\":{{\"storage\":{{\"size\":\"{size}\"}}}}}}");
        return Some(
            Refusal::new(&SIZE_OF_OPERATOR, summary)
                .because([format!(
                    "ownerReferences of the StatefulSet: MariaDB {object}"
                )])
                .kubectl(&format!(
                    "patch mariadbs.{group} {object} --type merge -p {patch}"
                )),
        );
    }
    let owner = set.owner.as_ref()?;
    let (kind, object) = (&owner.kind, &owner.name);
    let summary =
        format!("{name} belongs to {kind} {object}, which may set the size of its volumes");
    Some(Refusal::new(&rules::OWNED, summary).because([format!(
        "ownerReferences of the StatefulSet: {kind} {object}"
    )]))
}

/// The operator is about to add members, which would use left-over volumes.
///
/// # Errors
/// Its object is unknown.
pub fn pruning(seen: &Snapshot) -> Result<Option<Refusal>, Why> {
    let Some(operator) = owner(seen) else {
        return Ok(None);
    };
    let (name, replicas) = (&seen.target.name, seen.objects.stateful_set.replicas);
    let wanted = operator.view.known().map_err(Clone::clone)?.spec.replicas;
    Ok((wanted > replicas).then(|| {
        let summary = format!("mariadb-operator is to run {wanted} members of {name}, but the StatefulSet has {replicas}");
        let because = format!("spec.replicas of MariaDB {}: {wanted}", operator.name);
        Refusal::new(&NOT_AS_WANTED, summary).because([because]).plugin(&format!("status {name}"))
    }))
}
