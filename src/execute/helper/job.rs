//! The life of a helper's Job: its creation and its removal.

use futures::future::join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use api::objects::{NamespaceScope, PodFilter, list_pods};
use api::writes::{
    ChangeFailure, ResourceKind, create_object, delete_object, read_all_objects, read_object,
};
use diagnose::manifests::helper::{
    HELPER_LABEL, Helper, HelperKind, STATEFUL_SET_LABEL, helper_selector,
};
use model::failure::{Failure, FailureKind};
use model::kubernetes::Pod;

use super::error::HelperPodError;
use super::{CreatedJob, DELETION_TIMEOUT, HelperRunner};

impl<'a> HelperRunner<'a> {
    /// Deletes all remaining helper Jobs. Returns the names of the Jobs whose deletion could not be
    /// confirmed; these end by themselves at their deadline.
    pub async fn remove_all_jobs(&self) -> Vec<String> {
        let pending_jobs = self.undeleted_job_uids.borrow().clone();
        let removed = join_all(pending_jobs.iter().map(|(job, uid)| async move {
            match uid {
                Some(uid) => {
                    self.remove_and_wait(&CreatedJob {
                        name: job.clone(),
                        uid: uid.clone(),
                    })
                    .await
                }
                None => self.confirm_job_not_created(job).await,
            }
        }));

        removed
            .await
            .into_iter()
            .zip(pending_jobs)
            .filter(|(is_gone, _)| !is_gone)
            .map(|(_, (job, _))| job)
            .collect()
    }

    /// Whether a pod that its node is still removing could keep the next one from being created.
    pub async fn may_have_quota(&self) -> bool {
        let quotas = read_all_objects(self.api, ResourceKind::Quotas, self.namespace).await;
        !quotas.is_ok_and(|it| it.is_empty())
    }

    /// Waits until all helper pods of the StatefulSet `set` are gone. A helper pod may exist for
    /// some seconds after its step has finished.
    pub(crate) async fn wait_until_helper_pods_gone(&self, set: &str) {
        let selector = helper_selector(set);
        let work = async {
            while list_pods(
                self.api,
                NamespaceScope::Namespace(self.namespace),
                &PodFilter::LabelSelector(&selector),
            )
            .await
            .is_ok_and(|found| !found.is_empty())
            {
                sleep(self.poll_interval).await;
            }
        };
        // A pod whose node does not respond ends at its own deadline.
        let _ = timeout(DELETION_TIMEOUT, work).await;
    }

    /// Checks that a Job does not exist, after the request to create it was interrupted. If it does
    /// exist, it is left alone, because it may belong to another command.
    async fn confirm_job_not_created(&self, job: &str) -> bool {
        sleep(self.poll_interval).await;
        matches!(
            read_object(self.api, ResourceKind::Jobs, self.namespace, job).await,
            Err(ChangeFailure::NotFound)
        )
    }

