//! Labels that were added to pods, such as `role=primary`. A pod that replaces another one has only
//! the labels of the template, so a Service that selects an added label would not select it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use diagnose::replication::errant::find_replication_primary;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{LabelledRole, Pod, RoleLabel};
use model::names::Ordinal;

use diagnose::manager;

use crate::engine::checks::expected_topology::POD_STARTUP_TIMEOUT;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};

type LabelMap = BTreeMap<String, String>;

/// The role labels and Service-selected labels that pods have in addition to the pod template, by
/// ordinal. The journal stores them so that they can be put back on replacement pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodLabelsToRestore(BTreeMap<Ordinal, LabelledPod>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LabelledPod {
    /// The uid of the last pod that was seen with these labels.
    uid: String,
    labels: LabelMap,
}

impl PodLabelsToRestore {
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let mut labels = Self::default();
        labels.refresh_from_current_pods(snapshot);
        labels
    }

    #[must_use]
    pub(crate) fn of_removed_pods(labels: &BTreeMap<Ordinal, LabelMap>) -> Self {
        let pod = |labels: &LabelMap| LabelledPod {
            uid: String::new(),
            labels: labels.clone(),
        };
        Self(
            labels
                .iter()
                .map(|(ordinal, it)| (*ordinal, pod(it)))
                .collect(),
        )
    }

    #[must_use]
    pub(crate) fn into_labels(self) -> BTreeMap<Ordinal, LabelMap> {
        self.0
            .into_iter()
            .map(|(ordinal, pod)| (ordinal, pod.labels))
            .collect()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Updates the stored labels from the current pods, for example after a switchover. If a
    /// replacement pod has not received its labels yet, the stored ones are kept.
    pub(crate) fn refresh_from_current_pods(&mut self, snapshot: &Snapshot) {
        for ordinal in snapshot.members.keys() {
            let Some(pod) = non_terminating_pod(snapshot, *ordinal) else {
                continue;
            };
            if !self.missing_labels(snapshot, *ordinal).is_empty() {
                continue;
            }

            let uid = pod.uid.clone();
            let labels = labels_lost_on_replacement(snapshot, pod);
            if labels.is_empty() {
                self.0.remove(ordinal);
            } else {
                self.0.insert(*ordinal, LabelledPod { uid, labels });
            }
        }
    }

    /// Returns the step that puts the stored labels on the replacement pod of `ordinal`. The plan
    /// lists it after the step that replaces the pod.
    #[must_use]
    pub(crate) fn forecast_relabel_step(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Option<Step> {
        let labels = labels_matching_role(snapshot, ordinal, &self.0.get(&ordinal)?.labels);
        add_labels_step(snapshot, ordinal, labels)
    }

    /// Returns one step for each replacement pod that still lacks labels which its predecessor had.
    #[must_use]
    pub(crate) fn steps_to_restore_labels(&self, snapshot: &Snapshot) -> Vec<Step> {
        let step = |ordinal: &Ordinal| {
            add_labels_step(snapshot, *ordinal, self.missing_labels(snapshot, *ordinal))
        };
        self.0.keys().filter_map(step).collect()
    }

    /// Decides how an abort restores the labels of replaced pods: it either adds them, or waits for
    /// the new pod. Returns `None` if no labels are missing.
    #[must_use]
    pub(crate) fn plan_abort(&self, snapshot: &Snapshot) -> Option<Decision> {
        if let Some(step) = self.steps_to_restore_labels(snapshot).into_iter().next() {
            return Some(Decision::Done.with_steps_appended([step]));
        }

        let pod = snapshot.pod_name(self.ordinal_awaiting_replacement_pod(snapshot)?);
        Some(wait_decision(
            format!("{pod} has no new pod yet that could get its labels"),
            POD_STARTUP_TIMEOUT,
        ))
    }

    /// The warning if the command ends before every new pod has its labels.
    #[must_use]
    pub(crate) fn missing_labels_warning(&self, snapshot: &Snapshot) -> Option<String> {
        let is_unlabelled = |ordinal: &Ordinal| !self.missing_labels(snapshot, *ordinal).is_empty();
        let unlabelled = self.0.keys().copied().find(is_unlabelled);
        let ordinal = unlabelled.or_else(|| self.ordinal_awaiting_replacement_pod(snapshot))?;

        let pod = snapshot.pod_name(ordinal);
        let labels = format_labels(&self.0[&ordinal].labels);
        Some(format!(
            "the new pod {pod} lacks {labels} until `operation resume` adds that"
        ))
    }

    fn ordinal_awaiting_replacement_pod(&self, snapshot: &Snapshot) -> Option<Ordinal> {
        let mut ordinals = self.0.keys().copied();
        ordinals.find(|ordinal| {
            snapshot.is_desired(*ordinal) && non_terminating_pod(snapshot, *ordinal).is_none()
        })
    }

    /// The stored labels that a replacement pod does not have yet. A label that another client has
    /// already set on that pod is not included.
    fn missing_labels(&self, snapshot: &Snapshot, ordinal: Ordinal) -> LabelMap {
        let template = &snapshot.layout_of(ordinal).pod_labels;
        let stored_and_running = self
            .0
            .get(&ordinal)
            .zip(non_terminating_pod(snapshot, ordinal));
        let Some((stored, pod)) = stored_and_running.filter(|(stored, pod)| stored.uid != pod.uid)
        else {
            return LabelMap::new();
        };

        let mut labels = labels_matching_role(snapshot, ordinal, &stored.labels);
        labels.retain(|key, value| {
            let current_value = pod.labels.get(key);
            current_value != Some(value)
                && (current_value.is_none() || current_value == template.get(key))
        });
        labels
    }
}

fn non_terminating_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    let pod = snapshot.members.get(&ordinal)?.pod.as_ref();
    pod.filter(|pod| pod.deletion_timestamp.is_none())
}

