//! Replicas that a probe ends because they do not replicate, as those of mariadb-operator do. The
//! replication error is the finding, also while the server is down, and the restarts are evidence.

use model::cluster::failing_container::FailingContainer;
use model::replication::logged_error::LoggedReplicationError;

use crate::evidence::restarts::is_between_restarts;
use crate::report::finding::{Evidence, Finding, Rule};
use crate::report::rules::{kubernetes, replication as rule};
use crate::verdict::context::VerdictContext;

use super::channels::{format_error, is_login_error, rule_for_io_error, rule_for_sql_error};

const THREAD_ERROR_RULES: &[&Rule] = &[
    &rule::CREDENTIALS,
    &rule::IO_STOPPED,
    &rule::PURGED,
    &rule::DIVERGED,
    &rule::SQL_STOPPED,
    &rule::OUT_OF_ORDER,
    &rule::DUPLICATE_KEY,
    &rule::ROW_MISSING,
];

/// The rules that report the restarts. The first says most.
const RESTART_RULES: &[&Rule] = &[
    &kubernetes::PROBE_KILLS,
    &kubernetes::CRASH_LOOP,
    &kubernetes::CONTAINER_ENDED,
    &kubernetes::STARTING,
];

pub(in crate::verdict) fn attribute_restarts_to_replication(
    context: &VerdictContext,
    findings: &mut Vec<Finding>,
) {
    if context.is_galera() {
        return;
    }
    let ended = context.snapshot.failing_containers.iter();
    findings.extend(ended.filter_map(|container| check_logged_error(context, container)));

    for (_, pod) in context.pods() {
        let is_one_of = |finding: &Finding, rules: &[&Rule]| {
            rules.contains(&finding.rule) && finding.pods == [pod.name.as_str()]
        };
        let restarts = RESTART_RULES
            .iter()
            .find_map(|rule| findings.iter().find(|it| is_one_of(it, &[*rule])))
            .map(|finding| Evidence {
                source: format!("consequence ({})", finding.rule.code),
                value: finding.summary.clone(),
            });
        let cause = findings
            .iter_mut()
            .find(|it| is_one_of(it, THREAD_ERROR_RULES));

        if let (Some(cause), Some(restarts)) = (cause, restarts) {
            cause.evidence.push(restarts);
            findings.retain(|it| !is_one_of(it, &[&kubernetes::HEALTHY_BUT_NOT_READY]));
            findings.retain(|finding| !is_one_of(finding, RESTART_RULES));
        }
    }
}

fn check_logged_error(context: &VerdictContext, ended: &FailingContainer) -> Option<Finding> {
    let pod = &ended.pod;
    let ordinal = context.snapshot.ordinal_of_pod(pod)?;
    let layout = context.snapshot.layout_of(ordinal);
    let can_be_killed = layout.liveness_probe.is_some() || layout.startup_probe.is_some();
    if !can_be_killed || !is_between_restarts(context.snapshot, ordinal) {
        return None;
    }

    let (rule, phrase, error) = match ended.replication_error.as_ref()? {
        LoggedReplicationError::SqlThread(error) => {
            (rule_for_sql_error(error), "no longer applies", error)
        }
        LoggedReplicationError::IoThread(error) if is_login_error(error) => {
            (&rule::CREDENTIALS, "cannot log in to its source", error)
        }
        LoggedReplicationError::IoThread(error) => {
            (rule_for_io_error(error), "no longer receives", error)
        }
    };
    Some(
        Finding::new(rule, format!("{pod} {phrase}: error {}", error.code))
            .with_evidence(format!("log of the last run of {pod}"), format_error(error))
            .suggest_kubectl(&format!("logs {pod} --previous --tail=50"))
            .with_pods([pod]),
    )
}
