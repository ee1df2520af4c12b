//! What a definition means only on the server that was dumped.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::DumpStatement;
use super::meaning::{ObjectKind, StatementMeaning};
use super::substitutions::find_bare_character_sets;
use super::tokens::Token;
use crate::quote::quote_name;
use crate::statement::piece::SqlTokenKind;

const MAX_NAME_LENGTH: usize = 64;
const AFTER_TABLE_LIST: [&str; 14] = [
    ";",
    "WHERE",
    "GROUP",
    "ORDER",
    "HAVING",
    "LIMIT",
    "WINDOW",
    "SET",
    "INTO",
    "FOR",
    "SELECT",
    "UPDATE",
    "RETURNING",
    "PROCEDURE",
];

/// Whether it creates a routine, a trigger or an event, whose text a server keeps as it was typed.
#[must_use]
pub fn is_program(statement: &DumpStatement) -> bool {
    matches!(&statement.meaning, StatementMeaning::Create(creation) if ![ObjectKind::Table, ObjectKind::View].contains(&creation.kind))
}

/// The names that a program or a view uses as those of tables.
#[derive(Debug, Default)]
pub struct UsedTables {
    /// Those of its own database.
    pub own: BTreeSet<String>,
    /// Those of other databases, and the names of these databases.
    pub foreign: BTreeSet<String>,
    pub other_databases: BTreeSet<String>,
    /// Those that it creates itself, also for the length of one query.
    pub created: BTreeSet<String>,
}

#[must_use]
pub fn find_used_tables(statement: &DumpStatement) -> UsedTables {
    let mut used = UsedTables::default();
    let StatementMeaning::Create(creation) = &statement.meaning else {
        return used;
    };
    used.own.extend(
        creation
            .trigger_table
            .iter()
            .map(|table| table.name.clone()),
    );
    let tokens = Vec::from_iter(statement.tokens());
    // For each open parenthesis, whether it has a query. `FROM` is also a word of functions.
    let mut has_query = vec![true];
    // The depths at which a comma is followed by a further table.
    let mut table_lists = BTreeSet::new();
    for (index, window) in tokens.windows(2).enumerate() {
        let ([before, keyword], rest) = (&[window[0], window[1]], &tokens[index + 2..]);
        if keyword.is_keyword_or_symbol("(") {
            has_query.push(
                rest.first()
                    .is_some_and(|first| first.is_one_of(&["SELECT", "WITH"])),
            );
        } else if keyword.is_keyword_or_symbol(")") {
            table_lists.remove(&has_query.len());
            has_query.pop();
        }
        if before.is_identifier()
            && keyword.is_keyword_or_symbol("AS")
            && rest.first().is_some_and(|it| it.is_keyword_or_symbol("("))
        {
            used.created.insert(before.unquoted());
        }
        let names_table = keyword.is_one_of(&["JOIN", "TRUNCATE", "TABLE"])
            || keyword.is_keyword_or_symbol("FROM") && has_query.last() != Some(&false)
            || keyword.is_keyword_or_symbol("UPDATE") && !before.is_one_of(&["KEY", "FOR"])
            || keyword.is_keyword_or_symbol("INTO")
                && before.is_one_of(&["INSERT", "REPLACE", "IGNORE"]);
        if names_table && keyword.is_one_of(&["FROM", "UPDATE"]) {
            table_lists.insert(has_query.len());
        } else if keyword.is_one_of(&AFTER_TABLE_LIST) {
            table_lists.remove(&has_query.len());
        }
        let names_table = names_table
            || keyword.is_keyword_or_symbol(",") && table_lists.contains(&has_query.len());
        let creates = keyword.is_keyword_or_symbol("TABLE")
            && before.is_one_of(&["CREATE", "REPLACE", "TEMPORARY"]);
        // A server writes the joins of a view in parentheses.
        let skipped = rest
            .iter()
            .take_while(|token| token.is_one_of(&["(", "IF", "NOT", "EXISTS"]));
        let name = match &rest[skipped.count()..] {
            [first, ..] if !names_table || !first.is_identifier() => continue,
            [database, dot, table, ..] if dot.is_keyword_or_symbol(".") => {
                if database.unquoted() != statement.database_of(&creation.name) {
                    used.other_databases.insert(database.unquoted());
                    used.foreign.extend([database.unquoted(), table.unquoted()]);
                    continue;
                }
                table
            }
            [name, ..] => name,
            [] => break,
        };
        if creates {
            &mut used.created
        } else {
            &mut used.own
        }
        .insert(name.unquoted());
    }
    used
}

