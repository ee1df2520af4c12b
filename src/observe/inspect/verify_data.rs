//! Compares the rows of servers while clients write.
//!
//! Two servers are never read at the same moment. But if a result is the same on the reference
//! server before and after the other server was read, and that server had applied everything by
//! then, it must return the same result. Only what differs in spite of that counts as a difference.

pub mod table_check;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::verify_data::table::{
    ComparableTable, KeyColumn, KeyRange, LiteralForm, TableColumn, is_large_data_type,
};
use model::cluster::verify_data::{ComparedTable, DifferenceKind, RowDifference, TableMatch};
use model::fact::Why;

/// How many differing rows of a table are reported.
pub const MAX_REPORTED_ROWS: usize = 20;
/// The maximum number of attempts to compare rows that keep changing.
const MAX_ATTEMPTS: u32 = 10;
/// The pause before rows that differ between servers are compared a second time. A difference may
/// be temporary: with semi-sync replication, a transaction can be visible on the replica before the
/// primary.
const RECHECK_DELAY: Duration = Duration::from_millis(300);
/// How long a server may take to catch up with the server that it is compared to.
const CATCH_UP_SECONDS: u32 = 30;
/// The initial and the maximum number of rows per query. The number adapts so that a query takes
/// about [`TARGET_QUERY_TIME`].
const INITIAL_AND_MAX_CHUNK_ROWS: (u64, u64) = (1000, 20_000);
const TARGET_QUERY_TIME: Duration = Duration::from_millis(300);
/// The time limit for one query that compares rows. It is long, because a table without a primary
/// key is read by a single query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

const TABLES_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND \
                      TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2";
const COLUMNS_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, DATA_TYPE, CHARACTER_SET_NAME FROM information_schema.COLUMNS WHERE \
                       TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2, ORDINAL_POSITION";
const PRIMARY_KEYS_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME FROM information_schema.STATISTICS WHERE INDEX_NAME = 'PRIMARY' AND \
                    TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2, SEQ_IN_INDEX";

type QueryRows = Vec<Vec<Option<String>>>;

/// The names of a database and a table.
type DatabaseAndTable = (String, String);

/// Why the rows of servers could not be compared.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ComparisonError {
    #[error("{0}")]
    QueryFailed(Why),
    #[error("{pod} has no GTID position, so it is not known when a replica has caught up")]
    NoGtidPosition { pod: String },
    #[error("{pod} has not applied {position} within {CATCH_UP_SECONDS} s")]
    Lagging { pod: String, position: String },
    #[error("the list of tables is not readable")]
    UnreadableTableList,
    #[error("the number of rows is not readable")]
    UnreadableRowCount,
    #[error("its rows changed during each of {MAX_ATTEMPTS} attempts")]
    RowsKeepChanging,
}

/// A connection to a server whose rows are compared.
pub struct ComparedServerConnection {
    pub pod: String,
    connection: SqlConnection,
    is_galera: bool,
    /// The error from this server's failure to catch up, if any. Once it is set, the server is
    /// skipped, so that the comparison does not wait for it at every table.
    lag_error: Option<ComparisonError>,
}

impl ComparedServerConnection {
    /// Opens a read-only connection to the server of `pod`.
    pub async fn open(api: &Api, pod: &PodRef, is_galera: bool) -> Result<Self, ChangeFailure> {
        let mut connection = SqlConnection::open_read_only(api, pod).await?;
        connection
            .execute("SET SESSION time_zone = '+00:00'")
            .await?;
        if is_galera {
            // Every query waits until the member has applied what all had committed before.
            connection
                .execute("SET SESSION wsrep_sync_wait = 1")
                .await?;
        }

        Ok(Self {
            pod: pod.name.clone(),
            connection,
            is_galera,
            lag_error: None,
        })
    }

    /// The first read of a MEMORY table after a start logs a `TRUNCATE`, which would be an errant
    /// transaction on a replica. An account that may not prevent this still compares.
    pub async fn disable_binary_log(&mut self) {
        let _ = self.query_rows("SET SESSION sql_log_bin = OFF").await;
    }

    async fn query_rows(&mut self, query: &str) -> Result<QueryRows, ComparisonError> {
        let result = timeout(QUERY_TIMEOUT, self.connection.execute(query)).await;
        let result = result.unwrap_or_else(|_| {
            Err(ChangeFailure::OutcomeUnknown(
                Why::TimedOut(QUERY_TIMEOUT).to_string(),
            ))
        });
        result.map_err(|failure| ComparisonError::QueryFailed(failure.into()))
    }

