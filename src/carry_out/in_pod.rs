//! Scripts in the containers of servers. Each one ends with a line that confirms its completion.

use std::time::Duration;

use crate::api::exec::{ExecEnd, exec_until};
use crate::api::script::{CLIENT, LOADER, append, assignments};
use crate::api::writes::Denied;
use crate::api::{Api, Password, PodRef};
use crate::model::fact::Why;

/// Functions that all scripts here share.
const COMMON: &str = include_str!("common.sh");

/// The last line of the output of every script here, which has it as `$done`.
pub(super) const DONE: &str = "kubectl-mariadb: done";
const MAX_OUTPUT: usize = 1 << 20;
/// How many lines of the error output of a failed script are shown.
const LINES: usize = 3;

/// Why the completion of a script is not confirmed.
pub(super) enum Broken {
    Failed {
        code: i32,
        said: String,
    },
    NeverRan(Why),
    /// It is unknown how far it came, and it may still run.
    Lost(Why),
}

impl Broken {
    /// The failure of `what`, for a script that can be repeated without harm.
    pub(super) fn denied(self, what: &str) -> Denied {
        match self {
            Self::Failed { code, said } => {
                Denied::Refused(format!("{what} ended with exit code {code}: {said}"))
            }
            Self::NeverRan(why) => Denied::Lost(format!("it did not run: {why}")),
            Self::Lost(why) => Denied::Lost(why.to_string()),
        }
    }

    pub(super) fn why(self, pod: &str) -> Why {
        Why::Failed(match self {
            Self::Failed { code, said } => format!("{pod}: {said} (exit code {code})"),
            Self::NeverRan(why) | Self::Lost(why) => format!("{pod}: {why}"),
        })
    }
}

/// The assignments of variables, which precede a script.
pub(super) fn settings(own: &[(&str, &str)]) -> String {
    assignments(&[own, &[("done", DONE)]].concat())
}

/// A script that finds the server of a container as its own account, with more `functions`, and ends with `call`.
pub(super) fn script(api: &Api, own: &[(&str, &str)], functions: &[&str], call: &str) -> String {
    let given = api.password().map(Password::reveal).unwrap_or_default();
    plain_script(
        &[&[("given", given), ("given_user", "")], own].concat(),
        &[&[CLIENT], functions].concat(),
        call,
    )
}

/// A script that sends no SQL.
pub(super) fn plain_script(own: &[(&str, &str)], functions: &[&str], call: &str) -> String {
    let mut script = settings(own);
    for functions in [&[COMMON], functions].concat() {
        append(&mut script, functions);
    }
    script.push_str(call);
    script.push_str("\n--go\n");
    script
}

/// The output of a script as text.
///
/// # Errors
/// Why it did not finish.
pub(super) async fn printed(
    api: &Api,
    pod: &PodRef,
    script: &str,
    limit: Duration,
) -> Result<String, Why> {
    let ended = run(api, pod, script.as_bytes(), limit)
        .await
        .map_err(|broken| broken.why(&pod.name))?;
    Ok(String::from_utf8_lossy(&ended).into_owned())
}

/// Runs a script that begins with its variables, and returns its output.
///
/// # Errors
/// [`Broken`].
pub(super) async fn run(
    api: &Api,
    pod: &PodRef,
    script: &[u8],
    limit: Duration,
) -> Result<Vec<u8>, Broken> {
    match exec_until(api, pod, &LOADER, script, DONE, limit, MAX_OUTPUT).await {
        ExecEnd::Complete { stdout }
        | ExecEnd::Exited {
            code: 0, stdout, ..
        } => Ok(stdout),
        ExecEnd::Exited { code, stderr, .. } => {
            let said = String::from_utf8_lossy(&stderr);
            // While a server sends a copy, it prints lines with a single dot.
            let lines: Vec<&str> = said
                .lines()
                .map(str::trim)
                .filter(|line| !matches!(*line, "" | "."))
                .collect();
            Err(Broken::Failed {
                code,
                said: lines[lines.len().saturating_sub(LINES)..].join("; "),
            })
        }
        ExecEnd::Refused(why) => Err(Broken::NeverRan(why)),
        ExecEnd::Lost(why) => Err(Broken::Lost(why)),
    }
}
