//! Whether a printed command can be run as it is. Builds with debug assertions check every printed command, so that
//! each test that prints a command tries it.

use serde_json::Value;

use crate::cli;
use crate::decide::finding::NextCommand;

/// The verbs of kubectl that are printed.
const VERBS: &[&str] = &[
    "annotate", "apply", "auth", "cordon", "cp", "create", "delete", "describe", "drain", "edit",
    "exec", "get", "label", "logs", "patch", "replace", "rollout", "scale", "set", "taint", "top",
    "uncordon", "wait",
];

/// Flags of theirs that come without a value.
const SWITCHES: &[&str] = &[
    "-A",
    "-i",
    "-it",
    "-t",
    "-w",
    "--force",
    "--ignore-daemonsets",
    "--local",
    "--overwrite",
    "--previous",
];

/// Flags that come with a value, after `=` or as the next word.
const WITH_VALUE: &[&str] = &[
    "-c",
    "-f",
    "-l",
    "-L",
    "-n",
    "-o",
    "-p",
    "--cascade",
    "--for",
    "--replicas",
    "--since",
    "--subresource",
    "--tail",
    "--timeout",
    "--type",
    "--wait",
];

pub(super) fn is_understood(command: &NextCommand) -> bool {
    match command {
        NextCommand::Plugin(args) => {
            let words = std::iter::once("kubectl-mariadb").chain(args.iter().map(String::as_str));
            cli::parse(words.map(Into::into), None).is_ok()
        }
        NextCommand::Kubectl(args) | NextCommand::KubectlToFile { args, .. } => args
            .split_first()
            .is_some_and(|(verb, rest)| is_kubectl(verb, rest)),
    }
}

fn is_kubectl(verb: &str, rest: &[String]) -> bool {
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
        if WITH_VALUE.contains(&flag) {
            let Some(value) = value.or_else(|| words.next().map(String::as_str)) else {
                return false;
            };
            if flag == "-p" && serde_json::from_str::<Value>(value).is_err() {
                return false;
            }
            names_objects |= flag == "-f";
        } else if !SWITCHES.contains(&flag) {
            return false;
        }
    }
    names_objects && VERBS.contains(&verb)
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;

    fn kubectl(line: &str) -> bool {
        is_understood(&NextCommand::Kubectl(
            line.split(' ').map(str::to_owned).collect(),
        ))
    }

    fn plugin(line: &str) -> bool {
        is_understood(&NextCommand::Plugin(
            line.split(' ').map(str::to_owned).collect(),
        ))
    }

    #[test]
    fn what_kubectl_would_refuse_is_refused() {
        for line in [
            "get pvc",
            "patch pv x -p {\"spec\":null}",
            "logs db-0 -c a --tail=50",
            "exec db-0 -- df -h",
        ] {
            assert!(kubectl(line), "{line}");
        }
        for line in [
            "",
            "get",
            "gett pvc",
            "get pvc --all",
            "patch pv x -p {\"spec\":",
            "scale sts/db --replicas",
            "logs  --tail=5",
        ] {
            assert!(!kubectl(line), "{line}");
        }
        assert!(
            plugin("galera recover db")
                && !plugin("recover db")
                && !plugin("pvc expand db --size MUCH")
        );
    }

    /// Files below `folder` with this ending.
    fn files(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                files(&path, ending, found);
            } else if path.extension().is_some_and(|own| own == ending) {
                found.push(path);
            }
        }
    }

    /// What stands in a text for what the reader knows.
    fn filled(line: &str) -> String {
        let mut filled = String::new();
        let mut rest = line;
        // `{name}` in the text of a format.
        while let Some((before, (what, after))) = rest
            .split_once('{')
            .and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
        {
            filled.push_str(before);
            filled.push_str(if what == "replicas" { "3" } else { "db" });
            rest = after;
        }
        filled.push_str(rest);
        let word = |word: &str| match word {
            "NAME" | "POD" | "TARGET" | "[NAME]" => "db-0".to_owned(),
            "N" | "M" => "3".to_owned(),
            "SIZE" => "20Gi".to_owned(),
            word => word.to_owned(),
        };
        filled
            .split_whitespace()
            .map(word)
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Every command of ours that stands between backquotes in an explanation, a message or a page.
    #[test]
    fn every_command_in_a_text_can_be_typed() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut all = vec![root.join("README.md")];
        files(&root.join("src"), "rs", &mut all);
        files(&root.join("docs"), "md", &mut all);
        let mut wrong = Vec::new();
        for path in all {
            // A line that ends in a backslash continues on the next one.
            let text = std::fs::read_to_string(&path).unwrap().replace("\\\n", "");
            for line in text
                .split(concat!("`kubectl ", "mariadb "))
                .skip(1)
                .filter_map(|rest| rest.split_once('`'))
            {
                // A quoted word may hold anything; and what a shell does with the output is not ours.
                let line: String = line
                    .0
                    .split('\'')
                    .enumerate()
                    .map(|(at, part)| if at % 2 == 0 { part } else { "x" })
                    .collect();
                let line = filled(line.split([';', '|', '>', '&']).next().unwrap_or_default());
                // `…`: a name of commands, not one to type.
                if !line.contains('…')
                    && !line.is_empty()
                    && !line.ends_with("--help")
                    && !plugin(&line)
                {
                    wrong.push(format!("{}: {line}", path.display()));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }
}
