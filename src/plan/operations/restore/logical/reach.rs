//! Which objects a load in place can have changed. Its revert leaves the others alone, because a
//! server that has restarted in between has accepted writes to them.
//!
//! Every word of a statement counts as a name, in any database and letter case. So in doubt, a table
//! is reverted.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::DumpStatement;
use sql::dump::effects::find_named_databases;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{ObjectKind, ObjectName, StatementMeaning};
use sql::dump::qualified_names::{find_object_positions, find_qualified_objects};
use sql::dump::references::find_references;
use sql::dump::tokens::Token;

use super::job::RestoreInputs;
use crate::engine::decision::staged_restore::Reach;

/// The journal has to hold them.
const MAX_NAME_BYTES: usize = 100_000;
/// Stands for the writing functions that rows may call. The inventory does not keep their statements.
const ANY_FUNCTION: &str = "";
const WRITING_KEYWORDS: [&str; 5] = ["INSERT", "REPLACE", "UPDATE", "DELETE", "CALL"];
/// Stands for all such names, which a file in another character set spells differently.
const ANY_NAME_BEYOND_ASCII: &str = " ";

impl Reach {
    /// What the selected parts of the dump name. `None` if they may change anything.
    #[must_use]
    pub(crate) fn of_restore(inputs: &RestoreInputs) -> Option<Self> {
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
        if dump.has_routine_rows
            && scope
                .databases
                .iter()
                .any(|it| it.selected_tables.is_empty())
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
        if names.iter().any(|it| !it.is_ascii()) {
            names.insert(ANY_NAME_BEYOND_ASCII.to_owned());
        }
        Self::if_small(names)
    }

    fn if_small(names: BTreeSet<String>) -> Option<Self> {
        (names.iter().map(String::len).sum::<usize>() <= MAX_NAME_BYTES).then_some(Self(names))
    }

    /// The name that stands for all objects of a database.
    #[must_use]
    pub(crate) fn all_of(database: &str) -> String {
        format!("{}.*", database.escape_default())
    }

    /// `None` stands for everything: the names are too many, or add nothing.
    #[must_use]
    pub(crate) fn widened_to(&self, names: &[String]) -> Option<Self> {
        let added = names.iter().map(|it| it.to_lowercase());
        Self::if_small(added.chain(self.0.clone()).collect()).filter(|it| it != self)
    }

    /// Adds what the views, routines, triggers and foreign keys of the saved databases lead to.
    #[must_use]
    pub(crate) fn extended_by(&self, saved: &DumpInventory) -> Option<Self> {
        let mut definitions = BTreeMap::<String, Vec<&DumpStatement>>::new();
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
                ObjectKind::View
                | ObjectKind::Procedure
                | ObjectKind::Trigger
                | ObjectKind::Event => {}
                _ => ways_in.extend(
                    statement
                        .tokens()
                        .skip_past(&WRITING_KEYWORDS)
                        .map(|_| ANY_FUNCTION.to_owned()),
                ),
            }
            for name in ways_in {
                definitions
                    .entry(name.to_lowercase())
                    .or_default()
                    .push(statement);
            }
        }

        let (mut names, mut pending) = (BTreeSet::new(), Vec::from_iter(self.0.clone()));
        if self.0.contains(ANY_NAME_BEYOND_ASCII) {
            pending.extend(definitions.keys().filter(|it| !it.is_ascii()).cloned());
        }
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

        Some(Self(names))
    }

    #[must_use]
    pub fn includes(&self, name: &str) -> bool {
        self.0.contains(&name.to_lowercase())
            || !name.is_ascii() && self.0.contains(ANY_NAME_BEYOND_ASCII)
    }
}

/// `None` if the statement builds SQL, may drop a database, or leads to a database whose definitions are not known.
fn names_in(statement: &DumpStatement, is_saved: impl Fn(&str) -> bool) -> Option<Vec<String>> {
    let is_known = |it: &String| {
        is_saved(it)
            || ["information_schema", "performance_schema", "mysql"]
                .contains(&it.to_lowercase().as_str())
    };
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
        && (is_plain_table(statement) || find_named_databases(statement).iter().all(is_known));
    is_confined.then(|| possible_names(statement, &tokens))
}

