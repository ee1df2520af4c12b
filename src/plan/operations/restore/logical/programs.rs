//! The statements that create the views, routines, triggers and events of a dump.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{CreateStatement, ObjectKind, StatementMeaning};
use sql::dump::tokens::Tokens;
use sql::dump::{DumpStatement, OutgoingStatement};
use sql::quote::quote_name;

use super::rewrite::{DatabaseNameMap, StatementRewrite, use_database};
use super::scope::{RestoreScope, RestoredDatabase};
use super::script::LOAD_SESSION_SETUP_SQL;
use super::survey::PreRestoreState;
use super::triggers::TriggerScript;

pub use super::rewrite::RestoreDestination;

/// The session variables that a server stores with each view, routine, trigger or event. From 12.3
/// on, it also stores `path`.
const STORED_PROGRAM_SESSION_VARIABLES: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];

/// The statements that create the views, routines, triggers and events of a dump. All must run in
/// one session. `preparation_statements` run before the restored tables are swapped in, to keep the
/// swap short.
pub struct StoredProgramScript {
    /// The statements that run first. They replay the dump's `SET` statements, and copy the session
    /// settings of each view, routine, trigger or event into user variables.
    pub preparation_statements: Vec<OutgoingStatement>,
    pub triggers: Vec<TriggerScript>,
    pub view_routine_event_statements: Vec<OutgoingStatement>,
}

/// The last definition of a view, routine, trigger or event in the dump.
struct DumpedProgram<'a> {
    statement: &'a DumpStatement,
    parsed_create_statement: &'a CreateStatement,
    database: &'a RestoredDatabase,
    /// The index of this definition in the dump. It makes the names of the user variables that hold
    /// its session settings unique.
    index_in_dump: usize,
    /// The last `ALTER DATABASE` before this definition in the dump. It is needed because a routine
    /// keeps the collation that its database had when the routine was created.
    preceding_alter_database: Option<&'a DumpStatement>,
}

impl StoredProgramScript {
    /// Builds the script for either the staging or the live databases, as `destination` selects.
    /// `survey` lists the objects that already exist on the cluster.
    #[must_use]
    pub fn new(
        scope: &RestoreScope,
        inventory: &DumpInventory,
        survey: &PreRestoreState,
        destination: RestoreDestination,
    ) -> Self {
        let names = DatabaseNameMap {
            scope,
            inventory,
            destination,
        };
        let mut preparation_statements =
            vec![OutgoingStatement::from(LOAD_SESSION_SETUP_SQL.to_owned())];
        let mut programs = BTreeMap::new();
        let mut options: BTreeMap<&str, &DumpStatement> = BTreeMap::new();

        for (index_in_dump, (statement, _)) in inventory.non_row_statements.iter().enumerate() {
            match &statement.meaning {
                StatementMeaning::Set(assignments)
                    if !statement
                        .tokens()
                        .any(|it| it.is_keyword_or_symbol("SELECT")) =>
                {
                    let fixed_settings = ["autocommit", "lock_wait_timeout"];
                    preparation_statements.push(
                        StatementRewrite::new(statement)
                            .neutralise_server_settings(assignments, &fixed_settings)
                            .finish(),
                    );
                }
                StatementMeaning::AlterDatabase { name, .. } => {
                    options.insert(name.as_deref().unwrap_or(&statement.database), statement);
                }
                StatementMeaning::Create(parsed_create_statement)
                    if parsed_create_statement.kind != ObjectKind::Table =>
                {
                    let source = statement.database_of(&parsed_create_statement.name);
                    let key = ObjectKey::new(
                        parsed_create_statement.kind,
                        &parsed_create_statement.name.name,
                    );
                    let is_created = inventory
                        .object(source, &key)
                        .is_some_and(|it| it.is_created);
                    let database = scope
                        .find_database(source)
                        .filter(|it| it.replaces_object(&key, inventory));
                    if let Some(database) = database.filter(|_| is_created) {
                        let program = DumpedProgram {
                            statement,
                            parsed_create_statement,
                            database,
                            index_in_dump,
                            preceding_alter_database: options.get(source).copied(),
                        };
                        preparation_statements.push(program.save_settings_statement());
                        programs.insert((source, key), program);
                    }
                }
                _ => {}
            }
        }

        // Most files have many settings for their tables, and no programs.
        if programs.is_empty() {
            preparation_statements.truncate(1);
        }
        let mut programs = sort_for_creation(programs.into_values().collect());
        if destination == RestoreDestination::Staging {
            programs = keep_programs_creatable_in_staging(programs, inventory, survey);
        }

        let mut script = Self {
            preparation_statements,
            triggers: Vec::new(),
            view_routine_event_statements: Vec::new(),
        };
        for program in programs {
            let source = program.database.name_in_dump.as_str();
            let statements = program.create_statements(names, options.get(source).copied());
            let creation = program.parsed_create_statement;
            match creation
                .trigger_table
                .as_ref()
                .zip(names.map_database(source))
            {
                Some((table, database)) => script.triggers.push(TriggerScript {
                    name: creation.name.name.clone(),
                    table: (database, program.statement.normalize_name(&table.name)),
                    statements,
                }),
                None => script.view_routine_event_statements.extend(statements),
            }
        }
        script
    }

