//! How the suggested commands of one screen relate: as a sequence, as a choice, or as further reading.

/// How a command follows those above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// It is the only command.
    Only,
    First,
    Then,
    Either,
    Or,
    /// It only shows more, and nothing depends on it.
    See,
}

impl Link {
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Only => "",
            Self::First => "first",
            Self::Then => "then",
            Self::Either => "either",
            Self::Or => "or",
            Self::See => "see",
        }
    }
}

/// Commands that answer the same question, so that the user runs only one of them. Commands for
/// one member, such as `rebuild`, are run for each.
const CHOICES: &[&[&str]] = &[
    &["operation resume", "operation abort", "upgrade"],
    &["binlog purge", "pvc expand", "pvc move"],
    &["galera recover", "galera bootstrap"],
    &["restore", "kubectl delete pvc"],
    &["top", "sql"],
    &["failover"],
    &["kill"],
    &["pvc prune"],
    &["scale"],
    &["start"],
    &["switchover"],
];

const SHOWING_COMMANDS: &[&str] = &[
    "backup list",
    "backup show",
    "doctor",
    "explain",
    "galera grastate",
    "kubectl auth",
    "kubectl describe",
    "kubectl get",
    "kubectl logs",
    "kubectl top",
    "logs",
    "operation show",
    "password check",
    "pvc list",
    "pvc usage",
    "status",
    "top",
];

fn is_one_of(line: &str, commands: &[&str]) -> bool {
    let line = line.strip_prefix("kubectl mariadb ").unwrap_or(line);
    let mut rests = commands.iter().filter_map(|it| line.strip_prefix(it));
    rests.any(|rest| rest.is_empty() || rest.starts_with(' '))
}

/// Whether a command line neither changes nor saves anything.
#[must_use]
pub fn only_shows(line: &str) -> bool {
    let is_query = is_one_of(line, &["sql"]) && !line.contains(" --write");
    is_query || (is_one_of(line, SHOWING_COMMANDS) && !line.contains(" > "))
}

fn is_choice(earlier: &str, line: &str) -> bool {
    let are_both = |commands: &[&str]| is_one_of(earlier, commands) && is_one_of(line, commands);
    // Giving up makes room for another command, and statements or deletions add up.
    let is_step = (earlier.contains(" --give-up") && !is_one_of(line, &["operation"]))
        || are_both(&["sql", "kubectl"]);
    let goes_back = line.contains(" --roll-back") || line.contains(" rollout undo ");
    goes_back || (!is_step && CHOICES.iter().any(|it| are_both(it)))
}

/// The link of each of the command lines.
#[must_use]
pub fn link_commands(lines: &[String]) -> Vec<Link> {
    let link = |(index, line): (usize, &String)| match index {
        _ if lines.len() == 1 => Link::Only,
        _ if lines[index..].iter().all(|it| only_shows(it)) => Link::See,
        0 if is_choice(line, &lines[1]) => Link::Either,
        0 => Link::First,
        _ if lines[..index].iter().any(|it| is_choice(it, line)) => Link::Or,
        _ => Link::Then,
    };
    lines.iter().enumerate().map(link).collect()
}

#[cfg(test)]
mod tests;
