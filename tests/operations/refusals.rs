//! What is refused, before anything is touched or in the middle.

use serde_json::json;

use super::*;
use crate::support::world::PodState;

#[tokio::test]
async fn members_that_are_not_all_synced_are_not_stopped() {
    let mut broken = cluster(false);
    broken.as_galera().disconnect(1);
    let world = World::with_clusters([broken]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, STOP, 5).await;
    insta::assert_snapshot!("not_whole", run.snapshot_text(&server));
    assert_eq!(standing(&world).0, 3);
}

#[tokio::test]
async fn others_that_write_the_set_are_named() {
    let mut argo = cluster(false);
    argo.controller.labels = json!({ "argocd.argoproj.io/instance": "shop" });
    let world = World::with_clusters([argo]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "gitops",
        played(&server, STOP, 5).await.snapshot_text(&server)
    );
    played(&server, &["stop", "db", "-y", "--gitops-paused"], 0).await;
    let scaled = World::with_clusters([cluster(false)]);
    let target = json!({ "kind": "StatefulSet", "name": "db" });
    scaled.lock().horizontal_autoscalers = vec![
        json!({ "metadata": { "name": "by-load" }, "spec": { "scaleTargetRef": target } }),
        json!({ "metadata": { "name": "keda-hpa-shop", "ownerReferences": [{ "kind": "ScaledObject", "name": "shop" }] },
            "spec": { "scaleTargetRef": target } }),
        json!({ "metadata": { "name": "web" }, "spec": { "scaleTargetRef": { "kind": "StatefulSet", "name": "web" } } }),
    ];
    scaled.lock().vertical_autoscalers = vec![
        json!({ "metadata": { "name": "sizes" }, "spec": { "targetRef": target } }),
        json!({ "metadata": { "name": "advice" }, "spec": { "targetRef": target, "updatePolicy": { "updateMode": "Off" } } }),
    ];
    let server = serve(&scaled, &Fates::default()).await;
    insta::assert_snapshot!(
        "autoscaled",
        played(&server, STOP, 5).await.snapshot_text(&server)
    );
}

#[tokio::test]
async fn a_second_cluster_is_stopped_at_once() {
    let world = stopped(false, false).await;
    world.lock().cluster("db").controller.stray_bootstrapper = Some(1);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, START, 5).await;
    assert!(run.stdout.contains("MDB717"), "{}", run.stdout);
    assert_eq!(
        standing(&world),
        (0, 1, false, vec![vec![0]]),
        "only the pod that bootstrapped it is stopped"
    );
}

#[tokio::test]
async fn a_bootstrap_node_that_ends_is_not_started_again_blindly() {
    let world = stopped(false, false).await;
    world.lock().cluster("db").controller.bootstrap_node_fails = true;
    let server = serve(&world, &Fates::default()).await;
    let changed = played(&server, START, 5).await;
    assert!(
        changed.stdout.contains("MDB719") && changed.stdout.contains("discard the election"),
        "{}",
        changed.stdout
    );
    // Read and elected again, as requested; and the new bootstrap node ends as well.
    let run = played(&server, RESUME, 5).await;
    let text = without_waits(&run.snapshot_text(&server));
    insta::assert_snapshot!("bootstrap_node_ends_always", text);
}

#[tokio::test]
async fn files_that_changed_since_the_stop_are_noticed() {
    let world = stopped(false, false).await;
    world.lock().cluster("db").member(0).grastate_override = Some(
        "version: 2.1\nuuid: 2ec812f1-e4f6-11f1-ad8a-000000000001\nseqno: -1\nsafe_to_bootstrap: 0\n",
    );
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, START, 5).await;
    assert!(run.stdout.contains("MDB715"), "{}", run.stdout);
    assert!(world.lock().cluster("db").bootstrap_pod().is_none());
}

