//! `can-stop`, the whole program against the model world.

use crate::support::program::{RunOutput, start_plugin};
use crate::support::world::{PodState, SharedWorld, SimCluster, World};

async fn asked(world: &SharedWorld, args: &[&str]) -> RunOutput {
    let server = world.serve().await;
    start_plugin(&server, &[&["can-stop"], args].concat(), false)
        .wait_for_exit()
        .await
}

fn galera(change: impl FnOnce(&mut SimCluster)) -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 3);
    change(&mut cluster);
    World::with_clusters([cluster])
}

#[tokio::test]
async fn a_yes_takes_two_checks() {
    let run = asked(&galera(|_| {}), &["pod/db-1"]).await;
    assert_eq!(
        (run.exit_code, run.stderr.as_str()),
        (
            0,
            "the first check allows it; the second one follows in 8 s\n"
        ),
        "{}",
        run.stdout
    );
    insta::assert_snapshot!("yes", run.stdout);
}

#[tokio::test]
async fn a_no_takes_one() {
    let run = asked(
        &galera(|cluster| cluster.as_galera().disconnect(0)),
        &["db-1"],
    )
    .await;
    assert_eq!((run.exit_code, run.stderr.as_str()), (5, ""));
    insta::assert_snapshot!("no", run.stdout);
    let budget = asked(
        &galera(|cluster| cluster.disruptions_allowed = 0),
        &["db-1"],
    )
    .await;
    assert!(
        budget.exit_code == 5
            && budget
                .stdout
                .contains("PodDisruptionBudget db allows no disruption now"),
        "{}",
        budget.stdout
    );
    let primary = asked(
        &World::with_clusters([SimCluster::replication("shop", "users", 3)]),
        &["users-0", "-o", "json"],
    )
    .await;
    let document: serde_json::Value = serde_json::from_str(&primary.stdout).unwrap();
    assert_eq!(
        (primary.exit_code, document["answer"].as_str()),
        (5, Some("no"))
    );
    assert_eq!(document["clusters"][0]["pods"][0]["role"], "primary");
}

#[tokio::test]
async fn all_clusters_of_a_node_must_agree() {
    // Every first pod is on n1: a Galera member, the primary of a set, and a pod that is down
    // already.
    let mut down = SimCluster::galera("bank", "ledger", 3);
    down.as_galera().stop(0);
    down.member(0).pod = PodState::Waiting {
        reason: "CrashLoopBackOff",
        message: "",
    };
    let world = World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("shop", "users", 2),
        down,
    ]);
    let run = asked(&world, &["--node", "n1"]).await;
    assert_eq!(run.exit_code, 5);
    insta::assert_snapshot!("node", run.stdout);
    let zone = asked(&world, &["--zone", "zone-n1", "-o", "name"]).await;
    assert_eq!((zone.exit_code, zone.stdout.as_str()), (5, ""));
    let one = asked(&world, &["--node", "n1", "-n", "bank"]).await;
    assert_eq!(one.exit_code, 0, "{}", one.stdout);
    assert!(
        one.stdout.contains("only namespace bank was checked"),
        "{}",
        one.stdout
    );
}

#[tokio::test]
async fn unknown_names_and_missing_permissions() {
    let world = galera(|_| {});
    world
        .lock()
        .denied_permissions
        .extend(["list poddisruptionbudgets", "get persistentvolumes"]);
    for (args, exit, says) in [
        (
            &["db-7"][..],
            1,
            "there is no pod db-7 of a MariaDB server in namespace shop",
        ),
        (&["web"], 1, "there is no pod web of a MariaDB server"),
        (&["--node", "n9"], 1, "there is no node n9"),
        (
            &["--zone", "moon"],
            1,
            "no node has the label topology.kubernetes.io/zone=moon",
        ),
        (&["sts/db"], 2, "'sts' is no pod: give POD or pod/NAME"),
        (&[], 2, "Usage: kubectl mariadb can-stop"),
        (&["db-0", "--node", "n1"], 2, "cannot be used with"),
    ] {
        let run = asked(&world, args).await;
        assert_eq!(
            run.exit_code, exit,
            "{args:?}: {}{}",
            run.stdout, run.stderr
        );
        assert!(run.stderr.contains(says), "{args:?}: {}", run.stderr);
    }
    let without_exec = galera(|_| {});
    without_exec.lock().denied_permissions = ["get pods/exec"].into();
    let (run, forbidden) = tokio::join!(asked(&world, &["db-1"]), asked(&without_exec, &["db-1"]));
    assert_eq!(run.exit_code, 0, "{}", run.stdout);
    assert!(
        run.stdout
            .contains("? whether a PodDisruptionBudget allows it: you may not list"),
        "{}",
        run.stdout
    );
    assert_eq!(forbidden.exit_code, 8);
}
