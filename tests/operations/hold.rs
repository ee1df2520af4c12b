//! `--hold-traffic`: one member is bootstrapped and gets no client connections, and the others wait
//! until the operation is resumed.

use super::recover::{RECOVER, outage};
use super::*;
use crate::support::interruptions::interruption_points;

const HOLD: &[&str] = &["galera", "recover", "db", "-y", "--hold-traffic"];
/// Replicas and start of the set while the bootstrap node runs alone.
const ALONE: (u32, u32) = (0, 1);

fn on_hold(world: &SharedWorld, told: &str) {
    let (replicas, start, _, primaries) = standing(world);
    assert_eq!(
        ((replicas, start), primaries),
        (ALONE, vec![vec![0]]),
        "{told}"
    );
    let bootstrap_node = world
        .lock()
        .cluster("db")
        .bootstrap_pod()
        .expect("a bootstrap node");
    assert_eq!(
        bootstrap_node["status"]["conditions"][0]["status"], "False",
        "it gets client connections: {bootstrap_node:#}"
    );
}

#[tokio::test]
async fn the_bootstrap_node_is_alone_and_not_ready_until_the_operation_is_resumed() {
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, HOLD, 0).await;
    insta::assert_snapshot!(
        "recover_on_hold",
        without_waits(&run.snapshot_text(&server))
    );
    on_hold(&world, &run.stderr);
    let refused = played(&server, RECOVER, 5).await;
    assert!(refused.stdout.contains("MDB701"), "{}", refused.stdout);
    let refused = played(&server, ABORT, 5).await;
    assert!(refused.stdout.contains("MDB718"), "{}", refused.stdout);
    on_hold(&world, &refused.stdout);
    let resumed = played(&server, RESUME, 0).await;
    assert_eq!(standing(&world), runs(false), "{}", resumed.stderr);
    assert!(
        !unfinished(&world) && world.lock().cluster("db").bootstrap_pod().is_none(),
        "{}",
        resumed.stderr
    );
}

/// The plugin dies after each change in turn: no other member joins before the operation has paused
/// once.
#[tokio::test]
#[ignore = "sweep"]
async fn a_resume_after_a_death_pauses_as_well() {
    let all = {
        let fates = Fates::new(Of::Changes, None);
        played(&serve(&outage(false), &fates).await, HOLD, 0).await;
        fates.count()
    };
    for number in interruption_points(all) {
        let world = outage(false);
        let died = run_quickly(
            &serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await,
            HOLD,
        )
        .await;
        let server = serve(&world, &Fates::default()).await;
        let again = if unfinished(&world) { RESUME } else { HOLD };
        let run = run_quickly(&server, again).await;
        let told = format!(
            "dies at change {number}\n{}{}\n{}{}",
            died.stdout, died.stderr, run.stdout, run.stderr
        );
        assert_eq!(run.exit_code, 0, "{told}");
        // The last change records the pause: a resume after it does not pause again.
        if standing(&world) != runs(false) {
            on_hold(&world, &told);
            assert_eq!(played(&server, RESUME, 0).await.exit_code, 0);
        } else {
            assert!(number + 1 >= all, "it did not pause: {told}");
        }
        assert_eq!(standing(&world), runs(false), "{told}");
    }
}
