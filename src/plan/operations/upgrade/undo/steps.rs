//! The steps that hold the canaries, and start them on the previous image.

use std::collections::BTreeSet;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_member_synced;
use diagnose::manager::is_mariadb_object_unreadable;
use diagnose::manager::rollout::RolloutSettings;
use model::cluster::member_lookup::{
    galera_state_of, member_datadir_state, member_pod, responding_server,
};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use super::{Canary, UndoUpgrade};
use crate::engine::checks::expected_topology::{
    ExpectedTopology, POD_STARTUP_TIMEOUT, verify_server_responds,
};
use crate::engine::checks::gates::refuse_if_bootstrapped_alone;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::engine::held::{is_held, is_hold_requested};
use crate::engine::operator_settings::wait_for_operator_object;
use crate::operations::hold::{hold_step, release_step};
use crate::operations::rebuild::replica::{ReplicaRebuild, decide_after_restart};
use crate::operations::rebuild::replica_checks::require_donor;
use crate::operations::upgrade::external_changes::halt_if_stateful_set_changed;
use crate::operations::upgrade::planner::{UpgradePlanner, set_image_and_partition_step};
use crate::operations::upgrade::pods::outdated_pods;
use crate::operations::upgrade::versions::unsuitable_image_refusal;

impl UndoUpgrade {
    /// `None` once all canaries run again.
    pub(super) fn decide_about_canaries(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
    ) -> Option<Decision> {
        if self.canaries.is_empty() {
            return None;
        }
        if is_mariadb_object_unreadable(snapshot) {
            return Some(wait_for_operator_object());
        }
        if let Some(decision) = halt_if_stateful_set_changed(snapshot, memo, &self.rollout) {
            return Some(decision);
        }
        if let Some(obstacle) = self.obstacle {
            return Some(match self.steps_to_withdraw(snapshot) {
                steps if steps.is_empty() || !self.has_withdrawn() => {
                    Decision::Refuse(self.refusal(snapshot, obstacle))
                }
                steps => Decision::take(steps.into_iter().map(Step::into_unconfirmed).collect()),
            });
        }
        if let Some(refusal) = unsuitable_image_refusal(snapshot, &self.rollout) {
            return Some(Decision::Refuse(refusal));
        }

        let mut steps = Vec::new();
        if self.is_restarting {
            let is_pending = |canary: &Canary| is_hold_requested(snapshot, canary.ordinal);
            let next = self.canaries.iter().position(is_pending);
            let started = &self.canaries[..next.unwrap_or(self.canaries.len())];
            let is_started =
                |member: &Ordinal| started.iter().any(|canary| canary.ordinal == *member);
            if let Some(refusal) = refuse_if_bootstrapped_alone(snapshot, is_started) {
                return Some(Decision::Refuse(refusal));
            }
            let mut rebuilds = started.iter().filter_map(|canary| canary.rebuild.as_ref());
            if let Some(decision) = rebuilds.find_map(|rebuild| unfinished(snapshot, rebuild)) {
                return Some(decision);
            }
            if let Err(why) = self.verify_ready_for(snapshot, &self.canaries[next?], started) {
                return Some(wait_decision(why, POD_STARTUP_TIMEOUT));
            }
        } else if let Err(why) = self.push_steps_until_restart(snapshot, &mut steps) {
            return Some(wait_decision(why, SHUTDOWN_TIMEOUT));
        }

        for canary in &self.canaries {
            if !self.is_restarting || is_hold_requested(snapshot, canary.ordinal) {
                self.push_restart_steps(snapshot, canary, &mut steps);
            }
        }
        Some(self.with_rest_of_rollout(snapshot, steps))
    }

    pub(super) fn is_rebuilding(&self, snapshot: &Snapshot) -> bool {
        let mut rebuilds = self
            .canaries
            .iter()
            .filter_map(|canary| canary.rebuild.as_ref());
        rebuilds.any(|rebuild| unfinished(snapshot, rebuild).is_some())
    }

    /// The outdated pods that serve, and have the series of the previous image.
    fn pods_for_rollout(&self, snapshot: &Snapshot) -> Vec<Ordinal> {
        let mut pods = outdated_pods(snapshot, &self.rollout.to);
        pods.retain(|pod| self.canaries.iter().all(|canary| canary.ordinal != *pod));
        pods
    }

