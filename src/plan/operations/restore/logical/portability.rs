//! Adapts the programs and foreign keys of a dump to a server that differs from the dumped one.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::DumpStatement;
use sql::dump::inventory::{ObjectKey, is_user_database};
use sql::dump::meaning::{ObjectKind, StatementMeaning};
use sql::dump::portability::{
    TableCollation, declares_text, find_table_collation, find_used_tables, is_program,
    keep_utf8mb3_collation, may_depend_on_default_collation, relax_grouping, rename_numbered_keys,
    spell_out_utf8mb3,
};
use sql::dump::substitutions::{Substitutions, find_collations, is_default_of_some_server};

use super::job::RestoreInputs;
use super::scope::RestoredDatabase;

/// The collations that a server gives to what names none.
#[derive(Clone, Debug, Default)]
pub struct DefaultCollations {
    pub of_server: String,
    pub of_utf8mb4: String,
    pub of_utf8: String,
    pub by_database: BTreeMap<String, String>,
}

fn character_set_of(collation: &str) -> &str {
    collation.split('_').next().unwrap_or_default()
}

impl RestoreInputs {
    /// Whether another collation for text variables can help these definitions, and harm none. The
    /// collations of tables outside the dump are unknown; the server's own suit any.
    fn can_change_variables(
        &self,
        database: &RestoredDatabase,
        definitions: &[&DumpStatement],
    ) -> bool {
        let dumped = self.inventory.databases.get(&database.name_in_dump);
        let live = self
            .pre_restore_state
            .databases
            .get(&database.name_on_cluster);
        let is_only_live = |name: &String| {
            live.is_some_and(|it| it.keys().any(|key| key.name == *name))
                && dumped.is_none_or(|it| it.objects.keys().all(|key| key.name != *name))
        };
        let uses_other_table = |statement: &&DumpStatement| {
            let used = find_used_tables(statement);
            (used.other_databases.iter())
                .any(|it| *it != database.name_on_cluster && is_user_database(&it.to_lowercase()))
                || used.own.iter().chain(&used.foreign).any(is_only_live)
        };
        definitions
            .iter()
            .any(|it| may_depend_on_default_collation(it))
            && !definitions
                .iter()
                .filter(|it| declares_text(it))
                .any(uses_other_table)
    }

    /// The definitions of the dump, by the name of their database there.
    fn definitions_by_database(&self) -> BTreeMap<&str, Vec<&DumpStatement>> {
        let mut by_database: BTreeMap<&str, Vec<&DumpStatement>> = BTreeMap::new();
        for (statement, _) in &self.inventory.non_row_statements {
            let database = match &statement.meaning {
                StatementMeaning::Create(creation) => statement.database_of(&creation.name),
                StatementMeaning::AlterTable(table) => statement.database_of(table),
                StatementMeaning::CreateDatabase { name, .. } => name,
                StatementMeaning::AlterDatabase { name, .. } => {
                    name.as_deref().unwrap_or(&statement.database)
                }
                _ => continue,
            };
            by_database.entry(database).or_default().push(statement);
        }
        by_database
    }

    /// False for a dump of plain tables, which means the same on every server.
    #[must_use]
    pub fn may_need_adapting(&self) -> bool {
        self.inventory.non_row_statements.iter().any(|(statement, _)| {
            matches!(&statement.meaning, StatementMeaning::Create(creation) if creation.kind != ObjectKind::Table)
                || !rename_numbered_keys(statement).is_empty()
                || !spell_out_utf8mb3(statement).is_empty()
        })
    }

    /// `series` is that of the server.
    pub(super) fn add_portability(
        &self,
        substitutions: &mut Substitutions,
        defaults: &DefaultCollations,
        series: Option<(u32, u32)>,
    ) {
        let has_global_key_names = series < Some((12, 1));
        let statements = || {
            self.inventory
                .non_row_statements
                .iter()
                .map(|(statement, _)| statement)
        };
        substitutions.relaxes_grouping = statements()
            .any(|statement| relax_grouping(statement).is_some())
            && statements().any(|statement| {
                is_program(statement) && statement.tokens().skip_past(&["GROUP"]).is_some()
            });
        let by_database = self.definitions_by_database();
        let allows_change = |database: &RestoredDatabase| {
            let definitions = by_database
                .get(database.name_in_dump.as_str())
                .map_or(&[][..], Vec::as_slice);
            self.can_change_variables(database, definitions)
                || !definitions.iter().any(|it| declares_text(it))
        };
        substitutions.keeps_utf8mb3_collation = series >= Some((11, 5))
            && statements().any(may_depend_on_default_collation)
            && self.scope.databases.iter().all(allows_change)
            && statements().any(|statement| !keep_utf8mb3_collation(statement).is_empty())
            && statements()
                .flat_map(find_collations)
                .all(|(name, _)| !name.starts_with("utf8mb3_uca1400"));
        // Only the tables show what the dumped server has meant: a program is stored as it was typed.
        let has_old_name = statements()
            .any(|statement| !is_program(statement) && !spell_out_utf8mb3(statement).is_empty());
        substitutions.spells_out_utf8mb3 = character_set_of(&defaults.of_utf8) == "utf8mb4"
            && (has_old_name || substitutions.keeps_utf8mb3_collation);
        for database in &self.scope.databases {
            let Some(definitions) = by_database.get(database.name_in_dump.as_str()) else {
                continue;
            };
            substitutions.renames_numbered_keys |= has_global_key_names
                && definitions
                    .iter()
                    .any(|statement| !rename_numbered_keys(statement).is_empty());
            let spellings = self.find_misspelt_tables(database, definitions);
            if !spellings.is_empty() {
                substitutions
                    .table_spellings
                    .insert(database.name_in_dump.clone(), spellings);
            }
            if substitutions.default_collation().is_none()
                && self.can_change_variables(database, definitions)
            {
                self.add_collations(substitutions, defaults, database, definitions);
            }
        }
    }

