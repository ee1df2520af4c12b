//! How clients reach the primary: Services that select one pod by its name, its ordinal or a label with its role (safety F2).

use std::collections::BTreeMap;

use crate::decide::operation::action::{Action, PrimaryMove};
use crate::decide::operation::manager;
use crate::decide::operation::plan::Step;
use crate::model::fact::Why;
use crate::model::kubernetes::{LabelledRole, POD_INDEX, POD_NAME, RoleLabel, Service};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// The Services that select a single pod of the StatefulSet, by pod. Those that every pod has for itself, to be reached from outside of the
/// cluster, and those for readers, are not among them: they stay with their pod.
///
/// # Errors
/// The Services are not known.
pub fn services(seen: &Snapshot) -> Result<BTreeMap<Ordinal, Vec<String>>, Why> {
    let mut all: Vec<(Ordinal, &str)> = Vec::new();
    for service in seen.objects.services.known().map_err(Clone::clone)? {
        match (pinned(seen, service), selected_role(seen, service)) {
            (Some(ordinal), _) if !service.is_for_readers() => all.push((ordinal, &service.name)),
            (None, Some(label)) => {
                all.extend(holders(seen, &label).map(|ordinal| (ordinal, service.name.as_str())));
            }
            (Some(_), _) | (None, None) => {}
        }
    }
    let mut found: BTreeMap<Ordinal, Vec<String>> = BTreeMap::new();
    // `db-0-external` and `db-1-external`
    let without_numbers = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
    let is_of_each_pod = |ordinal: Ordinal, name: &str| {
        all.iter().any(|(other, like)| {
            *other != ordinal && *like != name && without_numbers(like) == without_numbers(name)
        })
    };
    for (ordinal, name) in all
        .iter()
        .filter(|(ordinal, name)| !is_of_each_pod(*ordinal, name))
    {
        found.entry(*ordinal).or_default().push((*name).to_owned());
    }
    Ok(found)
}

/// Those of one server, and those that select a label that no pod has: a pod that is replaced loses the labels that were added to it.
pub(super) fn leading_to(seen: &Snapshot, primary: Ordinal) -> Result<Vec<String>, Why> {
    let is_vacant = |service: &&Service| {
        pinned(seen, service).is_none()
            && selected_role(seen, service)
                .is_some_and(|label| holders(seen, &label).next().is_none())
    };
    let vacant = known_services(seen)
        .filter(is_vacant)
        .map(|service| service.name.clone());
    Ok(services(seen)?
        .remove(&primary)
        .into_iter()
        .flatten()
        .chain(vacant)
        .collect())
}

fn known_services(seen: &Snapshot) -> impl Iterator<Item = &Service> {
    seen.objects.services.known().into_iter().flatten()
}

/// The labels that Kubernetes gives to this pod only, with their values.
#[must_use]
pub fn identity(seen: &Snapshot, ordinal: Ordinal) -> [(&'static str, String); 2] {
    [
        (POD_NAME, seen.pod_name(ordinal)),
        (POD_INDEX, ordinal.0.to_string()),
    ]
}

/// The pod that a Service selects by one of these labels.
fn pinned(seen: &Snapshot, service: &Service) -> Option<Ordinal> {
    match service.selector.get(POD_NAME) {
        Some(pod) => Ordinal::of_pod(&seen.target.name, pod),
        None => service
            .selector
            .get(POD_INDEX)
            .filter(|_| is_own(seen, service))?
            .parse()
            .ok()
            .map(Ordinal),
    }
}

/// The label of the primary by which a Service selects. A label that the StatefulSet selects by cannot be moved.
fn selected_role(seen: &Snapshot, service: &Service) -> Option<RoleLabel> {
    let label = service
        .selector
        .iter()
        .find_map(|(key, value)| RoleLabel::read(key, value))?;
    (is_movable(seen, &label) && is_own(seen, service)).then_some(label)
}

/// Whether a Service is known to be for this StatefulSet: another cluster in the namespace has the same ordinals and roles.
fn is_own(seen: &Snapshot, service: &Service) -> bool {
    let set = &seen.objects.stateful_set;
    let has_endpoint = seen
        .objects
        .endpoint_slices
        .known()
        .is_ok_and(|all| all.iter().any(|slice| slice.service == service.name));
    let mut others = service
        .selector
        .iter()
        .filter(|(key, value)| *key != POD_INDEX && RoleLabel::read(key, value).is_none());
    has_endpoint || others.all(|(key, value)| set.selector.get(key) == Some(value))
}

/// mariadb-operator sets its labels itself.
fn is_movable(seen: &Snapshot, label: &RoleLabel) -> bool {
    label.role == LabelledRole::Primary
        && !seen.objects.stateful_set.selector.contains_key(&label.key)
        && !manager::sets_labels(seen)
}

fn label_of(seen: &Snapshot, ordinal: Ordinal) -> Option<&RoleLabel> {
    seen.members.get(&ordinal)?.pod.as_ref()?.role.as_ref()
}

fn holders(seen: &Snapshot, label: &RoleLabel) -> impl Iterator<Item = Ordinal> {
    seen.members
        .keys()
        .copied()
        .filter(move |ordinal| label_of(seen, *ordinal) == Some(label))
}

/// The label that marks the primary: a Service selects it, or the old primary has it.
#[must_use]
pub fn primary_label(seen: &Snapshot, from: Ordinal) -> Option<RoleLabel> {
    let selected = known_services(seen).find_map(|service| selected_role(seen, service));
    selected.or_else(|| {
        label_of(seen, from)
            .filter(|label| is_movable(seen, label))
            .cloned()
    })
}

/// A change of the label with the role of a pod.
#[derive(Debug, PartialEq, Eq)]
pub struct Relabel {
    pub ordinal: Ordinal,
    pub key: String,
    /// `None`: the label is removed.
    pub value: Option<String>,
}

/// The labels that still have to change. The new primary comes first: after an interruption, the old one then shows that work is left.
#[must_use]
pub fn relabels(
    seen: &Snapshot,
    primary: Option<&RoleLabel>,
    from: Ordinal,
    to: Ordinal,
) -> Vec<Relabel> {
    let Some(primary) = primary else {
        return Vec::new();
    };
    let of_pods = seen
        .members
        .keys()
        .filter_map(|ordinal| label_of(seen, *ordinal).cloned());
    let of_services = known_services(seen)
        .filter_map(|service| RoleLabel::read(&primary.key, service.selector.get(&primary.key)?));
    let replica = of_pods
        .chain(of_services)
        .find(|label| label.key == primary.key && label.role == LabelledRole::Replica);
    let change = |ordinal, value| Relabel {
        ordinal,
        key: primary.key.clone(),
        value,
    };
    let has_pod = seen
        .members
        .get(&to)
        .is_some_and(|member| member.pod.is_some());
    let new = (has_pod && label_of(seen, to) != Some(primary))
        .then(|| change(to, Some(primary.value.clone())));
    let old = (label_of(seen, from) == Some(primary))
        .then(|| change(from, replica.map(|label| label.value)));
    new.into_iter().chain(old).collect()
}

/// The pods that a Service sends clients to. `None`: the EndpointSlices are not known.
fn endpoints<'a>(seen: &'a Snapshot, service: &str) -> Option<Vec<&'a String>> {
    let slices = seen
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