    /// Adds the steps that hold the pods, read their volumes, and set the image.
    fn push_steps_until_restart(
        &self,
        snapshot: &Snapshot,
        steps: &mut Vec<Step>,
    ) -> Result<(), WaitReason> {
        let rollout = &self.rollout;
        steps.extend(rollout.test_image_step(snapshot, &self.pods_for_rollout(snapshot)));

        // Those that serve stop last.
        let mut running: Vec<Ordinal> = (self.canaries.iter().rev())
            .map(|canary| canary.ordinal)
            .filter(|member| !is_held(snapshot, *member))
            .collect();
        running.sort_by_key(|member| responding_server(snapshot, *member).is_some());
        for member in running {
            let pod = snapshot.pod_name(member);
            let can_stop = if snapshot.workload_of(member).is_stateful_set() {
                member_pod(snapshot, member).is_some_and(|pod| pod.deletion_timestamp.is_none())
            } else {
                !is_hold_requested(snapshot, member)
            };
            if !can_stop {
                return Err(WaitReason::new(format!("{pod} is stopping")));
            }
            if self.canaries.len() > 1
                && quorum_weight(snapshot, member).is_some_and(|weight| weight > 0)
            {
                let description = format!(
                    "set the quorum weight of {pod} to 0, so that the others can do without it"
                );
                steps.push(weight_step(
                    StepId::LeaveOut(member),
                    description,
                    member,
                    0,
                ));
            }
            let step = hold_step(
                snapshot,
                member,
                (format!("stop {pod}"), ", and keep it stopped"),
            );
            // With the old image in the template, a release is no way back.
            let is_template_back = rollout.from.image == rollout.to.image;
            steps.push(if is_template_back {
                step.into_irreversible()
            } else {
                step
            });
        }

        let unread = self.canaries.iter().filter(|canary| canary.is_unread());
        let ordinals: Vec<Ordinal> = unread.map(|canary| canary.ordinal).collect();
        if !ordinals.is_empty() {
            let description = (
                format!("read the files of {}", snapshot.pod_list(&ordinals)),
                ", to see whether a newer series has opened them",
            );
            let action = Action::ReadDataDirectories { ordinals };
            steps.push(Step::new(StepId::ReadVolumes, description, action));
        }

        let (current, to) = (
            RolloutSettings::from_snapshot(snapshot),
            &self.rollout_for_canaries,
        );
        if let Some(current) = current.filter(|current| current != to) {
            let description = format!("set the image {} in the pod template", to.image);
            let id = StepId::SetImage(to.image.clone());
            let step = set_image_and_partition_step(id, description, current, to.clone(), None);
            steps.push(step.into_irreversible());
        }
        Ok(())
    }

    /// Checks that the canaries before `next` are back, and that it has a donor if it needs one.
    fn verify_ready_for(
        &self,
        snapshot: &Snapshot,
        next: &Canary,
        started: &[Canary],
    ) -> Result<(), WaitReason> {
        let is_canary =
            |member: &Ordinal| self.canaries.iter().any(|canary| canary.ordinal == *member);
        let mut members: Vec<Ordinal> = started.iter().map(|canary| canary.ordinal).collect();
        if next.has_newer_data {
            let donor = snapshot
                .desired_ordinals()
                .find(|member| !is_canary(member));
            members.extend(self.rollout.topology.primary().or(donor));
        }
        for member in members {
            verify_server_responds(snapshot, member)?;
            if let ExpectedTopology::Galera { state_uuid } = self.rollout.topology {
                verify_member_synced(snapshot, member, state_uuid)?;
            }
        }
        Ok(())
    }

    fn push_restart_steps(&self, snapshot: &Snapshot, canary: &Canary, steps: &mut Vec<Step>) {
        let (member, pod) = (canary.ordinal, canary.ordinal.name());
        let is_copied = canary.needs_copy() && self.has_older_copy(snapshot);
        match self.rollout.topology.primary() {
            Some(primary) if is_copied && primary != member => {
                let rebuild = (canary.rebuild.clone())
                    .unwrap_or_else(|| canary.new_rebuild(snapshot, primary));
                // Until they are held, other canaries would pass for donors.
                let donor = require_donor(snapshot, member, primary).ok();
                let donor = donor.filter(|_| self.is_restarting || self.canaries.len() == 1);
                steps.extend(
                    rebuild
                        .steps_to_replace_data(snapshot, donor.map_or(primary, |(donor, _)| donor)),
                );
            }
            None if is_copied && !canary.is_erased => {
                let description = (
                    format!("delete the data of {pod}"),
                    ", so that it receives an SST at its start",
                );
                let action = Action::EraseData {
                    ordinal: member,
                    datadir: canary.datadir(snapshot),
                };
                steps.push(
                    Step::new(StepId::InvalidateData(member), description, action)
                        .into_irreversible(),
                );
            }
            _ => {}
        }

        let server = if snapshot.workload_of(member).is_stateful_set() {
            &pod
        } else {
            &snapshot.target.name
        };
        let description = format!("start {server} with {}", self.rollout.to.image);
        steps.push(release_step(snapshot, member, description));
    }

