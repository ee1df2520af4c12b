//! Clusters whose configuration makes db-0 the primary: restarts undo a switchover, and one command
//! restores it.

use super::primary_move::{stands, with};
use super::upgrade::{NEWER, OLD, UPGRADE, one_line};
use super::*;

const TO_DB1: &[&str] = &["switchover", "db", "--to", "db-1", "-y"];

/// db-0 starts writable and the others read-only. A switchover has made db-1 the primary.
async fn switched_over() -> (SharedWorld, FakeApiServer) {
    let mut cluster = SimCluster::replication("shop", "db", 3)
        .with_controller(true)
        .with_primary(0);
    cluster.member(0).starts_read_only = Some(false);
    let world = World::with_clusters([cluster]);

    // Unlike `serve`, this allows two writable servers.
    let server = world.serve().await;
    let run = played(&server, TO_DB1, 0).await;
    for output in [&run.stderr, &run.stdout] {
        let forecast = "a restart of db-0 makes that replica writable, and a restart of db-1 makes";
        assert!(one_line(output).contains(forecast), "{output}");
    }
    assert_eq!(stands(&world), with(OLD, 1));
    (world, server)
}

fn restart_by_hand(world: &SharedWorld, ordinals: &[u32]) {
    let mut world = world.lock();
    for ordinal in ordinals {
        let server = world.cluster("db").as_replication().server(*ordinal);
        server.read_only = *ordinal != 0;
    }
}

#[tokio::test]
async fn the_command_that_status_prints_restores_the_roles() {
    let cases = [
        (&[1][..], false),
        (&[0, 1], false),
        (&[0], true),
        (&[0, 1], true),
    ];
    let run = async |(restarted, forgets_source): (&[u32], bool)| {
        let (world, server) = switched_over().await;
        restart_by_hand(&world, restarted);
        if forgets_source {
            world
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .channel = None;
        }

        let status = played(&server, &["status", "db"], 3).await.stdout;
        let first_hint = status.lines().find(|line| line.contains('→')).unwrap();
        assert!(first_hint.contains("switchover db --to db-1"), "{status}");

        played(&server, TO_DB1, 0).await;
        assert_eq!(stands(&world), with(OLD, 1), "{status}");
    };
    futures::future::join_all(cases.map(run)).await;
}

#[tokio::test]
async fn restart_keeps_the_roles_and_upgrade_returns_to_the_configured_ones() {
    let (world, server) = switched_over().await;
    played(&server, &["restart", "db", "-y"], 0).await;
    assert_eq!(stands(&world), with(OLD, 1));

    played(&server, UPGRADE, 0).await;
    assert_eq!(stands(&world), with(NEWER, 0));
}

#[tokio::test]
#[ignore = "long"]
async fn a_replica_that_a_start_hook_breaks_ends_the_operation_at_once() {
    let commands = [&["restart", "db", "-y"][..], &["rebuild", "db-0", "-y"]];
    let run = async |command: &[&str]| {
        let (world, _) = switched_over().await;
        let shared = world.clone();
        let server = FakeApiServer::start(move |request| {
            {
                let mut world = shared.lock();
                let cluster = world.cluster("db");
                if cluster.member(0).pod_recreations > 0 {
                    let channel = cluster.as_replication().server(0).channel.as_mut();
                    channel
                        .unwrap()
                        .stop_applying(1950, "out-of-order sequence number");
                }
            }
            shared.respond(request)
        })
        .await;

        let told = one_line(&played(&server, command, 5).await.stdout);
        assert!(
            told.contains("a start script has written on it")
                && told.contains("The operation has ended."),
            "{told}"
        );
        assert_eq!(stands(&world).open, [1]);
        assert!(!unfinished(&world));

        // The broken replica does not keep the primary read-only.
        restart_by_hand(&world, &[1]);
        let told = one_line(&played(&server, TO_DB1, 0).await.stdout);
        assert!(told.contains("`kubectl mariadb rebuild db-0"), "{told}");
        assert_eq!(stands(&world).open, [1]);
    };
    futures::future::join_all(commands.map(run)).await;
}
