//! The revisions of a StatefulSet's pod template.

use serde::{Deserialize, Serialize};

use super::{PodManagement, UpdateStrategy, Workload};
use crate::names::Ordinal;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Revision {
    pub name: String,
    /// The image of the server's container.
    pub image: String,
}

/// A rollout that has not reached the lower ordinals: a held canary, or a rollout of another series
/// that has stopped halfway. Each member keeps its revision until `upgrade` changes it (safety L1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HeldRollout {
    pub old: Revision,
    pub new: Revision,
    /// The lowest ordinal with the new revision. Unlike a partition, it does not depend on
    /// `ordinals.start`.
    pub first_new: u32,
}

impl HeldRollout {
    /// Whether Kubernetes, from 1.37 on, replaces a member that is held back as soon as its pod is
    /// not Ready, because no partition protects it.
    #[must_use]
    pub fn exposes_unready_members(&self, set: &Workload) -> bool {
        set.pod_management == PodManagement::Parallel
            && set.update_strategy != UpdateStrategy::OnDelete
            && set.first_released_ordinal() < self.first_new
    }

    #[must_use]
    pub fn holds_back(&self, member: Ordinal) -> bool {
        member.number() < self.first_new
    }

    #[must_use]
    pub fn revision_of(&self, member: Ordinal) -> &Revision {
        if self.holds_back(member) {
            &self.old
        } else {
            &self.new
        }
    }

    /// Whether the pod template is the old one, as it is for a moment while the StatefulSet is given
    /// its current revision back.
    #[must_use]
    pub fn is_template_old(&self, set: &Workload) -> bool {
        set.update_revision == self.old.name
            || (self.old.image != self.new.image && set.pod_layout.image == self.old.image)
    }

    /// Whether Kubernetes gives the old revision to pods below the partition. A StatefulSet forgets
    /// it once all its pods are new and Ready, which includes having none.
    #[must_use]
    pub fn is_old_revision_current(&self, set: &Workload) -> bool {
        set.current_revision == self.old.name
            || (self.is_template_old(set) && set.current_revision == set.update_revision)
    }
}

impl Workload {
    /// The lowest ordinal whose next pod Kubernetes creates from the template.
    #[must_use]
    pub const fn first_released_ordinal(&self) -> u32 {
        match self.update_strategy {
            UpdateStrategy::RollingUpdate { partition } => {
                self.start_ordinal.saturating_add(partition)
            }
            UpdateStrategy::OnDelete => self.start_ordinal,
        }
    }

    /// Widens the range of ordinals to `member`. The partition stays at the same pod.
    pub fn extend_to(&mut self, member: Ordinal) {
        let (number, first_released) = (member.number(), self.first_released_ordinal());
        let end = match self.replicas {
            0 => number + 1,
            replicas => self.start_ordinal.saturating_add(replicas).max(number + 1),
        };
        if let UpdateStrategy::RollingUpdate { partition } = &mut self.update_strategy
            && *partition > 0
        {
            *partition = first_released - self.start_ordinal.min(number);
        }
        self.start_ordinal = self.start_ordinal.min(number);
        self.replicas = end - self.start_ordinal;
    }

    #[must_use]
    pub const fn has_partition(&self) -> bool {
        self.first_released_ordinal() > self.start_ordinal
    }

    /// Whether a member can need another pod template than the present one.
    #[must_use]
    pub fn may_hold_members_back(&self) -> bool {
        let is_rolling = self.update_strategy != UpdateStrategy::OnDelete
            && self.current_revision != self.update_revision;
        self.is_stateful_set() && (self.has_partition() || is_rolling)
    }

    #[must_use]
    pub fn template_revision(&self) -> Revision {
        Revision {
            name: self.update_revision.clone(),
            image: self.pod_layout.image.clone(),
        }
    }

    /// The revisions whose templates were read, the newest first.
    pub(crate) fn known_revisions(&self) -> impl Iterator<Item = Revision> {
        self.revision_templates
            .iter()
            .filter_map(|(name, template)| {
                let containers = template["spec"]["containers"].as_array()?;
                let server = (containers.iter())
                    .find(|container| container["name"] == *self.pod_layout.server_container)?;
                Some(Revision {
                    name: name.clone(),
                    image: server["image"].as_str()?.to_owned(),
                })
            })
    }

    /// The pod template of a revision, given the present `template`. If that revision is gone or may
    /// not be read, it is the present template with the revision's image.
    #[must_use]
    pub fn template_of(
        &self,
        revision: &Revision,
        template: &serde_json::Value,
    ) -> serde_json::Value {
        let mut stored = self.revision_templates.iter();
        if let Some((_, stored)) = stored.find(|(name, _)| *name == revision.name) {
            return stored.clone();
        }

        let mut template = template.clone();
        let layout = &self.pod_layout;
        let has_server_image = |name: &str| {
            name == layout.server_container
                || (layout.containers_with_server_image()).any(|other| other == name)
        };
        for list in ["/spec/containers", "/spec/initContainers"] {
            let containers = template
                .pointer_mut(list)
                .and_then(|list| list.as_array_mut());
            for container in containers.into_iter().flatten() {
                if container["name"].as_str().is_some_and(has_server_image) {
                    container["image"] = revision.image.clone().into();
                }
            }
        }
        template
    }
}
