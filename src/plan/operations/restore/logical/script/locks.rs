//! Locks a table while a load in place changes it beyond a rollback.
//!
//! A session with a lock can use no other table. So the statement must name only that one.

use sql::dump::effects::may_overwrite_rows;
use sql::dump::meaning::StatementMeaning;
use sql::dump::{DumpStatement, OutgoingStatement};
use sql::quote::quote_string;

use crate::operations::restore::logical::foreign_keys::{TableName, quote_table};
use crate::operations::restore::logical::write_counts::run_block_sql;

use super::LoadTaskTranslator;
use super::in_place::TableState;
use super::writer_guard::{Overwrite, Protection};

pub(super) const UNLOCK_SQL: &str = "UNLOCK TABLES";

/// With one of these words, a statement may use a further table or a sequence.
const OTHER_TABLE_WORDS: [&str; 13] = [
    "SELECT", "UNION", "RENAME", "EXCHANGE", "CONVERT", "DELAYED", "SEQUENCE", "NEXTVAL",
    "LASTVAL", "CURRVAL", "SETVAL", "NEXT", "PREVIOUS",
];

pub(super) fn uses_one_table(statement: &DumpStatement) -> bool {
    let is_creation = matches!(statement.meaning, StatementMeaning::Create(_));
    !statement.tokens().any(|it| {
        it.is_one_of(&OTHER_TABLE_WORDS) || is_creation && it.is_keyword_or_symbol("LIKE")
    })
}

fn only_adds_rows(statement: &DumpStatement) -> bool {
    let mut tokens = statement.tokens();
    tokens.consume_if_next(&["INSERT"]) && tokens.skip_past(&["DUPLICATE"]).is_none()
}

impl LoadTaskTranslator {
    /// What keeps `statement` from destroying a row that a client writes while it runs.
    pub(super) fn protection_of(
        &self,
        statement: &DumpStatement,
        overwrite: Overwrite,
    ) -> Protection {
        let safe = Protection {
            is_complete: true,
            ..Protection::default()
        };
        let name = match &statement.meaning {
            _ if overwrite.is_reversible() => return safe,
            StatementMeaning::AlterTable(_) if !may_overwrite_rows(statement) => return safe,
            StatementMeaning::ChangeRows { table, .. }
                if only_adds_rows(statement) && !self.runs_program(statement, table) =>
            {
                return safe;
            }
            _ if !self.job.can_lock_tables || self.inventory.reads_row_count => {
                return Protection::default();
            }
            StatementMeaning::ChangeRows { .. } if self.live.has_own_locks => return safe,
            StatementMeaning::ChangeRows { table, .. } if self.live.transaction.is_autocommit() => {
                table
            }
            StatementMeaning::AlterTable(name) => name,
            StatementMeaning::Create(creation) => &creation.name,
            StatementMeaning::Drop { names, .. } if names.len() == 1 => &names[0],
            _ => return Protection::default(),
        };
        let is_drop = matches!(statement.meaning, StatementMeaning::Drop { .. });
        let is_alone =
            is_drop || uses_one_table(statement) && !self.live.is_function_called_by(statement);
        let Some(table) = self.live_name(statement, name).filter(|_| is_alone) else {
            return Protection::default();
        };
        Protection {
            lock: lock_if_possible(&table, &statement.meaning),
            is_complete: (is_drop || !self.live.has_sequences)
                && matches!(
                    self.state_of(statement, name),
                    TableState::Old | TableState::Loaded
                ),
        }
    }
}

fn lock_if_possible(table: &TableName, meaning: &StatementMeaning) -> Vec<OutgoingStatement> {
    let is_it = format!(
        "TABLE_SCHEMA = {} AND TABLE_NAME = {}",
        quote_string(&table.0),
        quote_string(&table.1)
    );
    let has_no_sequence = format!(
        "NOT EXISTS (SELECT 1 FROM information_schema.COLUMNS WHERE {is_it} AND COLUMN_DEFAULT LIKE '%val(`%')"
    );
    let condition = match meaning {
        StatementMeaning::Drop { .. } => "TRUE".to_owned(),
        // A lock would commit the transaction.
        StatementMeaning::ChangeRows { .. } => {
            format!("@@in_transaction = 0 AND {has_no_sequence}")
        }
        _ => has_no_sequence,
    };
    let lock = quote_string(&format!("LOCK TABLES {} WRITE", quote_table(table)));
    // Views, and tables that cannot be opened, have no row format.
    let choice = run_block_sql(&format!(
        "SET @kubectl_mariadb_lock = IF({condition} AND EXISTS (SELECT 1 FROM information_schema.TABLES \
         WHERE {is_it} AND ROW_FORMAT <> ''), {lock}, 'DO 0')"
    ));
    vec![
        choice.into(),
        "EXECUTE IMMEDIATE @kubectl_mariadb_lock".to_owned().into(),
    ]
}
