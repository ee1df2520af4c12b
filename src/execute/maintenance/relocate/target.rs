//! The volume that gets the copy. During an interruption, others may have begun to use it.

use serde_json::{Value, json};

use api::writes::{ChangeFailure, ResourceKind, read_all_objects};
use model::cluster::applications::pods::{has_ended, name_of};
use model::cluster::member_lookup::responding_server;
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::volume_move::{
    CREATED_ANNOTATION, CopyWitness, DISPOSABLE_ANNOTATION, VolumeSwitch,
};
use plan::operations::pvc::relocate::begin::names_claim;
use plan::operations::pvc::relocate::template::WHOLE_PATH;

use super::{MaintenancePod, Mover, SCRIPT, ScriptOutput, rejected};

/// So short a time after the watch counts as part of the switch, from which on any pod may share
/// the PVC.
const PROMPT_SWITCH_MILLIS: i128 = 2000;

impl Mover<'_> {
    async fn read_pods_of_new_claim(&self) -> Result<Vec<Value>, ChangeFailure> {
        let namespace = &self.member.sources.set.namespace;
        let mut pods = read_all_objects(self.api(), ResourceKind::Pods, namespace).await?;
        pods.retain(|it| names_claim(it, &self.plan.claim));
        Ok(pods)
    }

    pub(super) fn describe_visitor(&self, pod: &str) -> String {
        format!("the pod {pod} has mounted the PVC {}", self.plan.claim)
    }

    /// Requires that the helper pod is gone.
    pub(super) async fn ensure_no_pod_mounts_new_claim(&self) -> Result<(), ChangeFailure> {
        let pods = self.read_pods_of_new_claim().await?;
        // A rename deletes the PVC, and even a pod that has ended prevents that.
        let is_renamed = matches!(self.plan.switch, VolumeSwitch::Rebind { .. });
        let visitor = pods.iter().find(|it| is_renamed || !has_ended(it));
        visitor.map_or(Ok(()), |it| {
            Err(rejected(&self.describe_visitor(name_of(it))))
        })
    }

    /// Looks at the files only if another pod can have had them, because a helper pod prolongs the pause.
    pub(super) async fn ensure_copy_is_unchanged(
        &self,
        witness: &CopyWitness,
    ) -> Result<(), ChangeFailure> {
        if self.member.is_dry_run() {
            return Ok(());
        }
        let pods = self.read_pods_of_new_claim().await?;
        let now = self.member.executor.clock.now();
        let is_recent =
            |time| (0..PROMPT_SWITCH_MILLIS).contains(&now.duration_since(time).as_millis());
        if pods.is_empty() && witness.unshared_until.is_some_and(is_recent) {
            return Ok(());
        }
        self.in_pod(false, async |pod| {
            let output = self.run_in(pod, "report_new_digest").await?;
            if output.value("digest") != witness.new_digest.as_deref() {
                return Err(self.changed_files_failure());
            }
            Ok(ActionResults::default())
        })
        .await?;
        self.ensure_no_pod_mounts_new_claim().await
    }

    fn changed_files_failure(&self) -> ChangeFailure {
        rejected(&format!(
            "the files on the PVC {} have changed since a move left them there",
            self.plan.claim
        ))
    }

    pub(super) async fn read_disposable_digest(&self) -> Result<Option<String>, ChangeFailure> {
        let claim = self.binder().read(&self.plan.claim).await?;
        Ok(claim["metadata"]["annotations"][DISPOSABLE_ANNOTATION]
            .as_str()
            .map(str::to_owned))
    }

    /// If this fails, an abort merely leaves the copy in place.
    pub(super) async fn mark_as_disposable(&self, digest: Option<&str>) {
        let _ = self
            .binder()
            .annotate(&self.plan.claim, &json!({DISPOSABLE_ANNOTATION: digest}))
            .await;
    }

    /// Runs `call` if the new volume has only the unfinished copy, or the files with `digest`.
    pub(super) async fn run_if_disposable(
        &self,
        pod: &MaintenancePod<'_>,
        digest: Option<String>,
        call: &str,
    ) -> Result<ScriptOutput, ChangeFailure> {
        let mut variables = self.variables().to_vec();
        variables.push(("disposable_digest", digest.as_deref().unwrap_or("")));
        let output = pod
            .run_with(&variables, &[SCRIPT], &format!("! is_disposable || {call}"))
            .await?;
        let claim = &self.plan.claim;
        match (output.value("foreign"), digest) {
            (None, _) => Ok(output),
            (Some(file), _) if file.contains(".kubectl-mariadb-move-") => Err(rejected(&format!(
                "the PVC {claim} has the unfinished copy of an earlier move; empty it if you do not need that"
            ))),
            (Some(_), Some(_)) => Err(self.changed_files_failure()),
            (Some(file), None) => Err(rejected(&format!(
                "the PVC {claim} has files that are not from this move, such as {file}"
            ))),
        }
    }

    /// Runs `call`, which begins by clearing the new volume, unless that has files of others.
    pub(super) async fn run_clearing(
        &self,
        pod: &MaintenancePod<'_>,
        call: &str,
    ) -> Result<ScriptOutput, ChangeFailure> {
        let digest = self.read_disposable_digest().await?;
        self.run_if_disposable(pod, digest, call).await
    }

    pub(super) async fn discard(&self, has_files: bool) -> Result<(), ChangeFailure> {
        self.ensure_new_claim_is_unused()?;
        if has_files && self.plan.running_source.is_some() {
            self.ensure_source_is_intact()?;
            responding_server(self.member.snapshot, self.member.ordinal)
                .ok_or_else(|| rejected("the server does not respond"))?;
        }
        let claim = self.binder().read(&self.plan.claim).await?;
        let is_own = self.plan.claim_spec.is_some()
            && claim["metadata"]["annotations"][CREATED_ANNOTATION] == self.plan.claim;
        let is_mountable =
            claim["status"]["phase"] == "Bound" && claim["metadata"]["deletionTimestamp"].is_null();
        if (has_files || is_own) && is_mountable {
            self.in_pod(false, async |pod| {
                self.run_clearing(pod, "clear_new_volume").await?;
                if is_own {
                    self.run_if_disposable(pod, None, &format!("new={WHOLE_PATH} is_disposable"))
                        .await?;
                }
                Ok(ActionResults::default())
            })
            .await?;
            self.mark_as_disposable(None).await;
        }
        if is_own {
            self.ensure_no_pod_mounts_new_claim().await?;
            self.binder().delete(&claim).await?;
        }
        Ok(())
    }
}
