//! The verdict for a `MariaDB` object that has no StatefulSet.

use serde_json::json;

use model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;

use super::{ClusterState, Verdict, start};
use crate::report::advice::SpecChange;
use crate::report::finding::Finding;
use crate::report::rules::managers as rule;

/// The verdict for a `MariaDB` object without a StatefulSet. It is always Critical: no server runs,
/// so clients cannot connect.
#[must_use]
pub fn verdict_without_statefulset(unmade: &ClusterWithoutStatefulSet) -> Verdict {
    let view = &unmade.mariadb_object;
    let object = format!("mariadb/{}", view.name);
    let mut finding = Finding::new(
        &rule::NO_STATEFUL_SET,
        format!(
            "MariaDB {} has no StatefulSet: {}",
            view.name,
            view.describe_status()
        ),
    );

    for condition in view
        .status
        .conditions
        .iter()
        .filter(|condition| condition.status != Some(true))
    {
        finding = finding.with_evidence(
            format!("condition {} of {object}", condition.name),
            condition,
        );
    }
    if view.spec.is_suspended {
        finding = finding.with_evidence(format!("spec.suspend of {object}"), true);
    }
    if let Some(deleted_at) = view.deletion_timestamp {
        finding = finding.with_evidence(
            format!("metadata.deletionTimestamp of {object}"),
            deleted_at,
        );
    }

    if view.spec.is_suspended && view.deletion_timestamp.is_none() {
        // `unsuspend` needs the StatefulSet.
        let resume = SpecChange::Merge(json!({"suspend": false}));
        finding = finding.with_command(resume.of_mariadb(view.api_group, &view.name));
    }

    let mut finding = finding
        .with_evidence(format!("spec.replicas of {object}"), view.spec.replicas)
        .suggest_kubectl(&format!(
            "describe mariadbs.{} {}",
            view.api_group.name(),
            view.name
        ));
    if let Some(job) = unmade.failing_job_containers.first() {
        start::add_failed_job(&mut finding, job);
    }

    let state = ClusterState::Critical;
    Verdict {
        state,
        overview: None,
        headline: format!("{}: {}", state.name(), finding.summary),
        findings: vec![finding],
    }
}

#[cfg(test)]
mod tests;
