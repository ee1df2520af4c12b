//! How clients reach the primary: Services that select one pod by its name, its ordinal or a label
//! with its role (safety F2).

use std::collections::BTreeMap;

use crate::decide::operation::manager;
use crate::decide::operation::plan::Step;
use crate::decide::operation::plan::action::{Action, PrimaryMove};
use crate::model::fact::Why;
use crate::model::kubernetes::{LabelledRole, POD_INDEX_LABEL, POD_NAME_LABEL, RoleLabel, Service};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// The Services that select a single pod of the StatefulSet, by ordinal. Services for readers, and
/// those that each pod has for access from outside the cluster, are excluded: they stay with their
/// pod.
///
/// # Errors
/// The Services could not be read.
pub fn single_pod_services(snapshot: &Snapshot) -> Result<BTreeMap<Ordinal, Vec<String>>, Why> {
    let mut selected: Vec<(Ordinal, &str)> = Vec::new();
    for service in snapshot.objects.services.known().map_err(Clone::clone)? {
        match (
            pinned_ordinal(snapshot, service),
            selected_primary_label(snapshot, service),
        ) {
            (Some(ordinal), _) if !service.is_for_readers() => {
                selected.push((ordinal, &service.name));
            }
            (None, Some(label)) => {
                selected.extend(
                    pods_with_label(snapshot, &label)
                        .map(|ordinal| (ordinal, service.name.as_str())),
                );
            }
            (Some(_), _) | (None, None) => {}
        }
    }

    let mut by_ordinal: BTreeMap<Ordinal, Vec<String>> = BTreeMap::new();
    // Per-pod Services differ only in a number, such as `db-0-external` and `db-1-external`.
    let without_numbers = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
    let is_per_pod_service = |ordinal: Ordinal, name: &str| {
        selected.iter().any(|(other, other_name)| {
            *other != ordinal
                && *other_name != name
                && without_numbers(other_name) == without_numbers(name)
        })
    };
    for (ordinal, name) in selected
        .iter()
        .filter(|(ordinal, name)| !is_per_pod_service(*ordinal, name))
    {
        by_ordinal
            .entry(*ordinal)
            .or_default()
            .push((*name).to_owned());
    }

    Ok(by_ordinal)
}

/// The Services that select `primary`, and those that select a role label that no pod has: a
/// replaced pod loses the labels that were added to it.
pub(super) fn primary_services(snapshot: &Snapshot, primary: Ordinal) -> Result<Vec<String>, Why> {
    let is_vacant = |service: &&Service| {
        pinned_ordinal(snapshot, service).is_none()
            && selected_primary_label(snapshot, service)
                .is_some_and(|label| pods_with_label(snapshot, &label).next().is_none())
    };
    let vacant = known_services(snapshot)
        .filter(is_vacant)
        .map(|service| service.name.clone());

    Ok(single_pod_services(snapshot)?
        .remove(&primary)
        .into_iter()
        .flatten()
        .chain(vacant)
        .collect())
}

fn known_services(snapshot: &Snapshot) -> impl Iterator<Item = &Service> {
    snapshot.objects.services.known().into_iter().flatten()
}