/// In a definition that uses a table with a wrong spelling, gives each such word the right one. That also
/// keeps an alias in step with its uses, and means nothing for a column or a variable, whose case never counts.
pub(super) fn respell_tables(
    statement: &DumpStatement,
    spellings: &BTreeMap<String, String>,
) -> Vec<(Range<usize>, String)> {
    let creation = match &statement.meaning {
        StatementMeaning::Create(creation) if creation.kind != ObjectKind::Table => creation,
        _ => return Vec::new(),
    };
    let used = find_used_tables(statement);
    let is_wrong = |name: &String| used.own.contains(name) && !used.foreign.contains(name);
    let respell = |token: Token<'_>| {
        let right = spellings.get(&Some(token.unquoted()).filter(is_wrong)?)?;
        let is_quoted = token.kind == SqlTokenKind::QuotedName;
        Some((
            token.span(),
            if is_quoted {
                quote_name(right)
            } else {
                right.clone()
            },
        ))
    };
    let body = statement
        .tokens()
        .filter(|token| token.start >= creation.name.span.end);
    // The columns of a view keep their names.
    let mut is_after_as = false;
    let body = body.filter(|token| {
        let is_column = std::mem::replace(&mut is_after_as, token.is_keyword_or_symbol("AS"))
            && creation.kind == ObjectKind::View;
        token.is_identifier() && !is_column
    });
    body.filter_map(respell).collect()
}

/// Names the collation that `NVARCHAR` and `CHARSET utf8mb3` in a program have had before 11.5.
#[must_use]
pub fn keep_utf8mb3_collation(statement: &DumpStatement) -> Vec<(Range<usize>, String)> {
    const COLLATION: &str = "COLLATE utf8mb3_general_ci";
    if !is_program(statement) {
        return Vec::new();
    }
    let ends = find_bare_character_sets(statement, &["utf8", "utf8mb3"]).into_iter();
    let mut edits = Vec::from_iter(ends.map(|end| (end..end, format!(" {COLLATION}"))));
    for window in Vec::from_iter(statement.tokens()).windows(5) {
        if let [kind, open, length, close, next] = window
            && kind.is_one_of(&["NVARCHAR", "NCHAR"])
            && open.is_keyword_or_symbol("(")
            && close.is_keyword_or_symbol(")")
            && !next.is_one_of(&["COLLATE", "BINARY"])
        {
            let text = format!(
                "{}({}) CHARSET utf8mb3 {COLLATION}",
                &kind.unquoted()[1..],
                length.unquoted()
            );
            edits.push((kind.start..close.end(), text));
        }
    }
    edits
}

/// Writes `utf8mb3` for `utf8` in the character sets and collations of a definition. From 13.1 on,
/// `utf8` means utf8mb4. `old_mode` would not do: replicas and other members do not get it.
#[must_use]
pub fn spell_out_utf8mb3(statement: &DumpStatement) -> Vec<(Range<usize>, String)> {
    use StatementMeaning::{AlterDatabase, AlterTable, Create, CreateDatabase};
    if !matches!(
        statement.meaning,
        Create(_) | CreateDatabase { .. } | AlterTable(_) | AlterDatabase { .. }
    ) {
        return Vec::new();
    }
    let (mut tokens, mut edits) = (statement.tokens(), Vec::new());
    while let Some(word) = tokens.skip_past(&["CHARSET", "CHARACTER", "CHAR", "COLLATE"]) {
        if word.is_one_of(&["CHARACTER", "CHAR"]) && !tokens.consume_if_next(&["SET"]) {
            continue;
        }
        tokens.consume_if_next(&["="]);
        let Some(token) = tokens.peek() else { break };
        let name = token.unquoted().to_lowercase();
        let is_word = (name.bytes()).all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if is_word && (name == "utf8" || name.starts_with("utf8_")) {
            edits.push((token.span(), name.replacen("utf8", "utf8mb3", 1)));
        }
    }
    edits
}

