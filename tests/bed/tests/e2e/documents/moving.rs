//! `docs/runbooks/move.md`: the cluster moves to mariadb-operator, with an application that writes.

pub mod catch_up;
pub mod exact;
pub mod kills;
pub mod used_target;

use std::collections::BTreeSet;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{checked_stdout, wait_until};
use bed::testing::shape::{
    CLIENT_SERVICE, CLUSTER_NAME, ClusterKind, ClusterShape, ManifestSource, MariadbSeries,
    WRITER_DATABASE, WRITER_USER,
};
use mysql::prelude::Queryable;
use serde_json::json;

use super::page::{Page, run_in_shell};
use crate::operations::spawn_plugin;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const PAGE: &str = "docs/runbooks/move.md";

/// Prints the id of each acknowledged row. It ignores SIGTERM, and so writes while its pod ends.
const APPLICATION: &str = r#"while sleep 0.5; do id=$(date +%s%N)
  MYSQL_PWD=$DB_PASSWORD mariadb --no-defaults --skip-ssl -h"$DB_HOST" -u"$DB_USER" "$DB_NAME" \
    -e "INSERT INTO orders VALUES ($id)" && echo "$id"
done"#;

/// The first move is killed, and a client of the target spoils the second.
pub fn interrupted(stage: &TestStage) -> Result<()> {
    let shape = &stage.cluster.shape;
    let page = Page::read(PAGE)?
        .replace("deploy/db", &shape.target())
        .replace("db-data", &shape.pvc_name(0));
    prepare(stage)?;
    let mut logs = vec![follow_application(stage)?];
    kill_move(stage)?;
    let write = || run_sql(stage, "db", "DELETE FROM `old orders` LIMIT 1").map(drop);
    wait_until(
        "the source is writable by itself",
        DEFAULT_WAIT_TIMEOUT,
        write,
    )?;
    run_in_shell(stage, "kubectl mariadb operation abort new", &[0])?;

    let mut target = stage.cluster.connect(&stage.cluster.pod_named("new-0")?)?;
    let failed = thread::scope(|scope| {
        let moving = scope.spawn(|| {
            run_in_shell(
                stage,
                "kubectl mariadb copy db new --final --ignore-clients",
                &[1],
            )
        });
        while !moving.is_finished() {
            target
                .query_drop(format!(
                    "UPDATE {WRITER_DATABASE}.`old orders` SET weight = 1234568 WHERE id = 7"
                ))
                .ok();
            thread::sleep(Duration::from_millis(20));
        }
        moving.join().map_err(|_| anyhow!("the move was lost"))?
    })?;
    drop(target);
    ensure!(
        failed.stderr.contains("differs in the rows of"),
        "{}",
        failed.stderr
    );
    write()?;

    page.follow(stage, &["Try it"])?;
    logs.push(move_application(stage, &page.section("Move")?)?);
    let old = run_in_shell(stage, "kubectl mariadb status db", &[3])?.stdout;
    ensure!(old.contains("the data of db moved to"), "{old}");
    let again = run_in_shell(
        stage,
        "kubectl mariadb start db && kubectl mariadb copy db new --final",
        &[5],
    )?;
    ensure!(
        again.stderr.contains("in use by deploy/web"),
        "{}",
        again.stderr
    );
    page.follow(stage, &["Delete the old data"])?;
    check_rows(
        stage,
        "new",
        logs,
        "a move to mariadb-operator is killed, and another one spoiled",
    )
}

/// Runs the commands of `section`, and then those that the last one prints.
fn move_application(stage: &TestStage, section: &Page) -> Result<JoinHandle<Result<String>>> {
    let result = run_in_shell(stage, &section.commands()?.join(" >&2 && "), &[0])?.stdout;
    run_arrows(stage, &result)?;
    follow_switched_application(stage)
}

fn follow_switched_application(stage: &TestStage) -> Result<JoinHandle<Result<String>>> {
    wait_until("the old pod is gone", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            stage
                .cluster
                .kubectl(&["get", "pods", "-l", "app=web", "-o", "name"])?
                .lines()
                .count()
                == 1
        );
        Ok(())
    })?;
    follow_application(stage)
}

