//! Helper pods: checked by a dry run, created, used, deleted. If this program dies, the Job
//! controller ends and deletes them.

mod error;
mod init_containers;
mod progress;
mod rehearsal;
mod trial;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use crate::api::exec::{ExecOutcome, exec_until_line};
use crate::api::objects::{NamespaceScope, PodFilter, list_pods};
use crate::api::permission::MayBeForbidden;
use crate::api::pod_log::{LogPart, read_log_tail};
use crate::api::script::SCRIPT_LOADER_ARGV;
use crate::api::writes::{ChangeFailure, ResourceKind, create_object, delete_object, read_object};
use crate::api::{Api, PodRef};
use crate::decide::helper::{
    GrastateChange, HELPER_CONTAINER_NAME, HELPER_LABEL, Helper, HelperKind, STATEFUL_SET_LABEL,
    check_admitted_pod, confirm_grastate_written, confirm_gvwstate_written, helper_selector,
    missing_galera_library, parse_server_version,
};
use crate::decide::operation::plan::action_results::ImageTestResult;
use crate::failure::{Failure, FailureKind};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::{Fact, Why};
use crate::model::galera::recovered::{RecoveredBy, RecoveredPosition, parse_helper_output};
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::storage::disk::DataDirState;
use crate::observe::probe;
use crate::process::Clock;

pub use error::HelperPodError;
use progress::{HelperPodState, has_job_ended, helper_pod_state, is_volume_node_missing};

/// The time limit for the start of a helper pod. It starts within seconds, but attaching a volume
/// may take longer.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for the start of a helper pod whose volume is on a node that no longer exists. A
/// long wait is pointless, because that node will not return within a minute.
const MISSING_NODE_START_TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit for the start of a helper pod that needs a volume to be provisioned and an image
/// to be pulled.
const PROVISIONING_START_TIMEOUT: Duration = Duration::from_secs(300);
/// The time limit for reading a member's state files in a helper pod.
const READ_FILES_TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit for the deletion of a Job and its pod.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);
/// How many lines of a helper pod's log are read. Recovering a Galera position prints a few dozen.
const LOG_LINES: i64 = 2000;
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// Creates, uses and removes the helper pods of one command.
pub struct HelperRunner<'a> {
    api: &'a Api,
    namespace: &'a str,
    clock: Clock,
    /// The pause between two polls while waiting for a helper pod to start or end.
    poll_interval: Duration,
    /// The Jobs that were requested and not deleted yet, as a map from name to uid. The uid is
    /// `None` if the API server did not respond to the request.
    undeleted_job_uids: RefCell<BTreeMap<String, Option<String>>>,
    /// The names of the Jobs whose pod could not start because of an init container.
    jobs_blocked_by_init_container: RefCell<BTreeSet<String>>,
    has_created_job: Cell<bool>,
    /// Whether any helper pod has run, or may have run.
    may_have_run_pod: Cell<bool>,
    /// Whether the operation's next step may begin while a finished helper pod is still being
    /// removed. This is allowed if that step needs no exclusive access to the volume.
    can_skip_removal_wait: bool,
}

/// The name and uid of a Job that was created.
struct CreatedJob {
    name: String,
    uid: String,
}

impl<'a> HelperRunner<'a> {
    #[must_use]
    pub fn new(api: &'a Api, namespace: &'a str, clock: Clock, poll_interval: Duration) -> Self {
        Self {
            api,
            namespace,
            clock,
            poll_interval,
            undeleted_job_uids: RefCell::default(),
            jobs_blocked_by_init_container: RefCell::default(),
            has_created_job: Cell::new(false),
            may_have_run_pod: Cell::new(false),
            can_skip_removal_wait: false,
        }
    }

    #[must_use]
    pub fn with_removal_wait_skipped(self, can_skip_removal_wait: bool) -> Self {
        Self {
            can_skip_removal_wait,
            ..self
        }
    }

    /// Whether any Job was created, or may have been.
    #[must_use]
    pub const fn has_created_any_job(&self) -> bool {
        self.has_created_job.get()
    }

    /// Builds the error for a change that a helper pod failed to make. It is
    /// [`ChangeFailure::NotRun`] if the pod never ran, because then nothing was changed.
    #[must_use]
    pub fn build_change_failure(&self, message: String) -> ChangeFailure {
        if self.may_have_run_pod.get() {
            ChangeFailure::Rejected(message)
        } else {
            ChangeFailure::NotRun(message)
        }
    }

