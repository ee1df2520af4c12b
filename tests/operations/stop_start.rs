//! `stop` and `start` without Galera.

use super::primary_move::{stands, with};
use super::upgrade::OLD;
use super::*;
use crate::support::interruptions::interruption_points;

/// The primary is db-1, although the configuration makes only db-0 writable.
async fn switched_over(deletes_claims: bool) -> SharedWorld {
    let mut cluster = SimCluster::replication("shop", "db", 3)
        .with_controller(true)
        .with_primary(0);
    cluster.member(0).starts_read_only = Some(false);
    cluster.seeding.starts_writable = true;
    cluster.controller.deletes_claims = deletes_claims;
    let world = World::with_clusters([cluster]);
    played(
        &world.serve().await,
        &["switchover", "db", "--to", "db-1", "-y"],
        0,
    )
    .await;
    world
}

fn size_and_retention(world: &SharedWorld) -> (u32, bool) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    (cluster.replicas, cluster.controller.deletes_claims)
}

#[tokio::test]
#[ignore = "sweep"]
async fn roles_and_volumes_survive_whichever_command_is_killed() {
    let run = async |command: &[&str], fates: Fates, way_out: &[&str]| {
        let world = switched_over(true).await;
        let server = serve(&world, &Fates::default()).await;
        if command == START {
            played(&server, STOP, 0).await;
            assert_eq!(size_and_retention(&world), (0, false));
        }
        run_quickly(&serve(&world, &fates).await, command).await;
        if unfinished(&world) {
            let run = run_quickly(&server, way_out).await;
            if run.stdout.contains("MDB718") {
                played(&server, RESUME, 0).await;
            } else {
                let is_down = (command == STOP) == (way_out == RESUME);
                let expected = if is_down { (0, false) } else { (3, true) };
                assert_eq!(
                    (run.exit_code, size_and_retention(&world)),
                    (0, expected),
                    "{}{}",
                    run.stdout,
                    run.stderr
                );
            }
        }
        played(&server, START, 0).await;
        assert_eq!(stands(&world), with(OLD, 1));
        assert_eq!(size_and_retention(&world), (3, true));
    };

    for command in [STOP, START] {
        let counted = Fates::default();
        run(command, counted.clone(), RESUME).await;
        for number in interruption_points(counted.count()) {
            let dies = || Fates::new(Of::Changes, Some((number, Fate::Dies)));
            tokio::join!(run(command, dies(), RESUME), run(command, dies(), ABORT));
        }
    }
}

#[tokio::test]
async fn after_a_plain_scale_to_zero_the_promoted_server_is_the_primary_again() {
    let world = switched_over(false).await;
    world.lock().cluster("db").replicas = 0;
    played(&world.serve().await, START, 0).await;
    assert_eq!(stands(&world), with(OLD, 1));
}
