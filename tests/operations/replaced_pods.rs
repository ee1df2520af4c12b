//! What a replaced pod gets back: a primary accepts writes again, and a role label is restored.

use super::primary_move::{second_leads, stands};
use super::upgrade::{UPGRADE, one_line};
use super::*;

const RESTART: &[&str] = &["restart", "db", "-y"];

/// db-0 is writable, and its pod shows a configuration that starts it writable. The configuration
/// of its next pod says `read_only=1`.
fn reconfigured(replicas: u32) -> SharedWorld {
    let mut cluster = SimCluster::replication("shop", "db", replicas)
        .with_controller(true)
        .with_primary(0);
    cluster.member(0).starts_read_only = Some(false);
    cluster.member(0).next_starts_read_only = Some(true);
    World::with_clusters([cluster])
}

fn is_writable(world: &SharedWorld, ordinal: u32) -> bool {
    let mut world = world.lock();
    let server = world.cluster("db").as_replication().server(ordinal);
    server.is_running && !server.read_only
}

/// Runs a command whose connection is lost as soon as the pod of `ordinal` is being replaced.
async fn interrupt_at_replacement(world: &SharedWorld, args: &[&str], ordinal: u32) {
    let shared = world.clone();
    let dying = FakeApiServer::start(move |request| {
        let is_replaced = {
            let mut world = shared.lock();
            let cluster = world.cluster("db");
            cluster.is_terminating(ordinal) || cluster.member(ordinal).pod_recreations > 0
        };
        if is_replaced {
            FakeResponse::error(401, "Unauthorized")
        } else {
            shared.respond(request)
        }
    });
    run_quickly(&dying.await, args).await;
    assert!(unfinished(world), "{args:?}");
}

#[tokio::test]
async fn a_primary_whose_new_configuration_starts_it_read_only_is_made_writable() {
    let cases = [(RESTART, 3), (RESTART, 1), (UPGRADE, 3), (UPGRADE, 1)];
    let run = async |(args, replicas): (&[&str], u32)| {
        let world = reconfigured(replicas);
        let run = played(&serve(&world, &Fates::default()).await, args, 0).await;
        assert!(
            is_writable(&world, 0),
            "{args:?} of {replicas}: {}",
            run.stderr
        );
    };
    futures::future::join_all(cases.map(run)).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_primary_that_is_being_replaced_is_writable_after_resume_and_abort() {
    let cases = [
        (RESTART, 3, ABORT),
        (RESTART, 1, ABORT),
        (RESTART, 1, RESUME),
        (UPGRADE, 3, ABORT),
        (UPGRADE, 1, ABORT),
        (UPGRADE, 1, RESUME),
    ];
    let run = async |(args, replicas, then): (&[&str], u32, &[&str])| {
        let world = reconfigured(replicas);
        interrupt_at_replacement(&world, args, 0).await;

        let run = played(&serve(&world, &Fates::default()).await, then, 0).await;
        assert!(
            is_writable(&world, 0),
            "{args:?} of {replicas}, {then:?}: {}",
            run.stderr
        );
        assert!(world.lock().cluster("db").member(0).pod_recreations > 0);
    };
    futures::future::join_all(cases.map(run)).await;
}

#[tokio::test]
async fn a_replica_that_does_not_reconnect_does_not_keep_the_primary_read_only() {
    let world = reconfigured(3);
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        if shared.lock().cluster("db").member(0).pod_recreations > 0 {
            shared
                .lock()
                .cluster("db")
                .as_replication()
                .stop_sql_thread(2);
            // As a start script that runs GRANT does.
            shared.lock().cluster("db").as_replication().write(0, 1);
        }
        shared.respond(request)
    })
    .await;

    let restart = ["restart", "--pod", "db-0", "-y"];
    let run = run_until_timeout(&server, &restart).await;
    assert!(
        run.stderr.contains("[step 2/2] make db-0 writable"),
        "{}",
        run.stderr
    );
    assert!(is_writable(&world, 0));
}

#[tokio::test]
async fn a_primary_that_was_read_only_before_stays_so_and_the_result_says_it() {
    let world = second_leads(true);
    world
        .lock()
        .cluster("db")
        .as_replication()
        .server(1)
        .read_only = true;

    let run = played(&serve(&world, &Fates::default()).await, RESTART, 0).await;
    assert!(
        one_line(&run.stdout).contains("db-1 is read-only, as it was before"),
        "{}",
        run.stdout
    );
    assert!(stands(&world).open.is_empty());
}

/// The pods were labelled by hand; db-1 is the primary.
fn labelled() -> SharedWorld {
    let world = second_leads(true);
    for (ordinal, role) in (0..).zip(["replica", "primary", "replica"]) {
        world.lock().cluster("db").member(ordinal).role = Some(role.to_owned());
    }
    world
}

fn roles(world: &SharedWorld) -> Vec<String> {
    let role = |ordinal| world.lock().cluster("db").member(ordinal).role.clone();
    (0..3)
        .map(|ordinal| role(ordinal).unwrap_or_default())
        .collect()
}

#[tokio::test]
async fn every_replaced_pod_gets_its_role_label_back() {
    let cases = [
        (RESTART, ["replica", "primary", "replica"]),
        (
            &["rebuild", "db-2", "-y"],
            ["replica", "primary", "replica"],
        ),
        // It makes db-0 the primary first.
        (UPGRADE, ["primary", "replica", "replica"]),
    ];
    let run = async |(args, expected): (&[&str], [&str; 3])| {
        let world = labelled();
        let run = played(&serve(&world, &Fates::default()).await, args, 0).await;
        assert!(world.lock().cluster("db").member(2).pod_recreations > 0);
        assert_eq!(roles(&world), expected, "{args:?}: {}", run.stderr);
    };
    futures::future::join_all(cases.map(run)).await;
}

#[tokio::test]
async fn an_abort_waits_for_the_new_pod_and_labels_it() {
    let world = labelled();
    interrupt_at_replacement(&world, RESTART, 2).await;

    played(&serve(&world, &Fates::default()).await, ABORT, 0).await;
    assert!(world.lock().cluster("db").member(2).pod_recreations > 0);
    assert_eq!(roles(&world), ["replica", "primary", "replica"]);
}
