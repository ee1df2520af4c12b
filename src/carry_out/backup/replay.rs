//! Applies binary logs to a temporary server.

use jiff::{Span, Timestamp};

use crate::api::Api;
use crate::api::transfer::value;
use crate::decide::backup::logs::{Window, window};
use crate::model::backup::Backup;
use crate::model::changes::{Change, Replay};
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::drill::Drill;

pub(super) const BINLOG: &str = include_str!("binlog.sh");

impl Drill {
    /// Applies the changes since the backup, up to and including the second `until`. Proves that all were applied.
    ///
    /// # Errors
    /// The binary logs do not contain all of them, or one cannot be applied.
    pub async fn replay(
        &self,
        api: &Api,
        seen: &Snapshot,
        backup: &Backup,
        until: Timestamp,
    ) -> Result<Replay, Why> {
        let Window { ordinal, since } =
            window(seen, backup, until).map_err(|failure| Why::Failed(failure.message))?;
        // The replay stops before the first transaction at this time.
        let end = until
            .checked_add(Span::new().seconds(1))
            .unwrap_or(until)
            .strftime("%F %T")
            .to_string();
        let told = self
            .load_from(
                api,
                seen,
                ordinal,
                &[("since", &since), ("until", &end)],
                "replay",
            )
            .await?;
        let last: Option<Change> =
            value(&told, "backup ends with").and_then(|line| line.parse().ok());
        if let Some(last) = last.filter(|last| last.at > backup.as_of()) {
            return Err(Why::Failed(format!(
                "the binary logs of {} belong to another cluster: there, {since} is from {}, after the backup was made",
                seen.pod_name(ordinal),
                last.at
            )));
        }
        let replay = Replay {
            last: told.lines().rev().find_map(|line| line.parse().ok()),
            next: value(&told, "next is").and_then(|line| line.parse().ok()),
        };
        replay
            .verify(&since, value(&told, "stops at"), until)
            .map_err(|gap| {
                Why::Failed(format!(
                    "the binary logs of {} were not applied up to {until}: {gap}",
                    seen.pod_name(ordinal)
                ))
            })?;
        Ok(replay)
    }
}
