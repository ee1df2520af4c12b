//! `pvc list`.

use super::*;

const LIST: &[&str] = &["pvc", "list"];

#[tokio::test]
async fn every_pvc_is_listed_with_what_is_known_of_it() {
    let world = scaled_in();
    world.lock().cluster("db").volumes.other_claims = vec![
        standalone_claim("data-old-0", &json!({})),
        standalone_claim(
            "storage-gone-1",
            &json!({ "pvc.k8s.mariadb.com/role": "storage" }),
        ),
        standalone_claim(
            "data-pg-0",
            &json!({ "app.kubernetes.io/name": "postgresql" }),
        ),
        standalone_claim("uploads", &json!({})),
    ];
    insta::assert_snapshot!("list", shown(&world, LIST).await);
    insta::assert_snapshot!(
        "list_wide",
        shown(&world, &["pvc", "list", "db", "-o", "wide"]).await
    );
    assert!(world.lock().helpers.created.is_empty());
    let names = played(&world, &["pvc", "list", "db", "-o", "name"], 0)
        .await
        .stdout;
    assert_eq!(
        names.lines().last(),
        Some("persistentvolumeclaim/data-db-4"),
        "{names}"
    );
}

#[tokio::test]
async fn unused_volumes_are_read_after_a_question() {
    let world = scaled_in();
    world
        .lock()
        .cluster("db")
        .as_galera()
        .set_foreign_history(4, 90_000);
    insta::assert_snapshot!(
        "list_inspected",
        shown(&world, &["pvc", "list", "db", "--inspect", "-y"]).await
    );
    let kinds = world
        .lock()
        .helpers
        .created
        .iter()
        .filter(|job| job["metadata"]["name"] == "db-4-inspect")
        .count();
    assert_eq!((kinds, world.lock().helpers.created.len()), (1, 2));
    assert_nothing_is_left(&world);
    let (exit, json) = document(&world, &["pvc", "list", "db", "--inspect", "-y"]).await;
    assert_eq!(
        (
            exit,
            &json["items"][3]["verdict"],
            &json["items"][4]["verdict"]
        ),
        (0, &json!("mayGo"), &json!("keep"))
    );
    assert_eq!(
        json["items"][4]["position"],
        json!(format!("{FOREIGN}:90000"))
    );
    // Without a terminal; with the answer no; as a dry run.
    let before = world.lock().helpers.created.len();
    let (exit, json) = document(&world, &["pvc", "list", "db", "--inspect"]).await;
    assert_eq!(
        (exit, json["unread"].as_array().unwrap().len()),
        (5, 1),
        "{json:#}"
    );
    let server = world.serve().await;
    assert_eq!(
        run_at_terminal(&server, &["pvc", "list", "db", "--inspect"], "n\n")
            .await
            .exit_code,
        7
    );
    assert_eq!(
        document(
            &world,
            &["pvc", "list", "db", "--inspect", "--dry-run=server"]
        )
        .await
        .0,
        0
    );
    assert_eq!(world.lock().helpers.created.len(), before);
}

#[tokio::test]
async fn what_a_left_over_volume_is_worth_depends_on_the_members() {
    let world = scaled_in();
    world.lock().cluster("db").crash_loop(1);
    let (_, json) = document(&world, &["pvc", "list", "db", "--inspect", "-y"]).await;
    let verdict = &json["items"][3]["verdict"];
    let because = json["items"][3]["because"].as_str().unwrap();
    assert!(
        verdict == "keep" && because.contains("the cluster is not healthy"),
        "{because}"
    );
    // In use while its pod is crash-looping, and wanted without a pod.
    assert_eq!(json["items"][1]["verdict"], "inUse");
    world.lock().cluster("db").controller.is_active = false;
    world.lock().cluster("db").member(1).pod = PodState::Absent;
    let (_, json) = document(&world, &["pvc", "list", "db"]).await;
    assert_eq!(json["items"][1]["verdict"], "wanted");
}

