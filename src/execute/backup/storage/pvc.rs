//! Backups on a PVC, which a helper pod mounts.

use std::io::Write;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{LocalBoxFuture, join};
use jiff::Timestamp;

use api::exec::in_pod::{self, PodScriptError};
use api::exec::transfer::chunks::{self, ChunkWriter};
use api::exec::transfer::{FileTransferError, find_reported_value, receive_file};
use api::{Api, PodRef};
use diagnose::manifests::helper::{BACKUPS_MOUNT_PATH, HELPER_CONTAINER_NAME};
use model::backup::{BackupDescription, StoredBackupFile, parse_description_json};
use model::kubernetes::Pod;
use observe::progress::run_long_script;

use crate::relay::{MissingPodIp, RelayError, run_receiving_script};

use super::{FileChecksum, FileWriter, Storage, StorageError, description_json, parse_description};

const PVC_SCRIPT: &str = include_str!("claim.sh");
/// The number of entries in one page of a folder listing. Listings are paged because the output of
/// an exec is limited.
const LISTING_PAGE_SIZE: &str = "500";
/// The maximum total size of the backup descriptions in one page of a folder listing. A page must
/// fit into the 1 MiB that an exec may return.
const LISTING_PAGE_BYTES: &str = "500000";
/// The time limit for a command in the helper pod. It does not apply to reading or writing a whole
/// backup.
const SHORT_COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// The backups on a PVC, accessed through a helper pod that mounts it.
pub struct PvcStorage<'a> {
    api: &'a Api,
    pub pod: PodRef,
    pub(crate) ip: String,
    /// The prefix `pvc/NAME/` with which paths are shown in messages. It is empty if the PVC's name
    /// is unknown.
    display_prefix: String,
}

impl<'a> PvcStorage<'a> {
    /// Creates the storage for the PVC that the helper pod `pod` mounts.
    ///
    /// # Errors
    /// If the pod has no IP address.
    pub fn new(api: &'a Api, pod: Pod) -> Result<Self, MissingPodIp> {
        let ip = pod.ip.ok_or_else(|| MissingPodIp {
            pod: pod.name.clone(),
        })?;
        let pod = PodRef {
            namespace: api.namespace().to_owned(),
            name: pod.name,
            container: HELPER_CONTAINER_NAME.to_owned(),
        };

        Ok(Self {
            ip,
            ..Self::for_reading(api, pod)
        })
    }

    /// Creates a storage for reading only. Unlike writing, reading does not need the helper pod's
    /// IP address.
    #[must_use]
    pub const fn for_reading(api: &'a Api, pod: PodRef) -> Self {
        Self {
            api,
            pod,
            ip: String::new(),
            display_prefix: String::new(),
        }
    }

    /// Sets the PVC name that is shown in messages.
    #[must_use]
    pub fn with_pvc_name(self, claim: &str) -> Self {
        Self {
            display_prefix: format!("pvc/{claim}/"),
            ..self
        }
    }

    /// Builds the script with which the helper pod receives the file `path` from another pod. The
    /// file gets its final name only in [`Self::commit_backup`].
    pub(crate) fn receiving_script(path: &str) -> String {
        build_pvc_script(&[("file", path)], "take")
    }

    /// Returns how many bytes of a partial file have arrived.
    pub(crate) async fn partial_file_size(&self, path: &str) -> Option<u64> {
        let output = self
            .run_short_command(&[("file", path)], "grown")
            .await
            .ok()?;
        find_reported_value(&output, "size")?.parse().ok()
    }

    /// Deletes a partial file. If this fails, the helper pod deletes it when it ends.
    pub(crate) async fn discard_partial_file(&self, path: &str) {
        let _ = self.run_short_command(&[("file", path)], "discard").await;
    }

    /// Gives a partial backup its final name, and writes its description.
    pub(crate) async fn commit_backup(
        &self,
        path: &str,
        backup: &BackupDescription,
    ) -> Result<(), PodScriptError> {
        let text = description_json(backup);
        let script =
            build_pvc_script(&[("file", path), ("size", &text.len().to_string())], "keep") + &text;
        run_long_script(self.api, &self.pod, &script).await?;
        Ok(())
    }

    async fn run_short_command(
        &self,
        settings: &[(&str, &str)],
        function: &str,
    ) -> Result<String, PodScriptError> {
        in_pod::run_script_for_text(
            self.api,
            &self.pod,
            &build_pvc_script(settings, function),
            SHORT_COMMAND_TIMEOUT,
        )
        .await
    }

    /// Runs a shell function whose duration depends on the size of the file.
    async fn run_long_command(&self, path: &str, function: &str) -> Result<String, PodScriptError> {
        let script = build_pvc_script(&[("file", path)], function);
        run_long_script(self.api, &self.pod, &script).await
    }
}

