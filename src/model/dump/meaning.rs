//! What a statement does, as far as its first words tell.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::model::sql::Quoting;

use super::Statement;
use super::tokens::{Token, TokenKind, Tokens};

/// The beginning of Percona's statements that switch the bulk load of RocksDB.
const ROCKSDB_SWITCH: &[u8] = b"/*!50112 ";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The server ignores all of it.
    Nothing,
    Use(String),
    Set(Vec<Assignment>),
    /// `BEGIN`, `COMMIT`, `LOCK TABLES` and the like.
    TransactionControl,
    /// It changes the server and no database: `CHANGE MASTER`, `FLUSH`, `INSTALL PLUGIN`.
    Administration,
    /// `SELECT`, `SHOW` and the like.
    Query,
    CreateDatabase {
        name: String,
        /// Of the name.
        span: Range<usize>,
        or_replace: bool,
    },
    AlterDatabase {
        /// `None`: the current one.
        name: Option<String>,
        /// Of the name, or the place for one.
        span: Range<usize>,
    },
    DropDatabase(String),
    Create(Creation),
    Drop {
        kind: ObjectKind,
        names: Vec<ObjectName>,
    },
    /// `ALTER TABLE`, `CREATE INDEX`, `TRUNCATE`, `ANALYZE TABLE` and the like.
    AlterTable(ObjectName),
    Rows {
        table: ObjectName,
        change: RowChange,
    },
    /// It creates, changes or drops these accounts or roles, or their privileges.
    Accounts {
        subjects: Vec<Account>,
        creates: bool,
    },
    /// `LOAD DATA` or `LOAD XML`.
    LoadFile,
    /// Anything else, which may change any database.
    Other,
}

impl Meaning {
    /// Converts the names of databases, tables and views to lower case.
    pub(super) fn fold_names(&mut self) {
        let fold = |kind: ObjectKind, object: &mut ObjectName| {
            object.database = object.database.as_deref().map(str::to_lowercase);
            if kind != ObjectKind::Trigger {
                object.name = object.name.to_lowercase();
            }
        };
        match self {
            Self::CreateDatabase { name, .. }
            | Self::AlterDatabase {
                name: Some(name), ..
            }
            | Self::DropDatabase(name) => *name = name.to_lowercase(),
            Self::Create(creation) => {
                fold(creation.kind, &mut creation.name);
                if let Some(table) = &mut creation.table {
                    fold(ObjectKind::Table, table);
                }
            }
            Self::Drop { kind, names } => names.iter_mut().for_each(|name| fold(*kind, name)),
            Self::AlterTable(table) | Self::Rows { table, .. } => fold(ObjectKind::Table, table),
            _ => {}
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowChange {
    /// `INSERT … VALUES`.
    Insert,
    /// `REPLACE … VALUES`, `ON DUPLICATE KEY UPDATE`, or the next value of a sequence.
    Overwrite,
    /// `DISABLE KEYS` or `ENABLE KEYS`.
    SwitchKeys,
    /// It may read tables: `UPDATE`, `DELETE`, `INSERT … SELECT`.
    Computed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ObjectKind {
    /// Also a sequence.
    Table,
    Function,
    Procedure,
    Package,
    PackageBody,
    View,
    Trigger,
    Event,
}

impl ObjectKind {
    #[must_use]
    pub const fn keyword(self) -> &'static str {
        match self {
            Self::Table => "TABLE",
            Self::Function => "FUNCTION",
            Self::Procedure => "PROCEDURE",
            Self::Package => "PACKAGE",
            Self::PackageBody => "PACKAGE BODY",
            Self::View => "VIEW",
            Self::Trigger => "TRIGGER",
            Self::Event => "EVENT",
        }
    }

    /// Consumes the keyword of a kind if one comes next.
    pub fn parse(tokens: &mut Tokens<'_>) -> Option<Self> {
        if tokens.accept(&["PACKAGE", "BODY"]) {
            return Some(Self::PackageBody);
        }
        if tokens.accept_any(&["TABLE", "TABLES", "SEQUENCE"]) {
            return Some(Self::Table);
        }
        [
            Self::Function,
            Self::Procedure,
            Self::Package,
            Self::View,
            Self::Trigger,
            Self::Event,
        ]
        .into_iter()
        .find(|kind| tokens.accept(&[kind.keyword()]))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName {
    /// `None`: the current one.
    pub database: Option<String>,
    pub name: String,
    /// Of both parts.
    pub span: Range<usize>,
}

impl ObjectName {
    /// Consumes `name` or `database.name`.
    pub fn parse(tokens: &mut Tokens<'_>) -> Option<Self> {
        let first = tokens.next().filter(Token::is_identifier)?;
        if !tokens.accept(&["."]) {
            return Some(Self {
                database: None,
                name: first.unquoted(),
                span: first.span(),
            });
        }
        let second = tokens.next().filter(Token::is_identifier)?;
        Some(Self {
            database: Some(first.unquoted()),
            name: second.unquoted(),
            span: first.start..second.end(),
        })
    }
}

/// A `CREATE` statement of an object in a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Creation {
    pub kind: ObjectKind,
    pub name: ObjectName,
    pub or_replace: bool,
    pub if_not_exists: bool,
    /// The account after `DEFINER =`, and the span of that whole clause.
    pub definer: Option<(Account, Range<usize>)>,
    /// The table of a trigger.
    pub table: Option<ObjectName>,
}

/// A user, or a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Account {
    pub user: String,
    /// Empty for a role.
    pub host: String,
}

impl Account {
    /// Consumes `user@host` or `role`, and also returns where it ends.
    fn parse(tokens: &mut Tokens<'_>) -> Option<(Self, usize)> {
        let user = tokens.next().filter(|it| it.kind != TokenKind::Symbol)?;
        let host = tokens.accept(&["@"]).then(|| tokens.next()).flatten();
        let account = Self {
            user: user.unquoted(),
            host: host.map_or_else(String::new, |host| host.unquoted().to_lowercase()),
        };
        Some((account, host.unwrap_or(user).end()))
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.as_str() {
            "" => write!(f, "{}", self.user),
            host => write!(f, "{}@{host}", self.user),
        }
    }
}

/// One element of a `SET` statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub variable: Variable,
    pub span: Range<usize>,
}

/// Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Variable {
    User(String),
    /// Also the `NAMES` of `SET NAMES`.
    Session(String),
    Global(String),
}

impl Variable {
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::User(name) | Self::Session(name) | Self::Global(name) => name,
        }
    }
}

