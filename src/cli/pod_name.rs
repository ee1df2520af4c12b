//! How a user names a pod.

use std::str::FromStr;

use crate::model::target_name::TargetName;

/// The name of a pod on the command line, typed as `POD` or `pod/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodName(pub String);

impl FromStr for PodName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = match text.split_once('/') {
            None => text,
            Some(("pod" | "pods" | "po", name)) => name,
            Some((kind, _)) => return Err(format!("'{kind}' is no pod: give POD or pod/NAME")),
        };

        // Pod names are validated like the names of all other objects.
        match name.parse()? {
            TargetName::Any(name) => Ok(Self(name)),
            TargetName::StatefulSet(_) | TargetName::MariaDb(_) => {
                Err("give POD or pod/NAME".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests;
