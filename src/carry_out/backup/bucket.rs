//! Backups in an object store that speaks the protocol of S3. They pass through this machine.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{Method, StatusCode, Uri};
use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use kube::Client;
use kube::client::Body;
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2, S3Action};
use rusty_s3::{Bucket, Credentials, UrlStyle};
use sha2::{Digest as _, Sha256};
use tokio::time::{sleep, timeout};

use crate::api::outside;
use crate::api::transfer::hex;
use crate::failure::{Failure, Kind};
use crate::model::backup::{Backup, Stored, readable};
use crate::model::fact::Why;

use super::{Part, describe};

/// How long a signed address is valid. Each request has its own.
const VALID: Duration = Duration::from_secs(900);
/// The time limit for one request.
const LIMIT: Duration = Duration::from_secs(300);
/// The same after a failure or Ctrl-C: the store may hang.
const ABANDON: Duration = Duration::from_secs(10);
/// An object has at most 10,000 parts, so each thousand of them is twice as large as the one before: 16 TiB in all.
const PART: usize = 16 << 20;
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);
/// How many descriptions are read at the same time.
const AT_ONCE: usize = 16;

/// The status of a response, its `ETag`, and its text.
type BucketResponse = (StatusCode, String, Bytes);

/// A bucket, and the credentials for it.
pub struct ObjectStore {
    client: Client,
    bucket: Bucket,
    credentials: Credentials,
    /// The key and the identifier of an upload that is not complete.
    open: RefCell<Option<(String, String)>>,
}

