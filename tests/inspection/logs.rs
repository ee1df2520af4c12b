//! `logs`, with recorded logs in the model world.

use std::sync::{Arc, Mutex};

use hyper::body::Bytes;
use serde_json::Value;

use crate::support::program::{run_plugin, start_plugin};
use crate::support::server::{FakeApiServer, FakeResponse, Request};
use crate::support::world::{ExecBehavior, SharedWorld, SimCluster, World};

fn with_logs(logs: [&'static str; 3]) -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 3);
    for (ordinal, log) in (0..).zip(logs) {
        cluster.member(ordinal).log = log;
    }
    World::with_clusters([cluster])
}

fn interleaved() -> SharedWorld {
    with_logs([
        "2026-01-02T03:00:01Z one\n2026-01-02T03:00:05.5Z five \u{1b}[2J\n",
        "2026-01-02T03:00:02.25Z two\n2026-01-02T03:59:00Z last\n",
        "2026-01-02T03:00:03Z three\n",
    ])
}

fn is_log_of(request: &Request, pod: &str) -> bool {
    request.path.ends_with(&format!("/pods/{pod}/log"))
}

#[tokio::test]
async fn container_logs_and_files_are_merged_by_time() {
    let world = interleaved();
    world.lock().log_files.options =
        "--log-error=error.log\n--wsrep_provider=/galera.so\nzone=+0100";
    world.lock().log_files.files.extend([
        (
            (2, "/var/lib/mysql/error.log"),
            "2026-01-02  4:00:04 0 [Note] four\n  and more".to_owned(),
        ),
        (
            (0, "/var/lib/mysql/mariabackup.backup.log"),
            "[00] 2026-01-02 04:00:06 six\n".to_owned(),
        ),
    ]);
    let server = world.serve().await;

    let run = run_plugin(&server, &["logs", "db"]).await;
    assert_eq!(
        (run.exit_code, run.stdout.as_str(), run.stderr.as_str()),
        (
            0,
            "db-0 one\ndb-1 two\ndb-2 three\ndb-2 2026-01-02  4:00:04 0 [Note] four\n\
             db-2   and more\ndb-0 five \ndb-0/sst [00] 2026-01-02 04:00:06 six\ndb-1 last\n",
            ""
        )
    );

    let run = run_plugin(&server, &["logs", "db", "--since=5m", "--timestamps"]).await;
    assert_eq!(run.stdout, "2026-01-02T03:59:00.000Z db-1 last\n");

    let run = run_plugin(
        &server,
        &["logs", "db", "--grep=^t", "--pod=db-1", "-ojson"],
    )
    .await;
    let document: Value = serde_json::from_str(&run.stdout).unwrap();
    assert_eq!(document["lines"].as_array().unwrap().len(), 1);
    assert_eq!(document["lines"][0]["time"], "2026-01-02T03:00:02.25Z");
}

#[tokio::test]
async fn the_name_of_a_pod_selects_its_log_and_for_other_commands_its_cluster() {
    let server = interleaved().serve().await;

    for pod in ["db-1", "pod/db-1"] {
        let run = run_plugin(&server, &["logs", pod]).await;
        assert_eq!(run.stdout, "db-1 two\ndb-1 last\n", "{}", run.stderr);
    }

    for command in [&["top"][..], &["doctor"], &["pvc", "usage"]] {
        let run = run_plugin(&server, &[command, &["db-1"]].concat()).await;
        let of_cluster = run_plugin(&server, &[command, &["db"]].concat()).await;
        assert_eq!(run.exit_code, of_cluster.exit_code, "{}", run.stderr);
        assert_eq!(run.stdout.lines().next(), of_cluster.stdout.lines().next());
    }
}

#[tokio::test]
async fn a_dead_node_does_not_hide_the_other_logs() {
    let world = interleaved();
    world.lock().cluster("db").member(1).exec = ExecBehavior::Hangs;
    let server = FakeApiServer::start(move |request| {
        if is_log_of(request, "db-1") {
            FakeResponse::Hang
        } else {
            world.respond(request)
        }
    })
    .await;

    let run = run_plugin(&server, &["logs", "db"]).await;

    assert_eq!(run.exit_code, 4);
    assert_eq!(run.stdout, "db-0 one\ndb-2 three\ndb-0 five \n");
    let warning = "warning: cannot read the log of db-1: no response within 3s\n";
    assert!(run.stderr.contains(warning), "{}", run.stderr);
}

#[tokio::test]
async fn only_the_permission_for_logs_is_required() {
    for (permission, exit_code, lines) in [("get pods/exec", 0, 5), ("get pods/log", 8, 0)] {
        let world = interleaved();
        world.lock().denied_permissions.insert(permission);

        let run = run_plugin(&world.serve().await, &["logs", "db"]).await;

        assert_eq!(
            (run.exit_code, run.stdout.lines().count()),
            (exit_code, lines)
        );
        assert!(run.stderr.contains(permission), "{}", run.stderr);
    }
}

#[tokio::test]
async fn what_does_not_exist_is_named() {
    let server = interleaved().serve().await;
    for (flags, exit_code, message) in [
        ("--pod=web-0", 1, "web-0 is no pod of db"),
        (
            "-c=agent",
            1,
            "the pods have no container agent, only mariadb",
        ),
        ("--operator", 1, "db is not managed by mariadb-operator"),
        ("--previous", 1, "no container has restarted"),
        ("--grep=(", 2, "unclosed group"),
        ("-f -ojson", 2, "use -o jsonl"),
    ] {
        let args: Vec<&str> = ["logs", "db"].into_iter().chain(flags.split(' ')).collect();
        let run = run_plugin(&server, &args).await;

        assert_eq!(run.exit_code, exit_code, "{flags}: {}", run.stderr);
        assert!(run.stderr.contains(message), "{flags}: {}", run.stderr);
    }
}

#[tokio::test]
async fn following_continues_with_a_new_pod_and_repeats_no_line() {
    let world = with_logs([""; 3]);
    let open_logs = Arc::new(Mutex::new(Vec::new()));
    let server = FakeApiServer::start({
        let (world, open_logs) = (world.clone(), Arc::clone(&open_logs));
        move |request| {
            if !is_log_of(request, "db-1") {
                return world.respond(request);
            }
            // No connection ends, as with a dead node.
            let (sender, receiver) = tokio::sync::mpsc::channel(4);
            let mut open_logs = open_logs.lock().unwrap();
            let lines = ["2026-01-02T04:00:01.5Z old\n", "2026-01-02T04:00:02Z new\n"];
            for line in lines.iter().take(open_logs.len() + 1) {
                sender.try_send(Ok(Bytes::from(*line))).unwrap();
            }
            open_logs.push(sender);
            FakeResponse::Stream(receiver)
        }
    })
    .await;

    let program = start_plugin(&server, &["logs", "db", "-f", "--no-exec"], false);
    program.wait_for_output("db-1 old").await;
    world.lock().cluster("db").member(1).pod_recreations += 1;
    program.wait_for_output("db-1 new").await;
    assert_eq!(program.stdout(), "db-1 old\ndb-1 new\n");

    program.close_stdout();
    let last = Bytes::from("2026-01-02T04:00:03Z last\n");
    open_logs.lock().unwrap()[1].try_send(Ok(last)).unwrap();
    assert_eq!(program.wait_for_exit().await.exit_code, 0);
}
