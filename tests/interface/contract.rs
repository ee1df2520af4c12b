//! The model world must behave as real servers do: the same steps lead to the same states. Only the
//! tests on real servers write these files (`UPDATE_CONTRACT=1 cargo bed test --all contract`).

use jiff::Timestamp;
use kubectl_mariadb::process::Process;

use crate::support::server::{FakeApiServer, FakeResponse, Request};
use crate::support::world::{ClusterEngine, PodState, SharedWorld, SimCluster, World};

mod reduce;

/// Plays the steps on `cluster` and compares what the whole program shows after each.
async fn keeps(contract: &str, cluster: SimCluster) {
    let world = World::with_clusters([cluster]);
    let server = world.serve().await;
    let mut played = reduce::parse(contract);
    for step in &mut played {
        let words: Vec<&str> = step.action.split_whitespace().collect();
        act(world.lock().cluster("db"), &words);
        probe(&world);
        step.state = look(&server).await;
    }
    assert_eq!(reduce::render(&played), contract);
}

fn act(cluster: &mut SimCluster, words: &[&str]) {
    let ordinal = |pod: &str| pod.trim_start_matches("db-").parse::<u32>().unwrap();
    match words {
        ["start"] => {}
        ["write", pod] => match &mut cluster.engine {
            ClusterEngine::Galera(galera) => galera.write(ordinal(pod), 1),
            ClusterEngine::Gtid(replication) => replication.write(ordinal(pod), 1),
        },
        // Each of these pods is in a network partition of its own; the others stay together.
        ["cut", pods @ ..] => {
            let alone: Vec<u32> = pods.iter().map(|pod| ordinal(pod)).collect();
            let together: Vec<u32> = (0..cluster.replicas)
                .filter(|ordinal| !alone.contains(ordinal))
                .collect();
            let sides: Vec<&[u32]> = [together.as_slice()]
                .into_iter()
                .chain(alone.chunks(1))
                .collect();
            cluster.as_galera().partition_network(&sides);
        }
        ["heal"] => cluster.as_galera().heal_network(),
        ["bootstrap", pod] => cluster.as_galera().pc_bootstrap(ordinal(pod)),
        ["scale", replicas] => cluster.scale(replicas.parse().unwrap()),
        ["stop", "applying", pod] => cluster.as_replication().stop_sql_thread(ordinal(pod)),
        ["start", "applying", pod] => cluster.as_replication().start_sql_thread(ordinal(pod)),
        _ => panic!("no step: {words:?}"),
    }
}

/// Readiness probes check whether the server accepts statements.
fn probe(world: &SharedWorld) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    for (ordinal, member) in &mut cluster.members {
        if let PodState::Running { ready } = &mut member.pod {
            *ready = match &cluster.engine {
                ClusterEngine::Galera(galera) => galera.is_serving(*ordinal),
                ClusterEngine::Gtid(_) => true,
            };
        }
    }
}

async fn look(server: &FakeApiServer) -> Vec<String> {
    let now: Timestamp = "2026-01-02T04:00:00Z".parse().unwrap();
    let (mut process, captured) =
        Process::captured(["status", "db", "-n", "shop", "-o", "json"], now);
    process.env.insert(
        "KUBECONFIG".into(),
        server.kubeconfig().display().to_string(),
    );
    // The program has an event loop of its own.
    tokio::task::spawn_blocking(move || kubectl_mariadb::run(process).code())
        .await
        .unwrap();
    reduce::reduce(&serde_json::from_str(&captured.stdout()).unwrap())
}

#[tokio::test]
async fn the_world_is_like_galera() {
    keeps(
        include_str!("contract/galera.txt"),
        SimCluster::galera("shop", "db", 3),
    )
    .await;
}

#[tokio::test]
async fn the_world_is_like_replication() {
    keeps(
        include_str!("contract/replication.txt"),
        SimCluster::replication("shop", "db", 3),
    )
    .await;
}

/// The program sends both requests of a check at once.
#[test]
fn a_rollout_looks_the_same_whichever_request_of_a_check_arrives_first() {
    let get = |path: &str, query| Request {
        method: "GET".into(),
        path: path.into(),
        query,
        headers: http::HeaderMap::new(),
        body: vec![],
    };
    let names: Vec<String> = (0..9).map(|ordinal| format!("db-{ordinal}")).collect();
    let selector = format!(
        "statefulset.kubernetes.io/pod-name in ({})",
        names.join(",")
    );
    let set = get("/apis/apps/v1/namespaces/shop/statefulsets/db", vec![]);
    let pods = get(
        "/api/v1/namespaces/shop/pods",
        vec![("labelSelector".into(), selector)],
    );
    let rollout = |is_set_first: fn(u32) -> bool| {
        let world =
            World::with_clusters([SimCluster::galera("shop", "db", 3).with_controller(true)]);
        world.lock().cluster("db").set_image("mariadb:11.8.9");
        let read = |request| match world.respond(request) {
            FakeResponse::Json(object) => object,
            _ => panic!("no object"),
        };
        let check = |number| {
            if is_set_first(number) {
                (read(&set), read(&pods)).1
            } else {
                (read(&pods), read(&set)).0
            }
        };
        (0..12)
            .map(|number| check(number)["items"].to_string())
            .collect::<Vec<_>>()
    };
    let usual = rollout(|_| true);
    assert!(
        usual.windows(2).any(|pair| pair[0] != pair[1]),
        "no pod was replaced"
    );
    assert!(
        rollout(|number| number % 2 == 1) == usual,
        "the program would miss a pod that is being deleted"
    );
}
