//! How a user names a cluster.

use std::fmt;
use std::str::FromStr;

use super::WorkloadKind;

/// The target of a command as typed: `NAME` or `KIND/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetName {
    /// A bare `NAME`, which matches a workload, one of its pods, or a `MariaDB` object.
    AnyKind(String),
    /// With the kind `Pod`, any pod of the cluster.
    Workload(WorkloadKind, String),
    /// The `MariaDB` object of mariadb-operator.
    MariaDb(String),
}

impl TargetName {
    /// The name in `pod/NAME`.
    #[must_use]
    pub fn pod(&self) -> Option<&str> {
        matches!(self, Self::Workload(WorkloadKind::Pod, _)).then(|| self.name())
    }

    /// The name without its kind.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::AnyKind(name) | Self::Workload(_, name) | Self::MariaDb(name) => name,
        }
    }
}

impl fmt::Display for TargetName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AnyKind(name) => f.write_str(name),
            Self::Workload(WorkloadKind::StatefulSet, name) => write!(f, "sts/{name}"),
            Self::Workload(kind, name) => write!(f, "{}/{name}", kind.argument()),
            Self::MariaDb(name) => write!(f, "mariadb/{name}"),
        }
    }
}

/// Why an argument does not name a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTargetName {
    #[error(
        "'{0}' is not a kind of cluster: give NAME, sts/NAME, deploy/NAME, mariadb/NAME or pod/NAME"
    )]
    UnknownKind(String),
    #[error(
        "names have at most 253 lowercase letters, digits, '-' and '.', and begin and end with a \
         letter or digit"
    )]
    MalformedName,
}

impl FromStr for TargetName {
    type Err = InvalidTargetName;

    fn from_str(text: &str) -> Result<Self, InvalidTargetName> {
        let (kind, name) = text
            .split_once('/')
            .map_or((None, text), |(kind, name)| (Some(kind), name));
        let variant: fn(String) -> Self = match kind.map(str::to_ascii_lowercase).as_deref() {
            None => Self::AnyKind,
            Some(
                "sts" | "statefulset" | "statefulsets" | "statefulset.apps" | "statefulsets.apps",
            ) => |name| Self::Workload(WorkloadKind::StatefulSet, name),
            Some(
                "deploy" | "deployment" | "deployments" | "deployment.apps" | "deployments.apps",
            ) => |name| Self::Workload(WorkloadKind::Deployment, name),
            Some(
                "mariadb" | "mariadbs" | "mariadb.k8s.mariadb.com" | "mariadbs.k8s.mariadb.com",
            ) => Self::MariaDb,
            Some("pod" | "pods" | "po") => |name| Self::Workload(WorkloadKind::Pod, name),
            Some(kind) => return Err(InvalidTargetName::UnknownKind(kind.to_owned())),
        };

        if is_valid_object_name(name) {
            Ok(variant(name.to_owned()))
        } else {
            Err(InvalidTargetName::MalformedName)
        }
    }
}

/// Whether `name` is valid for a Kubernetes object (an RFC 1123 subdomain).
#[must_use]
pub fn is_valid_object_name(name: &str) -> bool {
    let is_label = |part: &str| {
        let is_alphanumeric = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        part.bytes()
            .all(|byte| is_alphanumeric(byte) || byte == b'-')
            && part.bytes().next().is_some_and(is_alphanumeric)
            && part.bytes().next_back().is_some_and(is_alphanumeric)
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

#[cfg(test)]
mod tests;
