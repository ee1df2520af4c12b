//! `rebuild`, whole: one member gets an SST while the others keep running.

use std::future::ready;

use futures::stream::{self, StreamExt as _};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;

const REBUILD: &[&str] = &["rebuild", "db-2", "-y"];

fn copies(world: &SharedWorld) -> u32 {
    world.lock().cluster("db").as_galera().sst_count(2)
}

/// How often each pod was recreated; only that of db-2 may be.
fn remade(world: &SharedWorld) -> [u32; 3] {
    let mut world = world.lock();
    [0, 1, 2].map(|ordinal| world.cluster("db").member(ordinal).pod_recreations)
}

fn whole(world: &SharedWorld, told: &str) {
    assert_eq!(standing(world), runs(false), "{told}");
    assert!(
        !unfinished(world) && world.lock().helpers.job_names().is_empty(),
        "something is left: {told}"
    );
    assert!(copies(world) > 0, "db-2 has its old data: {told}");
    assert_eq!(remade(world)[..2], [0, 0], "{told}");
}

/// A server that left its group and keeps running.
fn zombie() -> SimCluster {
    let mut cluster = cluster(false);
    cluster.as_galera().disconnect(2);
    cluster
}

/// Dies at each start, in the middle of an SST.
fn crashing() -> SimCluster {
    let mut cluster = cluster(false);
    cluster.crash_loop(2);
    cluster.member(2).markers = vec!["sst_in_progress".to_owned()];
    cluster
}

#[tokio::test]
async fn a_member_gets_an_sst_while_the_others_keep_running() {
    for (what, cluster, ordered) in [
        ("live", cluster(false), false),
        ("ordered", cluster(true), true),
        ("zombie", zombie(), false),
        ("crashing", crashing(), false),
    ] {
        let world = World::with_clusters([cluster]);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, REBUILD, 0).await;
        whole(
            &world,
            &format!("{what}, ordered {ordered}\n{}{}", run.stdout, run.stderr),
        );
        assert_eq!(remade(&world), [0, 0, 1], "{what}");
        if !ordered {
            insta::assert_snapshot!(
                format!("rebuilt_{what}"),
                without_waits(&run.snapshot_text(&server))
            );
        }
    }
}

/// Otherwise it would stay down: it could not receive the SST that it needs after the mark.
#[tokio::test]
async fn no_member_is_stopped_while_a_donor_rejects_the_sst_account() {
    let mut cluster = cluster(false);
    cluster.rejects_sst_account = true;
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "rebuild_sst_account",
        played(&server, REBUILD, 5).await.snapshot_text(&server)
    );
    assert_eq!(remade(&world), [0, 0, 0]);
}

#[tokio::test]
async fn what_only_the_member_holds_has_to_be_accepted_in_its_own_words() {
    let mut split = cluster(false);
    split.as_galera().partition_network(&[&[0, 1], &[2]]);
    split.as_galera().pc_bootstrap(2);
    split.as_galera().heal_network();
    let world = World::with_clusters([split]);
    let server = world.serve().await;
    let refused = played(&server, REBUILD, 5).await;
    insta::assert_snapshot!("rebuild_split", refused.snapshot_text(&server));
    let words = refused
        .stdout
        .split_whitespace()
        .find_map(|word| word.strip_prefix("--accept-data-loss="))
        .unwrap();
    let accepts = format!("--accept-data-loss={words}");
    let run = played(&server, &["rebuild", "db-2", "-y", &accepts], 0).await;
    whole(&world, &run.stderr);
}

#[tokio::test]
async fn the_last_good_copy_is_left_alone() {
    let mut alone = cluster(false);
    alone.as_galera().disconnect(1);
    alone.as_galera().disconnect(0);
    let world = World::with_clusters([alone]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "rebuild_last",
        played(&server, REBUILD, 5).await.snapshot_text(&server)
    );
    let world = World::with_clusters([zombie()]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "rebuild_not_spared",
        played(&server, &["rebuild", "db-0", "-y"], 5)
            .await
            .snapshot_text(&server)
    );
    assert_eq!((copies(&world), remade(&world)), (0, [0, 0, 0]));
}