impl ObjectStore {
    /// Reads the variables that the AWS command line has as well.
    ///
    /// # Errors
    /// One is missing, or cannot be used.
    pub fn new(bucket: &str, env: &BTreeMap<String, String>) -> Result<Self, Failure> {
        let set = |names: &[&str]| {
            names
                .iter()
                .find_map(|name| env.get(*name).filter(|value| !value.is_empty()).cloned())
        };
        let needed = |name: &'static str| {
            set(&[name]).ok_or_else(|| {
                Failure::new(Kind::Usage, format!("{name} is not set: it is required for s3://{bucket}"))
                    .hint("`eval \"$(aws configure export-credentials --format env)\"` sets it for this shell")
            })
        };
        let (key, secret) = (
            needed("AWS_ACCESS_KEY_ID")?,
            needed("AWS_SECRET_ACCESS_KEY")?,
        );
        let region =
            set(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or_else(|| "us-east-1".to_owned());
        // Other stores than that of AWS often have no name for each bucket.
        let (endpoint, style) = match set(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]) {
            Some(endpoint) => (endpoint, UrlStyle::Path),
            None => (
                format!("https://s3.{region}.amazonaws.com"),
                UrlStyle::VirtualHost,
            ),
        };
        let unusable = || {
            Failure::new(
                Kind::Usage,
                format!("the address of the object store, {endpoint}, is no usable URL"),
            )
        };
        let bucket = Bucket::new(
            endpoint.parse().map_err(|_| unusable())?,
            style,
            bucket.to_owned(),
            region,
        );
        let bucket = bucket.map_err(|_| unusable())?;
        let base: Uri = bucket
            .base_url()
            .origin()
            .ascii_serialization()
            .parse()
            .map_err(|_| unusable())?;
        let credentials = match set(&["AWS_SESSION_TOKEN"]) {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        };
        Ok(Self {
            client: outside::client(&base, env)?,
            bucket,
            credentials,
            open: RefCell::default(),
        })
    }

    /// Sends a signed request. A request with a body is repeated if the store is busy or cannot be reached; one without fails at once.
    async fn ask<'a>(
        &'a self,
        method: Method,
        action: &impl S3Action<'a>,
        body: Bytes,
    ) -> Result<BucketResponse, Why> {
        let tries = if body.is_empty() { 1 } else { TRIES };
        let mut tried = 0;
        loop {
            tried += 1;
            let answered = timeout(LIMIT, self.once(method.clone(), action, body.clone())).await;
            let why = match answered.unwrap_or(Err(Why::TimedOut(LIMIT))) {
                Ok((status, _, answer))
                    if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS =>
                {
                    words(status, &answer)
                }
                Ok(answer) => return Ok(answer),
                Err(why) => why,
            };
            if tried == tries {
                return Err(why);
            }
            sleep(PAUSE * tried).await;
        }
    }

    async fn once<'a>(
        &'a self,
        method: Method,
        action: &impl S3Action<'a>,
        body: Bytes,
    ) -> Result<BucketResponse, Why> {
        let response = self.response(method, action, body).await?;
        let etag = response
            .headers()
            .get(http::header::ETAG)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        let (status, etag) = (response.status(), etag.to_owned());
        let answer = response
            .into_body()
            .collect()
            .await
            .map_err(|problem| Why::Failed(problem.to_string()))?;
        Ok((status, etag, answer.to_bytes()))
    }

    async fn response<'a>(
        &'a self,
        method: Method,
        action: &impl S3Action<'a>,
        body: Bytes,
    ) -> Result<http::Response<Body>, Why> {
        let url = action.sign(VALID);
        let path = format!("{}?{}", url.path(), url.query().unwrap_or_default());
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .body(Body::from(body));
        let request = request.map_err(|problem| Why::Failed(problem.to_string()))?;
        self.client.send(request).await.map_err(|problem| {
            Why::Failed(format!(
                "the object store cannot be reached: {}",
                cause(&problem)
            ))
        })
    }

    /// A small object. `None`: there is none.
    async fn read(&self, key: &str) -> Result<Option<Bytes>, Why> {
        let (status, _, answer) = self
            .ask(
                Method::GET,
                &self.bucket.get_object(Some(&self.credentials), key),
                Bytes::new(),
            )
            .await?;
        match status {
            StatusCode::NOT_FOUND => Ok(None),
            status if status.is_success() => Ok(Some(answer)),
            status => Err(words(status, &answer)),
        }
    }

    /// # Errors
    /// There is such an object already, or that is not known.
    pub async fn free(&self, key: &str) -> Result<(), Why> {
        let head = self.bucket.head_object(Some(&self.credentials), key);
        let (status, _, answer) = self.ask(Method::HEAD, &head, Bytes::new()).await?;
        match status {
            StatusCode::NOT_FOUND => Ok(()),
            // The response to HEAD has no text.
            StatusCode::FORBIDDEN => Err(self
                .list(key)
                .await
                .err()
                .unwrap_or_else(|| words(status, &answer))),
            status if status.is_success() => Err(Why::Failed(format!(
                "the bucket has an object {key} already"
            ))),
            status => Err(words(status, &answer)),
        }
    }

    /// Begins an object. It appears when it is complete.
    pub(super) async fn upload(&self, key: &str) -> Result<Upload<'_>, Why> {
        let action = self
            .bucket
            .create_multipart_upload(Some(&self.credentials), key);
        let (status, _, answer) = self.ask(Method::POST, &action, Bytes::new()).await?;
        let begun = CreateMultipartUpload::parse_response(&answer)
            .ok()
            .filter(|_| status.is_success());
        let id = begun
            .ok_or_else(|| words(status, &answer))?
            .upload_id()
            .to_owned();
        self.open.replace(Some((key.to_owned(), id.clone())));
        Ok(Upload {
            objects: self,
            key: key.to_owned(),
            id,
            etags: Vec::new(),
            part: Vec::new(),
        })
    }

    /// Deletes the parts of an upload that did not complete: the store would keep them, unseen.
    pub async fn abandon(&self) {
        let Some((key, id)) = self.open.take() else {
            return;
        };
        let action = self
            .bucket
            .abort_multipart_upload(Some(&self.credentials), &key, &id);
        let _ = timeout(ABANDON, self.once(Method::DELETE, &action, Bytes::new())).await;
    }

    pub(super) async fn describe(&self, key: &str, backup: &Backup) -> Result<(), Why> {
        let text = serde_json::to_string_pretty(backup)
            .map_err(|problem| Why::Failed(problem.to_string()))?
            + "\n";
        let described = format!("{key}.json");
        let put = self.bucket.put_object(Some(&self.credentials), &described);
        let (status, _, answer) = self.ask(Method::PUT, &put, Bytes::from(text)).await?;
        if status.is_success() {
            Ok(())
        } else {
            Err(words(status, &answer))
        }
    }

    /// The description of a backup.
    ///
    /// # Errors
    /// There is none.
    pub async fn backup(&self, key: &str) -> Result<Backup, Why> {
        let Some(text) = self.read(&format!("{key}.json")).await? else {
            let found = self
                .list(key)
                .await?
                .into_iter()
                .find(|object| object.name == key);
            return found
                .ok_or_else(|| format!("the bucket has no object {key}"))
                .and_then(Stored::described)
                .map_err(Why::Failed);
        };
        readable(&String::from_utf8_lossy(&text))
            .map_err(|why| Why::Failed(format!("{key}.json {why}")))
    }

    /// Reads a backup to its end, and compares its checksum. `to`: a local file for it, with its description.
    ///
    /// # Errors
    /// It is damaged, or the local file cannot be written.
    pub async fn fetch(
        &self,
        key: &str,
        backup: &Backup,
        to: Option<&Path>,
        mut told: impl FnMut(u64),
    ) -> Result<(), Why> {
        let local = |problem: io::Error| {
            Why::Failed(format!(
                "{} cannot be written: {problem}",
                to.unwrap_or(Path::new("")).display()
            ))
        };
        let mut part = to.map(Part::create).transpose().map_err(local)?;
        let response = self
            .response(
                Method::GET,
                &self.bucket.get_object(Some(&self.credentials), key),
                Bytes::new(),
            )
            .await?;
        let status = response.status();
        let mut body = response.into_body();
        if !status.is_success() {
            return Err(words(
                status,
                &body
                    .collect()
                    .await
                    .map(|answer| answer.to_bytes())
                    .unwrap_or_default(),
            ));
        }
        let (mut digest, mut size) = (Sha256::new(), 0);
        while let Some(frame) = timeout(LIMIT, body.frame())
            .await
            .map_err(|_| Why::TimedOut(LIMIT))?
        {
            let frame = frame.map_err(|problem| {
                Why::Failed(format!(
                    "the connection to the object store broke: {problem}"
                ))
            })?;
            let Ok(bytes) = frame.into_data() else {
                continue;
            };
            digest.update(&bytes);
            size += bytes.len() as u64;
            told(size);
            part.as_mut()
                .map_or(Ok(()), |part| part.file.write_all(&bytes))
                .map_err(local)?;
        }
        backup
            .dump
            .compare(key, size, &hex(&digest.finalize()))
            .map_err(Why::Failed)?;
        if let (Some(part), Some(to)) = (part, to) {
            part.keep()
                .and_then(|()| describe(to, backup))
                .map_err(local)?;
        }
        Ok(())
    }

    /// The objects whose keys begin with `prefix`.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn list(&self, prefix: &str) -> Result<Vec<Stored>, Why> {
        let (mut found, mut next) = (Vec::new(), None::<String>);
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(prefix);
            // The library asks for encoded keys, and does not decode them.
            action.query_mut().remove("encoding-type");
            if let Some(next) = next {
                action.with_continuation_token(next);
            }
            let (status, _, answer) = self.ask(Method::GET, &action, Bytes::new()).await?;
            if !status.is_success() {
                return Err(words(status, &answer));
            }
            let page = ListObjectsV2::parse_response(&answer).map_err(|problem| {
                Why::Failed(format!("the list of objects is not readable: {problem}"))
            })?;
            found.extend(page.contents);
            next = page.next_continuation_token;
            if next.is_none() {
                break;
            }
        }
        let described: BTreeSet<String> = found
            .iter()
            .filter_map(|object| object.key.strip_suffix(".json").map(str::to_owned))
            .collect();
        let described = &described;
        let objects = found
            .into_iter()
            .filter(|object| !object.key.ends_with(".json"))
            .map(|object| async move {
                let text = if described.contains(&object.key) {
                    self.read(&format!("{}.json", object.key)).await?
                } else {
                    None
                };
                let backup = text.and_then(|text| readable(&String::from_utf8_lossy(&text)).ok());
                let modified = object.last_modified.parse();
                let modified = modified.map_err(|problem| {
                    Why::Failed(format!(
                        "the time of {} is not readable: {problem}",
                        object.key
                    ))
                })?;
                Ok::<_, Why>(Stored {
                    backup,
                    ..Stored::new(object.key, object.size, modified)
                })
            });
        stream::iter(objects).buffered(AT_ONCE).try_collect().await
    }
}

