//! How often each command waits for a distant API server, so that this cannot grow unnoticed.

use super::*;
use crate::support::world::client::SqlReply;
use crate::support::world::tables::render_dump;

/// A command, and its limits for the round trips in a row and for the execs.
type Limits<'a> = (&'a [&'a str], usize, usize);

async fn assert_within(
    cluster: impl Fn() -> SimCluster,
    (args, max_rounds, max_execs): Limits<'_>,
) {
    let mut log = String::new();
    // On a busy machine, the requests of one round can arrive far apart.
    for milliseconds in [20, 100, 500] {
        let builder = FakeApiServer::builder().round_trip(Duration::from_millis(milliseconds));
        let world = World::with_clusters([cluster()]);
        let row = SqlReply::rows(&["1"], &[&[Some("1")]]);
        world.lock().set_reply("SELECT 1", row);
        let server = world.serve_with(builder).await;
        let run = run_quickly(&server, args).await;
        assert_eq!(run.exit_code, 0, "{args:?}\n{}{}", run.stdout, run.stderr);

        let rounds = server.log().rounds();
        let execs = rounds
            .iter()
            .flatten()
            .filter(|line| line.contains("/exec?"));
        let counts = (rounds.len(), execs.count());
        if counts.0 <= max_rounds && counts.1 <= max_execs {
            return;
        }
        log = format!(
            "{counts:?} round trips and execs\n{}",
            server.log().render()
        );
    }
    panic!("{args:?} takes {log}");
}

#[tokio::test]
async fn commands_that_read() {
    for limits in [
        (&["status", "db"][..], 5, 3),
        (&["top", "db"], 4, 3),
        (&["logs", "db"], 5, 3),
        (&["sql", "db", "-e", "SELECT 1"], 6, 3),
        (&["pvc", "list", "db"], 5, 3),
    ] {
        assert_within(|| cluster(true), limits).await;
    }
}

#[tokio::test]
async fn commands_that_change_galera() {
    for limits in [(STOP, 120, 15), (&["restart", "db", "-y"], 62, 6)] {
        assert_within(|| cluster(true), limits).await;
    }
}

#[tokio::test]
async fn a_restore() {
    let folder = tempfile::tempdir().unwrap();
    let dump = folder.path().join("dump");
    let args = ["restore", "db", "--from", dump.to_str().unwrap(), "-y"];
    let cluster = || {
        // An earlier attempt has saved the replaced tables there.
        std::fs::remove_dir_all(&folder).unwrap();
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(&dump, render_dump("shop", "older rows")).unwrap();
        SimCluster::replication("shop", "db", 1)
    };
    assert_within(cluster, (&args, 70, 5)).await;
}

#[tokio::test]
async fn a_switchover() {
    let cluster = || SimCluster::replication("shop", "db", 3);
    assert_within(cluster, (&["switchover", "db", "-y"], 86, 6)).await;
}
