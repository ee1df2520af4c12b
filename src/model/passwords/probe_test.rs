//! Running a container's probe once more, to see why it fails.

use sql::quote::shell_quote;

use crate::passwords::ProbeKind;
use crate::passwords::denied_login::DeniedLogin;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeTest {
    pub kind: ProbeKind,
    /// Without secrets. `None` if the probe succeeds.
    pub failure: Option<String>,
    pub denial: Option<DeniedLogin>,
}

/// The words that may stand before a program.
const PREFIXES: [&str; 11] = [
    "if", "then", "else", "elif", "fi", "!", "exec", "export", "timeout", "sh", "bash",
];
const READING_PROGRAMS: [&str; 9] = [
    "[", "[[", "test", "cat", "grep", "echo", "exit", "true", "false",
];
const CLIENTS: [&str; 2] = ["mariadb", "mysql"];
const ADMIN_CLIENTS: [&str; 2] = ["mariadb-admin", "mysqladmin"];
/// The scripts of the official image and of Bitnami's.
const READING_SCRIPTS: [&str; 4] = [
    "healthcheck.sh",
    "/usr/local/bin/healthcheck.sh",
    "/opt/bitnami/scripts/mariadb/healthcheck.sh",
    "/opt/bitnami/scripts/mariadb-galera/healthcheck.sh",
];
const OPTIONS_WITH_VALUE: [&str; 5] = ["-h", "-u", "-P", "-S", "-D"];

/// Whether a probe's command is known to change nothing. Some probes promote a server, write a
/// heartbeat or count their failures, so all that is not recognized counts as a change.
#[must_use]
pub fn only_reads(command: &str) -> bool {
    let harmless = [
        "2>&1",
        ">&2",
        "2>/dev/null",
        ">/dev/null",
        "> /dev/null",
        "\"",
        "'",
    ];
    let command = harmless
        .iter()
        .fold(command.replace("$(", ";"), |text, it| text.replace(it, ""));
    !command.contains(['>', '<', '`', '('])
        && command.split([';', '|', '&', '\n']).all(is_reading_call)
}

/// The script for `sh -c` that a probe requires if it passes a variable as the password. Without a
/// shell, the client gets the name of the variable.
#[must_use]
pub fn script_for_variables(words: &[&str]) -> Option<String> {
    let program = words.first()?.rsplit('/').next()?;
    let unquoted = |word: &str| word.replace(['"', '\''], "");
    let is_password = |word: &&str| {
        ["-p$", "--password=$"]
            .iter()
            .any(|it| unquoted(word).starts_with(it))
    };
    let for_shell = |word: &&str| match unquoted(word)
        .split_once('$')
        .map(|(start, name)| (start, name.trim_matches(['(', ')', '{', '}'])))
    {
        Some((start, name))
            if name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_') =>
        {
            format!("{}\"${name}\"", shell_quote(start))
        }
        _ => shell_quote(word),
    };
    ((CLIENTS.contains(&program) || ADMIN_CLIENTS.contains(&program))
        && words.iter().any(is_password))
    .then(|| {
        let arguments = Vec::from_iter(words[1..].iter().map(for_shell));
        format!("{} {}", words[0], arguments.join(" "))
    })
}

fn is_reading_call(call: &str) -> bool {
    fn program_name(word: &str) -> &str {
        word.rsplit('/').next().unwrap_or(word)
    }
    let is_prefix = |word: &&str| {
        PREFIXES.contains(&program_name(word))
            || word.contains('=')
            || word.starts_with('-')
            || word.parse::<u32>().is_ok()
    };
    let words = Vec::from_iter(call.split_whitespace().skip_while(is_prefix));
    let Some(path) = words.first() else {
        return true;
    };
    let program = program_name(path);
    let operands = words
        .windows(2)
        .filter(|it| !OPTIONS_WITH_VALUE.contains(&it[0]));
    let operands = operands.map(|it| {
        it[1]
            .trim_start_matches("--execute=")
            .trim_start_matches("-e")
    });
    let operands = Vec::from_iter(
        operands
            .filter(|it| !it.is_empty() && !it.starts_with('-'))
            .map(str::to_ascii_lowercase),
    );
    if ADMIN_CLIENTS.contains(&program) {
        return operands.iter().all(|it| it == "ping" || it == "status");
    }
    if CLIENTS.contains(&program) {
        let is_query = operands
            .first()
            .is_some_and(|it| ["select", "show", "do"].contains(&it.as_str()));
        return is_query
            && !call.contains("--init")
            && !operands.iter().any(|it| it == "into" || it == "next");
    }
    READING_PROGRAMS.contains(&program) || READING_SCRIPTS.contains(path)
}

#[cfg(test)]
mod tests;
