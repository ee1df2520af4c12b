//! Conventions of Windows that kubectl follows, and Rust's standard library does not.
//!
//! This module is compiled on every system, so that its tests run on Linux.

use std::collections::BTreeMap;
use std::env::split_paths;
use std::path::{Path, PathBuf};

use dialoguer::console::Term;

/// The files that Windows can start, in the order in which it looks for them.
const PROGRAM_EXTENSIONS: [&str; 4] = ["com", "exe", "bat", "cmd"];

/// Windows ignores the case of a variable's name, and usually spells `PATH` as `Path`.
pub(super) fn with_uppercase_names(env: BTreeMap<String, String>) -> BTreeMap<String, String> {
    env.into_iter()
        .map(|(name, value)| (name.to_ascii_uppercase(), value))
        .collect()
}

/// Makes the console interpret escape sequences, which it otherwise prints. Returns `false` if it
/// cannot, or if `NO_COLOR` is set.
pub(super) fn enable_escape_sequences() -> bool {
    [Term::stdout(), Term::stderr()]
        .iter()
        .filter(|stream| stream.is_term())
        // On Windows, this query also sets the console's mode.
        .all(|stream| stream.features().colors_supported())
}

/// Returns what to pass to `Command::new` in order to start `name`. On Windows, that tries only the
/// extension `.exe`, but credential plugins are often batch files.
#[must_use]
pub fn resolve_program(name: &str, env: &BTreeMap<String, String>) -> PathBuf {
    env.get("PATH")
        .filter(|_| cfg!(windows))
        .and_then(|path| find_with_extension(name, path))
        .unwrap_or_else(|| name.into())
}

fn find_with_extension(name: &str, path: &str) -> Option<PathBuf> {
    let find_in = |folder: PathBuf| {
        PROGRAM_EXTENSIONS
            .iter()
            .map(|extension| folder.join(format!("{name}.{extension}")))
            .find(|file| file.is_file())
    };
    if name.contains(std::path::is_separator) {
        return find_in(PathBuf::new());
    }

    // An empty entry must not start a program of the current folder.
    split_paths(path)
        .filter(|folder| folder.is_absolute())
        .find_map(find_in)
}

/// Returns the kubeconfig that kubectl prefers to the one in the user's profile, if there is one.
#[must_use]
pub(crate) fn find_preferred_kubeconfig(env: &BTreeMap<String, String>) -> Option<PathBuf> {
    let variable = |name: &str| env.get(name).filter(|value| !value.is_empty());
    let home_on_drive = variable("HOMEDRIVE")
        .zip(variable("HOMEPATH"))
        .map(|(drive, path)| format!("{drive}{path}"));

    [variable("HOME"), home_on_drive.as_ref()]
        .into_iter()
        .flatten()
        .map(|home| Path::new(home).join(".kube").join("config"))
        .find(|file| file.exists())
}

#[cfg(test)]
mod tests;
