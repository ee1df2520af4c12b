//! The steps that edit the spec of the StatefulSet, or of the `MariaDB` object.

use serde_json::{Value, json};

use api::writes::{ChangeFailure, ObservedSpecVersion, ResourceKind, edit_spec};
use diagnose::manager::is_operator_active;
use diagnose::manager::rollout::RolloutSettings;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::operator::OperatorControls;

use crate::executor::spec::{self, SpecEditResult};

use super::StepExecutor;
use super::revisions::keep_revisions_in_range;

impl StepExecutor<'_> {
    pub(super) async fn set_ordinal_range(
        &self,
        snapshot: &Snapshot,
        to: OrdinalRange,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(to.first);
        let rollout = snapshot.held_rollout(set);
        let change = |spec: &mut Value| {
            if let Some(rollout) = &rollout {
                keep_revisions_in_range(spec, set, rollout, to)?;
            }
            spec::set_ordinal_range(spec, &self.original_spec, set.ordinal_range(), to)
        };
        let stored = self.edit_workload(set, change).await?;

        // API servers before 1.27 ignore the field without an error (safety B6). No pod exists yet
        // when `ordinals.start` changes.
        let start = stored["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        if start == u64::from(to.start()) {
            Ok(())
        } else {
            Err(ChangeFailure::Rejected(
                "this API server does not support ordinals.start; Kubernetes 1.27 or newer is required".to_owned(),
            ))
        }
    }

    /// Sets whether the StatefulSet deletes the PVCs of the pods that a scale-down removes.
    pub(super) async fn set_scale_down_pvc_policy(
        &self,
        set: &Workload,
        deletes_pvcs: bool,
    ) -> Result<(), ChangeFailure> {
        let path = "persistentVolumeClaimRetentionPolicy/whenScaled";
        let value = json!(if deletes_pvcs { "Delete" } else { "Retain" });
        self.edit_workload(set, |spec| spec::set_field(spec, path, value))
            .await
            .map(drop)
    }

    /// Sets the image and the update partition. They are written to the `MariaDB` object if
    /// mariadb-operator manages the rollout, and otherwise to the StatefulSet.
    pub(super) async fn set_rollout(
        &self,
        snapshot: &Snapshot,
        from: &RolloutSettings,
        to: &RolloutSettings,
    ) -> Result<(), ChangeFailure> {
        if to.operator_update_strategy.is_some() {
            let change = |spec: &mut Value| spec::set_operator_rollout(spec, from, to);
            self.edit_mariadb_spec(snapshot, change).await?;
            // A suspended operator does not pass the partition on.
            if is_operator_active(snapshot) {
                return Ok(());
            }
        }

        let set = snapshot.target_workload();
        let server = &set.pod_layout.server_container;
        let change = |spec: &mut Value| {
            if set.has_stalled_rollout() && from.image == to.image {
                // The second pod may wait for minutes until its next start.
                spec::request_recreation(spec, snapshot.taken_at)?;
            } else if !set.is_stateful_set() {
                spec::set_recreate_strategy(spec)?;
            }
            spec::set_stateful_set_rollout(spec, server, &self.original_spec, from, to)
        };
        self.edit_workload(set, change).await.map(drop)
    }

    pub(super) async fn set_operator_controls(
        &self,
        snapshot: &Snapshot,
        to: &OperatorControls,
    ) -> Result<(), ChangeFailure> {
        let view = snapshot.mariadb_object().ok_or(ChangeFailure::NotFound)?;
        if OperatorControls::from_mariadb_object(view) == *to {
            return Ok(());
        }

        self.edit_mariadb_spec(snapshot, |spec| {
            spec::set_operator_controls(spec, &view.spec, to)
        })
        .await
    }

    /// Changes the spec of the StatefulSet. Fails if the current spec is no longer the one in
    /// `set`.
    pub(super) async fn edit_workload(
        &self,
        set: &Workload,
        change: impl FnOnce(&mut Value) -> SpecEditResult,
    ) -> Result<Value, ChangeFailure> {
        let observed = ObservedSpecVersion {
            namespace: &set.namespace,
            name: &set.object_name,
            uid: &set.uid,
            generation: set.generation,
        };
        edit_spec(self.api, set.kind.into(), observed, change).await
    }

    /// Changes the spec of the `MariaDB` object. Fails if the current spec is no longer the one in
    /// `snapshot`.
    pub(crate) async fn edit_mariadb_spec(
        &self,
        snapshot: &Snapshot,
        change: impl FnOnce(&mut Value) -> SpecEditResult,
    ) -> Result<(), ChangeFailure> {
        let view = snapshot.mariadb_object().ok_or(ChangeFailure::NotFound)?;

        let observed = ObservedSpecVersion {
            namespace: &view.namespace,
            name: &view.name,
            uid: &view.uid,
            generation: view.generation,
        };
        edit_spec(
            self.api,
            ResourceKind::MariaDbs(view.api_group),
            observed,
            change,
        )
        .await
        .map(drop)
    }
}