/// An object that is being written.
pub(super) struct Upload<'a> {
    objects: &'a ObjectStore,
    key: String,
    id: String,
    etags: Vec<String>,
    part: Vec<u8>,
}

impl Upload<'_> {
    pub(super) async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Why> {
        while !bytes.is_empty() {
            let room = (PART << (self.etags.len() / 1000)) - self.part.len();
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.part.extend_from_slice(now);
            if now.len() == room {
                self.send_part().await?;
            }
            bytes = later;
        }
        Ok(())
    }

    async fn send_part(&mut self) -> Result<(), Why> {
        let objects = self.objects;
        let number = u16::try_from(self.etags.len() + 1)
            .map_err(|_| Why::Failed("the backup is too large for one object".to_owned()))?;
        let action =
            objects
                .bucket
                .upload_part(Some(&objects.credentials), &self.key, number, &self.id);
        let (status, etag, answer) = objects
            .ask(
                Method::PUT,
                &action,
                Bytes::from(std::mem::take(&mut self.part)),
            )
            .await?;
        if !status.is_success() {
            return Err(words(status, &answer));
        }
        self.etags.push(etag);
        Ok(())
    }

    pub(super) async fn complete(mut self) -> Result<(), Why> {
        if !self.part.is_empty() || self.etags.is_empty() {
            self.send_part().await?;
        }
        let objects = self.objects;
        let etags = || self.etags.iter().map(String::as_str);
        let action = objects.bucket.complete_multipart_upload(
            Some(&objects.credentials),
            &self.key,
            &self.id,
            etags(),
        );
        let body = Bytes::from(
            objects
                .bucket
                .complete_multipart_upload(Some(&objects.credentials), &self.key, &self.id, etags())
                .body(),
        );
        let (status, _, answer) = objects.ask(Method::POST, &action, body).await?;
        // The store may find out late that it fails, after the status 200.
        if !status.is_success() || find(&answer, "Code").is_some() {
            return Err(words(status, &answer));
        }
        objects.open.take();
        Ok(())
    }
}

/// The error message of the store for a failed request.
fn words(status: StatusCode, answer: &[u8]) -> Why {
    let said = find(answer, "Message")
        .or_else(|| find(answer, "Code"))
        .unwrap_or_else(|| status.to_string());
    Why::Failed(format!("the object store says: {said}"))
}

/// The text of an element of a short XML document.
fn find(answer: &[u8], element: &str) -> Option<String> {
    let text = String::from_utf8_lossy(answer);
    let (_, rest) = text.split_once(&format!("<{element}>"))?;
    rest.split_once('<').map(|(text, _)| text.to_owned())
}

/// The innermost cause is the specific one: a certificate, a name, a refused connection.
fn cause(problem: &dyn std::error::Error) -> String {
    let mut cause = problem;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
