//! Keeps an unfinished restore, and its abort, away from data for which it was not confirmed.

use super::journal::Operation;
use crate::decide::data_location::DataLocation;
use crate::decide::data_volume::is_provisioned_after;
use crate::decide::finding::Verb;
use crate::decide::goal::Goal;
use crate::decide::refusal::Refusal;
use crate::decide::rules::operations::CHANGED_OUTSIDE;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Why;

impl Operation {
    /// The refusal if no member is on a volume on which the restore began. It may start over on new
    /// volumes that replace lost ones.
    pub(super) fn other_volume_refusal(&self, snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
        let original = &self.memo.data_locations;
        if original.is_empty() {
            return Ok(None);
        }
        let by_template = self.goal == Goal::PhysicalRestore && self.can_abort();
        let present = DataLocation::of_members(
            snapshot,
            self.memo.original_ordinal_range,
            by_template,
            original.first(),
        );
        if self.is_on_original_volume(snapshot, &present)?
            || self.can_start_over(snapshot, &present)
        {
            return Ok(None);
        }

        let name = &snapshot.target.name;
        let [before, now] = [original, &present]
            .map(|it| Vec::from_iter(it.iter().map(ToString::to_string)).join(", "));
        let (summary, advice) = if original.contains(&DataLocation::UNRECORDED) {
            (
                format!(
                    "{name} was created again, and the version that began the restore did not record its volume"
                ),
                "give up, and restore again if this is the same data",
            )
        } else {
            (
                format!("the restore began on {before}, but {name} is now on {now}"),
                "to resume or abort it, get the pods back on the former volume; to keep the present data, give up",
            )
        };
        let refusal = Refusal::new(&CHANGED_OUTSIDE, summary).with_evidence([advice.to_owned()]);
        Ok(Some(refusal.suggest(Verb::GiveUp, name)))
    }

    /// Adapts a restore to a workload that was created again.
    pub fn adopt_new_workload(&mut self) {
        if matches!(self.goal, Goal::LogicalRestore | Goal::PhysicalRestore)
            && self.memo.data_locations.is_empty()
        {
            self.memo.data_locations.push(DataLocation::UNRECORDED);
        }
        if let Some(generation) = &mut self.memo.volume_read_results.generation_when_read {
            // The new workload counts from 1 again. Its servers may have changed what was archived.
            *generation = 0;
        }
    }

    /// Records the volumes of a restore that began without any. Returns whether there are some now.
    pub(super) fn record_bound_volumes(&mut self, snapshot: &Snapshot) -> bool {
        if self.bound_locations().next().is_some() {
            return false;
        }
        for location in &mut self.memo.data_locations {
            location.add_bound_volume(snapshot);
        }
        self.bound_locations().next().is_some()
    }

    fn bound_locations(&self) -> impl Iterator<Item = &DataLocation> {
        self.memo
            .data_locations
            .iter()
            .filter(|it| it.volume_name().is_some())
    }

    fn is_on_original_volume(
        &self,
        snapshot: &Snapshot,
        present: &[DataLocation],
    ) -> Result<bool, Why> {
        let is_present = |original: &DataLocation| present.iter().any(|it| original.matches(it));
        if self.bound_locations().next().is_none() {
            return Ok(self.memo.data_locations.iter().any(is_present));
        }

        snapshot.objects.claims.required()?;
        Ok(self.bound_locations().any(is_present))
    }

