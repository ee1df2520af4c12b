//! `upgrade` and `restart`, whole: by partition, on Galera and on replication, with images that do
//! not work, with changes by other clients, interrupted at every change.

use futures::stream::{self, StreamExt as _};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};

/// The version of the same series behind the one that all run.
pub(super) const NEWER: &str = "mariadb:11.8.9";
pub(super) const UPGRADE: &[&str] = &["upgrade", "db", "--image", NEWER, "-y"];
const RESTART: &[&str] = &["restart", "db", "-y"];

fn to(image: &'static str, more: &[&'static str]) -> Vec<&'static str> {
    [&["upgrade", "db", "--image", image, "-y"], more].concat()
}

fn galera(ordered: bool) -> SharedWorld {
    World::with_clusters([cluster(ordered)])
}

fn replication() -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3).with_controller(true)])
}

/// What each pod runs, the template's image and the partition.
fn rollout(world: &SharedWorld) -> (Vec<String>, String, u32) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    (
        cluster.pod_images(),
        cluster.image.clone(),
        cluster.partition,
    )
}

fn all(image: &str, partition: u32) -> (Vec<String>, String, u32) {
    (vec![image.to_owned(); 3], image.to_owned(), partition)
}

pub(super) const OLD: &str = "mariadb:11.8";

/// As [`super::serve`], for clusters of any kind.
async fn serve(world: &SharedWorld, fates: &Fates) -> FakeApiServer {
    let galera = matches!(
        world.lock().cluster("db").engine,
        crate::support::world::ClusterEngine::Galera(_)
    );
    if galera {
        return super::serve(world, fates).await;
    }
    let world = world.clone();
    FakeApiServer::start(move |request| {
        let answer = world.respond(request);
        let mut world = world.lock();
        let replication = world.cluster("db").as_replication();
        let writable = (0..3)
            .filter(|ordinal| !replication.server(*ordinal).read_only)
            .count();
        assert!(writable <= 1, "two servers take writes");
        answer
    })
    .await
}

#[tokio::test]
async fn every_pod_gets_the_image_one_after_the_other() {
    for ordered in [true, false] {
        let world = galera(ordered);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, UPGRADE, 0).await;
        assert_eq!(rollout(&world), all(NEWER, 0), "{}", run.stderr);
        assert!(
            run.stdout
                .starts_with("Every pod of db runs mariadb:11.8.9 (11.8.9)."),
            "{}",
            run.stdout
        );
        let reminder = "change your manifest of StatefulSet db:";
        assert!(run.stdout.contains(reminder), "{}", run.stdout);
        assert_eq!(standing(&world), runs(false));
        assert!(!unfinished(&world) && world.lock().helpers.job_names().is_empty());
        assert_eq!(
            world.lock().cluster("db").rollout.table_upgrade_count,
            0,
            "the series is the same"
        );
        insta::assert_snapshot!("upgrade", without_waits(&run.stderr));
        let again = played(&server, UPGRADE, 0).await;
        assert!(
            again
                .stdout
                .contains("every pod of db runs mariadb:11.8.9 already"),
            "{}",
            again.stdout
        );
    }
}

/// As the most used charts write it: the API server adds no `rollingUpdate`, and a JSON patch below
/// it fails.
#[tokio::test]
async fn a_set_that_names_only_the_type_of_its_strategy_names_no_more_afterwards() {
    for world in [galera(true), replication()] {
        world.lock().cluster("db").rollout.is_strategy_type_only = true;
        let server = serve(&world, &Fates::default()).await;
        played(&server, &to(NEWER, &["--partition", "2"]), 0).await;
        assert_eq!(rollout(&world).2, 2);
        played(&server, &["upgrade", "db", "--partition", "0", "-y"], 0).await;
        assert_eq!(rollout(&world), all(NEWER, 0));
        assert!(world.lock().cluster("db").rollout.is_strategy_type_only);
    }
}

