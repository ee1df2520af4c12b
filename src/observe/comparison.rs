//! Compares the rows of servers while clients write.
//!
//! Two servers are never read at the same moment. But if a result is the same on the reference before and after the other server was read,
//! which had applied everything by then, then the other server must have it, too. Only what differs in spite of that is a difference.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::api::sql::connection::Connection;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::comparison::{ComparedTable, Difference, DifferenceKind, Sameness};
use crate::model::fact::Why;
use crate::model::table::{Form, KeyColumn, KeyRange, Table, TableColumn, is_large};

/// How many different rows of a table are named.
pub const NAMED: usize = 20;
/// How often a result that keeps changing is read.
const TRIES: u32 = 10;
/// A transaction that waits for the acknowledgement of a replica is visible there first.
const AGAIN: Duration = Duration::from_millis(300);
/// How long a server may take to apply what the reference has. In seconds.
const CATCHES_UP: u32 = 30;
/// The rows of one query: at first, and at most. They are read within about [`QUICK`].
const ROWS: (u64, u64) = (1000, 20_000);
const QUICK: Duration = Duration::from_millis(300);
/// The time limit for one query. A table without a primary key is read by a single one.
const LIMIT: Duration = Duration::from_secs(3600);

const TABLES: &str = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND \
                      TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2";
const COLUMNS: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, DATA_TYPE, CHARACTER_SET_NAME FROM information_schema.COLUMNS WHERE \
                       TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2, ORDINAL_POSITION";
const KEYS: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME FROM information_schema.STATISTICS WHERE INDEX_NAME = 'PRIMARY' AND \
                    TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY 1, 2, SEQ_IN_INDEX";

type Rows = Vec<Vec<Option<String>>>;

/// Database and table.
type Name = (String, String);

/// A server whose rows are read.
pub struct Reader {
    pub pod: String,
    connection: Connection,
    is_galera: bool,
    /// Why it is not read any more: it would be waited for with every table.
    behind: Option<String>,
}

impl Reader {
    /// # Errors
    /// There is no connection.
    pub async fn open(api: &Api, pod: &PodRef, is_galera: bool) -> Result<Self, Denied> {
        let mut connection = Connection::reading(api, pod).await?;
        connection.tell("SET SESSION time_zone = '+00:00'").await?;
        if is_galera {
            // Every query waits until the member has applied what all had committed before.
            connection.tell("SET SESSION wsrep_sync_wait = 1").await?;
        }
        Ok(Self {
            pod: pod.name.clone(),
            connection,
            is_galera,
            behind: None,
        })
    }

    async fn rows(&mut self, query: &str) -> Result<Rows, String> {
        let told = timeout(LIMIT, self.connection.tell(query)).await;
        let told = told.unwrap_or_else(|_| Err(Denied::Lost(Why::TimedOut(LIMIT).to_string())));
        told.map_err(|denied| Why::from(denied).to_string())
    }

    /// What a replica must apply to have everything that this server has. `None`: its queries wait by themselves.
    async fn position(&mut self) -> Result<Option<String>, String> {
        if self.is_galera {
            return Ok(None);
        }
        let rows = self.rows("SELECT @@GLOBAL.gtid_current_pos").await?;
        let position = rows
            .into_iter()
            .next()
            .and_then(|row| row.into_iter().next()?)
            .filter(|position| !position.is_empty());
        position.map(Some).ok_or_else(|| {
            format!(
                "{} has no GTID position, so it is not known when a replica has caught up",
                self.pod
            )
        })
    }

    /// A result that is not older than `position`.
    async fn rows_at(&mut self, position: Option<&str>, query: &str) -> Result<Rows, String> {
        if let Some(why) = &self.behind {
            return Err(why.clone());
        }
        if let Some(position) = position {
            let waited = self
                .rows(&format!(
                    "SELECT MASTER_GTID_WAIT('{position}', {CATCHES_UP})"
                ))
                .await?;
            if waited.first().and_then(|row| row.first()?.as_deref()) != Some("0") {
                let why = format!(
                    "{} has not applied {position} within {CATCHES_UP} s",
                    self.pod
                );
                self.behind = Some(why.clone());
                return Err(why);
            }
        }
        self.rows(query).await
    }

