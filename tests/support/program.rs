//! The whole program in this process, against a fake API server.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use kubectl_mariadb::internal::cli::{COMMON_EXITS, MANUAL_PAGES, command_with_manual};
use kubectl_mariadb::process::{Captured, Clock, Pace, Process, Terminal};

use super::server::FakeApiServer;
use super::time::{HANG_TIMEOUT, becomes_true};

/// The exit code and output of one run of the program.
pub struct RunOutput {
    pub exit_code: u8,
    pub stdout: String,
    pub stderr: String,
}

impl RunOutput {
    /// Collects the output of a run, and asserts that `docs/commands.md` lists its exit code.
    fn new(args: &[String], exit_code: u8, output: &Captured) -> Self {
        let run = Self {
            exit_code,
            stdout: output.stdout(),
            stderr: output.stderr(),
        };

        if COMMON_EXITS.iter().any(|known| known.code() == exit_code) {
            return run;
        }

        let argv = std::iter::once("kubectl-mariadb").chain(args.iter().map(String::as_str));
        let Ok(matches) = command_with_manual(80).try_get_matches_from(argv) else {
            return run;
        };
        let verbs =
            std::iter::successors(matches.subcommand(), |(_, matches)| matches.subcommand());
        let command = verbs.map(|(name, _)| name).collect::<Vec<_>>().join(" ");

        let page = MANUAL_PAGES
            .iter()
            .find(|page| page.command == command)
            .unwrap_or_else(|| panic!("{command} has no page"));
        let is_documented = page
            .exit_codes
            .iter()
            .any(|known| known.code() == exit_code);
        assert!(
            is_documented,
            "{command} ended with {exit_code}, which is not on its page\n{}{}",
            run.stdout, run.stderr
        );
        run
    }

    /// Renders the run for a snapshot, with placeholders for the server's URL and kubeconfig, which
    /// change each time.
    pub fn snapshot_text(&self, server: &FakeApiServer) -> String {
        let text = format!(
            "exit {}\n--- stdout\n{}--- stderr\n{}",
            self.exit_code, self.stdout, self.stderr
        );
        let text = text
            .replace(&server.url(), "https://api.example")
            .replace(&server.kubeconfig().display().to_string(), "KUBECONFIG");
        text.lines()
            .map(str::trim_end)
            .collect::<Vec<_>>()
            .join("\n")
    }
}

/// A program that runs in the background while the test interacts with it.
pub struct RunningProgram {
    args: Vec<String>,
    exit_receiver: tokio::sync::oneshot::Receiver<u8>,
    output: Captured,
    keys: mpsc::Sender<u8>,
    is_stdout_closed: Arc<AtomicBool>,
}

/// A stdin that yields the keys that the test presses, and ends when the sender is dropped.
struct KeyboardInput(mpsc::Receiver<u8>);

impl Read for KeyboardInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Ok(key) = self.0.recv() else { return Ok(0) };
        buffer[0] = key;
        Ok(1)
    }
}

/// A stdout that fails with a broken pipe once the test has closed it.
struct ClosablePipe(Box<dyn Write + Send>, Arc<AtomicBool>);

