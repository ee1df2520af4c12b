//! Single keys and signals of the terminal, while `--watch` shows a live screen.

use std::io::Read;

use tokio::sync::mpsc;

use super::Terminal;

/// Reads single keys from the terminal. Dropping it restores the terminal's mode.
pub struct KeyReader {
    pressed_keys: mpsc::UnboundedReceiver<u8>,
    #[cfg(unix)]
    saved_mode: Option<mode::SavedTerminalMode>,
}

impl KeyReader {
    /// Starts to read keys. Nothing is read if stdin is not a terminal, because it may be the input
    /// of another program.
    #[must_use]
    pub fn new(terminal: Terminal, stdin: &mut Box<dyn Read + Send>) -> Self {
        let (sender, pressed_keys) = mpsc::unbounded_channel();
        #[cfg(unix)]
        let saved_mode = (terminal.own && terminal.stdin_is)
            .then(mode::SavedTerminalMode::enter_single_key_mode)
            .flatten();

        if terminal.stdin_is {
            let mut stdin = std::mem::replace(stdin, Box::new(std::io::empty()));
            // The thread ends with the process at the latest: nothing else can interrupt a read.
            std::thread::spawn(move || {
                let mut key = [0];
                while stdin.read(&mut key).is_ok_and(|read| read == 1)
                    && sender.send(key[0]).is_ok()
                {}
            });
        }

        Self {
            pressed_keys,
            #[cfg(unix)]
            saved_mode,
        }
    }

    /// Waits until `q` or `Q` is pressed.
    pub async fn wait_for_quit(&mut self) {
        while let Some(key) = self.pressed_keys.recv().await {
            if matches!(key, b'q' | b'Q') {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    /// Restores the terminal's original mode and suspends this process, as Ctrl-Z does. When the
    /// process is continued, the next [`ScreenSignal`] is [`ScreenSignal::Redraw`].
    pub fn suspend(&self) {
        #[cfg(unix)]
        {
            if let Some(saved) = &self.saved_mode {
                saved.restore();
            }
            mode::stop_process();
        }
    }
}

/// Restores the terminal's mode and cursor when it is dropped.
pub struct TerminalGuard {
    #[cfg(unix)]
    saved_mode: Option<mode::SavedTerminalMode>,
}

impl TerminalGuard {
    #[must_use]
    pub fn save() -> Self {
        Self {
            #[cfg(unix)]
            saved_mode: mode::SavedTerminalMode::save(),
        }
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        #[cfg(unix)]
        self.saved_mode.take();
        let _ = dialoguer::console::Term::stderr().show_cursor();
    }
}

/// A Unix signal that a continuously refreshed terminal view has to handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScreenSignal {
    /// The screen must be redrawn, because its size has changed or the process is back from the
    /// background.
    Redraw,
    /// Ctrl-Z was pressed: restore the screen, then call [`KeyReader::suspend`].
    Suspend,
}

/// Listens for the Unix signals that require a terminal view to be redrawn or suspended.
pub struct ScreenSignalListener {
    #[cfg(unix)]
    signals: Option<[tokio::signal::unix::Signal; 3]>,
}

impl ScreenSignalListener {
    /// Starts to listen. Must be called inside the async runtime.
    #[must_use]
    pub fn new(terminal: Terminal) -> Self {
        #[cfg(not(unix))]
        let _ = terminal;
        Self {
            #[cfg(unix)]
            signals: if terminal.own && terminal.stdout_is {
                mode::listen_for_screen_signals()
            } else {
                None
            },
        }
    }

    pub async fn next_signal(&mut self) -> ScreenSignal {
        #[cfg(unix)]
        if let Some([resized, resumed, suspended]) = &mut self.signals {
            return tokio::select! {
                Some(()) = resized.recv() => ScreenSignal::Redraw,
                Some(()) = resumed.recv() => {
                    mode::reenter_single_key_mode();
                    ScreenSignal::Redraw
                }
                Some(()) = suspended.recv() => ScreenSignal::Suspend,
                else => std::future::pending().await,
            };
        }
        std::future::pending().await
    }
}

#[cfg(unix)]
mod mode {
    use rustix::process;
    use rustix::stdio::stdin;
    use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
    use tokio::signal::unix::{Signal, SignalKind, signal};

    /// The original mode of the terminal, which is restored when this is dropped.
    pub struct SavedTerminalMode(Termios);

    impl SavedTerminalMode {
        /// Saves the mode, and switches to reading single keys without echo. Ctrl-C and Ctrl-Z keep
        /// their meaning.
        pub(crate) fn enter_single_key_mode() -> Option<Self> {
            let before = tcgetattr(stdin()).ok()?;
            apply_single_key_mode(&before);
            Some(Self(before))
        }

        /// Saves the mode without changing it, before other code changes it.
        pub fn save() -> Option<Self> {
            tcgetattr(stdin()).ok().map(Self)
        }

        pub fn restore(&self) {
            let _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
        }
    }

    impl Drop for SavedTerminalMode {
        fn drop(&mut self) {
            self.restore();
        }
    }

    fn apply_single_key_mode(before: &Termios) {
        let mut modified = before.clone();
        modified
            .local_modes
            .remove(LocalModes::ICANON | LocalModes::ECHO);
        let _ = tcsetattr(stdin(), OptionalActions::Now, &modified);
    }

    /// Switches to single keys again, because the shell has set its own mode while this process was
    /// in the background.
    pub(crate) fn reenter_single_key_mode() {
        if let Ok(now) = tcgetattr(stdin()) {
            apply_single_key_mode(&now);
        }
    }

    pub(crate) fn listen_for_screen_signals() -> Option<[Signal; 3]> {
        let caught = |kind| signal(kind).ok();
        let signal_kind = |signal: process::Signal| SignalKind::from_raw(signal.as_raw());
        Some([
            caught(SignalKind::window_change())?,
            caught(signal_kind(process::Signal::CONT))?,
            caught(signal_kind(process::Signal::TSTP))?,
        ])
    }

    /// Stops this process with SIGSTOP, because a caught SIGTSTP does not stop it.
    pub(crate) fn stop_process() {
        let _ = process::kill_process(process::getpid(), process::Signal::STOP);
    }
}
