//! A restore into the databases in use, for a dump or a cluster that allows no staging.
//!
//! The servers are read-only meanwhile. The databases are saved to a local file before each load,
//! and an abort loads the first of these files again.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::galera::stop_record::ClusterStopRecord;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::action_results::{ActionResults, PreRestoreDump};
use crate::decide::operation::plan::memo::Memo;
use crate::decide::operation::plan::staged_restore::RestoreStepResult;
use crate::decide::operation::plan::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::decide::operation::plan::{Decision, StartedStep, Step, StepId};
use crate::decide::operation::procedure::undo::plan_revert;
use crate::decide::operation::procedure::{OperationSummary, PreflightQuery, Procedure};
use crate::decide::pod_loss::may_have_writing_probe;
use crate::decide::restore::affected_tables::AffectedTables;
use crate::decide::restore::job::{RestoreInputs, RestoreJob, StagingObstacle};
use crate::model::backup::{BackupFileInfo, join_database_names};
use crate::model::cluster::member_lookup::responding_server;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Why;
use crate::model::names::Ordinal;

use super::{RestoreRequest, describe_backup, server_to_load_into};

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
    plan_notes: Vec<String>,
    #[serde(default)]
    #[serde(rename = "remarks")]
    closing_remarks: Vec<String>,
    pub databases: Vec<String>,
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
    pub(super) fn new(
        request: &RestoreRequest,
        situation: &RestoreInputs,
        job: RestoreJob,
        reason: &StagingObstacle,
        snapshot: &Snapshot,
    ) -> Self {
        let can_block_writes = situation.pre_restore_state.limited_account.is_none();
        // A probe that writes would restart the server during the load.
        let stops_privileged_writers = can_block_writes
            && currently_writable_servers(snapshot).next().is_some()
            && currently_writable_servers(snapshot).all(|it| {
                !has_read_only_transactions(snapshot, it) && !may_have_writing_probe(snapshot, it)
            });
        let mut tables = AffectedTables::default();
        for database in &job.scope.databases {
            if let Some(live) = situation
                .pre_restore_state
                .databases
                .get(&database.name_on_cluster)
            {
                tables.add(database, &situation.inventory, live);
            }
        }

        let mut plan_notes = situation.plan_notes(&job);
        let at_risk = tables.unsafe_beside_writers().into_iter();
        let at_risk = Vec::from_iter(at_risk.map(|(database, name)| format!("{database}.{name}")));
        let tolerates_writers = at_risk.is_empty() && !tables.dropped.is_empty();
        if !at_risk.is_empty() {
            plan_notes.push(format!(
                "The file changes or deletes rows of {}, also those that a client adds during the load.",
                join_database_names(&Vec::from_iter(at_risk.iter().map(String::as_str)))
            ));
        }
        plan_notes.extend([
            format!("It is loaded in place, because {reason}. Nothing is tried first, not even the foreign keys of tables that stay. If the server rejects a statement, the saved databases are loaded again, unless that would lose something."),
            if stops_privileged_writers {
                "Stop your applications first, if you can: until the end they cannot write to any database. \
                 All sessions are ended before and after the load, and so is one that blocks it for 5 s."
            } else if can_block_writes {
                "Stop your applications first, if you can: until the end they cannot write to any database, and a session that is \
             proven to block the load for 5 s is ended. \
             Root can still write; if it does, the restore may fail, or the file may overwrite its rows."
            } else if tolerates_writers {
                "Stop your applications first, if you can: the account may not make the server read-only. \
                 Sessions that write during the save are ended, and writes during the load can make it fail."
            } else {
                "Stop your applications first: the account may not make the server read-only, and the file may overwrite what they write."
            }
            .to_owned(),
        ]);

        Self {
            dump_path: job.dump_path.clone(),
            dump_file_info: job.dump.clone(),
            databases: job
                .scope
                .databases
                .iter()
                .map(|database| database.name_on_cluster.clone())
                .collect(),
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

    /// The step that reloads the contents that the databases had before the restore.
    fn load_pre_restore_dump_step(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        saved: &PreRestoreDump,
    ) -> Step {
        let file = self.pre_restore_dump_path.clone();
        let exceptions = self.loss_of_revert();
        let description = (
            format!("load {file} on {}", snapshot.pod_name(ordinal)),
            format!(": the databases as they were before{exceptions}"),
        );
        let added = self
            .databases
            .iter()
            .filter(|name| !saved.databases.contains(name));

        let action = Action::LoadDump {
            ordinal,
            file,
            dump_file_info: saved.file_info.clone(),
            databases: saved.databases.clone(),
            databases_to_drop: added.cloned().collect(),
        };
        Step::new(StepId::LoadSavedData, description, action)
    }

    /// What the databases had, and the saved file lacks.
    fn unsaved_parts(&self) -> Option<String> {
        let omissions = &self.pre_restore_dump.as_ref()?.omissions;
        (!omissions.is_empty()).then(|| omissions.join("; "))
    }

    fn loss_of_revert(&self) -> String {
        self.unsaved_parts()
            .map_or_else(String::new, |parts| format!("; this loses {parts}"))
    }

    fn later_write_remarks(&self) -> Vec<String> {
        let files = self.files_with_writes_during_load.iter();
        files
            .map(|file| format!("If clients wrote after the load began, that is in {file}."))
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
        !self.has_load_begun && (is_galera || !self.stays_writable && !self.tolerates_writers)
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
        let mut databases = self.job.iter().flat_map(|job| &job.scope.databases);
        databases.all(|database| database.is_replaced_entirely)
    }

    /// Lists the databases, for use in a sentence.
    #[must_use]
    pub fn format_database_names(&self) -> String {
        join_database_names(
            &self
                .databases
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>(),
        )
    }

    /// The servers that accepted writes before the restore, and are read-only now.
    pub fn servers_still_read_only(&self, snapshot: &Snapshot) -> Vec<Ordinal> {
        servers_to_make_writable(snapshot, self).collect()
    }

    /// Whether a load has begun and has been neither completed nor reverted.
    pub const fn is_partly_loaded(&self) -> bool {
        self.has_load_begun && !self.is_backup_loaded && !self.is_reverted_by_abort
    }

    /// The step that dumps the databases to a file, if clients may have written to them since a load
    /// began. `is_writable` says whether any server currently accepts writes.
    fn save_client_writes_step(&self, target: Ordinal, is_writable: bool) -> Option<Step> {
        (self.has_load_begun && (self.may_have_unsaved_client_writes || is_writable)).then(|| {
            let databases = self.databases.clone();
            let file = format!(
                "{}.{}",
                self.pre_restore_dump_path,
                self.files_with_writes_during_load.len() + 2
            );
            let description = format!(
                "save what clients may have written to {} since the load began to {file}",
                self.format_database_names()
            );
            Step {
                skips_confirmation: true,
                ..Step::new(
                    StepId::SaveLaterWrites,
                    description,
                    Action::DumpDatabases {
                        ordinal: target,
                        databases,
                        file,
                    },
                )
            }
        })
    }
}

fn currently_writable_servers(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
    snapshot.expected_ordinals().filter(|ordinal| {
        responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    })
}

fn has_read_only_transactions(snapshot: &Snapshot, member: Ordinal) -> bool {
    responding_server(snapshot, member).is_some_and(|it| it.client_access.tx_read_only)
}

impl Procedure for InPlaceRestore {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if self.rejection_error.is_none() {
            return decide_in_place_restore(snapshot, self);
        }

        let mut decision = decide_loading_saved_databases(snapshot, self);
        if let Decision::Proceed(plan) = &mut decision {
            for step in &mut plan.steps {
                step.skips_confirmation = true;
            }
        }
        Ok(decision)
    }

    fn failure_message(&self) -> Option<String> {
        let rejection = self.rejection_error.as_ref()?;
        if !self.has_load_begun {
            return Some(format!("{rejection}; no data was changed"));
        }
        let later_writes = self.files_with_writes_during_load.iter();
        let later_writes: String = later_writes
            .map(|file| format!(". If clients wrote during the load, that is in {file}"))
            .collect();
        Some(format!(
            "the server rejects the backup: {rejection}; the restore of {} was reverted, and clients can write again. \
             If earlier statements have changed accounts or other databases, that stays{later_writes}",
            self.format_database_names()
        ))
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        OperationSummary::new(format!(
            "Restored {} on {} from {}.",
            self.format_database_names(),
            snapshot.target.name,
            describe_backup(&self.backup_source_name, &self.backup_time)
        ))
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        begun_steps: &[StartedStep],
    ) -> Decision {
        // mariadb-operator is resumed last.
        match decide_loading_saved_databases(snapshot, self) {
            Decision::Done => plan_revert(snapshot, memo, begun_steps),
            decision => decision,
        }
    }

    /// The steps that make the servers writable again. Empty while the databases may be only partly
    /// loaded.
    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> Vec<Step> {
        if self.is_partly_loaded() {
            Vec::new()
        } else {
            allow_writes_step(snapshot, servers_to_make_writable(snapshot, self))
                .into_iter()
                .collect()
        }
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> Option<String> {
        read_only_warning(snapshot, self)
    }

    fn interrupts_writes(&self) -> bool {
        true
    }

    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        match self.originally_writable_servers.first() {
            Some(ordinal) => vec![PreflightQuery::BlockingStatements(*ordinal)],
            None => Vec::new(),
        }
    }

    /// Tells the user which files hold the contents that the databases had before the restore.
    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        default_summary: OperationSummary,
    ) -> OperationSummary {
        let summary = match self.unsaved_parts().filter(|_| self.has_load_begun) {
            Some(parts) => OperationSummary::new(format!(
                "The restore of {} was reverted, except for {parts}.",
                snapshot.target.name
            )),
            None => default_summary,
        };
        summary
            .with_remarks(&self.later_write_remarks())
            .with_remarks(&self.closing_remarks)
    }

    fn final_remarks(&self, _snapshot: &Snapshot) -> Vec<String> {
        let mut lines = Vec::new();
        if self
            .pre_restore_dump
            .as_ref()
            .is_some_and(|saved| saved.file_info.is_some())
        {
            lines.push(format!(
                "What was replaced is in {}, which `restore` accepts as well.",
                self.pre_restore_dump_path
            ));
        }
        lines.extend(
            self.unsaved_parts()
                .map(|parts| format!("That file lacks {parts}.")),
        );
        lines.extend(self.later_write_remarks());
        lines.extend(self.closing_remarks.iter().cloned());
        lines
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        if matches!(step.action, Action::LoadDump { .. }) {
            self.is_first_load = !self.has_load_begun;
            self.has_load_begun = true;
            self.may_have_unsaved_client_writes = true;
            self.is_backup_loaded = false;
            self.is_rolled_back_for_retry = false;
        }
        // Either the servers have been writable since the load began, or they are about to be.
        if matches!(step.action, Action::SetReadOnly { .. }) {
            self.may_have_unsaved_client_writes |= self.has_load_begun;
        }
    }

    fn forget_failures(&mut self) {
        // What was saved before the interruption may be outdated.
        self.may_have_unsaved_client_writes = self.has_load_begun;
        self.pre_restore_dump.take_if(|_| !self.has_load_begun);
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, aborting: bool) {
        if let Some(RestoreStepResult::SaveOutdated(reason)) = &results.restore_step_result {
            return self.record_outdated_save(reason);
        }
        if let Some(RestoreStepResult::StatementRejected(error)) = &results.restore_step_result {
            self.rejection_error = Some(error.clone());
            return;
        }

        let aborting = aborting || self.rejection_error.is_some();
        match action {
            Action::DumpDatabases { file, .. } if *file == self.pre_restore_dump_path => {
                self.pre_restore_dump.clone_from(&results.pre_restore_dump);
            }
            Action::DumpDatabases { file, .. } => {
                self.may_have_unsaved_client_writes = false;
                if results
                    .pre_restore_dump
                    .as_ref()
                    .is_some_and(|saved| saved.file_info.is_some())
                {
                    self.files_with_writes_during_load.push(file.clone());
                }
            }
            Action::LoadDump { file, .. } if *file == self.pre_restore_dump_path && !aborting => {
                self.is_rolled_back_for_retry = true;
            }
            Action::LoadDump { .. } => {
                (self.is_backup_loaded, self.is_reverted_by_abort) = (!aborting, aborting);
                if let Some(RestoreStepResult::Done(remarks)) = &results.restore_step_result {
                    self.closing_remarks.clone_from(remarks);
                }
            }
            _ => {}
        }
    }
}

