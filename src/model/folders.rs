//! Where the directories that a server writes to are stored, and so whether they outlive a container, a pod or a node.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::kubernetes::{Mount, VolumeSource};
use super::names::Ordinal;
use super::snapshot::{Member, Snapshot};

/// Files for which a server can have a directory of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FolderContents {
    /// `datadir`, which contains the others by default.
    Data,
    /// `innodb_data_home_dir`.
    SystemTablespace,
    /// `innodb_log_group_home_dir`.
    RedoLog,
    /// `innodb_undo_directory`.
    UndoLogs,
    /// `aria_log_dir_path`.
    AriaLogs,
    /// The directory of `log_bin_basename`. Without these files no row is lost, but replicas that are behind cannot catch up.
    BinaryLogs,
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
        })
    }
}

/// A directory that a server writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    pub contents: FolderContents,
    pub path: String,
    pub medium: Medium,
}

/// The storage of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Medium {
    /// The PersistentVolumeClaim of this name: it outlives the pod.
    Claim(String),
    /// A directory of the node (`hostPath`): it stays there. `bound`: the pod can start on this node only; on another one it would not
    /// have its data.
    Node { path: String, bound: bool },
    /// A volume of this name outside of the pod, such as NFS.
    Remote(String),
    /// A volume of this name that is deleted together with the pod (`emptyDir` and the like).
    Pod(String),
    /// No volume: deleted together with the container, also when only that is restarted.
    Container,
}

impl Medium {
    /// Whether it is deleted with the pod.
    #[must_use]
    pub const fn ends_with_pod(&self) -> bool {
        matches!(self, Self::Pod(_) | Self::Container)
    }
}

/// `volume scratch (emptyDir)`
impl fmt::Display for Medium {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(claim) => write!(f, "PersistentVolumeClaim {claim}"),
            Self::Node { path, .. } => write!(f, "folder {path} of its node (hostPath)"),
            Self::Remote(volume) => write!(f, "volume {volume}, outside of the pod"),
            Self::Pod(volume) => write!(
                f,
                "volume {volume} (emptyDir), which is deleted together with the pod"
            ),
            Self::Container => {
                f.write_str("no volume, but in the container, and deleted together with it")
            }
        }
    }
}

impl Snapshot {
    /// The directories of the server of this ordinal, the data directory first. For a member that does not respond, they are those of
    /// another one with the same pod template; if none responds, the data directory is guessed from the template.
    #[must_use]
    pub fn folders(&self, ordinal: Ordinal) -> Vec<Folder> {
        let own_first = || {
            self.members
                .get(&ordinal)
                .into_iter()
                .chain(self.members.values())
        };
        let server = own_first().find_map(|member| member.server.known().ok());
        let told = server
            .map(|server| &server.folders)
            .filter(|folders| !folders.is_empty());
        let on_disk = own_first().find_map(|member: &Member| member.files.known().ok());
        let data = told
            .and_then(|folders| folders.get(&FolderContents::Data))
            .or_else(|| on_disk.map(|disk| &disk.datadir));
        let Some(data) = data.map(|path| path.trim_end_matches('/')) else {
            return vec![self.likely_data(ordinal)];
        };
        let seen_mount = on_disk
            .filter(|disk| is_same(&disk.datadir, data))
            .and_then(|disk| disk.mount.as_deref());
        let folder = |contents, path: &str, seen_mount| {
            let mount = self.mount_of(path, seen_mount);
            Folder {
                contents,
                path: path.to_owned(),
                medium: self.medium(ordinal, mount),
            }
        };
        let mut folders = vec![folder(FolderContents::Data, data, seen_mount)];
        // Directories below the data directory are stored with it, also if it is behind a symbolic link.
        let elsewhere = told
            .into_iter()
            .flatten()
            .filter(|(_, path)| path.starts_with('/') && !is_below(path, data));
        folders.extend(
            elsewhere.map(|(contents, path)| folder(*contents, path.trim_end_matches('/'), None)),
        );
        folders
    }

    /// The first directory that is deleted together with the pod, and without which the database of this ordinal is lost.
    #[must_use]
    pub fn lost_with_pod(&self, ordinal: Ordinal) -> Option<Folder> {
        let needed = |folder: &Folder| {
            folder.contents != FolderContents::BinaryLogs && folder.medium.ends_with_pod()
        };
        self.folders(ordinal).into_iter().find(needed)
    }

    /// The PVC that contains all files of the database of this ordinal.
    ///
    /// # Errors
    /// Which files are elsewhere, as one sentence.
    pub fn data_claim(&self, ordinal: Ordinal) -> Result<String, String> {
        let pod = self.pod_name(ordinal);
        let mut folders = self
            .folders(ordinal)
            .into_iter()
            .filter(|folder| folder.contents != FolderContents::BinaryLogs);
        match (folders.next(), folders.next()) {
            (_, Some(other)) => Err(format!(
                "{pod} keeps its {} in {}, outside of its data directory",
                other.contents, other.path
            )),
            (
                Some(Folder {
                    medium: Medium::Claim(claim),
                    ..
                }),
                None,
            ) => Ok(claim),
            _ => Err(format!("the data directory of {pod} is not on a PVC")),
        }
    }

    fn likely_data(&self, ordinal: Ordinal) -> Folder {
        let mount = self
            .objects
            .stateful_set
            .layout
            .mounts
            .iter()
            .find(|mount| mount.source != VolumeSource::Other);
        let path = mount
            .map_or("/var/lib/mysql", |mount| mount.path.trim_end_matches('/'))
            .to_owned();
        Folder {
            contents: FolderContents::Data,
            path,
            medium: self.medium(ordinal, mount),
        }
    }

