//! Child processes with a deadline.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// The exit code, output and duration of a finished child process.
#[derive(Clone, Debug)]
pub struct ProcessOutput {
    /// The exit code, or `None` if a signal ended the process.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub duration: Duration,
}

impl ProcessOutput {
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Runs `command` with `stdin` and waits until it exits. An exit code other than 0 is not an error.
///
/// # Errors
/// It cannot be started, or is not done within `timeout`, in which case it is killed.
pub fn run_with_timeout(
    mut command: Command,
    stdin: &str,
    timeout: Duration,
) -> Result<ProcessOutput> {
    let name = command_line(&command);
    let started = Instant::now();
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("`{name}` cannot be started"))?;

    let mut child_stdin = child.stdin.take().context("a child without stdin")?;
    let input = stdin.to_owned();
    // A child that does not read its input closes it: not an error of ours.
    let writer = thread::spawn(move || drop(child_stdin.write_all(input.as_bytes())));
    let stdout = spawn_collector(child.stdout.take().context("a child without stdout")?);
    let stderr = spawn_collector(child.stderr.take().context("a child without stderr")?);

    let exit = wait_for_exit(&mut child, started + timeout)?;
    let duration = started.elapsed();
    if exit.is_none() {
        child.kill().ok();
        child.wait().ok();
    }

    // Grandchildren may hold the pipes open after a kill: only a child that ended by itself is read
    // to the end.
    let Some(code) = exit else {
        bail!(
            "`{name}` was not done within {timeout:?}; its output: {}{}",
            stdout.text_so_far(),
            stderr.text_so_far()
        );
    };

    writer.join().ok();
    Ok(ProcessOutput {
        code,
        stdout: stdout.into_text(),
        stderr: stderr.into_text(),
        duration,
    })
}

/// Runs `command` with `stdin` and returns its stdout.
///
/// # Errors
/// It cannot be started, times out, or exits with a code other than 0; the error then holds its
/// output.
pub fn checked_stdout(command: Command, stdin: &str, timeout: Duration) -> Result<String> {
    let name = command_line(&command);
    let result = run_with_timeout(command, stdin, timeout)?;
    if !result.is_success() {
        bail!(
            "`{name}` ended with {:?}: {}{}",
            result.code,
            result.stderr.trim(),
            result.stdout.trim()
        );
    }
    Ok(result.stdout)
}

/// Calls `check` until it succeeds, and returns how long that took.
///
/// # Errors
/// It does not succeed within `timeout`; the error includes the last failure.
pub fn wait_until(
    description: &str,
    timeout: Duration,
    mut check: impl FnMut() -> Result<()>,
) -> Result<Duration> {
    let started = Instant::now();
    loop {
        let Err(why) = check() else {
            return Ok(started.elapsed());
        };
        if started.elapsed() >= timeout {
            return Err(why.context(format!("{description}: not so after {timeout:?}")));
        }
        thread::sleep(Duration::from_millis(300));
    }
}

/// Waits for the child and returns `Some(exit code)`, or `None` if `deadline` passes first.
fn wait_for_exit(child: &mut Child, deadline: Instant) -> Result<Option<Option<i32>>> {
    let mut pause = Duration::from_millis(2);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status.code()));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        thread::sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(20));
    }
}

/// The output of a child, collected by a thread as it arrives.
struct OutputCollector {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: thread::JoinHandle<()>,
}

impl OutputCollector {
    fn text_so_far(&self) -> String {
        self.bytes.lock().map_or_else(
            |_| String::new(),
            |bytes| String::from_utf8_lossy(&bytes).into_owned(),
        )
    }

    fn into_text(self) -> String {
        let Self { bytes, reader } = self;
        reader.join().ok();
        bytes.lock().map_or_else(
            |_| String::new(),
            |bytes| String::from_utf8_lossy(&bytes).into_owned(),
        )
    }
}

fn spawn_collector(mut stream: impl Read + Send + 'static) -> OutputCollector {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let shared_bytes = Arc::clone(&bytes);
    let reader = thread::spawn(move || {
        let mut chunk = [0; 8192];
        while let Ok(count @ 1..) = stream.read(&mut chunk) {
            let Ok(mut bytes) = shared_bytes.lock() else {
                break;
            };
            bytes.extend_from_slice(&chunk[..count]);
        }
    });
    OutputCollector { bytes, reader }
}

fn command_line(command: &Command) -> String {
    let mut words = vec![command.get_program().to_string_lossy()];
    words.extend(command.get_args().map(|word| word.to_string_lossy()));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_child_reads_its_input_and_its_output_is_returned() {
        let result = run_with_timeout(
            shell("cat; echo no >&2; exit 3"),
            "yes",
            Duration::from_secs(60),
        )
        .unwrap();
        assert_eq!(
            (result.code, result.stdout.as_str(), result.stderr.as_str()),
            (Some(3), "yes", "no\n")
        );
    }

    #[test]
    fn a_child_that_hangs_costs_its_deadline_only() {
        let started = Instant::now();
        let why = run_with_timeout(shell("sleep 60"), "", Duration::from_millis(100)).unwrap_err();
        assert!(started.elapsed() < Duration::from_secs(60));
        assert!(
            why.to_string().contains("was not done within 100ms"),
            "{why}"
        );
    }

    #[test]
    fn waiting_names_the_last_reason() {
        let why = wait_until("the sky falls", Duration::ZERO, || bail!("it is up")).unwrap_err();
        assert_eq!(
            format!("{why:#}"),
            "the sky falls: not so after 0ns: it is up"
        );
    }
}