#[tokio::test]
async fn an_image_without_galera_is_found_before_anything_changes() {
    let world = galera(true);
    world
        .lock()
        .helpers
        .images_without_galera
        .insert(NEWER.to_owned());
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, UPGRADE, 5).await;
    assert!(
        run.stdout.contains("MDB790") && run.stdout.contains("libgalera"),
        "{}",
        run.stdout
    );
    assert_eq!((rollout(&world), unfinished(&world)), (all(OLD, 0), false));
}

#[tokio::test]
async fn it_ends_at_the_partition_and_continues_with_a_lower_one() {
    for world in [galera(true), galera(false), replication()] {
        let server = serve(&world, &Fates::default()).await;
        let first = played(&server, &to(NEWER, &["--partition", "2"]), 0).await;
        let (images, image, partition) = rollout(&world);
        assert_eq!(
            (images, image.as_str(), partition),
            (vec![OLD.into(), OLD.into(), NEWER.into()], NEWER, 2)
        );
        assert!(
            first.stdout.contains("upgrade db --partition 1"),
            "{}",
            first.stdout
        );
        let seen = run_quickly(&server, &["status", "db"]).await;
        assert!(
            seen.stdout.contains("held by partition 2"),
            "{}",
            seen.stdout
        );
        let same = played(&server, &["upgrade", "db", "--partition", "2", "-y"], 0).await;
        assert!(
            same.stdout
                .contains("every pod from db-2 up of db runs mariadb:11.8.9 already"),
            "{}",
            same.stdout
        );
        played(&server, &["upgrade", "db", "--partition", "1", "-y"], 0).await;
        assert_eq!(rollout(&world).0, [OLD, NEWER, NEWER]);
        let none = played(&server, &["operation", "abort", "db", "-y"], 0).await;
        assert!(
            none.stdout.contains("No operation on db is unfinished."),
            "{}",
            none.stdout
        );
        played(&server, &["operation", "resume", "db", "-y"], 0).await;
        assert_eq!(rollout(&world), all(NEWER, 0));
        assert!(!unfinished(&world));
        let none = played(&server, &["operation", "resume", "db", "-y"], 0).await;
        assert!(
            none.stdout.contains("No operation on db is unfinished."),
            "{}",
            none.stdout
        );
    }
}

#[tokio::test]
async fn a_primary_comes_last_and_takes_writes_again() {
    let world = replication();
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, UPGRADE, 0).await;
    assert_eq!(rollout(&world), all(NEWER, 0), "{}", run.stderr);
    assert!(
        !world
            .lock()
            .cluster("db")
            .as_replication()
            .server(0)
            .read_only,
        "it stays read-only"
    );
    assert!(
        run.stderr.contains("make db-0 writable again"),
        "{}",
        run.stderr
    );
    played(&server, RESTART, 0).await;
    assert!(
        !world
            .lock()
            .cluster("db")
            .as_replication()
            .server(0)
            .read_only,
        "it stays read-only"
    );
    assert!((0..3).all(|ordinal| world.lock().cluster("db").member(ordinal).pod_recreations == 2));
}

/// A primary may be read-only for a reason, a switchover for example: only one that was restarted
/// is made writable again.
#[tokio::test]
async fn a_primary_that_another_client_made_read_only_stays_so() {
    for args in [
        &["upgrade", "db", "--image", NEWER, "-y"][..],
        &["restart", "db", "-y"],
    ] {
        let world = replication();
        let server = serve(&world, &Fates::default()).await;
        let other = async {
            wait_until(|| world.lock().cluster("db").member(2).pod_recreations > 0).await;
            world
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .read_only = true;
        };
        tokio::join!(run_until_timeout(&server, args), other);
        assert!(
            world
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .read_only,
            "it was made writable"
        );
        assert_eq!(world.lock().cluster("db").member(0).pod_recreations, 0);
    }
}