/// Whether it defines a table that neither copies nor merges others.
fn is_plain_table(statement: &DumpStatement) -> bool {
    matches!(&statement.meaning, StatementMeaning::Create(it) if it.kind == ObjectKind::Table)
        && statement.tokens().skip_past(&["SELECT", "UNION"]).is_none()
}

/// Text in double quotes is a name with `ANSI_QUOTES`. It counts only where an object can stand, so
/// that no password gets into the journal. So do the words of a table's definition, most of which are columns.
fn possible_names(statement: &DumpStatement, tokens: &[Token<'_>]) -> Vec<String> {
    let is_plain_table = is_plain_table(statement);
    let positions = find_object_positions(tokens);
    let is_at =
        |index: usize, words: &[&str]| tokens.get(index).is_some_and(|it| it.is_one_of(words));
    let may_be_object = |index: usize| {
        positions[index]
            || is_at(index.wrapping_sub(1), &["."])
            || is_at(index.wrapping_sub(2), &["RENAME"])
            || !is_plain_table && is_at(index + 1, &[".", "("])
    };
    tokens
        .iter()
        .enumerate()
        .filter(|(index, it)| {
            if may_be_object(*index) {
                it.is_identifier() || it.bytes.starts_with(b"\"")
            } else {
                it.is_identifier() && !it.bytes.starts_with(b"0x") && !is_plain_table
            }
        })
        .map(|(_, it)| it.unquoted().to_lowercase())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::restore::logical::scope::RestoreSelection;
    use crate::operations::restore::logical::tests::build_situation;
    use sql::dump::DumpReader;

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
    fn the_journal_gets_no_string_of_the_script() {
        let script = r#"SET @p = "hush", @q = 0x6875; CALL add_user("app", "hush"); UPDATE t a SET a.p = SHA1("hush");
        CREATE PROCEDURE p() GRANT ALL ON t TO app IDENTIFIED VIA pam AS "hush""#;
        let reach = reach_of(script, RestoreSelection::default()).unwrap();
        assert!(reach.includes("t") && !reach.includes("hush") && !reach.includes("0x6875"));
    }

    #[test]
    fn names_beyond_ascii_are_reached_only_by_a_file_that_has_one() {
        let reaches = |script| {
            reach_of(script, RestoreSelection::default())
                .unwrap()
                .includes("größe")
        };
        assert_eq!(
            ["TRUNCATE a", "TRUNCATE grÃ¶ÃŸe"].map(reaches),
            [false, true]
        );
    }

    #[test]
    fn a_script_reaches_what_it_names_and_what_those_definitions_lead_to() {
        let scan = |text: &str| {
            DumpInventory::scan(DumpReader::from_text(format!("USE shop; {text};"))).unwrap()
        };
        let saved = scan(
            "CREATE TABLE a (i INT DEFAULT 4.99); CREATE TABLE b (i INT, FOREIGN KEY (i) REFERENCES a (i)); \
            CREATE TABLE c (i INT); CREATE TABLE d (i INT); CREATE TABLE e (a INT, KEY c (a)); CREATE VIEW v AS SELECT i FROM d; \
            CREATE TRIGGER log AFTER INSERT ON c FOR EACH ROW INSERT INTO d VALUES (NEW.i); \
            CREATE FUNCTION total() RETURNS INT RETURN (SELECT SUM(a) FROM e); \
            CREATE PROCEDURE tidy() DELETE FROM e; CREATE PROCEDURE run() EXECUTE IMMEDIATE @s",
        );
        for (script, reached) in [
            ("DELETE FROM a", "ab"),
            ("TRUNCATE B", "ab"),
            (r#"RENAME TABLE "e" TO shop."f""#, "ef"),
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
