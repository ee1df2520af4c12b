//! The failures of helper pods.

use std::time::Duration;

use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::HelperLogError;
use model::fact::Why;
use model::failure::Failure;
use observe::progress::Stall;

/// Why a helper pod could not be used, or did not confirm its work.
#[derive(Debug, thiserror::Error)]
pub enum HelperPodError {
    /// An API request for the helper pod's Job has failed.
    #[error(transparent)]
    JobRequestFailed(#[from] ChangeFailure),
    /// It is unknown whether the helper pod's Job was created, so the pod may be running.
    #[error(
        "it is unknown whether its helper pod {job} was created ({reason}); it ends by itself within {} s",
        .lifetime.as_secs()
    )]
    MayHaveBeenCreated {
        job: String,
        reason: String,
        lifetime: Duration,
    },
    #[error("there is a Job {job} that is not a helper of this StatefulSet")]
    NameTakenByUnrelatedJob { job: String },
    #[error(
        "a helper pod of another command is running (Job {job}, since {running_since}); it ends by itself within {} s",
        .lifetime.as_secs()
    )]
    EarlierJobRunning {
        job: String,
        running_since: String,
        lifetime: Duration,
    },
    #[error("the response of the API server contains no uid of the ended Job {job}")]
    EarlierJobWithoutUid { job: String },
    #[error("the ended Job {job} could not be deleted")]
    EarlierJobNotDeleted { job: String },
    #[error(transparent)]
    PodsNotListed(Failure),
    /// The helper pod cannot start. `init_log` describes the log of an init container that blocks
    /// the pod, or is empty.
    #[error("its helper pod does not start: {reason}{init_log}")]
    CannotStart { reason: String, init_log: String },
    #[error("its helper pod did not start within {} s: {reason}{init_log}", .limit.as_secs())]
    StartTimedOut {
        limit: Duration,
        reason: String,
        init_log: String,
    },
    #[error("its helper pod ended before it could be used")]
    EndedEarly,
    #[error("its helper pod did not finish within {} s", .limit.as_secs())]
    FinishTimedOut { limit: Duration },
    #[error(transparent)]
    Stalled(#[from] Stall),
    #[error("{stall}; delete its Job {job}, which an earlier command has left")]
    EarlierJobStalled { job: String, stall: Stall },
    #[error("its helper pod was deleted")]
    Deleted,
    /// The helper pod has run, but its log could not be read, so its result is unknown.
    #[error("{0}")]
    LogUnreadable(Why),
    /// The log of the pod does not confirm that the state file was written.
    #[error(transparent)]
    WriteNotConfirmed(HelperLogError),
}

impl MayBeForbidden for HelperPodError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::JobRequestFailed(failure) => failure.missing_permission(),
            Self::LogUnreadable(why) => why.missing_permission(),
            _ => None,
        }
    }
}

/// For a helper pod that was started to read a fact.
impl From<HelperPodError> for Why {
    fn from(error: HelperPodError) -> Self {
        match error {
            HelperPodError::JobRequestFailed(failure) => failure.into(),
            HelperPodError::LogUnreadable(why) => why,
            other => Self::Failed(other.to_string()),
        }
    }
}

/// For a step that can be repeated.
impl From<HelperPodError> for ChangeFailure {
    fn from(error: HelperPodError) -> Self {
        match error {
            HelperPodError::JobRequestFailed(failure) => failure,
            HelperPodError::CannotStart { .. }
            | HelperPodError::StartTimedOut { .. }
            | HelperPodError::Stalled(_)
            | HelperPodError::EarlierJobStalled { .. }
            | HelperPodError::EndedEarly => Self::Rejected(error.to_string()),
            other => Self::OutcomeUnknown(other.to_string()),
        }
    }
}
