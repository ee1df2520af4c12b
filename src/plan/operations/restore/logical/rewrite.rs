//! Rewrites names and keywords in a statement. String and number literals are never changed.

use std::ops::Range;

use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{
    AssignedVariable, Assignment, CreateStatement, ObjectKind, ObjectName, StatementMeaning,
};
use sql::dump::qualified_names::find_qualified_objects;
use sql::dump::tokens::Token;
use sql::dump::{DumpStatement, OutgoingStatement, apply_edits, with_utf8_charset};
use sql::quote::quote_name;

use super::scope::RestoreScope;

/// The replication-related session variables that a dump must not set. They would keep the restored
/// data from reaching other servers, or belong to another topology.
const REPLICATION_SETTINGS: [&str; 9] = [
    "sql_log_bin",
    "wsrep_on",
    "skip_replication",
    "server_id",
    "gtid_next",
    "gtid_domain_id",
    "gtid_seq_no",
    "gtid_purged",
    "pseudo_slave_mode",
];

/// What replaces an assignment that a dump must not make.
pub(super) const SKIPPED_ASSIGNMENT: &str = "@skipped = 0";

/// Whether the objects of a dump are created in the staging databases or in the live ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreDestination {
    Staging,
    Live,
}

/// Maps the database names in a dump to the names of the databases into which they are loaded.
#[derive(Clone, Copy)]
pub(super) struct DatabaseNameMap<'a> {
    pub scope: &'a RestoreScope,
    pub inventory: &'a DumpInventory,
    pub destination: RestoreDestination,
}

impl DatabaseNameMap<'_> {
    /// Returns the name on the cluster for the dump's database `source`, as needed for `USE`.
    /// `None` if that database is not restored.
    pub(super) fn map_database(&self, source: &str) -> Option<String> {
        let database = self.scope.find_database(source)?;
        Some(match self.destination {
            RestoreDestination::Staging => self.scope.staging_database_name(database),
            RestoreDestination::Live => database.name_on_cluster.clone(),
        })
    }

    /// Returns the database on the cluster for the object `source`.`name`, if that object is
    /// restored.
    fn map_object_database(&self, source: &str, name: &str) -> Option<String> {
        const ALL_OBJECT_KINDS: [ObjectKind; 6] = [
            ObjectKind::Table,
            ObjectKind::View,
            ObjectKind::Function,
            ObjectKind::Procedure,
            ObjectKind::Trigger,
            ObjectKind::Event,
        ];
        let database = self.scope.find_database(source)?;
        let mut keys = ALL_OBJECT_KINDS
            .into_iter()
            .map(|kind| ObjectKey::new(kind, name));

        if keys
            .clone()
            .any(|key| database.replaces_object(&key, self.inventory))
        {
            return self.map_database(source);
        }
        keys.any(|key| database.kept_objects.contains(&key))
            .then(|| database.name_on_cluster.clone())
    }
}

/// Whether the load may change objects that `statement` names, other than its own table.
fn may_change_what_it_names(statement: &DumpStatement, inventory: &DumpInventory) -> bool {
    match &statement.meaning {
        StatementMeaning::Other => true,
        // EXCHANGE PARTITION names a second table.
        StatementMeaning::AlterTable(_) => {
            statement.tokens().skip_past(&["PARTITION"]).is_some()
                && statement.tokens().skip_past(&["REFERENCES"]).is_none()
        }
        StatementMeaning::Create(creation) => {
            (creation.kind.is_routine() || creation.kind == ObjectKind::Trigger)
                && (inventory.depends_on_load_order
                    || inventory.first_statement_with_unknown_target.is_some())
        }
        _ => false,
    }
}

/// A statement, with pending replacements of parts of its text.
pub(super) struct StatementRewrite<'a> {
    statement: &'a DumpStatement,
    edits: Vec<(Range<usize>, String)>,
}

impl<'a> StatementRewrite<'a> {
    pub(super) const fn new(statement: &'a DumpStatement) -> Self {
        Self {
            statement,
            edits: Vec::new(),
        }
    }

    pub(super) fn replace(mut self, span: Range<usize>, text: impl Into<String>) -> Self {
        self.edits.push((span, text.into()));
        self
    }

    /// Rewrites every qualified name `database.object` in the statement to use the database into
    /// which the object is loaded.
    pub(super) fn map_database_names(self, names: DatabaseNameMap<'_>) -> Self {
        let end = self.statement.text.len();
        self.map_database_names_before(end, names)
    }

    /// Rewrites the qualified names `database.object` that end before the byte offset `end`, to use
    /// the database into which each object is loaded.
    pub(super) fn map_database_names_before(
        mut self,
        end: usize,
        names: DatabaseNameMap<'_>,
    ) -> Self {
        let tokens: Vec<Token<'_>> = self
            .statement
            .tokens()
            .take_while(|it| it.end() <= end)
            .collect();

        let may_change = may_change_what_it_names(self.statement, names.inventory);
        for (database, object) in find_qualified_objects(&tokens) {
            let source = self.statement.normalize_name(&database.unquoted());
            let translated = names
                .map_object_database(&source, &self.statement.normalize_name(&object.unquoted()))
                .or_else(|| {
                    // The script of a copy must not reach the original.
                    let database = names.scope.find_database(&source)?;
                    may_change.then(|| database.name_on_cluster.clone())
                });
            if let Some(name) = translated.filter(|name| *name != source) {
                self.edits.push((database.span(), quote_name(&name)));
            }
        }

        self
    }

