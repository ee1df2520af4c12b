//! `rebuild` of a replica: a complete copy is stored beside the old data before that is deleted,
//! and no server runs while it is replaced.

use futures::stream::{self, StreamExt as _};

use super::primary_move::{second_leads, stands, with};
use super::upgrade::{OLD, one_line};
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;

const REBUILD: &[&str] = &["rebuild", "db-2", "-y"];

/// db-2 has stopped at an error that does not go away by itself.
fn broken() -> SharedWorld {
    let world = second_leads(true);
    {
        let mut world = world.lock();
        let replication = world.cluster("db").as_replication();
        replication
            .server(2)
            .channel
            .as_mut()
            .unwrap()
            .stop_applying(1062, "Duplicate entry '7' for key 'PRIMARY'");
        replication.write(1, 5);
    }
    world
}

#[tokio::test]
async fn a_replica_gets_a_copy_of_another_one_or_of_the_primary() {
    let world = broken();
    let server = serve(&world, &Fates::default()).await;
    let dry = played(&server, &["rebuild", "db-2", "--dry-run=server"], 0).await;
    insta::assert_snapshot!("rebuild_replica_dry_run", dry.snapshot_text(&server));
    let run = played(&server, REBUILD, 0).await;
    assert_eq!(stands(&world), with(OLD, 1), "{}", run.stderr);
    assert!(
        run.stdout
            .starts_with("db-2 has a new copy of the data, and replicates from db-1."),
        "{}",
        run.stdout
    );
    assert_eq!(
        world.lock().cluster("db").seeding.donor_by_ordinal[&2],
        0,
        "a replica spares the primary"
    );

    let world = World::with_clusters([SimCluster::replication("shop", "db", 2)
        .with_controller(true)
        .with_primary(1)]);
    world.lock().cluster("db").crash_loop(0);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["rebuild", "db-0", "-y"], 5).await;
    assert!(
        one_line(&run.stdout).contains("rebuild db-0 --accept-data-loss=db-0:unread"),
        "{}",
        run.stdout
    );
    played(
        &server,
        &["rebuild", "db-0", "-y", "--accept-data-loss=db-0:unread"],
        0,
    )
    .await;
    let mut world = world.lock();
    let cluster = world.cluster("db");
    assert_eq!(cluster.seeding.donor_by_ordinal[&0], 1);
    let replication = cluster.as_replication();
    assert_eq!(
        replication.variables(0)["gtid_slave_pos"],
        replication.variables(1)["gtid_binlog_pos"]
    );
}

#[tokio::test]
async fn what_only_the_replica_has_is_named_first_and_the_primary_is_none() {
    let world = second_leads(true);
    world
        .lock()
        .cluster("db")
        .as_replication()
        .stop_sql_thread(2);
    world.lock().cluster("db").as_replication().write(2, 3);
    let server = serve(&world, &Fates::default()).await;
    for (args, code, why) in [
        (
            &["rebuild", "db-2", "-y"],
            "MDB800",
            "--accept-data-loss=db-2:0-102-",
        ),
        (
            &["rebuild", "db-1", "-y"],
            "MDB802",
            "kubectl mariadb switchover db",
        ),
    ] {
        let run = played(&server, args, 5).await;
        let told = one_line(&run.stdout);
        assert!(
            told.contains(code) && told.contains(why) && told.contains("Nothing was changed."),
            "{told}"
        );
        assert!(!unfinished(&world) && world.lock().helpers.created.is_empty());
    }
}

/// The node with the volume of db-2 is gone; the others are as they were.
fn without_node(mut cluster: SimCluster) -> SharedWorld {
    cluster.as_replication().server(2).is_running = false;
    cluster.member(2).pod = PodState::Pending(
        "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.",
    );
    cluster.member(2).claim_node = Some("n3");
    let world = World::with_clusters([cluster]);
    world.lock().nodes.remove("n3");
    world
}

#[tokio::test]
async fn a_replica_whose_volume_is_lost_gets_a_copy_in_a_new_one() {
    for ordered in [false, true] {
        let world = without_node(
            SimCluster::replication("shop", "db", 3)
                .with_controller(ordered)
                .with_primary(1),
        );
        let server = serve(&world, &Fates::default()).await;
        let plain = played(&server, REBUILD, 5).await;
        assert!(
            plain
                .stdout
                .contains("kubectl mariadb rebuild db-2 --new-volume"),
            "{}",
            plain.stdout
        );
        let run = played(&server, &["rebuild", "db-2", "--new-volume", "-y"], 0).await;
        assert_eq!(stands(&world), with(OLD, 1), "{}", run.stderr);
        assert_eq!(world.lock().cluster("db").member(2).claim_recreations, 1);
        assert!(!unfinished(&world));
        if !ordered {
            insta::assert_snapshot!(
                "rebuild_replica_new_volume",
                without_waits(&run.snapshot_text(&server))
            );
        }
    }
    // Only the primary can be copied. The account is that of the stopped replica.
    let mut two = SimCluster::replication("shop", "db", 3)
        .with_controller(false)
        .with_primary(1);
    two.as_replication().stop_sql_thread(0);
    let world = without_node(two);
    let server = serve(&world, &Fates::default()).await;
    played(&server, &["rebuild", "db-2", "--new-volume", "-y"], 0).await;
    assert_eq!(stands(&world).sources[2], "db-1");
    assert!(
        world
            .lock()
            .cluster("db")
            .seeding
            .saved_master_info
            .is_empty()
    );
}

