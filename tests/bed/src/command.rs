//! Helpers for running external programs.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, bail};

/// Builds a command from `words`, of which the first is the program.
///
/// # Panics
/// If `words` is empty.
#[must_use]
pub fn new_command<S: AsRef<std::ffi::OsStr>>(words: &[S]) -> Command {
    let (program, args) = words.split_first().expect("a command has a first word");
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null());
    command
}

/// Runs `command` to completion and returns its standard output without trailing newlines.
///
/// # Errors
/// If it cannot be started or fails; the message holds the command line and its output.
pub fn run_checked(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("`{}` cannot be started", command_line(command)))?;
    stdout_if_success(command, &output)
}

/// Runs `command` with `input` on stdin and returns its standard output without trailing newlines.
///
/// # Errors
/// If it cannot be started or fails; the message holds the command line and its output.
pub fn run_with_input(command: &mut Command, input: &str) -> Result<String> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("`{}` cannot be started", command_line(command)))?;

    let mut stdin = child.stdin.take().expect("stdin is piped");
    // A command that exits before it has read everything reports the reason itself.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);

    stdout_if_success(command, &child.wait_with_output()?)
}

fn stdout_if_success(command: &Command, output: &Output) -> Result<String> {
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let stderr = stderr.trim();
        let stderr = if stderr.is_empty() {
            "no message"
        } else {
            stderr
        };
        bail!(
            "`{}` failed ({}): {stderr}",
            command_line(command),
            output.status
        );
    }
    let stdout = String::from_utf8_lossy(&output.stdout);
    Ok(stdout.trim_end_matches('\n').to_owned())
}

/// The command line as a user would type it.
#[must_use]
pub fn command_line(command: &Command) -> String {
    std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_command_and_its_output() {
        let ok = run_checked(&mut new_command(&["sh", "-c", "echo a; echo b"])).unwrap();
        assert_eq!(ok, "a\nb");
        let failed =
            run_checked(&mut new_command(&["sh", "-c", "echo no >&2; exit 3"])).unwrap_err();
        assert_eq!(
            failed.to_string(),
            "`sh -c echo no >&2; exit 3` failed (exit status: 3): no"
        );
        let absent = run_checked(&mut new_command(&["/absent"])).unwrap_err();
        assert_eq!(absent.to_string(), "`/absent` cannot be started");
    }

    #[test]
    fn input_is_read_to_its_end() {
        assert_eq!(
            run_with_input(&mut new_command(&["cat"]), "x\n").unwrap(),
            "x"
        );
    }
}