    #[must_use]
    pub fn into_statements(self) -> Vec<OutgoingStatement> {
        let mut statements = self.preparation_statements;
        statements.extend(
            self.triggers
                .into_iter()
                .flat_map(|trigger| trigger.statements),
        );
        statements.extend(self.view_routine_event_statements);
        statements
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.triggers.is_empty() && self.view_routine_event_statements.is_empty()
    }
}

impl DumpedProgram<'_> {
    fn user_variable_for_setting(&self, setting: &str) -> String {
        format!("@kubectl_mariadb_{}_{setting}", self.index_in_dump)
    }

    fn save_settings_statement(&self) -> OutgoingStatement {
        let assignments = STORED_PROGRAM_SESSION_VARIABLES
            .map(|setting| format!("{} = @@{setting}", self.user_variable_for_setting(setting)));
        let path = self.user_variable_for_setting("path");
        format!(
            "SET {} /*M!120300 , {path} = @@path */",
            assignments.join(", ")
        )
        .into()
    }

    /// Returns the statements that create this view, routine, trigger or event. `final_options` is
    /// the last `ALTER DATABASE` for its database in the dump.
    fn create_statements(
        &self,
        names: DatabaseNameMap<'_>,
        final_options: Option<&DumpStatement>,
    ) -> Vec<OutgoingStatement> {
        let Self {
            statement,
            parsed_create_statement,
            ..
        } = self;
        let Some(database) = names.map_database(&self.database.name_in_dump) else {
            return Vec::new();
        };

        let own_options = self.preceding_alter_database.filter(|own| {
            self.database.selected_tables.is_empty()
                && final_options.is_some_and(|last| last.text != own.text)
        });
        let alter = |options: &DumpStatement| match &options.meaning {
            StatementMeaning::AlterDatabase { name_span, .. } => {
                let name = format!("{} ", quote_name(&database));
                Some(
                    StatementRewrite::new(options)
                        .replace(name_span.clone(), name)
                        .finish(),
                )
            }
            _ => None,
        };

        let context = STORED_PROGRAM_SESSION_VARIABLES
            .map(|setting| format!("{setting} = {}", self.user_variable_for_setting(setting)));
        let mut script = vec![OutgoingStatement::from(format!(
            "SET {} /*M!120300 , @@path = {} */",
            context.join(", "),
            self.user_variable_for_setting("path")
        ))];
        script.extend(use_database(
            &names
                .map_database(&statement.database)
                .unwrap_or(database.clone()),
        ));
        if let Some(alteration) = own_options.and_then(alter) {
            script.push(alteration);
        }

        let mut rewrite = StatementRewrite::new(statement).map_database_names(names);
        if names.destination == RestoreDestination::Staging {
            rewrite = rewrite.remove_definer(parsed_create_statement);
        }
        rewrite = match parsed_create_statement.kind {
            // The server would store `OR REPLACE` as a part of the trigger's definition.
            ObjectKind::Trigger => rewrite,
            ObjectKind::Event
                if names.destination == RestoreDestination::Staging || self.database.is_copy() =>
            {
                rewrite
                    .disable_event(parsed_create_statement)
                    .with_or_replace_clause(parsed_create_statement)
            }
            // Unlike DROP and CREATE, this keeps the grants of a routine.
            _ => rewrite.with_or_replace_clause(parsed_create_statement),
        };
        script.push(rewrite.finish());
        if let Some(alteration) = own_options.and(final_options).and_then(alter) {
            script.push(alteration);
        }

        script
    }

    fn identifiers_in_definition(&self) -> BTreeSet<String> {
        lowercase_identifiers(self.statement.tokens())
    }
}

/// Returns every identifier of a definition, in lower case.
pub(super) fn lowercase_identifiers(tokens: Tokens<'_>) -> BTreeSet<String> {
    tokens
        .filter(|token| token.is_identifier())
        .map(|token| token.unquoted().to_lowercase())
        .collect()
}

