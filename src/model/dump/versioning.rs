//! Rows of system-versioned tables in a dump that was made by another version of MariaDB.

use super::Statement;
use super::meaning::ObjectName;
use super::values::InsertedRows;

/// The end of the period of a current row, before and from 11.5. Both have the same length.
const END_OF_TIME: [&[u8]; 2] = [
    b"'2038-01-19 03:14:07.999999'",
    b"'2106-02-07 06:28:15.999999'",
];

/// The column with the end of each row's period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowEnd {
    name: String,
    /// Among the columns of the table. `None`: it is implicit.
    position: Option<usize>,
}

impl RowEnd {
    /// `None`: the statement creates no system-versioned table.
    #[must_use]
    pub fn of_table(creation: &Statement) -> Option<Self> {
        let mut tokens = creation.tokens();
        tokens.clone().find(|word| word.is("VERSIONING"))?;

        let (mut depth, mut columns) = (0_u32, Vec::new());
        while let Some(token) = tokens.next() {
            match token.bytes {
                b"(" => depth += 1,
                b")" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 1 && token.is_any(&["(", ","]) {
                columns.extend(tokens.peek());
            } else if token.is("ROW") && tokens.accept(&["END"]) {
                return Some(Self {
                    name: columns.last()?.unquoted(),
                    position: Some(columns.len() - 1),
                });
            }
        }
        Some(Self {
            name: "row_end".to_owned(),
            position: None,
        })
    }

    /// Keeps the current rows of an `INSERT` current on a server whose timestamps end in 2106
    /// (`is_extended`) or in 2038. No other column is changed.
    pub fn adapt(&self, insert: &mut Statement, table: &ObjectName, is_extended: bool) {
        let rows = InsertedRows::new(insert, table);
        let is_row_end = |column: &String| column.eq_ignore_ascii_case(&self.name);
        let column = if rows.columns.is_empty() {
            self.position
        } else {
            rows.columns.iter().position(is_row_end)
        };
        let ends: Vec<_> = rows.filter_map(|row| row.get(column?).cloned()).collect();

        for span in ends {
            let value = &mut insert.text[span];
            if value == END_OF_TIME[usize::from(!is_extended)] {
                value.copy_from_slice(END_OF_TIME[usize::from(is_extended)]);
            }
        }
    }
}
