//! The verdict: what is wrong with this cluster, worst first, and its state in one line.
//!
//! Sets of members are compared, not their numbers. The root cause is the finding; its consequences are its evidence.

mod clients;
mod cure;
mod galera;
mod kubernetes;
mod managers;
mod replication;
mod retention;
mod scene;
mod services;
mod start;
mod storage;
mod unmade;
mod unseen;

use std::cmp::Reverse;

use crate::model::kubernetes::Pod;
use crate::model::snapshot::Snapshot;

use super::exit::Standing;
use super::finding::{Finding, NextCommand, Rule, Severity};
use super::rules;

use scene::{Scene, list};

pub(in crate::decide) use kubernetes::before;
pub(in crate::decide) use replication::gtids::lost as lost_by_primary;
pub use unmade::of_unmade;

/// The state of a cluster, in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum State {
    /// Everything exists and is healthy.
    Healthy,
    /// It serves clients, but with less redundancy than intended, or at a risk.
    Degraded,
    /// Clients cannot write, or acknowledged rows are in danger.
    Critical,
    /// Required facts are unknown.
    Unknown,
}

impl State {
    /// The word used in output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "Healthy",
            Self::Degraded => "Degraded",
            Self::Critical => "Critical",
            Self::Unknown => "Unknown",
        }
    }
}

/// The verdict of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub state: State,
    /// One line, beginning with the state.
    pub headline: String,
    /// The most severe first.
    pub findings: Vec<Finding>,
}

/// The verdict of one check. It may be wrong: for about 6 s after a network partition begins, both sides still look whole (safety G1).
#[must_use]
pub fn verdict(seen: &Snapshot) -> Verdict {
    let scene = Scene::new(seen);
    let mut findings = kubernetes::findings(&scene);
    findings.extend(galera::findings(&scene));
    findings.extend(replication::findings(&scene));
    findings.extend(clients::findings(&scene));
    findings.extend(services::findings(&scene));
    findings.extend(storage::findings(&scene));
    findings.extend(retention::findings(&scene));
    findings.extend(managers::findings(&scene));
    findings.extend(unseen::findings(&scene));
    findings.extend(managers::ready_lies(&scene, &findings));
    let mut findings = joined(start::explained(&scene, findings));
    findings.sort_by(|a, b| {
        let rank = |finding: &Finding| (Reverse(weight(finding.rule)), finding.rule.code);
        (rank(a), &a.pods).cmp(&(rank(b), &b.pods))
    });
    cure::add_commands(&scene, &mut findings);
    findings
        .iter_mut()
        .flat_map(|finding| &mut finding.next)
        .for_each(|command| name_container(&scene, command));
    let state = state(&scene, &findings);
    Verdict {
        state,
        headline: headline(&scene, state, &findings),
        findings,
    }
}

/// Of a pod with several containers `kubectl logs` shows the first one.
fn name_container(scene: &Scene, command: &mut NextCommand) {
    let NextCommand::Kubectl(words) = command else {
        return;
    };
    let [verb, pod, ..] = words.as_slice() else {
        return;
    };
    let has_several = |pod: &Pod| pod.containers.len() > 1;
    let several = scene
        .pods()
        .any(|(_, other)| other.name == *pod && has_several(other));
    if verb == "logs" && several && !words.iter().any(|word| word == "-c") {
        let container = scene.seen.objects.stateful_set.layout.container.clone();
        words.splice(2..2, ["-c".to_owned(), container]);
    }
}

/// Joins findings that are the same on several pods. Findings with details of a single pod stay separate.
fn joined(findings: Vec<Finding>) -> Vec<Finding> {
    let apart = [
        rules::replication::ERRANT.code,
        rules::storage::CLAIM_DELETED.code,
        rules::kubernetes::SERVICE_TO_BAD_POD.code,
    ];
    // Each object that is not a pod has its own finding.
    let is_apart = |code: &str| apart.contains(&code) || code.starts_with("MDB6");
    let mut joined: Vec<Finding> = Vec::new();
    for finding in findings {
        let cause = |finding: &Finding| {
            finding
                .reason
                .as_ref()
                .map(|reason| reason.rule.map(|rule| rule.code))
        };
        let alike = |other: &&mut Finding| {
            other.rule.code == finding.rule.code
                && cause(other) == cause(&finding)
                && !is_apart(finding.rule.code)
        };
        match joined.iter_mut().find(alike) {
            Some(first) => {
                first.pods.extend(finding.pods);
                first.evidence.extend(finding.evidence);
            }
            None => joined.push(finding),
        }
    }
    for finding in &mut joined {
        let (named, others): (Vec<&String>, Vec<&String>) = finding
            .pods
            .iter()
            .partition(|pod| mentions(&finding.summary, pod));
        if !named.is_empty() && !others.is_empty() {
            finding.summary = format!("{}; likewise {}", finding.summary, list(&others));
        }
    }
    joined
}

