//! The output of `backup logs`.

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use model::replication::binary_log::CopiedBinlogs;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;

/// The result of copying a server's binary logs into the folder next to a backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupLogs {
    #[serde(rename = "backup")]
    pub backup_location: String,
    pub folder: String,
    /// The server whose logs were copied.
    pub pod: String,
    /// The log files that were copied: new ones, and longer versions of files that were already
    /// stored.
    #[serde(rename = "copied")]
    pub copied_files: Vec<String>,
    /// The compressed size of the copied files.
    pub size_bytes: u64,
    /// The latest time, to the second, that can be restored from the stored logs.
    #[serde(rename = "until")]
    pub restorable_until: Timestamp,
    /// Whether the logs were decrypted: the server encrypts its binary logs, but the copies are not
    /// encrypted.
    #[serde(rename = "decrypted")]
    pub is_decrypted: bool,
}

impl BackupLogs {
    #[must_use]
    pub fn new(backup_location: String, folder: String, copied: CopiedBinlogs) -> Self {
        Self {
            backup_location,
            folder,
            pod: copied.pod,
            copied_files: copied.files,
            size_bytes: copied.size_bytes,
            restorable_until: copied.complete_until - SignedDuration::from_secs(1),
            is_decrypted: copied.was_decrypted,
        }
    }
}

impl CommandOutput for BackupLogs {
    const KIND: &'static str = "BackupLogs";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let Self {
            folder,
            pod,
            restorable_until,
            ..
        } = self;
        let copied = match self.copied_files.len() {
            0 => format!("{pod} has logged nothing new."),
            1 => format!("Copied 1 binary log of {pod}."),
            count => format!("Copied {count} binary logs of {pod}."),
        };
        out.push_wrapped(
            Vec::new(),
            TextStyle::Good,
            &format!("{copied} {folder} has the changes until {restorable_until}."),
        );

        if self.is_decrypted {
            let warning = format!(
                "{pod} encrypts its binary logs, and the copies are not encrypted: protect {folder}."
            );
            out.push_wrapped(Vec::new(), TextStyle::Warning, &warning);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.copied_files
            .iter()
            .map(|file| format!("{}/{file}", self.folder))
            .collect()
    }
}
