//! A move is killed at its writes to the API server, which enclose its changes of the servers. Both
//! `operation abort` and `resume` must end well.
//!
//! `db` has a binary log and `new` has none, so the way there catches up, and the way back pauses.

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;

use super::exact::{beside_drawn_writes, prepare_servers};
use super::{run_in_shell, run_sql};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// The writes are counted from the first line of the plugin that has one of these patterns.
const START: &str = "*";
const COMPLETION: &str = r#"*isComplete* | '{"data":{"moved":"'*"#;

/// The restore in between has a sweep of its own.
pub fn during_copy(stage: &TestStage) -> Result<()> {
    kill_at_writes(stage, START, &[1, 3, 6, 12])
}

/// Once the source is closed, a move has the records, the Services and the stop left.
pub fn during_switch(stage: &TestStage) -> Result<()> {
    kill_at_writes(stage, COMPLETION, &[1, 2, 3, 4])
}

pub fn during_stop(stage: &TestStage) -> Result<()> {
    kill_at_writes(stage, COMPLETION, &[6, 8, 10, 11])
}

fn kill_at_writes(stage: &TestStage, first: &str, writes: &[u32]) -> Result<()> {
    prepare_servers(stage, "MIXED")?;
    let mut kill_count = 0;
    beside_drawn_writes(stage, || {
        for write in writes {
            for names in [("db", "new"), ("new", "db")] {
                kill_count += move_with_kills(stage, names, (first, *write))
                    .with_context(|| format!("{names:?}, killed at write {write}"))?;
                run_in_shell(stage, &format!("kubectl mariadb start {}", names.0), &[0])?;
            }
        }
        Ok(())
    })?;
    ensure!(kill_count > writes.len(), "only {kill_count} kills");
    stage.record_message(
        &format!("a move is killed {kill_count} times, at writes to the API server"),
        "`abort` left the source in service or refused, and `resume` moved every acknowledged value",
    )
}

/// Kills and aborts the move, and then kills and resumes it. Returns the number of kills.
fn move_with_kills(
    stage: &TestStage,
    (old, new): (&str, &str),
    (first, write): (&str, u32),
) -> Result<usize> {
    let run = |line: &str, exits| run_in_shell(stage, &format!("kubectl mariadb {line}"), exits);
    let copy = format!("copy {old} {new} --final");
    // Either name finds the move.
    let name = if write.is_multiple_of(2) { old } else { new };
    let has_record = || {
        Ok::<_, anyhow::Error>(
            run(&format!("operation show {name} -o json"), &[0, 3])?
                .stdout
                .contains("\"moving\""),
        )
    };
    let settings = "SELECT @@global.binlog_format, @@global.tx_read_only";
    let owners_settings = run_sql(stage, old, settings)?;
    let is_stopped = || {
        let set = stage.cluster.get_object(&format!("deploy/{old}"))?;
        Ok::<_, anyhow::Error>(set["spec"]["replicas"] == 0)
    };

    let mut kill_count = 0;
    while kill_count < 2 && kill_at(stage, &copy, (first, write))? {
        kill_count += 1;
        // After the point of no return, an abort refuses.
        let is_aborted =
            kill_count == 1 && run(&format!("operation abort {name}"), &[0, 5])?.code == Some(0);
        if is_aborted && !is_stopped()? {
            wait_until("the source is as before", DEFAULT_WAIT_TIMEOUT, || {
                ensure!(run_sql(stage, old, settings)? == owners_settings);
                Ok(())
            })?;
            ensure_nothing_is_left(stage, [old, new])?;
            continue;
        }
        let has_begun = has_record()? || is_stopped()?;
        run(&format!("operation resume {name}"), &[0])?;
        if !has_begun && !is_stopped()? {
            run(&copy, &[0])?;
        }
        break;
    }
    ensure!(is_stopped()?, "{old} still runs");
    // The last request removes the target's record, which the source does not know of by then.
    run(&format!("operation resume {new}"), &[0])?;
    ensure_nothing_is_left(stage, [old, new])?;
    Ok(kill_count)
}

/// Returns whether the command has come as far as that write.
fn kill_at(stage: &TestStage, arguments: &str, (first, write): (&str, u32)) -> Result<bool> {
    let script = format!(
        r#"rm -f said; mkfifo said; "$PLUGIN" {arguments} -y -n "$NAMESPACE" --pod-timeout=15s --show-requests >result 2>said &
        n=0; while read -r line; do
          echo "$line"
          case $line in {first}) counts=1 ;; esac
          case $counts$request in *dryRun*) ;; 1PATCH* | 1POST* | 1DELETE*) [ $((n += 1)) -lt {write} ] || {{ kill -9 $!; exit 9; }} ;; esac
          request=$line
        done <said >killed; wait $! || {{ cat killed result; exit 1; }}"#
    );
    Ok(run_in_shell(stage, &script, &[0, 9])?.code == Some(9))
}

fn ensure_nothing_is_left(stage: &TestStage, [old, new]: [&str; 2]) -> Result<()> {
    for name in [old, new] {
        let journal = format!("configmap/kubectl-mariadb.{name}");
        let keys = "-o=jsonpath={.data.moving}{.data.current}";
        let left = stage
            .cluster
            .kubectl(&["get", &journal, keys, "--ignore-not-found"])?;
        ensure!(left.trim().is_empty(), "{journal} has {left}");
    }
    let databases = run_in_shell(
        stage,
        &format!("kubectl mariadb sql {new} -e 'SHOW DATABASES'"),
        &[0],
    )?
    .stdout;
    ensure!(!databases.contains("kubectl_mariadb"), "{databases}");
    Ok(())
}
