//! The steps and notes of the plan.

use diagnose::manager;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;

use super::{PhysicalRestore, PhysicalRestorePhase, binlog_archive_warning, old_data_file_name};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::physical_restore::{PhysicalRestoreAction, RestorePoint};
use crate::engine::decision::{Step, StepId, StepText};
use crate::operations::galera::trial_start;

impl PhysicalRestore {
    pub(super) fn step_for_action(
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
    pub(super) fn preparation_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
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
    pub(super) fn data_replacement_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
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
    pub(super) fn cluster_start_steps(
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
    pub(super) fn final_steps(&self, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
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

    pub(super) fn plan_notes(&self, snapshot: &Snapshot) -> Vec<String> {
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
        let claims = snapshot.known_claims();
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
}
