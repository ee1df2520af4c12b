//! The plan and the result of `backup prune`.

use jiff::Timestamp;
use serde::Serialize;

use super::Screen;
use super::age::age;
use super::style::Label;
use super::styled::{Column, Span, Styled};
use crate::decide::backup::prune::{JudgedBackup, PrunePlan, PruneVerdict};
use crate::failure::Exit;
use crate::model::backup::place::Place;
use crate::model::transfer::Bytes;

/// The backups of a folder, and which of them are deleted.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrunedBackups {
    pub folder: String,
    pub taken: Timestamp,
    /// Nothing was deleted.
    pub dry_run: bool,
    /// By cluster, the newest first.
    pub backups: Vec<PrunedBackup>,
    /// How many files were left alone because they are not backups of this program.
    pub other_files: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrunedBackup {
    pub name: String,
    /// `NAMESPACE/NAME`.
    pub cluster: String,
    pub as_of: Timestamp,
    pub size_bytes: u64,
    pub deleted: bool,
    /// Why it stays, unless `--keep` is the reason.
    pub reason: Option<String>,
}

impl From<&JudgedBackup> for PrunedBackup {
    fn from(backup: &JudgedBackup) -> Self {
        let reason = match &backup.verdict {
            PruneVerdict::Newest => Some("the newest good backup".to_owned()),
            PruneVerdict::LastOfDatabase(name) => {
                Some(format!("the last backup of database {name}"))
            }
            PruneVerdict::Damaged => Some("damaged, and not counted".to_owned()),
            PruneVerdict::Retained | PruneVerdict::Delete => None,
        };
        Self {
            name: backup.name.clone(),
            cluster: backup.cluster.clone(),
            as_of: backup.as_of,
            size_bytes: backup.size_bytes,
            deleted: backup.verdict == PruneVerdict::Delete,
            reason,
        }
    }
}

impl PrunedBackups {
    #[must_use]
    pub fn new(folder: &Place, plan: &PrunePlan, dry_run: bool, taken: Timestamp) -> Self {
        Self {
            folder: folder.to_string(),
            taken,
            dry_run,
            backups: plan.backups.iter().map(Into::into).collect(),
            other_files: plan.other_files,
        }
    }

    fn deleted(&self) -> impl Iterator<Item = &PrunedBackup> {
        self.backups.iter().filter(|backup| backup.deleted)
    }

    /// `2 of 9 backups (1.2 GiB)`.
    #[must_use]
    pub fn deleted_in_words(&self) -> String {
        let size = Bytes(self.deleted().map(|backup| backup.size_bytes).sum());
        format!(
            "{} of {} backups ({size})",
            self.deleted().count(),
            self.backups.len()
        )
    }

    pub fn show_plan(&self, out: &mut Styled) {
        let columns =
            ["BACKUP", "CLUSTER", "AGE", "SIZE", "ACTION"].map(|head| Column { head, yields: 0 });
        let row = |backup: &PrunedBackup| {
            let action = match &backup.reason {
                _ if backup.deleted => Span::new(Label::Warning, "delete"),
                Some(reason) => Span::plain(format!("keep: {reason}")),
                None => Span::plain("keep"),
            };
            vec![
                Span::plain(&backup.name),
                Span::plain(&backup.cluster),
                Span::plain(age(backup.as_of, self.taken)),
                Span::plain(Bytes(backup.size_bytes).to_string()),
                action,
            ]
        };
        if !self.backups.is_empty() {
            out.table(&columns, &self.backups.iter().map(row).collect::<Vec<_>>());
            out.end_line();
        }
        if self.other_files > 0 {
            let text = format!(
                "Files that stay because they are no backups of this program: {}.",
                self.other_files
            );
            out.hanging(Vec::new(), Label::Plain, &text);
        }
    }
}

impl Screen for PrunedBackups {
    const KIND: &'static str = "BackupPrune";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let (folder, deleted) = (&self.folder, self.deleted_in_words());
        let has_deletions = self.deleted().next().is_some();
        if self.dry_run || !has_deletions {
            self.show_plan(out);
        }

        let text = match (has_deletions, self.dry_run) {
            (false, _) => format!("There is nothing to delete in {folder}."),
            (true, true) => format!("{deleted} would be deleted from {folder} (dry run)."),
            (true, false) => format!("Deleted {deleted} from {folder}."),
        };
        out.hanging(Vec::new(), Label::Plain, &text);
    }

    fn names(&self) -> Vec<String> {
        self.deleted().map(|backup| backup.name.clone()).collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
