//! `upgrade`: gives the pods another image one at a time, using the partition of the StatefulSet's
//! rolling update.
//!
//! One request sets both the image and a partition that holds back all pods, so no pod is replaced
//! before the partition releases it (safety D3). The next pod is released when two checks show that
//! the cluster is healthy again. Pods below the partition keep their image, even after a restart.

mod abort;
mod canary_settings;
mod external_changes;
pub mod history;
pub(crate) mod planner;
mod pods;
mod request;
pub mod stages;
#[cfg(test)]
mod tests;
pub(crate) mod undo;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::manager::is_mariadb_object_unreadable;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::protocols::GaleraProtocols;
use model::names::Ordinal;
use model::version::{Series, Version, version_from_image_tag};

use diagnose::galera::stop_record::ClusterStopRecord;

use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::checks::gates::refuse_if_bootstrapped_alone;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::{ActionResults, ImageTestResult};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::operator_settings::wait_for_operator_object;
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Outlook, PreflightQuery, Procedure, Traits, Wording,
    describe_field, plugin_command,
};
use crate::operations::rolling::pod_labels::PodLabelsToRestore;
use crate::operations::rolling::primary_switch::record_move_result;
use crate::operations::rolling::recreate::decide_around_recreation;
use crate::operations::rolling::restarted_primary::{
    RestartedPrimary, still_read_only_note, writable_standalone_ordinal,
};
use crate::operations::rolling::restarted_replicas::WritableReplicas;
use crate::operations::rolling::termination::refuse_if_pod_was_killed;

use abort::{partition_change_after_timeout, plan_upgrade_abort};
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::manager::rollout::{RolloutSettings, ensure_partition_is_respected};
use external_changes::halt_if_stateful_set_changed;
use planner::UpgradePlanner;
use pods::{has_newest_pod_template, outdated_pods, pods_failing_to_start, template_image};
pub use request::{ImageChange, UpgradeRequest};

/// The state of a rolling upgrade, as the journal stores it. Holds only what cannot be read from
/// the cluster later.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// The image and partition before the first step.
    pub from: RolloutSettings,
    /// The desired image and partition.
    pub to: RolloutSettings,
    #[serde(rename = "formation")]
    pub topology: ExpectedTopology,
    /// The update strategy that mariadb-operator had before the upgrade.
    #[serde(default)]
    #[serde(rename = "strategy")]
    pub original_operator_update_strategy: Option<String>,
    /// Whether the user accepts that a long-term series is skipped.
    #[serde(rename = "skipsLts")]
    pub allows_lts_skip: bool,
    /// The pods that had to be replaced when the upgrade began.
    #[serde(default)]
    #[serde(rename = "replaces")]
    pub pods_to_replace: BTreeSet<Ordinal>,
    /// The version that each server ran before the upgrade.
    #[serde(rename = "before")]
    pub original_versions: BTreeMap<Ordinal, Version>,
    /// The result of test-starting the new image in a helper pod. `None` until that test has run.
    #[serde(default)]
    #[serde(rename = "tried")]
    pub image_test_result: Option<ImageTestResult>,
    /// The highest Galera protocols that its server has reported in that test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_protocols: Option<GaleraProtocols>,
    /// The StatefulSet's `status.updateRevision` for the pod template with the new image. `None`
    /// until it has been observed.
    #[serde(default)]
    #[serde(rename = "revision")]
    pub target_template_revision: Option<String>,
    /// The switchover in progress, if any. `topology` keeps naming the old primary until the
    /// switchover is complete.
    #[serde(default, rename = "handover")]
    pub primary_move: Option<PrimaryMove>,
    /// Every combination of image and partition that this operation may have written.
    #[serde(rename = "rollouts")]
    pub possibly_applied_rollout_settings: Vec<RolloutSettings>,
    /// Members whose system tables were converted.
    #[serde(default)]
    #[serde(rename = "converted")]
    pub members_with_upgraded_tables: BTreeSet<Ordinal>,
    /// The ordinal of a standalone server that was writable when the upgrade began. `None` in any
    /// other case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "singleWriter")]
    pub writable_standalone_server: Option<Ordinal>,
    #[serde(default, skip_serializing_if = "WritableReplicas::is_empty")]
    pub writable_replicas: WritableReplicas,
    #[serde(default, skip_serializing_if = "PodLabelsToRestore::is_empty")]
    #[serde(rename = "labels")]
    pub pod_labels_to_restore: PodLabelsToRestore,
    /// The series of the new image, as far as it was known before the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_series: Option<Series>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undo: bool,
    /// Whether this upgrade, or the one that it continues, has disabled the operator's recovery.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_disabled_operator_recovery: bool,
    /// The members that this upgrade, or the one that it continues, has made the preferred donors.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub preferred_donors: BTreeSet<Ordinal>,
}

