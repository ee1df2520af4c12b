//! The version of the running mariadb-operator.

use super::OperatorVersion;
use crate::fact::{Fact, Why};

/// The Deployment of an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorDeployment {
    pub namespace: String,
    pub name: String,
    /// The image of its first container.
    pub image: String,
}

impl OperatorDeployment {
    /// The operator's version, from the image tag. `None` if the tag is not a version (`latest`, a
    /// digest).
    #[must_use]
    pub fn version(&self) -> Option<OperatorVersion> {
        OperatorVersion::from_image(&self.image)
    }
}

/// The version that all `deployments` of mariadb-operator share. They must agree, because nothing
/// shows which of them manages the cluster. Unknown if there is no Deployment, an image has no
/// version, or the versions differ.
pub(crate) fn shared_operator_version(
    deployments: &Fact<Vec<OperatorDeployment>>,
) -> Fact<OperatorVersion> {
    let deployments = match deployments {
        Fact::Known(deployments) => deployments,
        Fact::Unknown(why) => return Fact::Unknown(why.clone()),
    };

    let failed = |reason: String| Fact::Unknown(Why::Failed(reason));
    let mut versions: Vec<OperatorVersion> = Vec::new();
    for deployment in deployments {
        let Some(version) = deployment.version() else {
            return failed(format!(
                "the image of the operator's Deployment shows no version: {}",
                deployment.image
            ));
        };
        versions.push(version);
    }

    versions.sort();
    versions.dedup();

    match versions[..] {
        [] => failed("no Deployment of mariadb-operator was found".to_owned()),
        [only] => Fact::Known(only),
        [..] => {
            let all: Vec<String> = versions.iter().map(ToString::to_string).collect();
            failed(format!(
                "operators of the versions {} run here, and it is unknown which one manages this cluster",
                all.join(", ")
            ))
        }
    }
}

#[cfg(test)]
mod tests;
