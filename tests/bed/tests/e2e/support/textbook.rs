//! What the administrator of textbook replication has to prepare for some commands.

use anyhow::Result;
use bed::testing::shape::{ClusterShape, ManifestSource};
use bed::testing::support::SupportColumn;
use serde_json::json;

use super::cell::Cell;
use super::members::left_over_pvcs;

const LOG_SETTINGS: &str = "log_bin=binlog\nbinlog_format=ROW\nlog_slave_updates=ON\n";

/// Whether the cell requires binary logs that this shape is installed without.
pub fn requires_binary_logs(shape: &ClusterShape, column: SupportColumn) -> bool {
    shape.source == ManifestSource::Textbook
        && matches!(column, SupportColumn::Switchover | SupportColumn::PvcPrune)
}

/// Makes every server log what it replicates, unless the repair after a failover has done so.
/// Volumes that were left over without a log are deleted.
pub fn enable_binary_logs(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    for claim in left_over_pvcs(cell)? {
        cluster.kubectl(&["delete", "pvc", &claim])?;
    }
    if cluster.sql(1, "SELECT @@log_bin AND @@log_slave_updates")? == "1" {
        return Ok(());
    }

    let mut files = cluster.get_object("configmap/db")?["data"].take();
    for file in ["primary.cnf", "replica.cnf"] {
        let settings = files[file].as_str().unwrap_or_default();
        files[file] = json!(format!("{settings}{LOG_SETTINGS}"));
    }
    let patch = json!({"data": files}).to_string();
    cluster.kubectl(&["patch", "configmap/db", "--type=merge", "-p", &patch])?;
    cell.run_on_cluster(&["restart", "--yes"]).map(drop)
}
