//! A restore into the databases in use, for a dump or a cluster that allows no staging.
//!
//! The servers are read-only meanwhile. The databases are saved to a local file before each load,
//! and an abort loads the first of these files again.

mod procedure;
pub mod revert;
mod steps;
pub mod writers;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use model::backup::{BackupFileInfo, join_database_names};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::Note;
use crate::engine::decision::action_results::PreRestoreDump;
use crate::engine::decision::staged_restore::Reach;
use crate::operations::restore::logical::affected_tables::AffectedTables;
use crate::operations::restore::logical::job::{RestoreInputs, RestoreJob, StagingObstacle};

use crate::operations::restore::RestoreRequest;

use self::steps::{currently_writable_servers, servers_to_make_writable};

/// How often the databases are saved in a row, if clients keep changing them.
const MAX_SAVES: u8 = 4;

/// The state of a restore that loads a dump directly into the live databases, as the journal stores
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InPlaceRestore {
    #[serde(rename = "file")]
    pub dump_path: String,
    #[serde(rename = "dump")]
    pub dump_file_info: BackupFileInfo,
    /// What the restore loads, and how. `None` in journals written by earlier releases, which could
    /// only load a whole backup made by this plugin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<RestoreJob>,
    /// The cluster that the backup was taken from, or the name of a dump made by another program.
    #[serde(rename = "source")]
    backup_source_name: String,
    /// When the backup was made. Empty if it is not known.
    #[serde(rename = "of")]
    backup_time: String,
    /// The notes to show with the plan. They are not serialized here, because the journal stores
    /// them as part of the plan.
    #[serde(skip)]
    plan_notes: Vec<Note>,
    #[serde(default)]
    #[serde(rename = "remarks")]
    closing_remarks: Vec<String>,
    pub databases: Vec<String>,
    /// `None` if a revert has to load all tables of these databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reach: Option<Reach>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    planned_at: Option<jiff::Timestamp>,
    #[serde(rename = "saveTo")]
    pub pre_restore_dump_path: String,
    /// The saved former contents of the databases. `None`: they have not been saved yet.
    #[serde(default)]
    #[serde(rename = "saved")]
    pub pre_restore_dump: Option<PreRestoreDump>,
    /// The servers that were writable when the restore began, and that it may make read-only.
    #[serde(rename = "writable")]
    pub originally_writable_servers: BTreeSet<Ordinal>,
    /// Whether the account may not make servers read-only, so that clients can always write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stays_writable: bool,
    /// Whether the restore also sets `tx_read_only`, because root may write despite `read_only`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stops_privileged_writers: bool,
    /// Whether the tables that the dump is known to change are dropped first, and then only filled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tolerates_writers: bool,
    /// Whether the load continues when other sessions write to the server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignores_writers: bool,
    /// Whether the dump uses a database before it drops it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    reads_dropped_database: bool,
    /// Whether a load has begun, so that the databases may be incomplete.
    #[serde(default)]
    #[serde(rename = "loading")]
    pub has_load_begun: bool,
    /// Whether the databases have been reset to their saved contents after a failed load, so that
    /// loading the backup can be retried.
    #[serde(default)]
    #[serde(rename = "isReset")]
    is_rolled_back_for_retry: bool,
    #[serde(default)]
    #[serde(rename = "loaded")]
    pub is_backup_loaded: bool,
    /// Whether an abort has put the saved contents of the databases back.
    #[serde(default)]
    #[serde(rename = "reverted")]
    pub is_reverted_by_abort: bool,
    /// Whether the databases were not saved since a load last began. Clients may have written to them,
    /// so they are saved before the next load.
    #[serde(default)]
    #[serde(rename = "written")]
    pub may_have_unsaved_client_writes: bool,
    /// The local files that hold what clients wrote while the databases were only partly loaded.
    #[serde(default)]
    #[serde(rename = "later")]
    pub files_with_writes_during_load: Vec<String>,
    /// Why the server rejected the dump, or why no load could begin. The restore then reverts itself.
    #[serde(default, rename = "rejection", skip_serializing_if = "Option::is_none")]
    rejection_error: Option<String>,
    /// Whether the databases were untouched when the current load began.
    #[serde(skip)]
    is_first_load: bool,
    /// How many saves of this run a client has outdated.
    #[serde(skip)]
    outdated_saves: u8,
}

