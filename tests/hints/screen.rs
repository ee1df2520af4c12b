//! What a user reads in the output of a command.

use crate::support::program::after_arrow;

/// A finding on the screen of `status`.
pub struct PrintedFinding<'a> {
    pub code: &'a str,
    /// Summary, evidence and commands.
    pub text: &'a str,
}

/// The findings of `status`, in the printed order. Each ends where a line is not indented.
pub fn findings(stdout: &str) -> Vec<PrintedFinding<'_>> {
    let mut starts: Vec<usize> = (stdout.match_indices('\n').map(|(at, _)| at + 1))
        .filter(|start| !stdout[*start..].starts_with(' '))
        .collect();
    starts.push(stdout.len());

    let blocks = starts.windows(2).map(|pair| &stdout[pair[0]..pair[1]]);
    blocks.filter_map(parse_finding).collect()
}

/// The first paragraph of `status`. It may be the summary of a finding that then has only its title.
pub fn verdict(stdout: &str) -> &str {
    let mut starts = stdout.match_indices('\n').map(|(at, _)| at + 1);
    let end = starts.find(|start| !stdout[*start..].starts_with(' '));
    &stdout[..end.unwrap_or(stdout.len())]
}

/// The number of lines that a text takes on a terminal of 80 columns.
pub fn height(text: &str) -> usize {
    let heights = text
        .lines()
        .map(|line| line.chars().count().div_ceil(80).max(1));
    heights.sum()
}

fn parse_finding(text: &str) -> Option<PrintedFinding<'_>> {
    let mut words = text.split_whitespace();
    let severity = words.next()?;
    let code = words.next()?;
    (["error", "warning", "info"].contains(&severity) && code.starts_with("MDB"))
        .then_some(PrintedFinding { code, text })
}

/// The commands after `→`.
pub fn listed_commands(text: &str) -> Vec<String> {
    text.lines()
        .filter_map(after_arrow)
        .map(str::to_owned)
        .collect()
}

/// The first command in the hint of a failure.
pub fn hinted_command(stderr: &str) -> Option<String> {
    let hint = stderr.lines().find(|line| line.starts_with("hint:"))?;
    let command = &hint[hint.find("kubectl ")?..];
    command.split([';', '`']).next().map(str::to_owned)
}

/// The commands that prose quotes, except those that only name a command.
pub fn quoted_commands(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("`kubectl ")
        .filter_map(|(start, _)| text[start + 1..].split('`').next())
        .filter(|command| command.split(' ').count() > 2 && *command != "kubectl mariadb stop")
}

/// What a command was waiting for when it was ended.
pub fn last_wait(stderr: &str) -> &str {
    let after_last = stderr.rsplit_once("waiting: ").map_or("", |(_, rest)| rest);
    after_last.split("\nerror:").next().unwrap_or_default()
}
