use super::*;
use crate::fact::{Fact, Why};
use crate::testing::{healthy_galera, member_files_mut, server_report_mut};

fn mount(path: &str, volume: &str, source: VolumeSource) -> Mount {
    Mount {
        path: path.to_owned(),
        volume: volume.to_owned(),
        source,
        shared_pvc_name: None,
        sub_path: None,
    }
}

/// Formats each folder of member 1 as `contents: medium`.
fn describe_folders(snapshot: &Snapshot) -> String {
    let folders = snapshot
        .server_folders(Ordinal::new(1))
        .into_iter()
        .map(|folder| format!("{}: {}", folder.contents, folder.medium));
    folders.collect::<Vec<_>>().join("; ")
}

#[test]
fn a_folder_is_stored_on_the_volume_that_is_mounted_there() {
    type Change = fn(&mut Snapshot);
    let cases: [(&str, Change, &str, bool); 10] = [
        (
            "claim template",
            |_| {},
            "data directory: PersistentVolumeClaim data-db-1",
            false,
        ),
        (
            "one claim for all",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts[0].shared_pvc_name =
                    Some("shared".to_owned());
            },
            "data directory: PersistentVolumeClaim shared",
            false,
        ),
        (
            "a claim that is mounted elsewhere",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts[0].path =
                    "/bitnami/mariadb".to_owned();
            },
            "data directory: no volume, but in the container, and deleted together with it",
            true,
        ),
        (
            "a folder of an emptyDir inside of the claim",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts.push(mount(
                    "/var/lib/mysql/data",
                    "scratch",
                    VolumeSource::EmptyDir,
                ));
                member_files_mut(snapshot, 1).datadir = "/var/lib/mysql/data".to_owned();
            },
            "data directory: volume scratch (emptyDir), which is deleted together with the pod",
            true,
        ),
        (
            "hostPath",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts[0].source =
                    VolumeSource::HostPath("/srv/db".to_owned());
            },
            "data directory: folder /srv/db of its node (hostPath)",
            false,
        ),
        (
            "a symbolic link into the claim",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts[0].path = "/data/".to_owned();
                member_files_mut(snapshot, 1).mount_path = Some("/data/".to_owned());
            },
            "data directory: PersistentVolumeClaim data-db-1",
            false,
        ),
        (
            "a symbolic link out of the claim",
            |snapshot| member_files_mut(snapshot, 1).mount_path = Some("/".to_owned()),
            "data directory: no volume, but in the container, and deleted together with it",
            true,
        ),
        (
            "redo log in memory, binary logs in the container",
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts.push(mount(
                    "/redo",
                    "fast",
                    VolumeSource::EmptyDir,
                ));
                server_report_mut(snapshot, 1).folders = [
                    (FolderContents::Data, "/var/lib/mysql/"),
                    (FolderContents::RedoLog, "/redo/"),
                    (FolderContents::UndoLogs, "./"),
                    (FolderContents::AriaLogs, "/var/lib/mysql/"),
                    (FolderContents::BinaryLogs, "/var/log/mysql"),
                ]
                .map(|(contents, path)| (contents, path.to_owned()))
                .into();
            },
            "data directory: PersistentVolumeClaim data-db-1; \
             InnoDB redo log: volume fast (emptyDir), which is deleted together with the pod; \
             binary logs: no volume, but in the container, and deleted together with it",
            true,
        ),
        (
            "no server responds, and the template mounts an emptyDir",
            |snapshot| {
                let unresponsive = || Why::NotRunning("it waits".to_owned());
                for member in snapshot.members.values_mut() {
                    (member.server, member.data_dir) =
                        (Fact::Unknown(unresponsive()), Fact::Unknown(unresponsive()));
                }
                let mounts = &mut snapshot.target_workload_mut().pod_layout.mounts;
                mounts[0].source = VolumeSource::EmptyDir;
                mounts.insert(0, mount("/etc/mysql/conf.d", "config", VolumeSource::Other));
            },
            "data directory: volume data (emptyDir), which is deleted together with the pod",
            true,
        ),
        (
            "this server does not respond, and the others do",
            |snapshot| {
                let unresponsive = || Why::NotRunning("it waits".to_owned());
                let member = snapshot.members.get_mut(&Ordinal::new(1)).unwrap();
                (member.server, member.data_dir) =
                    (Fact::Unknown(unresponsive()), Fact::Unknown(unresponsive()));
                snapshot.target_workload_mut().pod_layout.mounts[0].path = "/backup".to_owned();
            },
            "data directory: no volume, but in the container, and deleted together with it",
            true,
        ),
    ];

    for (name, change, expected, lost) in cases {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        assert_eq!(describe_folders(&snapshot), expected, "{name}");
        assert_eq!(
            snapshot.folder_lost_with_pod(Ordinal::new(1)).is_some(),
            lost,
            "{name}"
        );
    }
}
