//! Tests that run whole command lines in the test process.

use std::ffi::OsString;

use insta::assert_snapshot;
use jiff::Timestamp;

use api::connection::flags::ConnectionFlags;
use api::process::Process;
use diagnose::report::finding::Severity;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;

use super::{CommandLine, EarlyExit, parse_command_line};
use crate::flags::global::{ColourMode, OutputArgs, OutputFormat};
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::verbs::Verb;
use crate::verbs::galera::args::{GaleraArgs, GaleraVerb};

/// Runs a command line, and returns its exit code, stdout and stderr.
fn run_command(args: &[&str]) -> (Exit, String, String) {
    let (process, captured) = Process::captured(args, Timestamp::UNIX_EPOCH);
    let exit = crate::run(process);
    (exit, captured.stdout(), captured.stderr())
}

fn stdout_of_success(args: &[&str]) -> String {
    let (exit, stdout, stderr) = run_command(args);
    assert_eq!((exit, stderr.as_str()), (Exit::Ok, ""), "{args:?}");
    stdout
}

fn stderr_of_usage_error(args: &[&str]) -> String {
    let (exit, stdout, stderr) = run_command(args);
    assert_eq!((exit, stdout.as_str()), (Exit::Usage, ""), "{args:?}");
    stderr
}

#[test]
fn help_is_on_stdout() {
    assert_snapshot!("help", stdout_of_success(&["--help"]));
    assert_snapshot!("help_explain", stdout_of_success(&["explain", "-h"]));
    assert_snapshot!("help_sql", stdout_of_success(&["sql", "--help"]));
    assert_snapshot!(
        "help_grastate",
        stdout_of_success(&["galera", "grastate", "--help"])
    );
    assert_snapshot!(
        "help_operation",
        stdout_of_success(&["operation", "--help"])
    );
    assert_snapshot!("help_stop", stdout_of_success(&["stop", "--help"]));
    assert_snapshot!("help_rebuild", stdout_of_success(&["rebuild", "--help"]));
    assert_snapshot!("help_scale", stdout_of_success(&["scale", "--help"]));
    assert_snapshot!("help_status", stdout_of_success(&["status", "--help"]));
    assert_snapshot!("help_version", stdout_of_success(&["version", "-h"]));
}

#[test]
fn the_version_is_printed_in_every_format() {
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(
        stdout_of_success(&["--version"]),
        format!("kubectl-mariadb {version}\n")
    );
    assert_eq!(
        stdout_of_success(&["version", "--client"]),
        format!("Client Version: v{version}\n")
    );
    assert_eq!(
        stdout_of_success(&["version", "--client", "-o", "name"]),
        format!("v{version}\n")
    );
    assert_eq!(
        stdout_of_success(&["-o", "yaml", "version", "--client"]),
        format!("apiVersion: kubectl-mariadb/v1alpha1\nkind: Version\nclientVersion: v{version}\n")
    );
}

#[test]
fn mistakes_are_on_stderr_and_say_what_to_do() {
    let lines = [
        "explian",
        "statsu",
        "orders-db",
        "version --request-timeout soon",
        "version -o xml",
        "explain MDB20l",
    ];
    let transcripts = lines.map(|line| {
        format!(
            "$ kubectl mariadb {line}\n{}",
            stderr_of_usage_error(&line.split(' ').collect::<Vec<_>>())
        )
    });

    assert_snapshot!("mistakes", transcripts.join("\n"));
    assert!(stderr_of_usage_error(&[]).contains("Usage: kubectl mariadb"));
}

#[test]
fn the_short_help_of_every_command_fits_one_screen() {
    let pages = super::manual::MANUAL_PAGES.iter().map(|page| page.command);
    for command in pages.filter(|command| *command != "options").chain([""]) {
        let args = Vec::from_iter(command.split_whitespace().chain(["-h"]));
        let help = stdout_of_success(&args);
        let fits = help.lines().all(|line| line.chars().count() <= 80);
        assert!(fits && help.lines().count() < 24, "{help}");
    }
    assert_snapshot!("short_help", stdout_of_success(&["-h"]));
    assert_snapshot!("short_help_restore", stdout_of_success(&["restore", "-h"]));
}

fn parse_line(line: &str) -> Result<CommandLine, EarlyExit> {
    parse_command_line(
        std::iter::once("kubectl-mariadb")
            .chain(line.split(' '))
            .map(OsString::from),
        None,
    )
}

#[test]
fn grastate_changes_nothing_by_default() {
    let grastate = |line: &str| match parse_line(line).unwrap().verb {
        Verb::Galera(GaleraArgs {
            verb: GaleraVerb::Grastate(args),
        }) => args,
        other => panic!("{other:?}"),
    };

    let plain = grastate("galera grastate db");
    assert!(!plain.recover_positions && !plain.write.yes && plain.write.dry_run == DryRun::None);
    assert_eq!(
        grastate("galera grastate --dry-run db").write.dry_run,
        DryRun::Client
    );
    assert_eq!(
        grastate("galera grastate db --dry-run=server -y")
            .write
            .dry_run,
        DryRun::Server
    );

    for line in [
        "galera",
        "galera grastate svc/db",
        "galera grastate db --timeout soon",
        "galera grastate -A",
    ] {
        assert!(parse_line(line).is_err(), "{line}");
    }
}

