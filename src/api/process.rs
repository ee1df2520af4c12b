//! Arguments, environment, time, streams and terminal, as one value.
//!
//! Nothing else in the program reads them, so a test can run the whole program inside its own
//! process.

pub mod deadline;
pub mod keys;
pub mod presence;
pub mod progress;
pub mod windows;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Read, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use model::failure::{Failure, FailureKind};

/// Everything that a run of the program uses from its environment, apart from the API server.
pub struct Process {
    /// The command line, starting with the name of the program.
    pub args: Vec<OsString>,
    pub env: BTreeMap<String, String>,
    pub home: Option<PathBuf>,
    pub clock: Clock,
    /// The clock that measures the `--timeout` of an operation.
    pub deadline_clock: deadline::MonotonicClock,
    pub stdin: Box<dyn Read + Send>,
    pub stdout: Box<dyn Write + Send>,
    pub stderr: Box<dyn Write + Send>,
    pub terminal: Terminal,
    /// Whether this program handles Ctrl-C and SIGTERM.
    pub signals: bool,
    /// The user and machine that run this program, as `user@host`. It is recorded in the objects
    /// and journal entries that the program writes to the cluster.
    pub who: String,
    pub pace: Pace,
}

/// The intervals and time limits of the operation loop. Tests shorten them.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The interval between two observations of the cluster while a command waits.
    pub check: Duration,
    /// The interval between the two observations of the cluster that must agree before an operation
    /// starts (safety G1).
    pub settle: Duration,
    /// The interval between two heartbeats of a running operation.
    pub beat: Duration,
    /// How long a heartbeat must stay unchanged before another run may take over the operation
    /// (safety E1).
    pub silence: Duration,
    /// The time within which a step must run after it was written to the journal. It must end well
    /// before another run may take over (safety E1).
    pub lease: Duration,
    /// How long to wait for an API server that does not respond.
    pub patience: Duration,
    /// How long Galera members may take to merge into one component after a network partition has
    /// healed. That takes about two seconds (experiment V24), or longer if a container is in
    /// CrashLoopBackOff.
    pub reform: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        let silence = seconds(60);
        Self {
            check: Duration::from_millis(300),
            settle: seconds(8),
            beat: seconds(15),
            silence,
            lease: silence / 2,
            patience: seconds(120),
            reform: seconds(60),
        }
    }
}

/// The source of the current time.
#[derive(Clone, Copy, Debug)]
pub enum Clock {
    System,
    Fixed(Timestamp),
    /// A clock that starts at a chosen time and then advances in real time. It showed `start` at
    /// the instant `started_at`.
    Running {
        start: Timestamp,
        started_at: Instant,
    },
}

impl Clock {
    #[must_use]
    pub fn now(self) -> Timestamp {
        match self {
            Self::System => Timestamp::now(),
            Self::Fixed(at) => at,
            Self::Running { start, started_at } => start + started_at.elapsed(),
        }
    }
}

/// Which standard streams are connected to a terminal, and the size of that terminal.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terminal {
    pub stdin_is: bool,
    pub stdout_is: bool,
    pub stderr_is: bool,
    /// The width in columns; `None` if stdout is not a terminal.
    pub width: Option<u16>,
    /// The height in lines; `None` if stdout is not a terminal.
    pub height: Option<u16>,
    /// Whether this is the real terminal of the process. Only a real terminal can be resized and
    /// can report single key presses.
    pub own: bool,
}

impl Terminal {
    /// Returns a copy with the current width and height of the real terminal.
    #[must_use]
    pub fn measured(self) -> Self {
        if !self.own {
            return self;
        }

        let size = terminal_size::terminal_size().filter(|_| self.stdout_is);
        Self {
            width: size.map(|(width, _)| width.0),
            height: size.map(|(_, height)| height.0),
            ..self
        }
    }
}

