//! Moves clients to another server: selectors of Services, labels of pods, and open connections.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use api::PodRef;
use api::writes::{ChangeFailure, ResourceKind, apply_json_patch};
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{
    has_contradictory_selector, pod_named_by_selector, selector_for_pod,
};
use model::kubernetes::{RoleLabel, Service};
use model::names::Ordinal;
use plan::operations::replication::primary_move::routing::{
    RoleLabelChange, pending_label_changes,
};

use crate::executor::StepExecutor;
use crate::executor::drain::kill_client_connections;
use crate::executor::server::SqlConnection;

impl StepExecutor<'_> {
    /// Points `services` from the pod `from` to the pod `to`, and moves the role `label` between
    /// these pods. A Service is only changed if it currently selects `from` (safety E4, F2).
    pub(crate) async fn repoint_services(
        &self,
        snapshot: &Snapshot,
        services: &[String],
        label: Option<&RoleLabel>,
        (from, to): (Ordinal, Ordinal),
    ) -> Result<(), ChangeFailure> {
        for change in pending_label_changes(snapshot, label, from, to) {
            match self.change_role_label(snapshot, &change).await {
                // A failover has deleted that pod, and its label with it.
                Err(ChangeFailure::NotFound | ChangeFailure::Conflict)
                    if change.ordinal == from => {}
                result => result?,
            }
        }

        if services.is_empty() {
            return Ok(());
        }
        let all_services = snapshot.objects.services.as_result().map_err(|why| {
            ChangeFailure::OutcomeUnknown(format!("the Services could not be read: {why}"))
        })?;

        for service in all_services
            .iter()
            .filter(|service| services.contains(&service.name))
        {
            match pod_named_by_selector(snapshot, service) {
                Some(selected) if selected != from && selected != to => {
                    return Err(ChangeFailure::Conflict);
                }
                // It selects the role label, which has moved.
                None if !has_contradictory_selector(snapshot, service) => continue,
                _ => {}
            }

            let changes = selector_changes(service, &selector_for_pod(snapshot, service, to));
            if !changes.is_empty() {
                apply_json_patch(
                    self.api,
                    ResourceKind::Services,
                    &snapshot.target.namespace,
                    &service.name,
                    &changes.into(),
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Adds labels to the pod of a member, unless the pod was replaced after `snapshot` was taken.
    pub(crate) async fn add_labels(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ChangeFailure> {
        let member = snapshot.members.get(&ordinal);
        let pod = member
            .and_then(|member| member.pod.as_ref())
            .ok_or(ChangeFailure::NotFound)?;

        let additions = labels.iter().map(|(key, value)| {
            json!({"op": "add", "path": label_pointer("/metadata/labels", key), "value": value})
        });
        let changes: Value = [json!({"op": "test", "path": "/metadata/uid", "value": pod.uid})]
            .into_iter()
            .chain(additions)
            .collect();

        let namespace = &snapshot.target.namespace;
        apply_json_patch(self.api, ResourceKind::Pods, namespace, &pod.name, &changes)
            .await
            .map(drop)
    }

    async fn change_role_label(
        &self,
        snapshot: &Snapshot,
        change: &RoleLabelChange,
    ) -> Result<(), ChangeFailure> {
        let pod = member_pod(snapshot, change.ordinal).ok_or(ChangeFailure::NotFound)?;

        let path = label_pointer("/metadata/labels", &change.key);
        let mut changes = vec![json!({"op": "test", "path": "/metadata/uid", "value": pod.uid})];
        let current_label = pod
            .role_label
            .as_ref()
            .filter(|label| label.key == change.key);
        if let Some(label) = current_label {
            changes.push(json!({"op": "test", "path": path, "value": label.value}));
        }
        changes.push(match &change.value {
            Some(value) => json!({"op": "add", "path": path, "value": value}),
            None => json!({"op": "remove", "path": path}),
        });

        apply_json_patch(
            self.api,
            ResourceKind::Pods,
            &snapshot.target.namespace,
            &pod.name,
            &changes.into(),
        )
        .await
        .map(drop)
    }

    /// Closes the client connections of a server if it is read-only. Its clients would otherwise
    /// not notice that another server is the primary.
    pub(crate) async fn disconnect_clients(&self, snapshot: &Snapshot, ordinal: Ordinal) {
        let server = responding_server(snapshot, ordinal);
        if server.is_some_and(|server| server.read_only)
            && let Ok(mut connection) =
                SqlConnection::open(self.api, &PodRef::for_member(snapshot, ordinal)).await
        {
            // A client that stays connected gets errors until it connects anew.
            kill_client_connections(&mut connection).await.ok();
            connection.close();
        }
    }
}

/// The JSON patch that gives a Service the selector `wanted`. It fails if another client has
/// changed one of the affected labels.
fn selector_changes(service: &Service, wanted: &BTreeMap<String, String>) -> Vec<Value> {
    let path = |key: &str| label_pointer("/spec/selector", key);
    let mut changes = Vec::new();
    for (key, old) in &service.selector {
        let change = match wanted.get(key) {
            Some(new) if new == old => continue,
            Some(new) => json!({"op": "replace", "path": path(key), "value": new}),
            None => json!({"op": "remove", "path": path(key)}),
        };
        changes.extend([
            json!({"op": "test", "path": path(key), "value": old}),
            change,
        ]);
    }

    let added = wanted
        .iter()
        .filter(|(key, _)| !service.selector.contains_key(*key));
    changes.extend(added.map(|(key, new)| json!({"op": "add", "path": path(key), "value": new})));
    changes
}

/// Builds the JSON pointer to the label `key`. `labels` is the JSON pointer to the map that
/// contains the label.
fn label_pointer(labels: &str, key: &str) -> String {
    format!("{labels}/{}", key.replace('/', "~1"))
}
