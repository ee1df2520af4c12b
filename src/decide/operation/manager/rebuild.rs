//! The rebuild of a replica that mariadb-operator manages.

use crate::decide::finding::NextCommand;
use crate::decide::operation::plan::Refusal;
use crate::decide::rules::primary::REPLICA_STAYS;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::rollout::rolling_out;
use super::scale::no_template;
use super::view;

/// Why the operator of the cluster has to be suspended first, or rebuilds the replica itself.
pub fn left_to_operator(
    seen: &Snapshot,
    ordinal: Ordinal,
    new_volume: bool,
    primary: Ordinal,
) -> Option<Refusal> {
    let view = view(seen)?;
    let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
    let refusal = |summary: String| Refusal::new(&REPLICA_STAYS, summary);
    if new_volume {
        let because = format!(
            "spec.replication.replica.recovery.enabled of MariaDB {}: must be true",
            view.name
        );
        let change = r#"{"spec":{"replication":{"replica":{"recovery":{"enabled":true}}}}}"#;
        let patch = format!(
            "patch mariadbs.{} {} --type=merge -p {change}",
            view.group.name(),
            view.name
        );
        let summary = format!("mariadb-operator creates new volumes for replicas of {name} itself");
        return Some(
            no_template(seen, view)
                .unwrap_or_else(|| refusal(summary).because([because]).kubectl(&patch)),
        );
    }
    if view.spec.suspended {
        return None;
    }
    if view.spec.primary_index.is_some()
        && view.spec.primary_index != view.status.current_primary_index
    {
        let now = seen.pod_name(primary);
        let summary = format!(
            "mariadb-operator is moving the primary of {name}, and waits for {pod} without a time limit"
        );
        let closed = format!(
            "{now}, the primary, stays read-only until then: the second command makes it writable again"
        );
        let mut refusal = refusal(summary)
            .because([closed])
            .plugin(&format!("suspend {name}"));
        refusal
            .by_hand
            .push(NextCommand::write(name, &now, "SET GLOBAL read_only = OFF"));
        return Some(
            refusal
                .plugin(&format!("rebuild {pod}"))
                .plugin(&format!("unsuspend {name}")),
        );
    }
    let (summary, because) = if rolling_out(seen) {
        let revision = format!(
            "status.updateRevision: {}",
            seen.objects.stateful_set.update_revision
        );
        (
            format!(
                "mariadb-operator is replacing the pods of {name}, and may restart {pod} meanwhile"
            ),
            revision,
        )
    } else if view.spec.recovers_replicas {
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
    let refusal = refusal(summary)
        .because([because])
        .plugin(&format!("suspend {name}"));
    Some(
        refusal
            .plugin(&format!("rebuild {pod}"))
            .plugin(&format!("unsuspend {name}")),
    )
}
