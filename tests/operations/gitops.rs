//! Operations under imitations of Argo CD and Flux, which revert changes after every request.

mod role;
mod stored;

use std::collections::BTreeMap;

use futures::stream::{self, StreamExt as _};
use serde_json::{Value, json};

use super::upgrade::{NEWER, OLD, UPGRADE};
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};

const COMMITTED: &[&str] = &["operation", "resume", "db", "--committed", "-y"];
const AUTOMATED: &str = "/spec/syncPolicy/automated";

/// `shop` applies the cluster. With Argo CD, `root` applies `set`, which generates `shop`.
struct Tool {
    objects: BTreeMap<&'static str, Value>,
    in_git: BTreeMap<&'static str, Value>,
    image_in_git: &'static str,
    replicas_in_git: u32,
    revert_count: usize,
    is_read_only: bool,
}

#[derive(Clone)]
struct Site {
    world: SharedWorld,
    tool: Arc<Mutex<Tool>>,
}

impl Site {
    fn flux() -> Self {
        let labels = json!({"kustomize.toolkit.fluxcd.io/name": "shop", "kustomize.toolkit.fluxcd.io/namespace": "argocd"});
        Self::new(
            labels,
            vec![
                (
                    "shop",
                    json!({"spec": {"sourceRef": {"kind": "GitRepository", "name": "repo"}}, "status": {"lastAppliedRevision": "1"}}),
                ),
                ("repo", json!({"status": {"artifact": {"revision": "1"}}})),
            ],
        )
    }

    fn argo() -> Self {
        let policy = json!({"syncPolicy": {"automated": {"prune": true, "selfHeal": true}, "syncOptions": ["CreateNamespace=true"]}});
        let tracked_by = |name: &str| json!({"argocd.argoproj.io/instance": name});
        Self::new(
            tracked_by("shop"),
            vec![
                (
                    "shop",
                    json!({"metadata": {"ownerReferences": [{"kind": "ApplicationSet", "name": "set"}]}, "spec": policy}),
                ),
                (
                    "set",
                    json!({"metadata": {"labels": tracked_by("root")}, "spec": {"ignoreApplicationDifferences": [{"jsonPointers": ["/spec/info"]}]}}),
                ),
                (
                    "root",
                    json!({"metadata": {"labels": tracked_by("root")}, "spec": policy}),
                ),
            ],
        )
    }

    fn new(labels: Value, objects: Vec<(&'static str, Value)>) -> Self {
        let mut cluster = cluster(false);
        cluster.controller.labels = labels;
        let mut objects = BTreeMap::from_iter(objects);
        for (name, object) in &mut objects {
            json_patch::merge(
                object,
                &json!({"metadata": {"name": name, "namespace": "argocd", "annotations": {}}}),
            );
        }
        let tool = Tool {
            in_git: objects.clone(),
            objects,
            image_in_git: OLD,
            replicas_in_git: 3,
            revert_count: 0,
            is_read_only: false,
        };
        Self {
            world: World::with_clusters([cluster]),
            tool: Arc::new(Mutex::new(tool)),
        }
    }

    fn tool(&self) -> std::sync::MutexGuard<'_, Tool> {
        self.tool.lock().unwrap()
    }

    async fn serve(&self, fates: &Fates) -> FakeApiServer {
        let (site, fates) = (self.clone(), fates.clone());
        FakeApiServer::start(move |request| {
            let mut counted = fates.0.lock().unwrap();
            if counted.dead {
                return FakeResponse::error(401, "Unauthorized");
            }
            counted.dead = counted.fate_of(request).is_some();
            site.respond(request)
        })
        .await
    }

    fn respond(&self, request: &Request) -> FakeResponse {
        let mut tool = self.tool();
        let response = tool
            .respond(request)
            .unwrap_or_else(|| self.world.respond(request));
        tool.sync(&self.world);
        response
    }

    fn commit(&self, image: &'static str) {
        let tool = &mut *self.tool();
        tool.image_in_git = image;
        for objects in [&mut tool.objects, &mut tool.in_git] {
            objects.insert("repo", json!({"status": {"artifact": {"revision": image}}}));
        }
    }

    #[track_caller]
    fn assert_undone_without_revert(&self) {
        let tool = self.tool();
        assert_eq!((&tool.objects, tool.revert_count), (&tool.in_git, 0));
    }
}