/// The labels that Kubernetes gives to this pod only, with their values.
#[must_use]
pub fn pod_identity_labels(snapshot: &Snapshot, ordinal: Ordinal) -> [(&'static str, String); 2] {
    [
        (POD_NAME_LABEL, snapshot.pod_name(ordinal)),
        (POD_INDEX_LABEL, ordinal.0.to_string()),
    ]
}

/// The pod that a Service selects by its name label or its index label.
fn pinned_ordinal(snapshot: &Snapshot, service: &Service) -> Option<Ordinal> {
    match service.selector.get(POD_NAME_LABEL) {
        Some(pod) => Ordinal::from_pod_name(&snapshot.target.name, pod),
        None => service
            .selector
            .get(POD_INDEX_LABEL)
            .filter(|_| is_service_of_cluster(snapshot, service))?
            .parse()
            .ok()
            .map(Ordinal),
    }
}

/// The primary's role label, if the Service selects by it and it can be moved. A label in the
/// StatefulSet's selector cannot.
fn selected_primary_label(snapshot: &Snapshot, service: &Service) -> Option<RoleLabel> {
    let label = service
        .selector
        .iter()
        .find_map(|(key, value)| RoleLabel::from_label(key, value))?;
    (is_movable_label(snapshot, &label) && is_service_of_cluster(snapshot, service))
        .then_some(label)
}

/// Whether a Service is known to be for this StatefulSet: another cluster in the namespace has the
/// same ordinals and roles.
fn is_service_of_cluster(snapshot: &Snapshot, service: &Service) -> bool {
    let set = &snapshot.objects.stateful_set;
    let has_endpoint = snapshot
        .objects
        .endpoint_slices
        .known()
        .is_ok_and(|slices| slices.iter().any(|slice| slice.service == service.name));
    let mut other_selectors = service.selector.iter().filter(|(key, value)| {
        *key != POD_INDEX_LABEL && RoleLabel::from_label(key, value).is_none()
    });

    has_endpoint || other_selectors.all(|(key, value)| set.selector.get(key) == Some(value))
}

/// Whether this is a primary label that the plugin may move. mariadb-operator sets its labels
/// itself.
fn is_movable_label(snapshot: &Snapshot, label: &RoleLabel) -> bool {
    label.role == LabelledRole::Primary
        && !snapshot
            .objects
            .stateful_set
            .selector
            .contains_key(&label.key)
        && !manager::manager_sets_labels(snapshot)
}

fn role_label_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&RoleLabel> {
    snapshot
        .members
        .get(&ordinal)?
        .pod
        .as_ref()?
        .role_label
        .as_ref()
}

fn pods_with_label(snapshot: &Snapshot, label: &RoleLabel) -> impl Iterator<Item = Ordinal> {
    snapshot
        .members
        .keys()
        .copied()
        .filter(move |ordinal| role_label_of(snapshot, *ordinal) == Some(label))
}

/// The label that marks the primary: a Service selects it, or the old primary has it.
#[must_use]
pub fn primary_label(snapshot: &Snapshot, from: Ordinal) -> Option<RoleLabel> {
    let selected =
        known_services(snapshot).find_map(|service| selected_primary_label(snapshot, service));
    selected.or_else(|| {
        role_label_of(snapshot, from)
            .filter(|label| is_movable_label(snapshot, label))
            .cloned()
    })
}

/// A change of a pod's role label.
#[derive(Debug, PartialEq, Eq)]
pub struct RoleLabelChange {
    pub ordinal: Ordinal,
    pub key: String,
    /// `None`: the label is removed.
    pub value: Option<String>,
}

/// The role labels that still have to change. The new primary comes first, so that after an
/// interruption the old one still shows that work remains.
#[must_use]
pub fn pending_label_changes(
    snapshot: &Snapshot,
    primary: Option<&RoleLabel>,
    from: Ordinal,
    to: Ordinal,
) -> Vec<RoleLabelChange> {
    let Some(primary) = primary else {
        return Vec::new();
    };

    let pod_labels = snapshot
        .members
        .keys()
        .filter_map(|ordinal| role_label_of(snapshot, *ordinal).cloned());
    let service_labels = known_services(snapshot).filter_map(|service| {
        RoleLabel::from_label(&primary.key, service.selector.get(&primary.key)?)
    });
    let replica_label = pod_labels
        .chain(service_labels)
        .find(|label| label.key == primary.key && label.role == LabelledRole::Replica);

    let change = |ordinal, value| RoleLabelChange {
        ordinal,
        key: primary.key.clone(),
        value,
    };
    let has_pod = snapshot
        .members
        .get(&to)
        .is_some_and(|member| member.pod.is_some());

    let mut changes = Vec::new();
    if has_pod && role_label_of(snapshot, to) != Some(primary) {
        changes.push(change(to, Some(primary.value.clone())));
    }
    if role_label_of(snapshot, from) == Some(primary) {
        changes.push(change(from, replica_label.map(|label| label.value)));
    }
    changes
}

/// The pods that a Service sends clients to. `None`: the EndpointSlices are not known.
fn ready_endpoints<'a>(snapshot: &'a Snapshot, service: &str) -> Option<Vec<&'a String>> {
    let slices = snapshot
        .objects
        .endpoint_slices
        .known()
        .ok()?
        .iter()
        .filter(|slice| slice.service == service);

    Some(
        slices
            .flat_map(|slice| &slice.endpoints)
            .filter(|(_, ready)| **ready)
            .map(|(pod, _)| pod)
            .collect(),
    )
}

