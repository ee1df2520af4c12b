//! The output of `pvc usage`.

use std::collections::BTreeMap;

use serde::Serialize;

use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::rules::storage;
use diagnose::{compute_verdict, exit_code_of_unread};
use model::cluster::folders::StorageMedium;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::cluster::volume_contents::{FileKind, FolderListings, KindUsage};
use model::cluster::written_volumes::WrittenVolume;
use model::fact::Why;
use model::failure::Exit;
use model::names::Ordinal;
use model::volumes::file_system::FILLING_PERCENT;

use crate::output::CommandOutput;
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::UnknownReason;

/// What uses the volumes that the servers of a cluster write to.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeUsageReport {
    pub namespace: String,
    pub name: String,
    pub volumes: Vec<UsedVolume>,
    /// The pods whose volumes could not be read.
    pub unread: Vec<UnreadPod>,
    /// The commands that make room, if a volume is filling up.
    #[serde(rename = "next")]
    pub next_commands: Vec<Arrow>,
    #[serde(skip)]
    exit: Exit,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UsedVolume {
    pub pod: String,
    /// The data directory, or the mount path of another volume.
    pub path: String,
    /// The name of the PVC; `null` for other volumes.
    pub pvc: Option<String>,
    pub total_bytes: u64,
    pub available_bytes: u64,
    pub used_percent: u64,
    /// `null` if the file system has no limit on the number of files.
    pub inodes_used_percent: Option<u64>,
    /// The files by kind, the largest first.
    pub contents: Vec<VolumeContent>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeContent {
    pub kind: FileKind,
    pub size_bytes: u64,
    /// The number of files; `null` if they could not be counted.
    pub files: Option<u64>,
    /// The name of the largest file or database directory.
    pub largest: Option<String>,
    pub largest_bytes: Option<u64>,
}

/// A pod that could not be read, and why.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnreadPod {
    pub pod: String,
    #[serde(flatten)]
    pub reason: UnknownReason,
}

impl UnreadPod {
    pub fn new(snapshot: &Snapshot, ordinal: Ordinal, why: &Why) -> Self {
        Self {
            pod: snapshot.pod_name(ordinal),
            reason: why.into(),
        }
    }

    pub fn render(&self, out: &mut StyledText) {
        let text = format!("{} was not read: {}", self.pod, self.reason.message);
        out.push_wrapped(Vec::new(), TextStyle::Warning, &text);
    }
}

impl VolumeUsageReport {
    #[must_use]
    pub fn new(
        snapshot: &Snapshot,
        listings: BTreeMap<Ordinal, Result<FolderListings, Why>>,
        flags: &InheritedFlags,
    ) -> Self {
        let rules = [
            &storage::VOLUME_FULL,
            &storage::VOLUME_FILLING,
            &storage::OTHER_VOLUME_FULL,
            &storage::OTHER_VOLUME_FILLING,
            &storage::INODES_USED_UP,
        ];
        let mut findings = compute_verdict(snapshot).findings.into_iter();
        let format = |it: &NextCommand| flags.format_command(it, &snapshot.target.namespace);
        let next_commands = findings.find(|it| rules.contains(&it.rule)).map(|finding| {
            let mut lines = Vec::from_iter(finding.next_commands.iter().map(format));
            lines.retain(|line| !line.command.only_shows());
            if lines.is_empty() {
                lines.push(format(&Verb::Explain.command(finding.rule.code)));
            }
            lines
        });
        let mut report = Self {
            next_commands: next_commands.unwrap_or_default(),
            namespace: snapshot.target.namespace.clone(),
            name: snapshot.target.name.clone(),
            volumes: Vec::new(),
            unread: Vec::new(),
            exit: exit_code_of_unread(listings.values().filter_map(|it| it.as_ref().err())),
        };

        for (ordinal, listing) in listings {
            match listing {
                Ok(listing) => {
                    let volumes = snapshot.written_volumes(ordinal);
                    let server = responding_server(snapshot, ordinal);
                    let usages = listing.usage_by_kind(&volumes, server);
                    let used = volumes.iter().zip(usages).map(|(volume, kinds)| {
                        UsedVolume::new(snapshot.pod_name(ordinal), volume, kinds)
                    });
                    report.volumes.extend(used);
                }
                Err(why) => report.unread.push(UnreadPod::new(snapshot, ordinal, &why)),
            }
        }

        report
    }
}

