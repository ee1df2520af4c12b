//! Watching the model world: changes are seen, nothing is requested twice, and broken connections
//! are made again.

mod terminal;

use std::time::Duration;

use api::lookup::workloads::get_workload;
use jiff::Timestamp;
use kubectl_mariadb::process::Clock;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::names::{Ordinal, Target};
use observe::watch::{ClusterWatch, ClustersView, WatchSelection};
use observe::{ObserveOptions, observe_cluster};

use crate::support::program::start_plugin;
use crate::support::server::FakeApiServer;
use crate::support::time::{HANG_TIMEOUT, use_stepped_clock, wait_until};
use crate::support::world::{ExecBehavior, NodeState, PodState, SharedWorld, SimCluster, World};

const EVERY: Duration = Duration::from_millis(100);

fn depth() -> ObserveOptions {
    ObserveOptions::new(HANG_TIMEOUT, Clock::Fixed(Timestamp::UNIX_EPOCH))
}

fn galera() -> SharedWorld {
    World::with_clusters([SimCluster::galera("shop", "db", 3)])
}

async fn watch(server: &FakeApiServer, every: Duration) -> ClusterWatch {
    watch_with(server, every, depth()).await
}

async fn watch_with(
    server: &FakeApiServer,
    every: Duration,
    options: ObserveOptions,
) -> ClusterWatch {
    let api = server.connect().await;
    let set = get_workload(&api, "shop", "db").await.unwrap();
    let selection = WatchSelection::for_cluster_of(&api, &set, options).await;
    ClusterWatch::start(&api, &selection.unwrap(), options, every)
}

/// The next view of this kind.
async fn until(
    watching: &mut ClusterWatch,
    what: &str,
    is: impl Fn(&ClustersView) -> bool,
) -> ClustersView {
    let mut last = None;
    let wanted = async {
        loop {
            let view = watching.next_view().await;
            if is(&view) {
                return view;
            }
            last = Some(view);
        }
    };
    let wanted = tokio::time::timeout(HANG_TIMEOUT, wanted).await;
    wanted.unwrap_or_else(|_| panic!("never {what}: {last:#?}"))
}

fn only(view: &ClustersView) -> &Snapshot {
    assert_eq!(view.clusters.len(), 1);
    &view.clusters[0]
}

fn committed(snapshot: &Snapshot, ordinal: u32) -> Option<u64> {
    snapshot.members[&Ordinal::of("db", ordinal)]
        .server
        .as_result()
        .ok()?
        .galera
        .as_ref()?
        .status
        .last_committed
}

fn why(snapshot: &Snapshot, ordinal: u32) -> Option<&Why> {
    snapshot.members[&Ordinal::of("db", ordinal)]
        .server
        .as_result()
        .err()
}

fn lists(server: &FakeApiServer) -> usize {
    server
        .log()
        .render()
        .lines()
        .filter(|line| line.contains("limit=500"))
        .count()
}

#[tokio::test]
async fn the_first_view_is_what_one_check_reads() {
    let server = galera().serve().await;
    let mut watching = watch(&server, EVERY).await;
    let first = watching.next_view().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let looked = observe_cluster(&server.connect().await, &target, depth())
        .await
        .unwrap();
    assert_eq!(*only(&first), looked);
    assert_eq!(first.outage, None);
}

#[tokio::test]
async fn every_kind_of_change_is_a_new_view() {
    let world = galera();
    let server = world.serve().await;
    let mut watching = watch(&server, EVERY).await;
    watching.next_view().await;
    let before = lists(&server);
    world.lock().cluster("db").as_galera().write(0, 5);
    until(&mut watching, "what a server says", |view| {
        committed(only(view), 0) == Some(15)
    })
    .await;
    world.lock().cluster("db").member(2).pod = PodState::Running { ready: false };
    until(&mut watching, "a pod", |view| {
        !only(view).members[&Ordinal::of("db", 2)]
            .pod
            .as_ref()
            .unwrap()
            .is_ready
    })
    .await;
    world.lock().cluster("db").partition = 2;
    until(&mut watching, "the set", |view| {
        format!("{:?}", only(view).target_workload().update_strategy).contains('2')
    })
    .await;
    world.lock().cluster("db").member(1).is_claim_deleted = true;
    let deleted = |view: &ClustersView| {
        only(view)
            .objects
            .claims
            .as_result()
            .unwrap()
            .iter()
            .any(|claim| claim.deletion_timestamp.is_some())
    };
    until(&mut watching, "a claim", deleted).await;
    world
        .lock()
        .nodes
        .insert("n2".into(), NodeState::Unresponsive);
    let silent =
        |view: &ClustersView| format!("{:?}", only(view).objects.nodes).contains("Unresponsive");
    until(&mut watching, "a node", silent).await;
    world
        .lock()
        .cluster("db")
        .warning_events
        .push(("Pod/db-1".into(), "BackOff", "restarting"));
    until(&mut watching, "an event", |view| {
        only(view).objects.events.as_result().unwrap().len() == 1
    })
    .await;
    world.lock().cluster("db").scale(2);
    let scaled =
        |view: &ClustersView| only(view).members.len() == 2 && committed(only(view), 0).is_some();
    until(&mut watching, "a pod less", scaled).await;
    world.lock().clusters.clear();
    until(&mut watching, "no cluster", |view| view.clusters.is_empty()).await;
    assert_eq!(lists(&server), before, "{}", server.log().render());
}

