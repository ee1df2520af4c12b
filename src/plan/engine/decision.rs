//! What every procedure returns and stores: decisions, plans, steps, their actions and the memo.
//! All other folders of the operations build on this one.

pub mod action;
pub mod action_results;
pub mod begin_decision;
pub mod effect;
pub mod maintenance;
pub mod memo;
mod note;
pub mod passwords;
pub mod physical_restore;
pub(crate) mod pod_termination;
pub mod staged_restore;
mod step_id;
pub mod volume_move;
pub mod waiting;

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::volumes::series::SeriesChange;
use model::kubernetes::ordinal_range::OrdinalRange;

use crate::engine::decision::staged_restore::RestoreStep;

use action::Action;
use maintenance::{Maintenance, Remedy};
pub use note::{Note, Weight};
use physical_restore::PhysicalRestoreAction;
pub use step_id::StepId;

/// What an operation should do next, given the current state of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// The operation is complete: the cluster is in the desired state.
    Done,
    /// The cluster is still changing, so the operation waits. `why` is the reason shown to the
    /// user, and `limit` is the longest wait, counted from the last step.
    Wait {
        why: String,
        limit: Duration,
    },
    Proceed(Plan),
    Refuse(Refusal),
}

impl Decision {
    #[must_use]
    pub fn take(steps: Vec<Step>) -> Self {
        Self::take_with_notes(steps, Vec::new())
    }

    #[must_use]
    pub(crate) fn take_with_notes(steps: Vec<Step>, notes: Vec<Note>) -> Self {
        Self::Proceed(Plan {
            steps,
            notes,
            ..Plan::default()
        })
    }

    /// Appends `steps` to the plan. `Done` becomes a plan of these steps; a wait or a refusal is
    /// returned unchanged.
    #[must_use]
    pub(crate) fn with_steps_appended(self, steps: impl IntoIterator<Item = Step>) -> Self {
        let mut plan = match self {
            Self::Proceed(plan) => plan,
            Self::Done => Plan::default(),
            Self::Wait { .. } | Self::Refuse(_) => return self,
        };

        plan.steps.extend(steps);
        if plan.steps.is_empty() {
            Self::Done
        } else {
            Self::Proceed(plan)
        }
    }
}

/// The remaining steps of an operation, as far as they can be foreseen, with the information that
/// the user needs to confirm them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    pub steps: Vec<Step>,
    /// The data that could be lost. Empty if there is none.
    #[serde(default)]
    #[serde(rename = "losses")]
    pub possible_data_losses: Vec<DataLossToken>,
    /// The volumes that another series opens. The notes name them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series_changes: Vec<SeriesChange>,
    /// Additional information that is shown to the user before they confirm the plan.
    #[serde(default)]
    pub notes: Vec<Note>,
    /// A summary of each server's state before a switchover or failover. It is shown when the user
    /// confirms the plan, and is not stored.
    #[serde(skip)]
    pub server_scorecards: Vec<ServerScorecard>,
}

/// The results of the checks on one server, shown to the user before a switchover or failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerScorecard {
    pub pod: String,
    pub role: &'static str,
    pub check_names_and_results: Vec<(&'static str, String)>,
}

impl Plan {
    /// Whether the plan loses transactions or replaces databases.
    #[must_use]
    pub fn discards_data(&self) -> bool {
        !self.possible_data_losses.is_empty()
            || self.steps.iter().any(|step| {
matches!(&step.action, Action::Maintain { work, .. } if matches!(**work, Maintenance::Apply(Remedy::ReplaceData(_)))) ||
                matches!(
                    step.action,
                    Action::LoadDump { .. }
                        | Action::StagedRestoreStep {
                            step: RestoreStep::SaveReplacedTables,
                            ..
                        }
                        | Action::PhysicalRestoreStep {
                            action: PhysicalRestoreAction::ReplaceData { .. },
                            ..
                        }
                )
            })
    }

    /// Whether the user's confirmation of the plan `confirmed` also applies to this plan. It does
    /// if this plan adds no data loss and no change of a series, and its steps that need confirmation
    /// all appear in `confirmed` in the same order.
    #[must_use]
    pub fn is_covered_by_confirmed_plan(&self, confirmed: &Self) -> bool {
        let first = self.steps.first();
        let is_confirmed = |change: &SeriesChange| {
            (confirmed.series_changes.iter())
                .any(|known| (known.member, &known.to) == (change.member, &change.to))
        };
        if !self.series_changes.iter().all(is_confirmed) {
            return first.is_some_and(|step| step.is_emergency);
        }
        let starts_without_confirmation =
            first.is_some_and(|step| step.is_emergency || step.skips_confirmation);
        if starts_without_confirmation {
            return true;
        }

        let mut confirmed_steps = confirmed.steps.iter();
        let are_steps_confirmed = self
            .steps
            .iter()
            .filter(|step| !step.skips_confirmation)
            .all(|step| confirmed_steps.any(|confirmed_step| confirmed_step.id == step.id));
        let are_losses_confirmed = self
            .possible_data_losses
            .iter()
            .all(|loss| confirmed.possible_data_losses.contains(loss));

        are_steps_confirmed && are_losses_confirmed
    }
}

/// The description of a step: one text, or a pair of what it does and the rest of the sentence,
/// which says why or how. Phases and the checklist leave out that rest.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StepText {
    pub full: String,
    #[serde(skip)]
    pub short: Option<String>,
}

