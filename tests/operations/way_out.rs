//! An operation always ends with a next step: a server that would not start again is not stopped, a
//! server that is killed ends a stop, and an operation that can be neither resumed nor aborted can
//! be given up.

use serde_json::json;

use super::*;

const GIVE_UP: &[&str] = &["operation", "abort", "db", "--give-up", "-y"];
const RECOVER: &[&str] = &["galera", "recover", "db", "-y"];

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn a_cluster_whose_start_program_leaves_the_switch_out_is_not_stopped() {
    for log in [
        "[Note] Starting MariaDB 11.8.9-MariaDB as process 1\n",
        "waiting for all members to report\n",
    ] {
        let world = World::with_clusters([cluster(false)]);
        world.lock().helpers.trial_log = Some(log);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, STOP, 5).await;
        let said = one_line(&run.stdout);
        assert!(
            said.contains("MDB764")
                && said.contains(log.trim())
                && said.contains("Nothing was changed."),
            "{said}"
        );
        assert_eq!((standing(&world), unfinished(&world)), (runs(false), false));
        assert!(world.lock().helpers.job_names().is_empty());
    }
}

/// Two members: after the second one is killed, the first has no quorum until the second is back.
#[tokio::test]
async fn a_server_that_is_killed_ends_the_stop_which_can_be_aborted() {
    for members in [2, 3] {
        let mut cluster = SimCluster::galera("shop", "db", members).with_controller(false);
        cluster.rollout.slow_shutdowns.insert(members - 1);
        cluster.as_galera().recovers_primary_component = true;
        let world = World::with_clusters([cluster]);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, STOP, 5).await;
        let said = one_line(&run.stdout);
        assert!(
            said.contains("MDB765") && said.contains("operation abort db"),
            "{said}"
        );
        assert_eq!(
            standing(&world).0,
            members - 1,
            "no other server is stopped"
        );
        played(&server, ABORT, 0).await;
        assert_eq!(
            standing(&world),
            (members, 0, false, vec![(0..members).collect()])
        );
        assert!(!unfinished(&world));
    }
}

