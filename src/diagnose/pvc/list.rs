//! Every volume that belongs or belonged to MariaDB, and its state.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, Why};
use model::failure::Exit;
use model::kubernetes::Workload;
use model::volumes::claims::{PodsByPvc, PvcDetails, StoredData};
use model::volumes::disk::DataDirState;
use model::volumes::quantity::Quantity;

use crate::volumes::data_volume::{data_claim_template, data_volume_name};

use super::ownership::{ClaimOwnership, OwnershipEvidence, find_claim_ownership};
use super::prune::{
    DataOnAllMembers, LeftoverDecision, LeftoverVolumes, RemainingMemberProblem,
    data_on_all_members, decide_leftover, find_leftovers, find_possibly_diverged_leftover,
};

/// Everything that was read about the PVCs of one namespace.
pub struct NamespaceVolumes<'a> {
    pub namespace: &'a str,
    pub cluster_snapshots: &'a [Snapshot],
    /// The files of left-over volumes that were read, by the name of their former pod.
    pub leftover_data_dirs_by_pod: &'a BTreeMap<String, Fact<DataDirState>>,
    pub volumes: &'a [PvcDetails],
    pub pods_by_pvc: &'a Fact<PodsByPvc>,
    /// The names of all StatefulSets.
    pub stateful_set_names: &'a Fact<BTreeSet<String>>,
    /// The reclaim policy of each PersistentVolume, by its name.
    pub reclaim_policies: &'a Fact<BTreeMap<String, String>>,
}

/// One PVC in the output of `pvc list`.
#[derive(Clone, Debug, PartialEq)]
pub struct ClaimEntry {
    pub namespace: String,
    pub pvc: PvcDetails,
    pub ownership: ClaimOwnership,
    pub mounted_by: Fact<BTreeSet<String>>,
    pub used_bytes: Fact<u64>,
    pub data_position: VolumePosition,
    pub reclaim_policy: Fact<String>,
    pub verdict: VolumeVerdict,
}

/// The Galera or GTID position of the data on a volume, or why it has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumePosition {
    Galera {
        uuid: Uuid,
        seqno: u64,
    },
    Gtid(String),
    Empty,
    /// The volume holds configuration or logs, but no data directory.
    NoDataDirectory,
    Unknown(Why),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeVerdict {
    InUse,
    /// The PVC belongs to a member whose pod does not exist now.
    NeededByMissingPod,
    /// The PVC is left over from a removed member. `pvc prune` would delete it, once a second
    /// snapshot confirms the state of the cluster.
    Prunable(String),
    Keep(String),
    /// The PVC is being deleted. The text says how to keep its data, if that is still possible.
    Terminating(Option<String>),
}

/// Lists the PVCs of all clusters, or only of `only_cluster`. PVCs of deleted clusters are
/// recognised by their names and labels.
#[must_use]
pub fn list_claims(observed: &NamespaceVolumes<'_>, only_cluster: Option<&str>) -> Vec<ClaimEntry> {
    let sets: Vec<&Workload> = observed
        .cluster_snapshots
        .iter()
        .map(|cluster| cluster.target_workload())
        .collect();
    let all_set_names = observed.stateful_set_names.known();
    let assessments: BTreeMap<&str, LeftoverAssessment> = observed
        .cluster_snapshots
        .iter()
        .map(|cluster| {
            (
                cluster.target.name.as_str(),
                LeftoverAssessment::new(cluster, observed),
            )
        })
        .collect();

    let to_entry = |volume: &PvcDetails| {
        let ownership = find_claim_ownership(volume, &sets, all_set_names).filter(|found| {
            only_cluster.is_none_or(|only_cluster| only_cluster == found.stateful_set)
                || sets.iter().any(|set| set.name == found.stateful_set)
        })?;
        let cluster = observed
            .cluster_snapshots
            .iter()
            .find(|cluster| cluster.target.name == ownership.stateful_set);
        Some(build_claim_entry(
            volume,
            ownership,
            cluster,
            observed,
            &assessments,
        ))
    };

    let mut entries: Vec<ClaimEntry> = observed.volumes.iter().filter_map(to_entry).collect();
    entries.sort_by(|a, b| {
        let sort_key = |entry: &ClaimEntry| {
            (
                entry.ownership.stateful_set.clone(),
                entry.ownership.ordinal,
                entry.pvc.name.clone(),
            )
        };
        sort_key(a).cmp(&sort_key(b))
    });
    entries
}

/// The left-over volumes of a cluster, compared with its members.
struct LeftoverAssessment {
    data_on_all_members: Result<DataOnAllMembers, Vec<RemainingMemberProblem>>,
    leftovers: Vec<LeftoverVolumes>,
}