fn decide_in_place_restore(snapshot: &Snapshot, restore: &InPlaceRestore) -> Result<Decision, Why> {
    if restore.is_backup_loaded {
        return Ok(decide_making_servers_writable(snapshot, restore));
    }
    if let Some(wait) = wait_for_unresponsive_server(snapshot, restore) {
        return Ok(wait);
    }

    let target = server_to_load_into(snapshot).map_err(|failure| Why::Failed(failure.message))?;
    let make_read_only = block_writes_step(snapshot, restore);
    // If clients have been able to write since, the saved data is outdated. But once the databases
    // may be incomplete, it is the only complete copy.
    let is_saved =
        restore.pre_restore_dump.is_some() && (restore.has_load_begun || make_read_only.is_none());
    let save_writes = restore.save_client_writes_step(target, make_read_only.is_some());

    let mut steps: Vec<Step> = make_read_only.into_iter().chain(save_writes).collect();
    let names = restore.format_database_names();
    if !is_saved {
        let databases = restore.databases.clone();
        let file = restore.pre_restore_dump_path.clone();
        let description = format!("save {names}, as they are now, to {file}");
        steps.push(Step::new(
            StepId::SaveDatabases,
            description,
            Action::DumpDatabases {
                ordinal: target,
                databases,
                file,
            },
        ));
    }

    if let Some(saved) = &restore.pre_restore_dump
        && restore.has_load_begun
        && !restore.is_rolled_back_for_retry
        && !restore.can_repeat_partial_load()
    {
        steps.push(Step {
            skips_confirmation: saved.omissions.is_empty(),
            ..restore.load_pre_restore_dump_step(snapshot, target, saved)
        });
    }

    let description = format!(
        "load {} into {names} on {}",
        describe_backup(&restore.backup_source_name, &restore.backup_time),
        snapshot.pod_name(target)
    );
    let file = restore.dump_path.clone();
    let dump_file_info = Some(restore.dump_file_info.clone());
    let databases = restore.databases.clone();
    steps.push(Step::new(
        StepId::LoadBackup,
        description,
        Action::LoadDump {
            ordinal: target,
            file,
            dump_file_info,
            databases,
            databases_to_drop: Vec::new(),
        },
    ));

    steps.extend(allow_writes_step(
        snapshot,
        restore.originally_writable_servers.iter().copied(),
    ));
    Ok(Decision::take_with_notes(steps, restore.plan_notes.clone()))
}

