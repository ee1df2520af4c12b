//! Kills sessions of one server.

use std::collections::BTreeSet;
use std::time::Duration;

use api::{Api, PodRef};
use model::fact::Why;
use model::failure::{Failure, FailureKind};

use api::exec::in_pod::{PodScriptError, build_sql_script, run_script_for_text};

const KILL_TIMEOUT: Duration = Duration::from_secs(30);

const KILL_COMMAND: &str = "find_server; find_client && find_socket && log_in; \
                            printf '%s\\n' \"$statements\" | query && echo \"$done\"";

/// Runs the statement of `diagnose::servers::sessions::kill::kill_statement`, and returns the ids of the
/// sessions that it has killed.
///
/// This is a script, because the queries with which a `SqlConnection` follows its session would
/// wait for a blocked applier if the server has `wsrep_sync_wait`.
pub async fn kill_sessions(
    api: &Api,
    pod: &PodRef,
    is_galera: bool,
    statement: &str,
) -> Result<BTreeSet<u64>, Failure> {
    let no_sync_wait = if is_galera {
        "SET SESSION wsrep_sync_wait=0;"
    } else {
        ""
    };
    let statements = format!("{no_sync_wait}\nDELIMITER //\n{statement}//");
    let script = build_sql_script(api, pod, &[("statements", &statements)], &[], KILL_COMMAND);

    match run_script_for_text(api, pod, &script, KILL_TIMEOUT).await {
        Ok(output) => Ok(output.lines().filter_map(|id| id.parse().ok()).collect()),
        Err(error) => Err(match &error {
            PodScriptError::NotRun { why, .. } => {
                let is_forbidden = matches!(why, Why::Forbidden(_));
                let kind = if is_forbidden {
                    FailureKind::Forbidden
                } else {
                    FailureKind::Other
                };
                Failure::new(kind, format!("no session was killed on {error}"))
            }
            _ => Failure::other(format!(
                "it is unknown which sessions were killed on {error}"
            )),
        }),
    }
}
