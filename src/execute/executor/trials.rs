//! The steps that try a start or an image in a helper pod, before the cluster depends on it.

use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::manifests::helper::HelperBuilder;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{NodeReady, Pod, Workload};
use model::names::Ordinal;
use plan::engine::decision::action_results::ActionResults;

use super::{StepExecutor, scheduled_pod};

impl StepExecutor<'_> {
    /// Tests in a helper pod without data whether the pod's start command passes the bootstrap
    /// option on to the server. In parallel, it reads the Galera state files of the members in
    /// `reads`. A dry run only validates the helper pods, and returns `None`.
    pub(super) async fn test_bootstrap_option(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        reads: &[Ordinal],
    ) -> Result<Option<BootstrapTestResult>, ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        // It mounts no data, so it may run elsewhere.
        let pod = scheduled_pod(snapshot, ordinal).filter(|pod| is_on_ready_node(snapshot, pod));
        let pod_template = &self.template_of(snapshot, ordinal);
        let builder = HelperBuilder { set, pod_template };
        let trial_helper = match builder.bootstrap_test_helper(ordinal, pod, datadir) {
            Ok(start) => start,
            Err(why) => return Ok(Some(BootstrapTestResult::OptionNotRead(why.to_string()))),
        };

        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&trial_helper))
            .await?
        else {
            return Box::pin(self.read_state_files(snapshot, reads))
                .await
                .map(|_| None);
        };

        let (trial, state_files) = tokio::join!(
            runner.test_bootstrap_option(&trial_helper),
            Box::pin(self.read_state_files(snapshot, reads))
        );
        let trial = trial.map_err(|error| match error.missing_permission() {
            Some(permission) => ChangeFailure::Forbidden(permission.to_owned()),
            None => ChangeFailure::Rejected(format!("the trial start: {error}")),
        })?;

        Ok(Some(
            match state_files?.unread_pods_and_reasons.into_values().next() {
                Some((pod, why)) if trial == BootstrapTestResult::OptionRead => {
                    BootstrapTestResult::OptionNotRead(format!(
                        "the files of {pod} could not be read: {why}"
                    ))
                }
                _ => trial,
            },
        ))
    }

    /// Starts an image in a helper pod to learn its version. There is no result in a dry run, which
    /// only asks the API server whether it would accept the pod.
    pub(super) async fn probe_image_version(
        &self,
        set: &Workload,
        image: &str,
        provider: Option<&str>,
    ) -> Result<ActionResults, ChangeFailure> {
        let helper = self
            .helper_builder(set)
            .image_test_helper(image, provider)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper))
            .await?
        else {
            return Ok(ActionResults::default());
        };

        let can_skip_removal_wait = !runner.may_have_quota().await;
        let runner = runner.with_removal_wait_skipped(can_skip_removal_wait);
        runner.probe_image_version(&helper).await
    }
}

/// Whether the pod's node is Ready; also `true` if the nodes are unknown.
fn is_on_ready_node(snapshot: &Snapshot, pod: &Pod) -> bool {
    let Ok(nodes) = snapshot.objects.nodes.as_result() else {
        return true;
    };
    nodes
        .iter()
        .any(|node| Some(&node.name) == pod.node.as_ref() && node.readiness == NodeReady::Yes)
}
