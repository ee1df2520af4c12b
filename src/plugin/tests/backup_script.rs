//! The script of a schedule decides like `backup create` and `backup prune`: both run on the same
//! cases.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use jiff::{Timestamp, ToSpan as _};

use diagnose::backup::prune::PrunePlan;
use diagnose::backup::source::choose_backup_source;
use diagnose::manifests::schedules::address::ServerAddresses;
use diagnose::manifests::schedules::script_files;
use model::backup::{BackupCreationMethod, Database, StoredBackupFile};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::replication::replica::IoThreadState;
use model::schedules::retention::Retention;
use model::testing::*;

/// Replaces DNS and the client: a host is a folder, with a file for the response to each query.
const FAKE_NETWORK: &str = r#"
getent() { [ -d "${2%%.*}" ]; }
query() {
  case $* in
    *@@hostname*) response=facts ;;
    *wsrep_cluster_size*) response=component ;;
    *'SLAVES STATUS'*) response=channels ;;
    *gtid_binlog_state*) response=state ;;
    *MASTER_GTID_WAIT*) echo 0; return ;;
  esac
  cat "${host%%.*}/$response"
}"#;

/// Runs `commands` in place of the script's main part.
fn run_script(folder: &Path, variables: Vec<(&str, String)>, commands: &str) -> Output {
    let script = |name| script_files().find(|(file, _)| *file == name).unwrap().1;
    let (shared, _) = script("backup.sh").split_once("\ntrap 'exit 143'").unwrap();
    let parts = ["servers.sh", "create.sh", "retention.sh", "logs.sh"].map(script);
    let functions = format!("{shared}\n{}", parts.concat());
    Command::new("sh")
        .args([
            "-c",
            &format!("{functions}{FAKE_NETWORK}\nwork=.\n{commands}"),
        ])
        .current_dir(folder)
        .envs([("SCHEDULE", "s"), ("NAMESPACE", "shop"), ("CLUSTER", "db")])
        .envs(["FOLDER", "STATEFUL_SETS", "SQL_PORT", "SESSION_SETUP"].map(|name| (name, "-")))
        .envs(variables)
        .output()
        .unwrap()
}

fn write_responses(folder: &Path, server: &Server, [off, on]: [&str; 2]) {
    let facts = format!(
        "{} {} {} 1 1 {} {} {} 0 {}",
        server.hostname,
        server.server_id,
        u8::from(server.galera.is_some()),
        if server.read_only { on } else { off },
        u8::from(server.error_skipping_settings.is_empty()),
        server.connected_replica_count,
        server.gtid_variables.current_pos,
    );
    let component = server.galera.iter().map(|galera| {
        let it = &galera.status;
        let state = if it.is_serving() { 4 } else { 0 };
        format!(
            "{} {} {:?} {state}",
            it.cluster_size, it.cluster_state_uuid, it.cluster_status
        )
    });
    let channels = server.channels.iter().map(|it| {
        format!(
            "Slave_IO_Running: {:?}\nSlave_SQL_Running: {}\nSeconds_Behind_Master: {}\n\
             SQL_Delay: {}\nMaster_Server_Id: {}\n{}\n",
            it.io_thread,
            if it.is_sql_thread_running {
                "Yes"
            } else {
                "No"
            },
            it.lag_seconds.unwrap(),
            it.delay_seconds,
            it.source_server_id,
            it.filters.join("\n"),
        )
    });

    fs::create_dir(folder).unwrap();
    for (name, response) in [
        ("facts", facts),
        ("component", component.collect()),
        ("channels", channels.collect()),
        ("state", server.gtid_variables.binlog_state.to_string()),
    ] {
        fs::write(folder.join(name), response).unwrap();
    }
}

