//! Reading the model world: the program reports its state correctly, in two rounds of requests.

use std::time::Duration;

use api::PodRef;
use api::exec::script::SCRIPT_LOADER_ARGV;
use api::exec::session::ExecSession;
use api::lookup::workloads::get_workload;
use api::objects::NamespaceScope;
use jiff::Timestamp;
use kubectl_mariadb::failure::Exit;
use kubectl_mariadb::process::Clock;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::kubernetes::NodeReady;
use model::names::{Ordinal, Target};
use observe::probe::{ProbeMode, SAMPLE_END_LINE, parse_sample, probe_script};
use observe::{ObserveOptions, observe_cluster, observe_fleet};
use tokio::time::Instant;

use crate::support::log::ROUND_DELAY;
use crate::support::server::FakeApiServer as FakeServer;
use crate::support::time::{HANG_TIMEOUT, use_stepped_clock};
use crate::support::world::{
    ExecBehavior, NodeState, PodState, SharedWorld, SimCluster, SqlBehavior, World,
};

fn depth() -> ObserveOptions {
    ObserveOptions::new(HANG_TIMEOUT, Clock::Fixed(Timestamp::UNIX_EPOCH))
}

async fn look(server: &FakeServer) -> Snapshot {
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    observe_cluster(&server.connect().await, &target, depth())
        .await
        .unwrap()
}

async fn look_at(world: &SharedWorld) -> Snapshot {
    look(&world.serve().await).await
}

fn server(snapshot: &Snapshot, ordinal: u32) -> &Server {
    snapshot.members[&Ordinal::of("db", ordinal)]
        .server
        .as_result()
        .unwrap()
}

fn why(snapshot: &Snapshot, ordinal: u32) -> &Why {
    snapshot.members[&Ordinal::of("db", ordinal)]
        .server
        .as_result()
        .unwrap_err()
}

fn cluster_status(snapshot: &Snapshot, ordinal: u32) -> (ClusterStatus, u32) {
    let status = &server(snapshot, ordinal).galera.as_ref().unwrap().status;
    (status.cluster_status.clone(), status.cluster_size)
}

const PRIMARY: ClusterStatus = ClusterStatus::Primary;
const NON_PRIMARY: ClusterStatus = ClusterStatus::NonPrimary;

#[tokio::test]
async fn a_healthy_galera_cluster_is_seen_whole() {
    let snapshot = look_at(&World::with_clusters([SimCluster::galera("shop", "db", 3)])).await;
    for ordinal in 0..3 {
        assert_eq!(cluster_status(&snapshot, ordinal), (PRIMARY, 3));
        let galera = server(&snapshot, ordinal).galera.as_ref().unwrap();
        assert_eq!(
            (
                galera.status.local_state.clone(),
                galera.last_primary_view_members.len()
            ),
            (LocalState::Synced, 3)
        );
        assert!(
            snapshot.members[&Ordinal::of("db", ordinal)]
                .data_dir
                .as_result()
                .is_ok()
        );
    }
    let objects = &snapshot.objects;
    assert_eq!(objects.claims.as_result().unwrap().len(), 3);
    assert_eq!(objects.services.as_result().unwrap().len(), 2);
    assert_eq!(objects.nodes.as_result().unwrap().len(), 3);
    assert!(objects.events.as_result().unwrap().is_empty());
}

#[tokio::test]
async fn a_network_partition_leaves_a_majority_and_pc_bootstrap_makes_two() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world
        .lock()
        .cluster("db")
        .as_galera()
        .partition_network(&[&[0, 1], &[2]]);
    let snapshot = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| cluster_status(&snapshot, ordinal)),
        [(PRIMARY, 2), (PRIMARY, 2), (NON_PRIMARY, 1)]
    );
    // The table still shows the last Primary view.
    assert_eq!(
        server(&snapshot, 2)
            .galera
            .as_ref()
            .unwrap()
            .last_primary_view_members
            .len(),
        3
    );

    world.lock().cluster("db").as_galera().pc_bootstrap(2);
    world.lock().cluster("db").as_galera().write(2, 5);
    world.lock().cluster("db").as_galera().heal_network();
    let snapshot = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| cluster_status(&snapshot, ordinal)),
        [(PRIMARY, 2), (PRIMARY, 2), (PRIMARY, 1)]
    );
    let committed = |ordinal| {
        server(&snapshot, ordinal)
            .galera
            .as_ref()
            .unwrap()
            .status
            .last_committed
    };
    // One each for the view of its half.
    assert_eq!((committed(0), committed(2)), (Some(11), Some(16)));
}