impl Upgrade {
    /// Which pods get which image, and how many keep theirs.
    fn title(&self, snapshot: &Snapshot) -> String {
        let (name, image) = (&snapshot.target.name, &self.to.image);
        let from = (self.oldest_version()).map_or_else(String::new, |it| format!(" from {it}"));
        let range = snapshot.target_workload().ordinal_range();
        let held = snapshot.pod_list(range.ordinals().take(self.to.partition as usize));
        if held.is_empty() || self.pods_to_replace.is_empty() {
            return format!("Upgrade {name}{from} to {image}");
        }
        let pods = snapshot.pod_list(&self.pods_to_replace);
        format!("Upgrade {pods}{from} to {image}, and hold back {held}")
    }

    /// The upgrade from the present state of the cluster, before its first step.
    fn new(
        snapshot: &Snapshot,
        (from, to): (RolloutSettings, RolloutSettings),
        topology: ExpectedTopology,
        original_versions: BTreeMap<Ordinal, Version>,
    ) -> Self {
        Self {
            possibly_applied_rollout_settings: vec![from.clone()],
            original_operator_update_strategy: from.operator_update_strategy.clone(),
            pods_to_replace: outdated_pods(snapshot, &to).into_iter().collect(),
            expected_series: snapshot.series_of_image(&to.image),
            from,
            to,
            topology,
            allows_lts_skip: false,
            original_versions,
            image_test_result: None,
            image_protocols: None,
            target_template_revision: None,
            primary_move: None,
            members_with_upgraded_tables: BTreeSet::new(),
            writable_standalone_server: writable_standalone_ordinal(snapshot, topology),
            writable_replicas: WritableReplicas::from_snapshot(snapshot, topology),
            pod_labels_to_restore: PodLabelsToRestore::from_snapshot(snapshot),
            is_undo: false,
            has_disabled_operator_recovery: false,
            preferred_donors: BTreeSet::new(),
        }
    }

    /// `None` if it continues a rollout.
    pub(crate) fn image_change(&self) -> Option<ImageChange> {
        (self.from.image != self.to.image || self.is_undo).then(|| ImageChange {
            from: self.from.image.clone(),
            to: self.to.image.clone(),
            from_series: self.oldest_version().map(Version::series_numbers),
            to_series: self.target_series(),
            is_undo: self.is_undo,
        })
    }

    fn target_series(&self) -> Option<Series> {
        let version = self.target_version();
        (version.as_ref().map(Version::series_numbers)).or(self.expected_series)
    }

    /// Whether a server gets another series than it had, or may.
    fn changes_series_of(&self, original: &Version) -> bool {
        self.target_series() != Some(original.series_numbers())
    }

    fn changes_series(&self) -> bool {
        let mut originals = self.original_versions.values();
        self.target_series().is_none() || originals.any(|version| self.changes_series_of(version))
    }