    /// Validates each helper pod by a server-side dry run, and returns the errors of those that the
    /// API server would reject. Call this before creating any of them (safety C3).
    pub async fn find_rejected_helpers(
        &self,
        helpers: &[Helper],
    ) -> BTreeMap<Ordinal, ChangeFailure> {
        let dry_runs = helpers.iter().map(|helper| async {
            let dry_run = async {
                let pod = create_object(
                    self.api,
                    ResourceKind::Pods,
                    self.namespace,
                    &helper.pod_manifest(),
                    true,
                )
                .await?;
                check_admitted_pod(helper, &pod)
                    .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
                match create_object(
                    self.api,
                    ResourceKind::Jobs,
                    self.namespace,
                    &helper.job_manifest,
                    true,
                )
                .await
                {
                    // A Job of an earlier or of a running command: that is handled when this one is
                    // created.
                    Ok(_) | Err(ChangeFailure::AlreadyExists) => Ok(()),
                    Err(denied) => Err(denied),
                }
            };
            Some((helper.ordinal, dry_run.await.err()?))
        });
        join_all(dry_runs).await.into_iter().flatten().collect()
    }

    /// Waits for Jobs that an earlier command left running under the same names as these helpers.
    /// Such a Job ends by itself at its deadline.
    ///
    /// # Errors
    /// The Job does not end, or cannot be read.
    pub async fn wait_for_earlier_jobs(&self, helpers: &[Helper]) -> Result<(), ChangeFailure> {
        let started_at = Instant::now();
        for helper in helpers {
            let limit = helper.kind.max_lifetime() + DELETION_TIMEOUT;
            loop {
                match read_object(self.api, ResourceKind::Jobs, self.namespace, &helper.name).await
                {
                    Err(ChangeFailure::NotFound) => break,
                    Ok(job) if has_job_ended(&job) => break,
                    Ok(_) if started_at.elapsed() > limit => {
                        return Err(ChangeFailure::Rejected(format!(
                            "the Job {} of an earlier command does not end",
                            helper.name
                        )));
                    }
                    Err(denied @ ChangeFailure::OutcomeUnknown(_))
                        if started_at.elapsed() > limit =>
                    {
                        return Err(denied);
                    }
                    Ok(_) | Err(ChangeFailure::OutcomeUnknown(_)) => {
                        sleep(self.poll_interval).await;
                    }
                    Err(denied) => return Err(denied),
                }
            }
        }
        Ok(())
    }

    /// Runs the helpers, and returns the state files that each has read.
    pub async fn inspect_volumes(
        &self,
        helpers: &[Helper],
    ) -> BTreeMap<Ordinal, Fact<DataDirState>> {
        let checks = helpers.iter().map(|helper| async move {
            let found = self
                .with_helper_pod(helper, |pod| self.read_state_files(helper, pod))
                .await;
            (
                helper.ordinal,
                found.unwrap_or_else(|error| Fact::Unknown(error.into())),
            )
        });
        join_all(checks).await.into_iter().collect()
    }

    /// Runs the helpers, and returns the position that each has recovered.
    pub async fn recover_positions(
        &self,
        helpers: &[Helper],
        snapshot: &Snapshot,
    ) -> BTreeMap<Ordinal, RecoveredPosition> {
        let recoveries = helpers.iter().map(|helper| async move {
            let log = Box::pin(self.run_with_host_name_fallback(helper, snapshot)).await;
            let recovered = match log.map_err(Why::from) {
                Ok(Fact::Known(log)) => parse_helper_output(&log),
                Ok(Fact::Unknown(why)) | Err(why) => RecoveredPosition {
                    recovered_by: RecoveredBy::HelperPod,
                    position: Fact::Unknown(why),
                },
            };
            (helper.ordinal, recovered)
        });
        join_all(recoveries).await.into_iter().collect()
    }

    /// Changes `grastate.dat`, and reads it back. After an error, the change may or may not have
    /// been made.
    pub async fn write_grastate(
        &self,
        helper: &Helper,
        change: &GrastateChange,
    ) -> Result<(), HelperPodError> {
        let log = self
            .with_helper_pod(helper, |pod| self.read_log(pod))
            .await?;
        match log {
            Fact::Known(log) => {
                confirm_grastate_written(&log, change).map_err(HelperPodError::WriteNotConfirmed)
            }
            Fact::Unknown(why) => Err(HelperPodError::LogUnreadable(why)),
        }
    }

    /// Writes `gvwstate.dat`. After an error, the file may or may not have been written.
    pub async fn write_gvwstate(&self, helper: &Helper) -> Result<(), HelperPodError> {
        match self
            .with_helper_pod(helper, |pod| self.read_log(pod))
            .await?
        {
            Fact::Known(log) => {
                confirm_gvwstate_written(&log).map_err(HelperPodError::WriteNotConfirmed)
            }
            Fact::Unknown(why) => Err(HelperPodError::LogUnreadable(why)),
        }
    }

