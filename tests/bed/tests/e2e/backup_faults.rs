//! Backups whose storage fails: each failure has its reason, no part counts as a backup, and no
//! lock remains.

use std::fs;
use std::thread;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};

use crate::backup::{add_large_table, create_pvc, start_writers};
use crate::object_store::{KEY, ObjectStore, ends};
use crate::operations::{
    describe_output, list_server_pod_names, run_and_kill_on_cluster_state, run_expecting_exit,
    stdout_contains,
};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

pub fn bucket(stage: &TestStage) -> Result<()> {
    let create = |name: &str| format!("backup create db --method physical --to s3://shop/{name}");
    let written = start_writers(stage)?.0.stop()?.acknowledged;
    add_large_table(stage)?;
    let started = || {
        let store = ObjectStore::start(&stage.artifacts_folder, 2999)?;
        wait_until("the bucket can be listed", DEFAULT_WAIT_TIMEOUT, || {
            ends(store.command(stage, "backup list s3://shop", KEY), 0, "").map(drop)
        })
        .map(|_| store)
    };
    let store = started()?;
    ends(
        store.command(stage, &create("denied"), "wrong"),
        1,
        "signature",
    )?;
    let command = store.command(stage, &create("cut"), KEY);
    let cut = thread::spawn(|| ends(command, 4, "object store"));
    wait_until("the upload has begun", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            fs::read_dir(stage.artifacts_folder.join("objects/.minio.sys/multipart"))?
                .next()
                .is_some(),
            "not yet"
        );
        Ok(())
    })?;
    drop(store);
    cut.join().expect("it does not panic")?;
    is_unlocked(stage, 0)?;
    let store = ObjectStore::start(&stage.artifacts_folder, 2001)?;
    ends(store.command(stage, &create("expired"), KEY), 4, "expired")?;
    drop(store);
    let store = started()?;
    ends(
        store.command(stage, "backup list s3://shop", KEY),
        0,
        "No backups",
    )?;
    ends(
        store.command(stage, &create("monday:1"), KEY),
        0,
        "complete",
    )?;
    ends(
        store.command(stage, "backup list s3://shop", KEY),
        0,
        "monday:1",
    )?;
    stage
        .cluster
        .sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
    ends(
        store.command(
            stage,
            "restore db --method physical --yes --from s3://shop/monday:1",
            KEY,
        ),
        0,
        "is running",
    )?;
    oracle::check_final_state(&stage.cluster, &written)?;
    stage.record_message(
        "the object store is killed, has an expired certificate, or rejects the key",
        "the backup failed, with the reason",
    )
}

/// The storage reports an error, or takes no snapshot and the plugin is killed while it holds the
/// lock.
pub fn snapshot(stage: &TestStage) -> Result<()> {
    let create = |class| {
        [
            "backup",
            "create",
            "db",
            "--to",
            "volumesnapshot/cut",
            "--from",
            "db-2",
            "--snapshot-class",
            class,
            LONG_POD_TIMEOUT_FLAG,
        ]
    };
    let (writers, _) = start_writers(stage)?;
    let failed = run_expecting_exit(stage, &create("none"), 1)?;
    ensure!(
        failed.stderr.contains("VolumeSnapshotClass")
            && stage.cluster.get_object("volumesnapshot/cut").is_err(),
        "{}",
        describe_output(&failed)
    );
    run_and_kill_on_cluster_state(stage, &create("stuck"), |_, _| {
        stage.cluster.get_object("volumesnapshot/cut").is_ok()
    })?;
    is_unlocked(stage, 2)?;
    oracle::check_final_state(&stage.cluster, &writers.stop()?.acknowledged)?;
    ensure!(stdout_contains(
        &run_expecting_exit(stage, &["backup", "list", "volumesnapshot/cut"], 0)?,
        "incomplete"
    ));
    stage.record_message(
        "the plugin is killed while it blocks commits for a snapshot",
        "the lock ended, and the snapshot is listed as incomplete",
    )
}

