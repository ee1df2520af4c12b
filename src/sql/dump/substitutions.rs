//! Replaces the collations and definers that a server lacks, in the definitions of a dump.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::meaning::{Account, ObjectKind, StatementMeaning};
use super::portability::{
    is_program, keep_utf8mb3_collation, relax_grouping, rename_numbered_keys, respell_tables,
    spell_out_utf8mb3, use_innodb,
};
use super::tokens::Token;
use super::{DumpStatement, apply_edits};
use crate::quote::quote_name;

const COLLATION_VARIABLES: [&str; 3] = [
    "collation_connection",
    "collation_database",
    "collation_server",
];
const COLLATION_ENDINGS: [&str; 5] = ["_ci", "_cs", "_ks", "_bin", "_w2"];

/// What `utf8mb4` without a collation means in MySQL 8, and from MariaDB 11.5 on.
const DEFAULT_COLLATIONS: [&str; 2] = ["utf8mb4_0900_ai_ci", "utf8mb4_uca1400_ai_ci"];
/// The same on the servers that lack these, and so for their clients.
const OLDER_DEFAULT_COLLATION: &str = "utf8mb4_general_ci";

/// MySQL's codes for the languages that MariaDB names in full.
const LANGUAGES: &str = "cs=czech da=danish de_pb=german2 eo=esperanto es=spanish es_trad=spanish2 \
et=estonian hr=croatian hu=hungarian is=icelandic la=roman lt=lithuanian lv=latvian nb=danish nn=danish \
pl=polish ro=romanian sk=slovak sl=slovenian sv=swedish tr=turkish vi=vietnamese";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Substitutions {
    /// By the name in the dump, in lower case.
    pub collations: BTreeMap<String, String>,
    /// The definers in the dump, and the account that takes their place.
    pub definers: Option<(Vec<Account>, Account)>,
    /// The databases of the cluster that get [`Self::default_collation`]. The variables of their
    /// programs inherit it, and could otherwise not be compared with columns.
    pub recollated_databases: Vec<String>,
    /// The new default of other databases of the cluster: the collation of their tables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub database_collations: BTreeMap<String, String>,
    /// For a database of the dump, what `utf8mb4` has meant on the server that was dumped.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub utf8mb4_collations: BTreeMap<String, String>,
    /// For a database of the dump, the names of tables that its programs spell in another case,
    /// each with the right spelling.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub table_spellings: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether a foreign key whose name is a number gets one that is unique in its database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renames_numbered_keys: bool,
    /// Whether `utf8mb3` in a program keeps the collation that it has had before 11.5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_utf8mb3_collation: bool,
    /// Whether `utf8` becomes `utf8mb3`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spells_out_utf8mb3: bool,
    /// Whether programs lose the `ONLY_FULL_GROUP_BY` of MySQL's default mode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relaxes_grouping: bool,
    /// For a database of the dump, the tables that become InnoDB.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub converted_tables: BTreeMap<String, BTreeSet<String>>,
}

impl Substitutions {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// What replaces the default collation of the server that was dumped.
    #[must_use]
    pub fn default_collation(&self) -> Option<&String> {
        DEFAULT_COLLATIONS
            .iter()
            .find_map(|name| self.collations.get(*name))
    }

