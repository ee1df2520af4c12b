//! The screen of `backup logs`.

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::Screen;
use super::style::Label;
use super::styled::Styled;
use crate::carry_out::backup::logs::CopiedLogs;
use crate::failure::Exit;

/// The binary logs that were copied beside a backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupLogs {
    pub backup: String,
    pub folder: String,
    /// The server whose logs were copied.
    pub pod: String,
    /// The files in the folder that are new, or were replaced by longer ones.
    pub copied: Vec<String>,
    /// Their compressed size.
    pub size_bytes: u64,
    /// The last second that the stored logs cover.
    pub until: Timestamp,
    /// The server encrypts its logs, and these copies are not encrypted.
    pub decrypted: bool,
}

impl BackupLogs {
    #[must_use]
    pub fn new(backup: String, folder: String, copied: CopiedLogs) -> Self {
        Self {
            backup,
            folder,
            pod: copied.pod,
            copied: copied.files,
            size_bytes: copied.size_bytes,
            until: copied.began - SignedDuration::from_secs(1),
            decrypted: copied.was_decrypted,
        }
    }
}

impl Screen for BackupLogs {
    const KIND: &'static str = "BackupLogs";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let Self {
            folder, pod, until, ..
        } = self;
        let copied = match self.copied.len() {
            0 => format!("{pod} has logged nothing new."),
            1 => format!("Copied 1 binary log of {pod}."),
            count => format!("Copied {count} binary logs of {pod}."),
        };
        out.hanging(
            Vec::new(),
            Label::Good,
            &format!("{copied} {folder} has the changes until {until}."),
        );
        if self.decrypted {
            let warning = format!(
                "{pod} encrypts its binary logs, and the copies are not encrypted: protect {folder}."
            );
            out.hanging(Vec::new(), Label::Warning, &warning);
        }
    }

    fn names(&self) -> Vec<String> {
        self.copied
            .iter()
            .map(|file| format!("{}/{file}", self.folder))
            .collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
