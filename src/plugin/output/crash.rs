//! How the program ends after a panic.
//!
//! Release builds do not unwind, which makes them smaller and quicker to build. So no destructor
//! runs: the cluster and local files are left as after `kill -9`, which every command tolerates,
//! and the terminal is restored here.

use std::io;
use std::io::{IsTerminal as _, Write as _};
use std::sync::Mutex;

use api::process::keys::TerminalGuard;

use super::live;

/// The exit code after a panic, the same as in other Rust programs. The process exits rather than
/// aborts, because an abort could write passwords to a core file.
const PANIC_EXIT_CODE: i32 = 101;

const PANIC_HINT: &str = "\
error: this is a bug in kubectl mariadb; please report the message above
hint: if a change was in progress, see: kubectl mariadb operation list";

/// Installs a panic hook that restores the terminal, reports the panic and exits the process,
/// whichever thread panics.
pub fn exit_on_panic() {
    let default_hook = std::panic::take_hook();
    let terminal = Mutex::new(io::stderr().is_terminal().then(TerminalGuard::save));
    std::panic::set_hook(Box::new(move |panic| {
        // Leave the live screen first, or the message would vanish with it.
        let _ = io::stdout()
            .write_all(live::screen_restore_codes_for_exit().as_bytes())
            .and_then(|()| io::stdout().flush());
        default_hook(panic);
        let _ = writeln!(io::stderr(), "{PANIC_HINT}");
        drop(terminal.lock().map(|mut guard| guard.take()));
        std::process::exit(PANIC_EXIT_CODE);
    }));
}
