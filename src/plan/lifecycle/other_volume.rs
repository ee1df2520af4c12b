//! Keeps an unfinished restore, and its abort, away from data for which it was not confirmed.

use diagnose::backup::data_location::DataLocation;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use diagnose::volumes::data_volume::is_provisioned_after;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use super::journal::Operation;
use super::task::Task;
use crate::operations::restore::server_to_load_into;

/// Whether the members have the data on which a restore began.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PresentData {
    /// Also new volumes that replace lost ones: the restore starts over on them.
    Same,
    Other(String),
    Unknown(String),
}

impl Operation {
    pub(super) fn other_volume_refusal(&self, snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
        let name = &snapshot.target.name;
        let refusal = match self.identify_data(snapshot)? {
            PresentData::Same => return Ok(None),
            PresentData::Other(summary) => {
                let advice = "to resume or abort it, get the pods back on the former volume; \
                              to keep the present data, give up";
                Refusal::new(&CHANGED_OUTSIDE, summary)
                    .with_evidence([advice.to_owned()])
                    .suggest(Verb::GiveUp, name)
            }
            PresentData::Unknown(reason) => {
                let summary =
                    format!("it is unknown whether {name} has the data on which the restore began");
                let if_same = "if it has that data, add --same-data to `operation resume` or \
                               `operation abort`";
                let if_other = "if it has other data, get the pods back on the former volume \
                                first, or keep the present data with `operation abort --give-up`";
                Refusal::new(&CHANGED_OUTSIDE, summary)
                    .with_evidence([reason, if_same.to_owned(), if_other.to_owned()])
                    .suggest(Verb::ShowOperation, name)
            }
        };
        Ok(Some(refusal))
    }

