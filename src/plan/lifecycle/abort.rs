//! Aborts an operation, as long as nothing irreversible was begun.

use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;

use diagnose::manager::is_mariadb_object_readable;

use super::journal::Operation;
use super::task::Task;
use crate::engine::decision::Decision;
use crate::engine::operator_settings;
use crate::engine::procedure::undo::range_changes_to_revert;
use crate::operations::operator::scale::suspended::revert_replicas_step;

/// Decides the next step of an abort, or refuses it if the operation is irreversible by now.
#[must_use]
pub(crate) fn plan_operation_abort(snapshot: &Snapshot, operation: &Operation) -> Decision {
    let Operation {
        goal,
        memo,
        task,
        started_steps,
        ..
    } = operation;

    // Another client that has changed the range has taken over. A physical restore is the
    // exception: a new range does not bring replaced data back.
    let is_still_in_control = goal.kind().replaces_data_directories
        || range_changes_to_revert(memo, started_steps, snapshot.ordinal_range()).is_some();
    if !operation.can_abort() && is_still_in_control {
        return Decision::Refuse(irreversible_refusal(snapshot, operation));
    }

    let decision = task.plan_abort(snapshot, memo, started_steps);
    if !operation.suspends_operator_around_procedure() {
        return decision;
    }
    if !is_mariadb_object_readable(snapshot) {
        return operator_settings::wait_for_operator_object();
    }

    let revert_replicas = match task {
        Task::Scale(scale) => revert_replicas_step(snapshot, memo, scale),
        _ => None,
    };
    let resume = operator_settings::restore_operator_settings_step(snapshot, memo);
    decision.with_steps_appended(revert_replicas.into_iter().chain(resume))
}

/// Removes from a refusal the suggested commands that cannot work once the operation has become
/// irreversible.
#[must_use]
pub(crate) fn drop_unavailable_commands(
    snapshot: &Snapshot,
    operation: &Operation,
    mut refusal: Refusal,
) -> Refusal {
    let abort_refusal = match plan_operation_abort(snapshot, operation) {
        Decision::Refuse(abort_refusal)
            if operation.goal.kind().changes_member_count
                && abort_refusal.rule.code == rules::IRREVERSIBLE.code =>
        {
            abort_refusal
        }
        _ => return refusal,
    };

    let is_unavailable =
        |command: &NextCommand| matches!(command.verb(), Some(Verb::Scale | Verb::Abort));

    if refusal.suggested_commands.iter().any(is_unavailable) {
        refusal.suggested_commands.retain(|command| {
            !is_unavailable(command) && !abort_refusal.suggested_commands.contains(command)
        });
        refusal
            .suggested_commands
            .extend(abort_refusal.suggested_commands);
        refusal.evidence.push(
            "this operation cannot be aborted any more: correct this, then resume it".to_owned(),
        );
        refusal.evidence.extend(abort_refusal.evidence);
    }

    refusal
}

fn irreversible_refusal(snapshot: &Snapshot, operation: &Operation) -> Refusal {
    let name = &snapshot.target.name;
    let irreversible_step = operation
        .started_steps
        .iter()
        .find(|step| step.is_irreversible)
        .map_or_else(String::new, |step| operation.describe_step(&step.id));
    let alternative = operation.goal.kind().instead_of_abort;

    let refusal = Refusal::new(
        &rules::IRREVERSIBLE,
        format!(
            "this {} of {name} cannot be aborted any more: {alternative}",
            operation.goal.command_name()
        ),
    );
    let refusal = if operation.task.traits().has_undo {
        refusal.suggest_plugin_command(&format!("{} {name} --undo", operation.goal.command_name()))
    } else {
        refusal
    };
    refusal
        .with_evidence([format!("begun: {irreversible_step}")])
        .suggest(Verb::Resume, name)
        .suggest(Verb::GiveUp, name)
}
