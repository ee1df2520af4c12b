//! `restore --method physical`, and snapshots.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, ManifestSource, WRITER_DATABASE};
use bed::testing::writers::AcknowledgedRows;

use crate::backup::{create_pvc, start_writers};
use crate::documents::page::run_in_shell;
use crate::operations::{
    describe_output, run_and_kill_on_cluster_state, run_expecting_exit, stdout_contains,
};
use crate::permissions::run_with_documented_roles;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const RESTORE: [&str; 7] = [
    "restore",
    "db",
    "--method",
    "physical",
    "--yes",
    LONG_POD_TIMEOUT_FLAG,
    "--from",
];

fn restore<'a>(from: &[&'a str]) -> Vec<&'a str> {
    [&RESTORE, from].concat()
}

/// The ordinal of a server that accepts writes.
pub fn writable_ordinal(stage: &TestStage) -> Result<u32> {
    if stage.cluster.shape.kind == ClusterKind::Replication {
        crate::switchover::primary_ordinal(stage)
    } else {
        Ok(0)
    }
}

/// Writers write until the servers stop. The backup is restored, and then the archive of what it
/// replaced.
pub fn there_and_back(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let primary = writable_ordinal(stage)?;
    let (writers, first) = start_writers(stage)?;
    cluster.sql(
        primary,
        &format!("CREATE EVENT {WRITER_DATABASE}.tidy ON SCHEDULE EVERY 1 YEAR DO DO 0; CREATE USER app IDENTIFIED BY 'old'"),
    )?;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--method",
            "physical",
            "--to",
            "physical",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    cluster.sql(
        primary,
        "CREATE DATABASE later; ALTER USER app IDENTIFIED BY 'new'",
    )?;
    let began = Instant::now();
    let (ended, written) = thread::scope(|scope| {
        let restoring = scope.spawn(|| run_expecting_exit(stage, &restore(&["physical"]), 0));
        while !restoring.is_finished() && !cluster.pods().is_ok_and(|pods| pods.is_empty()) {
            thread::sleep(Duration::from_millis(500));
        }
        let written = writers.stop();
        (restoring.join().expect("it does not panic"), written)
    });
    let ended = ended?;
    let written = written?.acknowledged;
    let took = began.elapsed();
    serves(stage, &first)?;
    ensure!(
        oracle::check_final_state(cluster, &written).is_err(),
        "nothing was restored"
    );
    for ordinal in 0..cluster.shape.members {
        let found = cluster.sql(
            ordinal,
            "SELECT CONCAT((SELECT COUNT(*) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = 'later'), (SELECT authentication_string = \
             PASSWORD('new') FROM mysql.user WHERE User = 'app'), (SELECT status = 'ENABLED' FROM mysql.event))",
        )?;
        ensure!(
            found == format!("01{}", u8::from(ordinal == primary)),
            "later database, new password, event on db-{ordinal}: {found}"
        );
    }
    let archive = ended
        .stdout
        .split([' ', '\n', '.', ','])
        .find(|word| word.starts_with("pvc/"))
        .with_context(|| describe_output(&ended))?;
    run_expecting_exit(stage, &restore(&[archive]), 0)?;
    serves(stage, &written)?;
    ensure!(cluster.sql(primary, "SELECT status FROM mysql.event")? == "ENABLED");
    serves(stage, &start_writers(stage)?.0.stop()?.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "the files of a backup are restored while writers write".to_owned(),
        plugin_actions: "restored them; the archive of the old data had every row that was acknowledged until the stop".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.row_count()),
    })
}

