//! The text output of `status` for healthy and broken clusters, as users see it.

use insta::assert_snapshot;
use jiff::Timestamp;
use proptest::prelude::{ProptestConfig, proptest};

use api::process::Process;
use diagnose::compute_verdict;
use diagnose::report::finding::Severity;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::all_rules;
use diagnose::verdict::tests::case_snapshots;
use diagnose::verdict::tests::properties::damaged_snapshots;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::failure::Exit;
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::kubernetes::{ContainerState, ContainerTermination};
use model::names::Ordinal;
use model::replication::replica::{IoThreadState, ServerError};
use model::testing::{
    galera_state_mut, gtid_variables, healthy_galera, healthy_replication, make_unresponsive,
    member_files_mut, noon, server_report_mut, single_server_snapshot, snapshot_from_servers,
    writable_server,
};
use model::volumes::disk::{SstProcess, TransferSide};

use super::{ClusterStatusReport, StatusList};
use crate::flags::global::{ColourMode, ConnectionArgs, OutputArgs, OutputFormat};
use crate::output::command_line::InheritedFlags;
use crate::output::operation::RefusalOutput;
use crate::output::{CommandOutput, Printer};
use crate::tests::schema;

fn status_of(snapshot: &Snapshot) -> ClusterStatusReport {
    let connection = ConnectionArgs {
        namespace: Some("shop".to_owned()),
        ..ConnectionArgs::default()
    };
    ClusterStatusReport::new(
        snapshot,
        &compute_verdict(snapshot),
        Some(Severity::Error),
        &InheritedFlags::new(&connection, None, false),
    )
}

fn print_at_80_columns<S: CommandOutput>(
    output: &S,
    format: OutputFormat,
    color: ColourMode,
) -> String {
    let (mut process, captured) = Process::captured(Vec::<String>::new(), Timestamp::UNIX_EPOCH);
    process.terminal.width = Some(80);
    let exit = Printer::new(
        &mut process,
        OutputArgs {
            format,
            no_headers: false,
            color,
        },
    )
    .print_result(output);
    assert_eq!(exit, output.exit_status());
    captured.stdout()
}

/// The exit code and the text output at 80 columns. Also asserts that the lines fit, and that the
/// document matches its schema.
fn checked_text_output(snapshot: &Snapshot) -> String {
    let status = status_of(snapshot);
    let text = print_at_80_columns(&status, OutputFormat::Table, ColourMode::Auto);
    for line in text.lines().filter(|line| !line.contains('→')) {
        assert!(
            line.chars().count() <= 80,
            "{} columns: {line}",
            line.chars().count()
        );
    }

    schema::assert_matches_schema(&print_at_80_columns(
        &status,
        OutputFormat::Jsonl,
        ColourMode::Auto,
    ));
    format!("exit code {}\n{text}", status.exit_code)
}

/// Asserts that the screen fits 80 × 24 with the next prompt, has one next command if something is
/// wrong, and hides nothing from `-o wide`. Returns the screen.
fn assert_screen_is_brief(snapshot: &Snapshot) -> String {
    let status = status_of(snapshot);
    let screen = print_at_80_columns(&status, OutputFormat::Table, ColourMode::Never);
    let heights = screen
        .lines()
        .map(|line| line.chars().count().div_ceil(80).max(1));
    assert!(
        heights.sum::<usize>() <= 20 + status.pods.len().max(3),
        "{screen}"
    );
    assert!(screen.starts_with(status.state.name()), "{screen}");

    let problems: Vec<_> = (status.findings.iter())
        .filter(|finding| finding.severity > Severity::Info)
        .collect();
    let command_count = screen
        .lines()
        .filter(|line| line.starts_with("  → "))
        .count();
    assert!(command_count <= 1, "{screen}");
    assert!(command_count == 1 || problems.is_empty(), "{screen}");

    let wide = print_at_80_columns(&status, OutputFormat::Wide, ColourMode::Never);
    for finding in problems {
        assert!(
            screen.contains(&finding.code) || screen.contains('…'),
            "{screen}"
        );
        let mut texts = finding
            .next_commands
            .iter()
            .map(|arrow| &arrow.line)
            .chain([&finding.code]);
        assert!(texts.all(|text| wide.contains(text)), "{wide}");
    }
    screen
}