/// Sorts programs for creation: routines, then views, then triggers and events; each kind in the
/// order of the dump.
fn sort_for_creation(mut programs: Vec<DumpedProgram<'_>>) -> Vec<DumpedProgram<'_>> {
    programs.sort_by_key(|program| (program.parsed_create_statement.kind, program.index_in_dump));
    sort_views_by_dependency(programs, |program| {
        (program.parsed_create_statement.kind == ObjectKind::View).then(|| {
            ViewReferences::new(
                &program.parsed_create_statement.name.name,
                program.statement.tokens(),
            )
        })
    })
}

/// The name of a view, and the names of the tables and views that it may read.
pub(super) struct ViewReferences {
    name: String,
    referenced_names: BTreeSet<String>,
}

impl ViewReferences {
    /// Finds the tables and views that a view may read: every name after `FROM`, `JOIN`, a comma or
    /// an opening parenthesis there. Columns are rarely mistaken for views, because a dump always
    /// qualifies a column with its table.
    pub(super) fn new(name: &str, mut tokens: Tokens<'_>) -> Self {
        let mut referenced_names = BTreeSet::new();
        tokens.skip_past(&["FROM"]);
        loop {
            while tokens.consume_if_next(&["("]) {}
            if let Some(source) = sql::dump::meaning::ObjectName::parse(&mut tokens.clone()) {
                referenced_names.insert(source.name.to_lowercase());
            }
            if tokens
                .skip_past(&["FROM", "JOIN", "STRAIGHT_JOIN", ","])
                .is_none()
            {
                break;
            }
        }

        Self {
            name: name.to_lowercase(),
            referenced_names,
        }
    }
}

/// Moves each view after the views that it reads. `references` returns `None` for other programs.
pub(super) fn sort_views_by_dependency<T>(
    programs: Vec<T>,
    references: impl Fn(&T) -> Option<ViewReferences>,
) -> Vec<T> {
    let views: Vec<Option<ViewReferences>> = programs.iter().map(references).collect();
    let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, view) in views.iter().enumerate() {
        if let Some(view) = view {
            by_name.entry(&view.name).or_default().push(index);
        }
    }

    // Depth first: an index is pushed again, as finished, before its sources.
    let mut order = Vec::new();
    let mut is_visited = vec![false; views.len()];
    let mut stack: Vec<(usize, bool)> =
        (0..views.len()).rev().map(|index| (index, false)).collect();
    while let Some((index, is_finished)) = stack.pop() {
        if is_finished {
            order.push(index);
        } else if !std::mem::replace(&mut is_visited[index], true) {
            stack.push((index, true));
            let sources = views[index].iter().flat_map(|view| &view.referenced_names);
            let indexes = sources
                .filter_map(|source| by_name.get(source.as_str()))
                .flatten();
            stack.extend(indexes.map(|source| (*source, false)));
        }
    }

    let mut programs: Vec<Option<T>> = programs.into_iter().map(Some).collect();
    order
        .into_iter()
        .filter_map(|index| programs[index].take())
        .collect()
}

/// Removes the views and triggers that cannot be created in a staging database, because they depend
/// on an object that exists only in the live database.
fn keep_programs_creatable_in_staging<'a>(
    programs: Vec<DumpedProgram<'a>>,
    inventory: &DumpInventory,
    survey: &PreRestoreState,
) -> Vec<DumpedProgram<'a>> {
    let mut outside_names: BTreeSet<String> = BTreeSet::new();
    let databases: BTreeMap<&str, &RestoredDatabase> = programs
        .iter()
        .map(|it| (it.database.name_on_cluster.as_str(), it.database))
        .collect();
    for database in databases
        .into_values()
        .filter(|database| !database.is_replaced_entirely)
    {
        let live = survey
            .databases
            .get(&database.name_on_cluster)
            .into_iter()
            .flatten();
        let staying = live.filter(|(key, _)| !database.replaces_object(key, inventory));
        outside_names.extend(staying.map(|(key, _)| key.name.to_lowercase()));
    }

    let mut can_be_tested =
        |program: &DumpedProgram<'_>| match &program.parsed_create_statement.trigger_table {
            Some(table) => program
                .database
                .replaces_object(&ObjectKey::table(&table.name), inventory),
            None if program.parsed_create_statement.kind != ObjectKind::View => true,
            None if program
                .identifiers_in_definition()
                .is_disjoint(&outside_names) =>
            {
                true
            }
            None => {
                outside_names.insert(program.parsed_create_statement.name.name.to_lowercase());
                false
            }
        };
    programs
        .into_iter()
        .filter(|program| can_be_tested(program))
        .collect()
}
