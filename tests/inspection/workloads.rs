//! Deployments and bare pods beside StatefulSets: which cluster a name stands for, and which pods
//! are its members.

use futures::future::join_all;
use kubectl_mariadb::internal::cli::{MANUAL_PAGES, command_with_manual};
use serde_json::{Value, json};

use crate::support::program::{RunOutput, run_quickly, start_plugin};
use crate::support::server::FakeApiServer;
use crate::support::world::{PodState, SimCluster, World};

const POD: &str = "db-7d9c8b6f4-xkq20";

fn deployment(name: &str) -> SimCluster {
    SimCluster::deployment("shop", name)
}

fn stateful_set(name: &str) -> SimCluster {
    SimCluster::replication("shop", name, 1)
}

async fn serve(clusters: impl IntoIterator<Item = SimCluster>) -> FakeApiServer {
    World::with_clusters(clusters).serve().await
}

async fn run(server: &FakeApiServer, line: &str) -> RunOutput {
    let words = line.split_whitespace().chain(["--pod-timeout=30s"]);
    run_quickly(server, &words.collect::<Vec<_>>()).await
}

/// Both streams, without line breaks.
fn text_of(output: &RunOutput) -> String {
    let text = format!("{} {}", output.stdout, output.stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

async fn assert_says(server: &FakeApiServer, line: &str, exit_code: u8, words: &str) {
    let output = run(server, line).await;
    let text = text_of(&output);
    assert!(
        output.exit_code == exit_code && text.contains(words),
        "{line}: exit {}: {text}",
        output.exit_code
    );
}

/// The names of the pods by cluster, from a `status` that succeeds.
async fn members(server: &FakeApiServer, target: &str) -> Value {
    let output = run(server, &format!("status {target} -o json")).await;
    assert_eq!(output.exit_code, 0, "{target}: {}", text_of(&output));

    let document: Value = serde_json::from_str(&output.stdout).unwrap();
    let items = document["items"].as_array().cloned();
    let mut members = json!({});
    for cluster in items.unwrap_or_else(|| vec![document]) {
        let pods = cluster["pods"].as_array().unwrap().iter();
        members[cluster["name"].as_str().unwrap()] = pods.map(|pod| pod["name"].clone()).collect();
    }
    members
}

#[tokio::test]
async fn a_deployment_is_found_by_every_form_of_its_name() {
    let server = serve([deployment("db")]).await;
    let replaced_pod = "pod/db-5f6b7c8d9-zzzzz";
    for target in [
        "",
        "db",
        "deploy/db",
        "deployment.apps/db",
        POD,
        replaced_pod,
    ] {
        assert_eq!(
            members(&server, target).await,
            json!({"db": [POD]}),
            "{target}"
        );
    }
    assert_says(&server, "status db -o name", 0, "deployment.apps/db").await;

    let table = run(&server, "status db").await.stdout;
    let fits_terminal = table.lines().all(|line| line.chars().count() <= 80);
    assert!(fits_terminal, "{table}");
}

#[tokio::test]
async fn a_name_with_the_wrong_kind_is_not_found() {
    let server = serve([deployment("db"), stateful_set("ledger")]).await;
    for command in ["status", "restart --dry-run", "config show"] {
        for (target, error) in [
            ("sts/db", "there is no StatefulSet db"),
            ("deploy/ledger", "there is no Deployment ledger"),
            ("pod/db-0", "there is no "),
        ] {
            assert_says(&server, &format!("{command} {target}"), 1, error).await;
        }
    }
}

fn commands_with_a_target() -> Vec<&'static str> {
    let root = command_with_manual(80);
    let has_target = |name: &&str| {
        let command = name
            .split(' ')
            .try_fold(&root, |parent, word| parent.find_subcommand(word));
        command.is_some_and(|it| it.clone().render_usage().to_string().contains("[TARGET]"))
    };
    let commands = MANUAL_PAGES.iter().map(|page| page.command);
    let commands: Vec<_> = commands.filter(has_target).collect();
    assert!(commands.contains(&"pvc expand"), "{commands:?}");
    commands
}

/// Runs a command with the flags that it requires, in a world of its own.
async fn run_on(cluster: SimCluster, command: &str, target: &str) -> RunOutput {
    let server = serve([cluster]).await;
    let folder = server.dir().display();
    let flags = match command {
        "wait" => {
            // Its second check requires a clock that runs.
            let args = ["wait", target, "--for=healthy", "--pod-timeout=30s"];
            return start_plugin(&server, &args, false).wait_for_exit().await;
        }
        "backup schedule" => "--cron @daily --to pvc/nightly --size 1Gi --keep 7",
        "kill" => "--blockers",
        "password set" => "--client deploy/web",
        "sql" => "-e SELECT(1)",
        "scale" => "--replicas 1",
        "upgrade" => "--image mariadb:11.8.7",
        "pvc expand" => "--size 2Gi",
        "binlog purge" => "--keep 3d",
        "backup create" => &format!("--to {folder}/db.sql"),
        "report" => &format!("--to {folder}/report.tar.gz"),
        "restore" => "--from tests/fixtures/backups-dfa7c86/shop.sql.zst",
        _ => "",
    };
    run(&server, &format!("{command} {target} {flags}")).await
}

/// Asserts that every command finds the cluster `db` by `target`, and ends as it does for `db`.
async fn assert_every_command_accepts(cluster: fn(&str) -> SimCluster, target: &str) {
    let mut faults = Vec::new();
    for command in commands_with_a_target() {
        let runs = ["db", target, "pod/other-0"].map(|it| run_on(cluster("db"), command, it));
        let outputs = join_all(runs).await;
        let texts: Vec<_> = outputs.iter().map(text_of).collect();

        let is_not_found = |text: &String| {
            ["is no StatefulSet", "is no pod", "has no pod"]
                .iter()
                .any(|it| text.contains(it))
        };
        if outputs[0].exit_code != outputs[1].exit_code
            || texts.iter().map(is_not_found).ne([false, false, true])
        {
            faults.push((command, texts));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[tokio::test]
#[ignore = "sweep"]
async fn every_command_accepts_a_deployment() {
    assert_every_command_accepts(deployment, "deploy/db").await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn every_command_accepts_the_pod_of_a_deployment() {
    assert_every_command_accepts(deployment, &format!("pod/{POD}")).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn every_command_accepts_the_pod_of_a_stateful_set() {
    assert_every_command_accepts(stateful_set, "pod/db-0").await;
}

#[tokio::test]
async fn one_pod_does_not_confirm_a_change_of_all() {
    let server = serve([SimCluster::galera("shop", "db", 3)]).await;
    assert_says(&server, "stop pod/db-1 --yes", 2, "the cluster is db").await;
    assert_says(&server, "repair db-1 --yes", 1, "is a pod, not a cluster").await;
}

#[tokio::test]
async fn the_list_of_all_namespaces_has_every_kind() {
    let bare = SimCluster::bare_pod("lab", "scratch");
    let server = serve([deployment("db"), stateful_set("ledger"), bare]).await;
    assert_eq!(
        members(&server, "-A").await,
        json!({"db": [POD], "ledger": ["ledger-0"], "scratch": ["scratch"]})
    );
}

#[tokio::test]
async fn a_watch_follows_a_deployment_to_its_next_pod() {
    for target in ["deploy/db", "-A"] {
        let world = World::with_clusters([deployment("db"), stateful_set("db")]);
        let server = world.serve().await;
        let watch = start_plugin(&server, &["status", target, "-w", "-o", "jsonl"], false);
        watch
            .wait_for_output(&format!("{POD} is the only server"))
            .await;
        watch.wait_for_output(r#""name":"db-deployment""#).await;

        world.lock().clusters[0].member(0).pod_recreations = 1;
        watch
            .wait_for_output("db-7d9c8b6f4-xkq21 is the only server")
            .await;

        watch.close_stdout();
        world.lock().clusters[0].member(0).pod = PodState::Absent;
        watch.wait_for_exit().await;
    }
}

#[tokio::test]
async fn a_stateful_set_keeps_a_name_that_a_deployment_also_has() {
    let server = serve([deployment("db"), stateful_set("db")]).await;
    for target in ["db", "sts/db", "pod/db-0"] {
        assert_eq!(
            members(&server, target).await,
            json!({"db": ["db-0"]}),
            "{target}"
        );
    }
    for target in ["deploy/db", "db-deployment", POD] {
        assert_eq!(
            members(&server, target).await,
            json!({"db-deployment": [POD]}),
            "{target}"
        );
    }
    assert_eq!(
        members(&server, "").await,
        json!({"db": ["db-0"], "db-deployment": [POD]})
    );

    assert_says(&server, "restart deploy/db --dry-run -o wide", 0, POD).await;
}

#[tokio::test]
async fn an_evicted_pod_is_no_member() {
    let world = World::with_clusters([deployment("db")]);
    let mut evicted = deployment("db").pods().remove(0);
    evicted["metadata"]["name"] = json!("db-7d9c8b6f4-bbbbb");
    evicted["metadata"]["uid"] = json!("uid-evicted");
    evicted["status"] = json!({"phase": "Failed", "reason": "Evicted"});
    world.lock().other_pods.push(evicted);

    let server = world.serve().await;
    for target in ["db", "-A"] {
        assert_eq!(members(&server, target).await, json!({"db": [POD]}));
    }
    assert_says(&server, "restart db --dry-run -o wide", 0, POD).await;
}

#[tokio::test]
async fn a_deployment_with_a_longer_name_and_the_same_labels_keeps_its_pods() {
    let server = serve([deployment("db"), deployment("db-test")]).await;
    let other = "db-test-7d9c8b6f4-xkq20";
    assert_eq!(members(&server, "db").await, json!({"db": [POD]}));
    assert_eq!(members(&server, other).await, json!({"db-test": [other]}));
    assert_eq!(
        members(&server, "").await,
        json!({"db": [POD], "db-test": [other]})
    );
}

#[tokio::test]
async fn a_bare_pod_is_read_and_backed_up_but_not_stopped() {
    // Its name has the form of a StatefulSet's pod.
    let server = serve([SimCluster::bare_pod("shop", "lab-1"), deployment("db")]).await;
    for target in ["lab-1", "pod/lab-1"] {
        assert_eq!(members(&server, target).await, json!({"lab-1": ["lab-1"]}));
    }
    let backup = format!(
        "backup create lab-1 --to {}/lab.sql",
        server.dir().display()
    );
    assert_says(&server, &backup, 0, "lab.sql").await;

    for command in ["restart", "stop", "upgrade --image mariadb:11.8.7"] {
        let line = format!("{command} lab-1 --dry-run");
        assert_says(&server, &line, 5, "creates the pod again").await;
    }
}

#[tokio::test]
async fn stateful_sets_require_no_permission_for_deployments() {
    let world = World::with_clusters([deployment("db"), stateful_set("ledger")]);
    world.lock().denied_permissions =
        ["get deployments", "list deployments", "watch deployments"].into();
    let server = world.serve().await;

    for target in ["", "-A", "ledger", "ledger-0", "pod/ledger-0"] {
        assert_eq!(
            members(&server, target).await,
            json!({"ledger": ["ledger-0"]}),
            "{target}"
        );
    }
    assert_says(&server, "status -A", 0, "deployments").await;
    assert_says(&server, "status db", 1, "may not get deployments").await;
    assert_says(
        &server,
        "status deploy/db",
        8,
        "permission to get deployments",
    )
    .await;

    let watch = start_plugin(&server, &["status", "-A", "-w"], false);
    watch.wait_for_output("ledger-0 is the only server").await;
    watch.close_stdout();
    world.lock().cluster("ledger").member(0).pod = PodState::Absent;
    watch.wait_for_exit().await;
}

#[tokio::test]
async fn without_a_terminal_the_only_stateful_set_is_the_default() {
    let command = "restart --dry-run -o wide";
    let mixed = serve([deployment("db"), stateful_set("ledger")]).await;
    assert_says(&mixed, command, 0, "ledger-0").await;

    assert_says(&serve([deployment("db")]).await, command, 0, POD).await;

    let two = serve([deployment("db"), deployment("wiki")]).await;
    assert_says(&two, command, 2, "several clusters: db, wiki").await;
}
