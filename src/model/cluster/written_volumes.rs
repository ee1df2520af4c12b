//! The volumes that a server writes to, and how full they are.

use crate::cluster::folders::{FolderContents, StorageMedium, is_same_path, is_within_folder};
use crate::cluster::member_lookup::responding_server;
use crate::cluster::snapshot::Snapshot;
use crate::names::Ordinal;
use crate::volumes::disk::DataDirState;
use crate::volumes::file_system::FileSystemUsage;

/// A volume with at least one directory that a server writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenVolume {
    pub medium: StorageMedium,
    pub usage: FileSystemUsage,
    /// The server's directories on this volume, as absolute paths.
    pub folders: Vec<(FolderContents, String)>,
}

impl WrittenVolume {
    #[must_use]
    pub fn holds(&self, contents: FolderContents) -> bool {
        self.folders.iter().any(|(held, _)| *held == contents)
    }

    /// Whether commits hang or fail for lack of space. The redo log has a fixed size, and only some
    /// transactions need relay logs, pages of the gcache or temporary files.
    #[must_use]
    pub fn blocks_writes(&self) -> bool {
        use FolderContents::{BinaryLogs, Data, SystemTablespace, UndoLogs};

        let grows_with_writes = [Data, BinaryLogs, UndoLogs, SystemTablespace];
        self.usage.is_out_of_space() && grows_with_writes.into_iter().any(|it| self.holds(it))
    }
}

impl Snapshot {
    /// The volumes that the server of a member writes to, the data volume first. Empty if its files
    /// were not read.
    #[must_use]
    pub fn written_volumes(&self, ordinal: Ordinal) -> Vec<WrittenVolume> {
        let member = self.members.get(&ordinal);
        let Some(disk) = member.and_then(|member| member.data_dir.known()) else {
            return Vec::new();
        };
        let data_mount = self.mount_containing(ordinal, &disk.datadir, disk.mount_path.as_deref());
        let mut volumes = vec![WrittenVolume {
            medium: self.storage_medium(ordinal, data_mount),
            usage: data_volume_usage(disk),
            folders: vec![(FolderContents::Data, disk.datadir.clone())],
        }];

        for (contents, path) in self.folders_beside_datadir(ordinal, &disk.datadir) {
            let containing = disk.file_systems.iter();
            let nearest = containing
                .filter(|usage| is_within_folder(&path, &usage.path))
                .max_by_key(|usage| usage.path.len());
            let (medium, usage) = match nearest {
                Some(usage) if !is_same_path(&usage.path, &disk.datadir) => {
                    let mount = self.mount_containing(ordinal, &usage.path, None);
                    (self.storage_medium(ordinal, mount), usage.clone())
                }
                _ if is_within_folder(&path, &disk.datadir) => {
                    (volumes[0].medium.clone(), volumes[0].usage.clone())
                }
                _ => continue,
            };

            match volumes.iter_mut().find(|volume| volume.medium == medium) {
                Some(volume) => {
                    volume.usage.log_bytes = volume.usage.log_bytes.max(usage.log_bytes);
                    volume.folders.push((contents, path));
                }
                None => volumes.push(WrittenVolume {
                    medium,
                    usage,
                    folders: vec![(contents, path)],
                }),
            }
        }

        volumes
    }

    /// The directories of a server other than the data directory, as absolute paths. If it does not
    /// respond, they are those of another server of its StatefulSet.
    fn folders_beside_datadir(
        &self,
        ordinal: Ordinal,
        datadir: &str,
    ) -> Vec<(FolderContents, String)> {
        let set = self.workload_of(ordinal);
        let siblings = self.members.keys().filter(|it| set.owns_member(**it));
        let Some(server) = std::iter::once(&ordinal)
            .chain(siblings)
            .find_map(|it| responding_server(self, *it))
        else {
            return Vec::new();
        };

        let absolute = |path: &str| {
            let path = match path.strip_prefix("./").unwrap_or(path) {
                "." => datadir.to_owned(),
                path if path.starts_with('/') => path.to_owned(),
                path => format!("{datadir}/{path}"),
            };
            path.trim_end_matches('/').to_owned()
        };
        let working_folders = server.working_folders.iter().map(|(it, path)| (it, path));
        server
            .folders
            .iter()
            .chain(working_folders)
            .filter(|(contents, _)| **contents != FolderContents::Data)
            .map(|(contents, path)| (*contents, absolute(path)))
            .collect()
    }
}

fn data_volume_usage(disk: &DataDirState) -> FileSystemUsage {
    let mut file_systems = disk.file_systems.iter();
    let measured = file_systems.find(|usage| is_same_path(&usage.path, &disk.datadir));
    FileSystemUsage {
        path: disk.datadir.clone(),
        space: disk.disk_space,
        inodes: measured.and_then(|usage| usage.inodes),
        log_bytes: measured.and_then(|usage| usage.log_bytes),
    }
}
