//! `doctor`, the whole program against the model world.

use serde_json::Value;

use crate::support::program::{RunOutput, run_plugin};
use crate::support::world::client::SqlReply;
use crate::support::world::{SharedWorld, SimCluster, SqlBehavior, World};

const VARIABLES_QUERY: &str = "SHOW GLOBAL VARIABLES";

fn variables(binlog_expiry: &'static str, max_connections: &'static str) -> SqlReply {
    SqlReply::rows(
        &["Variable_name", "Value"],
        &[
            &[Some("binlog_expire_logs_seconds"), Some(binlog_expiry)],
            &[Some("innodb_buffer_pool_size"), Some("134217728")],
            &[Some("log_bin"), Some("ON")],
            &[Some("max_connections"), Some(max_connections)],
        ],
    )
}

fn world_with(clusters: impl IntoIterator<Item = SimCluster>) -> SharedWorld {
    let world = World::with_clusters(clusters);
    world
        .lock()
        .set_reply(VARIABLES_QUERY, variables("864000", "151"));
    world
}

/// Galera without a backup, of which one member was configured by hand.
fn neglected() -> SharedWorld {
    let world = world_with([SimCluster::galera("shop", "db", 3)]);
    world
        .lock()
        .set_pod_reply("db-2", VARIABLES_QUERY, variables("0", "500"));
    world
}

pub fn with_operator() -> SharedWorld {
    world_with([SimCluster::replication("shop", "db", 3).with_passive_operator()])
}

pub fn fleet() -> SharedWorld {
    world_with([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("shop", "users", 3).with_passive_operator(),
    ])
}

async fn run(world: &SharedWorld, args: &[&str]) -> RunOutput {
    run_plugin(&world.serve().await, args).await
}

fn document(run: &RunOutput) -> Value {
    serde_json::from_str(&run.stdout).unwrap()
}

#[tokio::test]
async fn findings_come_with_their_fixes_and_set_the_exit_code_from_fail_on() {
    let world = neglected();
    let shown = run(&world, &["doctor", "db", "-n", "shop"]).await;
    assert_eq!((shown.exit_code, shown.stderr.as_str()), (0, ""));
    insta::assert_snapshot!("neglected", shown.stdout);

    let strict = run(&world, &["doctor", "--fail-on=warning", "-o", "json"]).await;
    let audit = document(&strict);
    assert_eq!((strict.exit_code, &audit["kind"]), (3, &"Audit".into()));
    assert_eq!(
        audit["findings"][0]["fix"]["lines"][0],
        "binlog_expire_logs_seconds=604800"
    );
}

#[tokio::test]
async fn several_clusters_are_a_list() {
    let listed = run(&fleet(), &["doctor", "-A", "-o", "json"]).await;
    let list = document(&listed);

    assert_eq!((listed.exit_code, &list["kind"]), (0, &"AuditList".into()));
    assert_eq!(list["items"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn a_server_that_cannot_be_read_is_no_success() {
    let world = neglected();
    world.lock().cluster("db").member(1).sql = SqlBehavior::NoClient;

    let shown = run(&world, &["doctor", "db"]).await;
    assert_eq!(shown.exit_code, 4, "{}", shown.stdout);
    assert!(
        shown.stdout.contains("recover    skipped"),
        "{}",
        shown.stdout
    );
}

#[tokio::test]
async fn status_leaves_advice_to_doctor_unless_it_sets_the_exit_code() {
    let world = world_with([SimCluster::galera("shop", "db", 4)]);
    let has_advice = |run: RunOutput| (run.exit_code, run.stdout.contains("MDB224"));

    assert_eq!(has_advice(run(&world, &["status", "db"]).await), (0, false));
    assert_eq!(
        has_advice(run(&world, &["status", "db", "-o", "json"]).await),
        (0, true)
    );
    assert_eq!(
        has_advice(run(&world, &["status", "db", "--fail-on=info"]).await),
        (3, true)
    );
    assert_eq!(has_advice(run(&world, &["doctor", "db"]).await), (0, true));
}
