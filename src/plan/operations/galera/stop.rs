//! `stop`: a planned stop of a whole Galera cluster, one member at a time from the highest ordinal
//! down. Each member stops only while exactly the expected members are Synced with each other. The
//! lowest ordinal stops last, and its position is recorded.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use diagnose::galera::component::{
    has_arbitrator, verify_component_allowing_arbitrator, verify_single_primary_component,
};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::galera::stop_record::{BootstrapNode, ClusterStopRecord, StoppedGrastate};
use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::operation::goal::Goal;

use super::single_member::is_single_member;
use super::trial_start;
use crate::engine::checks::gates::{
    check_external_changes, pod_outside_ordinal_range, require_complete_snapshot,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision, wait_for_shutdown};
use crate::engine::decision::{Decision, Plan, StartedStep, Step, StepId};
use crate::engine::procedure::undo::{GaleraRevertInputs, plan_galera_revert};
use crate::engine::procedure::{OperationSummary, Procedure};

pub(crate) fn begin_stop(
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<StopProcedure>, Why> {
    let name = &snapshot.target.name;
    let range = snapshot.ordinal_range();
    if range.replicas == 0 && snapshot.members.is_empty() {
        return Ok(BeginDecision::NothingToDo(match stop_record {
            Some(stop_record) => format!(
                "{name} was already stopped by {} at {}",
                stop_record.stopped_by, stop_record.stopped_at
            ),
            None => format!(
                "{name} runs no pod: replicas is 0, and how it was stopped was not recorded"
            ),
        }));
    }

    require_complete_snapshot(snapshot)?;
    if Topology::from_snapshot(snapshot) != Topology::Galera {
        return Err(Why::Failed(
            "the kind of cluster is unknown: no server responds".to_owned(),
        ));
    }

    let members: BTreeSet<Ordinal> = range.ordinals().collect();
    let refuse_unhealthy = |why: String| {
        let summary = format!(
            "{name} is not healthy: the member that stops last might lack data of the others"
        );
        Ok(BeginDecision::Refuse(
            Refusal::new(&rules::UNHEALTHY_FOR_STOP, summary)
                .with_evidence([why])
                .suggest(Verb::Status, name),
        ))
    };

    let state_uuid =
        galera_state_of(snapshot, range.first).map(|galera| galera.status.cluster_state_uuid);
    let Some(state_uuid) = state_uuid.filter(|state_uuid| !state_uuid.is_nil()) else {
        return refuse_unhealthy(format!(
            "{} reports no state UUID",
            snapshot.pod_name(range.first)
        ));
    };
    if let Some(pod) = pod_outside_ordinal_range(snapshot, range) {
        return refuse_unhealthy(format!(
            "{} still exists, but its ordinal is not in the StatefulSet any more",
            pod.name
        ));
    }
    if let Err(why) = verify_component_allowing_arbitrator(snapshot, &members, state_uuid) {
        return refuse_unhealthy(why.into());
    }
    if has_arbitrator(snapshot) {
        return Ok(BeginDecision::Refuse(super::arbitrator::stop_refusal(
            snapshot,
        )));
    }

    let last_member = BootstrapNode {
        ordinal: range.first,
        state_uuid,
    };
    let stop = StopProcedure {
        member_to_stop_last: Some(last_member),
        stopped_grastates: BTreeMap::new(),
        startup_test_result: None,
    };
    Ok(
        BeginDecision::begin_from_snapshot(snapshot, stop).map_memo(|memo| Memo {
            is_stop_record_current: false,
            ..memo
        }),
    )
}

/// The state of a `stop` operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopProcedure {
    /// The member that stops last, and will bootstrap the cluster at the next start.
    #[serde(default, rename = "founder")]
    pub member_to_stop_last: Option<BootstrapNode>,
    /// The state files of the stopped members, as helper pods read them.
    #[serde(default, rename = "closed")]
    pub stopped_grastates: BTreeMap<Ordinal, StoppedGrastate>,
    /// The result of testing in a helper pod whether the cluster can be bootstrapped again. `None`
    /// if no test has run.
    #[serde(default, rename = "trial")]
    pub startup_test_result: Option<BootstrapTestResult>,
}

