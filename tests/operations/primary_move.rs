//! `upgrade` of a replicating set whose primary is not the lowest ordinal: a switchover comes
//! first, whole or not at all, interrupted at every change, every exec and every statement.

use std::collections::BTreeSet;

use futures::stream::{self, StreamExt as _};

use super::upgrade::{NEWER, OLD, UPGRADE, one_line};
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};
use crate::support::world::replication::LaggingReplica;
use crate::support::world::seeding::REPLICATION_PASSWORD;

/// Three servers; the second one is the primary, and the Service for clients selects its pod.
pub(super) fn second_leads(ordered: bool) -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3)
        .with_controller(ordered)
        .with_primary(1)])
}

/// The images of the pods and of the template, the writable servers, the source of each server, and
/// the server that clients reach.
#[derive(Debug, PartialEq)]
pub(super) struct Stands {
    images: Vec<String>,
    image: String,
    partition: u32,
    pub open: Vec<u32>,
    pub sources: Vec<String>,
    pub clients: Option<u32>,
    /// How many different positions there are.
    positions: usize,
}

pub(super) fn stands(world: &SharedWorld) -> Stands {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    let images = cluster.pod_images();
    let image = cluster.image.clone();
    let partition = cluster.partition;
    let clients = cluster.client_service_target;
    let replication = cluster.as_replication();
    assert!(
        replication.max_writable_at_once <= 1,
        "two servers took writes"
    );
    let positions: BTreeSet<String> = (0..3)
        .map(|ordinal| replication.variables(ordinal)["gtid_binlog_pos"].clone())
        .collect();
    let source = |ordinal| match &replication.server(ordinal).channel {
        None => "nobody".to_owned(),
        Some(channel) if channel.io_state == "Yes" && channel.is_sql_running => {
            format!("db-{}", channel.source)
        }
        Some(channel) => format!("db-{}, stopped", channel.source),
    };
    let sources = (0..3).map(source).collect();
    let open = (0..3)
        .filter(|ordinal| {
            replication.is_running(*ordinal) && !replication.server(*ordinal).read_only
        })
        .collect();
    Stands {
        images,
        image,
        partition,
        open,
        sources,
        clients,
        positions: positions.len(),
    }
}

/// A healthy set with this image and this primary.
pub(super) fn with(image: &str, primary: u32) -> Stands {
    let source = |ordinal| {
        if ordinal == primary {
            "nobody".to_owned()
        } else {
            format!("db-{primary}")
        }
    };
    Stands {
        images: vec![image.to_owned(); 3],
        image: image.to_owned(),
        partition: 0,
        open: vec![primary],
        sources: (0..3).map(source).collect(),
        clients: Some(primary),
        positions: 1,
    }
}

/// Everything that was sent in requests, and the objects that are kept.
async fn serve_noted(world: &SharedWorld) -> (FakeApiServer, Arc<Mutex<String>>) {
    let sent = Arc::new(Mutex::new(String::new()));
    let noted = Arc::clone(&sent);
    let world = world.clone();
    let server = FakeApiServer::start(move |request| {
        let mut noted = noted.lock().unwrap();
        noted.push_str(&format!("{}?{:?}\n", request.path, request.query));
        noted.push_str(&String::from_utf8_lossy(&request.body));
        drop(noted);
        let answer = world.respond(request);
        watch(&world);
        answer
    })
    .await;
    (server, sent)
}

#[tokio::test]
#[ignore = "long"]
async fn the_lowest_ordinal_becomes_the_primary_before_any_pod_is_replaced() {
    for ordered in [true, false] {
        let world = second_leads(ordered);
        let (server, sent) = serve_noted(&world).await;
        let dry = played(
            &server,
            &["upgrade", "db", "--image", NEWER, "--dry-run=server"],
            0,
        )
        .await;
        assert_eq!(stands(&world), with(OLD, 1));
        let run = played(&server, &[UPGRADE, &["--show-requests"]].concat(), 0).await;
        assert_eq!(stands(&world), with(NEWER, 0), "{}", run.stderr);
        assert!(
            run.stdout
                .starts_with("Every pod of db runs mariadb:11.8.9 (11.8.9)."),
            "{}",
            run.stdout
        );
        assert!(!unfinished(&world) && world.lock().helpers.job_names().is_empty());
        let kept = format!("{:?}", world.lock().config_maps.objects(None));
        let statements = world.lock().statements.clone();
        assert!(
            statements
                .iter()
                .any(|(pod, text)| pod == "db-1" && text.contains(REPLICATION_PASSWORD)),
            "it got no password"
        );
        for seen in [
            &run.stdout,
            &run.stderr,
            &dry.stdout,
            &dry.stderr,
            &kept,
            &*sent.lock().unwrap(),
        ] {
            assert!(
                !seen.contains(REPLICATION_PASSWORD),
                "the password is seen: {seen}"
            );
        }
        insta::assert_snapshot!("primary_move_dry_run", dry.snapshot_text(&server));
    }
    let world = second_leads(true);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, UPGRADE, 0).await;
    insta::assert_snapshot!("primary_move", without_waits(&run.stderr));
}

