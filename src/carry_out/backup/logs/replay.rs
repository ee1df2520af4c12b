//! Applies binary log changes to a temporary server.

use std::io::Seek as _;

use jiff::Timestamp;

use crate::api::Api;
use crate::api::transfer::send_file;
use crate::carry_out::backup::storage::local::LocalStorage;
use crate::carry_out::backup::storage::pvc::PvcStorage;
use crate::carry_out::backup::temporary_server::TemporaryServer;
use crate::carry_out::in_pod;
use crate::decide::helper::TEMPORARY_SERVER_PATH;
use crate::model::backup::BackupDescription;
use crate::model::backup::place::BackupLocation;
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::{BinlogChanges, BinlogCollection, StoredBinlogs};

const REPLAY_SCRIPT: &str = include_str!("replay.sh");

impl TemporaryServer {
    /// Finds and applies the changes up to and including the second `until`, during an operation.
    /// The backup is a local file, a snapshot, or on a PVC that this pod mounts.
    ///
    /// # Errors
    /// If the binary logs do not contain all changes, or one cannot be applied.
    pub async fn roll_forward(
        &self,
        api: &Api,
        snapshot: &Snapshot,
        backup: &BackupDescription,
        place: &BackupLocation,
        until: Timestamp,
    ) -> Result<(), Why> {
        let logs = match place {
            BackupLocation::Local(_) => {
                BinlogCollection::from_stored(
                    &StoredBinlogs::for_backup(&LocalStorage, &place.path()),
                    |_| {},
                )
                .await
            }
            BackupLocation::Pvc(on_pvc) => {
                let store =
                    PvcStorage::for_reading(api, self.pod.clone()).with_pvc_name(&on_pvc.claim);
                BinlogCollection::from_stored(
                    &StoredBinlogs::for_backup(&store, &place.path()),
                    |_| {},
                )
                .await
            }
            _ => BinlogCollection::empty(),
        };
        let logs = logs.map_err(|error| Why::Failed(error.to_string()))?;

        let changes = logs
            .changes_until(api, snapshot, backup, until, |_| {})
            .await;
        self.replay_changes(&changes.map_err(|failure| Why::Failed(failure.message))?)
            .await
    }

    /// Applies the changes, and checks that the last one was the last that the session ran.
    ///
    /// # Errors
    /// If a change cannot be applied.
    pub async fn replay_changes(&self, changes: &BinlogChanges) -> Result<(), Why> {
        let Some(last) = &changes.history.last_applied else {
            return Ok(());
        };

        let read_error = |error| {
            Why::Failed(format!(
                "the temporary file with the changes cannot be read: {error}"
            ))
        };
        let mut file = &changes.file.file;
        file.rewind().map_err(read_error)?;

        let size = file.metadata().map_err(read_error)?.len().to_string();
        let last = last.gtid.to_string();
        let settings = [
            ("volume", TEMPORARY_SERVER_PATH),
            ("size", &size),
            ("last", &last),
        ];
        let script = in_pod::build_sql_script(self.api(), &settings, &[REPLAY_SCRIPT], "replay");
        let sent = send_file(self.api(), &self.pod, &script, &mut file, in_pod::DONE_LINE).await;
        sent.map_err(|cut| cut.into_why(read_error))
    }
}
