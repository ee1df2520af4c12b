//! Stops a load in place before it overwrites what another session has written.
//!
//! A statement that can destroy rows runs between two checks of the server's counters. Changes of
//! InnoDB rows are committed only after the second. For others, that one can only tell the user.

use crate::decide::restore::write_counts::WriteCounts;
use crate::model::dump::meaning::StatementMeaning;
use crate::model::dump::{DumpLocation, DumpStatement, OutgoingStatement};

use super::BYTES_PER_TRANSACTION;

/// Unlike `BEGIN` and `COMMIT`, these leave the dump's own transactions and locks as they are.
const BEGIN_SQL: &str = "SET @kubectl_mariadb_commits = @@autocommit AND @@in_transaction = 0, \
    autocommit = @@autocommit AND @@in_transaction";
const COMMIT_SQL: &str = "SET autocommit = @@autocommit OR @kubectl_mariadb_commits";

const STOPPED: &str =
    "another session has written to the server, and the file could overwrite its rows";
const TOO_LATE: &str = "another session wrote while this statement ran, and its rows MAY BE LOST";

/// A statement that can destroy rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overwrite {
    /// It changes the InnoDB rows that it lists, so that its size bounds its transaction.
    ListedRows,
    ComputedRows,
    Irreversible,
}

pub(super) struct WriterGuard {
    /// The counts of all other sessions, if they write nothing.
    expected: WriteCounts,
    /// The last statement, if it awaits its second check.
    unchecked: Option<(Overwrite, DumpLocation)>,
    uncommitted_bytes: usize,
}

impl WriterGuard {
    pub(super) const fn new(expected: WriteCounts) -> Self {
        Self {
            expected,
            unchecked: None,
            uncommitted_bytes: 0,
        }
    }

    /// Returns what must run before `statement`.
    pub(super) fn before(
        &mut self,
        statement: &DumpStatement,
        overwrite: Option<Overwrite>,
    ) -> Vec<OutgoingStatement> {
        self.uncommitted_bytes += statement.text.len();
        if let Some((last, _)) = &self.unchecked {
            let shares_transaction = (*last, overwrite)
                == (Overwrite::ListedRows, Some(Overwrite::ListedRows))
                && self.uncommitted_bytes < BYTES_PER_TRANSACTION;
            // A check would change the value of that function.
            if shares_transaction
                || (overwrite != Some(Overwrite::Irreversible) || *last == Overwrite::Irreversible)
                    && reads_row_count(statement)
            {
                return Vec::new();
            }
        }

        let mut script = self.finish();
        if let Some(overwrite) = overwrite {
            if script.is_empty() {
                script.push(self.check(STOPPED, statement.location.clone()));
            }
            if overwrite != Overwrite::Irreversible {
                script.push(BEGIN_SQL.to_owned().into());
            }
            self.unchecked = Some((overwrite, statement.location.clone()));
            self.uncommitted_bytes = statement.text.len();
        }
        script
    }

    /// Returns the check of the last statement.
    pub(super) fn finish(&mut self) -> Vec<OutgoingStatement> {
        match self.unchecked.take() {
            None => Vec::new(),
            Some((Overwrite::Irreversible, at)) => vec![self.check(TOO_LATE, at)],
            Some((_, at)) => vec![self.check(STOPPED, at), COMMIT_SQL.to_owned().into()],
        }
    }

    fn check(&self, problem: &str, location: DumpLocation) -> OutgoingStatement {
        OutgoingStatement {
            text: self.expected.check_sql(problem).into_bytes(),
            location: Some(location),
        }
    }
}

fn reads_row_count(statement: &DumpStatement) -> bool {
    use StatementMeaning::{ChangeRows, Query, Set};

    matches!(statement.meaning, ChangeRows { .. } | Query | Set(_))
        && statement.tokens().skip_past(&["ROW_COUNT"]).is_some()
}
