//! Plans, steps and refusals: what every decider returns.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::finding::{Finding, NextCommand, Rule};
use crate::decide::rules::galera::NO_PRIMARY_SEEN;

use super::action::{Action, Range};
use super::replace::files::FileAction;
use super::restore::staged::RestoreStep;

/// What a decider returns.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// The goal is reached, as the cluster shows.
    Done,
    /// The cluster is still changing. `why` is for the user, and may differ between checks; `limit` counts from the last step.
    Wait {
        why: String,
        limit: Duration,
    },
    Go(Plan),
    Refuse(Refusal),
}

impl Decision {
    /// The same, with these steps at its end.
    #[must_use]
    pub fn then(self, steps: impl IntoIterator<Item = Step>) -> Self {
        let mut plan = match self {
            Self::Go(plan) => plan,
            Self::Done => Plan::default(),
            Self::Wait { .. } | Self::Refuse(_) => return self,
        };
        plan.steps.extend(steps);
        if plan.steps.is_empty() {
            Self::Done
        } else {
            Self::Go(plan)
        }
    }
}

/// All remaining steps, as far as they can be foreseen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    pub steps: Vec<Step>,
    /// What could be lost; empty: nothing.
    #[serde(default)]
    pub losses: Vec<Loss>,
    /// What else the user should know before the confirmation.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The state of the servers before the first step, for the confirmation only.
    #[serde(skip)]
    pub scorecards: Vec<Scorecard>,
}

/// What speaks for and against a server when the primary changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scorecard {
    pub pod: String,
    pub role: &'static str,
    /// What was checked, and the result.
    pub checks: Vec<(&'static str, String)>,
}

impl Plan {
    /// Whether it loses transactions, or replaces databases.
    #[must_use]
    pub fn discards_data(&self) -> bool {
        !self.losses.is_empty()
            || self.steps.iter().any(|step| {
                matches!(
                    step.act,
                    Action::Load { .. }
                        | Action::Restore {
                            step: RestoreStep::SaveReplaced,
                            ..
                        }
                        | Action::Files {
                            action: FileAction::Replace { .. },
                            ..
                        }
                )
            })
    }

    /// Whether each step that needs a confirmation was confirmed: the same steps in the same order, perhaps fewer, and no new loss.
    #[must_use]
    pub fn is_within(&self, confirmed: &Self) -> bool {
        let mut left = confirmed.steps.iter();
        let unasked = self
            .steps
            .first()
            .is_some_and(|step| step.emergency || step.unasked);
        unasked
            || self
                .steps
                .iter()
                .filter(|step| !step.unasked)
                .all(|step| left.any(|known| known.id == step.id))
                && self
                    .losses
                    .iter()
                    .all(|loss| confirmed.losses.contains(loss))
    }
}

/// What one step is called: the same name for the same target and kind of step, in every forecast.
pub type StepId = String;

/// One change, small enough that it is either done or not.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    pub id: StepId,
    /// For the user: what it does and what it waits for.
    pub say: String,
    pub act: Action,
    /// What reverts it, if the field still has the value that was written.
    pub undo: Option<Action>,
    /// Irreversible: after this step the operation can only be completed (safety E3).
    #[serde(default)]
    pub no_return: bool,
    /// It requires no confirmation of its own: it corrects a failure, or finishes what was confirmed.
    #[serde(default)]
    pub unasked: bool,
    /// Stops a second cluster that has just been bootstrapped: at once, without a confirmation (safety A7).
    #[serde(default)]
    pub emergency: bool,
    /// It reverts an earlier step after a timeout, so that an abort does not revert it in turn.
    #[serde(skip)]
    pub reverts: bool,
}

impl Step {
    pub fn new(id: impl Into<String>, say: impl Into<String>, act: Action) -> Self {
        Self {
            id: id.into(),
            say: say.into(),
            act,
            undo: None,
            no_return: false,
            unasked: false,
            emergency: false,
            reverts: false,
        }
    }

    /// A change of the range; `undo` is the opposite change.
    pub fn range(id: impl Into<String>, say: impl Into<String>, from: Range, to: Range) -> Self {
        let undo = Some(Action::Range { from: to, to: from });
        Self {
            undo,
            ..Self::new(id, say, Action::Range { from, to })
        }
    }

    /// Before pods are stopped (safety B2).
    #[must_use]
    pub fn retain_claims() -> Self {
        let say = "set whenScaled to Retain: otherwise Kubernetes deletes the PVCs of stopped pods";
        Self {
            undo: Some(Action::WhenScaled { delete: true }),
            ..Self::new(
                "keep the volumes",
                say,
                Action::WhenScaled { delete: false },
            )
        }
    }