/// The Job that receives a backup is deleted; then its node is switched off.
pub fn receiver(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    add_large_table(stage)?;
    create_pvc(stage, "backups")?;
    for is_node in [false, true] {
        let place = format!("pvc/backups/{is_node}");
        let command = stage.plugin.command(&[
            "backup",
            "create",
            "db",
            "--to",
            &place,
            "-n",
            &cluster.namespace,
            LONG_POD_TIMEOUT_FLAG,
        ]);
        let cut = thread::spawn(|| ends(command, 1, "the backup failed"));
        wait_until("the backup is sent", DEFAULT_WAIT_TIMEOUT, || {
            let readers =
                "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT /*!%'";
            ensure!(cluster.sql(0, readers)? != "0", "not yet");
            Ok(())
        })?;
        let helper = cluster.pod_named(
            &list_server_pod_names(stage)?
                .into_iter()
                .find(|pod| pod.contains("store"))
                .unwrap_or_default(),
        )?;
        let off = is_node
            .then(|| stage.faults.power_off(helper.node()?))
            .transpose()?;
        if !is_node {
            cluster.kubectl(&["delete", "job", "--all", "--wait=false"])?;
        }
        cut.join().expect("it does not panic")?;
        drop(off);
        cluster.wait_healthy(2 * DEFAULT_WAIT_TIMEOUT)?;
        is_unlocked(stage, 0)?;
    }
    ensure!(
        run_expecting_exit(stage, &["backup", "list", "pvc/backups", "-o", "name"], 0)?
            .stdout
            .is_empty(),
        "a part counts as a backup"
    );
    stage.record_message(
        "the Job that stores a backup is deleted, or its node is switched off",
        "the backup failed, and is not listed",
    )
}

fn is_unlocked(stage: &TestStage, ordinal: u32) -> Result<()> {
    let sql = |statement| stage.cluster.sql(ordinal, statement);
    wait_until("the backup has ended on the server", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            sql(
                "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT /*!%'"
            )? == "0",
            "a dump is running"
        );
        ensure!(
            stage.cluster.shape.kind != ClusterKind::Galera
                || sql("SHOW STATUS LIKE 'wsrep_desync_count'")?.ends_with('0'),
            "it is desynced"
        );
        sql("SET lock_wait_timeout = 1; BACKUP STAGE START; BACKUP STAGE END").map(drop)
    })
    .map(drop)
}

/// The memory limit is lowered after the schedule was made, and the statistics understate the data.
pub fn job_spares_a_full_server(stage: &TestStage) -> Result<()> {
    let script = r#"set -e
        write() { kubectl mariadb sql db --write -e "$1"; }
        await() { kubectl rollout status deploy/db; for _ in $(seq 60); do write 'DO 0' && return; sleep 1; done; false; }
        job() { kubectl create job "$1" --from cronjob/db-backup && kubectl wait "job/$1" --for "condition=$2" --timeout 3m && kubectl logs "job/$1"; }
        limit() { kubectl set resources deploy/db --requests memory=64Mi --limits "memory=$1"; await; }
        kubectl get configmaps -o json | sed 's/pool_size=64M/pool_size=256M/' | kubectl replace -f -
        kubectl patch deploy db -p '{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}'
        limit 512Mi
        kubectl mariadb backup schedule db --cron @monthly --to pvc/backups --size 1Gi --keep 1
        write 'SET GLOBAL innodb_buffer_pool_size = 32 << 20, innodb_buffer_pool_dump_at_shutdown = 0; CREATE DATABASE big; USE big;
            CREATE TABLE t (i INT PRIMARY KEY, t TEXT) STATS_AUTO_RECALC = 0; INSERT INTO t SELECT seq, REPEAT(MD5(seq), 30) FROM seq_1_to_150000'
        limit 200Mi
        kubectl mariadb status db | grep MDB614
        kubectl mariadb backup schedule db --refresh
        job full Failed | grep 'a dump would get'
        limit 512Mi
        kubectl mariadb backup schedule db --refresh
        job roomy Complete"#;
    crate::documents::page::run_in_shell(stage, script, &[0]).map(drop)
}
