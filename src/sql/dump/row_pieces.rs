//! The plugin's backups give a large row to the server in user variables, so that no statement
//! exceeds `max_allowed_packet`. This puts such a row together again; `rows.sql` of the recipe writes it.

use super::{DumpError, DumpLocation, MAX_STATEMENT_BYTES};

const VARIABLE: &str = "@kubectl_mariadb_column";

/// Whether a statement sets a value of the `INSERT` that follows it.
#[must_use]
pub fn is_row_piece(text: &[u8]) -> bool {
    (text.strip_prefix(b"SET ")).is_some_and(|rest| rest.starts_with(VARIABLE.as_bytes()))
}

/// The literals that have been read for each column of the next row.
#[derive(Default)]
pub(super) struct RowPieces {
    columns: Vec<Vec<Vec<u8>>>,
    byte_count: usize,
}

impl RowPieces {
    /// Returns the statement to load for `text`: none for a piece, and the whole row for its `INSERT`.
    pub(super) fn assemble(
        &mut self,
        text: Vec<u8>,
        at: &DumpLocation,
    ) -> Result<Option<Vec<u8>>, DumpError> {
        let broken = || DumpError::Unreadable(format!("a part of the row in {at} is missing"));
        if is_row_piece(&text) {
            self.byte_count += text.len();
            if self.byte_count > MAX_STATEMENT_BYTES {
                return Err(DumpError::StatementTooLarge(at.clone()));
            }
            self.add(text.trim_ascii_end()).ok_or_else(broken)?;
            Ok(None)
        } else if self.columns.is_empty() {
            Ok(Some(text))
        } else {
            let row = std::mem::take(self).into_insert(text.trim_ascii_end());
            row.map(Some).ok_or_else(broken)
        }
    }

    fn add(&mut self, text: &[u8]) -> Option<()> {
        let count = self.columns.len();
        if let Some(literal) = text.strip_prefix(format!("SET {VARIABLE}{count} = ").as_bytes()) {
            self.columns.push(vec![literal.to_vec()]);
            return Some(());
        }

        let last = count.checked_sub(1)?;
        let head = format!("SET {VARIABLE}{last} = IFNULL(CONCAT({VARIABLE}{last}, ");
        let literal =
            (text.strip_prefix(head.as_bytes())?).strip_suffix(b"), (SELECT 1 UNION SELECT 2))")?;
        self.columns[last].push(literal.to_vec());
        Some(())
    }

    fn into_insert(self, text: &[u8]) -> Option<Vec<u8>> {
        let variables = (0..self.columns.len()).map(|index| format!("{VARIABLE}{index}"));
        let values = format!("({})", Vec::from_iter(variables).join(","));
        let mut insert = text.strip_suffix(values.as_bytes())?.to_vec();
        for (index, pieces) in self.columns.into_iter().enumerate() {
            let is_whole = pieces.len() == 1;
            insert.push(if index == 0 { b'(' } else { b',' });
            if !is_whole {
                insert.extend(b"CONCAT(");
            }
            for (index, piece) in pieces.into_iter().enumerate() {
                if index > 0 {
                    insert.push(b',');
                }
                insert.extend(piece);
            }
            if !is_whole {
                insert.push(b')');
            }
        }
        insert.push(b')');
        Some(insert)
    }
}