    #[must_use]
    pub fn restore_when_scaled() -> Self {
        Self::new(
            "restore whenScaled",
            "set whenScaled to Delete again, as it was before",
            Action::WhenScaled { delete: true },
        )
    }

    #[must_use]
    pub fn reverting(self) -> Self {
        Self {
            reverts: true,
            ..self
        }
    }

    #[must_use]
    pub fn without_return(self) -> Self {
        Self {
            no_return: true,
            undo: None,
            ..self
        }
    }
}

/// A step that was begun, whatever became of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Begun {
    pub id: StepId,
    pub act: Action,
    pub undo: Option<Action>,
    #[serde(default)]
    pub no_return: bool,
    pub at: Timestamp,
    /// Seen to be done.
    #[serde(default)]
    pub done: bool,
    /// It reverted an earlier step, so that an abort has nothing to revert here.
    #[serde(default)]
    pub back: bool,
}

impl Begun {
    #[must_use]
    pub fn new(step: &Step, at: Timestamp) -> Self {
        Self {
            id: step.id.clone(),
            act: step.act.clone(),
            undo: step.undo.clone(),
            no_return: step.no_return,
            at,
            done: false,
            back: false,
        }
    }
}

/// What would be lost, in words that fit no other loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Loss(pub String);

impl Loss {
    /// Several losses as one, in the words of the command line.
    #[must_use]
    pub fn all<'a>(losses: impl IntoIterator<Item = &'a Self>) -> Self {
        Self(
            losses
                .into_iter()
                .map(|loss| loss.0.as_str())
                .collect::<Vec<_>>()
                .join("+"),
        )
    }

    /// Each loss in it.
    pub fn parts(&self) -> impl Iterator<Item = &str> {
        self.0.split('+')
    }

    /// Whether it is the same loss, in whatever order. Words for more than is lost were meant for another state.
    #[must_use]
    pub fn is(&self, loss: &Self) -> bool {
        let has =
            |one: &Self, other: &Self| one.parts().all(|part| other.parts().any(|own| own == part));
        has(self, loss) && has(loss, self)
    }
}

/// Why a command refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub rule: &'static Rule,
    /// One sentence about this cluster.
    pub summary: String,
    /// `source: value`.
    pub because: Vec<String>,
    /// What to run instead, or first.
    pub by_hand: Vec<NextCommand>,
    /// The reason may be gone after some seconds: a container that has just started does not respond for a moment, and a healthy replica
    /// may be two seconds behind in one check. The command waits that long before it refuses.
    pub may_pass: bool,
}

impl Refusal {
    /// The refusal because of a finding.
    pub fn of(finding: &Finding) -> Self {
        let because = finding
            .evidence
            .iter()
            .map(|evidence| format!("{}: {}", evidence.source, evidence.value));
        let because = because.collect();
        let (rule, summary, by_hand) =
            (finding.rule, finding.summary.clone(), finding.next.clone());
        Self {
            rule,
            summary,
            because,
            by_hand,
            may_pass: rule == &NO_PRIMARY_SEEN,
        }
    }

    pub fn new(rule: &'static Rule, summary: impl Into<String>) -> Self {
        Self {
            rule,
            summary: summary.into(),
            because: Vec::new(),
            by_hand: Vec::new(),
            may_pass: false,
        }
    }

    /// Summary and evidence in one line.
    #[must_use]
    pub fn reason(&self) -> String {
        if self.because.is_empty() {
            self.summary.clone()
        } else {
            format!("{}: {}", self.summary, self.because.join("; "))
        }
    }

    #[must_use]
    pub const fn may_pass(mut self) -> Self {
        self.may_pass = true;
        self
    }

    #[must_use]
    pub fn because(mut self, reasons: impl IntoIterator<Item = String>) -> Self {
        self.because.extend(reasons);
        self
    }

    #[must_use]
    pub fn commands(mut self, commands: Vec<NextCommand>) -> Self {
        self.by_hand.extend(commands);
        self
    }

    /// A `kubectl` command, its arguments separated by blanks.
    #[must_use]
    pub fn kubectl(mut self, arguments: &str) -> Self {
        self.by_hand.push(NextCommand::kubectl(arguments));
        self
    }

    /// A `kubectl mariadb` command, its arguments separated by blanks.
    #[must_use]
    pub fn plugin(mut self, arguments: &str) -> Self {
        self.by_hand.push(NextCommand::plugin(arguments));
        self
    }
}