#[tokio::test]
async fn no_switchover_while_the_primary_stays() {
    let world = second_leads(true);
    let server = serve(&world, &Fates::default()).await;
    let first = played(&server, &[UPGRADE, &["--partition", "2"]].concat(), 0).await;
    let now = stands(&world);
    assert_eq!(now.images, [OLD, OLD, NEWER], "{}", first.stderr);
    assert_eq!(
        (now.open, now.sources, now.clients),
        (vec![1], with(OLD, 1).sources, Some(1))
    );
    assert!(
        world.lock().admin_statement_count == 0
            && !one_line(&first.stderr).contains("promote db-0"),
        "{}",
        first.stderr
    );
    let second = played(&server, &["upgrade", "db", "-y"], 0).await;
    assert_eq!(stands(&world), with(NEWER, 0));
    assert!(
        one_line(&second.stderr).contains("promote db-0"),
        "{}",
        second.stderr
    );
}

#[tokio::test]
async fn without_a_possible_switchover_nothing_changes() {
    type Wrong = (fn(&mut SimCluster), &'static str, &'static str);
    let wrong: [Wrong; 2] = [
        // `status` reports this already: the Service sends writers to a replica.
        (
            |cluster| cluster.client_service_target = Some(0),
            "MDB73",
            "db-1",
        ),
        (
            |cluster| cluster.client_service_target = None,
            "MDB739",
            "no Service selects db-1",
        ),
    ];
    for (change, code, why) in wrong {
        let world = second_leads(true);
        change(world.lock().cluster("db"));
        let clients = world.lock().cluster("db").client_service_target;
        let fates = Fates::default();
        let server = serve(&world, &fates).await;
        let run = played(&server, UPGRADE, 5).await;
        let told = one_line(&run.stdout);
        assert!(
            told.contains(code) && told.contains(why) && told.contains("Nothing was changed."),
            "{}",
            run.stdout
        );
        assert_eq!(
            (stands(&world), fates.count()),
            (
                Stands {
                    clients,
                    ..with(OLD, 1)
                },
                0
            ),
            "{why}"
        );
        assert!(!unfinished(&world) && world.lock().admin_statement_count == 0);
    }
}

#[tokio::test]
async fn without_the_permission_to_patch_the_service_nothing_begins() {
    let world = second_leads(true);
    world.lock().denied_permissions.insert("patch services");
    let fates = Fates::default();
    let server = serve(&world, &fates).await;
    let run = played(&server, UPGRADE, 8).await;
    assert!(
        run.stderr.contains("patch services"),
        "{}{}",
        run.stdout,
        run.stderr
    );
    assert_eq!(
        (stands(&world), fates.count(), unfinished(&world)),
        (with(OLD, 1), 0, false)
    );
    assert_eq!(world.lock().admin_statement_count, 0);
}

/// No client can write during the wait: it is short, and the old primary becomes writable again.
#[tokio::test]
async fn one_that_stops_applying_is_not_promoted() {
    for way in [RESUME, ABORT] {
        let world = second_leads(true);
        let error = Some((1032, "Can't find record in 't'"));
        world.lock().cluster("db").as_replication().lagging_replica =
            Some(LaggingReplica { ordinal: 0, error });
        let server = serve(&world, &Fates::default()).await;
        let run = run_quickly(&server, UPGRADE).await;
        assert_eq!(run.exit_code, 5, "{}{}", run.stdout, run.stderr);
        let now = stands(&world);
        assert_eq!(
            (now.open, now.clients, now.image.as_str()),
            (vec![1], Some(1), OLD),
            "{}",
            run.stderr
        );
        assert_eq!(now.sources, ["db-1, stopped", "nobody", "db-1"]);
        world
            .lock()
            .cluster("db")
            .as_replication()
            .start_sql_thread(0);
        played(&server, way, 0).await;
        assert_eq!(
            stands(&world),
            if way == RESUME {
                with(NEWER, 0)
            } else {
                with(OLD, 1)
            }
        );
        assert!(!unfinished(&world));
    }
}

