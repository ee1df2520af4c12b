//! What forbids a recovery although the data directories of the StatefulSet would allow it.

use std::collections::BTreeMap;

use crate::decide::rules::operations as rules;
use crate::decide::volumes::members;
use crate::model::disk::{Disk, StateFile};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::version::Version;
use crate::model::wsrep::ViewMember;

use super::memo::Memo;
use super::plan::Refusal;
use super::upgrade::tag_version;

/// The refusal, by the servers that respond and the data directories that were read. A bootstrap node that the user has chosen stands for
/// all members, also for those elsewhere.
pub fn obstacle(seen: &Snapshot, memo: &Memo) -> Option<Refusal> {
    let files: BTreeMap<Ordinal, &Disk> = seen
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.files.known().ok()?)))
        .chain(
            memo.recovery
                .files
                .iter()
                .map(|(ordinal, disk)| (*ordinal, disk)),
        )
        .collect();
    let is_chosen = memo.recovery.choice.is_some();
    older_image(seen, memo, &files).or_else(|| {
        if is_chosen {
            None
        } else {
            members_elsewhere(seen, memo, &files)
        }
    })
}

/// The last primary component had more members with data than this StatefulSet: they may be Primary now, or have more.
fn members_elsewhere(
    seen: &Snapshot,
    memo: &Memo,
    files: &BTreeMap<Ordinal, &Disk>,
) -> Option<Refusal> {
    // Another client may have scaled the set in since.
    let own = memo
        .range
        .replicas
        .max(members(seen).unwrap_or_default())
        .max(u32::try_from(seen.members.len()).ok()?) as usize;
    let galera = seen
        .members
        .values()
        .filter_map(|member| member.server.known().ok()?.galera.as_ref());
    // An arbitrator has no address.
    let with_data = |view: &[ViewMember]| {
        view.iter()
            .filter(|row| !row.address.is_empty())
            .cloned()
            .collect::<Vec<_>>()
    };
    let last = galera
        .map(|galera| with_data(&galera.view))
        .max_by_key(Vec::len)
        .unwrap_or_default();
    let others = last
        .iter()
        .filter(|row| Ordinal::of_pod(&seen.target.name, &row.name).is_none());
    let mut because: Vec<String> = others
        .filter(|_| last.len() > own)
        .map(|row| {
            format!(
                "member of the last primary component: {} ({})",
                row.name, row.address
            )
        })
        .collect();
    because.extend(
        files
            .iter()
            .filter_map(|(ordinal, disk)| match &disk.gvwstate {
                // One of them may be an arbitrator.
                StateFile::Parsed(view) if view.members.len() > own + 1 => Some(format!(
                    "members in gvwstate.dat of {}: {}; the StatefulSet has {own}",
                    seen.pod_name(*ordinal),
                    view.members.len()
                )),
                _ => None,
            }),
    );
    (!because.is_empty()).then(|| {
        let name = &seen.target.name;
        let summary = format!(
            "the Galera cluster of {name} has members that are no pods of this StatefulSet"
        );
        Refusal::new(&rules::MEMBERS_ELSEWHERE, summary)
            .because(because)
            .plugin(&format!("status {name}"))
    })
}

fn older_image(seen: &Snapshot, memo: &Memo, files: &BTreeMap<Ordinal, &Disk>) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    // The tag of an own image may be anything.
    let template = tag_version(&set.layout.image).filter(|version| version.major >= 10)?;
    let opened = files.iter().filter_map(|(ordinal, disk)| {
        let version: Version = disk.upgrade_info.as_ref()?.trim().parse().ok()?;
        Some((*ordinal, version)).filter(|(_, version)| version.is_of_later_series(&template))
    });
    let (ordinal, version) = opened.max_by(|(_, one), (_, other)| one.cmp(other))?;
    let summary = format!(
        "the data of {} was opened by MariaDB {version}, and the pod template has {template}",
        seen.pod_name(ordinal)
    );
    let refusal = Refusal::new(&rules::OLDER_IMAGE, summary)
        .because([format!("image in the pod template: {}", set.layout.image)]);
    let ran = memo
        .images
        .values()
        .find(|image| tag_version(image).is_some_and(|ran| ran.series() == version.series()));
    Some(match ran {
        Some(image) => refusal.kubectl(&format!(
            "set image sts {} {}={image}",
            set.name, set.layout.container
        )),
        None => refusal.plugin(&format!("status {}", set.name)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Fact;
    use crate::model::testing::{galera_of, healthy_galera};

    fn refused(change: impl Fn(&mut Snapshot)) -> Option<&'static str> {
        let mut seen = healthy_galera();
        change(&mut seen);
        obstacle(&seen, &Memo::new(&seen)).map(|refusal| refusal.rule.code)
    }

    #[test]
    fn members_of_another_set_are_not_left_out() {
        assert_eq!(refused(|_| {}), None);
        let with = |name: &'static str, address: &'static str| {
            refused(move |seen| {
                let view = &mut galera_of(seen, 0).view;
                let row = ViewMember {
                    name: name.to_owned(),
                    address: address.to_owned(),
                    ..view[0].clone()
                };
                view.push(row);
            })
        };
        assert_eq!(with("db-b-0", "10.0.1.7:3306"), Some("MDB767"));
        assert_eq!(with("garb", ""), None, "an arbitrator has no data");
    }

    #[test]
    fn data_of_a_newer_series_is_not_opened() {
        let opened = |version: &'static str| {
            refused(move |seen| {
                seen.objects.stateful_set.layout.image = "mariadb:10.11.18".to_owned();
                let Fact::Known(disk) = &mut seen.members.get_mut(&Ordinal(2)).unwrap().files
                else {
                    panic!("files")
                };
                disk.upgrade_info = Some(version.to_owned());
            })
        };
        assert_eq!(opened("11.8.6-MariaDB\n"), Some("MDB768"));
        for older in ["10.11.9-MariaDB", "10.6.20-MariaDB"] {
            assert_eq!(opened(older), None, "{older}");
        }
    }
}
