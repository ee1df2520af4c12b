//! Where the directories that a server writes to are stored, and so whether they outlive a
//! container, a pod or a node.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::snapshot::{Member, Snapshot};
use crate::kubernetes::{Mount, VolumeSource};
use crate::names::Ordinal;

/// The kinds of files for which a server can have a separate directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FolderContents {
    /// The data directory (`datadir`). By default, it also contains all other kinds of files.
    Data,
    /// The InnoDB system tablespace, stored in `innodb_data_home_dir`.
    SystemTablespace,
    /// The InnoDB redo log, stored in `innodb_log_group_home_dir`.
    RedoLog,
    /// The InnoDB undo logs, stored in `innodb_undo_directory`.
    UndoLogs,
    /// The Aria logs, stored in `aria_log_dir_path`.
    AriaLogs,
    /// The directory of the binary logs (`log_bin_basename`). Losing it loses no rows, but replicas
    /// that are behind can no longer catch up.
    BinaryLogs,
    /// The directory of the relay logs (`relay_log_basename`).
    RelayLogs,
    /// Galera's cache of write sets (`gcache.dir` and `gcache.name`).
    Gcache,
    /// A directory in `tmpdir` or `innodb_tmpdir`.
    TemporaryFiles,
}

impl fmt::Display for FolderContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Data => "data directory",
            Self::SystemTablespace => "InnoDB system tablespace",
            Self::RedoLog => "InnoDB redo log",
            Self::UndoLogs => "InnoDB undo logs",
            Self::AriaLogs => "Aria logs",
            Self::BinaryLogs => "binary logs",
            Self::RelayLogs => "relay logs",
            Self::Gcache => "gcache",
            Self::TemporaryFiles => "temporary files",
        })
    }
}

/// A directory that a server writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerFolder {
    pub contents: FolderContents,
    pub path: String,
    pub medium: StorageMedium,
}

/// The kind of storage that a server's directory is on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageMedium {
    /// A PersistentVolumeClaim, which outlives the pod. Holds the PVC's name.
    Claim(String),
    /// A directory on the node (`hostPath`). Unless the pod is pinned to that node, it may start on
    /// another node without its data.
    HostPath {
        path: String,
        is_pod_pinned_to_node: bool,
    },
    /// Any other volume outside of the pod, such as NFS or a ConfigMap. Holds the volume's name.
    Remote(String),
    /// A volume that is deleted together with the pod, such as an `emptyDir`. Holds the volume's
    /// name.
    EphemeralVolume(String),
    /// No volume: the files are deleted together with the container, even if only the container is
    /// restarted.
    ContainerLayer,
}

impl StorageMedium {
    #[must_use]
    pub const fn is_deleted_with_pod(&self) -> bool {
        matches!(self, Self::EphemeralVolume(_) | Self::ContainerLayer)
    }
}

/// Describes the storage for the user, such as `volume scratch (emptyDir)`.
impl fmt::Display for StorageMedium {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(claim) => write!(f, "PersistentVolumeClaim {claim}"),
            Self::HostPath { path, .. } => write!(f, "folder {path} of its node (hostPath)"),
            Self::Remote(volume) => write!(f, "volume {volume}, outside of the pod"),
            Self::EphemeralVolume(volume) => {
                write!(
                    f,
                    "volume {volume} (emptyDir), which is deleted together with the pod"
                )
            }
            Self::ContainerLayer => {
                f.write_str("no volume, but in the container, and deleted together with it")
            }
        }
    }
}

/// Why no single PVC contains all files of a database.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DataNotOnOnePvc {
    #[error("{pod} keeps its {contents} in {path}, outside of its data directory")]
    SeparateFolder {
        pod: String,
        contents: FolderContents,
        path: String,
    },
    #[error("the data directory of {pod} is not on a PVC")]
    NoPvc { pod: String },
}