/// From the cluster to the official image, and from there to mariadb-operator.
pub fn through_official_image(stage: &TestStage) -> Result<()> {
    let section = Page::read(PAGE)?.section("Move")?;
    prepare(stage)?;
    create_plain_server(stage, "plain")?;
    let mut logs = vec![follow_application(stage)?];
    for names in ["db plain", "plain new"] {
        logs.push(move_application(stage, &section.replace("db new", names))?);
    }
    check_rows(
        stage,
        "new",
        logs,
        "none: a move to the official image, and on to mariadb-operator",
    )
}

/// An empty server with the official image. It accepts no move until it has a PVC.
pub fn create_plain_server(stage: &TestStage, name: &str) -> Result<()> {
    let series = ClusterShape::deployment(MariadbSeries::V11_8)
        .on_given_image()
        .version;
    let script = format!(
        "kubectl create deployment {name} --image=bed.local/mariadb:{series} --port=3306 --replicas=0 && \
 kubectl set env deploy/{name} MARIADB_ROOT_PASSWORD=of-{name} MARIADB_INITDB_SKIP_TZINFO=1 && kubectl expose deploy/{name} && \
 kubectl scale deploy/{name} --replicas=1 && \
         until kubectl exec deploy/{name} -- healthcheck.sh --connect; do sleep 2; done && \
         ! kubectl mariadb copy db {name} --final && kubectl mariadb pvc move {name} --size 1Gi --skip-rehearsal"
    );
    run_in_shell(stage, &script, &[0]).map(drop)
}

pub fn there_and_back(stage: &TestStage) -> Result<()> {
    let page = Page::read(PAGE)?;

    prepare(stage)?;
    let mut logs = vec![follow_application(stage)?];

    for heading in ["Move", "Go back"] {
        logs.push(move_application(stage, &page.section(heading)?)?);
    }
    check_rows(
        stage,
        "db",
        logs,
        "none: a move to mariadb-operator, and back",
    )
}

fn old_service(stage: &TestStage) -> &'static str {
    match stage.cluster.shape.source {
        ManifestSource::Bitnami => CLUSTER_NAME,
        _ => CLIENT_SERVICE,
    }
}

/// Creates the application, and the empty single server `new` of mariadb-operator.
fn prepare(stage: &TestStage) -> Result<()> {
    create_application(stage)?;
    create_operator_cluster(stage, ClusterKind::Single)
}

fn create_operator_cluster(stage: &TestStage, kind: ClusterKind) -> Result<()> {
    let shape = ClusterShape::operator(kind, MariadbSeries::V11_8);
    let mut new = shape
        .objects(&stage.cluster.secrets)
        .pop()
        .context("no object")?;
    new["metadata"]["name"] = json!("new");
    let spec = new["spec"].as_object_mut().context("no spec")?;
    for field in ["database", "username", "passwordSecretKeyRef"] {
        spec.remove(field);
    }
    stage.cluster.apply(&[new])?;
    let wait = "kubectl wait --for=condition=Ready mariadb/new --timeout=5m";
    run_in_shell(stage, wait, &[0]).map(drop)
}

/// Creates the tables, and the application `web`.
fn create_application(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    run_sql(
        stage,
        "db",
        "CREATE TABLE orders (id BIGINT PRIMARY KEY); CREATE VIEW latest AS SELECT MAX(id) FROM orders; \
         CREATE TABLE `old orders` (id INT PRIMARY KEY, note TEXT, weight FLOAT); \
         INSERT INTO `old orders` SELECT seq, MD5(seq), 1234567 FROM seq_1_to_100000",
    )?;

    let shape = ClusterShape::operator(ClusterKind::Single, MariadbSeries::V11_8);
    let object = shape.objects(&cluster.secrets).pop().context("no object")?;
    let (spec, password) = (&object["spec"], &object["spec"]["passwordSecretKeyRef"]);
    let password = json!({"name": password["name"], "key": password["key"]});

    let labels = json!({"app": "web"});
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {
            "terminationGracePeriodSeconds": 3,
            "containers": [{
                "name": "web", "image": spec["image"], "command": ["sh", "-c", APPLICATION],
                "env": [
                    {"name": "DB_HOST", "value": old_service(stage)},
                    {"name": "DB_USER", "value": WRITER_USER},
                    {"name": "DB_NAME", "value": WRITER_DATABASE},
                    {"name": "DB_PASSWORD", "valueFrom": {"secretKeyRef": password}},
                ],
            }],
        }},
    }});
    cluster.apply(&[web])
}

