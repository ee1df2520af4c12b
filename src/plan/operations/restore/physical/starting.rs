//! Starts the servers on their new data, in their former roles.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::galera::stop_record::{BootstrapNode, ServerRoles};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::{ExpectedTopology, verify_replicas_follow};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::{Memo, VolumeReadResults};
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};
use crate::operations::galera::bootstrap_sequence::{
    bootstrap_sequence_steps, cleanup_steps, decide_after_bootstrap, second_cluster_refusal,
    steps_to_repeat_election,
};
use crate::operations::galera::progress::BootstrapProgress;
use crate::operations::galera::recover;
use crate::operations::galera::single_member::is_single_member;
use crate::operations::stop_start::roles::correction_step;

/// The roles that the servers had before a physical restore, and get again afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RolesBeforeRestore {
    pub is_galera: bool,
    /// The state UUID that a Galera cluster gets after the restore. It is new, so that a member
    /// with old data cannot join by IST.
    #[serde(rename = "stateUuid")]
    pub new_state_uuid: Uuid,
    /// The former primary. `None`: it is unknown until the replicas run again.
    pub primary: Option<Ordinal>,
    /// The servers that were writable before the restore.
    #[serde(rename = "writable")]
    pub writable_servers: BTreeSet<Ordinal>,
}

impl RolesBeforeRestore {
    pub(super) fn is_start_servers_step(step: &Step) -> bool {
        step.id == StepId::StartOnNewData
    }

    pub(super) fn resolve_primary(&self, snapshot: &Snapshot) -> Option<Ordinal> {
        match Topology::from_snapshot(snapshot) {
            Topology::Replication {
                primary: ReplicationPrimary::Pod(primary),
            } => self.primary.or(Some(primary)),
            _ => self.primary,
        }
    }

    /// The expected steps that start the cluster on the restored data. `current` is the
    /// StatefulSet's present range of ordinals.
    pub(super) fn forecast_start_steps(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        progress: &BootstrapProgress,
        current: OrdinalRange,
    ) -> Vec<Step> {
        let steps = if self.is_galera {
            self.bootstrap_steps(snapshot, memo, progress, current)
        } else {
            vec![start_all_servers_step(memo, current)]
        };
        [steps, revert_stateful_set_settings_steps(snapshot, memo)].concat()
    }

    /// The expected steps that start the cluster, when it is not known yet whether it uses Galera.
    /// The steps for both cases are listed, so that the restore does not stop halfway to ask for
    /// another confirmation.
    pub(super) fn start_steps_for_unknown_topology(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        progress: &BootstrapProgress,
        current: OrdinalRange,
    ) -> Vec<Step> {
        let mut steps = self.bootstrap_steps(snapshot, memo, progress, current);
        for step in &mut steps {
            step.description.full = if Self::is_start_servers_step(step) {
                format!(
                    "{}; or, if the state files are those of Galera, {}",
                    start_all_servers_step(memo, current).description.full,
                    step.description.full
                )
            } else {
                format!("only with Galera: {}", step.description.full)
            };
        }

        [steps, revert_stateful_set_settings_steps(snapshot, memo)].concat()
    }

    fn bootstrap_steps(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        progress: &BootstrapProgress,
        current: OrdinalRange,
    ) -> Vec<Step> {
        let bootstrap_node = BootstrapNode {
            ordinal: memo.original_ordinal_range.first,
            state_uuid: self.new_state_uuid,
        };
        let description = (
            format!(
                "use {} as the bootstrap node",
                snapshot.pod_name(bootstrap_node.ordinal)
            ),
            ", with a new state UUID: other members take an SST",
        );

        let mut steps = Vec::new();
        if progress.bootstrap_node.is_none() {
            steps.push(Step::new(
                StepId::StartOnNewData,
                description,
                Action::RecordBootstrapNode { bootstrap_node },
            ));
        }
        steps.extend(bootstrap_sequence_steps(
            snapshot,
            &without_state_files(memo),
            progress,
            bootstrap_node,
            current,
        ));
        steps
    }

    /// Decides the next step while the servers are being started on the restored data.
    pub(super) fn decide_cluster_start(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        progress: &BootstrapProgress,
    ) -> Result<Decision, Why> {
        let current = snapshot.ordinal_range();
        let plan_whole_start = || {
            Decision::Done
                .with_steps_appended(self.forecast_start_steps(snapshot, memo, progress, current))
        };

        if !self.is_galera {
            return Ok(if current == memo.original_ordinal_range {
                self.decide_replication_start(snapshot)
                    .with_steps_appended(cleanup_steps(snapshot, memo))
            } else {
                plan_whole_start()
            });
        }

        // The bootstrap pod has ended early, and clients may have written: from then on this is a
        // recovery (safety A8).
        if progress.recovery.has_begun() {
            return recover::decide_recovery(snapshot, memo, progress);
        }
        if let Some(stray) = &memo.split_brain_stop_step_id {
            return Ok(Decision::Refuse(second_cluster_refusal(snapshot, stray)));
        }

        Ok(
            match progress.bootstrap_node.and_then(|bootstrap_node| {
                decide_after_bootstrap(
                    snapshot,
                    &without_state_files(memo),
                    progress,
                    bootstrap_node,
                    current,
                )
            }) {
                Some(decision) => decision,
                None if progress.has_bootstrapped => {
                    Decision::Done.with_steps_appended(steps_to_repeat_election(memo, None))
                }
                None => plan_whole_start(),
            },
        )
    }