    /// Reads the GTID position that a replica must reach to have all of this server's transactions.
    /// Returns `None` for Galera, where each query waits for the member to catch up.
    async fn read_position(&mut self) -> Result<Option<String>, ComparisonError> {
        if self.is_galera {
            return Ok(None);
        }

        let rows = self.query_rows("SELECT @@GLOBAL.gtid_current_pos").await?;
        let position = rows
            .into_iter()
            .next()
            .and_then(|row| row.into_iter().next()?)
            .filter(|position| !position.is_empty());
        position
            .map(Some)
            .ok_or_else(|| ComparisonError::NoGtidPosition {
                pod: self.pod.clone(),
            })
    }

    /// Waits until the server has applied `position`, and then runs the query.
    async fn query_rows_at(
        &mut self,
        position: Option<&str>,
        query: &str,
    ) -> Result<QueryRows, ComparisonError> {
        if let Some(error) = &self.lag_error {
            return Err(error.clone());
        }
        if let Some(position) = position {
            let waited = self
                .query_rows(&format!(
                    "SELECT MASTER_GTID_WAIT('{position}', {CATCH_UP_SECONDS})"
                ))
                .await?;
            if waited.first().and_then(|row| row.first()?.as_deref()) != Some("0") {
                let error = ComparisonError::Lagging {
                    pod: self.pod.clone(),
                    position: position.to_owned(),
                };
                self.lag_error = Some(error.clone());
                return Err(error);
            }
        }

        self.query_rows(query).await
    }

    /// Lists the tables outside the system databases, with their columns and primary keys.
    pub async fn list_tables(&mut self) -> Result<Vec<ComparableTable>, ComparisonError> {
        let names = self.query_rows(TABLES_QUERY).await?;
        let column_rows = self.query_rows(COLUMNS_QUERY).await?;
        let keys = self.query_rows(PRIMARY_KEYS_QUERY).await?;

        let mut columns: BTreeMap<DatabaseAndTable, Vec<(TableColumn, Option<LiteralForm>)>> =
            BTreeMap::new();
        for row in column_rows {
            let [
                Some(database),
                Some(table),
                Some(name),
                Some(kind),
                character_set,
            ] = row_fields(row)?
            else {
                return Err(ComparisonError::UnreadableTableList);
            };
            let column = TableColumn {
                name,
                can_hold_large_values: is_large_data_type(&kind),
                is_float: kind == "float",
            };
            columns.entry((database, table)).or_default().push((
                column,
                LiteralForm::from_data_type(&kind, character_set.as_deref()),
            ));
        }

        let mut primary_keys: BTreeMap<DatabaseAndTable, Vec<String>> = BTreeMap::new();
        for row in keys {
            let [Some(database), Some(table), Some(name)] = row_fields(row)? else {
                return Err(ComparisonError::UnreadableTableList);
            };
            primary_keys
                .entry((database, table))
                .or_default()
                .push(name);
        }

        let table = |row: Vec<Option<String>>| {
            let [Some(database), Some(name)] = row_fields(row)? else {
                return Err(ComparisonError::UnreadableTableList);
            };
            let id = (database, name);
            let columns = columns.get(&id).cloned().unwrap_or_default();
            let form = |name: &String| {
                columns
                    .iter()
                    .find(|(column, _)| column.name == *name)?
                    .1
                    .clone()
            };
            let key = primary_keys.get(&id).into_iter().flatten();
            let key = key
                .map(|name| {
                    Some(KeyColumn {
                        name: name.clone(),
                        literal_form: form(name)?,
                    })
                })
                .collect::<Option<Vec<_>>>();

            let columns = columns.iter().map(|(column, _)| column.clone()).collect();
            Ok(ComparableTable {
                database: id.0,
                name: id.1,
                columns,
                primary_key: key.unwrap_or_default(),
            })
        };

        names.into_iter().map(table).collect()
    }
}

fn row_fields<const N: usize>(
    row: Vec<Option<String>>,
) -> Result<[Option<String>; N], ComparisonError> {
    row.try_into()
        .map_err(|_| ComparisonError::UnreadableTableList)
}