impl InPlaceRestore {
    /// The arguments of `restore` that name the file with the saved databases.
    fn saved_dump_arguments(&self) -> Vec<&str> {
        let mut words = vec!["--from", &self.pre_restore_dump_path];
        if let Some(key) = self.job.as_ref().and_then(|job| job.key_source.as_ref()) {
            words.extend(["--decrypt-with", key]);
        }
        words
    }

    pub(super) fn new(
        request: &RestoreRequest,
        situation: &RestoreInputs,
        job: RestoreJob,
        reason: &StagingObstacle,
        snapshot: &Snapshot,
    ) -> Self {
        let can_block_writes = situation.pre_restore_state.limited_account.is_none();
        let stops_privileged_writers = situation.can_stop_privileged_writers(snapshot);
        let ignores_writers = situation.selection.ignores_writers;
        let mut tables = AffectedTables::default();
        for database in &job.scope.databases {
            if let Some(live) = situation
                .pre_restore_state
                .databases
                .get(&database.name_on_cluster)
            {
                tables.add(database, &situation.inventory, live);
                if !ignores_writers {
                    tables.add_unnamed(database, &situation.inventory, live);
                }
            }
        }

        let mut plan_notes = situation.plan_notes(&job);
        let at_risk = tables.unsafe_beside_writers().into_iter();
        let at_risk = Vec::from_iter(at_risk.map(|(database, name)| format!("{database}.{name}")));
        let tolerates_writers = at_risk.is_empty() && !tables.dropped.is_empty();
        if !at_risk.is_empty() {
            let effect = if ignores_writers {
                "What a client writes to them during the load can be lost"
            } else {
                "The load therefore stops if another session writes to the server"
            };
            plan_notes.push(Note::warning(format!(
                "The file may change or delete rows of {}. {effect}.",
                join_database_names(&Vec::from_iter(at_risk.iter().map(String::as_str)))
            )));
        }
        plan_notes.extend([
            Note::warning(format!("It is loaded in place, because {reason}. Nothing is tried first, not even the foreign keys of tables that stay. If the server rejects a statement, the saved databases are loaded again, unless that would lose something.")),
            Note::clients(if stops_privileged_writers {
                "Stop your applications first, if you can: until the end they cannot write to any database. \
                 All sessions are ended before and after the load, and so is one that blocks it for 5 s."
            } else if can_block_writes {
                "Stop your applications first, if you can: until the end they cannot write to any database, and a session that is \
             proven to block the load for 5 s is ended. \
             Root can still write; if it does, the restore may fail."
            } else if tolerates_writers {
                "Stop your applications first, if you can: the account may not make the server read-only. \
                 Sessions of these databases that wait to write during the save are ended, and writes during the load can make it fail."
            } else {
                "Stop your applications first: the account may not make the server read-only, and writes can make the load fail."
            }),
        ]);

        Self {
            dump_path: job.dump_path.clone(),
            dump_file_info: job.dump.clone(),
            databases: job
                .scope
                .databases
                .iter()
                .map(|database| database.name_on_cluster.clone())
                .chain(situation.other_named_databases())
                .collect(),
            reach: Reach::of_restore(situation),
            planned_at: Some(snapshot.taken_at),
            job: Some(job),
            backup_source_name: request.backup_source_name.clone(),
            backup_time: request.backup_time.clone(),
            plan_notes,
            closing_remarks: Vec::new(),
            pre_restore_dump_path: request.pre_restore_dump_path.clone(),
            pre_restore_dump: None,
            originally_writable_servers: currently_writable_servers(snapshot)
                .filter(|_| can_block_writes)
                .collect(),
            stays_writable: !can_block_writes,
            reads_dropped_database: situation
                .inventory
                .databases
                .values()
                .any(|it| it.is_used_before_drop),
            ignores_writers,
            tolerates_writers,
            stops_privileged_writers,
            has_load_begun: false,
            is_rolled_back_for_retry: false,
            is_backup_loaded: false,
            is_reverted_by_abort: false,
            may_have_unsaved_client_writes: false,
            files_with_writes_during_load: Vec::new(),
            rejection_error: None,
            is_first_load: false,
            outdated_saves: 0,
        }
    }

