//! How a Galera cluster can be recovered, if it has to be: the route, chosen from one check before anything is changed.
//!
//! It follows the findings of the verdict, and decides only what may act on them: the cluster itself, a rebuild of one member, a
//! bootstrap, or nothing until the cause is removed.

mod death;
mod files;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::model::galera::Groups;
use crate::model::kubernetes::PodManagement;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

use super::exit::{Standing, standing};
use super::finding::{Finding, Severity};
use super::rules::{galera, kubernetes};
use super::verdict::verdict;

pub use death::{Proof, proof};
pub use files::{elect_at_rest, were_apart, writes};

/// Members that find each other again take seconds; a joiner may need an SST.
const REFORM: Duration = Duration::from_secs(120);
const TRANSFER: Duration = Duration::from_secs(3600);

/// What to do with a Galera cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Route {
    /// Every member of the StatefulSet is Synced in the one primary component.
    Nothing,
    /// It recovers by itself: what to wait for, and how long that may take. `then`: after that time it cannot recover by itself any more,
    /// and a bootstrap is correct. These members run without a quorum.
    Wait {
        why: String,
        limit: Duration,
        then: Option<BTreeSet<Ordinal>>,
    },
    /// The cluster serves without these members. The cause does not go away by itself: each needs an SST.
    Rebuild(BTreeMap<Ordinal, String>),
    /// There is no primary component, and none will form by itself: one member must bootstrap the cluster from its files. The members in
    /// `alive` run without a quorum. `pc.bootstrap` is not used on them (safety A9): the dead ones may have been a majority that continued
    /// without them, which only their files show.
    Bootstrap { alive: BTreeSet<Ordinal> },
    /// Nothing that this command does would be correct, because of this finding.
    Refused(Box<Finding>),
}

/// Findings about two complete primary components, or about different data in them: only a person can decide which rows count.
const NO_CHOICE: &[&str] = &[
    galera::SPLIT_BRAIN.code,
    galera::TWO_CLUSTERS.code,
    galera::ZERO_UUID.code,
    galera::AHEAD.code,
    galera::WITHOUT_GALERA.code,
    galera::NO_PRIMARY_SEEN.code,
    galera::BOOTSTRAP_SWITCH.code,
    galera::BOOTSTRAP_IN_TEMPLATE.code,
    kubernetes::SET_BEING_DELETED.code,
    kubernetes::SCALED_TO_ZERO.code,
];

/// Findings about one member of a running cluster that only an SST solves.
const COPY_ANEW: &[&str] = &[
    galera::ZOMBIE.code,
    galera::INCONSISTENT.code,
    galera::STATE_DIFFERS.code,
    galera::HISTORIES_ON_DISK.code,
    galera::GVWSTATE_BROKEN.code,
];

/// Findings about a running server that never rejoins by itself.
const LEFT_FOR_GOOD: &[&str] = &[galera::ZOMBIE.code, galera::INCONSISTENT.code];

/// Findings that go away by themselves, or do not matter here.
const PASSES: &[&str] = &[
    galera::PARTITIONED.code,
    galera::JOINING.code,
    galera::DONOR.code,
    galera::DESYNCED.code,
    galera::NOT_SYNCED.code,
    galera::LIMBO.code,
    galera::MARGIN_GONE.code,
    galera::HALF_COPY.code,
    galera::DISTRUSTED.code,
    kubernetes::STARTING.code,
    kubernetes::CONTAINER_ENDED.code,
    kubernetes::POD_MISSING.code,
    kubernetes::TERMINATING.code,
];

