//! The steps from a stopped Galera cluster to a running one. The bootstrap node starts in a pod
//! outside of the StatefulSet (safety A6). The StatefulSet starts the members above it, or those
//! below, one by one. Then the bootstrap pod shuts down, and the StatefulSet starts the rest,
//! including the bootstrap node (safety A7, A8).
//!
//! The bootstrap node is chosen elsewhere: [`super::start`] takes it from the record of a stop,
//! [`super::recover`] elects it.

use std::time::Duration;

use diagnose::evidence::start_fault::{StartFault, logged_failure};
use diagnose::galera::component::verify_component_allowing_external_members;
use diagnose::manager::{edit_copied_options_command, edit_options_command};
use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::recover::{RecoveryStrategy, choose_recovery_strategy};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::galera::PRIMARY_UNCERTAIN;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::{GaleraComponents, UnconfirmedMemberKind};
use model::cluster::member_lookup::{galera_state_of, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::Cure;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::{ContainerState, Pod};
use model::names::Ordinal;

use crate::engine::decision::waiting::{
    CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, SHUTDOWN_TIMEOUT, wait_decision, wait_for_shutdown,
};

pub(crate) use super::bootstrap_steps::bootstrap_sequence_steps;
use super::bootstrap_steps::{steps_to_join_members, steps_to_start_remaining_ordinals};
use super::client_route::keep_clients_connected;
use super::progress::{BootstrapProgress, RecoveryProgress};
use super::recover::before_election::steps_to_read_data_directories;
use super::single_member::{self, is_single_member};
use crate::engine::checks::gates::{
    RevertScaleAdvice, check_external_changes, pod_outside_ordinal_range,
    refuse_if_ordinal_range_changed,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Plan, Step, StepId};
use crate::engine::procedure::OperationSummary;
use crate::operations::galera::init_containers::handle_blocking_init_container;
use diagnose::galera::stop_record::BootstrapNode;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;

/// How long after the start of its server the bootstrap pod is expected to be Ready.
const READINESS_DELAY: Duration = Duration::from_secs(10);

/// Finds the temporary pod that bootstraps the cluster from the data of member `ordinal`, if it
/// exists.
fn find_bootstrap_pod(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    let pod = member_pod(snapshot, ordinal)?;
    (pod.name == bootstrap_pod_name(ordinal)).then_some(pod)
}

/// Refuses or waits if the cluster was changed during a bootstrap, as [`check_external_changes`]
/// does. If a recovery has started no server yet, the refusal does not suggest reverting a change
/// of `replicas`.
pub(crate) fn check_changes_during_bootstrap(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
) -> Option<Decision> {
    if progress.is_recovery_before_bootstrap()
        && let Some(refusal) =
            refuse_if_ordinal_range_changed(snapshot, memo, RevertScaleAdvice::Unsafe)
    {
        return Some(Decision::Refuse(refusal));
    }
    check_external_changes(snapshot, memo)
}

/// Decides the next step once the bootstrap node has been started, and appends the final cleanup
/// steps. Returns `None` if the bootstrap node has not been started yet.
pub(crate) fn decide_after_bootstrap(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<Decision> {
    let decision =
        decide_until_all_joined(snapshot, memo, progress, bootstrap_node, current_range)?;
    let decision = keep_clients_connected(snapshot, progress, bootstrap_node.ordinal, decision);
    Some(decision.with_steps_appended(cleanup_steps(snapshot, memo)))
}

/// Decides the next step between the start of the bootstrap node and the moment when all members
/// have joined. Returns `None` if the bootstrap node has not been started yet.
fn decide_until_all_joined(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<Decision> {
    if is_single_member(memo) {
        return single_member::decide_after_single_member_start(
            snapshot,
            bootstrap_node,
            current_range,
        );
    }

    let pod = find_bootstrap_pod(snapshot, bootstrap_node.ordinal);
    if pod.is_none() && is_bootstrapped_by_entrypoint(progress) {
        return decide_after_starting_all_members(snapshot, memo, bootstrap_node, current_range);
    }
    if let Some(pod) = pod.filter(|pod| pod.deletion_timestamp.is_some()) {
        return Some(wait_for_shutdown(pod));
    }
    if let Some(decision) = pod.and_then(|pod| {
        handle_blocking_init_container(
            snapshot,
            memo,
            &progress.recovery,
            bootstrap_node.ordinal,
            pod,
        )
    }) {
        return Some(decision);
    }

    if pod.is_some_and(|pod| describe_server_exit(snapshot, pod).is_none()) {
        return Some(decide_with_bootstrap_pod(
            snapshot,
            memo,
            progress,
            bootstrap_node,
            current_range,
        ));
    }
    if current_range.replicas == 0 && pod.is_some() {
        return Some(decide_after_primary_component_lost(
            snapshot,
            memo,
            progress,
            bootstrap_node,
            current_range,
            pod,
        ));
    }

    // The next election deletes the remaining pods. Under `OrderedReady`, the controller does not.
    if current_range.replicas == 0 && progress.has_bootstrapped {
        return None;
    }

    if let Some(stopping_pod) = pod_outside_ordinal_range(snapshot, current_range)
        .filter(|stopping_pod| pod.is_none_or(|pod| pod.name != stopping_pod.name))
    {
        return Some(wait_decision(
            format!("{} is stopping", stopping_pod.name),
            SHUTDOWN_TIMEOUT,
        ));
    }
    (current_range.replicas > 0).then(|| {
        decide_without_bootstrap_pod(snapshot, memo, progress, bootstrap_node, current_range, pod)
    })
}

/// Whether the startup test in a helper pod showed that the container's entrypoint bootstraps the
/// cluster itself. Such an entrypoint waits for all members and then picks the bootstrap node from
/// their state files. The plugin then only prepares those files.
pub(super) const fn is_bootstrapped_by_entrypoint(progress: &BootstrapProgress) -> bool {
    matches!(
        progress.startup_test_result,
        Some(BootstrapTestResult::Inconclusive(_))
    ) && !progress.has_bootstrapped
}

/// Decides what to do after all members were started at once. `None`: no member was started yet.
fn decide_after_starting_all_members(
    snapshot: &Snapshot,
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<Decision> {
    if let Some(pod) = pod_outside_ordinal_range(snapshot, current_range) {
        return Some(wait_for_shutdown(pod));
    }

    (current_range.replicas > 0).then(|| {
        match verify_component_allowing_external_members(
            snapshot,
            &memo.original_ordinal_range.ordinals().collect(),
            bootstrap_node.state_uuid,
        ) {
            Ok(()) => Decision::Done,
            Err(why) => wait_decision(why, MEMBER_JOIN_TIMEOUT),
        }
    })
}

/// Decides the next step after the server in the temporary bootstrap pod has exited. The other
/// members keep serving clients until all members are running again (safety A8). `ended_pod` is the
/// bootstrap pod, if it still exists.
fn decide_without_bootstrap_pod(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
    ended_pod: Option<&Pod>,
) -> Decision {
    let all_joiners = ordinals_joining_bootstrap_pod(
        memo,
        bootstrap_node,
        progress.recovery.borrowed_host_name_ordinal,
    );
    let limit = if current_range == all_joiners {
        CONVERGENCE_TIMEOUT
    } else {
        MEMBER_JOIN_TIMEOUT
    };

    match verify_component_allowing_external_members(
        snapshot,
        &progress.awaited_members(current_range),
        bootstrap_node.state_uuid,
    ) {
        Ok(()) => {
            let mut steps = Vec::new();
            if let Some(pod) = ended_pod {
                steps.push(delete_ended_pod_step(pod, bootstrap_node));
            }
            steps.extend(steps_to_start_remaining_ordinals(
                snapshot,
                memo,
                progress,
                bootstrap_node,
                current_range,
            ));
            if steps.is_empty() {
                Decision::Done
            } else {
                Decision::take(steps)
            }
        }
        Err(why) if GaleraComponents::from_snapshot(snapshot).has_primary() => {
            restart_disconnected_joiner(snapshot, progress, current_range)
                .unwrap_or_else(|| wait_decision(why, limit))
        }
        Err(_) => decide_after_primary_component_lost(
            snapshot,
            memo,
            progress,
            bootstrap_node,
            current_range,
            ended_pod,
        ),
    }
}

/// Decides the next step when a bootstrapped cluster has lost its primary component. The bootstrap
/// node is elected anew from freshly read data directories, because clients may have written since
/// the bootstrap (safety A8).
fn decide_after_primary_component_lost(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
    ended_pod: Option<&Pod>,
) -> Decision {
    if let Some(pod) = ended_pod.filter(|_| progress.has_discarded_election) {
        return Decision::Refuse(repeated_failure_refusal(
            snapshot,
            bootstrap_node.ordinal,
            Some(pod),
        ));
    }

    if current_range.replicas > 0 {
        match choose_recovery_strategy(snapshot) {
            RecoveryStrategy::Wait {
                reason, timeout, ..
            } => return wait_decision(reason, timeout),
            RecoveryStrategy::Refused(finding) if finding.rule == &PRIMARY_UNCERTAIN => {
                return wait_decision(finding.summary, CONVERGENCE_TIMEOUT);
            }
            RecoveryStrategy::Refused(finding) => {
                return Decision::Refuse(Refusal::from_finding(&finding));
            }
            RecoveryStrategy::NotNeeded
            | RecoveryStrategy::RebuildMembers(_)
            | RecoveryStrategy::Bootstrap { .. } => {}
        }
    }

    if progress.has_discarded_election {
        return Decision::Refuse(repeated_failure_refusal(
            snapshot,
            bootstrap_node.ordinal,
            None,
        ));
    }

    let mut steps = Vec::new();
    if current_range.replicas > 0 {
        let description = (
            "set replicas to 0",
            ": no member is Primary any more, and no server may start during the next steps",
        );
        steps.push(Step {
            undo_action: None,
            ..Step::change_ordinal_range(
                StepId::StopAllAgain,
                description,
                current_range,
                current_range.with_replicas(0),
            )
        });
    }
    steps.extend(steps_to_repeat_election(
        memo,
        ended_pod.map(|_| bootstrap_node.ordinal),
    ));
    Decision::take(steps)
}

/// The steps that discard the elected bootstrap node and reread all data directories for a new
/// election. `bootstrap_pod_to_delete` is the ordinal of a bootstrap pod that must be
/// deleted first, if there is one.
pub(crate) fn steps_to_repeat_election(
    memo: &Memo,
    bootstrap_pod_to_delete: Option<Ordinal>,
) -> Vec<Step> {
    let description = ("discard the election", ": no member is Primary any more");
    let mut steps = vec![Step::new(
        StepId::DiscardElection,
        description,
        Action::DiscardElection {
            bootstrap_pod_to_delete,
        },
    )];
    steps.extend(steps_to_read_data_directories(
        memo.original_ordinal_range.ordinals().collect(),
    ));
    steps
}

/// Builds the refusal to bootstrap a third time, after the cluster went down following both earlier
/// bootstraps. A third one would fail in the same way. `pod` is the bootstrap pod, if its server
/// has exited.
fn repeated_failure_refusal(snapshot: &Snapshot, member: Ordinal, pod: Option<&Pod>) -> Refusal {
    let name = &snapshot.target.name;
    let Some(pod) = pod else {
        let summary = format!(
            "{name} was bootstrapped twice, and each time no member was Primary any more soon after"
        );
        return Refusal::new(&rules::BOOTSTRAP_ENDED, summary)
            .suggest(Verb::Status, name)
            .suggest(Verb::Resume, name);
    };

    let failure = logged_failure(snapshot, member);
    let cause = failure.map_or_else(
        || ", and no other member is Primary".to_owned(),
        |it| format!(": {}", StartFault::Logged(it.clone()).explain()),
    );
    let entry = failure
        .and_then(|it| Some(it.cause?.entry()))
        .filter(|it| it.cure != Cure::GaleraRecovery);
    let edit = entry
        .as_ref()
        .filter(|it| matches!(it.cure, Cure::Option | Cure::BufferPool))
        .into_iter()
        .flat_map(|_| {
            [
                edit_options_command(snapshot, member),
                edit_copied_options_command(snapshot, member),
            ]
        })
        .flatten()
        .collect();
    Refusal::new(
        &rules::BOOTSTRAP_ENDED,
        format!("the server in {} has ended again{cause}", pod.name),
    )
    .with_evidence(describe_server_exit(snapshot, pod))
    .with_evidence(entry.map(|it| format!("to do: {}", it.advice)))
    .suggest_kubectl(&format!("logs {}", pod.name))
    .with_commands(edit)
    .suggest(Verb::Resume, name)
}

/// Returns the range of members that join while the bootstrap pod runs. It is the larger of the two
/// ranges above and below the bootstrap node. The lower range starts after `borrowed_host`, because
/// that member cannot run while the bootstrap pod uses its host name.
///
/// In a held rollout, the lower range comes first, so that no canary is the donor of an older member.
pub(crate) fn ordinals_joining_bootstrap_pod(
    memo: &Memo,
    bootstrap_node: BootstrapNode,
    borrowed_host: Option<Ordinal>,
) -> OrdinalRange {
    let original = memo.original_ordinal_range;
    let next_ordinal = bootstrap_node.ordinal.number() + 1;
    let above = OrdinalRange {
        first: original.first.with_number(next_ordinal),
        replicas: (original.start() + original.replicas).saturating_sub(next_ordinal),
    };

    let lowest = borrowed_host.map_or(original.start(), |host| host.number() + 1);
    let below = OrdinalRange {
        first: original.first.with_number(lowest),
        replicas: bootstrap_node.ordinal.number().saturating_sub(lowest),
    };

    let prefers_below = memo.held_rollout.is_some() && below.replicas > 0;
    if above.replicas >= below.replicas && !prefers_below {
        above
    } else {
        below
    }
}

/// Describes how the server container of the bootstrap pod exited, or returns `None` if it has not.
/// Other containers are ignored: nothing restarts them in this pod, so they may exit at any time.
fn describe_server_exit(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let name = &snapshot.target_workload().pod_layout.server_container;
    match &pod
        .containers
        .iter()
        .find(|container| container.name == *name)?
        .state
    {
        ContainerState::Terminated(end) => Some(format!(
            "container {name}: {} (exit code {})",
            end.reason, end.exit_code
        )),
        _ => None,
    }
}

fn delete_ended_pod_step(pod: &Pod, bootstrap_node: BootstrapNode) -> Step {
    let description = (
        format!("delete the pod {}", pod.name),
        ": its server has ended",
    );
    Step::new(
        StepId::Remove(pod.name.clone()),
        description,
        Action::DeleteBootstrapPod {
            ordinal: bootstrap_node.ordinal,
        },
    )
}

fn decide_with_bootstrap_pod(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Decision {
    if let Some(step) = stop_second_cluster_step(snapshot, bootstrap_node, current_range) {
        return Decision::take(vec![step]);
    }

    if current_range.replicas == 0
        && let Some(decision) = progress
            .volume_passwords
            .decide_if_denied(snapshot, bootstrap_node.ordinal)
    {
        return decision;
    }

    // A joiner that was killed has taken the quorum with it, and no pod is left that could return.
    if current_range.replicas == 0
        && snapshot.member_pods().count() == 1
        && galera_state_of(snapshot, bootstrap_node.ordinal)
            .is_some_and(|it| !it.status.is_primary())
    {
        let pod = find_bootstrap_pod(snapshot, bootstrap_node.ordinal);
        return decide_after_primary_component_lost(
            snapshot,
            memo,
            progress,
            bootstrap_node,
            current_range,
            pod,
        );
    }

    let mut members = progress.awaited_members(current_range);
    members.insert(bootstrap_node.ordinal);
    match verify_component_allowing_external_members(snapshot, &members, bootstrap_node.state_uuid)
    {
        Err(why) => restart_disconnected_joiner(snapshot, progress, current_range)
            .unwrap_or_else(|| wait_decision(why, MEMBER_JOIN_TIMEOUT)),
        Ok(()) => match reason_to_await_readiness(
            snapshot,
            &progress.recovery,
            bootstrap_node,
            current_range,
        ) {
            Some(why) => wait_decision(why, MEMBER_JOIN_TIMEOUT),
            None => Decision::Proceed(Plan {
                steps: steps_to_join_members(
                    snapshot,
                    memo,
                    progress,
                    bootstrap_node,
                    current_range.replicas,
                ),
                ..Plan::default()
            }),
        },
    }
}

/// Why the first joiner has to wait for the bootstrap pod to be Ready, if it has. Without
/// `publishNotReadyAddresses`, a pod is in DNS only while it is Ready; a joiner that finds no member
/// exits, and loses the position in its `grastate.dat`. And many probes fail on a donor.
fn reason_to_await_readiness(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<String> {
    let member = bootstrap_node.ordinal;
    let pod = find_bootstrap_pod(snapshot, member)?;
    if pod.is_ready || current_range.replicas > 0 || recovery.holds_traffic {
        return None;
    }

    let needs_dns_name = snapshot.objects.services.known_items().any(|service| {
        service.name == snapshot.workload_of(member).service_name
            && !service.publishes_not_ready_addresses
    });
    let is_new =
        responding_server(snapshot, member).is_some_and(|server| server.uptime < READINESS_DELAY);
    (needs_dns_name || is_new).then(|| format!("{} is not Ready yet", pod.name))
}

/// Restarts, at most once, a joining member whose server has left the Galera group and will not
/// rejoin by itself. That follows "Receiving IST failed, node restart required": after an SST onto
/// data with a higher seqno, or if the donor has only just joined.
fn restart_disconnected_joiner(
    snapshot: &Snapshot,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Option<Decision> {
    let is_disconnected = |ordinal: &Ordinal| {
        galera_state_of(snapshot, *ordinal).is_some_and(|galera| galera.status.has_left_group())
    };
    let joiner = current_range.ordinals().find(|ordinal| {
        is_disconnected(ordinal) && !progress.restarted_joiners.contains(ordinal)
    })?;

    let pod = snapshot.pod_name(joiner);
    let description = (
        format!("restart {pod}"),
        ": its server has left the group and does not rejoin by itself",
    );
    let step = Step::new(
        StepId::Restart(joiner),
        description,
        Action::DeletePods {
            ordinals: vec![joiner],
        },
    );
    Some(Decision::Proceed(Plan {
        steps: vec![step.into_unconfirmed()],
        ..Plan::default()
    }))
}

/// The emergency step that stops a joining member that has formed its own primary component instead
/// of joining the bootstrap node.
fn stop_second_cluster_step(
    snapshot: &Snapshot,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
) -> Option<Step> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let bootstrapped_component = groups
        .primary_components()
        .find(|component| component.ordinals.contains(&bootstrap_node.ordinal))?;

    // After a network partition, the bootstrap node still counts the members that it cannot reach.
    let is_counted = |ordinal: &Ordinal| {
        bootstrapped_component
            .unconfirmed_members
            .iter()
            .any(|other| other.kind == UnconfirmedMemberKind::InOtherView(*ordinal))
    };
    let separate_components = groups.primary_components().filter(|component| {
        !component.ordinals.contains(&bootstrap_node.ordinal)
            && component.unconfirmed_members.is_empty()
    });
    let stray_members = separate_components
        .flat_map(|component| &component.ordinals)
        .copied()
        .filter(|ordinal| !is_counted(ordinal));

    // The StatefulSet can only stop its highest ordinals, from one ordinal upwards.
    let first_stray = stray_members
        .filter(|ordinal| current_range.ordinals().any(|wanted| wanted == *ordinal))
        .min()?;

    let pod = snapshot.pod_name(first_stray);
    let higher_pods = snapshot.pod_names(
        current_range
            .ordinals()
            .filter(|ordinal| *ordinal > first_stray),
    );
    let higher_pods_note = if higher_pods.is_empty() {
        String::new()
    } else {
        format!(" ({} stops with it)", higher_pods.join(", "))
    };

    let description = (
        format!("stop {pod} again"),
        format!(": it bootstrapped a second cluster instead of joining{higher_pods_note}"),
    );
    let step = Step::change_ordinal_range(
        StepId::StopSecondCluster(first_stray),
        description,
        current_range,
        current_range.with_replicas(first_stray.number() - current_range.start()),
    );
    Some(Step {
        is_emergency: true,
        undo_action: None,
        ..step
    })
}

/// The last steps, once every member is running again.
pub(crate) fn cleanup_steps(snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
    let mut steps = Vec::new();
    if memo.was_pvc_retention_delete && !snapshot.target_workload().deletes_claims_when_scaled {
        steps.push(Step::restore_pvc_retention_policy());
    }
    if !memo.is_stop_record_current {
        steps.push(Step::remove_stop_record());
    }
    steps
}

/// The refusal shown after the plugin has stopped a member that bootstrapped a second cluster. The
/// operation continues only when the user resumes it.
pub(crate) fn second_cluster_refusal(snapshot: &Snapshot, step_id: &StepId) -> Refusal {
    let name = &snapshot.target.name;
    Refusal::new(
        &rules::SECOND_CLUSTER,
        format!("a pod of {name} bootstrapped a second cluster and was stopped again"),
    )
    .with_evidence([format!("step: {step_id}")])
    .suggest(Verb::Status, name)
    .suggest(Verb::Resume, name)
}

/// The summary of a completed start or recovery.
pub(crate) fn running_cluster_summary(snapshot: &Snapshot, keeps_uuid: bool) -> OperationSummary {
    let name = &snapshot.target.name;
    // A single member gets a new state UUID if its first start fails; see `single_member`.
    if snapshot.desired_member_count() == 1 {
        return OperationSummary::new(format!(
            "{name} is running: its member is Synced in a primary component."
        ));
    }

    let uuid = if keeps_uuid {
        ", with the same state UUID as before"
    } else {
        ""
    };
    OperationSummary::new(format!(
        "{name} is running: all members are Synced in one primary component{uuid}."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::galera::wsrep::ClusterStatus;
    use model::testing::{galera_state_mut, healthy_galera};

    #[test]
    fn a_non_primary_joiner_is_restarted_only_if_it_has_left_the_group() {
        for (evs_state, is_restarted) in [(Some("OPERATIONAL"), false), (None, true)] {
            let mut snapshot = healthy_galera();
            let status = &mut galera_state_mut(&mut snapshot, 2).status;
            status.cluster_status = ClusterStatus::NonPrimary;
            status.evs_state = evs_state.map(str::to_owned);
            let restart = restart_disconnected_joiner(
                &snapshot,
                &BootstrapProgress::default(),
                snapshot.ordinal_range(),
            );
            assert_eq!(restart.is_some(), is_restarted);
        }
    }
}
