//! What the text of a running statement tells. The text may be cut off anywhere.

use sql::statement::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

/// How `mariadb-dump`, and the recipe of our dumps, begin the statement with which they read a table.
const DUMP_STATEMENT_PREFIX: &str = "SELECT /*!40001 SQL_NO_CACHE */";

/// The first words of the statements that require an exclusive lock on a table, and that Galera
/// runs on all members at once.
pub const DDL_KEYWORDS: [&str; 10] = [
    "ALTER", "ANALYZE", "CREATE", "DROP", "GRANT", "OPTIMIZE", "RENAME", "REPAIR", "REVOKE",
    "TRUNCATE",
];

const WRITE_KEYWORDS: [&str; 6] = ["CALL", "DELETE", "INSERT", "LOAD", "REPLACE", "UPDATE"];
/// The keywords that may stand between the one that introduces a table and its name.
const MODIFIERS: &str = "DELAYED EXISTS HIGH_PRIORITY IF IGNORE INTO LOW_PRIORITY NOT TABLE";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementKind {
    Ddl,
    /// `LOCK TABLES` or `FLUSH`.
    Lock,
    BackupStage,
    /// `mariadb-dump` reads a table.
    Dump,
    Write,
    Commit,
    Other,
}

impl StatementKind {
    #[must_use]
    pub fn of(statement: &str) -> Self {
        if statement.starts_with(DUMP_STATEMENT_PREFIX) {
            return Self::Dump;
        }

        let tokens = significant_tokens(statement);
        let mut words = tokens.iter().map(|it| it.text.to_ascii_uppercase());
        let first = words.next().unwrap_or_default();
        let second = words.next().unwrap_or_default();

        match (first.as_str(), second.as_str()) {
            ("CREATE" | "DROP", "TEMPORARY")
            | ("ANALYZE", "SELECT" | "FORMAT" | "UPDATE" | "DELETE") => Self::Other,
            ("LOCK" | "FLUSH", _) => Self::Lock,
            ("BACKUP", _) => Self::BackupStage,
            ("COMMIT", _) => Self::Commit,
            (word, _) if DDL_KEYWORDS.contains(&word) => Self::Ddl,
            (word, _) if WRITE_KEYWORDS.contains(&word) => Self::Write,
            _ => Self::Other,
        }
    }

    /// Whether the statement needs a lock that makes later statements queue behind it.
    #[must_use]
    pub(crate) const fn is_exclusive(self) -> bool {
        matches!(self, Self::Ddl | Self::Lock | Self::BackupStage)
    }
}

/// The least that a statement requires of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableAccess {
    Read,
    Write,
    Exclusive,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableUse {
    pub database: String,
    pub name: String,
    pub access: TableAccess,
}

/// The tokens of a statement without its comments, and without a leading `SET STATEMENT … FOR`.
fn significant_tokens(statement: &str) -> Vec<SqlToken<'_>> {
    let is_read = |token: &SqlToken| {
        token.is_significant()
            && !token.is_unterminated
            && !matches!(
                token.kind,
                SqlTokenKind::ExecutableCommentStart | SqlTokenKind::ExecutableCommentEnd
            )
    };
    let mut tokens: Vec<_> = tokenize_sql(statement, Quoting::default())
        .filter(is_read)
        .collect();
    if matches!(&tokens[..], [set, word, ..] if set.is_keyword("SET") && word.is_keyword("STATEMENT"))
        && let Some(end) = tokens.iter().position(|it| it.is_keyword("FOR"))
    {
        tokens.drain(..=end);
    }
    tokens
}

fn is_one_of(token: &SqlToken, keywords: &str) -> bool {
    keywords.split(' ').any(|keyword| token.is_keyword(keyword))
}