/// Waits until the application writes. The thread returns its log when its pod has ended.
fn follow_application(stage: &TestStage) -> Result<JoinHandle<Result<String>>> {
    let cluster = &stage.cluster;
    wait_until("the application writes", DEFAULT_WAIT_TIMEOUT, || {
        let log = cluster.kubectl(&["logs", "deploy/web"])?;
        ensure!(parse_ids(&log).len() > 3, "{log}");
        Ok(())
    })?;
    let follow = cluster
        .bed
        .kubectl(&["-n", &cluster.namespace, "logs", "-f", "deploy/web"]);
    Ok(thread::spawn(|| {
        checked_stdout(follow, "", Duration::from_secs(900))
    }))
}

fn kill_move(stage: &TestStage) -> Result<()> {
    let mut server = stage.cluster.connect(&stage.cluster.pod_named("new-0")?)?;
    let line = [
        "copy",
        "db",
        "new",
        "--final",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &line)?;
    let staged = wait_until("the backup is being staged", DEFAULT_WAIT_TIMEOUT, || {
        let name: Option<String> = server.query_first("SHOW DATABASES LIKE 'kubectl_mariadb%'")?;
        name.map(drop).context("no staging database")
    });
    plugin.kill()?;
    ensure!(plugin.wait()?.code().is_none(), "the move ended by itself");
    staged.map(drop)
}

/// Stops the application, and looks for each of its acknowledged rows in the cluster `name`.
fn check_rows(
    stage: &TestStage,
    name: &str,
    logs: Vec<JoinHandle<Result<String>>>,
    fault: &str,
) -> Result<()> {
    stage
        .cluster
        .kubectl(&["scale", "deploy/web", "--replicas=0"])?;
    let mut acknowledged = BTreeSet::new();
    for log in logs {
        let ids = parse_ids(&log.join().map_err(|_| anyhow!("a log was lost"))??);
        ensure!(!ids.is_empty(), "a log has no acknowledged row");
        acknowledged.extend(ids);
    }
    let present = parse_ids(&run_sql(stage, name, "SELECT id FROM orders")?);
    let lost: Vec<_> = acknowledged.difference(&present).collect();
    ensure!(lost.is_empty(), "{name} lacks acknowledged rows: {lost:?}");
    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: "the runbook's commands".to_owned(),
        duration: None,
        acknowledged_rows: Some(acknowledged.len()),
    })
}

fn run_sql(stage: &TestStage, name: &str, sql: &str) -> Result<String> {
    let command = format!("kubectl mariadb sql {name} --write -D {WRITER_DATABASE} -e '{sql}'");
    Ok(run_in_shell(stage, &command, &[0])?.stdout)
}

fn parse_ids(text: &str) -> BTreeSet<u64> {
    text.lines()
        .filter_map(|line| line.trim().parse().ok())
        .collect()
}

