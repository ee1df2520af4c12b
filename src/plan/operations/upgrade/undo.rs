//! `upgrade --undo`: returns to the previous image, also while the cluster is not healthy.
//!
//! The pods that do not serve, and all that have a newer series, are held first. So none starts on
//! the old image before its volume was read. Where the newer series has opened a volume, the member
//! gets its data again from one that was held back (safety D4). An ordinary rollout does the rest.

mod begin;
mod steps;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::rollout::{RolloutSettings, unapplied_rollout_change};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use super::Upgrade;
use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step};
use crate::engine::held::{is_held, is_hold_requested};
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Outlook, PreflightQuery, Procedure, Traits, Wording,
};
use crate::operations::hold::release_command;
use crate::operations::rebuild::replica::ReplicaRebuild;
use crate::operations::rebuild::replica_checks::replica_loss_token;

pub(crate) use begin::{begin_undo, is_undo_request};

/// The state of an undo, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndoUpgrade {
    /// The rollout of the previous image to all pods.
    pub rollout: Upgrade,
    /// The settings with which only the held pods get the previous image.
    rollout_for_canaries: RolloutSettings,
    /// The pods that are held, in the order in which they start again.
    canaries: Vec<Canary>,
    /// Whether all of them were seen held and read, with the previous image in the template.
    is_restarting: bool,
    obstacle: Option<Obstacle>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Canary {
    ordinal: Ordinal,
    /// When its pod was created, if that may have a newer series.
    newer_pod_since: Option<Timestamp>,
    /// Whether the server's container has run in such a pod.
    may_have_run: bool,
    /// Whether a newer series is known to have opened the volume.
    has_newer_data: bool,
    /// `pc.weight` of a Galera member that responded.
    quorum_weight: Option<u32>,
    /// What was read on the volume while the pod was held.
    volume: Option<Box<DataDirState>>,
    rebuild: Option<ReplicaRebuild>,
    is_erased: bool,
}

/// Why the data that a newer series has opened cannot be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Obstacle {
    NoOlderCopy(Ordinal),
    OwnData(Ordinal),
}

impl Canary {
    const fn is_unread(&self) -> bool {
        self.newer_pod_since.is_some() && self.volume.is_none()
    }

    /// Whether its data is to be replaced, as far as that can be foreseen.
    const fn needs_copy(&self) -> bool {
        self.has_newer_data || (self.is_unread() && self.may_have_run)
    }

    fn record_volume(&mut self, volume: &DataDirState, rollout: &Upgrade) {
        let has_newer_tables = (volume.tables_version().zip(rollout.expected_series))
            .is_some_and(|(tables, old)| tables.series_numbers() > old);
        // The old server has ended before the new pod was created.
        let was_written = match volume.last_written_at {
            Some(at) => Some(at) > self.newer_pod_since,
            None => self.may_have_run,
        };
        self.has_newer_data |= has_newer_tables || was_written;
        self.volume = Some(Box::new(volume.clone()));
    }
}

impl UndoUpgrade {
    /// Whether a member that keeps its data can be the donor of the others.
    fn has_older_copy(&self, snapshot: &Snapshot) -> bool {
        let canary = |member| self.canaries.iter().find(|canary| canary.ordinal == member);
        let is_older = |member: Ordinal| {
            (snapshot
                .volume_series(member)
                .proven
                .zip(self.rollout.expected_series))
            .is_none_or(|(own, old)| own <= old)
        };
        let mut others = (snapshot.desired_ordinals()).filter(|member| canary(*member).is_none());
        match self.rollout.topology {
            ExpectedTopology::Galera { .. } => {
                others.next().is_some_and(is_older) && others.all(is_older)
            }
            ExpectedTopology::Replication { primary, .. } => {
                canary(primary).is_none_or(|primary| !primary.has_newer_data)
                    && others.all(is_older)
            }
            _ => false,
        }
    }

    /// Finds a member that is to get a copy, but has transactions that its donor lacks.
    fn find_own_data(&self, snapshot: &Snapshot) -> Option<Obstacle> {
        let has_own_data = |canary: &&Canary| {
            let (member, volume) = (canary.ordinal, canary.volume.as_deref());
            match self.rollout.topology {
                ExpectedTopology::Galera { state_uuid } => {
                    let components = GaleraComponents::from_snapshot(snapshot);
                    let is_apart = components.primary_components().count() > 1
                        && responding_server(snapshot, member).is_some();
                    let state = volume.and_then(|volume| volume.grastate.parsed());
                    is_apart
                        || volume.is_some_and(DataDirState::was_sole_member)
                        || state
                            .is_some_and(|state| !state.uuid.is_nil() && state.uuid != state_uuid)
                }
                ExpectedTopology::Replication { primary, .. } => {
                    if responding_server(snapshot, member).is_some() {
                        return replica_loss_token(snapshot, member, primary).is_some();
                    }
                    let mut logs = volume
                        .iter()
                        .flat_map(|volume| volume.binlog_states.values());
                    responding_server(snapshot, primary).is_some_and(|primary| {
                        logs.any(|log| {
                            let logged = &primary.gtid_variables;
                            !log.errant_ranges_missing_from(&logged.binlog_state)
                                .is_empty()
                                && !log
                                    .errant_ranges_after_position(&logged.current_pos)
                                    .is_empty()
                        })
                    })
                }
                _ => false,
            }
        };
        let copied = self.canaries.iter().filter(|canary| canary.has_newer_data);
        (copied.into_iter().find(has_own_data)).map(|canary| Obstacle::OwnData(canary.ordinal))
    }