    /// Makes a table definition refer to the live database for parent tables and sequences that the
    /// restore does not replace. A table in a staging database would otherwise not find them.
    pub(super) fn qualify_references_to_live_objects(
        mut self,
        table: &ObjectName,
        names: DatabaseNameMap<'_>,
    ) -> Self {
        let source = self.statement.database_of(table);
        let Some(database) = names.scope.find_database(source) else {
            return self;
        };

        let mut tokens = self.statement.tokens();
        let mut previous_end = 0;
        while let Some(token) = tokens.next() {
            let precedes_table = token.is_keyword_or_symbol("REFERENCES")
                || (token.is_keyword_or_symbol("LIKE") && previous_end == table.span.end)
                || (token.is_keyword_or_symbol("NEXTVAL") && tokens.consume_if_next(&["("]))
                || (token.is_keyword_or_symbol("NEXT")
                    && tokens.consume_if_next(&["VALUE", "FOR"]));
            previous_end = token.end();
            if !precedes_table {
                continue;
            }

            let Some(other) = ObjectName::parse(&mut tokens).filter(|it| it.database.is_none())
            else {
                continue;
            };
            let key = ObjectKey::table(&self.statement.normalize_name(&other.name));
            if !database.replaces_object(&key, names.inventory) {
                let start = other.span.start;
                self.edits.push((
                    start..start,
                    format!("{}.", quote_name(&database.name_on_cluster)),
                ));
            }
        }

        self
    }

    /// Makes a `CREATE` replace an object of the same name.
    pub(super) fn with_or_replace_clause(mut self, creation: &CreateStatement) -> Self {
        let head = self
            .statement
            .tokens()
            .take_while(|it| it.start < creation.name.span.start);
        for token in head {
            if token.is_keyword_or_symbol("CREATE") && !creation.or_replace {
                self.edits
                    .push((token.end()..token.end(), " OR REPLACE".to_owned()));
            } else if creation.if_not_exists && token.is_one_of(&["IF", "NOT", "EXISTS"]) {
                self.edits.push((token.span(), String::new()));
            }
        }

        self
    }

    /// Removes `OR REPLACE` and `IF NOT EXISTS` from a `CREATE` of the object whose name is at `name`.
    pub(super) fn without_conditions(mut self, name: &Range<usize>) -> Self {
        let head = self
            .statement
            .tokens()
            .take_while(|it| it.start < name.start);
        let conditions = head.filter(|it| it.is_one_of(&["OR", "REPLACE", "IF", "NOT", "EXISTS"]));
        self.edits
            .extend(conditions.map(|it| (it.span(), String::new())));
        self
    }

    /// Removes the DEFINER clause, because the definer has no privileges on a staging database.
    pub(super) fn remove_definer(self, creation: &CreateStatement) -> Self {
        match &creation.definer_and_clause_span {
            Some((_, span)) => self.replace(span.clone(), ""),
            None => self,
        }
    }

    /// Keeps the event that the statement creates from running.
    pub(super) fn disable_event(self, creation: &CreateStatement) -> Self {
        let mut tokens = self.statement.tokens();
        tokens.find(|token| token.end() == creation.name.span.end);
        match tokens.skip_past(&["ENABLE", "DISABLE", "COMMENT", "DO"]) {
            Some(word) if word.is_keyword_or_symbol("ENABLE") => {
                self.replace(word.span(), "DISABLE")
            }
            Some(word) if !word.is_keyword_or_symbol("DISABLE") => {
                self.replace(word.start..word.start, "DISABLE ")
            }
            // A switchover would enable it.
            Some(word) if tokens.consume_if_next(&["ON"]) => {
                let end = tokens.next().map_or(word.end(), |it| it.end());
                self.replace(word.end()..end, "")
            }
            _ => self,
        }
    }

    /// Turns assignments in a `SET` statement into no-ops if they change a global variable, a
    /// replication setting, or a session variable in `extra_variables`.
    pub(super) fn neutralise_server_settings(
        mut self,
        assignments: &[Assignment],
        extra_variables: &[&str],
    ) -> Self {
        for assignment in assignments {
            let is_listed = matches!(&assignment.variable, AssignedVariable::Session(name) if extra_variables.contains(&name.as_str()));
            if is_listed || is_server_setting(&assignment.variable) {
                self.edits
                    .push((assignment.span.clone(), SKIPPED_ASSIGNMENT.to_owned()));
            }
        }
        self
    }

    pub(super) fn finish(mut self) -> OutgoingStatement {
        self.edits.sort_by_key(|(span, _)| (span.start, span.end));
        OutgoingStatement {
            text: apply_edits(&self.statement.text, self.edits),
            location: Some(self.statement.location.clone()),
        }
    }
}

/// Whether `variable` is a global or replication setting, which a dump must not change.
pub(super) fn is_server_setting(variable: &AssignedVariable) -> bool {
    match variable {
        AssignedVariable::Global(_) => true,
        AssignedVariable::Session(name) => REPLICATION_SETTINGS.contains(&name.as_str()),
        AssignedVariable::User(_) => false,
    }
}

/// Returns the statements for `USE database`.
pub(super) fn use_database(database: &str) -> Vec<OutgoingStatement> {
    with_utf8_charset(format!("USE {}", quote_name(database)))
}
