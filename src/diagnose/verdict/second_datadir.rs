//! A server that has begun a new database beside the files of an earlier image.

use std::path::Path;

use serde_json::json;

use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::WorkloadKind;
use model::names::Ordinal;
use model::version::{Version, image_with_version};
use model::volumes::disk::OlderDataDir;

use super::replaced_volumes::stop_writes_command;
use crate::report::advice::SpecChange;
use crate::report::age::{format_age, seconds_since};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::rules::storage::OLDER_DATADIR;

/// An owner who has filled the new database and worked with it for this long has accepted it.
const ACCEPTED_AFTER_SECS: i64 = 7 * 86_400;

pub(super) fn check_older_datadir(snapshot: &Snapshot) -> Option<Finding> {
    snapshot
        .desired_ordinals()
        .find_map(|member| check_member(snapshot, member))
}

fn check_member(snapshot: &Snapshot, member: Ordinal) -> Option<Finding> {
    let disk = member_datadir_state(snapshot, member)?;
    let older = disk.older_datadir.as_ref()?;
    if older.has_new_tables
        && seconds_since(snapshot.taken_at, older.replaced_at) > ACCEPTED_AFTER_SECS
    {
        return None;
    }
    let (pod, name) = (snapshot.pod_name(member), &snapshot.target.name);
    let summary = format!(
        "the data {} missing: {pod} began a new database {} ago, and does not use the earlier one in {}",
        if older.has_new_tables { "may be" } else { "is" },
        format_age(snapshot.taken_at, older.replaced_at),
        older.path
    );
    let series = (older.version.as_ref()).map_or_else(|| "unknown".to_owned(), Version::series);
    let mut finding = Finding::new(&OLDER_DATADIR, summary)
        .with_pods([&pod])
        .with_evidence("release series of the earlier files", series);
    let container = &snapshot.layout_of(member).server_container;
    let mark = format!("exec {pod} -c {container} -- touch");
    finding.alternatives.push(NextCommand::Kubectl(
        mark.split(' ')
            .map(str::to_owned)
            .chain([format!("{}/not-needed", older.path)])
            .collect(),
    ));

    if let Some(patch) = mount_command(snapshot, member, &disk.datadir, older) {
        finding = finding.with_evidence(
            "choose",
            "go back to the earlier one, or mark it as not needed (touch)",
        );
        if older.has_new_tables {
            finding = finding.with_evidence(
                "tables created since",
                "they stay on the volume, and in the backup",
            );
            finding
                .next_commands
                .extend(stop_writes_command(snapshot, member));
            finding = finding.suggest(Verb::CreateBackup, name);
        }
        finding.next_commands.push(patch);
    }
    Some(finding)
}

/// Shows `older` at the place of `datadir`, to a server of its own release series. With several
/// servers, the replaced ones would get the new data back from the others.
fn mount_command(
    snapshot: &Snapshot,
    member: Ordinal,
    datadir: &str,
    older: &OlderDataDir,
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
        .filter_map(|it| Some((it, Path::new(&older.path).strip_prefix(&it.path).ok()?))))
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
    let mut server = json!({"name": container, "volumeMounts": [mount]});
    let series = older.version.as_ref()?.series();
    if responding_server(snapshot, member)?.version.series() != series {
        server["image"] = json!(image_with_version(&set.pod_layout.image, &series)?);
    }
    let spec = json!({"template": {"spec": {"containers": [server]}}});
    Some(SpecChange::MergeByKeys(spec).of(set.path()))
}
