//! The meaning of a line that is typed at the prompt.

/// The meaning of a line that the user typed in the SQL shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShellInput {
    Quit,
    Help,
    /// Discard the lines typed so far.
    Clear,
    Empty,
    /// Text to append to the current statement.
    Sql(String),
}

/// Interprets one line typed at the prompt. `pending` holds the earlier lines of a statement that
/// has not ended.
#[must_use]
pub fn parse_shell_line(pending: &str, line: &str) -> ShellInput {
    let trimmed = line.trim();
    if trimmed.ends_with("\\c") {
        return ShellInput::Clear;
    }
    if !pending.is_empty() {
        return ShellInput::Sql(format!("{line}\n"));
    }

    match trimmed
        .trim_end_matches(';')
        .trim_end()
        .to_ascii_lowercase()
        .as_str()
    {
        "\\q" | "quit" | "exit" => ShellInput::Quit,
        "\\h" | "\\?" | "?" | "help" => ShellInput::Help,
        "" => ShellInput::Empty,
        // As in the mariadb client, `USE` is a complete statement without a delimiter.
        command if command.starts_with("use ") && !trimmed.contains([';', '\\']) => {
            ShellInput::Sql(format!("{trimmed};\n"))
        }
        _ => ShellInput::Sql(format!("{line}\n")),
    }
}

#[cfg(test)]
mod tests;
