//! Moves that catch up while the application writes, which then follows its Service.

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};

use super::{
    PAGE, Page, check_rows, create_application, create_operator_cluster, create_plain_server,
    follow_application, parse_ids, run_in_shell, run_sql,
};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const PROGRAMS: &str = "CREATE TABLE seen (n INT AUTO_INCREMENT PRIMARY KEY, id BIGINT); \
    CREATE TRIGGER see AFTER INSERT ON orders FOR EACH ROW INSERT seen (id) VALUES (NEW.id); \
    CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT seen (id) VALUES (NULL)";
/// In two logs: a statement of more than `max_allowed_packet`, a temporary table, definitions and accounts.
const LATER_CHANGES: &str = "SET binlog_format = ROW; UPDATE `old orders` SET note = REPEAT(note, 4); FLUSH LOGS; \
    SET binlog_format = MIXED; CREATE TEMPORARY TABLE t SELECT 7 AS n; CREATE TABLE later (n INT PRIMARY KEY); \
    INSERT later SELECT n FROM t; ALTER TABLE seen ADD note TEXT; CREATE USER reader; GRANT SELECT ON later TO reader";

/// Runs the plugin, and kills it when it announces a step that begins with `step`.
fn kill_at(stage: &TestStage, arguments: &str, step: &str) -> Result<()> {
    let script = format!(
        r#"rm -f said; mkfifo said; "$PLUGIN" {arguments} -y -n "$NAMESPACE" --pod-timeout=15s 2>said &
        while read -r line; do echo "$line"; case $line in *'] {step}'*) kill -9 $!; exit 0 ;; esac; done <said; exit 1"#
    );
    run_in_shell(stage, &script, &[0]).map(drop)
}

/// The target is a Deployment of a newer series, with the same `server_id`.
pub fn survives_kills_and_restarts(stage: &TestStage) -> Result<()> {
    let run = |script: &str| Ok::<_, anyhow::Error>(run_in_shell(stage, script, &[0])?.stdout);
    let page = Page::read(PAGE)?;
    create_application(stage)?;
    run_sql(stage, "db", PROGRAMS)?;
    create_plain_server(stage, "new")?;
    let log = follow_application(stage)?;
    let inventory =
        "kubectl mariadb sql new -e 'SHOW DATABASES; SELECT User, Host FROM mysql.user'";
    let before = run(inventory)?;

    // Nothing has saved this table yet.
    let own =
        format!("CREATE DATABASE {WRITER_DATABASE}; CREATE TABLE {WRITER_DATABASE}.mine (n INT)");
    run(&format!("kubectl mariadb sql new --write -e '{own}'"))?;
    kill_at(stage, "copy db new --final", "dump")?;
    run("kubectl mariadb operation abort new")?;
    run_sql(
        stage,
        "new",
        &format!("SELECT n FROM mine; DROP DATABASE {WRITER_DATABASE}"),
    )?;

    kill_at(stage, "copy db new --final", "dump")?;
    kill_at(stage, "operation resume new", "apply what")?;
    run("kubectl mariadb operation abort db")?;
    ensure!(run(inventory)? == before, "the abort has left something");
    ensure!(!run("kubectl mariadb status db")?.contains("moving"));

    page.follow(stage, &["Catch up now, switch tonight"])?;
    run_sql(stage, "db", LATER_CHANGES)?;
    run_sql(stage, "new", "CREATE DATABASE own")?;
    run_sql(stage, "db", "CREATE DATABASE own; DROP DATABASE own")?;
    run_in_shell(
        stage,
        "kubectl mariadb binlog purge db --keep 1s",
        &[0, 3, 5],
    )?;
    run("kubectl mariadb restart db && kubectl mariadb restart new")?;
    for (side, words) in [("db", "moving to"), ("new", "receiving")] {
        let status = run(&format!("kubectl mariadb status {side}"))?;
        ensure!(status.contains(words), "{status}");
    }
    kill_at(stage, "copy db new --final", "compare")?;
    kill_at(stage, "operation resume new", "stop all writes")?;

    let last = switch(stage, "kubectl mariadb operation resume new")?;
    ensure!(!last.contains("] dump"), "it has copied anew: {last}");
    let later = "SELECT CONCAT(n, User, STATUS) FROM later, mysql.tables_priv, information_schema.EVENTS WHERE User = \"reader\"";
    ensure!(run_sql(stage, "new", later)?.contains("7readerENABLED"));
    run_sql(stage, "new", "DROP DATABASE own")?;
    let fault = "a move is killed in each phase, and both servers restart";
    check_rows(stage, "new", vec![log], fault)
}