#[test]
fn status_takes_a_target_or_a_choice_of_clusters() {
    let status = |line: &str| match parse_line(line).unwrap().verb {
        Verb::Status(status) => status,
        other => panic!("{other:?}"),
    };

    assert_eq!(status("status").target, None);
    assert_eq!(
        status("status sts/db").target,
        Some(TargetName::Workload(
            model::kubernetes::WorkloadKind::StatefulSet,
            "db".to_owned()
        ))
    );
    assert_eq!(
        status("status mariadb/db").target,
        Some(TargetName::MariaDb("db".to_owned()))
    );
    assert!(status("status -A -l app=db --no-exec").no_exec);
    assert_eq!(
        status("status").fail_on.min_severity(),
        Some(Severity::Error)
    );
    assert_eq!(
        status("status --fail-on never").fail_on.min_severity(),
        None
    );

    for line in [
        "status db -A",
        "status db -l app=db",
        "status svc/db",
        "status Db",
        "status a b",
        "status --fail-on bad",
    ] {
        assert!(parse_line(line).unwrap_err().is_usage_error(), "{line}");
    }
}

#[test]
fn timeouts_and_connection_flags_have_their_defaults() {
    let request = parse_line("status").unwrap().global;
    assert_eq!(
        (
            request.connection.request_timeout.as_secs(),
            request.pod_timeout.as_secs()
        ),
        (10, 3)
    );

    let flags = |line: &str| ConnectionFlags::from(&parse_line(line).unwrap().global.connection);
    assert_eq!(flags("status").insecure_skip_tls_verify, None);
    assert_eq!(
        flags("status --insecure-skip-tls-verify").insecure_skip_tls_verify,
        Some(true)
    );
    assert_eq!(flags("status --request-timeout 0").request_timeout, None);
    assert_eq!(
        flags("status --request-timeout=1m")
            .request_timeout
            .map(|limit| limit.as_secs()),
        Some(60)
    );
    assert_eq!(
        flags("status --as-group a --as-group b").as_groups,
        ["a", "b"]
    );
}

#[test]
fn every_document_has_its_schema() {
    for args in [
        &["version", "-o", "json"][..],
        &["explain", "-o", "json"],
        &["explain", "MDB201", "-o", "json"],
    ] {
        crate::tests::schema::assert_matches_schema(&stdout_of_success(args));
    }
}

#[test]
fn a_failure_is_a_sentence_for_people_and_a_document_for_machines() {
    let (mut process, captured) = Process::captured(Vec::<String>::new(), Timestamp::UNIX_EPOCH);
    let output = OutputArgs {
        format: OutputFormat::Json,
        no_headers: false,
        color: ColourMode::Auto,
    };
    let failure = Failure::new(
        FailureKind::NotFound,
        "there is no StatefulSet db in namespace shop",
    )
    .with_hint("see them with: kubectl get sts");

    assert_eq!(
        Printer::new(&mut process, output).conclude(Err(failure)),
        Exit::Failed
    );
    assert_eq!(
        captured.stderr(),
        "error: there is no StatefulSet db in namespace shop\n\nhint: see them with: kubectl get sts\n"
    );
    crate::tests::schema::assert_matches_schema(&captured.stdout());
    assert!(captured.stdout().contains(r#""reason": "NotFound""#));
}

#[test]
fn connection_flags_are_taken_before_and_after_the_verb() {
    let flags = "--kubeconfig k --context c --cluster l --user u -n n --as a --as-group g --as-group h --as-uid i --token t \
                 -s https://s --tls-server-name t --insecure-skip-tls-verify --certificate-authority ca \
                 --client-certificate cc --client-key ck --request-timeout 5";
    let flags: Vec<&str> = flags.split_whitespace().collect();
    stdout_of_success(&[flags.as_slice(), &["version"]].concat());
    stdout_of_success(&[&["version"], flags.as_slice()].concat());
    stdout_of_success(&["version", "--insecure-skip-tls-verify=false"]);
}

#[test]
fn a_closed_pipe_is_no_failure() {
    struct FailingWriter(std::io::ErrorKind);
    impl std::io::Write for FailingWriter {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(self.0.into())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    for (kind, exit) in [
        (std::io::ErrorKind::BrokenPipe, Exit::Ok),
        (std::io::ErrorKind::StorageFull, Exit::Failed),
    ] {
        let (mut process, captured) = Process::captured(["version"], Timestamp::UNIX_EPOCH);
        process.stdout = Box::new(FailingWriter(kind));
        assert_eq!(crate::run(process), exit);
        assert_eq!(captured.stderr().is_empty(), exit == Exit::Ok);
    }
}

#[test]
fn colours_come_from_the_flag() {
    assert!(stdout_of_success(&["explain", "3", "--color=always"]).contains('\u{1b}'));
    assert!(!stdout_of_success(&["explain", "3"]).contains('\u{1b}'));
}

#[test]
fn no_stall_ends_work_within_an_explicit_timeout() {
    for (line, seconds) in [
        ("m backup create db --timeout 6h", 6 * 3600),
        ("m operation resume db --timeout 0", u64::MAX),
        ("m operation resume db --timeout 5s", 600),
        ("m operation resume db", 600),
        ("m status", 600),
    ] {
        let parsed = super::parse_command_line(line.split(' ').map(Into::into), None).unwrap();
        let flags = ConnectionFlags::from(&parsed.global.connection);
        assert_eq!(flags.stall_timeout.as_secs(), seconds, "{line}");
    }
}