    /// The tables of users.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn tables(&mut self) -> Result<Vec<Table>, String> {
        let (names, all, keys) = (
            self.rows(TABLES).await?,
            self.rows(COLUMNS).await?,
            self.rows(KEYS).await?,
        );
        let mut columns: BTreeMap<Name, Vec<(TableColumn, Option<Form>)>> = BTreeMap::new();
        for row in all {
            let [Some(database), Some(table), Some(name), Some(kind), set] = fields(row)? else {
                return Err(UNREADABLE.to_owned());
            };
            let column = TableColumn {
                name,
                is_large: is_large(&kind),
            };
            columns
                .entry((database, table))
                .or_default()
                .push((column, Form::of(&kind, set.as_deref())));
        }
        let mut primary: BTreeMap<Name, Vec<String>> = BTreeMap::new();
        for row in keys {
            let [Some(database), Some(table), Some(name)] = fields(row)? else {
                return Err(UNREADABLE.to_owned());
            };
            primary.entry((database, table)).or_default().push(name);
        }
        let table = |row: Vec<Option<String>>| {
            let [Some(database), Some(name)] = fields(row)? else {
                return Err(UNREADABLE.to_owned());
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
            let key = primary.get(&id).into_iter().flatten();
            let key = key
                .map(|name| {
                    Some(KeyColumn {
                        name: name.clone(),
                        form: form(name)?,
                    })
                })
                .collect::<Option<Vec<_>>>();
            let columns = columns.iter().map(|(column, _)| column.clone()).collect();
            Ok(Table {
                database: id.0,
                name: id.1,
                columns,
                key: key.unwrap_or_default(),
            })
        };
        names.into_iter().map(table).collect()
    }
}

const UNREADABLE: &str = "the list of tables is not readable";

fn fields<const N: usize>(row: Vec<Option<String>>) -> Result<[Option<String>; N], String> {
    row.try_into().map_err(|_| UNREADABLE.to_owned())
}

/// What two servers return for one query.
enum Settled {
    Same,
    /// Of the reference, and of the other server.
    Different(Rows, Rows),
}

/// Compares the result of `query`, until it is certain whether it is the same.
async fn settle(
    reference: &mut Reader,
    other: &mut Reader,
    query: &str,
) -> Result<Settled, String> {
    let mut seen = None;
    for _ in 0..TRIES {
        let first = reference.rows(query).await?;
        let position = reference.position().await?;
        let found = other.rows_at(position.as_deref(), query).await?;
        if found == first {
            return Ok(Settled::Same);
        }
        let second = reference.rows(query).await?;
        if found == second {
            return Ok(Settled::Same);
        }
        if first != second {
            continue;
        }
        if seen.replace((first.clone(), found.clone())) == Some((first.clone(), found.clone())) {
            return Ok(Settled::Different(first, found));
        }
        sleep(AGAIN).await;
    }
    Err(format!("its rows changed during each of {TRIES} attempts"))
}

/// Compares one table. `told`: how many rows were read so far.
pub async fn compare(
    reference: &mut Reader,
    others: &mut [Reader],
    table: &Table,
    mut told: impl FnMut(u64),
) -> ComparedTable {
    let mut members: Vec<Sameness> = others.iter().map(|_| Sameness::Same).collect();
    let (mut rows, mut after, mut size) = (0, None, ROWS.0);
    loop {
        let began = Instant::now();
        let read = part(reference, others, &mut members, table, after.take(), size).await;
        let (count, to) = match read {
            Ok(read) => read,
            Err(why) => {
                for member in members
                    .iter_mut()
                    .filter(|member| **member == Sameness::Same)
                {
                    *member = Sameness::Unknown(why.clone());
                }
                break;
            }
        };
        rows += count;
        told(count);
        let took = began.elapsed();
        if to.is_none() {
            break;
        }
        after = to;
        size = if took > QUICK {
            (size / 2).max(ROWS.0 / 10)
        } else {
            (size * 2).min(ROWS.1)
        };
        // Half of the time belongs to the clients.
        sleep(took).await;
    }
    let members = others
        .iter()
        .map(|other| other.pod.clone())
        .zip(members)
        .collect();
    ComparedTable {
        database: table.database.clone(),
        name: table.name.clone(),
        rows,
        members,
    }
}

