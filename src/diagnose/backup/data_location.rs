//! Where a data directory is, precisely enough to recognize it after its workload was created again.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use model::cluster::folders::{FolderContents, StorageMedium, find_mount, is_same_path};
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::{Claim, ContainerState, VolumeSource};
use model::names::Ordinal;

use crate::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use crate::manifests::helper::variables::sub_path_variables;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataLocation {
    storage: Storage,
    mount_path: Option<String>,
    sub_path: Option<String>,
    /// The data directory, relative to the mount. `None` if no server has reported it.
    folder: Option<String>,
    pod_uid: Option<String>,
    pub running_since: Option<Timestamp>,
    #[serde(default)]
    validity: Validity,
}

/// For how long an equal location is known to have the same data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Validity {
    #[default]
    Lasting,
    /// The PVC could not be read. It keeps its volume while a pod uses it.
    Pod,
    /// The kubelet evaluates `subPathExpr` at each start of a container.
    Container,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Storage {
    /// `volume` is `None` if the PVC is not bound, or cannot be read.
    Claim {
        name: String,
        volume: Option<String>,
    },
    /// `node` is `None` until a pod is scheduled.
    HostPath {
        path: String,
        node: Option<String>,
    },
    Remote(String),
    Pod,
    Unrecorded,
}

impl DataLocation {
    /// For a journal of an earlier version. No member's location matches it.
    pub const UNRECORDED: Self = Self {
        storage: Storage::Unrecorded,
        mount_path: None,
        sub_path: None,
        folder: None,
        pod_uid: None,
        running_since: None,
        validity: Validity::Lasting,
    };

    /// With `by_template`, where a new pod would find its data, as the helper pods of a physical
    /// restore do. Otherwise where the present pod has it, if there is one. While no server reports
    /// its data directory, that is assumed to be on the mount of `earlier`.
    #[must_use]
    pub fn of_members(
        snapshot: &Snapshot,
        range: OrdinalRange,
        by_template: bool,
        earlier: Option<&Self>,
    ) -> Vec<Self> {
        range
            .ordinals()
            .map(|it| Self::of(snapshot, it, by_template, earlier))
            .collect()
    }

    fn of(snapshot: &Snapshot, member: Ordinal, by_template: bool, earlier: Option<&Self>) -> Self {
        let (layout, pod) = (snapshot.layout_of(member), member_pod(snapshot, member));
        let mounts = pod
            .filter(|it| !by_template && it.name != bootstrap_pod_name(member))
            .and_then(|it| it.mounts.get(&layout.server_container))
            .unwrap_or(&layout.mounts);
        let data = snapshot.server_folders(member).swap_remove(0);
        let on_disk = snapshot
            .members
            .values()
            .filter_map(|it| it.data_dir.known())
            .find(|it| is_same_path(&it.datadir, &data.path));
        let is_reported = snapshot
            .servers()
            .any(|it| it.folders.contains_key(&FolderContents::Data));
        let earlier_path = earlier
            .filter(|_| !is_reported)
            .and_then(|it| it.mount_path.as_ref());
        let mount = mounts
            .iter()
            .find(|it| Some(&it.path) == earlier_path)
            .or_else(|| {
                find_mount(
                    mounts,
                    &data.path,
                    on_disk.and_then(|it| it.mount_path.as_deref()),
                )
            });

        let storage = match snapshot.storage_medium(member, mount) {
            StorageMedium::Claim(name) => Storage::Claim { name, volume: None },
            StorageMedium::HostPath { path, .. } => Storage::HostPath {
                path,
                node: pod.and_then(|it| it.node.clone()),
            },
            StorageMedium::Remote(volume) => Storage::Remote(match mount.map(|it| &it.source) {
                Some(VolumeSource::Remote(address)) => address.clone(),
                _ => volume,
            }),
            StorageMedium::EphemeralVolume(_) | StorageMedium::ContainerLayer => Storage::Pod,
        };

        let folder = mount
            .filter(|_| is_reported)
            .and_then(|it| data.path.strip_prefix(it.path.trim_end_matches('/')));
        // An outdated pod may define a variable differently from the template.
        let is_outdated = pod
            .and_then(|it| it.revision.as_ref())
            .is_some_and(|it| *it != snapshot.target_workload().update_revision);
        let may_change = |name: &String| is_outdated || !layout.pod_name_variables.contains(name);
        // A physical restore compares the values of the variables instead.
        let validity = if !by_template
            && mount.is_some_and(|it| sub_path_variables(it).iter().any(may_change))
        {
            Validity::Container
        } else if matches!(storage, Storage::Claim { .. })
            && snapshot.objects.claims.known().is_none()
        {
            Validity::Pod
        } else {
            Validity::Lasting
        };
        let running_since = pod.and_then(|it| match snapshot.server_container_in(it)?.state {
            ContainerState::Running { since } => since,
            _ => None,
        });
        let mut location = Self {
            storage,
            validity,
            running_since,
            pod_uid: pod.map(|it| it.uid.clone()),
            mount_path: mount.map(|it| it.path.clone()),
            sub_path: mount.and_then(|it| it.sub_path.clone()),
            folder: folder.map(|it| it.trim_matches('/').to_owned()),
        };
        location.add_bound_volume(snapshot);
        location
    }