    /// The new text of a statement, unless it stays as it is.
    pub(super) fn apply(&self, statement: &DumpStatement) -> Option<Vec<u8>> {
        if self.is_empty() {
            return None;
        }
        let mut edits = Vec::new();
        if let StatementMeaning::Create(creation) = &statement.meaning
            && let Some((definer, span)) = &creation.definer_and_clause_span
            && let Some((missing, Account { user, host })) = &self.definers
            && missing.contains(definer)
        {
            let clause = format!("DEFINER={}@{}", quote_name(user), quote_name(host));
            edits.push((span.clone(), clause));
        }
        for (name, token) in find_collations(statement) {
            let Some(other) = self.collations.get(&name) else {
                continue;
            };
            let is_of_connection = matches!(statement.meaning, StatementMeaning::Set(_))
                && DEFAULT_COLLATIONS.contains(&name.as_str());
            let other = if is_of_connection {
                OLDER_DEFAULT_COLLATION
            } else {
                other
            };
            edits.push((token.span(), other.to_owned()));
        }
        let database = match &statement.meaning {
            StatementMeaning::Create(creation) => statement.database_of(&creation.name),
            StatementMeaning::CreateDatabase { name, .. } => name,
            _ => &statement.database,
        };
        if let StatementMeaning::Create(creation) = &statement.meaning
            && creation.kind == ObjectKind::Table
            && (self.converted_tables.get(database))
                .is_some_and(|it| it.contains(&creation.name.name))
        {
            edits.extend(use_innodb(statement));
        }
        if self.spells_out_utf8mb3 {
            let mut names = spell_out_utf8mb3(statement);
            names.retain(|(span, _)| edits.iter().all(|(replaced, _)| replaced != span));
            edits.extend(names);
        }
        if self.keeps_utf8mb3_collation {
            edits.extend(keep_utf8mb3_collation(statement));
        }
        if self.relaxes_grouping {
            edits.extend(relax_grouping(statement));
        }
        if let Some(spellings) = self.table_spellings.get(database) {
            edits.extend(respell_tables(statement, spellings));
        }
        if self.renames_numbered_keys {
            edits.extend(rename_numbered_keys(statement));
        }
        if let Some(collation) = self
            .default_collation()
            .or(self.utf8mb4_collations.get(database))
        {
            let ends = find_bare_character_sets(statement, &["utf8mb4"]).into_iter();
            edits.extend(ends.map(|end| (end..end, format!(" COLLATE {collation}"))));
        }
        edits.sort_by_key(|(span, _)| span.start);
        (!edits.is_empty()).then(|| apply_edits(&statement.text, edits))
    }
}

/// Whether `utf8mb4` alone means this collation on some server.
#[must_use]
pub fn is_default_of_some_server(collation: &str) -> bool {
    DEFAULT_COLLATIONS.contains(&collation) || collation == OLDER_DEFAULT_COLLATION
}

/// The end of each `CHARSET` with one of `names` and without a collation in a database, routine, trigger or event.
/// The dump of a table names its collation.
pub(super) fn find_bare_character_sets(statement: &DumpStatement, names: &[&str]) -> Vec<usize> {
    let is_database = matches!(statement.meaning, StatementMeaning::CreateDatabase { .. });
    if !(is_program(statement) || is_database && find_collations(statement).is_empty()) {
        return Vec::new();
    }
    let (mut tokens, mut ends) = (statement.tokens(), Vec::new());
    while let Some(word) = tokens.skip_past(&["SET", "CHARSET", "CHARACTER"]) {
        if word.is_keyword_or_symbol("SET") {
            // The statement that sets the character set of the connection takes no collation.
            tokens.consume_if_one_of(&["CHARSET", "CHARACTER"]);
            continue;
        }
        tokens.consume_if_next(&["SET"]);
        if let Some(name) = tokens.peek()
            && tokens.consume_if_one_of(names)
            && !tokens.consume_if_one_of(&["COLLATE", "BINARY"])
        {
            ends.push(name.end());
        }
    }
    ends
}

/// The collations that a definition or a setting names, in lower case. Each is a plain word.
#[must_use]
pub fn find_collations(statement: &DumpStatement) -> Vec<(String, Token<'_>)> {
    let mut found = Vec::new();
    let words: &[&str] = match statement.meaning {
        StatementMeaning::ChangeRows { .. } => return found,
        StatementMeaning::Set(_) => &COLLATION_VARIABLES,
        _ => &[],
    };
    let mut tokens = statement.tokens();
    while tokens.any(|token| token.is_keyword_or_symbol("COLLATE") || token.is_one_of(words)) {
        tokens.consume_if_next(&["="]);
        let Some(token) = tokens.peek() else { break };
        let name = token.unquoted().to_lowercase();
        let is_word = (name.bytes()).all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if is_word && COLLATION_ENDINGS.iter().any(|end| name.ends_with(end)) {
            found.push((name, token));
        }
    }
    found
}