#[tokio::test]
async fn quorum_follows_kills_clean_stops_and_returns() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    let galera = |act: fn(&mut crate::support::world::galera::SimGalera)| {
        act(world.lock().cluster("db").as_galera());
    };
    // Two at one moment: no majority is left.
    galera(|galera| galera.kill(&[1, 2]));
    assert_eq!(cluster_status(&look_at(&world).await, 0), (NON_PRIMARY, 1));
    galera(|galera| galera.pc_bootstrap(0));
    galera(|galera| galera.start(1));
    galera(|galera| galera.start(2));
    assert_eq!(cluster_status(&look_at(&world).await, 2), (PRIMARY, 3));
    // One after the other by clean stops: the last one stays Primary.
    galera(|galera| galera.stop(2));
    galera(|galera| galera.stop(1));
    let snapshot = look_at(&world).await;
    assert_eq!(cluster_status(&snapshot, 0), (PRIMARY, 1));
    assert!(
        matches!(
            why(&snapshot, 1),
            Why::SqlUnavailable {
                obstacle: SqlObstacle::NoSocket,
                ..
            } | Why::NotRunning(_)
        ),
        "{:?}",
        why(&snapshot, 1)
    );
    galera(|galera| galera.stop(0));
    let files = look_at(&world)
        .await
        .members
        .remove(&Ordinal::of("db", 0))
        .unwrap()
        .data_dir;
    let grastate = format!("{:?}", files.as_result().unwrap().grastate);
    // Five views since seqno 10.
    assert!(
        grastate.contains("seqno: Some(15)") && grastate.contains("safe_to_bootstrap: Some(true)"),
        "{grastate}"
    );
}

#[tokio::test]
async fn odd_moments_are_what_the_servers_report() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").as_galera().disconnect(2);
    let snapshot = look_at(&world).await;
    assert_eq!(
        cluster_status(&snapshot, 2),
        (ClusterStatus::Disconnected, 0)
    );
    assert_eq!(cluster_status(&snapshot, 0), (PRIMARY, 2));

    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").as_galera().lose_history();
    let snapshot = look_at(&world).await;
    let status = &server(&snapshot, 1).galera.as_ref().unwrap().status;
    assert!(status.cluster_state_uuid.is_nil() && status.local_state_uuid.is_nil());
    assert_eq!((status.conf_id, status.last_committed), (Some(0), Some(0)));
}

#[tokio::test]
async fn replication_is_seen_with_threads_and_positions() {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 3)]);
    {
        let mut world = world.lock();
        let replication = world.cluster("db").as_replication();
        replication
            .server(2)
            .channel
            .as_mut()
            .unwrap()
            .stop_applying(1062, "Duplicate entry '1' for key 'PRIMARY'");
        replication.write(0, 3);
    }
    let snapshot = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| server(&snapshot, ordinal).read_only),
        [false, true, true]
    );
    assert_eq!(
        [0, 1, 2].map(|ordinal| server(&snapshot, ordinal)
            .gtid_variables
            .binlog_pos
            .to_string()),
        ["0-100-10", "0-100-10", "0-100-7"]
    );
    assert_eq!(server(&snapshot, 0).connected_replica_count, 2);
    let channel = &server(&snapshot, 2).channels[0];
    assert_eq!(
        (channel.is_sql_thread_running, channel.lag_seconds),
        (false, None)
    );
    assert_eq!(channel.sql_error.as_ref().unwrap().code, 1062);
    assert_eq!(
        snapshot.ordinal_for_host(&channel.source_host),
        Some(Ordinal::of("db", 0))
    );

    // A replica of a replica.
    world.lock().cluster("db").as_replication().set_source(2, 1);
    world.lock().cluster("db").as_replication().write(0, 1);
    let snapshot = look_at(&world).await;
    assert_eq!(
        server(&snapshot, 2).gtid_variables.slave_pos.to_string(),
        "0-100-11"
    );
    assert_eq!(
        [0, 1].map(|ordinal| server(&snapshot, ordinal).connected_replica_count),
        [1, 1]
    );

    // A write on a replica reaches only its own replicas.
    world.lock().cluster("db").as_replication().write(1, 1);
    let snapshot = look_at(&world).await;
    assert!(
        !server(&snapshot, 1)
            .errant_ranges_missing_from(server(&snapshot, 0))
            .is_empty()
    );
    assert!(
        server(&snapshot, 2)
            .errant_ranges_missing_from(server(&snapshot, 1))
            .is_empty()
    );
}

