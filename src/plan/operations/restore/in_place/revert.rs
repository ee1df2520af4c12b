//! How much of the saved databases a revert loads.

use std::collections::BTreeMap;

use model::backup::join_database_names;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::ObjectKind;
use sql::quote::{shell_quote, shell_quote_if_needed};

use crate::engine::decision::staged_restore::Reach;
use crate::operations::restore::logical::job::RestoreInputs;
use crate::operations::restore::logical::scope::RestoredDatabase;
use crate::operations::restore::logical::survey::LiveDatabaseObjects;

use super::InPlaceRestore;

/// What has become of the saved objects that a revert would leave alone.
#[derive(Debug, PartialEq, Eq)]
pub enum SparedObjects {
    Exist,
    /// Holds a remark for the user.
    SomeDropped(String),
    /// Some have gone with their database, or cannot be spared after all. Holds the reach that
    /// includes them, or `None` for all objects.
    MustBeLoaded(Option<Reach>),
}

impl InPlaceRestore {
    /// Limits `revert` to what the load can have changed. `live` has the objects of each of its databases.
    pub fn confine_revert(
        &self,
        revert: &mut RestoreInputs,
        live: &BTreeMap<String, LiveDatabaseObjects>,
        cluster: &str,
    ) -> SparedObjects {
        let (saved, is_complete) = (&*revert.inventory, self.can_revert_without_loss());
        // A limited account may have been unable to read the definitions that the reach follows.
        let reach = self
            .reach
            .as_ref()
            .filter(|_| is_complete || !self.stays_writable);
        let (Some(reach), Some(first)) = (reach.and_then(|it| it.extended_by(saved)), &self.job)
        else {
            return SparedObjects::Exist;
        };
        if self.planned_at.is_some() && revert.pre_restore_state.created_at > self.planned_at {
            return SparedObjects::MustBeLoaded(None);
        }
        revert.scope.confine_revert(&first.scope, &reach);

        let (mut dropped, mut needed) = (Vec::new(), Vec::new());
        for database in &revert.scope.databases {
            let live = &live[&database.name_on_cluster];
            if !is_complete && reaches_unsaved_view(database, saved, live) {
                return SparedObjects::MustBeLoaded(None);
            }
            for key in spared_objects(database, saved).filter(|it| !live.contains_key(it)) {
                if live.is_empty() {
                    needed.push(Reach::all_of(&database.name_on_cluster));
                } else if is_needed_by_load(key, saved) {
                    needed.push(key.name.clone());
                }
                dropped.push((
                    key.kind,
                    format!("{}.{}", database.name_on_cluster, key.name),
                ));
            }
        }
        if !needed.is_empty() {
            return SparedObjects::MustBeLoaded(reach.widened_to(&needed));
        }
        if dropped.is_empty() {
            return SparedObjects::Exist;
        }
        SparedObjects::SomeDropped(self.describe_dropped(&dropped, cluster))
    }

    fn describe_dropped(&self, dropped: &[(ObjectKind, String)], cluster: &str) -> String {
        let names = join_database_names(&Vec::from_iter(dropped.iter().map(|it| it.1.as_str())));
        let file = shell_quote(&self.pre_restore_dump_path);
        let tables = dropped
            .iter()
            .filter(|it| matches!(it.0, ObjectKind::Table | ObjectKind::View));
        let tables = Vec::from_iter(tables.map(|it| shell_quote(&it.1))).join(" --table ");
        let advice = if tables.is_empty() {
            format!("take the definition from {file}")
        } else {
            let source = Vec::from_iter(
                self.saved_dump_arguments()
                    .into_iter()
                    .map(shell_quote_if_needed),
            )
            .join(" ");
            let arguments = format!("restore {cluster} {source} --table {tables}");
            format!("run `kubectl mariadb {arguments}`")
        };
        format!(
            "Not brought back: {names}, which another session has dropped or renamed. If that was a mistake, {advice}."
        )
    }
}

fn spared_objects<'a>(
    database: &'a RestoredDatabase,
    saved: &'a DumpInventory,
) -> impl Iterator<Item = &'a ObjectKey> {
    let objects = saved.databases[&database.name_in_dump].objects.iter();
    objects
        .filter(|(key, it)| {
            it.is_created
                && database.is_spared(key, it.trigger_table.as_ref())
                && !database.is_view_placeholder(key, saved)
        })
        .map(|it| it.0)
}

/// As a sequence is by `DO SETVAL`, which runs in any case.
fn is_needed_by_load(key: &ObjectKey, saved: &DumpInventory) -> bool {
    saved
        .unclassified_statements()
        .flat_map(|it| it.tokens())
        .any(|it| it.unquoted() == key.name)
}

/// The load may have written through such a view, to tables that are not known.
fn reaches_unsaved_view(
    database: &RestoredDatabase,
    saved: &DumpInventory,
    live: &LiveDatabaseObjects,
) -> bool {
    let is_saved = |key| {
        saved
            .object(&database.name_in_dump, key)
            .is_some_and(|it| it.is_created)
    };
    live.keys()
        .any(|key| key.kind == ObjectKind::View && !database.is_spared(key, None) && !is_saved(key))
}