impl Procedure for StopProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let set = snapshot.target_workload();
        let current_range = set.ordinal_range();
        let last_member = BootstrapNode::require_stored(self.member_to_stop_last)?;

        if let Some(decision) = check_external_changes(snapshot, memo) {
            return Ok(decision);
        }
        if let Some(refusal) = trial_start::refuse_if_startup_test_failed(
            snapshot,
            self.startup_test_result.as_ref(),
            Goal::Stop,
        )
        .filter(|_| current_range.replicas > 0)
        {
            return Ok(Decision::Refuse(refusal));
        }

        let proceed = || {
            Decision::Proceed(plan_remaining_steps(
                snapshot,
                memo,
                self,
                last_member,
                current_range,
            ))
        };
        if set.deletes_claims_when_scaled {
            // If members have stopped since it was set to Retain, another client has changed it
            // back.
            let is_original_setting =
                memo.was_pvc_retention_delete && current_range == memo.original_ordinal_range;
            return Ok(if is_original_setting {
                proceed()
            } else {
                Decision::Refuse(retention_policy_changed_refusal(snapshot))
            });
        }

        if let Some(pod) = pod_outside_ordinal_range(snapshot, current_range) {
            return Ok(wait_for_shutdown(pod));
        }

        if current_range.replicas > 0 {
            if let Some(refusal) = refuse_if_member_was_killed(snapshot, self, current_range) {
                return Ok(Decision::Refuse(refusal));
            }
            // Read the files before the other members are checked: without quorum they would never
            // agree.
            if unread_stopped_members(memo, self, current_range)
                .next()
                .is_some()
            {
                return Ok(proceed());
            }
            return Ok(
                match verify_single_primary_component(
                    snapshot,
                    &current_range.ordinals().collect(),
                    last_member.state_uuid,
                ) {
                    Err(why) => wait_decision(why, CONVERGENCE_TIMEOUT),
                    Ok(()) => proceed(),
                },
            );
        }

        if unread_stopped_members(memo, self, current_range)
            .next()
            .is_some()
        {
            return Ok(proceed());
        }
        if let Some(refusal) =
            refuse_if_last_member_may_lack_data(snapshot, memo, self, last_member)
        {
            return Ok(Decision::Refuse(refusal));
        }
        Ok(if memo.is_stop_record_current {
            Decision::Done
        } else {
            proceed()
        })
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        let Some(stop_record) = stop_record else {
            return OperationSummary::new(format!("{name} is stopped."));
        };

        let last_pod = stop_record.last_stopped_member.name();
        let position = stop_record
            .grastates
            .get(&stop_record.last_stopped_member)
            .map_or_else(String::new, |grastate| {
                format!(" at {}", grastate.describe())
            });
        OperationSummary::new(format!("{name} is stopped. {last_pod} stopped last{position}: it has all data, and `start` begins with it."))
            .suggest(Verb::Start, name)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        let galera = GaleraRevertInputs {
            state_uuid: self.member_to_stop_last.map(|member| member.state_uuid),
            has_stopped_members: true,
            steps_to_restore_grastate: Vec::new(),
        };
        plan_galera_revert(snapshot, memo, started_steps, galera)
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _is_aborting: bool) {
        self.stopped_grastates
            .extend(results.grastates_of_stopped_members.clone());
        if matches!(action, Action::TestPodStartup { .. }) {
            self.startup_test_result
                .clone_from(&results.startup_test_result);
        }
    }

    fn forget_failures(&mut self) {
        self.startup_test_result
            .take_if(|trial| *trial != BootstrapTestResult::OptionRead);
    }

    fn forget_state_files(&mut self) {
        self.stopped_grastates.clear();
    }
}

/// The members that have stopped, and whose state files were not read yet.
fn unread_stopped_members(
    memo: &Memo,
    stop: &StopProcedure,
    current_range: OrdinalRange,
) -> impl Iterator<Item = Ordinal> {
    memo.original_ordinal_range
        .ordinals()
        .filter(move |ordinal| {
            !current_range.ordinals().any(|wanted| wanted == *ordinal)
                && !stop.stopped_grastates.contains_key(ordinal)
        })
}

/// Refuses to stop more members if one was killed instead of shut down. The next one might be
/// killed too, and the remaining members could then lose quorum.
fn refuse_if_member_was_killed(
    snapshot: &Snapshot,
    stop: &StopProcedure,
    current_range: OrdinalRange,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let is_stopped = |ordinal: &Ordinal| !current_range.ordinals().any(|wanted| wanted == *ordinal);
    let (ordinal, grastate) = stop
        .stopped_grastates
        .iter()
        .find(|(ordinal, grastate)| is_stopped(ordinal) && !grastate.was_shut_down_gracefully())?;

    let pod = snapshot.pod_name(*ordinal);
    let summary = format!(
        "the server of {pod} was killed instead of being shut down, so no other member is stopped"
    );
    Some(
        Refusal::new(&rules::KILLED_AT_STOP, summary)
            .with_evidence([format!("grastate.dat of {pod}: {}", grastate.describe())])
            .suggest(Verb::Abort, name),
    )
}