impl Process {
    /// Captures the arguments, environment and streams of the running program.
    #[must_use]
    pub fn real() -> Self {
        let stdout_is = io::stdout().is_terminal();
        let terminal = Terminal {
            stdin_is: io::stdin().is_terminal(),
            stdout_is,
            stderr_is: io::stderr().is_terminal(),
            own: true,
            ..Terminal::default()
        };

        let mut env = std::env::vars_os()
            .map(|(name, value)| (into_lossy_string(name), into_lossy_string(value)))
            .collect();
        if cfg!(windows) {
            env = windows::with_uppercase_names(env);
            if !windows::enable_escape_sequences() {
                env.insert("TERM".to_owned(), "dumb".to_owned());
            }
        }

        Self {
            args: std::env::args_os().collect(),
            env,
            home: std::env::home_dir(),
            clock: Clock::System,
            deadline_clock: Arc::new(Instant::now),
            stdin: Box::new(io::stdin()),
            stdout: Box::new(io::stdout()),
            stderr: Box::new(io::stderr()),
            terminal: terminal.measured(),
            signals: true,
            who: user_at_host(),
            pace: Pace::default(),
        }
    }

    /// Generates a random id that identifies this run of the program.
    #[must_use]
    pub fn session(&self) -> String {
        random_id()
    }

    /// Creates a process for a test: the given arguments (without the program's name), an empty
    /// environment, no terminal, and output streams that are captured.
    #[must_use]
    pub fn captured<A: Into<OsString>>(
        args: impl IntoIterator<Item = A>,
        now: Timestamp,
    ) -> (Self, Captured) {
        let captured = Captured::default();
        let process = Self {
            args: std::iter::once("kubectl-mariadb".into())
                .chain(args.into_iter().map(Into::into))
                .collect(),
            env: BTreeMap::new(),
            home: None,
            clock: Clock::Fixed(now),
            deadline_clock: Arc::new(Instant::now),
            stdin: Box::new(io::empty()),
            stdout: Box::new(captured.stdout.clone()),
            stderr: Box::new(captured.stderr.clone()),
            terminal: Terminal::default(),
            signals: false,
            who: "someone@somewhere".to_owned(),
            pace: Pace::default(),
        };
        (process, captured)
    }
}

/// Runs the asynchronous part of a command. Ctrl-C and SIGTERM end it if `handle_signals` is set.
///
/// # Errors
/// The error of `work`, `Interrupted` after a signal, or a failure to start the runtime.
pub fn run_async<T>(
    handle_signals: bool,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    // One thread: the work is waiting for the network, and every command pays for the start-up.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::other(format!("cannot start the event loop: {error}")))?;

    let result = runtime.block_on(async {
        tokio::select! {
            biased;
            result = work => result,
            signal = wait_for_signal(), if handle_signals => Err(Failure::new(FailureKind::Interrupted, format!("interrupted by {signal}; nothing was changed"))),
        }
    });

    // A credential plugin that hangs in a thread must not delay the exit.
    runtime.shutdown_background();
    result
}

/// 32 hexadecimal digits that cannot be guessed.
pub(crate) fn random_id() -> String {
    use std::hash::{BuildHasher as _, Hasher as _};
    // Each `RandomState` is seeded with randomness from the operating system.
    let random_u64 = || std::hash::RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random_u64(), random_u64())
}

/// Listens for Ctrl-C and SIGTERM (on Windows: Ctrl-Break), for code that must react to them
/// instead of being cancelled.
pub struct SignalListener {
    streams: Option<signals::Streams>,
}

impl SignalListener {
    /// Starts listening at once, so that no signal is missed from now on. If `is_enabled` is false,
    /// no signal is ever reported. Must be called inside [`run_async`].
    #[must_use]
    pub fn new(is_enabled: bool) -> Self {
        Self {
            streams: is_enabled.then(signals::listen).and_then(Result::ok),
        }
    }

