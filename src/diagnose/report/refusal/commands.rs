//! The command to suggest after a refusal that has none of its own (safety H2).

use crate::report::advice::SpecChange;
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Rule;
use crate::report::refusal::Refusal;
use crate::report::rules::{operations, restore, volumes};

impl Refusal {
    /// The commands to suggest with this refusal for the cluster `name`. They always include a
    /// command other than `explain`.
    #[must_use]
    pub fn next_commands(&self, name: &str) -> Vec<NextCommand> {
        let mut commands = self.suggested_commands.clone();
        if commands.iter().all(NextCommand::is_explain) {
            commands.insert(0, default_suggested_command(self.rule, name));
        }
        commands
    }
}

fn default_suggested_command(rule: &Rule, name: &str) -> NextCommand {
    match *rule {
        operations::TEMPLATE_BOOTSTRAPS
        | operations::KILLED_AT_STOP
        | operations::START_UNPROVEN => SpecChange::Edit.of_stateful_set(name),
        operations::UNPAUSABLE_CONTROLLER => {
            NextCommand::kubectl(&format!("describe statefulset {name}"))
        }
        operations::NO_TEMPLATE => SpecChange::Edit.of(format!("mariadb {name}")),
        operations::CANNOT_HOLD_TRAFFIC => NextCommand::kubectl("get services -o wide"),
        operations::NO_CLAIM => Verb::CreateBackup.command(name),
        volumes::ONE_POD_ONLY => Verb::ListPvcs.command(name),
        // Only the user can choose the image. The placeholder is refused before anything changes.
        operations::IMAGE_UNUSABLE
        | operations::NO_PROVIDER
        | operations::DOWNGRADE
        | restore::NEWER_BACKUP => Verb::Upgrade.command(&format!("{name} --image IMAGE")),
        _ => Verb::Status.command(name),
    }
}

#[cfg(test)]
mod tests;
