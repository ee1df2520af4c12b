//! The refusals of a recovery that cannot begin, or cannot elect a member.

use crate::engine::operator_settings::member_bootstrapped_by_operator;
use crate::operations::galera::chosen_bootstrap_node::{
    command_accepting_unreadable_data_loss, commands_keeping_each_history,
};
use crate::operations::galera::progress::RecoveryProgress;
use diagnose::galera::bootstrap_election::outside::ExternalMemberConflict;
use diagnose::galera::bootstrap_election::{
    BootstrapEligibility, Disqualification, Election, ElectionCandidate, NoElectionReason,
    ReportedPosition,
};
use diagnose::recover::RecoveryStrategy;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use std::collections::BTreeSet;

/// Whether no data directory has a Galera state file: the servers replicated in another way, or not
/// at all.
fn ran_without_galera(election: &Election) -> bool {
    let lacks_grastate = |trust: &BootstrapEligibility| matches!(trust, BootstrapEligibility::Disqualified(defects) if defects.contains(&Disqualification::NoGrastate));
    !election.candidates.is_empty()
        && election
            .candidates
            .values()
            .all(|candidate| lacks_grastate(&candidate.eligibility))
}

/// The refusal that explains why no member can be elected.
pub(super) fn election_impossible_refusal(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    election: &Election,
    reasons: &[NoElectionReason],
) -> Refusal {
    let name = &snapshot.target.name;
    if let Some(members) = recovery.member_count_from_user
        && ran_without_galera(election)
    {
        let summary = format!(
            "{name} is no Galera cluster, as its files show: no member has to be bootstrapped, and all can start"
        );
        let absent = snapshot
            .members
            .keys()
            .map(|ordinal| format!("grastate.dat of {}: missing", snapshot.pod_name(*ordinal)));
        let refusal = Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
            .with_evidence(absent.collect::<Vec<_>>());
        return refusal.suggest(Verb::Start, &format!("{name} --replicas {members}"));
    }

    let join_pod_names = |ordinals: &mut dyn Iterator<Item = &Ordinal>| -> String {
        ordinals
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let has_zero_uuid = !super::keep_one::choices_after_stop(election, None).is_empty();
    let evidence = reasons.iter().map(|reason| match reason {
        NoElectionReason::VolumesUnknown(why) => format!("PVCs: {why}"),
        NoElectionReason::UnresponsiveMembersMayBePrimary(unconfirmed) => {
            format!(
                "servers that may run: {}",
                join_pod_names(&mut unconfirmed.keys())
            )
        }
        NoElectionReason::DataDirsUnreadable(unread) => {
            let descriptions = unread
                .iter()
                .map(|(ordinal, why)| format!("{} ({why})", snapshot.pod_name(*ordinal)));
            format!(
                "files that could not be read: {}",
                descriptions.collect::<Vec<_>>().join("; ")
            )
        }
        NoElectionReason::SeveralStateUuids(histories) => {
            let descriptions = histories.iter().map(|(uuid, ordinals)| {
                format!("{uuid} on {}", join_pod_names(&mut ordinals.iter()))
            });
            format!(
                "state UUIDs: {}",
                descriptions.collect::<Vec<_>>().join("; ")
            )
        }
        NoElectionReason::PositionUnknown(ordinals) => {
            let descriptions = ordinals
                .iter()
                .map(|ordinal| match &election.candidates[ordinal] {
                    // Say why the position recovery failed. It was not tried for the other members.
                    ElectionCandidate {
                        position: ReportedPosition::Unknown(why),
                        was_position_recovery_tried: true,
                        ..
                    } => {
                        format!("{} ({why})", snapshot.pod_name(*ordinal))
                    }
                    _ => snapshot.pod_name(*ordinal),
                });
            format!(
                "unknown positions: {}",
                descriptions.collect::<Vec<_>>().join(", ")
            )
        }
        NoElectionReason::UnelectableMembersAhead {
            ordinals,
            first_seqno,
            last_seqno,
            ..
        } => {
            format!(
                "write sets {first_seqno} to {last_seqno}: only on {}, whose data must not be used",
                join_pod_names(&mut ordinals.iter())
            )
        }
        NoElectionReason::NoCompleteDirectory if has_zero_uuid => {
            "all members have a zero UUID: choose one. \
             `galera bootstrap` shows all positions before its last question"
                .to_owned()
        }
        NoElectionReason::NoCompleteDirectory => "complete data directories: none".to_owned(),
        NoElectionReason::MembersOutsideStatefulSet(conflicts) => {
            let clauses: Vec<String> = conflicts
                .iter()
                .map(ExternalMemberConflict::describe)
                .collect();
            clauses.join("; ")
        }
    });

    let summary = format!("no member of {name} can be bootstrapped without possible data loss");
    let mut refusal = Refusal::new(&rules::NO_MEMBER_ELECTED, summary)
        .with_evidence(evidence.collect::<Vec<_>>())
        .suggest(Verb::Grastate, name)
        .suggest(Verb::Resume, name)
        .suggest(Verb::Abort, name);

    // For a StatefulSet that is scaled to 0, this refusal ends the operation, so it has to be
    // started again.
    let members = recovery.member_count_from_user;
    if let Some(members) = members {
        refusal = refusal.suggest(Verb::Recover, &format!("{name} --replicas {members}"));
    }
    for command in super::keep_one::choices_after_stop(election, members) {
        refusal = refusal.suggest_plugin_command(&command);
    }
    if let [NoElectionReason::SeveralStateUuids(_)] = reasons {
        // A resume would find the same histories.
        refusal
            .suggested_commands
            .retain(|it| *it != Verb::Resume.command(name));
        refusal.evidence.extend(member_bootstrapped_by_operator(snapshot).map(|it| format!("mariadb-operator has bootstrapped {}, which can give the same data a new state UUID", it.name())));
        refusal
            .evidence
            .push("run one `galera bootstrap`: it keeps that member's data".to_owned());
        for command in commands_keeping_each_history(snapshot, members, election) {
            refusal = refusal.suggest_plugin_command(&command);
        }
    }
    if let Some(command) = command_accepting_unreadable_data_loss(snapshot, members, election) {
        refusal = refusal.suggest_plugin_command(&command);
    }
    refusal
}

/// The refusal that explains why no recovery is possible, and what to do instead.
pub(super) fn recovery_impossible_refusal(
    snapshot: &Snapshot,
    route: &RecoveryStrategy,
) -> Refusal {
    let name = &snapshot.target.name;
    match route {
        RecoveryStrategy::Refused(finding) => Refusal::from_finding(finding),
        RecoveryStrategy::RebuildMembers(members) => {
            let pods = snapshot.pod_names(members.keys());
            let summary = format!(
                "the cluster has a primary component, and {} does not rejoin it by itself",
                pods.join(", ")
            );
            // One finding may be the reason for several members.
            let reasons: BTreeSet<String> = members.values().cloned().collect();
            let refusal = Refusal::new(&rules::NEEDS_COPY, summary).with_evidence(reasons);
            pods.iter()
                .fold(refusal, |refusal, pod| refusal.suggest(Verb::Rebuild, pod))
        }
        RecoveryStrategy::NotNeeded
        | RecoveryStrategy::Wait { .. }
        | RecoveryStrategy::Bootstrap { .. } => {
            let summary =
                format!("{name} has changed during this operation: a server is Primary again");
            Refusal::new(&rules::CHANGED_OUTSIDE, summary).suggest(Verb::Status, name)
        }
    }
}
