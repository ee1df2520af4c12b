//! A restore through staging databases. Clients keep writing, and nothing is dropped before the
//! cluster has accepted the whole dump and the replaced tables are in a file.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::operation::action::Action;
use crate::decide::operation::gates::{AGREE, wait};
use crate::decide::operation::learned::Learned;
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Begun, Decision, Plan, Step};
use crate::decide::operation::procedure::{Completion, Procedure};
use crate::decide::operation::stopped::Stopped;
use crate::decide::restore::job::{RestoreJob, Situation};
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::{RestoreRequest, label, primary};

/// The steps, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreStep {
    /// Loads the dump into the staging databases.
    Stage,
    /// Exchanges the tables, and creates programs and accounts.
    Swap,
    /// Dumps what was replaced to a local file.
    SaveReplaced,
    /// Adds rows to tables that the cluster keeps.
    Append,
    /// Drops the scratch databases after a restore.
    Finish,
    /// Reverts the swap.
    SwapBack,
    /// Dumps the restored tables after that: clients may have written to them.
    SaveReverted,
    /// Drops the scratch databases after an abort.
    Discard,
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    /// With remarks for the user.
    Done(Vec<String>),
    /// The same, and the next step is not the usual one: an earlier one that a new primary lacks, a
    /// later one, or none.
    ContinueAt(Option<RestoreStep>, Vec<String>),
    /// The server has rejected a statement of the file.
    Rejected(String),
}

/// What the journal stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StagedRestore {
    pub job: RestoreJob,
    label: String,
    pub save_to: String,
    /// Those of the plan. They are not stored a second time.
    #[serde(skip)]
    notes: Vec<String>,
    replaces: bool,
    appends: bool,
    /// The first step that is not done. `None`: all are.
    next: Option<RestoreStep>,
    /// The last step of the restore that was begun.
    begun: Option<RestoreStep>,
    /// The last step was begun before, and may have dropped the scratch databases.
    pub repeats_finish: bool,
    /// Why the restore reverts itself.
    rejection: Option<String>,
    remarks: Vec<String>,
}

impl StagedRestore {
    pub(super) fn new(request: &RestoreRequest, situation: &Situation, job: RestoreJob) -> Self {
        let replaces = situation.replaces_anything();
        let mut notes = situation.notes(&job);
        if replaces {
            notes.push(
                "Clients can write meanwhile. What they write to replaced tables before the swap is only in the saved file. A transaction \
                 that blocks the swap for 5 s is rolled back."
                    .to_owned(),
            );
        }

        Self {
            label: label(&request.source, &request.as_of),
            save_to: request.save_to.clone(),
            notes,
            replaces,
            appends: job.appends(&situation.inventory) || job.copies_system_tables,
            job,
            next: Some(RestoreStep::Stage),
            begun: None,
            repeats_finish: false,
            rejection: None,
            remarks: Vec::new(),
        }
    }

    /// Whether tables may have been exchanged.
    #[must_use]
    pub fn may_have_swapped(&self) -> bool {
        self.begun >= Some(RestoreStep::Swap)
    }

    /// What stays on the servers if the restore is given up.
    #[must_use]
    pub fn leftovers(&self) -> Vec<String> {
        let control = &self.job.scope.control;
        let mut lines = vec![format!(
            "databases {control}*: drop them when you do not need their tables any more"
        )];
        if self.may_have_swapped() {
            lines.push(format!(
                "databases {}: may have the tables of the backup, without its views and programs; the former tables are in {control}_old*",
                self.job.scope.names()
            ));
        }
        let settings = self.job.settings.iter();
        lines.extend(settings.map(|it| {
            format!(
                "{} of ordinal {}: may be {}; before: {}",
                it.name, it.ordinal.0, it.during, it.before
            )
        }));
        lines
    }

    /// The file of a step that saves tables.
    #[must_use]
    pub fn file_of(&self, step: RestoreStep) -> String {
        match step {
            RestoreStep::SaveReverted => format!("{}.2", self.save_to),
            _ => self.save_to.clone(),
        }
    }

    fn restoring_steps(&self) -> Vec<RestoreStep> {
        use RestoreStep::{Append, Finish, SaveReplaced, Stage, Swap};

        // A client may create a table during the load: then it is saved without a step in the plan.
        let saves = self.replaces || self.next == Some(SaveReplaced);
        [Stage, Swap, SaveReplaced, Append, Finish]
            .into_iter()
            .filter(|step| (*step != SaveReplaced || saves) && (*step != Append || self.appends))
            .filter(|step| self.next.is_some_and(|next| *step >= next))
            .collect()
    }

