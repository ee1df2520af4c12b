//! The settings and the status of mariadb-operator, compared with the servers.

mod backups;
mod certificates;
mod operator;
pub(super) mod primary;

use model::cluster::manager::OperatorObjects;
use model::operator::{Condition, MariaDbObject};

use crate::report::finding::{Finding, Severity};
use crate::report::rules::managers as rule;

use crate::verdict::context::VerdictContext;

pub(super) fn manager_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings: Vec<Finding> = primary::check_role_labels(context).into_iter().collect();
    findings.extend(certificates::server_certificate_findings(context));

    let Some(operator) = context.snapshot.operator() else {
        return findings;
    };

    findings.extend(backups::backup_findings(context, operator));
    findings.extend(operator::leftover_claim_findings(context));
    if let Some(mariadb_object) = context.snapshot.mariadb_object() {
        let operator_context = OperatorContext {
            cluster: context,
            operator,
            mariadb_object,
        };
        findings.extend(operator::operator_findings(&operator_context));
        findings.extend(primary::primary_findings(&operator_context));
        findings.extend(backups::check_archived_binlogs_ahead(
            context,
            operator,
            mariadb_object,
        ));
    }

    findings
}

/// A cluster together with the `MariaDB` object that manages it.
struct OperatorContext<'a> {
    cluster: &'a VerdictContext<'a>,
    operator: &'a OperatorObjects,
    mariadb_object: &'a MariaDbObject,
}

impl OperatorContext<'_> {
    /// The `MariaDB` object as `kubectl` names it: `mariadb/NAME`.
    fn mariadb_object_ref(&self) -> String {
        mariadb_ref(self.operator)
    }

    fn kubectl_describe_arguments(&self) -> String {
        format!(
            "describe mariadbs.{} {}",
            self.operator.api_group.name(),
            self.operator.name
        )
    }

    /// Adds the condition of this name as evidence, if the object has it.
    fn with_condition(&self, finding: Finding, name: &str) -> Finding {
        match self.mariadb_object.status.condition(name) {
            Some(condition) => finding.with_evidence(
                format!("condition {name} of {}", self.mariadb_object_ref()),
                condition,
            ),
            None => finding,
        }
    }

    /// Seconds since the last change of a condition.
    fn condition_age_secs(&self, condition: &Condition) -> Option<i64> {
        condition.since.map(|since| {
            self.cluster
                .snapshot
                .taken_at
                .duration_since(since)
                .as_secs()
        })
    }
}

fn mariadb_ref(operator: &OperatorObjects) -> String {
    format!("mariadb/{}", operator.name)
}

/// Returns a finding if the `MariaDB` object reports Ready although `findings` contain an error.
/// Call this after all other checks.
pub(super) fn check_misleading_ready(
    context: &VerdictContext,
    findings: &[Finding],
) -> Option<Finding> {
    let operator = context
        .snapshot
        .operator()
        .filter(|operator| operator.owns_stateful_set)?;
    let view = operator.mariadb_object.known()?;
    let ready = view
        .status
        .condition("Ready")
        .filter(|ready| ready.status == Some(true))?;

    // Galera and replication errors come from the servers and their files.
    let is_server_error = |finding: &&Finding| {
        finding.rule.severity == Severity::Error
            && (finding.rule.code.starts_with("MDB2") || finding.rule.code.starts_with("MDB3"))
    };
    let codes: Vec<&str> = findings
        .iter()
        .filter(is_server_error)
        .map(|finding| finding.rule.code)
        .collect();
    if codes.is_empty() {
        return None;
    }

    let mut finding = Finding::new(
        &rule::MISLEADING_READY,
        "the operator shows Ready, although the servers have errors",
    )
    .with_evidence(
        format!("condition Ready of {}", mariadb_ref(operator)),
        ready,
    );
    if let Some(galera) = view.status.condition("GaleraReady") {
        finding = finding.with_evidence(
            format!("condition GaleraReady of {}", mariadb_ref(operator)),
            galera,
        );
    }
    Some(finding.with_evidence("errors found", codes.join(", ")))
}
