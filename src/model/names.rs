//! Names: ordinals, the target of a command.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number at the end of a StatefulSet pod's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ordinal(pub u32);

impl Ordinal {
    /// Parses the ordinal from a pod name of the form `SET-N`. Returns `None` if `SET` differs from
    /// `set`, or if `N` is not a number without leading zeros.
    #[must_use]
    pub fn from_pod_name(set: &str, pod: &str) -> Option<Self> {
        let digits = pod.strip_prefix(set)?.strip_prefix('-')?;
        let number: u32 = digits.parse().ok()?;
        (number.to_string() == digits).then_some(Self(number))
    }

    /// The name of the pod of `set` with this ordinal.
    #[must_use]
    pub fn pod_name(self, set: &str) -> String {
        format!("{set}-{self}")
    }
}

impl fmt::Display for Ordinal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The name of the StatefulSet that a pod name belongs to. `None` if the name does not have the
/// form `SET-N`.
#[must_use]
pub fn stateful_set_of_pod(pod: &str) -> Option<&str> {
    let (set, _) = pod.rsplit_once('-')?;
    Ordinal::from_pod_name(set, pod).map(|_| set)
}

/// The namespace and name of the StatefulSet that a snapshot describes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    pub namespace: String,
    pub name: String,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests;