/// Returns the labels that must be put back after `pod` is replaced. These are the labels outside
/// the pod template that name a role or are selected by a Service. Pods of mariadb-operator have
/// none, because the operator labels them itself.
fn labels_lost_on_replacement(snapshot: &Snapshot, pod: &Pod) -> LabelMap {
    let layout = snapshot.layout_of_pod(&pod.name);
    let Some(layout) = layout.filter(|_| !manager::operator_manages_role_labels(snapshot)) else {
        return LabelMap::new();
    };

    let template = &layout.pod_labels;
    let mut labels = pod.labels.clone();
    labels.retain(|key, value| {
        let mut services = snapshot.objects.services.known_items();
        if RoleLabel::from_label(key, value).is_some() {
            template.get(key) != Some(value)
        } else {
            !template.contains_key(key)
                && services.any(|service| service.selector.get(key) == Some(value))
        }
    });
    labels
}

/// Returns `labels` without any role label that contradicts the server's role.
fn labels_matching_role(snapshot: &Snapshot, ordinal: Ordinal, labels: &LabelMap) -> LabelMap {
    let primary = find_replication_primary(snapshot);
    let mut labels = labels.clone();
    labels.retain(
        |key, value| match (RoleLabel::from_label(key, value), primary) {
            (Some(label), Some(primary)) => {
                (label.role == LabelledRole::Primary) == (primary == ordinal)
            }
            _ => true,
        },
    );
    labels
}

fn add_labels_step(snapshot: &Snapshot, ordinal: Ordinal, labels: LabelMap) -> Option<Step> {
    if labels.is_empty() {
        return None;
    }

    let pod = snapshot.pod_name(ordinal);
    let description = format!(
        "label the new pod {pod} with {}, like the old one",
        format_labels(&labels)
    );
    let step = Step::new(
        StepId::Label(ordinal),
        description,
        Action::AddPodLabels { ordinal, labels },
    );
    Some(step.into_unconfirmed())
}

fn format_labels(labels: &LabelMap) -> String {
    let pairs: Vec<String> = labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    pairs.join(",")
}

#[cfg(test)]
mod tests;
