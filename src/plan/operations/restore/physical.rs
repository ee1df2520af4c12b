//! `restore --method physical`: the files of a backup replace the data directories of all servers,
//! which need not run.
//!
//! A temporary server verifies the backup while the cluster still serves. Every data directory is
//! archived before the first one is replaced, so no acknowledged row is lost. The cluster then
//! begins a new history: a new state UUID, or empty binary logs.

mod begin;
mod obstacle;
mod starting;
mod steps;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::manager;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::rules::backup::ARCHIVE_AHEAD;
use diagnose::volumes::data_volume::list_restore_pvcs_command;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile};

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::operation::goal::Goal;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::procedure::stop_all::{
    stop_servers_steps, wait_for_free_volume, wait_until_stopped,
};
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Outlook, Procedure, RestoreTraits, Traits, Wording,
    plugin_command,
};
use crate::operations::galera::abort::plan_bootstrap_abort;
use crate::operations::galera::bootstrap_sequence::check_changes_during_bootstrap;
use crate::operations::galera::progress::BootstrapProgress;
use crate::operations::galera::trial_start;

use crate::engine::decision::physical_restore::{
    PhysicalRestoreAction, RestorePoint, RestoreVolumes,
};
pub use begin::PhysicalRestoreRequest;
use starting::RolesBeforeRestore;

/// The last completed step of a physical restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum PhysicalRestorePhase {
    #[serde(rename = "nothing")]
    NotStarted,
    #[serde(rename = "staged")]
    BackupStaged,
    #[serde(rename = "reserved")]
    OldDataPvcsCreated,
    #[serde(rename = "read")]
    StateFilesRead,
    #[serde(rename = "archived")]
    OldDataArchived,
    #[serde(rename = "replaced")]
    DataReplaced,
    /// Servers may have started on the new data.
    #[serde(rename = "starting")]
    ServersStarting,
    #[serde(rename = "eventsEnabled")]
    ScheduledEventsEnabled,
    #[serde(rename = "released")]
    TemporaryPvcsDeleted,
}

/// What the journal stores about a physical restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PhysicalRestore {
    #[serde(rename = "point")]
    pub restore_point: RestorePoint,
    pub volumes: RestoreVolumes,
    roles: RolesBeforeRestore,
    /// The server whose current user accounts are copied into the restored data. `None` if no
    /// server responded. The data files are then the only way to tell whether the cluster uses
    /// Galera.
    #[serde(rename = "accounts")]
    server_to_copy_accounts_from: Option<Ordinal>,
    /// With mariadb-operator, the declared users that were known to have no account before the restore.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent_users: Vec<String>,
    #[serde(rename = "reached")]
    phase: PhysicalRestorePhase,
    /// How many times the old data has been archived. It is archived anew whenever servers may have
    /// changed it after the last time.
    #[serde(rename = "archives")]
    old_data_archive_count: u32,
    /// The server that had every transaction before the restore, if that is known.
    #[serde(rename = "newest")]
    most_advanced_server: Option<Ordinal>,
    /// The members whose first archive has what an earlier restore left incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    half_restored_members: Vec<Ordinal>,
    /// The progress of bootstrapping the Galera cluster on the restored data.
    #[serde(rename = "bootstrap")]
    pub bootstrap_progress: BootstrapProgress,
}