    /// Returns a refusal if the primary has changed while the backup was being restored to the
    /// staging PVC.
    pub(super) fn primary_changed_refusal(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let Topology::Replication {
            primary: ReplicationPrimary::Pod(current_primary),
        } = Topology::from_snapshot(snapshot)
        else {
            return None;
        };

        let summary = format!(
            "{} has become the primary during this restore: abort it, and run it again",
            snapshot.pod_name(current_primary)
        );
        (self.primary? != current_primary).then(|| {
            Refusal::new(&CHANGED_OUTSIDE, summary).suggest(Verb::Abort, &snapshot.target.name)
        })
    }

    /// Decides the next step of an abort while the servers restart on their old data. Returns
    /// `None` once there is nothing more to correct or to wait for.
    pub(super) fn decide_restart_during_abort(&self, snapshot: &Snapshot) -> Option<Decision> {
        let primary = self
            .primary
            .filter(|primary| self.writable_servers.contains(primary))?;
        let must_wait = responding_server(snapshot, primary).is_none_or(|server| server.read_only)
            || snapshot
                .expected_members()
                .any(|(_, member)| member.server.as_result().is_err());

        self.role_correction_step(snapshot, primary)
            .map(|step| Decision::Done.with_steps_appended([step]))
            .or_else(|| {
                must_wait.then(|| wait_decision("the servers are starting", MEMBER_JOIN_TIMEOUT))
            })
    }

    fn decide_replication_start(&self, snapshot: &Snapshot) -> Decision {
        let Some(primary) = self.resolve_primary(snapshot) else {
            return wait_decision(
                "no replica shows yet which server is the primary",
                MEMBER_JOIN_TIMEOUT,
            );
        };
        if let Some(step) = self.role_correction_step(snapshot, primary) {
            return Decision::Done.with_steps_appended([step]);
        }

        // Clients write again, so replicas may lag.
        match (ExpectedTopology::Replication {
            primary,
            was_writable: true,
        })
        .verify_healthy_with_lag(snapshot, &BTreeSet::new(), u64::MAX)
        {
            Ok(()) => Decision::Done,
            Err(why) => wait_decision(why, MEMBER_JOIN_TIMEOUT),
        }
    }

    /// The next step that gives a restarted server its former role back: making a replica
    /// read-only, starting its replication, or making the primary writable.
    fn role_correction_step(&self, snapshot: &Snapshot, primary: Ordinal) -> Option<Step> {
        responding_server(snapshot, primary).filter(|server| server.channels.is_empty())?;
        let mut roles = ServerRoles {
            primary: Some(primary),
            writable_servers: self.writable_servers.clone(),
            ..ServerRoles::default()
        };
        roles.writable_servers.insert(primary);
        correction_step(&roles, snapshot, true).filter(|step| {
            !matches!(step.action, Action::MakeWritable { .. })
                || snapshot
                    .desired_ordinals()
                    .all(|it| responding_server(snapshot, it).is_some())
                    && verify_replicas_follow(snapshot, primary).is_ok()
        })
    }
}

/// The step that starts all servers of a cluster without Galera.
fn start_all_servers_step(memo: &Memo, current: OrdinalRange) -> Step {
    let description = (
        "start all servers",
        if is_single_member(memo) {
            ""
        } else {
            ", and make the primary writable when all replicas follow it"
        },
    );
    Step {
        undo_action: None,
        ..Step::change_ordinal_range(
            StepId::StartOnNewData,
            description,
            current,
            memo.original_ordinal_range,
        )
    }
}

/// The final steps that restore the StatefulSet's original settings. They are planned as if
/// `whenScaled` had already been changed to `Retain`.
fn revert_stateful_set_settings_steps(snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
    if snapshot.target_workload().deletes_claims_when_scaled {
        vec![Step::restore_pvc_retention_policy()]
    } else {
        cleanup_steps(snapshot, memo)
    }
}

/// Returns a copy of `memo` without the saved contents of the Galera state files, which are
/// obsolete after the restore. A single-member cluster keeps them, because the path of its data
/// directory is still needed.
fn without_state_files(memo: &Memo) -> Memo {
    if is_single_member(memo) {
        memo.clone()
    } else {
        Memo {
            volume_read_results: VolumeReadResults::default(),
            ..memo.clone()
        }
    }
}
