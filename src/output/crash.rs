//! How the program ends after a panic.
//!
//! Release builds do not unwind, which makes them smaller and quicker to build. So no destructor runs: the cluster and local files are left
//! as after `kill -9`, which every command allows for, and the terminal is restored here.

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::Mutex;

use crate::process::keys::TerminalGuard;

use super::live;

/// The exit code of a Rust program that panics. An abort could write passwords to a core file.
const PANICKED: i32 = 101;

const HINT: &str = "\
error: this is a bug in kubectl mariadb; please report the message above
hint: if a change was in progress, see: kubectl mariadb operation list";

/// From now on, a panic in any thread restores the terminal, is reported, and ends the process.
pub fn exit_on_panic() {
    let report = std::panic::take_hook();
    let terminal = Mutex::new(io::stderr().is_terminal().then(TerminalGuard::at_end));
    std::panic::set_hook(Box::new(move |panic| {
        // First, or the message would vanish with the live screen.
        let _ = io::stdout()
            .write_all(live::end_any().as_bytes())
            .and_then(|()| io::stdout().flush());
        report(panic);
        let _ = writeln!(io::stderr(), "{HINT}");
        drop(terminal.lock().map(|mut guard| guard.take()));
        std::process::exit(PANICKED);
    }));
}
