//! The notes in which the plan of a restore describes its effect.

use std::collections::BTreeSet;

use model::backup::catalog::QualifiedName;
use sql::dump::effects::find_named_databases;
use sql::dump::inventory::{DumpedAccountFormat, ObjectKey};
use sql::dump::meaning::{Account, ObjectKind, StatementMeaning};
use sql::dump::tokens::decode_text;

use super::inert_copy::edits_to_detach;
use super::job::{RestoreInputs, RestoreJob};
use super::rewrite::is_server_setting;
use super::scope::RestoredDatabase;
use super::survey::LiveDatabaseObjects;
use crate::engine::decision::Note;

/// The maximum length of a list of names in the restore plan. It also limits how many databases the
/// plan describes.
const MAX_LISTED_NAMES: usize = 12;

impl RestoreInputs {
    /// The definers of the views and programs that are restored.
    pub(super) fn definers(&self) -> BTreeSet<&Account> {
        self.inventory
            .non_row_statements
            .iter()
            .filter_map(|(statement, _)| match &statement.meaning {
                StatementMeaning::Create(creation) => {
                    let database = self
                        .scope
                        .find_database(statement.database_of(&creation.name))?;
                    let key = ObjectKey::new(creation.kind, &creation.name.name);
                    creation
                        .definer_and_clause_span
                        .as_ref()
                        .filter(|_| database.replaces_object(&key, &self.inventory))
                }
                _ => None,
            })
            .map(|(definer, _)| definer)
            .collect()
    }

    /// Returns the sentences that describe the restore to the user: one for each database, then
    /// those about accounts and settings.
    #[must_use]
    pub fn plan_notes(&self, job: &RestoreJob) -> Vec<Note> {
        let databases = &self.scope.databases;
        let mut notes: Vec<Note> = databases
            .iter()
            .take(MAX_LISTED_NAMES)
            .map(|it| Note::data(self.describe_database(it)))
            .collect();
        if let Some(more) = databases
            .get(MAX_LISTED_NAMES..)
            .filter(|more| !more.is_empty())
        {
            let replaced = more
                .iter()
                .filter(|it| it.is_replaced_entirely && it.exists_on_cluster)
                .count();
            notes.push(Note::data(format!(
                "Of {} more databases, {replaced} are replaced as a whole.",
                more.len()
            )));
        }

        let copies = databases.iter().filter(|it| it.is_copy());
        let mut warnings = Vec::from_iter(self.later_time_note.clone());
        warnings.extend(copies.flat_map(|it| self.copy_notes(it)));
        warnings.extend(self.inventory.first_uncommitted_change.iter().map(|at| {
            format!(
                "The file never commits its changes from {at} on, and may be cut short. The \
                 restore commits them; the mariadb client would roll them back."
            )
        }));
        warnings.extend(self.masked_emojis_note());
        warnings.extend(self.account_notes(job));
        warnings.extend(self.substitution_notes());
        warnings.extend(self.skipped_statements_note());
        warnings.extend(self.unselected_statements_note());
        warnings.extend((self.inventory.archive.iter()).flat_map(|it| it.notes.clone()));
        warnings.extend(self.inventory.skipped_notices.note());
        notes.extend(warnings.into_iter().map(Note::warning));

        let settings: BTreeSet<&str> = job
            .temporary_settings
            .iter()
            .map(|it| it.name.as_str())
            .collect();
        let changed = format_sentence_with_list("Changed for the time of the restore", settings);
        notes.extend(changed.map(Note::detail));
        notes
    }

    /// Whether the restore replaces or drops any object of the cluster.
    #[must_use]
    pub(crate) fn replaces_anything(&self) -> bool {
        self.scope
            .databases
            .iter()
            .any(|database| !self.objects_to_replace_or_drop(database).is_empty())
    }

