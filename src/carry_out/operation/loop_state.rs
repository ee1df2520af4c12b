//! What the operation loop remembers between checks.

use std::time::{Duration, Instant};

use crate::decide::finding::Rule;
use crate::model::snapshot::Snapshot;

pub(super) struct OperationLoopState {
    /// When the last step was carried out, or the loop began.
    pub last_step_at: Instant,
    /// The conclusion of the latest cluster check, and the time when it was first reached. The loop
    /// acts on a conclusion only after it has stayed the same for a while.
    pending_conclusion: Option<(CheckConclusion, Instant)>,
    /// The snapshot from the first cluster check that reached `pending_conclusion`.
    pub first_snapshot: Option<Box<Snapshot>>,
    /// The id of the step that was tried last, and the number of attempts.
    pub step_attempts: (String, u32),
    /// When the checks began to fail to read the cluster, or a value that the operation requires.
    /// `None` while they succeed.
    pub unreadable_since: Option<Instant>,
    /// Whether the loop most recently waited for a member that is joining the cluster.
    pub has_waited_for_joiner: bool,
    /// The user was told that the operation will stop.
    pub has_announced_stop: bool,
    pub waiting_for: String,
}

/// What a check of the cluster led to. Consecutive checks are compared by this value.
#[derive(PartialEq)]
pub(super) enum CheckConclusion {
    Done,
    RunStep(String),
    Refuse(&'static Rule),
    PlanChanged(String),
}

impl OperationLoopState {
    pub fn new() -> Self {
        let step_attempts = (String::new(), 0);
        let last_step_at = Instant::now();
        let waiting_for = String::new();
        Self {
            last_step_at,
            pending_conclusion: None,
            first_snapshot: None,
            step_attempts,
            unreadable_since: None,
            has_waited_for_joiner: false,
            has_announced_stop: false,
            waiting_for,
        }
    }

    /// Stores the conclusion of a cluster check, and returns whether it is confirmed. It is
    /// confirmed once consecutive checks have agreed on it for at least `agreement_time`; one check
    /// is never enough.
    pub fn confirm_conclusion(
        &mut self,
        conclusion: CheckConclusion,
        agreement_time: Duration,
    ) -> bool {
        match &self.pending_conclusion {
            Some((previous, since)) if *previous == conclusion => since.elapsed() >= agreement_time,
            _ => {
                self.pending_conclusion = Some((conclusion, Instant::now()));
                self.first_snapshot = None;
                false
            }
        }
    }

    pub fn reset_conclusion(&mut self) {
        self.pending_conclusion = None;
        self.first_snapshot = None;
    }

    /// Counts an attempt at a step. Returns whether the step differs from the one tried last.
    pub fn record_attempt(&mut self, step_id: &str) -> bool {
        let is_new_step = self.step_attempts.0 != step_id;
        self.step_attempts = (
            step_id.to_owned(),
            if is_new_step {
                1
            } else {
                self.step_attempts.1 + 1
            },
        );
        is_new_step
    }
}