impl UsedVolume {
    fn new(pod: String, volume: &WrittenVolume, kinds: Vec<KindUsage>) -> Self {
        let content = |usage: KindUsage| VolumeContent {
            kind: usage.kind,
            size_bytes: usage.size_bytes,
            files: usage.file_count,
            largest_bytes: usage.largest.as_ref().map(|entry| entry.size_bytes),
            largest: usage.largest.map(|entry| entry.name),
        };

        Self {
            pod,
            path: volume.usage.path.clone(),
            pvc: match &volume.medium {
                StorageMedium::Claim(name) => Some(name.clone()),
                _ => None,
            },
            total_bytes: volume.usage.space.total_bytes,
            available_bytes: volume.usage.space.available_bytes,
            used_percent: volume.usage.space.used_percent(),
            inodes_used_percent: volume.usage.inodes.map(|inodes| inodes.used_percent()),
            contents: kinds.into_iter().map(content).collect(),
        }
    }

    fn is_filling(&self) -> bool {
        self.used_percent.max(self.inodes_used_percent.unwrap_or(0)) >= FILLING_PERCENT
    }

    /// Whether the volume only holds a directory such as an empty `tmpdir`, and has room.
    fn is_negligible(&self) -> bool {
        let mut kinds = self.contents.iter().map(|content| content.kind);
        self.pvc.is_none()
            && !self.is_filling()
            && kinds.all(|kind| matches!(kind, FileKind::Elsewhere | FileKind::OtherFiles))
    }

    fn render(&self, out: &mut StyledText) {
        let pvc = self.pvc.as_ref().map(|name| format!(" (PVC {name})"));
        let inodes = self.inodes_used_percent.filter(|it| *it >= FILLING_PERCENT);
        let heading = format!(
            "{} {}{}: {} % of {} used, {} available{}",
            self.pod,
            self.path,
            pvc.unwrap_or_default(),
            self.used_percent,
            ByteSize(self.total_bytes),
            ByteSize(self.available_bytes),
            inodes.map_or_else(String::new, |it| format!(", {it} % of inodes used")),
        );
        let style = if self.is_filling() {
            TextStyle::Warning
        } else {
            TextStyle::Heading
        };
        out.push_wrapped(Vec::new(), style, &heading);

        let columns = [("CONTENT", 0), ("SIZE", 0), ("FILES", 1), ("LARGEST", 2)];
        let columns = columns.map(|(header, drop_priority)| Column {
            header,
            drop_priority,
        });
        let rows: Vec<Vec<Span>> = self.contents.iter().map(VolumeContent::row).collect();
        if !rows.is_empty() {
            out.push_table(&columns, &rows);
        }
    }
}

impl VolumeContent {
    fn row(&self) -> Vec<Span> {
        let kind = match self.kind {
            FileKind::Tables => "tables",
            FileKind::BinaryLogs => "binary logs",
            FileKind::RelayLogs => "relay logs",
            FileKind::Gcache => "gcache",
            FileKind::UndoLogs => "undo logs",
            FileKind::RedoLogs => "redo logs",
            FileKind::SystemTablespace => "system tablespace",
            FileKind::TemporaryFiles => "temporary files",
            FileKind::OtherFiles => "other files",
            FileKind::Elsewhere => "in other directories",
        };
        let largest = self.largest.as_ref().zip(self.largest_bytes);
        let largest = largest
            .filter(|_| matches!(self.kind, FileKind::Tables | FileKind::OtherFiles))
            .map(|(name, bytes)| format!("{name} ({})", ByteSize(bytes)));

        vec![
            Span::plain(kind),
            Span::plain(ByteSize(self.size_bytes).to_string()),
            Span::plain(self.files.map(|it| it.to_string()).unwrap_or_default()),
            Span::plain(largest.unwrap_or_default()),
        ]
    }
}

impl CommandOutput for VolumeUsageReport {
    const KIND: &'static str = "VolumeUsage";

    fn render(&self, wide: bool, out: &mut StyledText) {
        if self.volumes.is_empty() && self.unread.is_empty() {
            out.push_line(TextStyle::Plain, format!("{} has no pods.", self.name));
        }
        let volumes = self.volumes.iter();
        let shown: Vec<_> = volumes.filter(|it| wide || !it.is_negligible()).collect();
        for (index, volume) in shown.iter().enumerate() {
            volume.render(out);
            if index + 1 < shown.len() + self.unread.len() {
                out.end_line();
            }
        }
        for pod in &self.unread {
            pod.render(out);
        }
        out.push_arrows(&self.next_commands);
    }

    fn name_lines(&self) -> Vec<String> {
        let pvcs = self.volumes.iter().filter_map(|volume| volume.pvc.as_ref());
        pvcs.map(|name| format!("persistentvolumeclaim/{name}"))
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
