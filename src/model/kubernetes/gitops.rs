//! GitOps tools, which apply objects from a repository.

pub mod definition;
pub mod record;

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::kubernetes::json::items;

/// The objects of Argo CD and Flux that apply other objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GitOpsKind {
    Application,
    ApplicationSet,
    Kustomization,
    HelmRelease,
}

impl GitOpsKind {
    #[must_use]
    pub const fn is_flux(self) -> bool {
        matches!(self, Self::Kustomization | Self::HelmRelease)
    }

    /// The name for kubectl. Other projects have an `application`, too.
    #[must_use]
    pub const fn argument(self) -> &'static str {
        match self {
            Self::Application => "applications.argoproj.io",
            Self::ApplicationSet => "applicationset",
            Self::Kustomization => "kustomization",
            Self::HelmRelease => "helmrelease",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GitOpsOwner {
    pub kind: GitOpsKind,
    /// `None` for the namespace of Argo CD, which the applied objects do not name.
    pub namespace: Option<String>,
    pub name: String,
}

impl GitOpsOwner {
    /// Detects the tool from the marks on an object that it has applied. `tracking_id` is the
    /// annotation `argocd.argoproj.io/tracking-id`.
    pub fn from_marks<'a>(
        label: impl Fn(&str) -> Option<&'a str>,
        tracking_id: Option<&'a str>,
        mut field_managers: impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        // Before 3.0, Argo CD uses a label that most charts set as well.
        let application = tracking_id
            .and_then(|id| id.split(':').next())
            .or_else(|| label("argocd.argoproj.io/instance"))
            .or_else(|| {
                label("app.kubernetes.io/instance")
                    .filter(|_| field_managers.any(|it| it.starts_with("argocd-")))
            });
        if let Some(application) = application {
            return Some(Self::application(application));
        }

        [
            (GitOpsKind::Kustomization, "kustomize.toolkit.fluxcd.io"),
            (GitOpsKind::HelmRelease, "helm.toolkit.fluxcd.io"),
        ]
        .into_iter()
        .find_map(|(kind, prefix)| {
            let part = |part: &str| label(&format!("{prefix}/{part}")).map(str::to_owned);
            Some(Self {
                kind,
                name: part("name")?,
                namespace: Some(part("namespace")?),
            })
        })
    }

    /// The tool that applies `object`, unless the object tells it not to.
    #[must_use]
    pub fn of_object(object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let owner = Self::from_marks(
            |name| metadata["labels"][name].as_str(),
            metadata["annotations"]["argocd.argoproj.io/tracking-id"].as_str(),
            items(&metadata["managedFields"])
                .iter()
                .filter_map(|it| it["manager"].as_str()),
        )?;

        let is_exempt = [
            ("reconcile", "disabled"),
            ("ssa", "ignore"),
            ("ssa", "IfNotPresent"),
        ]
        .into_iter()
        .any(|(key, value)| {
            metadata["annotations"][format!("kustomize.toolkit.fluxcd.io/{key}")]
                .as_str()
                .is_some_and(|it| it.eq_ignore_ascii_case(value))
        });
        (!is_exempt || owner.kind != GitOpsKind::Kustomization).then_some(owner)
    }

    /// An Application by its tracked name: `NAME`, or `NAMESPACE_NAME`.
    #[must_use]
    pub fn application(tracked_name: &str) -> Self {
        let parts = tracked_name.split_once('_');
        Self {
            kind: GitOpsKind::Application,
            namespace: parts.map(|(namespace, _)| namespace.to_owned()),
            name: parts.map_or(tracked_name, |(_, name)| name).to_owned(),
        }
    }

    #[must_use]
    pub fn namespace_or_usual(&self) -> &str {
        self.namespace.as_deref().unwrap_or("argocd")
    }
}

impl fmt::Display for GitOpsOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tool = if self.kind.is_flux() {
            "Flux"
        } else {
            "Argo CD"
        };
        write!(f, "{tool} {:?} ", self.kind)?;
        if let Some(namespace) = &self.namespace {
            write!(f, "{namespace}/")?;
        }
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests;
