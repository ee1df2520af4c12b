//! What an operation does to each PVC.

use serde::{Deserialize, Serialize};

use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::volumes::claims::PvcDetails;

use crate::report::command::NextCommand;
use crate::report::finding::Rule;
use crate::report::refusal::loss_token::DataLossToken;

#[derive(Clone, Debug)]
pub struct PvcOperationReport {
    pub outcome: PvcOperationOutcome,
    /// The result, as one sentence.
    pub message: String,
    /// The refusal rule that made the operation stop early, if any.
    pub refusal_rule: Option<&'static Rule>,
    pub claim_reports: Vec<ClaimReport>,
    pub notes: Vec<String>,
    pub next_commands: Vec<NextCommand>,
    /// Helper Jobs whose deletion is not confirmed.
    pub leftover_jobs: Vec<String>,
}

impl PvcOperationReport {
    /// Builds the report of a PVC operation. If the operation really ran, each unfinished PVC is
    /// marked as failed, pending or not reached. `why` is recorded as the reason for the first
    /// unfinished PVC.
    #[must_use]
    pub fn new(outcome: PvcOperationOutcome, items: &[ClaimReport], mut why: Option<&str>) -> Self {
        let is_plan = matches!(
            outcome,
            PvcOperationOutcome::Planned | PvcOperationOutcome::RejectedByApiServer
        );
        let mut claim_reports = items.to_vec();

        for item in claim_reports
            .iter_mut()
            .filter(|item| item.is_unfinished() && !is_plan)
        {
            let has_failed = why.is_some()
                && matches!(
                    outcome,
                    PvcOperationOutcome::Failed | PvcOperationOutcome::TimedOut
                );
            item.state = match item.state {
                _ if has_failed => ClaimChangeState::Failed,
                ClaimChangeState::Expanding => ClaimChangeState::Pending,
                _ => ClaimChangeState::NotReached,
            };
            if let Some(why) = why.take() {
                why.clone_into(&mut item.reason);
            }
        }

        Self {
            outcome,
            message: String::new(),
            refusal_rule: None,
            claim_reports,
            notes: Vec::new(),
            next_commands: Vec::new(),
            leftover_jobs: Vec::new(),
        }
    }

    #[must_use]
    pub fn count_in_state(&self, state: ClaimChangeState) -> usize {
        self.claim_reports
            .iter()
            .filter(|item| item.state == state)
            .count()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PvcOperationOutcome {
    Done,
    NothingToDo,
    Planned,
    /// A dry run showed that the API server would reject the change.
    RejectedByApiServer,
    DeclinedByUser,
    NoTerminalToConfirm,
    /// The operation stopped because one of its checks refused to continue, for any reason.
    StoppedByRefusal,
    TimedOut,
    Failed,
}

/// What an operation did, or would do, to one PVC.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClaimReport {
    pub name: String,
    pub uid: String,
    pub ordinal: Ordinal,
    #[serde(rename = "did")]
    pub state: ClaimChangeState,
    #[serde(rename = "because")]
    pub reason: String,
    /// The data loss that has to be accepted before the PVC is deleted.
    #[serde(rename = "loss")]
    pub loss_token: Option<DataLossToken>,
    /// The `persistentVolumeReclaimPolicy` of the PVC's volume.
    #[serde(rename = "reclaim")]
    pub reclaim_policy: Fact<String>,
    /// Whether the PVC is deleted unread, because it never had a volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_blank: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ClaimChangeState {
    Deleted,
    /// The API server has accepted the deletion, but the PVC still exists.
    #[serde(rename = "going")]
    Terminating,
    Kept,
    WouldDelete,
    /// A helper pod would read the PVC first, and its contents decide whether it is deleted.
    WouldRead,
    Expanded,
    /// Kubernetes completes the expansion later, for example when a pod mounts the PVC.
    Pending,
    WouldExpand,
    /// The new size has been requested, but the volume has not reached it yet.
    #[serde(rename = "growing")]
    Expanding,
    Failed,
    NotReached,
}

impl ClaimReport {
    pub fn new(
        volume: &PvcDetails,
        ordinal: Ordinal,
        state: ClaimChangeState,
        reason: impl Into<String>,
    ) -> Self {
        let name = volume.name.clone();
        let uid = volume.uid.clone();
        let reclaim_policy = Fact::Unknown(Why::NotRequested);
        Self {
            name,
            uid,
            ordinal,
            state,
            reason: reason.into(),
            loss_token: None,
            is_blank: false,
            reclaim_policy,
        }
    }

    /// Whether the change of this PVC is still to be made or completed.
    #[must_use]
    pub const fn is_unfinished(&self) -> bool {
        matches!(
            self.state,
            ClaimChangeState::WouldRead
                | ClaimChangeState::WouldDelete
                | ClaimChangeState::WouldExpand
                | ClaimChangeState::Expanding
        )
    }

    /// Returns a sentence that says what happens to the data if this PVC is deleted.
    #[must_use]
    pub fn describe_effect_on_data(&self) -> Option<String> {
        matches!(
            self.state,
            ClaimChangeState::WouldDelete
                | ClaimChangeState::Terminating
                | ClaimChangeState::Deleted
        )
        .then(
            || match self.reclaim_policy.as_result().map(String::as_str) {
                _ if self.is_blank => "it holds no data".to_owned(),
                Ok("Retain") => {
                    "its PersistentVolume and the data stay (reclaim policy Retain)".to_owned()
                }
                Ok("Delete") if self.state == ClaimChangeState::Deleted => {
                    "its data was deleted as well (reclaim policy Delete)".to_owned()
                }
                Ok("Delete") => "its data is deleted as well (reclaim policy Delete)".to_owned(),
                Ok(policy) => format!("reclaim policy {policy}"),
                Err(why) => {
                    format!("its data is probably deleted as well (reclaim policy unknown: {why})")
                }
            },
        )
    }
}

#[must_use]
pub fn format_volume_count(count: usize) -> String {
    if count == 1 {
        "1 volume".to_owned()
    } else {
        format!("{count} volumes")
    }
}

#[must_use]
pub const fn was_or_were(count: usize) -> &'static str {
    if count == 1 { "was" } else { "were" }
}
