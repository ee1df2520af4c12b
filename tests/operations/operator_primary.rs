//! The primary of a replication cluster of mariadb-operator 26.6.0: how it moves, and what `status`
//! says when the operator or a node has failed.

use futures::stream::{self, StreamExt as _};
use serde_json::json;

use super::primary_move::stands;
use super::upgrade::{UPGRADE, one_line};
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::terminal::PseudoTerminal;
use crate::support::world::{ExecBehavior, NodeState, PodState};

const SWITCHOVER: &[&str] = &["switchover", "db", "--to", "db-1", "-y"];
const RESTART: &[&str] = &["restart", "db", "-y"];
const STATUS: &[&str] = &["status", "db"];
const FAILOVER: &[&str] = &["failover", "db", "-y"];

fn operated(has_archive: bool) -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3)
        .with_controller(false)
        .with_operator_26(has_archive)])
}

/// Has the operator itself move the primary, as after an edit of its object.
fn switch_by_operator(world: &SharedWorld, to: u32) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    cluster.edit_operator_spec(|spec| spec["replication"]["primary"]["podIndex"] = json!(to));
    cluster.move_primary();
}

/// Asserts that clients reach the only writable server, that a new row reaches every server, and
/// that the operator works and agrees. Returns that server.
fn assert_sound(world: &SharedWorld, transcript: &str) -> u32 {
    let state = stands(world);
    let primary = state.clients.unwrap();
    assert_eq!(state.open, [primary], "{transcript}");
    assert!(!unfinished(world), "{transcript}");

    let mut world = world.lock();
    let cluster = world.cluster("db");
    let replication = cluster.as_replication();
    let position = |variables: std::collections::BTreeMap<String, String>| -> u64 {
        let gtid = &variables["gtid_current_pos"];
        gtid.rsplit('-').next().unwrap().parse().unwrap()
    };
    let before = (0..3).map(|it| position(replication.variables(it))).max();
    replication.write(primary, 1);
    for ordinal in 0..3 {
        assert!(
            Some(position(replication.variables(ordinal))) > before,
            "{transcript}"
        );
        assert_eq!(
            replication.rows(ordinal),
            replication.rows(primary),
            "{transcript}"
        );
    }

    let operator = cluster.operator();
    assert_eq!(operator.spec["suspend"], false, "{transcript}");
    assert_eq!(operator.spec["replication"]["primary"]["podIndex"], primary);
    assert_eq!(operator.status["currentPrimaryPodIndex"], primary);
    primary
}

#[tokio::test]
async fn an_idle_cluster_moves_its_primary_again_and_again() {
    let play = async |has_archive| {
        let world = operated(has_archive);
        let server = serve(&world, &Fates::default()).await;
        let mut transcript = String::new();
        for args in [SWITCHOVER, RESTART, RESTART, UPGRADE] {
            transcript += &played(&server, args, 0).await.stderr;
            let status = played(&server, STATUS, 0).await.stdout;
            assert!(status.starts_with("Healthy"), "{status}");
        }
        assert_sound(&world, &transcript);
        assert_eq!(
            world.lock().cluster("db").operator().own_switchover_count,
            0
        );
    };
    futures::future::join_all([true, false].map(play)).await;
}

#[tokio::test]
async fn a_replica_whose_log_was_reset_continues_the_numbers() {
    let world = operated(true);
    world
        .lock()
        .cluster("db")
        .as_replication()
        .reset_binary_log(1);
    let run = played(&serve(&world, &Fates::default()).await, SWITCHOVER, 0).await;
    assert_eq!(assert_sound(&world, &run.stderr), 1);
}

#[tokio::test]
async fn the_operator_can_attach_our_primary_after_its_own_failover() {
    let world = operated(false);
    played(&world.serve().await, SWITCHOVER, 0).await;
    world.lock().cluster("db").as_replication().write(1, 5);
    let mut world = world.lock();
    let replication = world.cluster("db").as_replication();
    replication.server(0).channel = None;
    replication.write(0, 2);
    assert!(replication.attach_by_operator(1, 0));
}

/// Without a position, it would apply the old log of its successor again.
#[tokio::test]
async fn beside_a_kept_log_our_primary_keeps_its_position() {
    let world = operated(true);
    played(&world.serve().await, SWITCHOVER, 0).await;
    let mut world = world.lock();
    assert!(
        !world
            .cluster("db")
            .as_replication()
            .server(1)
            .forgets_position
    );
}

#[tokio::test]
async fn a_replica_that_is_connected_and_gets_nothing_is_not_healthy() {
    let world = operated(false);
    {
        let mut world = world.lock();
        let channel = &mut world.cluster("db").as_replication().server(1).channel;
        channel.as_mut().unwrap().source_log_file = "";
    }
    let server = world.serve().await;
    let status = played(&server, STATUS, 3).await.stdout;
    assert!(
        status.contains("→ kubectl mariadb rebuild db-1"),
        "{status}"
    );
    played(&server, &[SWITCHOVER, &["--dry-run"]].concat(), 5).await;
}