/// Another client changes the set between the check and the dry run of the plan: the set is checked
/// again.
#[tokio::test]
async fn a_set_that_changes_before_the_dry_run_is_checked_again() {
    for (changes, exit) in [(1, 0), (u32::MAX, 1)] {
        let world = World::with_clusters([cluster(false)]);
        let outside = world.clone();
        let left = Mutex::new(changes);
        let server = FakeApiServer::start(move |request| {
            let mut left = left.lock().unwrap();
            if *left > 0 && request.method == "PATCH" && request.path.contains("/statefulsets/") {
                *left -= 1;
                outside.lock().cluster("db").controller.generation += 1;
            }
            drop(left);
            outside.respond(request)
        })
        .await;
        let run = played(&server, STOP, exit).await;
        assert_eq!(
            standing(&world),
            if exit == 0 { down() } else { runs(false) },
            "{}",
            run.stderr
        );
        assert!(
            exit == 0 || run.stderr.contains("run the command again in a minute"),
            "{}",
            run.stderr
        );
    }
}

#[tokio::test]
async fn a_change_from_outside_stops_it_and_is_not_overwritten() {
    let world = World::with_clusters([cluster(false)]);
    let outside = world.clone();
    let server = FakeApiServer::start(move |request| {
        let answer = outside.respond(request);
        let mut world = outside.lock();
        let cluster = world.cluster("db");
        if cluster.replicas == 2 && !cluster.is_terminating(2) {
            cluster.scale_from_outside(3);
        }
        drop(world);
        answer
    })
    .await;
    let run = played(&server, STOP, 5).await;
    assert!(run.stdout.contains("MDB712"), "{}", run.stdout);
    assert_eq!(standing(&world).0, 3);
    drop(server);
    let server = serve(&world, &Fates::default()).await;
    played(&server, ABORT, 0).await;
    assert!(!unfinished(&world));
    assert_eq!(standing(&world).0, 3);
}

#[tokio::test]
async fn a_controller_that_does_nothing_is_waited_for_and_then_the_change_is_reverted() {
    let world = World::with_clusters([cluster(false)]);
    world.lock().cluster("db").controller.is_down = true;
    let server = serve(&world, &Fates::default()).await;
    let run = run_until_timeout(&server, &["stop", "db", "-y"]).await;
    assert!(
        run.stdout.contains("operation resume db") && run.stdout.contains("operation abort db"),
        "{}",
        run.stdout
    );
    assert_eq!(standing(&world).0, 3, "the change would take effect later");
    world.lock().cluster("db").controller.is_down = false;
    played(&server, RESUME, 0).await;
    assert_eq!(standing(&world), (0, 0, false, vec![]));
}

#[tokio::test]
async fn another_image_is_no_start_but_an_upgrade() {
    let world = stopped(false, false).await;
    world.lock().cluster("db").image = "mariadb:12.0".to_owned();
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "image_changed",
        played(&server, START, 5).await.snapshot_text(&server)
    );
}

#[tokio::test]
async fn volumes_that_go_with_their_pods_are_not_left_alone() {
    let mut doomed = cluster(false);
    doomed.member(2).is_claim_deleted = true;
    let world = World::with_clusters([doomed]);
    let server = serve(&world, &Fates::default()).await;
    let run = played(&server, STOP, 5).await;
    assert!(run.stdout.contains("MDB709"), "{}", run.stdout);
    world.lock().cluster("db").member(2).is_claim_deleted = false;
    world
        .lock()
        .denied_permissions
        .insert("list persistentvolumeclaims");
    let run = played(&server, STOP, 8).await;
    assert!(
        run.stderr.contains("list persistentvolumeclaims"),
        "an unknown state is not a good one: {}",
        run.stderr
    );
    assert_eq!(standing(&world), runs(false));
}

/// Another client reverts the set in the middle: its change is not overwritten.
#[tokio::test]
async fn a_set_that_deletes_volumes_again_is_not_scaled_in_further() {
    let mut deleting = cluster(true);
    deleting.controller.deletes_claims = true;
    let world = World::with_clusters([deleting]);
    let outside = world.clone();
    let server = FakeApiServer::start(move |request| {
        let answer = outside.respond(request);
        let mut world = outside.lock();
        let cluster = world.cluster("db");
        if cluster.replicas == 2
            && cluster.members[&2].pod == PodState::Absent
            && !cluster.controller.deletes_claims
        {
            cluster.controller.deletes_claims = true;
            cluster.controller.generation += 1;
        }
        drop(world);
        answer
    })
    .await;
    let run = played(&server, STOP, 5).await;
    assert!(
        run.stdout.contains("MDB712") && run.stdout.contains("whenScaled: Delete"),
        "{}",
        run.stdout
    );
    assert_eq!(standing(&world).0, 2);
}
