//! Which tables a load in place can have changed. Its revert leaves the others alone, because a
//! server that has restarted in between has accepted writes to them.
//!
//! Every word of a statement counts as a name, in any database and letter case. So in doubt, a table
//! is reverted.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::dump::DumpStatement;
use crate::model::dump::effects::find_named_databases;
use crate::model::dump::inventory::{DumpInventory, ObjectKey};
use crate::model::dump::meaning::{ObjectKind, ObjectName, StatementMeaning};
use crate::model::dump::qualified_names::find_qualified_objects;
use crate::model::dump::references::find_references;

use super::job::RestoreInputs;

/// The journal has to hold them.
const MAX_NAMES: usize = 5000;
/// Stands for the functions that rows may call. The inventory does not keep their statements.
const ANY_FUNCTION: &str = "";

/// The names of all that a load can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach(BTreeSet<String>);

impl Reach {
    /// What the selected parts of the dump name. `None` if they may change anything.
    #[must_use]
    pub fn of_restore(inputs: &RestoreInputs) -> Option<Self> {
        let (dump, scope, others) = (
            &*inputs.inventory,
            &inputs.scope,
            inputs.other_named_databases(),
        );
        if others.is_empty()
            && scope
                .databases
                .iter()
                .all(|it| !it.exists_on_cluster || it.is_replaced_entirely)
        {
            return None;
        }
        let is_selected = |statement: &DumpStatement, kind, name: &ObjectName| {
            let (source, key) = (
                statement.database_of(name),
                ObjectKey::new(kind, &name.name),
            );
            scope.find_database(source).is_some_and(|it| {
                dump.object(source, &key)
                    .is_none_or(|object| it.is_selected(&key, object))
            })
        };
        let objects = scope
            .databases
            .iter()
            .flat_map(|it| it.selected_objects(dump));
        let mut names = BTreeSet::from_iter(objects.map(|it| it.0.name.to_lowercase()));
        for (statement, _) in &dump.non_row_statements {
            let may_name_more = match &statement.meaning {
                StatementMeaning::Create(it) => is_selected(statement, it.kind, &it.name),
                StatementMeaning::AlterTable(table) => {
                    is_selected(statement, ObjectKind::Table, table)
                }
                StatementMeaning::Other | StatementMeaning::Query => {
                    scope.runs_unclassified_in(&statement.database)
                }
                StatementMeaning::Drop { .. } | StatementMeaning::ChangeAccounts { .. } => false,
                _ => true,
            };
            if may_name_more {
                names.extend(names_in(statement, |it| {
                    scope.find_database(it).is_some() || others.contains(it)
                })?);
            }
        }
        let has_rows = dump
            .databases
            .values()
            .flat_map(|it| it.objects.values())
            .any(|it| it.table_details.insert_bytes > 0);
        names.extend(has_rows.then(|| ANY_FUNCTION.to_owned()));
        (names.len() <= MAX_NAMES).then_some(Self(names))
    }

    /// Adds what the views, routines, triggers and foreign keys of the saved databases lead to.
    #[must_use]
    pub fn extended_by(&self, saved: &DumpInventory) -> Option<Self> {
        let mut definitions = BTreeMap::<String, Vec<&DumpStatement>>::new();
        let mut views = Vec::new();
        for (statement, _) in &saved.non_row_statements {
            let StatementMeaning::Create(creation) = &statement.meaning else {
                continue;
            };
            let mut ways_in = vec![creation.name.name.clone()];
            ways_in.extend(creation.trigger_table.iter().map(|it| it.name.clone()));
            match creation.kind {
                ObjectKind::Table => {
                    ways_in.extend(
                        find_references(statement)
                            .into_iter()
                            .map(|it| it.parent.table),
                    );
                    // A reverted sequence would repeat the values of its rows.
                    let sequences = find_qualified_objects(&Vec::from_iter(statement.tokens()));
                    ways_in.extend(sequences.iter().map(|it| it.1.unquoted()));
                }
                ObjectKind::View => views.push(creation.name.name.to_lowercase()),
                ObjectKind::Procedure | ObjectKind::Trigger | ObjectKind::Event => {}
                _ => ways_in.push(ANY_FUNCTION.to_owned()),
            }
            for name in ways_in {
                definitions
                    .entry(name.to_lowercase())
                    .or_default()
                    .push(statement);
            }
        }

        let (mut names, mut pending) = (BTreeSet::new(), Vec::from_iter(self.0.clone()));
        pending.extend(definitions.keys().filter(|it| !it.is_ascii()).cloned());
        // These run in any case. `DO SETVAL` never lowers a sequence.
        for statement in saved
            .unclassified_statements()
            .filter(|it| !it.tokens().consume_if_next(&["DO", "SETVAL"]))
        {
            pending.extend(names_in(statement, |it| saved.databases.contains_key(it))?);
        }
        while let Some(name) = pending.pop() {
            for statement in definitions.remove(&name).unwrap_or_default() {
                pending.extend(names_in(statement, |it| saved.databases.contains_key(it))?);
            }
            names.insert(name);
        }
        // A dump creates a table in the place of each view first.
        names.extend(views);
        Some(Self(names))
    }

