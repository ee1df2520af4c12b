//! Stops a load in place before it overwrites what another session has written.
//!
//! A statement that can destroy rows runs between two checks of the server's counters. Changes of
//! rows are committed only after the second. What a server cannot roll back runs under a lock, if one
//! can cover it. Otherwise the second check can only report.

use sql::dump::effects::reads_row_count;
use sql::dump::{DumpLocation, DumpStatement, OutgoingStatement};

use crate::operations::restore::logical::write_counts::{WriteCounts, run_block_sql};

use super::BYTES_PER_TRANSACTION;
use super::locks::UNLOCK_SQL;

const COMMIT_SQL: &str = "SET autocommit = @@autocommit OR @kubectl_mariadb_commits";

/// With one of these words, a procedure may behave differently inside a transaction.
const TRANSACTION_WORDS: [&str; 5] = [
    "ROLLBACK",
    "TRANSACTION",
    "autocommit",
    "sql_log_bin",
    "sys",
];

const STOPPED: &str =
    "another session has written to the server, and the file could overwrite its rows";
const TOO_LATE: &str = "another session wrote while this statement ran, and its rows MAY BE LOST";

/// A statement that can destroy rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overwrite {
    /// It changes the InnoDB rows that it lists, so that its size bounds its transaction.
    ListedRows,
    ComputedRows,
    /// It changes rows of tables that may lack transactions.
    AnyRows,
    /// It runs further statements, which may commit.
    Procedure,
    Irreversible,
}

impl Overwrite {
    /// For a statement that names no single table.
    pub(super) fn of_unclassified(statement: &DumpStatement) -> Self {
        let mut tokens = statement.tokens();
        if statement.tokens().skip_past(&TRANSACTION_WORDS).is_some() {
            Self::Irreversible
        } else if tokens.consume_if_one_of(&["UPDATE", "DELETE", "SELECT", "DO"]) {
            Self::AnyRows
        } else if tokens
            .consume_if_one_of(&["CALL", "EXECUTE", "SET", "BEGIN", "IF", "FOR", "WHILE"])
        {
            Self::Procedure
        } else {
            Self::Irreversible
        }
    }

    pub(super) const fn is_reversible(self) -> bool {
        matches!(self, Self::ListedRows | Self::ComputedRows)
    }

    /// Unlike `BEGIN`, these leave the dump's own transactions and locks as they are.
    fn begin_sql(self) -> Vec<String> {
        let decision = "SET @kubectl_mariadb_commits = @@autocommit AND @@in_transaction = 0";
        let decision = match self {
            Self::Irreversible => return Vec::new(),
            // Galera limits the size and the engines of a transaction.
            Self::Procedure => run_block_sql(&format!(
                "{decision} AND NOT EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES \
                 WHERE VARIABLE_NAME = 'WSREP_ON' AND VARIABLE_VALUE = 'ON') \
                 AND NOT EXISTS (SELECT 1 FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA <> 'sys' \
                 AND IFNULL(ROUTINE_DEFINITION RLIKE '(?i)[[:<:]]({})[[:>:]]', TRUE))",
                TRANSACTION_WORDS.join("|")
            )),
            _ => decision.to_owned(),
        };
        vec![
            decision,
            "SET autocommit = @@autocommit AND @kubectl_mariadb_commits = 0".to_owned(),
        ]
    }
}

#[derive(Default)]
pub(super) struct Protection {
    /// The statements that lock the table, if any.
    pub lock: Vec<OutgoingStatement>,
    /// Whether no row can be lost that a client writes while the statement runs.
    pub is_complete: bool,
}

pub(super) struct WriterGuard {
    /// The counts of all other sessions, if they write nothing.
    expected: WriteCounts,
    /// The last statement, if it awaits its second check.
    unchecked: Option<(Overwrite, Protection, DumpLocation)>,
    pub first_unprotected: Option<DumpLocation>,
    uncommitted_bytes: usize,
}

impl WriterGuard {
    pub(super) const fn new(expected: WriteCounts) -> Self {
        Self {
            expected,
            unchecked: None,
            first_unprotected: None,
            uncommitted_bytes: 0,
        }
    }

    /// Returns what must run before `statement`.
    pub(super) fn before(
        &mut self,
        statement: &DumpStatement,
        overwrite: Option<Overwrite>,
        protection: Protection,
    ) -> Vec<OutgoingStatement> {
        if overwrite.is_some() && !protection.is_complete {
            self.first_unprotected
                .get_or_insert_with(|| statement.location.clone());
        }
        self.uncommitted_bytes += statement.text.len();
        if let Some((last, ..)) = &self.unchecked {
            let shares_transaction = (*last, overwrite)
                == (Overwrite::ListedRows, Some(Overwrite::ListedRows))
                && self.uncommitted_bytes < BYTES_PER_TRANSACTION;
            // A check would change the value of that function.
            if shares_transaction
                || (overwrite.is_none_or(Overwrite::is_reversible) || !last.is_reversible())
                    && reads_row_count(statement)
            {
                return Vec::new();
            }
        }

        let mut script = self.finish();
        if let Some(overwrite) = overwrite {
            if script.is_empty() || !protection.lock.is_empty() {
                script.extend(protection.lock.clone());
                script.push(self.check(STOPPED, statement.location.clone()));
            }
            script.extend(
                overwrite
                    .begin_sql()
                    .into_iter()
                    .map(OutgoingStatement::from),
            );
            self.unchecked = Some((overwrite, protection, statement.location.clone()));
            self.uncommitted_bytes = statement.text.len();
        }
        script
    }

    /// Returns the check of the last statement.
    pub(super) fn finish(&mut self) -> Vec<OutgoingStatement> {
        let Some((last, protection, at)) = self.unchecked.take() else {
            return Vec::new();
        };
        let mut script = vec![self.check(
            if protection.is_complete {
                STOPPED
            } else {
                TOO_LATE
            },
            at,
        )];
        script.extend((last != Overwrite::Irreversible).then(|| COMMIT_SQL.to_owned().into()));
        script.extend((!protection.lock.is_empty()).then(|| UNLOCK_SQL.to_owned().into()));
        script
    }

    fn check(&self, problem: &str, location: DumpLocation) -> OutgoingStatement {
        OutgoingStatement {
            text: self.expected.check_sql(problem).into_bytes(),
            location: Some(location),
        }
    }
}
