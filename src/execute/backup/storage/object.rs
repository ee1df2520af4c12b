//! Backups in a bucket of S3, Google Cloud Storage or Azure. They pass through this machine.

mod aws_profile;
mod azure;
mod credential_process;
mod environment;
mod gcs;
mod http_client;
mod s3;
mod upload;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::error::Error;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{
    GetOptions, GetRange, MultipartId, ObjectMeta, ObjectStore, ObjectStoreExt as _,
};
use tokio::time::timeout;

use model::backup::place::{Bucket, ObjectStoreProvider};
use model::backup::{StoredBackupFile, parse_description_json};

use super::{
    ChecksumHasher, FileChecksum, FileWriter, Storage, StorageError, description_path,
    parse_description,
};

pub use environment::ObjectStoreEnvironment;

/// How many descriptions are read, or objects deleted, at the same time.
const PARALLEL_REQUESTS: usize = 16;
/// How long a download may receive no data before it is resumed on a new connection.
const DOWNLOAD_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for aborting a multipart upload: the store may hang.
const ABORT_UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

trait ObjectStoreClient: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> ObjectStoreClient for T {}

/// A bucket, and the credentials for it.
pub struct BucketStorage {
    client: Arc<dyn ObjectStoreClient>,
    bucket: Bucket,
    /// The multipart upload that was started and is not complete yet.
    unfinished_upload: RefCell<Option<(Path, MultipartId)>>,
}

impl BucketStorage {
    /// Creates the storage for `bucket`, with a client for its provider: S3, GCS or Azure.
    ///
    /// # Errors
    /// If `environment` has no credentials, or an unusable setting.
    pub async fn open(
        bucket: &Bucket,
        environment: &ObjectStoreEnvironment,
    ) -> Result<Self, StorageError> {
        let client: Arc<dyn ObjectStoreClient> = match bucket.provider {
            ObjectStoreProvider::S3 => Arc::new(s3::build_s3_client(bucket, environment).await?),
            ObjectStoreProvider::Gcs => Arc::new(gcs::build_gcs_client(bucket, environment)?),
            ObjectStoreProvider::Azure => Arc::new(azure::build_azure_client(bucket, environment)?),
        };
        Ok(Self {
            client,
            bucket: bucket.clone(),
            unfinished_upload: RefCell::default(),
        })
    }

