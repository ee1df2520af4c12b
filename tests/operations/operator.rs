//! Clusters of mariadb-operator: whether the plugin or the operator acts, and the operator's object
//! in the end.

use futures::stream::{self, StreamExt as _};
use serde_json::{Value, json};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;

const RECOVER: &[&str] = &["galera", "recover", "db", "-y"];
const FORCE: &str = "forceClusterBootstrapInPod";

fn operated() -> SimCluster {
    let mut cluster = cluster(false).with_active_operator();
    cluster.as_galera().fall_behind(2, 3);
    cluster
}

/// All were killed at one moment, db-2 some transactions behind.
fn outage(cluster: impl FnOnce(&mut SimCluster)) -> SharedWorld {
    let mut all = operated();
    all.as_galera().kill(&[0, 1, 2]);
    (0..3).for_each(|ordinal| all.crash_loop(ordinal));
    cluster(&mut all);
    World::with_clusters([all])
}

fn forced(cluster: &mut SimCluster) {
    cluster.edit_operator_spec(|spec| spec["galera"]["recovery"][FORCE] = json!("db-2"));
}

/// The fields that the plugin sets in the operator's object: none of its values may be left in the
/// end.
fn steering(world: &SharedWorld) -> (Value, Value, Value) {
    let mut world = world.lock();
    let spec = &world.cluster("db").operator().spec;
    (
        spec["suspend"].clone(),
        spec["galera"]["recovery"]["enabled"].clone(),
        spec["galera"]["recovery"][FORCE].clone(),
    )
}

fn free() -> (Value, Value, Value) {
    (json!(false), json!(true), Value::Null)
}

#[tokio::test]
async fn an_operator_that_would_lose_rows_is_suspended_until_the_cluster_is_whole() {
    let world = outage(forced);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(
        (standing(&world), steering(&world)),
        (runs(false), free()),
        "{}",
        run.stderr
    );
    let bootstrapped = world.lock().cluster("db").operator().bootstrapped.clone();
    assert!(
        bootstrapped.is_empty() && !unfinished(&world),
        "{bootstrapped:?}\n{}",
        run.stderr
    );
    assert!(
        run.stderr
            .contains("mariadb-operator would start from db-2"),
        "{}",
        run.stderr
    );
    assert!(
        world.lock().cluster("db").bootstrap_pod().is_none(),
        "no bootstrap pod of ours"
    );
    let grastate = world.lock().cluster("db").as_galera().grastate_file(0);
    assert!(grastate.contains("safe_to_bootstrap: 0"), "{grastate}");
    insta::assert_snapshot!(
        "operator_recovered",
        without_waits(&run.snapshot_text(&server))
    );
}

#[tokio::test]
async fn an_operator_that_chooses_right_is_left_to_it() {
    let world = outage(|_| ());
    (0..3).for_each(|ordinal| {
        world.lock().cluster("db").member(ordinal).pod =
            crate::support::world::PodState::Running { ready: false }
    });
    (0..3).for_each(|ordinal| world.lock().cluster("db").as_galera().start(ordinal));
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(
        (standing(&world), steering(&world)),
        (runs(false), free()),
        "{}",
        run.stderr
    );
    assert!(run.stdout.contains("nothing to recover"), "{}", run.stdout);
}

