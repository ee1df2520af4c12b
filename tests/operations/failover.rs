//! `failover`: the primary is down, and a replica is promoted.

use super::primary_move::{second_leads, stands};
use super::upgrade::one_line;
use super::*;
use crate::support::world::{ExecBehavior, NodeState, PodState, SqlBehavior};

const FAILOVER: &[&str] = &["failover", "db", "-y", "--timeout", "2m"];

/// The primary, db-1, is crash-looping.
fn crashed() -> SharedWorld {
    let world = second_leads(true);
    world.lock().cluster("db").crash_loop(1);
    world
}

#[tokio::test]
async fn the_replica_that_has_received_most_takes_over_with_the_clients() {
    let world = crashed();
    let server = serve(&world, &Fates::default()).await;
    let dry = played(&server, &["failover", "db", "--dry-run=server"], 0).await;
    insta::assert_snapshot!("failover_dry_run", dry.snapshot_text(&server));
    let run = played(&server, FAILOVER, 0).await;
    let now = stands(&world);
    assert_eq!(
        (now.open, now.clients),
        (vec![0], Some(0)),
        "{}",
        run.stderr
    );
    assert!(!unfinished(&world));
    let told = one_line(&run.stdout);
    assert!(
        told.starts_with("db-0 is the primary of db.") && told.contains("db-1 does not run."),
        "{told}"
    );
}

/// The crashed primary has no process that could write the file for a read-only start.
#[tokio::test]
async fn a_primary_that_would_start_writable_is_held_marked_and_started_if_that_is_permitted() {
    for may_patch_pods in [true, false] {
        let world = crashed();
        for ordinal in 0..3 {
            world.lock().cluster("db").member(ordinal).starts_read_only = Some(false);
        }
        let shared = world.clone();
        let server = FakeApiServer::start(move |request| {
            if !may_patch_pods && request.method == "PATCH" && request.path.contains("/pods/") {
                FakeResponse::error(403, "pods is forbidden: User \"a\" cannot patch resource \"pods\" in API group \"\"")
            } else {
                shared.respond(request)
            }
        })
        .await;
        let run = played(&server, FAILOVER, 0).await;
        let told = one_line(&format!("{}{}", run.stderr, run.stdout));
        assert_eq!(stands(&world).open, [0], "{told}");
        assert_eq!(source_of(&world, 1), may_patch_pods.then_some(0), "{told}");
        assert_eq!(
            told.contains("db-1 is not kept stopped"),
            !may_patch_pods,
            "{told}"
        );
        let helpers = format!("{:?}", world.lock().helpers.created);
        assert_eq!(helpers.contains("add_start_mark"), may_patch_pods, "{told}");
        assert!(
            !told.contains("stays stopped") && !unfinished(&world),
            "{told}"
        );
    }
}

/// A server that hangs may continue at any moment: its pod is deleted first, and the new one
/// becomes a replica.
#[tokio::test]
async fn a_primary_that_hangs_is_fenced_and_comes_back_as_a_replica() {
    let world = second_leads(true);
    world.lock().cluster("db").member(1).sql = SqlBehavior::Unresponsive;
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, FAILOVER, 0).await;
    assert!(
        one_line(&run.stderr).contains("delete the pod db-1 with a grace period of 1 s"),
        "{}",
        run.stderr
    );
    assert_eq!(
        stands(&world),
        super::primary_move::with(super::upgrade::OLD, 0),
        "{}",
        run.stderr
    );
}

/// Two servers: once one is promoted, no other server knows the replication account.
#[tokio::test]
async fn of_two_servers_the_old_primary_comes_back_as_a_replica_too() {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 2)
        .with_controller(true)
        .with_primary(1)]);
    world.lock().cluster("db").member(1).sql = SqlBehavior::Unresponsive;
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, FAILOVER, 0).await;
    assert_eq!(
        source_of(&world, 1),
        Some(0),
        "{}{}",
        run.stdout,
        run.stderr
    );
}

fn source_of(world: &SharedWorld, ordinal: u32) -> Option<u32> {
    let mut world = world.lock();
    let server = world.cluster("db").as_replication().server(ordinal);
    server
        .channel
        .as_ref()
        .filter(|channel| channel.io_state == "Yes" && channel.is_sql_running)
        .map(|channel| channel.source)
}

