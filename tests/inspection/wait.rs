//! `wait` and `status --settled`, the whole program against the model world. Both make two checks
//! eight seconds apart.

use crate::support::program::start_plugin;
use crate::support::time::with_sufficient_timeout;
use crate::support::world::{ExecBehavior, PodState, SimCluster, World};

fn missing(stdout: &str) -> (serde_json::Value, u64) {
    let document: serde_json::Value = serde_json::from_str(stdout).unwrap();
    (
        document["missing"].clone(),
        document["exitCode"].as_u64().unwrap(),
    )
}

#[tokio::test]
async fn it_ends_when_two_checks_agree() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").member(2).pod = PodState::Absent;
    world.lock().cluster("db").as_galera().stop(2);
    let server = world.serve().await;
    let run = start_plugin(
        &server,
        &[
            "wait",
            "--for=synced",
            "--for",
            "primary=db-2",
            "-o",
            "json",
        ],
        false,
    );
    run.wait_for_output(
        "waiting for synced and primary=db-2: db-2 does not respond: there is no pod db-2",
    )
    .await;
    world.lock().cluster("db").member(2).pod = PodState::Running { ready: true };
    world.lock().cluster("db").as_galera().start(2);
    run.wait_for_output("met in one check; a second one must confirm it")
        .await;
    let run = run.wait_for_exit().await;
    assert_eq!(
        (run.exit_code, missing(&run.stdout)),
        (0, (serde_json::json!([]), 0))
    );
    let document: serde_json::Value = serde_json::from_str(&run.stdout).unwrap();
    assert_eq!(
        (document["kind"].as_str(), document["met"].as_bool()),
        (Some("Waited"), Some(true))
    );
    assert!(
        document["waitedSeconds"].as_f64().unwrap() >= 8.0,
        "{document}"
    );
    assert_eq!(document["status"]["state"], "healthy");
}

#[tokio::test]
async fn it_waits_for_the_stateful_set_of_a_new_mariadb_object() {
    let mut cluster = SimCluster::galera("shop", "db", 3).with_passive_operator();
    cluster.operator().is_set_missing = true;
    let world = World::with_clusters([cluster]);
    let server = world.serve().await;
    let wait =
        |args: &[&str]| start_plugin(&server, &[&["wait", "--for=healthy"], args].concat(), false);

    for name in [&["db"][..], &["mariadb/db"], &[]] {
        let run = wait(&[name, &["--timeout=1s"]].concat())
            .wait_for_exit()
            .await;
        assert_eq!(run.exit_code, 6, "{}", run.stderr);
    }
    let typo = wait(&["bd"]).wait_for_exit().await;
    assert_eq!(typo.exit_code, 1, "{}", typo.stderr);

    let run = wait(&["db"]);
    run.wait_for_output("MariaDB db has no StatefulSet yet")
        .await;
    world.lock().cluster("db").operator().is_set_missing = false;
    assert_eq!(run.wait_for_exit().await.exit_code, 0);
}

#[tokio::test]
async fn a_deadline_ends_it_with_the_state() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").member(2).exec = ExecBehavior::Hangs;
    let server = world.serve().await;
    let args = ["wait", "db", "--for=healthy", "--pod-timeout=300ms"];
    let run = with_sufficient_timeout(async |timeout| {
        let run = start_plugin(&server, &[&args[..], &[timeout]].concat(), false);
        let run = run.wait_for_exit().await;
        (!run.stdout.contains("has not been read yet")).then_some(run)
    })
    .await;
    assert_eq!(run.exit_code, 6);
    assert!(
        run.stdout.starts_with("timed out: not healthy after "),
        "{}",
        run.stdout
    );
    // What is missing is the headline of the last check, which is printed once.
    assert!(run.stdout.contains(" s\n\nUnknown: "), "{}", run.stdout);
    assert!(run.stdout.contains("POD   ROLE"), "{}", run.stdout);
    let json = start_plugin(
        &server,
        &[&args[..], &["--timeout=1s", "-o", "json"]].concat(),
        false,
    )
    .wait_for_exit()
    .await;
    assert_eq!(missing(&json.stdout).1, 6);
}

#[tokio::test]
async fn what_can_never_be_is_refused_at_once() {
    let clusters = || {
        [
            SimCluster::replication("shop", "one", 1),
            SimCluster::galera("shop", "db", 3),
        ]
    };
    let server = World::with_clusters(clusters()).serve().await;
    for (args, exit, says) in [
        (
            &["wait", "one", "--for=synced"][..],
            1,
            "the condition can never be met: shop/one has one server",
        ),
        (
            &["wait", "db", "--for=primary=db-7"],
            1,
            "db-7 is not a pod of shop/db; its pods: db-0, db-1, db-2",
        ),
        (
            &["wait", "nosuch", "--for=healthy"],
            1,
            "there is no StatefulSet or Deployment nosuch in namespace shop",
        ),
        (
            &["wait", "--for=healthy"],
            2,
            "namespace shop has several clusters: db, one",
        ),
        (
            &["wait", "db", "--for=ready"],
            2,
            "wait for healthy, synced or primary=POD",
        ),
        (&["wait", "db"], 2, "--for <WHAT>"),
    ] {
        let run = start_plugin(&server, args, false).wait_for_exit().await;
        assert_eq!(run.exit_code, exit, "{args:?}: {}", run.stderr);
        assert!(run.stderr.contains(says), "{args:?}: {}", run.stderr);
    }
}

#[tokio::test]
async fn settled_compares_two_checks() {
    let world = World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("shop", "users", 2),
    ]);
    let server = world.serve().await;
    let [still, fleet] = [
        &["status", "db", "--settled", "-o", "json"][..],
        &["status", "--settled"],
    ]
    .map(|args| start_plugin(&server, args, false));
    still
        .wait_for_output("the second check follows in 8 s")
        .await;
    fleet
        .wait_for_output("the second check follows in 8 s")
        .await;
    world
        .lock()
        .cluster("users")
        .as_replication()
        .server(1)
        .read_only = false;
    let still = still.wait_for_exit().await;
    let document: serde_json::Value = serde_json::from_str(&still.stdout).unwrap();
    assert_eq!(
        (still.exit_code, document["settled"]["settled"].as_bool()),
        (0, Some(true)),
        "{document}"
    );
    assert!(
        still
            .stderr
            .starts_with("first check: Healthy: 3 of 3 members Synced"),
        "{}",
        still.stderr
    );
    let fleet = fleet.wait_for_exit().await;
    assert_eq!(fleet.exit_code, 4);
    assert!(
        fleet
            .stdout
            .ends_with("not settled shop/users: users-1 became writable\n"),
        "{}",
        fleet.stdout
    );
}