impl PhysicalRestore {
    /// Checks whether a physical restore can begin.
    ///
    /// # Errors
    /// Required information about the cluster could not be read.
    pub fn begin(
        request: &PhysicalRestoreRequest,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> Result<BeginDecision<Self>, Why> {
        let begin::PhysicalRestoreTarget {
            range: original_ordinal_range,
            volumes,
            roles,
            server_to_copy_accounts_from,
        } = match begin::examine_restore_target(request, snapshot, stop_record) {
            Ok(found) => found,
            Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
        };

        let restore_point = request.restore_point.clone();
        let most_advanced_server = roles.primary;
        let restore = Self {
            restore_point,
            volumes,
            roles,
            server_to_copy_accounts_from,
            absent_users: Vec::new(),
            phase: PhysicalRestorePhase::NotStarted,
            old_data_archive_count: 0,
            half_restored_members: Vec::new(),
            most_advanced_server,
            bootstrap_progress: BootstrapProgress::default(),
        };

        Ok(
            BeginDecision::begin_from_snapshot(snapshot, restore).map_memo(
                |memo| match stop_record {
                    Some(stopped) => Memo {
                        original_ordinal_range,
                        is_stop_record_current: false,
                        was_pvc_retention_delete: memo.was_pvc_retention_delete
                            || stopped.had_delete_on_scale_policy,
                        original_operator_settings: stopped.original_operator_settings.clone(),
                        ..memo
                    },
                    None => Memo {
                        original_ordinal_range,
                        ..memo
                    },
                },
            ),
        )
    }

    #[must_use]
    pub const fn is_galera(&self) -> bool {
        self.roles.is_galera
    }

    /// Whether the data directories may be partly replaced.
    #[must_use]
    pub(crate) fn may_be_partly_replaced(&self) -> bool {
        self.old_data_archive_count > 0 && self.phase < PhysicalRestorePhase::DataReplaced
    }

    /// Whether the restored data is in place, with its scheduled events still disabled.
    #[must_use]
    pub(crate) fn has_disabled_events(&self) -> bool {
        (PhysicalRestorePhase::DataReplaced..PhysicalRestorePhase::ScheduledEventsEnabled)
            .contains(&self.phase)
    }

    /// For a restore that is given up. Before the archive, the final remarks name this PVC.
    #[must_use]
    pub(crate) fn describe_staging_pvc(&self) -> Option<String> {
        (self.old_data_archive_count > 0 && self.phase < PhysicalRestorePhase::TemporaryPvcsDeleted)
            .then(|| {
                format!(
                    "PVC {}: has the unpacked backup; delete it when the cluster runs again",
                    self.volumes.staging_pvc_name()
                )
            })
    }

    /// The commands with which the user can restore the old data, or delete it.
    #[must_use]
    pub(crate) fn follow_up_commands(&self) -> Vec<NextCommand> {
        let split_words = |line: String| line.split(' ').map(str::to_owned).collect();

        if !self.half_restored_members.is_empty() {
            return vec![list_restore_pvcs_command()];
        }
        let mut next_commands = Vec::new();
        // Only the user knows which of several archives has the rows that matter.
        if self.old_data_archive_count > 1 {
            let list = |pvc| Verb::ListBackups.command(&format!("pvc/{pvc}"));
            return self.old_data_pvc_names().into_iter().map(list).collect();
        }
        if let Some(ordinal) = self.most_advanced_server {
            next_commands.push(NextCommand::from_words(split_words(format!(
                "restore {} --method physical --from {}",
                self.volumes.stateful_set,
                self.old_data_location(ordinal)
            ))));
        }
        next_commands.push(NextCommand::Kubectl(split_words(format!(
            "delete pvc {}",
            self.old_data_pvc_names().join(" ")
        ))));
        next_commands
    }

    fn old_data_location(&self, ordinal: Ordinal) -> String {
        format!(
            "pvc/{}/{}",
            self.volumes.old_data_pvc_name(ordinal),
            old_data_file_name(1)
        )
    }

    fn old_data_pvc_names(&self) -> Vec<String> {
        self.volumes
            .data_pvc_names
            .keys()
            .map(|ordinal| self.volumes.old_data_pvc_name(*ordinal))
            .collect()
    }

    fn record_state_files(&mut self, files: &BTreeMap<Ordinal, DataDirState>) {
        self.phase = PhysicalRestorePhase::StateFilesRead;
        if self.old_data_archive_count > 0 {
            return;
        }

        self.half_restored_members = files
            .iter()
            .filter(|(_, it)| it.is_half_restored)
            .map(|(member, _)| *member)
            .collect();
        if self.server_to_copy_accounts_from.is_none() {
            self.roles.is_galera |= files
                .values()
                .any(|disk| disk.grastate != StateFile::Absent);
            if let Some(disk) = files
                .values()
                .max_by_key(|disk| (disk.has_mysql_schema, disk.datadir.len()))
            {
                self.volumes.datadir.clone_from(&disk.datadir);
            }
        }

        if self.roles.is_galera {
            self.most_advanced_server = most_advanced_member(files);
        }
    }
}

/// The Galera member with the highest seqno. Returns `None` unless all members shut down cleanly
/// with the same state UUID.
fn most_advanced_member(files: &BTreeMap<Ordinal, DataDirState>) -> Option<Ordinal> {
    let position = |(ordinal, disk): (&Ordinal, &DataDirState)| {
        let state = disk
            .grastate
            .parsed()
            .filter(|_| disk.gvwstate == StateFile::Absent)?;
        Some((state.uuid, state.seqno?, Reverse(*ordinal)))
    };

    let positions: BTreeSet<(Uuid, u64, Reverse<Ordinal>)> =
        files.iter().map(position).collect::<Option<_>>()?;
    let first = positions.first()?;
    let last = positions.last()?;
    (first.0 == last.0).then_some(last.2.0)
}

/// The warning that binary log archiving by mariadb-operator will not work after the restore. The
/// log numbers restart at 1, and the operator silently skips numbers that it has already archived.
fn binlog_archive_warning(snapshot: &Snapshot) -> Option<String> {
    let archive = manager::point_in_time_recovery_name(snapshot)?;
    Some(format!(
        "Warning: mariadb-operator does not archive the new binary logs to PointInTimeRecovery {archive}, because their numbers begin \
         at 1 again. After the restore, begin a new archive as `kubectl mariadb explain {}` shows. --method logical keeps the archive working.",
        ARCHIVE_AHEAD.code
    ))
}

fn old_data_file_name(number: u32) -> String {
    if number == 1 {
        "data".to_owned()
    } else {
        format!("data-{number}")
    }
}

impl Procedure for PhysicalRestore {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        if let Some(decision) =
            check_changes_during_bootstrap(snapshot, memo, &self.bootstrap_progress)
        {
            return Ok(decision);
        }

