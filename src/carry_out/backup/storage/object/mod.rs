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

use crate::model::backup::place::{Bucket, Provider};
use crate::model::backup::{Stored, readable};

use super::{
    Checksum, FileWriter, Hasher, Storage, StorageError, description_path, parse_description,
};

pub use environment::Environment;

/// How many descriptions are read, or objects deleted, at the same time.
const PARALLEL_REQUESTS: usize = 16;
/// A download that receives nothing for this long is resumed on a new connection.
const STALL_LIMIT: Duration = Duration::from_secs(60);
/// The time limit for aborting a multipart upload: the store may hang.
const ABORT_LIMIT: Duration = Duration::from_secs(10);

trait Client: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> Client for T {}

/// A bucket, and the credentials for it.
pub struct BucketStorage {
    client: Arc<dyn Client>,
    bucket: Bucket,
    /// The multipart upload that is not complete.
    unfinished: RefCell<Option<(Path, MultipartId)>>,
}

impl BucketStorage {
    /// # Errors
    /// `environment` has no credentials, or an unusable setting.
    pub async fn open(bucket: &Bucket, environment: &Environment) -> Result<Self, StorageError> {
        let client: Arc<dyn Client> = match bucket.provider {
            Provider::S3 => Arc::new(s3::connect(bucket, environment).await?),
            Provider::Gcs => Arc::new(gcs::connect(bucket, environment)?),
            Provider::Azure => Arc::new(azure::connect(bucket, environment)?),
        };
        Ok(Self {
            client,
            bucket: bucket.clone(),
            unfinished: RefCell::default(),
        })
    }