    /// The step that tries the image, unless that is done or no pod gets it.
    fn test_image_step(&self, snapshot: &Snapshot, outdated: &[Ordinal]) -> Option<Step> {
        let description = (
            format!("start {} in a pod without volumes", self.to.image),
            ", to check that it can be pulled and to read its version",
        );
        let action = Action::TestImage {
            image: self.to.image.clone(),
            galera_library_path: pods::galera_provider_in_image(snapshot),
        };
        (self.image_test_result.is_none() && !outdated.is_empty())
            .then(|| Step::new(StepId::TestImage, description, action))
    }

    fn originally_writable_primary(&self, snapshot: &Snapshot) -> Option<RestartedPrimary> {
        RestartedPrimary::from_topology(snapshot, self.topology, self.writable_standalone_server)
    }

    /// Returns the primary that must be made writable again after its pod is replaced. Returns
    /// `None` until the replacement has begun. Also returns `None` during a switchover, when the
    /// primary is read-only on purpose.
    fn primary_to_make_writable(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Option<RestartedPrimary> {
        let primary = self
            .originally_writable_primary(snapshot)
            .filter(|_| self.primary_move.is_none())?;
        let is_released = begun_steps
            .iter()
            .any(|step| step.id == StepId::Replace(primary.0.name()));
        let is_replaced = self.pods_to_replace.contains(&primary.0)
            && !outdated_pods(snapshot, &self.to).contains(&primary.0);

        (is_released || is_replaced).then_some(primary)
    }

    /// Returns the MariaDB version of the new image. Uses the version that the image's server
    /// reported, and falls back to the image tag.
    fn target_version(&self) -> Option<Version> {
        match &self.image_test_result {
            Some(ImageTestResult::ReportedVersion(version)) => Some(version.clone()),
            _ => version_from_image_tag(&self.to.image),
        }
    }

    /// The newest version that may have opened the data.
    #[must_use]
    pub(crate) fn newest_version(&self) -> Option<Version> {
        self.original_versions
            .values()
            .cloned()
            .chain(self.target_version())
            .max()
    }

    fn oldest_version(&self) -> Option<&Version> {
        self.original_versions.values().min()
    }

    const fn is_galera(&self) -> bool {
        matches!(self.topology, ExpectedTopology::Galera { .. })
    }

    /// Whether the old version is known to be unable to join once its last member has stopped.
    fn raises_galera_protocol(&self, snapshot: &Snapshot) -> bool {
        (self.image_and_used_protocols(snapshot))
            .is_some_and(|(of_image, used)| !used.can_join(of_image))
    }

    /// What the new image speaks and what the members use, if both have told.
    fn image_and_used_protocols(
        &self,
        snapshot: &Snapshot,
    ) -> Option<(GaleraProtocols, GaleraProtocols)> {
        let members = snapshot
            .servers()
            .filter_map(|server| server.galera.as_ref());
        let mut synced = members.filter(|galera| galera.status.is_synced());
        (self.image_protocols).zip(synced.find_map(|galera| galera.status.protocols))
    }

    /// Whether upgraded pods must not be rolled back to the old image, for example because the
    /// release series changes (safety D4). Also true if the new version is unknown.
    fn is_irreversible(&self) -> bool {
        self.from.image == self.to.image || self.changes_series()
    }
}

pub(crate) fn begin_upgrade(
    request: &UpgradeRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<Upgrade>, Why> {
    let set = snapshot.target_workload();
    let from = match ensure_partition_is_respected(snapshot) {
        Ok(from) => from,
        Err(refusal) => return Ok(BeginDecision::Refuse(refusal)),
    };
    let to = match desired_rollout(request, snapshot, &from) {
        Ok(to) => to,
        Err(refusal) => return Ok(BeginDecision::Refuse(refusal)),
    };

    let first = set.ordinal_range().nth(to.partition);
    let outdated = outdated_pods(snapshot, &to);
    let restores_settings = request.has_settings_to_restore && to.partition == 0;
    if from.image == to.image
        && outdated.is_empty()
        && from.partition <= to.partition
        && !restores_settings
    {
        let which_pods = if to.partition == 0 {
            "every pod".to_owned()
        } else {
            format!("every pod from {} up", snapshot.pod_name(first))
        };
        return Ok(BeginDecision::NothingToDo(format!(
            "{which_pods} of {} runs {} already",
            set.name, to.image
        )));
    }

    if let Some(refusal) =
        crate::engine::checks::expected_topology::refuse_single_member_upgrade(snapshot, &to.image)
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let broken = pods_failing_to_start(snapshot, &outdated);
    // If the only server does not start, only the journal tells what would be a downgrade.
    let version_of_only_server = request
        .attempted_version
        .as_ref()
        .filter(|_| snapshot.desired_member_count() == 1 && !broken.is_empty());
    let topology = match ExpectedTopology::from_snapshot(snapshot, "upgrade", &broken) {
        Ok(formation) => formation,
        Err(_) if version_of_only_server.is_some() => ExpectedTopology::SingleServer,
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };
    if let Err(why) = topology.verify_healthy(snapshot, &broken) {
        let summary = format!("{} is not healthy, so no pod of it is replaced", set.name);
        let refusal = Refusal::new(&rules::UNHEALTHY_FOR_RESTART, summary)
            .mark_as_transient()
            .with_evidence([why.into()])
            .suggest(Verb::Status, &set.name);
        return Ok(BeginDecision::Refuse(refusal));
    }
    if let Some(refusal) = pods::unsafe_pod_replacement_refusal(snapshot, &outdated, &broken, &to) {
        return Ok(BeginDecision::Refuse(refusal));
    }
    if let Some(refusal) = pods::status_error_refusal(snapshot).filter(|_| broken.is_empty()) {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let original_versions = snapshot
        .expected_members_of_target()
        .filter_map(|(ordinal, _)| {
            Some((
                ordinal,
                responding_server(snapshot, ordinal)
                    .map(|it| &it.version)
                    .or(version_of_only_server)?
                    .clone(),
            ))
        })
        .collect();
    let upgrade = Upgrade {
        allows_lts_skip: request.allows_lts_skip,
        ..Upgrade::new(snapshot, (from, to), topology, original_versions)
    };

    // The version in the tag suffices for a refusal. The server in the image is asked for its
    // version before anything is changed.
    if let Some(refusal) = versions::unsuitable_image_refusal(snapshot, &upgrade) {
        return Ok(BeginDecision::Refuse(refusal));
    }

    Ok(BeginDecision::begin_from_snapshot(snapshot, upgrade))
}

/// The image and partition that the request asks for.
fn desired_rollout(
    request: &UpgradeRequest,
    snapshot: &Snapshot,
    from: &RolloutSettings,
) -> Result<RolloutSettings, Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;
    let has_unfinished_rollout = from.partition > 0
        || request.has_settings_to_restore
        || (snapshot.expected_members_of_target())
            .any(|(ordinal, _)| !has_newest_pod_template(snapshot, ordinal));
    let image = match &request.image {
        Some(image) => image.clone(),
        None if has_unfinished_rollout => from.image.clone(),
        None => {
            let summary = format!("no rollout of {name} is unfinished, so --image is required");
            return Err(Refusal::new(&rules::IMAGE_OR_PARTITION_INVALID, summary)
                .with_evidence([format!(
                    "image of the pod template, and of every pod: {}",
                    from.image
                )])
                .suggest(Verb::Upgrade, &format!("{name} --image IMAGE")));
        }
    };

    if image.is_empty() || image.contains(char::is_whitespace) {
        let summary = format!("`{image}` is not a valid image name");
        return Err(Refusal::new(&rules::IMAGE_OR_PARTITION_INVALID, summary)
            .suggest(Verb::Upgrade, &format!("{name} --image IMAGE")));
    }

    let lowest = request.partition.unwrap_or(set.start_ordinal);
    if !set.includes_ordinal(set.ordinal(lowest)) {
        let range = format!(
            "{} to {}",
            set.start_ordinal,
            (set.start_ordinal + set.replicas).saturating_sub(1)
        );
        let summary = format!(
            "no pod of {name} has the ordinal {lowest}: --partition names the lowest one that gets the image"
        );
        return Err(Refusal::new(&rules::IMAGE_OR_PARTITION_INVALID, summary)
            .with_evidence([format!("ordinals of {name}: {range}")]));
    }

    let partition = lowest - set.start_ordinal;
    // The operator gets back its own update strategy only when no pod has to be held back.
    let operator_update_strategy = if partition == 0 {
        from.operator_update_strategy.clone()
    } else {
        from.with_partition(0).operator_update_strategy
    };
    Ok(RolloutSettings {
        image,
        partition,
        operator_update_strategy,
    })
}

impl Procedure for Upgrade {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        Ok(decide_around_recreation(
            snapshot,
            memo,
            decide_upgrade(snapshot, memo, self)?,
        ))
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            interrupts_writes: self.topology.primary().is_some()
                || self.writable_standalone_server.is_some()
                || !self.pod_labels_to_restore.is_empty(),
            measures_pod_termination: true,
            has_undo: true,
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        Wording {
            title: Some(self.title(outlook.snapshot)),
            ..Wording::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let snapshot = given_up.snapshot;
        let steps = given_up.started_steps.iter();
        let mut changes = steps.filter(|step| step.id != StepId::PauseRollout);
        let Some((from, to)) = changes.find_map(|step| step.action.old_and_new_rollout()) else {
            return Leftovers::default();
        };
        let image = &snapshot.target_workload().pod_layout.image;
        let partition = RolloutSettings::from_snapshot(snapshot)
            .map_or_else(|| "none".to_owned(), |now| now.partition.to_string());
        let again = ["upgrade", &snapshot.target.name, "--image", &self.to.image];
        Leftovers {
            state_lines: vec![
                describe_field("image", image, &from.image),
                describe_field("partition", &partition, &from.partition.to_string()),
                format!("image that was to be rolled out: {}", to.image),
            ],
            commands: vec![plugin_command(&again)],
            ..Leftovers::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let completion = OperationSummary::new(upgrade_completion_message(snapshot, self));
        let set = snapshot.target_workload();
        match self.to.partition.checked_sub(1) {
            None if self.is_undo => completion,
            None => match stages::next_stage_command(snapshot, self) {
                Some(command) => completion.with_command(NextCommand::plugin(&command)),
                None => completion,
            },
            Some(below) => {
                let next = UpgradeRequest {
                    partition: Some(set.start_ordinal + below),
                    allows_lts_skip: self.allows_lts_skip,
                    ..UpgradeRequest::default()
                };
                let flags = next.command_line_flags();
                let way_back = format!(
                    "To go back, run `kubectl mariadb upgrade {} --undo`.",
                    set.name
                );
                completion
                    .with_remarks(&[way_back])
                    .suggest(Verb::Upgrade, &format!("{}{flags}", set.name))
            }
        }
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        begun_steps: &[StartedStep],
    ) -> Decision {
        // This also applies if another client has changed the StatefulSet, so that nothing else is
        // reverted.
        let decision = match plan_upgrade_abort(snapshot, memo, self, begun_steps) {
            Decision::Done => self
                .pod_labels_to_restore
                .plan_abort(snapshot)
                .or_else(|| {
                    self.primary_to_make_writable(snapshot, begun_steps)?
                        .plan_abort(snapshot)
                })
                .unwrap_or(Decision::Done),
            decision => decision,
        };
        decide_around_recreation(snapshot, memo, decision)
    }

    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Vec<Step> {
        if let Some(primary_move) = &self.primary_move {
            return primary_move.steps_to_restore_writes(snapshot, begun_steps);
        }

        let primary = self.primary_to_make_writable(snapshot, begun_steps);
        let mut steps = self.pod_labels_to_restore.steps_to_restore_labels(snapshot);
        steps.extend(primary.and_then(|primary| primary.make_writable_step_if_needed(snapshot)));
        steps
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        begun_steps: &[StartedStep],
    ) -> Option<String> {
        if let Some(primary_move) = &self.primary_move {
            return primary_move.no_writable_server_warning(snapshot, begun_steps);
        }

        let primary = self.primary_to_make_writable(snapshot, begun_steps);
        primary
            .and_then(|primary| primary.read_only_warning(snapshot))
            .or_else(|| self.pod_labels_to_restore.missing_labels_warning(snapshot))
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        if self.primary_move.is_none() {
            self.topology.follow_operator(snapshot);
        }
        self.pod_labels_to_restore
            .refresh_from_current_pods(snapshot);
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        still_read_only_note(snapshot, self.topology)
            .into_iter()
            .collect()
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        aborting: bool,
    ) -> Result<(), WaitReason> {
        match &self.primary_move {
            // The old primary has every transaction, and depends on no other server.
            Some(_) if aborting => return Ok(()),
            // After the promotion, the stored formation no longer describes the servers.
            Some(primary_move) if primary_move.has_promotion_begun(second) => return Ok(()),
            Some(_) => {}
            // Replicas may be unable to catch up until labels and roles are restored.
            None if self
                .writable_replicas
                .needs_correction(second, self.topology) =>
            {
                return Ok(());
            }
            None if !self
                .pod_labels_to_restore
                .steps_to_restore_labels(second)
                .is_empty() =>
            {
                return Ok(());
            }
            None if self
                .originally_writable_primary(second)
                .and_then(|primary| primary.make_writable_step_if_needed(second))
                .is_some() =>
            {
                return Ok(());
            }
            None => {}
        }
        self.topology.verify_stable_between(first, second)
    }

    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Option<Step> {
        let (from, to) = partition_change_after_timeout(snapshot, self)
            .filter(|_| snapshot.target_workload().is_stateful_set())?;
        let description = (
            "set the partition back",
            ", so that pods that were not replaced are not replaced later",
        );
        let template_revision = self.target_template_revision.clone();
        Some(
            Step::new(
                StepId::SettlePartition(to.partition),
                description,
                Action::SetImageAndPartition {
                    from,
                    to,
                    template_revision,
                },
            )
            .into_undo_step(),
        )
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.primary_move.as_ref()
    }

    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        vec![
            PreflightQuery::DisruptionBudgets,
            PreflightQuery::ReplicaLogins,
        ]
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        match &step.action {
            Action::PromoteReplica { ordinal, .. } => {
                if let Some(primary_move) = &mut self.primary_move {
                    primary_move.record_promotion_start(*ordinal);
                }
            }
            Action::SetImageAndPartition {
                from,
                to,
                template_revision,
            } => {
                self.possibly_applied_rollout_settings = vec![from.clone(), to.clone()];
                self.target_template_revision.clone_from(template_revision);
            }
            Action::SetOperatorSettings { to, .. } if to.recovery_enabled == Some(false) => {
                self.has_disabled_operator_recovery = true;
            }
            // If the step is interrupted, an abort has to remove them, and a resume to repeat it.
            Action::PreferDonors { donors } if !donors.is_empty() => {
                self.preferred_donors = history::possibly_preferred(donors);
            }
            _ => {}
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _aborting: bool) {
        record_move_result(action, &mut self.primary_move, &mut self.topology);
        match action {
            Action::SetImageAndPartition { to, .. } => {
                self.possibly_applied_rollout_settings = vec![to.clone()];
            }
            Action::SetOperatorSettings { to, .. } => {
                self.has_disabled_operator_recovery = to.recovery_enabled == Some(false);
            }
            Action::PreferDonors { donors } => self.preferred_donors.clone_from(donors),
            Action::TestImage { .. } => {
                self.image_test_result
                    .clone_from(&results.image_test_result);
                self.image_protocols = results.image_protocols;
            }
            Action::UpgradeSystemTables { ordinal } => {
                self.members_with_upgraded_tables.insert(*ordinal);
            }
            _ => {}
        }
    }

    /// Accepts a partition that another client has set, provided that the image is still the
    /// upgrade's old or new one.
    fn adopt_external_changes(
        &mut self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        if let Some(current) = RolloutSettings::from_snapshot(snapshot)
            .filter(|current| current.image == self.to.image || current.image == self.from.image)
        {
            if !self.possibly_applied_rollout_settings.contains(&current) {
                self.possibly_applied_rollout_settings = vec![current];
            }
            self.target_template_revision = None;
        }
        false
    }
}

fn decide_upgrade(snapshot: &Snapshot, memo: &Memo, upgrade: &Upgrade) -> Result<Decision, Why> {
    if is_mariadb_object_unreadable(snapshot) {
        return Ok(wait_for_operator_object());
    }
    if let Some(decision) = halt_if_stateful_set_changed(snapshot, memo, upgrade) {
        return Ok(decision);
    }
    if let Some(refusal) = versions::unsuitable_image_refusal(snapshot, upgrade)
        .or_else(|| pods::faulty_upgraded_pod_refusal(snapshot, upgrade))
    {
        return Ok(Decision::Refuse(refusal));
    }

    let outdated = outdated_pods(snapshot, &upgrade.to);
    let steps = Vec::from_iter(upgrade.test_image_step(snapshot, &outdated));

    let replaced_pods: BTreeSet<Ordinal> = upgrade
        .pods_to_replace
        .iter()
        .copied()
        .filter(|ordinal| !outdated.contains(ordinal))
        .collect();
    if let Some(refusal) =
        refuse_if_bootstrapped_alone(snapshot, |ordinal| replaced_pods.contains(ordinal))
    {
        return Ok(Decision::Refuse(refusal));
    }

    let primary_move = upgrade.primary_move.clone();
    let planner = UpgradePlanner {
        snapshot,
        upgrade,
        target: &upgrade.to,
        outdated_pods: outdated.clone(),
        replaced_pods,
        is_upgrade_not_rollback: true,
        primary_move,
    };
    let decision = planner.plan_remaining_steps(steps);
    Ok(refuse_if_pod_was_killed(
        snapshot, memo, decision, &outdated,
    ))
}

#[must_use]
pub(crate) fn upgrade_completion_message(snapshot: &Snapshot, upgrade: &Upgrade) -> String {
    let set = snapshot.target_workload();
    let versions: BTreeSet<String> = snapshot
        .expected_members_of_target()
        .filter(|(ordinal, _)| ordinal.number() >= set.start_ordinal + upgrade.to.partition)
        .filter_map(|(ordinal, _)| Some(responding_server(snapshot, ordinal)?.version.to_string()))
        .collect();
    let versions = versions.into_iter().collect::<Vec<_>>().join(", ");
    let image = template_image(snapshot);
    if upgrade.to.partition == 0 {
        return format!("Every pod of {} runs {image} ({versions}).", set.name);
    }

    let first = snapshot.pod_name(set.ordinal_range().nth(upgrade.to.partition));
    let kept_versions: BTreeSet<String> = snapshot
        .expected_members_of_target()
        .filter(|(ordinal, _)| ordinal.number() < set.start_ordinal + upgrade.to.partition)
        .filter_map(|(ordinal, _)| Some(responding_server(snapshot, ordinal)?.version.to_string()))
        .collect();
    let kept_versions = kept_versions.into_iter().collect::<Vec<_>>().join(", ");
    format!(
        "Every pod of {} from {first} up runs {image} ({versions}); those below stay as they are ({kept_versions}).",
        set.name
    )
}
