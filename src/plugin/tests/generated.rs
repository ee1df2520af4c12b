//! Tests that keep the generated files in `docs/` in step with the code.

use std::path::Path;

use bed::testing::markdown::link_finding_codes;
use clap::{Arg, Command, CommandFactory as _};

use model::failure::Exit;

use crate::cli::{CommandLine, manual};

/// Asserts that a file in `docs/` has the expected content. Rewrites the file if `UPDATE_DOCS` is
/// set.
pub fn assert_doc_is_current(file: &str, expected: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("docs")
        .join(file);

    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::create_dir_all(path.parent().expect("it lies in docs/"))
            .expect("docs/ can be written");
        std::fs::write(&path, expected).expect("docs/ can be written");
    }

    let actual = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        actual == expected,
        "docs/{file} is not what the code says; run: UPDATE_DOCS=1 cargo quick"
    );
}

#[test]
fn guards_page_is_current() {
    assert_doc_is_current("guards.md", &plan::engine::guards::page::guards_page());
}

#[test]
fn index_of_errors_is_current() {
    let page = include_str!("../../../docs/runbooks/README.md");
    let (before, rest) = page
        .split_once("| error |")
        .expect("the page has the table");
    let (_, after) = rest.split_once("\n\n").expect("the table ends");
    let table = diagnose::report::app_errors::app_errors_table();
    assert_doc_is_current("runbooks/README.md", &format!("{before}{table}\n{after}"));
}

#[test]
fn exit_codes_page_is_current() {
    let mut text = String::from(
        "# Exit codes\n\n\
         Generated from the code. An interface: codes do not change their meaning.\n\n\
         | code | meaning |\n|---:|---|\n",
    );
    for exit in Exit::ALL {
        text.push_str(&format!("| {} | {} |\n", exit.code(), exit.meaning()));
    }
    text.push_str(
        "\nAny command exits with 101 if the plugin crashes. That is a bug: please report the message. If a change was in progress, \
         `kubectl mariadb operation list` shows it.\n",
    );
    text.push_str(
        "\n`galera grastate`: 0 a member is elected, or there is a primary component and no election is required; 4 a required \
         fact (files, a position, a server) is unknown; 5 everything was read, and no member can be bootstrapped; 7 you answered \
         no to the question about helper pods; 8 a permission is missing. A dry run whose helper pods would be accepted exits \
         with 0.\n\n\
         `doctor`: as `status`, for its own findings. `can-stop`: 0 yes; 5 no. `explain ERROR NAME`: 0 also if it finds a cause.\n\n\
         | command | what 3 means |\n|---|---|\n\
         | `verify-data` | The servers have different rows. |\n\
         | `backup create`, `extract` and `verify` | The backup exists, but a part is missing or was not tested. |\n\
         | `restore` | The data is restored, but the login of the application is not known to work. |\n\
         | `copy` | The data is copied, but a part is missing, or the source of `--final` has not stopped. |\n\
         | `kill --blockers` | The blockers were ended, and sessions still wait. |\n\
         | `database create` | All is created, but the login through the Service has failed. |\n\n\
         If several of 3, 4 and 8 apply, the first of 3, 8, 4 counts. Facts that the verdict does not require (nodes, PVCs, events, \
         Services) never change the code: they are shown as `?`, and the last line names the missing permissions.\n\n\
         With `-o json` or `-o yaml` there is exactly one document on stdout for every code but 2; with `-o jsonl` it is the last \
         line. If the reader closes the pipe early, the code stays the same; only `sql --write` exits with 1 \
         if it has not run all statements.\n\n\
         `status --watch` exits with the code of the last verdict when you press `q`, and with 130 after Ctrl-C. Instead of 0 it is \
         4 while the API server does not respond, and if the two checks of `--settled` differ.\n\n\
         On Windows, kubectl may turn every code but 0 into 1. `kubectl-mariadb`, called directly, returns the real one.\n",
    );

    assert_doc_is_current("exit-codes.md", &link_finding_codes(&text));
}

/// Checks `docs/man/`, which has one page for each command.
#[test]
fn manual_pages_are_current() {
    let mut root = manual::command_with_manual(100).disable_help_subcommand(true);
    root.build();

    // The page of the program itself has the options of all commands.
    let mut request = CommandLine::command();
    request.build();
    let options: Vec<Arg> = request
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .cloned()
        .collect();

    check_page(
        root.clone().mut_args(|arg| {
            options
                .iter()
                .find(|option| option.get_id() == arg.get_id())
                .cloned()
                .unwrap_or(arg)
        }),
        "",
    );

    root.get_subcommands()
        .filter(|command| command.get_name() != manual::OPTIONS_COMMAND)
        .for_each(|command| check_page_tree(command, ""));
}

fn check_page_tree(command: &Command, parent_path: &str) {
    check_page(command.clone(), parent_path);
    let parent_path = format!("{parent_path}-{}", command.get_name());
    command
        .get_subcommands()
        .for_each(|command| check_page_tree(command, &parent_path));
}

fn check_page(command: Command, parent_path: &str) {
    let is_program = command.get_name() == "kubectl-mariadb";
    let name = if is_program {
        command.get_name().to_owned()
    } else {
        format!("kubectl-mariadb{parent_path}-{}", command.get_name())
    };

    let mut text = Vec::new();
    clap_mangen::Man::new(command.display_name(&name).version(None))
        .title(name.to_uppercase())
        .source("kubectl mariadb")
        .date("")
        .render(&mut text)
        .unwrap();

    assert_doc_is_current(&format!("man/{name}.1"), &String::from_utf8(text).unwrap());
}