#[tokio::test]
async fn a_newer_series_converts_the_tables_of_every_server() {
    let mut cluster = cluster(true);
    (cluster.version, cluster.image) = ("11.4.5".into(), "mariadb:11.4".into());
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    let planned = played(
        &server,
        &["upgrade", "db", "--image", "mariadb:11.8.6", "--dry-run"],
        0,
    )
    .await;
    assert!(
        planned
            .stdout
            .contains("replace db-2 (no abort from here on)"),
        "{}",
        planned.stdout
    );
    let run = played(&server, &to("mariadb:11.8.6", &["--partition", "1"]), 0).await;
    assert_eq!(
        world.lock().cluster("db").rollout.table_upgrade_count,
        2,
        "{}",
        run.stderr
    );
    let back = played(&server, &to("mariadb:11.4.5", &[]), 5).await;
    assert!(back.stdout.contains("MDB741"), "{}", back.stdout);
    assert_eq!(rollout(&world).1, "mariadb:11.8.6");
    played(&server, &["upgrade", "db", "-y"], 0).await;
    assert_eq!(world.lock().cluster("db").rollout.table_upgrade_count, 3);
}

#[tokio::test]
async fn what_must_not_begin_does_not() {
    let mut newest = cluster(true);
    (newest.version, newest.image) = ("10.11.19".into(), "mariadb:10.11.19".into());
    let skips = World::with_clusters([newest]);
    // Its Service selects all pods: it is unknown how clients find the primary.
    let mut first = SimCluster::replication("shop", "db", 3)
        .with_controller(true)
        .with_primary(2);
    first.client_service_target = None;
    let first = World::with_clusters([first]);
    let mut away = cluster(false);
    away.as_galera().kill(&[1]);
    away.crash_loop(1);
    let away = World::with_clusters([away]);
    for (world, args, code) in [
        (&skips, to("mariadb:11.8.6", &[]), "MDB735"),
        (&first, UPGRADE.to_vec(), "MDB739"),
        (&away, UPGRADE.to_vec(), "MDB734"),
        (&away, RESTART.to_vec(), "MDB734"),
        (&galera(true), vec!["upgrade", "db", "-y"], "MDB740"),
        (&galera(true), to(NEWER, &["--partition", "3"]), "MDB740"),
        (&galera(true), to("two words", &[]), "MDB740"),
        (&galera(true), to("mariadb:11.4.2", &[]), "MDB741"),
    ] {
        let before = rollout(world);
        let server = FakeApiServer::start({
            let world = world.clone();
            move |request| world.respond(request)
        })
        .await;
        let run = played(&server, &args, 5).await;
        assert!(run.stdout.contains(code), "{args:?}: {}", run.stdout);
        assert!(
            run.stdout.contains("Nothing was changed."),
            "{args:?}: {}",
            run.stdout
        );
        assert_eq!(rollout(world), before, "{args:?}");
    }
    let server = serve(&skips, &Fates::default()).await;
    played(&server, &to("mariadb:11.8.6", &["--allow-lts-skip"]), 0).await;
}

#[tokio::test]
async fn an_image_that_cannot_be_had_changes_nothing() {
    let world = galera(true);
    world
        .lock()
        .helpers
        .unpullable_images
        .insert(NEWER.to_owned());
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, UPGRADE, 5).await;
    assert!(
        run.stdout.contains("MDB738") && run.stdout.contains("Nothing was changed."),
        "{}",
        run.stdout
    );
    assert_eq!(rollout(&world), all(OLD, 0));
    assert!(!unfinished(&world) && world.lock().helpers.job_names().is_empty());
}