    /// Lists the objects whose keys begin with `prefix`. With a `delimiter`, objects in subfolders
    /// are omitted.
    async fn list_objects(
        &self,
        prefix: &str,
        delimiter: Option<&'static str>,
    ) -> Result<Vec<ObjectMeta>, StorageError> {
        let mut objects = Vec::new();
        let mut page_token = None;
        loop {
            let options = PaginatedListOptions {
                delimiter: delimiter.map(Into::into),
                page_token,
                ..PaginatedListOptions::default()
            };
            let prefix = Some(prefix).filter(|prefix| !prefix.is_empty());
            let page = self.client.list_paginated(prefix, options).await?;
            objects.extend(page.result.objects);
            page_token = page.page_token;
            if page_token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// Converts `objects` to stored files with their descriptions. Description files and folder
    /// markers are omitted.
    async fn to_files_with_descriptions(
        &self,
        objects: &[ObjectMeta],
    ) -> Result<Vec<StoredBackupFile>, StorageError> {
        let keys: BTreeSet<&str> = objects
            .iter()
            .map(|object| object.location.as_ref())
            .collect();

        // Consoles and gateways store an empty object for each folder.
        let is_folder = |object: &ObjectMeta| {
            let folder = format!("{}/", object.location);
            let next = keys.range(folder.as_str()..).next();
            object.size == 0 && next.is_some_and(|key| key.starts_with(&folder))
        };
        let files = objects
            .iter()
            .filter(|object| !object.location.as_ref().ends_with(".json") && !is_folder(object));

        let described = files.map(async |object| {
            let description = description_path(object.location.as_ref());
            let text = match keys.contains(description.as_str()) {
                true => self.read_text(&description).await?,
                false => None,
            };
            Ok::<_, StorageError>(StoredBackupFile {
                description: text.and_then(|text| parse_description_json(&text).ok()),
                ..to_stored_file(object)?
            })
        });
        let described = stream::iter(described).buffered(PARALLEL_REQUESTS);
        described.try_collect().await
    }

    async fn read_text(&self, key: &str) -> Result<Option<String>, StorageError> {
        match self.client.get(&object_path(key)?).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            response => {
                let bytes = response?.bytes().await?;
                Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
            }
        }
    }

    /// Downloads the rest of an object, starting after the bytes that `hasher` has already
    /// processed. `etag` ensures that a resumed download reads the same version of the object.
    async fn read_remaining_bytes(
        &self,
        key: &str,
        etag: &mut Option<String>,
        hasher: &mut ChecksumHasher,
        sink: &mut dyn Write,
    ) -> Result<(), StorageError> {
        let options = GetOptions {
            range: (hasher.size() > 0).then(|| GetRange::Offset(hasher.size())),
            if_match: etag.clone(),
            ..GetOptions::default()
        };

        let response = match self.client.get_opts(&object_path(key)?, options).await {
            Err(object_store::Error::NotFound { .. }) => {
                return Err(StorageError::NotFound(self.display_name(key)));
            }
            response => response?,
        };
        etag.clone_from(&response.meta.e_tag);

        let stalled = |_| {
            let seconds = DOWNLOAD_STALL_TIMEOUT.as_secs();
            StorageError::Unreachable(format!("it has sent nothing for {seconds} s"))
        };
        let mut body = response.into_stream();
        while let Some(bytes) = timeout(DOWNLOAD_STALL_TIMEOUT, body.next())
            .await
            .map_err(stalled)?
        {
            let bytes = bytes?;
            hasher.update(&bytes);
            sink.write_all(&bytes)
                .map_err(StorageError::DestinationWriteFailed)?;
        }

        Ok(())
    }
}

#[async_trait(?Send)]
impl Storage for BucketStorage {
    fn display_name(&self, path: &str) -> String {
        format!("{}/{path}", self.bucket)
    }

    async fn list_files(&self, folder: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        let prefix = folder_prefix(folder);
        let objects = self.list_objects(&prefix, Some("/")).await?;
        let files = self.to_files_with_descriptions(&objects).await?;
        let relative = files.into_iter().filter_map(|file| {
            let name = file.name.strip_prefix(&prefix)?.to_owned();
            Some(StoredBackupFile { name, ..file })
        });
        Ok(relative.collect())
    }

    /// Lists all objects whose keys begin with `path`, under their full keys, except stored binary
    /// logs.
    async fn list_backups(&self, path: &str) -> Result<Vec<StoredBackupFile>, StorageError> {
        let mut objects = self.list_objects(path, None).await?;
        objects.retain(|object| {
            let rest = object.location.as_ref().strip_prefix(path);
            rest.is_some_and(|rest| !rest.contains(".binlogs/"))
        });
        self.to_files_with_descriptions(&objects).await
    }

    async fn find_file(&self, path: &str) -> Result<Option<StoredBackupFile>, StorageError> {
        let object = match self.client.head(&object_path(path)?).await {
            Ok(object) => object,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => {
                let error = StorageError::from(error);
                if matches!(error, StorageError::Rejected(_)) {
                    // The response to HEAD has no body, but the response to a listing gives the
                    // reason.
                    self.list_objects(path, Some("/")).await?;
                }
                return Err(error);
            }
        };

        let text = self.read_text(&description_path(path)).await?;
        let backup = text.map(|text| parse_description(&self.display_name(path), &text));
        Ok(Some(StoredBackupFile {
            description: backup.transpose()?,
            ..to_stored_file(&object)?
        }))
    }