impl Tool {
    fn respond(&mut self, request: &Request) -> Option<FakeResponse> {
        let name = request
            .path
            .split_once("/namespaces/argocd/")?
            .1
            .rsplit('/')
            .next()?;
        let object = self.objects.get_mut(name)?;
        if request.method == "PATCH" && self.is_read_only {
            return Some(FakeResponse::error(
                403,
                "User \"eve\" cannot patch resource",
            ));
        }
        if request.method == "PATCH" && request.query_param("dryRun").is_none() {
            // A parent Kustomization would remove such fields.
            assert!(
                !request
                    .query_param("fieldManager")
                    .unwrap()
                    .starts_with("kubectl")
            );
            json_patch::merge(object, &serde_json::from_slice(&request.body).unwrap());
        }
        Some(FakeResponse::Json(object.clone()))
    }

    fn is_active(&self, name: &str) -> bool {
        self.objects.get(name).is_some_and(|it| {
            it.pointer(AUTOMATED).is_some()
                || (it["spec"]["sourceRef"].is_object() && it["spec"]["suspend"] != true)
        })
    }

    fn sync(&mut self, world: &SharedWorld) {
        if self.is_active("root") {
            self.objects.insert("set", self.in_git["set"].clone());
        }
        if self
            .objects
            .get("set")
            .is_some_and(|it| !it.to_string().contains(AUTOMATED))
        {
            self.objects.insert("shop", self.in_git["shop"].clone());
        }
        let mut world = world.lock();
        let cluster = world.cluster("db");
        if self.is_active("shop")
            && (cluster.replicas, &*cluster.image) != (self.replicas_in_git, self.image_in_git)
        {
            self.revert_count += 1;
            assert!(
                cluster.image == self.image_in_git || cluster.partition == self.replicas_in_git,
                "a pod gets the old image"
            );
            (cluster.replicas, cluster.image) =
                (self.replicas_in_git, self.image_in_git.to_owned());
        }
    }
}

#[tokio::test]
async fn a_restart_needs_no_pause() {
    let site = Site::argo();
    site.tool().is_read_only = true;
    played(
        &site.serve(&Fates::default()).await,
        &["restart", "db", "-y"],
        0,
    )
    .await;
    site.assert_undone_without_revert();
}

#[tokio::test]
async fn the_pause_holds_from_stop_to_start_and_is_undone_exactly() {
    for site in [Site::argo(), Site::flux()] {
        let server = site.serve(&Fates::default()).await;
        played(&server, STOP, 0).await;
        let refused = played(&server, COMMITTED, 5).await;
        assert!(
            refused.stdout.contains("mariadb start db"),
            "{}",
            refused.stdout
        );
        assert_eq!(standing(&site.world), down());

        played(&server, START, 0).await;
        assert_eq!(standing(&site.world), runs(false));
        site.assert_undone_without_revert();
    }
}

#[tokio::test]
async fn an_upgrade_stays_paused_until_its_image_is_committed() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    let is_reminded = async || {
        played(&server, &["status", "db"], 0)
            .await
            .stdout
            .contains("MDB197")
    };

    insta::assert_snapshot!(
        "lines_to_commit",
        played(&server, UPGRADE, 0)
            .await
            .stdout
            .split_once("The pause")
            .unwrap()
            .1
            .split_once('→')
            .unwrap()
            .0
    );
    assert!(is_reminded().await);
    played(&server, COMMITTED, 5).await;
    let shown = played(&server, &["operation", "show", "db"], 0)
        .await
        .stdout;
    assert!(shown.contains("paused by this plugin: Flux"), "{shown}");

    site.commit(NEWER);
    played(&server, RESUME, 5).await;
    played(&server, COMMITTED, 0).await;
    assert!(!is_reminded().await);
    site.assert_undone_without_revert();
}

#[tokio::test]
async fn a_sync_that_reverts_the_image_is_undone_and_paused_again() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    played(&server, UPGRADE, 0).await;

    site.commit(OLD);
    played(&server, COMMITTED, 1).await;
    assert_eq!(site.world.lock().cluster("db").image, NEWER);
    assert_eq!(site.world.lock().cluster("db").partition, 0);
    assert!(!site.tool().is_active("shop"));
}

#[tokio::test]
async fn going_back_does_not_resume_because_the_first_change_may_be_committed() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    played(&server, UPGRADE, 0).await;
    site.commit(NEWER);

    played(&server, &["upgrade", "db", "--image", OLD, "-y"], 0).await;
    assert!(!site.tool().is_active("shop"));
}

