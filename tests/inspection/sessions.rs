//! `top` and `kill`, the whole program against the model world.

use serde_json::Value;

use crate::support::program::{run_plugin, start_plugin, start_with_prompts};
use crate::support::world::sessions::SimSession;
use crate::support::world::{ExecBehavior, SharedWorld, SimCluster, World};

/// A client has left a transaction open on the primary, and two others wait for its row.
pub fn blocked() -> SharedWorld {
    let holder = SimSession {
        id: 41,
        query_id: 900,
        seconds: 410,
        statement: None,
        rows_modified: 12,
        waits_for: None,
    };
    let waiter = |id, seconds| SimSession {
        id,
        query_id: 900 + id,
        seconds,
        statement: Some("UPDATE orders SET state = 'paid' WHERE id = 7"),
        rows_modified: 0,
        waits_for: Some(41),
    };

    let mut cluster = SimCluster::replication("shop", "db", 3);
    cluster.member(0).sessions = vec![holder, waiter(52, 20), waiter(57, 14)];
    World::with_clusters([cluster])
}

fn session_count(world: &SharedWorld) -> usize {
    world.lock().cluster("db").member(0).sessions.len()
}

#[tokio::test]
async fn the_command_that_status_prints_makes_the_cluster_healthy() {
    let world = blocked();
    let server = world.serve().await;
    let status = run_plugin(&server, &["status", "db"]).await;
    assert_eq!(status.exit_code, 3, "{}", status.stdout);
    assert!(
        status
            .stdout
            .contains("→ kubectl mariadb kill db --blockers"),
        "{}",
        status.stdout
    );

    let kill = run_plugin(&server, &["kill", "db", "--blockers", "-y"]).await;
    assert_eq!(kill.exit_code, 0, "{}", kill.stderr);
    assert!(
        kill.stderr.contains("db-0:41 (app from deploy/web"),
        "{}",
        kill.stderr
    );
    assert_eq!(run_plugin(&server, &["status", "db"]).await.exit_code, 0);
}

#[tokio::test]
async fn nothing_is_killed_without_consent_or_after_a_wrong_name() {
    let world = blocked();
    let server = world.serve().await;
    let cases: [(&[&str], u8); 7] = [
        (&["db", "--blockers", "--dry-run"], 0),
        (&["db", "--blockers"], 5),
        (&["--blockers", "-y"], 2),
        (&["db", "--blockers", "--query", "-y"], 5),
        (&["db", "--id", "41", "-y"], 2),
        (&["db", "--id", "db-0:41", "--id", "db-7:41", "-y"], 1),
        (&["db", "--client", "deploy/shop", "-y"], 1),
    ];
    for (args, exit_code) in cases {
        let run = run_plugin(&server, &[&["kill"], args].concat()).await;
        assert_eq!(
            (run.exit_code, session_count(&world)),
            (exit_code, 3),
            "{args:?}: {}",
            run.stderr
        );
    }
}

#[tokio::test]
async fn a_session_that_changes_before_the_answer_is_left_alone() {
    let world = blocked();
    let server = world.serve().await;
    let run = start_with_prompts(&server, &["kill", "db", "--client", "deployment/web"]);
    run.wait_for_output("Kill 3 sessions?").await;
    world.lock().cluster("db").member(0).sessions[0].query_id += 1;
    b"y\n".iter().for_each(|key| run.press_key(*key));

    let run = run.wait_for_exit().await;
    assert_eq!(
        (run.exit_code, session_count(&world)),
        (5, 1),
        "{}",
        run.stdout
    );
    assert!(
        run.stdout.contains("db-0:41 was not killed"),
        "{}",
        run.stdout
    );
}

#[tokio::test]
async fn top_shows_the_other_servers_beside_one_that_does_not_respond() {
    let world = blocked();
    world.lock().cluster("db").member(2).exec = ExecBehavior::EndsWithoutStatus;
    let server = world.serve().await;
    let run = run_plugin(&server, &["top", "-o", "json"]).await;

    let top: Value = serde_json::from_str(&run.stdout).unwrap();
    assert_eq!(run.exit_code, 4);
    assert_eq!(
        top["blockers"][0]["session"]["clientPod"],
        "web-5d9c7b6f4-x2k4f"
    );
    assert_eq!(top["servers"][0]["activity"]["queriesPerSecond"], 180.0);
    assert_eq!(top["servers"][2]["activity"], Value::Null);
}

#[tokio::test]
async fn top_follows_the_sessions_until_q() {
    let world = blocked();
    let server = world.serve().await;
    let run = start_plugin(&server, &["top", "db", "--watch"], true);
    run.wait_for_output("db-0:41 (app from deploy/web").await;
    world.lock().cluster("db").member(0).sessions[0].statement = Some("SELECT woken, 'value'");
    run.wait_for_output("SELECT woken, ?").await;

    run.press_key(b'q');
    assert_eq!(run.wait_for_exit().await.exit_code, 0);
}
