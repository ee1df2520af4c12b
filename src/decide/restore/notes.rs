//! What the plan of a restore tells about its effect.

use std::collections::BTreeSet;

use crate::model::dump::inventory::{AccountForm, ObjectKey};
use crate::model::dump::meaning::{Account, Meaning, ObjectKind};
use crate::model::dump::tokens::decode;

use super::job::{RestoreJob, Situation};
use super::rewrite::is_server_setting;
use super::scope::RestoredDatabase;
use super::survey::LiveDatabase;

/// So many names of a list are shown, and so many databases.
const MAX_LISTED: usize = 12;

impl Situation {
    /// One sentence for each database, and those about accounts and settings.
    #[must_use]
    pub fn notes(&self, job: &RestoreJob) -> Vec<String> {
        let databases = &self.scope.databases;
        let mut notes: Vec<String> = databases
            .iter()
            .take(MAX_LISTED)
            .map(|it| self.describe(it))
            .collect();
        if let Some(more) = databases.get(MAX_LISTED..).filter(|more| !more.is_empty()) {
            let replaced = more.iter().filter(|it| it.is_replaced && it.exists).count();
            notes.push(format!(
                "Of {} more databases, {replaced} are replaced as a whole.",
                more.len()
            ));
        }

        notes.extend(self.account_notes(job));
        notes.extend(self.skipped_note());
        let settings: BTreeSet<&str> = job.settings.iter().map(|it| it.name.as_str()).collect();
        notes.extend(sentence("Changed for the time of the restore", settings));
        notes
    }

    /// Whether anything of the cluster is replaced or dropped.
    #[must_use]
    pub fn replaces_anything(&self) -> bool {
        self.scope
            .databases
            .iter()
            .any(|database| !self.outgoing(database).is_empty())
    }

    fn outgoing(&self, database: &RestoredDatabase) -> BTreeSet<ObjectKey> {
        let empty = LiveDatabase::new();
        let live = self
            .survey
            .databases
            .get(&database.target)
            .unwrap_or(&empty);
        database.outgoing(&self.inventory, live)
    }

    fn describe(&self, database: &RestoredDatabase) -> String {
        let mut subject = database.target.clone();
        if database.source != database.target {
            subject = format!("{subject} ({} in the backup)", database.source);
        }
        if self.inventory.is_forecast && database.is_replaced {
            return format!(
                "The restore replaces {subject} as a whole, and drops there what the backup lacks."
            );
        }

        let incoming = database.incoming(&self.inventory);
        let outgoing = self.outgoing(database);
        let parts = [
            (
                "replaces",
                list(incoming.intersection(&outgoing).map(describe_object)),
            ),
            (
                "drops",
                list(outgoing.difference(&incoming).map(describe_object)),
            ),
            (
                "creates",
                list(incoming.difference(&outgoing).map(describe_object)),
            ),
            (
                "changes",
                list(database.appended(&self.inventory).map(describe_object)),
            ),
        ];
        let parts: Vec<String> = parts
            .into_iter()
            .filter_map(|(verb, objects)| Some(format!("{verb} {}", objects?)))
            .collect();

        let extent = match (database.exists, database.is_replaced) {
            (false, _) => "is new",
            (true, true) => "is replaced as a whole",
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

    fn account_notes(&self, job: &RestoreJob) -> Vec<String> {
        let is_missing = |account: &Account| {
            !self.survey.has_account(account) && !job.accounts.contains(account)
        };
        let missing = |is_foreign: bool| {
            let accounts = self.inventory.accounts.iter();
            let accounts = accounts.filter(move |(it, form)| {
                is_missing(it) && (**form == AccountForm::ForeignRow) == is_foreign
            });
            accounts.map(|(account, _)| account)
        };
        let definers: BTreeSet<&Account> = self
            .inventory
            .definitions
            .iter()
            .filter_map(|(statement, _)| match &statement.meaning {
                Meaning::Create(creation) => {
                    let database = self.scope.database(statement.database_of(&creation.name))?;
                    let key = ObjectKey::new(creation.kind, &creation.name.name);
                    creation
                        .definer
                        .as_ref()
                        .filter(|_| database.replaces(&key, &self.inventory))
                }
                _ => None,
            })
            .map(|(definer, _)| definer)
            .collect();
        let is_renamed = self.scope.databases.iter().any(|it| it.source != it.target);

        [
            sentence("Accounts that are created", &job.accounts),
            sentence(
                "Missing accounts, which --accounts would create",
                missing(false),
            ),
            sentence(
                "Missing accounts of another server version, to be created by hand",
                missing(true),
            ),
            sentence(
                "Missing definers, without which their views and programs fail",
                definers.iter().filter(|definer| is_missing(definer)),
            ),
            sentence(
                "Definers whose views and programs work only with privileges on the new name",
                definers
                    .iter()
                    .filter(|definer| is_renamed && definer.user != "root"),
            ),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn skipped_note(&self) -> Option<String> {
        let mut skipped = BTreeSet::new();
        for (statement, _) in &self.inventory.definitions {
            match &statement.meaning {
                Meaning::Administration => {
                    let words: Vec<_> = statement
                        .tokens()
                        .take(2)
                        .map(|it| decode(it.bytes))
                        .collect();
                    skipped.insert(words.join(" ").to_uppercase());
                }
                Meaning::Set(assignments) => {
                    let variables = assignments
                        .iter()
                        .map(|it| &it.variable)
                        .filter(|it| is_server_setting(it));
                    skipped.extend(variables.map(|variable| format!("SET {}", variable.name())));
                }
                _ => {}
            }
        }
        sentence(
            "Skipped, because it would change the server or its replication",
            skipped,
        )
    }
}

/// A table by its name, anything else with its kind.
fn describe_object(key: &ObjectKey) -> String {
    match key.kind {
        ObjectKind::Table => key.name.clone(),
        kind => format!("{} {}", kind.keyword().to_lowercase(), key.name),
    }
}

fn sentence(beginning: &str, items: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    Some(format!("{beginning}: {}.", list(items)?))
}

/// `None`: there are no items. Their names are from a file, and must not drive a terminal.
fn list(items: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    let mut items = items.into_iter();
    let shown: Vec<String> = items
        .by_ref()
        .take(MAX_LISTED)
        .map(|item| item.to_string())
        .collect();
    let shown = shown.join(", ").replace(char::is_control, "?");
    match items.count() {
        0 => Some(shown).filter(|shown| !shown.is_empty()),
        more => Some(format!("{shown} and {more} more")),
    }
}
