//! Tells from the counters of a server whether other sessions have written to it.
//!
//! Two counts must both have changed. That of rows also includes some queries, log tables and the
//! event scheduler. That of statements also includes rejected ones.

use std::ops::Add;

use sql::quote::to_hex;

const ROW_COUNTERS: &str = "'HANDLER_WRITE', 'HANDLER_UPDATE', 'HANDLER_DELETE'";
const STATEMENT_COUNTERS: &str = "'COM_INSERT', 'COM_INSERT_SELECT', 'COM_REPLACE', 'COM_REPLACE_SELECT', \
    'COM_UPDATE', 'COM_UPDATE_MULTI', 'COM_DELETE', 'COM_DELETE_MULTI', 'COM_LOAD', 'COM_CREATE_TABLE'";
/// Their difference counts the transactions of other Galera members.
const GALERA_COUNTERS: &str = "'WSREP_LAST_COMMITTED', 'WSREP_REPLICATED'";

/// The error code with which a load stops because of a client.
pub const OTHER_WRITER_ERROR: u32 = 31_001;
pub const OTHER_WRITER_ADVICE: &str =
    "stop all writers, or add --ignore-writers if they only use other tables";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    pub rows: i64,
    pub statements: i64,
}

#[derive(Clone, Copy)]
pub enum CountedSessions {
    All,
    Own,
}

impl CountedSessions {
    /// The expressions for the count of rows, and for that of statements.
    #[must_use]
    pub fn expressions(self) -> [String; 2] {
        let (table, statements) = match self {
            Self::All => (
                "GLOBAL_STATUS",
                format!("{STATEMENT_COUNTERS}, {GALERA_COUNTERS}"),
            ),
            Self::Own => ("SESSION_STATUS", STATEMENT_COUNTERS.to_owned()),
        };
        [ROW_COUNTERS, &statements].map(|names| {
            format!(
                "(SELECT SUM(IF(VARIABLE_NAME = 'WSREP_REPLICATED', -1, 1) * CAST(VARIABLE_VALUE AS SIGNED)) \
                 FROM information_schema.{table} WHERE VARIABLE_NAME IN ({names}))"
            )
        })
    }
}

impl Add for WriteCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            rows: self.rows + other.rows,
            statements: self.statements + other.statements,
        }
    }
}

impl WriteCounts {
    /// A statement that fails with `problem` unless these are the counts of all other sessions.
    #[must_use]
    pub fn check_sql(self, problem: &str) -> String {
        let Self { rows, statements } = self;
        let [all_rows, all_statements] = CountedSessions::All.expressions();
        let [own_rows, own_statements] = CountedSessions::Own.expressions();
        // The totals are briefly wrong while a session ends, so they are read twice.
        run_block_sql(&format!(
            "DECLARE km_is_repeated BOOL DEFAULT FALSE; \
             WHILE {all_rows} - {own_rows} <> {rows} AND {all_statements} - {own_statements} <> {statements} DO \
             IF km_is_repeated THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = {OTHER_WRITER_ERROR}, \
             MESSAGE_TEXT = '{problem}: {OTHER_WRITER_ADVICE}'; END IF; \
             DO SLEEP(0.2); SET km_is_repeated = TRUE; END WHILE"
        ))
    }
}

/// Runs `body` as a compound statement, whatever a dump has set for its session.
pub(super) fn run_block_sql(body: &str) -> String {
    let hex = to_hex(format!("BEGIN NOT ATOMIC {body}; END").as_bytes());
    format!(
        "SET STATEMENT sql_mode = 0, foreign_key_checks = 0, check_constraint_checks = 1 \
         FOR EXECUTE IMMEDIATE _utf8mb4 X'{hex}'"
    )
}