impl Assignment {
    /// The tokens after the equals sign.
    pub fn value<'a>(&self, statement: &'a Statement) -> impl Iterator<Item = Token<'a>> {
        let mut tokens = Tokens::new(&statement.text[self.span.clone()], statement.quoting);
        tokens.skip_past(&["="]);
        tokens
    }
}

/// Whether a statement that begins so may have a body with semicolons.
pub(super) fn can_contain_statements(beginning: &[u8], quoting: Quoting) -> bool {
    match classify(beginning, quoting) {
        Meaning::Create(creation) => creation.kind != ObjectKind::Table,
        Meaning::Other | Meaning::Nothing => true,
        _ => false,
    }
}

pub(super) fn classify(text: &[u8], quoting: Quoting) -> Meaning {
    let mut tokens = Tokens::new(text, quoting);
    let Some(verb) = tokens.next() else {
        return Meaning::Nothing;
    };
    if text.starts_with(ROCKSDB_SWITCH) {
        return Meaning::Nothing;
    }

    let tokens = &mut tokens;
    let meaning = match verb.unquoted().to_ascii_uppercase().as_str() {
        "INSERT" | "REPLACE" => parse_insert(tokens, verb, text),
        "SET" => parse_set(tokens),
        "USE" => tokens.next().map(|name| Meaning::Use(name.unquoted())),
        "CREATE" => parse_create(tokens),
        "DROP" => parse_drop(tokens),
        "ALTER" => parse_alter(tokens),
        "UPDATE" | "DELETE" => parse_update(tokens),
        "TRUNCATE" | "ANALYZE" | "OPTIMIZE" => {
            tokens.accept_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
            tokens.accept(&["TABLE"]);
            ObjectName::parse(tokens).map(Meaning::AlterTable)
        }
        "DO" | "SELECT" if tokens.accept(&["SETVAL", "("]) => {
            ObjectName::parse(tokens).map(|table| Meaning::Rows {
                table,
                change: RowChange::Overwrite,
            })
        }
        "SELECT" | "SHOW" | "DESCRIBE" | "DESC" | "EXPLAIN" | "CHECK" | "CHECKSUM" => {
            Some(Meaning::Query)
        }
        "GRANT" | "REVOKE" => tokens
            .skip_past(&["TO", "FROM"])
            .map(|_| parse_accounts(tokens, false)),
        "BEGIN" if tokens.clone().all(|word| word.is("WORK")) => Some(Meaning::TransactionControl),
        "START" if tokens.accept(&["TRANSACTION"]) => Some(Meaning::TransactionControl),
        "COMMIT" | "LOCK" | "UNLOCK" => Some(Meaning::TransactionControl),
        "CHANGE" | "START" | "STOP" | "RESET" | "FLUSH" | "PURGE" | "INSTALL" | "UNINSTALL"
        | "SHUTDOWN" | "KILL" => Some(Meaning::Administration),
        "LOAD" => Some(Meaning::LoadFile),
        _ => None,
    };
    meaning.unwrap_or(Meaning::Other)
}