/// The target lacks the plugin of an account, and no dump keeps the default of a column.
pub fn accounts_and_defaults(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        &format!("INSTALL SONAME 'auth_ed25519'; CREATE USER ed IDENTIFIED VIA ed25519 USING PASSWORD('x'); \
 USE {WRITER_DATABASE}; GRANT ALL ON * TO ed; CREATE TABLE t (face CHAR(1) DEFAULT _utf8mb4 X'F09F9880') CHARSET utf8mb4"),
    )?;
    create_plain_server(stage, "new")?;
    run_in_shell(stage, "kubectl mariadb copy db new", &[0])?;
    let users = run_sql(stage, "new", "SELECT User FROM mysql.user")?;
    ensure!(
        users.lines().all(|it| it.trim() != "ed"),
        "an account without a password: {users}"
    );

    let refusal = run_in_shell(stage, "kubectl mariadb copy db new --final", &[5])?.stderr;
    let fix = refusal.split('`').nth(1).context("no command")?;
    run_in_shell(
        stage,
        &fix.replace(&format!(" -n {}", stage.cluster.namespace), ""),
        &[0],
    )?;
    let extras = "kubectl mariadb database create db wiki && \
        kubectl mariadb backup schedule db --cron @daily --to pvc/backups --size 1Gi --keep 2 --logs-cron none --run-now=false";
    run_in_shell(stage, extras, &[0])?;
    let result = run_in_shell(stage, "kubectl mariadb copy db new --final", &[0])?.stdout;
    let result = Vec::from_iter(result.split_whitespace()).join(" ");
    let printed = Vec::from_iter(
        result
            .split('`')
            .filter(|it| it.starts_with("kubectl mariadb config set")),
    );
    ensure!(printed.len() == 1, "{result}");
    let fixes = (printed.join(" && ")).replace(&format!(" -n {}", stage.cluster.namespace), "");
    let checks = format!(
        "{fixes} && kubectl mariadb status && kubectl mariadb password rotate new --account wiki"
    );
    run_in_shell(stage, &checks, &[0])?;
    ensure!(run_sql(stage, "new", "SELECT @@log_bin")?.contains('1'));
    let face = run_sql(stage, "new", "INSERT INTO t VALUES () RETURNING HEX(face)")?;
    ensure!(face.contains("F09F9880"), "{face}");
    Ok(())
}

/// The move is killed once it has called the copy complete. Both ways that it has named by then work.
pub fn killed_after_comparison(stage: &TestStage) -> Result<()> {
    const KILLED_MOVE: &str = r#": >said; "$PLUGIN" copy db new --final --keep-services -y -n "$NAMESPACE" --pod-timeout=15s 2>said &
        until grep -q '^    kubectl set env' said; do kill -0 $! || { cat said; exit 1; }; sleep 0.02; done
        kill -9 $!; cat said"#;
    let follow = |text: &str, prefix: &str| {
        let lines = Vec::from_iter(
            text.lines()
                .filter_map(|it| it.strip_prefix(prefix))
                .filter(|it| it.starts_with("kubectl")),
        );
        ensure!(!lines.is_empty(), "no command in {text}");
        run_in_shell(
            stage,
            &lines
                .join(" && ")
                .replace(&format!(" -n {}", stage.cluster.namespace), ""),
            &[0],
        )
    };
    prepare(stage)?;
    let mut logs = vec![follow_application(stage)?];
    run_in_shell(stage, KILLED_MOVE, &[0])?;
    run_in_shell(stage, "kubectl mariadb copy db new --catch-up", &[5])?;
    let delete_a_row = || run_sql(stage, "db", "DELETE FROM `old orders` LIMIT 1");
    ensure!(delete_a_row().is_err(), "the source accepts writes");
    run_in_shell(stage, "kubectl mariadb start db", &[0])?;
    delete_a_row()?;
    run_in_shell(stage, "kubectl mariadb operation resume new", &[5])?;
    run_in_shell(stage, "kubectl mariadb operation abort new", &[0])?;

    run_in_shell(stage, KILLED_MOVE, &[0])?;
    run_in_shell(stage, "kubectl mariadb operation abort new", &[0])?;
    delete_a_row()?;

    let said = run_in_shell(stage, KILLED_MOVE, &[0])?.stdout;
    let resumed = run_in_shell(stage, "kubectl mariadb operation resume new", &[0])?.stdout;
    ensure!(resumed.contains("kubectl set env"), "{resumed}");
    let status = run_in_shell(stage, "kubectl mariadb status db", &[3])?.stdout;
    ensure!(
        status.contains("is stopped") && !status.contains("MDB426"),
        "{status}"
    );
    follow(
        said.split_once("The copy is complete")
            .context("not said")?
            .1,
        "    ",
    )?;
    logs.push(follow_switched_application(stage)?);
    check_rows(stage, "new", logs, "a move is killed after its comparison")
}