/// The move is killed once the Service is switched, and later undone with the application unchanged.
pub fn killed_after_switch_and_back(stage: &TestStage) -> Result<()> {
    create_application(stage)?;
    create_operator_cluster(stage, ClusterKind::Single)?;
    let log = follow_application(stage)?;
    let script = r#""$PLUGIN" copy db new --final -y -n "$NAMESPACE" --pod-timeout=15s >said 2>&1 &
        until grep -q '] point the' said; do kill -0 $! || { cat said; exit 1; }; sleep 0.05; done
        sleep 0.5; kill -9 $!"#;
    run_in_shell(stage, script, &[0])?;
    run_in_shell(stage, "kubectl mariadb operation abort new", &[5])?;
    let status = run_in_shell(stage, "kubectl mariadb status db", &[3])?.stdout;
    ensure!(
        status.contains("→ kubectl mariadb operation resume new") && !status.contains("KILL"),
        "{status}"
    );
    run_in_shell(stage, "kubectl mariadb operation resume new", &[0])?;

    Page::read(PAGE)?.follow(stage, &["Go back"])?;
    await_writes(stage, "db")?;
    check_rows(
        stage,
        "db",
        vec![log],
        "a move is killed after its switch, and undone by another",
    )
}

/// The source first gets the binary log that the plan asks for.
pub fn to_galera(stage: &TestStage) -> Result<()> {
    create_application(stage)?;
    run_sql(stage, "db", PROGRAMS)?;
    create_operator_cluster(stage, ClusterKind::Galera)?;
    let plan = run_in_shell(stage, "kubectl mariadb copy db new --final --dry-run", &[0])?.stdout;
    let scope = format!(" -n {}", stage.cluster.namespace);
    if let Some(fix) = plan.lines().find(|it| it.contains("config set db")) {
        run_in_shell(stage, &fix.replace(&scope, ""), &[0])?;
    }

    let log = follow_application(stage)?;
    run_in_shell(stage, "kubectl mariadb copy db new --catch-up", &[0])?;
    run_sql(stage, "db", LATER_CHANGES)?;
    switch(stage, "kubectl mariadb copy db new --final")?;
    run_in_shell(
        stage,
        &format!("kubectl mariadb verify-data new -D {WRITER_DATABASE}"),
        &[0],
    )?;
    check_rows(
        stage,
        "new",
        vec![log],
        "none: a move to the operator's Galera, with seconds of pause",
    )
}

/// Runs the command that ends the move. The application must then write again, unchanged.
fn switch(stage: &TestStage, command: &str) -> Result<String> {
    let progress = run_in_shell(stage, command, &[0])?.stderr;
    let [comparison, pause] = ["] compare", "] stop all writes"].map(|it| progress.find(it));
    ensure!(comparison.is_some() && comparison < pause, "{progress}");
    await_writes(stage, "new")?;
    Ok(progress)
}

fn await_writes(stage: &TestStage, name: &str) -> Result<()> {
    let count =
        || Ok::<_, anyhow::Error>(parse_ids(&run_sql(stage, name, "SELECT id FROM orders")?).len());
    let moved = count()?;
    wait_until("the application writes there", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(count()? > moved);
        Ok(())
    })
    .map(drop)
}