impl LeftoverAssessment {
    fn new(cluster: &Snapshot, observed: &NamespaceVolumes<'_>) -> Self {
        let mut leftovers = find_leftovers(cluster, observed.volumes, observed.pods_by_pvc);
        for leftover in &mut leftovers {
            if let Some(files) = observed.leftover_data_dirs_by_pod.get(&leftover.pod) {
                leftover.data_dir_state = files.clone();
            }
        }

        Self {
            data_on_all_members: data_on_all_members(cluster),
            leftovers,
        }
    }

    fn verdict(&self, volume: &PvcDetails) -> VolumeVerdict {
        let has_volume = |leftover: &&LeftoverVolumes| {
            leftover.claims.iter().any(|claim| claim.uid == volume.uid)
        };
        let Some(leftover) = self.leftovers.iter().find(has_volume) else {
            return VolumeVerdict::NeededByMissingPod;
        };

        if leftover.is_blank() {
            return VolumeVerdict::Prunable(super::prune::BLANK_PVC_REASON.to_owned());
        }

        let members = match &self.data_on_all_members {
            Ok(members) => members,
            Err(problems) => {
                let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
                return VolumeVerdict::Keep(format!(
                    "the cluster is not healthy: {}",
                    problems.join("; ")
                ));
            }
        };

        match decide_leftover(
            leftover,
            find_possibly_diverged_leftover(&self.leftovers, members),
            members,
            &[],
        ) {
            _ if leftover.data_dir_state == Fact::Unknown(Why::NotRequested)
                && leftover.is_unused() =>
            {
                VolumeVerdict::Keep("its data was not read; --inspect reads it".to_owned())
            }
            LeftoverDecision::Delete { reason, .. } => VolumeVerdict::Prunable(reason),
            LeftoverDecision::Keep { reason, .. } => VolumeVerdict::Keep(reason),
        }
    }
}

fn build_claim_entry(
    volume: &PvcDetails,
    ownership: ClaimOwnership,
    cluster: Option<&Snapshot>,
    observed: &NamespaceVolumes<'_>,
    assessments: &BTreeMap<&str, LeftoverAssessment>,
) -> ClaimEntry {
    let mounted_by = observed
        .pods_by_pvc
        .clone()
        .map(|mounts| mounts.get(&volume.name).cloned().unwrap_or_default());
    let is_left = matches!(ownership.evidence, OwnershipEvidence::LeftBy(_));
    let member = cluster.and_then(|cluster| cluster.members.get(&ownership.ordinal));
    let member = member.filter(|_| !is_left);
    let replicas = cluster.map_or(0, |cluster| cluster.target_workload().replicas);
    let is_desired = cluster.is_some_and(|cluster| {
        cluster
            .target_workload()
            .includes_ordinal(ownership.ordinal)
    });

    let holds_data = match (&ownership.evidence, cluster.and_then(data_claim_template)) {
        (OwnershipEvidence::ClaimTemplate(template), Some(data)) => template == data,
        // If a server reported its data directory, it is not on any claim template.
        (OwnershipEvidence::ClaimTemplate(_), None) => cluster.is_none_or(|cluster| {
            cluster
                .members
                .values()
                .all(|member| member.data_dir.as_result().is_err())
        }),
        (OwnershipEvidence::PodTemplate(volume), _) => {
            cluster.and_then(data_volume_name) == Some(volume.as_str())
        }
        _ => true,
    };

    let is_mounted = mounted_by.as_result().map_or_else(
        |_| {
            member
                .and_then(|member| member.pod.as_ref())
                .is_some_and(|pod| pod.claim_names.contains(&volume.name))
        },
        |users| {
            users
                .iter()
                .any(|user| cluster.is_none_or(|it| *user != it.target_workload().path()))
        },
    );

    let verdict = match (
        &ownership.evidence,
        assessments.get(ownership.stateful_set.as_str()),
    ) {
        _ if volume.deletion_timestamp.is_some() => {
            VolumeVerdict::Terminating(retention_advice(volume, observed.reclaim_policies))
        }
        (OwnershipEvidence::PodTemplate(_), _) if replicas == 0 => {
            VolumeVerdict::NeededByMissingPod
        }
        (OwnershipEvidence::ClaimTemplate(_) | OwnershipEvidence::PodTemplate(_), _)
            if is_desired =>
        {
            if is_mounted {
                VolumeVerdict::InUse
            } else {
                VolumeVerdict::NeededByMissingPod
            }
        }
        (OwnershipEvidence::ClaimTemplate(_), Some(assessment)) => assessment.verdict(volume),
        _ if is_mounted => VolumeVerdict::InUse,
        (OwnershipEvidence::LeftBy(command), _) => VolumeVerdict::Keep(format!(
            "the data from before `{command}`; once you no longer need it, run `kubectl delete pvc {}`",
            volume.name
        )),
        (OwnershipEvidence::Label(label), _) => VolumeVerdict::Keep(format!(
            "no StatefulSet uses it now, so there is no member to compare it with ({label})"
        )),
        _ => VolumeVerdict::Keep(format!(
            "only its name suggests a former StatefulSet {}; it may belong to another application",
            ownership.stateful_set
        )),
    };

    let reclaim_policy = volume.reclaim_policy(observed.reclaim_policies);
    let files = observed
        .leftover_data_dirs_by_pod
        .get(&ownership.ordinal.name())
        .filter(|_| !is_left)
        .or(member.map(|member| &member.data_dir));
    let used_bytes = match files {
        _ if !holds_data => Fact::Unknown(Why::Failed(
            "it does not contain the data directory".to_owned(),
        )),
        Some(files) => match files.as_result() {
            Ok(files) => measure_used_bytes(files, volume).into(),
            Err(why) => Fact::Unknown(why.clone()),
        },
        None => Fact::Unknown(Why::NotRequested),
    };

    let data_position = match &ownership.evidence {
        _ if !holds_data => VolumePosition::NoDataDirectory,
        OwnershipEvidence::PodTemplate(_) if replicas > 1 => VolumePosition::Unknown(Why::Failed(
            format!("{replicas} pods have their data on it"),
        )),
        _ => data_position(member, files),
    };

    ClaimEntry {
        namespace: observed.namespace.to_owned(),
        pvc: volume.clone(),
        ownership,
        mounted_by,
        used_bytes,
        data_position,
        reclaim_policy,
        verdict,
    }
}

