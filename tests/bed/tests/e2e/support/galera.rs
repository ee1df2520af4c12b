//! The cells of `galera grastate`, `galera recover` and `galera bootstrap`.

use anyhow::{Context, Result, ensure};
use bed::testing::shape::ManifestSource;

use super::cell::Cell;
use super::data::items;
use crate::grastate::{outage, scale_to_zero, suspend_operator_if_present};

pub fn grastate(cell: &Cell<'_>) -> Result<()> {
    let state_uuid = cell.stage.wsrep_status(0)?.state_uuid;
    let report = cell.run_on_cluster(&["galera", "grastate", "--yes"])?;

    let read_members = items(&report["members"])
        .filter(|member| member["files"].to_string().contains(&state_uuid))
        .count();
    ensure!(
        read_members == cell.cluster().shape.members as usize
            && report["election"]["result"] == "notNeeded",
        "{report:#}"
    );
    Ok(())
}

pub fn recover(cell: &Cell<'_>) -> Result<()> {
    let state_uuid = cell.stage.wsrep_status(0)?.state_uuid;
    outage::kill_without_saved_view(cell.stage, &[0, 1, 2])?;

    cell.run_on_cluster(&["galera", "recover", "--yes"])?;
    ensure_state_uuid(cell, &state_uuid)
}

pub fn bootstrap(cell: &Cell<'_>) -> Result<()> {
    let state_uuid = cell.stage.wsrep_status(0)?.state_uuid;
    stop_all_at_once(cell)?;

    let report = cell.run_on_cluster(&["galera", "grastate", "--recover-positions", "--yes"])?;
    let elected = report["election"]["pod"]
        .as_str()
        .with_context(|| format!("no member is elected: {report:#}"))?;

    let command = ["galera", "bootstrap", elected, "--yes"];
    if cell.cluster().shape.source == ManifestSource::Operator {
        cell.run(&command)?;
        // The trial has suspended the operator, so it is for the trial to end that.
        cell.run_on_cluster(&["unsuspend", "--yes"])?;
    } else {
        cell.run(&[&command[..], &["--replicas", "3"]].concat())?;
    }
    ensure_state_uuid(cell, &state_uuid)
}

fn stop_all_at_once(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    suspend_operator_if_present(cell.stage)?;
    cluster.kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    cluster.kubectl(&[
        "delete",
        "pod",
        "db-0",
        "db-1",
        "db-2",
        "--wait=false",
        "--ignore-not-found",
    ])?;
    scale_to_zero(cell.stage)
}

fn ensure_state_uuid(cell: &Cell<'_>, expected: &str) -> Result<()> {
    let actual = cell.stage.wsrep_status(0)?.state_uuid;
    ensure!(
        actual == expected,
        "the state UUID was {expected}, and is {actual}"
    );
    Ok(())
}
