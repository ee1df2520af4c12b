//! `switchover`: another server becomes the primary, its clients follow, and wherever it is
//! interrupted it can be resumed or aborted.

use futures::stream::{self, StreamExt as _};

use super::primary_move::{second_leads, stands, with};
use super::upgrade::{OLD, one_line};
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::PodState;
use crate::support::world::client::SqlReply;
use crate::support::world::replication::LaggingReplica;

const SWITCHOVER: &[&str] = &["switchover", "db", "-y"];

#[tokio::test]
async fn the_closest_replica_becomes_the_primary_and_clients_follow() {
    let world = second_leads(true);
    let server = serve(&world, &Fates::default()).await;
    let dry = played(&server, &["switchover", "db", "--dry-run=server"], 0).await;
    assert_eq!(stands(&world), with(OLD, 1));
    insta::assert_snapshot!("switchover_dry_run", dry.snapshot_text(&server));
    let run = played(&server, SWITCHOVER, 0).await;
    assert_eq!(stands(&world), with(OLD, 0), "{}", run.stderr);
    let told = one_line(&run.stdout);
    assert!(
        told.starts_with("db-0 is the primary of db, and all others replicate from it. db-0 accepts writes. - No client could write for 0."),
        "{told}"
    );
    insta::assert_snapshot!("switchover", without_waits(&run.stderr));
    let back = played(
        &server,
        &[
            "switchover",
            "--to",
            "db-2",
            "--expected-primary",
            "db-0",
            "-y",
        ],
        0,
    )
    .await;
    assert_eq!(stands(&world), with(OLD, 2), "{}", back.stderr);
    let again = played(&server, &["switchover", "--to", "db-2", "-y"], 0).await;
    assert!(
        again
            .stdout
            .starts_with("db-2 is the primary of db already"),
        "{}",
        again.stdout
    );
    assert!(!unfinished(&world));
    // Clients that keep their connection to the old primary could not write any more.
    let statements = world.lock().statements.clone();
    assert!(
        statements
            .iter()
            .any(|(pod, text)| pod == "db-1" && text.contains("KILL km_client.ID")),
        "{statements:?}"
    );
}

#[tokio::test]
async fn what_cannot_be_done_is_refused_before_anything_changes() {
    type Wrong = (
        fn(&mut SimCluster),
        &'static [&'static str],
        &'static str,
        &'static str,
    );
    let wrong: [Wrong; 5] = [
        (
            |_| {},
            &["--expected-primary", "db-0"],
            "MDB792",
            "the primary of db is db-1, not db-0",
        ),
        (
            |_| {},
            &["--to", "db-7"],
            "MDB794",
            "its pods: db-0, db-1, db-2",
        ),
        (
            |cluster| cluster.client_service_target = None,
            &[],
            "MDB795",
            "--routing external",
        ),
        (
            |cluster| cluster.as_replication().stop_sql_thread(2),
            &[],
            "MDB793",
            "db-2",
        ),
        (
            |cluster| {
                cluster
                    .as_replication()
                    .server(2)
                    .channel
                    .as_mut()
                    .unwrap()
                    .lag_seconds = Some(40);
            },
            &[],
            "MDB793",
            "db-2 is 40 s behind",
        ),
    ];
    for (change, flags, code, why) in wrong {
        let world = second_leads(true);
        change(world.lock().cluster("db"));
        let before = stands(&world);
        let fates = Fates::default();
        let server = serve(&world, &fates).await;
        let run = played(&server, &[SWITCHOVER, flags].concat(), 5).await;
        let told = one_line(&run.stdout);
        assert!(
            told.contains(code) && told.contains(why) && told.contains("Nothing was changed."),
            "{}",
            run.stdout
        );
        assert_eq!(
            (
                stands(&world),
                fates.count(),
                world.lock().admin_statement_count
            ),
            (before, 0, 0),
            "{why}"
        );
        assert!(!unfinished(&world));
    }
}

#[tokio::test]
async fn clients_that_need_no_service_are_left_to_the_user() {
    let world = second_leads(true);
    world.lock().cluster("db").client_service_target = None;
    let server = serve(&world, &Fates::default()).await;
    let run = played(
        &server,
        &[SWITCHOVER, &["--routing", "external"]].concat(),
        0,
    )
    .await;
    let now = stands(&world);
    assert_eq!((now.open, now.clients), (vec![0], None));
    assert!(
        one_line(&run.stderr).contains("move the clients from db-1 to db-0"),
        "{}",
        run.stderr
    );
}

