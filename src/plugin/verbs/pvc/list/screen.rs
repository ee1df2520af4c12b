//! The output of the `pvc` commands.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::pvc::list::{ClaimEntry, VolumeInventory, VolumePosition, VolumeVerdict};
use diagnose::pvc::ownership::OwnershipEvidence;
use model::failure::Exit;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::{UnknownReason, value_or_unknown_reason};

/// The PVCs of all MariaDB clusters in a namespace, or in all namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeList {
    #[serde(rename = "taken")]
    pub checked_at: Timestamp,
    /// The namespace that was listed. `null` for all namespaces.
    pub namespace: Option<String>,
    /// The PVCs, sorted by namespace, cluster and ordinal.
    pub items: Vec<VolumeStatus>,
    /// Why the contents of some volumes were not read, although `--inspect` was given.
    #[serde(rename = "unread")]
    pub inspection_skip_reasons: Vec<String>,
    /// The kinds of Kubernetes objects that could not be listed. Such failures never change the
    /// exit code.
    #[serde(rename = "unseen")]
    pub unlisted_kinds: Vec<UnlistedKind>,
    /// Helper Jobs that may still exist, because their deletion was not confirmed. Kubernetes stops
    /// them at their deadline.
    #[serde(rename = "left")]
    pub leftover_jobs: Vec<String>,
    pub exit_code: u8,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

/// A PVC of a MariaDB cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeStatus {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    /// The StatefulSet that the PVC belongs or belonged to.
    pub cluster: String,
    /// The pod that uses the PVC, or would use it. If all pods share the PVC, this is the first
    /// pod.
    pub pod: String,
    pub ordinal: u32,
    /// How the PVC was matched to `cluster`: `claimTemplate`, `podTemplate` (all pods mount it),
    /// `label` or `name`. A PVC that was matched only by `name` may belong to another application.
    #[serde(rename = "belongsBy")]
    pub ownership_evidence: String,
    /// The pods that mount the PVC.
    pub mounted_by: Option<Vec<String>>,
    #[serde(rename = "mountedByUnknown")]
    pub mounted_by_unknown_reason: Option<UnknownReason>,
    /// The phase of the PVC (`status.phase`).
    pub phase: String,
    /// The requested size.
    #[serde(rename = "requested")]
    pub requested_size: Option<String>,
    pub capacity: Option<String>,
    pub storage_class: Option<String>,
    /// The name of the `PersistentVolume`.
    #[serde(rename = "volume")]
    pub persistent_volume_name: Option<String>,
    pub used_bytes: Option<u64>,
    #[serde(rename = "usedUnknown")]
    pub usage_unknown_reason: Option<UnknownReason>,
    /// The position of the data: `UUID:SEQNO` for Galera, a GTID position for replication, `empty`,
    /// or `noData` if the volume holds no data directory.
    #[serde(rename = "position")]
    pub data_position: Option<String>,
    #[serde(rename = "positionUnknown")]
    pub position_unknown_reason: Option<UnknownReason>,
    /// The reclaim policy of the volume: `Delete` or `Retain`.
    pub reclaim_policy: Option<String>,
    #[serde(rename = "reclaimPolicyUnknown")]
    pub reclaim_policy_unknown_reason: Option<UnknownReason>,
    /// Whether the PVC is needed: `inUse`, `wanted` (required, but not mounted), `mayGo` (left
    /// over, and not needed), `keep` or `beingDeleted`.
    pub verdict: String,
    /// An explanation of `verdict`, for display. For a left-over PVC, it says why the PVC is needed
    /// or not. For a PVC that is being deleted, it says how to keep the data. The text may change
    /// between releases.
    #[serde(rename = "because")]
    pub reason: Option<String>,
}

/// A kind of Kubernetes object that could not be listed, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "UnseenKind"))]
pub struct UnlistedKind {
    #[serde(rename = "fact")]
    pub object_kind: String,
    pub reason: String,
    pub message: String,
}