        if self.phase >= PhysicalRestorePhase::ServersStarting {
            if let Some(refusal) = begin::wrong_datadir_refusal(snapshot, &self.volumes.datadir) {
                return Ok(Decision::Refuse(refusal));
            }
            return Ok(self
                .roles
                .decide_cluster_start(snapshot, memo, &self.bootstrap_progress)?
                .with_steps_appended(self.final_steps(snapshot, memo)));
        }

        if let Some(refusal) = trial_start::refuse_if_startup_test_failed(
            snapshot,
            self.bootstrap_progress.startup_test_result.as_ref(),
            Goal::Stop,
        ) {
            return Ok(Decision::Refuse(refusal));
        }
        let current = snapshot.ordinal_range();
        if let Some(refusal) = self
            .roles
            .primary_changed_refusal(snapshot)
            .filter(|_| current.replicas > 0 && self.old_data_archive_count == 0)
        {
            return Ok(Decision::Refuse(refusal));
        }

        // A Galera cluster that served does not start again without an election.
        let steps_until_stopped = [
            self.preparation_steps(snapshot, memo),
            stop_servers_steps(
                snapshot,
                &[snapshot.target_workload()],
                self.roles.is_galera && self.server_to_copy_accounts_from.is_some(),
            ),
        ]
        .concat();
        if steps_until_stopped.is_empty()
            && let Some(wait) = wait_until_stopped(snapshot, &[snapshot.target_workload()])
        {
            return Ok(wait);
        }

        let steps = [
            steps_until_stopped,
            self.data_replacement_steps(snapshot, memo),
            self.cluster_start_steps(snapshot, memo, current.with_replicas(0)),
            self.final_steps(snapshot, memo),
        ]
        .concat();
        let notes = self.plan_notes(snapshot).into_iter().map(Note::warning);
        Ok(Decision::take_with_notes(steps, notes.collect()))
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            restore: Some(RestoreTraits {
                source: &self.restore_point.backup_location,
                saved_data: "PVCs of this namespace",
                is_galera: self.is_galera(),
                is_swapping: false,
            }),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        let data = "All databases are replaced by those of the backup. Newer rows stay only in the archive.";
        Wording {
            data: (!outlook.is_aborting).then(|| data.to_owned()),
            ..Wording::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let snapshot = given_up.snapshot;
        let mut leftovers = Leftovers::default();
        let lines = &mut leftovers.state_lines;
        if self.may_be_partly_replaced() {
            let partial = "data directories: may be partly replaced, so start no server on them";
            lines.push(partial.to_owned());
        }
        if self.has_disabled_events() {
            let events = "scheduled events that were enabled in the backup: disabled, with \
                          originator 0 in SHOW EVENTS; for each, run ALTER DEFINER = ITS_DEFINER \
                          EVENT NAME ENABLE on one writable server";
            lines.push(events.to_owned());
        }
        lines.extend(self.final_remarks(snapshot));
        lines.extend(self.describe_staging_pvc());

        if self.may_be_partly_replaced() && given_up.is_same_data {
            let point = &self.restore_point;
            let members = given_up.memo.original_ordinal_range.replicas.to_string();
            let until = (point.replay_binlogs_until).map(|time| format!("--to-time={time}"));
            let mut words = vec!["restore", &snapshot.target.name, "--method", "physical"];
            words.extend(["--from", &point.backup_location, "--replicas", &members]);
            words.extend(until.as_deref());
            leftovers.start_commands = Some(vec![plugin_command(&words)]);
        }
        leftovers
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let message = format!(
            "{} is running with the data of {}.",
            snapshot.target.name,
            self.restore_point.restored_data_timestamp()
        );
        OperationSummary {
            message,
            next_commands: self.follow_up_commands(),
        }
    }