/// Compares the rows after one key. Returns how many there are, and the last key; `None`: these were the last rows.
async fn part(
    reference: &mut Reader,
    others: &mut [Reader],
    members: &mut [Sameness],
    table: &Table,
    after: Option<Vec<String>>,
    size: u64,
) -> Result<(u64, Option<Vec<String>>), String> {
    let to = if table.key.is_empty() {
        None
    } else {
        reference
            .rows(&table.border(after.as_ref(), size))
            .await?
            .pop()
    };
    let range = KeyRange {
        after,
        to: to.and_then(|row| row.into_iter().collect()),
    };
    let sum = table.sum(&range);
    let first = reference.rows(&sum).await?;
    let position = reference.position().await?;
    let found = join_all(
        others
            .iter_mut()
            .map(|other| other.rows_at(position.as_deref(), &sum)),
    )
    .await;
    for ((other, member), found) in others.iter_mut().zip(members.iter_mut()).zip(found) {
        let is_decided = match member {
            Sameness::Same => false,
            Sameness::Different(known) => known.len() > NAMED,
            Sameness::Unknown(_) => true,
        };
        if is_decided || found.as_ref() == Ok(&first) {
            continue;
        }
        let compared = match found {
            Ok(_) => differences(reference, other, table, &range).await,
            Err(why) => Err(why),
        };
        match (compared, &mut *member) {
            (Ok(more), Sameness::Different(known)) => known.extend(more),
            (Ok(more), _) if more.is_empty() => {}
            (Ok(more), _) => *member = Sameness::Different(more),
            (Err(why), Sameness::Same) => *member = Sameness::Unknown(why),
            (Err(_), _) => {}
        }
    }
    let count = first
        .first()
        .and_then(|row| row.first()?.as_deref()?.parse().ok());
    Ok((count.ok_or("the number of rows is not readable")?, range.to))
}

/// The rows of a range that differ. Those that clients change all the time are compared one by one.
async fn differences(
    reference: &mut Reader,
    other: &mut Reader,
    table: &Table,
    range: &KeyRange,
) -> Result<Vec<Difference>, String> {
    if table.key.is_empty() {
        return Ok(match settle(reference, other, &table.sum(range)).await? {
            Settled::Same => Vec::new(),
            Settled::Different(..) => vec![Difference {
                key: None,
                kind: DifferenceKind::OtherValues,
            }],
        });
    }
    let rows = table.rows(range);
    let ours: BTreeSet<_> = reference.rows(&rows).await?.into_iter().collect();
    let position = reference.position().await?;
    let theirs: BTreeSet<_> = other
        .rows_at(position.as_deref(), &rows)
        .await?
        .into_iter()
        .collect();
    let keys: BTreeSet<Vec<String>> = ours
        .symmetric_difference(&theirs)
        .filter_map(|row| row.iter().skip(1).cloned().collect::<Option<_>>())
        .collect();
    let mut found = Vec::new();
    for key in keys {
        if let Settled::Different(ours, theirs) = settle(reference, other, &table.one(&key)).await?
        {
            let kind = match (ours.is_empty(), theirs.is_empty()) {
                (_, true) => DifferenceKind::Missing,
                (true, _) => DifferenceKind::Extra,
                _ => DifferenceKind::OtherValues,
            };
            found.push(Difference {
                key: Some(table.readable(&key)),
                kind,
            });
        }
        // More of them add no information.
        if found.len() > NAMED {
            break;
        }
    }
    Ok(found)
}