#[tokio::test]
async fn a_cluster_that_is_gone_is_found_by_its_volumes() {
    let world = scaled_in();
    world.lock().cluster("db").volumes.other_claims = vec![
        standalone_claim("data-old-0", &json!({})),
        standalone_claim("data-old-1", &json!({})),
    ];
    world.lock().cluster("db").volumes.guest_pods =
        vec![("copy".to_owned(), "data-old-1".to_owned())];
    let (exit, json) = document(&world, &["pvc", "list", "old"]).await;
    assert_eq!(
        (exit, json["items"].as_array().unwrap().len()),
        (0, 2),
        "{json:#}"
    );
    assert_eq!(
        (
            &json["items"][0]["belongsBy"],
            &json["items"][1]["mountedBy"]
        ),
        (&json!("name"), &json!(["copy"]))
    );
    let nothing = played(&world, &["pvc", "list", "nothing"], 1).await;
    assert!(
        nothing
            .stderr
            .contains("there is no StatefulSet or Deployment nothing"),
        "{}",
        nothing.stderr
    );
}

/// Two clusters with the same name, and volumes of deleted clusters: each is judged by the members
/// in its own namespace.
#[tokio::test]
async fn the_pvcs_of_all_namespaces_take_as_many_requests_as_those_of_one() {
    let mut here = SimCluster::galera("shop", "db", 4).with_controller(false);
    here.scale(3);
    here.volumes.other_claims = vec![standalone_claim("data-old-0", &json!({}))];
    let world = World::with_clusters([
        here,
        SimCluster::replication("billing", "users", 2),
        SimCluster::galera("audit", "db", 3),
    ]);
    let text = shown(&world, &["pvc", "list", "-A"]).await;
    insta::assert_snapshot!("list_everywhere", text);
    let server = world.serve().await;
    let run = run_quickly(&server, &["pvc", "list", "--all-namespaces", "-o", "json"]).await;
    let json: Value = serde_json::from_str(&run.stdout).unwrap();
    let places: Vec<(&str, &str)> = json["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| {
            (
                item["namespace"].as_str().unwrap(),
                item["name"].as_str().unwrap(),
            )
        })
        .collect();
    assert_eq!(places.len(), 10, "{places:?}");
    assert_eq!(
        (places[0], places[3], places[9]),
        (
            ("audit", "data-db-0"),
            ("billing", "data-users-0"),
            ("shop", "data-old-0")
        )
    );
    assert!(
        json["namespace"].is_null() && run.exit_code == 0,
        "{json:#}"
    );
    assert_eq!(
        json["items"][8]["verdict"], "keep",
        "db of shop has three replicas"
    );
    let lists = |path: &str| {
        server
            .log()
            .render()
            .lines()
            .filter(|line| line.contains(path))
            .count()
    };
    assert_eq!(
        (
            lists("/persistentvolumeclaims"),
            lists("/persistentvolumes")
        ),
        (2, 1),
        "{}",
        server.log().render()
    );
    assert!(world.lock().helpers.created.is_empty());
    for args in [
        &["pvc", "list", "db", "-A"][..],
        &["pvc", "list", "-A", "--inspect"],
        &["pvc", "prune", "-A"],
    ] {
        assert_eq!(run_quickly(&server, args).await.exit_code, 2, "{args:?}");
    }
    let nothing = World::with_clusters([]);
    let text = shown(&nothing, &["pvc", "list", "-A"]).await;
    assert!(
        text.contains("No PVC of a MariaDB StatefulSet found in any namespace."),
        "{text}"
    );
}

#[tokio::test]
async fn missing_permissions_are_named() {
    let world = scaled_in();
    world.lock().denied_permissions = ["get persistentvolumes"].into();
    insta::assert_snapshot!(
        "list_without_volumes",
        shown(&world, &["pvc", "list", "db"]).await
    );
    world.lock().denied_permissions = ["list persistentvolumeclaims"].into();
    let run = played(&world, &["pvc", "list", "db"], 8).await;
    assert!(
        run.stderr.contains("list persistentvolumeclaims"),
        "{}",
        run.stderr
    );
    world.lock().denied_permissions = ["get pods/exec"].into();
    assert_eq!(document(&world, &["pvc", "list", "db"]).await.0, 8);
}