    /// Completes the plan with the steps of the rollout, and with what happens to the data.
    fn with_rest_of_rollout(&self, snapshot: &Snapshot, steps: Vec<Step>) -> Decision {
        let planner = UpgradePlanner {
            snapshot,
            upgrade: &self.rollout,
            target: &self.rollout.to,
            outdated_pods: self.pods_for_rollout(snapshot),
            replaced_pods: BTreeSet::new(),
            is_upgrade_not_rollback: true,
            primary_move: None,
        };
        let mut decision = planner.plan_replacements_from(self.rollout_for_canaries.clone(), steps);
        let Decision::Proceed(plan) = &mut decision else {
            return decision;
        };

        let copied = self.canaries.iter().filter(|canary| canary.needs_copy());
        let pods = snapshot.pod_list(copied.clone().map(|canary| canary.ordinal));
        let is_certain = copied.into_iter().all(|canary| canary.has_newer_data);
        if pods.is_empty() {
            return decision;
        }
        let note = match (self.has_older_copy(snapshot), is_certain) {
            (true, true) => format!(
                "A newer series has opened the data of {pods}. That data is deleted, and copied again from a server that was held back. No row is lost."
            ),
            (true, false) => format!(
                "If a newer series has opened the data of {pods}, that data is deleted, and copied again from a server that was held back. No row is lost."
            ),
            (false, _) => format!(
                "If a newer series has opened the data of {pods}, the image stays: no server has an older copy."
            ),
        };
        plan.notes.insert(0, Note::data(note));
        decision
    }

    /// The steps that leave the pods as they were before the undo.
    pub(super) fn steps_to_withdraw(&self, snapshot: &Snapshot) -> Vec<Step> {
        let step = |canary: &Canary| {
            let (member, pod) = (canary.ordinal, canary.ordinal.name());
            if is_hold_requested(snapshot, member) {
                let description = format!("start {pod} again with {}", self.rollout.from.image);
                return Some(release_step(snapshot, member, description));
            }
            let weight = canary.quorum_weight.filter(|weight| *weight > 0)?;
            let description = format!("set the quorum weight of {pod} back to {weight}");
            (quorum_weight(snapshot, member) == Some(0))
                .then(|| weight_step(StepId::RestoreWeight(member), description, member, weight))
        };
        self.canaries.iter().filter_map(step).collect()
    }
}

impl Canary {
    /// Before the volume is read, the path only serves the dry run.
    fn datadir(&self, snapshot: &Snapshot) -> String {
        let mut members = snapshot.members.keys();
        let files = (self.volume.as_deref())
            .or_else(|| members.find_map(|member| member_datadir_state(snapshot, *member)));
        files.map_or_else(String::new, |files| files.datadir.clone())
    }

    pub(super) fn new_rebuild(&self, snapshot: &Snapshot, primary: Ordinal) -> ReplicaRebuild {
        ReplicaRebuild::new(snapshot, self.ordinal, primary, self.datadir(snapshot))
    }
}

/// What remains to be done for a replica that has started on its copy.
fn unfinished(snapshot: &Snapshot, rebuild: &ReplicaRebuild) -> Option<Decision> {
    Some(decide_after_restart(snapshot, rebuild)).filter(|decision| *decision != Decision::Done)
}

fn quorum_weight(snapshot: &Snapshot, member: Ordinal) -> Option<u32> {
    let galera = galera_state_of(snapshot, member).filter(|galera| galera.status.is_primary())?;
    galera.provider_options.get("pc.weight")?.parse().ok()
}

fn weight_step(id: StepId, description: String, ordinal: Ordinal, weight: u32) -> Step {
    Step::new(id, description, Action::SetQuorumWeight { ordinal, weight })
}