impl VolumeStatus {
    fn new(entry: &ClaimEntry) -> Self {
        let ClaimEntry {
            namespace,
            pvc,
            ownership,
            mounted_by,
            used_bytes,
            data_position,
            reclaim_policy,
            verdict,
        } = entry;
        let (mounted_by, mounted_by_unknown_reason) =
            value_or_unknown_reason(mounted_by, |pods: &BTreeSet<String>| {
                pods.iter().cloned().collect()
            });
        let (used_bytes, usage_unknown_reason) = value_or_unknown_reason(used_bytes, |used| *used);
        let (reclaim_policy, reclaim_policy_unknown_reason) =
            value_or_unknown_reason(reclaim_policy, Clone::clone);
        let (data_position, position_unknown_reason) = match data_position {
            VolumePosition::Galera { uuid, seqno } => (Some(format!("{uuid}:{seqno}")), None),
            VolumePosition::Gtid(position) => (Some(position.clone()), None),
            VolumePosition::Empty => (Some("empty".to_owned()), None),
            VolumePosition::NoDataDirectory => (Some("noData".to_owned()), None),
            VolumePosition::Unknown(why) => (None, Some(why.into())),
        };
        let (verdict, reason) = match verdict {
            VolumeVerdict::InUse => ("inUse", None),
            VolumeVerdict::NeededByMissingPod => ("wanted", None),
            VolumeVerdict::Prunable(reason) => ("mayGo", Some(reason.clone())),
            VolumeVerdict::Keep(reason) => ("keep", Some(reason.clone())),
            VolumeVerdict::Terminating(rescue) => ("beingDeleted", rescue.clone()),
        };
        let by = match ownership.evidence {
            OwnershipEvidence::ClaimTemplate(_) => "claimTemplate",
            OwnershipEvidence::PodTemplate(_) => "podTemplate",
            OwnershipEvidence::Label(_) | OwnershipEvidence::LeftBy(_) => "label",
            OwnershipEvidence::NameOnly => "name",
        };

        Self {
            namespace: namespace.clone(),
            name: pvc.name.clone(),
            uid: pvc.uid.clone(),
            cluster: ownership.stateful_set.clone(),
            pod: ownership.ordinal.name(),
            ordinal: ownership.ordinal.number(),
            ownership_evidence: by.to_owned(),
            mounted_by,
            mounted_by_unknown_reason,
            phase: pvc.phase.clone(),
            requested_size: pvc.requested_size.clone(),
            capacity: pvc.capacity.clone(),
            storage_class: pvc.storage_class.clone(),
            persistent_volume_name: pvc.volume_name.clone(),
            used_bytes,
            usage_unknown_reason,
            data_position,
            position_unknown_reason,
            reclaim_policy,
            reclaim_policy_unknown_reason,
            verdict: verdict.to_owned(),
            reason,
        }
    }
}

impl VolumeList {
    #[must_use]
    pub fn new(inventory: &VolumeInventory, leftover_jobs: Vec<String>) -> Self {
        let unseen = inventory.read_failures.iter().map(|(fact, why)| {
            let UnknownReason { reason, message } = why.into();
            UnlistedKind {
                object_kind: (*fact).to_owned(),
                reason,
                message,
            }
        });

        Self {
            checked_at: inventory.taken_at,
            namespace: inventory.namespace.clone(),
            items: inventory.entries.iter().map(VolumeStatus::new).collect(),
            inspection_skip_reasons: inventory.skip_reasons.clone(),
            unlisted_kinds: unseen.collect(),
            leftover_jobs,
            exit_code: inventory.exit.code(),
            exit: inventory.exit,
        }
    }
}

