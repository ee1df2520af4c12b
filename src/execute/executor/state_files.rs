//! The steps that read or write Galera's state files through helper pods.

use std::collections::BTreeMap;

use api::writes::ChangeFailure;
use diagnose::galera::stop_record::{BootstrapNode, StoppedGrastate};
use diagnose::manifests::helper::HelperBuilder;
use diagnose::manifests::helper::{
    GrastateChange, Helper, HelperKind, HelperLogError, PodTemplateError,
};
use diagnose::manifests::helper::{
    confirm_file_changed, confirm_grastate_written, confirm_gvwstate_written,
};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::recovered::RecoveredPosition;
use model::kubernetes::Workload;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile};

use super::{StepExecutor, scheduled_pod};

/// What helper pods have found on the volumes of some members.
#[derive(Default)]
pub(super) struct StateFileResults {
    pub states_by_member: BTreeMap<Ordinal, DataDirState>,
    /// For each member whose files were not read, the name of its pod and the reason.
    pub unread_pods_and_reasons: BTreeMap<Ordinal, (String, Why)>,
}

impl StepExecutor<'_> {
    pub(super) async fn read_state_files(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
    ) -> Result<StateFileResults, ChangeFailure> {
        let set = snapshot.target_workload();
        let helpers: Result<Vec<Helper>, _> = ordinals
            .iter()
            .map(|ordinal| {
                let pod_template = &self.template_of(snapshot, *ordinal);
                HelperBuilder { set, pod_template }.volume_helper(
                    *ordinal,
                    HelperKind::Inspect,
                    scheduled_pod(snapshot, *ordinal),
                    None,
                )
            })
            .collect();
        let helpers = helpers.map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        let Some(runner) = self.prepare_helpers(set, &helpers).await? else {
            return Ok(StateFileResults::default());
        };

        let mut results = StateFileResults::default();
        for (ordinal, found) in runner.inspect_volumes(&helpers).await {
            match found {
                Fact::Known(disk) => {
                    results.states_by_member.insert(ordinal, disk);
                }
                // The volume itself may be readable.
                Fact::Unknown(Why::Forbidden(permission)) => {
                    return Err(ChangeFailure::Forbidden(permission));
                }
                Fact::Unknown(why) => {
                    results
                        .unread_pods_and_reasons
                        .insert(ordinal, (ordinal.name(), why));
                }
            }
        }

        Ok(results)
    }

    /// Reads how the servers of `ordinals` were stopped. Fails unless that is known for all.
    pub(super) async fn read_shutdown_states(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
    ) -> Result<BTreeMap<Ordinal, StoppedGrastate>, ChangeFailure> {
        let state_files = self.read_state_files(snapshot, ordinals).await?;
        if let Some((pod, why)) = state_files.unread_pods_and_reasons.into_values().next() {
            return Err(ChangeFailure::Rejected(format!(
                "the files of {pod} could not be read: {why}"
            )));
        }

        shutdown_states(&state_files.states_by_member)
    }

    pub(super) async fn recover_positions(
        &self,
        snapshot: &Snapshot,
        datadirs: &BTreeMap<Ordinal, String>,
    ) -> Result<BTreeMap<Ordinal, RecoveredPosition>, ChangeFailure> {
        let set = snapshot.target_workload();
        let helper = |(ordinal, datadir): (&Ordinal, &String)| {
            let pod_template = &self.template_of(snapshot, *ordinal);
            HelperBuilder { set, pod_template }.volume_helper(
                *ordinal,
                HelperKind::RecoverPosition,
                None,
                Some(datadir),
            )
        };
        let helpers = datadirs
            .iter()
            .map(helper)
            .collect::<Result<Vec<Helper>, _>>()
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        match self.prepare_helpers(set, &helpers).await? {
            Some(runner) => Ok(runner.recover_positions(&helpers, snapshot).await),
            None => Ok(BTreeMap::new()),
        }
    }

    pub(super) async fn write_grastate(
        &self,
        set: &Workload,
        ordinal: Ordinal,
        datadir: &str,
        change: &GrastateChange,
    ) -> Result<(), ChangeFailure> {
        let helper = self
            .helper_builder(set)
            .write_grastate_helper(ordinal, None, datadir, change);
        self.change_file(set, (ordinal, "grastate.dat"), helper, |log| {
            confirm_grastate_written(log, change)
        })
        .await
    }

    pub(super) async fn remove_file(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        path: &str,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let helper = self.helper_builder(set).remove_file_helper(
            ordinal,
            scheduled_pod(snapshot, ordinal),
            path,
        );
        self.change_file(set, (ordinal, path), helper, confirm_file_changed)
            .await
    }

    pub(super) async fn write_gvwstate(
        &self,
        set: &Workload,
        bootstrap_node: BootstrapNode,
        datadir: &str,
    ) -> Result<(), ChangeFailure> {
        let BootstrapNode {
            ordinal,
            state_uuid,
        } = bootstrap_node;
        let helper = self
            .helper_builder(set)
            .write_gvwstate_helper(ordinal, datadir, state_uuid);
        self.change_file(
            set,
            (ordinal, "gvwstate.dat"),
            helper,
            confirm_gvwstate_written,
        )
        .await
    }

    pub(super) async fn reset_grastate(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let helper = self.helper_builder(set).reset_position_helper(
            ordinal,
            scheduled_pod(snapshot, ordinal),
            datadir,
        );
        let confirm = |log: &str| confirm_grastate_written(log, &GrastateChange::reset());
        self.change_file(set, (ordinal, "grastate.dat"), helper, confirm)
            .await
    }

    pub(crate) async fn change_file(
        &self,
        set: &Workload,
        (ordinal, file): (Ordinal, &str),
        helper: Result<Helper, PodTemplateError>,
        confirm: impl FnOnce(&str) -> Result<(), HelperLogError>,
    ) -> Result<(), ChangeFailure> {
        let helper = helper.map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper))
            .await?
        else {
            return Ok(());
        };

        let result = runner.run_confirmed(&helper, confirm).await;
        result.map_err(|error| {
            runner.build_change_failure(format!("{file} of {}: {error}", ordinal.name()))
        })
    }
}

/// Derives from each member's Galera state files how its server was shut down.
fn shutdown_states(
    files: &BTreeMap<Ordinal, DataDirState>,
) -> Result<BTreeMap<Ordinal, StoppedGrastate>, ChangeFailure> {
    let shutdown_state = |(ordinal, disk): (&Ordinal, &DataDirState)| match &disk.grastate {
        StateFile::Parsed(grastate) => Ok((
            *ordinal,
            StoppedGrastate::new(grastate, disk.gvwstate != StateFile::Absent, &disk.datadir),
        )),
        _ => Err(ChangeFailure::Rejected(format!(
            "{} has no readable grastate.dat in {}",
            ordinal.name(),
            disk.datadir
        ))),
    };
    files.iter().map(shutdown_state).collect()
}