/// Whether two servers return the same result for one query.
enum QueryComparison {
    Same,
    /// The results differ. The values are the rows of the reference server and the rows of the
    /// other server.
    Different(QueryRows, QueryRows),
}

/// Repeats `query` on both servers until it is certain whether their results are the same.
async fn compare_until_stable(
    reference: &mut ComparedServerConnection,
    other: &mut ComparedServerConnection,
    query: &str,
) -> Result<QueryComparison, ComparisonError> {
    let mut previous_difference = None;
    for _ in 0..MAX_ATTEMPTS {
        let first = reference.query_rows(query).await?;
        let position = reference.read_position().await?;
        let found = other.query_rows_at(position.as_deref(), query).await?;
        if found == first {
            return Ok(QueryComparison::Same);
        }

        let second = reference.query_rows(query).await?;
        if found == second {
            return Ok(QueryComparison::Same);
        }
        if first != second {
            continue;
        }

        if previous_difference.replace((first.clone(), found.clone()))
            == Some((first.clone(), found.clone()))
        {
            return Ok(QueryComparison::Different(first, found));
        }
        sleep(RECHECK_DELAY).await;
    }

    Err(ComparisonError::RowsKeepChanging)
}

/// Marks the tables and columns that only `other` has as not compared. `tables` are those of the
/// reference server before the comparison; what a client has created since does not count.
pub async fn add_extra_definitions(
    reference: &mut ComparedServerConnection,
    other: &mut ComparedServerConnection,
    tables: &[ComparableTable],
    is_selected: impl Fn(&ComparableTable) -> bool,
    compared: &mut Vec<ComparedTable>,
) -> Result<(), ComparisonError> {
    let found = other.list_tables().await?;
    let current = reference.list_tables().await?;
    let known_columns: BTreeSet<_> = (tables.iter().chain(&current))
        .flat_map(|table| {
            table
                .columns
                .iter()
                .map(move |it| (&table.database, &table.name, &it.name))
        })
        .collect();

    for table in found.iter().filter(|table| is_selected(table)) {
        let mut columns = table.columns.iter().map(|column| &column.name);
        let Some(extra) =
            columns.find(|it| !known_columns.contains(&(&table.database, &table.name, *it)))
        else {
            continue;
        };
        let result = (compared.iter_mut())
            .filter(|it| it.database == table.database && it.name == table.name)
            .flat_map(|it| &mut it.results_by_pod)
            .find(|(pod, _)| *pod == other.pod);
        let lacks =
            |what: &str| TableMatch::Unknown(format!("{} does not have {what}", reference.pod));
        match result {
            Some((_, result @ TableMatch::Same)) => *result = lacks(&format!("its column {extra}")),
            Some(_) => {}
            None => compared.push(ComparedTable {
                database: table.database.clone(),
                name: table.name.clone(),
                reference_row_count: 0,
                results_by_pod: vec![(other.pod.clone(), lacks("this table"))],
            }),
        }
    }
    Ok(())
}

/// Compares one table on all servers. `report_progress` receives the number of rows of each chunk.
pub async fn compare_table(
    reference: &mut ComparedServerConnection,
    others: &mut [ComparedServerConnection],
    table: &ComparableTable,
    mut report_progress: impl FnMut(u64),
) -> ComparedTable {
    let mut members: Vec<TableMatch> = others.iter().map(|_| TableMatch::Same).collect();
    let mut reference_row_count = 0;
    let mut after = None;
    let mut size = INITIAL_AND_MAX_CHUNK_ROWS.0;
    loop {
        let started_at = Instant::now();
        let read = compare_chunk(reference, others, &mut members, table, after.take(), size).await;
        let (count, to) = match read {
            Ok(read) => read,
            Err(why) => {
                for member in members
                    .iter_mut()
                    .filter(|member| **member == TableMatch::Same)
                {
                    *member = TableMatch::Unknown(why.to_string());
                }
                break;
            }
        };

        reference_row_count += count;
        report_progress(count);
        let elapsed = started_at.elapsed();
        if to.is_none() {
            break;
        }

        after = to;
        size = if elapsed > TARGET_QUERY_TIME {
            (size / 2).max(INITIAL_AND_MAX_CHUNK_ROWS.0 / 10)
        } else {
            (size * 2).min(INITIAL_AND_MAX_CHUNK_ROWS.1)
        };
        // Half of the time belongs to the clients.
        sleep(elapsed).await;
    }

    let results_by_pod = others
        .iter()
        .map(|other| other.pod.clone())
        .zip(members)
        .collect();
    ComparedTable {
        database: table.database.clone(),
        name: table.name.clone(),
        reference_row_count,
        results_by_pod,
    }
}