/// In its default mode, MySQL accepts a column that depends on the grouped key. MariaDB does so only
/// without `ONLY_FULL_GROUP_BY`, which does nothing but reject statements.
#[must_use]
pub fn relax_grouping(statement: &DumpStatement) -> Option<(Range<usize>, String)> {
    const MODE: &str = "ONLY_FULL_GROUP_BY,";
    matches!(statement.meaning, StatementMeaning::Set(_)).then_some(())?;
    let is_default = |token: &Token<'_>| {
        let others = token.unquoted().strip_prefix(MODE).map(str::to_owned);
        token.kind == SqlTokenKind::StringLiteral
            && others.is_some_and(|others| {
                others.starts_with("STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE")
            })
    };
    let start = statement.tokens().find(is_default)?.start + 1;
    Some((start..start + MODE.len(), String::new()))
}

/// From 12.1 on, a foreign key without a name is called 1, 2 and so on in each table. This gives it
/// the name that an older server would have chosen.
#[must_use]
pub fn rename_numbered_keys(statement: &DumpStatement) -> Vec<(Range<usize>, String)> {
    let table = match &statement.meaning {
        StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => &creation.name,
        StatementMeaning::AlterTable(table) => table,
        _ => return Vec::new(),
    };
    let (mut tokens, mut edits) = (statement.tokens(), Vec::new());
    while tokens.skip_past(&["CONSTRAINT"]).is_some() {
        let Some(token) = tokens.next() else { break };
        let number = token.unquoted();
        if number.parse::<u32>().is_ok() && tokens.consume_if_next(&["FOREIGN"]) {
            let names = ["ibfk", "fk"].map(|infix| format!("{}_{infix}_{number}", table.name));
            let is_free = |name: &&String| {
                name.chars().count() <= MAX_NAME_LENGTH
                    && statement.tokens().all(|other| other.unquoted() != **name)
            };
            // Without a name, the server chooses one.
            edits.push((
                token.span(),
                names
                    .iter()
                    .find(is_free)
                    .map_or_else(String::new, |name| quote_name(name)),
            ));
        }
    }
    edits
}

/// Makes a `CREATE TABLE` one of InnoDB, without the options of other engines that it rejects.
pub(crate) fn use_innodb(statement: &DumpStatement) -> Vec<(Range<usize>, String)> {
    let (mut tokens, mut edits) = (statement.tokens(), Vec::new());
    tokens.skip_past(&["("]);
    while tokens.skip_list_element().is_some() && tokens.consume_if_next(&[","]) {}
    while let Some(option) =
        tokens.skip_past(&["ENGINE", "ROW_FORMAT", "PAGE_CHECKSUM", "TRANSACTIONAL"])
    {
        tokens.consume_if_next(&["="]);
        let Some(value) = tokens.next() else { break };
        if option.is_keyword_or_symbol("ENGINE") {
            edits.push((value.span(), "InnoDB".to_owned()));
        } else {
            edits.push((option.span().start..value.span().end, String::new()));
        }
    }
    edits
}

/// The default of a table's columns, as far as its definition says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableCollation {
    Named(String),
    /// The server's default for this character set.
    OfCharacterSet(String),
    OfDatabase,
}

#[must_use]
pub fn find_table_collation(statement: &DumpStatement) -> TableCollation {
    let mut tokens = statement.tokens();
    tokens.skip_past(&["("]);
    while tokens.skip_list_element().is_some() && tokens.consume_if_next(&[","]) {}

    let mut found = TableCollation::OfDatabase;
    while let Some(word) = tokens.skip_past(&["COLLATE", "CHARSET", "SET"]) {
        tokens.consume_if_next(&["="]);
        let name = tokens
            .next()
            .map(|token| token.unquoted().to_lowercase())
            .unwrap_or_default();
        if word.is_keyword_or_symbol("COLLATE") {
            return TableCollation::Named(name);
        }
        found = TableCollation::OfCharacterSet(name);
    }
    found
}

