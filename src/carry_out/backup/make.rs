//! Stores the backup that a server sends.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use crate::api::transfer::{Cut, Received, receive, value};
use crate::carry_out::relay::{Side, relay};
use crate::model::backup::Backup;
use crate::model::fact::Why;

use super::storage::claim::{Store, measured};
use super::storage::local::LocalStorage;
use super::storage::{Storage, StorageError};
use super::{Order, Sent, second};

/// The pause between two checks of the size of a file that a helper pod receives.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Where a backup is stored.
#[derive(Clone, Copy)]
pub enum To<'a> {
    Local(&'a Path),
    File(&'a dyn Storage, &'a str),
}

impl Order<'_> {
    /// Makes the backup, and describes it. `progress` gets the number of bytes so far.
    ///
    /// # Errors
    /// Why there is no such backup.
    pub async fn make(&self, to: To<'_>, progress: impl FnMut(u64)) -> Result<Backup, Why> {
        Ok(match to {
            To::Local(file) => {
                self.store(&LocalStorage, &file.to_string_lossy(), progress)
                    .await?
            }
            To::File(storage, path) => self.store(storage, path, progress).await?,
        })
    }

    /// Like [`Self::make`]. The file appears when it is complete.
    ///
    /// # Errors
    /// Why there is no such backup.
    pub async fn store(
        &self,
        storage: &dyn Storage,
        path: &str,
        progress: impl FnMut(u64),
    ) -> Result<Backup, StorageError> {
        let began = second(self.clock);
        if let Some(claim) = storage.as_claim() {
            let sent = self.send_to_pod(claim, path, progress).await;
            if sent.is_err() {
                claim.discard_part(path).await;
            }
            let backup = self.described(began, sent?);
            claim.keep(path, &backup).await?;
            return Ok(backup);
        }

        let backup = self.described(
            began,
            self.send_through_exec(storage, path, progress).await?,
        );
        storage
            .write_description(path, &backup)
            .await
            .map_err(|error| {
                let name = storage.display(path);
                Why::Failed(format!(
                    "{name} is complete, but has no description: {error}"
                ))
            })?;
        Ok(backup)
    }

    async fn send_through_exec(
        &self,
        storage: &dyn Storage,
        path: &str,
        mut progress: impl FnMut(u64),
    ) -> Result<Sent, StorageError> {
        let mut writer = storage.create(path, self.contents.data_bytes()).await?;
        let (script, mut size) = (self.script().await?, 0);
        let received = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            progress(size);
            writer.write(bytes).await.map_err(io::Error::other)
        });
        let Received { size, sha256, said } = received.await.map_err(|cut| match cut {
            Cut::Local(error) => error.downcast().unwrap_or_else(StorageError::Sink),
            Cut::Remote(why) => why.into(),
        })?;

        let sent = Sent::new(&said, size, sha256)?;
        writer.finish().await?;
        Ok(sent)
    }

    /// The backup goes from pod to pod, directly where that is possible and safe.
    async fn send_to_pod(
        &self,
        claim: &Store<'_>,
        path: &str,
        mut progress: impl FnMut(u64),
    ) -> Result<Sent, Why> {
        let no_address = || Why::Failed(format!("{} has no IP address", self.pod.name));
        let sender = Side {
            pod: &self.pod,
            ip: self.ip.as_deref().ok_or_else(no_address)?,
            script: self.script().await?,
        };
        let receiver = Side {
            pod: &claim.pod,
            ip: &claim.ip,
            script: Store::receiving_script(path),
        };

        let report_progress = async {
            loop {
                sleep(SIZE_CHECK_INTERVAL).await;
                if let Some(size) = claim.part_size(path).await {
                    progress(size);
                }
            }
        };
        let (sent, received) = tokio::select! {
            relayed = relay(self.api, self.member_traffic, &sender, &receiver) => relayed?,
            never = report_progress => never,
        };

        let (size, sha256) = measured(&received)
            .filter(|(size, _)| value(&sent, "sent") == Some(&size.to_string()))
            .ok_or_else(|| Why::Failed("not everything has arrived on the volume".to_owned()))?;
        Sent::new(&sent, size, sha256)
    }
}