    /// This refusal ends the operation, so it offers neither resume nor abort.
    pub(super) fn other_volume_refusal_before_first_step(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Option<Refusal>, Why> {
        let (PresentData::Other(reason) | PresentData::Unknown(reason)) =
            self.identify_data(snapshot)?
        else {
            return Ok(None);
        };
        let name = &snapshot.target.name;
        let summary = format!("{name} may have other data than when the restore was planned");
        let advice = "check that it has the data that you want to replace, then repeat the restore";
        Ok(Some(
            Refusal::new(&CHANGED_OUTSIDE, summary)
                .with_evidence([reason, advice.to_owned()])
                .suggest(Verb::Status, name),
        ))
    }

    /// Only the steps of a physical restore compare the variables of `subPathExpr`.
    pub(super) fn identify_data_to_give_up(&self, snapshot: &Snapshot) -> PresentData {
        let has_variables =
            matches!(&self.task, Task::PhysicalRestore(it) if it.volumes.sub_path_digest.is_some());
        match self.identify_data(snapshot) {
            Ok(PresentData::Same) if has_variables => PresentData::Unknown(
                "a variable in subPathExpr selects the folder, and may have changed".to_owned(),
            ),
            Ok(data) => data,
            Err(why) => PresentData::Unknown(format!("the PVCs cannot be read: {why}")),
        }
    }

    /// # Errors
    /// The PVCs cannot be read at the moment.
    fn identify_data(&self, snapshot: &Snapshot) -> Result<PresentData, Why> {
        if !self.goal.restores_backup() {
            return Ok(PresentData::Same);
        }
        let (name, original) = (&snapshot.target.name, &self.memo.data_locations);
        let present = self.present_locations(snapshot);
        if self.loads_into_original_server(snapshot, &present) {
            return Ok(PresentData::Same);
        }
        if original.is_empty() || original.contains(&DataLocation::UNRECORDED) {
            return Ok(self.find_unrecorded_change(snapshot, &present).map_or(
                PresentData::Same,
                |it| {
                    PresentData::Unknown(format!(
                        "{it}; the version that began the restore did not record its volume"
                    ))
                },
            ));
        }

        let is_present = |original: &DataLocation| present.iter().any(|it| original.matches(it));
        let has_original = match snapshot.objects.claims.required() {
            _ if self.bound_locations().next().is_none() => original.iter().any(is_present),
            Ok(_) => self.bound_locations().any(is_present),
            Err(why @ Why::Forbidden(_)) => {
                return Ok(PresentData::Unknown(format!(
                    "the PVCs cannot be read: {why}"
                )));
            }
            Err(why) => return Err(why),
        };
        let older = Vec::from_iter(
            present
                .iter()
                .filter(|it| !self.replaces_lost_volume(snapshot, it)),
        );
        let can_start_over =
            older.is_empty() && (self.goal.kind().replaces_data_directories || self.can_abort());
        if !has_original && !can_start_over {
            let [before, now] = [original, &present]
                .map(|it| Vec::from_iter(it.iter().map(ToString::to_string)).join(", "));
            return Ok(PresentData::Other(format!(
                "the restore began on {before}, but {name} is now on {now}"
            )));
        }

        let doubt = older.into_iter().find_map(|now| {
            let matching = original.iter().filter(|it| it.matches(now));
            // A variable that was the pod's name may have another definition by now.
            let new_doubt = |it| {
                now.doubt_about(it)
                    .filter(|_| self.goal.replaces_databases())
            };
            match matching
                .map(|it| it.doubt_about(now).or_else(|| new_doubt(it)))
                .min()
            {
                Some(doubt) => doubt.map(str::to_owned),
                None => Some(format!("a member is now on {now}")),
            }
        });
        Ok(doubt.map_or(PresentData::Same, PresentData::Unknown))
    }

    /// Takes the user's word where it is unknown whether the data is the same.
    pub fn confirm_same_data(&mut self, snapshot: &Snapshot) {
        if let Ok(PresentData::Unknown(_)) = self.identify_data(snapshot) {
            self.memo.data_locations = DataLocation::of_members(
                snapshot,
                self.memo.original_ordinal_range,
                self.goal.kind().replaces_data_directories,
                self.memo.data_locations.first(),
            );
            self.require_new_archive();
        }
    }

    /// Adapts a restore to a workload that was created again, whose generations count from 1.
    pub fn adopt_new_workload(&mut self) {
        if self.goal.restores_backup() && self.memo.data_locations.is_empty() {
            self.memo.data_locations.push(DataLocation::UNRECORDED);
        }
        self.require_new_archive();
    }

    const fn require_new_archive(&mut self) {
        if let Some(generation) = &mut self.memo.volume_read_results.generation_when_read {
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

    fn present_locations(&self, snapshot: &Snapshot) -> Vec<DataLocation> {
        let by_template = self.goal.kind().replaces_data_directories && self.can_abort();
        DataLocation::of_members(
            snapshot,
            self.memo.original_ordinal_range,
            by_template,
            self.memo.data_locations.first(),
        )
    }

    /// Whether the server that gets the dump, or a member of its Galera component, has run since the
    /// restore began.
    fn loads_into_original_server(&self, snapshot: &Snapshot, present: &[DataLocation]) -> bool {
        let (true, Ok(target)) = (
            self.goal.replaces_databases(),
            server_to_load_into(snapshot),
        ) else {
            return false;
        };
        let galera = GaleraComponents::from_snapshot(snapshot);
        let component = galera
            .primary_components()
            .find(|it| it.ordinals.contains(&target));
        let members = self.memo.original_ordinal_range.ordinals().zip(present);
        members
            .filter(|(member, _)| {
                *member == target || component.is_some_and(|it| it.ordinals.contains(member))
            })
            .any(|(_, now)| match self.memo.data_locations.as_slice() {
                [] => now.running_since.is_some_and(|it| it < self.started_at),
                original => original.iter().any(|it| it.is_of_same_container(now)),
            })
    }

    /// For a journal of an earlier version: what may have put a member on other data.
    fn find_unrecorded_change(
        &self,
        snapshot: &Snapshot,
        present: &[DataLocation],
    ) -> Option<&'static str> {
        let mut revisions = snapshot
            .member_pods()
            .filter(|it| it.created_at > self.started_at)
            .flat_map(|it| &it.revision)
            .chain([&snapshot.target_workload().update_revision]);
        let mut claims = present.iter().filter_map(|it| it.find_claim(snapshot));
        if self.memo.data_locations.contains(&DataLocation::UNRECORDED) {
            Some("the workload was created again")
        } else if revisions.any(|it| *it != self.memo.update_revision) {
            Some("the pod template has changed")
        } else if claims.any(|it| {
            it.status_changed_at > Some(self.started_at)
                && !is_provisioned_after(it, self.started_at)
        }) {
            Some("a PVC has changed")
        } else {
            let mounted =
                DataLocation::of_members(snapshot, self.memo.original_ordinal_range, false, None);
            (!mounted.iter().all(DataLocation::is_lasting))
                .then_some("a PVC cannot be read, or subPathExpr has a variable")
        }
    }

    fn replaces_lost_volume(&self, snapshot: &Snapshot, location: &DataLocation) -> bool {
        let name = location.claim_name();
        name.is_some()
            && snapshot.objects.claims.known().is_some()
            && self
                .memo
                .data_locations
                .iter()
                .any(|it| it.claim_name() == name)
            && location
                .find_claim(snapshot)
                .is_none_or(|it| it.is_blank || is_provisioned_after(it, self.started_at))
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;
    use crate::lifecycle::intent::Intent;
    use crate::testing::begin_test_operation;
    use model::cluster::folders::FolderContents;
    use model::fact::Fact;
    use model::kubernetes::{Claim, ContainerState, Mount, VolumeSource};
    use model::testing::{bound_claim, healthy_galera, noon};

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
        operation.goal = diagnose::operation::goal::Goal::LogicalRestore;
        operation.memo.data_locations =
            DataLocation::of_members(snapshot, snapshot.ordinal_range(), false, None);
        operation
    }

    fn is_refused(operation: &Operation, snapshot: &Snapshot) -> bool {
        operation
            .other_volume_refusal(&with_new_pods(snapshot, 3))
            .unwrap()
            .is_some()
    }

    fn with_new_pods(snapshot: &Snapshot, count: usize) -> Snapshot {
        let mut snapshot = snapshot.clone();
        for pod in snapshot
            .members
            .values_mut()
            .flat_map(|it| &mut it.pod)
            .take(count)
        {
            pod.uid += "-new";
            pod.containers[0].state = ContainerState::Running {
                since: Some(noon() + 1.hours()),
            };
        }
        snapshot
    }

    #[test]
    fn only_the_user_can_tell_what_the_record_does_not_show() {
        let plain = on_volumes(["a", "b", "c"]);
        let [mut unreadable, mut variable, mut edited] = [(); 3].map(|()| plain.clone());
        unreadable.objects.claims = Fact::Unknown(Why::Forbidden("list PVCs".to_owned()));
        variable.target_workload_mut().pod_layout.mounts[0].sub_path = Some("$(DIR)".to_owned());
        edited.target_workload_mut().update_revision += "2";
        let mut earlier = begun_on(&plain);
        earlier.memo.data_locations.clear();
        earlier.started_at += 1.minutes();
        assert!(!is_refused(&earlier, &plain));

        for (mut operation, now) in [
            (begun_on(&unreadable), &unreadable),
            (begun_on(&plain), &unreadable),
            (begun_on(&variable), &variable),
            (begun_on(&plain), &on_volumes(["x", "b", "c"])),
            (earlier.clone(), &variable),
            (earlier, &edited),
        ] {
            assert_eq!(
                operation.identify_data(&with_new_pods(now, 2)),
                Ok(PresentData::Same)
            );
            let now = with_new_pods(now, 3);
            assert!(matches!(
                operation.identify_data(&now),
                Ok(PresentData::Unknown(_))
            ));
            operation.confirm_same_data(&now);
            assert_eq!(operation.identify_data(&now), Ok(PresentData::Same));
        }

        let mut by_name = variable.clone();
        by_name
            .target_workload_mut()
            .pod_layout
            .pod_name_variables
            .push("DIR".to_owned());
        let operation = begun_on(&by_name);
        assert!(!is_refused(&operation, &by_name));
        assert!(is_refused(&operation, &variable));
        by_name.target_workload_mut().update_revision += "2";
        assert!(is_refused(&operation, &by_name));

        let (mut operation, other) = (begun_on(&plain), on_volumes(["x", "y", "z"]));
        operation.confirm_same_data(&with_new_pods(&other, 3));
        assert!(is_refused(&operation, &other));
    }

    #[test]
    fn a_refusal_before_the_first_step_has_its_reason_and_a_way_to_continue() {
        let now = with_new_pods(&on_volumes(["x", "b", "c"]), 3);
        let text = format!(
            "{:?}",
            begun_on(&on_volumes(["a", "b", "c"])).decide_next(&now)
        );
        assert!(
            text.contains("pv/x") && text.contains("repeat the restore"),
            "{text}"
        );
    }

    #[test]
    fn volumes_that_may_have_other_data_are_refused() {
        for before in [["a", "b", "c"], ["a", "b", ""]] {
            let operation = begun_on(&on_volumes(before));
            for (now, expected) in [
                (["b", "a", "own"], false),
                (["x", "a", "z"], true),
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
        assert!(
            operation
                .identify_data(&with_new_pods(&snapshot, 3))
                .is_err()
        );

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
