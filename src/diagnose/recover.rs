//! How a Galera cluster can be recovered, if it has to be: the route, chosen from one check before
//! anything is changed.
//!
//! The route follows from the findings of the verdict. This module decides only what may act on
//! them: the cluster itself, a rebuild of one member, a bootstrap, or nothing until the cause is
//! removed.

mod death;
mod files;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::kubernetes::PodManagement;
use model::names::Ordinal;

use crate::verdict::do_probes_log_in;

use crate::evidence::exit::{ServerAvailability, server_availability};
use crate::report::finding::{Finding, Severity};
use crate::report::rules::{galera, kubernetes};
use crate::verdict::compute_verdict_ignoring_sessions;

pub use death::find_server_down_proof;
pub use files::{elect_among_stopped_members, plan_grastate_changes, possibly_diverged_members};

/// How long to wait for members to find each other again, which takes seconds.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to wait for a joiner, which may need an SST.
const STATE_TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

/// How a Galera cluster is to be recovered, if at all.
#[derive(Clone, Debug, PartialEq)]
pub enum RecoveryStrategy {
    /// Every member of the StatefulSet is Synced in the one primary component.
    NotNeeded,
    /// The cluster is expected to recover by itself. `reason` says what to wait for, and `timeout`
    /// how long.
    ///
    /// If `bootstrap_after_timeout` is set, the cluster must be bootstrapped once the timeout has
    /// passed. Its value lists the members that run without a quorum.
    Wait {
        reason: String,
        timeout: Duration,
        bootstrap_after_timeout: Option<BTreeSet<Ordinal>>,
    },
    /// The cluster serves clients, but these members cannot rejoin by themselves. Each needs an
    /// SST.
    RebuildMembers(BTreeMap<Ordinal, String>),
    /// One member must bootstrap the cluster from its files, because no primary component exists or
    /// will form by itself.
    ///
    /// `running_members` run without a quorum, but are not promoted with `pc.bootstrap` (safety
    /// A9). The members that are down may have been a majority with later writes, and only their
    /// files show that.
    Bootstrap { running_members: BTreeSet<Ordinal> },
    /// No automatic recovery would be correct, because of this finding.
    Refused(Box<Finding>),
}

/// The codes of the findings that forbid an automatic recovery, such as a split brain. A person
/// must decide which data to keep in these cases.
const FINDING_CODES_FORBIDDING_RECOVERY: &[&str] = &[
    galera::SPLIT_BRAIN.code,
    galera::TWO_CLUSTERS.code,
    galera::ZERO_UUID.code,
    galera::STOPPED_MEMBER_AHEAD.code,
    galera::WITHOUT_GALERA.code,
    galera::PRIMARY_UNCERTAIN.code,
    galera::BOOTSTRAP_SWITCH.code,
    galera::BOOTSTRAP_IN_TEMPLATE.code,
    kubernetes::SET_BEING_DELETED.code,
    kubernetes::SCALED_TO_ZERO.code,
];

/// The codes of the findings that only an SST of the affected member resolves, in a cluster that is
/// still running.
const FINDING_CODES_REQUIRING_SST: &[&str] = &[
    galera::DISCONNECTED.code,
    galera::INCONSISTENT.code,
    galera::STATE_DIFFERS.code,
    galera::STATE_UUIDS_DIFFER.code,
    galera::GVWSTATE_BROKEN.code,
];

/// The codes of the findings that say that a running server will never rejoin the cluster by
/// itself.
const FINDING_CODES_PREVENTING_REJOIN: &[&str] =
    &[galera::DISCONNECTED.code, galera::INCONSISTENT.code];

/// The codes of the findings that a recovery can ignore, because they go away by themselves or do
/// not affect it.
const IGNORABLE_FINDING_CODES: &[&str] = &[
    galera::PARTITIONED.code,
    galera::JOINING.code,
    galera::DONOR.code,
    galera::DESYNCED.code,
    galera::NOT_SYNCED.code,
    galera::WAITS_FOR_MEMBERS.code,
    galera::NO_QUORUM_MARGIN.code,
    galera::INCOMPLETE_COPY.code,
    galera::UNTRUSTED_DIRECTORY.code,
    kubernetes::STARTING.code,
    kubernetes::CONTAINER_ENDED.code,
    kubernetes::POD_MISSING.code,
    kubernetes::TERMINATING.code,
];

