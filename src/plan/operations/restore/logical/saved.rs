//! Turns a dump of scratch databases into one that restores their tables under the real names.

use std::collections::BTreeSet;

use sql::dump::meaning::{ObjectKind, StatementMeaning};
use sql::dump::{DumpStatement, with_utf8_charset};
use sql::quote::{quote_name, quote_qualified_name};

use super::scope::RestoreScope;
use super::swap::{DatabaseSwapRecord, replace_temporary_names_in_sql, replaced_programs};

pub const SAVED_DUMP_HEADER: &[u8] =
    b"-- MariaDB dump of tables that kubectl mariadb has taken out of use\n";
const SAVED_DUMP_TRAILER: &[u8] = b"-- Dump completed\n";
const PROGRAM_DELIMITER: &str = "$$end$$";

/// Rewrites a dump of the temporary databases that a restore has created. Loading the result puts
/// the tables into the databases with the original names.
pub struct ScratchDumpTranslator {
    scope: RestoreScope,
    swap_records: Vec<DatabaseSwapRecord>,
    /// The databases that were already created in the output. A dump may switch back to a database.
    created_databases: BTreeSet<String>,
}

impl ScratchDumpTranslator {
    /// Creates the translator. `swap_records` provide the views, routines, triggers and events to
    /// append, and say for each database whether the output drops it first.
    #[must_use]
    pub const fn new(scope: RestoreScope, swap_records: Vec<DatabaseSwapRecord>) -> Self {
        Self {
            scope,
            swap_records,
            created_databases: BTreeSet::new(),
        }
    }

    /// Returns the output text for one statement of the dump of the scratch databases.
    pub fn translate(&mut self, statement: DumpStatement) -> Vec<u8> {
        let mut text = match &statement.meaning {
            StatementMeaning::Use(scratch) => {
                return self.create_and_use_statements(scratch).into_bytes();
            }
            StatementMeaning::CreateDatabase { .. }
            | StatementMeaning::DropDatabase(_)
            | StatementMeaning::ChangeAccounts { .. } => return Vec::new(),
            StatementMeaning::ChangeRows { .. } => statement.text,
            _ => replace_temporary_names_in_sql(&self.scope, &statement.text),
        };
        text.extend(b";\n");
        text
    }

    fn create_and_use_statements(&mut self, scratch: &str) -> String {
        let target = self.scope.replace_temporary_database_names(scratch);
        let record = self
            .swap_records
            .iter()
            .find(|record| record.database.name_on_cluster == target);
        let name = quote_name(&target);

        if !self.created_databases.insert(target) {
            return format!("USE {name};\n");
        }

        let drop_statement = match record {
            Some(record) if record.database.is_replaced_entirely => {
                format!("DROP DATABASE IF EXISTS {name};\n")
            }
            _ => String::new(),
        };
        let options = record
            .and_then(|record| record.previous_options.as_deref())
            .unwrap_or("");
        format!("\n{drop_statement}CREATE DATABASE IF NOT EXISTS {name} {options};\nUSE {name};\n")
    }

    /// Returns the end of the output: the views, routines, triggers and events, and the line that
    /// marks the dump as complete.
    #[must_use]
    pub fn epilogue(&self) -> Vec<u8> {
        let mut text =
            format!("\nSET NAMES utf8mb4;\nDELIMITER {PROGRAM_DELIMITER}\n").into_bytes();

        let programs = || {
            self.swap_records
                .iter()
                .flat_map(|record| record.replaced_programs.iter().map(move |it| (record, it)))
        };
        let mut statements = Vec::new();
        for (database, program) in replaced_programs(&self.swap_records) {
            if program.key.kind == ObjectKind::Trigger {
                let name = quote_qualified_name(database, &program.key.name);
                statements.extend(with_utf8_charset(format!("DROP TRIGGER IF EXISTS {name}")));
            }
            if !program.is_broken {
                statements.extend(program.create_statements(database));
            }
        }
        for sql in statements {
            text.extend(sql.text);
            text.extend(format!("\n{PROGRAM_DELIMITER}\n").bytes());
        }
        text.extend(b"DELIMITER ;\n");

        for (record, program) in programs().filter(|(_, program)| program.is_broken) {
            let comment = format!(
                "{}, which could not be read: {}",
                program.describe(&record.database.name_on_cluster),
                program.definition
            );
            text.extend(format!("-- {}\n", comment.replace(['\n', '\r'], "\n-- ")).bytes());
        }

        text.extend(SAVED_DUMP_TRAILER);
        text
    }
}
