//! `stop` without Galera: lets the replicas catch up, stops all servers, and records their roles.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::galera::stop_record::{ClusterStopRecord, StoppedServers, StoppedWorkload};
use diagnose::manager;
use diagnose::report::command::Verb;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::names::Ordinal;

use super::roles::{correction_step, decide_starting, observed_roles, replicates};
use super::steps::{decide_stopping, existing_workloads, restore_retention_steps};
use crate::engine::checks::gates::{
    check_external_changes, require_complete_snapshot, wait_for_controller,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::operator_settings::{revert_operator_settings_steps, wait_for_operator_object};
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, PreflightQuery, Procedure, Traits,
};
use crate::operations::replication::primary_move::broken_replica::start_hook_warning;
use crate::operations::rolling::pod_labels::PodLabelsToRestore;

/// How long replicas get to catch up. They receive the rest from the primary after the start.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

/// The state of the operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StopServers {
    servers: StoppedServers,
    writes_blocked_at: Option<Timestamp>,
    has_begun_scaling: bool,
    has_begun_recording: bool,
}

impl StopServers {
    /// `earlier` is the record of a stop that `start` has not ended. The settings in it still have
    /// to be restored.
    ///
    /// # Errors
    /// The roles of several servers cannot be read.
    pub fn begin(
        snapshot: &Snapshot,
        earlier: Option<&ClusterStopRecord>,
    ) -> Result<BeginDecision<Self>, Why> {
        if snapshot.desired_member_count() > 1 {
            require_complete_snapshot(snapshot)?;
            if matches!(Topology::from_snapshot(snapshot), Topology::Unknown { .. })
                && manager::declared_cluster_mode(snapshot).is_none()
                && snapshot
                    .members
                    .values()
                    .all(|it| it.server.as_result().is_err())
            {
                return Err(Why::Failed(
                    "the kind of cluster is unknown: no server responds".to_owned(),
                ));
            }
        }

        let mut workloads =
            Vec::from_iter(snapshot.workloads().map(StoppedWorkload::from_workload));
        for old in earlier
            .iter()
            .flat_map(|it| &it.servers)
            .flat_map(|it| &it.workloads)
        {
            if let Some(new) = workloads
                .iter_mut()
                .find(|it| it.range.first == old.range.first)
            {
                new.deleted_pvcs |= old.deleted_pvcs;
                if new.range.replicas == 0 {
                    new.range = old.range;
                }
            }
        }
        let stop = Self {
            servers: StoppedServers {
                workloads,
                roles: observed_roles(snapshot),
                pod_labels: PodLabelsToRestore::from_snapshot(snapshot).into_labels(),
            },
            writes_blocked_at: None,
            has_begun_scaling: false,
            has_begun_recording: false,
        };
        Ok(
            BeginDecision::begin_from_snapshot(snapshot, stop).map_memo(|memo| Memo {
                is_stop_record_current: false,
                was_pvc_retention_delete: memo.was_pvc_retention_delete
                    || earlier.is_some_and(|it| it.had_delete_on_scale_policy),
                original_operator_settings: earlier
                    .and_then(|it| it.original_operator_settings.clone()),
                ..memo
            }),
        )
    }

    /// The primary, while it runs and has replicas among the members.
    fn primary_with_replicas(&self, snapshot: &Snapshot) -> Option<Ordinal> {
        self.servers
            .roles
            .primary
            .filter(|primary| snapshot.is_desired(*primary) && snapshot.desired_member_count() > 1)
    }

    fn block_writes_step(&self, snapshot: &Snapshot) -> Option<Step> {
        let primary = self.primary_with_replicas(snapshot)?;
        responding_server(snapshot, primary).filter(|server| !server.read_only)?;
        Some(Step::new(
            StepId::BlockWrites,
            (
                format!("make {} read-only", snapshot.pod_name(primary)),
                format!(
                    ", and give the replicas up to {} s to catch up",
                    CATCH_UP_TIME.as_secs()
                ),
            ),
            Action::SetReadOnly {
                ordinals: vec![primary],
                read_only: true,
            },
        ))
    }

    fn wait_for_replicas(&self, snapshot: &Snapshot) -> Option<Decision> {
        self.writes_blocked_at
            .filter(|at| snapshot.taken_at < *at + CATCH_UP_TIME)?;
        let source = responding_server(snapshot, self.primary_with_replicas(snapshot)?)
            .filter(|server| server.read_only)?;
        let lagging = snapshot.desired_ordinals().find(|ordinal| {
            replicates(snapshot, *ordinal)
                && responding_server(snapshot, *ordinal).is_some_and(|replica| {
                    let applied = replica.gtid_variables.applied_position();
                    !replica.is_delayed() && !applied.covers(&source.gtid_variables.binlog_pos)
                })
        })?;
        let why = format!("{} is catching up", snapshot.pod_name(lagging));
        Some(wait_decision(why, CONVERGENCE_TIMEOUT))
    }

