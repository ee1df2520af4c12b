//! Which clients a restore in place cannot stop, and whether its file is safe beside them.

use std::collections::BTreeSet;

use diagnose::report::advice::ADMINISTRATOR_HINT;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::restore::NO_TARGET;
use diagnose::volumes::pod_loss::may_have_writing_probe;
use model::cluster::snapshot::Snapshot;
use sql::dump::DumpLocation;

use crate::operations::restore::logical::affected_tables::AffectedTables;
use crate::operations::restore::logical::job::{RestoreInputs, RestoreJob};
use crate::operations::restore::logical::load_plan::LoadTask;
use crate::operations::restore::logical::script::{LiveObjects, LoadTaskTranslator};
use crate::operations::restore::logical::write_counts::WriteCounts;

use super::steps::{currently_writable_servers, has_read_only_transactions};

/// A statement that no rollback or lock covers, and the running clients that can write beside it.
#[derive(Clone, Debug)]
pub struct EndangeredClients {
    pub statement: DumpLocation,
    pub clients: Vec<String>,
}

impl RestoreInputs {
    /// A probe that writes would restart the server during the load.
    pub(super) fn can_stop_privileged_writers(&self, snapshot: &Snapshot) -> bool {
        self.pre_restore_state.limited_account.is_none()
            && currently_writable_servers(snapshot).next().is_some()
            && currently_writable_servers(snapshot).all(|it| {
                !has_read_only_transactions(snapshot, it) && !may_have_writing_probe(snapshot, it)
            })
    }

    /// The user whose clients can still write during a load in place.
    #[must_use]
    pub fn unstopped_user(&self, snapshot: &Snapshot) -> Option<&str> {
        let account = self.pre_restore_state.limited_account.as_ref();
        (!self.selection.ignores_writers && !self.can_stop_privileged_writers(snapshot))
            .then(|| account.map_or("root", |it| &it.user))
    }

    /// A translator like that of the load, for the databases as they are now.
    #[must_use]
    pub fn predict_translator(&self, job: &RestoreJob) -> LoadTaskTranslator {
        let (mut objects, mut tables) = (LiveObjects::default(), AffectedTables::default());
        for database in &job.scope.databases {
            if let Some(live) = self
                .pre_restore_state
                .databases
                .get(&database.name_on_cluster)
            {
                objects.add_database(database, &self.inventory, live);
                tables.add(database, &self.inventory, live);
            }
        }
        objects.remove_tables(&tables.dropped, BTreeSet::new());
        LoadTaskTranslator::new(job, &self.inventory, LoadTask::InPlace)
            .over(objects, Some(WriteCounts::default()))
    }
}

impl EndangeredClients {
    #[must_use]
    pub fn refusal(&self, inputs: &RestoreInputs) -> Refusal {
        let clients = self.clients.join(", ");
        let summary = format!(
            "{} could destroy what these clients write meanwhile: {clients}",
            self.statement
        );
        let is_limited = inputs.pre_restore_state.limited_account.is_some();
        let evidence = [
            "no lock or rollback covers that statement, and their writes cannot be turned off",
            "stop them first, or add --ignore-writers if they only use other tables",
        ];
        Refusal::new(&NO_TARGET, summary)
            .with_evidence(evidence.map(str::to_owned))
            .with_evidence(is_limited.then(|| format!("or {ADMINISTRATOR_HINT}")))
    }
}