#[tokio::test]
async fn each_pod_that_cannot_be_asked_has_its_own_reason() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 11)]);
    {
        let mut world = world.lock();
        let cluster = world.cluster("db");
        cluster.member(1).exec = ExecBehavior::ResetsMidway;
        cluster.member(2).pod = PodState::Pending("0/3 nodes are available");
        cluster.member(3).pod = PodState::Absent;
        cluster.crash_loop(4);
        cluster.member(5).sql = SqlBehavior::Refuses(
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)",
        );
        cluster.member(6).exec = ExecBehavior::ContainerMissing;
        cluster.member(7).exec = ExecBehavior::EndsWithoutStatus;
        cluster.member(8).exec = ExecBehavior::Delayed(Duration::from_millis(200));
        cluster.member(9).sql = SqlBehavior::Unresponsive;
        cluster.member(10).sql = SqlBehavior::NoClient;
    }
    let snapshot = look_at(&world).await;
    assert!(
        snapshot.members[&Ordinal::of("db", 0)]
            .server
            .as_result()
            .is_ok()
    );
    assert!(
        matches!(why(&snapshot, 1), Why::Failed(text) if text.contains("the connection broke")),
        "{:?}",
        why(&snapshot, 1)
    );
    assert_eq!(
        *why(&snapshot, 2),
        Why::NotRunning(
            "the pod is not on any node: Unschedulable: 0/3 nodes are available".into()
        )
    );
    assert_eq!(
        *why(&snapshot, 3),
        Why::NotRunning("there is no pod db-3".into())
    );
    assert!(
        matches!(why(&snapshot, 4), Why::NotRunning(text) if text.contains("CrashLoopBackOff"))
    );
    assert!(matches!(
        why(&snapshot, 5),
        Why::SqlUnavailable {
            obstacle: SqlObstacle::WrongPassword,
            ..
        }
    ));
    assert!(
        matches!(why(&snapshot, 6), Why::NotRunning(text) if text.contains("container not found"))
    );
    assert!(
        matches!(why(&snapshot, 7), Why::Failed(text) if text.contains("no exit code arrived")),
        "{:?}",
        why(&snapshot, 7)
    );
    assert!(
        snapshot.members[&Ordinal::of("db", 8)]
            .server
            .as_result()
            .is_ok()
    );
    assert!(
        matches!(
            why(&snapshot, 9),
            Why::SqlUnavailable {
                obstacle: SqlObstacle::Unresponsive,
                ..
            }
        ),
        "{:?}",
        why(&snapshot, 9)
    );
    assert!(matches!(
        why(&snapshot, 10),
        Why::SqlUnavailable {
            obstacle: SqlObstacle::NoClient,
            ..
        }
    ));
    assert!(
        snapshot.members[&Ordinal::of("db", 5)]
            .data_dir
            .as_result()
            .is_ok()
    );
}

#[tokio::test]
async fn a_node_that_does_not_respond_costs_the_pod_timeout_and_the_others_are_shown() {
    use_stepped_clock();
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").member(1).exec = ExecBehavior::Hangs;
    let server = world.serve().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let limit = Duration::from_millis(400);
    let api = server.connect().await;
    let started = Instant::now();
    let snapshot = observe_cluster(
        &api,
        &target,
        ObserveOptions {
            pod_timeout: limit,
            ..depth()
        },
    )
    .await
    .unwrap();
    assert!(
        started.elapsed() < limit + Duration::from_secs(1),
        "{:?}",
        started.elapsed()
    );
    assert_eq!(*why(&snapshot, 1), Why::TimedOut(limit));
    assert_eq!(cluster_status(&snapshot, 2), (PRIMARY, 3));
}

#[tokio::test]
async fn nodes_are_seen_as_their_kubelets_are() {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 3)]);
    world.lock().nodes.insert("n2".into(), NodeState::NotReady);
    world
        .lock()
        .nodes
        .insert("n3".into(), NodeState::Unresponsive);
    let snapshot = look_at(&world).await;
    let ready: Vec<&NodeReady> = snapshot
        .objects
        .nodes
        .as_result()
        .unwrap()
        .iter()
        .map(|node| &node.readiness)
        .collect();
    assert!(
        matches!(
            ready[..],
            [
                NodeReady::Yes,
                NodeReady::No(_),
                NodeReady::Unresponsive { since: Some(_) }
            ]
        ),
        "{ready:?}"
    );
}

