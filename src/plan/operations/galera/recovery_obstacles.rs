//! Conditions that forbid a recovery although the StatefulSet's data directories would allow it.

use std::collections::BTreeMap;

use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::version::version_from_image_tag;
use model::volumes::disk::DataDirState;

use super::outside_members::refuse_if_primary_may_exist_elsewhere;
use super::progress::RecoveryProgress;
use crate::engine::decision::memo::Memo;

/// Refuses a recovery if the image is older than the data, or if a primary component may exist
/// outside the StatefulSet.
pub(crate) fn refuse_unsafe_recovery(
    snapshot: &Snapshot,
    memo: &Memo,
    recovery: &RecoveryProgress,
) -> Option<Refusal> {
    let files: BTreeMap<Ordinal, &DataDirState> = snapshot
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.data_dir.known()?)))
        .chain(
            memo.volume_read_results
                .data_directories
                .iter()
                .map(|(ordinal, disk)| (*ordinal, disk)),
        )
        .collect();

    refuse_image_older_than_data(snapshot, memo, &files).or_else(|| {
        let has_pods = snapshot.desired_member_count() > 0;
        refuse_if_primary_may_exist_elsewhere(snapshot, memo, recovery).filter(|_| has_pods)
    })
}

fn refuse_image_older_than_data(
    snapshot: &Snapshot,
    memo: &Memo,
    files: &BTreeMap<Ordinal, &DataDirState>,
) -> Option<Refusal> {
    let set = snapshot.target_workload();
    // The tag of a custom image may be anything.
    let image = (snapshot.held_rollout(set))
        .map_or_else(|| set.template_revision(), |rollout| rollout.new)
        .image;
    let template_version = version_from_image_tag(&image).filter(|version| version.major >= 10)?;
    let newer_data = files.iter().filter_map(|(ordinal, disk)| {
        Some((*ordinal, disk.tables_version()?))
            .filter(|(_, version)| version.is_of_later_series(&template_version))
    });
    let (ordinal, version) = newer_data.max_by(|(_, one), (_, other)| one.cmp(other))?;

    let summary = format!(
        "the data of {} was opened by MariaDB {version}, and the pod template has {template_version}",
        snapshot.pod_name(ordinal)
    );
    let refusal = Refusal::new(&rules::OLDER_IMAGE, summary).with_evidence([format!(
        "image in the pod template: {}",
        set.pod_layout.image
    )]);

    let previous_image = memo.original_images_by_pod.values().find(|image| {
        version_from_image_tag(image)
            .is_some_and(|image_version| image_version.series() == version.series())
    });
    Some(match previous_image {
        Some(image) => refusal.with_command(NextCommand::set_image(set, image)),
        None => refusal.suggest(Verb::Status, &set.name),
    })
}

#[cfg(test)]
mod tests;
