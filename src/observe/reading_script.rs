//! Runs a script that only reads in a container.

use std::time::Duration;

use api::exec::script::{append_minified, shell_assignments};
use api::exec::{ExecOutcome, ScriptRun};
use api::{Api, PodRef};
use model::fact::Why;

const END_LINE: &str = "kubectl-mariadb: end";
const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// Defines `variables` and `functions`, calls the function `call`, and returns its output.
pub(super) async fn read_with_script(
    api: &Api,
    pod: &PodRef,
    variables: &[(&str, &str)],
    (functions, call): (&[&str], &str),
    limit: Duration,
) -> Result<String, Why> {
    let mut script = shell_assignments(
        &[
            variables,
            &[("end", END_LINE), ("known_login", &api.known_login(pod))],
        ]
        .concat(),
    );
    for text in functions {
        append_minified(&mut script, text);
    }
    script.push_str(&format!("{call}\n--go\n"));

    let script = ScriptRun {
        script,
        last_line: END_LINE,
        limit,
        max_output: MAX_OUTPUT_BYTES,
    };
    match Box::pin(script.read(api, pod)).await {
        ExecOutcome::OutputComplete { stdout } => Ok(String::from_utf8_lossy(&stdout).into_owned()),
        ExecOutcome::Exited { code, stderr, .. } => Err(Why::Failed(format!(
            "reading its files ended with exit code {code}: {}",
            String::from_utf8_lossy(&stderr).trim()
        ))),
        ExecOutcome::NotRun(why) | ExecOutcome::MayHaveRun(why) => Err(why),
    }
}