/// Chooses how to recover a Galera cluster, from one snapshot. A second snapshot must give the same
/// result before the recovery begins.
#[must_use]
pub fn choose_recovery_strategy(snapshot: &Snapshot) -> RecoveryStrategy {
    choose_strategy_with(snapshot, false)
}

/// Whether members that accept writes may have different rows: they are in separate primary
/// components, or one has no state UUID.
#[must_use]
pub fn may_have_diverged(snapshot: &Snapshot) -> bool {
    let components = GaleraComponents::from_snapshot(snapshot);
    components.has_primary_with_zero_uuid() || !components.split_brain_components().is_empty()
}

/// Whether `finding` says that members may have different rows, which keeping one of them ends.
#[must_use]
pub fn is_about_diverged_members(finding: &Finding) -> bool {
    [
        &galera::ZERO_UUID,
        &galera::TWO_CLUSTERS,
        &galera::SPLIT_BRAIN,
    ]
    .contains(&finding.rule)
}

/// Like [`choose_recovery_strategy`]. With `keeps_one_member`, a cluster that
/// [may have diverged](may_have_diverged) is stopped and bootstrapped instead of refused.
#[must_use]
pub fn choose_strategy_with(snapshot: &Snapshot, keeps_one_member: bool) -> RecoveryStrategy {
    let stops_primary = keeps_one_member && may_have_diverged(snapshot);
    let findings = compute_verdict_ignoring_sessions(snapshot).findings;
    let is_locked_out = are_probes_denied(snapshot);
    if let Some(blocking) = findings.iter().find(|finding| {
        FINDING_CODES_FORBIDDING_RECOVERY.contains(&finding.rule.code)
            && !(stops_primary && is_about_diverged_members(finding))
            && !(is_locked_out && finding.rule == &galera::PRIMARY_UNCERTAIN)
    }) {
        return RecoveryStrategy::Refused(Box::new(blocking.clone()));
    }

    if let Some(renegotiating) = findings
        .iter()
        .find(|finding| finding.rule.code == galera::RENEGOTIATING.code)
    {
        return RecoveryStrategy::Wait {
            reason: renegotiating.summary.clone(),
            timeout: REJOIN_TIMEOUT,
            bootstrap_after_timeout: None,
        };
    }

    if !matches!(
        Topology::from_snapshot(snapshot),
        Topology::Galera | Topology::Unknown { .. }
    ) {
        let finding = Finding::new(
            &galera::WITHOUT_GALERA,
            format!("{} is no Galera cluster", snapshot.target.name),
        );
        return RecoveryStrategy::Refused(Box::new(finding));
    }

    // They may be Primary, but all are stopped before their files are read (safety A1).
    if is_locked_out || stops_primary {
        return RecoveryStrategy::Bootstrap {
            running_members: BTreeSet::new(),
        };
    }

    let groups = GaleraComponents::from_snapshot(snapshot);
    if groups.has_primary() {
        return strategy_with_primary_component(snapshot, &findings);
    }

    let unresponsive: Vec<Ordinal> = unresponsive_members(snapshot).collect();
    if !unresponsive.is_empty() {
        return refuse_for_unresponsive_members(snapshot, &unresponsive, &findings);
    }

    if groups.components.is_empty() {
        strategy_when_all_down(&findings)
    } else {
        strategy_without_quorum(snapshot, &groups, &findings)
    }
}

/// Whether no pod is Ready because every server that runs rejects the password of its probes.
#[must_use]
pub fn are_probes_denied(snapshot: &Snapshot) -> bool {
    let denies = |member| {
        matches!(server_availability(snapshot, member), ServerAvailability::Unknown(why) if why.is_wrong_password())
            && do_probes_log_in(snapshot, member)
    };
    let mut members = snapshot.members.values();
    snapshot.desired_member_count() > 1
        && members.all(|it| {
            it.server.as_result().is_err() && it.pod.as_ref().is_none_or(|pod| !pod.is_ready)
        })
        && unresponsive_members(snapshot).next().is_some()
        && unresponsive_members(snapshot).all(denies)
}

/// Returns the members whose servers do not respond, but may still be running. They may form the
/// primary component (safety A1).
fn unresponsive_members(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> + '_ {
    let ordinals = snapshot.members.keys().copied();
    ordinals.filter(|ordinal| {
        matches!(
            server_availability(snapshot, *ordinal),
            ServerAvailability::Unknown(_) | ServerAvailability::Hung
        )
    })
}