    fn refusal(&self, snapshot: &Snapshot, obstacle: Obstacle) -> Refusal {
        let (name, image) = (&snapshot.target.name, &self.rollout.to.image);
        match obstacle {
            Obstacle::OwnData(member) => {
                let pod = snapshot.pod_name(member);
                let summary = format!(
                    "{pod} has transactions that the others lack, and its data would be replaced"
                );
                Refusal::new(&rules::HAS_UNIQUE_DATA, summary).suggest(Verb::Status, name)
            }
            Obstacle::NoOlderCopy(member) => {
                let is_older = |other: &Ordinal| {
                    responding_server(snapshot, *other).is_some_and(|server| {
                        Some(server.version.series_numbers()) == self.rollout.expected_series
                    })
                };
                let pod = snapshot.pod_name(member);
                let opened =
                    format!("a newer series than that of {image} has opened the data of {pod}");
                if self.rollout.topology.primary() == Some(member)
                    && let Some(older) = snapshot.desired_ordinals().find(is_older)
                {
                    let older = snapshot.pod_name(older);
                    return Refusal::new(&rules::DOWNGRADE, format!("{opened}, the primary"))
                        .suggest(Verb::Switchover, &format!("{name} --to {older}"))
                        .suggest(Verb::Upgrade, &format!("{name} --undo"));
                }

                // Galera may have given a member that was held back its SST from a canary.
                let has_newer_data = |other: &Ordinal| {
                    snapshot.volume_series(*other).proven > self.rollout.expected_series
                };
                let (copies, originals): (Vec<_>, Vec<_>) =
                    (snapshot.desired_ordinals().filter(is_older)).partition(has_newer_data);
                if let (Some(copy), Some(_)) = (copies.first(), originals.first()) {
                    let copy = snapshot.pod_name(*copy);
                    return Refusal::new(
                        &rules::DOWNGRADE,
                        format!("{opened}, and {copy} has a copy of it"),
                    )
                    .suggest(Verb::Rebuild, &copy)
                    .suggest(Verb::Upgrade, &format!("{name} --undo"));
                }

                let summary = format!("{opened}, and no running server has an older copy");
                let restore = format!(
                    "to go back, install a server with {image}, and restore a backup into it"
                );
                let refusal = Refusal::new(&rules::DOWNGRADE, summary).with_evidence([restore]);
                refusal.suggest_plugin_command(&match responding_server(snapshot, member) {
                    Some(_) => format!("backup create {name} --to {name}.sql"),
                    None => format!("status {name}"),
                })
            }
        }
    }

    /// Whether it has found that it cannot go on, and has released the pods as they were.
    fn has_withdrawn(&self) -> bool {
        self.obstacle.is_some() && self.rollout.from.image != self.rollout.to.image
    }

    /// The commands that finish the work after `--give-up`. No pod is released to the old image.
    fn manual_commands(&self, snapshot: &Snapshot) -> Vec<NextCommand> {
        let has_new_image = snapshot.target_workload().pod_layout.image != self.rollout.to.image;
        let is_safe = |canary: &&Canary| has_new_image || canary.newer_pod_since.is_none();
        let mut commands: Vec<NextCommand> = (self.canaries.iter().filter(is_safe))
            .filter(|canary| is_hold_requested(snapshot, canary.ordinal))
            .map(|canary| release_command(snapshot, canary.ordinal))
            .collect();
        let name = &snapshot.target.name;
        commands.push(Verb::Upgrade.command(&format!("{name} --undo")));
        commands
    }
}