/// The route after one check. Before the first step, two checks must agree on it.
#[must_use]
pub fn route(seen: &Snapshot) -> Route {
    let findings = verdict(seen).findings;
    if let Some(stop) = findings
        .iter()
        .find(|finding| NO_CHOICE.contains(&finding.rule.code))
    {
        return Route::Refused(Box::new(stop.clone()));
    }
    if let Some(moving) = findings
        .iter()
        .find(|finding| finding.rule.code == galera::RENEGOTIATING.code)
    {
        return Route::Wait {
            why: moving.summary.clone(),
            limit: REFORM,
            then: None,
        };
    }
    if !matches!(
        Topology::of(seen),
        Topology::Galera | Topology::Unknown { .. }
    ) {
        let finding = Finding::new(
            &galera::WITHOUT_GALERA,
            format!("{} is no Galera cluster", seen.target.name),
        );
        return Route::Refused(Box::new(finding));
    }
    let groups = Groups::of(seen);
    if groups.primaries().next().is_some() {
        return of_members(seen, &findings);
    }
    let hidden: Vec<Ordinal> = hidden(seen).collect();
    if !hidden.is_empty() {
        return of_hidden(seen, &hidden, &findings);
    }
    if groups.components.is_empty() {
        of_all_down(&findings)
    } else {
        of_component(seen, &groups, &findings)
    }
}

/// Servers that may run although they do not respond: they may be the primary component (safety A1).
fn hidden(seen: &Snapshot) -> impl Iterator<Item = Ordinal> + '_ {
    let ordinals = seen.members.keys().copied();
    ordinals.filter(|ordinal| {
        matches!(
            standing(seen, *ordinal),
            Standing::Unseen(_) | Standing::Hung
        )
    })
}

/// The most severe finding about one pod among those that `fits`.
fn about<'a>(
    findings: &'a [Finding],
    pod: &str,
    fits: impl Fn(&Finding) -> bool,
) -> Option<&'a Finding> {
    findings
        .iter()
        .find(|finding| finding.pods.iter().any(|named| named == pod) && fits(finding))
}

fn is_any(codes: &'static [&'static str]) -> impl Fn(&Finding) -> bool {
    |finding| codes.contains(&finding.rule.code)
}

/// There is a primary component. What to do about members that are not Synced in it.
fn of_members(seen: &Snapshot, findings: &[Finding]) -> Route {
    let wanted = seen.objects.stateful_set.wanted();
    let away: Vec<(Ordinal, String)> = wanted
        .filter(|ordinal| !is_synced(seen, *ordinal))
        .map(|ordinal| (ordinal, seen.pod_name(ordinal)))
        .collect();
    if away.is_empty() {
        return Route::Nothing;
    }
    let to_copy: BTreeMap<Ordinal, String> = away
        .iter()
        .filter_map(|(ordinal, pod)| {
            Some((
                *ordinal,
                about(findings, pod, is_any(COPY_ANEW))?.summary.clone(),
            ))
        })
        .collect();
    if !to_copy.is_empty() {
        return Route::Rebuild(to_copy);
    }
    let stands =
        |finding: &Finding| finding.rule.severity == Severity::Error && !is_any(PASSES)(finding);
    if let Some(stop) = away
        .iter()
        .find_map(|(_, pod)| about(findings, pod, stands))
    {
        return Route::Refused(Box::new(stop.clone()));
    }
    let says = away
        .iter()
        .map(|(_, pod)| match about(findings, pod, is_any(PASSES)) {
            Some(finding) => finding.summary.clone(),
            None => format!("{pod} is not Synced yet"),
        });
    let mut says: Vec<String> = says.collect();
    says.dedup();
    Route::Wait {
        why: says.join("; "),
        limit: TRANSFER,
        then: None,
    }
}

/// Whether every pod of the StatefulSet is Synced in one primary component with a valid state
/// UUID. Unlike [`Route::Nothing`], it ignores findings about the next start.
#[must_use]
pub fn is_whole(seen: &Snapshot) -> bool {
    let groups = Groups::of(seen);
    let mut wanted = seen.objects.stateful_set.wanted();
    match groups.primaries().collect::<Vec<_>>()[..] {
        [only] => !only.state_uuid.is_nil() && wanted.all(|ordinal| is_synced(seen, ordinal)),
        _ => false,
    }
}

fn is_synced(seen: &Snapshot, ordinal: Ordinal) -> bool {
    let server = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.server.known().ok());
    server
        .and_then(|server| server.galera.as_ref())
        .is_some_and(|galera| galera.status.serves())
}