    /// The objects whose keys begin with `prefix`. With a `delimiter`, not those in subfolders.
    async fn objects(
        &self,
        prefix: &str,
        delimiter: Option<&'static str>,
    ) -> Result<Vec<ObjectMeta>, StorageError> {
        let (mut objects, mut page_token) = (Vec::new(), None);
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

    /// Adds their descriptions to `objects`, and leaves out what is no file of its own.
    async fn with_descriptions(&self, objects: &[ObjectMeta]) -> Result<Vec<Stored>, StorageError> {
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
            Ok::<_, StorageError>(Stored {
                backup: text.and_then(|text| readable(&text).ok()),
                ..stored(object)?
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

    /// Reads the rest of an object. `version` ensures that all attempts read the same one.
    async fn read_rest(
        &self,
        key: &str,
        version: &mut Option<String>,
        hasher: &mut Hasher,
        sink: &mut dyn Write,
    ) -> Result<(), StorageError> {
        let options = GetOptions {
            range: (hasher.size() > 0).then(|| GetRange::Offset(hasher.size())),
            if_match: version.clone(),
            ..GetOptions::default()
        };
        let response = match self.client.get_opts(&object_path(key)?, options).await {
            Err(object_store::Error::NotFound { .. }) => {
                return Err(StorageError::NotFound(self.display(key)));
            }
            response => response?,
        };
        version.clone_from(&response.meta.e_tag);

        let stalled = |_| {
            let seconds = STALL_LIMIT.as_secs();
            StorageError::Unreachable(format!("it has sent nothing for {seconds} s"))
        };
        let mut body = response.into_stream();
        while let Some(bytes) = timeout(STALL_LIMIT, body.next()).await.map_err(stalled)? {
            let bytes = bytes?;
            hasher.update(&bytes);
            sink.write_all(&bytes).map_err(StorageError::Sink)?;
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Storage for BucketStorage {
    fn display(&self, path: &str) -> String {
        format!("{}/{path}", self.bucket)
    }

    async fn list(&self, folder: &str) -> Result<Vec<Stored>, StorageError> {
        let prefix = folder_prefix(folder);
        let objects = self.objects(&prefix, Some("/")).await?;
        let files = self.with_descriptions(&objects).await?;
        let relative = files.into_iter().filter_map(|file| {
            let name = file.name.strip_prefix(&prefix)?.to_owned();
            Some(Stored { name, ..file })
        });
        Ok(relative.collect())
    }

    /// All objects whose keys begin with `path`, named by their keys, without stored binary logs.
    async fn list_backups(&self, path: &str) -> Result<Vec<Stored>, StorageError> {
        let mut objects = self.objects(path, None).await?;
        objects.retain(|object| {
            let rest = object.location.as_ref().strip_prefix(path);
            rest.is_some_and(|rest| !rest.contains(".binlogs/"))
        });
        self.with_descriptions(&objects).await
    }

    async fn find(&self, path: &str) -> Result<Option<Stored>, StorageError> {
        let object = match self.client.head(&object_path(path)?).await {
            Ok(object) => object,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => {
                let error = StorageError::from(error);
                if matches!(error, StorageError::Rejected(_)) {
                    // The response to HEAD has no text, but that to a listing tells the reason.
                    self.objects(path, Some("/")).await?;
                }
                return Err(error);
            }
        };

        let text = self.read_text(&description_path(path)).await?;
        let backup = text.map(|text| parse_description(&self.display(path), &text));
        Ok(Some(Stored {
            backup: backup.transpose()?,
            ..stored(&object)?
        }))
    }

    /// The library resumes a download only a few times, and only during its first minutes. This
    /// continues as long as each attempt brings more bytes.
    async fn read(&self, path: &str, sink: &mut dyn Write) -> Result<Checksum, StorageError> {
        let (mut hasher, mut version) = (Hasher::default(), None);
        loop {
            let size_before = hasher.size();
            match self.read_rest(path, &mut version, &mut hasher, sink).await {
                Ok(()) => return Ok(hasher.finish()),
                Err(StorageError::Unreachable(_)) if hasher.size() > size_before => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn create<'s>(
        &'s self,
        path: &str,
        expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        self.discard_unfinished().await;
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
        let objects = self.objects(&folder_prefix(folder), Some("/")).await?;
        let deletions = objects
            .iter()
            .map(|object| self.delete_file(object.location.as_ref()));
        let deletions = stream::iter(deletions).buffer_unordered(PARALLEL_REQUESTS);
        deletions.try_collect().await
    }

    /// The store would keep the parts, unlisted.
    async fn discard_unfinished(&self) {
        if let Some((path, id)) = self.unfinished.take() {
            let _ = timeout(ABORT_LIMIT, self.client.abort_multipart(&path, &id)).await;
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
        StorageError::settings(
            format!("{key:?} cannot be the key of a backup"),
            "use a key without `//`, `.` or `..` as a folder, and without control characters",
        )
    })
}

fn stored(object: &ObjectMeta) -> Result<Stored, StorageError> {
    let key = object.location.to_string();
    let modified = Timestamp::from_second(object.last_modified.timestamp()).map_err(|error| {
        StorageError::Rejected(format!("the time of {key} is invalid: {error}"))
    })?;
    Ok(Stored::new(key, object.size, modified))
}

/// The library's own text has URLs, counters and whole XML documents. Only the reason is kept.
impl From<object_store::Error> for StorageError {
    fn from(error: object_store::Error) -> Self {
        let first: &(dyn Error + 'static) = &error;
        let causes = || std::iter::successors(Some(first), |cause| (*cause).source());
        let innermost = causes().last().unwrap_or(first).to_string();

        if causes().any(|cause| cause.is::<credential_process::CredentialProcessError>()) {
            return Self::settings(innermost, "check the profile, or log in again");
        }
        if causes().any(|cause| cause.is::<object_store::client::HttpError>()) {
            return Self::Unreachable(innermost);
        }
        let message = xml_element(&innermost, "Message")
            .and_then(|message| message.lines().next())
            .or_else(|| xml_element(&innermost, "Code"));
        let status = || {
            let text = innermost.trim_start_matches("Server returned non-2xx status code: ");
            text.trim_end_matches([':', ' ', '\n'])
        };
        Self::Rejected(message.unwrap_or_else(status).to_owned())
    }
}

/// The text of an element of a short XML document.
fn xml_element<'a>(document: &'a str, element: &str) -> Option<&'a str> {
    let (_, rest) = document.split_once(&format!("<{element}>"))?;
    rest.split_once('<').map(|(text, _)| text)
}