fn mentions(summary: &str, pod: &str) -> bool {
    summary
        .split(|c: char| !(c.is_ascii_alphanumeric() || c == '-'))
        .any(|word| word == pod)
}

/// Rules that mean: clients cannot write, or acknowledged rows are in danger.
const CRITICAL: &[&Rule] = &[
    &rules::kubernetes::SCALED_TO_ZERO,
    &rules::kubernetes::NO_PODS,
    &rules::kubernetes::SET_BEING_DELETED,
    &rules::kubernetes::NO_SERVER_RUNS,
    &rules::galera::NO_PRIMARY,
    &rules::galera::ALL_DOWN,
    &rules::galera::SPLIT_BRAIN,
    &rules::galera::TWO_CLUSTERS,
    &rules::galera::ZERO_UUID,
    &rules::galera::AHEAD,
    &rules::replication::NO_PRIMARY,
    &rules::replication::PRIMARY_READ_ONLY,
    &rules::replication::TWO_WRITABLE,
    &rules::replication::PRIMARY_DISPUTED,
    &rules::replication::INDEPENDENT,
    &rules::storage::CLAIM_DELETED,
    &rules::storage::CLAIMS_GO_WITH_SET,
    &rules::managers::MAINTENANCE_SHUTS_OUT,
];

/// How much a rule weighs in the order of findings and in the state.
fn weight(rule: &Rule) -> FindingWeight {
    match rule.severity {
        _ if CRITICAL.iter().any(|critical| critical.code == rule.code) => FindingWeight::Critical,
        Severity::Error => FindingWeight::Error,
        Severity::Warning if rule.is_unseen() => FindingWeight::Unseen,
        Severity::Warning => FindingWeight::Warning,
        Severity::Info => FindingWeight::Info,
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FindingWeight {
    Info,
    Warning,
    Unseen,
    Error,
    Critical,
}

fn state(scene: &Scene, findings: &[Finding]) -> State {
    let blind = scene
        .wanted()
        .any(|ordinal| matches!(scene.standing(ordinal), Standing::Unseen(_)));
    let none_is_up = scene
        .wanted()
        .all(|ordinal| scene.standing(ordinal) != Standing::Up);
    match findings.iter().map(|finding| weight(finding.rule)).max() {
        Some(FindingWeight::Critical) => State::Critical,
        Some(FindingWeight::Error) if (none_is_up && !blind) || clients::are_turned_away(scene) => {
            State::Critical
        }
        Some(FindingWeight::Error) => State::Degraded,
        Some(FindingWeight::Unseen) => State::Unknown,
        _ if blind => State::Unknown,
        Some(FindingWeight::Warning) => State::Degraded,
        Some(FindingWeight::Info) | None => State::Healthy,
    }
}

/// `Degraded: 2 of 3 members Synced in one primary component; the server of db-2 is crash-looping (2 more findings)`.
fn headline(scene: &Scene, state: State, findings: &[Finding]) -> String {
    let shape = galera::shape(scene).or_else(|| replication::shape(scene));
    let worst = findings
        .first()
        .filter(|finding| weight(finding.rule) > FindingWeight::Info && state != State::Healthy);
    let parts: Vec<String> = match (state, worst) {
        (State::Critical, Some(worst)) => vec![worst.summary.clone()],
        (_, Some(worst)) => shape.into_iter().chain([worst.summary.clone()]).collect(),
        (_, None) => shape.into_iter().collect(),
    };
    let more = findings
        .iter()
        .filter(|finding| finding.rule.severity > Severity::Info)
        .count()
        .saturating_sub(1);
    let more = match more {
        0 => String::new(),
        1 => " (1 more finding)".to_owned(),
        more => format!(" ({more} more findings)"),
    };
    let said = if parts.is_empty() {
        "the state of its servers is unknown".to_owned()
    } else {
        parts.join("; ")
    };
    format!("{}: {said}{more}", state.name())
}

#[cfg(test)]
pub(in crate::decide) mod tests;
