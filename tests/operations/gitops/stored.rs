//! The pauses that release 368ead8d left on a single server: every later release shows them, and
//! ends them exactly.

use super::*;

/// Reads a fixture, with the namespace and the images of the model cluster.
fn read_fixture(name: &str) -> Value {
    let mut text =
        std::fs::read_to_string(format!("tests/fixtures/journals/368ead8d/{name}.json")).unwrap();
    for (recorded, simulated) in [
        ("under-argo", "shop"),
        ("under-flux", "shop"),
        ("bed.local/mariadb:11.8", OLD),
        ("bed.local/mariadb:10.11.18", OLD),
        ("bed.local/mariadb:10.11.19", NEWER),
        ("db-5cc8b75b48", "db-1"),
        (
            "sha256:18a033edc6bc3593d5e49ac2a2dd91448943626fe5be789bba3f315ee1b254c1",
            "sha256:1",
        ),
    ] {
        text = text.replace(recorded, simulated);
    }
    serde_json::from_str(&text).unwrap()
}

fn single_server() -> SimCluster {
    SimCluster::replication("shop", "db", 1).with_controller(true)
}

fn with_journal(name: &str, cluster: SimCluster) -> SharedWorld {
    let world = World::with_clusters([cluster]);
    let mut journal = read_fixture(name);
    journal["data"]["setUid"] = json!("uid-shop-db");
    world.lock().config_maps.create("shop", journal);
    world
}

impl Site {
    /// Replaces the cluster, and takes the journal and the paused objects from the fixture.
    fn with_released_pause(mut self, name: &str, mut cluster: SimCluster) -> Self {
        cluster.controller.labels = self.world.lock().cluster("db").controller.labels.take();
        self.world = with_journal(name, cluster);
        self.tool().replicas_in_git = 1;

        let list = read_fixture(&format!("{name}.objects"));
        for paused in list["items"].as_array().unwrap() {
            let metadata = &paused["metadata"];
            let mut tool = self.tool();
            let object = tool
                .objects
                .get_mut(metadata["name"].as_str().unwrap())
                .unwrap();
            object["spec"] = paused["spec"].clone();
            if let Some(annotations) = metadata.get("annotations") {
                object["metadata"]["annotations"] = annotations.clone();
            }
        }
        self
    }
}

async fn assert_shown(server: &FakeApiServer, texts: &[&str]) {
    let shown = played(server, &["operation", "show", "db"], 0).await.stdout;
    assert!(texts.iter().all(|it| shown.contains(it)), "{shown}");
}

fn killed_stop() -> Site {
    let mut cluster = single_server();
    cluster.scale_from_outside(0);
    Site::argo().with_released_pause("argo-stop", cluster)
}

#[track_caller]
fn assert_writable_without_pause(site: &Site) {
    assert!(!unfinished(&site.world));
    assert!(
        !site
            .world
            .lock()
            .cluster("db")
            .as_replication()
            .has_no_writable_server()
    );
    site.assert_undone_without_revert();
}

#[tokio::test]
async fn a_killed_stop_is_resumed_and_its_pause_ends_with_the_start() {
    let site = killed_stop();
    let server = site.serve(&Fates::default()).await;
    assert_shown(&server, &["stop", "operation resume db", "argocd/shop"]).await;

    played(&server, RESUME, 0).await;
    assert!(!unfinished(&site.world) && !site.tool().is_active("shop"));
    assert_eq!(site.world.lock().cluster("db").replicas, 0);

    played(&server, START, 0).await;
    assert_writable_without_pause(&site);
}

#[tokio::test]
async fn a_killed_stop_is_aborted_with_its_pause() {
    let site = killed_stop();
    played(&site.serve(&Fates::default()).await, ABORT, 0).await;
    assert_writable_without_pause(&site);
}

#[tokio::test]
async fn the_pause_after_an_upgrade_lasts_until_the_commit() {
    let mut cluster = single_server();
    NEWER.clone_into(&mut cluster.image);
    let site = Site::flux().with_released_pause("flux-upgraded", cluster);
    let server = site.serve(&Fates::default()).await;
    assert_shown(&server, &["paused by this plugin: Flux", "upgrade"]).await;

    played(&server, COMMITTED, 5).await;
    assert!(!site.tool().is_active("shop"));

    site.commit(NEWER);
    played(&server, COMMITTED, 0).await;
    assert_writable_without_pause(&site);
}
