//! Stores the backup that a server sends.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use api::exec::in_pod::{self, PodScriptError};
use api::exec::transfer::{FileTransferError, ReceivedFile, find_reported_value, receive_file};
use diagnose::manifests::helper::memory::ClientProgram;
use model::backup::format::FileFormat;
use model::backup::recipe::MAX_ATTEMPTS;
use model::backup::{BackupCreationMethod, BackupDescription, Compression};

use crate::client_site::{ClientSite, NoClientSite};
use crate::relay::{MissingPodIp, RelayEndpoint, relay_between_pods};

use super::dump_script::DumpAttempt;
use super::recompress::GzipToZstd;
use super::storage::local::LocalStorage;
use super::storage::pvc::{PvcStorage, parse_size_and_checksum};
use super::storage::{ChecksumHasher, FileWriter, Storage, StorageError};
use super::{BackupCreationError, BackupTask, TransferredBackup, now_in_whole_seconds};

/// The pause between two checks of the size of a file that a helper pod receives.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const FIND_ZSTD_TIMEOUT: Duration = Duration::from_secs(60);
const FIND_ZSTD_SCRIPT: &str =
    r#"find_zstd() { echo "kubectl-mariadb: zstd $(command -v zstd)"; echo "$done"; }"#;
/// What the client and its library say at their allowance.
const OUT_OF_MEMORY_WORDS: [&str; 2] = ["Out of memory (Needed", "ERROR 2008"];
const ZSTD_FORMAT: FileFormat = FileFormat::Compressed(Compression::Zstd);

