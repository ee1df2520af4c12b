//! An application's errors, the slow log, new limits, and a further database.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::writers::WriteTarget;
use serde_json::Value;

use crate::doctor::{audit, findings, strings};
use crate::documents::page::run_in_shell;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::run_under_load_on;

pub fn read_json(stage: &TestStage, words: &str) -> Result<Value> {
    let output = run_in_shell(stage, &format!("kubectl mariadb {words} -o json"), &[0])?;
    Ok(serde_json::from_str(&output.stdout)?)
}

/// Runs statements with nothing but the Secret `secret`. The inner error is the client's text.
pub fn run_as_application(
    stage: &TestStage,
    secret: &str,
    statements: &str,
) -> Result<Result<String, String>> {
    let keys = ["host", "port", "user", "database", "password"];
    let template =
        String::from_iter(keys.map(|key| format!("{{{{.data.{key} | base64decode}}}}\n")));
    let login = stage.cluster.kubectl(&[
        "get",
        "secret",
        secret,
        &format!("-o=go-template={template}"),
    ])?;
    let client = r#"read -r h; read -r p; read -r u; read -r d; read -r MYSQL_PWD; export MYSQL_PWD
        exec mariadb --no-defaults -h"$h" -P"$p" -u"$u" -D"$d" -NB --default-character-set=utf8mb4 --max-allowed-packet=1G --skip-reconnect --skip-print-query-on-error"#;
    let output = stage
        .cluster
        .exec(0, client, &format!("{}\n{statements}", login.trim_end()))?;
    Ok(if output.is_success() {
        Ok(output.stdout.trim().to_owned())
    } else {
        Err(output.stderr.trim().to_owned())
    })
}

