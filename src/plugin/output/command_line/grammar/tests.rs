use std::path::{Path, PathBuf};

use diagnose::servers::version::unsupported::old_version_finding;
use model::fact::{Fact, Why};
use model::testing::single_server_snapshot;
use model::version::unsupported::UnsupportedServer;

use super::*;

fn is_valid_kubectl_line(line: &str) -> bool {
    is_valid_command(&NextCommand::Kubectl(
        line.split(' ').map(str::to_owned).collect(),
    ))
}

fn is_valid_plugin_line(line: &str) -> bool {
    is_valid_command(&NextCommand::from_words(line.split(' ')))
}

#[test]
fn what_kubectl_would_refuse_is_refused() {
    for line in [
        "get pvc",
        "patch pv x -p {\"spec\":null}",
        "logs db-0 -c a --tail=50",
        "exec db-0 -- df -h",
    ] {
        assert!(is_valid_kubectl_line(line), "{line}");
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
        assert!(!is_valid_kubectl_line(line), "{line}");
    }
    assert!(
        is_valid_plugin_line("galera recover db")
            && !is_valid_plugin_line("recover db")
            && !is_valid_plugin_line("pvc expand db --size MUCH")
    );
}

/// Collects the files below `folder` that have this extension.
fn collect_files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_files(&path, extension, found);
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
}

/// Replaces the placeholders in a quoted command, such as `{name}` or `POD`, by example values.
fn fill_placeholders(line: &str) -> String {
    let mut filled = String::new();
    let mut rest = line;
    // `{name}` in a format string.
    while let Some((before, (what, after))) = rest
        .split_once('{')
        .and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
    {
        filled.push_str(before);
        filled.push_str(match what {
            "replicas" | "count" => "3",
            "id" => "db-0:3",
            "client" => "deploy/web",
            _ => "db",
        });
        rest = after;
    }
    filled.push_str(rest);

    let word = |word: &str| match word {
        "NAME" | "POD" | "TARGET" | "[NAME]" => "db-0".to_owned(),
        "N" | "M" => "3".to_owned(),
        "POD:N" => "db-0:3".to_owned(),
        "KIND/NAME" => "deploy/web".to_owned(),
        "SIZE" => "20Gi".to_owned(),
        word => word.to_owned(),
    };
    filled
        .split_whitespace()
        .map(word)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Checks every plugin command that is quoted in backquotes in an explanation, a message or the
/// docs.
#[test]
fn every_command_in_a_text_can_be_typed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut all = vec![root.join("README.md")];
    collect_files(&root.join("src"), "rs", &mut all);
    collect_files(&root.join("docs"), "md", &mut all);

    let mut wrong = Vec::new();
    for path in all {
        // A line that ends in a backslash continues on the next one.
        let text = std::fs::read_to_string(&path).unwrap().replace("\\\n", "");
        for line in text
            .split(concat!("`kubectl ", "mariadb "))
            .skip(1)
            .filter_map(|rest| rest.split_once('`'))
        {
            // A quoted word may contain anything, and what a shell does with the output is not
            // checked.
            let line: String = line
                .0
                .split('\'')
                .enumerate()
                .map(|(at, part)| if at % 2 == 0 { part } else { "x" })
                .collect();
            let line =
                fill_placeholders(line.split([';', '|', '>', '&']).next().unwrap_or_default());
            // A line with `…` names a group of commands, and is not meant to be typed. One that
            // is a single placeholder is built elsewhere.
            if !line.contains('…')
                && line != "db"
                && !line.is_empty()
                && !line.ends_with("--help")
                && !is_valid_plugin_line(&line)
            {
                wrong.push(format!("{}: {line}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_commands_that_leave_an_old_server_can_be_run() {
    let mut snapshot = single_server_snapshot();
    let old = UnsupportedServer::OldMariaDb("10.3.39".parse().unwrap());
    snapshot.members.values_mut().next().unwrap().server =
        Fact::Unknown(Why::Unsupported(old.into()));
    let commands = old_version_finding(&snapshot).unwrap().next_commands;
    assert_eq!(commands.iter().filter(|it| is_valid_command(it)).count(), 2);
}
