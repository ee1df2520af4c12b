//! A server that has begun a new database beside the files of an earlier image.

use std::path::Path;

use serde_json::json;

use model::cluster::member_lookup::member_datadir_state;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::WorkloadKind;
use model::names::Ordinal;

use super::replaced_volumes::stop_writes_command;
use crate::report::advice::SpecChange;
use crate::report::age::{format_age, seconds_since};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::rules::storage::OLDER_DATADIR;

/// An owner who has filled the new database and worked with it for this long has accepted it.
const ACCEPTED_AFTER_SECS: i64 = 7 * 86_400;

pub(super) fn check_older_datadir(snapshot: &Snapshot) -> Option<Finding> {
    snapshot.desired_ordinals().find_map(|member| {
        let disk = member_datadir_state(snapshot, member)?;
        let older = (disk.older_datadir.as_ref())
            .filter(|it| !it.has_new_tables || seconds_since(snapshot.taken_at, it.replaced_at) < ACCEPTED_AFTER_SECS)?;
        let (pod, name) = (snapshot.pod_name(member), &snapshot.target.name);
        let summary = format!(
            "the data is missing: {pod} began a new database {} ago, and does not use the earlier one in {}",
            format_age(snapshot.taken_at, older.replaced_at),
            older.path
        );
        let mut finding = Finding::new(&OLDER_DATADIR, summary).with_pods([pod]);
        let Some(patch) = mount_command(snapshot, member, &disk.datadir, &older.path) else {
            return Some(finding);
        };
        if older.has_new_tables {
            finding = finding.with_evidence("tables created since", "they stay on the volume, and in the backup");
            finding.next_commands.extend(stop_writes_command(snapshot, member));
            finding = finding.suggest(Verb::CreateBackup, name);
        }
        Some(finding.with_command(patch))
    })
}

/// Shows `older` at the place of `datadir`, and so changes no file. With several servers, the
/// replaced ones would get the new data back from the others.
fn mount_command(
    snapshot: &Snapshot,
    member: Ordinal,
    datadir: &str,
    older: &str,
) -> Option<NextCommand> {
    let set = snapshot.workload_of(member);
    if snapshot.desired_member_count() > 1
        || snapshot.operator().is_some()
        || set.kind == WorkloadKind::Pod
    {
        return None;
    }
    let container = &set.pod_layout.server_container;
    let mounts = snapshot
        .members
        .get(&member)?
        .pod
        .as_ref()?
        .mounts
        .get(container)?
        .iter();
    let (mount, folder) = (mounts
        .filter_map(|it| Some((it, Path::new(older).strip_prefix(&it.path).ok()?))))
    .max_by_key(|(mount, _)| mount.path.len())?;
    let sub_path = Path::new(mount.sub_path.as_deref().unwrap_or_default()).join(folder);
    let sub_path = sub_path
        .to_str()
        .filter(|it| !it.contains('$'))?
        .trim_end_matches('/');
    // The patch finds a mount by the exact text of its path.
    let path = if Path::new(&mount.path) == Path::new(datadir) {
        &mount.path
    } else {
        datadir
    };
    let mount = json!({"mountPath": path, "name": mount.volume, "subPath": sub_path});
    let spec = json!({"template": {"spec": {"containers": [{"name": container, "volumeMounts": [mount]}]}}});
    Some(SpecChange::MergeByKeys(spec).of(set.path()))
}