/// The plan of all remaining steps of the stop.
fn plan_remaining_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    stop: &StopProcedure,
    last_member: BootstrapNode,
    current_range: OrdinalRange,
) -> Plan {
    let mut steps = Vec::new();
    if current_range.replicas > 0 && !is_single_member(memo) && stop.startup_test_result.is_none() {
        steps.extend(trial_start::startup_test_step_if_required(
            snapshot,
            memo,
            last_member.ordinal,
            current_range.ordinals(),
        ));
    }
    if snapshot
        .workload_of(last_member.ordinal)
        .deletes_claims_when_scaled
    {
        steps.push(Step::set_pvc_retention_to_retain());
    }

    let unread_members: Vec<Ordinal> = unread_stopped_members(memo, stop, current_range).collect();
    for ordinal in unread_members.into_iter().rev() {
        steps.push(read_state_files_step(snapshot, last_member, ordinal));
    }

    for remaining in (0..current_range.replicas).rev() {
        let pod = snapshot.pod_name(current_range.nth(remaining));
        let from = current_range.with_replicas(remaining + 1);
        let to = current_range.with_replicas(remaining);
        let step = if remaining > 0 {
            Step::change_ordinal_range(
                StepId::Stop(current_range.nth(remaining)),
                (
                    format!("stop {pod}"),
                    ", and wait until the others agree that it has left",
                ),
                from,
                to,
            )
        } else {
            Step::change_ordinal_range(
                StepId::Stop(current_range.nth(remaining)),
                (
                    format!("stop {pod}, the last member"),
                    ": no client can read or write after this step",
                ),
                from,
                to,
            )
            .into_irreversible()
        };
        steps.extend([
            step,
            read_state_files_step(snapshot, last_member, current_range.nth(remaining)),
        ]);
    }

    if !memo.is_stop_record_current {
        // The positions are not known yet. They are added when the step is carried out.
        let stop_record = Box::new(build_stop_record(snapshot, memo, stop, last_member));
        let description = "record how the cluster was stopped, for `start`";
        steps.push(Step::new(
            StepId::RecordStop,
            description,
            Action::RecordStop { stop_record },
        ));
    }

    Plan {
        steps,
        ..Plan::default()
    }
}

fn read_state_files_step(
    snapshot: &Snapshot,
    last_member: BootstrapNode,
    ordinal: Ordinal,
) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let purpose = if ordinal == last_member.ordinal {
        "that it has all data"
    } else {
        "that its server was shut down, not killed"
    };

    let description = (
        format!("read the state files of {pod}"),
        format!(" with a helper pod, and check {purpose}"),
    );
    Step::new(
        StepId::ReadStateFilesOf(ordinal),
        description,
        Action::ReadStateFiles {
            ordinals: vec![ordinal],
        },
    )
}

fn build_stop_record(
    snapshot: &Snapshot,
    memo: &Memo,
    stop: &StopProcedure,
    last_member: BootstrapNode,
) -> ClusterStopRecord {
    ClusterStopRecord {
        stopped_at: snapshot.taken_at,
        stopped_by: String::new(),
        original_ordinals: memo.original_ordinal_range,
        had_delete_on_scale_policy: memo.was_pvc_retention_delete,
        last_stopped_member: last_member.ordinal,
        state_uuid: last_member.state_uuid,
        grastates: stop.stopped_grastates.clone(),
        pod_images: memo.original_images_by_pod.clone(),
        template_image: snapshot.layout_of(last_member.ordinal).image.clone(),
        original_operator_settings: memo.original_operator_settings.clone(),
        servers: None,
    }
}

/// Refuses unless the state files prove that the member that stopped last has all the data.
fn refuse_if_last_member_may_lack_data(
    snapshot: &Snapshot,
    memo: &Memo,
    stop: &StopProcedure,
    last_member: BootstrapNode,
) -> Option<Refusal> {
    let last_grastate = stop.stopped_grastates.get(&last_member.ordinal)?;
    let highest_seqno = stop
        .stopped_grastates
        .values()
        .map(|grastate| grastate.seqno)
        .max()
        .flatten();
    let has_all_data = last_grastate.safe_to_bootstrap
        && !last_grastate.has_gvwstate
        && last_grastate.state_uuid == last_member.state_uuid
        && last_grastate.seqno.is_some()
        && last_grastate.seqno == highest_seqno
        && stop
            .stopped_grastates
            .values()
            .all(|grastate| grastate.state_uuid == last_member.state_uuid);

    let evidence = stop.stopped_grastates.iter().map(|(ordinal, grastate)| {
        format!(
            "grastate.dat of {}: {}",
            snapshot.pod_name(*ordinal),
            grastate.describe()
        )
    });
    (!has_all_data).then(|| {
        let name = &snapshot.target.name;
        Refusal::new(
            &rules::LAST_MEMBER_UNVERIFIED,
            format!(
                "{} stopped last, but its state files do not show that it has all data",
                snapshot.pod_name(last_member.ordinal)
            ),
        )
        .with_evidence(evidence)
        .suggest(Verb::Grastate, name)
        .suggest(Verb::GiveUp, name)
        .suggest(
            Verb::Recover,
            &format!("{name} --replicas {}", memo.original_ordinal_range.replicas),
        )
    })
}

/// Builds the refusal to continue a stop after another client has set the PVC retention policy
/// `whenScaled` to `Delete`.
pub(crate) fn retention_policy_changed_refusal(snapshot: &Snapshot) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "another client changed {name} during this operation: stopping a member would delete its PVC"
    );
    let path = "spec.persistentVolumeClaimRetentionPolicy.whenScaled";
    Refusal::new(&rules::CHANGED_OUTSIDE, summary)
        .with_evidence([format!("{path}: Delete")])
        .with_command(SpecChange::retain_pvcs("whenScaled").of_stateful_set(name))
}
