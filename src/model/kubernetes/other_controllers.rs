//! Other controllers that change a StatefulSet: GitOps tools, Helm and autoscalers.

use crate::fact::Fact;
use crate::kubernetes::gitops::GitOpsOwner;

/// The controllers besides this program that may change a StatefulSet: GitOps tools, Helm and
/// autoscalers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherControllers {
    /// The controller that applies the StatefulSet from a repository.
    pub gitops_owner: Option<GitOpsOwner>,
    /// The name of the Helm release. Helm changes the StatefulSet only when a user upgrades the
    /// release.
    pub helm_release: Option<String>,
    /// The autoscalers that change the number of pods.
    pub horizontal_autoscalers: Fact<Vec<Autoscaler>>,
    /// The autoscalers that replace the pods of the StatefulSet.
    pub vertical_autoscalers: Fact<Vec<Autoscaler>>,
}

/// An autoscaler that changes the number of pods or replaces them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Autoscaler {
    Horizontal(String),
    /// A KEDA `ScaledObject`, by name. KEDA creates a `HorizontalPodAutoscaler` for it.
    Keda(String),
    /// A `VerticalPodAutoscaler` that evicts pods.
    Vertical(String),
}

impl Autoscaler {
    /// The kind and name of the autoscaler, as kubectl shows them.
    #[must_use]
    pub fn kind_and_name(&self) -> String {
        match self {
            Self::Horizontal(name) => format!("HorizontalPodAutoscaler {name}"),
            Self::Keda(name) => format!("ScaledObject {name} (KEDA)"),
            Self::Vertical(name) => format!("VerticalPodAutoscaler {name}"),
        }
    }

    /// The `kubectl` arguments that pause this autoscaler.
    #[must_use]
    pub fn pause_arguments(&self) -> String {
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