    /// Starts an image in a helper pod, and reads the version of its MariaDB server. An unusable
    /// image is reported in the result, not as an error. An error means that the test gave no
    /// result.
    pub async fn probe_image_version(
        &self,
        helper: &Helper,
    ) -> Result<ImageTestResult, ChangeFailure> {
        match self.with_helper_pod(helper, |pod| self.read_log(pod)).await {
            Ok(Fact::Known(log)) => Ok(match missing_galera_library(&log) {
                Some(path) => ImageTestResult::MissingGaleraLibrary(path.to_owned()),
                None => parse_server_version(&log).map_or_else(
                    |error| ImageTestResult::Unusable(error.to_string()),
                    ImageTestResult::ReportedVersion,
                ),
            }),
            Ok(Fact::Unknown(why)) => Err(ChangeFailure::OutcomeUnknown(why.to_string())),
            Err(error) if error.missing_permission().is_some() => {
                Err(ChangeFailure::OutcomeUnknown(error.to_string()))
            }
            Err(error) => Ok(ImageTestResult::Unusable(error.to_string())),
        }
    }

    /// Runs `work` while the helper pod runs, waits for the pod to end, and returns its log. `work`
    /// is skipped if the pod had nothing to do and has already ended.
    pub async fn run_to_completion<E: From<HelperPodError>, F: Future<Output = Result<(), E>>>(
        &self,
        helper: &Helper,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<String, E> {
        let created_job = self.create_job(helper).await?;
        let running = async {
            let pod = self.wait_until_usable(helper, &created_job).await?;
            if matches!(helper_pod_state(&pod), HelperPodState::Running) {
                work(pod).await?;
            }
            let ended_pod = self.wait_for_end(helper, &created_job).await?;
            match self.read_log(ended_pod).await {
                Fact::Known(log) => Ok(log),
                Fact::Unknown(why) => Err(E::from(HelperPodError::LogUnreadable(why))),
            }
        };

        let log = Box::pin(running).await;
        self.remove_and_wait(&created_job).await;
        log
    }

    /// Waits until a running helper pod has ended.
    async fn wait_for_end(
        &self,
        helper: &Helper,
        created_job: &CreatedJob,
    ) -> Result<Pod, HelperPodError> {
        let started_at = Instant::now();
        while started_at.elapsed() < helper.kind.max_lifetime() {
            match self
                .find_job_pod(created_job)
                .await
                .map_err(HelperPodError::PodsNotListed)?
            {
                Some(pod) if matches!(helper_pod_state(&pod), HelperPodState::Ended) => {
                    return Ok(pod);
                }
                Some(_) => {}
                // Evicted, or its node was drained: a Job makes no second one.
                None => return Err(HelperPodError::Deleted),
            }
            sleep(self.poll_interval).await;
        }

        Err(HelperPodError::FinishTimedOut {
            limit: helper.kind.max_lifetime(),
        })
    }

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

    /// Waits until all helper pods of the StatefulSet `set` are gone. A helper pod may exist for
    /// some seconds after its step has finished.
    pub async fn wait_until_helper_pods_gone(&self, set: &str) {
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
        let created_job = self.create_job(helper).await?;
        let result = match self.wait_until_usable(helper, &created_job).await {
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
    async fn remove_without_waiting(&self, created_job: &CreatedJob) -> bool {
        let deleted = delete_object(
            self.api,
            ResourceKind::Jobs,
            self.namespace,
            &created_job.name,
            &created_job.uid,
            false,
        )
        .await;
        matches!(deleted, Ok(()) | Err(ChangeFailure::NotFound))
            || self.remove_and_wait(created_job).await
    }

    async fn create_job(&self, helper: &Helper) -> Result<CreatedJob, HelperPodError> {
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
            false,
        )
        .await;
        if !matches!(created, Ok(_) | Err(ChangeFailure::OutcomeUnknown(_))) {
            self.undeleted_job_uids.borrow_mut().remove(&helper.name);
        }
        created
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

        if !has_job_ended(&job) {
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

    /// Waits until a helper pod has reached the state that its kind requires. For example, a pod
    /// that reads files must be running, and a pod that recovers a position must have ended. A pod
    /// that receives a copy may be in either state.
    async fn wait_until_usable(
        &self,
        helper: &Helper,
        created_job: &CreatedJob,
    ) -> Result<Pod, HelperPodError> {
        let started_at = Instant::now();
        let (accepts_running, accepts_ended) = match helper.kind {
            HelperKind::Inspect
            | HelperKind::BackupStorage
            | HelperKind::TemporaryServer
            | HelperKind::PurgeBinlogs => (true, false),
            HelperKind::ReceiveCopy => (true, true),
            HelperKind::RecoverPosition
            | HelperKind::WriteStateFile
            | HelperKind::ResetPosition
            | HelperKind::CheckImage
            | HelperKind::TestBootstrapOption
            | HelperKind::RehearseStart
            | HelperKind::InstallCopy => (false, true),
        };
        let limit = if accepts_running {
            START_TIMEOUT
        } else {
            helper.kind.max_lifetime()
        };

        loop {
            let pod = self
                .find_job_pod(created_job)
                .await
                .map_err(HelperPodError::PodsNotListed)?;
            let state = pod.as_ref().map_or(
                HelperPodState::Pending("its pod was not created yet".to_owned()),
                helper_pod_state,
            );
            self.may_have_run_pod.set(
                self.may_have_run_pod.get()
                    || matches!(state, HelperPodState::Running | HelperPodState::Ended),
            );
            let wait_reason = match (state, &pod) {
                (HelperPodState::Running, Some(pod)) if accepts_running => return Ok(pod.clone()),
                (HelperPodState::Ended, Some(pod)) if accepts_ended => return Ok(pod.clone()),
                (HelperPodState::Ended, _) => {
                    return Err(HelperPodError::EndedEarly);
                }
                (HelperPodState::CannotStart(reason), _) => {
                    let init_log = self.record_blocked_start(helper, pod.as_ref()).await;
                    return Err(HelperPodError::CannotStart { reason, init_log });
                }
                (HelperPodState::Pending(why), _) => why,
                (HelperPodState::Running, _) => String::new(),
            };

            let has_started = wait_reason.is_empty();
            let limit = match helper.kind {
                HelperKind::CheckImage => limit,
                // A new volume has to be created first.
                HelperKind::ReceiveCopy
                | HelperKind::BackupStorage
                | HelperKind::TemporaryServer => PROVISIONING_START_TIMEOUT,
                _ if has_started => limit,
                HelperKind::Inspect if is_volume_node_missing(&wait_reason) => {
                    MISSING_NODE_START_TIMEOUT
                }
                _ => START_TIMEOUT,
            };
            if started_at.elapsed() >= limit {
                if has_started {
                    return Err(HelperPodError::FinishTimedOut { limit });
                }
                return Err(HelperPodError::StartTimedOut {
                    limit,
                    reason: wait_reason,
                    init_log: self.record_blocked_start(helper, pod.as_ref()).await,
                });
            }
            sleep(self.poll_interval).await;
        }
    }

    async fn find_job_pod(&self, created_job: &CreatedJob) -> Result<Option<Pod>, Failure> {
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

    async fn read_state_files(&self, helper: &Helper, pod: Pod) -> Fact<DataDirState> {
        let mounts: Vec<&str> = helper.mount_paths.iter().map(String::as_str).collect();
        let script = probe::helper_probe_script(&mounts);
        let requested_at: Timestamp = self.clock.now();
        let pod = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name,
            container: HELPER_CONTAINER_NAME.to_owned(),
        };

        match exec_until_line(
            self.api,
            &pod,
            &SCRIPT_LOADER_ARGV,
            script.as_bytes(),
            probe::SAMPLE_END_LINE,
            READ_FILES_TIMEOUT,
            MAX_OUTPUT_BYTES,
        )
        .await
        {
            ExecOutcome::OutputComplete { stdout }
            | ExecOutcome::Exited {
                code: 0, stdout, ..
            } => probe::parse_sample(&stdout, requested_at).files,
            ExecOutcome::Exited { code, stderr, .. } => {
                let stderr_text = String::from_utf8_lossy(&stderr);
                Fact::Unknown(Why::Failed(format!(
                    "reading the files ended with exit code {code}: {}",
                    stderr_text.trim()
                )))
            }
            ExecOutcome::NotRun(why) | ExecOutcome::MayHaveRun(why) => Fact::Unknown(why),
        }
    }

    async fn read_log(&self, pod: Pod) -> Fact<String> {
        let pod = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name,
            container: HELPER_CONTAINER_NAME.to_owned(),
        };
        read_log_tail(self.api, &pod, LogPart::Latest, LOG_LINES).await
    }

    /// Deletes the Job with this uid, and waits until it and its pod are gone. Returns whether that
    /// was confirmed.
    async fn remove_and_wait(&self, created_job: &CreatedJob) -> bool {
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
                        false,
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
