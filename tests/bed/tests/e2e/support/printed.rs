//! A user who runs the commands that the plugin prints, until the cluster is healthy.

use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::run::{checked_stdout, wait_until};
use serde_json::Value;

use super::cell::{Cell, CommandFailure, writable_ordinal};
use super::data::items;
use crate::stage::DEFAULT_WAIT_TIMEOUT;

const MAX_COMMANDS: usize = 16;
/// How long the cluster may stay unhealthy while the plugin prints no new command.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a command that has run may take to show its effect. If it is still printed then, it is
/// required once more.
const REPEAT_DELAY: Duration = Duration::from_secs(20);
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);
const STATUS_INTERVAL: Duration = Duration::from_secs(3);

const PLUGIN_PREFIX: &str = "kubectl mariadb ";
/// Commands that only show something.
const READING_COMMANDS: [&str; 9] = [
    "kubectl mariadb top",
    "kubectl mariadb explain",
    "kubectl mariadb status",
    "kubectl mariadb wait",
    "kubectl mariadb operation show",
    "kubectl mariadb pvc list",
    "kubectl describe",
    "kubectl get",
    "kubectl logs",
];
/// Commands of the plugin that ask no question, and have no `--yes`.
const COMMANDS_WITHOUT_QUESTION: [&str; 2] = ["sql", "backup"];

/// Runs the first new command that `result` prints, then that of its own result or refusal, and
/// otherwise that of `status`. Ends when the cluster is healthy.
pub fn follow_printed_commands(cell: &Cell<'_>, result: &Value) -> Result<()> {
    let mut succeeded: Vec<String> = Vec::new();
    let mut next = first_new_command(result, &succeeded);

    for _ in 0..MAX_COMMANDS {
        if next.is_none() {
            next = next_command_of_status(cell, &succeeded)?;
        }
        let Some(command) = next else { return Ok(()) };

        eprintln!("            {}: {command}", cell.stage.test_name);
        next = match run_printed_command(cell, &command) {
            Ok(result) => {
                if command.starts_with("kubectl mariadb switchover") {
                    cell.redirect_writers();
                }
                succeeded.push(command);
                first_new_command(&result, &succeeded)
            }
            Err(why) => {
                // A refusal that asks for a decision prints the command that makes it.
                let refusal = why
                    .downcast_ref::<CommandFailure>()
                    .filter(|failure| failure.document["kind"] == "Refusal");
                let way_on = refusal
                    .and_then(|refusal| first_new_command(&refusal.document, &succeeded))
                    .filter(|way_on| *way_on != command);
                Some(way_on.ok_or(why)?)
            }
        };
    }
    next_command_of_status(cell, &succeeded).and_then(|next| {
        ensure!(next.is_none(), "not healthy after {succeeded:#?}");
        Ok(())
    })
}

/// Waits until the cluster is healthy (`None`), or until `status` prints a new command.
fn next_command_of_status(cell: &Cell<'_>, succeeded: &[String]) -> Result<Option<String>> {
    let start = Instant::now();
    loop {
        let (status, verdict) = match cell.run_on_cluster(&["status"]) {
            Ok(status) => (status, Ok(())),
            Err(why) => match why.downcast_ref::<CommandFailure>() {
                Some(failure) => (failure.document.clone(), Err(why)),
                None => return Err(why),
            },
        };
        let Err(problem) = verdict.and_then(|()| ensure_all_attached(cell)) else {
            return Ok(None);
        };

        let excluded = if start.elapsed() < REPEAT_DELAY {
            succeeded
        } else {
            &[]
        };
        let command = items(&status["findings"])
            .filter(|finding| finding["severity"] != "info")
            .find_map(|finding| first_new_command(finding, excluded));
        if command.is_some() {
            return Ok(command);
        }
        if start.elapsed() > SETTLE_TIMEOUT {
            return Err(problem.context(format!("no new command after {succeeded:#?}")));
        }
        thread::sleep(STATUS_INTERVAL);
    }
}

/// Checks that one server is writable, and that all others replicate.
fn ensure_all_attached(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    cluster.check_health()?;

    let primary = writable_ordinal(cluster)?;
    for replica in cluster.shape.ordinals().filter(|other| *other != primary) {
        cluster
            .replication_source(replica)?
            .with_context(|| format!("{} has no source", cluster.shape.pod_name(replica)))?;
    }
    Ok(())
}

/// The first command in `next` of a result or finding that changes something, and has not run yet.
fn first_new_command(document: &Value, succeeded: &[String]) -> Option<String> {
    // Several switchovers are alternatives, of which the first is recommended.
    let mut has_switchover = false;
    items(&document["next"])
        .filter_map(Value::as_str)
        .filter(|line| {
            !line.contains(" switchover ") || !std::mem::replace(&mut has_switchover, true)
        })
        .filter(|line| !READING_COMMANDS.iter().any(|start| line.starts_with(start)))
        .map(str::to_owned)
        .find(|line| !succeeded.contains(line))
}

/// Runs a line as a shell would, and answers the plugin's question with yes. Returns the plugin's
/// document, or `null` for another program.
fn run_printed_command(cell: &Cell<'_>, line: &str) -> Result<Value> {
    let Some(arguments) = line.strip_prefix(PLUGIN_PREFIX) else {
        let kubectl = cell.cluster().bed.kubectl(&[]);
        let words = std::iter::once(kubectl.get_program()).chain(kubectl.get_args());
        let words: Vec<String> = words.map(|word| format!("'{}'", word.display())).collect();
        let script = format!("kubectl() {{ {} \"$@\"; }}\n{line}", words.join(" "));
        run_shell(cell, &script)?;
        // If the rollout is stuck, it is for `status` to say how to continue.
        wait_for_rollouts(cell).ok();
        return Ok(Value::Null);
    };

    let words = run_shell(cell, &format!("printf '%s\\0' {arguments}"))?;
    let mut args: Vec<&str> = words.split_terminator('\0').collect();
    let is_confirmed = args.iter().any(|arg| ["--yes", "-y"].contains(arg));
    if !is_confirmed && !COMMANDS_WITHOUT_QUESTION.contains(&args[0]) {
        args.push("--yes");
    }
    cell.run_as_given(&args)
}

/// Waits until Kubernetes has applied the pod template of every StatefulSet.
fn wait_for_rollouts(cell: &Cell<'_>) -> Result<Duration> {
    wait_until("the rollout has ended", ROLLOUT_TIMEOUT, || {
        for set in items(&cell.cluster().get_object("statefulset")?["items"]) {
            let status = &set["status"];
            ensure!(
                status["observedGeneration"] == set["metadata"]["generation"]
                    && status["currentRevision"] == status["updateRevision"],
                "{status}"
            );
        }
        Ok(())
    })
}

fn run_shell(cell: &Cell<'_>, script: &str) -> Result<String> {
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", script])
        .current_dir(&cell.stage.artifacts_folder);
    checked_stdout(shell, "", 2 * DEFAULT_WAIT_TIMEOUT)
}
