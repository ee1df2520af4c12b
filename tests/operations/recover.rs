//! `galera recover`, whole: from no server at all to every member in one primary component, with
//! the history and every row.

use futures::stream::{self, StreamExt as _};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;
use crate::support::world::controller::BootstrapNodeExit;

pub(super) const RECOVER: &[&str] = &["galera", "recover", "db", "-y"];

/// All were killed at one moment, db-2 some transactions behind; none restarts by itself.
pub(super) fn outage(ordered: bool) -> SharedWorld {
    let mut cluster = cluster(ordered);
    cluster.as_galera().fall_behind(2, 3);
    cluster.as_galera().kill(&[0, 1, 2]);
    for ordinal in 0..3 {
        cluster.crash_loop(ordinal);
    }
    World::with_clusters([cluster])
}

#[tokio::test]
async fn a_cluster_of_which_no_server_runs_is_whole_again() {
    for ordered in [false, true] {
        let world = outage(ordered);
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, RECOVER, 0).await;
        assert_eq!(standing(&world), runs(false), "{}", run.stderr);
        assert!(!unfinished(&world));
        assert!(
            world.lock().helpers.job_names().is_empty(),
            "{:?}",
            world.lock().helpers.job_names()
        );
        assert!(
            !run.stderr.contains("use db-2 as the bootstrap node"),
            "{}",
            run.stderr
        );
        if !ordered {
            insta::assert_snapshot!("recovered", without_waits(&run.snapshot_text(&server)));
        }
        let again = played(&server, RECOVER, 0).await;
        assert!(
            again.stdout.contains("there is nothing to recover"),
            "{}",
            again.stdout
        );
    }
}

/// The kubelet does not shorten a grace period that has begun, so the controller must not be the
/// first to delete a pod.
#[tokio::test]
async fn crash_looping_pods_are_deleted_before_replicas_is_set_to_zero() {
    let world = outage(true);
    let server = serve(&world, &Fates::default()).await;
    played(&server, RECOVER, 0).await;

    let requests = server.log().rounds().concat();
    let is = |line: &str, method, path| line.starts_with(method) && line.contains(path);
    let deletion = requests
        .iter()
        .rposition(|line| is(line, "DELETE", "/pods/db-2"));
    let scaling = requests
        .iter()
        .position(|line| is(line, "PATCH", "/statefulsets/db") && !line.contains("dryRun"));
    assert!(deletion.unwrap() < scaling.unwrap(), "{requests:#?}");
}

#[tokio::test]
async fn the_bootstrap_node_starts_together_with_a_neighbour_that_needs_no_sst() {
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["galera", "bootstrap", "db-1", "-y"], 0).await;

    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
    assert!(
        run.stderr.contains("let the StatefulSet start db-1, db-0,"),
        "{}",
        run.stderr
    );
}

/// The running member was in a network partition while the others continued, and then those died:
/// `pc.bootstrap` on it would lose rows.
#[tokio::test]
async fn a_running_member_without_a_quorum_is_not_bootstrapped_over_newer_rows() {
    let mut cluster = cluster(true);
    cluster.as_galera().partition_network(&[&[0, 1], &[2]]);
    cluster.as_galera().write(0, 7);
    cluster.as_galera().kill(&[0, 1]);
    cluster.as_galera().heal_network();
    (0..2).for_each(|ordinal| cluster.crash_loop(ordinal));
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
    assert!(
        run.stderr.contains("No quorum on db-2")
            && run.stderr.contains("use db-0 as the bootstrap node"),
        "{}",
        run.stderr
    );
}

/// The limit for a member that may need an SST is an hour.
#[tokio::test]
async fn a_wait_that_ends_by_the_timeout_names_the_time_that_it_took() {
    let began = std::time::Instant::now();
    let run = with_sufficient_timeout(async |timeout| {
        let mut cluster = cluster(true);
        cluster.as_galera().partition_network(&[&[0, 1], &[2]]);
        let server = serve(&World::with_clusters([cluster]), &Fates::default()).await;
        let run = played(&server, &[RECOVER, &[timeout]].concat(), 6).await;
        run.stdout.contains("Waited for ").then_some(run)
    })
    .await;
    let named = run
        .stdout
        .split_once("Waited for ")
        .and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok());
    assert!(
        named.is_some_and(|seconds| seconds <= began.elapsed().as_secs()),
        "{}",
        run.stdout
    );
}

