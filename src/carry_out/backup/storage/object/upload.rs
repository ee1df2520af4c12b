//! Uploads an object in parts, several at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{MultipartId, ObjectStoreExt as _};
use tokio::task::JoinHandle;

use crate::carry_out::backup::storage::{FileWriter, StorageError};

use super::BucketStorage;

const MIB: u64 = 1 << 20;
const SMALLEST_PART: u64 = 8 * MIB;
/// The limit of Azure. That of S3 is 5 GiB.
const LARGEST_PART: u64 = 4000 * MIB;
/// S3 accepts 10,000 parts. The last thousand are a reserve for an estimate that was far too low.
const EQUAL_PARTS: u64 = 9000;
const RESERVE_FACTOR: u64 = 16;
/// The size of the parts that are being sent, unless a single one is larger.
const SENDING_BYTES: u64 = 24 * MIB;

/// The size of the part with this index. Cloudflare R2 requires equal parts, so they are chosen to
/// hold twice the expected size.
fn part_size(expected_size: u64, index: u64) -> u64 {
    let size = (expected_size / EQUAL_PARTS * 2)
        .next_multiple_of(MIB)
        .max(SMALLEST_PART);
    let factor = if index < EQUAL_PARTS {
        1
    } else {
        RESERVE_FACTOR
    };
    (size * factor).min(LARGEST_PART)
}

/// An object that is being written. One that fits into a single part is sent by a single request.
pub(super) struct ObjectWriter<'a> {
    storage: &'a BucketStorage,
    path: Path,
    expected_size: u64,
    upload_id: Option<MultipartId>,
    buffer: Vec<u8>,
    /// Tasks, so that they continue while the next part is filled.
    sending: VecDeque<JoinHandle<object_store::Result<PartId>>>,
    sent: Vec<PartId>,
}

impl<'a> ObjectWriter<'a> {
    pub(super) const fn new(storage: &'a BucketStorage, path: Path, expected_size: u64) -> Self {
        Self {
            storage,
            path,
            expected_size,
            upload_id: None,
            buffer: Vec::new(),
            sending: VecDeque::new(),
            sent: Vec::new(),
        }
    }

    fn next_index(&self) -> usize {
        self.sent.len() + self.sending.len()
    }

    fn next_part_size(&self) -> u64 {
        part_size(self.expected_size, self.next_index() as u64)
    }

    async fn begin_upload(&mut self) -> Result<MultipartId, StorageError> {
        if let Some(id) = &self.upload_id {
            return Ok(id.clone());
        }
        let id = self.storage.client.create_multipart(&self.path).await?;
        let unfinished = (self.path.clone(), id.clone());
        self.storage.unfinished.replace(Some(unfinished));
        Ok(self.upload_id.insert(id).clone())
    }

    async fn send_buffer(&mut self) -> Result<(), StorageError> {
        let id = self.begin_upload().await?;
        let parallel = (SENDING_BYTES / self.next_part_size()).max(1);
        self.wait_for_parts(parallel as usize - 1).await?;

        let (client, path) = (Arc::clone(&self.storage.client), self.path.clone());
        let (index, part) = (self.next_index(), std::mem::take(&mut self.buffer));
        self.sending.push_back(tokio::spawn(async move {
            client.put_part(&path, &id, index, part.into()).await
        }));
        Ok(())
    }

    /// Waits until at most `remaining` parts are being sent.
    async fn wait_for_parts(&mut self, remaining: usize) -> Result<(), StorageError> {
        while self.sending.len() > remaining {
            let part = (&mut self.sending[0]).await;
            self.sending.pop_front();
            let part = part.map_err(|error| StorageError::Unreachable(error.to_string()))?;
            self.sent.push(part?);
        }
        Ok(())
    }
}

impl Drop for ObjectWriter<'_> {
    fn drop(&mut self) {
        self.sending.iter().for_each(JoinHandle::abort);
    }
}

#[async_trait(?Send)]
impl FileWriter for ObjectWriter<'_> {
    async fn write(&mut self, mut bytes: &[u8]) -> Result<(), StorageError> {
        while !bytes.is_empty() {
            let room = self.next_part_size() as usize - self.buffer.len();
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.buffer.reserve_exact(room);
            self.buffer.extend_from_slice(now);
            if now.len() == room {
                self.send_buffer().await?;
            }
            bytes = later;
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
        let parts = std::mem::take(&mut self.sent);
        client.complete_multipart(&self.path, &id, parts).await?;
        self.storage.unfinished.take();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_parts_hold_twice_the_expected_size() {
        for gib in [0, 1, 20, 100, 1000, 5000] {
            let expected = gib << 30;
            let size = part_size(expected, 0);
            assert_eq!(size, part_size(expected, EQUAL_PARTS - 1));
            assert!(size * EQUAL_PARTS >= 2 * expected, "{gib} GiB");
        }
        assert_eq!(part_size(10 << 30, 0), 8 * MIB);
    }

    #[test]
    fn a_wrong_estimate_does_not_end_the_upload_early() {
        let capacity: u64 = (0..10_000).map(|index| part_size(0, index)).sum();
        assert!(capacity > 190 << 30);
        assert_eq!(part_size(u64::MAX / 4, 9999), LARGEST_PART);
    }
}