#[tokio::test]
async fn an_idle_minute_asks_nothing_but_samples() {
    use_stepped_clock();
    let world = galera();
    let server = world.serve().await;
    let mut watching = watch(&server, Duration::from_secs(1)).await;
    let earlier_lists = lists(&server);
    watching.next_view().await;
    let watched_lists = lists(&server) - earlier_lists;
    // The first view needs only the lists. A watch follows each of them.
    let watches = || server.log().render().matches("watch=").count();
    wait_until(|| watches() == watched_lists).await;

    let requests = server.log().len();
    let samples = world.sample_count();
    let started_at = tokio::time::Instant::now();
    for _ in 0..60 {
        let expected = world.sample_count() + 3;
        tokio::time::advance(Duration::from_secs(1)).await;
        wait_until(|| world.sample_count() >= expected).await;
    }

    assert_eq!(server.log().len(), requests, "{}", server.log().render());
    let sampled = world.sample_count() - samples;
    let seconds = usize::try_from(started_at.elapsed().as_secs()).unwrap();
    assert!(
        sampled <= 3 * (seconds + 1),
        "{sampled} samples of 3 pods in {seconds} s"
    );
}

#[tokio::test]
async fn a_version_that_was_forgotten_is_listed_anew() {
    let world = galera();
    let server = world.serve().await;
    let mut watching = watch(&server, EVERY).await;
    watching.next_view().await;
    let before = lists(&server);
    {
        let mut world = world.lock();
        world.list_history.compact();
        world.expiry_count += 1;
        world.cluster("db").member(2).pod = PodState::Running { ready: false };
    }
    until(&mut watching, "the pod", |view| {
        !only(view).members[&Ordinal::of("db", 2)]
            .pod
            .as_ref()
            .unwrap()
            .is_ready
    })
    .await;
    assert!(lists(&server) > before);
}

#[tokio::test]
async fn broken_connections_are_made_again() {
    let world = galera();
    let server = world.serve().await;
    let mut watching = watch(&server, EVERY).await;
    watching.next_view().await;
    world.lock().disconnect_count += 1;
    {
        let mut world = world.lock();
        world.cluster("db").as_galera().write(0, 5);
        world.cluster("db").member(2).pod = PodState::Running { ready: false };
    }
    let back = |view: &ClustersView| {
        let snapshot = only(view);
        committed(snapshot, 0) == Some(15)
            && !snapshot.members[&Ordinal::of("db", 2)]
                .pod
                .as_ref()
                .unwrap()
                .is_ready
    };
    until(&mut watching, "both again", back).await;
}

#[tokio::test]
async fn what_was_seen_last_stays_while_the_api_server_is_away() {
    let world = galera();
    let server = world.serve().await;
    let mut watching = watch(&server, EVERY).await;
    let first = watching.next_view().await;
    {
        let mut world = world.lock();
        world.api_error = Some((503, "the API server restarts"));
        world.disconnect_count += 1;
    }
    let lost = until(&mut watching, "lost", |view| view.outage.is_some()).await;
    assert!(
        lost.outage
            .as_ref()
            .unwrap()
            .reason
            .contains("the API server restarts"),
        "{:?}",
        lost.outage
    );
    assert_eq!(only(&lost).members, only(&first).members);
    {
        let mut world = world.lock();
        world.api_error = None;
        world.cluster("db").as_galera().write(0, 5);
    }
    let back = until(&mut watching, "back", |view| {
        view.outage.is_none() && committed(only(view), 0) == Some(15)
    })
    .await;
    assert!((0..3).all(|ordinal| why(only(&back), ordinal).is_none()));
}

