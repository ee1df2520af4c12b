//! The statements of a dump that change rows, and their distribution over sessions and transactions.

use std::ops::Range;

use sql::dump::inventory::ObjectKey;
use sql::dump::large_values::split_large_values;
use sql::dump::meaning::{ObjectKind, ObjectName, RowChange};
use sql::dump::{DumpStatement, OutgoingStatement};

use crate::operations::restore::logical::load_plan::LoadTask;
use crate::operations::restore::logical::rewrite::{RestoreDestination, StatementRewrite};

use super::{BYTES_PER_TRANSACTION, LoadTaskTranslator};

/// The server searches all locks of a transaction whenever it opens a table.
const TABLES_PER_TRANSACTION: usize = 64;

impl LoadTaskTranslator {
    pub(super) fn translate_rows(
        &mut self,
        statement: &DumpStatement,
        table: &ObjectName,
        change: RowChange,
    ) -> Vec<OutgoingStatement> {
        if self.is_staged_system_table(statement, table) {
            let is_first_part = matches!(
                self.task,
                LoadTask::AllInOrder | LoadTask::InPlace | LoadTask::Rows { part_index: 0, .. }
            );
            let is_wanted = is_first_part && change != RowChange::SwitchKeys;
            if !is_wanted {
                return Vec::new();
            }
            return self.in_own_transaction(vec![self.rewrite_system_table(statement, table)]);
        }

        let Some(object) = self.object_to_load(statement, ObjectKind::Table, table) else {
            return Vec::new();
        };

        let rows = &object.table_details;
        let is_innodb = rows.engine.as_deref() == Some("innodb");
        // `ALTER TABLE … DISABLE KEYS` would commit the transaction, and InnoDB ignores it.
        if change == RowChange::SwitchKeys
            && (is_innodb || self.task == LoadTask::AppendToExistingTables)
        {
            return Vec::new();
        }

        let is_aria_or_myisam = matches!(rows.engine.as_deref(), Some("aria" | "myisam"));
        let row_end = rows.row_end_column.clone();
        let can_split = self.inventory.is_from_mariadb_dump
            && is_innodb
            && rows.has_primary_key
            && !rows.is_modified;
        if !self.assign_rows_to_session(statement, table, can_split) {
            return Vec::new();
        }

        let names_end = match change {
            RowChange::Computed => statement.text.len(),
            _ => table.span.end,
        };
        let adapted = row_end.map(|column| {
            let mut insert = statement.clone();
            column.rewrite_max_row_end_values(&mut insert, table, self.job.has_extended_timestamps);
            insert
        });
        let insert = adapted.as_ref().unwrap_or(statement);
        let mut rewrite = StatementRewrite::new(insert)
            .map_database_names_before(names_end, self.database_name_map());
        let mut script = Vec::new();
        for value in split_large_values(insert) {
            script.extend(value.assignments.into_iter().map(OutgoingStatement::from));
            rewrite = rewrite.replace(value.literal, value.variable);
        }
        for (value, number) in self.enum_numbers(insert, table).into_iter().flatten() {
            rewrite = rewrite.replace(value, number);
        }
        script.push(rewrite.finish());

        if is_aria_or_myisam {
            return self.in_own_transaction(script);
        }

        self.uncommitted_bytes += statement.text.len();
        self.uncommitted_tables.insert(statement.table_name(table));
        if (self.uncommitted_bytes >= BYTES_PER_TRANSACTION
            || self.uncommitted_tables.len() >= TABLES_PER_TRANSACTION)
            && self.task.destination() == RestoreDestination::Staging
        {
            self.uncommitted_bytes = 0;
            self.uncommitted_tables.clear();
            script.push("COMMIT".to_owned().into());
        }
        script
    }

    /// `None` if the table may have another definition than that of the dump.
    fn enum_numbers(
        &self,
        insert: &DumpStatement,
        table: &ObjectName,
    ) -> Option<Vec<(Range<usize>, String)>> {
        let database = self.job.scope.find_database(insert.database_of(table))?;
        let object = self.object_to_load(insert, ObjectKind::Table, table)?;
        let has_dumped_definition = self.inventory.is_from_mariadb_dump
            && !self.inventory.depends_on_load_order
            && self.inventory.first_statement_with_unknown_target.is_none()
            && object.replaces_existing_object
            && !object.table_details.is_altered
            && !database
                .kept_objects
                .contains(&ObjectKey::table(&table.name));
        has_dumped_definition.then(|| {
            object
                .table_details
                .enum_columns
                .values_as_numbers(insert, table)
        })
    }

    /// Galera cannot commit rows of InnoDB together with those of another engine (error 1180).
    fn in_own_transaction(&self, mut script: Vec<OutgoingStatement>) -> Vec<OutgoingStatement> {
        if self.task.destination() == RestoreDestination::Staging {
            script.insert(0, "COMMIT".to_owned().into());
            script.push("COMMIT".to_owned().into());
        }
        script
    }

    /// Assigns an insert statement to one of the parallel sessions, and returns whether that is
    /// this session. Each session gets a contiguous part of the dump, so that keys arrive in
    /// ascending order.
    fn assign_rows_to_session(
        &mut self,
        statement: &DumpStatement,
        table: &ObjectName,
        can_split: bool,
    ) -> bool {
        let LoadTask::Rows {
            part_index,
            part_count,
        } = self.task
        else {
            return true;
        };

        let part_by_position = self.part_by_position(part_count);
        self.row_bytes_seen += statement.text.len() as u64;
        if can_split {
            return part_by_position == part_index;
        }

        let entry = self
            .session_index_by_table
            .entry(statement.table_name(table));
        let is_assigned = *entry.or_insert(part_by_position) == part_index;
        self.has_whole_table |= is_assigned;
        is_assigned
    }

    fn part_by_position(&self, part_count: u64) -> u64 {
        (self.row_bytes_seen * part_count / self.total_bytes_to_stage.max(1)).min(part_count - 1)
    }

    /// Whether the rest of the dump has no rows for this session. The last session reads all of it.
    pub(super) fn has_passed_own_rows(&self) -> bool {
        let LoadTask::Rows {
            part_index,
            part_count,
        } = self.task
        else {
            return false;
        };
        let loads_system_tables = part_index == 0 && self.job.copies_system_tables;
        self.part_by_position(part_count) > part_index
            && !self.has_whole_table
            && !loads_system_tables
    }
}
