//! Reads the image and the partition from the object that defines them: the StatefulSet, or the
//! `MariaDB` object from which mariadb-operator creates it.

use serde::{Deserialize, Serialize};
use serde_json::json;

use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Pod, UpdateStrategy};
use model::operator::MariaDbObject;

use crate::report::advice::SpecChange;
use crate::report::age::format_age;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::operations as rules;

use super::{mariadb_object, owning_operator};

/// The only update strategy of the operator that respects a partition (observed with 25.10.4).
const PARTITION_AWARE_UPDATE_STRATEGY: &str = "RollingUpdate";

impl RolloutSettings {
    /// Reads the current image and partition from a snapshot. Returns `None` if the update strategy
    /// is `OnDelete`, which has no partition.
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Option<Self> {
        let set = snapshot.target_workload();
        if let Some(view) = mariadb_object(snapshot) {
            let image = view
                .spec
                .image
                .clone()
                .unwrap_or_else(|| set.pod_layout.image.clone());
            return Some(Self {
                image,
                partition: view.spec.partition.unwrap_or(0),
                operator_update_strategy: Some(operator_update_strategy(view).to_owned()),
            });
        }

        let UpdateStrategy::RollingUpdate { partition } = set.update_strategy else {
            return None;
        };
        Some(Self {
            image: set.pod_layout.image.clone(),
            partition,
            operator_update_strategy: None,
        })
    }

    /// Returns these settings with another `partition`. A rolling update leaves the pods below that
    /// index unchanged.
    #[must_use]
    pub fn with_partition(&self, partition: u32) -> Self {
        let operator_update_strategy = self
            .operator_update_strategy
            .as_ref()
            .map(|_| PARTITION_AWARE_UPDATE_STRATEGY.to_owned());
        Self {
            image: self.image.clone(),
            partition,
            operator_update_strategy,
        }
    }

    #[must_use]
    pub fn describe(&self) -> String {
        let strategy = self
            .operator_update_strategy
            .as_ref()
            .map_or_else(String::new, |strategy| {
                format!(", updateStrategy {strategy}")
            });
        format!(
            "image {}, partition {}{strategy}",
            self.image, self.partition
        )
    }
}

fn operator_update_strategy(view: &MariaDbObject) -> &str {
    view.spec
        .update_strategy
        .as_deref()
        .unwrap_or("ReplicasFirstPrimaryLast")
}

/// Whether all pods are replaced without a further command when the operator changes their
/// template.
#[must_use]
pub fn operator_restarts_outdated_pods(view: &MariaDbObject) -> bool {
    match operator_update_strategy(view) {
        PARTITION_AWARE_UPDATE_STRATEGY => view.spec.partition.unwrap_or(0) == 0,
        strategy => strategy == "ReplicasFirstPrimaryLast",
    }
}

/// Describes a change that the operator has not applied to the StatefulSet yet, as text for a
/// "waiting: …" progress message.
#[must_use]
pub fn unapplied_rollout_change(snapshot: &Snapshot) -> Option<String> {
    let view = mariadb_object(snapshot)?;
    let desired = RolloutSettings::from_snapshot(snapshot)?;
    let set = snapshot.target_workload();
    let is_partition_applied = match (&desired.operator_update_strategy, set.update_strategy) {
        (Some(strategy), UpdateStrategy::RollingUpdate { partition }) => {
            strategy == PARTITION_AWARE_UPDATE_STRATEGY && partition == desired.partition
        }
        (Some(strategy), UpdateStrategy::OnDelete) => strategy != PARTITION_AWARE_UPDATE_STRATEGY,
        (None, _) => true,
    };
    let is_applied = set.pod_layout.image == desired.image && is_partition_applied;

    (!is_applied).then(|| {
        format!(
            "mariadb-operator has not applied the last change to the StatefulSet yet: {}",
            view.describe_status()
        )
    })
}

