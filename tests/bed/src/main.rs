//! `cargo bed`: the bed's commands.

#[cfg(target_os = "linux")]
mod cli;
#[cfg(target_os = "linux")]
mod life;

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    cli::dispatch::run_command_line()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("bed: the test bed requires Linux. `cargo quick` runs the tests that need no bed.");
    ExitCode::FAILURE
}