/// What can replace a collation of MySQL 8 or of a later MariaDB, the nearest first. Like the
/// original, each tells trailing spaces apart or does not, so that unique keys accept the same rows.
#[must_use]
pub fn similar_collations(name: &str) -> Vec<String> {
    let Some((charset, rest)) = name.split_once('_') else {
        return Vec::new();
    };
    let (language, pad, levels) = if let Some((code, levels)) = rest.split_once("0900_") {
        let mut pairs = LANGUAGES.split(' ').filter_map(|pair| pair.split_once('='));
        let language = pairs.find(|(listed, _)| *listed == code.trim_end_matches('_'));
        (language.map(|(_, language)| language), "nopad_", levels)
    } else if let Some(rest) = rest.strip_prefix("uca1400_") {
        let pad = if rest.contains("nopad_") {
            "nopad_"
        } else {
            ""
        };
        (None, pad, rest)
    } else {
        return Vec::new();
    };

    let all_levels = ["ai_ci", "ai_cs", "as_ci", "as_cs"];
    let levels = all_levels.into_iter().find(|known| levels.contains(known));
    let mut names = Vec::new();
    if let Some(levels) = levels {
        names.extend(language.map(|language| format!("uca1400_{language}_{pad}{levels}")));
        names.push(format!("uca1400_{pad}{levels}"));
    }
    names.push(match levels {
        Some("ai_ci") => format!("unicode_520_{pad}ci"),
        _ => format!("{pad}bin"),
    });
    let with_charset = |name| format!("{charset}_{name}");
    names.into_iter().map(with_charset).collect()
}

#[cfg(test)]
mod tests {
    use super::{Account, Substitutions, similar_collations};
    use crate::dump::{DumpReadOptions, DumpReader};

    #[test]
    fn definitions_change_and_rows_do_not() {
        let account = |user: &str, host: &str| Account {
            user: user.to_owned(),
            host: host.to_owned(),
        };
        let options = DumpReadOptions {
            substitutions: Substitutions {
                collations: ["old_ci", "utf8mb4_0900_ai_ci"]
                    .map(|name| (name.to_owned(), "newer_ci".to_owned()))
                    .into(),
                definers: Some((vec![account("admin", "%")], account("a`b", "localhost"))),
                ..Substitutions::default()
            },
            ..DumpReadOptions::default()
        };
        let read = |text: &str| {
            let mut reader = DumpReader::from_text(text).with_options(&options);
            String::from_utf8(reader.next().unwrap().unwrap().text)
                .unwrap()
                .trim_end()
                .to_owned()
        };

        for text in [
            "CREATE DATABASE d /*!40100 COLLATE # */",
            "CREATE TABLE t (old_ci TEXT COLLATE # DEFAULT 'COLLATE old_ci') COLLATE=#",
            "ALTER TABLE t CONVERT TO CHARSET utf8mb4 COLLATE #",
            "/*!50003 SET collation_connection = # */",
            "SET NAMES utf8mb4 COLLATE #",
        ] {
            for old in ["old_ci", "'OLD_CI'", "`old_ci`"] {
                assert_eq!(read(&text.replace('#', old)), text.replace('#', "newer_ci"));
            }
        }
        assert_eq!(
            read("CREATE DEFINER=`admin`@`%` VIEW v AS SELECT a COLLATE old_ci FROM t"),
            "CREATE DEFINER=`a``b`@`localhost` VIEW v AS SELECT a COLLATE newer_ci FROM t"
        );
        let routine = "CREATE FUNCTION f(a TEXT CHARSET utf8mb4#, b TEXT CHARSET utf8mb4 COLLATE utf8mb4_bin) RETURNS TEXT CHARACTER SET utf8mb4# RETURN a";
        assert_eq!(
            read(&routine.replace('#', "")),
            routine.replace('#', " COLLATE newer_ci")
        );
        assert_eq!(
            read("SET collation_connection = utf8mb4_0900_ai_ci"),
            "SET collation_connection = utf8mb4_general_ci"
        );
        for text in [
            "INSERT INTO t VALUES ('COLLATE old_ci DEFINER=admin@%', 'a' COLLATE old_ci)",
            "CREATE DEFINER=admin@localhost VIEW v AS SELECT 1",
            "CREATE PROCEDURE p() SET CHARACTER SET utf8mb4",
        ] {
            assert_eq!(read(text), text);
        }
    }

    #[test]
    fn a_similar_collation_keeps_what_unique_keys_depend_on() {
        for (name, expected) in [
            ("0900_ai_ci", "uca1400_nopad_ai_ci unicode_520_nopad_ci"),
            ("0900_bin", "nopad_bin"),
            ("ja_0900_as_cs_ks", "uca1400_nopad_as_cs nopad_bin"),
            (
                "de_pb_0900_as_cs",
                "uca1400_german2_nopad_as_cs uca1400_nopad_as_cs nopad_bin",
            ),
            ("uca1400_ai_ci", "uca1400_ai_ci unicode_520_ci"),
            ("chinese_ci", ""),
        ] {
            let similar = similar_collations(&format!("utf8mb4_{name}")).join(" ");
            assert_eq!(similar.replace("utf8mb4_", ""), expected);
        }
    }
}