#[tokio::test]
async fn between_two_histories_none_is_chosen_and_what_was_begun_is_reverted() {
    let world = outage(false);
    world
        .lock()
        .cluster("db")
        .as_galera()
        .set_foreign_history(1, 900_000);
    let before: Vec<String> = (0..3)
        .map(|ordinal| {
            world
                .lock()
                .cluster("db")
                .as_galera()
                .grastate_file(ordinal)
        })
        .collect();
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, RECOVER, 5).await;
    insta::assert_snapshot!("recover_two_histories", refused.snapshot_text(&server));
    played(&server, ABORT, 0).await;
    let mut locked = world.lock();
    assert_eq!(
        (
            locked.cluster("db").replicas,
            locked.cluster("db").controller.first_ordinal
        ),
        (3, 0)
    );
    let after: Vec<String> = (0..3)
        .map(|ordinal| locked.cluster("db").as_galera().grastate_file(ordinal))
        .collect();
    // The pods are back and try to start, which changes the files as every start does; the foreign
    // history is unchanged.
    assert_eq!(before.len(), after.len());
    assert!(after[1].contains("650ade90"), "{}", after[1]);
}

/// The bootstrap pod is evicted or its container is killed, before and after others have joined:
/// the remaining members continue, or everything is read and elected again (safety A8).
#[tokio::test]
#[ignore = "sweep"]
async fn a_bootstrap_node_that_ends_is_no_reason_to_trust_what_was_decided_before() {
    for (after_joiners, is_graceful) in [
        (0, true),
        (0, false),
        (1, true),
        (1, false),
        (2, true),
        (2, false),
    ] {
        // One after the other: otherwise both join at the same moment.
        let ordered = after_joiners == 1;
        let world = outage(ordered);
        world.lock().cluster("db").controller.bootstrap_node_exit = Some(BootstrapNodeExit {
            after_joiners,
            is_graceful,
        });
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, RECOVER, 0).await;
        let told = format!(
            "joined {after_joiners}, cleanly {is_graceful}\n{}",
            run.stderr
        );
        assert_eq!(standing(&world), runs(false), "{told}");
        assert!(
            !unfinished(&world) && world.lock().cluster("db").bootstrap_pod().is_none(),
            "{told}"
        );
        let carried_on = after_joiners == 2 || (after_joiners == 1 && is_graceful);
        assert_eq!(
            run.stderr.contains("discard the election"),
            !carried_on,
            "{told}"
        );
        if (after_joiners, is_graceful) == (1, false) {
            insta::assert_snapshot!("recover_again", without_waits(&run.snapshot_text(&server)));
        }
    }
}

/// A start whose bootstrap node ends becomes a recovery: the record of the stop is outdated.
#[tokio::test]
#[ignore = "long"]
async fn a_start_whose_bootstrap_node_ends_continues_as_a_recovery() {
    for is_graceful in [true, false] {
        let world = stopped(true, true).await;
        world.lock().cluster("db").controller.bootstrap_node_exit = Some(BootstrapNodeExit {
            after_joiners: 0,
            is_graceful,
        });
        let server = serve(&world, &Fates::default()).await;
        let changed = played(&server, START, 5).await;
        assert!(changed.stdout.contains("MDB719"), "{}", changed.stdout);
        let run = played(&server, RESUME, 0).await;
        assert_eq!(standing(&world), runs(true), "{}", run.stderr);
        assert!(
            !unfinished(&world)
                && world
                    .lock()
                    .config_maps
                    .json_value("kubectl-mariadb.db", "stopped")
                    .is_null()
        );
    }
}