/// The tables that a statement names. Sessions are killed on this evidence, so in doubt a table is
/// left out, or gets the weaker access.
#[must_use]
pub(crate) fn used_tables(statement: &str, default_database: &str) -> Vec<TableUse> {
    let tokens = significant_tokens(statement);
    let table_after = |index: usize, access| {
        let (database, name) = qualified_name(&tokens[index + 1..])?;
        let database = database.unwrap_or_else(|| default_database.to_owned());
        Some(TableUse {
            database,
            name,
            access,
        })
    };

    let mut accesses = target_accesses(&tokens);
    for (index, token) in tokens.iter().enumerate() {
        if is_one_of(token, "FROM JOIN") && accesses.iter().all(|it| it.0 != index) {
            accesses.push((index, TableAccess::Read));
        }
    }
    accesses
        .into_iter()
        .filter_map(|(index, access)| table_after(index, access))
        .collect()
}

/// The tables that a statement changes or locks, each by the index of the token before its name.
fn target_accesses(tokens: &[SqlToken]) -> Vec<(usize, TableAccess)> {
    const OBJECTS: &str = "DATABASE EVENT FUNCTION INDEX PACKAGE PROCEDURE ROLE SCHEMA SEQUENCE \
                           SERVER TABLE TABLES TEMPORARY TRIGGER USER VIEW";
    let find = |keywords| tokens.iter().position(|it| is_one_of(it, keywords));
    let one = |index: Option<usize>, access| Vec::from_iter(index.map(|it| (it, access)));
    let object = find(OBJECTS);
    let is_about = |keywords| object.is_some_and(|it| is_one_of(&tokens[it], keywords));
    let commas = (0..tokens.len()).filter(|it| tokens[*it].is_symbol(","));
    let listed = object.into_iter().chain(commas);
    let lock_access = |index: usize| {
        let mut words = tokens[index + 1..]
            .iter()
            .take_while(|it| !it.is_symbol(","));
        if words.any(|it| it.is_keyword("WRITE")) && !words.any(|it| it.is_keyword("CONCURRENT")) {
            (index, TableAccess::Exclusive)
        } else {
            (index, TableAccess::Read)
        }
    };

    let verb = tokens.first().map(|it| it.text.to_ascii_uppercase());
    match verb.as_deref().unwrap_or_default() {
        "UPDATE" if find("JOIN").is_some() => one(Some(0), TableAccess::Read),
        "INSERT" | "REPLACE" | "UPDATE" => one(Some(0), TableAccess::Write),
        "DELETE" if find("JOIN").is_none() => one(find("FROM"), TableAccess::Write),
        "LOAD" => one(find("INTO"), TableAccess::Write),
        "TRUNCATE" => one(Some(0), TableAccess::Exclusive),
        "CREATE" | "DROP" if is_about("INDEX TRIGGER") => one(find("ON"), TableAccess::Exclusive),
        "ALTER" | "CREATE" if is_about("TABLE VIEW SEQUENCE") => {
            one(object, TableAccess::Exclusive)
        }
        "DROP" | "OPTIMIZE" | "RENAME" | "REPAIR" if is_about("TABLE TABLES VIEW SEQUENCE") => {
            listed.map(|it| (it, TableAccess::Exclusive)).collect()
        }
        "LOCK" => listed.map(lock_access).collect(),
        _ => Vec::new(),
    }
}

/// Reads `NAME` or `DATABASE.NAME`. In this place, `"` can only enclose a name.
fn qualified_name(tokens: &[SqlToken]) -> Option<(Option<String>, String)> {
    let unquote = |token: &SqlToken| {
        if token.kind == SqlTokenKind::Word {
            return Some(token.text.to_owned());
        }
        ["`", "\""].into_iter().find_map(|quote| {
            let name = token.text.strip_prefix(quote)?.strip_suffix(quote)?;
            Some(name.replace(&quote.repeat(2), quote))
        })
    };

    let start = tokens.iter().position(|it| !is_one_of(it, MODIFIERS))?;
    match &tokens[start..] {
        [database, dot, rest @ ..] if dot.is_symbol(".") => {
            Some((Some(unquote(database)?), unquote(rest.first()?)?))
        }
        [_, cut] if cut.text == "…" => None,
        rest => Some((None, unquote(rest.first()?)?)),
    }
}
