//! `start` after a planned stop: bootstraps exactly the member that stopped last.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use diagnose::galera::bootstrap_election::outside::{BootstrapNodeState, LastPrimaryComponent};
use diagnose::manager::mariadb_object;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::data_volume::member_count_from_claims;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;

use diagnose::galera::stop_record::{BootstrapNode, ClusterStopRecord, StoppedGrastate};
use diagnose::operation::goal::Goal;

use super::abort::plan_bootstrap_abort;
use super::bootstrap_sequence::{
    bootstrap_sequence_steps, cleanup_steps, decide_after_bootstrap, running_cluster_summary,
    second_cluster_refusal, steps_to_repeat_election,
};
use super::outside_members::ExternalMembersComparison;
use super::progress::BootstrapProgress;
use super::single_member::is_single_member;
use super::{outside_members, trial_start};
use crate::engine::checks::gates::check_external_changes;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::procedure::{OperationSummary, Procedure};

pub(crate) fn begin_start(
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<StartProcedure>, Why> {
    let name = &snapshot.target.name;
    let current_range = snapshot.ordinal_range();
    let Some(stop_record) = stop_record else {
        return Ok(if current_range.replicas > 0 {
            BeginDecision::NothingToDo(format!(
                "{name} was not stopped by `kubectl mariadb stop`: replicas is {}",
                current_range.replicas
            ))
        } else {
            BeginDecision::Refuse(missing_stop_record_refusal(snapshot))
        });
    };

    if current_range != stop_record.original_ordinals
        && (current_range.replicas > 0 || !snapshot.members.is_empty())
    {
        let summary = format!(
            "{name} was stopped with `kubectl mariadb stop`, and another client has begun to start it since"
        );
        return Ok(BeginDecision::Refuse(
            Refusal::new(&rules::CHANGED_OUTSIDE, summary)
                .with_evidence([format!(
                    "the StatefulSet has now: replicas {}, ordinals.start {}",
                    current_range.replicas,
                    current_range.start()
                )])
                .suggest(Verb::Status, name),
        ));
    }

    if let Some(refusal) = changed_image_refusal(
        snapshot,
        snapshot.target_workload(),
        &stop_record.template_image,
    ) {
        return Ok(BeginDecision::Refuse(refusal));
    }

    // The state files of the other members show whether they can join at the same time. Those of
    // the bootstrap node are read again.
    let mut stopped_grastates = stop_record.grastates.clone();
    let last_stopped_grastate = stopped_grastates.remove(&stop_record.last_stopped_member);
    let progress = BootstrapProgress {
        bootstrap_node: Some(BootstrapNode {
            ordinal: stop_record.last_stopped_member,
            state_uuid: stop_record.state_uuid,
        }),
        stopped_grastates,
        last_stopped_grastate,
        ..BootstrapProgress::default()
    };

    Ok(
        BeginDecision::begin_from_snapshot(snapshot, StartProcedure { progress }).map_memo(
            |memo| Memo {
                original_ordinal_range: stop_record.original_ordinals,
                was_pvc_retention_delete: stop_record.had_delete_on_scale_policy,
                is_stop_record_current: false,
                original_operator_settings: stop_record.original_operator_settings.clone(),
                original_images_by_pod: stop_record.pod_images.clone(),
                ..memo
            },
        ),
    )
}

/// Builds the refusal to start a cluster that `kubectl mariadb stop` did not stop. The advice
/// depends on the cluster's size. A single server can simply be started. With several Galera
/// members, the state files must be read to find which one starts first.
pub(crate) fn missing_stop_record_refusal(snapshot: &Snapshot) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "{name} was not stopped by `kubectl mariadb stop`: there is no record of which member has to start first"
    );
    let refusal = Refusal::new(&rules::NO_STOP_RECORD, summary);

    match member_count_from_claims(snapshot) {
        Some(1) => refusal
            .with_evidence([
                "it has the volumes of a single server, which can start at once".to_owned(),
            ])
            .with_command(SpecChange::Scale(1).of_stateful_set(name)),
        Some(members) => refusal
            .suggest(Verb::Grastate, name)
            .suggest(Verb::Recover, &format!("{name} --replicas {members}")),
        None => refusal.suggest(Verb::Grastate, name),
    }
}

/// The refusal if the image has changed since the stop: the data directories may need a conversion,
/// or may be too new (safety D4, B8).
pub(crate) fn changed_image_refusal(
    snapshot: &Snapshot,
    set: &Workload,
    old_image: &str,
) -> Option<Refusal> {
    let layout = &set.pod_layout;
    let (place, image, way_back) = if layout.image == old_image {
        // The operator rolls its image out as soon as it is resumed.
        let object = mariadb_object(snapshot)
            .filter(|it| it.spec.update_strategy.as_deref() != Some("Never"))?;
        let image = object.spec.image.as_ref().filter(|it| *it != old_image)?;
        let change = SpecChange::Merge(json!({"image": old_image}));
        (
            "MariaDB object",
            image,
            change.of_mariadb(object.api_group, &object.name),
        )
    } else {
        (
            "pod template",
            &layout.image,
            NextCommand::set_image(set, old_image),
        )
    };

    let summary = format!("the image of {} was changed while it was stopped", set.name);
    let evidence = [
        format!("image at the stop: {old_image}"),
        format!("image in the {place} now: {image}"),
    ];
    Some(
        Refusal::new(&rules::IMAGE_CHANGED, summary)
            .with_evidence(evidence)
            .with_command(way_back),
    )
}

