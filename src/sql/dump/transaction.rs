//! Follows the transactions of a file, to find changes that it never commits.

use super::meaning::{AssignedVariable, RowChange, StatementMeaning};
use super::{DumpLocation, DumpStatement};

#[derive(Default)]
pub struct OpenTransaction {
    has_begun: bool,
    is_autocommit_off: bool,
    pub first_change: Option<DumpLocation>,
}

impl OpenTransaction {
    /// Whether each statement is committed by itself.
    #[must_use]
    pub const fn is_autocommit(&self) -> bool {
        !self.has_begun && !self.is_autocommit_off
    }

    pub fn follow(&mut self, statement: &DumpStatement) {
        match &statement.meaning {
            StatementMeaning::ChangeRows { change, .. } if *change != RowChange::SwitchKeys => {
                if self.has_begun || self.is_autocommit_off {
                    self.first_change
                        .get_or_insert_with(|| statement.location.clone());
                }
            }
            StatementMeaning::Set(assignments) => {
                for assignment in assignments {
                    if matches!(&assignment.variable, AssignedVariable::Session(name) if name == "autocommit")
                    {
                        let is_off = assignment
                            .value_tokens(statement)
                            .any(|it| it.is_one_of(&["0", "OFF", "FALSE"]));
                        if self.is_autocommit_off && !is_off {
                            *self = Self::default();
                        }
                        self.is_autocommit_off = is_off;
                    }
                }
            }
            StatementMeaning::Nothing | StatementMeaning::Use(_) | StatementMeaning::Query => {}
            StatementMeaning::Other
                if !statement
                    .tokens()
                    .consume_if_one_of(&["ROLLBACK", "RENAME"]) => {}
            // Definitions and locks commit, too.
            _ => {
                self.first_change = None;
                self.has_begun = statement.tokens().consume_if_one_of(&["BEGIN", "START"]);
            }
        }
    }
}