/// Root writes despite `read_only`.
#[tokio::test]
async fn clients_are_moved_after_the_promotion_while_the_old_primary_is_locked() {
    let world = operated(true);
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        let is_change = request.method == "PATCH" && request.query_param("dryRun").is_none();
        if is_change && request.path.contains("/services/") {
            let mut world = shared.lock();
            let servers = world.cluster("db").as_replication();
            assert!(servers.server(0).is_write_locked && !servers.server(1).read_only);
        }
        shared.respond(request)
    });
    let run = played(&server.await, SWITCHOVER, 0).await;
    assert_eq!(assert_sound(&world, &run.stderr), 1);
}

#[tokio::test]
async fn the_operator_stays_suspended_while_a_replica_is_returned_to_the_old_primary() {
    let world = operated(true);
    let shared = world.clone();
    let dying = FakeApiServer::start(move |request| {
        if shared.lock().cluster("db").operator().spec["suspend"] == true {
            return FakeResponse::error(401, "Unauthorized");
        }
        shared.respond(request)
    });
    run_quickly(&dying.await, SWITCHOVER).await;
    world.lock().cluster("db").as_replication().set_source(2, 1);

    let run = played(&world.serve().await, RESUME, 0).await;
    let steps = run.stderr.lines().filter(|line| line.contains("[step "));
    let resumptions = steps.filter(|line| line.contains("resume mariadb-operator"));
    assert_eq!(resumptions.count(), 1, "{}", run.stderr);
    assert_eq!(assert_sound(&world, &run.stderr), 1);
}

