//! The statements that read the sessions of a server, and a parser for their results.

use std::collections::BTreeMap;
use std::time::Duration;

use api::sql::NamedRow;
use model::cluster::server::Server;
use model::cluster::sessions::rates::Counters;
use model::cluster::sessions::{
    BACKUP_LOCK_NAME, LockedObject, MAX_SESSIONS, MetadataLock, RowLockWait, SLOW_STATEMENT_TIME,
    ServerSessions, Session, SessionScope, Transaction,
};
use sql::quote::quote_string;

/// How many bytes of each statement are read.
const STATEMENT_BYTES: usize = 200;

/// Reads the counters, the number of this session's own statements, and the server's clock.
const COUNTERS_QUERY: &str = "SELECT LOWER(variable_name) `name`, variable_value `value` FROM \
    information_schema.global_status WHERE variable_name IN ('questions','binlog_commits',\
    'innodb_max_trx_id','wsrep_local_commits','wsrep_local_cert_failures','wsrep_local_bf_aborts',\
    'wsrep_flow_control_paused_ns','wsrep_flow_control_sent') UNION ALL SELECT 'own', \
    variable_value FROM information_schema.session_status WHERE variable_name='questions' \
    UNION ALL SELECT 'microseconds', CAST(@@timestamp*1000000 AS UNSIGNED);";

/// The name of the result set that proves that all statements have succeeded.
const LAST_RESULT_SET: &str = "sessions-end";

const COUNTERS_RESULT_SET: &str = "counters";

pub(crate) const LOCKS_RESULT_SET: &str = "metadata-locks";

pub(crate) const HAS_LOCK_PLUGIN_SQL: &str = "EXISTS(SELECT 1 FROM information_schema.plugins WHERE \
    plugin_name='METADATA_LOCK_INFO' AND plugin_status='ACTIVE')";

pub(crate) const PLUGIN_LOCKS_QUERY: &str = "SELECT thread_id `session`, lock_mode `mode`, lock_type `object`, \
    table_schema `db`, table_name `name`, 1 `complete` FROM information_schema.metadata_lock_info";

/// `performance_schema` misses the locks from before its instrument was enabled, and shows an
/// upgraded lock with its first mode.
const INSTRUMENTED_LOCKS_QUERY: &str = "SELECT processlist_id `session`, CONCAT('MDL_',lock_type) \
    `mode`, object_type `object`, object_schema `db`, object_name `name` FROM \
    performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id=owner_thread_id \
    WHERE lock_status='GRANTED' AND processlist_id<>CONNECTION_ID()";

/// The statements that read the metadata locks if `condition` is true, and if the server lists them
/// as it is. The second one returns the rows.
#[must_use]
pub(crate) fn available_locks_statements(condition: &str) -> [String; 2] {
    let limited = |query: &str| quote_string(&format!("{query} LIMIT {MAX_SESSIONS}"));
    let choose_query = format!(
        "SET @query=CASE WHEN NOT {condition} THEN 'DO 0' WHEN {HAS_LOCK_PLUGIN_SQL} THEN {} WHEN \
         (SELECT COUNT(*) FROM information_schema.tables WHERE table_schema='performance_schema' \
         AND table_name IN ('metadata_locks','threads') AND engine IS NOT NULL)=2 THEN {} \
         ELSE 'DO 0' END",
        limited(PLUGIN_LOCKS_QUERY),
        limited(INSTRUMENTED_LOCKS_QUERY)
    );
    [choose_query, "EXECUTE IMMEDIATE @query".to_owned()]
}

