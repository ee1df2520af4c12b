//! The statements that create the views, routines, triggers and events of a dump.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::{DumpInventory, ObjectKey};
use crate::model::dump::meaning::{CreateStatement, ObjectKind, StatementMeaning};
use crate::model::dump::tokens::Tokens;
use crate::model::dump::{
    DumpStatement, OutgoingStatement, quote_name, quote_qualified_name, with_utf8_charset,
};

use super::rewrite::{DatabaseNameMap, StatementRewrite, use_database};
use super::scope::{RestoreScope, RestoredDatabase};
use super::script::LOAD_SESSION_SETUP_SQL;
use super::survey::PreRestoreState;

pub use super::rewrite::RestoreDestination;

/// The session variables that a server stores with each view, routine, trigger or event.
const PROGRAM_SESSION_SETTINGS: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];

/// The statements that create the views, routines, triggers and events of a dump. All must run in
/// one session. `preparation` runs before the restored tables are swapped in, to keep the swap
/// short.
pub struct ProgramScript {
    /// Statements that replay the dump's `SET` statements, and save in user variables the settings
    /// that each view, routine, trigger or event needs.
    pub preparation: Vec<OutgoingStatement>,
    pub triggers: Vec<OutgoingStatement>,
    pub other_programs: Vec<OutgoingStatement>,
}

/// The last definition of a view, routine, trigger or event in the dump.
struct DumpedProgram<'a> {
    statement: &'a DumpStatement,
    creation: &'a CreateStatement,
    database: &'a RestoredDatabase,
    /// The index of this definition in the dump. It makes the names of the user variables that hold
    /// its session settings unique.
    position: usize,
    /// The last `ALTER DATABASE` before this definition in the dump. It is needed because a routine
    /// keeps the collation that its database had when the routine was created.
    database_options: Option<&'a DumpStatement>,
}

impl ProgramScript {
    /// Builds the script for either the staging or the live databases, as `side` selects. `survey`
    /// lists the objects that already exist on the cluster.
    #[must_use]
    pub fn new(
        scope: &RestoreScope,
        inventory: &DumpInventory,
        survey: &PreRestoreState,
        side: RestoreDestination,
    ) -> Self {
        let names = DatabaseNameMap {
            scope,
            inventory,
            side,
        };
        let mut preparation = vec![OutgoingStatement::from(LOAD_SESSION_SETUP_SQL.to_owned())];
        let mut programs = BTreeMap::new();
        let mut options: BTreeMap<&str, &DumpStatement> = BTreeMap::new();

        for (position, (statement, _)) in inventory.definitions.iter().enumerate() {
            match &statement.meaning {
                StatementMeaning::Set(assignments)
                    if !statement.tokens().any(|it| it.is("SELECT")) =>
                {
                    let fixed_settings = ["autocommit", "lock_wait_timeout"];
                    preparation.push(
                        StatementRewrite::new(statement)
                            .neutralise_server_settings(assignments, &fixed_settings)
                            .finish(),
                    );
                }
                StatementMeaning::AlterDatabase { name, .. } => {
                    options.insert(name.as_deref().unwrap_or(&statement.database), statement);
                }
                StatementMeaning::Create(creation) if creation.kind != ObjectKind::Table => {
                    let source = statement.database_of(&creation.name);
                    let key = ObjectKey::new(creation.kind, &creation.name.name);
                    let is_created = inventory
                        .object(source, &key)
                        .is_some_and(|it| it.is_created);
                    let database = scope
                        .find_database(source)
                        .filter(|it| it.replaces_object(&key, inventory));
                    if let Some(database) = database.filter(|_| is_created) {
                        let program = DumpedProgram {
                            statement,
                            creation,
                            database,
                            position,
                            database_options: options.get(source).copied(),
                        };
                        preparation.push(program.save_settings_statement());
                        programs.insert((source, key), program);
                    }
                }
                _ => {}
            }
        }

        // Most files have many settings for their tables, and no programs.
        if programs.is_empty() {
            preparation.truncate(1);
        }
        let mut programs = sort_for_creation(programs.into_values().collect());
        if side == RestoreDestination::Staging {
            programs = without_dependents_of_live_objects(programs, inventory, survey);
        }

        let (triggers, other_programs): (Vec<_>, Vec<_>) = programs
            .iter()
            .partition(|program| program.creation.kind == ObjectKind::Trigger);
        let creation_script = |programs: Vec<&DumpedProgram<'_>>| {
            let scripts = programs.into_iter().map(|program| {
                program.create_statements(
                    names,
                    options.get(program.database.name_in_dump.as_str()).copied(),
                )
            });
            scripts.flatten().collect()
        };

        Self {
            preparation,
            triggers: creation_script(triggers),
            other_programs: creation_script(other_programs),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.triggers.is_empty() && self.other_programs.is_empty()
    }
}

