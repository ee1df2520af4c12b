//! What a finding or a refusal leaves to the user, where no command helps.

use diagnose::report::command::NextCommand;
use diagnose::report::finding::Rule;

use super::command_line::{TextPart, split_at_commands};

/// What the user has to do about `rule` in the cluster `name`, if none of `commands` does anything.
#[must_use]
pub fn to_do(rule: &Rule, name: &str, commands: &[NextCommand]) -> Option<String> {
    let remedy = rule.remedy()?;
    commands
        .iter()
        .all(NextCommand::only_shows)
        .then(|| with_cluster_name(&remedy, name))
}

/// Puts `name` in place of `NAME` in the commands that `text` quotes.
#[must_use]
pub fn with_cluster_name(text: &str, name: &str) -> String {
    let with_name = split_at_commands(text).map(|part| match part {
        TextPart::Command(line) if !line.contains(" pvc NAME") && !line.contains(" job NAME") => {
            format!("`{}`", line.replacen(" NAME", &format!(" {name}"), 1))
        }
        TextPart::Command(line) => format!("`{line}`"),
        TextPart::Prose(prose) => prose.to_owned(),
    });
    with_name.collect()
}
