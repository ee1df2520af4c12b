//! Helper pods: checked by a dry run, created, used, deleted. If this program dies, the Job
//! controller ends and deletes them.

mod error;
mod init_containers;
mod job;
mod next_passwords;
pub mod pod_admission;
mod progress;
mod rehearsal;
mod selinux;
mod trial;
mod waiting;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use api::exec::pod_log::{LogPart, read_log_tail};
use api::exec::{ExecOutcome, ScriptRun};
use api::permission::MayBeForbidden;
use api::process::Clock;
use api::writes::{ChangeFailure, ResourceKind, create_object, read_object};
use api::{Api, PodRef};
use diagnose::manifests::helper::{
    HELPER_CONTAINER_NAME, Helper, HelperLogError, check_admitted_pod, missing_galera_library,
    parse_server_version,
};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::protocols::GaleraProtocols;
use model::galera::recovered::{RecoveredBy, RecoveredPosition, parse_helper_output};
use model::kubernetes::Pod;
use model::names::Ordinal;
use model::version::unsupported::UnsupportedServer;
use model::volumes::disk::DataDirState;
use observe::probe;
use plan::engine::decision::action_results::{ActionResults, ImageTestResult};

pub use error::HelperPodError;
use progress::{HelperPodState, IMAGE_WAIT_REASONS, helper_pod_state};
use waiting::START_TIMEOUT;

/// The time limit for reading a member's state files in a helper pod. Relay logs may take 20 s.
const READ_FILES_TIMEOUT: Duration = Duration::from_secs(45);
/// The time limit for the deletion of a Job and its pod.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);
/// For how long the wait for an earlier Job is not reported.
const SILENT_WAIT: Duration = Duration::from_secs(10);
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
    pub(crate) fn build_change_failure(&self, message: String) -> ChangeFailure {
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
        let api = &self.api.dry_run();
        let dry_runs = helpers.iter().map(|helper| async {
            let dry_run = async {
                let pod = create_object(
                    api,
                    ResourceKind::Pods,
                    self.namespace,
                    &helper.pod_manifest(),
                )
                .await?;
                check_admitted_pod(helper, &pod)
                    .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
                match create_object(
                    api,
                    ResourceKind::Jobs,
                    self.namespace,
                    &helper.job_manifest,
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
    pub(crate) async fn wait_for_earlier_jobs(
        &self,
        helpers: &[Helper],
    ) -> Result<(), ChangeFailure> {
        let started_at = Instant::now();
        for helper in helpers {
            let limit = helper.kind.max_lifetime() + DELETION_TIMEOUT;
            let mut is_announced = false;
            loop {
                match read_object(self.api, ResourceKind::Jobs, self.namespace, &helper.name).await
                {
                    Err(ChangeFailure::NotFound) => break,
                    Ok(job) if Box::pin(self.is_job_over(helper, &job)).await => break,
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
                    Ok(_) if !is_announced && started_at.elapsed() > SILENT_WAIT => {
                        is_announced = true;
                        self.api.log_notice(&format!(
                            "waiting for the earlier Job {} to end",
                            helper.name
                        ));
                    }
                    Ok(job) if started_at.elapsed() > START_TIMEOUT => {
                        Box::pin(self.wait_for_earlier_pod(helper, &job)).await?;
                        sleep(10 * self.poll_interval).await;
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
    pub(crate) async fn inspect_volumes(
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

    /// Runs a helper that changes a file, and checks its log. After an error, the file may or may not have changed.
    pub(crate) async fn run_confirmed(
        &self,
        helper: &Helper,
        confirm: impl FnOnce(&str) -> Result<(), HelperLogError>,
    ) -> Result<(), HelperPodError> {
        match self
            .with_helper_pod(helper, |pod| self.read_log(pod))
            .await?
        {
            Fact::Known(log) => confirm(&log).map_err(HelperPodError::WriteNotConfirmed),
            Fact::Unknown(why) => Err(HelperPodError::LogUnreadable(why)),
        }
    }

    /// Starts an image in a helper pod, and reads the version of its MariaDB server. An unusable
    /// image is reported in the result, not as an error. An error means that the test gave no
    /// result.
    pub(crate) async fn probe_image_version(
        &self,
        helper: &Helper,
    ) -> Result<ActionResults, ChangeFailure> {
        let mut image_protocols = None;
        let result = match self.with_helper_pod(helper, |pod| self.read_log(pod)).await {
            Ok(Fact::Known(log)) => {
                image_protocols = GaleraProtocols::from_log(&log);
                match (
                    UnsupportedServer::from_version_output(&log),
                    missing_galera_library(&log),
                ) {
                    (Some(server), _) => ImageTestResult::Unsupported(server),
                    (None, Some(path)) => ImageTestResult::MissingGaleraLibrary(path.to_owned()),
                    (None, None) => parse_server_version(&log).map_or_else(
                        |error| ImageTestResult::Unusable(error.to_string()),
                        ImageTestResult::ReportedVersion,
                    ),
                }
            }
            Ok(Fact::Unknown(why)) => return Err(ChangeFailure::OutcomeUnknown(why.to_string())),
            Err(error) if error.missing_permission().is_some() => {
                return Err(ChangeFailure::OutcomeUnknown(error.to_string()));
            }
            Err(HelperPodError::CannotStart { reason, .. })
                if IMAGE_WAIT_REASONS
                    .iter()
                    .any(|known| reason.starts_with(known)) =>
            {
                ImageTestResult::NotPulled(reason)
            }
            Err(error) => ImageTestResult::Unusable(error.to_string()),
        };
        Ok(ActionResults {
            image_test_result: Some(result),
            image_protocols,
            ..ActionResults::default()
        })
    }

    /// Runs `work` while the helper pod runs, waits for the pod to end, and returns its log. `work`
    /// is skipped if the pod had nothing to do and has already ended.
    pub(crate) async fn run_to_completion<
        E: From<HelperPodError>,
        F: Future<Output = Result<(), E>>,
    >(
        &self,
        helper: &Helper,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<String, E> {
        let created_job = self.create_job(helper).await?;
        let running = async {
            let pod = self.wait_until_usable(helper, &created_job).await?;
            if matches!(helper_pod_state(&pod), HelperPodState::Running) {
                work(pod.clone()).await?;
            }
            let ended_pod = self.wait_for_end(helper, &created_job, &pod).await?;
            match self.read_log(ended_pod).await {
                Fact::Known(log) => Ok(log),
                Fact::Unknown(why) => Err(E::from(HelperPodError::LogUnreadable(why))),
            }
        };

        let log = Box::pin(running).await;
        self.remove_and_wait(&created_job).await;
        log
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

        let script = ScriptRun {
            script,
            last_line: probe::SAMPLE_END_LINE,
            limit: READ_FILES_TIMEOUT,
            max_output: MAX_OUTPUT_BYTES,
        };
        match Box::pin(script.read(self.api, &pod)).await {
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
}
