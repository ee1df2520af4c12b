//! Operations while a canary of the next series is held, or a rollout has stopped halfway.

use futures::stream::{self, StreamExt as _};

use super::recover::RECOVER;
use super::upgrade::OLD;
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;

const NEW: &str = "mariadb:12.3.3";

/// Upgrades the members from `partition` on, and forgets that they have started.
async fn hold_canary(cluster: SimCluster, partition: &str) -> SharedWorld {
    let world = World::with_clusters([cluster]);
    let upgrade = [
        "upgrade",
        "db",
        "--image",
        NEW,
        "--partition",
        partition,
        "-y",
    ];
    played(&serve_plainly(&world).await, &upgrade, 0).await;
    world.lock().cluster("db").rollout.started_images.clear();
    world
}

async fn serve_plainly(world: &SharedWorld) -> FakeApiServer {
    let world = world.clone();
    FakeApiServer::start(move |request| world.respond(request)).await
}

/// Kills all servers, with these members some transactions behind.
fn kill_all(world: &SharedWorld, behind: &[u32]) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    for ordinal in behind {
        cluster.as_galera().fall_behind(*ordinal, 3);
    }
    cluster.as_galera().kill(&[0, 1, 2]);
    (0..3).for_each(|ordinal| cluster.crash_loop(ordinal));
}

/// Asserts that the canary is held as before, also for later pods.
fn assert_still_held(world: &SharedWorld, transcript: &str) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    assert_eq!(cluster.pod_images(), [OLD, OLD, NEW], "{transcript}");
    assert_eq!(
        (&*cluster.image, cluster.partition),
        (NEW, 2),
        "{transcript}"
    );
    assert_eq!(
        cluster.current_revision(),
        cluster.revision_of(0),
        "{transcript}"
    );
    for (ordinal, started) in &cluster.rollout.started_images {
        assert_eq!(*started, [cluster.image_of(*ordinal)], "{transcript}");
    }
}

