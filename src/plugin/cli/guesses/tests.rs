use std::ffi::OsString;

use super::GUESSES;
use crate::cli::parse_command_line;

fn parse(line: &str) -> Result<(), String> {
    let args = ["kubectl-mariadb"].into_iter().chain(line.split(' '));
    (parse_command_line(args.map(OsString::from), None).map(drop))
        .map_err(|exit| exit.render(false))
}

fn suggestions(line: &str) -> Vec<String> {
    let error = parse(line).expect_err(line);
    let commands = (error.lines()).filter_map(|line| line.strip_prefix("  kubectl mariadb "));
    commands.map(str::to_owned).collect()
}

#[test]
fn a_guess_leads_to_its_command_with_the_arguments_of_the_user() {
    for (typed, meant) in [
        ("promote db db-1 -n shop", "switchover db --to db-1 -n shop"),
        (
            "-n status promote db-1 -y",
            "switchover --to db-1 -n status",
        ),
        ("promote db", "switchover db"),
        ("clean volumes", "pvc prune"),
        ("restore Db.sql -n shop", "restore --from Db.sql -n shop"),
        ("galera status db", "status db"),
        ("backup db", "backup create db"),
        ("backup db --to db.sql", "backup create db --to db.sql"),
        ("scale db 5", "scale db --replicas 5"),
        ("scale 5", "scale --replicas 5"),
        ("pvc cleanup db", "pvc prune db"),
        ("rollback db 3", "upgrade db --undo"),
        ("rollout restart sts/db", "restart sts/db"),
        ("shell db", "sql db"),
        ("query db -e SELECT(1)", "sql db -e 'SELECT(1)'"),
        ("restore db shop.sql", "restore db --from shop.sql"),
        ("get pvc -A", "pvc list -A"),
        ("recover db", "galera recover db"),
        ("backup restore db --from a.sql", "restore db --from a.sql"),
        ("galera resume", "operation resume"),
        ("statsu db", "status db"),
        ("pvc prnue", "pvc prune"),
    ] {
        assert_eq!(suggestions(typed), [meant], "{typed}");
    }
    assert_eq!(suggestions("prune"), ["backup prune", "pvc prune"]);
}

#[test]
fn no_suggestion_is_far_fetched() {
    for typed in [
        "compile",
        "orders-db",
        "galera nonsense",
        "status db db db",
        "sq",
    ] {
        assert_eq!(suggestions(typed), [""; 0], "{typed}");
    }
}

#[test]
fn every_row_is_reached_and_leads_somewhere() {
    for (typed, meant) in GUESSES {
        let words = typed.split(' ').map(|pattern| match pattern {
            "_" | "*" | "%" => "db-1",
            "." => "db.sql",
            "#" => "5",
            _ => pattern.split('|').next().unwrap(),
        });
        let line = Vec::from_iter(words).join(" ");
        let verb = meant.split(' ').next().unwrap();
        let found = suggestions(&line);
        assert!(
            found.len() == 1 && found[0].starts_with(verb),
            "{line}: {found:?}"
        );
    }
}

#[test]
fn a_harmless_synonym_is_an_alias() {
    for line in [
        "health db",
        "log db",
        "backups list",
        "pvcs ls",
        "operations list",
    ] {
        assert_eq!(parse(line), Ok(()), "{line}");
    }
}