fn parse_insert(tokens: &mut Tokens<'_>, verb: Token<'_>, text: &[u8]) -> Option<Meaning> {
    while tokens.accept_any(&["INTO", "IGNORE", "DELAYED", "LOW_PRIORITY", "HIGH_PRIORITY"]) {}
    let table = ObjectName::parse(tokens)?;
    if tokens.accept(&["("]) {
        tokens.skip_past(&[")"]);
    }

    let change = if !tokens.accept_any(&["VALUES", "VALUE"]) {
        RowChange::Computed
    } else if verb.is("REPLACE") || may_update_duplicates(text) {
        RowChange::Overwrite
    } else {
        RowChange::Insert
    };
    Some(Meaning::Rows { table, change })
}

/// Whether `ON DUPLICATE KEY UPDATE` follows the rows. They are not parsed, to save time.
fn may_update_duplicates(insert: &[u8]) -> bool {
    const CLAUSE: &[u8] = b"DUPLICATE KEY";
    const LONGEST_ASSIGNMENTS: usize = 8 << 10;

    let tail = &insert[insert.len().saturating_sub(LONGEST_ASSIGNMENTS)..];
    memchr::memchr2_iter(b'D', b'd', tail).any(|start| {
        tail.get(start..start + CLAUSE.len())
            .is_some_and(|words| words.eq_ignore_ascii_case(CLAUSE))
    })
}

/// An `UPDATE` or `DELETE` of one table.
fn parse_update(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    while tokens.accept_any(&["FROM", "IGNORE", "LOW_PRIORITY", "QUICK"]) {}
    let table = ObjectName::parse(tokens)?;

    let is_single = tokens
        .next()
        .is_none_or(|next| next.is_any(&["SET", "WHERE", "ORDER", "LIMIT"]));
    is_single.then_some(Meaning::Rows {
        table,
        change: RowChange::Computed,
    })
}

fn parse_set(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    if tokens.accept(&["PASSWORD"]) || tokens.accept(&["DEFAULT", "ROLE"]) {
        tokens.skip_past(&["FOR"]);
        return Some(parse_accounts(tokens, false));
    }
    if tokens.accept(&["ROLE"]) {
        return Some(Meaning::Nothing);
    }
    if tokens.accept(&["STATEMENT"]) {
        return None;
    }

    let mut assignments = Vec::new();
    let mut is_global = false;
    loop {
        let variable = parse_variable(&mut tokens.clone(), &mut is_global)?;
        let span = tokens.list_element()?;
        assignments.push(Assignment { variable, span });
        if !tokens.accept(&[","]) {
            return Some(Meaning::Set(assignments));
        }
    }
}

/// `is_global`: the last scope keyword, which also applies to the variables after it.
fn parse_variable(tokens: &mut Tokens<'_>, is_global: &mut bool) -> Option<Variable> {
    let has_prefix = tokens.accept(&["@", "@"]);
    if !has_prefix && tokens.accept(&["@"]) {
        return Some(Variable::User(tokens.next()?.unquoted().to_lowercase()));
    }

    let scope = if tokens.accept_any(&["GLOBAL", "PERSIST"]) {
        Some(true)
    } else {
        tokens.accept_any(&["SESSION", "LOCAL"]).then_some(false)
    };
    tokens.accept(&["."]);
    if !has_prefix {
        *is_global = scope.unwrap_or(*is_global);
    }

    let name = tokens.next()?.unquoted().to_lowercase();
    Some(if scope.unwrap_or(!has_prefix && *is_global) {
        Variable::Global(name)
    } else {
        Variable::Session(name)
    })
}

