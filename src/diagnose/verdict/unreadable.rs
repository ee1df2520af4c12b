//! What could not be read. These findings show why the verdict is not complete; they never make a
//! cluster unhealthy.

use model::fact::{SqlObstacle, Why};
use model::names::Ordinal;

use crate::evidence::exit::{ServerAvailability, missing_facts};
use crate::evidence::witnesses::proof_of_life;
use crate::passwords::reset_command;
use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::unreadable as rule;
use crate::servers::limited_account::limited_account_finding;
use crate::servers::version::unsupported::{old_version_finding, other_product_finding};

use super::clients;
use crate::verdict::context::{VerdictContext, join_with_and};

pub(super) fn read_failure_findings(context: &VerdictContext) -> Vec<Finding> {
    let causes: Vec<(&Rule, Ordinal, &Why)> = context
        .snapshot
        .members
        .keys()
        .filter(|ordinal| !is_explained_by_other_finding(context, **ordinal))
        .filter_map(|ordinal| match context.availability(*ordinal) {
            ServerAvailability::Unknown(Why::Unsupported(_)) => None,
            ServerAvailability::Unknown(why) => Some((rule_for_error(why), *ordinal, why)),
            _ => context
                .data_dir_read_error(*ordinal)
                .map(|why| (&rule::FILES_UNREADABLE, *ordinal, why)),
        })
        .collect();

    let mut findings = Vec::from_iter(other_product_finding(context.snapshot));
    findings.extend(old_version_finding(context.snapshot));
    for (rule, template) in SUMMARY_TEMPLATES {
        let pods: Vec<(Ordinal, &Why)> = causes
            .iter()
            .filter(|(cause, _, _)| cause.code == rule.code)
            .map(|(_, ordinal, why)| (*ordinal, *why))
            .collect();
        if !pods.is_empty() {
            findings.push(read_failure_finding(context, rule, template, &pods));
        }
    }

    findings.extend(limited_account_finding(context.snapshot));
    findings.extend(check_unknown_version(context));
    findings.extend(check_missing_optional_information(context));
    findings
}

/// Whether another finding already explains why this pod does not respond: a NotReady node, a
/// deletion, or exhausted connections. The pod then needs no finding of its own.
fn is_explained_by_other_finding(context: &VerdictContext, ordinal: Ordinal) -> bool {
    clients::too_many_connections_error(context, ordinal).is_some()
        || context.is_on_failed_node(ordinal)
        || context
            .pod(ordinal)
            .is_some_and(|pod| pod.deletion_timestamp.is_some())
}

fn rule_for_error(why: &Why) -> &'static Rule {
    match why {
        Why::NotRequested => &rule::NOT_ASKED,
        Why::Forbidden(_) => &rule::EXEC_FORBIDDEN,
        Why::TimedOut(_) | Why::KubeletUnreachable(_) => &rule::POD_UNRESPONSIVE,
        Why::SqlUnavailable { obstacle, .. } => match obstacle {
            SqlObstacle::WrongPassword => &rule::WRONG_PASSWORD,
            SqlObstacle::NoPassword => &rule::NO_PASSWORD,
            SqlObstacle::NoClient => &rule::NO_CLIENT,
            SqlObstacle::NoSocket | SqlObstacle::Starting => &rule::NO_SOCKET,
            SqlObstacle::TooManyConnections | SqlObstacle::AccountConnectionLimit => {
                &rule::TOO_MANY_CONNECTIONS
            }
            SqlObstacle::Unresponsive | SqlObstacle::StatementHangs => &rule::POD_UNRESPONSIVE,
            SqlObstacle::TlsMismatch => &rule::TLS_DISAGREES,
        },
        Why::NotRunning(_) | Why::Unsupported(_) | Why::Failed(_) => &rule::SQL_FAILED,
    }
}

/// The summary template of each rule. `PODS` and `WHY` are replaced by the pod names and the
/// reason.
const SUMMARY_TEMPLATES: &[(&Rule, &str)] = &[
    (&rule::POD_UNRESPONSIVE, "PODS did not respond: WHY"),
    (&rule::EXEC_FORBIDDEN, "PODS could not be queried: WHY"),
    (&rule::WRONG_PASSWORD, "PODS could not be queried: WHY"),
    (
        &rule::NO_PASSWORD,
        "the container of PODS has no root password",
    ),
    (
        &rule::NO_CLIENT,
        "the container of PODS has no MariaDB client",
    ),
    (&rule::NO_SOCKET, "no server socket was found in PODS"),
    (
        &rule::TOO_MANY_CONNECTIONS,
        "PODS could not be queried: WHY",
    ),
    (
        &rule::TLS_DISAGREES,
        "the client in PODS cannot connect to its server because of TLS",
    ),
    (&rule::SQL_FAILED, "PODS could not be queried: WHY"),
    (
        &rule::FILES_UNREADABLE,
        "the files of PODS could not be read: WHY",
    ),
    (&rule::NOT_ASKED, "the servers of PODS were not queried"),
];