/// The plugin dies while it replaces the old data, and the operation is given up.
#[tokio::test]
#[ignore = "sweep"]
async fn a_replacement_that_was_given_up_is_completed_by_another_rebuild() {
    let world = broken();
    let fates = Fates::new(Of::Changes, None);
    let server = serve(&world, &fates).await;
    played(&server, REBUILD, 0).await;
    let mut given_up = 0;
    for number in 1..=fates.count() {
        let world = broken();
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        let first = run_quickly(&server, REBUILD).await;
        drop(server);
        if !unfinished(&world)
            || !first.stderr.contains("[step 3/4]")
            || first.stderr.contains("[step 4/4]")
        {
            continue;
        }
        let server = serve(&world, &Fates::default()).await;
        let told = played(&server, &["operation", "abort", "db", "--give-up", "-y"], 0).await;
        let said = one_line(&told.stdout);
        // The copy is in its place, and only the finalizer of the pod is left to remove.
        if said.contains("finalizers") {
            continue;
        }
        given_up += 1;
        assert!(
            said.contains("kubectl mariadb rebuild db-2") && said.contains("being replaced"),
            "{said}"
        );
        let run = played(
            &server,
            &["rebuild", "db-2", "-y", "--accept-data-loss=db-2:unread"],
            0,
        )
        .await;
        assert_eq!(stands(&world), with(OLD, 1), "{}", run.stderr);
    }
    assert!(given_up > 0);
}

async fn cut(of: Of, number: usize, fate: Fate, way: &'static [&'static str]) {
    let world = broken();
    let server = serve(&world, &Fates::new(of, Some((number, fate)))).await;
    let first = run_quickly(&server, REBUILD).await;
    drop(server);
    let mut said = format!(
        "request {number} of {of:?} {fate:?}, then {way:?}\n{}{}",
        first.stdout, first.stderr
    );
    if unfinished(&world) {
        let server = serve(&world, &Fates::default()).await;
        let run = run_quickly(&server, way).await;
        said = format!("{said}\n--- {way:?}\n{}{}", run.stdout, run.stderr);
        // Once the old data is deleted, the operation can only be resumed.
        let is_late = way == ABORT && run.stdout.contains("MDB718") && said.contains("[step 3/4]");
        let run = if is_late {
            run_quickly(&server, RESUME).await
        } else {
            run
        };
        assert_eq!(run.exit_code, 0, "{said}\n{}{}", run.stdout, run.stderr);
    }
    assert!(!unfinished(&world), "something is left: {said}");
    let now = stands(&world);
    let mut world = world.lock();
    let cluster = world.cluster("db");
    assert!(
        cluster.seeding.parked_pods.is_empty() && cluster.seeding.staged_copies.is_empty(),
        "a copy or a pod is left: {said}"
    );
    let is_old = now.sources[2] == "db-1, stopped";
    assert!(
        now.sources[2] == "db-1" || (is_old && way == ABORT) || first.exit_code != 0 && is_old,
        "{now:?}\n{said}"
    );
}

#[tokio::test]
#[ignore = "sweep"]
async fn wherever_it_is_cut_it_can_be_resumed_and_aborted() {
    let fates = Fates::new(Of::Changes, None);
    let server = serve(&broken(), &fates).await;
    played(&server, REBUILD, 0).await;
    let ways = [
        (Fate::Dies, RESUME),
        (Fate::Dies, ABORT),
        (Fate::Lost, RESUME),
        (Fate::Never, RESUME),
    ];
    let cuts = ways.into_iter().flat_map(|(fate, way)| {
        interruption_points(fates.count())
            .into_iter()
            .map(move |number| (number, fate, way))
    });
    let cuts = cuts.map(|(number, fate, way)| cut(Of::Changes, number, fate, way));
    stream::iter(cuts)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<Vec<()>>()
        .await;
}

#[tokio::test]
async fn a_resume_accepts_no_loss_that_the_rebuild_has_not_accepted() {
    for number in 1.. {
        let world = broken();
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        assert_ne!(run_quickly(&server, REBUILD).await.exit_code, 0);
        drop(server);
        if unfinished(&world) {
            world.lock().cluster("db").member(2).sql =
                crate::support::world::SqlBehavior::Unresponsive;
            let server = serve(&world, &Fates::default()).await;
            assert!(
                played(&server, RESUME, 5)
                    .await
                    .stdout
                    .contains("db-2:unread")
            );
            played(&server, ABORT, 0).await;
            return;
        }
    }
}
