//! `galera bootstrap` with a member that cannot be read: its data is given up by name, and it gets
//! an SST when it is back.

use futures::stream::{self, StreamExt as _};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};

const RECOVER: &[&str] = &["galera", "recover", "db", "-y"];
const BOOTSTRAP: &[&str] = &["galera", "bootstrap", "db-0", "-y"];
const ACCEPTED: &[&str] = &[
    "galera",
    "bootstrap",
    "db-0",
    "-y",
    "--accept-data-loss=db-2:unread:pv-data-db-2",
];

/// All were killed at one moment; the volume of db-2, which has rows that no other has, cannot be
/// read.
fn outage(ordered: bool) -> SharedWorld {
    let mut cluster = cluster(ordered);
    cluster.as_galera().fall_behind(0, 3);
    cluster.as_galera().fall_behind(1, 3);
    cluster.as_galera().kill(&[0, 1, 2]);
    (0..3).for_each(|ordinal| cluster.crash_loop(ordinal));
    let world = World::with_clusters([cluster]);
    world.lock().helpers.unreadable_volumes.insert(2);
    world
}

fn whole(world: &SharedWorld, told: &str) {
    assert_eq!(standing(world), runs(false), "{told}");
    assert!(
        !unfinished(world) && world.lock().cluster("db").bootstrap_pod().is_none(),
        "something is left: {told}"
    );
    assert_eq!(
        world.lock().cluster("db").as_galera().sst_count(2),
        1,
        "db-2 continues with rows that no other member has: {told}"
    );
}

#[tokio::test]
async fn selinux_does_not_make_a_stopped_member_unreadable() {
    let world = outage(false);
    world.lock().helpers.unreadable_volumes.clear();
    world.lock().helpers.has_selinux = true;
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert!(run.stderr.contains("db-2"), "{}", run.stderr);
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
#[ignore = "long"]
async fn it_prevents_an_election_and_is_given_up_only_by_its_own_words() {
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, RECOVER, 5).await;
    insta::assert_snapshot!(
        "recover_unread",
        without_waits(&refused.snapshot_text(&server))
    );
    played(&server, ABORT, 0).await;
    let refused = played(&server, BOOTSTRAP, 5).await;
    insta::assert_snapshot!(
        "bootstrap_unread",
        without_waits(&refused.snapshot_text(&server))
    );
    assert!(
        !world
            .lock()
            .helpers
            .created
            .iter()
            .any(|job| job["metadata"]["labels"]["kubectl-mariadb/helper"] == "recover"),
        "A4"
    );
    played(&server, ABORT, 0).await;
    for words in [
        "db-2:unread:pv-other",
        "db-1:unread:pv-data-db-1",
        "db-2:unknown",
    ] {
        let words = format!("--accept-data-loss={words}");
        let refused = played(&server, &[BOOTSTRAP, &[words.as_str()]].concat(), 5).await;
        assert!(
            refused.stdout.contains("MDB732"),
            "{words} accept nothing: {}",
            refused.stdout
        );
        played(&server, ABORT, 0).await;
    }
    let itself = played(
        &server,
        &["galera", "bootstrap", "db-2", "-y", ACCEPTED[4]],
        5,
    )
    .await;
    assert!(itself.stdout.contains("MDB731"), "{}", itself.stdout);
    played(&server, ABORT, 0).await;
    let run = played(&server, ACCEPTED, 0).await;
    insta::assert_snapshot!(
        "bootstrap_given_up",
        without_waits(&run.snapshot_text(&server))
    );
    whole(&world, &run.stderr);
}

/// The others run by then, and the output names the missing member. Its volume comes back, or a new
/// one in its place.
#[tokio::test]
async fn a_member_that_cannot_be_marked_is_not_started_and_joins_when_its_volume_or_a_new_one_is_there()
 {
    assert_unmarked_member_joins_later(false, true).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn an_unmarked_member_joins_with_any_pod_management_and_volume() {
    for (ordered, comes_back) in [(true, true), (false, false), (true, false)] {
        assert_unmarked_member_joins_later(ordered, comes_back).await;
    }
}

async fn assert_unmarked_member_joins_later(ordered: bool, comes_back: bool) {
    let world = outage(ordered);
    world.lock().helpers.unwritable_volumes.insert(2);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, ACCEPTED, 1).await;
    let message = run
        .snapshot_text(&server)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        message.contains("the step \"mark the data of db-2"),
        "{message}"
    );
    assert!(
        message.contains("\" failed: grastate.dat of db-2"),
        "{message}"
    );
    assert_eq!(
        standing(&world),
        (1, 1, false, vec![vec![0, 1]]),
        "{}",
        run.stderr
    );
    let resumed = played(&server, RESUME, 1).await;
    assert_eq!(standing(&world).3, [[0, 1]], "{}", resumed.stderr);
    let refused = played(&server, ABORT, 5).await;
    assert!(refused.stdout.contains("MDB718"), "{}", refused.stdout);
    if comes_back {
        world.lock().helpers.unwritable_volumes.clear();
    } else {
        let mut locked = world.lock();
        locked.cluster("db").controller.allows_claim_deletion = true;
        locked.cluster("db").member(2).has_claim = false;
    }
    let resumed = played(&server, RESUME, 0).await;
    whole(
        &world,
        &format!(
            "ordered {ordered}, comes back {comes_back}\n{}",
            resumed.stderr
        ),
    );
}

