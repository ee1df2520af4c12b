//! Reading the model world: the program reports its state correctly, in two rounds of requests.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use kubectl_mariadb::api::PodRef;
use kubectl_mariadb::api::objects::{Scope, get_stateful_set};
use kubectl_mariadb::api::script;
use kubectl_mariadb::api::session::ExecSession;
use kubectl_mariadb::failure::Exit;
use kubectl_mariadb::model::fact::{Fact, Obstacle, Why};
use kubectl_mariadb::model::kubernetes::NodeReady;
use kubectl_mariadb::model::names::{Ordinal, Target};
use kubectl_mariadb::model::server::Server;
use kubectl_mariadb::model::snapshot::Snapshot;
use kubectl_mariadb::model::wsrep::{ClusterStatus, LocalState};
use kubectl_mariadb::observe::{self, Depth, probe};
use kubectl_mariadb::process::Clock;

use crate::support::log::ROUND;
use crate::support::server::Server as FakeServer;
use crate::support::world::{Cluster, ExecState, Node, Pod, Shared, Sql, World};

fn depth() -> Depth {
    Depth {
        exec: true,
        pod_timeout: Duration::from_secs(2),
        clock: Clock::Fixed(Timestamp::UNIX_EPOCH),
    }
}

async fn look(server: &FakeServer) -> Snapshot {
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    observe::cluster(&server.api().await, &target, depth())
        .await
        .unwrap()
}

async fn look_at(world: &Shared) -> Snapshot {
    look(&world.serve().await).await
}

fn server(seen: &Snapshot, ordinal: u32) -> &Server {
    seen.members[&Ordinal(ordinal)].server.known().unwrap()
}

fn why(seen: &Snapshot, ordinal: u32) -> &Why {
    seen.members[&Ordinal(ordinal)].server.known().unwrap_err()
}

fn cluster_status(seen: &Snapshot, ordinal: u32) -> (ClusterStatus, u32) {
    let status = &server(seen, ordinal).galera.as_ref().unwrap().status;
    (status.cluster_status.clone(), status.cluster_size)
}

const PRIMARY: ClusterStatus = ClusterStatus::Primary;
const NON_PRIMARY: ClusterStatus = ClusterStatus::NonPrimary;

#[tokio::test]
async fn a_healthy_galera_cluster_is_seen_whole() {
    let seen = look_at(&World::with([Cluster::galera("shop", "db", 3)])).await;
    for ordinal in 0..3 {
        assert_eq!(cluster_status(&seen, ordinal), (PRIMARY, 3));
        let galera = server(&seen, ordinal).galera.as_ref().unwrap();
        assert_eq!(
            (galera.status.local_state.clone(), galera.view.len()),
            (LocalState::Synced, 3)
        );
        assert!(seen.members[&Ordinal(ordinal)].files.known().is_ok());
    }
    let objects = &seen.objects;
    assert_eq!(objects.claims.known().unwrap().len(), 3);
    assert_eq!(objects.services.known().unwrap().len(), 2);
    assert_eq!(objects.nodes.known().unwrap().len(), 3);
    assert!(objects.events.known().unwrap().is_empty());
}

