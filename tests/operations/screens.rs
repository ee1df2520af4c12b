//! Messages of stop, start and the `operation` commands.

use super::*;
use crate::support::program::start_with_prompts;
use crate::support::world::tables::render_dump;

#[tokio::test]
async fn messages_of_stop_and_start() {
    let mut deleting = cluster(true);
    deleting.controller.deletes_claims = true;
    let world = World::with_clusters([deleting]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "dry_run",
        played(&server, &["stop", "db", "--dry-run=server"], 0)
            .await
            .snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "no_terminal",
        played(&server, &["stop", "db"], 5)
            .await
            .snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "nothing_to_resume",
        played(&server, RESUME, 0).await.snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "start_of_what_runs",
        played(&server, START, 0).await.snapshot_text(&server)
    );
    let run = played(&server, STOP, 0).await;
    insta::assert_snapshot!("stopped", run.stdout);
    let files = played(&server, &["galera", "grastate", "db", "-y"], 0)
        .await
        .stdout;
    assert!(
        files.contains("→ kubectl mariadb start db\n") && !files.contains("galera recover"),
        "{files}"
    );
    insta::assert_snapshot!(
        "stopped_twice",
        played(&server, STOP, 0).await.snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "show",
        played(&server, &["operation", "show", "db"], 0)
            .await
            .stdout
    );
    insta::assert_snapshot!(
        "list",
        played(&server, &["operation", "list"], 0).await.stdout
    );
}

const MAX_PLAN_LINES: usize = 22;
const MAX_RESULT_LINES: usize = 10;

/// Each plan in `stderr`, from its title to the line before its question.
fn plans_in(stderr: &str) -> Vec<Vec<&str>> {
    let lines: Vec<&str> = stderr.lines().collect();
    let is_progress = |line: &str| {
        ["[step ", "rehearsing ", "waiting: "].map(|it| line.trim().starts_with(it)) != [false; 3]
    };
    let answers = (0..lines.len()).filter(|at| lines[*at].starts_with("  clients  "));
    let plan_at = |at: usize| {
        let rest = lines[at - 2..].iter().copied();
        rest.take_while(|line| !is_progress(line)).collect()
    };
    answers.map(plan_at).collect()
}

/// Lines for a manifest do not count.
pub fn assert_screens_fit(run: &RunOutput) {
    let plans = plans_in(&run.stderr);
    let result = run.stdout.lines();
    let result = result.filter(|line| !line.starts_with("    ") || line.contains('→'));
    assert!(
        !plans.is_empty()
            && plans.iter().all(|plan| plan.len() < MAX_PLAN_LINES)
            && result.count() <= MAX_RESULT_LINES,
        "{}{}",
        run.stderr,
        run.stdout
    );
}

/// Runs the commands in turn, and returns what their plans say of clients and phases. `kill N`
/// ends a server.
async fn screens_of(cluster: SimCluster, commands: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    std::fs::write(format!("{folder}/dump"), render_dump("shop", "rows")).unwrap();
    let world = World::with_clusters([cluster]);
    let server = world.serve().await;

    let mut screens = String::new();
    for command in commands {
        if let Some(ordinals) = command.strip_prefix("kill ") {
            let mut world = world.lock();
            let ordinals = Vec::from_iter(ordinals.split(' ').map(|it| it.parse().unwrap()));
            if ordinals.len() > 1 {
                world.cluster("db").as_galera().kill(&ordinals);
            }
            for ordinal in ordinals {
                world.cluster("db").crash_loop(ordinal);
            }
            continue;
        }

        let line = format!("{} -y --timeout 40s", command.replace("DIR", folder));
        let run = played(&server, &Vec::from_iter(line.split(' ')), 0).await;
        assert_screens_fit(&run);

        // The other lines have positions and times.
        let is_stable = |line: &&str| {
            line.starts_with("  clients")
                || line.get(2..3).is_some_and(|it| it.parse::<u8>().is_ok())
        };
        if !command.contains("DIR") {
            let lines =
                Vec::from_iter(plans_in(&run.stderr).concat().into_iter().filter(is_stable));
            screens += &format!("$ {command}\n{}\n", lines.join("\n"));
        }
    }
    screens
}