/// `operation resume` first tries to read the member again: if that works, nothing has to be given
/// up.
#[tokio::test]
async fn what_can_be_read_again_is_not_given_up() {
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    played(&server, RECOVER, 5).await;
    world.lock().helpers.unreadable_volumes.clear();
    let run = played(&server, RESUME, 0).await;
    assert!(
        run.stderr.contains("use db-2 as the bootstrap node"),
        "its rows are the newest: {}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

/// The plugin dies after each change in turn; resuming leads to the same end, and aborting works
/// until the operation is irreversible.
#[tokio::test]
#[ignore = "sweep"]
async fn a_bootstrap_that_dies_after_any_change_can_be_resumed_or_aborted() {
    let all = {
        let fates = Fates::new(Of::Changes, None);
        let server = serve(&outage(false), &fates).await;
        played(&server, ACCEPTED, 0).await;
        fates.count()
    };
    let cut = async |(number, way): (usize, &'static [&'static str])| {
        let world = outage(false);
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        let died = run_quickly(&server, ACCEPTED).await;
        let server = serve(&world, &Fates::default()).await;
        let told = |run: &RunOutput| {
            format!(
                "dies at change {number}\n{}{}\n{}{}",
                died.stdout, died.stderr, run.stdout, run.stderr
            )
        };
        if !unfinished(&world) {
            let run = run_quickly(&server, ACCEPTED).await;
            assert_eq!(standing(&world), runs(false), "{}", told(&run));
            return false;
        }
        let run = run_quickly(&server, way).await;
        if way == ABORT && run.exit_code == 0 {
            let (replicas, start, ..) = standing(&world);
            assert_eq!(
                (replicas, start, unfinished(&world)),
                (3, 0, false),
                "{}",
                told(&run)
            );
            return true;
        }
        let run = if way == ABORT {
            assert!(
                run.exit_code == 5 && run.stdout.contains("MDB718"),
                "{}",
                told(&run)
            );
            run_quickly(&server, RESUME).await
        } else {
            run
        };
        assert_eq!(run.exit_code, 0, "{}", told(&run));
        whole(&world, &told(&run));
        false
    };
    let ways = interruption_points(all)
        .into_iter()
        .flat_map(|number| [(number, RESUME), (number, ABORT)]);
    let back: Vec<bool> = stream::iter(ways)
        .map(cut)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect()
        .await;
    assert!(back.contains(&true), "{back:?}");
}

#[tokio::test]
async fn volumes_that_one_pod_alone_may_use_are_in_the_way_only_beside_a_pod() {
    let mut one = cluster(false);
    one.volumes.is_read_write_once_pod = true;
    let world = World::with_clusters([one]);
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, &["rebuild", "db-2", "-y"], 5).await;
    insta::assert_snapshot!("rebuild_one_pod", refused.snapshot_text(&server));
    assert!(!unfinished(&world) && world.lock().helpers.created.is_empty());
    played(&server, STOP, 0).await;
    played(&server, START, 0).await;
    assert_eq!(standing(&world), runs(false));
    world.lock().cluster("db").as_galera().kill(&[0, 1, 2]);
    (0..3).for_each(|ordinal| world.lock().cluster("db").crash_loop(ordinal));
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn a_volume_of_openebs_allows_a_helper_only_in_a_shared_class() {
    for (shared, exit) in [("no", 5), ("yes", 0)] {
        let mut one = cluster(false);
        one.volumes.openebs_shared = Some(shared);
        let server = serve(&World::with_clusters([one]), &Fates::default()).await;
        let run = played(&server, &["rebuild", "db-2", "--dry-run"], exit).await;
        assert_eq!((run.stdout + &run.stderr).contains("MDB744"), exit == 5);
    }
}