/// Whether the EndpointSlices have followed the Services that select the primary, as far as they may be read.
///
/// # Errors
/// Which Service has not, in words that follow "waiting: ".
pub fn reached(seen: &Snapshot, primary: Ordinal) -> Result<(), String> {
    let pod = seen.pod_name(primary);
    let is_late =
        |service: &String| endpoints(seen, service).is_some_and(|ready| !ready.contains(&&pod));
    let late = services(seen)
        .ok()
        .and_then(|mut all| all.remove(&primary)?.into_iter().find(is_late));
    late.map_or(Ok(()), |service| {
        Err(format!(
            "{pod} is not a ready endpoint of Service {service} yet"
        ))
    })
}

impl PrimaryMove {
    /// With these Services and the label of the primary. The label is noted now: once the old pod is deleted, a Service that selects it may
    /// not show which cluster it is for.
    #[must_use]
    pub fn moving(self, seen: &Snapshot, services: Vec<String>) -> Self {
        Self {
            label: primary_label(seen, self.from).filter(|_| !services.is_empty()),
            services,
            ..self
        }
    }

    /// Points the Services to the new primary. `None`: they select it already.
    ///
    /// # Errors
    /// The Services are not known.
    pub fn lead(&self, seen: &Snapshot) -> Result<Option<Step>, String> {
        let services = self.unled(seen)?;
        if services.is_empty() && relabels(seen, self.label.as_ref(), self.from, self.to).is_empty()
        {
            return Ok(None);
        }
        let new = seen.pod_name(self.to);
        let label = self
            .label
            .as_ref()
            .map(|label| format!(", and move the label {}={} there", label.key, label.value));
        let say = format!(
            "point Service {} to {new}{}",
            self.services.join(" and "),
            label.unwrap_or_default()
        );
        let act = Action::Lead {
            services,
            from: self.from,
            to: self.to,
            label: self.label.clone(),
        };
        Ok(Some(Step::new(format!("lead clients to {new}"), say, act)))
    }

    /// The Services that still select the old primary.
    ///
    /// # Errors
    /// They are not known.
    pub fn unled(&self, seen: &Snapshot) -> Result<Vec<String>, String> {
        let leading = leading_to(seen, self.from)
            .map_err(|why| format!("the Services could not be read: {why}"))?;
        Ok(self
            .services
            .iter()
            .filter(|service| leading.contains(service))
            .cloned()
            .collect())
    }

    /// How clients reach the new primary, and what the user has to do there.
    #[must_use]
    pub fn clients_note(&self, seen: &Snapshot) -> String {
        let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
        if self.services.is_empty() {
            return format!(
                "No Service is changed: point your clients from {old} to {new} yourself."
            );
        }
        let mut note = vec![format!(
            "Clients reach {new} instead of {old} through Service {}.",
            self.services.join(" and ")
        )];
        let (moved, others): (Vec<&Service>, _) =
            known_services(seen).partition(|service| self.services.contains(&service.name));
        if moved.iter().any(|service| pinned(seen, service).is_some()) {
            note.push(
                "If that comes from Git or Helm, change its selector there as well: the next sync would point it back."
                    .to_owned(),
            );
        }
        if let Some(RoleLabel { key, value, .. }) = &self.label {
            note.push(format!(
                "{new} loses the label {key}={value} when anything but this plugin replaces its pod."
            ));
        }
        let stays = |service: &&Service| match &service.external_name {
            Some(host) => seen.ordinal_at(host) == Some(self.from),
            None => endpoints(seen, &service.name).is_some_and(|ready| ready == [&old]),
        };
        note.extend(
            others.into_iter().filter(stays).map(|service| {
                format!("Service {} still leads to {old} afterwards.", service.name)
            }),
        );
        note.join(" ")
    }
}
