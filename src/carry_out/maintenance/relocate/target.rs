//! The volume that gets the copy. During an interruption, others may have begun to use it.

use serde_json::json;

use super::{MaintenancePod, Mover, SCRIPT, ScriptOutput, rejected};
use crate::api::writes::{ChangeFailure, ResourceKind, read_all_objects};
use crate::decide::operation::plan::action_results::ActionResults;
use crate::decide::operation::plan::volume_move::{CREATED_ANNOTATION, DISPOSABLE_ANNOTATION};
use crate::decide::operation::pvc::relocate::begin::names_claim;
use crate::decide::operation::pvc::relocate::template::WHOLE_PATH;
use crate::model::applications::pods::name_of;
use crate::model::cluster::member_lookup::responding_server;

impl Mover<'_> {
    /// Requires that the helper pod is gone.
    pub(super) async fn ensure_no_pod_mounts_new_claim(&self) -> Result<(), ChangeFailure> {
        let (claim, namespace) = (&self.plan.claim, &self.member.sources.set.namespace);
        let pods = read_all_objects(self.api(), ResourceKind::Pods, namespace).await?;
        let user = pods.iter().find(|it| {
            names_claim(it, claim)
                && !matches!(it["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
        });
        user.map_or(Ok(()), |it| {
            Err(rejected(&format!(
                "the pod {} mounts the PVC {claim}",
                name_of(it)
            )))
        })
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
            (Some(_), Some(_)) => Err(rejected(&format!(
                "the files on the PVC {claim} have changed since a move left them there"
            ))),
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