    /// The volume mount that contains a path: the one that was seen there, else the one that matches by name.
    fn mount_of(&self, path: &str, seen: Option<&str>) -> Option<&Mount> {
        let mut mounts = self.objects.stateful_set.layout.mounts.iter();
        match seen {
            Some("/") => None,
            Some(seen) => mounts.find(|mount| mount.path == seen),
            None => mounts
                .filter(|mount| is_below(path, &mount.path))
                .max_by_key(|mount| mount.path.len()),
        }
    }

    fn medium(&self, ordinal: Ordinal, mount: Option<&Mount>) -> Medium {
        let set = &self.objects.stateful_set;
        let Some(mount) = mount else {
            return Medium::Container;
        };
        let volume = mount.volume.clone();
        match &mount.source {
            VolumeSource::Claim => Medium::Claim(
                mount
                    .claim
                    .clone()
                    .unwrap_or_else(|| format!("{volume}-{}", ordinal.pod(&set.name))),
            ),
            VolumeSource::HostPath(path) => Medium::Node {
                path: path.clone(),
                bound: set.layout.node.is_some(),
            },
            VolumeSource::EmptyDir => Medium::Pod(volume),
            VolumeSource::Remote | VolumeSource::Other => Medium::Remote(volume),
        }
    }
}

/// Whether a path is a directory or inside of it.
#[must_use]
pub fn is_below(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder.trim_end_matches('/'))
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether two paths differ at most by a final slash.
#[must_use]
pub fn is_same(path: &str, other: &str) -> bool {
    path.trim_end_matches('/') == other.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::{Fact, Why};
    use crate::model::testing::{files_of, healthy_galera, server_of};

    fn mount(path: &str, volume: &str, source: VolumeSource) -> Mount {
        Mount {
            path: path.to_owned(),
            volume: volume.to_owned(),
            source,
            claim: None,
        }
    }

    /// `contents: medium`, one for each folder.
    fn told(seen: &Snapshot) -> String {
        let folders = seen
            .folders(Ordinal(1))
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
                |seen| seen.objects.stateful_set.layout.mounts[0].claim = Some("shared".to_owned()),
                "data directory: PersistentVolumeClaim shared",
                false,
            ),
            (
                "a claim that is mounted elsewhere",
                |seen| {
                    seen.objects.stateful_set.layout.mounts[0].path = "/bitnami/mariadb".to_owned();
                },
                "data directory: no volume, but in the container, and deleted together with it",
                true,
            ),
            (
                "a folder of an emptyDir inside of the claim",
                |seen| {
                    seen.objects.stateful_set.layout.mounts.push(mount(
                        "/var/lib/mysql/data",
                        "scratch",
                        VolumeSource::EmptyDir,
                    ));
                    files_of(seen, 1).datadir = "/var/lib/mysql/data".to_owned();
                },
                "data directory: volume scratch (emptyDir), which is deleted together with the pod",
                true,
            ),
            (
                "hostPath",
                |seen| {
                    seen.objects.stateful_set.layout.mounts[0].source =
                        VolumeSource::HostPath("/srv/db".to_owned());
                },
                "data directory: folder /srv/db of its node (hostPath)",
                false,
            ),
            (
                "a symbolic link into the claim",
                |seen| {
                    seen.objects.stateful_set.layout.mounts[0].path = "/data/".to_owned();
                    files_of(seen, 1).mount = Some("/data/".to_owned());
                },
                "data directory: PersistentVolumeClaim data-db-1",
                false,
            ),
            (
                "a symbolic link out of the claim",
                |seen| files_of(seen, 1).mount = Some("/".to_owned()),
                "data directory: no volume, but in the container, and deleted together with it",
                true,
            ),
            (
                "redo log in memory, binary logs in the container",
                |seen| {
                    seen.objects.stateful_set.layout.mounts.push(mount(
                        "/redo",
                        "fast",
                        VolumeSource::EmptyDir,
                    ));
                    server_of(seen, 1).folders = [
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
                |seen| {
                    let unresponsive = || Why::NotRunning("it waits".to_owned());
                    for member in seen.members.values_mut() {
                        (member.server, member.files) =
                            (Fact::Unknown(unresponsive()), Fact::Unknown(unresponsive()));
                    }
                    let mounts = &mut seen.objects.stateful_set.layout.mounts;
                    mounts[0].source = VolumeSource::EmptyDir;
                    mounts.insert(0, mount("/etc/mysql/conf.d", "config", VolumeSource::Other));
                },
                "data directory: volume data (emptyDir), which is deleted together with the pod",
                true,
            ),
            (
                "this server does not respond, and the others do",
                |seen| {
                    let unresponsive = || Why::NotRunning("it waits".to_owned());
                    let member = seen.members.get_mut(&Ordinal(1)).unwrap();
                    (member.server, member.files) =
                        (Fact::Unknown(unresponsive()), Fact::Unknown(unresponsive()));
                    seen.objects.stateful_set.layout.mounts[0].path = "/backup".to_owned();
                },
                "data directory: no volume, but in the container, and deleted together with it",
                true,
            ),
        ];
        for (name, change, expected, lost) in cases {
            let mut seen = healthy_galera();
            change(&mut seen);
            assert_eq!(told(&seen), expected, "{name}");
            assert_eq!(seen.lost_with_pod(Ordinal(1)).is_some(), lost, "{name}");
        }
    }
}
