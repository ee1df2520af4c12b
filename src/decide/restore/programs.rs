//! The statements that create the views, routines, triggers and events of a dump.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::{Inventory, ObjectKey};
use crate::model::dump::meaning::{Creation, Meaning, ObjectKind};
use crate::model::dump::tokens::Tokens;
use crate::model::dump::{Sql, Statement, qualify, quote_name};

use super::rewrite::{Names, Rewrite, in_utf8, use_database};
use super::scope::{RestoredDatabase, Scope};
use super::script::SESSION_SETUP;
use super::survey::Survey;

pub use super::rewrite::Side;

/// The settings of a session that a server stores with a program.
const CONTEXT: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];

/// Two parts for the same session. The swap lies between them, and is kept short by the first.
pub struct ProgramScript {
    /// Replays the settings of the file, and notes those of each program in user variables.
    pub preparation: Vec<Sql>,
    pub triggers: Vec<Sql>,
    pub others: Vec<Sql>,
}

/// The last definition of a program in the file.
struct Program<'a> {
    statement: &'a Statement,
    creation: &'a Creation,
    database: &'a RestoredDatabase,
    /// Names its user variables.
    number: usize,
    /// The last `ALTER DATABASE` before it: a routine keeps the collation that its database had.
    database_options: Option<&'a Statement>,
}

