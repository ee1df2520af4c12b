//! Runs the examples of `docs/commands.md` on real servers and writes their output into that page.
//! Each trial renews its own examples, so that any of them can be repeated alone.

mod animation;
pub mod galera;
mod recorder;
pub mod replication;
pub mod screencast;
mod shop;

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::repair::{BREAK_ARIA_LOG, LOSE_ROOT_PASSWORD, damage};
use crate::stage::TestStage;
use recorder::Recorder;

/// The namespace of the examples.
pub const NAMESPACE: &str = "shop";

pub fn operator(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.record("version", 0)?;
        recorder.record("suspend db -y", 0)?;
        recorder.record("unsuspend db -y", 0)?;
        recorder.record("explain MDB120", 0)?;
        recorder.record("explain 5", 0)
    })
}

pub fn repairs(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        let cluster = &stage.cluster;
        recorder.record("config set db max_connections=500 -y", 0)?;
        recorder.record("config show db", 0)?;
        recorder.record("database create db wiki -y", 0)?;
        recorder.record("database list db", 0)?;
        recorder.record("config unset db max_connections -y", 0)?;
        damage(stage, BREAK_ARIA_LOG)?;
        recorder.record("repair db -y", 0)?;
        recorder.record("pvc move db --size 20Gi -y", 0)?;
        crate::documents::moving::create_plain_server(stage, "staging")?;
        recorder.record("copy db staging -y", 0)?;
        recorder.record("copy db staging --final --dry-run", 0)?;

        cluster.sql(0, LOSE_ROOT_PASSWORD)?;
        recorder.record("password check db", 3)?;
        recorder.record("password reset db -y", 0)?;

        cluster.kubectl(&["create", "deployment", "web", "--image=web", "--replicas=0"])?;
        cluster.kubectl(&[
            "set",
            "env",
            "deployment/web",
            "DB_HOST=db",
            "DB_USER=app",
            "DB_PASSWORD=other",
            "DB_NAME=shop",
        ])?;
        recorder.record("password set db --client deploy/web -y", 0)?;
        recorder.record("password rotate db -y", 0)
    })
}

fn docs_path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../docs")
        .join(file)
}