/// A server whose start does not finish: no other pod is replaced, and an abort or another image
/// resolves it.
#[tokio::test]
async fn an_image_that_does_not_start_stops_the_rollout() {
    assert_way_out_of_crashing_image(true, ABORT).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn every_way_out_of_a_crashing_image_works_with_any_pod_management() {
    for ordered in [true, false] {
        for way in [
            &["operation", "abort", "db", "-y"][..],
            &to("mariadb:11.8.10", &[]),
            &to(OLD, &[]),
        ] {
            assert_way_out_of_crashing_image(ordered, way).await;
        }
    }
}

async fn assert_way_out_of_crashing_image(ordered: bool, way: &[&str]) {
    let world = galera(ordered);
    world
        .lock()
        .cluster("db")
        .rollout
        .crashing_images
        .insert(NEWER.to_owned());
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, UPGRADE, 5).await;
    assert!(run.stdout.contains("MDB737"), "{}", run.stdout);
    assert_eq!(
        rollout(&world),
        (vec![OLD.into(), OLD.into(), NEWER.into()], NEWER.into(), 2)
    );
    assert!(unfinished(&world));
    played(&server, way, 0).await;
    let (images, image, partition) = rollout(&world);
    let wanted = if way[0] == "operation" { OLD } else { way[3] };
    assert_eq!((image.as_str(), partition), (wanted, 0), "{way:?}");
    assert!(
        images.iter().all(|own| own == wanted),
        "{way:?}: {images:?}"
    );
    assert!(!unfinished(&world));
}

const UNDO: &[&str] = &["upgrade", "db", "--undo", "-y"];

