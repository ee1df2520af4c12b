//! How a user names a pod.

#[cfg(test)]
mod tests;

use std::str::FromStr;

use model::failure::Failure;
use model::kubernetes::target_name::{InvalidTargetName, TargetName};
use model::names::Ordinal;

/// The name of a pod on the command line, typed as `POD` or `pod/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodName(pub String);

/// Why an argument does not name a pod.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPodName {
    #[error("'{0}' is no pod: give POD or pod/NAME")]
    WrongResourceKind(String),
    /// A second resource kind follows `pod/`, as in `pod/sts/db`.
    #[error("give POD or pod/NAME")]
    TwoResourceKinds,
    #[error(transparent)]
    MalformedName(#[from] InvalidTargetName),
}

impl PodName {
    pub fn ordinal(&self) -> Result<Ordinal, Failure> {
        let pod = &self.0;
        Ordinal::parse(pod).ok_or_else(|| {
            Failure::usage(format!(
                "{pod} is no pod of a StatefulSet: their names end in a number"
            ))
        })
    }
}

impl FromStr for PodName {
    type Err = InvalidPodName;

    fn from_str(text: &str) -> Result<Self, InvalidPodName> {
        let name = match text.split_once('/') {
            None => text,
            Some(("pod" | "pods" | "po", name)) => name,
            Some((kind, _)) => return Err(InvalidPodName::WrongResourceKind(kind.to_owned())),
        };

        // Pod names are validated like the names of all other objects.
        match name.parse()? {
            TargetName::AnyKind(name) => Ok(Self(name)),
            TargetName::Workload(..) | TargetName::MariaDb(_) => {
                Err(InvalidPodName::TwoResourceKinds)
            }
        }
    }
}
