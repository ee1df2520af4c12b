//! How the logged statements of a staged restore are replayed on a backup of some databases.
//!
//! A restore loads tables into scratch databases, and renames them into the live ones. So the
//! scratch databases are replayed, but not what the restore did to databases outside of the backup.

use sql::dump::meaning::alters_second_table;
use sql::dump::tokens::Tokens;
use sql::statement::database_name::SCRATCH_DATABASE_PREFIX;
use sql::statement::piece::Quoting;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum RestoreReplay {
    Apply,
    Skip,
    /// The statement changes no rows, and may refer to a table outside of the backup.
    Try,
    Replace(Vec<u8>),
}

/// The scratch databases that were created after the backup.
#[derive(Clone, Debug)]
pub(super) struct RestoreTracker(Vec<String>);

impl RestoreTracker {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn has_database(&self, database: &[u8]) -> bool {
        self.0.iter().any(|name| name.as_bytes() == database)
    }

    /// Decides about a statement for a backup of the databases `selected`. Returns `None` if the
    /// statement requires no special treatment.
    pub(super) fn plan_replay(
        &mut self,
        default_database: &[u8],
        text: &[u8],
        selected: &[String],
    ) -> Option<RestoreReplay> {
        let default_database = String::from_utf8_lossy(default_database);
        let is_selected = |name: &str| selected.iter().any(|it| it.eq_ignore_ascii_case(name));
        let mut tokens = Tokens::new(text, Quoting::default());

        if tokens.consume_if_next(&["RENAME", "TABLE"]) {
            return self.plan_rename(text, tokens, is_selected);
        }
        if database_of_program(tokens.clone())
            .is_some_and(|it| !is_selected(&it) && !self.0.contains(&it))
        {
            return Some(RestoreReplay::Skip);
        }
        if is_scratch_name(&default_database) {
            // The server logs such a statement with the new database as the default one.
            if tokens.consume_if_next(&["CREATE", "DATABASE"]) {
                self.0.push(default_database.to_string());
            }
            let defines_view = tokens
                .clone()
                .take(4)
                .any(|it| it.is_keyword_or_symbol("ALGORITHM"));
            if defines_view && self.has_database(default_database.as_bytes()) {
                return Some(RestoreReplay::Try);
            }
        }

        let alters = tokens.consume_if_next(&["ALTER", "TABLE"])
            || tokens.consume_if_next(&["DROP", "TRIGGER"]);
        while tokens.consume_if_one_of(&[
            "CREATE", "DROP", "INSERT", "REPLACE", "UPDATE", "DELETE", "INTO", "FROM", "TABLE",
            "IF", "NOT", "EXISTS", "IGNORE",
        ]) {}
        let qualifier = read_qualified_name(&mut tokens);
        let database = qualifier.as_deref().unwrap_or(&default_database);

        if self.has_database(database.as_bytes()) {
            // The swap names its tables with their databases; the load does not.
            Some(if alters && qualifier.is_some() {
                RestoreReplay::Try
            } else {
                RestoreReplay::Apply
            })
        } else {
            let alters_other_table = alters
                && qualifier.is_some()
                && !is_selected(database)
                && !alters_second_table(&mut tokens);
            let is_of_earlier_restore =
                is_scratch_name(database) && !tokens.any(|it| is_selected(&it.unquoted()));
            (alters_other_table || is_of_earlier_restore).then_some(RestoreReplay::Skip)
        }
    }

    /// Keeps the pairs that concern the backup. One that lacks a database on only one side is kept
    /// if the other is selected, so that the replay fails instead of missing a table.
    fn plan_rename(
        &self,
        text: &[u8],
        mut tokens: Tokens,
        is_selected: impl Fn(&str) -> bool,
    ) -> Option<RestoreReplay> {
        let mut pairs = Vec::new();
        while let Some(first) = tokens.peek() {
            let from = read_qualified_name(&mut tokens)?;
            tokens.skip_past(&["TO"])?;
            let end = tokens.clone().nth(2)?.end();
            let databases = [from, read_qualified_name(&mut tokens)?];
            tokens.consume_if_next(&[","]);

            if databases.iter().any(|it| is_selected(it))
                || databases.iter().all(|it| self.0.contains(it))
            {
                pairs.push(&text[first.start..end]);
            }
        }

        Some(if pairs.is_empty() {
            RestoreReplay::Skip
        } else {
            RestoreReplay::Replace([b"RENAME TABLE ".to_vec(), pairs.join(&b',')].concat())
        })
    }
}

fn is_scratch_name(database: &str) -> bool {
    database.starts_with(SCRATCH_DATABASE_PREFIX)
}

/// The database that a statement names for the one view or stored program that it creates or drops.
fn database_of_program(mut tokens: Tokens) -> Option<String> {
    if !tokens.consume_if_one_of(&["CREATE", "DROP"]) {
        return None;
    }
    let kind = tokens.skip_past(&[
        "TABLE",
        "TRIGGER",
        "VIEW",
        "PROCEDURE",
        "FUNCTION",
        "EVENT",
        "PACKAGE",
    ])?;
    while tokens.consume_if_one_of(&["BODY", "IF", "NOT", "EXISTS"]) {}
    let database = read_qualified_name(&mut tokens)?;
    (!kind.is_keyword_or_symbol("TABLE") && !tokens.consume_if_next(&[","])).then_some(database)
}

/// Reads `database.name`, and returns the database.
fn read_qualified_name(tokens: &mut Tokens) -> Option<String> {
    let database = tokens.next()?;
    (tokens.consume_if_next(&["."]) && tokens.next().is_some()).then(|| database.unquoted())
}
