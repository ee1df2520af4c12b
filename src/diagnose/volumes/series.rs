//! When a volume would be opened by another series than it has, by a step of ours or by a printed
//! command (safety L2).

use serde::{Deserialize, Serialize};

use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::names::Ordinal;
use model::version::format_series;

use crate::report::advice::{ManualChange, SpecChange};
use crate::report::command::NextCommand;
use crate::report::command::Verb;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeriesChange {
    pub member: Ordinal,
    /// Each is a series, or an image whose series is unknown.
    pub from: String,
    pub to: String,
    pub is_downgrade: bool,
}

impl SeriesChange {
    /// The change if a server of `image` opens the member's volume. An image of an unknown series
    /// counts as one, unless the volume has had it.
    #[must_use]
    pub fn find(snapshot: &Snapshot, member: Ordinal, image: &str) -> Option<Self> {
        let volume = snapshot.volume_series(member);
        let new = snapshot.series_of_image(image);
        let last_image = volume.last_image.as_deref();
        let old = if last_image == Some(image) {
            let tables = volume.proven.filter(|tables| Some(*tables) < new);
            Some(tables.filter(|_| volume.has_passed_partition)?)
        } else {
            (last_image.and_then(|last| snapshot.series_of_image(last))).max(volume.proven)
        };
        let is_same = match (old, new) {
            (Some(old), Some(new)) => old == new,
            _ => last_image.is_none(),
        };
        if is_same {
            return None;
        }
        Some(Self {
            member,
            from: old.map(format_series).or(volume.last_image)?,
            to: new.map_or_else(|| image.to_owned(), format_series),
            is_downgrade: new.is_some() && old > new,
        })
    }

    #[must_use]
    pub fn describe(&self, snapshot: &Snapshot) -> String {
        let Self { from, to, .. } = self;
        let pod = snapshot.pod_name(self.member);
        format!("{pod} would start with {to} on data of {from}")
    }
}

/// The commands that end a held rollout: one finishes it, and one undoes it.
#[must_use]
pub fn finish_or_undo_commands(snapshot: &Snapshot, set: &Workload) -> Vec<NextCommand> {
    let name = &set.name;
    let mut commands = vec![Verb::Upgrade.command(name)];
    let rollout = snapshot.held_rollout(set);
    if rollout.is_none_or(|rollout| rollout.old.image != rollout.new.image) {
        commands.push(Verb::Upgrade.command(&format!("{name} --undo")));
    }
    commands
}

impl ManualChange {
    /// The member to which Kubernetes would give another series after this command.
    fn series_change(&self, snapshot: &Snapshot) -> Option<SeriesChange> {
        let mut members = snapshot.members.keys().copied();
        members.find_map(|member| {
            let image = match self {
                Self::DeletePods(_) if self.ends_pod(snapshot, member) => {
                    snapshot.image_of_next_pod(member)?
                }
                // Without pods, a StatefulSet forgets its old revision.
                Self::Object(_, SpecChange::Scale(0)) if self.ends_pod(snapshot, member) => {
                    snapshot
                        .held_rollout(snapshot.workload_of(member))?
                        .new
                        .image
                }
                _ => return None,
            };
            SeriesChange::find(snapshot, member, &image)
        })
    }
}

/// Replaces each command that would change the series of a volume by commands of ours, which
/// keep that series or name the change in their plan.
pub(super) fn withdraw_series_changes(snapshot: &Snapshot, commands: &mut Vec<NextCommand>) {
    for index in 0..commands.len() {
        let NextCommand::Change(manual) = &commands[index] else {
            continue;
        };
        let Some(SeriesChange { member, .. }) = manual.series_change(snapshot) else {
            continue;
        };
        let (set, pod) = (snapshot.workload_of(member), snapshot.pod_name(member));
        if matches!(manual, ManualChange::DeletePods(_)) {
            commands[index] = Verb::Restart.command(&format!("{} --pod {pod}", set.name));
        } else {
            commands.splice(index.., finish_or_undo_commands(snapshot, set));
            return;
        }
    }
}
