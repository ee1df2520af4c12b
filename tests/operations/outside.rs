//! A Galera cluster with members outside of the StatefulSet that is to be bootstrapped.

use super::recover::RECOVER;
use super::*;
use crate::support::world::PodState;

const RECOVER_FROM_ZERO: &[&str] = &["galera", "recover", "db", "-y", "--replicas", "2"];

fn with_address(name: &str, replicas: u32, hosts: &str) -> SimCluster {
    let mut cluster = SimCluster::galera("shop", name, replicas).with_controller(true);
    cluster.args = vec![format!("--wsrep-cluster-address=gcomm://{hosts}")];
    cluster
}

/// db-1 and then db-0 were shut down while another member stayed Primary.
fn left_gracefully(hosts: &str) -> SimCluster {
    let mut cluster = with_address("db", 2, hosts);
    cluster.scale(0);
    cluster.as_galera().mark_unsafe(0);
    cluster
}

/// The member that stayed, 50 transactions later.
fn continued_alone(hosts: &str) -> SimCluster {
    let mut cluster = with_address("other", 1, hosts);
    cluster.as_galera().write(0, 50);
    cluster
}

fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn printed_commands(run: &RunOutput) -> Vec<&str> {
    let lines = run.stdout.lines();
    lines
        .filter_map(crate::support::program::after_arrow)
        .collect()
}

/// Runs a printed command of the plugin, and confirms it.
async fn follow(server: &FakeApiServer, command: &str, exit: u8) -> RunOutput {
    let arguments = command.strip_prefix("kubectl mariadb ").expect(command);
    let arguments: Vec<&str> = arguments.split(' ').chain(["-y"]).collect();
    played(server, &arguments, exit).await
}

fn was_bootstrapped(world: &SharedWorld, name: &str) -> bool {
    !world
        .lock()
        .cluster(name)
        .as_galera()
        .primary_components()
        .is_empty()
}

/// Checks that a recovery bootstraps one StatefulSet, and then starts the two pods of `joining`.
async fn assert_recovers_from_the_other_set(
    world: &SharedWorld,
    arguments: &[&str],
    joining: &str,
) {
    let server = serve(world, &Fates::default()).await;
    let bootstrapping = if joining == "db" { "other" } else { "db" };

    played(&server, arguments, 0).await;
    assert!(was_bootstrapped(world, bootstrapping) && !was_bootstrapped(world, joining));
    assert_eq!(world.lock().cluster(joining).replicas, 2);
    assert!(!unfinished(world));
}

#[tokio::test]
#[ignore = "long"]
async fn the_set_that_stopped_last_is_recovered_first() {
    for (own_hosts, other_hosts) in [
        ("db-0.db,db-1.db,other-0.other", "other-0.other"),
        ("db,other", "other"),
        ("db", "db"),
    ] {
        let mut other = continued_alone(other_hosts);
        other.scale(0);
        let world = World::with_clusters([left_gracefully(own_hosts), other]);
        let server = serve(&world, &Fates::default()).await;

        let election = played(&server, &["galera", "grastate", "db", "-y"], 4).await;
        let message = unwrapped(&election.stdout);
        assert!(message.contains("other-0 was not read"), "{message}");
        assert!(!message.contains("no known data"), "{message}");

        let chosen = ["galera", "bootstrap", "db-0", "-y", "--replicas", "2"];
        let chosen = played(&server, &chosen, 5).await;
        assert!(
            chosen.stdout.contains("--accept-data-loss=other-0:12-60"),
            "{}",
            chosen.stdout
        );

        if own_hosts.contains("other") {
            assert_recovers_from_the_other_set(&world, RECOVER_FROM_ZERO, "db").await;
        } else {
            let refused = played(&server, RECOVER_FROM_ZERO, 5).await;
            let advice = "wsrep_cluster_address of db contains other-0.other.shop";
            assert!(
                unwrapped(&refused.stdout).contains(advice),
                "{}",
                refused.stdout
            );

            let recovered = follow(&server, printed_commands(&refused)[0], 0).await;
            assert!(
                unwrapped(&recovered.stderr).contains("db-0 is at 11"),
                "{}",
                recovered.stderr
            );
            assert!(was_bootstrapped(&world, "other") && !was_bootstrapped(&world, "db"));
        }
    }
}

#[tokio::test]
async fn nothing_is_bootstrapped_while_another_set_is_primary() {
    let world = World::with_clusters([left_gracefully("db,other"), continued_alone("db,other")]);
    let server = serve(&world, &Fates::default()).await;

    let refused = played(&server, RECOVER_FROM_ZERO, 5).await;
    assert_eq!(
        printed_commands(&refused)[0],
        "kubectl scale statefulset db --replicas=2"
    );

    let accepting =
        "kubectl mariadb galera bootstrap db-0 --replicas 2 --accept-data-loss=other-0:after-11";
    let refused = follow(&server, accepting, 5).await;
    assert!(unwrapped(&refused.stdout).contains("other-0 is in a primary component"));

    played(&server, &["galera", "grastate", "db", "-y"], 5).await;
    assert!(!was_bootstrapped(&world, "db") && !unfinished(&world));
}

