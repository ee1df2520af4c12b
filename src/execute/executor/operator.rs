//! The steps that tell mariadb-operator the number of members, the primary and the size of the
//! volumes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use api::writes::{ChangeFailure, ResourceKind, patch_mariadb_status, read_object};
use diagnose::manager::mariadb_object;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::names::Ordinal;
use model::volumes::quantity::Quantity;

use crate::executor::spec;

use super::StepExecutor;

/// How long mariadb-operator may take to recreate the StatefulSet with a larger claim template.
const RECREATION_TIMEOUT: Duration = Duration::from_secs(60);

impl StepExecutor<'_> {
    /// Sets `replicas` in the `MariaDB` object. It never uses the scale subresource, which skips
    /// the operator's webhook (safety F4a).
    pub(super) async fn set_operator_replicas(
        &self,
        snapshot: &Snapshot,
        replicas: u32,
    ) -> Result<(), ChangeFailure> {
        let view = mariadb_object(snapshot).ok_or(ChangeFailure::NotFound)?;
        let change = |spec: &mut Value| {
            // In a dry run, the earlier step that moves the primary has not been carried out.
            let is_primary_removed = |primary: Ordinal| primary.number() >= replicas;
            if self.api.is_dry_run() && view.spec.primary_index.is_some_and(is_primary_removed) {
                spec::set_operator_primary(spec, view.spec.mode, 0)?;
            }
            spec::set_operator_replicas(spec, view.spec.mode, replicas)
        };
        self.edit_mariadb_spec(snapshot, change).await
    }

    pub(super) async fn request_operator_primary(
        &self,
        snapshot: &Snapshot,
        primary: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let view = mariadb_object(snapshot).ok_or(ChangeFailure::NotFound)?;
        let change =
            |spec: &mut Value| spec::set_operator_primary(spec, view.spec.mode, primary.number());
        self.edit_mariadb_spec(snapshot, change).await
    }

    /// The operator runs a switchover as long as spec and status name different primaries, and that
    /// never ends if the requested one is no replica any more.
    pub(super) async fn record_operator_primary(
        &self,
        snapshot: &Snapshot,
        primary: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let view = mariadb_object(snapshot).ok_or(ChangeFailure::NotFound)?;
        let mut status = json!({
            "currentPrimary": snapshot.pod_name(primary),
            "currentPrimaryPodIndex": primary.number(),
            "currentPrimaryFailingSince": null,
        });
        if view.status.is_condition_false("PrimarySwitched") {
            // Its webhook would reject another primary, and it would not update its status.
            let kind = ResourceKind::MariaDbs(view.api_group);
            let mut object = read_object(self.api, kind, &view.namespace, &view.name).await?;
            status["conditions"] = object["status"]["conditions"].take();
            if let Some(conditions) = status["conditions"].as_array_mut() {
                conditions.retain(|condition| condition["type"] != "PrimarySwitched");
            }
        }
        patch_mariadb_status(self.api, view, &status).await?;

        // An interrupted scale-out may have added the new primary.
        let replicas = view.spec.replicas.max(primary.number() + 1);
        let change = |spec: &mut Value| {
            spec::set_operator_replicas(spec, view.spec.mode, replicas)?;
            spec::set_operator_primary(spec, view.spec.mode, primary.number())
        };
        self.edit_mariadb_spec(snapshot, change).await
    }

    pub(super) async fn set_operator_storage_size(
        &self,
        snapshot: &Snapshot,
        size: &Quantity,
    ) -> Result<(), ChangeFailure> {
        let change = |spec: &mut Value| spec::raise_operator_storage_size(spec, size);
        self.edit_mariadb_spec(snapshot, change).await?;
        if !self.api.is_dry_run() {
            self.wait_until_recreated(snapshot.target_workload()).await;
        }
        Ok(())
    }

    /// Waits until another StatefulSet has replaced `set`, because the cluster cannot be observed
    /// in between. After a timeout, the next check shows what the operator is waiting for.
    async fn wait_until_recreated(&self, set: &Workload) {
        let started_at = Instant::now();
        while started_at.elapsed() < RECREATION_TIMEOUT {
            let kind = ResourceKind::StatefulSets;
            let stored = read_object(self.api, kind, &set.namespace, &set.name).await;
            if stored.is_ok_and(|stored| stored["metadata"]["uid"] != set.uid) {
                return;
            }
            tokio::time::sleep(self.poll_interval).await;
        }
    }
}
