//! The default screen of `status` begins with the cause, and its command helps.

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use serde_json::{Value, json};

use crate::documents::page::run_in_shell;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// Waits until the screen has all `words`, whatever its line breaks.
pub fn await_screen(stage: &TestStage, command: &str, exit: i32, words: &[&str]) -> Result<()> {
    wait_until(command, DEFAULT_WAIT_TIMEOUT, || {
        let screen = run_in_shell(stage, &format!("kubectl mariadb {command}"), &[exit])?.stdout;
        let text = Vec::from_iter(screen.split_whitespace()).join(" ");
        ensure!(words.iter().all(|it| text.contains(it)), "{screen}");
        Ok(())
    })
    .map(drop)
}

/// Gives the server an init container that runs `script` on its volume.
fn add_init_container(stage: &TestStage, script: &str, env: &Value) -> Result<()> {
    let cluster = &stage.cluster;
    let set = cluster.get_object("statefulset/db")?;
    let server = &set["spec"]["template"]["spec"]["containers"][0];
    let init = json!({
        "name": "prepare", "image": server["image"], "command": ["bash", "-ec", script], "env": env,
        "volumeMounts": [{"name": set["spec"]["volumeClaimTemplates"][0]["metadata"]["name"], "mountPath": "/volume"}],
    });
    let patch = json!({"spec": {"template": {"spec": {"initContainers": [init]}}}});
    cluster
        .kubectl(&["patch", "statefulset/db", "-p", &patch.to_string()])
        .map(drop)
}

pub fn empty_variable_is_traced(stage: &TestStage) -> Result<()> {
    run_in_shell(
        stage,
        "kubectl create secret generic extra --from-literal=app=",
        &[0],
    )?;
    add_init_container(
        stage,
        r#"[ -n "$APP_PASSWORD" ] || { echo 'ERROR ==> The APP_PASSWORD environment variable is empty or not set.'; exit 1; }"#,
        &json!([{"name": "APP_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "extra", "key": "app"}}}]),
    )?;
    let words = [
        "Critical: db-0 does not start because its init container prepare fails: APP_PASSWORD is empty, in key app of Secret extra",
        "is empty or not set.",
        "→ kubectl edit secret extra",
    ];
    await_screen(stage, "status db", 3, &words)?;
    run_in_shell(
        stage,
        r#"kubectl patch secret extra -p '{"stringData":{"app":"x"}}'"#,
        &[0],
    )?;
    stage
        .cluster
        .wait_healthy(2 * DEFAULT_WAIT_TIMEOUT)
        .map(drop)
}

/// The init container stands for an earlier image, which has kept its files in `data`.
pub fn older_datadir_comes_back(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE DATABASE earlier; CREATE TABLE earlier.t (n INT) SELECT 7 n",
    )?;
    let script = "cd /volume; [ -d data ] || { shopt -s dotglob; set -- *; mkdir data; chown --reference=mysql data; mv \"$@\" data; }";
    add_init_container(stage, script, &json!([]))?;
    await_screen(
        stage,
        "status db",
        3,
        &["Critical: the data is missing", "/var/lib/mysql/data"],
    )?;
    wait_until("the new database runs", DEFAULT_WAIT_TIMEOUT, || {
        cluster.check_health()
    })?;

    let status = run_in_shell(stage, "kubectl mariadb status db -o json", &[3])?.stdout;
    let status: Value = serde_json::from_str(&status)?;
    let next = crate::doctor::strings(&status["findings"][0]["next"]);
    run_in_shell(stage, &next.join(" && "), &[0])?;
    wait_until("the rows are back", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(cluster.sql(0, "SELECT n FROM earlier.t")? == "7");
        Ok(())
    })?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.expect_status(&ExpectedStatus::default()).map(drop)
}

pub fn crashing_client_is_handed_over(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    run_in_shell(stage, "kubectl mariadb database create db web", &[0])?;
    let set = cluster.get_object("statefulset/db")?;
    let image = set
        .pointer("/spec/template/spec/containers/0/image")
        .context("no image")?;
    let env = ["host", "user", "password", "database"].map(|key| {
        json!({"name": format!("DB_{}", key.to_uppercase()), "valueFrom": {"secretKeyRef": {"name": "db-web", "key": key}}})
    });
    let script = "echo 'Error: APP_KEY is missing, see redis://web:hunter2@cache'; echo '    at start (app.js:3)'; exit 1";
    let labels = json!({"client": "web"});
    cluster.apply(&[json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
            "spec": {"containers": [{"name": "web", "image": image, "command": ["sh", "-c", script], "env": env}]}}},
    })])?;

    let words = [
        "deploy/web crashes",
        "Error: APP_KEY is missing, see redis://***",
        "ruled out: settings",
    ];
    for (command, exit) in [
        ("status db", 0),
        ("password check db --client deploy/web", 3),
        ("explain 'Whoops, it broke' db", 0),
    ] {
        await_screen(stage, command, exit, &words)?;
    }
    cluster.kubectl(&["delete", "deploy/web"]).map(drop)
}