#[tokio::test]
async fn a_network_partition_leaves_a_majority_and_pc_bootstrap_makes_two() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").as_galera().cut(&[&[0, 1], &[2]]);
    let seen = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| cluster_status(&seen, ordinal)),
        [(PRIMARY, 2), (PRIMARY, 2), (NON_PRIMARY, 1)]
    );
    // The table still shows the last Primary view.
    assert_eq!(server(&seen, 2).galera.as_ref().unwrap().view.len(), 3);

    world.lock().cluster("db").as_galera().pc_bootstrap(2);
    world.lock().cluster("db").as_galera().write(2, 5);
    world.lock().cluster("db").as_galera().heal();
    let seen = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| cluster_status(&seen, ordinal)),
        [(PRIMARY, 2), (PRIMARY, 2), (PRIMARY, 1)]
    );
    let committed = |ordinal| {
        server(&seen, ordinal)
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
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    let galera = |act: fn(&mut crate::support::world::galera::Galera)| {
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
    let seen = look_at(&world).await;
    assert_eq!(cluster_status(&seen, 0), (PRIMARY, 1));
    assert!(
        matches!(
            why(&seen, 1),
            Why::NoSql {
                obstacle: Obstacle::NoSocket,
                ..
            } | Why::NotRunning(_)
        ),
        "{:?}",
        why(&seen, 1)
    );
    galera(|galera| galera.stop(0));
    let files = look_at(&world)
        .await
        .members
        .remove(&Ordinal(0))
        .unwrap()
        .files;
    let grastate = format!("{:?}", files.known().unwrap().grastate);
    // Five views since seqno 10.
    assert!(
        grastate.contains("seqno: Some(15)") && grastate.contains("safe_to_bootstrap: Some(true)"),
        "{grastate}"
    );
}

#[tokio::test]
async fn odd_moments_are_what_the_servers_report() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").as_galera().disconnect(2);
    let seen = look_at(&world).await;
    assert_eq!(cluster_status(&seen, 2), (ClusterStatus::Disconnected, 0));
    assert_eq!(cluster_status(&seen, 0), (PRIMARY, 2));

    let world = World::with([Cluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").as_galera().lose_history();
    let seen = look_at(&world).await;
    let status = &server(&seen, 1).galera.as_ref().unwrap().status;
    assert!(status.cluster_state_uuid.is_nil() && status.local_state_uuid.is_nil());
    assert_eq!((status.conf_id, status.last_committed), (Some(0), Some(0)));
}

#[tokio::test]
async fn replication_is_seen_with_threads_and_positions() {
    let world = World::with([Cluster::replication("shop", "db", 3)]);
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
    let seen = look_at(&world).await;
    assert_eq!(
        [0, 1, 2].map(|ordinal| server(&seen, ordinal).read_only),
        [false, true, true]
    );
    assert_eq!(
        [0, 1, 2].map(|ordinal| server(&seen, ordinal).gtid.binlog_pos.to_string()),
        ["0-100-10", "0-100-10", "0-100-7"]
    );
    assert_eq!(server(&seen, 0).replicas_connected, 2);
    let channel = &server(&seen, 2).channels[0];
    assert_eq!((channel.sql_running, channel.lag_seconds), (false, None));
    assert_eq!(channel.sql_error.as_ref().unwrap().code, 1062);
    assert_eq!(seen.ordinal_at(&channel.source_host), Some(Ordinal(0)));

    // A replica of a replica.
    world.lock().cluster("db").as_replication().follow(2, 1);
    world.lock().cluster("db").as_replication().write(0, 1);
    let seen = look_at(&world).await;
    assert_eq!(server(&seen, 2).gtid.slave_pos.to_string(), "0-100-11");
    assert_eq!(
        [0, 1].map(|ordinal| server(&seen, ordinal).replicas_connected),
        [1, 1]
    );

    // A write on a replica reaches only its own replicas.
    world.lock().cluster("db").as_replication().write(1, 1);
    let seen = look_at(&world).await;
    assert!(!server(&seen, 1).errant_against(server(&seen, 0)).is_empty());
    assert!(server(&seen, 2).errant_against(server(&seen, 1)).is_empty());
}

#[tokio::test]
async fn each_pod_that_cannot_be_asked_has_its_own_reason() {
    let world = World::with([Cluster::galera("shop", "db", 11)]);
    {
        let mut world = world.lock();
        let cluster = world.cluster("db");
        cluster.member(1).exec = ExecState::Breaks;
        cluster.member(2).pod = Pod::Pending("0/3 nodes are available");
        cluster.member(3).pod = Pod::Absent;
        cluster.crash_loop(4);
        cluster.member(5).sql = Sql::Refuses(
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)",
        );
        cluster.member(6).exec = ExecState::Missing;
        cluster.member(7).exec = ExecState::EndsWithoutStatus;
        cluster.member(8).exec = ExecState::Late(Duration::from_millis(200));
        cluster.member(9).sql = Sql::Unresponsive;
        cluster.member(10).sql = Sql::NoClient;
    }
    let seen = look_at(&world).await;
    assert!(seen.members[&Ordinal(0)].server.known().is_ok());
    assert!(
        matches!(why(&seen, 1), Why::Failed(text) if text.contains("the connection broke")),
        "{:?}",
        why(&seen, 1)
    );
    assert_eq!(
        *why(&seen, 2),
        Why::NotRunning(
            "the pod is not on any node: Unschedulable: 0/3 nodes are available".into()
        )
    );
    assert_eq!(
        *why(&seen, 3),
        Why::NotRunning("there is no pod db-3".into())
    );
    assert!(matches!(why(&seen, 4), Why::NotRunning(text) if text.contains("CrashLoopBackOff")));
    assert!(matches!(
        why(&seen, 5),
        Why::NoSql {
            obstacle: Obstacle::WrongPassword,
            ..
        }
    ));
    assert!(matches!(why(&seen, 6), Why::NotRunning(text) if text.contains("container not found")));
    assert!(
        matches!(why(&seen, 7), Why::Failed(text) if text.contains("no exit code arrived")),
        "{:?}",
        why(&seen, 7)
    );
    assert!(seen.members[&Ordinal(8)].server.known().is_ok());
    assert!(
        matches!(
            why(&seen, 9),
            Why::NoSql {
                obstacle: Obstacle::Unresponsive,
                ..
            }
        ),
        "{:?}",
        why(&seen, 9)
    );
    assert!(matches!(
        why(&seen, 10),
        Why::NoSql {
            obstacle: Obstacle::NoClient,
            ..
        }
    ));
    assert!(seen.members[&Ordinal(5)].files.known().is_ok());
}

#[tokio::test]
async fn a_node_that_does_not_respond_costs_the_pod_timeout_and_the_others_are_shown() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").member(1).exec = ExecState::Hangs;
    let server = world.serve().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let limit = Duration::from_millis(400);
    let (api, started) = (server.api().await, Instant::now());
    let seen = observe::cluster(
        &api,
        &target,
        Depth {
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
    assert_eq!(*why(&seen, 1), Why::TimedOut(limit));
    assert_eq!(cluster_status(&seen, 2), (PRIMARY, 3));
}

#[tokio::test]
async fn nodes_are_seen_as_their_kubelets_are() {
    let world = World::with([Cluster::replication("shop", "db", 3)]);
    world.lock().nodes.insert("n2".into(), Node::NotReady);
    world.lock().nodes.insert("n3".into(), Node::Unresponsive);
    let seen = look_at(&world).await;
    let ready: Vec<&NodeReady> = seen
        .objects
        .nodes
        .known()
        .unwrap()
        .iter()
        .map(|node| &node.ready)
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
    let world = World::with([Cluster::replication("shop", "db", 3)]);
    world.lock().down = Some((503, "etcd has no leader"));
    let server = world.serve().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let failure = observe::cluster(&server.api().await, &target, depth())
        .await
        .unwrap_err();
    assert_eq!(failure.exit(), Exit::Unobserved);
    assert!(
        failure.message.ends_with(": etcd has no leader"),
        "{failure}"
    );
}

#[tokio::test]
async fn a_missing_permission_leaves_the_rest() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    world
        .lock()
        .denied
        .extend(["get pods/exec", "get nodes", "list events"]);
    let seen = look_at(&world).await;
    assert_eq!(
        *why(&seen, 0),
        Why::Forbidden("get pods/exec in namespace shop".into())
    );
    assert_eq!(
        seen.objects.nodes,
        Fact::Unknown(Why::Forbidden("get nodes".into()))
    );
    assert_eq!(
        seen.objects.events,
        Fact::Unknown(Why::Forbidden("list events in namespace shop".into()))
    );
    assert_eq!(seen.objects.claims.known().unwrap().len(), 3);
}

#[tokio::test]
async fn a_session_takes_every_sample_through_one_exec() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    let server = world.serve().await;
    let api = server.api().await;
    let layout = get_stateful_set(&api, "shop", "db").await.unwrap().layout;
    let script = probe::script(&layout, probe::Observations::Session);
    let pod = PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: layout.container,
    };
    let limit = Duration::from_secs(5);
    let mut session = ExecSession::open(
        &api,
        &pod,
        &script::LOADER,
        script.as_bytes(),
        probe::END,
        limit,
    )
    .await
    .unwrap();
    for expected in [10, 11, 12] {
        let mut sample = session.sample(limit).await.unwrap();
        sample.extend(probe::END.as_bytes());
        let seen = probe::read(&sample, Timestamp::UNIX_EPOCH).server;
        let committed = seen
            .known()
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
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    let server = world.serve_as(FakeServer::builder().delay(ROUND)).await;
    look(&server).await;
    // The second round takes over the connections of the first; a race may open one more.
    assert!(
        (6..=7).contains(&server.connections()),
        "{}",
        server.connections()
    );
    insta::assert_snapshot!(server.log().text());
}