fn source_of_script(snapshot: &Snapshot, read_only_words: [&str; 2]) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let pods = snapshot
        .members
        .keys()
        .map(|it| (snapshot.pod_name(*it), *it));
    let services = writer_services(snapshot).into_iter();
    let services = services.filter_map(|it| Some((it.name.clone(), selected_pod(snapshot, it)?)));
    for (host, ordinal) in pods.chain(services) {
        if let Ok(server) = snapshot.members[&ordinal].server.as_result() {
            write_responses(&folder.path().join(host), server, read_only_words);
        }
    }

    let variables = ServerAddresses::find(snapshot, &"s".parse().unwrap(), 3306)
        .unwrap()
        .variables;
    let output = run_script(
        folder.path(),
        variables,
        "choose_backup_source; printf %s $pod",
    );
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(
        output.status.success(),
        !errors.contains("see kubectl"),
        "{errors}"
    );
    output
        .status
        .success()
        .then(|| String::from_utf8(output.stdout).unwrap())
}

#[track_caller]
fn assert_source(case: &str, snapshot: &Snapshot, expected: Option<&str>) {
    let chosen = choose_backup_source(snapshot, None)
        .ok()
        .map(|it| snapshot.pod_name(it.ordinal));
    assert_eq!(chosen.as_deref(), expected, "backup create: {case}");
    for words in [["0", "1"], ["OFF", "NO_LOCK_NO_ADMIN"]] {
        assert_eq!(
            source_of_script(snapshot, words).as_deref(),
            expected,
            "backup.sh: {case}"
        );
    }
}

type Change<T> = fn(&mut T);

#[test]
fn each_topology_has_the_same_source() {
    let [primary, mut replicas] = split_into_sets(healthy_replication(), 1, "db-replica");
    replicas.target_workload_mut().service_name = "db".to_owned();
    let two_sets = primary.join_peers(vec![replicas]);

    for (case, snapshot, expected) in [
        ("single", single_server_snapshot(), Some("db-0")),
        ("replication", healthy_replication(), Some("db-1")),
        ("two sets", two_sets, Some("db-replica-0")),
        (
            "external primary",
            replicas_of_external_primary(),
            Some("db-0"),
        ),
        ("ring", ring_of_three_servers(), Some("db-0")),
        (
            "independent",
            snapshot_from_servers([0, 1].map(writable_server)),
            None,
        ),
        ("Galera", healthy_galera(), Some("db-2")),
        ("non-Primary member", partitioned_galera(), Some("db-1")),
        ("split brain", split_brain_galera(), None),
    ] {
        assert_source(case, &snapshot, expected);
    }
}

#[test]
fn a_replica_with_other_data_is_not_a_source() {
    let cases: [(&str, Change<Server>); 8] = [
        ("stopped", |it| it.channels[0].is_sql_thread_running = false),
        ("disconnected", |it| {
            it.channels[0].io_thread = IoThreadState::Connecting;
        }),
        ("stale", |it| it.channels[0].lag_seconds = Some(11)),
        ("delayed", |it| it.channels[0].delay_seconds = 60),
        ("filtered", |it| {
            it.channels[0].filters = vec!["Replicate_Do_DB: a".into()];
        }),
        ("skips errors", |it| {
            it.error_skipping_settings = vec!["ALL".into()];
        }),
        ("detached", |it| it.channels.clear()),
        ("errant", |it| {
            it.gtid_variables.binlog_state = "0-10-3514,0-11-3515".parse().unwrap();
        }),
    ];
    for (case, change) in cases {
        let mut snapshot = healthy_replication();
        change(server_report_mut(&mut snapshot, 1));
        assert_source(case, &snapshot, Some("db-2"));
        make_unresponsive(&mut snapshot, 2);
        assert_source(case, &snapshot, Some("db-0"));
    }
}

