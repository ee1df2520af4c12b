//! The result of `backup errant`.

use std::path::Path;

use serde::Serialize;

use crate::failure::Exit;
use crate::model::changes::Extracted;
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;

use super::Screen;
use super::style::Label;
use super::styled::Styled;

/// The transactions that a server has and its primary lacks, as far as its binary log contains them.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SavedTransactions {
    pub namespace: String,
    pub name: String,
    pub pod: String,
    pub primary: String,
    /// The local file. `null`: there are no such transactions.
    pub file: Option<String>,
    /// The number of transactions in the file.
    pub transactions: u64,
    /// The first and the last of them for each domain and server: `0-100-58..61`.
    pub gtids: Vec<String>,
}

impl SavedTransactions {
    #[must_use]
    pub fn none(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Self {
        let Target { namespace, name } = seen.target.clone();
        let (pod, primary) = (seen.pod_name(ordinal), seen.pod_name(primary));
        Self {
            namespace,
            name,
            pod,
            primary,
            file: None,
            transactions: 0,
            gtids: Vec::new(),
        }
    }

    #[must_use]
    pub fn with(self, file: &Path, extracted: &Extracted) -> Self {
        let gtids = extracted.ranges.iter().map(ToString::to_string).collect();
        Self {
            file: Some(file.display().to_string()),
            transactions: extracted.count,
            gtids,
            ..self
        }
    }

    #[must_use]
    pub fn summary(&self) -> String {
        let Self {
            pod,
            primary,
            transactions,
            ..
        } = self;
        let Some(file) = &self.file else {
            return format!(
                "The binary log of {pod} has no transaction that {primary} lacks; no file was created."
            );
        };
        let plural = if *transactions == 1 { "" } else { "s" };
        format!(
            "Saved {transactions} transaction{plural} of {pod} ({}) to {file}",
            self.gtids.join(", ")
        )
    }
}

impl Screen for SavedTransactions {
    const KIND: &'static str = "SavedTransactions";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        out.hanging(Vec::new(), Label::Good, &self.summary());
    }

    fn names(&self) -> Vec<String> {
        self.file.iter().cloned().collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