/// Checks that the primary is a ready endpoint of every Service that selects it, as far as the
/// EndpointSlices can be read.
///
/// # Errors
/// Names a Service that lags behind. The text follows "waiting: ".
pub fn ensure_endpoints_updated(snapshot: &Snapshot, primary: Ordinal) -> Result<(), String> {
    let pod = snapshot.pod_name(primary);
    let is_lagging = |service: &String| {
        ready_endpoints(snapshot, service).is_some_and(|ready| !ready.contains(&&pod))
    };
    let lagging_service = single_pod_services(snapshot)
        .ok()
        .and_then(|mut by_ordinal| by_ordinal.remove(&primary)?.into_iter().find(is_lagging));

    lagging_service.map_or(Ok(()), |service| {
        Err(format!(
            "{pod} is not a ready endpoint of Service {service} yet"
        ))
    })
}

impl PrimaryMove {
    /// Adds the Services to move, and the primary's role label. The label is recorded now, because
    /// once the old pod is deleted, a Service that selects it may not show which cluster it belongs
    /// to.
    #[must_use]
    pub fn with_services(self, snapshot: &Snapshot, services: Vec<String>) -> Self {
        Self {
            role_label: primary_label(snapshot, self.from).filter(|_| !services.is_empty()),
            services,
            ..self
        }
    }

    /// The step that points the Services to the new primary. `None`: they select it already.
    ///
    /// # Errors
    /// The Services could not be read.
    pub fn repoint_services_step(&self, snapshot: &Snapshot) -> Result<Option<Step>, String> {
        let services = self.services_to_repoint(snapshot)?;
        if services.is_empty()
            && pending_label_changes(snapshot, self.role_label.as_ref(), self.from, self.to)
                .is_empty()
        {
            return Ok(None);
        }

        let new = snapshot.pod_name(self.to);
        let label = self
            .role_label
            .as_ref()
            .map(|label| format!(", and move the label {}={} there", label.key, label.value));
        let description = format!(
            "point Service {} to {new}{}",
            self.services.join(" and "),
            label.unwrap_or_default()
        );
        let action = Action::RepointServices {
            services,
            from: self.from,
            to: self.to,
            role_label: self.role_label.clone(),
        };

        Ok(Some(Step::new(
            format!("lead clients to {new}"),
            description,
            action,
        )))
    }

    /// The Services that still select the old primary.
    ///
    /// # Errors
    /// The Services could not be read.
    pub fn services_to_repoint(&self, snapshot: &Snapshot) -> Result<Vec<String>, String> {
        let selecting_old_primary = primary_services(snapshot, self.from)
            .map_err(|why| format!("the Services could not be read: {why}"))?;
        Ok(self
            .services
            .iter()
            .filter(|service| selecting_old_primary.contains(service))
            .cloned()
            .collect())
    }

    /// A note on how clients reach the new primary, and what the user has to change for that.
    #[must_use]
    pub fn clients_note(&self, snapshot: &Snapshot) -> String {
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        if self.services.is_empty() {
            return format!(
                "No Service is changed: point your clients from {old} to {new} yourself."
            );
        }

        let mut sentences = vec![format!(
            "Clients reach {new} instead of {old} through Service {}.",
            self.services.join(" and ")
        )];
        let (moved, others): (Vec<&Service>, _) =
            known_services(snapshot).partition(|service| self.services.contains(&service.name));
        if moved
            .iter()
            .any(|service| pinned_ordinal(snapshot, service).is_some())
        {
            sentences.push(
                "If that comes from Git or Helm, change its selector there as well: the next sync would point it back."
                    .to_owned(),
            );
        }
        if let Some(RoleLabel { key, value, .. }) = &self.role_label {
            sentences.push(format!(
                "{new} loses the label {key}={value} when anything but this plugin replaces its pod."
            ));
        }

        let stays_with_old_primary = |service: &&Service| match &service.external_name {
            Some(host) => snapshot.ordinal_for_host(host) == Some(self.from),
            None => ready_endpoints(snapshot, &service.name).is_some_and(|ready| ready == [&old]),
        };
        sentences.extend(
            others
                .into_iter()
                .filter(stays_with_old_primary)
                .map(|service| {
                    format!("Service {} still leads to {old} afterwards.", service.name)
                }),
        );

        sentences.join(" ")
    }
}
