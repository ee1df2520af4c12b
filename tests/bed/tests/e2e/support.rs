//! The trials behind `docs/support.md`: every command on one kind of cluster, under writers. A
//! refusal is a failure. What a cell changes or adds to make its command work is a
//! [`SupportCondition`].

pub mod cell;
mod data;
mod galera;
mod members;
mod primary;
mod printed;
mod textbook;

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::cluster::TestCluster;
use bed::testing::plugin_version::PluginVersion;
use bed::testing::shape::{ClusterKind, ClusterShape, ManifestSource};
use bed::testing::support::{
    CellResult, SupportColumn, SupportCondition, row_key, save_row, support_rows,
};
use bed::testing::writers::AcknowledgedRows;
use bed::testing::{artifacts, oracle};

use crate::groups::{START, Scenario, TestGroup};
use crate::mixes::is_unfinished;
use crate::stage::TestStage;
use cell::{Cell, CommandFailure};

pub const TRIAL_PREFIX: &str = "support::";

/// The environment variable with the cells to run, such as `restart,failover`. Default: all.
const CELLS_ENV_VAR: &str = "SUPPORT_CELLS";

/// One group for each row. The slowest come first, so that a run ends early.
pub fn row_groups() -> Vec<TestGroup> {
    let mut rows = support_rows();
    rows.sort_by_key(|row| {
        let shape = &row.shape;
        (
            shape.kind == ClusterKind::Single,
            shape.source != ManifestSource::Operator,
        )
    });

    let group = |shape: ClusterShape| TestGroup {
        scenarios: vec![Scenario {
            name: format!("{TRIAL_PREFIX}{}", shape.name()),
            breaks_cluster: true,
            body: run_row,
        }],
        shape,
        is_exclusive: false,
    };
    rows.into_iter()
        .map(|row| group(row.shape.on_given_image()))
        .collect()
}

/// Saves the cells that the trial of a row has reported. The other selected cells fail.
pub fn save_cells(
    shape: &ClusterShape,
    cells: &[CellResult],
    plugin: &PluginVersion,
) -> Result<()> {
    save_row(&row_key(shape), &selected_columns(shape)?, cells, plugin)
}

fn run_row(first_stage: &TestStage) -> Result<()> {
    let mut stage = first_stage.clone();
    let result = run_cells(&mut stage, &first_stage.cluster.shape);
    if stage.cluster.namespace != first_stage.cluster.namespace {
        stage.cluster.delete()?;
    }
    result
}

/// Runs the cells in order, and reports each result. If a failed cell has damaged the cluster, the
/// next one gets a new cluster of this `shape`.
fn run_cells(stage: &mut TestStage, shape: &ClusterShape) -> Result<()> {
    let mut failed_cells = Vec::new();
    let mut has_last_cell_failed = false;
    for column in selected_columns(shape)? {
        if has_last_cell_failed && ensure_usable(stage).is_err() {
            stage.cluster.delete()?;
            stage.cluster = TestCluster::create(&stage.cluster.bed, shape.clone())?;
            stage.cluster.finish_startup(START)?;
        }

        let start = Instant::now();
        let outcome = run_cell(stage, column);
        let label = format!(
            "{:>6.1} s    {} {}",
            start.elapsed().as_secs_f32(),
            stage.test_name,
            column.key()
        );
        has_last_cell_failed = outcome.is_err();

        let result = match outcome {
            Ok(acknowledged_rows) => {
                eprintln!("{label}: works ({acknowledged_rows} rows)");
                CellResult::Works
            }
            Err(why) => {
                let folder = stage.artifacts_folder.join(column.key());
                fs::create_dir_all(&folder)?;
                artifacts::save_artifacts(&stage.cluster.bed, Some(&stage.cluster), &folder);
                let cause = why
                    .downcast_ref::<CommandFailure>()
                    .map_or("wrong result", |failure| &failure.code);
                eprintln!("{label}: FAILS: {why:#}");
                failed_cells.push(format!("{} ({cause})", column.key()));
                CellResult::Fails(cause.to_owned())
            }
        };
        stage.results.lock().support_cells.push(result);
    }

    ensure!(failed_cells.is_empty(), "{}", failed_cells.join(", "));
    Ok(())
}

/// Returns the number of rows that were acknowledged meanwhile.
fn run_cell(stage: &mut TestStage, column: SupportColumn) -> Result<usize> {
    let mut cell = Cell::begin(stage)?;
    if SupportCondition::BinaryLogs.applies_to(&cell.cluster().shape, column) {
        textbook::enable_binary_logs(&cell)?;
    }

    match column {
        SupportColumn::Status => data::status(&cell),
        SupportColumn::Sql => data::sql(&cell),
        SupportColumn::Backup => data::backup(&cell),
        SupportColumn::Restore => data::restore(&cell),
        SupportColumn::ScaleOut => members::scale_out(&mut cell),
        SupportColumn::ScaleIn => members::scale_in(&mut cell),
        SupportColumn::PvcPrune => members::prune_pvcs(&mut cell),
        SupportColumn::PvcExpand => members::expand_pvcs(&cell),
        SupportColumn::Rebuild => members::rebuild(&cell),
        SupportColumn::Restart => members::restart(&cell),
        SupportColumn::Upgrade => members::upgrade(&cell),
        SupportColumn::Switchover => primary::switchover(&cell),
        SupportColumn::Failover => primary::failover(&cell),
        SupportColumn::Grastate => galera::grastate(&cell),
        SupportColumn::Recover => galera::recover(&cell),
        SupportColumn::Bootstrap => galera::bootstrap(&cell),
    }?;
    cell.finish()
}

fn selected_columns(shape: &ClusterShape) -> Result<Vec<SupportColumn>> {
    let mut columns = SupportColumn::ALL.to_vec();
    if let Ok(selection) = std::env::var(CELLS_ENV_VAR) {
        let keys = SupportColumn::ALL.map(SupportColumn::key);
        let wanted: Vec<&str> = selection.split(',').collect();
        ensure!(
            wanted.iter().all(|key| keys.contains(key)),
            "{CELLS_ENV_VAR} is {selection:?}; the cells are {}",
            keys.join(",")
        );
        columns.retain(|column| wanted.contains(&column.key()));
    }
    columns.retain(|column| column.applies_to(shape.kind));
    // The other cells meet the cluster as it was installed.
    columns.sort_by_key(|column| SupportCondition::BinaryLogs.applies_to(shape, *column));
    Ok(columns)
}

/// Checks that the cluster is healthy and not locked, and that its members have the same data.
fn ensure_usable(stage: &TestStage) -> Result<()> {
    ensure!(!is_unfinished(stage)?, "an operation is unfinished");
    stage.cluster.wait_healthy(Duration::from_secs(20))?;
    oracle::check_final_state(&stage.cluster, &AcknowledgedRows::default())
        .context("the members differ")
}
