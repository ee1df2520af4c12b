//! Checks and repairs single tables.

use api::PodRef;
use api::exec::in_pod::build_plain_script;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::LAUNCH_SHELL_FUNCTIONS;
use model::backup::catalog::QualifiedName;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::progress::run_long_script;
use plan::engine::decision::action_results::ActionResults;
use sql::quote::quote_string;

use crate::executor::StepExecutor;
use crate::require_datadir;

use super::pod::ScriptOutput;

pub(super) enum TableState {
    Intact,
    /// With the server's message if the number of rows has changed.
    Repaired(Option<String>),
    Damaged(String),
}

/// The table whose files are at `FOLDER/NAME`. `None` for one that an `ALTER TABLE` has left.
pub(super) async fn table_of_file(
    connection: &mut SqlConnection,
    file: &str,
) -> Result<Option<QualifiedName>, ChangeFailure> {
    let Some((folder, name)) = file
        .split("#P#")
        .next()
        .filter(|it| !it.contains('#'))
        .and_then(|it| it.split_once('/'))
    else {
        return Ok(None);
    };
    let decode = |text: &str| {
        format!(
            "CONVERT(CONVERT(BINARY {} USING filename) USING utf8mb4)",
            quote_string(text)
        )
    };
    let row = connection
        .execute(&format!("SELECT {}, {}", decode(folder), decode(name)))
        .await?
        .concat();
    Ok(match &row[..] {
        [Some(database), Some(name)] => Some(QualifiedName::new(database, name)),
        _ => None,
    })
}

/// The kinds and texts of the messages of `CHECK TABLE` or `REPAIR TABLE`.
async fn messages_of(
    connection: &mut SqlConnection,
    statement: &str,
) -> Result<Vec<(String, String)>, ChangeFailure> {
    let rows = connection.execute(statement).await?.into_iter();
    Ok(rows
        .filter_map(|row| Some((row.get(2)?.as_ref()?.to_lowercase(), row.get(3)?.clone()?)))
        .collect())
}

async fn find_damage(
    connection: &mut SqlConnection,
    table: &QualifiedName,
) -> Result<Option<String>, ChangeFailure> {
    let messages = messages_of(connection, &format!("CHECK TABLE {}", table.to_sql())).await?;
    Ok(messages
        .into_iter()
        .find(|(kind, _)| kind == "error")
        .map(|(_, text)| text))
}

/// Repairs a table of Aria or MyISAM, each time in a more thorough way, until it passes the check.
pub(super) async fn repair_unlogged_table(
    connection: &mut SqlConnection,
    table: &QualifiedName,
) -> Result<TableState, ChangeFailure> {
    let Some(mut damage) = find_damage(connection, table).await? else {
        return Ok(TableState::Intact);
    };
    let mut changes = Vec::new();
    for method in ["", " EXTENDED", " USE_FRM"] {
        let messages = messages_of(
            connection,
            &format!("REPAIR LOCAL TABLE {}{method}", table.to_sql()),
        )
        .await?;
        changes.extend(
            messages
                .into_iter()
                .map(|(_, text)| text)
                .find(|it| it.starts_with("Number of rows changed")),
        );
        match find_damage(connection, table).await? {
            Some(remaining) => damage = remaining,
            None => {
                return Ok(TableState::Repaired(
                    (!changes.is_empty()).then(|| changes.join(". ")),
                ));
            }
        }
    }
    Ok(TableState::Damaged(damage))
}

/// Rebuilds a table from its primary key. InnoDB keeps the old table unless it can read every row.
async fn rebuild_innodb_table(
    connection: &mut SqlConnection,
    table: &QualifiedName,
) -> Result<TableState, ChangeFailure> {
    match connection
        .execute(&format!(
            "ALTER TABLE {} FORCE, ALGORITHM = COPY",
            table.to_sql()
        ))
        .await
    {
        Err(ChangeFailure::SqlError { message, .. }) => return Ok(TableState::Damaged(message)),
        result => result?,
    };
    Ok(find_damage(connection, table)
        .await?
        .map_or(TableState::Repaired(None), TableState::Damaged))
}

impl StepExecutor<'_> {
    pub(crate) async fn repair_table(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        table: &QualifiedName,
    ) -> Result<ActionResults, ChangeFailure> {
        let pod = PodRef::for_member(snapshot, ordinal);
        let mut connection = SqlConnection::open(self.api, &pod).await?;
        connection
            .execute("SET SESSION sql_log_bin = 0, lock_wait_timeout = 10")
            .await?;
        connection.execute("SET SESSION wsrep_on = OFF").await?;
        let mut results = ActionResults::default();

        let state = match find_damage(&mut connection, table).await? {
            None => TableState::Intact,
            Some(why) if why.ends_with("doesn't exist") || why.starts_with("Lock wait") => {
                return Err(ChangeFailure::NotRun(why));
            }
            Some(_) => {
                let encode = |text: &str| {
                    format!(
                        "CAST(CAST(CONVERT({} USING filename) AS BINARY) AS CHAR)",
                        quote_string(text)
                    )
                };
                let names = connection
                    .execute(&format!(
                        "SELECT {}, {}",
                        encode(&table.database),
                        encode(&table.name)
                    ))
                    .await?;
                let file = Vec::from_iter(names.into_iter().flatten().flatten()).join("/");
                connection
                    .execute(&format!("FLUSH LOCAL TABLES {}", table.to_sql()))
                    .await?;

                let run_id = snapshot.taken_at.strftime("%Y%m%dT%H%M%SZ").to_string();
                let variables = [
                    ("data", require_datadir(snapshot, ordinal)?),
                    ("table", &file),
                    ("run_id", &run_id),
                ];
                let script = build_plain_script(
                    &variables,
                    &[
                        LAUNCH_SHELL_FUNCTIONS,
                        include_str!("server.sh"),
                        include_str!("aside.sh"),
                    ],
                    "copy_table",
                );
                let copied = run_long_script(self.api, &pod, &script).await;
                let output =
                    ScriptOutput(copied.map_err(|it| ChangeFailure::NotRun(it.to_string()))?);
                results.remarks = output.remarks();
                match output.value("unlogged") {
                    Some(_) => repair_unlogged_table(&mut connection, table).await?,
                    None => rebuild_innodb_table(&mut connection, table).await?,
                }
            }
        };
        connection.close();

        let remark = match state {
            TableState::Intact => format!("{table} was not damaged."),
            TableState::Repaired(None) => format!("{table} passes CHECK TABLE."),
            TableState::Repaired(Some(change)) => format!("{table} passes CHECK TABLE. {change}."),
            TableState::Damaged(why) => {
                results.damaged_tables.push(table.to_string());
                format!("{table}: {why}.")
            }
        };
        results.remarks.insert(0, remark);
        Ok(results)
    }
}