impl BackupTask<'_> {
    /// Creates the backup in a local file. `report_bytes` receives the number of bytes so far.
    pub async fn create_local_file(
        &self,
        file: &Path,
        report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        let path = file.to_string_lossy();
        self.create_in_storage(&LocalStorage, &path, report_bytes)
            .await
    }

    /// Creates the backup at `path` in `storage`, in the format that the file name implies. The
    /// file appears only when it is complete. A dump that is disturbed starts again.
    pub async fn create_in_storage(
        &self,
        storage: &dyn Storage,
        path: &str,
        mut report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        self.with_room(async |site| {
            let mut attempt = DumpAttempt::FIRST;
            loop {
                let storing = self.store_from(site, &attempt, storage, path, &mut report_bytes);
                let result = storing.await;
                let marks = result.as_ref().err().and_then(BackupCreationError::disturbing_tables);
                match marks {
                    Some(marks) if attempt.number < MAX_ATTEMPTS => {
                        attempt.number += 1;
                        attempt.read_first += marks;
                        self.api.log_notice(&format!(
                            "a schema change or a lock has disturbed the dump, so it starts again \
                             when migrations have ended, or in ten minutes (attempt {} of {MAX_ATTEMPTS})",
                            attempt.number
                        ));
                    }
                    _ => return result,
                }
            }
        })
        .await
    }

    async fn with_room<T>(
        &self,
        work: impl AsyncFnOnce(&ClientSite) -> Result<T, BackupCreationError>,
    ) -> Result<T, BackupCreationError> {
        let work = async |site: &ClientSite| match (work(site).await, &site.dump_shortage) {
            (Err(error), Some(why))
                if OUT_OF_MEMORY_WORDS
                    .iter()
                    .any(|it| error.to_string().contains(it)) =>
            {
                Err(NoClientSite::NoRoom(why.clone()).into())
            }
            (result, _) => result,
        };
        let program = match self.method {
            BackupCreationMethod::Logical => ClientProgram::Dump,
            _ => ClientProgram::PhysicalCopy,
        };
        match self.member {
            Some(mut member) => {
                member.databases = &self.contents.databases;
                Box::pin(member.with_room_for(program, work)).await?
            }
            None => Box::pin(work(&ClientSite::beside(&self.pod, None))).await,
        }
    }

    async fn store_from(
        &self,
        site: &ClientSite,
        attempt: &DumpAttempt,
        storage: &dyn Storage,
        path: &str,
        report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        let started_at = now_in_whole_seconds(self.clock);
        let format = FileFormat::from_file_name(path)?;

        if let Some(pvc_storage) = storage.as_pvc()
            && self.key.is_none()
            && (format != ZSTD_FORMAT || self.has_zstd().await?)
        {
            let sent = self
                .send_to_pvc(site, attempt, pvc_storage, path, format, report_bytes)
                .await;
            if sent.is_err() {
                pvc_storage.discard_partial_file(path).await;
            }

            let backup = self.build_description(started_at, sent?);
            pvc_storage.commit_backup(path, &backup).await?;
            return Ok(backup);
        }

        let writer = storage.create_file(path, self.expected_size()).await?;
        let sent = self
            .send_through_exec(site, attempt, writer, format, report_bytes)
            .await?;
        let backup = self.build_description(started_at, sent);

        storage
            .write_description(path, &backup)
            .await
            .map_err(|error| BackupCreationError::DescriptionFileNotWritten {
                name: storage.display_name(path),
                source: Box::new(error),
            })?;

        Ok(backup)
    }

    /// Creates the backup and passes it to `writer` without compression.
    pub async fn stream_to(
        &self,
        writer: impl FileWriter,
        report_bytes: impl FnMut(u64),
    ) -> Result<BackupDescription, BackupCreationError> {
        self.with_room(async |site| {
            let started_at = now_in_whole_seconds(self.clock);
            let attempt = DumpAttempt::FIRST;
            let sending = self.send_through_exec(
                site,
                &attempt,
                Box::new(writer),
                FileFormat::Plain,
                report_bytes,
            );
            Ok(self.build_description(started_at, sending.await?))
        })
        .await
    }

    /// Estimates the size of the backup. A physical backup also contains indexes and free pages.
    fn expected_size(&self) -> u64 {
        let factor = if self.method == BackupCreationMethod::Logical {
            1
        } else {
            2
        };
        self.contents.data_bytes() * factor
    }

    async fn has_zstd(&self) -> Result<bool, PodScriptError> {
        let script = in_pod::build_plain_script(&[], &[FIND_ZSTD_SCRIPT], "find_zstd");
        let output =
            in_pod::run_script_for_text(self.api, &self.pod, &script, FIND_ZSTD_TIMEOUT).await?;
        Ok(find_reported_value(&output, "zstd").is_some_and(|path| !path.is_empty()))
    }

    /// Streams the backup from the server's pod to `writer` through an exec. If `format` requires
    /// zstd and the pod sends gzip, the stream is recompressed; otherwise it is stored unchanged.
    async fn send_through_exec(
        &self,
        site: &ClientSite,
        attempt: &DumpAttempt,
        writer: Box<dyn FileWriter + '_>,
        format: FileFormat,
        mut report_bytes: impl FnMut(u64),
    ) -> Result<TransferredBackup, BackupCreationError> {
        let script = self
            .build_script(site, compressor_for(format), attempt)
            .await?;
        let mut encrypted = ChecksumHasher::default();
        let mut writer = match &self.key {
            Some(key) => key.encrypt(writer, &mut encrypted)?,
            None => writer,
        };
        let mut size = 0;
        let mut converter = None;
        let mut converted_hasher = ChecksumHasher::default();
        let received = receive_file(self.api, &site.pod, &script, async |bytes: &[u8]| {
            if size == 0 && format == ZSTD_FORMAT {
                converter = GzipToZstd::new_if_gzip(bytes)?;
            }
            size += bytes.len() as u64;
            report_bytes(size);

            let Some(converter) = &mut converter else {
                return writer.write(bytes).await.map_err(io::Error::other);
            };
            let bytes = converter.convert(bytes)?;
            converted_hasher.update(&bytes);
            writer.write(&bytes).await.map_err(io::Error::other)
        });
        let ReceivedFile {
            size,
            sha256,
            stderr: script_output,
        } = received.await.map_err(|error| match error {
            FileTransferError::Local(error) => BackupCreationError::Storage(
                error
                    .downcast()
                    .unwrap_or_else(StorageError::DestinationWriteFailed),
            ),
            FileTransferError::Remote(error) => error.into(),
        })?;

        let mut sent = TransferredBackup::parse(&script_output, size, sha256)?;
        if let Some(converter) = converter {
            let rest = converter
                .finish()
                .map_err(StorageError::DestinationWriteFailed)?;
            converted_hasher.update(&rest);
            writer.write(&rest).await?;

            let checksum = converted_hasher.finish();
            sent.file_info.compression = Some(Compression::Zstd);
            sent.file_info.size_bytes = checksum.size;
            sent.file_info.sha256 = Some(checksum.sha256);
        }

        writer.finish().await?;
        if self.key.is_some() {
            let checksum = encrypted.finish();
            sent.file_info.size_bytes = checksum.size;
            sent.file_info.sha256 = Some(checksum.sha256);
        }
        Ok(sent)
    }

    /// Sends the backup from the server's pod to the helper pod that mounts the destination PVC.
    /// The data goes directly from pod to pod if that is possible and safe.
    async fn send_to_pvc(
        &self,
        site: &ClientSite,
        attempt: &DumpAttempt,
        pvc_storage: &PvcStorage<'_>,
        path: &str,
        format: FileFormat,
        mut report_bytes: impl FnMut(u64),
    ) -> Result<TransferredBackup, BackupCreationError> {
        let no_address = || MissingPodIp {
            pod: site.pod.name.clone(),
        };
        let sender = RelayEndpoint {
            pod: &site.pod,
            ip: site.ip.as_deref().ok_or_else(no_address)?,
            script: self
                .build_script(site, compressor_for(format), attempt)
                .await?,
        };
        let receiver = RelayEndpoint {
            pod: &pvc_storage.pod,
            ip: &pvc_storage.ip,
            script: PvcStorage::receiving_script(path),
        };

        let report_progress = async {
            loop {
                sleep(SIZE_CHECK_INTERVAL).await;
                if let Some(size) = pvc_storage.partial_file_size(path).await {
                    report_bytes(size);
                }
            }
        };
        let (sender_output, receiver_output) = tokio::select! {
            relayed = relay_between_pods(self.api, &sender, &receiver) => relayed?,
            never = report_progress => never,
        };

        let (size, sha256) = parse_size_and_checksum(&receiver_output)
            .filter(|(size, _)| {
                find_reported_value(&sender_output, "sent") == Some(&size.to_string())
            })
            .ok_or(BackupCreationError::IncompleteOnVolume)?;
        TransferredBackup::parse(&sender_output, size, sha256)
    }
}

/// Returns the name of the compression program to run in the pod. An empty name lets the script
/// choose: zstd if the image has it, otherwise gzip.
const fn compressor_for(format: FileFormat) -> &'static str {
    match format {
        FileFormat::Plain => "cat",
        FileFormat::Compressed(Compression::Gzip) => "gzip",
        FileFormat::Compressed(Compression::Zstd) | FileFormat::DefaultCompression => "",
    }
}