/// Returns the used bytes of a volume. If the volume is only a folder of a larger file system
/// (local-path, `hostPath`, NFS), the size of the data directory is returned.
fn measure_used_bytes(files: &DataDirState, volume: &PvcDetails) -> Result<u64, Why> {
    let capacity = volume
        .capacity
        .as_ref()
        .and_then(|capacity| capacity.parse::<Quantity>().ok());
    if capacity
        .is_none_or(|capacity| u128::from(files.disk_space.total_bytes) <= capacity.bytes * 11 / 10)
    {
        return Ok(files.disk_space.used_bytes);
    }

    let unknown = || {
        Why::Failed("the volume is a folder of a larger file system, and its data directory was not measured in time".to_owned())
    };
    files.data_bytes.ok_or_else(unknown)
}

/// Explains how to save the data of a PVC that is being deleted. The PVC cannot be kept, but its
/// volume stays if its reclaim policy is changed to `Retain`.
fn retention_advice(
    volume: &PvcDetails,
    reclaim_policies: &Fact<BTreeMap<String, String>>,
) -> Option<String> {
    let name = volume.volume_name.as_ref()?;
    let policy = reclaim_policies
        .known()?
        .get(name)
        .filter(|policy| *policy == "Delete")?;

    let retain = r#"'{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#;
    Some(format!(
        "its data is deleted with it (reclaim policy {policy}). To keep the data, run `kubectl patch pv {name} -p {retain}` now"
    ))
}

/// The position of a volume's data, as reported by its server or, if that does not run, by its
/// files.
fn data_position(member: Option<&Member>, files: Option<&Fact<DataDirState>>) -> VolumePosition {
    let Some(files) = files else {
        return VolumePosition::Unknown(Why::NotRequested);
    };

    if let Some(Ok(server)) = member.map(|member| member.server.as_result()) {
        return match server
            .galera
            .as_ref()
            .map(|galera| (&galera.status, galera.status.last_committed))
        {
            Some((status, Some(seqno))) => VolumePosition::Galera {
                uuid: status.local_state_uuid,
                seqno,
            },
            Some((_, None)) => VolumePosition::Unknown(Why::Failed(
                "the server does not report its last commit".to_owned(),
            )),
            None => VolumePosition::Gtid(server.gtid_variables.current_pos.to_string()),
        };
    }

    match files.as_result().map(StoredData::from_stopped_server) {
        Ok(StoredData::Empty) => VolumePosition::Empty,
        Ok(StoredData::StoppedAtGaleraPosition { uuid, seqno, .. }) => {
            VolumePosition::Galera { uuid, seqno }
        }
        Ok(logged @ StoredData::StoppedAtBinlogPosition(_)) => {
            VolumePosition::Gtid(logged.to_string())
        }
        Ok(StoredData::Unknown(why)) => VolumePosition::Unknown(Why::Failed(why)),
        Err(why) => VolumePosition::Unknown(why.clone()),
    }
}

/// The result of `pvc list`.
pub struct VolumeInventory {
    pub taken_at: jiff::Timestamp,
    /// The namespace that was listed; `None` for all namespaces.
    pub namespace: Option<String>,
    /// The PVCs, sorted by namespace, cluster and ordinal.
    pub entries: Vec<ClaimEntry>,
    /// The reasons why volumes that the user asked to read were skipped.
    pub skip_reasons: Vec<String>,
    /// The optional information that could not be read: what it is, and why.
    pub read_failures: Vec<(&'static str, Why)>,
    pub exit: Exit,
}
