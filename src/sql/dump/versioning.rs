//! Rows of system-versioned tables in a dump that was made by another version of MariaDB.

use super::DumpStatement;
use super::meaning::ObjectName;
use super::values::InsertedRows;

/// The `ROW END` timestamps that mark a row of a system-versioned table as current. MariaDB uses
/// the first before 11.5, and the second from 11.5 on. Both literals have the same length.
const MAX_ROW_END_TIMESTAMPS: [&[u8]; 2] = [
    b"'2038-01-19 03:14:07.999999'",
    b"'2106-02-07 06:28:15.999999'",
];

/// The column of a system-versioned table that holds the end of each row's period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowEndColumn {
    name: String,
    /// The index among the table's columns. `None` if the column is implicit.
    column_index: Option<usize>,
}

impl RowEndColumn {
    /// Finds the column in a `CREATE TABLE`. Returns `None` if the table is not system-versioned.
    #[must_use]
    pub fn from_create_table(creation: &DumpStatement) -> Option<Self> {
        let mut tokens = creation.tokens();
        tokens
            .clone()
            .find(|word| word.is_keyword_or_symbol("VERSIONING"))?;

        let mut depth = 0_u32;
        let mut columns = Vec::new();
        while let Some(token) = tokens.next() {
            match token.bytes {
                b"(" => depth += 1,
                b")" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 1 && token.is_one_of(&["(", ","]) {
                columns.extend(tokens.peek());
            } else if token.is_keyword_or_symbol("ROW") && tokens.consume_if_next(&["END"]) {
                return Some(Self {
                    name: columns.last()?.unquoted(),
                    column_index: Some(columns.len() - 1),
                });
            }
        }

        Some(Self {
            name: "row_end".to_owned(),
            column_index: None,
        })
    }

    /// Rewrites the `ROW END` values of current rows in an `INSERT` to the target server's highest
    /// timestamp, so that these rows stay current. That timestamp is in 2106 if `ends_in_2106` is
    /// set, otherwise in 2038. No other column is changed.
    pub fn rewrite_max_row_end_values(
        &self,
        insert: &mut DumpStatement,
        table: &ObjectName,
        ends_in_2106: bool,
    ) {
        let rows = InsertedRows::new(insert, table);
        let is_row_end = |column: &String| column.eq_ignore_ascii_case(&self.name);
        let column = if rows.columns.is_empty() {
            self.column_index
        } else {
            rows.columns.iter().position(is_row_end)
        };
        let ends: Vec<_> = rows.filter_map(|row| row.get(column?).cloned()).collect();

        for span in ends {
            let value = &mut insert.text[span];
            if value == MAX_ROW_END_TIMESTAMPS[usize::from(!ends_in_2106)] {
                value.copy_from_slice(MAX_ROW_END_TIMESTAMPS[usize::from(ends_in_2106)]);
            }
        }
    }
}