/// The plugin died after it had made the primary read-only. `abort` makes it writable again,
/// whatever the state of the others and of the set.
#[tokio::test]
async fn the_primary_becomes_writable_again_whatever_the_state_of_the_others() {
    let sick: [fn(&mut SimCluster); 3] = [
        |cluster| {
            cluster.as_replication().lagging_replica = Some(LaggingReplica {
                ordinal: 0,
                error: Some((1032, "Can't find record in 't'")),
            });
        },
        |cluster| cluster.member(0).exec = crate::support::world::ExecBehavior::ContainerMissing,
        |cluster| cluster.image = "mariadb:other".to_owned(),
    ];
    for (number, change) in sick.into_iter().enumerate() {
        let world = second_leads(true);
        if number == 0 {
            change(world.lock().cluster("db"));
        }
        let dies = world.clone();
        let server = FakeApiServer::start(move |request| {
            if dies.lock().admin_statement_count > 0 {
                FakeResponse::error(401, "Unauthorized")
            } else {
                dies.respond(request)
            }
        })
        .await;
        run_quickly(&server, UPGRADE).await;
        drop(server);
        assert!(stands(&world).open.is_empty());
        if number > 0 {
            change(world.lock().cluster("db"));
        }
        let server = serve(&world, &Fates::default()).await;
        played(&server, ABORT, 0).await;
        let now = stands(&world);
        assert_eq!(
            (now.open, now.clients, unfinished(&world)),
            (vec![1], Some(1), false),
            "{number}"
        );
    }
}

/// The plugin died after it had made the primary read-only, and the user has made the other server
/// writable, as `status` says (MDB301).
#[tokio::test]
async fn no_server_is_made_writable_beside_one_that_was_promoted_by_hand() {
    for way in [RESUME, ABORT] {
        let world = second_leads(true);
        let dies = world.clone();
        let dying = move |request: &_| {
            if dies.lock().admin_statement_count > 0 {
                FakeResponse::error(401, "Unauthorized")
            } else {
                dies.respond(request)
            }
        };
        run_quickly(
            &FakeApiServer::start(move |request| dying(request)).await,
            UPGRADE,
        )
        .await;
        assert!(stands(&world).open.is_empty());
        {
            let mut world = world.lock();
            let replication = world.cluster("db").as_replication();
            replication.server(0).channel = None;
            replication.server(0).read_only = false;
            replication.write(0, 3);
        }
        let server = serve(&world, &Fates::default()).await;
        played(&server, way, 0).await;
        assert_eq!(
            stands(&world),
            with(if way == RESUME { NEWER } else { OLD }, 0)
        );
        assert!(!unfinished(&world));
    }
}

#[tokio::test]
async fn one_that_is_behind_is_waited_for() {
    let world = second_leads(true);
    world.lock().cluster("db").as_replication().lagging_replica = Some(LaggingReplica {
        ordinal: 0,
        error: None,
    });
    let server = serve(&world, &Fates::default()).await;
    let later = async {
        wait_until(|| {
            world
                .lock()
                .cluster("db")
                .as_replication()
                .server(1)
                .read_only
        })
        .await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        let now = stands(&world);
        assert_eq!(
            (now.open, now.clients),
            (vec![], Some(1)),
            "it was not waited for"
        );
        world
            .lock()
            .cluster("db")
            .as_replication()
            .start_sql_thread(0);
    };
    let (run, ()) = tokio::join!(played(&server, UPGRADE, 0), later);
    assert_eq!(stands(&world), with(NEWER, 0), "{}", run.stderr);
    let all = world.lock().cluster("db").as_replication().variables(0)["gtid_binlog_pos"].clone();
    assert!(all.ends_with("-10"), "{all}");
}