impl Snapshot {
    /// The directories of the server with this ordinal, the data directory first. For a member that
    /// does not respond, they are taken from another member with the same pod template. If no
    /// member responds, the data directory is guessed from the template.
    #[must_use]
    pub fn server_folders(&self, ordinal: Ordinal) -> Vec<ServerFolder> {
        let members_own_first = || {
            self.members
                .get(&ordinal)
                .into_iter()
                .chain(self.members.values())
        };
        let server = members_own_first().find_map(|member| member.server.known());
        let reported_folders = server
            .map(|server| &server.folders)
            .filter(|folders| !folders.is_empty());
        let on_disk = members_own_first().find_map(|member: &Member| member.data_dir.known());

        let datadir = reported_folders
            .and_then(|folders| folders.get(&FolderContents::Data))
            .or_else(|| on_disk.map(|disk| &disk.datadir));
        let Some(datadir) = datadir.map(|path| path.trim_end_matches('/')) else {
            return vec![self.guess_data_folder(ordinal)];
        };

        let observed_mount = on_disk
            .filter(|disk| is_same_path(&disk.datadir, datadir))
            .and_then(|disk| disk.mount_path.as_deref());
        let folder = |contents, path: &str, observed_mount| {
            let mount = self.mount_containing(ordinal, path, observed_mount);
            ServerFolder {
                contents,
                path: path.to_owned(),
                medium: self.storage_medium(ordinal, mount),
            }
        };

        let mut folders = vec![folder(FolderContents::Data, datadir, observed_mount)];
        // Directories below the data directory are stored with it, also if it is behind a symbolic
        // link.
        let elsewhere = reported_folders
            .into_iter()
            .flatten()
            .filter(|(_, path)| path.starts_with('/') && !is_within_folder(path, datadir));
        folders.extend(
            elsewhere.map(|(contents, path)| folder(*contents, path.trim_end_matches('/'), None)),
        );

        folders
    }

    /// The first of this member's directories that is essential to its database, but is deleted
    /// together with the pod. `None` if the database survives the deletion of the pod.
    #[must_use]
    pub fn folder_lost_with_pod(&self, ordinal: Ordinal) -> Option<ServerFolder> {
        let is_essential_and_ephemeral = |folder: &ServerFolder| {
            folder.contents != FolderContents::BinaryLogs && folder.medium.is_deleted_with_pod()
        };
        self.server_folders(ordinal)
            .into_iter()
            .find(is_essential_and_ephemeral)
    }

    /// The workload and the storage of a member's data, as `NAME:PLACE`. PVCs store this form.
    #[must_use]
    pub fn data_place(&self, ordinal: Ordinal) -> String {
        let place = match self.server_folders(ordinal).swap_remove(0).medium {
            StorageMedium::Claim(place)
            | StorageMedium::Remote(place)
            | StorageMedium::HostPath { path: place, .. } => place,
            StorageMedium::EphemeralVolume(_) | StorageMedium::ContainerLayer => String::new(),
        };
        format!("{}:{place}", ordinal.workload_name())
    }

    /// The PVC that contains all files of the database of this ordinal.
    pub fn data_pvc_name(&self, ordinal: Ordinal) -> Result<String, DataNotOnOnePvc> {
        let pod = self.pod_name(ordinal);
        let mut folders = self
            .server_folders(ordinal)
            .into_iter()
            .filter(|folder| folder.contents != FolderContents::BinaryLogs);

        match (folders.next(), folders.next()) {
            (_, Some(other)) => Err(DataNotOnOnePvc::SeparateFolder {
                pod,
                contents: other.contents,
                path: other.path,
            }),
            (
                Some(ServerFolder {
                    medium: StorageMedium::Claim(claim),
                    ..
                }),
                None,
            ) => Ok(claim),
            _ => Err(DataNotOnOnePvc::NoPvc { pod }),
        }
    }