/// The state of a `start` operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StartProcedure {
    pub progress: BootstrapProgress,
}

impl Procedure for StartProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let current_range = snapshot.ordinal_range();
        let progress = &self.progress;
        let bootstrap_node = BootstrapNode::require_stored(progress.bootstrap_node)?;
        if let Some(step_id) = &memo.split_brain_stop_step_id {
            return Ok(Decision::Refuse(second_cluster_refusal(snapshot, step_id)));
        }
        if let Some(decision) = check_external_changes(snapshot, memo) {
            return Ok(decision);
        }

        // The record of the stop is kept until all members are running.
        Ok(
            decide_after_bootstrap(snapshot, memo, progress, bootstrap_node, current_range)
                .unwrap_or_else(|| {
                    decide_while_stopped(snapshot, memo, progress, bootstrap_node, current_range)
                }),
        )
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        running_cluster_summary(snapshot, true)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        plan_bootstrap_abort(snapshot, memo, &self.progress, started_steps)
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        self.progress.record_step_start(step);
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        self.progress.record_result(action, results, is_aborting);
    }

    fn forget_failures(&mut self) {
        self.progress.forget_failures();
    }

    fn forget_state_files(&mut self) {
        self.progress.stopped_grastates.clear();
    }
}

/// Decides the next step of `start` while no server is running yet.
fn decide_while_stopped(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Decision {
    let mut steps = Vec::new();
    if let Some(refusal) = trial_start::refuse_if_startup_test_failed(
        snapshot,
        progress.startup_test_result.as_ref(),
        Goal::Start,
    ) {
        return Decision::Refuse(refusal);
    }

    if !is_single_member(memo) && progress.startup_test_result.is_none() {
        steps.extend(trial_start::startup_test_step_if_required(
            snapshot,
            memo,
            bootstrap_node.ordinal,
            std::iter::empty(),
        ));
    }

    match progress.stopped_grastates.get(&bootstrap_node.ordinal) {
        None => {
            let pod = snapshot.pod_name(bootstrap_node.ordinal);
            let description = (
                format!("read the state files of {pod}"),
                " with a helper pod, and check that they are as the stop left them",
            );
            steps.push(Step::new(
                StepId::ReadStateFilesOf(bootstrap_node.ordinal),
                description,
                Action::ReadStateFiles {
                    ordinals: vec![bootstrap_node.ordinal],
                },
            ));
        }
        Some(current_grastate)
            if progress
                .last_stopped_grastate
                .as_ref()
                .is_some_and(|recorded| current_grastate.is_still_safe_to_bootstrap(recorded)) => {}
        // The server in the bootstrap pod has changed the files.
        Some(_) if progress.has_bootstrapped => {
            return Decision::take(steps_to_repeat_election(memo, None));
        }
        Some(current_grastate) => {
            return Decision::Refuse(state_files_changed_refusal(
                snapshot,
                memo,
                progress,
                bootstrap_node,
                current_grastate,
            ));
        }
    }
    steps.extend(outside_members::read_other_stateful_set_volumes_step(
        snapshot,
        &progress.recovery,
    ));

    let bootstrap_data = BootstrapNodeState {
        state_uuid: bootstrap_node.state_uuid,
        seqno: last_stopped_member_seqno(progress, bootstrap_node),
        was_sole_member: true,
        last_component: LastPrimaryComponent::AllMembersRead,
    };
    let outside = ExternalMembersComparison::new(
        snapshot,
        memo,
        progress,
        bootstrap_node.ordinal,
        bootstrap_data,
    );
    if let Some(refusal) = outside.refuse_any_conflict() {
        return Decision::Refuse(refusal);
    }

    // Members that are about to be read require no caveat.
    let notes =
        match outside_members::read_other_stateful_set_volumes_step(snapshot, &progress.recovery) {
            Some(_) => Vec::new(),
            None => outside.notes(),
        };

    steps.extend(bootstrap_sequence_steps(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
    ));
    steps.extend(cleanup_steps(snapshot, memo));
    Decision::take_with_notes(steps, notes)
}

/// The seqno of the member that stopped last. Uses its current state file if that has been read,
/// and otherwise the value that `stop` saved in the journal.
fn last_stopped_member_seqno(progress: &BootstrapProgress, bootstrap_node: BootstrapNode) -> u64 {
    let grastate = progress
        .stopped_grastates
        .get(&bootstrap_node.ordinal)
        .or(progress.last_stopped_grastate.as_ref());
    grastate
        .and_then(|grastate| grastate.seqno)
        .unwrap_or_default()
}

fn state_files_changed_refusal(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_grastate: &StoppedGrastate,
) -> Refusal {
    let recorded = progress
        .last_stopped_grastate
        .as_ref()
        .map_or_else(|| "nothing".to_owned(), StoppedGrastate::describe);
    let pod = snapshot.pod_name(bootstrap_node.ordinal);
    let summary = format!(
        "the state files of {pod} are not as `stop` left them: its server was started in the meantime"
    );

    let name = &snapshot.target.name;
    let refusal = Refusal::new(&rules::FILES_CHANGED, summary)
        .with_evidence([
            format!("recorded at the stop: {recorded}"),
            format!("grastate.dat now: {}", current_grastate.describe()),
        ])
        .suggest(Verb::Grastate, name);
    refusal.suggest(
        Verb::Recover,
        &format!("{name} --replicas {}", memo.original_ordinal_range.replicas),
    )
}
