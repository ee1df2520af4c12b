//! The target has the application's account already, and a client that is no pod.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::shape::WRITER_DATABASE;
use mysql::Conn;
use mysql::prelude::Queryable;

use super::exact::prepare_servers;
use super::{run_in_shell, run_sql};
use crate::safe_defaults::beside;
use crate::stage::TestStage;

const KILLED_AFTER_LOAD: &str = r#": >said; "$PLUGIN" copy db new --catch-up -y -n "$NAMESPACE" --pod-timeout=15s 2>said &
    until grep -q '] apply what' said; do kill -0 $! || { cat said; exit 1; }; sleep 0.02; done; kill -9 $!"#;

pub fn keeps_what_is_its_own(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let run = |line: &str, exit| run_in_shell(stage, &format!("kubectl mariadb {line}"), &[exit]);
    let grants = || Ok::<_, anyhow::Error>(run("sql new -e 'SHOW GRANTS FOR shared'", 0)?.stdout);
    prepare_servers(stage, "MIXED")?;
    run_sql(
        stage,
        "db",
        "CREATE USER shared; GRANT PROCESS ON *.* TO shared; GRANT SELECT ON a_small TO shared",
    )?;
    run(
        "sql new --write -e 'CREATE USER shared; GRANT RELOAD ON *.* TO shared'",
        0,
    )?;
    let own = grants()?;

    // The events of the copy must not run, even if no command is left to hold them.
    run_sql(
        stage,
        "db",
        "CREATE EVENT tick ON SCHEDULE EVERY 1 DAY DO DO 1",
    )?;
    let status = "SELECT STATUS FROM information_schema.EVENTS";
    run_in_shell(stage, KILLED_AFTER_LOAD, &[0])?;
    let held = run_sql(stage, "new", status)?;
    ensure!(held.contains("SLAVESIDE_DISABLED"), "{held}");
    run("operation resume new", 0)?;
    ensure!(grants()?.contains("PROCESS"), "nothing was granted");
    run("operation abort new", 0)?;
    ensure!(grants()? == own, "the abort has left {}", grants()?);

    // As with Python's drivers, it always rests in a transaction.
    let mut worker: Option<Conn> = None;
    let work = || {
        let round = format!(
            "SET autocommit = 0; USE {WRITER_DATABASE}; UPDATE a_small SET id = id + 1; COMMIT; SELECT * FROM a_small"
        );
        worker = (worker.take())
            .or_else(|| cluster.connect(&cluster.pod(0).ok()?).ok())
            .and_then(|mut it| it.query_drop(round).ok().map(|()| it));
        thread::sleep(Duration::from_millis(500));
    };
    beside(work, || run("copy db new --catch-up", 0))?;
    drop(worker);

    let address = "-o=jsonpath={.items[0].status.podIP}";
    let address = cluster.kubectl(&["get", "pods", "-l", "app=new", address])?;
    let outsider = cluster.connect_writer_at(address.trim(), 3306)?;
    let refusal = run("copy db new --final", 5)?.stderr;
    ensure!(refusal.contains("is in use by"), "{refusal}");
    let plan = run("operation abort new --dry-run", 0)?.stdout;
    ensure!(plan.contains("keeps the copy"), "{plan}");
    drop(outsider);

    let changes = "REVOKE PROCESS ON *.* FROM shared; CREATE ROLE reader; GRANT SELECT ON drawn TO reader; \
        GRANT reader TO shared; SET DEFAULT ROLE reader FOR shared";
    run_sql(stage, "db", changes)?;
    run("copy db new --final", 0)?;
    ensure!(
        run_sql(stage, "new", status)?.contains("ENABLED"),
        "the event does not run"
    );
    let moved = grants()?;
    ensure!(
        !moved.contains("PROCESS")
            && ["RELOAD", "a_small", "DEFAULT ROLE"]
                .iter()
                .all(|it| moved.contains(it)),
        "{moved}"
    );
    stage.record_message(
        "the target of a move has an account of the source, and a client outside Kubernetes",
        "replaced and removed nothing beside that client, and took back the grants that it had added",
    )
}
