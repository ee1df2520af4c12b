//! The result of `backup errant`.

use std::path::Path;

use serde::Serialize;

use model::cluster::snapshot::Snapshot;
use model::names::{Ordinal, Target};
use model::replication::changes::ExtractedTransactions;

use super::CommandOutput;
use super::style::TextStyle;
use super::styled::StyledText;

/// The errant transactions that were saved from a server's binary log to a file. A transaction is
/// errant if the server has it and its primary does not. Transactions that are no longer in the
/// binary log are not included.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SavedTransactions {
    pub namespace: String,
    pub name: String,
    pub pod: String,
    pub primary: String,
    /// The local file with the transactions. `null` if there are no such transactions.
    pub file: Option<String>,
    /// The number of transactions in the file.
    #[serde(rename = "transactions")]
    pub transaction_count: u64,
    /// The range of saved GTIDs for each domain and server, such as `0-100-58..61`.
    #[serde(rename = "gtids")]
    pub gtid_ranges: Vec<String>,
}

impl SavedTransactions {
    #[must_use]
    pub fn empty(snapshot: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Self {
        let Target { namespace, name } = snapshot.target.clone();
        let pod = snapshot.pod_name(ordinal);
        let primary = snapshot.pod_name(primary);
        Self {
            namespace,
            name,
            pod,
            primary,
            file: None,
            transaction_count: 0,
            gtid_ranges: Vec::new(),
        }
    }

    #[must_use]
    pub fn with_saved_file(self, file: &Path, extracted: &ExtractedTransactions) -> Self {
        let gtid_ranges = extracted.ranges.iter().map(ToString::to_string).collect();
        Self {
            file: Some(file.display().to_string()),
            transaction_count: extracted.transaction_count,
            gtid_ranges,
            ..self
        }
    }

    #[must_use]
    pub fn summary(&self) -> String {
        let Self {
            pod,
            primary,
            transaction_count,
            ..
        } = self;
        let Some(file) = &self.file else {
            return format!(
                "The binary log of {pod} has no transaction that {primary} lacks; no file was created."
            );
        };

        let plural = if *transaction_count == 1 { "" } else { "s" };
        format!(
            "Saved {transaction_count} transaction{plural} of {pod} ({}) to {file}",
            self.gtid_ranges.join(", ")
        )
    }
}

impl CommandOutput for SavedTransactions {
    const KIND: &'static str = "SavedTransactions";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        out.push_wrapped(Vec::new(), TextStyle::Good, &self.summary());
    }

    fn name_lines(&self) -> Vec<String> {
        self.file.iter().cloned().collect()
    }
}
