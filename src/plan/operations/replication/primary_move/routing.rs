//! Moves the clients to the new primary, by changing the selectors of Services and the role labels
//! of pods (safety F2).

use diagnose::replication::primary_services::{
    ordinal_selected_by_service, primary_label, primary_services, role_label_of,
    services_in_snapshot, single_pod_services,
};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{LabelledRole, RoleLabel, Service};
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{Note, Step, StepId};
use crate::operations::replication::primary_move::PrimaryMoveWaitReason;

/// A change of a pod's role label.
#[derive(Debug, PartialEq, Eq)]
pub struct RoleLabelChange {
    pub ordinal: Ordinal,
    pub key: String,
    /// The label's new value, or `None` to remove the label.
    pub value: Option<String>,
}

/// The changes to the pods' role labels that are still pending. The new primary is relabelled
/// first, so that after an interruption the old primary's label shows that the work is unfinished.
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
    let service_labels = services_in_snapshot(snapshot).filter_map(|service| {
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
        .known()?
        .iter()
        .filter(|slice| slice.service == service);

    Some(
        slices
            .flat_map(|slice| &slice.is_ready_by_pod)
            .filter(|(_, ready)| **ready)
            .map(|(pod, _)| pod)
            .collect(),
    )
}

/// Checks that the primary is a ready endpoint of every Service that selects it, as far as the
/// EndpointSlices can be read.
///
/// # Errors
/// Names a Service that lags behind.
pub(crate) fn ensure_endpoints_updated(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Result<(), PrimaryMoveWaitReason> {
    let pod = snapshot.pod_name(primary);
    let is_lagging = |service: &String| {
        ready_endpoints(snapshot, service).is_some_and(|ready| !ready.contains(&&pod))
    };
    let lagging_service = single_pod_services(snapshot)
        .ok()
        .and_then(|mut by_ordinal| by_ordinal.remove(&primary)?.into_iter().find(is_lagging));

    lagging_service.map_or(Ok(()), |service| {
        Err(PrimaryMoveWaitReason::EndpointNotReady { pod, service })
    })
}

impl PrimaryMove {
    /// Adds the Services to repoint, and the role label of the primary's pod. The label is saved up
    /// front because it may be impossible to determine once the old primary's pod is deleted.
    #[must_use]
    pub(crate) fn with_services(
        self,
        snapshot: &Snapshot,
        primary_service_names: Vec<String>,
    ) -> Self {
        Self {
            role_label: primary_label(snapshot, self.from)
                .filter(|_| !primary_service_names.is_empty()),
            primary_service_names,
            ..self
        }
    }

    /// Returns the step that points the Services to the new primary, or `None` if they already
    /// select it.
    ///
    /// # Errors
    /// The Services could not be read.
    pub(crate) fn repoint_services_step(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Option<Step>, PrimaryMoveWaitReason> {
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
        let names = self.primary_service_names.join(" and ");
        let summary = format!("point Service {names} to {new}");
        let description = (summary, label.unwrap_or_default());
        let action = Action::RepointServices {
            services,
            from: self.from,
            to: self.to,
            role_label: self.role_label.clone(),
        };

        Ok(Some(Step::new(
            StepId::RepointServices(self.to),
            description,
            action,
        )))
    }

    /// The Services that still select the old primary.
    ///
    /// # Errors
    /// The Services could not be read.
    pub fn services_to_repoint(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<String>, PrimaryMoveWaitReason> {
        let selecting_old_primary = primary_services(snapshot, self.from)
            .map_err(PrimaryMoveWaitReason::ServicesUnknown)?;
        Ok(self
            .primary_service_names
            .iter()
            .filter(|service| selecting_old_primary.contains(service))
            .cloned()
            .collect())
    }

    /// A note on how clients reach the new primary, and what the user has to change for that.
    #[must_use]
    pub(crate) fn client_routing_notes(&self, snapshot: &Snapshot) -> Vec<Note> {
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        if self.primary_service_names.is_empty() {
            return vec![Note::warning(format!(
                "No Service is changed: move the clients from {old} to {new}."
            ))];
        }

        let mut sentences = vec![Note::detail(format!(
            "Clients reach {new} instead of {old} through Service {}.",
            self.primary_service_names.join(" and ")
        ))];
        let (moved, others): (Vec<&Service>, _) = services_in_snapshot(snapshot)
            .partition(|service| self.primary_service_names.contains(&service.name));
        if moved
            .iter()
            .any(|service| ordinal_selected_by_service(snapshot, service).is_some())
        {
            sentences.push(
                Note::detail("If that comes from Git or Helm, change its selector there as well: the next sync would point it back."),
            );
        }
        if let Some(RoleLabel { key, value, .. }) = &self.role_label {
            sentences.push(Note::warning(format!(
                "{new} loses the label {key}={value} when anything but this plugin replaces its pod."
            )));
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
                    Note::warning(format!(
                        "Service {} still leads to {old} afterwards.",
                        service.name
                    ))
                }),
        );

        sentences
    }
}