/// The scripts of many sets have replicas follow the Service of the writers, or an address.
#[tokio::test]
async fn replicas_that_follow_a_service_or_an_address_follow_the_new_primary() {
    let world = second_leads(true);
    for (ordinal, host) in [(0, "10.0.0.11"), (2, "db-sql.shop.svc")] {
        world
            .lock()
            .cluster("db")
            .as_replication()
            .server(ordinal)
            .channel
            .as_mut()
            .unwrap()
            .host = Some(host.to_owned());
    }
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, SWITCHOVER, 0).await;
    assert_eq!(stands(&world), with(OLD, 0), "{}", run.stderr);
    let host = |ordinal: u32| {
        world
            .lock()
            .cluster("db")
            .as_replication()
            .server(ordinal)
            .channel
            .as_ref()
            .unwrap()
            .host
            .clone()
    };
    assert_eq!(
        (host(1), host(2)),
        (Some("db-0.db".to_owned()), Some("db-0.db".to_owned()))
    );
}

/// The node of the primary is to be drained while a replica is down already.
#[tokio::test]
async fn a_replica_that_does_not_run_is_left_out_and_attached_later() {
    let world = second_leads(true);
    world.lock().cluster("db").crash_loop(2);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, SWITCHOVER, 0).await;
    let attach = "db-2 does not respond, and will replicate from db-1 when it is back: `kubectl mariadb switchover db --to db-0` then changes that";
    assert!(
        one_line(&run.stderr).contains(attach) && one_line(&run.stdout).contains(attach),
        "{}{}",
        run.stdout,
        run.stderr
    );
    let now = stands(&world);
    assert_eq!(
        (now.open, now.clients, now.sources[1].as_str()),
        (vec![0], Some(0), "db-0")
    );
    {
        let mut world = world.lock();
        world.cluster("db").member(2).pod = PodState::Running { ready: true };
        let replication = world.cluster("db").as_replication();
        replication.server(2).is_running = true;
        replication.start_sql_thread(2);
    }
    let run = played(&server, &["switchover", "db", "--to", "db-0", "-y"], 0).await;
    assert_eq!(stands(&world), with(OLD, 0), "{}", run.stderr);
}

/// No client could write during a wait, so the old primary becomes writable again at once.
#[tokio::test]
async fn a_replica_that_stops_applying_is_not_promoted() {
    for way in [RESUME, ABORT] {
        let world = second_leads(true);
        let error = Some((1032, "Can't find record in 't'"));
        world.lock().cluster("db").as_replication().lagging_replica =
            Some(LaggingReplica { ordinal: 0, error });
        let server = serve(&world, &Fates::default()).await;
        let run = run_quickly(&server, SWITCHOVER).await;
        assert_eq!(run.exit_code, 5, "{}{}", run.stdout, run.stderr);
        assert!(run.stdout.contains("error 1032"), "{}", run.stdout);
        let now = stands(&world);
        assert_eq!(
            (now.open, now.clients),
            (vec![1], Some(1)),
            "{}",
            run.stderr
        );
        world
            .lock()
            .cluster("db")
            .as_replication()
            .start_sql_thread(0);
        played(&server, way, 0).await;
        assert_eq!(stands(&world), with(OLD, if way == RESUME { 0 } else { 1 }));
        assert!(!unfinished(&world));
    }
}

/// The Service for writers of a Galera cluster selects one member: only that changes.
#[tokio::test]
async fn the_service_for_writers_of_galera_selects_another_member() {
    let world = World::with_clusters([cluster(true).with_service_target(1)]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, &["switchover", "db", "--to", "db-2", "-y"], 0).await;
    assert_eq!(
        world.lock().cluster("db").client_service_target,
        Some(2),
        "{}",
        run.stderr
    );
    assert!(
        run.stdout
            .starts_with("New client connections for writes go to db-2 instead of db-1."),
        "{}",
        run.stdout
    );
    let closes = |world: &SharedWorld| {
        let closed = world
            .lock()
            .statements
            .iter()
            .find(|(_, text)| text.contains("KILL km_client.ID"))
            .cloned();
        closed.map(|(pod, text)| (pod, text.contains("COMMAND = 'Sleep'")))
    };
    assert_eq!(
        closes(&world),
        None,
        "clients may stay: every member is writable"
    );
    let run = played(
        &server,
        &["switchover", "db", "--to", "db-0", "--drain", "5s", "-y"],
        0,
    )
    .await;
    assert_eq!(
        closes(&world),
        Some(("db-2".to_owned(), true)),
        "{}",
        run.stderr
    );
    assert!(
        one_line(&run.stdout).contains("The client connections to db-2 were closed."),
        "{}",
        run.stdout
    );
    let none = World::with_clusters([cluster(true)]);
    let server = serve(&none, &Fates::default()).await;
    let run = played(&server, SWITCHOVER, 5).await;
    assert!(
        one_line(&run.stdout).contains("every member is writable"),
        "{}",
        run.stdout
    );
}

