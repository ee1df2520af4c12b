//! `restore --method physical`: the files of a backup replace the data directories of all servers,
//! which need not run.
//!
//! A temporary server verifies the backup while the cluster still serves. Every data directory is
//! archived before the first one is replaced, so no acknowledged row is lost. The cluster then
//! begins a new history: a new state UUID, or empty binary logs.

mod begin;
mod obstacle;
mod starting;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::finding::NextCommand;
use crate::decide::manager;
use crate::decide::operation::plan::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::decide::operation::stop_start::steps::{
    stop_servers_steps, wait_for_free_volume, wait_until_stopped,
};
use crate::decide::rules::backup::ARCHIVE_AHEAD;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Why;
use crate::model::kubernetes::ordinal_range::OrdinalRange;
use crate::model::names::Ordinal;
use crate::model::storage::disk::{DataDirState, StateFile};

use crate::decide::galera::stop_record::ClusterStopRecord;
use crate::decide::goal::Goal;
use crate::decide::operation::checks::gates::should_delete_pod;
use crate::decide::operation::checks::preflight::refuse_pending_pvc_deletion;
use crate::decide::operation::galera::abort::plan_bootstrap_abort;
use crate::decide::operation::galera::bootstrap_sequence::check_changes_during_bootstrap;
use crate::decide::operation::galera::progress::BootstrapProgress;
use crate::decide::operation::galera::trial_start;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::action_results::ActionResults;
use crate::decide::operation::plan::begin_decision::BeginDecision;
use crate::decide::operation::plan::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, StartedStep, Step, StepId, StepText};
use crate::decide::operation::procedure::{OperationSummary, Procedure};