    fn record_step(&self, snapshot: &Snapshot, memo: &Memo) -> Step {
        let mut servers = self.servers.clone();
        for stopped in &mut servers.workloads {
            stopped.generation = snapshot.workload_of(stopped.range.first).generation;
        }
        let stop_record = Box::new(ClusterStopRecord {
            stopped_at: snapshot.taken_at,
            stopped_by: String::new(),
            original_ordinals: memo.original_ordinal_range,
            had_delete_on_scale_policy: memo.was_pvc_retention_delete,
            last_stopped_member: servers
                .roles
                .primary
                .unwrap_or(memo.original_ordinal_range.first),
            state_uuid: Uuid::nil(),
            grastates: BTreeMap::new(),
            pod_images: memo.original_images_by_pod.clone(),
            template_image: snapshot.target_workload().pod_layout.image.clone(),
            original_operator_settings: memo.original_operator_settings.clone(),
            servers: Some(servers),
        });
        Step::new(
            StepId::RecordStop,
            ("record how the cluster was stopped", ", for `start`"),
            Action::RecordStop { stop_record },
        )
    }

    fn plan_notes(&self, snapshot: &Snapshot) -> Vec<String> {
        let mut notes = Vec::new();
        match self.servers.roles.primary {
            Some(primary) => notes.extend(start_hook_warning(snapshot, primary)),
            None if snapshot.desired_member_count() > 1 => notes.push(
                "No member is the only primary, so each server will start in its configured role."
                    .to_owned(),
            ),
            None => {}
        }
        let primary = self.servers.roles.primary;
        for replica in snapshot
            .desired_ordinals()
            .filter(|it| primary.is_some_and(|primary| primary != *it))
        {
            let pod = snapshot.pod_name(replica);
            if self.servers.roles.faulty_servers.contains(&replica) {
                notes.push(format!(
                    "{pod} does not work, and is stopped without catching up."
                ));
            }
        }
        let is_killed = snapshot.members.iter().any(|(ordinal, member)| {
            !snapshot.layout_of(*ordinal).has_pre_stop_hook
                && member
                    .data_dir
                    .as_result()
                    .is_ok_and(|it| it.is_killed_on_pod_stop)
        });
        if is_killed {
            notes.push("The start script does not pass on SIGTERM, so the server is killed, and runs crash recovery at its next start.".to_owned());
        }
        notes
    }
}

impl Procedure for StopServers {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        if let Some(decision) = check_external_changes(snapshot, memo)
            .or_else(|| wait_for_controller(snapshot))
            .or_else(|| self.wait_for_replicas(snapshot))
        {
            return Ok(decision);
        }

        let workloads = existing_workloads(&self.servers, snapshot);
        let sets = Vec::from_iter(workloads.into_iter().map(|(set, _)| set));
        let record = (!memo.is_stop_record_current).then(|| self.record_step(snapshot, memo));
        let mut decision = decide_stopping(snapshot, &sets).with_steps_appended(record);
        if let Decision::Proceed(plan) = &mut decision {
            plan.steps.splice(0..0, self.block_writes_step(snapshot));
            plan.notes = self
                .plan_notes(snapshot)
                .into_iter()
                .map(Note::warning)
                .collect();
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: true,
            interrupts_writes: self.writes_blocked_at.is_some() && !self.has_begun_scaling,
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        super::leftovers_of_stopped_workloads(given_up.snapshot)
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        OperationSummary::new(format!("{name} is stopped.")).suggest(Verb::Start, name)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        if manager::is_mariadb_object_unreadable(snapshot) {
            return wait_for_operator_object();
        }
        wait_for_controller(snapshot)
            .unwrap_or_else(|| decide_starting(&self.servers, snapshot))
            .with_steps_appended(restore_retention_steps(&self.servers, snapshot))
            .with_steps_appended(self.has_begun_recording.then(Step::remove_stop_record))
            .with_steps_appended(revert_operator_settings_steps(
                snapshot,
                memo,
                started_steps,
                None,
            ))
    }

    fn tolerates_failed_start(&self, member: Ordinal) -> bool {
        self.servers.roles.faulty_servers.contains(&member)
    }

    /// A part of the servers would be of no use, and might lack the primary.
    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }

    fn steps_to_restore_writes(&self, snapshot: &Snapshot, _: &[StartedStep]) -> Vec<Step> {
        let step = correction_step(&self.servers.roles, snapshot, false);
        Vec::from_iter(step.filter(|it| matches!(it.action, Action::MakeWritable { .. })))
    }

    fn preflight_queries(&self, snapshot: &Snapshot) -> Vec<PreflightQuery> {
        Vec::from_iter(
            self.primary_with_replicas(snapshot)
                .map(PreflightQuery::BlockingStatements),
        )
    }

    /// Another client may move the primary until the servers stop.
    fn record_observations(&mut self, snapshot: &Snapshot) {
        let roles = observed_roles(snapshot);
        if !self.has_begun_scaling
            && roles.primary.is_some()
            && roles.primary != self.servers.roles.primary
        {
            self.servers.roles = roles;
            self.servers.pod_labels = PodLabelsToRestore::from_snapshot(snapshot).into_labels();
        }
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        match step.action {
            Action::SetReadOnly { .. } => self.writes_blocked_at = Some(at),
            Action::SetOrdinalRange { .. } => self.has_begun_scaling = true,
            Action::RecordStop { .. } => self.has_begun_recording = true,
            _ => {}
        }
    }

    fn record_result(&mut self, action: &Action, _: &ActionResults, _is_aborting: bool) {
        self.has_begun_recording &= *action != Action::RemoveStopRecord;
    }
}