const TEXT_TYPES: [&str; 9] = [
    "CHAR",
    "VARCHAR",
    "NCHAR",
    "NVARCHAR",
    "TINYTEXT",
    "TEXT",
    "MEDIUMTEXT",
    "LONGTEXT",
    "ENUM",
];

/// Whether a program declares any text, whose collation may be that of its database.
#[must_use]
pub fn declares_text(statement: &DumpStatement) -> bool {
    is_program(statement) && statement.tokens().any(|it| it.is_one_of(&TEXT_TYPES))
}

/// Whether a program compares a text parameter or variable, or returns a text whose collation it
/// leaves to the server.
#[must_use]
pub fn may_depend_on_default_collation(statement: &DumpStatement) -> bool {
    let tokens = Vec::from_iter(statement.tokens().filter(|_| is_program(statement)));
    let mut variables = BTreeSet::new();
    for (index, _) in tokens
        .iter()
        .enumerate()
        .filter(|(_, token)| token.is_one_of(&TEXT_TYPES))
    {
        let mut rest = tokens[index..]
            .iter()
            .skip_while(|token| !token.is_one_of(&["COLLATE", "BEGIN", "RETURN", ";"]));
        if index > 0
            && tokens[index - 1].is_keyword_or_symbol("RETURNS")
            && !rest
                .next()
                .is_some_and(|it| it.is_keyword_or_symbol("COLLATE"))
        {
            return true;
        }
        // Several variables may share a type.
        for pair in tokens[..index].rchunks_exact(2) {
            variables.insert(pair[1].unquoted().to_lowercase());
            if !pair[0].is_keyword_or_symbol(",") {
                break;
            }
        }
    }
    tokens
        .split(|token| token.is_one_of(&[";", "THEN"]))
        .any(|part| {
            let mut condition = part.iter().skip_while(|token| {
                !token.is_one_of(&["WHERE", "JOIN", "HAVING", "IF", "ELSEIF", "CASE", "WHEN"])
            });
            let is_variable = |token: &Token<'_>| {
                token.is_identifier() && variables.contains(&token.unquoted().to_lowercase())
            };
            let query = part
                .iter()
                .position(|it| it.is_keyword_or_symbol("SELECT"))
                .map_or(&[][..], |start| &part[start..]);
            condition.any(is_variable)
                || query.windows(3).any(|it| {
                    it[1].is_one_of(&["=", "LIKE"]) && (is_variable(&it[0]) || is_variable(&it[2]))
                })
        })
}