pub fn open_account_is_named(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(0, "CREATE USER open, locked ACCOUNT LOCK; ALTER USER open ACCOUNT UNLOCK; CREATE ROLE readers")?;
    await_screen(
        stage,
        "doctor db --fail-on warning",
        3,
        &["without a password - accounts: 'open'@'%' fix:"],
    )?;
    stage
        .cluster
        .sql(0, "DROP USER open, locked; DROP ROLE readers")
        .map(drop)
}

/// An application in the server's pod is matched with the account for localhost.
pub fn local_client_is_heard(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, "CREATE DATABASE blog; GRANT ALL ON blog.* TO blog IDENTIFIED BY 'Right-one-7'; \
        GRANT ALL ON blog.* TO blog@localhost IDENTIFIED BY 'Former-one-7', blog@'127.0.0.1' IDENTIFIED BY 'Former-one-7'")?;
    let set = cluster.get_object("statefulset/db")?;
    let env = [
        ("HOST", "127.0.0.1"),
        ("USER", "blog"),
        ("PASSWORD", "Right-one-7"),
        ("DATABASE", "blog"),
    ]
    .map(|(name, value)| json!({"name": format!("DB_{name}"), "value": value}));
    let script = r#"trap exit TERM; while sleep 1; do MYSQL_PWD=$DB_PASSWORD mariadb -h"$DB_HOST" -u"$DB_USER" -e 'DO 1'; done"#;
    let mut containers = set["spec"]["template"]["spec"]["containers"].clone();
    let web = json!({"name": "web", "image": containers[0]["image"], "command": ["sh", "-c", script], "env": env});
    containers
        .as_array_mut()
        .context("no containers")?
        .push(web);
    let patch = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    cluster.kubectl(&[
        "patch",
        "statefulset/db",
        "--type=merge",
        "-p",
        &patch.to_string(),
    ])?;

    await_screen(
        stage,
        "status db",
        3,
        &["container web of db-0 is denied as blog: it lacks the password of 'blog'@'"],
    )?;
    await_screen(
        stage,
        "password check db --client sts/db",
        3,
        &["'blog'@'127.0.0.1'"],
    )?;
    cluster.sql(
        0,
        "DROP USER blog@localhost, blog@'127.0.0.1'; ALTER USER blog IDENTIFIED BY 'Right-one-7'",
    )?;
    await_screen(stage, "status db", 0, &["Healthy"])
}

/// Two servers without replication behind one Service. Each printed command works.
pub fn independent_servers_are_shown(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.kubectl(&["scale", "statefulset/db", "--replicas=2"])?;
    cluster.kubectl(&["rollout", "status", "statefulset/db", "--timeout=90s"])?;
    await_screen(stage, "status db", 3, &["MDB304"])?;
    let status = run_in_shell(stage, "kubectl mariadb status db -o json", &[3])?.stdout;
    let finding = serde_json::from_str::<Value>(&status)?["findings"][0].take();
    let commands = crate::doctor::strings(&finding["next"]);
    ensure!(
        commands.iter().any(|it| it.contains("--from db-1")),
        "{finding}"
    );
    run_in_shell(stage, &commands.join(" && "), &[0]).map(drop)
}

