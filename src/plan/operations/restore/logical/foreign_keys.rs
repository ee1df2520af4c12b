//! The foreign keys that a swap has to carry over to other tables.

use sql::dump::OutgoingStatement;
use sql::quote::{quote_name, quote_qualified_name};

use super::catalog::Renames;
use super::scope::RestoredDatabase;

/// The errors with which the server rejects a key whose parent lacks fitting columns or an index.
pub const MISFIT_ERROR_CODES: [u32; 4] = [1005, 1215, 1822, 1825];
/// The error with which a server before 12.1 rejects a second key of one name in a database.
pub const NAME_CLASH_ERROR_CODE: u32 = 1005;

/// A database, and the name of a table or view in it.
pub type TableName = (String, String);

#[must_use]
pub fn quote_table((database, table): &TableName) -> String {
    quote_qualified_name(database, table)
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForeignKey {
    pub name: String,
    pub child: TableName,
    pub parent: TableName,
    pub child_columns: Vec<String>,
    pub parent_columns: Vec<String>,
    /// The non-unique indexes of the child table.
    pub child_indexes: Vec<String>,
    pub on_update: String,
    pub on_delete: String,
}

impl ForeignKey {
    /// Whether the server renames the key together with its table.
    pub(super) fn has_generated_name(&self) -> bool {
        self.name.starts_with(&format!("{}_ibfk_", self.child.1))
    }

    #[must_use]
    pub const fn tables(&self) -> [&TableName; 2] {
        [&self.child, &self.parent]
    }

    pub(super) fn follow(&mut self, renames: &Renames) {
        if let Some(to) = renames
            .get(&self.child)
            .filter(|_| self.has_generated_name())
        {
            self.name.replace_range(..self.child.1.len(), &to.1);
        }
        for table in [&mut self.child, &mut self.parent] {
            if let Some(to) = renames.get(table) {
                table.clone_from(to);
            }
        }
    }

    #[must_use]
    pub fn add_statement(&self) -> String {
        format!(
            "ALTER TABLE {} {}",
            quote_table(&self.child),
            self.add_clause()
        )
    }

    #[must_use]
    pub fn drop_statement(&self) -> String {
        format!(
            "ALTER TABLE {} {}",
            quote_table(&self.child),
            self.drop_clause()
        )
    }

    /// Counts the rows of the child that have no parent. A key with a NULL needs none.
    #[must_use]
    pub fn count_orphans_query(&self) -> String {
        let children = || self.child_columns.iter().map(|name| quote_name(name));
        let is_set: String = children()
            .map(|child| format!("km_c.{child} IS NOT NULL AND "))
            .collect();
        let pairs: Vec<String> = children()
            .zip(&self.parent_columns)
            .map(|(child, parent)| format!("km_p.{} = km_c.{child}", quote_name(parent)))
            .collect();
        format!(
            "SELECT COUNT(*) FROM {} AS km_c WHERE {is_set}NOT EXISTS (SELECT 1 FROM {} AS km_p WHERE {})",
            quote_table(&self.child),
            quote_table(&self.parent),
            pairs.join(" AND ")
        )
    }

    /// Returns statements that add the key, with another `parent`, to an empty copy of its table.
    /// They do not reach other servers.
    #[must_use]
    pub fn rehearsal_script(
        &self,
        control_database: &str,
        parent: TableName,
        is_galera: bool,
    ) -> Vec<OutgoingStatement> {
        let copy = quote_qualified_name(control_database, "rehearsal");
        let key = Self {
            parent,
            ..self.clone()
        };
        let galera_setting = if is_galera { ", wsrep_on = 0" } else { "" };
        [
            format!(
                "SET SESSION foreign_key_checks = 0, lock_wait_timeout = 60, innodb_strict_mode = OFF, \
                 system_versioning_alter_history = KEEP, sql_log_bin = 0{galera_setting}"
            ),
            format!("CREATE OR REPLACE TABLE {copy} LIKE {}", quote_table(&self.child)),
            format!("ALTER TABLE {copy} {}", key.add_clause()),
            format!("DROP TABLE {copy}"),
        ]
        .map(OutgoingStatement::from)
        .into()
    }

    /// Explains that the key does not fit its parent in `database` of the dump, and what works.
    #[must_use]
    pub fn describe_misfit(&self, database: &RestoredDatabase) -> String {
        let (parent_database, parent) = &self.parent;
        let problem = format!("does not fit the columns or indexes of {parent_database}.{parent}");
        self.describe_obstacle(&problem, database)
    }

    /// Explains that `other` of the dump has the name of this key, and what works.
    #[must_use]
    pub fn describe_name_clash(&self, other: &Self, database: &RestoredDatabase) -> String {
        self.describe_obstacle(
            &format!("has the name of a key of {}", other.child.1),
            database,
        )
    }

    fn describe_obstacle(&self, problem: &str, database: &RestoredDatabase) -> String {
        let child = format!("{}.{}", self.child.0, self.child.1);
        let replace =
            if self.child.0 == database.name_on_cluster && database.selected_tables.is_empty() {
                "add --replace to drop the tables that the backup lacks, "
            } else {
                ""
            };
        format!(
            "{child} is not restored, and its foreign key {} {problem} in the backup. \
             Restore beside the database with -D {} --into {}_before, {replace}or first run {}",
            self.name,
            database.name_in_dump,
            database.name_on_cluster,
            self.drop_statement()
        )
    }

    pub(super) fn add_clause(&self) -> String {
        let list = |columns: &[String]| {
            let quoted: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
            quoted.join(", ")
        };
        // When it is added to an existing table, an explicit RESTRICT is stored as NO ACTION.
        let rules: String = [("UPDATE", &self.on_update), ("DELETE", &self.on_delete)]
            .into_iter()
            .filter(|(_, rule)| *rule != "RESTRICT")
            .map(|(change, rule)| format!(" ON {change} {rule}"))
            .collect();
        // Otherwise an index that the server has generated would get the name of the constraint.
        let kept_indexes: String = self
            .child_indexes
            .iter()
            .map(|index| format!(", RENAME INDEX {0} TO {0}", quote_name(index)))
            .collect();

        format!(
            "ADD CONSTRAINT {} FOREIGN KEY ({}) REFERENCES {} ({}){rules}{kept_indexes}",
            quote_name(&self.name),
            list(&self.child_columns),
            quote_table(&self.parent),
            list(&self.parent_columns)
        )
    }

    pub(super) fn drop_clause(&self) -> String {
        format!("DROP FOREIGN KEY {}", quote_name(&self.name))
    }
}