/// The most severe finding about one pod among those that match `predicate`.
fn find_pod_finding<'a>(
    findings: &'a [Finding],
    pod: &str,
    predicate: impl Fn(&Finding) -> bool,
) -> Option<&'a Finding> {
    findings
        .iter()
        .find(|finding| finding.pods.iter().any(|named| named == pod) && predicate(finding))
}

fn has_code_in(codes: &'static [&'static str]) -> impl Fn(&Finding) -> bool {
    |finding| codes.contains(&finding.rule.code)
}

/// Chooses the recovery for a cluster that still has a primary component. Only the members that are
/// not Synced in it need attention.
fn strategy_with_primary_component(snapshot: &Snapshot, findings: &[Finding]) -> RecoveryStrategy {
    let wanted = snapshot.desired_ordinals();
    let not_synced: Vec<(Ordinal, String)> = wanted
        .filter(|ordinal| !is_synced(snapshot, *ordinal))
        .map(|ordinal| (ordinal, snapshot.pod_name(ordinal)))
        .collect();
    if not_synced.is_empty() {
        return RecoveryStrategy::NotNeeded;
    }

    let to_rebuild: BTreeMap<Ordinal, String> = not_synced
        .iter()
        .filter_map(|(ordinal, pod)| {
            Some((
                *ordinal,
                find_pod_finding(findings, pod, has_code_in(FINDING_CODES_REQUIRING_SST))?
                    .summary
                    .clone(),
            ))
        })
        .collect();
    if !to_rebuild.is_empty() {
        return RecoveryStrategy::RebuildMembers(to_rebuild);
    }

    let is_lasting_error = |finding: &Finding| {
        finding.rule.severity == Severity::Error && !has_code_in(IGNORABLE_FINDING_CODES)(finding)
    };
    if let Some(blocking) = not_synced
        .iter()
        .find_map(|(_, pod)| find_pod_finding(findings, pod, is_lasting_error))
    {
        return RecoveryStrategy::Refused(Box::new(blocking.clone()));
    }

    let summaries = not_synced.iter().map(|(_, pod)| {
        match find_pod_finding(findings, pod, has_code_in(IGNORABLE_FINDING_CODES)) {
            Some(finding) => finding.summary.clone(),
            None => format!("{pod} is not Synced yet"),
        }
    });
    let mut summaries: Vec<String> = summaries.collect();
    summaries.dedup();

    RecoveryStrategy::Wait {
        reason: summaries.join("; "),
        timeout: STATE_TRANSFER_TIMEOUT,
        bootstrap_after_timeout: None,
    }
}

/// Whether every pod of the StatefulSet is Synced in one primary component with a valid state UUID.
/// Unlike [`RecoveryStrategy::NotNeeded`], this ignores problems that would only affect a member's
/// next start.
#[must_use]
pub fn are_all_members_synced(snapshot: &Snapshot) -> bool {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let mut wanted = snapshot.desired_ordinals();
    match groups.primary_components().collect::<Vec<_>>()[..] {
        [only] => !only.state_uuid.is_nil() && wanted.all(|ordinal| is_synced(snapshot, ordinal)),
        _ => false,
    }
}

fn is_synced(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let server = responding_server(snapshot, ordinal);
    server
        .and_then(|server| server.galera.as_ref())
        .is_some_and(|galera| galera.status.is_serving())
}

fn refuse_for_unresponsive_members(
    snapshot: &Snapshot,
    unresponsive: &[Ordinal],
    findings: &[Finding],
) -> RecoveryStrategy {
    let names = snapshot.pod_names(unresponsive.iter());
    let cause = names.iter().find_map(|pod| {
        find_pod_finding(findings, pod, |finding| {
            finding.rule.severity >= Severity::Warning
        })
    });

    let summary = format!(
        "{} could not be queried, and may be Primary",
        names.join(", ")
    );
    let mut finding = Finding::new(&galera::PRIMARY_UNCERTAIN, summary).with_pods(names);
    if let Some(cause) = cause {
        finding.evidence.clone_from(&cause.evidence);
        finding.next_commands.clone_from(&cause.next_commands);
    }
    RecoveryStrategy::Refused(Box::new(finding))
}