/// A snapshot under load is restored, up to the second before a table was dropped if there is a
/// binary log.
pub fn snapshot(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let primary = writable_ordinal(stage)?;
    let place = "volumesnapshot/monday";
    let run = |args: &[&str]| {
        if cluster.shape.source == ManifestSource::Operator {
            run_expecting_exit(stage, args, 0)
        } else {
            run_with_documented_roles(stage, args)
        }
    };
    let (writers, first) = start_writers(stage)?;
    run(&[
        "backup",
        "create",
        "db",
        "--to",
        place,
        LONG_POD_TIMEOUT_FLAG,
    ])?;
    ensure!(stdout_contains(
        &run(&["backup", "list", "volumesnapshot/"])?,
        "monday"
    ));
    thread::sleep(Duration::from_secs(1));
    let written = writers.stop()?;
    let at = jiff::Timestamp::now().strftime("%FT%TZ").to_string();
    ensure!(stdout_contains(
        &run(&["backup", "verify", place, "--level", "start"])?,
        "without an error"
    ));
    cluster.sql(primary, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
    let has_log = cluster.sql(primary, "SELECT @@log_bin")? == "1";
    let shown = run(&["backup", "show", "db", LONG_POD_TIMEOUT_FLAG])?;
    ensure!(
        stdout_contains(&shown, "until now can be restored") == has_log,
        "{}",
        describe_output(&shown)
    );
    let began = Instant::now();
    run(&if has_log {
        restore(&[place, "--to-time", &at])
    } else {
        restore(&[place])
    })?;
    let took = began.elapsed();
    let rows = if has_log {
        &written.acknowledged
    } else {
        &first
    };
    serves(stage, rows)?;
    stage.record_result(TrialRecord {
        fault: "a table is dropped after a snapshot".to_owned(),
        plugin_actions: format!(
            "restored the snapshot; clients waited {:.2} s at most while it was taken",
            written.longest_gap.as_secs_f32()
        ),
        duration: Some(took),
        acknowledged_rows: Some(rows.row_count()),
    })
}

/// No server starts any more, and the plugin is killed while it replaces their files.
pub fn destroyed(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    create_pvc(stage, "rescue")?;
    let written = start_writers(stage)?.0.stop()?.acknowledged;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--method",
            "physical",
            "--to",
            "pvc/rescue/monday",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let datadir = cluster.sql(0, "SELECT @@datadir")?;
    for ordinal in 0..cluster.shape.members {
        let ended = cluster.exec(
            ordinal,
            &format!("cd {datadir} && rm ibdata1 && echo damaged >ibdata1"),
            "",
        )?;
        ensure!(ended.code == Some(0), "{}", describe_output(&ended));
    }
    stage.faults.kill_servers(&cluster.pods()?)?;
    if matches!(cluster.shape.source, ManifestSource::Plain(_)) {
        // No file can be read in a container that waits for its restart, so nothing shows the kind
        // of cluster.
        wait_until(
            "every container waits for its restart",
            3 * DEFAULT_WAIT_TIMEOUT,
            || {
                let pods = cluster.pods()?;
                ensure!(
                    pods.iter()
                        .all(|pod| pod.container_state.contains("CrashLoopBackOff")),
                    "{pods:?}"
                );
                Ok(())
            },
        )?;
    }
    let began = Instant::now();
    run_and_kill_on_cluster_state(stage, &restore(&["pvc/rescue/monday"]), |set, pods| {
        set["spec"]["replicas"] == 0
            && ["db-0-drill", "db-0-store"]
                .iter()
                .all(|job| pods.iter().any(|pod| pod.starts_with(job)))
    })?;
    run_expecting_exit(
        stage,
        &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    serves(stage, &written)?;
    stage.record_result(TrialRecord {
        fault: "the files of all servers are damaged, and the plugin is killed during the restore"
            .to_owned(),
        plugin_actions: "`operation resume` completed the restore".to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.row_count()),
    })
}

/// The plugin is killed while it archives the old data.
pub fn aborted(stage: &TestStage) -> Result<()> {
    let (writers, _) = start_writers(stage)?;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--method",
            "physical",
            "--to",
            "physical",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let claims = || stage.cluster.kubectl(&["get", "pvc", "-o", "name"]);
    let before = claims()?;
    run_and_kill_on_cluster_state(stage, &restore(&["physical"]), |set, pods| {
        set["spec"]["replicas"] == 0 && pods.iter().any(|pod| pod.contains("store"))
    })?;
    run_expecting_exit(
        stage,
        &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    serves(stage, &writers.stop()?.acknowledged)?;
    wait_until("the new PVCs are gone", 2 * DEFAULT_WAIT_TIMEOUT, || {
        ensure!(claims()? == before, "{}", claims()?);
        Ok(())
    })?;
    stage.record_message(
        "the plugin is killed after it has stopped the servers",
        "`operation abort` started them on their old data",
    )
}

/// A dump that `kubectl exec` has cut between two statements is not restored. A whole one is, also
/// of a single database.
pub fn dump_by_hand(stage: &TestStage) -> Result<()> {
    let written = start_writers(stage)?.0.stop()?.acknowledged;
    let dump = stage
        .cluster
        .exec(
            0,
            "MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb-dump -uroot --all-databases",
            "",
        )?
        .stdout;
    let single = stage
        .cluster
        .exec(
            0,
            &format!("MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb-dump -uroot {WRITER_DATABASE}"),
            "",
        )?
        .stdout;
    fs::write(stage.artifacts_folder.join("whole.sql"), single)?;
    fs::write(
        stage.artifacts_folder.join("cut.sql"),
        dump.split_once("-- Dumping data for table `w2`")
            .context("no dump")?
            .0,
    )?;
    let refused = run_expecting_exit(
        stage,
        &[
            "restore",
            "db",
            "--from",
            "cut.sql",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        1,
    )?;
    ensure!(
        refused.stderr.contains("incomplete"),
        "{}",
        describe_output(&refused)
    );
    oracle::check_final_state(&stage.cluster, &written)?;
    stage
        .cluster
        .sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
    ensure!(
        std::process::Command::new("gzip")
            .arg(stage.artifacts_folder.join("whole.sql"))
            .status()?
            .success()
    );
    run_expecting_exit(
        stage,
        &[
            "restore",
            "db",
            "--from",
            "whole.sql.gz",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    oracle::check_final_state(&stage.cluster, &written)?;
    stage.record_message(
        "a dump of another program ends between two statements",
        "it is incomplete, and is not restored",
    )
}

/// The cluster is healthy with these rows, and nothing of the temporary server remains.
fn serves(stage: &TestStage, rows: &AcknowledgedRows) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(cluster, rows)?;
    for ordinal in 0..cluster.shape.members {
        ensure!(
            cluster.sql(
                ordinal,
                "SELECT COUNT(*) FROM mysql.user WHERE User = 'kubectl-mariadb'"
            )? == "0",
            "an account without a password"
        );
        let probe = "file=/var/lib/mysql/.my-healthcheck.cnf; [ ! -f $file ] || mariadb --defaults-extra-file=$file -e 'DO 0'";
        let ended = cluster.exec(ordinal, probe, "")?;
        ensure!(
            !ended.stderr.contains("Access denied"),
            "the probes of db-{ordinal}: {}",
            describe_output(&ended)
        );
    }
    wait_until(
        "the staging PVC is gone, and status finds no error",
        DEFAULT_WAIT_TIMEOUT,
        || {
            ensure!(
                !cluster
                    .kubectl(&["get", "pvc", "-o", "name"])?
                    .contains("-restore-"),
                "it exists"
            );
            run_expecting_exit(stage, &["status", "db", LONG_POD_TIMEOUT_FLAG], 0).map(drop)
        },
    )
    .map(drop)
}

/// The new Deployment reaches the generation at which the old data was archived.
pub fn archives_again_after_reinstall(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        write() { for _ in $(seq 60); do kubectl mariadb sql db --write -e "$1" && return; sleep 1; done; false; }
        reinstall() { kubectl delete deploy db --cascade=foreground; kubectl create -f db.json; }
        kubectl get deploy db -o json >db.json
        reinstall; write 'CREATE DATABASE early'
        kubectl mariadb backup create db --method physical --to base
        "$PLUGIN" restore db -n "$NAMESPACE" --method physical --from base --yes >log 2>&1 &
        until grep -qs '] replace all' log; do kill -0 $!; sleep 0.05; done; kill -9 $!
        reinstall; write 'CREATE DATABASE late'
        kubectl mariadb operation resume db
        kubectl mariadb restore db --method physical --from "pvc/$(kubectl get pvc -o name | grep -o 'db-0-before.*')/data-2"
        kubectl mariadb sql db -e 'SHOW CREATE DATABASE late'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}

/// During a restore, the Deployment is created again on another PVC, on its own, and in a `subPath`.
pub fn spares_another_volume(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        write() { for _ in $(seq 90); do kubectl mariadb sql db --write -e "$1" && return; sleep 1; done; false; }
        reinstall() { kubectl delete deploy db --cascade=foreground; sed "$1" db.json | kubectl create -f -; }
        interrupt() {
            : >log; "$PLUGIN" restore db -n "$NAMESPACE" --from all.sql --yes >log 2>&1 &
            until grep -q '] load' log; do kill -0 $!; sleep 0.05; done; kill -9 $!
        }
        kubectl get deploy db -o json >db.json
        write 'CREATE DATABASE shop; CREATE TABLE shop.saved SELECT seq FROM shop.seq_1_to_200000'
        kubectl mariadb backup create db --to all.sql
        write 'DROP TABLE shop.saved'
        interrupt
        kubectl create -f - <<<'{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "other"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}'
        reinstall 's/"claimName": "[^"]*"/"claimName": "other"/'
        write 'CREATE DATABASE shop; CREATE TABLE shop.other SELECT 1 AS i'
        kubectl mariadb operation resume db 2>&1 | grep MDB712
        kubectl mariadb operation abort db 2>&1 | grep MDB712
        kubectl mariadb sql db -e 'SELECT * FROM shop.other'
        reinstall ''; write 'DO 0'
        kubectl mariadb operation resume db
        kubectl mariadb sql db -e 'SELECT COUNT(*) FROM shop.saved' | grep 200000
        interrupt
        reinstall 's|"mountPath": "/var/lib/mysql"|"subPath": "second", &|'
        write 'CREATE DATABASE shop; CREATE TABLE shop.other SELECT 1 AS i'
        kubectl get deploy db -o json | sed '/resourceVersion/d; s/"second"/""/; s/"progressDeadlineSeconds"/"paused": true, &/' | kubectl replace -f -
        kubectl mariadb operation resume db 2>&1 | grep MDB712
        kubectl mariadb operation abort db --give-up | grep 'the restore began on'
        kubectl mariadb sql db --write -e 'INSERT INTO shop.other VALUES (2)'
        kubectl mariadb restore db --from all.sql --into copy -D shop"#;
    run_in_shell(stage, script, &[0]).map(drop)
}

/// A refusal in the middle of a restore must leave the decrypted backup for `resume`.
pub fn resumes_after_refusal(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        edit() { kubectl get deploy db -o json | sed "$1; /resourceVersion/d" | kubectl replace -f -; }
        echo 5c1f0e7a9b3d48c2a6e4f8d07b91 >key
        kubectl mariadb sql db --write -e 'CREATE TABLE trial.saved SELECT 1 AS i'
        kubectl mariadb backup create db --to base.age --method physical --encrypt-with key
        kubectl mariadb sql db --write -e 'DROP TABLE trial.saved'
        "$PLUGIN" restore db -n "$NAMESPACE" --from base.age --decrypt-with key --method physical --yes >log 2>&1 &
        until grep -qsF '[1/' log; do kill -0 $! || { cat log; exit 1; }; sleep 0.05; done
        kill -STOP $!; edit 's/"claimName": "/&other-/'; kill -CONT $!
        wait $! || cat log
        grep MDB712 log
        grep 'stays for' log
        edit 's/"claimName": "other-/"claimName": "/'; kubectl rollout status deploy/db
        kubectl mariadb operation resume db
        kubectl mariadb sql db -e 'SELECT * FROM trial.saved'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}

/// A folder in the place of a file makes the replacement fail halfway, on the last member.
pub fn keeps_servers_off_partial_data(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        workload=$(kubectl get deploy,sts -o name | grep '/db$')
        count=$(kubectl get "$workload" -o jsonpath='{.spec.replicas}')
        pod=$(kubectl get pods -o name | grep /db- | tail -n 1)
        kubectl mariadb sql db --write -e 'CREATE DATABASE shop; CREATE TABLE shop.t ENGINE=MyISAM SELECT 1 AS i'
        sleep 1; kubectl mariadb backup create db --to base --method physical
        kubectl mariadb sql db --write -e 'DROP DATABASE shop'
        sleep 2; kubectl exec "$pod" -- sh -c 'cd /var/lib/mysql; mkdir -p shop/t.MYI/x; chown -R --reference=ibdata1 shop'
        kubectl mariadb restore db --from base --method physical 2>&1 | tee log
        kubectl mariadb operation abort db --give-up | tee advice
        kubectl mariadb start db --replicas "$count" 2>&1 | tee log | grep MDB199
        if grep '→.*operation resume' log; then exit 1; fi
        for _ in $(seq 30); do kubectl mariadb status db >status || true; tr -s ' \n' ' ' <status | grep 'has not finished replacing' && break; sleep 1; done
        if kubectl mariadb sql db --on "$(kubectl get pods -o name | grep /db- | head -n 1 | cut -d/ -f2)" -e 'SELECT 1'; then exit 1; fi
        tr -s ' \n' ' ' <status | grep 'has not finished replacing'
        grep -m 1 '→' status | grep 'get pvc'
        grep 'PVC db-restore-' advice
        kubectl mariadb restore db --from base --method physical --replicas "$count" | grep 'of an earlier restore'
        archive=$(kubectl get pvc -o name | grep -o 'db-0-before.*' | tail -n 1)
        kubectl mariadb restore db --from "pvc/$archive/data" --method physical 2>&1 | grep 'incomplete data'
        kubectl mariadb sql db -e 'SELECT * FROM shop.t'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}

/// A ConfigMap selects the folder of the data, and changes during a logical and a physical restore.
pub fn spares_another_sub_path(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        write() { for _ in $(seq 90); do kubectl mariadb sql db --write -e "$1" && return; sleep 1; done; false; }
        select_folder() { kubectl create configmap folder --from-literal=DIR="$1" --dry-run=client -o json | kubectl apply -f -; }
        start_in() { select_folder "$1"; kubectl rollout restart deploy/db; kubectl rollout status deploy/db; }
        interrupt() {
            : >log; "$PLUGIN" restore db -n "$NAMESPACE" "${@:2}" --yes >log 2>&1 &
            until grep -q "] $1" log; do kill -0 $!; sleep 0.05; done; kill -9 $!
        }
        kubectl get deploy db -o json | sed '/resourceVersion/d; s|"mountPath": "/var/lib/mysql"|"subPathExpr": "$(DIR)", &|
            s|"env": \[|&{"name": "DIR", "value": "$(NS)-$(FOLDER)"},|
            s|"env": \[|&{"name": "NS", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}},|
            s|"env": \[|&{"name": "FOLDER", "valueFrom": {"configMapKeyRef": {"name": "folder", "key": "DIR"}}},|' >db.json
        select_folder other; kubectl replace -f db.json; kubectl rollout status deploy/db
        write 'CREATE DATABASE shop; CREATE TABLE shop.other SELECT 1 AS i'
        start_in own; write 'CREATE DATABASE shop; CREATE TABLE shop.saved SELECT seq FROM shop.seq_1_to_200000'
        kubectl mariadb backup create db --to all.sql
        kubectl mariadb backup create db --to base --method physical
        interrupt load --from all.sql
        start_in other; write 'DO 0'
        kubectl mariadb operation resume db 2>&1 | grep MDB712
        kubectl mariadb restore db --from - <all.sql 2>&1 | tee log
        if grep 'stays for' log; then exit 1; fi
        start_in own; write 'DO 0'
        kubectl mariadb operation resume db --same-data
        interrupt 'replace all' --from base --method physical
        select_folder other
        kubectl mariadb operation resume db 2>&1 | grep subPathExpr
        kubectl mariadb operation abort db --give-up --dry-run | grep -i 'if it is other data'
        select_folder own
        kubectl mariadb operation resume db
        kubectl mariadb sql db -e 'SELECT COUNT(*) FROM shop.saved' | grep 200000
        start_in other; write 'INSERT INTO shop.other VALUES (2)'"#;
    run_in_shell(stage, script, &[0]).map(drop)
}
