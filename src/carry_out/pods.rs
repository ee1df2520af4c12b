//! Pods that are deleted, evicted or kept from coming back.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::api::writes::{Denied, Resource, delete_within, evict, patch, read, read_pod};
use crate::decide::operation::gates::grace;
use crate::model::kubernetes::{PARKED, Pod};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::act::Hands;

/// How long a pod may exist after its grace period.
const GOES: Duration = Duration::from_secs(60);
/// How long a node that responds may take to kill a server.
const FENCED: Duration = Duration::from_secs(10);
/// `terminationGracePeriodSeconds` of a pod that does not set it.
const DEFAULT_GRACE: u32 = 30;

impl Hands<'_> {
    /// Deletes pods that are still the ones that were seen. Those that are gone already are skipped.
    pub(super) async fn delete_pods(
        &self,
        seen: &Snapshot,
        ordinals: &[Ordinal],
        dry_run: bool,
    ) -> Result<(), Denied> {
        for ordinal in ordinals {
            let Some((pod, grace)) = seen
                .members
                .get(ordinal)
                .and_then(|member| Some((member.pod.as_ref()?, grace(member))))
            else {
                continue;
            };
            match delete_within(
                self.api,
                Resource::Pods,
                &seen.target.namespace,
                &pod.name,
                &pod.uid,
                grace,
                dry_run,
            )
            .await
            {
                Ok(()) | Err(Denied::Gone) => {}
                Err(denied) => return Err(denied),
            }
        }
        Ok(())
    }

    /// Deletes a pod, and waits until its node has confirmed that the server does not run.
    pub(super) async fn fence(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let pod = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref())
            .ok_or(Denied::Gone)?;
        // The next check shows whether the node has become NotReady meanwhile.
        let unconfirmed = |_| {
            Err(Denied::Busy(format!(
                "the node of {} has not confirmed that its server has stopped",
                pod.name
            )))
        };
        tokio::time::timeout(FENCED, self.end(seen, pod, Some(1), dry_run))
            .await
            .unwrap_or_else(unconfirmed)
    }

    /// Stops the server of a pod and keeps the Pod object, so that the StatefulSet creates no other pod.
    pub(super) async fn park(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let pod = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref())
            .ok_or(Denied::Gone)?;
        if pod.deletion.is_some() && !pod.parked {
            // The next pod is held instead, which a dry run cannot test yet.
            return if dry_run {
                Ok(())
            } else {
                Err(Denied::Changed)
            };
        }
        if !pod.parked {
            self.finalizers(seen, pod, |names| names.push(json!(PARKED)), dry_run)
                .await?;
        }
        self.end(seen, pod, None, dry_run).await
    }

    /// Whether the server of a parked pod has ended, as its node reports now.
    ///
    /// # Errors
    /// [`Denied::Changed`]: it has not.
    pub(super) async fn is_parked(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<(), Denied> {
        let now = read_pod(self.api, &seen.target.namespace, &seen.pod_name(ordinal)).await?;
        if now.is_parked(&seen.objects.stateful_set.layout.container) {
            Ok(())
        } else {
            Err(Denied::Changed)
        }
    }

    /// Removes the finalizer, so that the pod is deleted.
    pub(super) async fn unpark(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let Some(pod) = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref())
        else {
            return Ok(());
        };
        match self
            .finalizers(
                seen,
                pod,
                |names| names.retain(|name| name != PARKED),
                dry_run,
            )
            .await
        {
            Ok(()) | Err(Denied::Gone) => Ok(()),
            Err(denied) => Err(denied),
        }
    }

    async fn finalizers(
        &self,
        seen: &Snapshot,
        pod: &Pod,
        change: impl FnOnce(&mut Vec<Value>),
        dry_run: bool,
    ) -> Result<(), Denied> {
        let namespace = &seen.target.namespace;
        let now = read(self.api, Resource::Pods, namespace, &pod.name).await?;
        let metadata = &now["metadata"];
        let mut names = metadata["finalizers"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        change(&mut names);
        let change = json!([
            {"op": "test", "path": "/metadata/uid", "value": pod.uid},
            {"op": "test", "path": "/metadata/resourceVersion", "value": metadata["resourceVersion"]},
            {"op": "add", "path": "/metadata/finalizers", "value": names},
        ]);
        patch(
            self.api,
            Resource::Pods,
            namespace,
            &pod.name,
            &change,
            dry_run,
        )
        .await
        .map(drop)
    }

    /// Deletes a pod, and waits until its node reports that its server has ended. `grace`: in seconds; `None`: that of the pod.
    async fn end(
        &self,
        seen: &Snapshot,
        pod: &Pod,
        grace: Option<u32>,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let namespace = &seen.target.namespace;
        match delete_within(
            self.api,
            Resource::Pods,
            namespace,
            &pod.name,
            &pod.uid,
            grace,
            dry_run,
        )
        .await
        {
            Ok(()) | Err(Denied::Gone) => {}
            Err(denied) => return Err(denied),
        }
        if dry_run {
            return Ok(());
        }
        let limit = GOES + Duration::from_secs(grace.or(pod.grace).unwrap_or(DEFAULT_GRACE).into());
        let (until, container) = (
            Instant::now() + limit,
            &seen.objects.stateful_set.layout.container,
        );
        loop {
            match read_pod(self.api, namespace, &pod.name).await {
                Ok(now) if now.uid != pod.uid || now.has_ended(container) => return Ok(()),
                Ok(_) if Instant::now() >= until => {
                    return Err(Denied::Lost(format!(
                        "the pod {} still exists after {} s",
                        pod.name,
                        limit.as_secs()
                    )));
                }
                Ok(_) => tokio::time::sleep(self.check / 3).await,
                Err(Denied::Gone) => return Ok(()),
                Err(denied) => return Err(denied),
            }
        }
    }

    pub(super) async fn evict(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let pod = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref())
            .ok_or(Denied::Gone)?;
        match evict(
            self.api,
            &seen.target.namespace,
            &pod.name,
            &pod.uid,
            dry_run,
        )
        .await
        {
            // In a dry run, a budget that refuses now may allow the eviction when it is this pod's turn.
            Err(Denied::Gone) => Ok(()),
            Err(Denied::Busy(_)) if dry_run => Ok(()),
            evicted => evicted,
        }
    }
}