    /// Completes the location of a PVC that has its volume by now.
    pub fn add_bound_volume(&mut self, snapshot: &Snapshot) {
        let bound = self
            .find_claim(snapshot)
            .and_then(|it| it.volume_name.clone());
        if let Storage::Claim {
            volume: volume @ None,
            ..
        } = &mut self.storage
        {
            *volume = bound;
        }
    }

    /// A volume is the same whichever PVC leads to it. A node or a folder is unknown only while no
    /// server runs there, and is compared as soon as one does.
    #[must_use]
    pub fn matches(&self, present: &Self) -> bool {
        let agree = |a: &Option<String>, b: &Option<String>| a.is_none() || b.is_none() || a == b;
        let is_same_storage = match (&self.storage, &present.storage) {
            (
                Storage::Claim {
                    volume: Some(volume),
                    ..
                },
                _,
            ) => present.volume_name() == Some(volume),
            (Storage::Claim { name, .. }, _) => present.claim_name() == Some(name),
            (
                Storage::HostPath { path, node },
                Storage::HostPath {
                    path: other_path,
                    node: other_node,
                },
            ) => path == other_path && agree(node, other_node),
            (recorded, present) => recorded == present,
        };
        is_same_storage && self.sub_path == present.sub_path && agree(&self.folder, &present.folder)
    }

    #[must_use]
    pub fn is_of_same_container(&self, other: &Self) -> bool {
        self.running_since.is_some()
            && (&self.pod_uid, self.running_since) == (&other.pod_uid, other.running_since)
    }

    #[must_use]
    pub fn is_lasting(&self) -> bool {
        self.validity == Validity::Lasting
    }

    /// Why `other` may have other data although it matches.
    #[must_use]
    pub fn doubt_about(&self, other: &Self) -> Option<&'static str> {
        let is_new_pod = self.pod_uid != other.pod_uid;
        match self.validity {
            Validity::Pod if is_new_pod => {
                Some("a pod was replaced, and the volume of its PVC could not be read")
            }
            Validity::Container if is_new_pod || self.running_since != other.running_since => Some(
                "a container was restarted, and a variable in its subPathExpr may have changed",
            ),
            _ => None,
        }
    }

    #[must_use]
    pub fn claim_name(&self) -> Option<&str> {
        match &self.storage {
            Storage::Claim { name, .. } => Some(name),
            _ => None,
        }
    }

    #[must_use]
    pub fn volume_name(&self) -> Option<&str> {
        match &self.storage {
            Storage::Claim { volume, .. } => volume.as_deref(),
            _ => None,
        }
    }

    #[must_use]
    pub fn find_claim<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a Claim> {
        let name = self.claim_name()?;
        snapshot.known_claims().find(|it| it.name == name)
    }

    fn is_bound_to(&self, claim: &Claim) -> bool {
        claim.volume_name.is_some() && claim.volume_name.as_deref() == self.volume_name()
    }

    /// Whether a pod in the namespace of `claims` could still mount it.
    #[must_use]
    pub fn is_available(&self, claims: &[Claim]) -> bool {
        matches!(self.storage, Storage::HostPath { .. } | Storage::Remote(_))
            || claims.iter().any(|it| self.is_bound_to(it))
    }
}

impl fmt::Display for DataLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, path) in [("folder", &self.folder), ("subPath", &self.sub_path)] {
            if let Some(path) = path.as_ref().filter(|it| !it.is_empty()) {
                write!(f, "{kind} {path} of ")?;
            }
        }
        match &self.storage {
            Storage::Claim {
                name,
                volume: Some(volume),
            } => write!(f, "pv/{volume} (PVC {name})"),
            Storage::Claim { name, .. } => write!(f, "PVC {name}"),
            Storage::HostPath {
                path,
                node: Some(node),
            } => write!(f, "{path} of node {node}"),
            Storage::HostPath { path: place, .. } | Storage::Remote(place) => f.write_str(place),
            Storage::Pod => f.write_str("the pod's own storage"),
            Storage::Unrecorded => f.write_str("an unknown volume"),
        }
    }
}