    fn reverting_steps(&self) -> Vec<RestoreStep> {
        use RestoreStep::{Discard, SaveReverted, SwapBack};

        [SwapBack, SaveReverted, Discard]
            .into_iter()
            .filter(|step| {
                if *step == Discard {
                    self.begun.is_some()
                } else {
                    self.may_have_swapped()
                }
            })
            .filter(|step| self.next.is_some_and(|next| *step >= next))
            .collect()
    }

    fn plan(&self, seen: &Snapshot, steps: Vec<RestoreStep>, notes: Vec<String>) -> Decision {
        if steps.is_empty() {
            return Decision::Done;
        }
        let ordinal = match primary(seen) {
            Ok(ordinal) => ordinal,
            Err(failure) => return wait(failure.message, AGREE),
        };

        let steps = steps.into_iter().map(|step| {
            let (id, description) = self.describe(step, &seen.pod_name(ordinal));
            Step {
                no_return: step == RestoreStep::Finish,
                unasked: step > RestoreStep::Finish
                    || (step == RestoreStep::SaveReplaced && !self.replaces),
                ..Step::new(id, description, Action::Restore { ordinal, step })
            }
        });
        Decision::Go(Plan {
            steps: steps.collect(),
            notes,
            ..Plan::default()
        })
    }

    fn describe(&self, step: RestoreStep, pod: &str) -> (&'static str, String) {
        let names = self.job.scope.names();
        let file = self.file_of(step);
        match step {
            RestoreStep::Stage => (
                "stage the backup",
                format!("load {} into staging databases on {pod}", self.label),
            ),
            RestoreStep::Swap => (
                "swap the tables",
                format!("swap the staged tables into {names}"),
            ),
            RestoreStep::SaveReplaced => (
                "save what was replaced",
                format!("save what was replaced to {file}"),
            ),
            RestoreStep::Append if self.job.copies_system_tables => (
                "add rows",
                "add missing accounts and routines, and the rows for tables that stay".to_owned(),
            ),
            RestoreStep::Append => ("add rows", "add the rows for tables that stay".to_owned()),
            RestoreStep::Finish => ("finish", "drop the staging databases".to_owned()),
            RestoreStep::SwapBack => (
                "swap back",
                format!("swap the former tables back into {names}"),
            ),
            RestoreStep::SaveReverted => (
                "save what was restored",
                format!("save the restored tables, with later writes, to {file}"),
            ),
            RestoreStep::Discard => ("discard", "drop the staging databases".to_owned()),
        }
    }
}

impl RestoreStep {
    const fn successor(self) -> Option<Self> {
        match self {
            Self::Stage => Some(Self::Swap),
            Self::Swap => Some(Self::SaveReplaced),
            Self::SaveReplaced => Some(Self::Append),
            Self::Append => Some(Self::Finish),
            Self::SwapBack => Some(Self::SaveReverted),
            Self::SaveReverted => Some(Self::Discard),
            Self::Finish | Self::Discard => None,
        }
    }
}

impl Procedure for StagedRestore {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        Ok(match self.rejection {
            Some(_) => self.plan(seen, self.reverting_steps(), Vec::new()),
            None => self.plan(seen, self.restoring_steps(), self.notes.clone()),
        })
    }

    fn back(&self, seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Decision {
        self.plan(seen, self.reverting_steps(), Vec::new())
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let names = self.job.scope.names();
        Completion::new(format!(
            "Restored {names} on {} from {}.",
            seen.target.name, self.label
        ))
    }

    fn failure(&self) -> Option<String> {
        let rejection = self.rejection.as_ref()?;
        let state = if self.may_have_swapped() {
            "the swap was reverted"
        } else {
            "nothing was changed"
        };
        let remarks: String = self
            .remarks
            .iter()
            .map(|remark| format!(". {}", remark.trim_end_matches('.')))
            .collect();
        Some(format!(
            "the server rejects the backup: {rejection}; {state}{remarks}"
        ))
    }

    /// No step depends on what the members report about each other.
    fn is_proven(&self) -> bool {
        true
    }

    fn remarks(&self, _seen: &Snapshot) -> Vec<String> {
        self.remarks.clone()
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        if let Action::Restore { step, .. } = step.act
            && step <= RestoreStep::Finish
        {
            self.repeats_finish = self.begun == Some(RestoreStep::Finish);
            self.begun = self.begun.max(Some(step));
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, _aborting: bool) {
        let (Action::Restore { step, .. }, Some(result)) = (act, &learned.restore_step) else {
            return;
        };
        match result {
            StepResult::Done(remarks) => {
                self.next = step.successor();
                self.remarks.extend(remarks.iter().cloned());
            }
            StepResult::ContinueAt(next, remarks) => {
                self.next = *next;
                self.remarks.extend(remarks.iter().cloned());
            }
            StepResult::Rejected(error) => self.rejection = Some(error.clone()),
        }
    }
}