#[tokio::test]
async fn a_pause_of_the_user_is_not_ended() {
    let site = Site::flux();
    site.tool().objects.get_mut("shop").unwrap()["spec"]["suspend"] = json!(true);
    let server = site.serve(&Fates::default()).await;
    played(&server, STOP, 0).await;
    played(&server, START, 0).await;
    assert!(!site.tool().is_active("shop"));
}

#[tokio::test]
async fn without_the_permission_the_commands_for_both_directions_are_printed() {
    let site = Site::argo();
    site.tool().is_read_only = true;
    let server = site.serve(&Fates::default()).await;
    insta::assert_snapshot!(
        "by_hand",
        played(&server, STOP, 5).await.snapshot_text(&server)
    );

    let refused = played(&server, &["stop", "db", "-y", "--as", "eve"], 5).await;
    let impersonating: Vec<&str> = refused
        .stdout
        .lines()
        .filter(|it| it.contains("--as"))
        .collect();
    assert_eq!(
        impersonating,
        ["   then → kubectl mariadb stop db --gitops-paused --as eve"]
    );
    assert_eq!(standing(&site.world), runs(false));
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_kill_at_any_change_leaves_no_pause_behind() {
    let counter = Fates::default();
    let server = Site::argo().serve(&counter).await;
    played(&server, STOP, 0).await;
    played(&server, START, 0).await;

    let killed_at = async |number| {
        let site = Site::argo();
        let dying = site
            .serve(&Fates::new(Of::Changes, Some((number, Fate::Dies))))
            .await;
        run_quickly(&dying, STOP).await;
        run_quickly(&dying, START).await;

        let server = site.serve(&Fates::default()).await;
        if unfinished(&site.world) {
            played(&server, RESUME, 0).await;
        }
        played(&server, START, 0).await;
        played(&server, RESUME, 0).await;
        site.assert_undone_without_revert();
    };
    stream::iter(interruption_points(counter.count()))
        .for_each_concurrent(CONCURRENT_RUNS, killed_at)
        .await;
}

#[tokio::test]
async fn the_reminder_does_not_displace_the_repair_of_a_fault() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    played(&server, UPGRADE, 0).await;

    site.world.lock().cluster("db").as_galera().disconnect(1);
    let status = played(&server, &["status", "db"], 3).await.stdout;
    assert!(
        status.contains("MDB197") && !status.contains("operation resume"),
        "{status}"
    );
}

#[tokio::test]
async fn a_commit_that_cannot_be_applied_does_not_end_the_pause() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    played(&server, UPGRADE, 0).await;

    site.commit(NEWER);
    site.tool().objects.get_mut("shop").unwrap()["status"]["conditions"] =
        json!([{"type": "Ready", "status": "False", "message": "MalformedYAML"}]);
    assert!(
        played(&server, COMMITTED, 1)
            .await
            .stdout
            .contains("MalformedYAML")
    );
    assert!(!site.tool().is_active("shop"));
}

#[tokio::test]
#[ignore = "sweep"]
async fn the_old_image_reaches_no_pod_if_the_resume_is_killed() {
    // The journal, the hold, the resume, the image, the pause.
    for number in 1..=5 {
        let site = Site::flux();
        let server = site.serve(&Fates::default()).await;
        played(&server, UPGRADE, 0).await;
        site.commit(OLD);
        let dying = site
            .serve(&Fates::new(Of::Changes, Some((number, Fate::Dies))))
            .await;
        run_quickly(&dying, COMMITTED).await;

        played(&server, ABORT, 0).await;
        assert!(!site.tool().is_active("shop"));
        let mut world = site.world.lock();
        let cluster = world.cluster("db");
        assert_eq!((&*cluster.image, cluster.partition), (NEWER, 0));
    }
}

#[tokio::test]
async fn a_second_resume_does_not_release_the_pods_before_a_sync() {
    let site = Site::flux();
    let server = site.serve(&Fates::default()).await;
    played(&server, UPGRADE, 0).await;
    site.commit(NEWER);
    site.tool().objects.get_mut("shop").unwrap()["status"]["conditions"] =
        json!([{"type": "Ready", "status": "False", "message": "MalformedYAML"}]);
    let dying = site
        .serve(&Fates::new(Of::Changes, Some((3, Fate::Dies))))
        .await;
    run_quickly(&dying, COMMITTED).await;
    assert!(site.tool().is_active("shop"));

    played(&server, RESUME, 1).await;
    assert!(!site.tool().is_active("shop"));
}