    /// Tells how long the swap of a staged restore makes clients wait.
    #[must_use]
    pub(crate) fn swap_pause_note(&self, is_galera: bool) -> String {
        /// Each rename is synced to disk, so the rate depends on the volume and on its load.
        const RENAMES_PER_SECOND: [usize; 2] = [1000, 150];

        let objects = self.scope.databases.iter().flat_map(|database| {
            let incoming = database.objects_to_create(&self.inventory).into_iter();
            incoming.chain(self.objects_to_replace_or_drop(database))
        });
        let renames = objects.filter(|key| key.kind == ObjectKind::Table).count();
        let who = if is_galera {
            "all writers of the cluster"
        } else {
            "clients of these tables"
        };
        match RENAMES_PER_SECOND.map(|rate| renames.div_ceil(rate)) {
            [_, 0 | 1] => format!("During the swap, {who} wait about 1 s."),
            [least, most] => format!(
                "During the swap, {who} wait about {least} to {most} s, or longer on a busy \
                 server: it renames {renames} tables at once. With -D or --table, it renames \
                 fewer."
            ),
        }
    }

    pub(super) fn objects_to_replace_or_drop(
        &self,
        database: &RestoredDatabase,
    ) -> BTreeSet<ObjectKey> {
        let empty = LiveDatabaseObjects::new();
        let live = self
            .pre_restore_state
            .databases
            .get(&database.name_on_cluster)
            .unwrap_or(&empty);
        database.objects_to_replace_or_drop(&self.inventory, live)
    }

    fn describe_database(&self, database: &RestoredDatabase) -> String {
        let mut subject = database.name_on_cluster.clone();
        if database.name_in_dump != database.name_on_cluster {
            subject = format!("{subject} ({} in the backup)", database.name_in_dump);
        }
        if self.inventory.has_only_database_names && database.is_replaced_entirely {
            return format!(
                "The restore replaces {subject} as a whole, and drops there what the backup lacks."
            );
        }

        let incoming = database.objects_to_create(&self.inventory);
        let mut outgoing = self.objects_to_replace_or_drop(database);
        // The rows of `mysql.proc` may bring them back.
        outgoing.retain(|key| {
            !self.inventory.has_routine_rows || !key.kind.is_routine() || incoming.contains(key)
        });
        let parts = [
            (
                "replaces",
                format_list(incoming.intersection(&outgoing).map(describe_object)),
            ),
            (
                "drops",
                format_list(outgoing.difference(&incoming).map(describe_object)),
            ),
            (
                "creates",
                format_list(incoming.difference(&outgoing).map(describe_object)),
            ),
            (
                "changes",
                format_list(
                    database
                        .selected_objects(&self.inventory)
                        .filter(|(key, object)| {
                            let table = &object.table_details;
                            database.kept_objects.contains(key)
                                && (table.insert_bytes > 0 || table.is_altered)
                        })
                        .map(|it| describe_object(it.0)),
                ),
            ),
        ];
        let parts: Vec<String> = parts
            .into_iter()
            .filter_map(|(verb, objects)| Some(format!("{verb} {}", objects?)))
            .collect();

        let extent = match (database.exists_on_cluster, database.is_replaced_entirely) {
            (false, _) => "is new",
            (true, true) => "is replaced as a whole",
            (true, false)
                if self.inventory.first_statement_with_unknown_target.is_some()
                    && database.selected_tables.is_empty() =>
            {
                "may change in other ways, too"
            }
            (true, false) => "keeps all else",
        };
        match &parts[..] {
            [] => format!("{subject} {extent}."),
            _ => format!(
                "In {subject}, the restore {}. The database {extent}.",
                parts.join("; ")
            ),
        }
    }