/// A further database, and then new limits, while clients write.
pub fn database_and_limits(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let run = |words: &str, exit| run_in_shell(stage, &format!("kubectl mariadb {words}"), &[exit]);
    let written = run_under_load_on(
        stage,
        &WriteTarget::Writable,
        Duration::from_millis(50),
        || {
            run("sql db --write -e 'CREATE DATABASE myxwiki'", 0)?;
            run("database create db myxwiki", 5)?;
            for _ in 0..2 {
                run("database create db my_wiki", 0)?;
            }
            run("database create db my-wiki", 5)?;
            run(r#"database create db "it's 50%""#, 0)?;
            ensure!(
                run_as_application(stage, "db-it-s-50", "SELECT DATABASE()")?
                    == Ok("it's 50%".to_owned())
            );
            ensure!(run_as_application(stage, "db-my-wiki", "USE myxwiki")?.is_err());

            run("password rotate db --account my_wiki", 0)?;
            run("password rotate db --finish", 0)?;
            let plan = run("scale db --memory 9000Gi --cpu 900 --dry-run", 0)?.stdout;
            ensure!(plan.contains("exceeds the memory"), "{plan}");
            run("scale db --memory 20Mi", 5)?;
            let result = run("scale db --memory 1536Mi --cpu 1.5", 0)?.stdout;
            ensure!(
                result.contains("memory: 1536Mi") && result.contains("cpu: 1500m"),
                "{result}"
            );
            Ok(())
        },
    )?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    for ordinal in cluster.shape.ordinals() {
        let pod = cluster.get_object(&format!("pod/{}", cluster.pod_name(ordinal)?))?;
        let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
        ensure!(
            containers.any(|it| it["resources"]["limits"]["memory"] == "1536Mi"),
            "{pod}"
        );
    }
    let usage =
        "CREATE TABLE pages (id INT PRIMARY KEY); INSERT pages VALUES (7); SELECT * FROM pages";
    ensure!(run_as_application(stage, "db-my-wiki", usage)? == Ok("7".to_owned()));
    ensure!(
        run("password check db", 0)?
            .stdout
            .contains("secret/db-my-wiki")
    );
    cluster.sql(
        0,
        "USE my_wiki; CREATE PROCEDURE tidy() DO 0; CREATE USER reader, caller; \
         GRANT SELECT (id) ON pages TO reader; GRANT EXECUTE ON PROCEDURE tidy TO caller",
    )?;
    let list = run("database list db -o json", 0)?.stdout;
    for account in ["my_wiki@%", "reader@%", "caller@%"] {
        ensure!(list.contains(account), "{list}");
    }
    cluster.sql(0, "DROP USER reader, caller")?;
    ensure!(run("database list db", 0)?.stdout.contains("my_wiki@%"));
    stage.expect_status(&ExpectedStatus::default())?;
    oracle::check_final_state(cluster, &written.acknowledged)
}

/// Each error's text leads to commands after which the statement works, or to the name of what a migration
/// has to change.
pub fn errors_are_cured(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    run_in_shell(
        stage,
        "kubectl mariadb database create db app && kubectl mariadb config set db max_allowed_packet=1M wait_timeout=3",
        &[0],
    )?;
    let tables = "CREATE TABLE old (t TEXT) CHARSET utf8mb3; \
        CREATE TABLE tags (t VARCHAR(9) COLLATE utf8mb3_bin NOT NULL DEFAULT 'it''s' COMMENT 'a', token CHAR(3) COLLATE ascii_bin, short VARCHAR(2)); CREATE TABLE a (t TEXT) COLLATE utf8mb4_unicode_ci; \
        CREATE TABLE b (t TEXT, u TEXT, v TEXT) COLLATE utf8mb4_unicode_ci; CREATE TABLE c (t TEXT) COLLATE utf8mb4_general_ci; CREATE TABLE Mixed (n INT NOT NULL)";
    cluster.sql(
        0,
        &format!("USE app; {tables}; REVOKE ALTER ON app.* FROM app; CREATE DATABASE other"),
    )?;
    ensure!(findings(&audit(stage)?, "MDB576").is_empty());

    let explain = |error: &str| {
        read_json(
            stage,
            &format!("explain '{}' db", error.replace('\'', r"'\''")),
        )
    };
    for (statement, named) in [
        ("INSERT old VALUES ('😀')", "app.old.t (utf8mb3"),
        (
            "INSERT tags (short) VALUES ('abc')",
            "app.tags.short takes only 2",
        ),
        (
            "SELECT 1 FROM a JOIN c USING (t)",
            "app.c.t (utf8mb4_general_ci)",
        ),
        ("SELECT * FROM mixed", "is called Mixed"),
    ] {
        let error = run_as_application(stage, "db-app", statement)?.err();
        let causes = explain(&error.context(statement)?)?.to_string();
        ensure!(
            causes.contains(named) && !causes.contains(" TABLE "),
            "{causes}"
        );
    }

    for statement in [
        &format!("DO '{}'", "x".repeat(3 << 20)),
        "DO 1;\nsystem sleep 5\nDO 2",
        "ALTER TABLE a ADD n INT",
        "USE other",
        "INSERT Mixed VALUES ()",
        "SET time_zone = 'Europe/Berlin'",
    ] {
        let shown = String::from_iter(statement.chars().take(40));
        let error = run_as_application(stage, "db-app", statement)?
            .err()
            .with_context(|| format!("{shown} works"))?;
        // The kubelet needs a moment for the log.
        thread::sleep(Duration::from_secs(1));
        if statement.len() > 1 << 20 {
            ensure!(findings(&audit(stage)?, "MDB576").len() == 1);
        }
        let causes = explain(&error)?;
        let commands = strings(&causes["findings"][0]["next"]);
        ensure!(!commands.is_empty(), "{error}: {causes}");
        run_in_shell(stage, &commands.join(" && "), &[0])?;
        let again = run_as_application(stage, "db-app", statement)?;
        ensure!(again.is_ok(), "{shown} after {commands:?}: {again:?}");
    }
    ensure!(
        ["MDB576", "MDB577"]
            .iter()
            .all(|code| audit(stage).is_ok_and(|now| findings(&now, code).is_empty()))
    );
    Ok(())
}

/// The log of an earlier pod counts, too.
pub fn slow_log(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let follow = |report: &Value| run_in_shell(stage, &strings(&report["next"]).join(" && "), &[0]);
    follow(&read_json(stage, "top db --since 1h")?)?;
    cluster.sql(
        0,
        "CREATE DATABASE slow; CREATE TABLE slow.t (n INT) SELECT 1 n",
    )?;
    cluster.sql(
        0,
        "USE slow; UPDATE t SET n = 1 WHERE SLEEP(1.1); SELECT SLEEP(1.2), 'it\\'s'",
    )?;
    cluster.kubectl(&["delete", "pod", &cluster.pod_name(0)?])?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    cluster.sql(0, "USE slow; update t set n = 2 where sleep(1.3)")?;

    let shown = run_in_shell(stage, "kubectl mariadb logs db --slow --since 1h", &[0])?.stdout;
    ensure!(
        shown.contains("SLEEP(1.2)") && shown.contains("sleep(1.3)"),
        "{shown}"
    );
    let report = read_json(stage, "top db --since 1h")?;
    let worst = &report["statements"][0];
    ensure!(
        worst["count"] == 2
            && worst["database"] == "slow"
            && report["statements"][1]["statement"] == "SELECT SLEEP(?), ?",
        "{report}"
    );
    ensure!(follow(&report)?.stdout.contains("Using where"));
    run_in_shell(
        stage,
        "kubectl mariadb config set db default_time_zone=Europe/Berlin && kubectl mariadb restart db",
        &[0],
    )?;
    ensure!(cluster.sql(0, "SELECT @@time_zone")? == "Europe/Berlin");
    Ok(())
}
