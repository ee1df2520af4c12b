//! Recovers a Galera cluster whose StatefulSet was scaled to 0. There is no server to stop, and the
//! number of members is no longer recorded.

use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::kubernetes::SCALED_TO_ZERO;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::data_volume::member_count_from_claims;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Pod;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager;

use super::chosen_bootstrap_node::{RecoveryRequest, pod_not_in_stateful_set_refusal};
use super::progress::RecoveryProgress;
use crate::engine::checks::preflight::ORDINAL_LIMIT;
use crate::engine::decision::Note;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::SHUTDOWN_TIMEOUT;

/// Decides how to begin the recovery of a StatefulSet that is scaled to 0. The number of members
/// comes from the `MariaDB` object or from the user. Returns `None` if the normal recovery applies.
///
/// # Errors
/// The PVCs could not be read.
pub(crate) fn begin_recovery_from_zero(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<Option<BeginDecision<RecoveryProgress>>, Why> {
    let current_range = snapshot.ordinal_range();
    let operator_members = manager::declared_member_count(snapshot);
    let Some(members) = request.member_count_from_user else {
        return Ok(match operator_members {
            _ if current_range.replicas > 0 => None,
            None => Some(BeginDecision::Refuse(unknown_member_count_refusal(
                request,
                snapshot,
                stop_record,
            ))),
            Some(0) => None,
            Some(members) => {
                let range = current_range.with_replicas(members);
                Some(
                    check_pods_and_choice(request, snapshot, range)
                        .unwrap_or_else(|| begin_with_range(request, snapshot, stop_record, range)),
                )
            }
        });
    };

    let declared_size = match operator_members {
        // This is what remains if `start` finds other files than `stop` has left.
        Some(declared)
            if declared == members && current_range.replicas == 0 && stop_record.is_some() =>
        {
            None
        }
        Some(members) => Some(format!(
            "spec.replicas of MariaDB {} is {members}",
            snapshot.target.name
        )),
        None if current_range.replicas > 0 => {
            Some(format!("spec.replicas is {}", current_range.replicas))
        }
        None => None,
    };
    if let Some(declared_size) = declared_size {
        let summary = format!(
            "--replicas is only for a StatefulSet that is scaled to 0, but {declared_size}"
        );
        let without_replicas = RecoveryRequest {
            member_count_from_user: None,
            ..request.clone()
        };
        return Ok(Some(BeginDecision::Refuse(
            Refusal::new(&rules::REPLICAS_MISMATCH, summary)
                .suggest_plugin_command(&without_replicas.command_line(&snapshot.target.name)),
        )));
    }

    let original_ordinal_range = current_range.with_replicas(members);
    if let Some(decision) = check_pods_and_choice(request, snapshot, original_ordinal_range) {
        return Ok(Some(decision));
    }

    let ignored_pvcs = pvcs_outside_range(snapshot, original_ordinal_range)?;
    if !ignored_pvcs.is_empty() {
        let summary = format!(
            "there are PVCs of more than {members} members, and the data of the others would be ignored"
        );
        let refusal = Refusal::new(&rules::REPLICAS_MISMATCH, summary).with_evidence(ignored_pvcs);
        let with_all_members = RecoveryRequest {
            member_count_from_user: Some(member_count_from_pvcs(snapshot)),
            ..request.clone()
        };
        return Ok(Some(BeginDecision::Refuse(refusal.suggest_plugin_command(
            &with_all_members.command_line(&snapshot.target.name),
        ))));
    }

    Ok(Some(begin_with_range(
        request,
        snapshot,
        stop_record,
        original_ordinal_range,
    )))
}

/// Begins the recovery of the members in `original_ordinal_range`.
fn begin_with_range(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
    original_ordinal_range: OrdinalRange,
) -> BeginDecision<RecoveryProgress> {
    let recovery = RecoveryProgress {
        bootstrap_choice: request.bootstrap_choice.clone(),
        member_count_from_user: request.member_count_from_user,
        began_at: Some(snapshot.taken_at),
        members_outside_stateful_set: super::outside_members::external_members_in_last_view(
            snapshot,
        ),
        ..RecoveryProgress::default()
    };
    BeginDecision::begin_from_snapshot(snapshot, recovery).map_memo(|memo| {
        let memo = Memo {
            original_ordinal_range,
            ..memo
        };
        // The files will change, so `start` would refuse the record of the stop. This recovery
        // removes it.
        match stop_record {
            Some(stop_record) => Memo {
                is_stop_record_current: false,
                original_operator_settings: stop_record.original_operator_settings.clone(),
                was_pvc_retention_delete: memo.was_pvc_retention_delete
                    || stop_record.had_delete_on_scale_policy,
                ..memo
            },
            None => memo,
        }
    })
}

/// For a recovery whose number of members the user has given. A member above it has no PVC, so
/// nothing else would show that it has existed.
pub(crate) fn member_without_pvc_note(snapshot: &Snapshot, range: OrdinalRange) -> Note {
    let addressed = snapshot
        .members_outside_stateful_set
        .addressed_members
        .iter();
    let absent = Vec::from_iter(addressed.filter(|member| member.number() >= range.end()));
    if absent.is_empty() {
        return Note::detail(format!(
            "Only {} members are compared and started. Rows that only a further one had, whose PVC is gone, are missing.",
            range.replicas
        ));
    }
    Note::warning(format!(
        "Not compared, and not started: {}, which wsrep_cluster_address names, but no PVC holds. Rows that were only there are missing.",
        snapshot.pod_list(absent)
    ))
}

fn check_pods_and_choice(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    range: OrdinalRange,
) -> Option<BeginDecision<RecoveryProgress>> {
    check_remaining_pods(snapshot).or_else(|| {
        refuse_chosen_ordinal_out_of_range(request, snapshot, range).map(BeginDecision::Refuse)
    })
}

/// Waits or refuses if a StatefulSet that is scaled to 0 still has pods, because their servers may
/// be the running cluster. Pods can remain for long: under `OrderedReady`, the controller stops
/// deleting at the first pod that is not Ready.
fn check_remaining_pods(snapshot: &Snapshot) -> Option<BeginDecision<RecoveryProgress>> {
    let pods: Vec<&Pod> = snapshot.member_pods().collect();
    let names = |pods: &[&Pod]| pods.iter().map(|pod| pod.name.clone()).collect::<Vec<_>>();

    let stopping: Vec<&Pod> = pods
        .iter()
        .copied()
        .filter(|pod| pod.deletion_timestamp.is_some())
        .collect();
    if !stopping.is_empty() {
        let why = format!("{} is stopping", names(&stopping).join(", "));
        return Some(BeginDecision::Wait {
            why,
            limit: SHUTDOWN_TIMEOUT,
            operation_after_timeout: None,
        });
    }

    let name = &snapshot.target.name;
    let names = names(&pods);
    if names.is_empty() {
        return None;
    }

    let summary = format!(
        "StatefulSet {name} is scaled to 0, but some of its pods still exist: their servers may be the running cluster"
    );
    let refusal = Refusal::new(&SCALED_TO_ZERO, summary)
        .with_evidence(names.iter().map(|pod| format!("pod/{pod}")))
        .mark_as_transient();
    let refusal = refusal
        .suggest(Verb::Status, name)
        .with_command(NextCommand::delete_pods(names));
    Some(BeginDecision::Refuse(refusal))
}

fn refuse_chosen_ordinal_out_of_range(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    range: OrdinalRange,
) -> Option<Refusal> {
    let choice = request
        .bootstrap_choice
        .as_ref()
        .filter(|choice| !range.ordinals().any(|ordinal| ordinal == choice.ordinal))?;
    let refusal = pod_not_in_stateful_set_refusal(snapshot, &snapshot.pod_name(choice.ordinal));
    Some(refusal.suggest(Verb::Grastate, &snapshot.target.name))
}

fn unknown_member_count_refusal(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Refusal {
    let name = &snapshot.target.name;
    if stop_record.is_some() {
        let summary =
            format!("{name} was stopped with `kubectl mariadb stop`: there is nothing to recover");
        return Refusal::new(&SCALED_TO_ZERO, summary).suggest(Verb::Start, name);
    }

    let summary = format!("StatefulSet {name} is scaled to 0: its number of members is unknown");
    let refusal = Refusal::new(&SCALED_TO_ZERO, summary)
        .with_evidence([format!("spec.replicas of statefulset/{name}: 0")]);
    if snapshot.target_workload().claim_template_names.is_empty()
        && member_count_from_claims(snapshot) == Some(1)
    {
        return refusal.with_command(SpecChange::Scale(1).of_stateful_set(name));
    }

    refusal
        .suggest(Verb::Grastate, name)
        .suggest_plugin_command(
            &RecoveryRequest {
                member_count_from_user: Some(member_count_from_pvcs(snapshot)),
                ..request.clone()
            }
            .command_line(name),
        )
}

/// The number of members, judging by the highest ordinal that has a PVC, or 3 if no PVC is known.
/// The number is only suggested to the user, who can give another one.
fn member_count_from_pvcs(snapshot: &Snapshot) -> u32 {
    let set = snapshot.target_workload();
    let claims = snapshot.known_claims();
    let highest_ordinal = claims
        .filter_map(|claim| set.ordinal_with_data_in(claim))
        .filter(|ordinal| ordinal.number() < ORDINAL_LIMIT)
        .max();
    highest_ordinal.map_or(3, |highest_ordinal| {
        (highest_ordinal.number() + 1)
            .saturating_sub(set.start_ordinal)
            .max(1)
    })
}

/// The PVCs of ordinals outside of `range`.
pub(crate) fn pvcs_outside_range(
    snapshot: &Snapshot,
    range: OrdinalRange,
) -> Result<Vec<String>, Why> {
    let set = snapshot.target_workload();
    let is_outside_range = |ordinal: Ordinal| !range.ordinals().any(|wanted| wanted == ordinal);
    let claims = snapshot.objects.claims.required()?;
    let outside_claims = claims.iter().filter(|claim| {
        set.ordinal_with_data_in(claim)
            .is_some_and(is_outside_range)
    });
    Ok(outside_claims
        .map(|claim| format!("persistentvolumeclaim/{}", claim.name))
        .collect())
}
