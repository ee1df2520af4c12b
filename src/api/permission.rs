//! Finds a missing Kubernetes permission among the causes of an error.

use std::fmt;

use model::fact::Why;
use model::failure::{Failure, FailureKind};

/// An error that can tell whether it was caused by a missing RBAC permission. A missing permission
/// has its own exit code, and a step that fails for that reason is not retried.
pub trait MayBeForbidden: fmt::Display {
    /// The permission that the user lacks, as `kubectl auth can-i` names it.
    fn missing_permission(&self) -> Option<&str>;

    /// Converts the error to a failure without a hint.
    fn to_failure(&self) -> Failure {
        let kind = match self.missing_permission() {
            Some(_) => FailureKind::Forbidden,
            None => FailureKind::Other,
        };
        Failure::new(kind, self.to_string())
    }
}

impl MayBeForbidden for Why {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::Forbidden(permission) => Some(permission),
            _ => None,
        }
    }
}