#[test]
fn a_former_primary_is_not_a_source() {
    let cases: [(&str, Change<Snapshot>, Option<&str>); 6] = [
        ("it is writable", |_| {}, Some("db-1")),
        ("it is down", |it| make_unresponsive(it, 0), Some("db-1")),
        (
            "it is read-only",
            |it| server_report_mut(it, 0).read_only = true,
            Some("db-1"),
        ),
        ("no Service", |it| point_writer_service_at(it, None), None),
        ("the new one is down", |it| make_unresponsive(it, 1), None),
        (
            "the new one is read-only",
            |it| server_report_mut(it, 1).read_only = true,
            None,
        ),
    ];
    for (case, change, expected) in cases {
        for has_replica in [false, true] {
            let mut snapshot = replica_left_behind();
            if has_replica {
                server_report_mut(&mut snapshot, 0).connected_replica_count = 1;
                server_report_mut(&mut snapshot, 2).channels[0].io_thread = IoThreadState::Yes;
            }
            change(&mut snapshot);
            assert_source(case, &snapshot, expected);
        }
    }
}

/// Stores a backup that has a database for each letter of `shape`. With `?` it is incomplete, with
/// `<` truncated, and with `!` it has another checksum. With `*` it is of a new data directory, and with
/// `~` it does not record one.
fn store_backup(folder: &Path, made_at: Timestamp, shape: &str) -> StoredBackupFile {
    const ABC_SHA256: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    let database = |letter: char| Database {
        name: format!("\"{letter}\\c ."),
        table_count: 10,
        data_bytes: None,
    };
    let mut backup = physical_backup_of_db_1();
    (backup.started_at, backup.ended_at) = (made_at, made_at);
    (backup.file.size_bytes, backup.file.sha256) = (3, Some(ABC_SHA256.to_owned()));
    backup.contents.databases = shape
        .chars()
        .filter(char::is_ascii_alphabetic)
        .map(database)
        .collect();
    backup.is_incomplete = shape.ends_with('?');
    backup.method = BackupCreationMethod::Logical;
    backup.contents.data_directories = match shape.chars().last() {
        Some('~') => None,
        Some('*') => Some(made_at.as_second().to_string()),
        _ => Some("1".to_owned()),
    };

    let name = made_at.strftime("s-%Y%m%dT%H%M%SZ.sql.gz").to_string();
    let content = match shape.chars().last() {
        Some('<') => "ab",
        Some('!') => "abd",
        _ => "abc",
    };
    fs::write(folder.join(&name), content).unwrap();
    let description = serde_json::to_string_pretty(&backup).unwrap();
    fs::write(folder.join(format!("{name}.json")), description).unwrap();
    StoredBackupFile {
        description: Some(backup),
        ..StoredBackupFile::new(name, content.len() as u64, made_at)
    }
}

#[test]
fn the_same_backups_are_deleted() {
    let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap();
    // One backup for each day, the newest first; `x` marks those that are deleted.
    for (keep, shapes, expected) in [
        ("2", "a a a a", "..xx"),
        ("36h", "a a a", "..x"),
        ("1", "a a ab ab", ".x.x"),
        ("1h", "a b c abc", "...x"),
        ("1", "a ab< ab! ab ab", "....x"),
        ("2", "a a< a a", "...x"),
        ("1", "a! a a", "..x"),
        ("1", "a? a? a a", ".x.x"),
        ("1", "a ab? ab? ab", "..x."),
        ("1", "a - a?", ".xx"),
        ("1", "a* a a", "..."),
        ("1", "a a* a", "..x"),
        ("1", "a a~", ".x"),
        ("1", "a* a~", ".."),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut files = Vec::new();
        let mut damaged = BTreeSet::new();
        for (days, shape) in (0..9_i64).zip(shapes.split(' ')) {
            let file = store_backup(folder.path(), now - (24 * days).hours(), shape);
            damaged.extend(shape.ends_with('!').then(|| file.name.clone()));
            files.push(file);
        }
        let marks = |is_deleted: &dyn Fn(&str) -> bool| -> String {
            files
                .iter()
                .map(|file| if is_deleted(&file.name) { 'x' } else { '.' })
                .collect()
        };

        let retention = keep.parse().unwrap();
        let plan = PrunePlan::new(&files, &damaged, retention, false, now);
        let by_prune = marks(&|name| plan.deletions().any(|it| it.name == name));
        assert_eq!(by_prune, expected, "backup prune: {shapes}");

        let limit = match retention {
            Retention::Count(count) => ("KEEP_COUNT", count.to_string()),
            Retention::MaxAgeSeconds(seconds) => ("KEEP_SECONDS", seconds.to_string()),
        };
        let output = run_script(
            folder.path(),
            vec![limit, ("file", files[0].name.clone())],
            "delete_old_backups",
        );
        let by_script = marks(&|name| !folder.path().join(name).exists());
        assert_eq!(by_script, expected, "backup.sh: {shapes}: {output:?}");
        assert!(output.status.success(), "{output:?}");
    }
}