/// "Receiving IST failed, node restart required" (11.8): the server keeps running outside of the
/// group.
#[tokio::test]
async fn a_joiner_whose_first_start_fails_is_started_once_more() {
    let world = outage(false);
    world.lock().cluster("db").controller.stuck_joiner = Some(1);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, RECOVER, 0).await;
    assert!(
        run.stderr
            .contains("restart db-1: its server has left the group"),
        "{}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

const BOOTSTRAP: &[&str] = &["galera", "bootstrap", "db-2", "-y"];

/// The option that accepts the data loss, as the refusal prints it.
fn accepts(run: &RunOutput) -> String {
    let words = run
        .stdout
        .split_whitespace()
        .find(|word| word.starts_with("--accept-data-loss="));
    words.unwrap_or_else(|| panic!("{}", run.stdout)).to_owned()
}

#[tokio::test]
#[ignore = "long"]
async fn a_choice_that_loses_something_names_it_and_is_made_only_with_its_own_words() {
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, BOOTSTRAP, 5).await;
    insta::assert_snapshot!("bootstrap_would_lose", refused.snapshot_text(&server));
    played(&server, ABORT, 0).await;
    let other = [BOOTSTRAP, &["--accept-data-loss=db-0,db-1:8-9"]].concat();
    assert!(
        played(&server, &other, 5).await.stdout.contains("MDB732"),
        "other words accept nothing"
    );
    // The printed line continues the operation that was refused.
    assert!(unfinished(&world));
    let words = accepts(&refused);
    let accepted = [BOOTSTRAP, &[words.as_str()]].concat();
    let run = played(&server, &accepted, 0).await;
    assert!(
        run.stderr.contains("LOST: db-0,db-1:8-10"),
        "{}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
    assert!(!unfinished(&world));
}

#[tokio::test]
async fn a_choice_that_loses_nothing_is_a_recovery() {
    let world = outage(true);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["galera", "bootstrap", "db-1", "-y"], 0).await;
    assert!(
        run.stderr.contains("Bootstrap db from db-1, as you chose"),
        "{}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn nothing_is_bootstrapped_beside_a_primary_component_or_from_what_is_no_member() {
    let world = World::with_clusters([cluster(false)]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, BOOTSTRAP, 0).await;
    assert!(
        run.stdout.contains("there is nothing to recover"),
        "{}",
        run.stdout
    );
    let world = outage(false);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["galera", "bootstrap", "db-7", "-y"], 5).await;
    assert!(
        run.stdout.contains("MDB731") && !unfinished(&world),
        "{}",
        run.stdout
    );
}

/// The plugin dies after each change in turn; resuming leads to the same end.
#[tokio::test]
#[ignore = "sweep"]
async fn a_recovery_that_dies_after_any_change_can_be_resumed() {
    let all = {
        let fates = Fates::new(Of::Changes, None);
        let server = serve(&outage(false), &fates).await;
        played(&server, RECOVER, 0).await;
        fates.count()
    };
    let cut = async |number| {
        let world = outage(false);
        let server = serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await;
        let died = run_quickly(&server, RECOVER).await;
        let server = serve(&world, &Fates::default()).await;
        let resumed = run_quickly(&server, if unfinished(&world) { RESUME } else { RECOVER }).await;
        let told = format!(
            "dies at change {number}\n{}{}\n{}{}",
            died.stdout, died.stderr, resumed.stdout, resumed.stderr
        );
        assert_eq!(
            (resumed.exit_code, standing(&world)),
            (0, runs(false)),
            "{told}"
        );
    };
    stream::iter(interruption_points(all))
        .map(cut)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<()>()
        .await;
}

/// The plugin dies after each change in turn. Then the set is scaled up, its servers start without
/// a primary component, and it is scaled down again: its spec is as before, and what was read and
/// written of its files is outdated.
#[tokio::test]
#[ignore = "sweep"]
async fn what_was_read_before_the_set_was_scaled_is_read_again() {
    let all = {
        let fates = Fates::new(Of::Changes, None);
        played(&serve(&outage(false), &fates).await, RECOVER, 0).await;
        fates.count()
    };
    let mut again = 0;
    for number in interruption_points(all) {
        let world = outage(false);
        run_quickly(
            &serve(&world, &Fates::new(Of::Changes, Some((number, Fate::Dies)))).await,
            RECOVER,
        )
        .await;
        {
            let mut locked = world.lock();
            let cluster = locked.cluster("db");
            if cluster.replicas > 0 || cluster.bootstrap_pod().is_some() {
                continue;
            }
            cluster.scale_from_outside(3);
            for ordinal in 0..3 {
                let started: Vec<String> = cluster
                    .as_galera()
                    .grastate_file(ordinal)
                    .lines()
                    .map(started)
                    .collect();
                cluster
                    .as_galera()
                    .write_grastate(ordinal, &started.join("\n"));
            }
            cluster.scale_from_outside(0);
        }
        if !unfinished(&world) {
            continue;
        }
        again += 1;
        let run = run_quickly(&serve(&world, &Fates::default()).await, RESUME).await;
        assert_eq!(
            run.exit_code, 0,
            "dies at change {number}\n{}{}",
            run.stdout, run.stderr
        );
        assert_eq!(
            standing(&world),
            runs(false),
            "dies at change {number}\n{}",
            run.stderr
        );
    }
    assert!(
        again > 0,
        "none of these changes is before the election and the bootstrap node"
    );
}

/// What a start makes of a line of `grastate.dat`.
fn started(line: &str) -> String {
    match line.split_once(':') {
        Some(("seqno", _)) => "seqno:   -1".to_owned(),
        Some(("safe_to_bootstrap", _)) => "safe_to_bootstrap: 0".to_owned(),
        _ => line.to_owned(),
    }
}