    /// A dump in another character set spells names beyond ASCII differently.
    #[must_use]
    pub fn includes(&self, table: &str) -> bool {
        !table.is_ascii() || self.0.contains(&table.to_lowercase())
    }
}

/// `None` if the statement builds SQL, may drop a database, or leads to a database whose definitions are not known.
fn names_in(statement: &DumpStatement, is_saved: impl Fn(&str) -> bool) -> Option<Vec<String>> {
    let is_known = |it: &String| is_saved(it) || it == "information_schema";
    let tokens = Vec::from_iter(statement.tokens());
    let hides_drop = matches!(
        statement.meaning,
        StatementMeaning::Other | StatementMeaning::Create(_)
    ) && tokens.windows(2).any(|it| {
        it[0].is_one_of(&["DROP", "REPLACE"]) && it[1].is_one_of(&["DATABASE", "SCHEMA"])
    });
    let is_confined = !hides_drop
        && statement
            .tokens()
            .skip_past(&["EXECUTE", "BINLOG"])
            .is_none()
        && find_named_databases(statement).iter().all(is_known);
    // With ANSI_QUOTES, that is a name too.
    let names = tokens
        .iter()
        .filter(|it| it.is_identifier() || it.bytes.starts_with(b"\""));
    is_confined.then(|| names.map(|it| it.unquoted().to_lowercase()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::restore::scope::RestoreSelection;
    use crate::decide::restore::tests::build_situation;
    use crate::model::dump::DumpReader;

    fn reach_of(script: &str, selection: RestoreSelection) -> Option<Reach> {
        Reach::of_restore(&build_situation(&format!("USE shop; {script};"), selection).unwrap())
    }

    #[test]
    fn a_table_that_is_not_selected_is_out_of_reach() {
        let selection = RestoreSelection {
            database_and_table_names: vec![("shop".to_owned(), "a".to_owned())],
            ..RestoreSelection::default()
        };
        let reach = reach_of(
            "CREATE TABLE a (i INT); DROP TABLE b; CREATE TABLE b (i INT)",
            selection,
        )
        .unwrap();
        assert!(reach.includes("a") && !reach.includes("b"));
    }

    #[test]
    fn a_script_reaches_what_it_names_and_what_those_definitions_lead_to() {
        let scan = |text: &str| {
            DumpInventory::scan(DumpReader::from_text(format!("USE shop; {text};"))).unwrap()
        };
        let saved = scan(
            "CREATE TABLE a (i INT); CREATE TABLE b (i INT, FOREIGN KEY (i) REFERENCES a (i)); \
            CREATE TABLE c (i INT); CREATE TABLE d (i INT); CREATE TABLE e (i INT); CREATE VIEW v AS SELECT i FROM d; \
            CREATE TRIGGER log AFTER INSERT ON c FOR EACH ROW INSERT INTO d VALUES (NEW.i); \
            CREATE PROCEDURE tidy() DELETE FROM e; CREATE PROCEDURE run() EXECUTE IMMEDIATE @s",
        );
        for (script, reached) in [
            ("DELETE FROM a", "ab"),
            ("TRUNCATE B", "ab"),
            ("INSERT INTO c VALUES (1)", "cd"),
            ("DROP TRIGGER log", "cd"),
            ("UPDATE v SET i = 1", "d"),
            ("CALL tidy()", "e"),
            ("RENAME TABLE e TO f", "ef"),
            ("CALL run()", "abcdef"),
            ("BINLOG 'AA=='", "abcdef"),
            (
                "CREATE PROCEDURE p() DROP DATABASE shop; CALL p()",
                "abcdef",
            ),
            ("CALL other.tidy()", "abcdef"),
        ] {
            let reach =
                reach_of(script, RestoreSelection::default()).and_then(|it| it.extended_by(&saved));
            let tables = ('a'..='f').filter(|table| {
                reach
                    .as_ref()
                    .is_none_or(|it| it.includes(&table.to_string()))
            });
            assert_eq!(String::from_iter(tables), reached, "{script}");
        }
    }
}
