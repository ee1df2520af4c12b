//! Runs programs of this machine to completion. Their output is shown while they run, and quoted
//! when they fail.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, anyhow, bail};

/// How many of the last lines of a failed program are quoted.
const QUOTED_LINE_COUNT: usize = 12;

/// Runs `command` and returns its stdout; each line of its stderr goes to `on_stderr_line` at once.
///
/// # Errors
/// If the program is missing (`package` is the Debian package that provides it), or if it fails, in
/// which case its last lines are quoted.
pub fn run(
    command: &mut Command,
    package: &str,
    mut on_stderr_line: impl FnMut(&str),
) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|cause| match cause.kind() {
            ErrorKind::NotFound => anyhow!(
                "The program {name} is missing; install it with `apt-get install {package}`."
            ),
            _ => anyhow!(cause).context(format!("The program {name} cannot be started.")),
        })?;

    let stdout = child.stdout.take().context("stdout was just piped")?;
    let stderr = child.stderr.take().context("stderr was just piped")?;
    let reader = std::thread::spawn(move || {
        let mut printed = Vec::new();
        BufReader::new(stdout)
            .read_to_end(&mut printed)
            .map(|_| printed)
    });

    let mut last_lines = VecDeque::with_capacity(QUOTED_LINE_COUNT + 1);
    for line in BufReader::new(stderr).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).trim_end().to_owned();
        on_stderr_line(&line);
        last_lines.push_back(line);
        if last_lines.len() > QUOTED_LINE_COUNT {
            last_lines.pop_front();
        }
    }

    let status = child.wait()?;
    let printed = reader
        .join()
        .map_err(|_| anyhow!("The reader of the output of {name} has crashed."))??;
    if status.success() {
        return Ok(String::from_utf8_lossy(&printed).into_owned());
    }

    if last_lines.is_empty() {
        last_lines.extend(last_lines_of(&String::from_utf8_lossy(&printed)));
    }
    let command_line = short_command_line(command);
    let quoted = last_lines.make_contiguous().join("\n");
    bail!("`{command_line}` failed ({status}); its last lines:\n{quoted}");
}

fn last_lines_of(text: &str) -> Vec<String> {
    let lines: Vec<_> = text.lines().collect();
    let from = lines.len().saturating_sub(QUOTED_LINE_COUNT);
    lines[from..].iter().map(|&line| line.to_owned()).collect()
}

/// The command as it would be typed, truncated after a few words.
fn short_command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let mut text: Vec<_> = words.take(6).map(OsStr::to_string_lossy).collect();
    if command.get_args().len() > 5 {
        text.push("…".into());
    }
    text.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_stdout_and_passes_stderr_on() {
        let mut stderr_lines = Vec::new();
        let printed = run(
            Command::new("sh").args(["-c", "echo out; echo one >&2; echo two >&2"]),
            "dash",
            |line| {
                stderr_lines.push(line.to_owned());
            },
        );
        assert_eq!(printed.unwrap(), "out\n");
        assert_eq!(stderr_lines, ["one", "two"]);
    }

    #[test]
    fn a_failure_quotes_the_last_lines() {
        let failed = run(
            Command::new("sh").args(["-c", "seq 30 >&2; exit 3"]),
            "dash",
            |_| {},
        );
        let message = failed.unwrap_err().to_string();
        assert!(message.starts_with("`sh -c seq 30"), "{message}");
        assert!(message.contains("exit status: 3"), "{message}");
        assert!(message.ends_with("19\n20\n21\n22\n23\n24\n25\n26\n27\n28\n29\n30"));
    }

    #[test]
    fn a_missing_program_is_named_with_its_package() {
        let failed = run(&mut Command::new("no-such-program"), "its-package", |_| {});
        assert_eq!(
            failed.unwrap_err().to_string(),
            "The program no-such-program is missing; install it with `apt-get install its-package`."
        );
    }
}
