//! The objects that run servers.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::ordinal_range::OrdinalRange;
use super::{Claim, PodLayout};
use crate::model::names::Ordinal;
use crate::model::operator::OperatorApiGroup;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub created_at: Option<Timestamp>,
    pub deletion_timestamp: Option<Timestamp>,
    pub generation: i64,
    /// `status.observedGeneration`. If it is lower than `generation`, the controller has not acted
    /// on the last change yet.
    pub observed_generation: i64,
    /// The desired number of pods (`spec.replicas`).
    pub replicas: u32,
    /// The ordinal of the first pod (`spec.ordinals.start`).
    pub start_ordinal: u32,
    pub current_revision: String,
    pub update_revision: String,
    pub update_strategy: UpdateStrategy,
    /// `spec.updateStrategy.rollingUpdate.maxUnavailable`, a number or a percentage. `None` means
    /// one pod at a time.
    pub max_unavailable: Option<String>,
    /// Which optional parts are missing from the StatefulSet's spec.
    pub omitted_fields: OmittedSpecFields,
    pub pod_management: PodManagement,
    /// Whether a scale-in deletes the PVCs of the removed pods
    /// (`persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`).
    pub deletes_claims_when_scaled: bool,
    /// `persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete`: the PVCs are deleted with
    /// the StatefulSet.
    pub deletes_claims_when_deleted: bool,
    pub service_name: String,
    pub selector: BTreeMap<String, String>,
    pub claim_template_names: Vec<String>,
    /// The controller among the StatefulSet's `ownerReferences`.
    pub owner: Option<ControllerRef>,
    pub pod_layout: PodLayout,
}

/// Which optional parts are missing from a StatefulSet's spec. The API server does not fill in
/// defaults for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OmittedSpecFields {
    pub omits_ordinals: bool,
    /// `updateStrategy.rollingUpdate` is missing, although the type is given.
    pub omits_rolling_update: bool,
}

/// The object that created another one and controls it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRef {
    /// The owner's `apiVersion`, written as `GROUP/VERSION`.
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
}

impl ControllerRef {
    /// The owner's API group, if it is a `MariaDB` object of mariadb-operator.
    #[must_use]
    pub fn operator_api_group(&self) -> Option<OperatorApiGroup> {
        OperatorApiGroup::from_api_version(&self.api_version).filter(|_| self.kind == "MariaDB")
    }
}

impl Workload {
    /// The member of this StatefulSet whose pod name ends with `number`.
    #[must_use]
    pub fn ordinal(&self, number: u32) -> Ordinal {
        Ordinal::of(&self.name, number)
    }

    #[must_use]
    pub fn first_ordinal(&self) -> Ordinal {
        self.ordinal(self.start_ordinal)
    }

    #[must_use]
    pub fn ordinal_range(&self) -> OrdinalRange {
        OrdinalRange {
            first: self.first_ordinal(),
            replicas: self.replicas,
        }
    }

    /// The member that a pod name stands for, if it has the form of this StatefulSet's pod names.
    #[must_use]
    pub fn ordinal_of_pod(&self, pod: &str) -> Option<Ordinal> {
        Ordinal::from_pod_name(&self.name, pod)
    }

    /// Whether the member belongs to this StatefulSet, inside or outside of its ordinal range.
    #[must_use]
    pub fn owns_member(&self, ordinal: Ordinal) -> bool {
        ordinal.belongs_to(&self.name)
    }

    /// Whether the ordinal is in `[start_ordinal, start_ordinal + replicas)`, so that the
    /// StatefulSet runs a pod for it.
    #[must_use]
    pub fn includes_ordinal(&self, ordinal: Ordinal) -> bool {
        self.desired_ordinals().any(|desired| desired == ordinal)
    }

    /// The ordinal of the member that owns the PVC named `claim`, according to the claim templates.
    #[must_use]
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<Ordinal> {
        let ordinal_by_template = |template: &String| {
            self.ordinal_of_pod(claim.strip_prefix(template.as_str())?.strip_prefix('-')?)
        };
        self.claim_template_names
            .iter()
            .find_map(ordinal_by_template)
    }

    /// The ordinal whose data a PVC may hold. A blank PVC, as a failed scale-out leaves it, is no
    /// sign of a member.
    #[must_use]
    pub fn ordinal_with_data_in(&self, claim: &Claim) -> Option<Ordinal> {
        self.ordinal_of_claim(&claim.name)
            .filter(|_| !claim.is_blank)
    }

    /// The names of the PVCs of one ordinal, according to the claim templates.
    pub fn claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.name();
        self.claim_template_names
            .iter()
            .map(move |template| format!("{template}-{pod}"))
    }

    /// The names of a member's PVCs that the database container mounts. PVCs that only sidecars
    /// mount are left out, because they may contain anything.
    pub fn server_claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.name();
        self.server_claim_templates()
            .map(move |template| format!("{template}-{pod}"))
    }

    pub fn server_claim_templates(&self) -> impl Iterator<Item = &String> {
        let mounts = &self.pod_layout.mounts;
        self.claim_template_names.iter().filter(|template| {
            mounts.is_empty() || mounts.iter().any(|mount| mount.volume == **template)
        })
    }

    pub fn desired_ordinals(&self) -> impl Iterator<Item = Ordinal> + use<> {
        self.ordinal_range().ordinals()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateStrategy {
    OnDelete,
    /// Pods with an ordinal of at least `start_ordinal + partition` get the new revision.
    RollingUpdate {
        partition: u32,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodManagement {
    OrderedReady,
    Parallel,
}
