//! The rehearsal before a pod is replaced, and the end of a wait for a pod that cannot start.

use super::upgrade::{OLD, UPGRADE};
use super::*;

const RESTART: &[&str] = &["restart", "db", "-y"];
const TYPO: &str =
    "[ERROR] mariadbd: unknown variable 'max_conections=200'\nkubectl-mariadb: result: options\n";

#[tokio::test]
#[ignore = "long"]
async fn a_failed_rehearsal_changes_nothing() {
    let moved_tag = "mariadbd  Ver 12.3.2-MariaDB for Linux\nkubectl-mariadb: result: passed\n";
    let other_datadir = "kubectl-mariadb: result: datadir /bitnami/mariadb/data\n";
    let other_vendor = &["upgrade", "db", "--image=bitnami/mariadb:11.8.9", "-y"];
    for (command, log, expected) in [
        (RESTART, other_datadir, "set datadir to /var/lib/mysql"),
        (other_vendor, other_datadir, "backup create db"),
        (UPGRADE, TYPO, "max_conections"),
        (RESTART, TYPO, "max_conections"),
        (&["rebuild", "db-1", "-y"], TYPO, "max_conections"),
        (RESTART, moved_tag, "upgrade db --image mariadb:12.3.2"),
    ] {
        let world = World::with_clusters([cluster(false)]);
        world.lock().helpers.rehearsal_log = Some(log);
        let server = world.serve().await;

        let run = played(&server, command, 5).await;
        assert!(run.stdout.contains(expected), "{}", run.stdout);
        assert!(!run.stderr.contains("[1/"), "{}", run.stderr);
        assert!(world.lock().helpers.job_names().is_empty());
        played(&server, &[command, &["--skip-rehearsal"]].concat(), 0).await;
    }
}

#[tokio::test]
async fn a_rehearsal_that_cannot_run_is_a_warning() {
    let obstacles: [fn(&mut World); 3] = [
        |world| world.denied_permissions.extend(["create pods"]),
        |world| world.helpers.quota_error = Some("exceeded quota"),
        |world| world.helpers.unschedulable_reason = Some("Insufficient memory"),
    ];
    for add_obstacle in obstacles {
        let world = World::with_clusters([cluster(false)]);
        add_obstacle(&mut world.lock());
        let run = played(&world.serve().await, RESTART, 0).await;
        assert!(
            run.stderr.contains("could not be rehearsed"),
            "{}",
            run.stderr
        );
    }
}

#[tokio::test]
async fn another_series_is_not_started_unrehearsed_unless_the_user_says_so() {
    let upgrade = ["upgrade", "db", "--image=mariadb:12.3.2", "-y"];
    let world = World::with_clusters([cluster(false)]);
    world.lock().helpers.rehearsal_log = Some("the pod has ended\n");
    let server = world.serve().await;

    let run = played(&server, &upgrade, 5).await;
    let refusal = Vec::from_iter(run.stdout.split_whitespace()).join(" ");
    assert!(
        refusal.contains("could not be rehearsed") && refusal.contains("--skip-rehearsal"),
        "{refusal}"
    );
    played(&server, &[&upgrade[..], &["--skip-rehearsal"]].concat(), 0).await;
}

#[tokio::test]
async fn a_restart_ends_at_a_crash_that_will_repeat() {
    let world = World::with_clusters([cluster(false)]);
    let served = world.clone();
    let server = FakeApiServer::start(move |request| {
        let response = served.respond(request);
        let mut world = served.lock();
        if !world.helpers.deleted.is_empty() {
            world
                .cluster("db")
                .rollout
                .crashing_images
                .insert(OLD.to_owned());
            world.cluster("db").member(2).log = TYPO;
        }
        response
    })
    .await;

    let run = played(&server, RESTART, 5).await;
    for expected in [
        "MDB737",
        "max_conections",
        "delete pod db-2",
        "operation resume db",
    ] {
        assert!(run.stdout.contains(expected), "{}", run.stdout);
    }
}