#[tokio::test]
async fn a_pod_that_stops_responding_is_unknown_after_its_time_and_comes_back() {
    use_stepped_clock();
    let world = galera();
    let server = world.serve().await;
    let limit = Duration::from_millis(600);
    let options = ObserveOptions {
        pod_timeout: limit,
        ..depth()
    };
    let mut watching = watch_with(&server, EVERY, options).await;
    watching.next_view().await;
    world.lock().cluster("db").member(1).exec = ExecBehavior::Hangs;
    let silent = until(&mut watching, "silent", |view| {
        why(only(view), 1) == Some(&Why::TimedOut(limit))
    })
    .await;
    assert!(why(only(&silent), 0).is_none());
    world.lock().cluster("db").as_galera().write(0, 5);
    until(&mut watching, "the others", |view| {
        committed(only(view), 0) == Some(15) && why(only(view), 1).is_some()
    })
    .await;
    world.lock().cluster("db").member(1).exec = ExecBehavior::Responds;
    until(&mut watching, "the pod again", |view| {
        committed(only(view), 1) == Some(15)
    })
    .await;
}

#[tokio::test]
async fn missing_permissions_leave_the_rest() {
    let world = galera();
    world
        .lock()
        .denied_permissions
        .extend(["list events", "watch services", "get pods/exec"]);
    let server = world.serve().await;
    let mut watching = watch(&server, EVERY).await;
    // On a busy machine a check may come before the response of a pod.
    let answered = |view: &ClustersView| why(only(view), 0) != Some(&Why::NotRequested);
    let view = until(&mut watching, "an answer of db-0", answered).await;
    let snapshot = only(&view);
    assert_eq!(
        snapshot.objects.events,
        Fact::Unknown(Why::Forbidden("list events in namespace shop".into()))
    );
    assert_eq!(snapshot.objects.services.as_result().unwrap().len(), 2);
    assert_eq!(
        why(snapshot, 0),
        Some(&Why::Forbidden("get pods/exec in namespace shop".into()))
    );
}

#[tokio::test]
async fn without_a_required_permission_nothing_is_claimed() {
    let watch = &["status", "db", "-w"][..];
    let wait = &["wait", "db", "--for=healthy"][..];
    // The screen works without the status of the servers; `wait` requires it.
    for (right, commands) in [
        ("list pods", &[watch, wait][..]),
        ("list statefulsets", &[watch, wait]),
        ("get pods/exec", &[wait]),
    ] {
        let world = galera();
        world.lock().denied_permissions.extend([right]);
        let server = world.serve().await;
        for args in commands {
            let run = start_plugin(&server, args, false).wait_for_exit().await;
            assert_eq!(
                (run.exit_code, run.stdout.as_str()),
                (8, ""),
                "{args:?} without {right}"
            );
            assert!(
                run.stderr.contains(&format!(
                    "error: you may not {}",
                    right.split(' ').next().unwrap()
                )),
                "{}",
                run.stderr
            );
        }
    }
}

#[tokio::test]
async fn a_fleet_grows_and_shrinks() {
    let world = World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("bank", "ledger", 2),
    ]);
    let server = world.serve().await;
    let api = server.connect().await;
    let mut watching = ClusterWatch::start(
        &api,
        &WatchSelection::Many {
            namespace: None,
            labels: None,
        },
        depth(),
        EVERY,
    );
    let names = |view: &ClustersView| {
        view.clusters
            .iter()
            .map(|snapshot| snapshot.target.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        names(&watching.next_view().await),
        ["bank/ledger", "shop/db"]
    );
    world
        .lock()
        .clusters
        .push(SimCluster::replication("shop", "cache", 1));
    let grown = |view: &ClustersView| {
        view.clusters.len() == 3
            && view.clusters.iter().all(|snapshot| {
                snapshot
                    .members
                    .values()
                    .all(|member| member.server.as_result().is_ok())
            })
    };
    until(&mut watching, "one more", grown).await;
    world
        .lock()
        .clusters
        .retain(|cluster| cluster.name == "ledger");
    until(&mut watching, "two less", |view| view.clusters.len() == 1).await;
}

