//! An unfinished operation: what remains when it is resumed or aborted, and the refusal of other commands until then.

use crate::decide::helper::TrialResult;
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::names::Target;
use crate::model::snapshot::Snapshot;

use super::action::Range;
use super::departure::acknowledge;
use super::goal::Goal;
use super::journal::{Holder, Operation};
use super::manager;
use super::memo::Recovery;
use super::plan::{Decision, Plan, Refusal};

impl Operation {
    /// Prepares it for `resume` or `abort`, and returns the remaining steps.
    ///
    /// # Errors
    /// A required fact is not known.
    pub fn resume(&mut self, seen: &Snapshot, abort: bool) -> Result<Result<Plan, Refusal>, Why> {
        self.aborting |= abort;
        self.stop_asked = false;
        // The user has corrected what stopped the operation.
        (self.memo.stray, self.memo.begun_again) = (None, false);
        self.memo
            .trial
            .take_if(|trial| *trial != TrialResult::Reached);
        self.memo
            .recovery
            .elected_trial
            .take_if(|trial| *trial != TrialResult::Reached);
        self.notice(seen);
        acknowledge(&mut self.memo);
        if !self.aborting {
            self.read_again(seen);
            self.adopt_changes(seen);
        }
        Ok(match self.next(seen)? {
            // It is carried out once more, so that the refusal ends it.
            Decision::Refuse(_) if self.closing_steps(seen).is_some() => Ok(Plan {
                steps: self.closing_steps(seen).unwrap_or_default(),
                ..Plan::default()
            }),
            Decision::Refuse(refusal) => Err(match self.left_closed(seen) {
                Some(closed) => refusal
                    .because([closed])
                    .plugin(&format!("operation abort {}", seen.target.name)),
                None => refusal,
            }),
            Decision::Go(plan) => Ok(plan),
            Decision::Done => Ok(Plan::default()),
            Decision::Wait { .. } => {
                let mut plan = self.plan.clone();
                plan.steps.retain(|step| {
                    !self.aborting
                        && !self
                            .begun
                            .iter()
                            .any(|begun| begun.id == step.id && begun.done)
                });
                Ok(plan)
            }
        })
    }

    /// Discards earlier results that may be outdated: servers may have been started since, and have ended again, even if the StatefulSet
    /// has the same values as then. What failed is tried again.
    fn read_again(&mut self, seen: &Snapshot) {
        let adopted = self.task.adopts(seen, &self.begun);
        let (memo, set) = (&mut self.memo, &seen.objects.stateful_set);
        memo.recovery.outside.volumes.clear();
        let changed = memo
            .recovery
            .generation
            .is_some_and(|generation| generation != set.generation);
        if memo.recovery.elects()
            && !memo.bootstrapped
            && (changed || !memo.ranges.contains(&Range::of(set)))
        {
            self.elect_again(seen.taken);
        } else if self.goal == Goal::Scale && (changed || adopted) {
            memo.recovery = Recovery::default();
        } else if memo.bootstrap_node.is_none() {
            memo.recovery.unread.clear();
            memo.recovery
                .positions
                .retain(|_, found| found.position.known().is_ok());
        }
    }

    /// Continues from what other clients have set: the user sees the new plan, and confirms it.
    fn adopt_changes(&mut self, seen: &Snapshot) {
        let (memo, set) = (&mut self.memo, &seen.objects.stateful_set);
        if let Some(now) = manager::settings(seen).filter(|now| !memo.steerings.contains(now)) {
            memo.steerings = vec![now];
        }
        if !memo.ranges.contains(&Range::of(set)) || memo.revision != set.update_revision {
            memo.revision.clone_from(&set.update_revision);
            memo.ranges = vec![Range::of(set)];
            // Files that were read before may have changed.
            memo.closed.clear();
            memo.recorded = false;
            if self.goal == Goal::Scale {
                memo.recovery = Recovery::default();
            }
        }
    }
}

/// The refusal of another operation.
#[must_use]
pub fn unfinished(target: &Target, operation: &Operation) -> Refusal {
    let name = &target.name;
    let who = operation.holder.as_ref().map_or_else(
        || "not running now".to_owned(),
        |holder| format!("by {}", holder.who),
    );
    let summary = format!(
        "a {} of {name}, begun {:.0}, is unfinished ({who})",
        operation.goal.verb(),
        operation.started
    );
    let refusal =
        Refusal::new(&rules::UNFINISHED, summary).plugin(&format!("operation show {name}"));
    let refusal = refusal.plugin(&format!("operation resume {name}"));
    let refusal = if operation.can_abort() {
        refusal.plugin(&format!("operation abort {name}"))
    } else {
        refusal
    };
    refusal.plugin(&format!("operation abort {name} --give-up"))
}

/// The refusal while another client carries it out.
#[must_use]
pub fn held_by(target: &Target, holder: Option<&Holder>) -> Refusal {
    let name = &target.name;
    let who = holder.map_or("another client", |holder| holder.who.as_str());
    Refusal::new(
        &rules::HELD,
        format!("the operation on {name} is being carried out by {who}"),
    )
    .plugin(&format!("operation show {name}"))
    .plugin(&format!("operation stop {name}"))
}