impl ProgramScript {
    /// `survey`: what exists outside of the staging databases.
    #[must_use]
    pub fn new(scope: &Scope, inventory: &Inventory, survey: &Survey, side: Side) -> Self {
        let names = Names {
            scope,
            inventory,
            side,
        };
        let mut preparation = vec![Sql::from(SESSION_SETUP.to_owned())];
        let mut programs = BTreeMap::new();
        let mut options: BTreeMap<&str, &Statement> = BTreeMap::new();

        for (number, (statement, _)) in inventory.definitions.iter().enumerate() {
            match &statement.meaning {
                Meaning::Set(assignments) if !statement.tokens().any(|it| it.is("SELECT")) => {
                    let fixed = ["autocommit", "lock_wait_timeout"];
                    preparation.push(
                        Rewrite::of(statement)
                            .session_only(assignments, &fixed)
                            .finish(),
                    );
                }
                Meaning::AlterDatabase { name, .. } => {
                    options.insert(name.as_deref().unwrap_or(&statement.database), statement);
                }
                Meaning::Create(creation) if creation.kind != ObjectKind::Table => {
                    let source = statement.database_of(&creation.name);
                    let key = ObjectKey::new(creation.kind, &creation.name.name);
                    let is_created = inventory
                        .object(source, &key)
                        .is_some_and(|it| it.is_created);
                    let database = scope
                        .database(source)
                        .filter(|it| it.replaces(&key, inventory));
                    if let Some(database) = database.filter(|_| is_created) {
                        let program = Program {
                            statement,
                            creation,
                            database,
                            number,
                            database_options: options.get(source).copied(),
                        };
                        preparation.push(program.save_context());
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
        let mut programs = in_creation_order(programs.into_values().collect());
        if side == Side::Staging {
            programs = without_outside_dependencies(programs, inventory, survey);
        }

        let (triggers, others): (Vec<_>, Vec<_>) = programs
            .iter()
            .partition(|program| program.creation.kind == ObjectKind::Trigger);
        let create = |programs: Vec<&Program<'_>>| {
            let scripts = programs.into_iter().map(|program| {
                program.create(
                    names,
                    options.get(program.database.source.as_str()).copied(),
                )
            });
            scripts.flatten().collect()
        };
        Self {
            preparation,
            triggers: create(triggers),
            others: create(others),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.triggers.is_empty() && self.others.is_empty()
    }
}

impl Program<'_> {
    fn variable(&self, setting: &str) -> String {
        format!("@kubectl_mariadb_{}_{setting}", self.number)
    }

    fn save_context(&self) -> Sql {
        let assignments =
            CONTEXT.map(|setting| format!("{} = @@{setting}", self.variable(setting)));
        format!("SET {}", assignments.join(", ")).into()
    }

    /// `final_options`: the last `ALTER DATABASE` of its database in the file.
    fn create(&self, names: Names<'_>, final_options: Option<&Statement>) -> Vec<Sql> {
        let Self {
            statement,
            creation,
            ..
        } = self;
        let Some(database) = names.current(&self.database.source) else {
            return Vec::new();
        };
        let own_options = self.database_options.filter(|own| {
            self.database.tables.is_empty()
                && final_options.is_some_and(|last| last.text != own.text)
        });
        let alter = |options: &Statement| match &options.meaning {
            Meaning::AlterDatabase { span, .. } => {
                let name = format!("{} ", quote_name(&database));
                Some(Rewrite::of(options).replace(span.clone(), name).finish())
            }
            _ => None,
        };

        let context = CONTEXT.map(|setting| format!("{setting} = {}", self.variable(setting)));
        let mut script = vec![Sql::from(format!("SET {}", context.join(", ")))];
        script.extend(use_database(
            &names
                .current(&statement.database)
                .unwrap_or(database.clone()),
        ));
        script.extend(own_options.and_then(alter));

        let mut rewrite = Rewrite::of(statement).names(names);
        if names.side == Side::Staging {
            rewrite = rewrite.without_definer(creation);
        }
        rewrite = match creation.kind {
            // The server would store `OR REPLACE` as a part of it.
            ObjectKind::Trigger => {
                let name = qualify(&database, &creation.name.name);
                script.extend(in_utf8(format!("DROP TRIGGER IF EXISTS {name}")));
                rewrite
            }
            ObjectKind::Event if names.side == Side::Staging => {
                rewrite.disabled_event(creation).or_replace(creation)
            }
            // Unlike DROP and CREATE, this keeps the grants of a routine.
            _ => rewrite.or_replace(creation),
        };
        script.push(rewrite.finish());
        script.extend(own_options.and(final_options).and_then(alter));
        script
    }

    fn mentioned_names(&self) -> BTreeSet<String> {
        mentioned_names(self.statement.tokens())
    }
}

/// Every identifier of a definition, in lower case.
pub(super) fn mentioned_names(tokens: Tokens<'_>) -> BTreeSet<String> {
    tokens
        .filter(|token| token.is_identifier())
        .map(|token| token.unquoted().to_lowercase())
        .collect()
}

/// Routines, then views, then triggers and events; each kind in the order of the file.
fn in_creation_order(mut programs: Vec<Program<'_>>) -> Vec<Program<'_>> {
    programs.sort_by_key(|program| (program.creation.kind, program.number));
    sort_views(programs, |program| {
        (program.creation.kind == ObjectKind::View)
            .then(|| ViewReferences::new(&program.creation.name.name, program.statement.tokens()))
    })
}

/// The name of a view, and the names that may be those of its sources.
pub(super) struct ViewReferences {
    name: String,
    sources: BTreeSet<String>,
}

impl ViewReferences {
    /// A source follows `FROM`, `JOIN`, a comma or a parenthesis, and perhaps its database. A column
    /// with the name of another view rarely does, and always has a table before it in a dump.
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

/// Moves each view behind the views that it reads. `references` is `None` for other programs.
pub(super) fn sort_views<T>(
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

/// Leaves out what cannot be tried in a staging database, because it needs an object that the
/// cluster has and the file does not.
fn without_outside_dependencies<'a>(
    programs: Vec<Program<'a>>,
    inventory: &Inventory,
    survey: &Survey,
) -> Vec<Program<'a>> {
    let mut outside: BTreeSet<String> = BTreeSet::new();
    let databases: BTreeMap<&str, &RestoredDatabase> = programs
        .iter()
        .map(|it| (it.database.target.as_str(), it.database))
        .collect();
    for database in databases
        .into_values()
        .filter(|database| !database.is_replaced)
    {
        let live = survey.databases.get(&database.target).into_iter().flatten();
        let staying = live.filter(|(key, _)| !database.replaces(key, inventory));
        outside.extend(staying.map(|(key, _)| key.name.to_lowercase()));
    }

    let mut can_be_tried = |program: &Program<'_>| match &program.creation.table {
        Some(table) => program
            .database
            .replaces(&ObjectKey::table(&table.name), inventory),
        None if program.creation.kind != ObjectKind::View => true,
        None if program.mentioned_names().is_disjoint(&outside) => true,
        None => {
            outside.insert(program.creation.name.name.to_lowercase());
            false
        }
    };
    programs
        .into_iter()
        .filter(|program| can_be_tried(program))
        .collect()
}