/// The set was scaled to 0: its spec no longer has the number of members, so the user specifies it.
#[tokio::test]
async fn a_set_that_was_scaled_to_zero_is_recovered_with_the_number_of_its_members() {
    let zero = || {
        let mut cluster = cluster(true);
        cluster.as_galera().fall_behind(2, 3);
        cluster.as_galera().kill(&[0, 1, 2]);
        cluster.scale(0);
        (0..3).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
        World::with_clusters([cluster])
    };
    let world = zero();
    let server = serve(&world, &Fates::default()).await;
    let refused = played(&server, RECOVER, 5).await;
    insta::assert_snapshot!("recover_scaled_to_zero", refused.snapshot_text(&server));
    let more = played(&server, &[RECOVER, &["--replicas", "3"]].concat(), 0).await;
    assert_eq!(standing(&world), runs(false), "{}", more.stderr);
    assert!(
        !more.stderr.contains("use db-2 as the bootstrap node") && !unfinished(&world),
        "{}",
        more.stderr
    );
    let said_itself = played(&server, &[RECOVER, &["--replicas", "2"]].concat(), 5).await;
    assert!(
        said_itself.stdout.contains("MDB747") && said_itself.stdout.contains("spec.replicas is 3"),
        "{}",
        said_itself.stdout
    );

    let world = zero();
    let server = serve(&world, &Fates::default()).await;
    let fewer = played(&server, &[RECOVER, &["--replicas", "2"]].concat(), 5).await;
    assert!(
        fewer.stdout.contains("MDB747") && fewer.stdout.contains("data-db-2"),
        "{}",
        fewer.stdout
    );
    assert!(
        fewer.stdout.contains("galera recover db --replicas 3"),
        "{}",
        fewer.stdout
    );
    // Under OrderedReady the controller keeps pods that are not Ready: the wrong one may be Primary
    // among them.
    (0..2).for_each(|ordinal| {
        world.lock().cluster("db").member(ordinal).pod = PodState::Running { ready: false }
    });
    let there = played(&server, &[RECOVER, &["--replicas", "3"]].concat(), 5).await;
    assert!(
        there.stdout.contains("kubectl delete pod db-0 db-1")
            && there.stdout.contains("may be the running cluster"),
        "{}",
        there.stdout
    );
    (0..2).for_each(|ordinal| world.lock().cluster("db").member(ordinal).pod = PodState::Absent);
    let lost = played(
        &server,
        &["galera", "bootstrap", "db-2", "-y", "--replicas", "3"],
        5,
    )
    .await;
    let told = lost.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        told.contains("galera bootstrap db-2 --replicas 3 --accept-data-loss=db-0,db-1:"),
        "{told}"
    );
    if unfinished(&world) {
        played(&server, ABORT, 0).await;
    }
    let many = played(
        &server,
        &[RECOVER, &["--replicas", "4294967295"]].concat(),
        5,
    )
    .await;
    assert!(
        many.stdout.contains("has an ordinal above 8"),
        "{}",
        many.stdout
    );
    let chosen = &["galera", "bootstrap", "db-5", "-y", "--replicas", "3"];
    assert!(
        played(&server, chosen, 5)
            .await
            .stdout
            .contains("db-5 is not one of the pods of db")
    );
    assert_eq!(
        played(&server, &[RECOVER, &["--replicas", "1"]].concat(), 5)
            .await
            .exit_code,
        5
    );
    let chosen = &["galera", "bootstrap", "db-1", "-y", "--replicas", "3"];
    let run = played(&server, chosen, 0).await;
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

/// Right after `kubectl scale --replicas=0`, the pods stop one after the other.
#[tokio::test]
async fn pods_that_are_still_stopping_are_waited_for() {
    let world = World::with_clusters([cluster(true)]);
    world.lock().cluster("db").replicas = 0;
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &[RECOVER, &["--replicas", "3"]].concat(), 0).await;
    assert_eq!(standing(&world), runs(false), "{}", run.stderr);
}

#[tokio::test]
async fn servers_without_galera_that_were_scaled_to_zero_are_not_recovered_but_started() {
    let mut cluster = SimCluster::replication("shop", "db", 3).with_controller(true);
    cluster.scale(0);
    (0..3).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    let recover = played(&server, &[RECOVER, &["--replicas", "3"]].concat(), 5).await;
    assert!(
        recover.stdout.contains("start db --replicas 3") && !unfinished(&world),
        "{}",
        recover.stdout
    );
}