fn of_hidden(seen: &Snapshot, hidden: &[Ordinal], findings: &[Finding]) -> Route {
    let names: Vec<String> = hidden
        .iter()
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    let told = names.iter().find_map(|pod| {
        about(findings, pod, |finding| {
            finding.rule.severity >= Severity::Warning
        })
    });
    let summary = format!(
        "{} could not be queried, and may be Primary",
        names.join(", ")
    );
    let mut finding = Finding::new(&galera::NO_PRIMARY_SEEN, summary).about(names);
    if let Some(told) = told {
        finding.evidence.clone_from(&told.evidence);
        finding.next.clone_from(&told.next);
    }
    Route::Refused(Box::new(finding))
}

/// No server responds, and none can run unseen: the cluster starts for the first time, or all members have ended.
fn of_all_down(findings: &[Finding]) -> Route {
    let down = [
        galera::ALL_DOWN.code,
        kubernetes::NO_SERVER_RUNS.code,
        kubernetes::NO_PODS.code,
    ];
    if findings
        .iter()
        .any(|finding| down.contains(&finding.rule.code))
    {
        return Route::Bootstrap {
            alive: BTreeSet::new(),
        };
    }
    let why = findings.first().map_or_else(
        || "the servers are starting".to_owned(),
        |finding| finding.summary.clone(),
    );
    Route::Wait {
        why,
        limit: REFORM,
        then: None,
    }
}

/// Whether the StatefulSet does not create this pod, because it waits for a lower one that is not
/// Ready. Waiting cannot bring it back. As after a total outage, its volume shows whether a server
/// still runs on it.
fn is_held_back(seen: &Snapshot, ordinal: Ordinal) -> bool {
    let pod_of = |ordinal: &Ordinal| seen.members.get(ordinal)?.pod.as_ref();
    let mut lower = seen.members.keys().filter(|other| **other < ordinal);

    seen.objects.stateful_set.pod_management == PodManagement::OrderedReady
        && pod_of(&ordinal).is_none()
        && lower.any(|other| pod_of(other).is_some_and(|pod| !pod.ready))
}

/// Servers respond, and none is Primary. They become Primary by themselves when the others return, unless these are proven dead.
fn of_component(seen: &Snapshot, groups: &Groups, findings: &[Finding]) -> Route {
    let component = &groups.components[0];
    let missing: BTreeSet<Ordinal> = seen
        .members
        .keys()
        .copied()
        .chain(seen.objects.stateful_set.wanted())
        .filter(|ordinal| !component.ordinals.contains(ordinal))
        .collect();
    let dead: BTreeSet<Ordinal> = missing
        .iter()
        .copied()
        .filter(|ordinal| proof(seen, *ordinal).is_some())
        .collect();
    // The only member has no others to wait for.
    let is_alone = component.ordinals.len() == 1
        && component.others.is_empty()
        && seen.objects.stateful_set.replicas == 1;
    if groups.components.len() == 1
        && dead.len() == missing.len()
        && (!missing.is_empty() || is_alone)
    {
        return Route::Bootstrap {
            alive: component.ordinals.clone(),
        };
    }
    // A member that waits for the others, has left them for good, or is dead, is not Primary.
    let has_left = |ordinal: Ordinal| {
        about(findings, &seen.pod_name(ordinal), is_any(LEFT_FOR_GOOD)).is_some()
    };
    let accounted = |ordinal: &Ordinal| {
        dead.contains(ordinal)
            || standing(seen, *ordinal) == Standing::Quiet
            || has_left(*ordinal)
            || is_held_back(seen, *ordinal)
    };
    let then = missing.iter().all(accounted).then(|| {
        groups
            .components
            .iter()
            .flat_map(|one| &one.ordinals)
            .copied()
            .collect()
    });
    let open: Vec<String> = missing
        .iter()
        .filter(|ordinal| !dead.contains(ordinal))
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    let why = if open.is_empty() {
        findings
            .first()
            .map_or_else(String::new, |finding| finding.summary.clone())
    } else {
        format!(
            "the cluster recovers by itself when {} is back; its server may still run",
            open.join(", ")
        )
    };
    Route::Wait {
        why,
        limit: REFORM,
        then,
    }
}
