//! Deletes, evicts, fences and parks pods.

use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::{Value, json};

use api::writes::{
    ChangeFailure, ResourceKind, apply_json_patch, create_object, delete_with_grace_period,
    evict_pod, read_object, read_pod,
};
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{BLOCK_REPLACEMENT_FINALIZER, FAILED_PRIMARY_LABEL, Pod};
use model::names::Ordinal;
use plan::engine::checks::gates::{
    SHORT_GRACE_SECONDS, deletion_grace_seconds, pods_without_open_databases,
};
use plan::engine::decision::action::HoldNeed;
use plan::engine::member_pod::build_member_pod;
use plan::operations::replication::switchover::failover::{may_return_writable, must_be_fenced};

use super::StepExecutor;

/// How long a deleted pod may still exist after its grace period.
const TERMINATION_MARGIN: Duration = Duration::from_secs(60);
/// How long fencing waits for a pod's node to confirm that the server has stopped.
const FENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// `terminationGracePeriodSeconds` of a pod that does not set it.
const DEFAULT_GRACE_SECONDS: u32 = 30;

impl StepExecutor<'_> {
    /// Deletes the pods of these members. A pod is only deleted if it is the same pod as in
    /// `snapshot`; pods that are already gone are skipped.
    pub(crate) async fn delete_pods(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
    ) -> Result<(), ChangeFailure> {
        for ordinal in ordinals {
            let Some((pod, grace)) = snapshot
                .members
                .get(ordinal)
                .and_then(|member| Some((member.pod.as_ref()?, deletion_grace_seconds(member))))
            else {
                continue;
            };
            self.delete_pod(snapshot, pod, grace).await?;
        }
        Ok(())
    }

    /// `grace` is in seconds; `None` keeps the pod's own period.
    async fn delete_pod(
        &self,
        snapshot: &Snapshot,
        pod: &Pod,
        grace: Option<u32>,
    ) -> Result<(), ChangeFailure> {
        let (kind, namespace) = (ResourceKind::Pods, &snapshot.target.namespace);
        match delete_with_grace_period(self.api, kind, namespace, &pod.name, &pod.uid, grace).await
        {
            Err(ChangeFailure::NotFound) => Ok(()),
            deleted => deleted,
        }
    }

    /// Deletes the pods that have no open databases, with a short grace period. It has to come
    /// right before `replicas` is set to 0: the controller would delete them with their own period,
    /// and the kubelet does not shorten a period that has begun (seen on 1.34).
    pub(crate) async fn delete_pods_without_open_databases(&self, snapshot: &Snapshot) {
        let deletions = pods_without_open_databases(snapshot).map(|pod| {
            delete_with_grace_period(
                self.api,
                ResourceKind::Pods,
                &snapshot.target.namespace,
                &pod.name,
                &pod.uid,
                Some(SHORT_GRACE_SECONDS),
            )
        });
        // A failure only costs time: the next step deletes the pods that remain, and reports errors.
        join_all(deletions).await;
    }

    /// Deletes a pod, and waits until its node has confirmed that the server does not run.
    pub(crate) async fn fence_pod(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        hold: Option<HoldNeed>,
    ) -> Result<(), ChangeFailure> {
        let pod = member_pod(snapshot, ordinal).ok_or(ChangeFailure::NotFound)?;
        let may_run = must_be_fenced(snapshot, ordinal);
        if may_run && may_return_writable(snapshot, ordinal) {
            self.mark_start_read_only(snapshot, [ordinal]).await;
        }
        if hold.is_some() && !pod.has_replacement_blocking_finalizer {
            let label = [(FAILED_PRIMARY_LABEL.to_owned(), "true".to_owned())];
            match self.add_labels(snapshot, ordinal, &label.into()).await {
                Err(ChangeFailure::Forbidden(_)) if hold == Some(HoldNeed::IfPermitted) => {
                    let notice =
                        format!("you may not patch pods: {} is not kept stopped", pod.name);
                    self.api.log_notice(&notice);
                    return Ok(());
                }
                result => result?,
            }
            self.edit_finalizers(snapshot, pod, |names| {
                names.push(json!(BLOCK_REPLACEMENT_FINALIZER));
            })
            .await?;
        }
        if !may_run {
            // There may be no node that could confirm anything.
            return self.delete_pod(snapshot, pod, Some(1)).await;
        }

        // The next check shows whether the node has become NotReady meanwhile.
        let unconfirmed = |_| {
            Err(ChangeFailure::Busy(format!(
                "the node of {} has not confirmed that its server has stopped",
                pod.name
            )))
        };
        tokio::time::timeout(FENCE_TIMEOUT, self.delete_and_wait(snapshot, pod, Some(1)))
            .await
            .unwrap_or_else(unconfirmed)
    }

    /// Stops a member's server, and keeps it stopped. The pod is deleted but held by a finalizer,
    /// so that the StatefulSet cannot create a replacement.
    pub(crate) async fn stop_and_hold_pod(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let pod = member_pod(snapshot, ordinal).ok_or(ChangeFailure::NotFound)?;

        if pod.deletion_timestamp.is_some() && !pod.has_replacement_blocking_finalizer {
            // The next pod is held instead, which a dry run cannot test yet.
            return if self.api.is_dry_run() {
                Ok(())
            } else {
                Err(ChangeFailure::Conflict)
            };
        }

        if !pod.has_replacement_blocking_finalizer {
            self.edit_finalizers(snapshot, pod, |names| {
                names.push(json!(BLOCK_REPLACEMENT_FINALIZER));
            })
            .await?;
        }
        self.delete_and_wait(snapshot, pod, None).await
    }

    /// Checks that the server has ended in a deleted pod that is held by a finalizer. Fails with
    /// [`ChangeFailure::Conflict`] if the pod's node does not report that.
    pub(crate) async fn ensure_held_pod_stopped(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let current = read_pod(
            self.api,
            &snapshot.target.namespace,
            &snapshot.pod_name(ordinal),
        )
        .await?;
        if current.is_parked(&snapshot.layout_of(ordinal).server_container) {
            Ok(())
        } else {
            Err(ChangeFailure::Conflict)
        }
    }

    /// Removes the finalizer that holds a stopped pod, so that the pod's deletion completes.
    pub(crate) async fn release_held_pod(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let Some(pod) = member_pod(snapshot, ordinal) else {
            return Ok(());
        };

        match self
            .edit_finalizers(snapshot, pod, |names| {
                names.retain(|name| name != BLOCK_REPLACEMENT_FINALIZER);
            })
            .await
        {
            Ok(()) | Err(ChangeFailure::NotFound) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    pub async fn create_member_pod(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let (template, revision) = (
            self.template_of(snapshot, ordinal),
            snapshot.revision_of(ordinal),
        );
        let pod = build_member_pod(set, &template, &revision.name, ordinal);
        match create_object(self.api, ResourceKind::Pods, &set.namespace, &pod).await {
            // A dry run reports this after admission.
            Ok(_) | Err(ChangeFailure::AlreadyExists) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    async fn edit_finalizers(
        &self,
        snapshot: &Snapshot,
        pod: &Pod,
        change: impl FnOnce(&mut Vec<Value>),
    ) -> Result<(), ChangeFailure> {
        let namespace = &snapshot.target.namespace;
        let current = read_object(self.api, ResourceKind::Pods, namespace, &pod.name).await?;
        let metadata = &current["metadata"];
        let mut names = metadata["finalizers"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        change(&mut names);

        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": pod.uid},
            {"op": "test", "path": "/metadata/resourceVersion", "value": metadata["resourceVersion"]},
            {"op": "add", "path": "/metadata/finalizers", "value": names},
        ]);
        apply_json_patch(
            self.api,
            ResourceKind::Pods,
            namespace,
            &pod.name,
            &operations,
        )
        .await
        .map(drop)
    }

    /// Deletes a pod, and waits until its node reports that its server has ended.
    async fn delete_and_wait(
        &self,
        snapshot: &Snapshot,
        pod: &Pod,
        grace: Option<u32>,
    ) -> Result<(), ChangeFailure> {
        let namespace = &snapshot.target.namespace;
        self.delete_pod(snapshot, pod, grace).await?;
        if self.api.is_dry_run() {
            return Ok(());
        }

        let limit = TERMINATION_MARGIN
            + Duration::from_secs(
                grace
                    .or(pod.termination_grace_seconds)
                    .unwrap_or(DEFAULT_GRACE_SECONDS)
                    .into(),
            );
        let deadline = Instant::now() + limit;
        let container = snapshot
            .layout_of_pod(&pod.name)
            .map(|it| &it.server_container);
        loop {
            match read_pod(self.api, namespace, &pod.name).await {
                Ok(current)
                    if current.uid != pod.uid
                        || container.is_some_and(|it| current.has_ended(it)) =>
                {
                    return Ok(());
                }
                Ok(_) if Instant::now() >= deadline => {
                    return Err(ChangeFailure::OutcomeUnknown(format!(
                        "the pod {} still exists after {} s",
                        pod.name,
                        limit.as_secs()
                    )));
                }
                Ok(_) => tokio::time::sleep(self.poll_interval / 3).await,
                Err(ChangeFailure::NotFound) => return Ok(()),
                Err(failure) => return Err(failure),
            }
        }
    }

    pub(crate) async fn evict_member(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let pod = member_pod(snapshot, ordinal).ok_or(ChangeFailure::NotFound)?;

        match evict_pod(self.api, &snapshot.target.namespace, &pod.name, &pod.uid).await {
            // In a dry run, a budget that refuses now may allow the eviction when it is this pod's
            // turn.
            Err(ChangeFailure::NotFound) => Ok(()),
            Err(ChangeFailure::Busy(_)) if self.api.is_dry_run() => Ok(()),
            evicted => evicted,
        }
    }
}
