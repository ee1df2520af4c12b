//! Hand-written sets with unusual settings: each setting is verified first, and then the plugin has
//! to find and query the server.

use anyhow::{Context, Result, bail, ensure};
use bed::testing::shape::{Habit, ManifestSource};

use super::healthy;
use crate::operations::run_expecting_exit;
use crate::stage::{ExpectedStatus, TestStage, ensure_status_matches};

/// Verifies the setting, and then that `status` gives the usual verdict.
pub fn habit(stage: &TestStage) -> Result<()> {
    let ManifestSource::Habit(habit) = stage.cluster.shape.source else {
        bail!("this shape has no habit")
    };
    prove(stage, habit)?;
    match habit {
        Habit::NoPassword => no_password(stage),
        Habit::EmptyDir => vanishes(stage),
        _ => healthy(stage),
    }
}

fn prove(stage: &TestStage, habit: Habit) -> Result<()> {
    let cluster = &stage.cluster;
    let layout = cluster.shape.layout();
    let sql = |sql: &str| cluster.sql(layout.first_ordinal, sql);
    let shell = |script: &str| {
        Ok::<_, anyhow::Error>(
            cluster
                .exec(layout.first_ordinal, script, "")?
                .stdout
                .trim()
                .to_owned(),
        )
    };
    let (is, wanted) = match habit {
        Habit::CustomContainerName | Habit::Sidecar => {
            let names = cluster.kubectl(&[
                "get",
                "pod",
                "db-0",
                "-o",
                "jsonpath={.spec.containers[*].name}",
            ])?;
            (
                names,
                if habit == Habit::Sidecar {
                    "beside mariadb"
                } else {
                    "database"
                },
            )
        }
        Habit::CustomPort => (sql("SELECT @@port")?, "3307"),
        Habit::DatadirArgument => (
            format!(
                "{}{}",
                sql("SELECT @@datadir")?,
                shell("ls /var/lib/mysql")?
            ),
            "/srv/mariadb/mysql/",
        ),
        Habit::DatadirConfig => (sql("SELECT @@datadir")?, "/srv/mariadb/mysql/"),
        Habit::OffsetOrdinals => {
            let pods: Vec<_> = cluster.pods()?.into_iter().map(|pod| pod.name).collect();
            (pods.join(" "), "db-3 db-4 db-5")
        }
        Habit::ShellWrapper => (shell("cat /proc/1/comm")?, "bash"),
        Habit::EmptyDir => (cluster.kubectl(&["get", "pvc", "-o", "name"])?, ""),
        Habit::PasswordFile => (
            shell("echo $MARIADB_ROOT_PASSWORD$MARIADB_ROOT_PASSWORD_FILE")?,
            "/run/passwords/root",
        ),
        Habit::NoPassword => (shell("env | grep -c ROOT_PASSWORD")?, "0"),
        Habit::TlsRequired => {
            let refused = cluster
                .connect(&cluster.pod(layout.first_ordinal)?)
                .err()
                .context("TCP without TLS is let in")?;
            (format!("{refused:#}"), "3159")
        }
        Habit::SecondSet | Habit::InitNeedsMember | Habit::ShortLiveness | Habit::SwitchInFile => {
            anyhow::bail!("{} has trials of its own", habit.name())
        }
    };
    let holds = if habit == Habit::TlsRequired {
        is.contains(wanted)
    } else {
        is == wanted
    };
    ensure!(holds, "{habit:?}: {is:?} instead of {wanted:?}");
    Ok(())
}

/// Kubernetes shows a healthy pod, but the plugin has no password for the server unless the user
/// names a Secret.
fn no_password(stage: &TestStage) -> Result<()> {
    let refused = stage.cluster.exec(0, "mariadb -uroot -e 'SELECT 1'", "")?;
    ensure!(
        refused.stderr.contains("1045"),
        "root needs no password: {refused:?}"
    );
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB910"],
        forbidden_codes: &["MDB903"],
        table_texts: &["db-0"],
    })?;
    back_up_and_restore_as_application(stage)?;
    let told = stage.plugin.status(
        &stage.cluster,
        &["--password-from=secret/db-passwords:root"],
    )?;
    let series = stage.cluster.shape.version.to_string();
    ensure_status_matches(
        &told,
        &ExpectedStatus {
            exit_code: 0,
            forbidden_codes: &["MDB910"],
            table_texts: &[&series],
            ..ExpectedStatus::default()
        },
    )
}

/// An account with one database restores it, and its backup of the server is not called complete.
fn back_up_and_restore_as_application(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let sql = |sql: &str| cluster.sql(0, sql);
    sql("CREATE DATABASE hidden; CREATE DATABASE own; CREATE TABLE own.t SELECT 7 AS id")?;
    sql("GRANT ALL ON own.* TO own IDENTIFIED BY 'own-password'")?;
    cluster.kubectl(&[
        "create",
        "secret",
        "generic",
        "own",
        "--from-literal=key=own-password",
    ])?;
    let flags = [
        "db",
        "--db-user=own",
        "--password-from=secret/own:key",
        "--pod-timeout=15s",
    ];
    let run = |args: &[&str], exit| run_expecting_exit(stage, &[args, &flags].concat(), exit);
    let file = stage.artifacts_folder.join("own.sql").display().to_string();

    let backup = run(&["backup", "create", "--to", &file], 3)?;
    ensure!(backup.stdout.contains("the database hidden"), "{backup:?}");
    sql("DELETE FROM own.t")?;
    run(&["restore", "--from", &file, "--yes"], 0)?;
    ensure!(sql("SELECT id FROM own.t")?.trim() == "7");

    sql("CREATE VIEW own.of_root AS SELECT 1")?;
    run(&["restore", "--from", &file, "--yes"], 5)?;
    sql("DROP VIEW own.of_root; DROP DATABASE own; DROP DATABASE hidden").map(drop)
}

/// The server is healthy, and its data is lost with the pod.
fn vanishes(stage: &TestStage) -> Result<()> {
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB421"],
        forbidden_codes: &["MDB411", "MDB412"],
        table_texts: &["db-0"],
    })?;
    Ok(())
}
