//! Pod templates and the pods that run them: revisions, the partition, images and the versions of
//! the servers in them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ClusterEngine, PodState, SimCluster};

/// The revisions of a StatefulSet's pod template, and the faults of a rollout.
#[derive(Clone, Default)]
pub struct RolloutState {
    /// The image of each revision, oldest first. Empty before the first change, when the
    /// StatefulSet's own image applies.
    revisions: Vec<String>,
    /// The index of `status.currentRevision`.
    current_index: usize,
    /// The revision index of each pod; 0 for pods that are not listed.
    pod_revisions: BTreeMap<u32, usize>,
    /// Images that no node can pull.
    pub unpullable_images: BTreeSet<String>,
    /// Images with which a server crash-loops at its start.
    pub crashing_images: BTreeSet<String>,
    /// Members that do not join after their next start.
    pub failing_joiners: BTreeSet<u32>,
    /// Members whose server does not stop within the grace period of its pod, and is killed.
    pub slow_shutdowns: BTreeSet<u32>,
    /// How far each slow shutdown has progressed.
    shutdown_phases: BTreeMap<u32, ShutdownPhase>,
    /// Members whose pod was created after the previous one had exceeded its grace period.
    recreated_late: BTreeSet<u32>,
    /// The update strategy is `OnDelete`: no pod is held back, and none is replaced.
    pub is_on_delete: bool,
    /// Only the type of the update strategy is set, so the API server adds no `rollingUpdate`.
    pub is_strategy_type_only: bool,
    /// The version of each member's system tables.
    pub(super) system_table_versions: BTreeMap<u32, String>,
    /// The images with which servers have started in each member's pod, without repetitions.
    pub started_images: BTreeMap<u32, Vec<String>>,
    /// How often system tables were upgraded.
    pub table_upgrade_count: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum ShutdownPhase {
    Stopping,
    Killed,
    /// Makes two reads show the killed container: the program may discard one, because another
    /// request of the same check was late.
    StillThere,
}

impl SimCluster {
    /// Advances a terminating pod by one step. Returns whether it still exists.
    pub(super) fn advance_termination(&mut self, ordinal: u32) -> bool {
        if !self.rollout.slow_shutdowns.contains(&ordinal) {
            self.rollout.recreated_late.remove(&ordinal);
            return false;
        }

        match self.rollout.shutdown_phases.get(&ordinal) {
            None => self
                .rollout
                .shutdown_phases
                .insert(ordinal, ShutdownPhase::Stopping),
            Some(ShutdownPhase::Stopping) => {
                self.engine.kill(ordinal);
                self.rollout
                    .shutdown_phases
                    .insert(ordinal, ShutdownPhase::Killed)
            }
            Some(ShutdownPhase::Killed) => self
                .rollout
                .shutdown_phases
                .insert(ordinal, ShutdownPhase::StillThere),
            Some(ShutdownPhase::StillThere) => {
                self.rollout.recreated_late.insert(ordinal);
                self.rollout.shutdown_phases.remove(&ordinal);
                return false;
            }
        };
        true
    }

    pub(super) fn is_killed(&self, ordinal: u32) -> bool {
        matches!(
            self.rollout.shutdown_phases.get(&ordinal),
            Some(ShutdownPhase::Killed | ShutdownPhase::StillThere)
        )
    }

    /// The creation time of an ordinal's pod. A replacement is created when its predecessor is
    /// gone.
    pub(super) fn pod_creation_time(&self, ordinal: u32) -> &'static str {
        match self.members[&ordinal].pod_recreations {
            0 => super::objects::CREATION_TIME,
            _ if self.rollout.recreated_late.contains(&ordinal) => "2026-01-02T04:00:01Z",
            _ => "2026-01-02T03:59:33Z",
        }
    }

    /// The revision index of the template's current image.
    fn update_revision_index(&self) -> usize {
        let known = self
            .rollout
            .revisions
            .iter()
            .position(|image| *image == self.image);
        known.unwrap_or(self.rollout.revisions.len())
    }

    fn revision_name(&self, index: usize) -> String {
        format!("{}-{}", self.name, index + 1)
    }

    pub fn current_revision(&self) -> String {
        self.revision_name(self.rollout.current_index)
    }

    pub fn update_revision(&self) -> String {
        self.revision_name(self.update_revision_index())
    }

    pub fn revision_of(&self, ordinal: u32) -> String {
        self.revision_name(self.pod_revision_index(ordinal))
    }

    fn pod_revision_index(&self, ordinal: u32) -> usize {
        self.rollout
            .pod_revisions
            .get(&ordinal)
            .copied()
            .unwrap_or(0)
    }

    pub fn image_of(&self, ordinal: u32) -> String {
        self.rollout
            .revisions
            .get(self.pod_revision_index(ordinal))
            .unwrap_or(&self.image)
            .clone()
    }

    /// The server version in an image: that of its tag, or else the cluster's initial version.
    pub fn version_of_image(&self, image: &str) -> String {
        let tag = image.rsplit_once(':').map_or("", |(_, tag)| tag);
        if tag.matches('.').count() == 2 {
            tag.to_owned()
        } else {
            self.version.clone()
        }
    }

    pub fn version_of(&self, ordinal: u32) -> String {
        self.version_of_image(&self.image_of(ordinal))
    }

    pub fn system_table_version(&self, ordinal: u32) -> String {
        self.rollout
            .system_table_versions
            .get(&ordinal)
            .unwrap_or(&self.version)
            .clone()
    }

    pub fn upgrade_system_tables(&mut self, ordinal: u32) {
        let version = self.version_of(ordinal);
        self.rollout.system_table_versions.insert(ordinal, version);
        self.rollout.table_upgrade_count += 1;
    }

