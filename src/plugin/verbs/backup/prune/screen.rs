//! The plan and the result of `backup prune`.

use jiff::Timestamp;
use serde::Serialize;

use diagnose::backup::prune::{BackupWithVerdict, PrunePlan, PruneVerdict};
use model::backup::place::BackupLocation;
use model::cluster::transfer::ByteSize;

use crate::output::CommandOutput;
use crate::output::age::format_age;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

/// The backups of a folder, and which of them are deleted.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrunedBackups {
    pub folder: String,
    #[serde(rename = "taken")]
    pub checked_at: Timestamp,
    /// Whether this is a dry run, in which nothing was deleted.
    #[serde(rename = "dryRun")]
    pub is_dry_run: bool,
    /// The backups, grouped by cluster, the newest first.
    pub backups: Vec<PrunedBackup>,
    /// How many files were left alone because they are not backups of this program.
    #[serde(rename = "otherFiles")]
    pub other_file_count: usize,
    #[serde(skip)]
    keeps_earlier_data: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrunedBackup {
    pub name: String,
    /// The cluster of the backup, as `NAMESPACE/NAME`.
    pub cluster: String,
    #[serde(rename = "asOf")]
    pub data_as_of: Timestamp,
    pub size_bytes: u64,
    #[serde(rename = "deleted")]
    pub is_deleted: bool,
    /// Why the backup is kept although `--keep` does not cover it. `null` if there is no such
    /// special reason.
    #[serde(rename = "reason")]
    pub reason_to_keep: Option<String>,
}

impl From<&BackupWithVerdict> for PrunedBackup {
    fn from(backup: &BackupWithVerdict) -> Self {
        let reason_to_keep = match &backup.verdict {
            PruneVerdict::Newest => Some("the newest good backup".to_owned()),
            PruneVerdict::NewestWithDatabase(name) => {
                Some(format!("the last backup of database {name}"))
            }
            PruneVerdict::NewestComplete(name) => {
                Some(format!("the last complete backup of database {name}"))
            }
            PruneVerdict::Damaged => Some("damaged, and not counted".to_owned()),
            PruneVerdict::EarlierData(why) => Some(why.describe().to_owned()),
            PruneVerdict::WithinRetention | PruneVerdict::Delete => None,
        };

        Self {
            name: backup.name.clone(),
            cluster: backup.cluster.clone(),
            data_as_of: backup.as_of,
            size_bytes: backup.size_bytes,
            is_deleted: backup.verdict == PruneVerdict::Delete,
            reason_to_keep,
        }
    }
}

impl PrunedBackups {
    #[must_use]
    pub fn new(
        folder: &BackupLocation,
        plan: &PrunePlan,
        is_dry_run: bool,
        checked_at: Timestamp,
    ) -> Self {
        Self {
            folder: folder.to_string(),
            checked_at,
            is_dry_run,
            backups: plan.backups.iter().map(Into::into).collect(),
            other_file_count: plan.other_file_count,
            keeps_earlier_data: plan
                .backups
                .iter()
                .any(|it| matches!(it.verdict, PruneVerdict::EarlierData(_))),
        }
    }

    fn deleted_backups(&self) -> impl Iterator<Item = &PrunedBackup> {
        self.backups.iter().filter(|backup| backup.is_deleted)
    }

    /// Describes what is deleted, such as `2 of 9 backups (1.2 GiB)`.
    #[must_use]
    pub fn describe_deletions(&self) -> String {
        let size = ByteSize(self.deleted_backups().map(|backup| backup.size_bytes).sum());
        format!(
            "{} of {} backups ({size})",
            self.deleted_backups().count(),
            self.backups.len()
        )
    }

    pub fn render_plan(&self, out: &mut StyledText) {
        let columns = ["BACKUP", "CLUSTER", "AGE", "SIZE", "ACTION"].map(|header| Column {
            header,
            drop_priority: 0,
        });
        let row = |backup: &PrunedBackup| {
            let action = match &backup.reason_to_keep {
                _ if backup.is_deleted => Span::new(TextStyle::Warning, "delete"),
                Some(reason) => Span::plain(format!("keep: {reason}")),
                None => Span::plain("keep"),
            };
            vec![
                Span::plain(&backup.name),
                Span::plain(&backup.cluster),
                Span::plain(format_age(backup.data_as_of, self.checked_at)),
                Span::plain(ByteSize(backup.size_bytes).to_string()),
                action,
            ]
        };

        if !self.backups.is_empty() {
            out.push_table(&columns, &self.backups.iter().map(row).collect::<Vec<_>>());
            out.end_line();
        }

        if self.keeps_earlier_data {
            let text = "The cluster may have been created again or emptied. To apply --keep to its earlier backups too, add --include-earlier-data.";
            out.push_wrapped(Vec::new(), TextStyle::Plain, text);
        }
        if self.other_file_count > 0 {
            let text = format!(
                "Files that stay because they are no backups of this program: {}.",
                self.other_file_count
            );
            out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
        }
    }
}

impl CommandOutput for PrunedBackups {
    const KIND: &'static str = "BackupPrune";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let folder = &self.folder;
        let deleted = self.describe_deletions();
        let has_deletions = self.deleted_backups().next().is_some();
        if self.is_dry_run || !has_deletions {
            self.render_plan(out);
        }

        let text = match (has_deletions, self.is_dry_run) {
            (false, _) => format!("There is nothing to delete in {folder}."),
            (true, true) => format!("{deleted} would be deleted from {folder} (dry run)."),
            (true, false) => format!("Deleted {deleted} from {folder}."),
        };
        out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
    }

    fn name_lines(&self) -> Vec<String> {
        self.deleted_backups()
            .map(|backup| backup.name.clone())
            .collect()
    }
}
