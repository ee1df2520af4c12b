//! The shell that the plugin keeps in a container. Each of its programs looks like an exec of the
//! script loader.

use api::exec::script::SCRIPT_LOADER_ARGV;
use tokio::sync::oneshot;

use super::{ExecHandler, FakeExec, FakeResponse};

const SCRIPT_ENDS: [&[u8]; 2] = [b"' </dev/null; exit\n", b"'; exit\n"];

pub(super) struct ShellProgram {
    pub key: String,
    pub has_input: bool,
    way_back: oneshot::Sender<FakeExec>,
}

impl ShellProgram {
    pub(super) async fn end(self, mut exec: FakeExec, code: i32) {
        exec.write_stdout(format!("{} {code}\n", self.key)).await;
        exec.write_stderr(format!("{}\n", self.key)).await;
        self.way_back.send(exec).ok();
    }
}

/// Runs `handler` for the command of an exec, or for each program if that is the kept shell.
pub(super) async fn run(
    mut exec: FakeExec,
    handler: ExecHandler,
    respond_again: impl Fn() -> FakeResponse + Send,
) {
    if exec.argv != SCRIPT_LOADER_ARGV {
        return handler(exec).await;
    }
    let first = exec.read_available().await.unwrap_or_default();
    let is_shell = first.starts_with(b"shell_key=");
    exec.stdin_buffer = first.into();
    if !is_shell {
        return handler(exec).await;
    }

    let script = exec.read_script().await;
    let (_, key) = script.lines().next().unwrap().split_once('=').unwrap();
    let mut first_handler = Some(handler);
    while let Some(line) = exec.read_line().await {
        let Some(request @ (" script" | " session" | " last")) = line.strip_prefix(key) else {
            continue;
        };
        if request == " script" {
            unquote_script(&mut exec).await;
        }

        let handler = match first_handler
            .take()
            .map_or_else(&respond_again, FakeResponse::Exec)
        {
            FakeResponse::Exec(handler) => handler,
            FakeResponse::Hang => return exec.hang().await,
            // The pod is gone, and its shells have ended with it.
            FakeResponse::Error(404, _) => return exec.exit(137).await,
            _ => return exec.close().await,
        };
        if request == " last" {
            return handler(exec).await;
        }

        let (way_back, returned) = oneshot::channel();
        exec.program = Some(ShellProgram {
            key: key.to_owned(),
            has_input: request == " session",
            way_back,
        });
        handler(exec).await;
        match returned.await {
            Ok(same) => exec = same,
            Err(_) => return,
        }
    }
    exec.exit(0).await;
}

/// Replaces the command that evaluates a script by that script, as the loader would get it.
async fn unquote_script(exec: &mut FakeExec) {
    let mut command = Vec::new();
    while !SCRIPT_ENDS.iter().any(|end| command.ends_with(end)) {
        let Some(bytes) = exec.read_available().await else {
            return;
        };
        command.extend(bytes);
    }
    let command = String::from_utf8(command).unwrap();
    let (input, script) = match command.strip_prefix("printf %s '") {
        Some(piped) => piped.split_once("' |\neval '").unwrap(),
        None => ("", command.strip_prefix("eval '").unwrap()),
    };
    let (script, _) = script.rsplit_once('\'').unwrap();
    let loaded = format!("{script}\n--go\n{input}").replace(r"'\''", "'");
    exec.stdin_buffer = loaded.into_bytes().into();
}