/// The queries for sessions, transactions and row locks, each with the name of its result set.
///
/// While `condition` is false, the server does not fill the tables, so an ordinary check does not
/// take the mutex of InnoDB's locks. InnoDB reports times in the system's time zone. A request that
/// queues for a row is listed as blocking all later ones; such rows are left out.
#[must_use]
pub(crate) fn session_list_queries(
    condition: &str,
    statement_bytes: usize,
) -> [(&'static str, String); 3] {
    let sessions = format!(
        "SELECT id, user, host, db, command, state, ROUND(time_ms) `ms`, query_id, memory_used, \
         id=IS_USED_LOCK('{BACKUP_LOCK_NAME}') `backup`, LENGTH(info_binary)>{statement_bytes} `cut`, \
         CONVERT(LEFT(info_binary,{statement_bytes}) USING utf8mb4) `info` \
         FROM information_schema.processlist WHERE {condition} AND id<>CONNECTION_ID() \
         LIMIT {MAX_SESSIONS}"
    );
    let transactions = format!(
        "SET STATEMENT time_zone=SYSTEM FOR \
         SELECT trx_id `id`, trx_mysql_thread_id `session`, TIMESTAMPDIFF(SECOND,trx_started,NOW()) \
         `age`, TIMESTAMPDIFF(SECOND,trx_wait_started,NOW()) `wait`, trx_rows_modified `modified`, \
         trx_rows_locked `locked`, trx_tables_in_use `tables` FROM information_schema.innodb_trx \
         WHERE {condition} LIMIT {MAX_SESSIONS}"
    );
    let row_locks = format!(
        "SELECT requesting_trx_id `waiting`, blocking_trx_id `blocking` FROM \
         information_schema.innodb_lock_waits WHERE {condition} AND blocking_lock_id NOT IN (SELECT \
         requested_lock_id FROM information_schema.innodb_lock_waits) LIMIT {MAX_SESSIONS}"
    );
    [
        ("sessions", sessions),
        ("transactions", transactions),
        ("row-locks", row_locks),
    ]
}

/// Joins queries to a script whose output `parse_result_sets` reads.
#[must_use]
pub(crate) fn named_queries(mark: &str, queries: &[(&str, String)]) -> String {
    let named = |(name, query): &(&str, String)| format!("SELECT '{name}' `{mark}`;\n{query};\n");
    queries.iter().map(named).collect()
}

/// Builds the statements that read the sessions. They work without `performance_schema`.
///
/// The locks come first, so that they include the holder of each wait that the sessions show.
#[must_use]
pub fn session_statements(mark: &str, scope: SessionScope) -> String {
    let is_wanted = match scope {
        SessionScope::Always | SessionScope::WithRates => "1".to_owned(),
        SessionScope::IfSlow => format!(
            "EXISTS(SELECT 1 FROM information_schema.processlist WHERE time>={} AND (state LIKE \
             'Waiting for %lock' OR user<>'system user' AND command NOT IN \
             ('Sleep','Daemon','Binlog Dump')))",
            SLOW_STATEMENT_TIME.as_secs()
        ),
    };
    let lists = format!(
        "SET @read={is_wanted};\nSELECT '{LOCKS_RESULT_SET}' `{mark}`;\n{};\n\
         {}SELECT '{LAST_RESULT_SET}' `{mark}`;",
        available_locks_statements("@read").join(";\n"),
        named_queries(mark, &session_list_queries("@read", STATEMENT_BYTES))
    );

    if scope == SessionScope::IfSlow {
        return lists;
    }
    format!("{lists}\n{}", counters_statements(mark))
}

#[must_use]
pub(crate) fn counters_statements(mark: &str) -> String {
    format!("SELECT '{COUNTERS_RESULT_SET}' `{mark}`;\n{COUNTERS_QUERY}")
}

/// Replaces the last reading of the counters by one that another connection has made.
pub(crate) fn add_later_counters(
    sessions: &mut ServerSessions,
    sets: &BTreeMap<String, Vec<NamedRow>>,
    server: &Server,
) {
    if let Some(([first, last], later)) =
        sessions.counters.as_mut().zip(parse_counters(sets, server))
    {
        *last = Counters {
            // The server also counts the end of the first connection.
            own_queries: first.own_queries + 1 + later.own_queries,
            ..later
        };
    }
}

/// Parses the results of [`session_statements`]. `None` if they are incomplete.
#[must_use]
pub(crate) fn parse_sessions(
    sets: &BTreeMap<String, Vec<NamedRow>>,
    server: &Server,
    backup_program: Option<String>,
) -> Option<ServerSessions> {
    sets.get(LAST_RESULT_SET)?;
    Some(ServerSessions {
        backup_program,
        counters: parse_counters(sets, server).map(|it| [it; 2]),
        ..parse_session_lists(sets)?
    })
}

/// Parses the results of [`session_list_queries`], and the metadata locks.
#[must_use]
pub(crate) fn parse_session_lists(
    sets: &BTreeMap<String, Vec<NamedRow>>,
) -> Option<ServerSessions> {
    let rows = |name: &str| sets.get(name).into_iter().flatten().map(Row);

    let sessions: Option<Vec<Session>> = rows("sessions").map(parse_session).collect();
    let mut sessions = sessions?;
    sessions.sort_by_key(|session| session.id);
    let mut detached_transactions = Vec::new();
    for row in rows("transactions") {
        let transaction = parse_transaction(row)?;
        match sessions.binary_search_by_key(&row.number("session")?, |session| session.id) {
            Ok(index) => sessions[index].transaction = Some(transaction),
            Err(_) => detached_transactions.push(transaction),
        }
    }

    let row_lock_wait = |row: Row| {
        Some(RowLockWait {
            waiting: row.number("waiting")?,
            blocking: row.number("blocking")?,
        })
    };
    Some(ServerSessions {
        sessions,
        detached_transactions,
        row_lock_waits: rows("row-locks")
            .map(row_lock_wait)
            .collect::<Option<_>>()?,
        metadata_locks: rows(LOCKS_RESULT_SET)
            .map(parse_metadata_lock)
            .collect::<Option<_>>()?,
        has_all_metadata_locks: rows(LOCKS_RESULT_SET).count() != MAX_SESSIONS
            && rows(LOCKS_RESULT_SET).any(|row| row.value("complete").is_some()),
        ..ServerSessions::default()
    })
}

fn parse_metadata_lock(row: Row) -> Option<MetadataLock> {
    let object = match row.text("object").to_ascii_lowercase().split(' ').next() {
        Some("table") => LockedObject::Table,
        Some("schema") => LockedObject::Database,
        Some("backup" | "global") => LockedObject::Server,
        Some("user") => LockedObject::Name,
        _ => LockedObject::StoredProgram,
    };
    Some(MetadataLock {
        session_id: row.number("session")?,
        mode: row.text("mode"),
        object,
        database: row.text("db"),
        table: row.text("name"),
    })
}

fn parse_session(row: Row) -> Option<Session> {
    let cut_mark = if row.value("cut") == Some("1") {
        "…"
    } else {
        ""
    };
    Some(Session {
        id: row.number("id")?,
        user: row.text("user"),
        host: row.text("host"),
        database: row.text("db"),
        command: row.text("command"),
        state: row.text("state"),
        // A replica's time is negative if its clock is behind that of its source.
        time: Duration::from_millis(row.number("ms").unwrap_or(0)),
        query_id: row.number("query_id")?,
        statement: row.value("info").map(|text| format!("{text}{cut_mark}")),
        memory_bytes: row.number("memory_used").unwrap_or(0),
        has_backup_lock: row.value("backup") == Some("1"),
        transaction: None,
    })
}

fn parse_transaction(row: Row) -> Option<Transaction> {
    // A transaction that began after the query has a negative age.
    let seconds = |column| Duration::from_secs(row.number(column).unwrap_or(0));
    Some(Transaction {
        id: row.number("id")?,
        age: seconds("age"),
        lock_wait: row.value("wait").map(|_| seconds("wait")),
        rows_modified: row.number("modified")?,
        rows_locked: row.number("locked")?,
        tables_in_use: row.number("tables")?,
    })
}

fn parse_counters(sets: &BTreeMap<String, Vec<NamedRow>>, server: &Server) -> Option<Counters> {
    let rows = sets.get(COUNTERS_RESULT_SET)?;
    let counter = |name: &str| {
        let mut rows = rows.iter().map(Row);
        rows.find(|row| row.value("name") == Some(name))?
            .number("value")
    };
    let galera_counter = |name: &str| match server.galera {
        Some(_) => counter(name),
        None => Some(0),
    };

    Some(Counters {
        time: Duration::from_micros(counter("microseconds")?),
        queries: counter("questions")?,
        own_queries: counter("own")?,
        commits: if server.galera.is_some() {
            counter("wsrep_local_commits")?
        } else if server.binlog.is_enabled {
            counter("binlog_commits")?
        } else {
            // A transaction takes one id when it first writes, and one when it ends.
            counter("innodb_max_trx_id")? / 2
        },
        conflicts: galera_counter("wsrep_local_cert_failures")?
            + galera_counter("wsrep_local_bf_aborts")?,
        paused: Duration::from_nanos(galera_counter("wsrep_flow_control_paused_ns")?),
        pauses_sent: galera_counter("wsrep_flow_control_sent")?,
    })
}

#[derive(Clone, Copy)]
struct Row<'a>(&'a NamedRow);

impl<'a> Row<'a> {
    fn value(self, column: &str) -> Option<&'a str> {
        self.0.get(column)?.as_deref()
    }

    fn text(self, column: &str) -> String {
        self.value(column).unwrap_or_default().to_owned()
    }

    fn number(self, column: &str) -> Option<u64> {
        self.value(column)?.parse().ok()
    }
}

#[cfg(test)]
mod tests;
