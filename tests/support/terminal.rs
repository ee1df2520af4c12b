//! The real program in a pseudo terminal, against the fake API server of this process, and what the
//! terminal then shows.

use std::io::{Read, Write};
use std::num::NonZero;
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};

use super::server::FakeApiServer;
use super::time::HANG_TIMEOUT;

pub const PLUGIN_BINARY: &str = env!("CARGO_BIN_EXE_kubectl-mariadb");

pub struct PseudoTerminal {
    child: Box<dyn Child + Send + Sync>,
    input: Box<dyn Write + Send>,
    master: Box<dyn MasterPty + Send>,
    output: Receiver<Vec<u8>>,
    emulator: vt100::Parser,
    /// Output that has arrived and has not been consumed by a wait yet.
    pending_text: String,
}

impl PseudoTerminal {
    /// Starts `kubectl mariadb ARGS` in a terminal of 24 lines and 80 columns.
    pub fn open(server: &FakeApiServer, args: &[&str]) -> Self {
        Self::with_program(PLUGIN_BINARY, args, &server.kubeconfig())
    }

    /// Starts any program in a terminal of 24 lines and 80 columns, with a clean environment.
    pub fn with_program(program: &str, args: &[&str], kubeconfig: &Path) -> Self {
        let pair = native_pty_system().openpty(pty_size(24, 80)).unwrap();
        let mut command = CommandBuilder::new(program);
        command.args(args);
        command.env_clear();
        command.env("PATH", "/usr/bin:/bin");
        command.env("KUBECONFIG", kubeconfig);
        command.env("TERM", "xterm");
        command.env("NO_COLOR", "1");
        command.env("PS1", "prompt> ");

        let child = pair.slave.spawn_command(command).unwrap();
        let mut reader = pair.master.try_clone_reader().unwrap();
        let input = pair.master.take_writer().unwrap();

        let (sender, output) = channel();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = reader.read(&mut buffer) {
                if sender.send(buffer[..length].to_vec()).is_err() {
                    return;
                }
            }
        });

        let emulator = vt100::Parser::new(non_zero(24), non_zero(80), 0);
        Self {
            child,
            input,
            master: pair.master,
            output,
            emulator,
            pending_text: String::new(),
        }
    }

    /// Waits until `wanted` is printed, and discards the output up to its end.
    pub fn wait_for_text(&mut self, wanted: &str) {
        let deadline = Instant::now() + HANG_TIMEOUT;
        loop {
            if let Some(position) = self.pending_text.find(wanted) {
                self.pending_text.drain(..position + wanted.len());
                return;
            }
            assert!(
                self.read_output(deadline),
                "{wanted:?} never came: {:?}",
                self.pending_text
            );
        }
    }

    /// Waits until `condition` holds for the screen.
    pub fn wait_for_screen(
        &mut self,
        description: &str,
        condition: impl Fn(&vt100::Screen) -> bool,
    ) {
        let deadline = Instant::now() + HANG_TIMEOUT;
        while !condition(self.screen()) {
            let has_output = self.read_output(deadline);
            assert!(
                has_output,
                "never {description}; the screen:\n{}",
                self.screen().contents()
            );
        }
    }

    pub fn screen(&self) -> &vt100::Screen {
        self.emulator.screen()
    }

    /// Takes all output that has not been consumed yet, including control characters.
    pub fn take_text(&mut self) -> String {
        std::mem::take(&mut self.pending_text)
    }

    /// Reads the next output. Returns `false` if none arrived before `deadline`, or the program has
    /// exited.
    fn read_output(&mut self, deadline: Instant) -> bool {
        let Ok(bytes) = self
            .output
            .recv_timeout(deadline.saturating_duration_since(Instant::now()))
        else {
            return false;
        };
        self.emulator.process(&bytes);
        self.pending_text.push_str(&String::from_utf8_lossy(&bytes));
        true
    }

    pub fn send_keys(&mut self, typed: &str) {
        self.input.write_all(typed.as_bytes()).unwrap();
        self.input.flush().unwrap();
    }

    /// Resizes the window; the kernel notifies the program that runs in it.
    pub fn resize(&mut self, rows: u16, columns: u16) {
        self.master.resize(pty_size(rows, columns)).unwrap();
        self.emulator
            .screen_mut()
            .set_size(non_zero(rows), non_zero(columns));
    }

    /// Waits until the program exits, and returns its exit code.
    pub fn wait_for_exit(&mut self) -> u32 {
        let code = self.child.wait().unwrap().exit_code();
        while self.read_output(Instant::now() + HANG_TIMEOUT) {}
        code
    }
}

const fn pty_size(rows: u16, cols: u16) -> PtySize {
    PtySize {
        rows,
        cols,
        pixel_width: 0,
        pixel_height: 0,
    }
}

fn non_zero(count: u16) -> NonZero<u16> {
    NonZero::new(count).unwrap()
}