/// Clients write at every request, to the server that their Service selects. In the end every
/// server has each acknowledged write.
#[tokio::test]
async fn nothing_that_clients_wrote_is_missing() {
    let world = second_leads(true);
    let acknowledged = Arc::new(Mutex::new(7));
    let writing = world.clone();
    let counted = Arc::clone(&acknowledged);
    let server = FakeApiServer::start(move |request| {
        let led = writing.lock().cluster("db").client_service_target.unwrap();
        {
            let mut world = writing.lock();
            let replication = world.cluster("db").as_replication();
            if replication.is_running(led) && !replication.server(led).read_only {
                replication.write(led, 1);
                *counted.lock().unwrap() += 1;
            }
        }
        let answer = writing.respond(request);
        watch(&writing);
        answer
    })
    .await;
    let run = played(&server, UPGRADE, 0).await;
    assert_eq!(stands(&world), with(NEWER, 0), "{}", run.stderr);
    let all = world.lock().cluster("db").as_replication().variables(2)["gtid_binlog_pos"].clone();
    assert_eq!(all, format!("0-100-{}", acknowledged.lock().unwrap()));
}

/// Resumes or aborts what a first run left.
async fn ended(world: &SharedWorld, first: &RunOutput, way: &[&str], cut: &str) {
    let begun = unfinished(world);
    let server = serve(world, &Fates::default()).await;
    let mut said = format!("{cut}\n{}{}", first.stdout, first.stderr);
    if begun {
        let run = run_quickly(&server, way).await;
        said = format!("{said}\n--- {way:?}\n{}{}", run.stdout, run.stderr);
        assert_eq!(run.exit_code, 0, "{said}");
    }
    // The journal was not written yet, or its end was; or the operation was aborted, before or
    // after the switchover.
    let wanted = match (begun, first.exit_code) {
        (true, _) if way == ABORT => vec![with(OLD, 1), with(OLD, 0)],
        (false, exit) if exit != 0 => vec![with(OLD, 1), with(NEWER, 0)],
        _ => vec![with(NEWER, 0)],
    };
    let now = stands(world);
    assert!(wanted.contains(&now), "{now:#?}\n{said}");
    assert!(!unfinished(world), "something is left: {said}");
}

async fn cut(of: Of, number: usize, fate: Fate, way: &'static [&'static str]) {
    let world = second_leads(number.is_multiple_of(2));
    let server = serve(&world, &Fates::new(of, Some((number, fate)))).await;
    let first = run_quickly(&server, UPGRADE).await;
    drop(server);
    ended(
        &world,
        &first,
        way,
        &format!("request {number} of {of:?} {fate:?}, then {way:?}"),
    )
    .await;
}

async fn cut_at(of: Of, fate: Fate, way: &'static [&'static str]) {
    let fates = Fates::new(of, None);
    let server = serve(&second_leads(false), &fates).await;
    played(&server, UPGRADE, 0).await;
    let all = fates.count();
    assert!(all > 10, "{all} of {of:?}");
    let cuts = interruption_points(all)
        .into_iter()
        .map(|number| cut(of, number, fate, way));
    stream::iter(cuts)
        .buffer_unordered(CONCURRENT_RUNS)
        .collect::<Vec<()>>()
        .await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_switchover_that_dies_after_any_change_can_be_resumed() {
    cut_at(Of::Changes, Fate::Dies, RESUME).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_switchover_that_dies_after_any_change_can_be_aborted() {
    cut_at(Of::Changes, Fate::Dies, ABORT).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn dying_before_any_response_leaves_what_can_be_resumed_or_aborted() {
    for way in [RESUME, ABORT] {
        cut_at(Of::All, Fate::Dies, way).await;
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn whatever_gets_lost_it_ends_whole() {
    cut_at(Of::Changes, Fate::Lost, RESUME).await;
    cut_at(Of::Changes, Fate::Never, RESUME).await;
    cut_at(Of::Execs, Fate::Lost, RESUME).await;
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
    let first = run_quickly(&server, UPGRADE).await;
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
    played(&server, UPGRADE, 0).await;
    let all = world.lock().admin_statement_count;
    // Read-only and locked; both others follow; promoted; unlocked; writable again in the end.
    assert_eq!(all, 3 + 2 + 3 + 3 + 1 + 1, "{:?}", world.lock().statements);
    for (dies, way) in [(true, RESUME), (true, ABORT), (false, RESUME)] {
        let cuts = interruption_points(all)
            .into_iter()
            .map(|number| cut_after(number, dies, way));
        stream::iter(cuts)
            .buffer_unordered(CONCURRENT_RUNS)
            .collect::<Vec<()>>()
            .await;
    }
}
