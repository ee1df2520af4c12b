//! `docs/runbooks/drain.md` for the node of the first pod, which is the primary of replication.

use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::shape::{CLIENT_SERVICE, ClusterKind};
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::json;

use super::page::{Page, run_in_shell};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const RETIRE_SECTION: &str = "Retire";

pub fn node_returns(stage: &TestStage) -> Result<()> {
    drain_under_writes(stage, "3.", "a node is drained, and returns")
}

pub fn node_is_retired(stage: &TestStage) -> Result<()> {
    drain_under_writes(stage, RETIRE_SECTION, "a node is drained, and retired")
}

fn drain_under_writes(stage: &TestStage, last_section: &str, fault: &str) -> Result<()> {
    let cluster = &stage.cluster;
    let kind = cluster.shape.kind;
    let pod = cluster.pod(0)?;
    let page = read_page_for(kind)?.replace("n1", pod.node()?);
    if kind == ClusterKind::Single {
        // This budget never allows an eviction.
        cluster.apply(&[json!({
            "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "db"},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}},
        })])?;
    }

    let is_retired = last_section == RETIRE_SECTION;
    // Writers reach a Service through a node, which must stay on.
    let target = if is_retired {
        WriteTarget::Any
    } else {
        WriteTarget::Service(CLIENT_SERVICE.to_owned())
    };
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(cluster, &target, 1, Duration::from_millis(200), &log)?;
    writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;

    let _cordon = stage.faults.expect_cordon(pod.node()?)?;
    for command in page.section("1.")?.commands()? {
        let is_refused = command.contains("can-stop") && kind != ClusterKind::Galera;
        run_in_shell(stage, &command, &[if is_refused { 5 } else { 0 }])?;
    }
    page.follow(stage, &["2."])?;
    ensure!(
        cluster.pods()?.iter().all(|it| it.uid != pod.uid),
        "{} was not evicted",
        pod.name
    );
    if kind != ClusterKind::Single {
        writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
    }
    let _off = if is_retired {
        Some(stage.faults.power_off(pod.node()?)?)
    } else {
        None
    };
    page.follow(stage, &[last_section])?;

    writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
    let written = writers.stop()?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: format!(
            "the runbook's commands; writes paused for {:.1} s",
            written.longest_gap.as_secs_f32()
        ),
        duration: None,
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The page without the lines that are marked for other kinds of cluster.
fn read_page_for(kind: ClusterKind) -> Result<Page> {
    let applies = |line: &&str| {
        (kind == ClusterKind::Single || !line.ends_with("# single server"))
            && (kind == ClusterKind::Replication || !line.ends_with("# replication"))
    };
    let page = Page::read("docs/runbooks/drain.md")?;
    let lines: Vec<_> = page.text.lines().filter(applies).collect();
    Ok(Page {
        text: lines.join("\n"),
    })
}
