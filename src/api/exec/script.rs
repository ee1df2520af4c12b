//! Shell scripts for containers: how they are sent.

use model::containers::image_profile::with_image_lists;
use sql::quote::shell_quote;

/// The command that reads a script from stdin, up to the line `--go`, and runs it. The rest of
/// stdin is the script's input.
///
/// This keeps scripts and SQL out of argv, audit logs and process lists. It also works with the
/// older exec protocol (v4), which cannot signal the end of stdin.
pub const SCRIPT_LOADER_ARGV: [&str; 3] = [
    "sh",
    "-c",
    "s=; while IFS= read -r l && [ \"$l\" != --go ]; do s=\"$s$l\n\"; done; eval \"$s\"",
];

/// Formats shell variables as `name='value'` lines, followed by the lists of the image profiles.
/// A value may contain any character except NUL.
#[must_use]
pub fn shell_assignments(settings: &[(&str, &str)]) -> String {
    settings
        .iter()
        .map(|(name, value)| format!("{name}={}\n", shell_quote(value)))
        .chain([with_image_lists("")])
        .collect()
}

/// Appends `functions` to `script`, with comments and indentation removed. Scripts are kept short
/// because the shell in the pod reads them byte by byte.
pub fn append_minified(script: &mut String, functions: &str) {
    for line in functions
        .lines()
        .map(str::trim_start)
        .filter(|line| !line.starts_with('#'))
    {
        script.push_str(line);
        script.push('\n');
    }
}