    fn copy_notes(&self, copy: &RestoredDatabase) -> Vec<String> {
        let created = copy.objects_to_create(&self.inventory);
        let events = created.iter().filter(|it| it.kind == ObjectKind::Event);
        let detached = self
            .inventory
            .non_row_statements
            .iter()
            .filter_map(|(statement, _)| {
                let table = match &statement.meaning {
                    StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
                        &creation.name
                    }
                    StatementMeaning::AlterTable(table) => table,
                    _ => return None,
                };
                let is_copied = statement.database_of(table) == copy.name_in_dump
                    && created.contains(&ObjectKey::table(&table.name));
                (is_copied && !edits_to_detach(statement, table, copy, &self.inventory).is_empty())
                    .then_some(&table.name)
            });
        [
            format_sentence_with_list(
                "Events that are disabled in the copy",
                events.map(|it| &it.name),
            ),
            format_sentence_with_list(
                "Tables whose foreign keys to other databases are not copied",
                BTreeSet::from_iter(detached),
            ),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn masked_emojis_note(&self) -> Option<String> {
        let tables = self.scope.databases.iter().flat_map(|database| {
            database
                .objects_to_create(&self.inventory)
                .into_iter()
                .filter(|key| {
                    self.inventory
                        .object(&database.name_in_dump, key)
                        .is_some_and(|it| it.table_details.enum_columns.lacks_values())
                })
                .map(|key| format!("{}.{}", database.name_in_dump, key.name))
        });
        Some(format!(
            "In {}, the file has ? for emojis in an ENUM or SET. Those of the rows are added to the list, so they sort \
             and appear last. The file lacks their position, a default and unused ones: set those with ALTER TABLE afterwards, \
             while no foreign key uses the column.",
            format_list(tables)?
        ))
    }

    fn substitution_notes(&self) -> Vec<String> {
        let substitutions = &self.read_options.substitutions;
        let collations = substitutions
            .collations
            .iter()
            .map(|(name, other)| format!("{name} by {other}"));
        let mut notes = Vec::from_iter(format_sentence_with_list(
            "Collations that are replaced",
            collations,
        ));
        if let Some(collation) = substitutions.default_collation() {
            notes.extend(format_sentence_with_list(
                &format!("{collation} becomes the default of"),
                &substitutions.recollated_databases,
            ));
        }
        notes.extend(substitutions.database_collations.iter().map(|(database, collation)| {
            format!("{collation}, the collation of its tables, becomes the default of {database}: its routines and triggers require that.")
        }));
        notes.extend(substitutions.utf8mb4_collations.iter().map(|(database, collation)| {
            format!("In the programs of {database}, utf8mb4 keeps the collation of its tables, {collation}.")
        }));
        let converted = (substitutions.converted_tables.iter()).flat_map(|(database, tables)| {
            tables.iter().map(|it| QualifiedName::new(database, it))
        });
        notes.extend(super::engines::conversion_note(converted));
        let spellings = substitutions.table_spellings.values().flatten();
        notes.extend(format_sentence_with_list(
            "Views or programs spell tables in another case, which counts on this server. Corrected",
            spellings.map(|(wrong, right)| format!("{wrong} to {right}")),
        ));
        if substitutions.spells_out_utf8mb3 {
            notes.push("utf8 stays utf8mb3, although it means utf8mb4 on this server.".to_owned());
        }
        notes.extend(substitutions.keeps_utf8mb3_collation.then(|| {
            "NVARCHAR and utf8mb3 in programs keep their collation, utf8mb3_general_ci.".to_owned()
        }));
        notes.extend(substitutions.relaxes_grouping.then(|| "Programs lose MySQL's mode ONLY_FULL_GROUP_BY, in which MariaDB rejects more statements than MySQL.".to_owned()));
        if substitutions.renames_numbered_keys {
            notes.push("Foreign keys named 1, 2 and so on become TABLE_ibfk_1 and so on: this server requires unique names.".to_owned());
        }
        if let Some((missing, stand_in)) = &substitutions.definers {
            let names = self.scope.format_target_database_names();
            let beginning = format!(
                "The account {stand_in}, without a login and with all privileges on {names}, replaces the missing definers"
            );
            notes.extend(format_sentence_with_list(&beginning, missing));
        }
        notes
    }

    fn account_notes(&self, job: &RestoreJob) -> Vec<String> {
        let is_missing = |account: &Account| {
            !self.pre_restore_state.has_account(account)
                && !job.accounts_to_create.contains(account)
        };
        let missing_accounts = |is_foreign: bool| {
            let accounts = self.inventory.accounts.iter();
            let accounts = accounts.filter(move |(it, form)| {
                is_missing(it) && (**form == DumpedAccountFormat::LegacyUserTableRow) == is_foreign
            });
            accounts.map(|(account, _)| account)
        };

        let definers = self.definers();
        let is_renamed = self.scope.databases.iter().any(RestoredDatabase::is_copy);

        [
            format_sentence_with_list(
                "Accounts that are created",
                job.accounts_to_create
                    .iter()
                    .filter(|account| Some(*account) != job.stand_in_definer()),
            ),
            format_sentence_with_list(
                "Accounts that keep their password, and get their grants of the backup",
                &job.accounts_to_grant,
            ),
            format_sentence_with_list(
                "Missing accounts, which --accounts would create",
                missing_accounts(false),
            ),
            format_sentence_with_list(
                "Missing accounts of another server version, to be created by hand",
                missing_accounts(true),
            ),
            format_sentence_with_list(
                "Missing definers, without which their views and programs fail",
                self.missing_definers(job),
            ),
            format_sentence_with_list(
                "Definers whose views and programs work only with privileges on the new name",
                definers.iter().filter(|definer| {
                    is_renamed
                        && definer.user != "root"
                        && Some(**definer) != job.stand_in_definer()
                }),
            ),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn unselected_statements_note(&self) -> Option<String> {
        let is_restored = |name: &str| self.scope.find_database(name).is_some();
        let skipped = self
            .inventory
            .unclassified_statements()
            .filter(|it| !self.scope.runs_unclassified_in(&it.database))
            .filter(|it| {
                is_restored(&it.database)
                    || find_named_databases(it)
                        .iter()
                        .any(|name| is_restored(name))
            });
        format_sentence_with_list(
            "Skipped, because it may also change what is not selected",
            skipped.map(|it| it.location.to_string()),
        )
    }

    fn skipped_statements_note(&self) -> Option<String> {
        let mut skipped = BTreeSet::new();
        for (statement, _) in &self.inventory.non_row_statements {
            match &statement.meaning {
                StatementMeaning::Administration => {
                    let words: Vec<_> = statement
                        .tokens()
                        .take(2)
                        .map(|it| decode_text(it.bytes))
                        .collect();
                    skipped.insert(words.join(" ").to_uppercase());
                }
                StatementMeaning::Set(assignments) => {
                    let variables = assignments
                        .iter()
                        .map(|it| &it.variable)
                        .filter(|it| is_server_setting(it));
                    skipped.extend(variables.map(|variable| format!("SET {}", variable.name())));
                }
                _ => {}
            }
        }

        format_sentence_with_list(
            "Skipped, because it would change the server or its replication",
            skipped,
        )
    }
}

/// Formats a database object for a message. A table is shown by its name alone, and any other
/// object with its kind.
fn describe_object(key: &ObjectKey) -> String {
    match key.kind {
        ObjectKind::Table => key.name.clone(),
        kind => format!("{} {}", kind.keyword().to_lowercase(), key.name),
    }
}

pub(super) fn format_sentence_with_list(
    beginning: &str,
    items: impl IntoIterator<Item = impl ToString>,
) -> Option<String> {
    Some(format!("{beginning}: {}.", format_list(items)?))
}

/// Joins `items` with commas, or returns `None` if there are none. Control characters are replaced,
/// because the names come from a file and must not affect the terminal.
fn format_list(items: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    let mut items = items.into_iter();
    let shown: Vec<String> = items
        .by_ref()
        .take(MAX_LISTED_NAMES)
        .map(|item| item.to_string())
        .collect();
    let shown = shown.join(", ").replace(char::is_control, "?");
    match items.count() {
        0 => Some(shown).filter(|shown| !shown.is_empty()),
        more => Some(format!("{shown} and {more} more")),
    }
}