/// Decides the next step in reverting an in-place restore. If the databases were changed, their
/// saved contents are reloaded.
fn decide_loading_saved_databases(snapshot: &Snapshot, restore: &InPlaceRestore) -> Decision {
    let Some(saved) = restore
        .pre_restore_dump
        .as_ref()
        .filter(|_| restore.has_load_begun && !restore.is_reverted_by_abort)
    else {
        return decide_making_servers_writable(snapshot, restore);
    };

    if let Some(wait) = wait_for_unresponsive_server(snapshot, restore) {
        return wait;
    }
    let target = match server_to_load_into(snapshot) {
        Ok(target) => target,
        Err(failure) => return wait_decision(failure.message, CONVERGENCE_TIMEOUT),
    };

    let make_read_only = block_writes_step(snapshot, restore);
    let save_writes = restore.save_client_writes_step(target, make_read_only.is_some());
    let mut steps: Vec<Step> = make_read_only.into_iter().chain(save_writes).collect();
    steps.push(restore.load_pre_restore_dump_step(snapshot, target, saved));
    steps.extend(allow_writes_step(
        snapshot,
        restore.originally_writable_servers.iter().copied(),
    ));
    Decision::take(steps)
}

fn read_only_warning(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<String> {
    if restore.is_partly_loaded() {
        let writable_now: Vec<Ordinal> = currently_writable_servers(snapshot).collect();
        let clients = join_pod_names(snapshot, &writable_now).map_or_else(
            || {
                if restore.stays_writable {
                    "clients can write whenever the server runs"
                } else {
                    "clients cannot write unless a server restarts"
                }
                .to_owned()
            },
            |pod_names| format!("{pod_names} accepts writes"),
        );
        return Some(format!(
            "the databases may be incomplete, and {clients}: `operation resume` completes the restore, and `operation abort` loads {} again{}",
            restore.pre_restore_dump_path,
            restore.loss_of_revert()
        ));
    }

    let read_only_pods = snapshot.pod_names(servers_to_make_writable(snapshot, restore));
    (!read_only_pods.is_empty()).then(|| {
        format!(
            "{} was not seen to be writable again: `operation {}` makes it so",
            read_only_pods.join(", "),
            if restore.is_backup_loaded {
                "resume"
            } else {
                "abort"
            }
        )
    })
}

/// Decides the next step in making the servers writable again after an in-place restore. Responding
/// servers come first, and then it waits for the others. It must wait because a hung server may
/// still be read-only, unlike a restarted one.
fn decide_making_servers_writable(snapshot: &Snapshot, restore: &InPlaceRestore) -> Decision {
    match allow_writes_step(snapshot, servers_to_make_writable(snapshot, restore)) {
        None => wait_for_unresponsive_server(snapshot, restore).unwrap_or(Decision::Done),
        Some(step) => Decision::take(vec![step]),
    }
}

/// Decides to wait if a server that was writable before the restore does not respond, because it
/// may still be read-only.
fn wait_for_unresponsive_server(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<Decision> {
    let ordinal = restore
        .originally_writable_servers
        .iter()
        .find(|ordinal| responding_server(snapshot, **ordinal).is_none())?;
    Some(wait_decision(
        format!("{} does not respond", snapshot.pod_name(*ordinal)),
        CONVERGENCE_TIMEOUT,
    ))
}

/// The servers that accepted writes before the restore, and are read-only now.
fn servers_to_make_writable(
    snapshot: &Snapshot,
    restore: &InPlaceRestore,
) -> impl Iterator<Item = Ordinal> {
    restore
        .originally_writable_servers
        .iter()
        .copied()
        .filter(|ordinal| {
            responding_server(snapshot, *ordinal).is_some_and(|server| server.read_only)
                || restore.stops_privileged_writers
                    && has_read_only_transactions(snapshot, *ordinal)
        })
}

fn block_writes_step(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<Step> {
    let ordinals: Vec<Ordinal> = currently_writable_servers(snapshot)
        .filter(|ordinal| restore.originally_writable_servers.contains(ordinal))
        .collect();
    let pods = join_pod_names(snapshot, &ordinals)?;

    let description = (
        format!("make {pods} read-only"),
        ", so that no write is lost",
    );
    Some(Step::new(
        StepId::BlockWrites,
        description,
        Action::SetReadOnly {
            ordinals,
            read_only: true,
        },
    ))
}

fn allow_writes_step(snapshot: &Snapshot, ordinals: impl Iterator<Item = Ordinal>) -> Option<Step> {
    let ordinals: Vec<Ordinal> = ordinals.collect();
    let description = format!(
        "make {} writable again",
        join_pod_names(snapshot, &ordinals)?
    );
    Some(Step::new(
        StepId::AllowWrites,
        description,
        Action::SetReadOnly {
            ordinals,
            read_only: false,
        },
    ))
}

fn join_pod_names(snapshot: &Snapshot, ordinals: &[Ordinal]) -> Option<String> {
    let pods = snapshot.pod_names(ordinals.iter());
    (!pods.is_empty()).then(|| pods.join(", "))
}
