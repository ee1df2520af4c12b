//! Stores the backup that a server sends.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use crate::api::transfer::{Cut, Received, receive, value};
use crate::carry_out::in_pod;
use crate::carry_out::relay::{Side, relay};
use crate::model::backup::format::FileFormat;
use crate::model::backup::{Backup, Compression, Method};
use crate::model::fact::Why;

use super::recompress::GzipToZstd;
use super::storage::claim::{Store, measured};
use super::storage::local::LocalStorage;
use super::storage::{FileWriter, Hasher, Storage, StorageError};
use super::{Order, Sent, second};

/// The pause between two checks of the size of a file that a helper pod receives.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_LIMIT: Duration = Duration::from_secs(60);
const FIND_ZSTD: &str =
    r#"find_zstd() { echo "kubectl-mariadb: zstd $(command -v zstd)"; echo "$done"; }"#;
const ZSTD: FileFormat = FileFormat::Compressed(Compression::Zstd);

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

    /// Like [`Self::make`]. The file appears when it is complete, in the format that its name tells.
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
        let format = FileFormat::of_name(path).map_err(|error| Why::Failed(error.to_string()))?;
        if let Some(claim) = storage.as_claim()
            && (format != ZSTD || self.has_zstd().await?)
        {
            let sent = self.send_to_pod(claim, path, format, progress).await;
            if sent.is_err() {
                claim.discard_part(path).await;
            }
            let backup = self.described(began, sent?);
            claim.keep(path, &backup).await?;
            return Ok(backup);
        }

        let writer = storage.create(path, self.expected_size()).await?;
        let sent = self.send_through_exec(writer, format, progress).await?;
        let backup = self.described(began, sent);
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

    /// Makes the backup, and passes it to `writer` without compression.
    ///
    /// # Errors
    /// Why it is incomplete.
    pub async fn stream(
        &self,
        writer: impl FileWriter,
        progress: impl FnMut(u64),
    ) -> Result<Backup, StorageError> {
        let began = second(self.clock);
        let sending = self.send_through_exec(Box::new(writer), FileFormat::Plain, progress);
        Ok(self.described(began, sending.await?))
    }

    /// A physical backup also contains indexes and free pages.
    fn expected_size(&self) -> u64 {
        let factor = if self.method == Method::Logical { 1 } else { 2 };
        self.contents.data_bytes() * factor
    }

    async fn has_zstd(&self) -> Result<bool, Why> {
        let script = in_pod::plain_script(&[], &[FIND_ZSTD], "find_zstd");
        let printed = in_pod::printed(self.api, &self.pod, &script, PROBE_LIMIT).await?;
        Ok(value(&printed, "zstd").is_some_and(|path| !path.is_empty()))
    }

    /// The bytes are stored as they arrive, unless zstd is required and the server sends gzip.
    async fn send_through_exec(
        &self,
        mut writer: Box<dyn FileWriter + '_>,
        format: FileFormat,
        mut progress: impl FnMut(u64),
    ) -> Result<Sent, StorageError> {
        let script = self.script(packer(format)).await?;
        let (mut size, mut converter, mut converted) = (0, None, Hasher::default());
        let received = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            if size == 0 && format == ZSTD {
                converter = GzipToZstd::if_gzip(bytes)?;
            }
            size += bytes.len() as u64;
            progress(size);

            let Some(converter) = &mut converter else {
                return writer.write(bytes).await.map_err(io::Error::other);
            };
            let bytes = converter.convert(bytes)?;
            converted.update(&bytes);
            writer.write(&bytes).await.map_err(io::Error::other)
        });
        let Received { size, sha256, said } = received.await.map_err(|cut| match cut {
            Cut::Local(error) => error.downcast().unwrap_or_else(StorageError::Sink),
            Cut::Remote(why) => why.into(),
        })?;

        let mut sent = Sent::new(&said, size, sha256)?;
        if let Some(converter) = converter {
            let rest = converter.finish().map_err(StorageError::Sink)?;
            converted.update(&rest);
            writer.write(&rest).await?;

            let checksum = converted.finish();
            sent.dump.compression = Some(Compression::Zstd);
            sent.dump.size_bytes = checksum.size;
            sent.dump.sha256 = Some(checksum.sha256);
        }
        writer.finish().await?;
        Ok(sent)
    }

    /// The backup goes from pod to pod, directly where that is possible and safe.
    async fn send_to_pod(
        &self,
        claim: &Store<'_>,
        path: &str,
        format: FileFormat,
        mut progress: impl FnMut(u64),
    ) -> Result<Sent, Why> {
        let no_address = || Why::Failed(format!("{} has no IP address", self.pod.name));
        let sender = Side {
            pod: &self.pod,
            ip: self.ip.as_deref().ok_or_else(no_address)?,
            script: self.script(packer(format)).await?,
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

/// The program that compresses in the pod. Empty: zstd if the image has it, or else gzip.
const fn packer(format: FileFormat) -> &'static str {
    match format {
        FileFormat::Plain => "cat",
        FileFormat::Compressed(Compression::Gzip) => "gzip",
        FileFormat::Compressed(Compression::Zstd) | FileFormat::AnyCompression => "",
    }
}