impl DumpedProgram<'_> {
    fn user_variable(&self, setting: &str) -> String {
        format!("@kubectl_mariadb_{}_{setting}", self.position)
    }

    fn save_settings_statement(&self) -> OutgoingStatement {
        let assignments = PROGRAM_SESSION_SETTINGS
            .map(|setting| format!("{} = @@{setting}", self.user_variable(setting)));
        format!("SET {}", assignments.join(", ")).into()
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
            creation,
            ..
        } = self;
        let Some(database) = names.map_database(&self.database.name_in_dump) else {
            return Vec::new();
        };

        let own_options = self.database_options.filter(|own| {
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

        let context = PROGRAM_SESSION_SETTINGS
            .map(|setting| format!("{setting} = {}", self.user_variable(setting)));
        let mut script = vec![OutgoingStatement::from(format!(
            "SET {}",
            context.join(", ")
        ))];
        script.extend(use_database(
            &names
                .map_database(&statement.database)
                .unwrap_or(database.clone()),
        ));
        if let Some(alteration) = own_options.and_then(alter) {
            script.push(alteration);
        }

        let mut rewrite = StatementRewrite::new(statement).translate_names(names);
        if names.side == RestoreDestination::Staging {
            rewrite = rewrite.remove_definer(creation);
        }
        rewrite = match creation.kind {
            // The server would store `OR REPLACE` as a part of the trigger's definition.
            ObjectKind::Trigger => {
                let name = quote_qualified_name(&database, &creation.name.name);
                script.extend(with_utf8_charset(format!("DROP TRIGGER IF EXISTS {name}")));
                rewrite
            }
            ObjectKind::Event if names.side == RestoreDestination::Staging => rewrite
                .disable_event(creation)
                .with_or_replace_clause(creation),
            // Unlike DROP and CREATE, this keeps the grants of a routine.
            _ => rewrite.with_or_replace_clause(creation),
        };
        script.push(rewrite.finish());
        if let Some(alteration) = own_options.and(final_options).and_then(alter) {
            script.push(alteration);
        }

        script
    }

    fn mentioned_names(&self) -> BTreeSet<String> {
        mentioned_names(self.statement.tokens())
    }
}

/// Returns every identifier of a definition, in lower case.
pub(super) fn mentioned_names(tokens: Tokens<'_>) -> BTreeSet<String> {
    tokens
        .filter(|token| token.is_identifier())
        .map(|token| token.unquoted().to_lowercase())
        .collect()
}

/// Sorts programs for creation: routines, then views, then triggers and events; each kind in the
/// order of the dump.
fn sort_for_creation(mut programs: Vec<DumpedProgram<'_>>) -> Vec<DumpedProgram<'_>> {
    programs.sort_by_key(|program| (program.creation.kind, program.position));
    sort_views_by_dependency(programs, |program| {
        (program.creation.kind == ObjectKind::View)
            .then(|| ViewReferences::new(&program.creation.name.name, program.statement.tokens()))
    })
}

/// The name of a view, and the names of the tables and views that it may read.
pub(super) struct ViewReferences {
    name: String,
    sources: BTreeSet<String>,
}

impl ViewReferences {
    /// Finds the tables and views that a view may read: every name after `FROM`, `JOIN`, a comma or
    /// an opening parenthesis there. Columns are rarely mistaken for views, because a dump always
    /// qualifies a column with its table.
    pub(super) fn new(name: &str, mut tokens: Tokens<'_>) -> Self {
        let mut sources = BTreeSet::new();
        tokens.skip_past(&["FROM"]);
        loop {
            while tokens.accept(&["("]) {}
            if let Some(source) =
                crate::model::dump::meaning::ObjectName::parse(&mut tokens.clone())
            {
                sources.insert(source.name.to_lowercase());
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
            sources,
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
            let sources = views[index].iter().flat_map(|view| &view.sources);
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
fn without_dependents_of_live_objects<'a>(
    programs: Vec<DumpedProgram<'a>>,
    inventory: &DumpInventory,
    survey: &PreRestoreState,
) -> Vec<DumpedProgram<'a>> {
    let mut outside_names: BTreeSet<String> = BTreeSet::new();
    let databases: BTreeMap<&str, &RestoredDatabase> = programs
        .iter()
        .map(|it| (it.database.target.as_str(), it.database))
        .collect();
    for database in databases
        .into_values()
        .filter(|database| !database.is_replaced)
    {
        let live = survey.databases.get(&database.target).into_iter().flatten();
        let staying = live.filter(|(key, _)| !database.replaces_object(key, inventory));
        outside_names.extend(staying.map(|(key, _)| key.name.to_lowercase()));
    }

    let mut can_be_tested = |program: &DumpedProgram<'_>| match &program.creation.trigger_table {
        Some(table) => program
            .database
            .replaces_object(&ObjectKey::table(&table.name), inventory),
        None if program.creation.kind != ObjectKind::View => true,
        None if program.mentioned_names().is_disjoint(&outside_names) => true,
        None => {
            outside_names.insert(program.creation.name.name.to_lowercase());
            false
        }
    };
    programs
        .into_iter()
        .filter(|program| can_be_tested(program))
        .collect()
}
