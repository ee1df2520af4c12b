//! What a newer server is asked before an upgrade, and what follows from its answers.
//!
//! Only what a server of the present version accepts in the same place counts as rejected. So no
//! rule has to know a version, or what a temporary server lacks.

pub mod reads;
pub mod statement_file;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use sql::statement::Quoting;
use sql::statement::piece::{SqlTokenKind, tokenize_sql};
use sql::statement::values::{error_without_values, without_values};

use super::slow_log::{OTHER_FORMS, SlowStatement};
use crate::version::Version;

/// The general log of `--watch-for`, in the data directory.
pub const WATCH_LOG_FILE: &str = "kubectl-mariadb-watch.log";
const ER_PARSE_ERROR: u32 = 1064;
/// With an unknown variable. A server finds these before it misses a table.
const PARSER_ERRORS: [u32; 2] = [ER_PARSE_ERROR, 1193];
/// In a server's own log, these are past migrations, or questions of tools.
const PASSING_STATEMENTS: [&str; 4] = ["CREATE ", "ALTER ", "DROP ", "SHOW "];
/// The server cannot prepare this kind of statement, which says nothing about its text.
const ER_UNSUPPORTED_PS: u32 = 1295;
const MAX_EXCERPT_BYTES: usize = 40;

/// SQL that is tried on a temporary server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriedSql {
    pub subject: Subject,
    /// Empty if it needs none.
    pub database: String,
    pub sql_mode: String,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// It is run. `kind` is in lower case, such as `trigger`.
    Definition { kind: String, name: String },
    /// One of an application, which is only prepared. `form` has no values, and `account` may be empty.
    Statement {
        form: String,
        count: u64,
        account: String,
    },
}

/// The definitions of a running server, in an order in which most can be created.
#[derive(Debug, Default)]
pub struct Definitions {
    pub tried: Vec<TriedSql>,
    /// The objects whose definition the server does not show, such as `procedure shop.tidy`.
    pub unread: Vec<String>,
    pub sql_mode: String,
    pub lower_case_table_names: String,
    /// The built-in functions, in capitals. Empty before 10.6.
    pub functions: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerError {
    pub code: u32,
    pub message: String,
}

/// The answers of one temporary server.
#[derive(Debug)]
pub struct Answers {
    pub version: Version,
    /// By the index of the SQL that it has rejected.
    pub errors: BTreeMap<usize, ServerError>,
    /// In capitals. Empty before 10.6.
    pub reserved_words: BTreeSet<String>,
    pub functions: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    pub subject: Subject,
    /// It has no values.
    pub reason: String,
}

impl Subject {
    #[must_use]
    pub const fn is_statement(&self) -> bool {
        matches!(self, Self::Statement { .. })
    }

    #[must_use]
    pub fn kind(&self) -> &str {
        match self {
            Self::Definition { kind, .. } => kind,
            Self::Statement { .. } => "statement",
        }
    }

    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Definition { name, .. } => name,
            Self::Statement { form, .. } => form,
        }
    }
}

impl Definitions {
    /// The database that has all tables.
    #[must_use]
    pub fn only_database(&self) -> Option<&str> {
        let mut tables = self
            .tried
            .iter()
            .filter(|tried| tried.subject.kind() == "table");
        let first = &tables.next()?.database;
        tables
            .all(|table| table.database == *first)
            .then_some(first)
    }

    /// Whether a statement has selected or named a database of users, as those of probes do not.
    #[must_use]
    pub fn is_of_application(&self, statement: &SlowStatement) -> bool {
        let form = statement.form.replace('`', "");
        let mut databases = self
            .tried
            .iter()
            .filter(|tried| tried.subject.kind() == "database");
        databases.any(|database| {
            let name = database.subject.name();
            statement.slowest.database == name || form.contains(&format!("{name}."))
        })
    }

    /// Adds the statements of an application. One that names no database gets the only one that has
    /// tables. Returns how often those have run whose text was not kept.
    pub fn add_statements(&mut self, statements: Vec<SlowStatement>) -> u64 {
        let only = self.only_database().unwrap_or_default().to_owned();
        let mut untried_count = 0;
        for SlowStatement {
            form,
            count,
            slowest,
            ..
        } in statements
        {
            let start = form.to_uppercase();
            let is_passing = !slowest.pod.is_empty()
                && PASSING_STATEMENTS.iter().any(|it| start.starts_with(it))
                && !start.contains(" TEMPORARY ");
            let text = match slowest.text {
                _ if is_passing => continue,
                Some(text) if text.starts_with("# administrator command") => continue,
                Some(text) if form != OTHER_FORMS => text,
                _ => {
                    untried_count += count;
                    continue;
                }
            };
            let tried = TriedSql {
                subject: Subject::Statement {
                    form,
                    count,
                    account: slowest.account,
                },
                database: Some(slowest.database)
                    .filter(|it| !it.is_empty())
                    .unwrap_or_else(|| only.clone()),
                sql_mode: self.sql_mode.clone(),
                text,
            };
            // No log has the mode of a session, and applications such as Drupal set this one.
            if tried.text.contains('"') {
                let sql_mode = format!("ANSI_QUOTES,{}", tried.sql_mode);
                self.tried.push(TriedSql {
                    sql_mode: sql_mode.trim_end_matches(',').to_owned(),
                    ..tried.clone()
                });
            }
            self.tried.push(tried);
        }
        untried_count
    }