#[tokio::test]
async fn more_pods_than_sessions_are_sampled_in_turns() {
    let world = World::with_clusters(
        (0..12).map(|number| SimCluster::galera("shop", &format!("db{number:02}"), 3)),
    );
    let server = world.serve().await;
    let api = server.connect().await;
    let watched = WatchSelection::Many {
        namespace: Some("shop".into()),
        labels: None,
    };
    let mut watching = ClusterWatch::start(&api, &watched, depth(), EVERY);
    let began = std::time::Instant::now();
    let first = watching.next_view().await;
    assert!(first.clusters.iter().all(|snapshot| {
        snapshot
            .members
            .values()
            .all(|member| member.server.as_result().is_ok())
    }));
    // Ten checks a second: on a busy machine the first pods have their next turn before the last
    // one has responded.
    let turns = 1 + usize::try_from(began.elapsed().as_millis() / 3600).unwrap();
    assert!(
        (36..=36 * turns + 1).contains(&world.sample_count()),
        "{} in {turns} turns",
        world.sample_count()
    );
}

#[tokio::test]
async fn without_a_terminal_each_change_is_a_line() {
    let world = galera();
    let server = world.serve().await;
    let run = start_plugin(&server, &["status", "db", "-w"], false);
    run.wait_for_output("shop/db Healthy: 3 of 3 members Synced in one primary component\n")
        .await;
    world.lock().cluster("db").as_galera().disconnect(2);
    run.wait_for_output("db-2 Synced → Disconnected; db-2 member → no role; +MDB212 ")
        .await;
    run.close_stdout();
    world.lock().cluster("db").member(2).pod = PodState::Absent;
    let run = run.wait_for_exit().await;
    // Nothing else has changed: sequence numbers and times are no change. On a busy machine the
    // members may be asked in the middle of it, and do not agree yet (MDB204).
    let changes = run.stdout.lines().filter(|line| !line.contains("+MDB204"));
    assert_eq!(changes.count(), 2, "{}", run.stdout);
    assert!(run.stdout.starts_with("2026-01-02T04:0"), "{}", run.stdout);
}

#[tokio::test]
async fn jsonl_is_a_document_for_each_change() {
    let world = galera();
    let server = world.serve().await;
    let run = start_plugin(&server, &["status", "db", "-w", "-o", "jsonl"], false);
    run.wait_for_output("\"state\":\"healthy\"").await;
    {
        let mut world = world.lock();
        world.api_error = Some((503, "away"));
        world.disconnect_count += 1;
    }
    run.wait_for_output("\"lost\":{\"since\"").await;
    world.lock().api_error = None;
    wait_until(|| run.stdout().lines().count() >= 3).await;
    run.close_stdout();
    world.lock().cluster("db").member(2).pod = PodState::Absent;
    let run = run.wait_for_exit().await;
    let documents: Vec<serde_json::Value> = run
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let told: Vec<_> = documents
        .iter()
        .map(|one| {
            (
                one["kind"].as_str().unwrap(),
                one["exitCode"].as_u64().unwrap(),
            )
        })
        .collect();
    assert_eq!(
        told,
        [("Status", 0), ("Status", 4), ("Status", 0)],
        "{}",
        run.stdout
    );
}

#[tokio::test]
async fn a_terminal_shows_a_screen_that_stays_and_q_ends_it_with_the_last_verdict() {
    let world = galera();
    let server = world.serve().await;
    let run = start_plugin(&server, &["status", "db", "-w", "--color=never"], true);
    run.wait_for_output("q: end").await;
    world.lock().cluster("db").as_galera().disconnect(2);
    // Before it the members may not agree yet, which is no error.
    run.wait_for_output("MDB212").await;
    run.press_key(b'x');
    run.press_key(b'q');
    let run = run.wait_for_exit().await;
    assert_eq!(run.exit_code, 3);
    let (live, last) = run
        .stdout
        .split_once("\u{1b}[?1049l")
        .expect("the normal screen comes back");
    assert!(live.starts_with("\u{1b}[?2026h\u{1b}[?1049h"));
    // Only the first frame begins with an empty screen.
    assert_eq!(live.matches("\u{1b}[2J").count(), 1);
    assert!(
        last.starts_with("Degraded: 2 of 3 members Synced"),
        "{last}"
    );
    assert!(!last.contains('\u{1b}'), "{last}");
}

#[tokio::test]
async fn forms_that_are_one_answer_are_refused_before_anything_is_asked() {
    let server = galera().serve().await;
    for form in ["json", "yaml", "name"] {
        let run = start_plugin(&server, &["status", "-w", "-o", form], false)
            .wait_for_exit()
            .await;
        assert_eq!((run.exit_code, run.stdout.as_str()), (2, ""));
        assert!(
            run.stderr
                .starts_with(&format!("error: --watch cannot be used with -o {form}, ")),
            "{}",
            run.stderr
        );
    }
    assert_eq!(server.log().len(), 0);
}