fn without_line_breaks(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn a_recovery_keeps_the_series_of_each_member() {
    for (is_ordered, behind) in [(true, &[][..]), (false, &[0, 2])] {
        let world = hold_canary(cluster(is_ordered), "2").await;
        kill_all(&world, behind);
        let shared = world.clone();
        let server = FakeApiServer::start(move |request| {
            let body = String::from_utf8_lossy(&request.body);
            // Other helpers only read or write state files.
            let starts_server = body.contains("-bootstrap\"") || body.contains("-recover\"");
            let has_old_volume = body.contains("data-db-0") || body.contains("data-db-1");
            assert!(
                !(starts_server && has_old_volume && body.contains(NEW)),
                "{body}"
            );
            shared.respond(request)
        })
        .await;
        let run = played(&server, RECOVER, 0).await;
        assert_still_held(&world, &run.stderr);

        played(&serve_plainly(&world).await, &["upgrade", "db", "-y"], 0).await;
        assert_eq!(world.lock().cluster("db").pod_images(), [NEW; 3]);
    }
}

#[tokio::test]
async fn a_recovery_pauses_a_rollout_that_has_stopped_halfway() {
    let world = hold_canary(cluster(true), "2").await;
    kill_all(&world, &[]);
    world.lock().cluster("db").partition = 0;
    let run = played(&serve_plainly(&world).await, RECOVER, 0).await;
    assert_still_held(&world, &run.stderr);
}

/// Kubernetes 1.37 would replace the donor as soon as it is not Ready.
#[tokio::test]
async fn a_parallel_rollout_that_has_stopped_halfway_is_paused_before_a_rebuild() {
    let world = hold_canary(cluster(false), "2").await;
    {
        let mut world = world.lock();
        let cluster = world.cluster("db");
        cluster.as_galera().disconnect(2);
        cluster.member(2).pod = PodState::Running { ready: false };
        cluster.partition = 0;
    }
    let server = serve_plainly(&world).await;
    let status = played(&server, &["status", "db", "-o", "wide"], 3)
        .await
        .stdout;
    assert!(
        status.contains(r#"{"rollingUpdate":{"partition":2}}"#),
        "{status}"
    );

    let plan = ["rebuild", "db-2", "--dry-run", "-o", "wide"];
    let plan = played(&server, &plan, 0).await.stdout;
    assert!(
        plan.contains("1  pause the rollout at partition 2"),
        "{plan}"
    );
}

#[tokio::test]
async fn a_recovery_that_has_to_upgrade_the_others_names_both_series() {
    for (partition, behind, others) in [("2", [0, 1], "db-0, db-1"), ("1", [1, 2], "db-0")] {
        let world = hold_canary(cluster(true), partition).await;
        kill_all(&world, &behind);
        let run = played(&serve_plainly(&world).await, RECOVER, 0).await;
        let note =
            format!("{others} will start with 12.3 instead of 11.8, which cannot be undone.");
        assert!(
            without_line_breaks(&run.stderr).contains(&note),
            "{}",
            run.stderr
        );

        let mut world = world.lock();
        let cluster = world.cluster("db");
        assert_eq!(cluster.pod_images(), [NEW; 3]);
        assert_eq!(cluster.system_table_version(0), "12.3.3");
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_recovery_that_dies_after_any_change_keeps_the_canary() {
    let outage = async || {
        let world = hold_canary(cluster(false), "2").await;
        kill_all(&world, &[]);
        world
    };
    let fates = Fates::new(Of::Changes, None);
    played(&serve(&outage().await, &fates).await, RECOVER, 0).await;
    let cut = async |number| {
        let world = outage().await;
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        let died = run_quickly(&server, RECOVER).await;
        let server = serve(&world, &Fates::default()).await;
        let resumed = played(
            &server,
            if unfinished(&world) { RESUME } else { RECOVER },
            0,
        )
        .await;
        assert_still_held(&world, &(died.stderr + &resumed.stderr));
    };
    stream::iter(interruption_points(fates.count()))
        .map(cut)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<()>()
        .await;
}

#[tokio::test]
async fn a_restart_keeps_the_canary_and_other_commands_print_both_ways_on() {
    let world = hold_canary(cluster(true), "2").await;
    let server = serve_plainly(&world).await;
    let run = played(&server, &["restart", "db", "-y"], 0).await;
    assert_still_held(&world, &run.stderr);

    for command in [STOP, &["scale", "db", "--replicas", "5", "-y"]] {
        let run = played(&server, command, 5).await;
        for way_on in [
            "either → kubectl mariadb upgrade db",
            "or → kubectl mariadb upgrade db --undo",
        ] {
            assert!(run.stdout.contains(way_on), "{}", run.stdout);
        }
    }
}

#[tokio::test]
async fn the_last_galera_member_of_the_old_series_is_not_restarted() {
    let world = hold_canary(cluster(true), "1").await;
    let server = serve_plainly(&world).await;
    let run = played(&server, &["restart", "db", "-y"], 5).await;
    assert!(
        run.stdout
            .contains("db-0 is the last member of its version"),
        "{}",
        run.stdout
    );
    played(&server, &["restart", "db", "--pod", "db-2", "-y"], 0).await;
}

#[tokio::test]
async fn a_canary_on_the_primary_needs_one_confirmation() {
    let replication = SimCluster::replication("shop", "db", 3).with_primary(2);
    let world = hold_canary(
        replication.with_service_target(2).with_controller(true),
        "2",
    )
    .await;
    assert_still_held(&world, "");
    assert!(
        !world
            .lock()
            .cluster("db")
            .as_replication()
            .server(0)
            .read_only
    );
}

#[tokio::test]
async fn the_operator_does_not_recover_while_a_canary_is_held() {
    let world = hold_canary(cluster(false).with_active_operator(), "2").await;
    let recovers =
        || world.lock().cluster("db").operator().spec["galera"]["recovery"]["enabled"].clone();
    assert_eq!(recovers(), false);
    played(&serve_plainly(&world).await, &["upgrade", "db", "-y"], 0).await;
    assert_eq!(recovers(), true);
}

#[tokio::test]
async fn a_held_canary_does_not_hide_the_cure_of_another_warning() {
    let replication = SimCluster::replication("shop", "db", 3).with_service_target(0);
    let world = hold_canary(replication.with_controller(true), "2").await;
    let server = serve_plainly(&world).await;
    world
        .lock()
        .cluster("db")
        .as_replication()
        .server(1)
        .read_only = false;
    let run = played(&server, &["status", "db"], 0).await;
    assert!(
        run.stdout.contains("SET GLOBAL read_only"),
        "{}",
        run.stdout
    );
}