#[tokio::test]
async fn an_operator_that_was_suspended_before_is_so_afterwards() {
    let world = outage(|cluster| cluster.edit_operator_spec(|spec| spec["suspend"] = json!(true)));
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(
        steering(&world),
        (json!(true), json!(true), Value::Null),
        "{}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn a_chosen_member_is_bootstrapped_while_the_set_is_scaled_to_zero() {
    let world = outage(|cluster| {
        cluster.edit_operator_spec(|spec| spec["suspend"] = json!(true));
        cluster.replicas = 0;
        (0..3).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
    });
    let server = serve(&world, &Fates::default()).await;

    played(&server, &["galera", "bootstrap", "db-3", "-y"], 5).await;
    let run = played(&server, &["galera", "bootstrap", "db-1", "-y"], 0).await;
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn an_operator_without_recovery_recovers_this_once() {
    let world = outage(|cluster| {
        cluster.edit_operator_spec(|spec| spec["galera"]["recovery"]["enabled"] = json!(false));
    });
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(
        steering(&world),
        (json!(false), json!(false), Value::Null),
        "{}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn a_cluster_stops_and_starts_with_the_operator_suspended() {
    let world = World::with_clusters([cluster(false).with_active_operator()]);
    let server = serve(&world, &Fates::default()).await;
    let stopped = played(&server, STOP, 0).await;
    assert_eq!(
        (standing(&world), steering(&world).0),
        (down(), json!(true)),
        "{}",
        stopped.stderr
    );
    let refused = played(&server, &["unsuspend", "db", "-y"], 5).await;
    assert!(refused.stdout.contains("MDB733"), "{}", refused.stdout);
    let refused = played(&server, RECOVER, 5).await;
    assert!(refused.stdout.contains("start db"), "{}", refused.stdout);
    let started = played(&server, START, 0).await;
    assert_eq!(
        (standing(&world), steering(&world)),
        (runs(false), free()),
        "{}",
        started.stderr
    );
    assert!(
        world
            .lock()
            .cluster("db")
            .operator()
            .bootstrapped
            .is_empty(),
        "the operator bootstrapped a member"
    );
}

#[tokio::test]
async fn a_stop_that_is_aborted_resumes_the_operator() {
    let world = World::with_clusters([cluster(false).with_active_operator()]);
    let server = serve(&world, &Fates::new(Of::Changes, Some((6, Fate::Dies)))).await;
    run_quickly(&server, STOP).await;
    assert!(unfinished(&world) && steering(&world).0 == true);
    let server = serve(&world, &Fates::default()).await;
    let back = played(&server, ABORT, 0).await;
    assert_eq!(
        (standing(&world), steering(&world)),
        (runs(false), free()),
        "{}",
        back.stderr
    );
}

#[tokio::test]
async fn the_operator_is_suspended_and_works_again_and_what_is_in_the_way_is_said() {
    let world = World::with_clusters([cluster(false).with_active_operator()]);
    let server = serve(&world, &Fates::default()).await;
    let suspended = played(&server, &["suspend", "db", "-y"], 0).await;
    insta::assert_snapshot!(
        "suspended",
        without_waits(&suspended.snapshot_text(&server))
    );
    forced(world.lock().cluster("db"));
    let refused = played(&server, &["unsuspend", "db", "-y"], 5).await;
    insta::assert_snapshot!("unsuspend_refused", refused.snapshot_text(&server));
    world
        .lock()
        .cluster("db")
        .edit_operator_spec(|spec| spec["galera"]["recovery"][FORCE] = Value::Null);
    played(&server, &["unsuspend", "db", "-y"], 0).await;
    assert_eq!(steering(&world), free());
    let plain = World::with_clusters([cluster(false)]);
    let server = serve(&plain, &Fates::default()).await;
    assert!(
        played(&server, &["suspend", "db", "-y"], 5)
            .await
            .stdout
            .contains("no mariadb-operator manages db")
    );
}

/// The plugin dies after each change in turn; resuming leads to the same end.
#[tokio::test]
#[ignore = "sweep"]
async fn a_recovery_that_dies_after_any_change_can_be_resumed() {
    let all = {
        let fates = Fates::new(Of::Changes, None);
        let server = serve(&outage(forced), &fates).await;
        played(&server, RECOVER, 0).await;
        fates.count()
    };
    let cut = async |number| {
        let world = outage(forced);
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        let died = run_quickly(&server, RECOVER).await;
        let server = serve(&world, &Fates::default()).await;
        let resumed = run_quickly(&server, if unfinished(&world) { RESUME } else { RECOVER }).await;
        let told = format!(
            "dies at change {number}\n{}{}\n{}{}",
            died.stdout, died.stderr, resumed.stdout, resumed.stderr
        );
        assert_eq!(
            (resumed.exit_code, standing(&world), steering(&world)),
            (0, runs(false), free()),
            "{told}"
        );
        assert!(
            !world
                .lock()
                .cluster("db")
                .operator()
                .bootstrapped
                .contains(&2),
            "{told}"
        );
    };
    stream::iter(interruption_points(all))
        .map(cut)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<()>()
        .await;
}

/// Serves an outage whose members form a primary component again when the operator is suspended.
async fn serve_returning(world: &SharedWorld, after_return: fn(&mut SimCluster)) -> FakeApiServer {
    let world = world.clone();
    let has_returned = Mutex::new(false);
    FakeApiServer::start(move |request| {
        let answer = world.respond(request);
        let mut has_returned = has_returned.lock().unwrap();
        if !*has_returned && steering(&world).0 == true {
            *has_returned = true;
            let mut world = world.lock();
            let cluster = world.cluster("db");
            cluster.as_galera().mark_safe(0);
            cluster.as_galera().bootstrap(0, true);
            cluster.scale(3);
            cluster.member(0).pod = crate::support::world::PodState::Running { ready: true };
            after_return(cluster);
        }
        answer
    })
    .await
}

#[tokio::test]
async fn a_recovery_with_nothing_left_to_do_resumes_the_operator_and_ends() {
    let all_joined: fn(&mut SimCluster) = |_| ();
    let two_have_left: fn(&mut SimCluster) = |cluster| {
        cluster.as_galera().disconnect(2);
        cluster.as_galera().disconnect(1);
    };
    let chosen: &[&str] = &["galera", "bootstrap", "db-1", "-y"];

    for (command, after_return, exit, expected) in [
        (
            RECOVER,
            all_joined,
            0,
            "db is running: its members have formed",
        ),
        (RECOVER, two_have_left, 5, "have left the cluster"),
        (chosen, all_joined, 5, "refused MDB712"),
    ] {
        let world = outage(forced);
        let server = serve_returning(&world, after_return).await;

        let run = played(&server, command, exit).await;

        let output = format!("{}{}", run.stdout, run.stderr);
        assert_eq!(run.stdout.matches(expected).count(), 1, "{output}");
        assert_eq!(
            (steering(&world), unfinished(&world)),
            (free(), false),
            "{output}"
        );
    }
}

#[tokio::test]
async fn a_stop_that_is_refused_after_the_suspension_resumes_the_operator() {
    let world = World::with_clusters([cluster(false).with_active_operator()]);
    world.lock().helpers.trial_log = Some("[Note] Starting MariaDB 11.8.9-MariaDB as process 1\n");
    let server = serve(&world, &Fates::default()).await;

    let refused = played(&server, STOP, 5).await;

    assert!(
        refused.stderr.contains("suspend mariadb-operator"),
        "{}",
        refused.stderr
    );
    assert_eq!((steering(&world), unfinished(&world)), (free(), false));
}