/// After `failover` has ended, the old primary starts as its configuration says, perhaps writable.
#[tokio::test]
async fn an_old_primary_that_returns_late_is_made_a_replica_unless_it_has_rows_of_its_own() {
    for own in [0, 3] {
        let world = crashed();
        // Two of them accept writes for a while.
        let shared = world.clone();
        let server = FakeApiServer::start(move |request| shared.respond(request)).await;
        let run = played(&server, FAILOVER, 0).await;
        assert!(
            one_line(&run.stdout).contains("`kubectl mariadb switchover db --to db-0`"),
            "{}",
            run.stdout
        );
        {
            let mut world = world.lock();
            let cluster = world.cluster("db");
            cluster.member(1).pod = PodState::Running { ready: true };
            let replication = cluster.as_replication();
            let old = replication.server(1);
            (old.is_running, old.read_only) = (true, false);
            replication.write(0, 5);
            if own > 0 {
                replication.write(1, own);
            }
        }
        let attach = ["switchover", "db", "--to", "db-0", "-y"];
        let run = played(&server, &attach, 0).await;
        if own == 0 {
            assert_eq!(
                stands(&world),
                super::primary_move::with(super::upgrade::OLD, 0),
                "{}",
                run.stderr
            );
            let again = played(&server, &attach, 0).await;
            assert!(
                again
                    .stdout
                    .starts_with("db-0 is the primary of db already"),
                "{}",
                again.stdout
            );
        } else {
            assert_eq!(stands(&world).open, [0]);
            let told = one_line(&played(&server, &attach, 5).await.stdout);
            assert!(
                told.contains("MDB800") && told.contains("db-1 has transactions that db-0 lacks"),
                "{told}"
            );
        }
        assert!(!unfinished(&world));
    }
}

/// What the new primary has received is applied before it is promoted, also where the old one has
/// to be fenced first.
#[tokio::test]
async fn nothing_that_was_received_is_lost() {
    let world = second_leads(true);
    {
        let mut world = world.lock();
        let cluster = world.cluster("db");
        let replication = cluster.as_replication();
        [0, 2]
            .into_iter()
            .for_each(|ordinal| replication.stop_sql_thread(ordinal));
        replication.write(1, 5);
        cluster.member(1).sql = SqlBehavior::Unresponsive;
    }
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, FAILOVER, 0).await;
    assert_eq!(
        stands(&world),
        super::primary_move::with(super::upgrade::OLD, 0),
        "{}",
        run.stderr
    );
    assert_eq!(
        world.lock().cluster("db").as_replication().variables(0)["gtid_binlog_pos"],
        "0-101-12"
    );
}

/// An overloaded primary does not respond to the plugin, but commits until it is killed. Only db-2
/// receives that.
#[tokio::test]
async fn a_replica_that_receives_more_before_the_fence_is_promoted_instead() {
    let world = second_leads(true);
    world.lock().cluster("db").member(1).sql = SqlBehavior::Unresponsive;
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        let is_fence = request.method == "DELETE" && unfinished(&shared);
        if is_fence {
            let mut world = shared.lock();
            let cluster = world.cluster("db");
            cluster
                .as_replication()
                .server(0)
                .channel
                .as_mut()
                .unwrap()
                .io_state = "Connecting";
            cluster.as_replication().write(1, 5);
            cluster.crash_loop(1);
            return FakeResponse::error(404, "pods \"db-1\" not found");
        }
        let is_awaited = request.path.contains("/pods/db-1")
            && !request.path.contains("/exec")
            && request.method == "GET";
        if is_awaited {
            FakeResponse::error(404, "pods \"db-1\" not found")
        } else {
            shared.respond(request)
        }
    })
    .await;
    let run = played(&server, FAILOVER, 0).await;
    assert!(
        one_line(&run.stderr).contains("choose db-2 instead: db-2 has received 0-101-8..12"),
        "{}",
        run.stderr
    );
    assert!(
        run.stdout.starts_with("db-2 is the primary of db."),
        "{}",
        run.stdout
    );
    let now = stands(&world);
    assert_eq!(
        (now.open, now.clients, source_of(&world, 0)),
        (vec![2], Some(2), Some(2))
    );
}