const BASICS: [&str; 5] = [
    "restore db --from DIR/dump --save-to DIR/saved",
    "restart db",
    "upgrade db --image mariadb:11.8.9",
    "stop db",
    "start db",
];

#[tokio::test]
async fn the_screens_of_a_single_server_fit() {
    let single = SimCluster::replication("shop", "db", 1).with_controller(true);
    insta::assert_snapshot!("single", screens_of(single, &BASICS).await);
}

#[tokio::test]
async fn what_an_operation_leaves_outlives_its_screen() {
    let single = SimCluster::replication("shop", "db", 1).with_controller(true);
    let server = World::with_clusters([single]).serve().await;
    let upgrade = ["upgrade", "db", "--image", "mariadb:11.8.9", "-y"];
    let upgraded = played(&server, &upgrade, 0).await.stdout;
    assert!(upgraded.contains("image: mariadb:11.8.9"), "{upgraded}");
    let shown = played(&server, &["operation", "show", "db"], 0)
        .await
        .stdout;
    assert!(shown.ends_with(&upgraded), "{shown}");

    played(&server, &["stop", "db", "-y", "--as", "eve"], 0).await;
    let show = ["operation", "show", "db", "--as", "ann", "-o", "wide"];
    let shown = played(&server, &show, 0).await.stdout;
    assert!(
        shown.contains(&upgraded) && shown.contains("→ kubectl mariadb start db --as ann\n"),
        "{shown}"
    );
}

#[tokio::test]
async fn the_screens_of_galera_fit() {
    let commands = [
        "upgrade db --image mariadb:12.3.3 --partition 2",
        "upgrade db --undo",
        "scale db --replicas 7",
        "scale db --replicas 3",
        "rebuild db-2",
        "pvc prune db",
        "pvc expand db --size 3Gi",
        "kill 0 1 2",
        "galera recover db",
        "kill 0 1 2",
        "galera bootstrap db-0",
    ];
    let commands = [&BASICS[1..], &commands].concat();
    insta::assert_snapshot!("galera", screens_of(cluster(true), &commands).await);
}

#[tokio::test]
async fn the_screens_of_replication_fit() {
    let commands = [
        "scale db --replicas 4",
        "scale db --replicas 3",
        "rebuild db-2",
        "switchover db --to db-1",
        "kill 1",
        "failover db",
    ];
    let cluster = SimCluster::replication("shop", "db", 3).with_controller(true);
    let commands = [&BASICS[..], &commands].concat();
    insta::assert_snapshot!("replication", screens_of(cluster, &commands).await);
}

#[tokio::test]
async fn the_screens_of_the_operator_fit() {
    let commands = [
        "suspend db",
        "unsuspend db",
        "scale db --replicas 5",
        "restart db",
        "stop db",
        "start db",
        "suspend db",
        "kill 0 1 2 3 4",
        "galera recover db",
    ];
    let galera = cluster(false).with_active_operator();
    let galera = screens_of(galera, &commands).await;

    let replication = SimCluster::replication("shop", "db", 3).with_controller(false);
    let commands = ["scale db --replicas 4", "scale db --replicas 3"];
    let replication = screens_of(replication.with_seeding_operator(), &commands).await;
    insta::assert_snapshot!("operator", galera + &replication);
}

#[tokio::test]
async fn the_details_of_a_plan_are_one_key_away() {
    let server = World::with_clusters([cluster(true)]).serve().await;
    let asking = start_with_prompts(&server, &["stop", "db"]);
    b"d\nn\n".iter().for_each(|key| asking.press_key(*key));
    let run = asking.wait_for_exit().await;

    let parts: Vec<&str> = run.stderr.split("[y/N, d for details]").collect();
    let has_steps = parts
        .iter()
        .map(|part| part.contains("read the state files"));
    assert_eq!(
        (run.exit_code, Vec::from_iter(has_steps)),
        (7, vec![false, true, false])
    );
}