/// With `--nocapture`, this prints the screens.
#[test]
#[ignore = "sweep"]
fn the_screen_is_brief_in_the_case_of_every_finding() {
    for (code, snapshot) in case_snapshots() {
        println!("=== {code}\n{}", assert_screen_is_brief(&snapshot));
    }
}

/// The first arrow does something, or the screen says what the user has to do or to decide.
#[test]
fn no_finding_is_a_dead_end_or_a_circle() {
    for (code, snapshot) in case_snapshots() {
        let status = status_of(&snapshot);
        let screen = print_at_80_columns(&status, OutputFormat::Table, ColourMode::Never);
        let Some(arrow) = screen.lines().find_map(|line| line.strip_prefix("  → ")) else {
            continue;
        };
        let mut arrows = status
            .findings
            .iter()
            .flat_map(|finding| &finding.next_commands);
        let only_shows = arrows.any(|known| known.line == arrow && known.command.only_shows());
        let has_decision = ["\n  to do: ", "\n  - fix: "].map(|label| screen.contains(label));
        assert!(
            arrow != "kubectl mariadb status db -n shop"
                && (!only_shows || has_decision.contains(&true)),
            "{code}\n{screen}"
        );
    }
}

#[test]
fn no_refusal_is_a_dead_end() {
    let target = healthy_galera().target;
    for rule in all_rules().iter().filter(|it| it.severity > Severity::Info) {
        let refusal = Refusal::new(rule, "it cannot be done");
        let output = RefusalOutput::new(&target, &refusal, false, &InheritedFlags::default());
        let screen = print_at_80_columns(&output, OutputFormat::Table, ColourMode::Never);
        assert!(
            !output.next_commands[0].command.only_shows() || screen.contains("\n  to do: "),
            "{screen}"
        );
    }
}

mod properties {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        #[ignore = "sweep"]
        fn the_screen_is_brief_however_little_is_known(snapshot in damaged_snapshots()) {
            assert_screen_is_brief(&snapshot);
        }
    }
}

#[test]
fn commands_that_save_data_only_together_are_one_line() {
    let mut cases = case_snapshots().into_iter();
    let (_, mut snapshot) = cases.find(|(code, _)| *code == "MDB256").unwrap();
    snapshot.target_workload_mut().deletes_claims_when_scaled = true;

    let screen = assert_screen_is_brief(&snapshot);
    let chain = r#""Retain"}}}' -n shop && kubectl scale statefulset/db --replicas=0"#;
    assert!(screen.contains(chain), "{screen}");
}

#[test]
fn the_command_that_saves_volumes_comes_before_that_of_their_deletion() {
    let mut cases = case_snapshots().into_iter();
    let (_, snapshot) = cases.find(|(code, _)| *code == "MDB432").unwrap();

    let screen = assert_screen_is_brief(&snapshot);
    assert!(screen.contains("→ kubectl patch "), "{screen}");
}

fn backdate_pods(snapshot: &mut Snapshot) {
    for (ordinal, member) in &mut snapshot.members {
        let days = 24 * (i64::from(ordinal.number()) * 9 + 3);
        let hours = jiff::SignedDuration::from_hours(days + 4);
        if let Some(pod) = &mut member.pod {
            pod.created_at = noon() - hours;
        }
    }
}

#[test]
fn healthy_clusters() {
    let mut galera = healthy_galera();
    backdate_pods(&mut galera);
    assert_snapshot!("healthy_galera", checked_text_output(&galera));
    assert_snapshot!(
        "healthy_galera_wide",
        print_at_80_columns(&status_of(&galera), OutputFormat::Wide, ColourMode::Auto)
    );

    let mut replication = healthy_replication();
    backdate_pods(&mut replication);
    assert_snapshot!("healthy_replication", checked_text_output(&replication));
    assert_snapshot!(
        "healthy_replication_wide",
        print_at_80_columns(
            &status_of(&replication),
            OutputFormat::Wide,
            ColourMode::Auto
        )
    );
    assert_snapshot!(
        "healthy_single",
        checked_text_output(&single_server_snapshot())
    );
}