    /// On macOS and Windows, the case of a table's name does not count.
    fn find_misspelt_tables(
        &self,
        database: &RestoredDatabase,
        definitions: &[&DumpStatement],
    ) -> BTreeMap<String, String> {
        if self.read_options.has_case_insensitive_names {
            return BTreeMap::new();
        }
        let dumped = self.inventory.databases.get(&database.name_in_dump);
        let live = self
            .pre_restore_state
            .databases
            .get(&database.name_on_cluster);
        let keys = dumped.into_iter().flat_map(|dumped| dumped.objects.keys());
        let keys = keys.chain(live.into_iter().flat_map(BTreeMap::keys));
        let mut by_lower_case: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
        for ObjectKey { name, .. } in
            keys.filter(|key| [ObjectKind::Table, ObjectKind::View].contains(&key.kind))
        {
            by_lower_case
                .entry(name.to_lowercase())
                .or_default()
                .insert(name);
        }

        let programs = definitions.iter().filter(|statement| matches!(&statement.meaning, StatementMeaning::Create(creation) if creation.kind != ObjectKind::Table));
        let correct = |used: String| {
            let known = by_lower_case
                .get(&used.to_lowercase())
                .filter(|known| known.len() == 1)?;
            let right = known.first().filter(|right| ***right != used)?;
            Some((used, (*right).clone()))
        };
        let (mut used, mut created) = (BTreeSet::new(), BTreeSet::new());
        for tables in programs.map(|statement| find_used_tables(statement)) {
            used.extend(&tables.own - &tables.foreign);
            created.extend(tables.created);
        }
        (&used - &created).into_iter().filter_map(correct).collect()
    }

    /// A text variable has the collation of its database, or the server's default for its character
    /// set. If nothing in the dump has that one, a comparison with a column would fail with error 1267.
    fn add_collations(
        &self,
        substitutions: &mut Substitutions,
        defaults: &DefaultCollations,
        database: &RestoredDatabase,
        definitions: &[&DumpStatement],
    ) {
        let dumped = &self.inventory.databases[&database.name_in_dump];
        let of_database = defaults
            .by_database
            .get(&database.name_on_cluster)
            .unwrap_or(&defaults.of_server);
        let (mut table_counts, mut has_own_default) = (BTreeMap::new(), false);
        for statement in definitions {
            match &statement.meaning {
                StatementMeaning::Create(creation)
                    if creation.kind == ObjectKind::Table
                        && !dumped.has_view(&creation.name.name) =>
                {
                    let collation = match find_table_collation(statement) {
                        TableCollation::Named(name) => {
                            substitutions.collations.get(&name).cloned().unwrap_or(name)
                        }
                        TableCollation::OfCharacterSet(name) if name == "utf8mb4" => {
                            defaults.of_utf8mb4.clone()
                        }
                        TableCollation::OfCharacterSet(_) => continue,
                        TableCollation::OfDatabase => of_database.clone(),
                    };
                    *table_counts.entry(collation).or_insert(0_usize) += 1;
                }
                StatementMeaning::CreateDatabase { .. }
                | StatementMeaning::AlterDatabase { .. } => {
                    has_own_default |= !find_collations(statement).is_empty();
                }
                _ => {}
            }
        }
        let Some((usual, _)) = table_counts.iter().max_by_key(|(_, count)| **count) else {
            return;
        };
        if !database.selected_tables.is_empty() {
            return;
        }

        // A table that a program fills with computed texts has the collation of the connection.
        let has_own_tables = definitions.iter().any(|statement| {
            is_program(statement) && !find_used_tables(statement).created.is_empty()
        });
        let settings = self
            .inventory
            .non_row_statements
            .iter()
            .map(|(statement, _)| statement);
        let settings = settings.filter(|statement| {
            has_own_tables && matches!(statement.meaning, StatementMeaning::Set(_))
        });
        let named = definitions
            .iter()
            .copied()
            .chain(settings)
            .flat_map(find_collations);
        let in_use = BTreeSet::from_iter(
            named
                .map(|(name, _)| name)
                .chain(table_counts.keys().cloned()),
        );

        if is_default_of_some_server(usual) && !in_use.contains(&defaults.of_utf8mb4) {
            substitutions
                .utf8mb4_collations
                .insert(database.name_in_dump.clone(), usual.clone());
        }
        let clashes =
            character_set_of(usual) == character_set_of(of_database) || !database.exists_on_cluster;
        if clashes && !has_own_default && !in_use.contains(of_database) {
            substitutions
                .database_collations
                .insert(database.name_on_cluster.clone(), usual.clone());
        }
    }
}
