//! Every volume that belongs or belonged to MariaDB, and its state.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::StatefulSet;
use crate::model::quantity::Quantity;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::volumes::{Holds, Mounts, Volume};

use super::belongs::{Belongs, By, belongs};
use super::prune::{Fate, Leftover, Survivors, apart, fate, leftovers, survivors};
use super::{data_template, data_volume};

/// What was read of one namespace.
pub struct NamespaceVolumes<'a> {
    pub namespace: &'a str,
    pub clusters: &'a [Snapshot],
    /// The files of left-over volumes that were read, by the name of their former pod.
    pub inspected: &'a BTreeMap<String, Fact<Disk>>,
    pub volumes: &'a [Volume],
    pub mounts: &'a Fact<Mounts>,
    /// The names of all StatefulSets.
    pub sets: &'a Fact<BTreeSet<String>>,
    /// Reclaim policies by `PersistentVolume`.
    pub reclaim: &'a Fact<BTreeMap<String, String>>,
}

/// One PVC.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub namespace: String,
    pub volume: Volume,
    pub belongs: Belongs,
    pub mounted_by: Fact<BTreeSet<String>>,
    /// Bytes.
    pub used: Fact<u64>,
    pub stands: Stands,
    pub reclaim: Fact<String>,
    pub verdict: VolumeVerdict,
}

/// The position of the data on a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stands {
    Galera {
        uuid: Uuid,
        seqno: u64,
    },
    Gtid(String),
    Empty,
    /// It has no data directory, but configuration or logs.
    NoData,
    Unknown(Why),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeVerdict {
    InUse,
    /// It belongs to a member whose pod does not exist now.
    Wanted,
    /// Left over, and `pvc prune` would delete it if a second check agrees.
    MayGo(String),
    Keep(String),
    /// It is being deleted. How its data can be kept, if that is still possible.
    Going(Option<String>),
}

/// The PVCs of all clusters, also of those that no longer exist, by their names and labels.
#[must_use]
pub fn entries(seen: &NamespaceVolumes<'_>, only: Option<&str>) -> Vec<Entry> {
    let sets: Vec<&StatefulSet> = seen
        .clusters
        .iter()
        .map(|cluster| &cluster.objects.stateful_set)
        .collect();
    let all = seen.sets.known().ok();
    let judged: BTreeMap<&str, LeftoverAssessment> = seen
        .clusters
        .iter()
        .map(|cluster| {
            (
                cluster.target.name.as_str(),
                LeftoverAssessment::of(cluster, seen),
            )
        })
        .collect();
    let entry = |volume: &Volume| {
        let belongs = belongs(volume, &sets, all)
            .filter(|found| only.is_none_or(|only| only == found.set))?;
        let cluster = seen
            .clusters
            .iter()
            .find(|cluster| cluster.target.name == belongs.set);
        Some(of(volume, belongs, cluster, seen, &judged))
    };
    let mut entries: Vec<Entry> = seen.volumes.iter().filter_map(entry).collect();
    entries.sort_by(|a, b| {
        let place = |entry: &Entry| {
            (
                entry.belongs.set.clone(),
                entry.belongs.ordinal,
                entry.volume.name.clone(),
            )
        };
        place(a).cmp(&place(b))
    });
    entries
}

/// The left-over volumes of a cluster, compared with its members.
struct LeftoverAssessment {
    survivors: Result<Survivors, Vec<String>>,
    leftovers: Vec<Leftover>,
}

impl LeftoverAssessment {
    fn of(cluster: &Snapshot, seen: &NamespaceVolumes<'_>) -> Self {
        let mut leftovers = leftovers(cluster, seen.volumes, seen.mounts);
        for left in &mut leftovers {
            if let Some(files) = seen.inspected.get(&left.pod) {
                left.files = files.clone();
            }
        }
        Self {
            survivors: survivors(cluster),
            leftovers,
        }
    }

    fn verdict(&self, volume: &Volume) -> VolumeVerdict {
        let of = |left: &&Leftover| left.claims.iter().any(|claim| claim.uid == volume.uid);
        let Some(left) = self.leftovers.iter().find(of) else {
            return VolumeVerdict::Wanted;
        };
        let members = match &self.survivors {
            Ok(members) => members,
            Err(why) => {
                return VolumeVerdict::Keep(format!(
                    "the cluster is not healthy: {}",
                    why.join("; ")
                ));
            }
        };
        match fate(left, apart(&self.leftovers, members), members, &[]) {
            _ if left.files == Fact::Unknown(Why::NotAsked) && left.is_unused() => {
                VolumeVerdict::Keep("its data was not read; --inspect reads it".to_owned())
            }
            Fate::Goes { because, .. } => VolumeVerdict::MayGo(because),
            Fate::Stays { because, .. } => VolumeVerdict::Keep(because),
        }
    }
}