/// Puts a member into CrashLoopBackOff: Kubernetes reports it, and its server cannot respond.
fn put_in_crash_loop(snapshot: &mut Snapshot, ordinal: u32) {
    let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
    let pod = member.pod.as_mut().unwrap();
    pod.is_ready = false;
    pod.containers[0].is_ready = false;
    pod.containers[0].restart_count = 17;
    let message = "back-off 5m0s restarting failed container".to_owned();
    pod.containers[0].state = ContainerState::Waiting {
        reason: "CrashLoopBackOff".to_owned(),
        message,
    };
    let end = ContainerTermination {
        exit_code: 1,
        signal: None,
        reason: "Error".to_owned(),
        started_at: None,
        finished_at: Some(noon()),
    };
    pod.containers[0].last_termination = Some(end);

    let why = || Why::NotRunning("the container waits: CrashLoopBackOff".to_owned());
    member.server = Fact::Unknown(why());
    member.data_dir = Fact::Unknown(why());
}

#[test]
fn a_pod_that_does_not_respond() {
    let mut snapshot = healthy_galera();
    make_unresponsive(&mut snapshot, 2);
    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().data_dir =
        Fact::Unknown(Why::TimedOut(std::time::Duration::from_secs(3)));
    snapshot.objects.nodes = Fact::Unknown(Why::Forbidden("list nodes".to_owned()));
    snapshot.objects.events =
        Fact::Unknown(Why::Forbidden("list events in namespace shop".to_owned()));
    assert_snapshot!("silent_pod", checked_text_output(&snapshot));
}

#[test]
fn a_member_that_crashes() {
    let mut snapshot = healthy_galera();
    put_in_crash_loop(&mut snapshot, 1);
    for ordinal in [0, 2] {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .retain(|row| row.name != "db-1");
        galera_state_mut(&mut snapshot, ordinal).status.cluster_size = 2;
    }
    assert_snapshot!("crash_loop", checked_text_output(&snapshot));
}

#[test]
fn a_network_partition() {
    let mut snapshot = healthy_galera();
    let view = |snapshot: &mut Snapshot, ordinal: u32, keep: &[&str]| {
        let galera = galera_state_mut(snapshot, ordinal);
        galera
            .last_primary_view_members
            .retain(|row| keep.contains(&row.name.as_str()));
    };

    view(&mut snapshot, 0, &["db-0", "db-1"]);
    view(&mut snapshot, 1, &["db-0", "db-1"]);
    let isolated = &mut galera_state_mut(&mut snapshot, 2).status;
    isolated.cluster_status = ClusterStatus::NonPrimary;
    isolated.local_state = LocalState::Initialized;
    isolated.state_comment = "Initialized".to_owned();
    isolated.is_ready = false;
    isolated.conf_id = None;
    isolated.incoming_addresses = vec!["127.0.0.13:3306".to_owned()];
    assert_snapshot!("partition", checked_text_output(&snapshot));
}

