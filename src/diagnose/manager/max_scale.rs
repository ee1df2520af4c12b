//! Clusters in which a MaxScale chooses the primary, and mariadb-operator only follows it. A change
//! of the primary is refused there, with the change of the `MaxScale` object that has the same
//! effect. These commands follow the operator's source, and were not run against a MaxScale.

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject};

use crate::report::advice::SpecChange;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::primary::OPERATOR_CANNOT_SWITCH;

use super::mariadb_object;

/// The MaxScale that a `MariaDB` object refers to.
struct MaxScale<'a> {
    name: &'a str,
    mariadb: &'a MariaDbObject,
}

impl<'a> MaxScale<'a> {
    fn of_cluster(snapshot: &'a Snapshot) -> Option<Self> {
        let mariadb = mariadb_object(snapshot)?;
        let name = mariadb.spec.max_scale_ref.as_deref()?;
        Some(Self { name, mariadb })
    }

    fn is_for_replication(&self) -> bool {
        self.mariadb.spec.mode == ClusterMode::Replication
    }

    fn refusal(&self) -> Refusal {
        let Self { name, mariadb } = self;
        let summary = format!(
            "MaxScale {name} chooses the primary of {}, and would undo a change made without it",
            mariadb.name
        );
        Refusal::new(&OPERATOR_CANNOT_SWITCH, summary).with_evidence([format!(
            "spec.maxScaleRef of MariaDB {}: {name}",
            mariadb.name
        )])
    }

    fn patch_command(&self, patch_type: &str, patch: &Value) -> String {
        let group = self.mariadb.api_group.name();
        format!(
            "patch maxscales.{group} {} --type={patch_type} -p {patch}",
            self.name
        )
    }

    /// The operator names the servers of a MaxScale after their pods.
    fn promotion_command(&self, pod: &str) -> String {
        self.patch_command("merge", &json!({"spec": {"primaryServer": pod}}))
    }

    /// MaxScale cannot be told which Galera member receives the writes, only which one does not.
    fn maintenance_command(&self, snapshot: &Snapshot, member: Ordinal) -> String {
        let server = format!("/spec/servers/{}", member.number());
        let patch = json!([
            {"op": "test", "path": format!("{server}/name"), "value": snapshot.pod_name(member)},
            {"op": "add", "path": format!("{server}/maintenance"), "value": true},
        ]);
        self.patch_command("json", &patch)
    }
}

/// Refuses a switchover to `to`, which is `None` if no server can be promoted.
pub fn switchover_refusal(snapshot: &Snapshot, to: Option<Ordinal>) -> Option<Refusal> {
    let max_scale = MaxScale::of_cluster(snapshot)?;
    let mut refusal = max_scale.refusal();

    if max_scale.is_for_replication() {
        if let Some(to) = to {
            refusal = refusal.suggest_kubectl(&max_scale.promotion_command(&snapshot.pod_name(to)));
        }
    } else if let Some(from) = max_scale.mariadb.status.current_primary_index {
        let hint = format!(
            "MaxScale chooses another member while {} is in maintenance; set that back to false when the member may be used again",
            snapshot.pod_name(from)
        );
        refusal = refusal
            .with_evidence([hint])
            .suggest_kubectl(&max_scale.maintenance_command(snapshot, from));
    }

    Some(refusal.suggest(Verb::Status, &snapshot.target.name))
}

/// Refuses a failover, which the monitor of MaxScale does if `auto_failover` is on.
pub fn failover_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let max_scale = MaxScale::of_cluster(snapshot).filter(MaxScale::is_for_replication)?;
    let monitor = json!({"suspend": false, "params": {"auto_failover": "true"}});
    let patch = json!({"spec": {"monitor": monitor}});
    Some(
        max_scale
            .refusal()
            .suggest_kubectl(&max_scale.patch_command("merge", &patch))
            .suggest(Verb::Status, &format!("{} --watch", snapshot.target.name)),
    )
}

/// Refuses to restart `pods` if one is the primary, because its switchover would never begin.
pub fn restart_refusal(snapshot: &Snapshot, pods: &[Ordinal]) -> Option<Refusal> {
    let max_scale = MaxScale::of_cluster(snapshot).filter(MaxScale::is_for_replication)?;
    let primary = max_scale.mariadb.status.current_primary_index?;
    let mut members = snapshot.desired_ordinals();
    let successor = members.find(|member| *member != primary && pods.contains(&primary))?;

    let name = &snapshot.target.name;
    let restart = |refusal: Refusal, pod: &Ordinal| {
        refusal.suggest(
            Verb::Restart,
            &format!("{name} --pod {}", snapshot.pod_name(*pod)),
        )
    };
    let replicas = pods.iter().filter(|pod| **pod != primary);
    let refusal = replicas
        .fold(max_scale.refusal(), restart)
        .suggest_kubectl(&max_scale.promotion_command(&snapshot.pod_name(successor)));
    Some(restart(refusal, &primary))
}

/// Refuses to roll out `image`. The operator's own rollout has MaxScale move the primary.
pub fn upgrade_refusal(snapshot: &Snapshot, image: Option<&str>) -> Option<Refusal> {
    let max_scale = MaxScale::of_cluster(snapshot).filter(MaxScale::is_for_replication)?;
    let mut spec = json!({"updateStrategy": {"type": "ReplicasFirstPrimaryLast"}});
    if let Some(image) = image {
        spec["image"] = json!(image);
    }

    let MariaDbObject {
        api_group, name, ..
    } = max_scale.mariadb;
    let command = SpecChange::Merge(spec).of_mariadb(*api_group, name);
    Some(
        max_scale
            .refusal()
            .with_evidence(["the operator's own rollout has MaxScale move the primary, but cannot stop at a partition".to_owned()])
            .with_command(command)
            .suggest(Verb::Status, &format!("{name} --watch")),
    )
}

#[cfg(test)]
mod tests;
