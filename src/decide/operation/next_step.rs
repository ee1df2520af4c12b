//! The next step after a refusal that names none of its own (safety H2).

use crate::decide::finding::{NextCommand, Rule};
use crate::decide::rules::{operations, restore, volumes};

use super::plan::Refusal;

impl Refusal {
    /// The commands to print for the cluster `name`. At least one of them is not `explain`.
    #[must_use]
    pub fn next_commands(&self, name: &str) -> Vec<NextCommand> {
        let mut commands = self.by_hand.clone();
        if commands.iter().all(NextCommand::is_explain) {
            commands.insert(0, default_command(self.rule, name));
        }
        commands
    }
}

fn default_command(rule: &Rule, name: &str) -> NextCommand {
    match *rule {
        operations::BOOTSTRAPS | operations::KILLED_AT_STOP | operations::START_UNPROVEN => {
            NextCommand::kubectl(&format!("edit statefulset {name}"))
        }
        operations::OWNED | operations::OPENS_ITSELF => {
            NextCommand::kubectl(&format!("describe statefulset {name}"))
        }
        operations::NO_TEMPLATE => NextCommand::kubectl(&format!("edit mariadb {name}")),
        operations::CLIENTS_LED => NextCommand::kubectl("get services -o wide"),
        operations::NO_CLAIM => NextCommand::plugin(&format!("backup create {name}")),
        volumes::ONE_POD_ONLY => NextCommand::plugin(&format!("pvc list {name}")),
        // Only the user can choose the image. The placeholder is refused before anything changes.
        operations::IMAGE_UNUSABLE
        | operations::NO_PROVIDER
        | operations::DOWNGRADE
        | restore::NEWER_BACKUP => NextCommand::plugin(&format!("upgrade {name} --image IMAGE")),
        _ => NextCommand::plugin(&format!("status {name}")),
    }
}

#[cfg(test)]
mod tests {
    use crate::decide::catalog;
    use crate::decide::finding::NextCommand;

    use super::Refusal;

    #[test]
    fn explain_is_never_the_only_command_of_a_refusal() {
        for rule in catalog() {
            let bare = Refusal::new(rule, "refused");
            let explained = bare.clone().plugin(&format!("explain {}", rule.code));

            for refusal in [bare, explained] {
                assert!(!refusal.next_commands("db")[0].is_explain(), "{refusal:?}");
            }
        }
    }

    #[test]
    fn a_refusal_with_a_command_of_its_own_gets_no_other() {
        let refusal = Refusal::new(catalog()[0], "refused").plugin("start db");
        assert_eq!(
            refusal.next_commands("db"),
            [NextCommand::plugin("start db")]
        );
    }
}
