//! The examples on a replication cluster.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::recorder::Recorder;
use super::shop;
use crate::backup::create_pvc;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

pub fn volumes(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.record("pvc usage db", 0)?;

        for ordinal in stage.cluster.shape.ordinals() {
            stage.cluster.sql(ordinal, "FLUSH LOCAL BINARY LOGS")?;
        }
        let flushed_at = Instant::now();
        recorder.record("pvc expand db --size 2Gi -y", 0)?;

        // The closed logs must be older than what the example keeps.
        thread::sleep(Duration::from_secs(65).saturating_sub(flushed_at.elapsed()));
        recorder.record("binlog purge db --keep 1m -y", 0)
    })
}

pub fn backups(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        create_pvc(stage, "backups")?;
        recorder.record(
            "backup create db --to pvc/backups/monday --method physical",
            0,
        )?;
        recorder.record(
            "restore db --from pvc/backups/monday --method physical --dry-run",
            0,
        )?;
        recorder.prepare("backup create db --to pvc/backups/tuesday --method physical")?;
        recorder.record("backup list pvc/backups", 0)?;
        recorder.record("backup prune pvc/backups --keep 1 -y", 0)?;

        recorder.record("backup create db --to db.sql", 0)?;
        shop::place_orders(stage, 0, 85)?;
        recorder.record("backup logs db.sql", 0)?;
        recorder.record("backup verify db.sql --level start", 0)?;
        recorder.record("backup extract db.sql --to shop.sql -D shop", 0)?;
        recorder.record("restore db --from db.sql -y", 0)?;
        recorder.record("verify-data db", 0)?;

        recorder.record(
            "backup schedule db --cron @daily --to pvc/nightly --size 20Gi --keep 14d -y",
            0,
        )?;
        recorder.record("backup show db", 0)?;
        recorder.record("monitor db --dry-run", 0)?;
        recorder.record("backup schedule db --remove -y", 0)
    })
}

/// Starts from an older series: the bed may have only one version of the newest.
pub fn upgrade(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.record("upgrade db --image mariadb:11.8.9 --check -y", 0)?;
        recorder.record("upgrade db --image mariadb:11.8.9 --partition 2 -y", 0)?;
        recorder.record("upgrade db --partition 0 -y", 0)
    })
}

pub fn primary(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.prepare("switchover db --to db-1 -y")?;
        recorder.record("switchover db --to db-0 -y", 0)?;

        shop::place_orders(stage, 0, 20)?;
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
        let _hang = stage
            .faults
            .pause_process(&stage.cluster.pod(0)?, "mariadbd")?;
        recorder.record("failover db -y", 0)?;

        // `read_only` does not apply to root.
        shop::place_orders(stage, 2, 3)?;
        recorder.record("backup errant db-2 --to db-2-errant.sql", 0)
    })
}
