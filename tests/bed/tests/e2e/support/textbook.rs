//! What the administrator of textbook replication has to prepare for some commands.

use anyhow::Result;
use serde_json::json;

use super::cell::Cell;

const LOG_SETTINGS: &str = "log_bin=binlog\nbinlog_format=ROW\nlog_slave_updates=ON\n";

/// Makes every server log what it replicates, unless the repair after a failover has done so.
pub fn enable_binary_logs(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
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
