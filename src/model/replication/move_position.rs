//! The row in which the target of a move stores how much of its source's binary log it has applied.

use std::fmt::Write as _;

use super::log_event::LogPosition;

/// The database on the target in which a move keeps its position.
pub const POSITION_DATABASE: &str = "kubectl_mariadb_move";
pub const READ_POSITION_SQL: &str =
    "SELECT log_file, log_offset, gtids FROM kubectl_mariadb_move.applied";
pub const CREATE_POSITION_SQL: [&str; 3] = [
    "CREATE OR REPLACE DATABASE kubectl_mariadb_move",
    "CREATE TABLE kubectl_mariadb_move.applied (id INT PRIMARY KEY, log_file TEXT CHARACTER SET utf8mb4, \
     log_offset BIGINT, gtids TEXT CHARACTER SET ascii) ENGINE = InnoDB",
    "INSERT INTO kubectl_mariadb_move.applied (id) VALUES (1)",
];

/// It means the same in every `sql_mode` and character set that a replayed statement leaves behind.
#[must_use]
pub fn store_position_sql(position: &LogPosition) -> String {
    let [file, gtids] = [position.file.clone(), position.gtids.to_string()].map(|text| {
        text.bytes().fold(String::new(), |mut hex, byte| {
            let _ = write!(hex, "{byte:02x}");
            hex
        })
    });
    format!(
        "UPDATE {POSITION_DATABASE}.applied SET log_file = X'{file}', log_offset = {}, gtids = X'{gtids}' WHERE id = 1",
        position.offset
    )
}
