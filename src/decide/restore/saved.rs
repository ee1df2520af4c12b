//! Turns a dump of scratch databases into one that restores their tables under the real names.

use std::collections::BTreeSet;

use crate::model::dump::meaning::Meaning;
use crate::model::dump::{Statement, quote_name};

use super::scope::Scope;
use super::swap::{SwapRecord, recreate_programs, with_quoted_target_names};

pub const HEADER: &[u8] = b"-- MariaDB dump of tables that kubectl mariadb has taken out of use\n";
const TRAILER: &[u8] = b"-- Dump completed\n";
const PROGRAM_DELIMITER: &str = "$$end$$";

/// The databases of a saved file.
pub struct SavedDump {
    scope: Scope,
    records: Vec<SwapRecord>,
    /// A dump may return to a database.
    opened: BTreeSet<String>,
}

impl SavedDump {
    /// `records`: with the programs, and `is_replaced` if the file is to replace the whole database.
    #[must_use]
    pub const fn new(scope: Scope, records: Vec<SwapRecord>) -> Self {
        Self {
            scope,
            records,
            opened: BTreeSet::new(),
        }
    }

    /// The text for one statement of the dump of the scratch databases.
    pub fn translate(&mut self, statement: Statement) -> Vec<u8> {
        let mut text = match &statement.meaning {
            Meaning::Use(scratch) => return self.open_database(scratch).into_bytes(),
            Meaning::CreateDatabase { .. }
            | Meaning::DropDatabase(_)
            | Meaning::Accounts { .. } => return Vec::new(),
            Meaning::Rows { .. } => statement.text,
            _ => with_quoted_target_names(&self.scope, &statement.text),
        };
        text.extend(b";\n");
        text
    }

    fn open_database(&mut self, scratch: &str) -> String {
        let target = self.scope.with_target_names(scratch);
        let record = self
            .records
            .iter()
            .find(|record| record.database.target == target);
        let name = quote_name(&target);

        if !self.opened.insert(target) {
            return format!("USE {name};\n");
        }

        let drop = match record {
            Some(record) if record.database.is_replaced => {
                format!("DROP DATABASE IF EXISTS {name};\n")
            }
            _ => String::new(),
        };
        let options = record
            .and_then(|record| record.options.as_deref())
            .unwrap_or("");
        format!("\n{drop}CREATE DATABASE IF NOT EXISTS {name} {options};\nUSE {name};\n")
    }

    /// The programs, and the last line.
    #[must_use]
    pub fn ending(&self) -> Vec<u8> {
        let mut text =
            format!("\nSET NAMES utf8mb4;\nDELIMITER {PROGRAM_DELIMITER}\n").into_bytes();
        let programs = || {
            self.records
                .iter()
                .flat_map(|record| record.programs.iter().map(move |it| (record, it)))
        };
        let is_whole = |database: &str, key: &_| {
            !programs().any(|(record, it)| {
                it.is_broken && record.database.target == database && it.key == *key
            })
        };
        for sql in recreate_programs(&self.records, is_whole).concat() {
            text.extend(sql.text);
            text.extend(format!("\n{PROGRAM_DELIMITER}\n").bytes());
        }
        text.extend(b"DELIMITER ;\n");

        for (record, view) in programs().filter(|(_, program)| program.is_broken) {
            let comment = format!(
                "a view of {} that could not be read: {}",
                record.database.target, view.definition
            );
            text.extend(format!("-- {}\n", comment.replace(['\n', '\r'], " ")).bytes());
        }
        text.extend(TRAILER);
        text
    }
}
