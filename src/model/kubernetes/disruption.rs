//! What else may prevent the stop of a pod: PodDisruptionBudgets, and volumes that are tied to a
//! node.

use std::collections::BTreeSet;

/// A `PodDisruptionBudget`, and the pods that it covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisruptionBudget {
    pub name: String,
    pub namespace: String,
    /// `status.disruptionsAllowed`: how many evictions it allows now.
    pub disruptions_allowed: u32,
    /// Whether the budget requires all of its pods, so that it allows no eviction even while all
    /// are Ready.
    pub requires_all_pods: bool,
    /// Whether the budget's controller has observed the newest spec, so that `disruptions_allowed`
    /// is up to date.
    pub is_status_up_to_date: bool,
    /// The names of the pods that the budget's selector matches.
    pub covered_pods: BTreeSet<String>,
}

/// A `PersistentVolume` that only some nodes can mount, because it is on their disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalVolume {
    pub name: String,
    /// The volume's source type, such as `local` or `hostPath`.
    pub source_type: String,
    /// The names of the nodes that can mount the volume, from its node affinity. Empty if the
    /// affinity does not name them.
    pub nodes: Vec<String>,
}