fn parse_create(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    let or_replace = tokens.accept(&["OR", "REPLACE"]);
    if tokens.accept_any(&["DATABASE", "SCHEMA"]) {
        tokens.accept(&["IF", "NOT", "EXISTS"]);
        let name = tokens.next()?;
        return Some(Meaning::CreateDatabase {
            name: name.unquoted(),
            span: name.span(),
            or_replace,
        });
    }
    if tokens.accept_any(&["USER", "ROLE"]) {
        tokens.accept(&["IF", "NOT", "EXISTS"]);
        return Some(parse_accounts(tokens, true));
    }
    if tokens.accept(&["SERVER"]) {
        return Some(Meaning::Administration);
    }
    tokens.accept_any(&["UNIQUE", "FULLTEXT", "SPATIAL", "VECTOR"]);
    if tokens.accept(&["INDEX"]) {
        return parse_index(tokens);
    }

    if tokens.accept(&["ALGORITHM", "="]) {
        tokens.next();
    }
    let definer = parse_definer(tokens);
    if tokens.accept(&["SQL", "SECURITY"]) {
        tokens.next();
    }
    tokens.accept(&["AGGREGATE"]);

    let kind = ObjectKind::parse(tokens)?;
    let if_not_exists = tokens.accept(&["IF", "NOT", "EXISTS"]);
    let name = ObjectName::parse(tokens)?;
    if kind == ObjectKind::Function && tokens.accept(&["RETURNS"]) {
        // A function in a library of the server.
        return Some(Meaning::Administration);
    }
    let table = match kind {
        ObjectKind::Trigger => tokens
            .skip_past(&["ON"])
            .and_then(|_| ObjectName::parse(tokens)),
        _ => None,
    };
    Some(Meaning::Create(Creation {
        kind,
        name,
        or_replace,
        if_not_exists,
        definer,
        table,
    }))
}

fn parse_definer(tokens: &mut Tokens<'_>) -> Option<(Account, Range<usize>)> {
    let start = tokens.peek()?.start;
    if !tokens.accept(&["DEFINER", "="]) {
        return None;
    }
    if tokens.accept_any(&["CURRENT_USER", "CURRENT_ROLE"]) {
        tokens.accept(&["(", ")"]);
        return None;
    }
    let (account, end) = Account::parse(tokens)?;
    Some((account, start..end))
}

fn parse_index(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    tokens.skip_past(&["ON"])?;
    ObjectName::parse(tokens).map(Meaning::AlterTable)
}

fn parse_drop(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    if tokens.accept_any(&["DATABASE", "SCHEMA"]) {
        tokens.accept(&["IF", "EXISTS"]);
        return Some(Meaning::DropDatabase(tokens.next()?.unquoted()));
    }
    if tokens.accept_any(&["USER", "ROLE"]) {
        tokens.accept(&["IF", "EXISTS"]);
        return Some(parse_accounts(tokens, false));
    }
    if tokens.accept(&["INDEX"]) {
        return parse_index(tokens);
    }

    let kind = ObjectKind::parse(tokens)?;
    tokens.accept(&["IF", "EXISTS"]);
    let mut names = vec![ObjectName::parse(tokens)?];
    while tokens.accept(&[","]) {
        names.push(ObjectName::parse(tokens)?);
    }
    Some(Meaning::Drop { kind, names })
}

fn parse_alter(tokens: &mut Tokens<'_>) -> Option<Meaning> {
    if tokens.accept_any(&["DATABASE", "SCHEMA"]) {
        let next = tokens.next()?;
        let is_option = next.is_any(&["DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "COMMENT"]);
        return Some(Meaning::AlterDatabase {
            name: (!is_option).then(|| next.unquoted()),
            span: next.start..if is_option { next.start } else { next.end() },
        });
    }
    if tokens.accept(&["USER"]) {
        tokens.accept(&["IF", "EXISTS"]);
        return Some(parse_accounts(tokens, false));
    }

    while tokens.accept_any(&["ONLINE", "IGNORE"]) {}
    ObjectKind::parse(tokens).filter(|kind| *kind == ObjectKind::Table)?;
    tokens.accept(&["IF", "EXISTS"]);
    let table = ObjectName::parse(tokens)?;
    if tokens.accept(&["DISABLE", "KEYS"]) || tokens.accept(&["ENABLE", "KEYS"]) {
        return Some(Meaning::Rows {
            table,
            change: RowChange::SwitchKeys,
        });
    }

    // These change a second table.
    while let Some(word) = tokens.skip_past(&["RENAME", "TABLE"]) {
        if word.is("TABLE") || !tokens.accept_any(&["COLUMN", "INDEX", "KEY"]) {
            return None;
        }
    }
    Some(Meaning::AlterTable(table))
}

/// A list of accounts, each of which may be followed by its authentication.
fn parse_accounts(tokens: &mut Tokens<'_>, creates: bool) -> Meaning {
    let mut subjects = Vec::new();
    while let Some((account, _)) = Account::parse(tokens) {
        subjects.push(account);
        tokens.skip_past(&[","]);
    }
    Meaning::Accounts { subjects, creates }
}