#[test]
fn a_state_transfer() {
    let mut snapshot = healthy_galera();
    let donor = &mut galera_state_mut(&mut snapshot, 0).status;
    donor.local_state = LocalState::DonorDesynced;
    donor.state_comment = "Donor/Desynced".to_owned();
    let message = "the server listens on no socket yet".to_owned();
    let joiner = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    joiner.server = Fact::Unknown(Why::SqlUnavailable {
        obstacle: SqlObstacle::NoSocket,
        message,
    });
    joiner.pod.as_mut().unwrap().is_ready = false;
    member_files_mut(&mut snapshot, 2).sst_marker_files = vec!["sst_in_progress".to_owned()];
    assert_snapshot!("state_transfer", checked_text_output(&snapshot));

    let copying = |side, peer: Option<&str>, mib: u64| {
        let method = "mariabackup".to_owned();
        let joiner_host = peer.map(str::to_owned);
        let data_size_bytes = Some(mib << 20);
        Some(SstProcess {
            side,
            method,
            elapsed_seconds: 20,
            joiner_host,
            data_size_bytes,
        })
    };

    member_files_mut(&mut snapshot, 2).sst_process = copying(TransferSide::Joiner, None, 45);
    let transfer = |snapshot: &Snapshot| {
        let status = status_of(snapshot);
        schema::assert_matches_schema(&print_at_80_columns(
            &status,
            OutputFormat::Json,
            ColourMode::Auto,
        ));
        let [transfer] = &status.galera.as_ref().unwrap().transfers[..] else {
            panic!("one transfer")
        };
        (
            transfer.describe(),
            serde_json::to_string_pretty(transfer).unwrap(),
        )
    };

    let (words, json) = transfer(&snapshot);
    assert_eq!(
        words,
        "db-0 → db-2 by mariabackup: 45 MiB in 20s, 4.5 MiB/s"
    );
    assert_snapshot!("state_transfer_unknown_size", json);

    member_files_mut(&mut snapshot, 0).sst_process =
        copying(TransferSide::Donor, Some("db-2.db.shop"), 1900);
    let (words, json) = transfer(&snapshot);
    assert_eq!(
        words,
        "db-0 → db-2 by mariabackup: 45 MiB of about 1.8 GiB in 20s, 4.5 MiB/s, about 6m52s left"
    );
    assert_snapshot!("state_transfer_progress", json);
}

#[test]
fn replicas_in_trouble() {
    let mut snapshot = healthy_replication();
    let text = "Could not execute Write_rows_v1 event on table shop.orders; Duplicate entry '4711' for key 'PRIMARY', \
                Error_code: 1062; handler error HA_ERR_FOUND_DUPP_KEY; the event's source log binlog.000004, end_log_pos 5512";
    let channel = &mut server_report_mut(&mut snapshot, 1).channels[0];
    channel.is_sql_thread_running = false;
    channel.lag_seconds = None;
    channel.sql_error = Some(ServerError {
        code: 1062,
        text: text.to_owned(),
    });

    server_report_mut(&mut snapshot, 2).gtid_variables = gtid_variables("0-12-3516", "0-10-3514");
    server_report_mut(&mut snapshot, 2)
        .gtid_variables
        .binlog_state = "0-10-3514,0-12-3516".parse().unwrap();
    member_files_mut(&mut snapshot, 0).disk_space.used_bytes = 97 << 28;
    member_files_mut(&mut snapshot, 0)
        .disk_space
        .available_bytes = 3 << 28;
    assert_snapshot!("replicas_in_trouble", checked_text_output(&snapshot));
}

#[test]
fn a_replica_that_connects() {
    let mut snapshot = healthy_replication();
    let channel = &mut server_report_mut(&mut snapshot, 2).channels[0];
    channel.io_thread = IoThreadState::Connecting;
    channel.lag_seconds = None;
    channel.io_error = Some(ServerError {
        code: 2003,
        text: "Can't connect to server on 'db-0.db' (111)".to_owned(),
    });
    assert_snapshot!("replica_connecting", checked_text_output(&snapshot));
}

#[test]
fn independent_servers() {
    assert_snapshot!(
        "independent",
        checked_text_output(&snapshot_from_servers([
            writable_server(0),
            writable_server(1),
            writable_server(2)
        ]))
    );
}

#[test]
fn a_user_without_the_permission_to_exec() {
    let mut snapshot = healthy_replication();
    for member in snapshot.members.values_mut() {
        let why = || Why::Forbidden("create pods/exec in namespace shop".to_owned());
        member.server = Fact::Unknown(why());
        member.data_dir = Fact::Unknown(why());
    }
    assert_snapshot!("no_exec_permission", checked_text_output(&snapshot));

    for member in snapshot.members.values_mut() {
        member.server = Fact::Unknown(Why::NotRequested);
        member.data_dir = Fact::Unknown(Why::NotRequested);
    }
    assert_snapshot!("not_asked", checked_text_output(&snapshot));
}