/// Whether the body of a program compares a column with one of `parameters`, or with a text
/// variable that has the collation of its database.
#[must_use]
pub fn compares_text_variable(body: &str, parameters: &[&str]) -> bool {
    let tokens = Vec::from_iter(super::tokens::Tokens::new(
        body.as_bytes(),
        crate::statement::Quoting::default(),
    ));
    let name_of = |token: &Token<'_>| {
        token
            .is_identifier()
            .then(|| token.unquoted().to_lowercase())
    };
    let has =
        |tokens: &[Token<'_>], words: &[&str]| tokens.iter().any(|token| token.is_one_of(words));
    let mut variables = BTreeSet::from_iter(parameters.iter().map(|name| name.to_lowercase()));

    tokens
        .split(|token| token.is_keyword_or_symbol(";"))
        .any(|statement| {
            let after = |words: &[&str]| {
                let start = statement.iter().position(|token| token.is_one_of(words));
                start.map_or(&[][..], |start| &statement[start + 1..])
            };
            if has(statement, &["COLLATE", "CHARSET", "CHARACTER", "BINARY"]) {
                return false;
            }
            let declaration = after(&["DECLARE"]);
            if let Some(end) = declaration
                .iter()
                .position(|token| token.is_one_of(&TEXT_TYPES))
            {
                variables.extend(declaration[..end].iter().filter_map(name_of));
            }
            after(&["WHERE"]).windows(3).any(|window| {
                let sides = name_of(&window[0]).zip(name_of(&window[2]));
                window[1].is_one_of(&["=", "LIKE"])
                    && sides.is_some_and(|(left, right)| {
                        variables.contains(&left) != variables.contains(&right)
                    })
            })
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dump::{DumpReader, apply_edits};

    fn parse(text: &str) -> DumpStatement {
        DumpReader::from_text(text).next().unwrap().unwrap()
    }

    fn edited(statement: &DumpStatement, edits: Vec<(Range<usize>, String)>) -> String {
        String::from_utf8(apply_edits(&statement.text, edits))
            .unwrap()
            .trim_end()
            .to_owned()
    }

    #[test]
    fn tables_are_respelt_in_the_head_and_the_body_of_a_trigger() {
        let trigger = parse(
            "CREATE TRIGGER Logs AFTER UPDATE ON `parcels` FOR EACH ROW INSERT INTO Logs SELECT Logs.a, 'Logs' FROM shop.Old ON DUPLICATE KEY UPDATE b = 1",
        );
        let used = find_used_tables(&trigger).own;
        assert!(
            ["parcels", "Logs"].iter().all(|name| used.contains(*name)) && !used.contains("b"),
            "{used:?}"
        );

        let spellings = [("parcels", "Parcels"), ("Logs", "logs")]
            .map(|(wrong, right)| (wrong.to_owned(), right.to_owned()));
        assert_eq!(
            edited(&trigger, respell_tables(&trigger, &spellings.into())),
            "CREATE TRIGGER Logs AFTER UPDATE ON `Parcels` FOR EACH ROW INSERT INTO logs SELECT logs.a, 'Logs' FROM shop.Old ON DUPLICATE KEY UPDATE b = 1"
        );
    }

    #[test]
    fn tables_are_respelt_in_the_joins_of_a_view_but_not_its_columns() {
        let view = parse(
            "CREATE VIEW v AS select `I`.`id` AS `invoice` from ((`invoice` `I` join `b` on(1)))",
        );
        assert!(find_used_tables(&view).own.contains("invoice"));
        let spellings = [("invoice".to_owned(), "Invoice".to_owned())].into();
        assert_eq!(
            edited(&view, respell_tables(&view, &spellings)),
            "CREATE VIEW v AS select `I`.`id` AS `invoice` from ((`Invoice` `I` join `b` on(1)))"
        );
    }

    #[test]
    fn a_name_that_resolves_as_written_is_not_respelt() {
        let spellings = [("Users".to_owned(), "users".to_owned())].into();
        for body in [
            "REPLACE INTO users SELECT Users.id FROM legacy.Users",
            "SELECT EXTRACT(YEAR FROM Users) AS Users FROM t",
        ] {
            let routine = parse(&format!("CREATE PROCEDURE p() {body}"));
            assert_eq!(respell_tables(&routine, &spellings), [], "{body}");
        }
        for body in [
            "CREATE TEMPORARY TABLE IF NOT EXISTS Users (id INT)",
            "WITH Users AS (SELECT 1) SELECT * FROM Users",
        ] {
            let routine = parse(&format!("CREATE PROCEDURE p() {body}"));
            assert!(
                find_used_tables(&routine).created.contains("Users"),
                "{body}"
            );
        }
    }

    #[test]
    fn only_a_text_in_a_condition_depends_on_the_default_collation() {
        for (program, expected) in [
            (
                "PROCEDURE p(IN a VARCHAR(9)) SELECT 1 FROM t WHERE name LIKE CONCAT(a, '%')",
                true,
            ),
            (
                "PROCEDURE p(n INT, a TEXT) SELECT 1 FROM t JOIN u ON u.name = a",
                true,
            ),
            ("FUNCTION f() RETURNS TEXT CHARSET utf8mb4 RETURN 'a'", true),
            (
                "FUNCTION f() RETURNS TEXT CHARSET utf8mb4 COLLATE utf8mb4_bin RETURN 'a'",
                false,
            ),
            (
                "PROCEDURE p(n INT, a TEXT) UPDATE t SET name = a WHERE id = n",
                false,
            ),
        ] {
            assert_eq!(
                may_depend_on_default_collation(&parse(&format!("CREATE {program}"))),
                expected,
                "{program}"
            );
        }
    }

    #[test]
    fn programs_keep_what_they_have_meant_in_mysql() {
        let routine =
            parse("CREATE PROCEDURE p(a nvarchar(50), b TEXT CHARSET utf8) SELECT 'nvarchar(1)'");
        let mut edits = keep_utf8mb3_collation(&routine);
        edits.sort_by_key(|(span, _)| span.start);
        assert_eq!(
            edited(&routine, edits),
            "CREATE PROCEDURE p(a varchar(50) CHARSET utf8mb3 COLLATE utf8mb3_general_ci, b TEXT CHARSET utf8 COLLATE utf8mb3_general_ci) SELECT 'nvarchar(1)'"
        );
        let table = parse(
            "CREATE TABLE t (engine TEXT) ENGINE=Aria PAGE_CHECKSUM=1 ROW_FORMAT=PAGE COMMENT='ENGINE=Aria'",
        );
        assert_eq!(
            edited(&table, use_innodb(&table)),
            "CREATE TABLE t (engine TEXT) ENGINE=InnoDB   COMMENT='ENGINE=Aria'"
        );
        let mode = parse(
            "SET sql_mode = 'ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE'",
        );
        assert_eq!(
            edited(&mode, Vec::from_iter(relax_grouping(&mode))),
            "SET sql_mode = 'STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE'"
        );
        assert_eq!(
            relax_grouping(&parse(
                "SET sql_mode = 'ONLY_FULL_GROUP_BY,NO_ENGINE_SUBSTITUTION'"
            )),
            None
        );
    }

    #[test]
    fn utf8_is_spelt_out_only_where_it_names_a_character_set_or_a_collation() {
        let table = |set: &str| {
            format!(
                "CREATE TABLE utf8 (utf8_name CHAR(9) CHARACTER SET {set} COLLATE {set}_bin DEFAULT 'CHARSET utf8', \
                 b TEXT CHARSET utf8mb4) DEFAULT CHARSET={set}"
            )
        };
        let statement = parse(&table("utf8"));
        assert_eq!(
            edited(&statement, spell_out_utf8mb3(&statement)),
            table("utf8mb3")
        );
    }

    #[test]
    fn only_foreign_keys_with_a_number_are_renamed_and_never_to_a_taken_name() {
        let table = |first: &str, second: &str| {
            format!(
                "CREATE TABLE t (a INT, CONSTRAINT `{first}` FOREIGN KEY (a) REFERENCES p (a), CONSTRAINT `{second}` FOREIGN KEY (a) REFERENCES q (a), CONSTRAINT `3` CHECK (a))"
            )
        };
        for (old, new) in [
            (["1", "own"], ["t_ibfk_1", "own"]),
            (["1", "t_ibfk_1"], ["t_fk_1", "t_ibfk_1"]),
        ] {
            let statement = parse(&table(old[0], old[1]));
            assert_eq!(
                edited(&statement, rename_numbered_keys(&statement)),
                table(new[0], new[1])
            );
        }
    }

    #[test]
    fn the_collation_of_a_table_is_not_that_of_a_column() {
        let collation = |options: &str| {
            find_table_collation(&parse(&format!(
                "CREATE TABLE t (a TEXT COLLATE utf8mb4_bin, b SET('x')) {options}"
            )))
        };
        assert_eq!(collation("ENGINE=InnoDB"), TableCollation::OfDatabase);
        assert_eq!(
            collation("DEFAULT CHARACTER SET latin1"),
            TableCollation::OfCharacterSet("latin1".into())
        );
        assert_eq!(
            collation("CHARSET=utf8mb4 COLLATE=UTF8MB4_0900_ai_ci"),
            TableCollation::Named("utf8mb4_0900_ai_ci".into())
        );
    }

    #[test]
    fn only_a_comparison_with_a_column_can_mix_collations() {
        for (body, expected) in [
            ("SELECT id FROM guests g WHERE g.name = wanted", true),
            (
                "BEGIN DECLARE a, tidy VARCHAR(9); DELETE FROM t WHERE tidy LIKE name; END",
                true,
            ),
            (
                "BEGIN DECLARE n INT; DELETE FROM t WHERE id = n; END",
                false,
            ),
            ("UPDATE t SET name = wanted WHERE id = 1", false),
            (
                "SELECT 1 FROM t WHERE name = wanted COLLATE utf8mb4_bin",
                false,
            ),
        ] {
            assert_eq!(
                compares_text_variable(body, &["wanted"]),
                expected,
                "{body}"
            );
        }
    }
}
