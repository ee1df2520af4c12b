//! Other writers of a StatefulSet.

use crate::model::fact::Fact;
use crate::model::gitops::GitOps;

/// What the metadata of the StatefulSet and the autoscalers of its namespace show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Custody {
    /// The controller that applies the StatefulSet from a repository.
    pub gitops: Option<GitOps>,
    /// The user has paused it.
    pub gitops_paused: bool,
    /// Release of a Helm chart. Helm changes the StatefulSet only when a user upgrades the release.
    pub helm: Option<String>,
    /// Those that change the number of pods.
    pub horizontal: Fact<Vec<Autoscaler>>,
    /// Those that replace its pods.
    pub vertical: Fact<Vec<Autoscaler>>,
}

/// What changes the number of pods, or replaces them, by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Autoscaler {
    Horizontal(String),
    /// Name of the `ScaledObject`, for which KEDA creates a `HorizontalPodAutoscaler`.
    Keda(String),
    /// A `VerticalPodAutoscaler` that evicts pods.
    Vertical(String),
}

impl Autoscaler {
    /// Kind and name, as kubectl shows them.
    #[must_use]
    pub fn told(&self) -> String {
        match self {
            Self::Horizontal(name) => format!("HorizontalPodAutoscaler {name}"),
            Self::Keda(name) => format!("ScaledObject {name} (KEDA)"),
            Self::Vertical(name) => format!("VerticalPodAutoscaler {name}"),
        }
    }

    /// The `kubectl` arguments that pause it.
    #[must_use]
    pub fn pause(&self) -> String {
        match self {
            Self::Horizontal(name) => format!("delete hpa {name}"),
            Self::Keda(name) => {
                format!("annotate scaledobject {name} autoscaling.keda.sh/paused=true")
            }
            Self::Vertical(name) => {
                format!(
                    "patch vpa {name} --type merge -p {{\"spec\":{{\"updatePolicy\":{{\"updateMode\":\"Off\"}}}}}}"
                )
            }
        }
    }
}