fn of(
    volume: &Volume,
    belongs: Belongs,
    cluster: Option<&Snapshot>,
    seen: &NamespaceVolumes<'_>,
    judged: &BTreeMap<&str, LeftoverAssessment>,
) -> Entry {
    let mounted_by = seen
        .mounts
        .clone()
        .map(|mounts| mounts.get(&volume.name).cloned().unwrap_or_default());
    let member = cluster.and_then(|cluster| cluster.members.get(&belongs.ordinal));
    let replicas = cluster.map_or(0, |cluster| cluster.objects.stateful_set.replicas);
    let wanted = cluster.is_some_and(|cluster| cluster.objects.stateful_set.wants(belongs.ordinal));
    let holds_data = match (&belongs.by, cluster.and_then(data_template)) {
        (By::Template(template), Some(data)) => template == data,
        // If a server reported its data directory, that is on none of them.
        (By::Template(_), None) => cluster.is_none_or(|cluster| {
            cluster
                .members
                .values()
                .all(|member| member.files.known().is_err())
        }),
        (By::PodTemplate(volume), _) => cluster.and_then(data_volume) == Some(volume.as_str()),
        _ => true,
    };
    let is_mounted = mounted_by.known().map_or_else(
        |_| {
            member
                .and_then(|member| member.pod.as_ref())
                .is_some_and(|pod| pod.claims.contains(&volume.name))
        },
        |pods| !pods.is_empty(),
    );
    let verdict = match (&belongs.by, judged.get(belongs.set.as_str())) {
        _ if volume.deletion.is_some() => VolumeVerdict::Going(rescue(volume, seen.reclaim)),
        (By::PodTemplate(_), _) if replicas == 0 => VolumeVerdict::Keep(format!(
            "{} mounts it when it is scaled up again: its data may exist nowhere else",
            belongs.set
        )),
        (By::Template(_) | By::PodTemplate(_), _) if wanted => {
            if is_mounted {
                VolumeVerdict::InUse
            } else {
                VolumeVerdict::Wanted
            }
        }
        (By::Template(_), Some(judged)) => judged.verdict(volume),
        _ if is_mounted => VolumeVerdict::InUse,
        (By::Label(label), _) => VolumeVerdict::Keep(format!(
            "no StatefulSet uses it now, so there is no member to compare it with ({label})"
        )),
        _ => VolumeVerdict::Keep(format!(
            "only its name suggests a former StatefulSet {}; it may belong to another application",
            belongs.set
        )),
    };
    let reclaim = volume.reclaim_policy(seen.reclaim);
    let files = seen
        .inspected
        .get(&belongs.ordinal.pod(&belongs.set))
        .or(member.map(|member| &member.files));
    let used = match files {
        _ if !holds_data => Fact::Unknown(Why::Failed(
            "it does not contain the data directory".to_owned(),
        )),
        Some(files) => match files.known() {
            Ok(files) => used(files, volume).into(),
            Err(why) => Fact::Unknown(why.clone()),
        },
        None => Fact::Unknown(Why::NotAsked),
    };
    let stands = match &belongs.by {
        _ if !holds_data => Stands::NoData,
        By::PodTemplate(_) if replicas > 1 => Stands::Unknown(Why::Failed(format!(
            "{replicas} pods have their data on it"
        ))),
        _ => stands(member, files),
    };
    Entry {
        namespace: seen.namespace.to_owned(),
        volume: volume.clone(),
        belongs,
        mounted_by,
        used,
        stands,
        reclaim,
        verdict,
    }
}

/// A volume may be a folder of a larger file system (local-path, `hostPath`, NFS), whose size is not that of the volume.
fn used(files: &Disk, volume: &Volume) -> Result<u64, Why> {
    let capacity = volume
        .capacity
        .as_ref()
        .and_then(|capacity| capacity.parse::<Quantity>().ok());
    if capacity.is_none_or(|capacity| u128::from(files.space.total) <= capacity.bytes * 11 / 10) {
        return Ok(files.space.used);
    }
    let unknown = || {
        Why::Failed("the volume is a folder of a larger file system, and its data directory was not measured in time".to_owned())
    };
    files.data_bytes.ok_or_else(unknown)
}

/// A PVC that is marked for deletion cannot be kept. Its volume stays if it is retained.
fn rescue(volume: &Volume, reclaim: &Fact<BTreeMap<String, String>>) -> Option<String> {
    let name = volume.volume.as_ref()?;
    let policy = reclaim
        .known()
        .ok()?
        .get(name)
        .filter(|policy| *policy == "Delete")?;
    let retain = r#"'{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#;
    Some(format!(
        "its data is deleted with it (reclaim policy {policy}). To keep the data, run `kubectl patch pv {name} -p {retain}` now"
    ))
}

/// By the server or, if it does not run, by its files.
fn stands(member: Option<&Member>, files: Option<&Fact<Disk>>) -> Stands {
    let Some(files) = files else {
        return Stands::Unknown(Why::NotAsked);
    };
    if let Some(Ok(server)) = member.map(|member| member.server.known()) {
        return match server
            .galera
            .as_ref()
            .map(|galera| (&galera.status, galera.status.last_committed))
        {
            Some((status, Some(seqno))) => Stands::Galera {
                uuid: status.local_state_uuid,
                seqno,
            },
            Some((_, None)) => Stands::Unknown(Why::Failed(
                "the server does not report its last commit".to_owned(),
            )),
            None => Stands::Gtid(server.gtid.current_pos.to_string()),
        };
    }
    match files.known().map(Holds::at_rest) {
        Ok(Holds::Nothing) => Stands::Empty,
        Ok(Holds::At { uuid, seqno, .. }) => Stands::Galera { uuid, seqno },
        Ok(logged @ Holds::Logged(_)) => Stands::Gtid(logged.to_string()),
        Ok(Holds::Unknown(why)) => Stands::Unknown(Why::Failed(why)),
        Err(why) => Stands::Unknown(why.clone()),
    }
}
