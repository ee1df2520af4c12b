//! What to read first in a verdict: the cause, the next command, and the problems that remain after
//! it.

use std::cmp::Reverse;

use crate::report::arrows::chain_length;
use crate::report::command::NextCommand;
use crate::report::finding::{Finding, Rule, Severity};
use crate::report::rules::{backup, galera, kubernetes, managers, on_request, storage, unreadable};

use super::cure::may_borrow_commands;
use super::layers::follows_its_cause;
use super::{ClusterState, FindingWeight, Verdict, rule_weight};

/// The rules whose findings follow from any other problem of the same pods.
const POD_SYMPTOM_RULES: &[&Rule] = &[
    &kubernetes::READY_DOES_NOT_SERVE,
    &kubernetes::SERVICE_TO_BAD_POD,
    &galera::NOT_IN_VIEW,
    &managers::ROLE_LABEL,
    &unreadable::POD_UNRESPONSIVE,
    &unreadable::NO_SOCKET,
    &unreadable::SQL_FAILED,
    &unreadable::FILES_UNREADABLE,
];

/// The rules whose findings follow from a problem of any pod.
const CLUSTER_SYMPTOM_RULES: &[&Rule] = &[
    &galera::NO_QUORUM_MARGIN,
    &managers::MISLEADING_READY,
    &backup::WAITS_FOR_READY,
];

/// The rules whose commands also end the restarts and the outage that follow from them.
const PROBE_RULES: [&Rule; 2] = [&kubernetes::PROBE_DENIED, &kubernetes::PROBE_KILLS];

/// The rules whose commands help only together, so that none of them may be left out.
const RULES_WITH_COMMAND_SEQUENCE: &[&Rule] = &[
    &kubernetes::ACCEPTS_NO_NETWORK,
    &kubernetes::POD_NOT_SELECTED,
    &galera::STOPPED_MEMBER_AHEAD,
    &storage::MOVE_UNDONE,
    &storage::MOVED_AWAY,
    &storage::OLDER_DATADIR,
    &storage::CLAIMS_GO_WITH_SET,
    &managers::CERTIFICATE_REJECTED,
    &managers::CERTIFICATE_EXPIRED,
];

/// The rules whose commands save data or restore writes, and so come before those of equally severe
/// findings.
const URGENT_RULES: &[&Rule] = &[
    &kubernetes::POD_NOT_SELECTED,
    &galera::STOPPED_MEMBER_AHEAD,
    &storage::CLAIMS_GO_WITH_SET,
    &storage::CLAIM_DELETED,
    &storage::VOLUME_REPLACED,
    &managers::PRIMARY_NOT_SERVING,
    &managers::CERTIFICATE_REJECTED,
];

/// The part of a verdict that the user acts on. Findings are given by their index in the verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Focus {
    /// The finding to deal with first.
    pub cause: usize,
    /// The next command. Several are one chain, in which each runs if the previous one succeeded.
    pub command_chain: Vec<NextCommand>,
    /// The warnings and errors that are no consequence of another finding.
    pub other_problems: Vec<usize>,
}