    /// Waits for the next signal and returns its name.
    pub async fn next_signal(&mut self) -> &'static str {
        let Some((interrupt, terminate)) = &mut self.streams else {
            return std::future::pending().await;
        };
        tokio::select! {
            Some(()) = interrupt.recv() => "Ctrl-C",
            Some(()) = terminate.recv() => signals::TERMINATE_NAME,
            else => std::future::pending().await,
        }
    }
}

#[cfg(unix)]
mod signals {
    use tokio::signal::unix::{Signal, SignalKind, signal};

    pub type Streams = (Signal, Signal);
    pub(crate) const TERMINATE_NAME: &str = "SIGTERM";

    pub fn listen() -> std::io::Result<Streams> {
        Ok((
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
        ))
    }
}

#[cfg(windows)]
mod signals {
    use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};

    pub type Streams = (CtrlC, CtrlBreak);
    pub(crate) const TERMINATE_NAME: &str = "Ctrl-Break";

    pub fn listen() -> std::io::Result<Streams> {
        Ok((ctrl_c()?, ctrl_break()?))
    }
}

/// Runs `work`, and cancels it with `Interrupted` at the first Ctrl-C or SIGTERM if
/// `handle_signals` is set. Use this for work that needs a clean-up afterwards. The enclosing
/// [`run_async`] must then ignore signals, or it would cancel the clean-up too.
pub async fn run_until_interrupted<T>(
    handle_signals: bool,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        result = work => result,
        signal = wait_for_signal(), if handle_signals => Err(Failure::new(FailureKind::Interrupted, format!("interrupted by {signal}"))),
    }
}

/// Runs `work`, and fails with `TimedOut` if it takes longer than `limit` (zero means no limit).
/// `state_after_timeout` tells the user in which state a timeout leaves things.
pub async fn with_time_limit<T>(
    limit: Duration,
    state_after_timeout: &str,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    if limit.is_zero() {
        return work.await;
    }

    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
        let text = format!(
            "time limit of {}s exceeded; {state_after_timeout}",
            limit.as_secs()
        );
        Err(Failure::new(FailureKind::TimedOut, text).with_hint("set a longer --timeout"))
    })
}

async fn wait_for_signal() -> &'static str {
    let mut listener = SignalListener::new(true);
    tokio::select! {
        signal = listener.next_signal() => signal,
        () = presence::wait_for_hangup() => "SIGHUP",
    }
}

/// Returns `user@host` for the current process. A part that cannot be determined is `?`.
fn user_at_host() -> String {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let user = variable("USER")
        .or_else(|| variable("USERNAME"))
        .or_else(|| variable("LOGNAME"));
    // Containers and cron often set none of these.
    #[cfg(unix)]
    let user = user.or_else(|| {
        let uid = rustix::process::getuid().as_raw().to_string();
        let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        let own = accounts
            .lines()
            .find(|line| line.split(':').nth(2) == Some(&uid));
        Some(
            own.and_then(|line| line.split(':').next())
                .map_or_else(|| format!("uid-{uid}"), str::to_owned),
        )
    });
    #[cfg(unix)]
    let host = rustix::system::uname()
        .nodename()
        .to_str()
        .ok()
        .map(str::to_owned);
    #[cfg(windows)]
    let host = variable("COMPUTERNAME");

    format!(
        "{}@{}",
        user.as_deref().unwrap_or("?"),
        host.as_deref().unwrap_or("?")
    )
}

fn into_lossy_string(text: OsString) -> String {
    text.into_string()
        .unwrap_or_else(|text| text.to_string_lossy().into_owned())
}

/// The stdout and stderr of a process that was created by [`Process::captured`].
#[derive(Clone, Debug, Default)]
pub struct Captured {
    stdout: SharedBuffer,
    stderr: SharedBuffer,
}

impl Captured {
    #[must_use]
    pub fn stdout(&self) -> String {
        self.stdout.text()
    }

    #[must_use]
    pub fn stderr(&self) -> String {
        self.stderr.text()
    }
}

#[derive(Clone, Debug, Default)]
struct SharedBuffer(Arc<Mutex<Vec<u8>>>);

impl SharedBuffer {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
