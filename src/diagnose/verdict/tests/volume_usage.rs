//! Full volumes of any directory of a server.

use model::cluster::folders::FolderContents;
use model::kubernetes::{Mount, VolumeSource};
use model::testing::{healthy_replication, member_files_mut, server_report_mut};
use model::volumes::file_system::FileSystemUsage;

use crate::ClusterState;
use crate::report::command::Verb;
use crate::report::rules::storage as rule;

use super::*;

pub(super) fn volume_usage_cases() -> Vec<RuleCase> {
    let base = healthy_replication;
    vec![
        RuleCase {
            rule: &rule::OTHER_VOLUME_FILLING,
            base,
            trigger: |snapshot| add_log_volume(snapshot, 0, 85),
            near_miss: |snapshot| add_tmpdir_on_node(snapshot, 94),
        },
        RuleCase {
            rule: &rule::OTHER_VOLUME_FULL,
            base,
            trigger: |snapshot| add_tmpdir_on_node(snapshot, 95),
            near_miss: |snapshot| {
                add_tmpdir_on_node(snapshot, 100);
                server_report_mut(snapshot, 0).working_folders.clear();
            },
        },
        RuleCase {
            rule: &rule::INODES_USED_UP,
            base,
            trigger: |snapshot| set_free_inodes(snapshot, 5),
            near_miss: |snapshot| set_free_inodes(snapshot, 6),
        },
    ]
}

/// A file system of 100 GiB.
fn file_system(path: &str, percent: u64) -> FileSystemUsage {
    let free = 100 - percent;
    FileSystemUsage::parse(&format!("1073741824 100 {free} {free} 100 50 {path}")).unwrap()
}

/// Moves the binary logs to a PVC that is mounted inside the data directory.
fn add_log_volume(snapshot: &mut Snapshot, ordinal: u32, percent: u64) {
    let path = "/var/lib/mysql/logs";
    snapshot
        .target_workload_mut()
        .pod_layout
        .mounts
        .push(Mount {
            path: path.to_owned(),
            volume: "logs".to_owned(),
            source: VolumeSource::Claim,
            shared_pvc_name: None,
            sub_path: None,
        });
    let folders = &mut server_report_mut(snapshot, ordinal).folders;
    folders.insert(FolderContents::BinaryLogs, "./logs/".to_owned());

    let logs = FileSystemUsage {
        log_bytes: Some(percent << 30),
        ..file_system(path, percent)
    };
    member_files_mut(snapshot, ordinal).file_systems =
        vec![file_system("/var/lib/mysql", 20), logs];
}

fn add_tmpdir_on_node(snapshot: &mut Snapshot, percent: u64) {
    server_report_mut(snapshot, 0).working_folders =
        vec![(FolderContents::TemporaryFiles, "/tmp".to_owned())];
    member_files_mut(snapshot, 0).file_systems = vec![file_system("/", percent)];
}

fn set_free_inodes(snapshot: &mut Snapshot, free: u64) {
    let line = format!("4096 100 80 80 100 {free} /var/lib/mysql");
    member_files_mut(snapshot, 0).file_systems = vec![FileSystemUsage::parse(&line).unwrap()];
}

#[test]
fn a_primary_without_space_for_its_binary_log_is_critical_and_is_purged() {
    let mut snapshot = healthy_replication();
    add_log_volume(&mut snapshot, 0, 100);
    let verdict = compute_verdict(&snapshot);

    assert_eq!(
        verdict.headline,
        "Critical: the volume for the binary logs (/var/lib/mysql/logs) of db-0 is 100 % full: \
         writes hang or fail"
    );
    assert_eq!(
        verdict.findings[0].next_commands,
        [
            Verb::PurgeBinlogs.command("db --free 20Gi --on db-0"),
            Verb::ShowUsage.command("db")
        ]
    );
}

#[test]
fn clients_can_write_beside_a_full_replica_or_a_full_tmpdir() {
    let mut full_replica = healthy_replication();
    add_log_volume(&mut full_replica, 1, 100);
    let mut full_tmpdir = healthy_replication();
    add_tmpdir_on_node(&mut full_tmpdir, 100);

    assert_eq!(compute_verdict(&full_replica).state, ClusterState::Degraded);
    assert_eq!(compute_verdict(&full_tmpdir).state, ClusterState::Degraded);
}

#[test]
fn no_purge_is_suggested_if_other_files_fill_the_volume() {
    let mut snapshot = healthy_replication();
    add_log_volume(&mut snapshot, 0, 100);
    member_files_mut(&mut snapshot, 0).file_systems[1].log_bytes = Some(1 << 30);

    assert_eq!(
        compute_verdict(&snapshot).findings[0].next_commands,
        [Verb::ShowUsage.command("db")]
    );
}