    /// Decides the next step of an abort. The abort also deletes the copies of the old data, which
    /// is safe because no data directory has been replaced yet.
    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        if let Some(wait) = wait_for_free_volume(snapshot) {
            return wait;
        }
        let is_restarting = started_steps
            .iter()
            .any(|step| step.action.old_and_new_ordinal_range().is_some())
            && snapshot.ordinal_range() == memo.original_ordinal_range;
        if let Some(decision) = self
            .roles
            .decide_restart_during_abort(snapshot)
            .filter(|_| is_restarting)
        {
            return decision;
        }

        let release = self.step_for_action(
            StepId::DeleteNewPvcs,
            "delete the PVCs that this restore has created",
            PhysicalRestoreAction::DeleteTemporaryPvcs {
                includes_old_data_pvcs: true,
            },
        );
        plan_bootstrap_abort(snapshot, memo, &self.bootstrap_progress, started_steps)
            .with_steps_appended(
                (self.phase < PhysicalRestorePhase::TemporaryPvcsDeleted).then_some(release),
            )
    }

    /// Tells the user where the old data is.
    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        if self.old_data_archive_count == 0 {
            return vec![format!(
                "This restore may have created the PVCs {}, {}.",
                self.volumes.staging_pvc_name(),
                self.old_data_pvc_names().join(", ")
            )];
        }

        let places: Vec<String> = self
            .volumes
            .data_pvc_names
            .keys()
            .map(|ordinal| self.old_data_location(*ordinal))
            .collect();
        let old_data_remark = match self.most_advanced_server {
            _ if !self.half_restored_members.is_empty() => format!(
                "Keep the PVCs named POD-before-TIME of an earlier restore, which was \
                 interrupted: they have the data from before it. The new archives are {}. The \
                 data of {} in them is incomplete; that of any other member may have newer rows.",
                places.join(", "),
                snapshot.pod_list(&self.half_restored_members)
            ),
            Some(newest) if self.phase < PhysicalRestorePhase::TemporaryPvcsDeleted => format!(
                "The old data is in {}. Keep it: it may be the only copy.",
                self.old_data_location(newest)
            ),
            Some(newest) => {
                format!(
                    "The old data is in {}. You can restore it, or delete the PVCs of all archives.",
                    self.old_data_location(newest)
                )
            }
            None => format!(
                "The old data is in {} until you delete these PVCs. It is not known which is the newest.",
                places.join(", ")
            ),
        };

        let mut lines = vec![old_data_remark];
        if self.old_data_archive_count > 1 {
            lines.push(format!(
        "Servers may have run during the restore: that state is in the files up to {} there.",
        old_data_file_name(self.old_data_archive_count)
    ));
        }
        if self.phase >= PhysicalRestorePhase::DataReplaced {
            lines.extend(binlog_archive_warning(snapshot));
        }
        lines
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        self.bootstrap_progress.record_step_start(step);
        if self.phase == PhysicalRestorePhase::DataReplaced
            && RolesBeforeRestore::is_start_servers_step(step)
        {
            self.phase = PhysicalRestorePhase::ServersStarting;
        }
    }

    fn forget_failures(&mut self) {
        self.bootstrap_progress.forget_failures();
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        self.bootstrap_progress
            .record_result(action, results, is_aborting);

        match action {
            Action::ReadDataDirectories { .. }
                if self.phase < PhysicalRestorePhase::ServersStarting =>
            {
                self.record_state_files(&results.data_directories);
            }
            Action::PhysicalRestoreStep { action, .. } => {
                self.old_data_archive_count += u32::from(matches!(
                    action,
                    PhysicalRestoreAction::ArchiveOldData { .. }
                ));
                self.phase = match action {
                    PhysicalRestoreAction::StageBackup { .. } => PhysicalRestorePhase::BackupStaged,
                    PhysicalRestoreAction::CreateOldDataPvcs { .. } => {
                        PhysicalRestorePhase::OldDataPvcsCreated
                    }
                    PhysicalRestoreAction::ArchiveOldData { .. } => {
                        PhysicalRestorePhase::OldDataArchived
                    }
                    PhysicalRestoreAction::ReplaceData { .. } => PhysicalRestorePhase::DataReplaced,
                    PhysicalRestoreAction::EnableScheduledEvents { .. } => {
                        PhysicalRestorePhase::ScheduledEventsEnabled
                    }
                    PhysicalRestoreAction::DeleteTemporaryPvcs { .. } => {
                        PhysicalRestorePhase::TemporaryPvcsDeleted
                    }
                };
            }
            _ => {}
        }
    }
}