    /// Starts the pod of `helper`, runs `work` with that pod, and then removes the pod.
    pub async fn with_helper_pod<T, F: Future<Output = T>>(
        &self,
        helper: &Helper,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<T, HelperPodError> {
        let mut created_job = self.create_job(helper).await?;
        let mut started = self.wait_until_usable(helper, &created_job).await;
        if let Ok(pod) = &started
            && Box::pin(self.is_kept_out_by_selinux(helper, pod)).await
        {
            self.remove_and_wait(&created_job).await;
            let reader = helper.with_selinux_level_of_reader();
            created_job = self.create_job(&reader).await?;
            started = self.wait_until_usable(&reader, &created_job).await;
        }
        let result = match started {
            Ok(pod) => Ok(work(pod).await),
            Err(error) => Err(error),
        };

        // A pod that has ended, or that only reads, does no harm while its node removes it.
        let is_gone = if self.can_skip_removal_wait && result.is_ok() {
            self.remove_without_waiting(&created_job).await
        } else {
            self.remove_and_wait(&created_job).await
        };
        // If it is not gone, it stays on the list, and is deleted at the end of the command.
        self.may_have_run_pod
            .set(self.may_have_run_pod.get() || !is_gone);
        result
    }

    /// Deletes a Job whose pod has finished writing, without waiting for the pod to disappear. The
    /// Job stays in `undeleted_job_uids`, so that its removal is checked when the command ends.
    pub(super) async fn remove_without_waiting(&self, created_job: &CreatedJob) -> bool {
        let deleted = delete_object(
            self.api,
            ResourceKind::Jobs,
            self.namespace,
            &created_job.name,
            &created_job.uid,
        )
        .await;
        matches!(deleted, Ok(()) | Err(ChangeFailure::NotFound))
            || self.remove_and_wait(created_job).await
    }

    pub(super) async fn create_job(&self, helper: &Helper) -> Result<CreatedJob, HelperPodError> {
        let created = match self.request_job(helper).await {
            Err(ChangeFailure::AlreadyExists) => {
                self.remove_earlier_job(helper).await?;
                self.request_job(helper).await
            }
            created => created,
        };

        let may_have_been_created = |reason: &str| HelperPodError::MayHaveBeenCreated {
            job: helper.name.clone(),
            reason: reason.to_owned(),
            lifetime: helper.kind.max_lifetime(),
        };
        let job = created.map_err(|denied| match denied {
            ChangeFailure::OutcomeUnknown(message) => {
                self.may_have_run_pod.set(true);
                may_have_been_created(&message)
            }
            other => other.into(),
        })?;

        // A Job is never watched or deleted by its name alone.
        let uid = object_uid(&job)
            .ok_or_else(|| may_have_been_created("the response of the API server contains no uid"))?
            .to_owned();
        self.undeleted_job_uids
            .borrow_mut()
            .insert(helper.name.clone(), Some(uid.clone()));
        Ok(CreatedJob {
            name: helper.name.clone(),
            uid,
        })
    }

    /// Sends the request that creates a helper's Job. The Job is added to `undeleted_job_uids`
    /// first, so that it is cleaned up even if the request is interrupted.
    async fn request_job(&self, helper: &Helper) -> Result<Value, ChangeFailure> {
        self.undeleted_job_uids
            .borrow_mut()
            .insert(helper.name.clone(), None);
        self.has_created_job.set(true);
        let created = create_object(
            self.api,
            ResourceKind::Jobs,
            self.namespace,
            &helper.job_manifest,
        )
        .await;
        if !matches!(created, Ok(_) | Err(ChangeFailure::OutcomeUnknown(_))) {
            self.undeleted_job_uids.borrow_mut().remove(&helper.name);
        }
        created
    }

    /// Starts a helper pod that outlives this command.
    pub(crate) async fn start_lasting_pod(&self, helper: &Helper) -> Result<(), HelperPodError> {
        let job = self.create_job(helper).await?;
        self.wait_until_usable(helper, &job).await.map(drop)
    }

    /// Makes sure that no pod of this helper runs any more, even if its Job is gone.
    pub(crate) async fn remove_abandoned_job(&self, helper: &Helper) -> Result<(), HelperPodError> {
        self.remove_earlier_job(helper).await?;
        let selector = format!(
            "{},{HELPER_LABEL}={}",
            helper_selector(helper.ordinal.workload_name()),
            helper.kind.name()
        );
        let (scope, filter) = (
            NamespaceScope::Namespace(self.namespace),
            PodFilter::LabelSelector(&selector),
        );
        let started_at = Instant::now();
        while !list_pods(self.api, scope, &filter)
            .await
            .map_err(HelperPodError::PodsNotListed)?
            .is_empty()
        {
            if started_at.elapsed() > DELETION_TIMEOUT {
                return Err(HelperPodError::EarlierJobNotDeleted {
                    job: helper.name.clone(),
                });
            }
            sleep(self.poll_interval).await;
        }
        Ok(())
    }

    /// Deletes the Job of an earlier command, if it is a helper of this StatefulSet and has ended.
    async fn remove_earlier_job(&self, helper: &Helper) -> Result<(), HelperPodError> {
        let job =
            match read_object(self.api, ResourceKind::Jobs, self.namespace, &helper.name).await {
                Ok(job) => job,
                Err(ChangeFailure::NotFound) => return Ok(()),
                Err(denied) => return Err(denied.into()),
            };

        let labels = &job["metadata"]["labels"];
        let is_ours = labels[HELPER_LABEL] == helper.kind.name()
            && labels[STATEFUL_SET_LABEL]
                == helper.job_manifest["metadata"]["labels"][STATEFUL_SET_LABEL]
            && job["metadata"]["ownerReferences"][0]["uid"]
                == helper.job_manifest["metadata"]["ownerReferences"][0]["uid"];
        if !is_ours {
            return Err(HelperPodError::NameTakenByUnrelatedJob {
                job: helper.name.clone(),
            });
        }

        // Only the holder of the lock has a helper for maintenance.
        if helper.kind != HelperKind::Maintenance && !Box::pin(self.is_job_over(helper, &job)).await
        {
            let since = job["metadata"]["creationTimestamp"]
                .as_str()
                .unwrap_or("an unknown time");
            return Err(HelperPodError::EarlierJobRunning {
                job: helper.name.clone(),
                running_since: since.to_owned(),
                lifetime: helper.kind.max_lifetime(),
            });
        }

        let uid = object_uid(&job).ok_or_else(|| HelperPodError::EarlierJobWithoutUid {
            job: helper.name.clone(),
        })?;
        let created_job = CreatedJob {
            name: helper.name.clone(),
            uid: uid.to_owned(),
        };
        if self.remove_and_wait(&created_job).await {
            Ok(())
        } else {
            Err(HelperPodError::EarlierJobNotDeleted {
                job: helper.name.clone(),
            })
        }
    }

    pub(super) async fn find_job_pod(
        &self,
        created_job: &CreatedJob,
    ) -> Result<Option<Pod>, Failure> {
        // By the label of this program: that of the Job controller has another name before
        // Kubernetes 1.27.
        let found = list_pods(
            self.api,
            NamespaceScope::Namespace(self.namespace),
            &PodFilter::LabelSelector(HELPER_LABEL),
        )
        .await?;
        let job_pod = found
            .into_values()
            .flatten()
            .find(|pod| pod.controller_uid.as_ref() == Some(&created_job.uid));
        Ok(job_pod.map(|pod| pod.pod))
    }

    /// Deletes the Job with this uid, and waits until it and its pod are gone. Returns whether that
    /// was confirmed.
    pub(super) async fn remove_and_wait(&self, created_job: &CreatedJob) -> bool {
        let work = async {
            let mut is_deleted = false;
            loop {
                if !is_deleted {
                    match delete_object(
                        self.api,
                        ResourceKind::Jobs,
                        self.namespace,
                        &created_job.name,
                        &created_job.uid,
                    )
                    .await
                    {
                        Ok(()) | Err(ChangeFailure::NotFound) => is_deleted = true,
                        // It ends only at its own deadline.
                        Err(ChangeFailure::Forbidden(_) | ChangeFailure::Rejected(_)) => {
                            return false;
                        }
                        Err(_) => {}
                    }
                }
                if is_deleted {
                    match self.find_job_pod(created_job).await {
                        Ok(None) => return true,
                        // The user has no permission any more.
                        Err(failure)
                            if matches!(
                                failure.kind,
                                FailureKind::Forbidden | FailureKind::Unauthorized
                            ) =>
                        {
                            return false;
                        }
                        Ok(Some(_)) | Err(_) => {}
                    }
                }
                sleep(self.poll_interval).await;
            }
        };

        let is_gone = timeout(DELETION_TIMEOUT, work).await.unwrap_or(false);
        if is_gone {
            self.undeleted_job_uids
                .borrow_mut()
                .remove(&created_job.name);
        }
        is_gone
    }
}

fn object_uid(object: &Value) -> Option<&str> {
    object["metadata"]["uid"].as_str()
}