/// Tables of other engines reach Galera only as InnoDB, by a move and by a restore.
pub fn other_engines_are_converted(stage: &TestStage) -> Result<()> {
    let run = |script: &str, exit| run_in_shell(stage, script, &[exit]);
    let tables = "CREATE DATABASE old; USE old; CREATE TABLE fixed (n INT PRIMARY KEY, c CHAR(3)) ENGINE=MyISAM ROW_FORMAT=FIXED; \
        CREATE TABLE paged (n INT PRIMARY KEY, t TEXT, FULLTEXT (t)) ENGINE=Aria TRANSACTIONAL=1; CREATE TABLE cache (n INT PRIMARY KEY) ENGINE=MEMORY; \
        CREATE TABLE parts (n INT PRIMARY KEY) ENGINE=MyISAM PARTITION BY RANGE (n) (PARTITION p VALUES LESS THAN MAXVALUE); CREATE VIEW v AS SELECT n FROM fixed; \
        INSERT fixed VALUES (1, 'a'); INSERT paged VALUES (1, 'b'); INSERT cache VALUES (1); INSERT parts VALUES (1)";
    run(
        "kubectl create deployment single --image=bed.local/mariadb:10.11 --port=3306 --replicas=0 && \
         kubectl set env deploy/single MARIADB_ROOT_PASSWORD=of-single MARIADB_INITDB_SKIP_TZINFO=1 && kubectl expose deploy/single && \
         kubectl scale deploy/single --replicas=1 && until kubectl exec deploy/single -- healthcheck.sh --connect; do sleep 2; done",
        0,
    )?;
    run(
        &format!(
            "kubectl mariadb sql single --write -e \"{tables}\" && kubectl mariadb backup create single --to old.sql.zst"
        ),
        0,
    )?;

    for command in ["restore db --from old.sql.zst", "copy single db --final"] {
        let refusal = run(&format!("kubectl mariadb {command}"), 5)?;
        let refusal = refusal.stdout + &refusal.stderr;
        ensure!(
            ["MDB808", "old.fixed", "old.cache", "--to-innodb"]
                .iter()
                .all(|it| refusal.contains(it)),
            "{refusal}"
        );
        ensure!(
            stage
                .cluster
                .sql(0, "SHOW DATABASES LIKE 'old'")?
                .is_empty()
        );

        run(&format!("kubectl mariadb {command} --to-innodb"), 0)?;
        stage.cluster.sql(0, "USE old; INSERT fixed VALUES (2, 'c'); INSERT paged VALUES (2, 'd'); INSERT cache VALUES (2); INSERT parts VALUES (2)")?;
        let count = "SET wsrep_sync_wait = 1; USE old; SELECT COUNT(*) FROM v, paged, cache, parts";
        ensure!(stage.cluster.sql(2, count)? == "16");
        stage.cluster.sql(0, "DROP DATABASE old")?;
    }
    Ok(())
}

/// Clients are not moved to a Galera member that lacks their rows, until the printed commands have run.
pub fn local_rows_stop_a_switchover(stage: &TestStage) -> Result<()> {
    let run = |script: &str, exit| run_in_shell(stage, script, &[exit]);
    run_sql(
        stage,
        "db",
        "CREATE TABLE visits (n INT PRIMARY KEY) ENGINE=MyISAM; INSERT visits VALUES (1), (2)",
    )?;
    let status = run_in_shell(stage, "kubectl mariadb status db", &[0, 3])?.stdout;
    ensure!(status.contains("MDB226"), "{status}");

    let refusal = run("kubectl mariadb switchover db", 5)?;
    let refusal = refusal.stdout + &refusal.stderr;
    ensure!(refusal.contains("2 rows on db-0, 0 on db-"), "{refusal}");
    run_arrows(stage, &refusal)?;
    run("kubectl mariadb switchover db", 0)?;
    ensure!(run_sql(stage, "db", "SELECT SUM(n) FROM visits")?.contains('3'));
    Ok(())
}

/// Runs the commands that `text` prints after arrows.
fn run_arrows(stage: &TestStage, text: &str) -> Result<()> {
    let scope = format!(" -n {}", stage.cluster.namespace);
    for (_, line) in text.lines().filter_map(|it| it.split_once(" → ")) {
        run_in_shell(stage, &line.replace(&scope, ""), &[0])?;
    }
    Ok(())
}
