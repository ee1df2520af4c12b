//! Uploads an object in parts, several at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{MultipartId, ObjectStoreExt as _};
use tokio::task::JoinHandle;

use crate::backup::storage::{FileWriter, StorageError};

use super::BucketStorage;

const MIB: u64 = 1 << 20;
const MIN_PART_SIZE: u64 = 8 * MIB;
/// The largest part that Azure accepts. The limit of S3 is 5 GiB.
const MAX_PART_SIZE: u64 = 4000 * MIB;
/// How many parts of a multipart upload have the regular size. S3 accepts 10,000 parts. The last
/// thousand are made larger, in case the file is much bigger than estimated.
const MAX_REGULAR_SIZE_PARTS: u64 = 9000;
const ENLARGED_PART_SIZE_FACTOR: u64 = 16;
/// The maximum total size of the parts that are uploaded at the same time. A single part may exceed
/// it.
const MAX_BYTES_IN_FLIGHT: u64 = 24 * MIB;

/// Returns the size of one part of a multipart upload. Cloudflare R2 requires parts of equal size,
/// so the regular size is generous: the regular parts can hold twice `expected_size`.
fn part_size(expected_size: u64, index: u64) -> u64 {
    let size = (expected_size / MAX_REGULAR_SIZE_PARTS * 2)
        .next_multiple_of(MIB)
        .max(MIN_PART_SIZE);
    let factor = if index < MAX_REGULAR_SIZE_PARTS {
        1
    } else {
        ENLARGED_PART_SIZE_FACTOR
    };
    (size * factor).min(MAX_PART_SIZE)
}

/// Uploads an object. An object that fits into a single part is sent in a single request.
pub(super) struct ObjectWriter<'a> {
    storage: &'a BucketStorage,
    path: Path,
    expected_size: u64,
    upload_id: Option<MultipartId>,
    buffer: Vec<u8>,
    /// The parts that are being uploaded. Each is a task, so that it continues while the next part
    /// is filled.
    parts_in_flight: VecDeque<JoinHandle<object_store::Result<PartId>>>,
    uploaded_parts: Vec<PartId>,
}

impl<'a> ObjectWriter<'a> {
    pub(super) const fn new(storage: &'a BucketStorage, path: Path, expected_size: u64) -> Self {
        Self {
            storage,
            path,
            expected_size,
            upload_id: None,
            buffer: Vec::new(),
            parts_in_flight: VecDeque::new(),
            uploaded_parts: Vec::new(),
        }
    }

    fn next_part_index(&self) -> usize {
        self.uploaded_parts.len() + self.parts_in_flight.len()
    }

    fn next_part_size(&self) -> u64 {
        part_size(self.expected_size, self.next_part_index() as u64)
    }

    async fn ensure_upload_started(&mut self) -> Result<MultipartId, StorageError> {
        if let Some(id) = &self.upload_id {
            return Ok(id.clone());
        }

        let id = self.storage.client.create_multipart(&self.path).await?;
        let unfinished = (self.path.clone(), id.clone());
        self.storage.unfinished_upload.replace(Some(unfinished));
        Ok(self.upload_id.insert(id).clone())
    }

    async fn send_buffer(&mut self) -> Result<(), StorageError> {
        let id = self.ensure_upload_started().await?;
        let max_parallel_parts = (MAX_BYTES_IN_FLIGHT / self.next_part_size()).max(1);
        self.wait_for_parts(max_parallel_parts as usize - 1).await?;

        let client = Arc::clone(&self.storage.client);
        let path = self.path.clone();
        let index = self.next_part_index();
        let part = std::mem::take(&mut self.buffer);
        self.parts_in_flight.push_back(tokio::spawn(async move {
            client.put_part(&path, &id, index, part.into()).await
        }));
        Ok(())
    }

    /// Waits until at most `remaining` parts of the multipart upload are still being sent.
    async fn wait_for_parts(&mut self, remaining: usize) -> Result<(), StorageError> {
        while self.parts_in_flight.len() > remaining {
            let part = (&mut self.parts_in_flight[0]).await;
            self.parts_in_flight.pop_front();
            let part = part.map_err(|error| StorageError::Unreachable(error.to_string()))?;
            self.uploaded_parts.push(part?);
        }
        Ok(())
    }
}

impl Drop for ObjectWriter<'_> {
    fn drop(&mut self) {
        for task in &self.parts_in_flight {
            task.abort();
        }
    }
}

#[async_trait(?Send)]
impl FileWriter for ObjectWriter<'_> {
    async fn write(&mut self, mut bytes: &[u8]) -> Result<(), StorageError> {
        while !bytes.is_empty() {
            let room = self.next_part_size() as usize - self.buffer.len();
            let (fitting, overflow) = bytes.split_at(room.min(bytes.len()));
            self.buffer.reserve_exact(room);
            self.buffer.extend_from_slice(fitting);
            if fitting.len() == room {
                self.send_buffer().await?;
            }
            bytes = overflow;
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StorageError> {
        let client = &self.storage.client;
        let Some(id) = self.upload_id.clone() else {
            let contents = std::mem::take(&mut self.buffer);
            client.put(&self.path, contents.into()).await?;
            return Ok(());
        };

        if !self.buffer.is_empty() {
            self.send_buffer().await?;
        }
        self.wait_for_parts(0).await?;
        let parts = std::mem::take(&mut self.uploaded_parts);
        client.complete_multipart(&self.path, &id, parts).await?;
        self.storage.unfinished_upload.take();
        Ok(())
    }
}

#[cfg(test)]
mod tests;
