//! What the logs of a rehearsal prove. A failure counts only if the missing data, network and
//! memory of the rehearsal cannot explain it.

use std::collections::BTreeMap;
use std::path::Path;

use model::containers::start_failure::{LoggedFailureCause, parse_start_failure, redact_log_line};

use super::Rehearsal;

/// Errors that only the text of an option can cause.
const INVALID_OPTION_ERRORS: [&str; 8] = [
    "Unknown collation",
    "is not a compiled character set",
    "is not valid for CHARACTER SET",
    "Unknown locale",
    "Unknown/unsupported storage engine",
    "Too many arguments",
    "the client rejects its option",
    "WSREP: Unrecognized parameter",
];
/// Errors of a server that has read a file, and rejects its content.
const INVALID_FILE_ERRORS: [&str; 3] = [
    "without preceding group",
    "Wrong group definition",
    "key values mismatch",
];
const SHELL_SYNTAX_ERRORS: [&str; 3] = [
    "syntax error near",
    "syntax error: unexpected",
    "Syntax error:",
];
const COMMAND_NOT_FOUND_EXIT_CODE: i32 = 127;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RehearsalOutcome {
    Passed,
    /// The member would not start, for this reason.
    Failed(String),
    /// The member would use another data directory than the one with its data.
    OtherDatadir {
        present: String,
        next: String,
    },
    /// The image cannot be pulled, for this reason.
    ImageUnavailable(String),
    /// A policy or a quota would reject the member's own next pod, or leave it too little memory.
    NotAdmitted(String),
    /// The rehearsal proves nothing, for this reason.
    Inconclusive(String),
}

/// The programs that a log reports as missing.
pub fn reported_missing_programs(log: &str) -> impl Iterator<Item = &str> {
    log.lines()
        .filter_map(|line| line.strip_prefix("kubectl-mariadb: missing: "))
}

/// The variables that the log of a passed rehearsal reports.
#[must_use]
pub fn reported_variables(log: &str) -> BTreeMap<String, String> {
    log.lines()
        .filter_map(|line| {
            line.strip_prefix("kubectl-mariadb: variable: ")?
                .split_once('=')
        })
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

impl RehearsalOutcome {
    /// Where the start program has not called the server, falls back to the check of the mounted
    /// option files, which is in `prepare_log`.
    #[must_use]
    pub fn or_unknown_option(self, prepare_log: &str) -> Self {
        match (&self, parse_start_failure(prepare_log)) {
            (Self::Inconclusive(_), Some(failure))
                if failure.cause == Some(LoggedFailureCause::UnknownSetting) =>
            {
                Self::Failed(failure.log_line)
            }
            _ => self,
        }
    }
}

impl Rehearsal {
    /// Judges the log of the server, which ends with the stage that it has reached.
    #[must_use]
    pub fn judge_server_log(&self, log: &str) -> RehearsalOutcome {
        let Some((log, stage)) = log.rsplit_once("kubectl-mariadb: result: ") else {
            return RehearsalOutcome::Inconclusive("its pod ended without a result".to_owned());
        };
        if stage.trim() == "passed" {
            return RehearsalOutcome::Passed;
        }
        if let Some(path) = stage.trim().strip_prefix("datadir ") {
            return RehearsalOutcome::OtherDatadir {
                present: self.datadir.clone(),
                next: path.to_owned(),
            };
        }
        if let Some(line) = log
            .lines()
            .find(|line| contains_any(line, &INVALID_FILE_ERRORS))
        {
            return RehearsalOutcome::Failed(redact_log_line(line));
        }

        let errors: Vec<&str> = log
            .lines()
            .filter(|line| {
                !contains_any(line, &["[Note]", "[Warning]"])
                    && contains_any(
                        line,
                        &["[ERROR]", "SSL error", "mariadbd: ", "defaults file"],
                    )
            })
            .collect();
        let Some(first) = errors.first() else {
            return RehearsalOutcome::Inconclusive(
                "the server ended without an error message".to_owned(),
            );
        };
        let cause = |line: &str| parse_start_failure(line)?.cause;
        let is_invalid_option =
            |line: &str| cause(line) == Some(LoggedFailureCause::UnknownSetting);
        let is_proven = is_invalid_option(first)
            || contains_any(first, &INVALID_OPTION_ERRORS)
            || match cause(first) {
                // The server starts without a plugin, unless it has options for it.
                Some(LoggedFailureCause::LibraryMissing)
                    if !first.contains("wsrep") && stage.trim() != "options" =>
                {
                    false
                }
                Some(LoggedFailureCause::DiskFull) => false,
                _ => self.is_named_file_faithful(first) == Some(true),
            };
        // A start script may take a value from the data directory or from DNS.
        if !is_proven || first.contains("value ''") {
            return RehearsalOutcome::Inconclusive(redact_log_line(first));
        }

        let further = errors[1..].iter().filter(|line| is_invalid_option(line));
        let lines: Vec<String> = [first]
            .into_iter()
            .chain(further)
            .map(|line| redact_log_line(line))
            .collect();
        RehearsalOutcome::Failed(lines.join("; "))
    }

    /// Judges a container that has ended before the server was called.
    #[must_use]
    pub fn judge_early_exit(&self, container: &str, exit_code: i32, log: &str) -> RehearsalOutcome {
        let syntax_error = log
            .lines()
            .find(|line| contains_any(line, &SHELL_SYNTAX_ERRORS));
        let line = syntax_error
            .map(redact_log_line)
            .or_else(|| Some(parse_start_failure(log)?.log_line));
        let line = line.unwrap_or_else(|| "no message".to_owned());
        let lacks_program = exit_code == COMMAND_NOT_FOUND_EXIT_CODE
            && self.is_named_file_faithful(&line) != Some(false);

        let why = format!("container {container} ended with exit code {exit_code}: {line}");
        if lacks_program || syntax_error.is_some() {
            RehearsalOutcome::Failed(why)
        } else {
            RehearsalOutcome::Inconclusive(why)
        }
    }

    /// Whether the last file that `line` names is the same for the member. `None` if it names none.
    fn is_named_file_faithful(&self, line: &str) -> Option<bool> {
        let mut words = line.rsplit([' ', '\'', '"', ':', ',']);
        let file = words.find(|word| word.starts_with('/') && !word.ends_with("/mariadbd"))?;
        // Of nested folders, the innermost sorts last.
        let (_, is_faithful) = self
            .is_faithful_by_path
            .iter()
            .rfind(|(folder, _)| Path::new(file).starts_with(folder))?;
        Some(*is_faithful)
    }
}

fn contains_any(line: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| line.contains(phrase))
}
