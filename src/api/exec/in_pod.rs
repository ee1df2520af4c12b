//! Runs scripts in the containers of servers. Each script ends with a line that confirms its
//! completion.

use std::time::Duration;

use model::containers::shell::{CLIENT_SHELL_FUNCTIONS, COMMON_SHELL_FUNCTIONS};
use model::fact::Why;

use crate::exec::script::{append_minified, shell_assignments};
use crate::exec::transfer::find_reported_cause;
use crate::exec::{ExecOutcome, ScriptRun};
use crate::permission::MayBeForbidden;
use crate::writes::ChangeFailure;
use crate::{Api, Password, PodRef};

/// The line that every script prints when it has completed. Scripts get it in the variable `$done`.
pub const DONE_LINE: &str = "kubectl-mariadb: done";
const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// How many lines of the error output of a failed script are shown.
const STDERR_LINES_IN_ERROR: usize = 3;

/// Why a script in a pod did not confirm that it completed.
#[derive(Debug, thiserror::Error)]
pub enum PodScriptError {
    #[error("{pod}: {stderr_tail} (exit code {code})")]
    Failed {
        pod: String,
        code: i32,
        stderr_tail: String,
        /// The value of the line `kubectl-mariadb: cause NAME`, if the script printed one.
        reported_cause: Option<String>,
    },
    /// The script did not run.
    #[error("{pod}: {why}")]
    NotRun { pod: String, why: Why },
    /// The connection was lost: it is unknown how far the script got, and it may still run.
    #[error("{pod}: {why}")]
    MayHaveRun { pod: String, why: Why },
}

impl MayBeForbidden for PodScriptError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::NotRun { why, .. } | Self::MayHaveRun { why, .. } => why.missing_permission(),
            Self::Failed { .. } => None,
        }
    }
}

impl PodScriptError {
    #[must_use]
    pub fn reported_cause(&self) -> Option<&str> {
        match self {
            Self::Failed { reported_cause, .. } => reported_cause.as_deref(),
            _ => None,
        }
    }

    /// Converts this error to a [`ChangeFailure`]. Use it only for scripts that are safe to repeat.
    /// `action` names the script in the message.
    pub fn into_change_failure(self, action: &str) -> ChangeFailure {
        match self {
            Self::Failed {
                code: 137,
                stderr_tail,
                ..
            } => {
                let separator = if stderr_tail.is_empty() { "" } else { ": " };
                ChangeFailure::Rejected(format!(
                    "{action} was killed (exit code 137), as happens if its pod ends or runs \
                     out of memory{separator}{stderr_tail}"
                ))
            }
            Self::Failed {
                code, stderr_tail, ..
            } => ChangeFailure::Rejected(format!(
                "{action} ended with exit code {code}: {stderr_tail}"
            )),
            Self::NotRun {
                why: Why::Forbidden(permission),
                ..
            } => ChangeFailure::Forbidden(permission),
            // `ChangeFailure::NotRun` would say that the whole step has changed nothing. But an
            // earlier part of the step, or an earlier attempt, may have.
            Self::NotRun { why, .. } => {
                ChangeFailure::OutcomeUnknown(format!("it did not run: {why}"))
            }
            Self::MayHaveRun { why, .. } => ChangeFailure::OutcomeUnknown(why.to_string()),
        }
    }
}

/// The variable assignments that precede a script, including `$done`.
pub fn script_variable_assignments(variables: &[(&str, &str)]) -> String {
    shell_assignments(&[variables, &[("done", DONE_LINE)]].concat())
}

/// Builds a script that can send SQL to the server in `pod`. It defines `variables` and
/// `functions`, and ends with `call`.
pub fn build_sql_script(
    api: &Api,
    pod: &PodRef,
    variables: &[(&str, &str)],
    functions: &[&str],
    call: &str,
) -> String {
    let password = api.password_for(pod);
    let password = password.as_deref().map_or("", Password::reveal);
    build_plain_script(
        &[
            &[
                ("given", password),
                ("known_login", &api.known_login(pod)),
                ("given_user", api.db_user().unwrap_or_default()),
            ],
            variables,
        ]
        .concat(),
        &[&[CLIENT_SHELL_FUNCTIONS], functions].concat(),
        call,
    )
}

/// Builds a script that sends no SQL. It defines `variables` and `functions`, and ends with `call`.
pub fn build_plain_script(variables: &[(&str, &str)], functions: &[&str], call: &str) -> String {
    let mut script = script_variable_assignments(variables);
    for functions in [&[COMMON_SHELL_FUNCTIONS], functions].concat() {
        append_minified(&mut script, functions);
    }
    script.push_str(call);
    script.push_str("\n--go\n");
    script
}

/// Runs a script, and returns its stdout as text.
pub async fn run_script_for_text(
    api: &Api,
    pod: &PodRef,
    script: &str,
    limit: Duration,
) -> Result<String, PodScriptError> {
    let stdout = run_script(api, pod, script, limit).await?;
    Ok(String::from_utf8_lossy(&stdout).into_owned())
}

/// Runs a script that was built by [`build_sql_script`] or [`build_plain_script`], and returns its
/// stdout.
pub async fn run_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    limit: Duration,
) -> Result<Vec<u8>, PodScriptError> {
    let script = ScriptRun {
        script: script.to_owned(),
        last_line: DONE_LINE,
        limit,
        max_output: MAX_OUTPUT_BYTES,
    };
    match Box::pin(script.run(api, pod)).await {
        ExecOutcome::OutputComplete { stdout }
        | ExecOutcome::Exited {
            code: 0, stdout, ..
        } => Ok(stdout),
        ExecOutcome::Exited { code, stderr, .. } => {
            let stderr_text = String::from_utf8_lossy(&stderr);
            // While a server sends a copy, it prints lines with a single dot.
            let lines: Vec<&str> = stderr_text
                .lines()
                .map(str::trim)
                .filter(|line| !matches!(*line, "" | ".") && find_reported_cause(line).is_none())
                .collect();
            Err(PodScriptError::Failed {
                pod: pod.name.clone(),
                code,
                stderr_tail: lines[lines.len().saturating_sub(STDERR_LINES_IN_ERROR)..].join("; "),
                reported_cause: find_reported_cause(&stderr_text).map(str::to_owned),
            })
        }
        ExecOutcome::NotRun(why) => Err(PodScriptError::NotRun {
            pod: pod.name.clone(),
            why,
        }),
        ExecOutcome::MayHaveRun(why) => Err(PodScriptError::MayHaveRun {
            pod: pod.name.clone(),
            why,
        }),
    }
}