    /// The PVCs that the database container of this ordinal mounts for something other than the
    /// server's files, such as dumps. The position of a server says nothing about their contents.
    #[must_use]
    pub fn claims_with_other_files(&self, ordinal: Ordinal) -> Vec<String> {
        let set = self.workload_of(ordinal);
        let servers = self.servers();
        let working_media = servers
            .flat_map(|server| &server.working_folders)
            .map(|(_, path)| {
                self.storage_medium(ordinal, self.mount_containing(ordinal, path, None))
            });
        let folders = self.server_folders(ordinal).into_iter();
        let mut known: Vec<_> = folders.map(|it| it.medium).chain(working_media).collect();
        if self.operator().is_some() {
            // It has only the configuration that the operator writes at each start.
            known.push(StorageMedium::Claim(format!(
                "galera-{}",
                self.pod_name(ordinal)
            )));
        }

        let mut claims: Vec<String> = set.server_claim_names(ordinal).collect();
        let is_only_claim = claims.len() == 1;
        claims
            .retain(|name| !is_only_claim && !known.contains(&StorageMedium::Claim(name.clone())));
        claims
    }

    fn guess_data_folder(&self, ordinal: Ordinal) -> ServerFolder {
        let mount = self
            .layout_of(ordinal)
            .mounts
            .iter()
            .find(|mount| mount.source != VolumeSource::Other);
        let path = mount
            .map_or("/var/lib/mysql", |mount| mount.path.trim_end_matches('/'))
            .to_owned();

        ServerFolder {
            contents: FolderContents::Data,
            path,
            medium: self.storage_medium(ordinal, mount),
        }
    }

    /// The volume mount that contains `path`. If the mount point was observed in the container
    /// (`observed_path`), that mount is returned. Otherwise it is the mount with the longest
    /// matching path.
    pub fn mount_containing(
        &self,
        ordinal: Ordinal,
        path: &str,
        observed_path: Option<&str>,
    ) -> Option<&Mount> {
        find_mount(&self.layout_of(ordinal).mounts, path, observed_path)
    }

    pub fn storage_medium(&self, ordinal: Ordinal, mount: Option<&Mount>) -> StorageMedium {
        let set = &self.workload_of(ordinal);
        let Some(mount) = mount else {
            return StorageMedium::ContainerLayer;
        };

        let volume = mount.volume.clone();
        match &mount.source {
            VolumeSource::Claim => StorageMedium::Claim(
                mount
                    .shared_pvc_name
                    .clone()
                    .unwrap_or_else(|| format!("{volume}-{}", ordinal.name())),
            ),
            VolumeSource::HostPath(path) => StorageMedium::HostPath {
                path: path.clone(),
                is_pod_pinned_to_node: set.pod_layout.pinned_node.is_some(),
            },
            VolumeSource::EmptyDir => StorageMedium::EphemeralVolume(volume),
            VolumeSource::Remote(_) | VolumeSource::Other => StorageMedium::Remote(volume),
        }
    }
}

/// Like [`Snapshot::mount_containing`], among any mounts.
#[must_use]
pub fn find_mount<'a>(
    mounts: &'a [Mount],
    path: &str,
    observed_path: Option<&str>,
) -> Option<&'a Mount> {
    let mut mounts = mounts.iter();
    match observed_path {
        Some("/") => None,
        Some(observed_path) => mounts.find(|mount| mount.path == observed_path),
        None => mounts
            .filter(|mount| is_within_folder(path, &mount.path))
            .max_by_key(|mount| mount.path.len()),
    }
}

/// Whether `path` is `folder` itself or lies inside it.
#[must_use]
pub fn is_within_folder(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder.trim_end_matches('/'))
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether two paths differ at most by a final slash.
#[must_use]
pub fn is_same_path(path: &str, other: &str) -> bool {
    path.trim_end_matches('/') == other.trim_end_matches('/')
}

#[cfg(test)]
mod tests;
