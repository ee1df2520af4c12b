//! Shell scripts for containers: how they are sent, and the functions that all scripts with SQL share.

/// Reads the script from stdin up to the line `--go`, and runs it. So neither the script nor SQL is in argv, audit logs or process lists,
/// and stdin need not end, which the older exec protocol (v4) cannot signal. The rest of stdin is the input of the script.
pub const LOADER: [&str; 3] = [
    "sh",
    "-c",
    "s=; while IFS= read -r l && [ \"$l\" != --go ]; do s=\"$s$l\n\"; done; eval \"$s\"",
];

/// Functions that find the server of a container, its client and an account.
pub const CLIENT: &str = include_str!("sql/client.sh");

/// `name='value'` lines. A value may contain any character except NUL.
#[must_use]
pub fn assignments(settings: &[(&str, &str)]) -> String {
    settings
        .iter()
        .map(|(name, value)| format!("{name}={}\n", quoted(value)))
        .collect()
}

/// Adds `functions` without comments and indentation: the loader reads byte by byte.
pub fn append(script: &mut String, functions: &str) {
    for line in functions
        .lines()
        .map(str::trim_start)
        .filter(|line| !line.starts_with('#'))
    {
        script.push_str(line);
        script.push('\n');
    }
}

/// A single word for the shell, with any content.
#[must_use]
pub fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}
