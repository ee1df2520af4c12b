//! Notes about versions: servers of one cluster that differ, and operator versions with known
//! issues.

pub mod unsupported;

use model::operator::OperatorVersion;
use model::operator::operator_version::OperatorDeployment;
use model::version::Version;

/// A note about the version of a cluster's servers or of an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionRemark {
    /// `NAMESPACE/NAME` of a cluster or an operator.
    pub subject: String,
    pub message: String,
}

/// The pods of a cluster that run the same server version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionGroup {
    pub version: Version,
    pub pods: Vec<String>,
}

/// Known issues of mariadb-operator, each with the first version that fixes it. From its release
/// notes and issue tracker.
const KNOWN_OPERATOR_ISSUES: &[(OperatorVersion, &str)] = &[
    (
        OperatorVersion::new(26, 6, 0),
        "one failed job of a physical backup can stop its schedule for good",
    ),
    (
        OperatorVersion::new(26, 10, 0),
        "after a total loss of a Galera cluster it starts from any pod with safe_to_bootstrap: 1, whatever positions the \
         others have",
    ),
    (
        OperatorVersion::new(26, 10, 0),
        "a replica whose role is unknown for a moment loses its binary logs (RESET MASTER)",
    ),
    (
        OperatorVersion::new(26, 10, 1),
        "it never runs mariadb-upgrade: after a new major version the system tables stay old",
    ),
];

/// A note if the servers of one cluster run different versions.
#[must_use]
pub fn server_version_notes(subject: &str, servers: &[VersionGroup]) -> Vec<VersionRemark> {
    if servers.len() < 2 {
        return Vec::new();
    }

    let descriptions: Vec<String> = servers
        .iter()
        .map(|group| format!("{} ({})", group.version, group.pods.join(", ")))
        .collect();
    let message = format!(
        "its servers run different versions: {}; an upgrade is under way or was left",
        descriptions.join(", ")
    );
    vec![VersionRemark {
        subject: subject.to_owned(),
        message,
    }]
}

/// A note for each known issue of this operator's version.
#[must_use]
pub fn operator_version_notes(operator: &OperatorDeployment) -> Vec<VersionRemark> {
    let Some(version) = operator.version() else {
        return Vec::new();
    };

    let open_issues = KNOWN_OPERATOR_ISSUES
        .iter()
        .filter(|(fixed_in, _)| version < *fixed_in);
    open_issues
        .map(|(fixed_in, issue)| VersionRemark {
            subject: format!("{}/{}", operator.namespace, operator.name),
            message: format!("mariadb-operator before {fixed_in}: {issue}"),
        })
        .collect()
}

#[cfg(test)]
mod tests;