/// The script of the Job hides the failure of its dump.
pub fn failed_backup_says_why(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let image = cluster.get_object("statefulset/db")?["spec"]["template"]["spec"]["containers"][0]
        ["image"]
        .take();
    let script = "mariadb-dump -h db -u nightly -pHunter-22 --all-databases >/tmp/backup.sql || { set -x; echo 'ERROR of Hunter-22' >/dev/null; }";
    cluster.apply(&[json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly"},
        "spec": {"schedule": "* * * * *", "jobTemplate": {"spec": {"backoffLimit": 0, "template": {"spec": {"restartPolicy": "Never",
            "containers": [{"name": "dump", "image": image, "command": ["sh", "-c", script]}]}}}}},
    })])?;
    // The Job may begin only after a minute.
    wait_until("the Job has failed", 4 * DEFAULT_WAIT_TIMEOUT, || {
        run_in_shell(stage, "kubectl mariadb backup show db", &[3]).map(drop)
    })?;
    let words = ["did not succeed; its log: mariadb-dump: Got error: 1045"];
    await_screen(stage, "backup show db", 3, &words)?;
    await_screen(stage, "doctor db --fail-on warning", 3, &words)?;
    cluster.kubectl(&["delete", "cronjob/nightly"]).map(drop)
}

/// A Job has failed, and an application runs without its tables. Both reach the server.
pub fn clients_with_errors_are_handed_over(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    run_in_shell(stage, "kubectl mariadb database create db wiki", &[0])?;
    let image = cluster.get_object("statefulset/db")?["spec"]["template"]["spec"]["containers"][0]
        ["image"]
        .take();
    let env = ["host", "user", "password", "database"].map(|key| {
        json!({"name": format!("DB_{}", key.to_uppercase()), "valueFrom": {"secretKeyRef": {"name": "db-wiki", "key": key}}})
    });
    let pod = |script: &str| json!({"restartPolicy": "Never", "containers": [{"name": "wiki", "image": image, "command": ["sh", "-c", script], "env": env}]});
    let serve = r#"trap exit TERM; while sleep 1; do MYSQL_PWD=$DB_PASSWORD mariadb -h"$DB_HOST" -u"$DB_USER" wiki -e 'SELECT * FROM pages'; done"#;
    cluster.apply(&[
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "wiki"}, "spec": pod(serve)}),
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "migrate"},
            "spec": {"backoffLimit": 0, "template": {"spec": pod("echo 'Setup failed: no theme'; exit 1")}}}),
    ])?;
    let of_pod = "pod/wiki reaches the server, and logs error 1146";
    await_screen(
        stage,
        "status db -o wide",
        0,
        &[
            of_pod,
            "job/migrate, which uses this server, has failed",
            "Setup failed: no theme",
        ],
    )?;
    await_screen(stage, "password check db --client pod/wiki", 3, &[of_pod])?;
    let report = "kubectl mariadb report db --to report.tar.gz >/dev/null && tar xOf report.tar.gz";
    let report = run_in_shell(stage, report, &[0])?.stdout;
    ensure!(report.contains("job/migrate") && !report.contains("no theme"));
    cluster
        .kubectl(&["delete", "pod/wiki", "job/migrate"])
        .map(drop)
}

pub fn slow_log_table_is_shown(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "SET GLOBAL long_query_time = 1, GLOBAL log_output = 'TABLE', GLOBAL slow_query_log = 1",
    )?;
    cluster.sql(0, "SELECT SLEEP(1.1)")?;
    let report = crate::everyday::read_json(stage, "top db --since 1h")?;
    let shown = run_in_shell(
        stage,
        &crate::doctor::strings(&report["next"]).join(" && "),
        &[0],
    )?;
    ensure!(shown.stdout.contains("SLEEP(1.1)"), "{}", shown.stdout);
    cluster.sql(0, "SET GLOBAL slow_query_log = 0, GLOBAL long_query_time = DEFAULT, GLOBAL log_output = DEFAULT").map(drop)
}
