//! The revision of each member, and the series of each volume (safety L1).

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::member_lookup::{member_datadir_state, member_pod, responding_server};
use super::snapshot::Snapshot;
use crate::kubernetes::revision::{HeldRollout, Revision};
use crate::kubernetes::{Container, Workload};
use crate::names::Ordinal;
use crate::version::{Series, Version, series_from_image_tag};

/// Which servers have opened a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeSeries {
    /// The series of the running server or of the system tables, whichever is newer.
    pub proven: Option<Series>,
    /// The image that has last run in a pod on this volume. Its server may not have got to the data.
    pub last_image: Option<String>,
    /// Whether that pod was meant to be held back, but has got the new revision from a StatefulSet
    /// that has forgotten the old one.
    pub has_passed_partition: bool,
}

impl Snapshot {
    #[must_use]
    pub fn server_container_of(&self, member: Ordinal) -> Option<&Container> {
        self.server_container_in(member_pod(self, member)?)
    }

    /// The series of an image, as a server that runs it or its tag tells. MariaDB has had no series
    /// below 10 for long: such a tag counts something else.
    #[must_use]
    pub fn series_of_image(&self, image: &str) -> Option<Series> {
        let runs_image = |member| {
            (self.server_container_of(member)).is_some_and(|container| container.image == image)
        };
        let running = (self.servers_by_member()).find(|(member, _)| runs_image(*member));
        running
            .map(|(_, server)| server.version.series_numbers())
            .or_else(|| series_from_image_tag(image).filter(|(major, _)| *major >= 10))
    }

    #[must_use]
    pub fn volume_series(&self, member: Ordinal) -> VolumeSeries {
        let server = responding_server(self, member);
        let mut series = match (server, self.recorded_series.get(&member)) {
            (None, Some(recorded)) => recorded.clone(),
            _ => VolumeSeries::default(),
        };
        let tables = member_datadir_state(self, member).and_then(|files| files.tables_version());
        let versions = tables.iter().chain(server.map(|server| &server.version));
        series.proven = (versions.map(Version::series_numbers).max()).max(series.proven);

        let container = self.server_container_of(member);
        if let Some(container) = container.filter(|container| container.has_run()) {
            let set = self.workload_of(member);
            series.last_image = Some(container.image.clone());
            series.has_passed_partition = member.number() < set.first_released_ordinal()
                && container.image == set.pod_layout.image;
        }
        series
    }

    /// The rollout of `set`, if its members have to keep two revisions.
    #[must_use]
    pub fn held_rollout(&self, set: &Workload) -> Option<HeldRollout> {
        if let Some(recorded) = &set.recorded_rollout {
            let mut rollout = recorded.clone();
            if !rollout.is_template_old(set) {
                rollout.new = set.template_revision();
            }
            return Some(rollout);
        }
        if !set.may_hold_members_back() {
            return None;
        }

        let pods: Vec<(Ordinal, Revision)> = (self.members.keys())
            .filter(|member| set.owns_member(**member))
            .filter_map(|member| Some((*member, self.revision_of_pod(*member)?)))
            .collect();
        let mut first_new = set.first_released_ordinal();
        let old = match pods.first() {
            Some((_, lowest)) if self.is_replaced_by_other_series(set, lowest) => {
                let waiting = pods.iter().take_while(|(_, revision)| revision == lowest);
                first_new = first_new.max(waiting.last()?.0.number() + 1);
                lowest.clone()
            }
            Some((member, lowest)) if member.number() < first_new => lowest.clone(),
            _ if set.current_revision != set.update_revision => {
                self.find_revision(set, &set.current_revision)?
            }
            _ => self.forgotten_revision(set)?,
        };
        (first_new > set.start_ordinal && old.name != set.update_revision).then(|| HeldRollout {
            old,
            new: set.template_revision(),
            first_new,
        })
    }

    /// The revision with which this program starts a server for the member.
    #[must_use]
    pub fn revision_of(&self, member: Ordinal) -> Revision {
        let set = self.workload_of(member);
        match self.held_rollout(set) {
            Some(rollout) => rollout.revision_of(member).clone(),
            None => set.template_revision(),
        }
    }

    /// The pod template of the member's revision, given the workload's present `template`.
    #[must_use]
    pub fn template_of(&self, member: Ordinal, template: &Value) -> Value {
        let set = self.workload_of(member);
        match self.held_rollout(set) {
            Some(rollout) => set.template_of(rollout.revision_of(member), template),
            None => template.clone(),
        }
    }

    /// The image that Kubernetes would give the member's next pod. `None` if that is the image of a
    /// revision that could not be read.
    #[must_use]
    pub fn image_of_next_pod(&self, member: Ordinal) -> Option<String> {
        let set = self.workload_of(member);
        if member.number() >= set.first_released_ordinal()
            || set.current_revision == set.update_revision
        {
            return Some(set.pod_layout.image.clone());
        }
        Some(self.find_revision(set, &set.current_revision)?.image)
    }

    fn revision_of_pod(&self, member: Ordinal) -> Option<Revision> {
        Some(Revision {
            name: member_pod(self, member)?.revision.clone()?,
            image: self.server_container_of(member)?.image.clone(),
        })
    }

    fn find_revision(&self, set: &Workload, name: &str) -> Option<Revision> {
        let of_pods = (self.members.keys()).filter_map(|member| self.revision_of_pod(*member));
        (set.known_revisions().chain(of_pods)).find(|revision| revision.name == name)
    }

    /// Whether a rollout of several members is known to lead from `revision` to another series. Any
    /// other rollout may be the cure for these pods, so only a partition holds them back.
    fn is_replaced_by_other_series(&self, set: &Workload, revision: &Revision) -> bool {
        let series = (self.series_of_image(&revision.image))
            .zip(self.series_of_image(&set.pod_layout.image));
        set.replicas > 1
            && revision.name == set.current_revision
            && series.is_some_and(|(old, new)| old != new)
    }

    /// The revisions of `set` with an older series than its template, the newest first.
    pub fn revisions_of_older_series(&self, set: &Workload) -> impl Iterator<Item = Revision> {
        let newest = self.series_of_image(&set.pod_layout.image);
        set.known_revisions().filter(move |revision| {
            (self.series_of_image(&revision.image)).is_some_and(|series| Some(series) < newest)
        })
    }

    /// The revision that fits the lowest volume, after another client has scaled `set` to 0.
    fn forgotten_revision(&self, set: &Workload) -> Option<Revision> {
        let volume = self.volume_series(set.first_ordinal());
        if volume.last_image.is_some() {
            return None;
        }
        (self.revisions_of_older_series(set))
            .find(|revision| self.series_of_image(&revision.image) == volume.proven)
    }
}

#[cfg(test)]
mod tests;