#[tokio::test]
async fn an_api_server_in_trouble_is_a_failure_in_its_own_words() {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 3)]);
    world.lock().api_error = Some((503, "etcd has no leader"));
    let server = world.serve().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let failure = observe_cluster(&server.connect().await, &target, depth())
        .await
        .unwrap_err();
    assert_eq!(failure.exit_code(), Exit::Unobserved);
    assert!(
        failure.message.ends_with(": etcd has no leader"),
        "{failure}"
    );
}

#[tokio::test]
async fn a_missing_permission_leaves_the_rest() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world
        .lock()
        .denied_permissions
        .extend(["get pods/exec", "get nodes", "list events"]);
    let snapshot = look_at(&world).await;
    assert_eq!(
        *why(&snapshot, 0),
        Why::Forbidden("get pods/exec in namespace shop".into())
    );
    assert_eq!(
        snapshot.objects.nodes,
        Fact::Unknown(Why::Forbidden("get nodes".into()))
    );
    assert_eq!(
        snapshot.objects.events,
        Fact::Unknown(Why::Forbidden("list events in namespace shop".into()))
    );
    assert_eq!(snapshot.objects.claims.as_result().unwrap().len(), 3);
}

#[tokio::test]
async fn a_session_takes_every_sample_through_one_exec() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    let server = world.serve().await;
    let api = server.connect().await;
    let layout = get_workload(&api, "shop", "db").await.unwrap().pod_layout;
    let script = probe_script(&layout, ProbeMode::Session);
    let pod = PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: layout.server_container,
    };
    let limit = Duration::from_secs(5);
    let mut session = ExecSession::open(
        &api,
        &pod,
        &SCRIPT_LOADER_ARGV,
        script.as_bytes(),
        SAMPLE_END_LINE,
        limit,
    )
    .await
    .unwrap();
    for expected in [10, 11, 12] {
        let mut sample = session.request_sample(limit).await.unwrap();
        sample.extend(SAMPLE_END_LINE.as_bytes());
        let seen = parse_sample(&sample, Timestamp::UNIX_EPOCH).server;
        let committed = seen
            .as_result()
            .unwrap()
            .galera
            .as_ref()
            .unwrap()
            .status
            .last_committed;
        assert_eq!(committed, Some(expected));
        world.lock().cluster("db").as_galera().write(1, 1);
    }
    assert_eq!(server.log().len(), 2);
}

#[tokio::test]
async fn one_cluster_takes_two_rounds() {
    use_stepped_clock();
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    let server = world
        .serve_with(FakeServer::builder().delay(ROUND_DELAY))
        .await;
    look(&server).await;
    // The second round takes over the connections of the first; a race may open one more.
    assert!(
        (6..=7).contains(&server.connection_count()),
        "{}",
        server.connection_count()
    );
    insta::assert_snapshot!(server.log().render());
}

#[tokio::test]
async fn the_only_cluster_of_a_namespace_takes_two_rounds_without_its_name() {
    use_stepped_clock();
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    let server = world
        .serve_with(FakeServer::builder().delay(ROUND_DELAY))
        .await;
    observe_fleet(
        &server.connect().await,
        NamespaceScope::Namespace("shop"),
        None,
        depth(),
        |_| {},
    )
    .await
    .unwrap();
    assert_eq!(server.log().rounds().len(), 2, "{}", server.log().render());
}

#[tokio::test]
async fn a_fleet_takes_a_fixed_number_of_lists() {
    let clusters = (0..8).map(|number| SimCluster::replication("shop", &format!("db{number}"), 2));
    let world = World::with_clusters(clusters.chain([SimCluster::galera("other", "g", 3)]));
    let server = world.serve().await;
    let snapshot = observe_fleet(
        &server.connect().await,
        NamespaceScope::AllNamespaces,
        None,
        depth(),
        |_| {},
    )
    .await
    .unwrap()
    .clusters;
    assert_eq!(snapshot.len(), 9);
    assert!(snapshot.iter().all(|snapshot| {
        snapshot
            .members
            .values()
            .all(|member| member.server.as_result().is_ok())
    }));
    let text = server.log().render();
    let lists = text
        .lines()
        .filter(|line| !line.contains("/exec"))
        .filter(|line| line.contains("GET"))
        .count();
    assert_eq!(lists, 12, "{text}");
}