/// The node with the volume of db-2 is gone; its pod cannot be scheduled.
fn without_node() -> SharedWorld {
    let mut cluster = cluster(false);
    cluster.as_galera().kill(&[2]);
    cluster.member(2).pod = PodState::Pending(
        "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.",
    );
    cluster.member(2).claim_node = Some("n3");
    let world = World::with_clusters([cluster]);
    world.lock().nodes.remove("n3");
    world
}

#[tokio::test]
async fn a_volume_that_is_lost_with_its_node_is_replaced() {
    let world = without_node();
    let server = world.serve().await;
    insta::assert_snapshot!(
        "rebuild_needs_new_volume",
        played(&server, REBUILD, 5).await.snapshot_text(&server)
    );
    let run = played(&server, &["rebuild", "db-2", "--new-volume", "-y"], 0).await;
    whole(&world, &run.stderr);
    insta::assert_snapshot!(
        "rebuilt_new_volume",
        without_waits(&run.snapshot_text(&server))
    );
    assert_eq!(world.lock().cluster("db").member(2).claim_recreations, 1);
    let again = played(&server, &["rebuild", "db-2", "--new-volume", "-y"], 5).await;
    assert!(again.stdout.contains("MDB729"), "{}", again.stdout);
}

/// A PVC records the node on which its pod was first scheduled; a network volume is not stored
/// there.
#[tokio::test]
async fn a_network_volume_is_not_lost_with_a_node() {
    let world = without_node();
    world.lock().cluster("db").controller.has_network_volumes = true;
    let server = world.serve().await;
    let run = played(&server, &["rebuild", "db-2", "--new-volume", "-y"], 5).await;
    assert!(
        run.stdout.contains("MDB729") && !unfinished(&world),
        "{}",
        run.stdout
    );
    assert_eq!(world.lock().cluster("db").member(2).claim_recreations, 0);
    let plain = played(&server, &["rebuild", "db-2", "--dry-run"], 0).await;
    assert!(!plain.stdout.contains("--new-volume"), "{}", plain.stdout);
}

#[tokio::test]
async fn a_plan_is_shown_and_proven() {
    let world = World::with_clusters([cluster(false)]);
    let server = serve(&world, &Fates::default()).await;
    let shown = played(&server, &["rebuild", "pod/db-2", "--dry-run=server"], 0).await;
    insta::assert_snapshot!("rebuild_dry_run", shown.snapshot_text(&server));
    world.lock().helpers.quota_error = Some("exceeded quota: small");
    let run = run_quickly(&server, REBUILD).await;
    assert!(
        run.exit_code == 1 && run.stderr.contains("exceeded quota"),
        "{}{}",
        run.stdout,
        run.stderr
    );
    assert_eq!((copies(&world), remade(&world)), (0, [0, 0, 0]));
}

/// All permissions are checked before the first change: data that is marked and a pod that may not
/// be deleted would be half a rebuild (safety C3).
#[tokio::test]
async fn what_may_not_be_deleted_is_found_out_before_anything_is_marked() {
    for (play, right) in [
        (PLAYS[0], "delete pods"),
        (PLAYS[3], "delete persistentvolumeclaims"),
    ] {
        let world = play.0();
        let server = serve_unwatched(&world, &Fates::default()).await;
        let shown = played(&server, &[play.1, &["--dry-run=server"]].concat(), 0).await;
        assert_eq!(
            shown.stdout.matches("API server: accepted").count(),
            2,
            "{}",
            shown.stdout
        );
        assert_eq!(remade(&world), [0, 0, 0], "{}", shown.stdout);
        world.lock().denied_permissions.insert(right);
        let run = run_quickly(&server, play.1).await;
        assert!(
            run.exit_code == 8 && run.stderr.contains(right),
            "{right}: exit {}\n{}{}",
            run.exit_code,
            run.stdout,
            run.stderr
        );
        assert_eq!(
            (copies(&world), remade(&world), unfinished(&world)),
            (0, [0, 0, 0], false),
            "{right}"
        );
    }
}

/// A world, and the command that runs in it.
type Play = (fn() -> SharedWorld, &'static [&'static str]);

const PLAYS: [Play; 4] = [
    (|| World::with_clusters([cluster(false)]), REBUILD),
    (|| World::with_clusters([zombie()]), REBUILD),
    (|| World::with_clusters([crashing()]), REBUILD),
    (without_node, &["rebuild", "db-2", "--new-volume", "-y"]),
];