/// Resumes or aborts what a first run left.
async fn ended(world: &SharedWorld, first: &RunOutput, way: &[&str], cut: &str) {
    let begun = unfinished(world);
    let mut said = format!("{cut}\n{}{}", first.stdout, first.stderr);
    if begun {
        let server = serve(world, &Fates::default()).await;
        let run = run_quickly(&server, way).await;
        said = format!("{said}\n--- {way:?}\n{}{}", run.stdout, run.stderr);
        assert_eq!(run.exit_code, 0, "{said}");
    }
    let now = stands(world);
    // Aborted before the promotion, or too late; or nothing was begun, or the end of the journal
    // was not written.
    let either = way == ABORT || !begun;
    assert!(
        now == with(OLD, 0) || (either && now == with(OLD, 1)),
        "{now:#?}\n{said}"
    );
    assert!(!unfinished(world), "something is left: {said}");
}

async fn cut(of: Of, number: usize, fate: Fate, way: &'static [&'static str]) {
    let world = second_leads(number.is_multiple_of(2));
    let server = serve(&world, &Fates::new(of, Some((number, fate)))).await;
    let first = run_quickly(&server, SWITCHOVER).await;
    drop(server);
    ended(
        &world,
        &first,
        way,
        &format!("request {number} of {of:?} {fate:?}, then {way:?}"),
    )
    .await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn wherever_it_is_cut_it_can_be_resumed_and_aborted() {
    for of in [Of::Changes, Of::All] {
        let fates = Fates::new(of, None);
        let server = serve(&second_leads(false), &fates).await;
        played(&server, SWITCHOVER, 0).await;
        let ways = [
            (Fate::Dies, RESUME),
            (Fate::Dies, ABORT),
            (Fate::Lost, RESUME),
            (Fate::Never, RESUME),
        ];
        let cuts = ways.into_iter().flat_map(|(fate, way)| {
            interruption_points(fates.count())
                .into_iter()
                .map(move |number| (number, fate, way))
        });
        let cuts = cuts.map(|(number, fate, way)| cut(of, number, fate, way));
        stream::iter(cuts)
            .buffer_unordered(CONCURRENT_RUNS)
            .collect::<Vec<()>>()
            .await;
    }
}

/// A statement was executed, and its response is lost; the plugin keeps running, or dies as well.
async fn cut_after(number: usize, dies: bool, way: &'static [&'static str]) {
    let world = second_leads(true);
    world.lock().break_after_statement = Some(number);
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        if dies && shared.lock().admin_statement_count >= number {
            return FakeResponse::error(401, "Unauthorized");
        }
        let answer = shared.respond(request);
        watch(&shared);
        answer
    })
    .await;
    let first = run_quickly(&server, SWITCHOVER).await;
    drop(server);
    ended(
        &world,
        &first,
        way,
        &format!("statement {number}, dies {dies}, then {way:?}"),
    )
    .await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn it_may_be_cut_after_any_statement() {
    let world = second_leads(true);
    let server = serve(&world, &Fates::default()).await;
    played(&server, SWITCHOVER, 0).await;
    let all = world.lock().admin_statement_count;
    // Read-only and locked; the old primary and the other replica follow; promoted; unlocked.
    assert_eq!(all, 3 + 2 + 3 + 3 + 1, "{:?}", world.lock().statements);
    for (dies, way) in [(true, RESUME), (true, ABORT), (false, RESUME)] {
        stream::iter((1..=all).map(|number| cut_after(number, dies, way)))
            .buffer_unordered(CONCURRENT_RUNS)
            .collect::<Vec<()>>()
            .await;
    }
}

#[tokio::test]
async fn without_the_privilege_it_is_unknown_whether_a_backup_runs() {
    let world = second_leads(true);
    world
        .lock()
        .set_reply("BACKUP STAGE START", SqlReply::error(1227, "Access denied"));
    let plan = played(
        &world.serve().await,
        &["switchover", "db", "--dry-run", "-owide"],
        0,
    )
    .await
    .stdout;
    assert!(plan.contains("unknown: 1227"), "{plan}");
}
