//! Gives the target of a move the time zones of its source. No dump has them.

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use observe::backup::provenance::read_values;
use sql::quote::quote_string;

/// The names come last: a server that has none is filled again.
const TABLES: [&str; 5] = [
    "time_zone",
    "time_zone_leap_second",
    "time_zone_transition",
    "time_zone_transition_type",
    "time_zone_name",
];
const ROWS_PER_INSERT: usize = 10_000;

/// Fills the tables of this server alone, if it knows no zone and `source` does.
pub(super) async fn copy_time_zones(
    source: &mut SqlConnection,
    target: &mut SqlConnection,
) -> Result<(), ChangeFailure> {
    let any_name = "SELECT 1 FROM mysql.time_zone_name LIMIT 1";
    let (of_source, of_target) =
        tokio::try_join!(read_values(source, any_name), read_values(target, any_name))?;
    if of_source.is_empty() || !of_target.is_empty() {
        return Ok(());
    }

    target
        .execute("SET SESSION sql_log_bin = 0, wsrep_on = OFF")
        .await?;
    for table in TABLES {
        let rows = source
            .execute(&format!("SELECT * FROM mysql.{table}"))
            .await?;
        target
            .execute(&format!("DELETE FROM mysql.{table}"))
            .await?;
        for part in rows.chunks(ROWS_PER_INSERT) {
            let tuples = Vec::from_iter(part.iter().map(|row| {
                let values = row
                    .iter()
                    .map(|value| quote_string(value.as_deref().unwrap_or_default()));
                Vec::from_iter(values).join(",")
            }));
            let insert = format!("INSERT INTO mysql.{table} VALUES ({})", tuples.join("),("));
            target.execute(&insert).await?;
        }
    }
    Ok(())
}