#[tokio::test]
async fn errant_transactions_are_saved_completely_or_not_at_all() {
    let world = crate::interface::permissions::diverged();
    let folder = tempfile::tempdir().unwrap();
    let server = world.serve().await;
    let file = folder.path().join("errant.sql");
    let save = async |pod, exit| {
        played(
            &server,
            &["backup", "errant", pod, "--to", file.to_str().unwrap()],
            exit,
        )
        .await
    };
    assert!(one_line(&save("db-1", 0).await.stdout).contains("no file was created"));
    save("db-0", 5).await;
    save("db-7", 1).await;
    world.lock().cluster("db").databases.next_dump_outcome =
        crate::support::world::dumps::DumpOutcome::Fails;
    assert!(one_line(&save("db-2", 1).await.stderr).contains("does not contain"));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    assert!(
        one_line(&save("db-2", 0).await.stdout)
            .starts_with("Saved 1 transaction of db-2 (0-102-8)")
    );
    assert!(
        std::fs::read_to_string(&file)
            .unwrap()
            .contains("GTID 0-102-8")
    );
    save("db-2", 2).await;
}

#[tokio::test]
async fn nothing_is_promoted_beside_a_primary_that_may_run_or_without_knowing_what_is_lost() {
    let healthy = second_leads(true);
    let node_down = second_leads(true);
    {
        let mut world = node_down.lock();
        world.nodes.insert("n2".to_owned(), NodeState::NotReady);
        world.cluster("db").member(1).exec = ExecBehavior::Hangs;
    }
    // Its pod was deleted by force: the node of its server is no longer known.
    let forced = second_leads(true);
    {
        let mut world = forced.lock();
        world.nodes.insert("n3".to_owned(), NodeState::NotReady);
        let cluster = world.cluster("db");
        cluster.engine.kill(1);
        cluster.member(1).pod = PodState::Pending("0/3 nodes are available");
        cluster.member(2).node = "n1".to_owned();
    }
    let silent = crashed();
    silent.lock().cluster("db").member(2).exec = ExecBehavior::Hangs;
    for (world, code, why) in [
        (healthy, "MDB797", "kubectl mariadb switchover db"),
        (
            node_down,
            "MDB798",
            "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        ),
        (forced, "MDB798", "the node n3 does not respond"),
        (
            silent,
            "MDB799",
            "failover db --to db-0 --accept-data-loss=db-2:unread",
        ),
    ] {
        let server = serve(&world, &Fates::default()).await;
        let run = played(&server, FAILOVER, 5).await;
        let told = one_line(&run.stdout);
        assert!(
            told.contains(code) && told.contains(why) && told.contains("Nothing was changed."),
            "{}",
            run.stdout
        );
        assert!(!unfinished(&world) && world.lock().admin_statement_count == 0);
    }
}

#[tokio::test]
async fn a_replica_that_does_not_respond_can_be_given_up_by_name() {
    let world = crashed();
    world.lock().cluster("db").member(2).exec = ExecBehavior::Hangs;
    let server = serve(&world, &Fates::default()).await;
    let accepted = [
        FAILOVER,
        &["--to", "db-0", "--accept-data-loss=db-2:unread"],
    ]
    .concat();
    played(&server, &accepted, 0).await;
    assert_eq!(world.lock().cluster("db").client_service_target, Some(0));
}

/// The old primary is down, and no replica has applied its last transactions.
fn with_backlog() -> SharedWorld {
    let world = second_leads(true);
    [0, 2].into_iter().for_each(|ordinal| {
        world
            .lock()
            .cluster("db")
            .as_replication()
            .stop_sql_thread(ordinal);
    });
    world.lock().cluster("db").as_replication().write(1, 5);
    world.lock().cluster("db").crash_loop(1);
    world
}

#[tokio::test]
#[ignore = "sweep"]
async fn after_any_statement_it_can_be_resumed_without_loss() {
    let whole = with_backlog();
    played(&whole.serve().await, FAILOVER, 0).await;
    let all = whole.lock().admin_statement_count;
    let cut = async |number: usize| {
        let world = with_backlog();
        world.lock().break_after_statement = Some(number);
        let shared = world.clone();
        let dying = FakeApiServer::start(move |request| {
            if shared.lock().admin_statement_count >= number {
                FakeResponse::error(401, "Unauthorized")
            } else {
                shared.respond(request)
            }
        });
        run_quickly(&dying.await, FAILOVER).await;
        let run = played(&world.serve().await, RESUME, 0).await;
        let (now, has) = (
            stands(&world),
            world.lock().cluster("db").as_replication().variables(0)["gtid_binlog_pos"].clone(),
        );
        assert_eq!(
            (now.open, now.clients, has.as_str()),
            (vec![0], Some(0), "0-101-12"),
            "{number}: {}",
            run.stderr
        );
        assert_eq!(source_of(&world, 2), Some(0), "{number}: {}", run.stderr);
    };
    futures::future::join_all((1..=all).map(cut)).await;
}

#[tokio::test]
async fn a_loss_that_appears_in_the_middle_is_accepted_by_a_new_failover() {
    let world = crashed();
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        if unfinished(&shared) {
            shared.lock().cluster("db").member(2).sql =
                SqlBehavior::Refuses("ERROR 2002 (HY000): Can't connect to local server");
        }
        shared.respond(request)
    })
    .await;
    run_until_timeout(&server, &["failover", "db", "-y"]).await;
    assert!(unfinished(&world));
    played(
        &server,
        &[FAILOVER, &["--accept-data-loss=db-2:unread"]].concat(),
        0,
    )
    .await;
    assert_eq!(world.lock().cluster("db").client_service_target, Some(0));
}