    /// What both versions reject, so that only its syntax was tried.
    #[must_use]
    pub fn find_unjudged(&self, new: &Answers, found: &[Incompatibility]) -> BTreeSet<Subject> {
        let rejected = new.errors.keys().map(|index| &self.tried[*index].subject);
        let mut unjudged = BTreeSet::from_iter(rejected.cloned());
        for (index, tried) in self.tried.iter().enumerate() {
            // It is enough that a statement works in one mode.
            if tried.subject.is_statement() && !new.errors.contains_key(&index) {
                unjudged.remove(&tried.subject);
            }
        }
        for incompatibility in found {
            unjudged.remove(&incompatibility.subject);
        }
        unjudged
    }

    /// `old` is needed only if `new` has errors.
    #[must_use]
    pub fn find_incompatibilities(
        &self,
        new: &Answers,
        old: Option<&Answers>,
    ) -> Vec<Incompatibility> {
        let mut found: Vec<Incompatibility> = Vec::new();
        for (index, tried) in self.tried.iter().enumerate() {
            let error = |answers: &Answers| {
                (answers.errors.get(&index).cloned()).filter(|it| it.code != ER_UNSUPPORTED_PS)
            };
            let is_new = |rejection: &ServerError, old: &Answers| {
                error(old).is_none_or(|it| {
                    it.code != rejection.code && PARSER_ERRORS.contains(&rejection.code)
                })
            };
            let reason = match (error(new), old) {
                (Some(rejection), Some(old)) if is_new(&rejection, old) => {
                    Some(describe_rejection(tried, &rejection, (old, new)))
                }
                (Some(_), _) => None,
                (None, _) => self.describe_changed_function(tried, new),
            };
            // An account has several statements, and a statement may have two modes.
            let is_named = found.last().is_some_and(|it| it.subject == tried.subject);
            found.extend(reason.filter(|_| !is_named).map(|reason| Incompatibility {
                subject: tried.subject.clone(),
                reason,
            }));
        }
        found
    }

    /// A server creates a program without looking up the functions that it calls.
    fn describe_changed_function(&self, tried: &TriedSql, new: &Answers) -> Option<String> {
        let Subject::Definition { kind, name } = &tried.subject else {
            return None;
        };
        if self.functions.is_empty() || new.functions.is_empty() || kind == "table" {
            return None;
        }
        let own_name = name
            .strip_prefix(&format!("{}.", tried.database))?
            .to_uppercase();
        if kind == "function"
            && new.functions.contains(&own_name)
            && !self.functions.contains(&own_name)
        {
            return Some(format!(
                "a call without the database's name would run the new built-in {own_name}"
            ));
        }
        let tokens = tokenize_sql(&tried.text, Quoting::default());
        let tokens = Vec::from_iter(tokens.filter(|it| it.is_significant()));
        let mut called = (tokens.windows(3))
            .filter(|it| {
                !it[0].is_symbol(".") && it[1].kind == SqlTokenKind::Word && it[2].is_symbol("(")
            })
            .map(|it| it[1].text.to_uppercase());
        let lost = called.find(|it| self.functions.contains(it) && !new.functions.contains(it))?;
        Some(format!("it calls {lost}, which no longer exists"))
    }
}

fn describe_rejection(
    tried: &TriedSql,
    error: &ServerError,
    (old, new): (&Answers, &Answers),
) -> String {
    if error.code != ER_PARSE_ERROR {
        return format!(
            "error {}: {}",
            error.code,
            error_without_values(&error.message)
        );
    }
    let is_newly_reserved = |word: &String| {
        let word = word.to_uppercase();
        !old.reserved_words.is_empty()
            && new.reserved_words.contains(&word)
            && !old.reserved_words.contains(&word)
    };
    let words =
        tokenize_sql(&tried.text, Quoting::default()).filter(|it| it.kind == SqlTokenKind::Word);
    let reserved = BTreeSet::from_iter(
        words
            .map(|it| it.text.to_lowercase())
            .filter(is_newly_reserved),
    );
    if !reserved.is_empty() {
        let names = Vec::from_iter(reserved.iter().map(|it| format!("`{it}`"))).join(", ");
        return format!("quote {names}, which the new version reserves");
    }
    let place = error.message.split_once(" near '").map_or("", |it| it.1);
    let mut place = without_values(place.rsplit_once("' at line").map_or(place, |it| it.0));
    place.truncate(place.floor_char_boundary(MAX_EXCERPT_BYTES));
    format!("syntax error near \"{place}\"")
}

/// Such as `1 trigger and 2 statements`.
#[must_use]
pub fn count_by_kind(found: &[Incompatibility]) -> String {
    let mut counts: Vec<(&str, usize)> = Vec::new();
    for kind in found.iter().map(|it| it.subject.kind()) {
        match counts.iter_mut().find(|it| it.0 == kind) {
            Some(entry) => entry.1 += 1,
            None => counts.push((kind, 1)),
        }
    }
    let mut parts = Vec::from_iter(counts.into_iter().map(|(kind, count)| match count {
        1 => format!("1 {kind}"),
        _ => format!("{count} {}s", kind.replace("body", "bodie")),
    }));
    let last = parts.pop().unwrap_or_default();
    if parts.is_empty() {
        last
    } else {
        format!("{} and {last}", parts.join(", "))
    }
}
