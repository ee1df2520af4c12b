//! Upgrades that fail or are killed.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bed::images::{UpgradePair, upgrade_versions};
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;

use super::{
    LONG_POD_TIMEOUT_FLAG, ensure_cluster_intact, ensure_member_image, ensure_member_images,
    print_write_report, run_under_load, update_partition, upgrade,
};
use crate::operations::{
    describe_output, run_and_kill_on_cluster_state, run_expecting_exit, stdout_contains,
};
use crate::stage::TestStage;

/// An image that cannot be pulled, or has no server, changes nothing; if a server does not start,
/// no further pod is replaced.
pub fn does_not_come_up(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    for image in ["bed.local/mariadb:nope", "bed.local/coredns:1"] {
        let ended = run_expecting_exit(
            stage,
            &[
                "upgrade",
                "db",
                "--image",
                image,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            5,
        )?;
        ensure!(
            stdout_contains(&ended, "MDB738") && stdout_contains(&ended, "Nothing was changed"),
            "{}",
            describe_output(&ended)
        );
    }
    let config = stage.cluster.get_object("configmap/db")?["data"]["db.cnf"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let configure = |text: &str| {
        let patch = serde_json::json!({"data": {"db.cnf": text}}).to_string();
        stage
            .cluster
            .kubectl(&["patch", "configmap", "db", "--type=merge", "-p", &patch])
            .map(drop)
    };
    let written = run_under_load(stage, || {
        configure(&format!("{config}no_such_option=1\n"))?;
        let ended = run_expecting_exit(
            stage,
            &[
                "upgrade",
                "db",
                "--skip-rehearsal",
                "--image",
                &other.image,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            5,
        )?;
        ensure!(
            stdout_contains(&ended, "MDB737") && stdout_contains(&ended, "db-2"),
            "{}",
            describe_output(&ended)
        );
        (0..2).try_for_each(|ordinal| ensure_member_image(stage, ordinal, newest))?;
        configure(&config)?;
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [newest; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "an image that is no server; a server that does not start with its configuration, under an upgrade".to_owned(),
        plugin_actions: "changed nothing for the first; stopped at the first pod with the partition closed, and `operation abort` brought the old image back"
            .to_owned(),
        duration: None,
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The plugin is killed during two upgrades: one is resumed, one is aborted.
pub fn killed(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let began = Instant::now();
    let written = run_under_load(stage, || {
        let args = [
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        run_and_kill_on_cluster_state(stage, &args, |set, _| update_partition(set) == 2)?;
        run_expecting_exit(
            stage,
            &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        ensure_member_images(stage, [other; 3])?;
        run_and_kill_on_cluster_state(
            stage,
            &[
                "upgrade",
                "db",
                "--image",
                &newest.image,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            |set, _| update_partition(set) == 1,
        )?;
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        ensure_member_images(stage, [other; 3])
    })?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "the plugin is killed in the middle of two upgrades".to_owned(),
        plugin_actions:
            "`operation resume` finished the one, `operation abort` took the other back".to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// While the last old member restarts, the others may switch to a protocol that it lacks.
pub fn last_old_member_restarts(stage: &TestStage) -> Result<()> {
    let next = &upgrade_versions("11.8")?.newest;
    let namespace = &stage.cluster.namespace;
    let written = run_under_load(stage, || {
        let mut args = upgrade(&next.image, "1");
        args.push("--allow-lts-skip");
        run_expecting_exit(stage, &args, 0)?;
        stage.cluster.kubectl(&["delete", "pod/db-0"])?;
        let cure = format!("upgrade db --image {}", next.image);
        wait_until(
            "db-0 is back, or has a cure",
            Duration::from_secs(180),
            || {
                let status = stage.plugin.run(&["status", "db", "-n", namespace])?;
                ensure!(
                    stdout_contains(&status, &cure)
                        || stdout_contains(&status, "3 of 3 members Synced"),
                    "{}",
                    describe_output(&status)
                );
                Ok(())
            },
        )?;
        run_expecting_exit(stage, &upgrade(&next.image, "0"), 0).map(drop)
    })?;
    ensure_member_images(stage, [next; 3])?;
    ensure_cluster_intact(stage, &written, 0)
}
