//! Aborts an operation, as long as nothing irreversible was begun.

use crate::decide::finding::NextCommand;
use crate::decide::rules::operations as rules;
use crate::model::snapshot::Snapshot;

use super::action::Range;
use super::goal::Goal;
use super::journal::Operation;
use super::plan::{Decision, Refusal};
use super::undo::reverting_ranges;

/// What to revert next.
#[must_use]
pub fn undo(seen: &Snapshot, operation: &Operation) -> Decision {
    let Operation {
        goal,
        memo,
        task,
        begun,
        ..
    } = operation;
    // Another client that has changed the range has taken over, but that does not bring replaced data back.
    let is_ours = *goal == Goal::Replace
        || reverting_ranges(memo, begun, Range::of(&seen.objects.stateful_set)).is_some();
    if !operation.can_abort() && is_ours {
        return Decision::Refuse(no_return(seen, operation));
    }
    task.back(seen, memo, begun)
}

/// The refusal of a step, without the commands that would be refused as well because the operation is irreversible by now.
#[must_use]
pub fn forward(seen: &Snapshot, operation: &Operation, mut refusal: Refusal) -> Refusal {
    let closed = match undo(seen, operation) {
        Decision::Refuse(closed)
            if operation.goal == Goal::Scale && closed.rule.code == rules::NO_RETURN.code =>
        {
            closed
        }
        _ => return refusal,
    };
    let shut = |command: &NextCommand| match command {
        NextCommand::Plugin(words) if words.iter().any(|word| word == "--give-up") => false,
        NextCommand::Plugin(words) => {
            words[0] == operation.goal.verb() || words.join(" ").starts_with("operation abort")
        }
        NextCommand::Kubectl(_) | NextCommand::KubectlToFile { .. } => false,
    };
    if refusal.by_hand.iter().any(shut) {
        refusal
            .by_hand
            .retain(|command| !shut(command) && !closed.by_hand.contains(command));
        refusal.by_hand.extend(closed.by_hand);
        refusal.because.push(
            "this operation cannot be aborted any more: correct this, then resume it".to_owned(),
        );
        refusal.because.extend(closed.because);
    }
    refusal
}

fn no_return(seen: &Snapshot, operation: &Operation) -> Refusal {
    let name = &seen.target.name;
    let step = operation
        .begun
        .iter()
        .find(|step| step.no_return)
        .map_or("", |step| operation.describe_step(&step.id));
    let forward = operation.goal.instead_of_abort();
    let refusal = Refusal::new(
        &rules::NO_RETURN,
        format!(
            "this {} of {name} cannot be aborted any more: {forward}",
            operation.goal.verb()
        ),
    );
    refusal
        .because([format!("begun: {step}")])
        .plugin(&format!("operation resume {name}"))
        .plugin(&format!("operation abort {name} --give-up"))
}
