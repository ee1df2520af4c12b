//! `galera recover` with an init container that fails while no member runs.

use super::recover::RECOVER;
use super::*;

const CAUSE: &str =
    "init container wait-for-member ended with exit code 2; its log: no member is Ready";

/// All members were killed, and `most_advanced` has five transactions more than the others.
fn outage(members: u32, most_advanced: u32, init_fails_as: &[&'static str]) -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", members).with_controller(true);
    for ordinal in (0..members).filter(|ordinal| *ordinal != most_advanced) {
        cluster.as_galera().fall_behind(ordinal, 5);
    }
    cluster.as_galera().kill(&Vec::from_iter(0..members));
    (0..members).for_each(|ordinal| cluster.crash_loop(ordinal));
    cluster.failing_init_hosts = init_fails_as.to_vec();
    World::with_clusters([cluster])
}

fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn the_elected_member_is_bootstrapped_under_the_host_name_of_the_first() {
    for most_advanced in [1, 2] {
        let world = outage(3, most_advanced, &["db-1", "db-2"]);
        let server = serve(&world, &Fates::default()).await;

        let run = played(&server, RECOVER, 0).await;

        let progress = unwrapped(&run.stderr);
        let step = format!("the host name db-0, and the volume of db-{most_advanced}");
        assert!(
            progress.contains(&step) && progress.contains(CAUSE),
            "{progress}"
        );
        assert_eq!((standing(&world), unfinished(&world)), (runs(false), false));
    }
}

/// Helper pods only have the init containers that prepare files for the server.
#[tokio::test]
async fn a_bootstrap_pod_whose_init_container_fails_is_replaced() {
    let world = outage(3, 2, &[]);
    let failing = world.clone();
    let server = FakeApiServer::start(move |request| {
        if request.method == "POST"
            && request.path.ends_with("/pods")
            && request.query_param("dryRun").is_none()
        {
            failing.lock().cluster("db").failing_init_hosts = vec!["db-1", "db-2"];
        }
        failing.respond(request)
    })
    .await;

    let run = played(&server, RECOVER, 0).await;

    let progress = unwrapped(&run.stderr);
    assert!(
        progress.contains(CAUSE) && !progress.contains("discard the election"),
        "{progress}"
    );
    assert_eq!(standing(&world), runs(false));
}

#[tokio::test]
async fn of_two_members_the_refusal_comes_before_the_bootstrap() {
    let world = outage(2, 1, &["db-1"]);
    let server = serve(&world, &Fates::default()).await;

    let refused = unwrapped(&played(&server, RECOVER, 5).await.stdout);
    assert!(
        refused.contains("MDB820") && refused.contains(CAUSE),
        "{refused}"
    );
    assert!(world.lock().cluster("db").bootstrap_pod().is_none());

    let give_up = played(
        &server,
        &["operation", "abort", "db", "--give-up", "--dry-run"],
        0,
    )
    .await;
    assert!(
        give_up.stdout.contains("kubectl edit statefulset db"),
        "{}",
        give_up.stdout
    );

    world.lock().cluster("db").failing_init_hosts.clear();
    played(&server, RESUME, 0).await;
    assert_eq!(standing(&world), (2, 0, false, vec![vec![0, 1]]));
}

#[tokio::test]
async fn an_init_container_that_always_fails_is_named_at_once() {
    let all = ["db-0", "db-1", "db-2"];
    let crashed = outage(3, 0, &all);
    let stopped = stopped(true, false).await;
    stopped.lock().cluster("db").failing_init_hosts = all.to_vec();

    for (world, command, code) in [(crashed, RECOVER, "MDB723"), (stopped, START, "MDB820")] {
        let server = serve(&world, &Fates::default()).await;
        let refused = unwrapped(&played(&server, command, 5).await.stdout);
        assert!(
            refused.contains(code) && refused.contains(CAUSE),
            "{refused}"
        );
    }
}