    fn can_start_over(&self, snapshot: &Snapshot, present: &[DataLocation]) -> bool {
        let replaces_lost_volume = |location: &DataLocation| {
            let name = location.claim_name();
            name.is_some()
                && self
                    .memo
                    .data_locations
                    .iter()
                    .any(|it| it.claim_name() == name)
                && location
                    .find_claim(snapshot)
                    .is_none_or(|it| it.is_blank || is_provisioned_after(it, self.started_at))
        };
        (self.goal == Goal::PhysicalRestore || self.can_abort())
            && snapshot.objects.claims.known().is_some()
            && present.iter().all(replaces_lost_volume)
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;
    use crate::decide::operation::lifecycle::intent::Intent;
    use crate::decide::operation::testing::begin_test_operation;
    use crate::model::cluster::folders::FolderContents;
    use crate::model::fact::Fact;
    use crate::model::kubernetes::{Claim, Mount, VolumeSource};
    use crate::model::testing::{bound_claim, healthy_galera, noon};

    /// The PVCs are newer than the operation. The volume `own` was provisioned for its PVC, and an
    /// empty name stands for none.
    fn on_volumes(volumes: [&str; 3]) -> Snapshot {
        let mut snapshot = healthy_galera();
        let claims = (0..).zip(volumes).map(|(ordinal, volume)| Claim {
            uid: "own".to_owned(),
            unconfirmed_since: Some(noon() + 1.hours()),
            volume_name: Some(volume.to_owned()).filter(|it| !it.is_empty()),
            is_blank: volume.is_empty(),
            ..bound_claim(ordinal)
        });
        snapshot.objects.claims = Fact::Known(claims.collect());
        snapshot
    }

    fn begun_on(snapshot: &Snapshot) -> Operation {
        let mut operation = begin_test_operation(&Intent::Stop, &healthy_galera()).into_operation();
        operation.memo.data_locations =
            DataLocation::of_members(snapshot, snapshot.ordinal_range(), false, None);
        operation
    }

    fn is_refused(operation: &Operation, snapshot: &Snapshot) -> bool {
        operation.other_volume_refusal(snapshot).unwrap().is_some()
    }

    #[test]
    fn only_volumes_that_may_all_have_other_data_are_refused() {
        for before in [["a", "b", "c"], ["a", "b", ""]] {
            let operation = begun_on(&on_volumes(before));
            for (now, expected) in [
                (["x", "a", "z"], false),
                (["own", "own", ""], false),
                (["x", "y", "z"], true),
                (["x", "own", "own"], true),
                (["x", "", ""], true),
            ] {
                assert_eq!(
                    is_refused(&operation, &on_volumes(now)),
                    expected,
                    "{before:?} {now:?}"
                );
            }
        }
    }

    #[test]
    fn a_restore_that_began_without_volumes_stays_with_its_first_ones() {
        let mut operation = begun_on(&on_volumes([""; 3]));
        let first = on_volumes(["a", "", ""]);
        assert!(!is_refused(&operation, &first));
        assert!(operation.record_observations(&first));
        assert!(is_refused(&operation, &on_volumes(["x", "y", "z"])));
    }

    #[test]
    fn stopped_servers_are_not_guessed_to_be_on_another_mount() {
        let mut snapshot = on_volumes(["a", "b", "c"]);
        let operation = begun_on(&snapshot);
        let mounts = &mut snapshot.target_workload_mut().pod_layout.mounts;
        mounts.insert(
            0,
            Mount {
                path: "/dumps".to_owned(),
                volume: "dumps".to_owned(),
                ..mounts[0].clone()
            },
        );
        snapshot.members.clear();
        assert!(!is_refused(&operation, &snapshot));
    }

    #[test]
    fn an_unknown_volume_is_not_the_original() {
        let mut snapshot = on_volumes(["a", "b", "c"]);
        let mut operation = begun_on(&snapshot);
        snapshot.objects.claims = Fact::Unknown(Why::NotRequested);
        assert!(operation.other_volume_refusal(&snapshot).is_err());

        operation.goal = Goal::LogicalRestore;
        operation.memo.data_locations.clear();
        operation.adopt_new_workload();
        assert!(is_refused(&operation, &on_volumes(["a", "b", "c"])));
    }

    #[test]
    fn another_folder_node_or_share_has_other_data() {
        let changes: [fn(&mut Snapshot, String); 5] = [
            |it, path| it.target_workload_mut().pod_layout.mounts[0].sub_path = Some(path),
            |it, share| {
                it.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::Remote(share);
            },
            |it, node| {
                it.target_workload_mut().pod_layout.mounts[0].source =
                    VolumeSource::HostPath("/srv".to_owned());
                for pod in it.members.values_mut().flat_map(|it| &mut it.pod) {
                    pod.node = Some(node.clone());
                }
            },
            |it, path| {
                let mut layout = it.target_workload().pod_layout.clone();
                layout.mounts[0].sub_path = Some(path);
                for pod in it.members.values_mut().flat_map(|it| &mut it.pod) {
                    pod.mounts
                        .insert(layout.server_container.clone(), layout.mounts.clone());
                }
            },
            |it, folder| {
                for member in it.members.values_mut() {
                    if let Fact::Known(server) = &mut member.server {
                        server
                            .folders
                            .insert(FolderContents::Data, format!("/var/lib/mysql/{folder}"));
                    }
                }
            },
        ];
        for (index, change) in changes.iter().enumerate() {
            let [before, now] = ["one", "other"].map(|value| {
                let mut snapshot = on_volumes(["a", "b", "c"]);
                change(&mut snapshot, value.to_owned());
                snapshot
            });
            let operation = begun_on(&before);
            assert!(
                !is_refused(&operation, &before) && is_refused(&operation, &now),
                "{index}"
            );
        }
    }
}
