//! Moves clients to another server: selectors of Services, labels of pods, and open connections.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::api::PodRef;
use crate::api::writes::{Denied, Resource, patch};
use crate::decide::operation::primary_move::routing::{Relabel, identity, relabels};
use crate::model::kubernetes::RoleLabel;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::act::Hands;
use super::drain::release;
use super::server::Connection;

impl Hands<'_> {
    /// Makes each of `services` select the pod of `to`, if it selects that of `from` now (safety E4, F2), and moves `label`.
    pub(super) async fn lead(
        &self,
        seen: &Snapshot,
        services: &[String],
        label: Option<&RoleLabel>,
        (from, to): (Ordinal, Ordinal),
        dry_run: bool,
    ) -> Result<(), Denied> {
        for change in relabels(seen, label, from, to) {
            match self.relabel(seen, &change, dry_run).await {
                // A failover has deleted that pod, and its label with it.
                Err(Denied::Gone | Denied::Changed) if change.ordinal == from => {}
                result => result?,
            }
        }
        if services.is_empty() {
            return Ok(());
        }
        let all = seen
            .objects
            .services
            .known()
            .map_err(|why| Denied::Lost(format!("the Services could not be read: {why}")))?;
        for service in all
            .iter()
            .filter(|service| services.contains(&service.name))
        {
            let labels = identity(seen, from).into_iter().zip(identity(seen, to));
            let changes = labels
                .filter(|((key, _), _)| service.selector.contains_key(*key))
                .flat_map(|((key, old), (_, new))| {
                    let path = pointer("/spec/selector", key);
                    [
                        json!({"op": "test", "path": path, "value": old}),
                        json!({"op": "replace", "path": path, "value": new}),
                    ]
                });
            let changes: Vec<Value> = changes.collect();
            if !changes.is_empty() {
                patch(
                    self.api,
                    Resource::Services,
                    &seen.target.namespace,
                    &service.name,
                    &changes.into(),
                    dry_run,
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Adds labels to the pod of `ordinal`, if it is still the one that was seen.
    pub(super) async fn add_labels(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        labels: &BTreeMap<String, String>,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let member = seen.members.get(&ordinal);
        let pod = member
            .and_then(|member| member.pod.as_ref())
            .ok_or(Denied::Gone)?;

        let additions = labels.iter().map(|(key, value)| {
            json!({"op": "add", "path": pointer("/metadata/labels", key), "value": value})
        });
        let changes: Value = [json!({"op": "test", "path": "/metadata/uid", "value": pod.uid})]
            .into_iter()
            .chain(additions)
            .collect();

        let namespace = &seen.target.namespace;
        patch(
            self.api,
            Resource::Pods,
            namespace,
            &pod.name,
            &changes,
            dry_run,
        )
        .await
        .map(drop)
    }

    async fn relabel(
        &self,
        seen: &Snapshot,
        change: &Relabel,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let pod = seen
            .members
            .get(&change.ordinal)
            .and_then(|member| member.pod.as_ref())
            .ok_or(Denied::Gone)?;
        let path = pointer("/metadata/labels", &change.key);
        let mut changes = vec![json!({"op": "test", "path": "/metadata/uid", "value": pod.uid})];
        let before = pod.role.as_ref().filter(|label| label.key == change.key);
        changes
            .extend(before.map(|label| json!({"op": "test", "path": path, "value": label.value})));
        changes.push(match &change.value {
            Some(value) => json!({"op": "add", "path": path, "value": value}),
            None => json!({"op": "remove", "path": path}),
        });
        patch(
            self.api,
            Resource::Pods,
            &seen.target.namespace,
            &pod.name,
            &changes.into(),
            dry_run,
        )
        .await
        .map(drop)
    }

    /// Closes the connections of clients to a server that is read-only: they would otherwise not notice that another one is the primary.
    pub(super) async fn dismiss(&self, seen: &Snapshot, ordinal: Ordinal) {
        let server = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.server.known().ok());
        if server.is_some_and(|server| server.read_only)
            && let Ok(mut connection) =
                Connection::open(self.api, &PodRef::of(&seen.objects.stateful_set, ordinal)).await
        {
            // A client that stays connected gets errors until it connects anew.
            release(&mut connection).await.ok();
            connection.end();
        }
    }
}

/// The JSON pointer of a label.
fn pointer(labels: &str, key: &str) -> String {
    format!("{labels}/{}", key.replace('/', "~1"))
}