/// Compares the next `size` rows of a table, starting after the primary key `after`. Returns the
/// number of rows and the last primary key. The key is `None` at the end of the table.
async fn compare_chunk(
    reference: &mut ComparedServerConnection,
    others: &mut [ComparedServerConnection],
    members: &mut [TableMatch],
    table: &ComparableTable,
    after: Option<Vec<String>>,
    size: u64,
) -> Result<(u64, Option<Vec<String>>), ComparisonError> {
    let to = if table.primary_key.is_empty() {
        None
    } else {
        reference
            .query_rows(&table.chunk_end_key_query(after.as_ref(), size))
            .await?
            .pop()
    };
    let range = KeyRange {
        after,
        up_to: to.and_then(|row| row.into_iter().collect()),
    };

    let checksum_query = table.range_checksum_query(&range);
    let first = reference.query_rows(&checksum_query).await?;
    let position = reference.read_position().await?;
    let found = join_all(
        others
            .iter_mut()
            .map(|other| other.query_rows_at(position.as_deref(), &checksum_query)),
    )
    .await;

    for ((other, member), found) in others.iter_mut().zip(members.iter_mut()).zip(found) {
        let is_decided = match member {
            TableMatch::Same => false,
            TableMatch::Different(known) => known.len() > MAX_REPORTED_ROWS,
            TableMatch::Unknown(_) => true,
        };
        if is_decided || found.as_ref() == Ok(&first) {
            continue;
        }
        let compared = match found {
            Ok(_) => find_differences(reference, other, table, &range).await,
            Err(why) => Err(why),
        };
        match (compared, &mut *member) {
            (Ok(more), TableMatch::Different(known)) => known.extend(more),
            (Ok(more), _) if more.is_empty() => {}
            (Ok(more), _) => *member = TableMatch::Different(more),
            (Err(why), TableMatch::Same) => *member = TableMatch::Unknown(why.to_string()),
            (Err(_), _) => {}
        }
    }

    let count = first
        .first()
        .and_then(|row| row.first()?.as_deref()?.parse().ok());
    Ok((
        count.ok_or(ComparisonError::UnreadableRowCount)?,
        range.up_to,
    ))
}

/// Finds the rows in a primary key range that differ between two servers. Each suspect row is then
/// rechecked on its own, because a client may have been changing it.
async fn find_differences(
    reference: &mut ComparedServerConnection,
    other: &mut ComparedServerConnection,
    table: &ComparableTable,
    range: &KeyRange,
) -> Result<Vec<RowDifference>, ComparisonError> {
    if table.primary_key.is_empty() {
        return Ok(
            match compare_until_stable(reference, other, &table.range_checksum_query(range)).await?
            {
                QueryComparison::Same => Vec::new(),
                QueryComparison::Different(..) => vec![RowDifference {
                    primary_key: None,
                    kind: DifferenceKind::DifferentValues,
                }],
            },
        );
    }

    let rows_query = table.row_checksums_query(range);
    let ours: BTreeSet<_> = reference
        .query_rows(&rows_query)
        .await?
        .into_iter()
        .collect();
    let position = reference.read_position().await?;
    let theirs: BTreeSet<_> = other
        .query_rows_at(position.as_deref(), &rows_query)
        .await?
        .into_iter()
        .collect();
    let keys: BTreeSet<Vec<String>> = ours
        .symmetric_difference(&theirs)
        .filter_map(|row| row.iter().skip(1).cloned().collect::<Option<_>>())
        .collect();

    let mut found = Vec::new();
    for key in keys {
        if let QueryComparison::Different(ours, theirs) =
            compare_until_stable(reference, other, &table.single_row_checksum_query(&key)).await?
        {
            let kind = match (ours.is_empty(), theirs.is_empty()) {
                (_, true) => DifferenceKind::MissingOnMember,
                (true, _) => DifferenceKind::OnlyOnMember,
                _ => DifferenceKind::DifferentValues,
            };
            found.push(RowDifference {
                primary_key: Some(table.describe_key(&key)),
                kind,
            });
        }
        // More of them add no information.
        if found.len() > MAX_REPORTED_ROWS {
            break;
        }
    }

    Ok(found)
}
