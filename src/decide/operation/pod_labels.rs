//! Labels that were added to pods, such as `role=primary`. A pod that replaces another one has only
//! the labels of the template, so a Service that selects an added label would not select it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::decide::errant::primary_of_set;
use crate::model::kubernetes::{LabelledRole, Pod, RoleLabel};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::formation::BACK;
use super::gates::wait;
use super::manager;
use super::plan::{Decision, Step};

type Labels = BTreeMap<String, String>;

/// The added labels of each ordinal, as the journal keeps them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodLabels(BTreeMap<Ordinal, LabelledPod>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LabelledPod {
    /// The last pod that was seen with these labels.
    uid: String,
    labels: Labels,
}

impl PodLabels {
    #[must_use]
    pub fn of(seen: &Snapshot) -> Self {
        let mut labels = Self::default();
        labels.update(seen);
        labels
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Follows changes of the labels, as by a switchover. Those that a new pod still lacks are kept.
    pub fn update(&mut self, seen: &Snapshot) {
        for ordinal in seen.members.keys() {
            let Some(pod) = running_pod(seen, *ordinal) else {
                continue;
            };
            if !self.missing(seen, *ordinal).is_empty() {
                continue;
            }

            let (uid, labels) = (pod.uid.clone(), added_labels(seen, pod));
            if labels.is_empty() {
                self.0.remove(ordinal);
            } else {
                self.0.insert(*ordinal, LabelledPod { uid, labels });
            }
        }
    }

    /// The step after the replacement of a pod, as a plan shows it.
    #[must_use]
    pub fn forecast(&self, seen: &Snapshot, ordinal: Ordinal) -> Option<Step> {
        let labels = fitting_labels(seen, ordinal, &self.0.get(&ordinal)?.labels);
        label_step(seen, ordinal, labels)
    }

    /// One step for each new pod that lacks its labels.
    #[must_use]
    pub fn corrections(&self, seen: &Snapshot) -> Vec<Step> {
        let step = |ordinal: &Ordinal| label_step(seen, *ordinal, self.missing(seen, *ordinal));
        self.0.keys().filter_map(step).collect()
    }

    /// What an abort has to do, or to wait for. `None`: nothing.
    #[must_use]
    pub fn plan_abort(&self, seen: &Snapshot) -> Option<Decision> {
        if let Some(step) = self.corrections(seen).into_iter().next() {
            return Some(Decision::Done.then([step]));
        }

        let pod = seen.pod_name(self.awaited_pod(seen)?);
        Some(wait(
            format!("{pod} has no new pod yet that could get its labels"),
            BACK,
        ))
    }

    /// The warning if the command ends before every new pod has its labels.
    #[must_use]
    pub fn warning(&self, seen: &Snapshot) -> Option<String> {
        let is_unlabelled = |ordinal: &Ordinal| !self.missing(seen, *ordinal).is_empty();
        let unlabelled = self.0.keys().copied().find(is_unlabelled);
        let ordinal = unlabelled.or_else(|| self.awaited_pod(seen))?;

        let (pod, labels) = (seen.pod_name(ordinal), describe(&self.0[&ordinal].labels));
        Some(format!(
            "the new pod {pod} lacks {labels} until `operation resume` adds that"
        ))
    }

    fn awaited_pod(&self, seen: &Snapshot) -> Option<Ordinal> {
        let set = &seen.objects.stateful_set;
        let mut ordinals = self.0.keys().copied();
        ordinals.find(|ordinal| set.wants(*ordinal) && running_pod(seen, *ordinal).is_none())
    }

    /// The labels that the pod of an ordinal lacks because it is a new one. A value that another
    /// client has set on it stays.
    fn missing(&self, seen: &Snapshot, ordinal: Ordinal) -> Labels {
        let template = &seen.objects.stateful_set.layout.pod_labels;
        let both = self.0.get(&ordinal).zip(running_pod(seen, ordinal));
        let Some((before, pod)) = both.filter(|(before, pod)| before.uid != pod.uid) else {
            return Labels::new();
        };

        let mut labels = fitting_labels(seen, ordinal, &before.labels);
        labels.retain(|key, value| {
            let now = pod.labels.get(key);
            now != Some(value) && (now.is_none() || now == template.get(key))
        });
        labels
    }
}

fn running_pod(seen: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    let pod = seen.members.get(&ordinal)?.pod.as_ref();
    pod.filter(|pod| pod.deletion.is_none())
}

/// The labels of a pod that do not come from the template, and that name a role or are selected by
/// a Service. mariadb-operator labels its pods itself.
fn added_labels(seen: &Snapshot, pod: &Pod) -> Labels {
    if manager::sets_labels(seen) {
        return Labels::new();
    }

    let template = &seen.objects.stateful_set.layout.pod_labels;
    let mut labels = pod.labels.clone();
    labels.retain(|key, value| {
        let mut services = seen.objects.services.known().into_iter().flatten();
        if RoleLabel::read(key, value).is_some() {
            template.get(key) != Some(value)
        } else {
            !template.contains_key(key)
                && services.any(|service| service.selector.get(key) == Some(value))
        }
    });
    labels
}

/// The labels without one that names a role which the server does not have.
fn fitting_labels(seen: &Snapshot, ordinal: Ordinal, labels: &Labels) -> Labels {
    let primary = primary_of_set(seen);
    let mut labels = labels.clone();
    labels.retain(|key, value| match (RoleLabel::read(key, value), primary) {
        (Some(label), Some(primary)) => {
            (label.role == LabelledRole::Primary) == (primary == ordinal)
        }
        _ => true,
    });
    labels
}

fn label_step(seen: &Snapshot, ordinal: Ordinal, labels: Labels) -> Option<Step> {
    if labels.is_empty() {
        return None;
    }

    let pod = seen.pod_name(ordinal);
    let description = format!(
        "label the new pod {pod} with {}, like the old one",
        describe(&labels)
    );
    let step = Step::new(
        format!("label {pod}"),
        description,
        Action::Label { ordinal, labels },
    );
    Some(Step {
        unasked: true,
        ..step
    })
}

fn describe(labels: &Labels) -> String {
    let pairs: Vec<String> = labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    pairs.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Fact;
    use crate::model::kubernetes::Service;
    use crate::model::testing::healthy_replication;

    fn labels(pairs: &str) -> Labels {
        let pairs = pairs.split(',').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    fn pod_of(seen: &mut Snapshot, ordinal: u32) -> &mut Pod {
        seen.members
            .get_mut(&Ordinal(ordinal))
            .unwrap()
            .pod
            .as_mut()
            .unwrap()
    }

    #[test]
    fn a_new_pod_gets_the_labels_that_were_added_to_the_old_one() {
        for (ordinal, template, old_pod, new_pod, expected) in [
            (0, "", "role=primary,team=a", "", "role=primary"),
            (1, "", "role=replica", "", "role=replica"),
            (
                0,
                "role=replica",
                "role=primary",
                "role=replica",
                "role=primary",
            ),
            (0, "", "writer=yes", "", "writer=yes"),
            // From an older template.
            (0, "writer=no", "writer=yes", "writer=no", ""),
            // Another client was faster.
            (0, "", "writer=yes", "writer=no", ""),
            // A former primary.
            (1, "", "role=primary", "", ""),
        ] {
            let mut seen = healthy_replication();
            seen.objects.stateful_set.layout.pod_labels = labels(template);
            seen.objects.services = Fact::Known(vec![Service {
                selector: labels("writer=yes"),
                ..Service::default()
            }]);
            pod_of(&mut seen, ordinal).labels = labels(old_pod);
            let mut kept = PodLabels::of(&seen);
            assert_eq!(kept.corrections(&seen), []);

            let pod = pod_of(&mut seen, ordinal);
            (pod.uid, pod.labels) = ("new".to_owned(), labels(new_pod));
            kept.update(&seen);
            assert_eq!(
                kept.missing(&seen, Ordinal(ordinal)),
                labels(expected),
                "{old_pod}"
            );
        }
    }
}