    /// The image of every pod, by ordinal.
    pub fn pod_images(&self) -> Vec<String> {
        self.members
            .keys()
            .map(|ordinal| self.image_of(*ordinal))
            .collect()
    }

    /// Sets the template's image, as another client or a patch would.
    pub fn set_image(&mut self, image: &str) {
        if self.rollout.revisions.is_empty() {
            self.rollout.revisions.push(self.image.clone());
        }
        image.clone_into(&mut self.image);
        let newest = self.update_revision_index();
        if newest == self.rollout.revisions.len() {
            self.rollout.revisions.push(image.to_owned());
        }
    }

    /// Takes over the image and the partition from a patched spec.
    pub(super) fn patch_rollout(&mut self, spec: &Value) {
        let image = super::habits::server_image(&mut spec.clone())
            .as_str()
            .unwrap()
            .to_owned();
        if image != self.image {
            self.set_image(&image);
        }
        let rolling = &spec["updateStrategy"]["rollingUpdate"];
        self.partition = u32::try_from(rolling["partition"].as_u64().unwrap_or(0)).unwrap();
        self.rollout.is_strategy_type_only = rolling.is_null();
    }

    /// Assigns a new pod its revision: the current one below the partition, otherwise the update
    /// revision.
    pub(super) fn assign_revision(&mut self, ordinal: u32) {
        let is_below_partition =
            !self.rollout.is_on_delete && ordinal < self.controller.first_ordinal + self.partition;
        let index = if is_below_partition {
            self.rollout.current_index
        } else {
            self.update_revision_index()
        };
        self.rollout.pod_revisions.insert(ordinal, index);
    }

    /// The state in which a new pod is stuck because of its image, or `None` if its server starts.
    pub(super) fn startup_failure(&self, ordinal: u32) -> Option<PodState> {
        let image = self.image_of(ordinal);
        if self.rollout.unpullable_images.contains(&image) {
            return Some(PodState::Waiting {
                reason: "ImagePullBackOff",
                message: "Back-off pulling image",
            });
        }
        self.rollout
            .crashing_images
            .contains(&image)
            .then_some(PodState::Waiting {
                reason: "CrashLoopBackOff",
                message: "back-off 10s restarting failed container",
            })
    }

    /// Advances the rolling update. From the highest ordinal down to the partition, it terminates
    /// the first pod that is not of the update revision, unless one above it is not Ready yet.
    pub(super) fn advance_rollout(&mut self) {
        if self.rollout.is_on_delete {
            return;
        }

        let newest = self.update_revision_index();
        let start = self.controller.first_ordinal;
        let end = self.controller.first_ordinal + self.replicas;
        for ordinal in (start + self.partition.min(self.replicas)..end).rev() {
            if self
                .members
                .get(&ordinal)
                .is_none_or(|member| member.pod == PodState::Absent)
            {
                return;
            }
            if self.pod_revision_index(ordinal) != newest {
                self.terminate_pod(ordinal);
                return;
            }
            if self.members[&ordinal].pod != (PodState::Running { ready: true })
                || self.is_terminating(ordinal)
            {
                return;
            }
        }

        if (start..end).all(|ordinal| self.pod_revision_index(ordinal) == newest) {
            self.rollout.current_index = newest;
        }
    }

    /// `spec.updateStrategy`, as the API server has it.
    pub(super) fn update_strategy(&self) -> Value {
        if self.rollout.is_on_delete {
            json!({ "type": "OnDelete" })
        } else if self.rollout.is_strategy_type_only {
            json!({ "type": "RollingUpdate" })
        } else {
            json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": self.partition } })
        }
    }

    /// Applies the image, strategy and partition of the `MariaDB` spec to the StatefulSet in one
    /// change, as mariadb-operator does. Returns whether anything changed.
    pub(super) fn apply_operator_spec(&mut self, spec: &Value) -> bool {
        let strategy = &spec["updateStrategy"];
        let is_on_delete = strategy["type"] != "RollingUpdate";
        let partition = strategy["rollingUpdate"]["partition"]
            .as_u64()
            .filter(|_| !is_on_delete)
            .unwrap_or(0);
        let partition = u32::try_from(partition).unwrap();
        let image = spec["image"].as_str().unwrap();
        if (
            self.image.as_str(),
            self.rollout.is_on_delete,
            self.partition,
        ) == (image, is_on_delete, partition)
        {
            return false;
        }

        self.set_image(image);
        (self.rollout.is_on_delete, self.partition) = (is_on_delete, partition);
        let has_outdated_pods = self
            .members
            .keys()
            .any(|ordinal| self.pod_revision_index(*ordinal) != self.update_revision_index());
        assert!(
            !(is_on_delete && has_outdated_pods),
            "the operator would replace pods in its own order"
        );
        self.controller.generation += 1;
        true
    }

    pub(super) fn start_server(&mut self, ordinal: u32) {
        let image = self.image_of(ordinal);
        let started = self.rollout.started_images.entry(ordinal).or_default();
        started.push(image);
        started.dedup();

        if matches!(&self.engine, ClusterEngine::Gtid(replication) if !replication.has_server(ordinal))
        {
            return self.start_replica(ordinal);
        }

        self.engine.start(ordinal);
        let starts_writable = self.members[&ordinal].starts_read_only == Some(false);
        if let ClusterEngine::Gtid(replication) = &mut self.engine {
            // As its configuration says; if that is not visible, the server starts read-only.
            replication.server(ordinal).read_only = !starts_writable;
            replication.catch_up(ordinal);
        }
        if self.rollout.failing_joiners.remove(&ordinal) {
            self.as_galera().disconnect(ordinal);
        }
    }
}