use crate::decide::operation::plan::physical_restore::{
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
    volumes: RestoreVolumes,
    roles: RolesBeforeRestore,
    /// The server whose current user accounts are copied into the restored data. `None` if no
    /// server responded. The data files are then the only way to tell whether the cluster uses
    /// Galera.
    #[serde(rename = "accounts")]
    server_to_copy_accounts_from: Option<Ordinal>,
    #[serde(rename = "reached")]
    phase: PhysicalRestorePhase,
    /// How many times the old data has been archived. It is archived anew whenever servers may have
    /// changed it after the last time.
    #[serde(rename = "archives")]
    old_data_archive_count: u32,
    /// The server that had every transaction before the restore, if that is known.
    #[serde(rename = "newest")]
    most_advanced_server: Option<Ordinal>,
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
            phase: PhysicalRestorePhase::NotStarted,
            old_data_archive_count: 0,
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
    pub fn may_be_partly_replaced(&self) -> bool {
        self.old_data_archive_count > 0 && self.phase < PhysicalRestorePhase::DataReplaced
    }

    /// The commands with which the user can restore the old data, or delete it.
    #[must_use]
    pub fn follow_up_commands(&self) -> Vec<NextCommand> {
        let split_words = |line: String| line.split(' ').map(str::to_owned).collect();

        let mut next_commands = Vec::new();
        if let Some(ordinal) = self.most_advanced_server {
            next_commands.push(NextCommand::Plugin(split_words(format!(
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

    fn step_for_action(
        &self,
        id: StepId,
        description: impl Into<StepText>,
        action: PhysicalRestoreAction,
    ) -> Step {
        Step::new(
            id,
            description,
            Action::PhysicalRestoreStep {
                volumes: Box::new(self.volumes.clone()),
                action,
            },
        )
    }

    /// Returns the steps of a physical restore that run before the servers are stopped. An abort
    /// undoes them.
    fn preparation_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
        let mut steps = Vec::new();
        if self.phase < PhysicalRestorePhase::BackupStaged {
            if self.roles.is_galera
                && memo.original_ordinal_range.replicas > 1
                && self.bootstrap_progress.startup_test_result.is_none()
                && !manager::operator_handles_bootstrap(snapshot)
            {
                steps.extend(trial_start::startup_test_step_if_required(
                    snapshot,
                    memo,
                    memo.original_ordinal_range.first,
                    std::iter::empty(),
                ));
            }

            let RestorePoint {
                backup_location,
                backup,
                replay_binlogs_until,
            } = &self.restore_point;
            let binlog_clause = replay_binlogs_until.map_or_else(String::new, |until| {
                format!(", apply the binary logs from {} to {until}", backup.as_of())
            });
            let description = (
                format!(
                    "restore {backup_location} to the new PVC {}{binlog_clause}",
                    self.volumes.staging_pvc_name()
                ),
                ", and check that a server starts on it",
            );
            steps.push(self.step_for_action(
                StepId::StageBackup,
                description,
                PhysicalRestoreAction::StageBackup {
                    restore_point: Box::new(self.restore_point.clone()),
                    server_to_copy_accounts_from: self.server_to_copy_accounts_from,
                },
            ));
        }

        if self.phase < PhysicalRestorePhase::OldDataPvcsCreated {
            steps.push(self.step_for_action(
                StepId::CreateOldDataPvcs,
                (
                    "create a PVC for the old data of each server",
                    format!(": {}", self.old_data_pvc_names().join(", ")),
                ),
                PhysicalRestoreAction::CreateOldDataPvcs {
                    is_topology_known: self.roles.is_galera || self.roles.primary.is_some(),
                },
            ));
        }

        if snapshot.target_workload().deletes_claims_when_scaled {
            steps.push(Step::set_pvc_retention_to_retain());
        }

        steps
    }

    /// The steps that read the data directories, save a copy of them, and replace them with the
    /// backup.
    fn data_replacement_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
        // After a change of the StatefulSet, servers may have run, and clients may have written.
        let is_current = memo.volume_read_results.generation_when_read
            == Some(snapshot.target_workload().generation);
        let phase = if is_current {
            self.phase
        } else {
            PhysicalRestorePhase::OldDataPvcsCreated
        };

        let file = old_data_file_name(
            self.old_data_archive_count + u32::from(phase < PhysicalRestorePhase::OldDataArchived),
        );
        let read = Action::ReadDataDirectories {
            ordinals: memo.original_ordinal_range.ordinals().collect(),
        };
        let replace = PhysicalRestoreAction::ReplaceData {
            file: file.clone(),
            state_uuid: self.roles.is_galera.then_some(self.roles.new_state_uuid),
        };
        let description = format!(
            "replace all databases on every server by those of {} as of {}",
            self.restore_point.backup.describe_cluster(),
            self.restore_point.restored_data_timestamp()
        );

        let steps = [
            (
                PhysicalRestorePhase::StateFilesRead,
                Step::new(
                    StepId::ReadStateFiles,
                    ("read the state files of every server", " with helper pods"),
                    read,
                ),
            ),
            (
                PhysicalRestorePhase::OldDataArchived,
                self.step_for_action(
                    StepId::ArchiveData,
                    "archive each data directory on its new PVC",
                    PhysicalRestoreAction::ArchiveOldData { file },
                ),
            ),
            (
                PhysicalRestorePhase::DataReplaced,
                self.step_for_action(StepId::ReplaceData, description, replace)
                    .into_irreversible(),
            ),
        ];

        steps
            .into_iter()
            .filter(|(phase_after_step, _)| phase < *phase_after_step)
            .map(|(_, step)| step)
            .collect()
    }

    /// The steps that start the cluster on the restored data. `current` is the StatefulSet's
    /// present range of ordinals.
    fn cluster_start_steps(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        current: OrdinalRange,
    ) -> Vec<Step> {
        let is_kind_known = self.roles.is_galera
            || self.server_to_copy_accounts_from.is_some()
            || self.phase >= PhysicalRestorePhase::StateFilesRead
            || manager::declared_cluster_mode(snapshot).is_some();
        if is_kind_known {
            self.roles
                .forecast_start_steps(snapshot, memo, &self.bootstrap_progress, current)
        } else {
            self.roles.start_steps_for_unknown_topology(
                snapshot,
                memo,
                &self.bootstrap_progress,
                current,
            )
        }
    }

    /// Returns the last steps of a physical restore, which run after the servers have started on
    /// the restored data.
    fn final_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
        let ordinal = self
            .roles
            .resolve_primary(snapshot)
            .unwrap_or(memo.original_ordinal_range.first);
        let events = self.step_for_action(
            StepId::EnableEvents,
            "enable the scheduled events of the backup on one server",
            PhysicalRestoreAction::EnableScheduledEvents { ordinal },
        );
        let description = format!("delete the PVC {}", self.volumes.staging_pvc_name());
        let release = self.step_for_action(
            StepId::DeleteStagingPvc,
            description,
            PhysicalRestoreAction::DeleteTemporaryPvcs {
                includes_old_data_pvcs: false,
            },
        );

        let steps = [
            (PhysicalRestorePhase::ScheduledEventsEnabled, events),
            (PhysicalRestorePhase::TemporaryPvcsDeleted, release),
        ];
        steps
            .into_iter()
            .filter(|(phase_after_step, _)| self.phase < *phase_after_step)
            .map(|(_, step)| step)
            .collect()
    }

    fn plan_notes(&self, snapshot: &Snapshot) -> Vec<String> {
        let accounts_note = match self.server_to_copy_accounts_from {
            Some(_) => {
                "Existing accounts keep their passwords. Accounts and privileges that were removed since the backup return."
            }
            None => {
                "No server responds, so accounts will be as in the backup: the Secrets must have the passwords of that time."
            }
        };
        let binlog_note = "The binary logs begin anew: replicas outside of this cluster must be created again, and --to-time requires a new backup.";

        let mut all_notes = vec![accounts_note.to_owned(), binlog_note.to_owned()];
        all_notes.extend(binlog_archive_warning(snapshot));
        let claims = snapshot.objects.claims.as_result().into_iter().flatten();
        let leftovers: Vec<&str> = claims
            .map(|claim| claim.name.as_str())
            .filter(|name| {
                let ordinal = snapshot.target_workload().ordinal_of_claim(name);
                ordinal.is_some_and(|it| !self.volumes.data_pvc_names.contains_key(&it))
            })
            .collect();
        if !self.roles.is_galera && !leftovers.is_empty() {
            all_notes.push(format!(
                "Left-over PVCs keep the former data, under GTIDs that will be used again: never start a replica on {}.",
                leftovers.join(", ")
            ));
        }
        all_notes
    }

    fn record_state_files(&mut self, files: &BTreeMap<Ordinal, DataDirState>) {
        self.phase = PhysicalRestorePhase::StateFilesRead;
        if self.old_data_archive_count > 0 {
            return;
        }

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

        if let Some(refusal) = refuse_pending_pvc_deletion(snapshot)?.or_else(|| {
            trial_start::refuse_if_startup_test_failed(
                snapshot,
                self.bootstrap_progress.startup_test_result.as_ref(),
                Goal::Stop,
            )
        }) {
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
        Ok(Decision::Proceed(Plan {
            steps,
            notes: self.plan_notes(snapshot),
            ..Plan::default()
        }))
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