impl Write for ClosablePipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.1.load(Ordering::SeqCst) {
            Err(io::ErrorKind::BrokenPipe.into())
        } else {
            self.0.write(bytes)
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn to_owned_args(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

/// Starts `kubectl mariadb ARGS` in the background with a running clock. With `is_terminal`, it has
/// a keyboard and a terminal of 80 columns and 40 lines.
pub fn start_plugin(server: &FakeApiServer, args: &[&str], is_terminal: bool) -> RunningProgram {
    let terminal = Terminal {
        stdin_is: is_terminal,
        stdout_is: is_terminal,
        ..Terminal::default()
    };
    start_at(server, args, terminal)
}

/// Starts the program in the background at a terminal at which it can ask questions.
pub fn start_with_prompts(server: &FakeApiServer, args: &[&str]) -> RunningProgram {
    let terminal = Terminal {
        stdin_is: true,
        stderr_is: true,
        ..Terminal::default()
    };
    start_at(server, args, terminal)
}

fn start_at(server: &FakeApiServer, args: &[&str], terminal: Terminal) -> RunningProgram {
    let now: Timestamp = "2026-01-02T04:00:00Z".parse().unwrap();
    let (mut process, output) = Process::captured(args.iter().copied(), now);
    process.env.insert(
        "KUBECONFIG".into(),
        server.kubeconfig().display().to_string(),
    );
    // Tests check which completions are offered, not how fast.
    process
        .env
        .insert("KUBECTL_MARIADB_COMPLETION_TIMEOUT".into(), "1m".into());
    process.clock = Clock::Running {
        start: now,
        started_at: Instant::now(),
    };
    process.terminal = Terminal {
        width: Some(80),
        height: Some(40),
        ..terminal
    };

    let (keys, pressed) = mpsc::channel();
    process.stdin = Box::new(KeyboardInput(pressed));
    let is_stdout_closed = Arc::new(AtomicBool::new(false));
    let stdout = std::mem::replace(&mut process.stdout, Box::new(io::sink()));
    process.stdout = Box::new(ClosablePipe(stdout, Arc::clone(&is_stdout_closed)));

    let (exit_sender, exit_receiver) = tokio::sync::oneshot::channel();
    // A detached thread: a failed test does not wait for it.
    std::thread::spawn(move || exit_sender.send(kubectl_mariadb::run(process).code()));
    RunningProgram {
        args: to_owned_args(args),
        exit_receiver,
        output,
        keys,
        is_stdout_closed,
    }
}

impl RunningProgram {
    pub fn press_key(&self, key: u8) {
        self.keys.send(key).unwrap();
    }

    /// Closes the reader of stdout: the next write ends the program.
    pub fn close_stdout(&self) {
        self.is_stdout_closed.store(true, Ordering::SeqCst);
    }

    pub fn stdout(&self) -> String {
        self.output.stdout()
    }

    /// Waits until stdout or stderr contains `text`.
    pub async fn wait_for_output(&self, text: &str) {
        let has_text = || (self.output.stdout() + &self.output.stderr()).contains(text);
        assert!(
            becomes_true(has_text).await,
            "the output lacks {text:?}:\n{}\n{}",
            self.output.stdout(),
            self.output.stderr()
        );
    }

    pub async fn wait_for_exit(self) -> RunOutput {
        let exit = tokio::time::timeout(HANG_TIMEOUT, self.exit_receiver).await;
        let exit = exit
            .unwrap_or_else(|_| {
                panic!(
                    "it does not end:\n{}\n{}",
                    self.output.stdout(),
                    self.output.stderr()
                )
            })
            .unwrap();
        RunOutput::new(&self.args, exit, &self.output)
    }
}

/// Runs `kubectl mariadb ARGS` with a width of 80 columns, at the model world's fixed time (04:00
/// UTC).
pub async fn run_plugin(server: &FakeApiServer, args: &[&str]) -> RunOutput {
    run_with_stdin(server, args, "").await
}

/// Runs `kubectl mariadb ARGS` with this text on stdin.
pub async fn run_with_stdin(server: &FakeApiServer, args: &[&str], stdin: &str) -> RunOutput {
    run_configured(server, args, |process| {
        process.stdin = Box::new(std::io::Cursor::new(stdin.as_bytes().to_vec()));
    })
    .await
}

/// Runs `kubectl mariadb ARGS` at a terminal, where the user types `typed`.
pub async fn run_at_terminal(
    server: &FakeApiServer,
    args: &[&str],
    typed: &'static str,
) -> RunOutput {
    run_configured(server, args, |process| {
        process.env.insert("NO_COLOR".into(), "1".into());
        process.terminal = Terminal {
            stdin_is: true,
            stdout_is: true,
            stderr_is: true,
            width: Some(80),
            ..Terminal::default()
        };
        process.stdin = Box::new(typed.as_bytes());
    })
    .await
}

/// The shortest possible waits. No heartbeat by timer, so that the requests have a fixed order.
pub const QUICK_PACE: Pace = Pace {
    check: Duration::from_millis(1),
    settle: Duration::from_millis(1),
    beat: Duration::from_secs(20),
    silence: Duration::from_millis(300),
    // With a short lease, a slow run would repeat or skip steps.
    lease: HANG_TIMEOUT,
    patience: Duration::from_secs(2),
    reform: Duration::from_millis(300),
};

/// Runs `kubectl mariadb ARGS` with the shortest possible waits in operations.
pub async fn run_quickly(server: &FakeApiServer, args: &[&str]) -> RunOutput {
    run_at_pace(server, args, QUICK_PACE).await
}

/// Runs `kubectl mariadb ARGS` with the waits of `pace`.
pub async fn run_at_pace(server: &FakeApiServer, args: &[&str], pace: Pace) -> RunOutput {
    run_with_env(server, args, pace, &[]).await
}

/// Runs `kubectl mariadb ARGS` with the waits of `pace` and additional environment variables.
pub async fn run_with_env(
    server: &FakeApiServer,
    args: &[&str],
    pace: Pace,
    env: &[(&str, &str)],
) -> RunOutput {
    run_configured(server, args, |process| {
        process.env.extend(
            env.iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        );
        process.pace = pace;
    })
    .await
}

/// More checks than the model world takes to act on a change.
const CHECKS_UNTIL_STUCK: usize = 15;

/// Runs an operation that gets stuck, and asserts that its `--timeout` ends it. The time is up after
/// a number of checks without a change, however slow the machine is.
pub async fn run_until_timeout(server: &FakeApiServer, args: &[&str]) -> RunOutput {
    let log = server.log().clone();
    let earlier_requests = log.len();
    let is_stuck = AtomicBool::new(false);
    let clock = move || {
        if log.checks_since_last_change(earlier_requests) >= CHECKS_UNTIL_STUCK {
            is_stuck.store(true, Ordering::SeqCst);
        }
        let skipped_secs = if is_stuck.load(Ordering::SeqCst) {
            60
        } else {
            0
        };
        Instant::now() + Duration::from_secs(skipped_secs)
    };

    let run = run_configured(server, &[args, &["--timeout=60s"]].concat(), |process| {
        process.deadline_clock = Arc::new(clock);
        process.pace = QUICK_PACE;
    })
    .await;
    run.assert_progress_is_readable();
    assert_eq!(run.exit_code, 6, "{args:?}\n{}{}", run.stdout, run.stderr);
    run
}

async fn run_configured(
    server: &FakeApiServer,
    args: &[&str],
    configure: impl FnOnce(&mut Process),
) -> RunOutput {
    let now: Timestamp = "2026-01-02T04:00:00Z".parse().unwrap();
    let (mut process, captured) = Process::captured(args.iter().copied(), now);
    process.env.insert(
        "KUBECONFIG".into(),
        server.kubeconfig().display().to_string(),
    );
    process.terminal.width = Some(80);
    configure(&mut process);

    // The program has an event loop of its own.
    let exit = tokio::task::spawn_blocking(move || kubectl_mariadb::run(process).code())
        .await
        .unwrap();
    RunOutput::new(&to_owned_args(args), exit, &captured)
}

impl RunOutput {
    /// Asserts that the numbers of the steps only grow, and that no wait for a start quotes the
    /// error of the client.
    pub fn assert_progress_is_readable(&self) {
        let number_and_total = |line: &str| {
            let (number, total) = line
                .strip_prefix("[step ")?
                .split_once(']')?
                .0
                .split_once('/')?;
            number.parse::<u32>().ok().zip(total.parse::<u32>().ok())
        };

        let mut last_number = 0;
        for (number, total) in self.stderr.lines().filter_map(number_and_total) {
            assert!(last_number < number && number <= total, "{}", self.stderr);
            last_number = number;
        }

        let mut waits = self.stderr.split("waiting: ").skip(1);
        let quotes_error = |rest: &str| {
            let lines = rest.lines().enumerate();
            let is_part = |(index, line): &(usize, &str)| *index == 0 || line.starts_with("      ");
            lines
                .take_while(is_part)
                .any(|(_, line)| line.contains("2002"))
        };
        assert!(!waits.any(quotes_error), "{}", self.stderr);
    }
}

/// The command of a line such as `  → COMMAND` or `   then → COMMAND`.
pub fn after_arrow(line: &str) -> Option<&str> {
    let (word, command) = line.split_once(" → ")?;
    (word.starts_with(' ') && !word.trim().contains(' ')).then_some(command)
}
