//! Runs commands in a terminal of 80 × 24, and keeps what it shows as frames.

use std::io::{Read, Write};
use std::num::NonZero;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use portable_pty::{CommandBuilder, PtySize, native_pty_system};

use super::recorder::COMMAND_TIMEOUT;

pub const COLUMNS: NonZero<u16> = NonZero::new(80).unwrap();
pub const ROWS: NonZero<u16> = NonZero::new(24).unwrap();

/// Output that follows within this time belongs to the same frame.
const SETTLING_TIME: Duration = Duration::from_millis(40);
/// Longer waits are shortened to this.
const LONGEST_WAIT: Duration = Duration::from_millis(900);
/// How long a question or the result of a command is shown.
const READING_TIME: Duration = Duration::from_secs(5);

pub struct Frame {
    pub screen: vt100::Screen,
    pub duration: Duration,
}

pub struct Screencast {
    terminal: vt100::Parser,
    frames: Vec<Frame>,
    last_frame_at: Instant,
}

impl Screencast {
    pub fn new() -> Self {
        Self {
            terminal: vt100::Parser::new(ROWS, COLUMNS, 0),
            frames: Vec::new(),
            last_frame_at: Instant::now(),
        }
    }

    pub fn frames(&self) -> &[Frame] {
        &self.frames
    }

    /// Shows `line` on a cleared screen, runs `command`, and answers its questions with yes.
    pub fn run(&mut self, line: &str, command: &Command, expected_exit: u32) -> Result<()> {
        let prompt = format!("\x1b[2J\x1b[H$ \x1b[1mkubectl mariadb {line}\x1b[m\r\n");
        self.terminal.process(prompt.as_bytes());
        self.capture_frame();

        let pty = native_pty_system().openpty(PtySize {
            rows: ROWS.get(),
            cols: COLUMNS.get(),
            ..PtySize::default()
        })?;
        let mut child = pty.slave.spawn_command(terminal_command(command))?;
        // The output ends only when no process has this side open.
        drop(pty.slave);
        let output = read_in_background(pty.master.try_clone_reader()?);
        let mut keyboard = pty.master.take_writer()?;
        if let Err(why) = self.follow_output(&output, &mut keyboard) {
            child.kill()?;
            return Err(why);
        }

        self.hold_frame();
        let exit = child.wait()?.exit_code();
        ensure!(
            exit == expected_exit,
            "`{line}` ended with {exit}:\n{}",
            self.terminal.screen().contents()
        );
        Ok(())
    }

    fn follow_output(
        &mut self,
        output: &Receiver<Vec<u8>>,
        keyboard: &mut impl Write,
    ) -> Result<()> {
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        let mut has_new_output = false;
        loop {
            ensure!(Instant::now() < deadline, "the command does not end");
            match output.recv_timeout(SETTLING_TIME) {
                Ok(bytes) => {
                    self.terminal.process(&bytes);
                    has_new_output = true;
                }
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) if has_new_output => {
                    has_new_output = false;
                    self.capture_frame();
                    let text = self.terminal.screen().contents();
                    if text.trim_end().ends_with("d for details]") {
                        self.hold_frame();
                        keyboard.write_all(b"y\n")?;
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Adds a frame, unless only a spinner or a counter has changed.
    fn capture_frame(&mut self) {
        let screen = self.terminal.screen().clone();
        if let Some(last) = self.frames.last_mut() {
            if letters(&last.screen) == letters(&screen) {
                last.screen = screen;
                return;
            }
            let waited = self.last_frame_at.elapsed().min(LONGEST_WAIT);
            last.duration = last.duration.max(waited);
        }

        self.last_frame_at = Instant::now();
        self.frames.push(Frame {
            screen,
            duration: Duration::ZERO,
        });
    }

    fn hold_frame(&mut self) {
        self.capture_frame();
        if let Some(last) = self.frames.last_mut() {
            last.duration = READING_TIME;
        }
    }
}

fn letters(screen: &vt100::Screen) -> String {
    let mut text = screen.contents();
    text.retain(char::is_alphabetic);
    text
}

pub fn terminal_command(command: &Command) -> CommandBuilder {
    let mut builder = CommandBuilder::new(command.get_program());
    builder.args(command.get_args());
    builder.env_clear();
    for (name, value) in command.get_envs() {
        builder.env(name, value.unwrap_or_default());
    }
    builder.env("TERM", "xterm");
    // The default is the home directory, which does not exist.
    builder.cwd("/");
    builder
}

pub fn read_in_background(mut reader: Box<dyn Read + Send>) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = reader.read(&mut buffer) {
            if sender.send(buffer[..length].to_vec()).is_err() {
                return;
            }
        }
    });
    receiver
}
