//! Rows 9 and 10: a volume that is gone, and one of another history.

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::ManifestSource;
use serde_json::{Value, json};

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

use super::{
    ensure_no_helpers_remain, run_grastate, run_script_on_volume, scale_up_and_wait_healthy,
    stop_members_in_order,
};

/// Row 10. The foreign directory has the highest seqno, which must not count.
pub fn foreign_history(stage: &TestStage) -> Result<()> {
    stop_members_in_order(stage)?;
    let foreign = "sed -i -e 's/^uuid:.*/uuid:    650ade90-e4f7-11f1-9ccc-d3c02d18f50e/' -e 's/^seqno:.*/seqno:   900000/' grastate.dat";
    run_script_on_volume(stage, 2, foreign)?;
    let seen = run_grastate(stage, &["--yes"])?;
    seen.ensure_refused(5, "Histories")?;
    let message = seen.document["election"]["message"]
        .as_str()
        .unwrap_or_default();
    ensure!(message.contains("650ade90 by db-2"), "{message}");
    if stage.cluster.shape.source == ManifestSource::Operator {
        // The operator would not read the third volume.
        ensure!(
            seen.operator_choice()? == (Some("db-0"), true),
            "{}",
            seen.describe_run()
        );
    }
    ensure_no_helpers_remain(stage)?;
    let said = seen.election_message();
    run_script_on_volume(stage, 2, "rm -rf ./* ./.[!.]*")?;
    let seen = run_grastate(stage, &["--yes"])?;
    // An empty directory does not prevent the election.
    ensure!(
        seen.elected_pod()? == "db-0" && seen.member_json(2)?["trust"] == "never",
        "{}",
        seen.describe_run()
    );
    scale_up_and_wait_healthy(stage)?;
    stage.record_message(
        "the volume of db-2 is of another history, with the highest seqno",
        &said,
    )
}

/// Row 9. The set is scaled to 0, so only the gap between the other PVCs shows that one is missing.
pub fn volume_gone(stage: &TestStage) -> Result<()> {
    stop_members_in_order(stage)?;
    let claim = format!("{}-db-1", stage.cluster.shape.layout().claim_name);
    let before = stage.cluster.get_object(&format!("pvc/{claim}"))?;
    stage
        .cluster
        .kubectl(&["delete", "pvc", &claim, "--wait=true"])?;
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    seen.ensure_refused(4, "Unread")?;
    let why = seen.member_json(1)?["filesUnknown"]["message"]
        .as_str()
        .unwrap_or_default();
    ensure!(
        why.contains(&format!("there is no PVC {claim}")),
        "{}",
        seen.describe_run()
    );
    ensure!(
        seen.seqno_and_source(0)?.1 == "grastate" && seen.seqno_and_source(2)?.1 == "grastate",
        "{}",
        seen.describe_run()
    );
    ensure_no_helpers_remain(stage)?;
    stage.cluster.apply(&[on_its_node(&before)?])?;
    scale_up_and_wait_healthy(stage)?;
    stage.record_message("the volume claim of db-1 is gone", &seen.election_message())
}

/// Row 9, with a node that is lost together with the disk of its member: no pod is created that
/// could only wait for that node.
pub fn lost_node(stage: &TestStage) -> Result<()> {
    let node = stage.cluster.pod(1)?.node()?.to_owned();
    let claim = format!("{}-db-1", stage.cluster.shape.layout().claim_name);
    stop_members_in_order(stage)?;
    let off = stage.faults.power_off(&node)?;
    is_ready(stage, &node, "Unknown")?;
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    seen.ensure_refused(4, "Unread")?;
    let why = seen.member_json(1)?["filesUnknown"]["message"]
        .as_str()
        .unwrap_or_default();
    ensure!(
        why == format!("the volume of {claim} is on node {node}, which does not respond"),
        "{}",
        seen.describe_run()
    );
    ensure!(
        seen.document["helpers"]
            .as_array()
            .is_some_and(|helpers| helpers.len() == 2),
        "{}",
        seen.describe_run()
    );
    ensure!(
        seen.seqno_and_source(0)?.1 == "grastate" && seen.seqno_and_source(2)?.1 == "grastate",
        "{}",
        seen.describe_run()
    );
    ensure_no_helpers_remain(stage)?;
    let said = seen.election_message();
    off.heal()?;
    is_ready(stage, &node, "True")?;
    let seen = run_grastate(stage, &["--yes"])?;
    ensure!(seen.elected_pod()? == "db-0", "{}", seen.describe_run());
    ensure_no_helpers_remain(stage)?;
    stage.record_message(
        "the node of db-1 is dead, with the disk of its volume",
        &said,
    )
}

fn is_ready(stage: &TestStage, node: &str, wanted: &str) -> Result<()> {
    wait_until("Kubernetes knows", DEFAULT_WAIT_TIMEOUT, || {
        let path = "jsonpath={.status.conditions[?(@.type=='Ready')].status}";
        let ready = stage.cluster.kubectl(&["get", "node", node, "-o", path])?;
        ensure!(ready == wanted, "Ready is {ready}");
        Ok(())
    })
    .map(drop)
}

/// A PVC like the deleted one, for the same node. The scheduler could place the new volume on the
/// node of the next pod's volume, and that pod would then fit on no node.
fn on_its_node(before: &Value) -> Result<Value> {
    const NODE: &str = "volume.kubernetes.io/selected-node";
    let metadata = &before["metadata"];
    let node = metadata["annotations"][NODE]
        .as_str()
        .context("its node was chosen by the scheduler")?;
    let mut spec = before["spec"].clone();
    spec.as_object_mut()
        .context("a claim has a spec")?
        .remove("volumeName");
    let metadata = json!({"name": metadata["name"], "labels": metadata["labels"], "annotations": {NODE: node}});
    Ok(
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}),
    )
}