/// The SQL that lets `mysql`, the user that most images run the server as, log in without a
/// password.
const SOCKET_LOGIN_GRANTS: &str = "CREATE USER mysql@localhost IDENTIFIED VIA unix_socket; GRANT REPLICA MONITOR ON *.* TO mysql@localhost; \
                      GRANT SELECT ON mysql.* TO mysql@localhost";

/// The codes of the findings whose cause may appear in the pod's events or log.
const FINDING_CODES_SUGGESTING_LOGS: &[&str] = &[
    rule::POD_UNRESPONSIVE.code,
    rule::NO_SOCKET.code,
    rule::SQL_FAILED.code,
];

fn read_failure_finding(
    context: &VerdictContext,
    rule: &'static Rule,
    template: &str,
    pods: &[(Ordinal, &Why)],
) -> Finding {
    let names: Vec<String> = pods
        .iter()
        .map(|(ordinal, _)| context.pod_name(*ordinal))
        .collect();
    let why = pods
        .first()
        .map(|(_, why)| why.to_string())
        .unwrap_or_default();
    let summary = template
        .replace("PODS", &join_with_and(&names))
        .replace("WHY", &why);

    let mut finding = Finding::new(rule, summary);
    if let [(ordinal, _)] = pods
        && let Some(proof) = proof_of_life(context.snapshot, *ordinal)
    {
        let pod = context.pod_name(*ordinal);
        finding.summary = format!("{pod} could not be queried, but is alive: {proof}");
    }
    if rule == &rule::POD_UNRESPONSIVE {
        let status = context.status_command_arguments();
        let seconds = match pods.first() {
            Some((_, Why::TimedOut(limit))) => limit.as_secs().saturating_mul(2).max(30),
            _ => 30,
        };
        finding = finding.suggest_plugin_command(&format!("{status} --pod-timeout {seconds}s"));
    }
    for (ordinal, why) in pods {
        finding = finding.with_evidence(format!("exec in {}", context.pod_name(*ordinal)), why);
        finding = context.with_testimony(finding, *ordinal);
    }

    if rule.code == rule::EXEC_FORBIDDEN.code {
        finding = finding.suggest_kubectl("auth can-i get pods --subresource=exec");
    } else if rule == &rule::WRONG_PASSWORD {
        finding
            .next_commands
            .push(reset_command(context.snapshot, "root"));
    } else if rule.code == rule::NO_PASSWORD.code {
        finding = finding.with_evidence(
            "SQL that allows the container's user to log in without a password",
            SOCKET_LOGIN_GRANTS,
        );
        finding = finding.suggest(
            Verb::Status,
            &format!(
                "{} --password-from secret/NAME:KEY",
                context.snapshot.target.name
            ),
        );
    } else if let (true, Some(name)) = (
        FINDING_CODES_SUGGESTING_LOGS.contains(&rule.code),
        names.first(),
    ) {
        finding = finding
            .suggest_kubectl(&format!("describe pod {name}"))
            .suggest_kubectl(&format!("logs {name} --tail=50"));
    }

    finding.with_pods(names)
}

/// Returns one finding that lists all optional information that could not be read.
fn check_missing_optional_information(context: &VerdictContext) -> Option<Finding> {
    let missing = missing_facts(context.snapshot).optional;
    let kinds: Vec<&str> = missing
        .iter()
        .map(|missing_fact| missing_fact.subject)
        .collect();
    let summary = format!("{} could not be read", join_with_and(&kinds));
    let mut finding = Finding::new(&rule::EXTRAS_UNREADABLE, summary);

    for missing_fact in &missing {
        finding = finding.with_evidence(missing_fact.subject, &missing_fact.why);
        if let Why::Forbidden(permission) = &missing_fact.why {
            let words: Vec<&str> = permission.split(' ').take(2).collect();
            finding = finding.suggest_kubectl(&format!("auth can-i {}", words.join(" ")));
        }
    }

    (!missing.is_empty()).then_some(finding)
}

fn check_unknown_version(context: &VerdictContext) -> Option<Finding> {
    let mut servers = context.snapshot.servers_by_member();
    let (member, server) = servers.find(|(_, server)| server.version.is_newer_than_known())?;
    let summary = format!(
        "MariaDB {} is newer than this plugin knows",
        server.version.series()
    );
    Some(
        Finding::new(&rule::VERSION_UNKNOWN, summary)
            .with_evidence(
                format!("version of {}", context.snapshot.pod_name(member)),
                &server.version,
            )
            .suggest(Verb::Explain, rule::VERSION_UNKNOWN.code),
    )
}