/// Checks that a rolling update would stop at the StatefulSet's partition, and returns the current
/// image and partition.
///
/// # Errors
/// If Kubernetes or the operator would ignore a partition, or would replace several pods at once.
pub fn ensure_partition_is_respected(snapshot: &Snapshot) -> Result<RolloutSettings, Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;
    if let Some(view) = mariadb_object(snapshot)
        && let Some(refusal) = operator_rollout_refusal(snapshot, view)
    {
        return Err(refusal);
    }

    let Some(rollout) = RolloutSettings::from_snapshot(snapshot) else {
        let summary = format!(
            "{name} has the update strategy OnDelete: any pod that restarts would get the new image"
        );
        let refusal = Refusal::new(&rules::NO_PARTITION_CONTROL, summary)
            .with_evidence(["spec.updateStrategy.type: OnDelete".to_owned()]);

        // Otherwise Kubernetes would replace them all at once, by readiness alone.
        let is_outdated = |pod: &&Pod| {
            pod.revision
                .as_ref()
                .is_some_and(|revision| *revision != set.update_revision)
        };
        let outdated_pod = pods_of_target(snapshot).rfind(is_outdated);

        return Err(match outdated_pod {
            Some(pod) => {
                let advice = format!(
                    "{} has an older revision: replace such pods, one at a time, before you change the strategy. Their start is not rehearsed",
                    pod.name
                );
                refusal
                    .with_evidence([advice])
                    .suggest(Verb::CanStop, &pod.name)
                    .with_command(NextCommand::delete_pods([&pod.name]))
            }
            None => {
                let change = SpecChange::Merge(
                    json!({"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}}),
                );
                refusal.with_command(change.of_stateful_set(name))
            }
        });
    };

    if let Some(max_unavailable) = set
        .max_unavailable
        .as_ref()
        .filter(|max_unavailable| *max_unavailable != "1")
    {
        let summary = format!("{name} lets Kubernetes replace several pods at once");
        let change = SpecChange::Merge(
            json!({"updateStrategy": {"rollingUpdate": {"maxUnavailable": null}}}),
        );
        return Err(Refusal::new(&rules::NO_PARTITION_CONTROL, summary)
            .with_evidence([format!(
                "spec.updateStrategy.rollingUpdate.maxUnavailable: {max_unavailable}"
            )])
            .with_command(change.of_stateful_set(name)));
    }

    Ok(rollout)
}

/// Refuses if the operator would not apply a change of its `MariaDB` object.
fn operator_rollout_refusal(snapshot: &Snapshot, view: &MariaDbObject) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let refuse = |summary: String| Some(Refusal::new(&rules::NO_PARTITION_CONTROL, summary));

    if view.spec.is_suspended {
        let summary =
            format!("mariadb-operator is suspended for {name}: it would not apply the image");
        return refuse(summary).map(|refusal| refusal.suggest(Verb::Unsuspend, name));
    }

    if operator_update_strategy(view) == "Never" {
        let because = format!("spec.updateStrategy.type of MariaDB {}: Never", view.name);
        let change =
            SpecChange::Merge(json!({"updateStrategy": {"type": "ReplicasFirstPrimaryLast"}}));
        return refuse(format!(
            "mariadb-operator is configured never to change the StatefulSet {name}"
        ))
        .map(|refusal| {
            refusal
                .with_evidence([because])
                .with_command(change.of_mariadb(view.api_group, &view.name))
        });
    }

    None
}

fn pods_of_target(snapshot: &Snapshot) -> impl DoubleEndedIterator<Item = &Pod> {
    let members = snapshot.members.iter();
    members
        .filter(|(ordinal, _)| ordinal.belongs_to(&snapshot.target.name))
        .filter_map(|(_, member)| member.pod.as_ref())
}

/// Whether a rollout is unfinished, so that a restarted pod would get another revision. With
/// `OnDelete`, the revisions of the pods are compared, because `status.currentRevision` of the
/// StatefulSet is then not updated.
pub fn is_rolling_out(snapshot: &Snapshot) -> bool {
    let set = snapshot.target_workload();
    if set.update_strategy == UpdateStrategy::OnDelete {
        return pods_of_target(snapshot)
            .filter_map(|pod| pod.revision.as_ref())
            .any(|revision| *revision != set.update_revision);
    }

    set.current_revision != set.update_revision
}

/// Returns a sentence about the newest known backup, to show before an upgrade. An upgrade to a
/// newer release series can be undone only from a backup.
pub fn backup_status_note(snapshot: &Snapshot) -> String {
    let name = &snapshot.target.name;
    if let Some(backup) = snapshot.last_backup() {
        let age = format_age(snapshot.taken_at, backup.as_of);
        let test = snapshot.backup_tested_at().map_or_else(
            || "no restore test is known".to_owned(),
            |tested_at| {
                format!(
                    "a restore test passed {} ago",
                    format_age(snapshot.taken_at, tested_at)
                )
            },
        );
        return format!(
            "The last backup of {name} was made {age} ago, and {test}: {}",
            backup.location
        );
    }

    match owning_operator(snapshot).map(|operator| operator.backups.as_result()) {
        None => format!(
            "It is unknown whether {name} has a backup: make one, and test that it can be restored."
        ),
        Some(Err(why)) => format!("The backups of {name} could not be read: {why}"),
        Some(Ok(_)) => format!("No backup of {name} is known to have succeeded."),
    }
}

/// The settings that decide which pods run which image during a rolling update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutSettings {
    /// The image of the database container in the pod template.
    pub image: String,
    /// The partition of the rolling update. Pods with an ordinal below `ordinals.start + partition`
    /// keep their revision.
    pub partition: u32,
    /// The value of `spec.updateStrategy.type` in the `MariaDB` object, or `None` if no operator
    /// manages the StatefulSet.
    #[serde(default)]
    #[serde(rename = "strategy")]
    pub operator_update_strategy: Option<String>,
}