    /// Downloads a file, and resumes after an error as long as each attempt makes progress. The
    /// resuming built into the `object_store` crate is not enough: it stops after a few attempts or
    /// minutes.
    async fn read_file(
        &self,
        path: &str,
        sink: &mut dyn Write,
    ) -> Result<FileChecksum, StorageError> {
        let mut hasher = ChecksumHasher::default();
        let mut etag = None;
        loop {
            let size_before = hasher.size();
            match self
                .read_remaining_bytes(path, &mut etag, &mut hasher, sink)
                .await
            {
                Ok(()) => return Ok(hasher.finish()),
                Err(StorageError::Unreachable(_)) if hasher.size() > size_before => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn create_file<'s>(
        &'s self,
        path: &str,
        expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        self.discard_unfinished_file().await;
        let writer = upload::ObjectWriter::new(self, object_path(path)?, expected_size);
        Ok(Box::new(writer))
    }

    async fn delete_file(&self, path: &str) -> Result<(), StorageError> {
        match self.client.delete(&object_path(path)?).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError> {
        let objects = self.list_objects(&folder_prefix(folder), Some("/")).await?;
        let deletions = objects
            .iter()
            .map(|object| self.delete_file(object.location.as_ref()));
        let deletions = stream::iter(deletions).buffer_unordered(PARALLEL_REQUESTS);
        deletions.try_collect().await
    }

    /// Aborts an unfinished multipart upload. Otherwise the store would keep its parts without
    /// listing them.
    async fn discard_unfinished_file(&self) {
        if let Some((path, id)) = self.unfinished_upload.take() {
            let _ = timeout(
                ABORT_UPLOAD_TIMEOUT,
                self.client.abort_multipart(&path, &id),
            )
            .await;
        }
    }
}

fn folder_prefix(folder: &str) -> String {
    match folder.trim_end_matches('/') {
        "" => String::new(),
        folder => format!("{folder}/"),
    }
}

fn object_path(key: &str) -> Result<Path, StorageError> {
    Path::parse(key).map_err(|_| {
        StorageError::invalid_settings(
            format!("{key:?} cannot be the key of a backup"),
            "use a key without `//`, `.` or `..` as a folder, and without control characters",
        )
    })
}

fn to_stored_file(object: &ObjectMeta) -> Result<StoredBackupFile, StorageError> {
    let key = object.location.to_string();
    let modified = Timestamp::from_second(object.last_modified.timestamp()).map_err(|error| {
        StorageError::Rejected(format!("the time of {key} is invalid: {error}"))
    })?;
    Ok(StoredBackupFile::new(key, object.size, modified))
}

/// Keeps only the reason of an `object_store` error, whose own text has URLs, counters and whole
/// XML documents.
impl From<object_store::Error> for StorageError {
    fn from(error: object_store::Error) -> Self {
        let first: &(dyn Error + 'static) = &error;
        let causes = || std::iter::successors(Some(first), |cause| (*cause).source());
        let innermost = causes().last().unwrap_or(first).to_string();

        if causes().any(|cause| cause.is::<credential_process::CredentialProcessError>()) {
            return Self::invalid_settings(innermost, "check the profile, or log in again");
        }
        if causes().any(|cause| cause.is::<object_store::client::HttpError>()) {
            return Self::Unreachable(innermost);
        }

        let message = xml_element_text(&innermost, "Message")
            .and_then(|message| message.lines().next())
            .or_else(|| xml_element_text(&innermost, "Code"));
        let status = || {
            let text = innermost.trim_start_matches("Server returned non-2xx status code: ");
            text.trim_end_matches([':', ' ', '\n'])
        };
        Self::Rejected(message.unwrap_or_else(status).to_owned())
    }
}

/// Returns the text of an element of a short XML document.
fn xml_element_text<'a>(document: &'a str, element: &str) -> Option<&'a str> {
    let (_, rest) = document.split_once(&format!("<{element}>"))?;
    rest.split_once('<').map(|(text, _)| text)
}