/// A step equals its copy from the journal, which has no short text.
impl PartialEq for StepText {
    fn eq(&self, other: &Self) -> bool {
        self.full == other.full
    }
}

impl<S: Into<String>, R: AsRef<str>> From<(S, R)> for StepText {
    fn from((short, rest): (S, R)) -> Self {
        let short = short.into();
        Self {
            full: format!("{short}{}", rest.as_ref()),
            short: Some(short),
        }
    }
}

impl From<String> for StepText {
    fn from(text: String) -> Self {
        (text, "").into()
    }
}

impl From<&str> for StepText {
    fn from(text: &str) -> Self {
        (text, "").into()
    }
}

/// One step of an operation's plan: a single action, small enough that it is either done or not.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    pub id: StepId,
    /// What the step does and what it waits for, as shown to the user.
    #[serde(rename = "say")]
    pub description: StepText,
    #[serde(rename = "act")]
    pub action: Action,
    /// The action that reverts this step. It applies only if no other client has since changed what
    /// the step wrote.
    #[serde(rename = "undo")]
    pub undo_action: Option<Action>,
    /// After this step the operation can only be completed, not aborted (safety E3).
    #[serde(default)]
    #[serde(rename = "noReturn")]
    pub is_irreversible: bool,
    /// Whether the step runs without asking the user. Set for steps that correct a failure or
    /// complete work that the user has already confirmed.
    #[serde(default)]
    #[serde(rename = "unasked")]
    pub skips_confirmation: bool,
    /// The step stops a second cluster that has just been bootstrapped. It runs at once, without
    /// confirmation (safety A7).
    #[serde(default)]
    #[serde(rename = "emergency")]
    pub is_emergency: bool,
    /// Whether this step undoes an earlier step after a timeout. An abort does not undo such a
    /// step.
    #[serde(skip)]
    pub undoes_earlier_step: bool,
}

impl Step {
    pub fn new(id: StepId, description: impl Into<StepText>, action: Action) -> Self {
        Self {
            id,
            description: description.into(),
            action,
            undo_action: None,
            is_irreversible: false,
            skips_confirmation: false,
            is_emergency: false,
            undoes_earlier_step: false,
        }
    }

    /// A step that changes the ordinal range, with the opposite change as its undo action.
    pub(crate) fn change_ordinal_range(
        id: StepId,
        description: impl Into<StepText>,
        from: OrdinalRange,
        to: OrdinalRange,
    ) -> Self {
        let undo_action = Some(Action::SetOrdinalRange { from: to, to: from });
        Self {
            undo_action,
            ..Self::new(id, description, Action::SetOrdinalRange { from, to })
        }
    }

    /// The step that sets `whenScaled` to `Retain`, which is required before pods are stopped
    /// (safety B2).
    #[must_use]
    pub(crate) fn set_pvc_retention_to_retain() -> Self {
        let description = (
            "set whenScaled to Retain",
            ": otherwise Kubernetes deletes the PVCs of stopped pods",
        );
        Self {
            undo_action: Some(Action::SetPvcRetentionWhenScaled { deletes_pvcs: true }),
            ..Self::new(
                StepId::RetainVolumes,
                description,
                Action::SetPvcRetentionWhenScaled {
                    deletes_pvcs: false,
                },
            )
        }
    }

    #[must_use]
    pub(crate) fn restore_pvc_retention_policy() -> Self {
        Self::new(
            StepId::RestoreRetention,
            "set whenScaled to Delete again, as it was before",
            Action::SetPvcRetentionWhenScaled { deletes_pvcs: true },
        )
    }

    #[must_use]
    pub(crate) fn remove_stop_record() -> Self {
        Self::new(
            StepId::RemoveStopRecord,
            "remove the record of the stop",
            Action::RemoveStopRecord,
        )
    }

    #[must_use]
    pub(crate) const fn into_unconfirmed(mut self) -> Self {
        self.skips_confirmation = true;
        self
    }

    #[must_use]
    pub(crate) fn into_undo_step(self) -> Self {
        Self {
            undoes_earlier_step: true,
            ..self
        }
    }

    #[must_use]
    pub(crate) fn into_irreversible(self) -> Self {
        Self {
            is_irreversible: true,
            undo_action: None,
            ..self
        }
    }
}

/// The journal's record of a step that has begun, whether or not it succeeded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartedStep {
    pub id: StepId,
    #[serde(rename = "act")]
    pub action: Action,
    #[serde(rename = "undo")]
    pub undo_action: Option<Action>,
    #[serde(default)]
    #[serde(rename = "noReturn")]
    pub is_irreversible: bool,
    #[serde(rename = "at")]
    pub started_at: Timestamp,
    /// The step is known to have finished.
    #[serde(default)]
    #[serde(rename = "done")]
    pub is_done: bool,
    /// Whether this step undid an earlier step. An abort does not undo such a step.
    #[serde(default)]
    #[serde(rename = "back")]
    pub undoes_earlier_step: bool,
}

impl StartedStep {
    #[must_use]
    pub fn new(step: &Step, started_at: Timestamp) -> Self {
        Self {
            id: step.id.clone(),
            action: step.action.clone(),
            undo_action: step.undo_action.clone(),
            is_irreversible: step.is_irreversible,
            started_at,
            is_done: false,
            undoes_earlier_step: false,
        }
    }
}