#[tokio::test]
async fn a_canary_is_undone_whether_it_runs_or_crashes() {
    for (world, crashes) in [
        (galera(true), true),
        (galera(false), false),
        (replication(), true),
    ] {
        if crashes {
            let mut world = world.lock();
            world
                .cluster("db")
                .rollout
                .crashing_images
                .insert(NEWER.to_owned());
        }
        let server = serve(&world, &Fates::default()).await;
        let canary = played(
            &server,
            &to(NEWER, &["--partition", "2"]),
            if crashes { 5 } else { 0 },
        )
        .await;
        assert!(
            canary.stdout.contains("upgrade db --undo"),
            "{}",
            canary.stdout
        );

        let undo = played(&server, UNDO, 0).await;
        assert_eq!(rollout(&world), all(OLD, 0), "{}", undo.stderr);
        assert!(
            !unfinished(&world) && !undo.stderr.contains("copied again"),
            "{}",
            undo.stderr
        );
        let again = played(&server, UNDO, 0).await;
        assert!(
            again.stdout.contains("runs mariadb:11.8 again"),
            "{}",
            again.stdout
        );
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_newer_series_is_undone_only_while_a_member_was_held_back() {
    const FORMER: &str = "mariadb:11.4.5";
    let mut cluster = cluster(true);
    (cluster.version, cluster.image) = ("11.4.5".into(), FORMER.into());
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;

    played(&server, &to(NEWER, &["--partition", "2"]), 0).await;
    let undo = played(&server, UNDO, 0).await;
    assert_eq!(
        (rollout(&world), standing(&world)),
        (all(FORMER, 0), runs(false)),
        "{}",
        undo.stderr
    );
    let copies = [0, 1, 2].map(|ordinal| world.lock().cluster("db").as_galera().sst_count(ordinal));
    assert_eq!(copies, [0, 0, 1]);

    played(&server, UPGRADE, 0).await;
    let refused = played(&server, UNDO, 5).await;
    assert!(refused.stdout.contains("MDB741"), "{}", refused.stdout);
    assert_eq!(
        (rollout(&world), unfinished(&world)),
        (all(NEWER, 0), false)
    );
}

#[tokio::test]
async fn a_member_that_does_not_join_keeps_the_next_one_running() {
    let world = galera(false);
    world.lock().cluster("db").rollout.failing_joiners.insert(2);
    let server = serve(&world, &Fates::default()).await;
    run_until_timeout(&server, UPGRADE).await;
    assert_eq!(
        rollout(&world),
        (vec![OLD.into(), OLD.into(), NEWER.into()], NEWER.into(), 2)
    );
}

#[tokio::test]
async fn a_change_by_another_client_is_noticed_and_not_overwritten() {
    let changes: [fn(&mut SimCluster); 3] = [
        |cluster| cluster.set_image("mariadb:11.8.7"),
        |cluster| cluster.partition = 0,
        |cluster| cluster.scale_from_outside(5),
    ];
    for change in changes {
        let world = galera(false);
        let server = serve(&world, &Fates::default()).await;
        played(&server, &to(NEWER, &["--partition", "2"]), 0).await;
        world.lock().cluster("db").rollout.failing_joiners.insert(1);
        let other = async {
            wait_until(|| rollout(&world).2 == 1).await;
            change(world.lock().cluster("db"));
        };
        let args = ["upgrade", "db", "-y", "--timeout", "2m"];
        let (run, ()) = tokio::join!(run_quickly(&server, &args), other);
        assert_eq!(run.exit_code, 5, "{}{}", run.stdout, run.stderr);
        assert!(run.stdout.contains("MDB712"), "{}", run.stdout);
    }
}

#[tokio::test]
async fn a_budget_that_allows_no_eviction_is_waited_for() {
    let world = galera(false);
    world.lock().cluster("db").disruptions_allowed = 0;
    let server = serve(&world, &Fates::default()).await;
    let later = async {
        wait_until(|| world.lock().refused_evictions > 0).await;
        assert!(
            (0..3).all(|ordinal| world.lock().cluster("db").member(ordinal).pod_recreations == 0)
        );
        world.lock().cluster("db").disruptions_allowed = 1;
    };
    let (run, ()) = tokio::join!(played(&server, RESTART, 0), later);
    assert!(
        one_line(&run.stderr).contains("disruption budget"),
        "{}",
        run.stderr
    );
    assert!((0..3).all(|ordinal| world.lock().cluster("db").member(ordinal).pod_recreations == 1));
    assert_eq!(rollout(&world), all(OLD, 0));
}

#[tokio::test]
async fn one_pod_is_restarted_alone() {
    let world = galera(true);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["restart", "--pod", "db-1", "-y"], 0).await;
    assert!(
        run.stdout.starts_with("db-1 was restarted"),
        "{}",
        run.stdout
    );
    let remade: Vec<u32> = (0..3)
        .map(|ordinal| world.lock().cluster("db").member(ordinal).pod_recreations)
        .collect();
    assert_eq!(remade, [0, 1, 0]);
    let other = run_quickly(&server, &["restart", "web", "--pod", "db-1", "-y"]).await;
    assert_eq!(other.exit_code, 2, "{}", other.stderr);
}

pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Only through its object: held by a partition that only one of the operator's strategies
/// respects, and the original strategy is restored in the end.
#[tokio::test]
#[ignore = "long"]
async fn a_cluster_of_the_operator_is_upgraded_through_its_object() {
    for strategy in ["ReplicasFirstPrimaryLast", "RollingUpdate", "OnDelete"] {
        let mut cluster = cluster(false).with_active_operator();
        cluster.rollout.is_on_delete = strategy != "RollingUpdate";
        cluster.edit_operator_spec(|spec| spec["updateStrategy"]["type"] = strategy.into());
        let world = World::with_clusters([cluster]);
        let server = serve(&world, &Fates::default()).await;
        let first = played(&server, &to(NEWER, &["--partition", "2"]), 0).await;
        assert_eq!(rollout(&world).0, [OLD, OLD, NEWER], "{}", first.stderr);
        let told = world.lock().cluster("db").operator().spec["updateStrategy"].clone();
        assert_eq!(
            (&told["type"], &told["rollingUpdate"]["partition"]),
            (&"RollingUpdate".into(), &2.into())
        );
        played(&server, &["restart", "db", "--pod", "db-1", "-y"], 0).await;
        assert_eq!(rollout(&world).0, [OLD, OLD, NEWER]);
        played(&server, &["upgrade", "db", "-y"], 0).await;
        assert_eq!(rollout(&world), all(NEWER, 0));
        let told = world.lock().cluster("db").operator().spec["updateStrategy"]["type"].clone();
        assert_eq!(told, strategy);
        assert!(!unfinished(&world));
    }
    let changes: [fn(&mut serde_json::Value); 2] = [
        |spec| spec["suspend"] = true.into(),
        |spec| spec["updateStrategy"]["type"] = "Never".into(),
    ];
    for change in changes {
        let mut cluster = cluster(false).with_passive_operator();
        cluster.edit_operator_spec(change);
        let world = World::with_clusters([cluster]);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, UPGRADE, 5).await;
        assert!(run.stdout.contains("MDB736"), "{}", run.stdout);
    }
}

