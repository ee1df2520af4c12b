//! The progress of one state transfer, in the document and on the screen.

use serde::Serialize;

use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::{ByteSize, StateTransfer};
use model::names::Ordinal;

use crate::output::age::format_duration;
use crate::output::unknown::{UnknownReason, value_or_unknown_reason};

/// A running state transfer (SST).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferStatus {
    /// The pod that receives the transfer. `null` if it is not a visible pod of this StatefulSet.
    pub joiner: Option<String>,
    /// The pod that sends the transfer. `null` if unknown.
    pub donor: Option<String>,
    /// The SST method: `rsync`, `mariabackup` or `mysqldump`. `null` if the script of the transfer
    /// is not visible.
    pub method: Option<String>,
    /// How long the transfer has been running. This is measured on the donor if possible, otherwise
    /// from when the joiner began to wait.
    pub running_seconds: Option<u64>,
    /// The total size of the files that the joiner has written in this transfer. It may be too high
    /// if rsync overwrites existing files.
    pub received_bytes: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "receivedBytesUnknown")]
    pub received_bytes_unknown_reason: Option<UnknownReason>,
    /// The size of the data that the donor copies. It approximates the final size of the transfer.
    pub total_bytes: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "totalBytesUnknown")]
    pub total_bytes_unknown_reason: Option<UnknownReason>,
    /// The average rate since the transfer began. `null` if it has just begun.
    pub bytes_per_second: Option<String>,
    /// A lower estimate of the remaining transfer time, based on the average rate so far. It
    /// excludes the time to apply the copied data. `null` if unknown, or if no data arrives.
    pub seconds_left: Option<u64>,
}

impl TransferStatus {
    pub(super) fn new(snapshot: &Snapshot, transfer: &StateTransfer) -> Self {
        let name = |ordinal: Option<Ordinal>| ordinal.map(|ordinal| snapshot.pod_name(ordinal));
        let (received_bytes, received_bytes_unknown_reason) =
            value_or_unknown_reason(&transfer.received_bytes, ToString::to_string);
        let (total_bytes, total_bytes_unknown_reason) =
            value_or_unknown_reason(&transfer.total_bytes, ToString::to_string);

        Self {
            joiner: name(transfer.joiner),
            donor: name(transfer.donor),
            method: transfer.method.clone(),
            running_seconds: transfer.elapsed_seconds,
            received_bytes,
            received_bytes_unknown_reason,
            total_bytes,
            total_bytes_unknown_reason,
            bytes_per_second: transfer.bytes_per_second().map(|pace| pace.to_string()),
            seconds_left: transfer.remaining_seconds(),
        }
    }

    /// Describes the transfer, such as `db-0 → db-2 by rsync: 45 MiB of about 1.9 GiB in 20s, 2.2
    /// MiB/s, about 14m left`.
    pub(super) fn describe(&self) -> String {
        let pod = |name: &Option<String>| name.clone().unwrap_or_else(|| "?".to_owned());
        let bytes = |text: &String| ByteSize(text.parse().unwrap_or_default()).to_string();

        let mut sentence = format!("{} → {}", pod(&self.donor), pod(&self.joiner));
        let Some(method) = &self.method else {
            return sentence;
        };

        sentence.push_str(&format!(
            " by {method}: {}",
            self.received_bytes
                .as_ref()
                .map_or_else(|| "?".to_owned(), bytes)
        ));
        if let Some(total) = &self.total_bytes {
            sentence.push_str(&format!(" of about {}", bytes(total)));
        }
        if let Some(running) = self.running_seconds {
            sentence.push_str(&format!(" in {}", format_duration(running)));
        }
        if let Some(rate) = &self.bytes_per_second {
            sentence.push_str(&format!(", {}/s", bytes(rate)));
        }
        if let Some(left) = self.seconds_left {
            sentence.push_str(&format!(", about {} left", format_duration(left)));
        }

        sentence
    }
}
