//! Refusals of operations that the owner of a StatefulSet performs itself, or would revert.

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::operator::ClusterMode;

use crate::operation::goal::Goal;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::operations as rules;
use crate::report::rules::volumes::DESIRED_MEMBERS_NOT_RUNNING;

use super::{mariadb_object, owning_operator};

/// Refuses a number of members that mariadb-operator does not accept for this kind of cluster. It
/// would stop working on the object.
pub fn operator_scale_refusal(snapshot: &Snapshot, replicas: u32) -> Option<Refusal> {
    let view = mariadb_object(snapshot)?;
    let name = &snapshot.target.name;
    let summary = match (view.spec.mode, replicas) {
        (ClusterMode::Standalone, 2..) => format!(
            "MariaDB {} defines a single server without replication: another pod would be another database",
            view.name
        ),
        (ClusterMode::Galera | ClusterMode::Replication, 1) => {
            format!("mariadb-operator requires at least two servers for {name}")
        }
        _ => return None,
    };

    let refusal = Refusal::new(&rules::OPERATOR_SCALES, summary);
    Some(if view.spec.replicas > 2 {
        refusal.suggest(Verb::Scale, &format!("{name} --replicas 2"))
    } else {
        refusal.suggest(Verb::Status, name)
    })
}

/// Refuses if the StatefulSet has a controller that cannot be suspended, or if the owning object is
/// unreadable or being deleted.
pub fn owner_refusal(goal: Goal, snapshot: &Snapshot) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let verb = goal.command_name();
    let owner = snapshot.target_workload().owner.as_ref()?;
    let kind = &owner.kind;
    let owner = &owner.name;
    let because = format!("ownerReferences of the StatefulSet: {kind} {owner}");

    match snapshot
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

/// Refuses to expand volumes whose size may be set by an owner of the StatefulSet other than
/// mariadb-operator.
pub(crate) fn volume_expansion_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &snapshot.target.name;
    if owning_operator(snapshot).is_some() {
        return None;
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
pub(crate) fn volume_prune_refusal(snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
    let Some(operator) = owning_operator(snapshot) else {
        return Ok(None);
    };

    let name = &snapshot.target.name;
    let replicas = snapshot.desired_member_count();
    let desired = operator.mariadb_object.required()?.spec.replicas;
    Ok((desired > replicas).then(|| {
        let summary = format!("mariadb-operator is to run {desired} members of {name}, but the StatefulSet has {replicas}");
        let because = format!("spec.replicas of MariaDB {}: {desired}", operator.name);
        Refusal::new(&DESIRED_MEMBERS_NOT_RUNNING, summary).with_evidence([because]).suggest(Verb::Status, name)
    }))
}