/// One change has this fate; then the operation is resumed or aborted.
async fn cut(number: usize, fate: Fate, way: &'static [&'static str]) {
    let cut = format!("change {number} {fate:?}, then {way:?}");
    let world = galera(number.is_multiple_of(2));
    let server = serve(&world, &Fates::new(Of::Changes, Some((number, fate)))).await;
    let first = run_quickly(&server, UPGRADE).await;
    drop(server);
    let server = serve(&world, &Fates::default()).await;
    if unfinished(&world) {
        let run = run_quickly(&server, way).await;
        assert_eq!(
            run.exit_code, 0,
            "{cut}\n{}{}{}",
            first.stderr, run.stdout, run.stderr
        );
    }
    let (images, image, partition) = rollout(&world);
    // Before the journal was written, or aborted: as it was.
    assert!(
        image == NEWER || image == OLD && first.exit_code != 0,
        "{cut}: {image}"
    );
    assert!(images.iter().all(|own| *own == image), "{cut}: {images:?}");
    assert_eq!(partition, 0, "{cut}");
    assert_eq!(standing(&world), runs(false), "{cut}");
    assert!(!unfinished(&world), "{cut}");
}

async fn cut_at(fate: Fate, way: &'static [&'static str]) {
    let fates = Fates::new(Of::Changes, None);
    let world = galera(false);
    let server = serve(&world, &fates).await;
    played(&server, UPGRADE, 0).await;
    let all = fates.count();
    assert!(all > 10, "{all} changes");
    stream::iter(interruption_points(all))
        .map(|number| cut(number, fate, way))
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<Vec<()>>()
        .await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn an_upgrade_that_dies_after_any_change_can_be_resumed() {
    cut_at(Fate::Dies, RESUME).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn an_upgrade_that_dies_after_any_change_can_be_aborted() {
    cut_at(Fate::Dies, ABORT).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn an_upgrade_whose_requests_get_lost_ends_whole() {
    cut_at(Fate::Lost, RESUME).await;
    cut_at(Fate::Never, RESUME).await;
}

/// The primary restarts read-only, as its configuration says: an abort makes it writable before it
/// reverts the rest.
#[tokio::test]
async fn a_primary_that_was_restarted_is_made_writable_again_also_by_an_abort() {
    for args in [UPGRADE, RESTART] {
        let world = replication();
        let dies = world.clone();
        let server = FakeApiServer::start(move |request| {
            if dies
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .read_only
            {
                return FakeResponse::error(401, "Unauthorized");
            }
            dies.respond(request)
        })
        .await;
        run_quickly(&server, args).await;
        drop(server);
        let server = serve(&world, &Fates::default()).await;
        assert!(
            world
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .read_only
                && unfinished(&world),
            "{args:?}"
        );
        let back = played(&server, &["operation", "abort", "db", "-y"], 0).await;
        assert!(
            !world
                .lock()
                .cluster("db")
                .as_replication()
                .server(0)
                .read_only,
            "{args:?}: {}",
            back.stderr
        );
        assert!(!unfinished(&world), "{args:?}");
        assert_eq!(rollout(&world), all(OLD, 0), "{args:?}");
    }
}
