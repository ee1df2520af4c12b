//! The rebuild of a replica that mariadb-operator manages.

use serde_json::json;

use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::manager::replica_backup::missing_backup_template_refusal;
use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::primary::CANNOT_REBUILD_REPLICA;

use super::mariadb_object;
use super::rollout::is_rolling_out;

/// Refuses the rebuild of a replica if mariadb-operator has to be suspended first, or would rebuild
/// the replica itself.
pub fn operator_rebuild_refusal(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    new_volume: bool,
    primary: Ordinal,
) -> Option<Refusal> {
    let view = mariadb_object(snapshot)?;
    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(ordinal);
    let refuse = |summary: String| Refusal::new(&CANNOT_REBUILD_REPLICA, summary);

    if new_volume {
        let because = format!(
            "spec.replication.replica.recovery.enabled of MariaDB {}: must be true",
            view.name
        );
        let spec = json!({"replication": {"replica": {"recovery": {"enabled": true}}}});
        let patch = SpecChange::Merge(spec).of_mariadb(view.api_group, &view.name);
        let summary = format!("mariadb-operator creates new volumes for replicas of {name} itself");
        return Some(
            missing_backup_template_refusal(snapshot, view).unwrap_or_else(|| {
                if view.spec.is_replica_recovery_enabled {
                    return enabled_recovery_refusal(snapshot, ordinal, refuse(summary));
                }
                refuse(summary).with_evidence([because]).with_command(patch)
            }),
        );
    }

    if view.spec.is_suspended {
        return None;
    }

    if view.spec.primary_index.is_some()
        && view.spec.primary_index != view.status.current_primary_index
    {
        let primary_pod = snapshot.pod_name(primary);
        let summary = format!(
            "mariadb-operator is moving the primary of {name}, and waits for {pod} without a time limit"
        );
        let read_only_hint = format!(
            "{primary_pod}, the primary, stays read-only until then: the second command makes it writable again"
        );
        let mut refusal = refuse(summary)
            .with_evidence([read_only_hint])
            .suggest(Verb::Suspend, name);
        refusal.suggested_commands.push(NextCommand::sql_write(
            name,
            &primary_pod,
            "SET GLOBAL read_only = OFF",
        ));
        return Some(
            refusal
                .suggest(Verb::Rebuild, &pod)
                .suggest(Verb::Unsuspend, name),
        );
    }

    let is_held = snapshot.held_rollout(snapshot.target_workload()).is_some();
    let (summary, because) = if is_rolling_out(snapshot) && !is_held {
        let revision = format!(
            "status.updateRevision: {}",
            snapshot.workload_of(ordinal).update_revision
        );
        (
            format!(
                "mariadb-operator is replacing the pods of {name}, and may restart {pod} meanwhile"
            ),
            revision,
        )
    } else if view.spec.is_replica_recovery_enabled {
        let setting = format!(
            "spec.replication.replica.recovery.enabled of MariaDB {}: true",
            view.name
        );
        (
            format!(
                "mariadb-operator rebuilds replicas of {name} itself, perhaps at the same time"
            ),
            setting,
        )
    } else {
        return None;
    };

    let refusal = refuse(summary)
        .with_evidence([because])
        .suggest(Verb::Suspend, name);
    Some(
        refusal
            .suggest(Verb::Rebuild, &pod)
            .suggest(Verb::Unsuspend, name),
    )
}

/// The operator recovers only a replica that runs, so one whose volume is lost needs an empty one.
fn enabled_recovery_refusal(snapshot: &Snapshot, ordinal: Ordinal, refusal: Refusal) -> Refusal {
    let names: Vec<String> = snapshot.claim_names(ordinal).collect();
    let mut claims = snapshot.known_claims();
    let pod = snapshot.pod_name(ordinal);
    if !claims.any(|it| {
        names.contains(&it.name) && it.is_node_local == Some(true) && snapshot.is_node_down(it)
    }) {
        return refusal
            .with_evidence([format!("the volume of {pod} is not known to be lost")])
            .suggest(Verb::Rebuild, &pod);
    }
    refusal
        .with_evidence([format!("its recovery is enabled, and begins when {pod} runs on an empty volume; what only the old one has is lost")])
        .suggest_kubectl(&format!("delete pvc {} --wait=false", names.join(" ")))
        .with_command(NextCommand::delete_pods([&pod]))
}
