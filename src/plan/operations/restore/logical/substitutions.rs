//! Adapts a dump from another host to the collations and accounts of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use diagnose::report::refusal::Refusal;
use diagnose::report::rules::restore::UNKNOWN_COLLATION;
use model::cluster::member_lookup::responding_server;
use model::cluster::programs::has_definer;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::dump::DumpStatement;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::{Account, ObjectKind, ObjectName, StatementMeaning};
use sql::dump::substitutions::{Substitutions, find_collations};

use super::job::{RestoreInputs, RestoreJob};
use super::portability::DefaultCollations;

impl RestoreInputs {
    fn is_loaded(&self, statement: &DumpStatement) -> bool {
        let is_selected = |kind, name: &ObjectName| {
            let (source, key) = (
                statement.database_of(name),
                ObjectKey::new(kind, &name.name),
            );
            let found = self
                .scope
                .find_database(source)
                .zip(self.inventory.object(source, &key));
            found.is_some_and(|(database, object)| database.is_selected(&key, object))
        };
        match &statement.meaning {
            StatementMeaning::Set(_) => true,
            StatementMeaning::Create(creation) => is_selected(creation.kind, &creation.name),
            StatementMeaning::AlterTable(table) => is_selected(ObjectKind::Table, table),
            StatementMeaning::CreateDatabase { name, .. }
            | StatementMeaning::AlterDatabase {
                name: Some(name), ..
            } => self.scope.find_database(name).is_some(),
            _ => self.scope.runs_unclassified_in(&statement.database),
        }
    }

    /// The collations that the server needs for the selected parts of the dump.
    #[must_use]
    pub fn collations(&self) -> BTreeSet<String> {
        let statements = self
            .inventory
            .non_row_statements
            .iter()
            .map(|(statement, _)| statement);
        let loaded = statements.filter(|statement| self.is_loaded(statement));
        loaded
            .flat_map(find_collations)
            .map(|(name, _)| name)
            .collect()
    }

    /// The definers that the cluster would lack after `job`.
    pub(super) fn missing_definers(&self, job: &RestoreJob) -> Vec<Account> {
        let accounts = &self.pre_restore_state.accounts | &job.accounts_to_create;
        let definers = self.definers().into_iter();
        definers
            .filter(|definer| !has_definer(&accounts, definer))
            .cloned()
            .collect()
    }

    /// The names of the restored databases that get routines or triggers, unless the dump gives them
    /// another default than `collation`.
    fn databases_with_programs_in(&self, collation: &str) -> Vec<String> {
        let statements = self
            .inventory
            .non_row_statements
            .iter()
            .map(|(statement, _)| statement);
        let with_other_default = BTreeSet::from_iter(statements.filter_map(|statement| {
            match &statement.meaning {
                StatementMeaning::CreateDatabase { name, .. } => find_collations(statement)
                    .iter()
                    .any(|(own, _)| own != collation)
                    .then_some(name),
                _ => None,
            }
        }));
        let databases = self.scope.databases.iter().filter(|database| {
            let mut kinds = database
                .selected_objects(&self.inventory)
                .map(|(key, _)| key.kind);
            database.selected_tables.is_empty()
                && !with_other_default.contains(&database.name_in_dump)
                && kinds.any(|kind| kind.is_routine() || kind == ObjectKind::Trigger)
        });
        databases
            .map(|database| database.name_on_cluster.clone())
            .collect()
    }

    /// Replaces the definers that would be missing after a load into `server`, and the `unknown`
    /// collations, each of which comes with the nearest one that the server has. `defaults` are given
    /// unless the dump is known to come from the same series.
    ///
    /// # Errors
    /// A collation has no substitute, or the user has not allowed one.
    pub fn substitute(
        &mut self,
        (snapshot, server): (&Snapshot, Ordinal),
        unknown: &BTreeMap<String, Option<String>>,
        defaults: Option<&DefaultCollations>,
    ) -> Result<(), Refusal> {
        let collations = BTreeMap::from_iter(
            unknown
                .iter()
                .filter_map(|(name, nearest)| Some((name.clone(), nearest.clone()?))),
        );
        if collations.len() < unknown.len()
            || !(unknown.is_empty() || self.selection.maps_collations)
        {
            let evidence = unknown.iter().map(|(name, nearest)| match nearest {
                Some(nearest) => format!("{name}: --map-collations uses {nearest}"),
                None => format!("{name}: no similar one is known; replace it in the file"),
            });
            let summary = "the dump uses a collation that this server lacks (error 1273)";
            return Err(Refusal::new(&UNKNOWN_COLLATION, summary).with_evidence(evidence));
        }

        let missing = self.missing_definers(&RestoreJob::new(self, snapshot, server));
        // Under the old name, it would be in the way of an account that the user creates later.
        let can_stand_in = !missing.is_empty() && self.pre_restore_state.limited_account.is_none();
        let definers = can_stand_in.then(|| {
            let user = format!("{}_definer", self.scope.databases[0].name_on_cluster);
            (
                missing,
                Account {
                    user,
                    host: "localhost".to_owned(),
                },
            )
        });

        let mut substitutions = Substitutions {
            collations,
            definers,
            ..Substitutions::default()
        };
        if let Some(defaults) = defaults {
            let version =
                responding_server(snapshot, server).map(|server| server.version.series_numbers());
            self.add_portability(&mut substitutions, defaults, version);
        }
        let inventory = Arc::get_mut(&mut self.inventory).expect("no job has the inventory yet");
        for (statement, _) in &mut inventory.non_row_statements {
            statement.substitute(&substitutions);
        }
        for (name, spellings) in &substitutions.table_spellings {
            let objects = inventory
                .databases
                .get_mut(name)
                .into_iter()
                .flat_map(|database| database.objects.values_mut());
            for table in objects.filter_map(|object| object.trigger_table.as_mut()) {
                *table = spellings.get(table).unwrap_or(table).clone();
            }
        }
        if let Some(collation) = substitutions.default_collation() {
            substitutions.recollated_databases = self.databases_with_programs_in(collation);
        }
        self.read_options.substitutions = substitutions;
        Ok(())
    }
}
