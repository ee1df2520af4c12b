//! What a test needs from the machine. Without it the test is skipped, except under
//! `cargo bed test`, which provides everything: there it fails.

use std::io::Write as _;
use std::process::Command;

/// If this environment variable is set, a test fails instead of being skipped.
pub const NO_SKIP_ENV_VAR: &str = "BED_NO_SKIP";

pub const BUSYBOX: &str = "/bin/busybox";

/// The programs that tests may ask for, and the Debian packages that `cargo bed test` installs.
pub const PROGRAMS: [(&str, &str); 3] = [
    (BUSYBOX, "busybox-static"),
    ("fish", "fish"),
    ("zsh", "zsh"),
];

/// Whether one of [`PROGRAMS`] can be started. If not, the test is [skipped](skip_test).
///
/// # Panics
/// If the program is not among them.
#[must_use]
pub fn has_program(program: &str) -> bool {
    assert!(
        PROGRAMS.iter().any(|(listed, _)| *listed == program),
        "add {program} to PROGRAMS, so that `cargo bed test` installs it"
    );
    Command::new(program)
        .arg("--version")
        .output()
        .inspect_err(|cause| skip_test(&format!("{program} cannot be started: {cause}")))
        .is_ok()
}

/// Whether the test runs as root. If not, it is [skipped](skip_test).
#[cfg(target_os = "linux")]
#[must_use]
pub fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        skip_test("it requires root");
    }
    is_root
}

/// Reports that the current test is about to return without checking anything.
///
/// # Panics
/// If [`NO_SKIP_ENV_VAR`] is set.
pub fn skip_test(reason: &str) {
    assert!(
        std::env::var_os(NO_SKIP_ENV_VAR).is_none(),
        "this test cannot run, and {NO_SKIP_ENV_VAR} forbids skipping it: {reason}"
    );
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("a test"));
    // The test harness would capture `eprintln!`.
    let _ = std::io::stderr().write_all(line.as_bytes());
}