#[test]
fn five_pods_with_long_names_fit() {
    let mut snapshot = healthy_replication();
    let set = snapshot.target_workload_mut();
    let name = "orders-mariadb-production";
    set.name = name.to_owned();
    set.service_name = name.to_owned();
    set.replicas = 5;
    snapshot.target.name = name.to_owned();

    for ordinal in 3..5 {
        let mut member = snapshot.members[&Ordinal::new(2)].clone();
        member.pod.as_mut().unwrap().containers[0].restart_count = 12;
        snapshot.members.insert(Ordinal::new(ordinal), member);
    }
    let members = std::mem::take(&mut snapshot.members).into_values();
    snapshot.members = (0..)
        .map(|number| Ordinal::of(name, number))
        .zip(members)
        .collect();
    for (ordinal, member) in &mut snapshot.members {
        let pod = member.pod.as_mut().unwrap();
        pod.name = ordinal.name();
        pod.node = Some(format!("ip-10-0-{ordinal}-23.eu-west-1.compute.internal"));
        if let Fact::Known(server) = &mut member.server {
            server
                .channels
                .iter_mut()
                .for_each(|channel| channel.source_host = format!("{name}-0.{name}"));
        }
    }

    snapshot.objects.nodes = Fact::Unknown(Why::NotRequested);
    backdate_pods(&mut snapshot);
    assert_snapshot!("long_names", checked_text_output(&snapshot));
    assert!(
        print_at_80_columns(&status_of(&snapshot), OutputFormat::Wide, ColourMode::Auto)
            .contains("ip-10-0-4-23.eu-west-1.compute.internal")
    );
}

#[test]
fn documents() {
    let mut snapshot = healthy_galera();
    put_in_crash_loop(&mut snapshot, 1);
    let json = print_at_80_columns(&status_of(&snapshot), OutputFormat::Json, ColourMode::Auto);
    schema::assert_matches_schema(&json);
    assert_snapshot!("galera_json", json);

    schema::assert_matches_schema(&print_at_80_columns(
        &status_of(&healthy_replication()),
        OutputFormat::Json,
        ColourMode::Auto,
    ));
    assert_snapshot!(
        "replication_yaml",
        print_at_80_columns(
            &status_of(&healthy_replication()),
            OutputFormat::Yaml,
            ColourMode::Auto
        )
    );
    assert_eq!(
        print_at_80_columns(&status_of(&snapshot), OutputFormat::Name, ColourMode::Auto),
        "statefulset.apps/db\n"
    );
    let line = print_at_80_columns(&status_of(&snapshot), OutputFormat::Jsonl, ColourMode::Auto);
    assert_eq!(line.lines().count(), 1);
}

#[test]
fn colours_only_repeat_the_text() {
    let mut snapshot = healthy_galera();
    put_in_crash_loop(&mut snapshot, 1);
    let coloured = print_at_80_columns(
        &status_of(&snapshot),
        OutputFormat::Table,
        ColourMode::Always,
    );
    assert_snapshot!("coloured", coloured.replace('\u{1b}', "␛"));

    let mut plain = String::new();
    for (number, part) in coloured.split('\u{1b}').enumerate() {
        plain.push_str(if number == 0 {
            part
        } else {
            part.split_once('m').unwrap().1
        });
    }
    assert_eq!(
        plain,
        print_at_80_columns(
            &status_of(&snapshot),
            OutputFormat::Table,
            ColourMode::Never
        )
    );
}

#[test]
fn a_fleet() {
    let mut crashing = healthy_galera();
    put_in_crash_loop(&mut crashing, 1);
    crashing.target.namespace = "z-namespace".to_owned();
    // The worst comes first.
    let list = StatusList::new(
        [&healthy_replication(), &crashing, &single_server_snapshot()]
            .map(status_of)
            .to_vec(),
    );
    assert_snapshot!(
        "fleet",
        print_at_80_columns(&list, OutputFormat::Table, ColourMode::Auto)
    );
    schema::assert_matches_schema(&print_at_80_columns(
        &list,
        OutputFormat::Json,
        ColourMode::Auto,
    ));
    assert_eq!(list.exit_status(), Exit::Unhealthy);
    assert_eq!(
        print_at_80_columns(&list, OutputFormat::Name, ColourMode::Auto)
            .lines()
            .count(),
        3
    );
    assert_eq!(StatusList::new(Vec::new()).exit_status(), Exit::Ok);
}