/// Like [`serve`], but a volume may be deleted if its node is gone.
async fn serve_unwatched(world: &SharedWorld, fates: &Fates) -> FakeApiServer {
    let kept = world.lock().nodes.contains_key("n3");
    if kept {
        return serve(world, fates).await;
    }
    let world = world.clone();
    let fates = fates.clone();
    FakeApiServer::start(move |request| {
        let mut counted = fates.0.lock().unwrap();
        if counted.dead {
            return FakeResponse::error(401, "Unauthorized");
        }
        let fate = counted.fate_of(request);
        if fate == Some(Fate::Never) {
            return FakeResponse::Truncated("");
        }
        let answer = world.respond(request);
        match fate {
            Some(Fate::Dies) => {
                counted.dead = true;
                FakeResponse::error(401, "Unauthorized")
            }
            Some(Fate::Lost) => FakeResponse::Truncated(""),
            _ => answer,
        }
    })
    .await
}

async fn changes((world, args): Play) -> usize {
    let fates = Fates::new(Of::Changes, None);
    let server = serve_unwatched(&world(), &fates).await;
    played(&server, args, 0).await;
    fates.count()
}

/// The plugin dies at a change; then the operation is aborted or resumed. Returns whether it was
/// aborted.
async fn cut(play: Play, number: usize, aborts: bool) -> bool {
    let world = play.0();
    let server =
        serve_unwatched(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
    let died = run_quickly(&server, play.1).await;
    let server = serve_unwatched(&world, &Fates::default()).await;
    let told = format!(
        "{:?} dies at change {number}, aborts {aborts}\n{}{}",
        play.1, died.stdout, died.stderr
    );
    if aborts && unfinished(&world) {
        let run = run_quickly(&server, ABORT).await;
        if run.exit_code == 0 {
            assert_eq!((copies(&world), remade(&world)), (0, [0, 0, 0]), "{told}");
            return true;
        }
        assert!(
            run.stdout.contains("MDB718"),
            "{told}\n{}{}",
            run.stdout,
            run.stderr
        );
    }
    to_its_end(&world, &server, play, &told).await;
    false
}

async fn to_its_end(world: &SharedWorld, server: &FakeApiServer, play: Play, told: &str) {
    // It may have died at the very last response.
    if unfinished(world) || copies(world) == 0 {
        let run = run_quickly(server, if unfinished(world) { RESUME } else { play.1 }).await;
        assert_eq!(run.exit_code, 0, "{told}\n{}{}", run.stdout, run.stderr);
    }
    whole(world, told);
}

#[tokio::test]
#[ignore = "sweep"]
async fn after_a_death_it_can_be_resumed_and_aborted_until_the_data_is_marked() {
    let mut back = 0;
    for play in PLAYS {
        let all = changes(play).await;
        let cuts = interruption_points(all)
            .into_iter()
            .flat_map(|number| [false, true].map(|aborts| cut(play, number, aborts)));
        back += stream::iter(cuts)
            .buffer_unordered(CONCURRENT_RUNS)
            .filter(|back| ready(*back))
            .count()
            .await;
    }
    assert!(back > 0, "none was aborted");
}

#[tokio::test]
#[ignore = "sweep"]
async fn any_response_of_a_rebuild_may_be_lost() {
    for play in PLAYS {
        let all = changes(play).await;
        let cuts = interruption_points(all)
            .into_iter()
            .flat_map(|number| [Fate::Lost, Fate::Never].map(|fate| (number, fate)));
        let lost = cuts.map(async |(number, fate)| {
            let world = play.0();
            let server =
                serve_unwatched(&world, &Fates::new(Of::Changes, Some((number, fate)))).await;
            let first = run_quickly(&server, play.1).await;
            let server = serve_unwatched(&world, &Fates::default()).await;
            let told = format!(
                "{:?} {fate:?} at change {number}\n{}{}",
                play.1, first.stdout, first.stderr
            );
            to_its_end(&world, &server, play, &told).await;
        });
        stream::iter(lost)
            .buffer_unordered(CONCURRENT_RUNS)
            .collect::<Vec<_>>()
            .await;
    }
}