#[tokio::test]
async fn a_start_is_refused_if_another_set_was_bootstrapped_since_the_stop() {
    for is_running in [true, false] {
        let world = World::with_clusters([with_address("db", 2, "db,other")]);
        let server = serve(&world, &Fates::default()).await;
        played(&server, STOP, 0).await;

        let mut other = continued_alone("db,other");
        other.scale(u32::from(is_running));
        world.lock().clusters.push(other);

        let refused = played(&server, START, 5).await;
        assert!(refused.stdout.contains("MDB767") && refused.stdout.contains("other-0"));
        assert!(!was_bootstrapped(&world, "db") && !unfinished(&world));
    }
}

/// Both StatefulSets crash-loop, and the user begins with the one that turns out to be ahead.
#[tokio::test]
async fn after_a_crash_of_both_sets_the_most_advanced_member_is_bootstrapped() {
    let mut own = with_address("db", 2, "db,other");
    let mut other = with_address("other", 2, "db");
    own.as_galera().write(0, 5);
    for cluster in [&mut own, &mut other] {
        cluster.as_galera().kill(&[0, 1]);
        (0..2).for_each(|ordinal| cluster.crash_loop(ordinal));
    }
    // The last view of each contains members of the other.
    own.as_galera().add_outside_member();
    other.as_galera().add_outside_member();
    let world = World::with_clusters([own, other]);

    assert_recovers_from_the_other_set(&world, RECOVER, "other").await;
}

#[tokio::test]
async fn a_member_that_cannot_be_read_has_to_be_given_up_by_name() {
    let crashed_beside_another = || {
        let mut cluster = with_address("db", 2, "db");
        cluster.as_galera().add_outside_member();
        cluster.as_galera().kill(&[0, 1]);
        cluster.replicas = 0;
        (0..2).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
        cluster
    };

    for (cluster, loss) in [
        (left_gracefully("db,10.1.2.3"), "10.1.2.3:after-11"),
        (left_gracefully("db"), "unknown-member:after-11"),
        (crashed_beside_another(), "unknown-member:after-10"),
    ] {
        let world = World::with_clusters([cluster]);
        let server = serve(&world, &Fates::default()).await;

        let refused = played(&server, RECOVER_FROM_ZERO, 5).await;
        let command = printed_commands(&refused)[0];
        assert!(
            command.ends_with(&format!("--accept-data-loss={loss}")),
            "{command}"
        );
        assert!(!was_bootstrapped(&world, "db"));

        follow(&server, command, 0).await;
        assert!(was_bootstrapped(&world, "db"));
    }
}

#[tokio::test]
async fn ordinary_clusters_are_recovered() {
    let stopped_in_order = |hosts| {
        let mut cluster = with_address("db", 2, hosts);
        cluster.scale(0);
        cluster
    };
    let terminated_at_once = |hosts| {
        let mut cluster = left_gracefully(hosts);
        let grastate = cluster.as_galera().grastate_file(0);
        cluster.as_galera().write_grastate(1, &grastate);
        cluster
    };

    for (cluster, loses_nothing_known) in [
        (terminated_at_once("db-0.db,db-1.db,db-2.db,db-3.db"), true),
        (terminated_at_once("db.shop.svc.cluster.local"), true),
        (left_gracefully("db,garbd"), true),
        (stopped_in_order("db,retired.example.org"), false),
    ] {
        let world = World::with_clusters([cluster, SimCluster::galera("shop", "unrelated", 3)]);
        let server = serve(&world, &Fates::default()).await;

        let recovered = played(&server, RECOVER_FROM_ZERO, 0).await;
        let plan = unwrapped(&recovered.stderr);
        assert_eq!(
            plan.contains("No known data is lost"),
            loses_nothing_known,
            "{plan}"
        );
    }
}

#[tokio::test]
async fn a_member_that_left_first_is_not_bootstrapped_after_a_scale_in() {
    let mut cluster = SimCluster::galera("shop", "db", 2).with_controller(true);
    cluster.scale(0);
    cluster.as_galera().mark_unsafe(0);
    cluster.replicas = 1;
    cluster.as_galera().bootstrap(0, false);
    cluster.crash_loop(0);
    let world = World::with_clusters([cluster]);

    let refused = played(&serve(&world, &Fates::default()).await, RECOVER, 5).await;
    let message = unwrapped(&refused.stdout);
    assert!(
        message.contains("galera recover db --replicas 2"),
        "{message}"
    );
    assert!(!was_bootstrapped(&world, "db"));
}
