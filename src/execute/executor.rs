//! Carries out one step. Every write tests that the object is still the one in the snapshot (safety
//! E4).

mod bootstrap;
pub mod dirty_pages;
mod donors;
pub(crate) mod drain;
pub(crate) mod events;
mod families;
pub(crate) mod handover;
pub(crate) mod object_edit;
mod operator;
mod pods;
mod revisions;
mod safe_to_bootstrap;
pub mod server;
pub(crate) mod spec;
mod spec_edits;
mod start_hook;
mod state_files;
mod trials;
mod variables;

use std::cell::Cell;
use std::time::Duration;

use serde_json::Value;

use api::Api;
use api::process::Clock;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::{Helper, HelperBuilder};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Pod, Workload};
use model::names::Ordinal;
use plan::engine::decision::memo::OriginalSpecDetails;
use plan::lifecycle::task::Task;

use crate::executor::handover::SavedTables;

use crate::helper::HelperRunner;

/// Carries out the actions of a plan against the cluster.
pub struct StepExecutor<'a> {
    pub api: &'a Api,
    pub clock: Clock,
    /// The pause between two polls of a helper pod's status.
    pub poll_interval: Duration,
    /// The StatefulSet as the API server returned it: pods are created from its template.
    pub workload_json: &'a Value,
    /// How the StatefulSet's spec was written when the operation began, such as which optional
    /// fields it omitted.
    pub original_spec: OriginalSpecDetails,
    /// Whether the operation's next step may begin while a finished helper pod is still being
    /// removed.
    pub can_skip_helper_removal_wait: bool,
    /// The details of the running operation; `None` if the operation has not begun yet.
    pub operation_details: Option<Task>,
    pub saved_tables: &'a Cell<SavedTables>,
}

impl StepExecutor<'_> {
    pub(super) fn helper_builder<'a>(&'a self, set: &'a Workload) -> HelperBuilder<'a> {
        HelperBuilder {
            set,
            pod_template: &self.workload_json["spec"]["template"],
        }
    }

    /// The pod template of the member's revision, for whatever starts a server (safety L1).
    pub(super) fn template_of(&self, snapshot: &Snapshot, member: Ordinal) -> Value {
        snapshot.template_of(member, &self.workload_json["spec"]["template"])
    }

    /// Waits until no Job of an earlier command blocks these helper pods, and returns a runner for
    /// them. A dry run only validates the helpers, and returns `None`.
    pub(super) async fn prepare_helpers<'a>(
        &'a self,
        set: &'a Workload,
        helpers: &[Helper],
    ) -> Result<Option<HelperRunner<'a>>, ChangeFailure> {
        let runner = HelperRunner::new(self.api, &set.namespace, self.clock, self.poll_interval)
            .with_removal_wait_skipped(self.can_skip_helper_removal_wait);
        if self.api.is_dry_run() {
            return runner
                .find_rejected_helpers(helpers)
                .await
                .into_values()
                .next()
                .map_or(Ok(None), Err);
        }

        runner.wait_for_earlier_jobs(helpers).await?;
        Ok(Some(runner))
    }
}

/// Returns a member's pod if it is scheduled on a node. Helper pods use that node, because the
/// member's volume may not be mountable elsewhere.
pub(super) fn scheduled_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    snapshot
        .members
        .get(&ordinal)?
        .pod
        .as_ref()
        .filter(|pod| pod.node.is_some())
}