#[tokio::test]
async fn the_only_cluster_of_a_namespace_takes_two_rounds_without_its_name() {
    let world = World::with([Cluster::galera("shop", "db", 3)]);
    let server = world.serve_as(FakeServer::builder().delay(ROUND)).await;
    observe::fleet(
        &server.api().await,
        Scope::Namespace("shop"),
        None,
        depth(),
        |_| {},
    )
    .await
    .unwrap();
    assert_eq!(server.log().rounds().len(), 2, "{}", server.log().text());
}

#[tokio::test]
async fn a_fleet_takes_a_fixed_number_of_lists() {
    let clusters = (0..8).map(|number| Cluster::replication("shop", &format!("db{number}"), 2));
    let world = World::with(clusters.chain([Cluster::galera("other", "g", 3)]));
    let server = world.serve().await;
    let seen = observe::fleet(
        &server.api().await,
        Scope::AllNamespaces,
        None,
        depth(),
        |_| {},
    )
    .await
    .unwrap()
    .clusters;
    assert_eq!(seen.len(), 9);
    assert!(seen.iter().all(|snapshot| {
        snapshot
            .members
            .values()
            .all(|member| member.server.known().is_ok())
    }));
    let text = server.log().text();
    let lists = text
        .lines()
        .filter(|line| !line.contains("/exec"))
        .filter(|line| line.contains("GET"))
        .count();
    assert_eq!(lists, 10, "{text}");
}