/// MariaDB's own tutorial leaves its replicas writable.
#[tokio::test]
async fn writable_replicas_are_made_read_only_before_the_promotion() {
    let world = crashed();
    for ordinal in [0, 2] {
        let mut world = world.lock();
        world
            .cluster("db")
            .as_replication()
            .server(ordinal)
            .read_only = false;
    }

    let run = played(&world.serve().await, FAILOVER, 0).await;

    let now = stands(&world);
    assert_eq!(
        (now.open, now.clients),
        (vec![0], Some(0)),
        "{}",
        run.stderr
    );
    assert_eq!(source_of(&world, 2), Some(0));
}

/// The client of the upgrade was killed, so the journal still names it as the holder of the lock.
#[tokio::test]
async fn an_unfinished_upgrade_does_not_delay_a_failover() {
    let world = second_leads(true);
    let shared = world.clone();
    let dying = FakeApiServer::start(move |request| {
        if shared.lock().cluster("db").image == super::upgrade::NEWER {
            FakeResponse::error(401, "Unauthorized")
        } else {
            shared.respond(request)
        }
    });
    run_quickly(&dying.await, super::upgrade::UPGRADE).await;
    assert!(unfinished(&world));
    // The upgrade has moved the primary to the lowest ordinal.
    world.lock().cluster("db").crash_loop(0);

    let run = played(&world.serve().await, FAILOVER, 0).await;

    let told = one_line(&run.stdout);
    assert!(
        told.contains("ends the unfinished `upgrade`")
            && told.contains("`kubectl mariadb upgrade db --image mariadb:11.8.9`"),
        "{told}"
    );
    assert_eq!(stands(&world).open, [1]);
    assert!(!unfinished(&world));
}

#[tokio::test]
async fn a_primary_that_only_the_plugin_cannot_query_is_not_taken_for_dead() {
    let world = second_leads(true);
    let set_writers = |has_writers| {
        world.lock().cluster("db").member(1).sql = SqlBehavior::SlowClient { has_writers };
    };
    let server = serve(&world, &Fates::default()).await;

    set_writers(false);
    for arguments in [&["status", "db"][..], &["status"]] {
        let status = one_line(&played(&server, arguments, 4).await.stdout);
        assert!(
            status.contains("but is alive") && !status.contains("failover"),
            "{status}"
        );
    }
    let restart = played(&server, &["restart", "db", "--pod", "db-1", "--dry-run"], 4).await;
    assert!(!restart.stdout.contains("delete db-1"));
    let idle = played(&server, FAILOVER, 5).await.stdout;
    let mut words = idle.split_whitespace();
    let flag = words.find(|word| word.starts_with("--accept-data-loss=db-1:after:"));
    let accepting = [FAILOVER, &[flag.expect(&idle)]].concat();

    set_writers(true);
    let busy = one_line(&played(&server, &accepting, 5).await.stdout);
    assert!(busy.contains("receives transactions from it"), "{busy}");
    assert!(!unfinished(&world) && world.lock().admin_statement_count == 0);

    set_writers(false);
    played(&server, &accepting, 0).await;
    assert_eq!(stands(&world).open, [0]);
}