#[tokio::test]
async fn a_cluster_of_one_member_stops_starts_and_is_recovered() {
    let one = || SimCluster::galera("shop", "db", 1).with_controller(true);
    let runs = (1, 0, false, vec![vec![0]]);
    let world = World::with_clusters([one()]);
    let server = serve(&world, &Fates::default()).await;
    played(&server, STOP, 0).await;
    assert_eq!(standing(&world), down());
    played(&server, START, 0).await;
    assert_eq!(standing(&world), runs);
    let mut killed = one();
    killed.crash_loop(0);
    let world = World::with_clusters([killed]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(
        (standing(&world), unfinished(&world)),
        (runs, false),
        "{}",
        run.stderr
    );
    insta::assert_snapshot!(
        "recovered_alone",
        without_waits(&run.snapshot_text(&server))
    );
}

/// A stop whose plugin died after the second member was stopped.
async fn left_in_the_middle() -> SharedWorld {
    let world = World::with_clusters([cluster(false)]);
    let shared = world.clone();
    let dying = FakeApiServer::start(move |request| {
        if shared.lock().cluster("db").replicas == 1 {
            FakeResponse::error(401, "Unauthorized")
        } else {
            shared.respond(request)
        }
    });
    run_quickly(&dying.await, STOP).await;
    assert!(standing(&world).0 == 1 && unfinished(&world));
    world
}

#[tokio::test]
async fn what_is_given_up_stands_as_it_was_left_and_others_can_begin() {
    let world = left_in_the_middle().await;
    let server = serve(&world, &Fates::default()).await;
    let locked = played(&server, STOP, 5).await;
    assert!(
        locked.stdout.contains("MDB701") && locked.stdout.contains("operation abort db --give-up"),
        "{}",
        locked.stdout
    );
    let before = standing(&world);
    let shown = played(
        &server,
        &["operation", "abort", "db", "--give-up", "--dry-run"],
        0,
    )
    .await;
    assert!(
        shown.stdout.contains("would be removed") && unfinished(&world),
        "{}",
        shown.stdout
    );
    let run = played(&server, GIVE_UP, 0).await;
    insta::assert_snapshot!("given_up", run.snapshot_text(&server));
    // The member that was stopping may have left meanwhile.
    let after = standing(&world);
    assert_eq!(
        (after.0, after.1, after.2, unfinished(&world)),
        (before.0, before.1, before.2, false)
    );
    assert!(matches!(&after.3[..], [members] if members.contains(&0)));
    let kept = world
        .lock()
        .config_maps
        .json_value("kubectl-mariadb.db", "givenUp");
    assert_eq!(
        (
            &kept["goal"],
            kept["begun"].as_array().map(|begun| begun.len() > 2)
        ),
        (&json!("stop"), Some(true))
    );
    let history = played(&server, &["operation", "show", "db"], 0).await;
    assert!(history.stdout.contains("given up"), "{}", history.stdout);
    assert!(
        played(&server, GIVE_UP, 0)
            .await
            .stdout
            .contains("No operation on db is unfinished.")
    );
}

#[tokio::test]
async fn a_journal_that_cannot_be_read_can_be_given_up() {
    for key in ["current", "history", "stopped"] {
        let world = left_in_the_middle().await;
        let patch = json!({"metadata": {"resourceVersion": world.lock().config_maps.latest_version()}, "data": {key: "{\"of\": \"a later version\"}"}});
        world
            .lock()
            .config_maps
            .merge_patch("kubectl-mariadb.db", &patch);
        let server = serve(&world, &Fates::default()).await;
        let stuck = played(&server, RESUME, 1).await;
        assert!(
            stuck.stderr.contains("operation abort db --give-up"),
            "{}",
            stuck.stderr
        );
        let run = played(&server, GIVE_UP, 0).await;
        assert!(
            run.stdout.contains("kubectl mariadb status db"),
            "{}",
            run.stdout
        );
        assert!(
            !played(&server, &["operation", "show", "db"], 0)
                .await
                .stdout
                .contains("operation resume")
        );
    }
}

#[tokio::test]
async fn an_operation_that_is_being_carried_out_cannot_be_given_up() {
    let world = World::with_clusters([cluster(false)]);
    world.lock().cluster("db").controller.is_down = true;
    let server = serve(&world, &Fates::default()).await;
    let other = async {
        wait_until(|| unfinished(&world)).await;
        let run = played_at_pace(&server, GIVE_UP, 5, CONCURRENT_PACE).await;
        assert!(run.stdout.contains("MDB721"), "{}", run.stdout);
        world.lock().cluster("db").controller.is_down = false;
    };
    let (first, ()) = tokio::join!(beating(&server), other);
    assert_eq!(
        (first.exit_code, standing(&world)),
        (0, down()),
        "{}{}",
        first.stdout,
        first.stderr
    );
}

/// An operation whose helper pod cannot start has changed nothing: it leaves no lock.
#[tokio::test]
async fn a_change_that_was_surely_not_made_locks_nothing() {
    let mut cluster = cluster(false);
    cluster.crash_loop(2);
    cluster.member(2).markers = vec!["sst_in_progress".to_owned()];
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    let image = world.lock().cluster("db").image.clone();
    world
        .lock()
        .helpers
        .unpullable_images
        .insert(format!("{image}@sha256:1"));
    let run = played(&server, &["rebuild", "db-2", "-y"], 1).await;
    assert!(
        run.stderr.contains("nothing was changed") && !unfinished(&world),
        "{}",
        run.stderr
    );
}

/// After `stop` the set was started by hand and scaled to 0 again: `start` refuses, and names the
/// command that works.
#[tokio::test]
async fn an_outdated_record_of_a_stop_leads_to_a_recovery() {
    let world = stopped(false, true).await;
    for ordinal in 0..3 {
        let mut locked = world.lock();
        let galera = locked.cluster("db").as_galera();
        let uuid = galera
            .recovered_position(ordinal)
            .split(':')
            .next()
            .unwrap()
            .to_owned();
        galera.write_grastate(
            ordinal,
            &format!("version: 2.1\nuuid: {uuid}\nseqno: -1\nsafe_to_bootstrap: 0"),
        );
    }
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, START, 5).await;
    assert!(
        refused.stdout.contains("MDB715")
            && refused.stdout.contains("galera recover db --replicas 3"),
        "{}",
        refused.stdout
    );
    played(&server, &[RECOVER, &["--replicas", "3"]].concat(), 0).await;
    assert_eq!((standing(&world), unfinished(&world)), (runs(true), false));
    assert!(
        world
            .lock()
            .config_maps
            .json_value("kubectl-mariadb.db", "stopped")
            .is_null()
    );
}
