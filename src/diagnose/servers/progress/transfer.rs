//! The progress of a copy between members, as text.

use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::{ByteSize, StateTransfer};

use crate::report::age::format_seconds;

/// Describes the first SST whose rate is known.
#[must_use]
pub fn describe_running_sst(snapshot: &Snapshot) -> Option<String> {
    let transfers = StateTransfer::find_all(snapshot, &GaleraComponents::from_snapshot(snapshot));
    let transfer = transfers
        .iter()
        .find(|it| it.bytes_per_second().is_some())?;
    let joiner = snapshot.pod_name(transfer.joiner?);
    Some(format!(
        "{joiner} has received {}",
        describe_transfer(transfer)
    ))
}

/// Describes the progress of a transfer, such as `45 MiB of about 1.9 GiB in 20 s, 2.2 MiB/s,
/// about 14 min left`.
#[must_use]
pub fn describe_transfer(transfer: &StateTransfer) -> String {
    let total_text = transfer
        .total_bytes
        .as_result()
        .map(|total| format!(" of about {}", ByteSize(*total)))
        .unwrap_or_default();
    let received = transfer.received_bytes.as_result().map_or_else(
        |_| "?".to_owned(),
        |received| ByteSize(*received).to_string(),
    );
    let running = transfer
        .elapsed_seconds
        .map(|running| format!(" in {}", format_seconds(running.cast_signed())))
        .unwrap_or_default();
    let pace = transfer
        .bytes_per_second()
        .map(|pace| format!(", {}/s", ByteSize(pace)))
        .unwrap_or_default();
    let left = transfer
        .remaining_seconds()
        .map(|left| format!(", about {} left", format_seconds(left.cast_signed())))
        .unwrap_or_default();

    format!("{received}{total_text}{running}{pace}{left}")
}