#[async_trait(?Send)]
impl Storage for PvcStorage<'_> {
    fn display_name(&self, path: &str) -> String {
        format!("{}{path}", self.display_prefix)
    }

    async fn list_files(&self, folder: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        let mut files = Vec::new();
        let mut skip = "0".to_owned();
        loop {
            let settings = [
                ("file", ""),
                ("under", folder),
                ("skip", &skip),
                ("page", LISTING_PAGE_SIZE),
                ("page_bytes", LISTING_PAGE_BYTES),
            ];
            let output = self.run_short_command(&settings, "list").await?;
            files.extend(parse_file_listing(&output).into_iter().map(|(file, text)| {
                StoredBackupFile {
                    description: parse_description_json(&text).ok(),
                    ..file
                }
            }));
            match find_reported_value(&output, "more") {
                Some(listed) => listed.clone_into(&mut skip),
                None => return Ok(files),
            }
        }
    }

    /// Lists the backups in the folder `path`. Fails if `path` names a file instead of a folder.
    async fn list_backups(&self, path: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        let files = self.list_files(path).await?;
        if files.is_empty() && !path.is_empty() && self.find_file(path).await?.is_some() {
            return Err(StorageError::invalid_settings(
                format!("{} is a file", self.display_name(path)),
                "list its folder, or check it with `backup verify`",
            ));
        }
        Ok(files)
    }

    async fn find_file(&self, path: &str) -> Result<Option<StoredBackupFile>, StorageError> {
        let output = self.run_short_command(&[("file", path)], "list").await?;
        let Some((file, text)) = parse_file_listing(&output).pop() else {
            return Ok(None);
        };

        let description = (!text.is_empty())
            .then(|| parse_description(&self.display_name(path), &text))
            .transpose()?;
        Ok(Some(StoredBackupFile {
            description,
            ..file
        }))
    }

    async fn read_file(
        &self,
        path: &str,
        sink: &mut dyn Write,
    ) -> Result<FileChecksum, StorageError> {
        let script = build_pvc_script(&[("file", path)], "print");
        let received = receive_file(self.api, &self.pod, &script, async |bytes: &[u8]| {
            sink.write_all(bytes)
        });
        match received.await {
            Ok(received) => Ok(FileChecksum {
                size: received.size,
                sha256: received.sha256,
            }),
            Err(FileTransferError::Local(error)) => {
                Err(StorageError::DestinationWriteFailed(error))
            }
            Err(FileTransferError::Remote(error)) => Err(error.into()),
        }
    }

    /// Computes the checksum in the pod, without transferring the file.
    async fn compute_checksum(
        &self,
        path: &str,
        _progress: &mut dyn FnMut(u64),
    ) -> Result<FileChecksum, StorageError> {
        let output = self.run_long_command(path, "sum").await?;
        let (size, sha256) =
            parse_size_and_checksum(&output).ok_or_else(|| StorageError::ChecksumUnknown {
                path: path.to_owned(),
            })?;
        Ok(FileChecksum { size, sha256 })
    }

    async fn create_file<'s>(
        &'s self,
        path: &str,
        _expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        let script = Self::receiving_script(path);
        let (chunks, stream) = chunks::chunk_channel();
        let receiver =
            async move { run_receiving_script(self.api, &self.pod, &script, stream).await };
        Ok(Box::new(PvcFileWriter {
            storage: self,
            path: path.to_owned(),
            chunks,
            receiving_script: Box::pin(receiver),
        }))
    }

    async fn delete_file(&self, path: &str) -> Result<(), StorageError> {
        self.run_long_command(path, "delete_file").await?;
        Ok(())
    }

    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError> {
        self.run_long_command(folder, "delete_folder").await?;
        Ok(())
    }

    fn as_pvc(&self) -> Option<&PvcStorage<'_>> {
        Some(self)
    }
}

/// A file that is sent to the helper pod by exec.
struct PvcFileWriter<'a> {
    storage: &'a PvcStorage<'a>,
    path: String,
    chunks: ChunkWriter,
    /// The running script that receives the file in the pod. This future is only polled inside the
    /// methods of the writer.
    receiving_script: LocalBoxFuture<'a, Result<String, RelayError>>,
}

#[async_trait(?Send)]
impl FileWriter for PvcFileWriter<'_> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        tokio::select! {
            biased;
            ended = &mut self.receiving_script => ended?,
            written = self.chunks.write(bytes) => return written.map_err(StorageError::DestinationWriteFailed),
        };
        Err(StorageError::ReceiverEndedEarly {
            pod: self.storage.pod.name.clone(),
        })
    }

    /// Finishes the file. The script verifies its size and checksum against those that were sent.
    async fn finish(self: Box<Self>) -> Result<(), StorageError> {
        let (received, sent) = join(self.receiving_script, self.chunks.finish()).await;
        received?;
        sent.map_err(StorageError::DestinationWriteFailed)?;
        self.storage.run_long_command(&self.path, "publish").await?;
        Ok(())
    }
}

fn build_pvc_script(settings: &[(&str, &str)], function: &str) -> String {
    in_pod::build_plain_script(
        &[&[("folder", BACKUPS_MOUNT_PATH)], settings].concat(),
        &[PVC_SCRIPT],
        function,
    )
}

/// Parses the size and the checksum of a file from the output of a script.
pub(crate) fn parse_size_and_checksum(output: &str) -> Option<(u64, String)> {
    Some((
        find_reported_value(output, "size")?.parse().ok()?,
        find_reported_value(output, "sha256")?.to_owned(),
    ))
}

/// Parses the output of the shell function `list` into files, each with the text of its
/// description.
fn parse_file_listing(output: &str) -> Vec<(StoredBackupFile, String)> {
    let mut files: Vec<(StoredBackupFile, String)> = Vec::new();
    for line in output.lines() {
        let file = find_reported_value(line, "file").and_then(|fields| {
            let mut fields = fields.splitn(3, ' ');
            let size = fields.next()?.parse().ok()?;
            let modified = Timestamp::from_second(fields.next()?.parse().ok()?).ok()?;
            Some(StoredBackupFile::new(
                fields.next()?.to_owned(),
                size,
                modified,
            ))
        });

        match (file, files.last_mut()) {
            (Some(file), _) => files.push((file, String::new())),
            (None, Some((file, _))) if line == "kubectl-mariadb: cut" => file.is_incomplete = true,
            (None, Some((_, text))) if !line.starts_with("kubectl-mariadb: ") => {
                text.push_str(line);
            }
            (None, _) => {}
        }
    }

    files
}

#[cfg(test)]
mod tests;