fn table_row(item: &VolumeStatus, wide: bool) -> Vec<Span> {
    let unknown = || Span::new(TextStyle::Warning, "?");
    let mounted = match item.mounted_by.as_deref() {
        None => unknown(),
        Some([]) => Span::new(TextStyle::Faint, "no"),
        Some(pods) => Span::plain(pods.join(",")),
    };
    let used = item.used_bytes.map_or_else(
        || {
            if item.data_position.as_deref() == Some("noData") {
                Span::new(TextStyle::Faint, "-")
            } else {
                unknown()
            }
        },
        |bytes| Span::plain(format!("{}Mi", bytes >> 20)),
    );
    let position = match item.data_position.as_deref() {
        None => unknown(),
        Some("noData") => Span::new(TextStyle::Faint, "-"),
        Some("") => Span::new(TextStyle::Faint, "none"),
        Some(position) if wide => Span::plain(position),
        Some(position) => Span::plain(shorten_position(position)),
    };
    let verdict = match item.verdict.as_str() {
        "inUse" => Span::new(TextStyle::Good, "in use"),
        "wanted" => Span::new(TextStyle::Warning, "required, not mounted"),
        "mayGo" => Span::plain("left over: not needed"),
        "keep" => Span::new(TextStyle::Warning, "left over: keep"),
        _ => Span::new(TextStyle::Error, "being deleted"),
    };
    let cluster = if item.ownership_evidence == "name" {
        format!("{}?", item.cluster)
    } else {
        item.cluster.clone()
    };
    let pod = if item.ownership_evidence == "podTemplate" {
        "all".to_owned()
    } else {
        item.ordinal.to_string()
    };

    let mut row = vec![
        Span::plain(&item.name),
        Span::plain(cluster),
        Span::plain(pod),
        mounted,
    ];
    row.push(item.capacity.as_ref().map_or_else(unknown, Span::plain));
    row.extend([
        used,
        position,
        item.reclaim_policy
            .as_ref()
            .map_or_else(unknown, Span::plain),
    ]);
    if wide {
        row.push(
            item.storage_class
                .as_ref()
                .map_or_else(|| Span::new(TextStyle::Faint, "-"), Span::plain),
        );
        row.push(
            item.persistent_volume_name
                .as_ref()
                .map_or_else(|| Span::new(TextStyle::Faint, "-"), Span::plain),
        );
    }
    row.push(verdict);
    row
}

/// Shortens the UUID in a Galera position to its first eight characters, which suffice to
/// distinguish histories.
fn shorten_position(position: &str) -> String {
    match position.split_once(':') {
        Some((uuid, seqno)) if uuid.len() == 36 => format!("{}:{seqno}", &uuid[..8]),
        _ => position.to_owned(),
    }
}

impl CommandOutput for VolumeList {
    const KIND: &'static str = "VolumeList";

    fn render(&self, wide: bool, out: &mut StyledText) {
        if self.items.is_empty() {
            let scope = self.namespace.as_ref().map_or_else(
                || "any namespace".to_owned(),
                |one| format!("namespace {one}"),
            );
            out.push_line(
                TextStyle::Plain,
                format!("No PVC of a MariaDB StatefulSet found in {scope}."),
            );
        } else {
            let column = |header, drop_priority| Column {
                header,
                drop_priority,
            };
            let mut columns = vec![
                column("NAME", 0),
                column("CLUSTER", 4),
                column("POD", 5),
                column("MOUNTED", 0),
            ];
            columns.extend([
                column("SIZE", 1),
                column("USED", 2),
                column("POSITION", 0),
                column("RECLAIM", 3),
            ]);
            if wide {
                columns.extend([column("CLASS", 6), column("VOLUME", 7)]);
            }
            columns.push(column("VERDICT", 0));

            let mut rows: Vec<Vec<Span>> = self
                .items
                .iter()
                .map(|item| table_row(item, wide))
                .collect();
            if self.namespace.is_none() {
                columns.insert(0, column("NAMESPACE", 0));
                for (row, item) in rows.iter_mut().zip(&self.items) {
                    row.insert(0, Span::plain(&item.namespace));
                }
            }
            out.push_table(&columns, &rows);
        }

        let items_with_reason = self
            .items
            .iter()
            .filter_map(|item| Some((item, item.reason.as_ref()?)));
        for (item, reason) in items_with_reason {
            let namespace_prefix = if self.namespace.is_none() {
                format!("{}/", item.namespace)
            } else {
                String::new()
            };
            out.push_wrapped(
                vec![Span::plain(format!("{namespace_prefix}{}: ", item.name))],
                TextStyle::Plain,
                reason,
            );
        }

        for why in &self.inspection_skip_reasons {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "! ")],
                TextStyle::Plain,
                why,
            );
        }
        if !self.leftover_jobs.is_empty() {
            let text = format!(
                "not removed yet: {}; Kubernetes ends and removes them",
                self.leftover_jobs.join(", ")
            );
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "! ")],
                TextStyle::Plain,
                &text,
            );
        }
        for unseen in &self.unlisted_kinds {
            out.push_wrapped(
                Vec::new(),
                TextStyle::Faint,
                &format!(
                    "{} could not be listed: {}",
                    unseen.object_kind, unseen.message
                ),
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.items
            .iter()
            .map(|item| format!("persistentvolumeclaim/{}", item.name))
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
