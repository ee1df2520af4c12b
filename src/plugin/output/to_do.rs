//! What a finding or a refusal leaves to the user, where no command helps.

use diagnose::report::arrows::only_shows;
use diagnose::report::finding::Rule;

use super::command_line::{TextPart, split_at_commands};

/// What the user has to do about `rule` in the cluster `name`, if none of `commands` does anything.
#[must_use]
pub fn to_do(rule: &Rule, name: &str, commands: &[String]) -> Option<String> {
    let remedy = rule.remedy()?;
    let with_name = split_at_commands(&remedy).map(|part| match part {
        TextPart::Command(line) if !line.contains(" pvc NAME") && !line.contains(" job NAME") => {
            format!("`{}`", line.replacen(" NAME", &format!(" {name}"), 1))
        }
        TextPart::Command(line) => format!("`{line}`"),
        TextPart::Prose(prose) => prose.to_owned(),
    });
    (commands.iter().all(|it| only_shows(it))).then(|| with_name.collect())
}
