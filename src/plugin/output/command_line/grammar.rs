//! Whether a printed command can be run as it is. Builds with debug assertions check every printed
//! command, so that each test that prints a command tries it.

#[cfg(test)]
mod tests;

use serde_json::Value;

use diagnose::report::command::NextCommand;

/// The kubectl verbs that printed commands may use.
const KUBECTL_VERBS: &[&str] = &[
    "annotate", "apply", "auth", "cordon", "create", "delete", "describe", "drain", "edit", "exec",
    "get", "label", "logs", "patch", "replace", "rollout", "scale", "set", "taint", "top",
    "uncordon", "wait",
];

/// The kubectl flags without a value that printed commands may use.
const FLAGS_WITHOUT_VALUE: &[&str] = &[
    "-A",
    "-i",
    "-it",
    "-t",
    "-w",
    "--all-containers",
    "--force",
    "--ignore-daemonsets",
    "--ignore-not-found",
    "--local",
    "--overwrite",
    "--previous",
];

/// The kubectl flags that take a value, after `=` or as the next word.
const FLAGS_WITH_VALUE: &[&str] = &[
    "-c",
    "-f",
    "-l",
    "-L",
    "-n",
    "-o",
    "-p",
    "--cascade",
    "--context",
    "--dry-run",
    "--field-manager",
    "--for",
    "--from-file",
    "--max-unavailable",
    "--patch-file",
    "--replicas",
    "--selector",
    "--since",
    "--subresource",
    "--tail",
    "--tcp",
    "--timeout",
    "--type",
    "--wait",
];

pub(super) fn is_valid_command(command: &NextCommand) -> bool {
    let args = command.words();
    if command.is_plugin() {
        let words = std::iter::once("kubectl-mariadb").chain(args.iter().map(String::as_str));
        crate::is_valid_command_line(words)
    } else {
        args.split_first()
            .is_some_and(|(verb, rest)| is_valid_kubectl_command(verb, rest))
    }
}

fn is_valid_kubectl_command(verb: &str, rest: &[String]) -> bool {
    let mut words = rest.iter().take_while(|word| *word != "--");
    let mut names_objects = false;
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            names_objects |= !word.is_empty();
            continue;
        }

        let (flag, value) = word
            .split_once('=')
            .map_or((word.as_str(), None), |(flag, value)| (flag, Some(value)));
        if FLAGS_WITH_VALUE.contains(&flag) {
            let Some(value) = value.or_else(|| words.next().map(String::as_str)) else {
                return false;
            };
            if flag == "-p" && serde_json::from_str::<Value>(value).is_err() {
                return false;
            }
            names_objects |= flag == "-f" || (verb == "logs" && flag == "--selector");
        } else if !FLAGS_WITHOUT_VALUE.contains(&flag) {
            return false;
        }
    }

    names_objects && KUBECTL_VERBS.contains(&verb)
}