#[tokio::test]
async fn a_missing_permission_is_found_before_the_operator_is_suspended() {
    for args in [SWITCHOVER, RESTART] {
        let world = operated(true);
        world
            .lock()
            .denied_permissions
            .insert("patch mariadbs/status");
        let run = run_quickly(&world.serve().await, args).await;
        let transcript = format!("{}{}", run.stdout, run.stderr);
        assert!(transcript.contains("mariadbs/status"), "{transcript}");
        assert_eq!(assert_sound(&world, &transcript), 0);
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn wherever_a_move_is_cut_the_operator_gets_one_writable_server_back() {
    for args in [SWITCHOVER, RESTART] {
        let fates = Fates::default();
        played(&serve(&operated(true), &fates).await, args, 0).await;
        let cut = async |(number, way): (usize, &[&str])| {
            let world = operated(true);
            let dying = Fates::new(Of::Changes, Some((number, Fate::Dies)));
            let mut transcript = run_quickly(&serve(&world, &dying).await, args).await.stderr;
            if unfinished(&world) {
                let server = serve(&world, &Fates::default()).await;
                let status = run_quickly(&server, STATUS).await.stdout;
                assert!(!status.contains("MDB509"), "{status}");
                let run = played(&server, way, 0).await;
                transcript = format!("{transcript}{}{}", run.stderr, run.stdout);
            }
            let primary = assert_sound(&world, &format!("{number}, {way:?}: {transcript}"));
            let claims_revert = transcript.contains("The switchover of db was reverted");
            assert!(primary == 0 || !claims_revert, "{transcript}");
        };
        let points = interruption_points(fates.count());
        let cuts = points
            .into_iter()
            .flat_map(|it| [(it, RESUME), (it, ABORT)]);
        let runs = stream::iter(cuts.map(cut)).buffer_unordered(CONCURRENT_RUNS);
        runs.collect::<Vec<()>>().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits at the real pace"]
async fn ctrl_c_ends_the_wait_for_an_operator_that_does_not_react() {
    let world = operated(true);
    world.lock().cluster("db").controller.is_down = true;
    let server = world.serve().await;
    let mut terminal = PseudoTerminal::open(&server, SWITCHOVER);
    terminal.wait_for_text("confirms that it is suspended");
    terminal.send_keys("\x03");
    assert_eq!(terminal.wait_for_exit(), 130);
    assert_eq!(stands(&world).open, [0]);
    assert_eq!(world.lock().cluster("db").operator().spec["suspend"], false);
}

/// The requested server is a former primary, and has kept its old log and its position.
#[tokio::test]
async fn failover_completes_a_switchover_at_which_the_operator_has_failed() {
    let world = operated(true);
    switch_by_operator(&world, 1);
    world.lock().cluster("db").as_replication().write(1, 3);
    switch_by_operator(&world, 0);
    assert_eq!(stands(&world).open, [0; 0]);

    let server = serve(&world, &Fates::default()).await;
    let status = played(&server, STATUS, 3).await.stdout;
    assert!(status.contains("→ kubectl mariadb failover db"), "{status}");
    let refusal = played(&server, RESTART, 5).await.stdout;
    assert!(one_line(&refusal).contains("Error 1947"), "{refusal}");

    let run = played(&server, FAILOVER, 0).await;
    assert_eq!(assert_sound(&world, &run.stderr), 0);
    played(&server, STATUS, 0).await;
}

/// The operator does that if it has an update to finish.
#[tokio::test]
async fn a_move_by_the_resumed_operator_is_left_to_it() {
    let world = operated(true);
    switch_by_operator(&world, 1);
    world.lock().cluster("db").as_replication().write(1, 3);
    switch_by_operator(&world, 0);

    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        let is_suspended = || shared.lock().cluster("db").operator().spec["suspend"] == true;
        let was_suspended = is_suspended();
        let response = shared.respond(request);
        if was_suspended && !is_suspended() {
            shared.lock().cluster("db").as_replication().write(0, 1);
            switch_by_operator(&shared, 2);
        }
        response
    });
    let run = played(&server.await, FAILOVER, 0).await;
    assert_eq!(assert_sound(&world, &run.stderr), 2);
    assert!(run.stdout.contains("since made db-2"), "{}", run.stdout);
}

/// The requested server counts from 1, and the operator has erased its position.
#[tokio::test]
async fn failover_returns_to_the_old_primary_if_the_other_proves_nothing() {
    let world = operated(true);
    world
        .lock()
        .cluster("db")
        .as_replication()
        .reset_binary_log(1);
    switch_by_operator(&world, 1);

    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, FAILOVER, 0).await;
    let state = stands(&world);
    assert_eq!(
        (state.open, state.clients),
        (vec![0], Some(0)),
        "{}",
        run.stderr
    );
    assert_eq!(state.sources, ["nobody"; 3]);
    for command in ["rebuild db-1", "rebuild db-2", "unsuspend db"] {
        assert!(one_line(&run.stdout).contains(command), "{}", run.stdout);
    }
    let status = played(&server, STATUS, 3).await.stdout;
    assert!(status.contains("→ kubectl mariadb rebuild db-"), "{status}");
}

#[tokio::test]
async fn the_log_that_a_former_primary_keeps_is_not_errant_but_a_later_write_is() {
    let world = operated(true);
    switch_by_operator(&world, 1);
    let server = world.serve().await;
    let status = played(&server, STATUS, 0).await.stdout;
    assert!(status.starts_with("Healthy"), "{status}");

    world.lock().cluster("db").as_replication().write(0, 1);
    let status = played(&server, STATUS, 3).await.stdout;
    assert!(status.contains("MDB341"), "{status}");
}

#[tokio::test]
async fn in_maintenance_mode_the_refusal_says_to_end_it() {
    let world = operated(false);
    world.lock().cluster("db").edit_operator_spec(|spec| {
        spec["maintenance"] = json!({"enabled": true, "cordon": true});
    });
    let server = world.serve().await;
    for args in [SWITCHOVER, RESTART, UPGRADE] {
        let refusal = one_line(&played(&server, args, 5).await.stdout);
        assert!(
            refusal.contains("end that mode") && refusal.contains(r#""enabled":false"#),
            "{refusal}"
        );
    }
    played(&server, &["restart", "db", "--pod", "db-2", "-y"], 0).await;
}

#[tokio::test]
async fn a_lost_node_of_the_primary_leads_to_failover_and_its_taint_is_taken_back() {
    let world = operated(false);
    {
        let mut world = world.lock();
        world.nodes.insert("n1".to_owned(), NodeState::Unresponsive);
        let cluster = world.cluster("db");
        cluster.controller.is_down = true;
        cluster.engine.kill(0);
        for replica in [1, 2] {
            let channel = &mut cluster.as_replication().server(replica).channel;
            channel.as_mut().unwrap().io_state = "Connecting";
        }
        cluster.member(0).exec = ExecBehavior::Hangs;
        cluster.member(0).claim_node = Some("n1");
        for ordinal in 0..3 {
            cluster.member(ordinal).pod = PodState::Running { ready: false };
        }
    }
    let server = world.serve().await;
    let status = ["status", "db", "--pod-timeout=2s"];
    let shown = played(&server, &status, 3).await.stdout;
    assert!(
        shown.starts_with("Critical: no primary: db-0 is on node n1")
            && shown.contains("only if the machine is certainly off")
            && shown.contains("&& kubectl mariadb failover db")
            && !shown.contains("MDB146")
            && !shown.contains("MDB117"),
        "{shown}"
    );

    {
        let mut world = world.lock();
        let off = NodeState::OutOfService { is_back: false };
        world.nodes.insert("n1".to_owned(), off);
        let cluster = world.cluster("db");
        cluster.controller.is_down = false;
        cluster.member(0).pod = PodState::Pending("1 node(s) had untolerated taint(s)");
    }
    let untaint = "kubectl taint node n1 node.kubernetes.io/out-of-service-";
    let result = one_line(&played(&server, FAILOVER, 0).await.stdout);
    assert!(
        result.contains(untaint) && !result.contains("another image"),
        "{result}"
    );

    let back = NodeState::OutOfService { is_back: true };
    world.lock().nodes.insert("n1".to_owned(), back);
    let shown = played(&server, &status, 3).await.stdout;
    assert!(shown.contains(untaint), "{shown}");
}