/// Runs `commands` with the storage of a bucket, and returns the calls of rclone. That program fails
/// if its arguments match the pattern `failing`.
fn calls_of_rclone(folder: &Path, file: &str, failing: &str, commands: &str) -> String {
    let storage = include_str!("../../diagnose/manifests/schedules/bucket.sh");
    let rclone = format!(
        r#"rclone() {{
  echo "$*" >>calls
  case $* in {failing}) false ;; cat*) cat "${{2#*/}}" ;; lsf*) echo 3 ;; esac
}}"#
    );
    let variables = [
        ("BUCKET", "b/"),
        ("RCLONE_FOLDER", "-"),
        ("KEEP_COUNT", "1"),
        ("file", file),
    ];
    let variables = variables.map(|(name, value)| (name, value.to_owned()));
    run_script(
        folder,
        variables.into(),
        &format!("{storage}{rclone}\n{commands}"),
    );
    fs::read_to_string(folder.join("calls")).unwrap()
}

#[test]
fn a_bucket_loses_only_backups_that_an_uploaded_one_replaces() {
    for (failing, old_directories, old_size, is_deleted) in [
        ("none", "1 2", "6", true),
        ("none", "1 22", "6", false),
        ("none", "", "6", false),
        ("none", "unknown NULL 0", "6", false),
        ("none", "2", "7", false),
        ("copyto*.json*", "2", "3", false),
        ("copyto*.gz?--*", "2", "3", false),
        ("cat*", "2", "3", false),
        ("lsf*", "2", "3", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let files = [
            (2, "2 3 unknown NULL 0", "3"),
            (1, old_directories, old_size),
        ]
        .map(|(second, directories, size)| {
            let mut file = store_backup(folder, Timestamp::from_second(second).unwrap(), "a");
            let backup = file.description.as_mut().unwrap();
            backup.contents.data_directories = Some(directories.to_owned());
            backup.file.size_bytes = size.parse().unwrap();
            let description = serde_json::to_string_pretty(backup).unwrap();
            fs::write(folder.join(format!("{}.json", file.name)), description).unwrap();
            file
        });
        if failing == "none" {
            let plan = PrunePlan::new(
                &files,
                &BTreeSet::new(),
                "1".parse().unwrap(),
                false,
                noon(),
            );
            assert_eq!(
                plan.deletions().count(),
                usize::from(is_deleted),
                "{plan:?}"
            );
        }
        let [new, old] = files.map(|file| file.name);
        fs::write(folder.join(format!(".{old}.size")), old_size).unwrap();

        let calls = calls_of_rclone(
            folder,
            &new,
            failing,
            "publish_backup $file; delete_old_backups",
        );
        assert_eq!(
            calls.contains("delete"),
            is_deleted,
            "{failing}, {old_directories}: {calls}"
        );
    }
}

#[test]
fn an_application_account_knows_the_data_directory_by_its_own_tables() {
    let folder = tempfile::tempdir().unwrap();
    let output = run_script(
        folder.path(),
        vec![("APPLICATION_ACCOUNT", "yes".to_owned())],
        "ask() { echo 17; echo 18; }; list_data_directories",
    );
    assert_eq!(output.stdout, b"17 18\n");
}
