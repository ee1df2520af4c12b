//! Reads volumes that no pod mounts (safety C), and expands PVCs.

pub mod list;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, apply_json_patch};
use diagnose::manifests::helper::{HelperBuilder, HelperPlan, plan_reading_helpers_for_ordinals};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::volumes::disk::DataDirState;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::StepExecutor;
use crate::helper::HelperRunner;

/// The time limit for looking up which node each volume is on. The lookup avoids waiting for a
/// helper pod that cannot start because its node is down.
const NODE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

impl StepExecutor<'_> {
    pub(super) async fn read_volumes(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
    ) -> Result<ActionResults, ChangeFailure> {
        let set = snapshot.target_workload();
        let plan =
            plan_volume_inspections(self.api, snapshot, self.helper_builder(set), ordinals).await;
        let runner = match self.prepare_helpers(set, &plan.helpers).await {
            Ok(Some(runner)) => runner,
            // `get jobs` is optional here: without it, the Jobs of an earlier run are not waited
            // for.
            Err(ChangeFailure::Forbidden(_)) if !self.api.is_dry_run() => {
                HelperRunner::new(self.api, &set.namespace, self.clock, self.poll_interval)
            }
            other => return other.map(|_| ActionResults::default()),
        };

        Ok(ActionResults {
            leftover_volumes: run_inspections(&runner, plan).await,
            leftover_helper_jobs: runner.remove_all_jobs().await,
            ..ActionResults::default()
        })
    }

    /// Changes the requested size of a PVC from `from` to `to`. The change only applies if the PVC
    /// still requests `from`, so that a change by another client is not overwritten (safety E4).
    pub(super) async fn expand_claim(
        &self,
        namespace: &str,
        (name, uid): (&str, &str),
        (from, to): (&str, &str),
    ) -> Result<(), ChangeFailure> {
        let path = "/spec/resources/requests/storage";
        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": uid},
            {"op": "test", "path": path, "value": from},
            {"op": "replace", "path": path, "value": to},
        ]);
        apply_json_patch(self.api, ResourceKind::Claims, namespace, name, &operations)
            .await
            .map(drop)
    }
}

async fn plan_volume_inspections(
    api: &Api,
    snapshot: &Snapshot,
    template: HelperBuilder<'_>,
    ordinals: &[Ordinal],
) -> HelperPlan {
    let volume_nodes = Box::pin(observe::find_volume_nodes(
        api,
        snapshot,
        ordinals.iter().copied(),
        NODE_LOOKUP_TIMEOUT,
    ))
    .await;
    plan_reading_helpers_for_ordinals(snapshot, template, ordinals, &volume_nodes)
}

/// Runs the helper pods in `plan`. Returns for each member the state files on its volume, or why
/// they are unknown.
async fn run_inspections(
    runner: &HelperRunner<'_>,
    plan: HelperPlan,
) -> BTreeMap<Ordinal, Fact<DataDirState>> {
    let mut files = Box::pin(runner.inspect_volumes(&plan.helpers)).await;
    files.extend(
        plan.obstacle_by_member
            .into_iter()
            .map(|(ordinal, why)| (ordinal, Fact::Unknown(Why::NotRunning(why)))),
    );
    files
}