    /// What the databases had, and the saved file lacks.
    fn unsaved_parts(&self) -> Option<String> {
        let omissions = &self.pre_restore_dump.as_ref()?.omissions;
        (!omissions.is_empty()).then(|| omissions.join("; "))
    }

    fn loss_of_revert(&self) -> String {
        self.unsaved_parts()
            .map_or_else(String::new, |parts| format!("; this can lose {parts}"))
    }

    fn later_write_remarks(&self) -> Vec<String> {
        let files = self.files_with_writes_during_load.iter();
        files
            .map(|file| format!("If clients wrote after the load began, that is in {file}; `restore --into` loads it beside the database."))
            .collect()
    }

    /// Whether loading the saved file brings back all that the databases had.
    #[must_use]
    pub fn can_revert_without_loss(&self) -> bool {
        self.pre_restore_dump
            .as_ref()
            .is_some_and(|saved| saved.omissions.is_empty())
    }

    /// Whether the settings of the servers do not stop all clients, and the load is safe beside them.
    #[must_use]
    pub const fn should_lock_during_save(&self) -> bool {
        (self.stays_writable || self.outdated_saves > 0)
            && (self.tolerates_writers || self.has_load_begun)
    }

    /// Whether a client that overrides `tx_read_only` must be stopped before the first load.
    #[must_use]
    pub const fn should_watch_for_writers(&self, is_galera: bool) -> bool {
        !self.has_load_begun
            && !self.ignores_writers
            && (is_galera || !self.stays_writable && !self.tolerates_writers)
    }

    /// Whether the restore can save once more, or else end without having changed data.
    #[must_use]
    pub const fn can_handle_outdated_save(&self) -> bool {
        self.is_first_load || self.outdated_saves + 1 < MAX_SAVES
    }

    fn record_outdated_save(&mut self, reason: &str) {
        self.outdated_saves += 1;
        if self.is_first_load {
            self.has_load_begun = false;
            self.may_have_unsaved_client_writes = false;
            self.pre_restore_dump = None;
            let can_retry = self.tolerates_writers && self.outdated_saves < MAX_SAVES;
            self.rejection_error = (!can_retry).then(|| reason.to_owned());
        }
    }

    /// Whether a partial load can simply be repeated, which is the case if the dump replaces every
    /// database completely.
    fn can_repeat_partial_load(&self) -> bool {
        let replaces = |name: &String| {
            self.job.as_ref().is_none_or(|job| {
                job.scope
                    .restored_as(name)
                    .is_some_and(|it| it.is_replaced_entirely)
            })
        };
        !self.reads_dropped_database && self.databases.iter().all(replaces)
    }

    /// Lists the databases, for use in a sentence.
    #[must_use]
    pub(crate) fn format_database_names(&self) -> String {
        join_database_names(
            &self
                .databases
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>(),
        )
    }

    /// The servers that accepted writes before the restore, and are read-only now.
    pub(crate) fn servers_still_read_only(&self, snapshot: &Snapshot) -> Vec<Ordinal> {
        servers_to_make_writable(snapshot, self).collect()
    }

    /// Whether a load has begun and has been neither completed nor reverted.
    pub(crate) const fn is_partly_loaded(&self) -> bool {
        self.has_load_begun && !self.is_backup_loaded && !self.is_reverted_by_abort
    }
}