impl Verdict {
    /// `None` if the cluster is healthy, and no finding reaches `fail_on`.
    #[must_use]
    pub fn focus(&self, fail_on: Option<Severity>) -> Option<Focus> {
        let findings = &self.findings;
        let least_severity = match fail_on {
            Some(Severity::Info) => Severity::Info,
            _ => Severity::Warning,
        };
        let is_problem = |finding: &Finding| {
            finding.rule.severity >= least_severity
                || finding.rule == &on_request::CLIENT_CRASHES
                || (self.state == ClusterState::Unknown && finding.rule == &unreadable::NOT_ASKED)
        };
        let mut problems: Vec<usize> = (0..findings.len())
            .filter(|index| is_problem(&findings[*index]))
            .filter(|index| !is_symptom(&findings[*index], findings))
            .filter(|index| !follows_its_cause(&findings[*index], findings))
            .collect();
        problems.sort_by_key(|index| {
            let rule = findings[*index].rule;
            Reverse((rule_weight(rule), URGENT_RULES.contains(&rule)))
        });

        // The worst finding may only repeat the command of the one that has to be solved first.
        let worst = &findings[*problems.first()?];
        let lends_command = |index: &usize| {
            let other = &findings[*index];
            (may_borrow_commands(worst.rule) || PROBE_RULES.contains(&other.rule))
                && !may_borrow_commands(other.rule)
                && other.rule != &kubernetes::OPERATION_UNFINISHED
                && first_command(other).is_some_and(|command| worst.next_commands.contains(command))
        };
        let cause = (problems.iter().copied())
            .find(lends_command)
            .unwrap_or(problems[0]);

        let mut command_chain = match first_command(&findings[0]) {
            Some(command) if command.is_about_operation() => vec![command.clone()],
            // The saved manifest is only the first step in creating the PVC again.
            Some(NextCommand::KubectlToFile { .. }) if worst.rule == &storage::CLAIM_DELETED => {
                worst.next_commands.clone()
            }
            Some(command) if command.declares_node_off() => worst.next_commands.clone(),
            Some(NextCommand::Create(_)) => worst.next_commands.clone(),
            _ if is_probe_patch(&findings[cause]) => findings[cause].next_commands.clone(),
            _ if !findings[cause].alternatives.is_empty() => findings[cause].next_commands.clone(),
            _ if RULES_WITH_COMMAND_SEQUENCE.contains(&worst.rule)
                || super::clients::APPLICATION_RULES.contains(&worst.rule) =>
            {
                worst.next_commands.clone()
            }
            _ => Vec::from_iter(first_command(worst).cloned()),
        };

        command_chain.truncate(chain_length(&command_chain));

        let is_separate = |index: &usize| {
            *index != cause && !is_solved_by(&findings[*index], command_chain.first())
        };
        Some(Focus {
            cause,
            other_problems: problems.iter().copied().filter(is_separate).collect(),
            command_chain,
        })
    }
}

/// The patch of a probe may be followed by the deletion of the pod, which then gets it.
fn is_probe_patch(finding: &Finding) -> bool {
    let rules = [
        &kubernetes::PROBE_KILLS,
        &kubernetes::NO_POD_READY,
        &kubernetes::HEALTHY_BUT_NOT_READY,
    ];
    rules.contains(&finding.rule) && matches!(first_command(finding), Some(NextCommand::Change(_)))
}

/// The first command of a finding that does more than `explain`, or else that one.
fn first_command(finding: &Finding) -> Option<&NextCommand> {
    let commands = &finding.next_commands;
    (commands.iter().find(|command| !command.is_explain())).or_else(|| commands.first())
}

/// Whether `finding` only shows an effect of another one of `findings`.
fn is_symptom(finding: &Finding, findings: &[Finding]) -> bool {
    let is_pod_symptom = POD_SYMPTOM_RULES.contains(&finding.rule);
    if !is_pod_symptom && !CLUSTER_SYMPTOM_RULES.contains(&finding.rule) {
        return false;
    }

    let explains = |cause: &Finding| {
        let weight = rule_weight(cause.rule);
        let has_same_pods = finding.pods.iter().all(|pod| cause.pods.contains(pod));
        let is_about_its_pods = !cause.pods.is_empty() && (has_same_pods || !is_pod_symptom);
        let is_outage = weight == FindingWeight::Critical && !finding.rule.is_about_missing_fact();
        weight >= rule_weight(finding.rule) && (is_about_its_pods || is_outage)
    };
    let may_be_cause = |other: &&Finding| {
        !CLUSTER_SYMPTOM_RULES.contains(&other.rule)
            && (!is_pod_symptom || !POD_SYMPTOM_RULES.contains(&other.rule))
    };
    findings.iter().filter(may_be_cause).any(explains)
}

/// Whether `command` is the repair of `finding` as well, which then is no problem of its own.
fn is_solved_by(finding: &Finding, command: Option<&NextCommand>) -> bool {
    let is_repair = |command: &NextCommand| command.is_plugin() && !command.is_explain();
    command.is_some_and(|command| is_repair(command) && !command.is_about_operation())
        && first_command(finding) == command
        && !may_borrow_commands(finding.rule)
        && rule_weight(finding.rule) != FindingWeight::Critical
}