impl Procedure for UndoUpgrade {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        match self.decide_about_canaries(snapshot, memo) {
            Some(decision) => Ok(decision),
            None => self.rollout.decide(snapshot, memo),
        }
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            interrupts_writes: self.rollout.traits().interrupts_writes,
            measures_pod_termination: self.canaries.is_empty(),
            expects_further_plan: true,
            is_undo: true,
            has_withdrawn: self.has_withdrawn(),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        let name = &outlook.snapshot.target.name;
        Wording {
            title: Some(format!("Return {name} to {}", self.rollout.to.image)),
            data: None,
            way_back: Some("Upgrade again.".to_owned()),
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        Leftovers {
            commands: self.manual_commands(given_up.snapshot),
            ..self.rollout.leftovers(given_up)
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let copied = self.canaries.iter().filter(|canary| canary.has_newer_data);
        let pods = snapshot.pod_list(copied.map(|canary| canary.ordinal));
        let remark = (!pods.is_empty()).then(|| format!("The data of {pods} was copied again."));
        let summary = self.rollout.completion_summary(snapshot, stop_record);
        summary.with_remarks(remark.as_slice())
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _: &Memo,
        _: OperationSummary,
    ) -> OperationSummary {
        let (name, image) = (&snapshot.target.name, &self.rollout.from.image);
        OperationSummary::new(format!(
            "The undo was cancelled: the upgrade of {name} to {image} stands as before."
        ))
    }

    fn plan_abort(&self, snapshot: &Snapshot, memo: &Memo, started: &[StartedStep]) -> Decision {
        match self.steps_to_withdraw(snapshot) {
            steps if steps.is_empty() => self.rollout.plan_abort(snapshot, memo, started),
            steps => Decision::take(steps),
        }
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.rollout.record_observations(snapshot);
        if self.is_restarting || self.obstacle.is_some() {
            return;
        }
        for canary in &mut self.canaries {
            if !is_held(snapshot, canary.ordinal) {
                canary.volume = None;
            }
        }

        let opened = self.canaries.iter().find(|canary| canary.has_newer_data);
        self.obstacle = match opened {
            Some(canary) if !self.has_older_copy(snapshot) => {
                Some(Obstacle::NoOlderCopy(canary.ordinal))
            }
            _ => self.find_own_data(snapshot),
        };
        let is_ready = |canary: &Canary| is_held(snapshot, canary.ordinal) && !canary.is_unread();
        self.is_restarting = self.obstacle.is_none()
            && self.canaries.iter().all(is_ready)
            && RolloutSettings::from_snapshot(snapshot).as_ref()
                == Some(&self.rollout_for_canaries)
            && unapplied_rollout_change(snapshot).is_none()
            && wait_for_controller(snapshot).is_none();

        if self.is_restarting
            && let Some(primary) = self.rollout.topology.primary()
        {
            for canary in self
                .canaries
                .iter_mut()
                .filter(|canary| canary.has_newer_data)
            {
                canary.rebuild = Some(canary.new_rebuild(snapshot, primary));
            }
        }
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        self.rollout.record_step_start(step, at);
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        self.rollout.record_result(action, results, is_aborting);
        for canary in &mut self.canaries {
            if let Some(volume) = results.data_directories.get(&canary.ordinal) {
                canary.record_volume(volume, &self.rollout);
            }
            if let Action::EraseData { ordinal, .. }
            | Action::CopyFromDonor { ordinal, .. }
            | Action::ReplaceDataWithCopy { ordinal, .. }
            | Action::DiscardSetupStatements { ordinal } = action
                && *ordinal == canary.ordinal
            {
                match &mut canary.rebuild {
                    Some(rebuild) => rebuild.record_result(action, results, is_aborting),
                    None => canary.is_erased = true,
                }
            }
        }
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        is_aborting: bool,
    ) -> Result<(), WaitReason> {
        // A pod that fails never looks the same twice.
        let is_serving = |canary: &Canary| responding_server(second, canary.ordinal).is_some();
        let are_back = self.is_restarting && self.canaries.iter().all(is_serving);
        if self.canaries.is_empty() || (are_back && !self.is_rebuilding(second)) {
            (self.rollout).verify_stable_between_snapshots(first, second, is_aborting)?;
        }
        Ok(())
    }

    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started: &[StartedStep],
    ) -> Option<Step> {
        // A higher partition would give a held pod another revision.
        let mut canaries = self.canaries.iter();
        if canaries.any(|canary| is_hold_requested(snapshot, canary.ordinal)) {
            return None;
        }
        self.rollout.revert_after_timeout(snapshot, memo, started)
    }

    fn steps_to_restore_writes(&self, snapshot: &Snapshot, started: &[StartedStep]) -> Vec<Step> {
        self.rollout.steps_to_restore_writes(snapshot, started)
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        started: &[StartedStep],
    ) -> Option<String> {
        self.rollout.blocked_writes_warning(snapshot, started)
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.rollout.primary_move()
    }

    fn preflight_queries(&self, snapshot: &Snapshot) -> Vec<PreflightQuery> {
        let mut queries = self.rollout.preflight_queries(snapshot);
        let copied = self.canaries.iter().find(|canary| canary.needs_copy());
        if let Some(canary) = copied.filter(|_| self.rollout.is_galera()) {
            queries.push(PreflightQuery::DonorLogins(canary.ordinal));
        }
        queries
    }

    fn adopt_external_changes(&mut self, snapshot: &Snapshot, started: &[StartedStep]) -> bool {
        self.rollout.adopt_external_changes(snapshot, started)
    }
}