/// Chooses how to recover a cluster if it is certain that no server accepts SQL. The strategy is to
/// bootstrap if all members have stopped, and to wait if the cluster is starting for the first
/// time.
fn strategy_when_all_down(findings: &[Finding]) -> RecoveryStrategy {
    let all_down_codes = [
        galera::ALL_DOWN.code,
        kubernetes::NO_SERVER_RUNS.code,
        kubernetes::NO_PODS.code,
    ];
    if findings
        .iter()
        .any(|finding| all_down_codes.contains(&finding.rule.code))
    {
        return RecoveryStrategy::Bootstrap {
            running_members: BTreeSet::new(),
        };
    }

    let reason = findings.first().map_or_else(
        || "the servers are starting".to_owned(),
        |finding| finding.summary.clone(),
    );
    RecoveryStrategy::Wait {
        reason,
        timeout: REJOIN_TIMEOUT,
        bootstrap_after_timeout: None,
    }
}

/// Whether the pod `ordinal` is missing because the StatefulSet (`OrderedReady`) waits for a lower
/// pod to become Ready. Waiting will not bring such a pod back. Its volume shows whether a server
/// still runs on it.
fn is_waiting_for_lower_ordinal(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let pod_of = |ordinal: &Ordinal| snapshot.members.get(ordinal)?.pod.as_ref();
    let mut lower = snapshot
        .members
        .keys()
        .filter(|other| other.belongs_to(ordinal.workload_name()) && **other < ordinal);

    snapshot.workload_of(ordinal).pod_management == PodManagement::OrderedReady
        && pod_of(&ordinal).is_none()
        && lower.any(|other| pod_of(other).is_some_and(|pod| !pod.is_ready))
}

/// Chooses the recovery if servers respond but none is Primary. They regain the quorum by
/// themselves when the missing members return, so a bootstrap is chosen only if those are proven
/// dead, or cannot get a pod.
fn strategy_without_quorum(
    snapshot: &Snapshot,
    groups: &GaleraComponents,
    findings: &[Finding],
) -> RecoveryStrategy {
    let component = &groups.components[0];
    let missing: BTreeSet<Ordinal> = snapshot
        .members
        .keys()
        .copied()
        .chain(snapshot.desired_ordinals())
        .filter(|ordinal| !component.ordinals.contains(ordinal))
        .collect();
    let dead: BTreeSet<Ordinal> = missing
        .iter()
        .copied()
        .filter(|ordinal| find_server_down_proof(snapshot, *ordinal).is_some())
        .collect();

    // The only member has no others to wait for.
    let is_alone = component.ordinals.len() == 1
        && component.unconfirmed_members.is_empty()
        && snapshot.desired_member_count() == 1;
    let stays_away =
        |it: &Ordinal| dead.contains(it) || is_waiting_for_lower_ordinal(snapshot, *it);
    if groups.components.len() == 1
        && missing.iter().all(stays_away)
        && (!missing.is_empty() || is_alone)
    {
        return RecoveryStrategy::Bootstrap {
            running_members: component.ordinals.clone(),
        };
    }

    // A member that waits for the others, has left them for good, or is dead, is not Primary.
    let has_left = |ordinal: Ordinal| {
        find_pod_finding(
            findings,
            &snapshot.pod_name(ordinal),
            has_code_in(FINDING_CODES_PREVENTING_REJOIN),
        )
        .is_some()
    };
    let is_known_not_primary = |ordinal: &Ordinal| {
        dead.contains(ordinal)
            || server_availability(snapshot, *ordinal) == ServerAvailability::NotAcceptingSql
            || has_left(*ordinal)
            || is_waiting_for_lower_ordinal(snapshot, *ordinal)
    };
    let bootstrap_after_timeout = missing.iter().all(is_known_not_primary).then(|| {
        groups
            .components
            .iter()
            .flat_map(|other_component| &other_component.ordinals)
            .copied()
            .collect()
    });

    let maybe_running =
        snapshot.pod_names(missing.iter().filter(|ordinal| !dead.contains(ordinal)));
    let reason = if maybe_running.is_empty() {
        findings
            .first()
            .map_or_else(String::new, |finding| finding.summary.clone())
    } else {
        format!(
            "the cluster recovers by itself when {} is back; its server may still run",
            maybe_running.join(", ")
        )
    };

    RecoveryStrategy::Wait {
        reason,
        timeout: REJOIN_TIMEOUT,
        bootstrap_after_timeout,
    }
}
