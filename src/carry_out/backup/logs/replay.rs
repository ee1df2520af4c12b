//! Applies changes to a temporary server.

use std::io::Seek as _;

use jiff::Timestamp;

use crate::api::Api;
use crate::api::transfer::send;
use crate::carry_out::backup::drill::Drill;
use crate::carry_out::backup::storage::claim::Store;
use crate::carry_out::backup::storage::local::LocalStorage;
use crate::carry_out::in_pod;
use crate::decide::helper::DRILL;
use crate::model::backup::Backup;
use crate::model::backup::place::Place;
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::{Changes, LogCollection, StoredLogs};

const REPLAY: &str = include_str!("replay.sh");

impl Drill {
    /// Finds and applies the changes up to and including the second `until`, for an operation: the
    /// backup is a local file, a snapshot, or on a PVC that this pod mounts.
    ///
    /// # Errors
    /// The binary logs do not contain all of them, or one cannot be applied.
    pub async fn advance(
        &self,
        api: &Api,
        seen: &Snapshot,
        backup: &Backup,
        place: &Place,
        until: Timestamp,
    ) -> Result<(), Why> {
        let logs = match place {
            Place::Local(_) => {
                LogCollection::read(&StoredLogs::of(&LocalStorage, &place.path()), |_| {}).await
            }
            Place::Claim(on) => {
                let store = Store::at(api, self.pod.clone()).of_claim(&on.claim);
                LogCollection::read(&StoredLogs::of(&store, &place.path()), |_| {}).await
            }
            _ => LogCollection::empty(),
        };
        let logs = logs.map_err(|error| Why::Failed(error.to_string()))?;
        let changes = logs.changes_until(api, seen, backup, until, |_| {}).await;
        self.replay(&changes.map_err(|failure| Why::Failed(failure.message))?)
            .await
    }

    /// Applies the changes, and checks that the session has ended with the last one.
    ///
    /// # Errors
    /// One cannot be applied.
    pub async fn replay(&self, changes: &Changes) -> Result<(), Why> {
        let Some(last) = &changes.history.last else {
            return Ok(());
        };
        let unreadable = |error| {
            Why::Failed(format!(
                "the temporary file with the changes cannot be read: {error}"
            ))
        };
        let mut file = &changes.file.file;
        file.rewind().map_err(unreadable)?;

        let (size, last) = (
            file.metadata().map_err(unreadable)?.len().to_string(),
            last.gtid.to_string(),
        );
        let settings = [("volume", DRILL), ("size", &size), ("last", &last)];
        let script = in_pod::script(self.api(), &settings, &[REPLAY], "replay");
        let sent = send(self.api(), &self.pod, &script, &mut file, in_pod::DONE).await;
        sent.map_err(|cut| cut.why(unreadable))
    }
}
