//! What forbids a recovery although the data directories of the StatefulSet would allow it.

use std::collections::BTreeMap;

use crate::decide::rules::operations as rules;
use crate::model::disk::Disk;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::version::Version;

use super::memo::Memo;
use super::outside::refuse_to_stop_pods;
use super::plan::Refusal;
use super::upgrade::tag_version;

/// The refusal, by the servers that respond and the data directories that were read.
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
    older_image(seen, memo, &files).or_else(|| {
        let has_pods = seen.objects.stateful_set.replicas > 0;
        refuse_to_stop_pods(seen, memo).filter(|_| has_pods)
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
    use crate::decide::operation::outside::record_last_view;
    use crate::model::fact::Fact;
    use crate::model::testing::{galera_of, healthy_galera};
    use crate::model::wsrep::ViewMember;

    fn refused(change: impl Fn(&mut Snapshot)) -> Option<&'static str> {
        let mut seen = healthy_galera();
        change(&mut seen);
        let mut memo = Memo::new(&seen);
        memo.recovery.outside = record_last_view(&seen);
        obstacle(&seen, &memo).map(|refusal| refusal.rule.code)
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
