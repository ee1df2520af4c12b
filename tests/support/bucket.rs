//! A fake object store that implements as much of the S3 protocol as backups need.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use http::request::Parts;
use http::{Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

pub const REGION: &str = "eu-north-9";

#[derive(Default)]
pub struct BucketState {
    pub stored: BTreeMap<String, Vec<u8>>,
    /// The parts of incomplete uploads, by key and part number.
    pub pending_parts: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    /// If set, every write fails with this error code.
    pub write_error_code: Option<&'static str>,
    /// How many of the next requests fail with status 503.
    pub busy_request_count: u32,
    /// The connection of each download of a backup breaks after this many bytes.
    pub break_download_after: Option<usize>,
    /// The method and the path of every request.
    pub requests: Vec<String>,
}

/// A fake S3 server with one bucket, `shop`, and one access key, `id`. It also issues that key, as
/// STS and the EC2 metadata service do.
pub struct FakeObjectStore {
    pub url: String,
    pub objects: Arc<Mutex<BucketState>>,
    accept_task: tokio::task::JoinHandle<()>,
}

impl Drop for FakeObjectStore {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

impl FakeObjectStore {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let objects = Arc::new(Mutex::new(BucketState::default()));
        let shared = Arc::clone(&objects);
        let accept_task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let shared = Arc::clone(&shared);
                let service =
                    service_fn(move |request| handle_request(request, Arc::clone(&shared)));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Self {
            url,
            objects,
            accept_task,
        }
    }

    pub fn env(&self) -> [(&'static str, &str); 3] {
        [
            ("AWS_ENDPOINT_URL", &self.url),
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ]
    }
}

async fn handle_request(
    request: http::Request<Incoming>,
    objects: Arc<Mutex<BucketState>>,
) -> Result<Response<UnsyncBoxBody<Bytes, io::Error>>, Infallible> {
    let (request, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes().to_vec());
    let mut objects = objects.lock().unwrap();
    let (mut status, mut text) = match body {
        Ok(body) => objects.respond(&request, body),
        Err(_) => error_response(StatusCode::BAD_REQUEST, "IncompleteBody"),
    };

    let mut response = Response::builder()
        .header("etag", "\"e\"")
        .header("last-modified", "Fri, 02 Jan 2026 04:00:00 GMT")
        .header("x-amz-bucket-region", REGION);
    if let Some(range) = header(&request, "range").strip_prefix("bytes=") {
        let start: usize = range.split('-').next().unwrap().parse().unwrap();
        let range = format!("bytes {start}-{}/{}", text.len() - 1, text.len());
        response = response.header("content-range", range);
        (status, text) = (StatusCode::PARTIAL_CONTENT, text.split_off(start));
    }
    let response = response.status(status).header("content-length", text.len());

    let is_download = request.uri.query().is_none() && !request.uri.path().ends_with(".json");
    let limit = objects
        .break_download_after
        .filter(|limit| is_download && text.len() > *limit);
    text.truncate(limit.unwrap_or(usize::MAX));
    let breaking = stream::iter(limit).then(async |_| {
        tokio::time::sleep(Duration::from_millis(20)).await;
        Err(io::ErrorKind::ConnectionReset.into())
    });
    let frames = stream::iter([Ok(Frame::data(text.into()))]).chain(breaking);
    Ok(response
        .body(StreamBody::new(frames).boxed_unsync())
        .unwrap())
}

fn header<'a>(request: &'a Parts, name: &str) -> &'a str {
    let value = request.headers.get(name);
    value.map_or("", |value| value.to_str().unwrap())
}

fn error_response(status: StatusCode, code: &str) -> (StatusCode, Vec<u8>) {
    (status, format!("<Error><Code>{code}</Code></Error>").into())
}

fn ok_response(text: impl Into<Vec<u8>>) -> (StatusCode, Vec<u8>) {
    (StatusCode::OK, text.into())
}

fn issue_credentials(path: &str) -> (StatusCode, Vec<u8>) {
    ok_response(match path {
        "/" => {
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
             <AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>\
             <SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        }
        "/latest/meta-data/iam/security-credentials/role" => {
            r#"{"AccessKeyId":"id","SecretAccessKey":"secret","Token":"t","Expiration":"2100-01-01T00:00:00Z"}"#
        }
        _ => "role",
    })
}

impl BucketState {
    fn respond(&mut self, request: &Parts, body: Vec<u8>) -> (StatusCode, Vec<u8>) {
        let method = request.method.as_str();
        let path = request.uri.path();
        self.requests.push(format!("{method} {path}"));
        let Some(key) = path.strip_prefix("/shop") else {
            return issue_credentials(path);
        };
        let key = key.trim_start_matches('/').replace("%3A", ":");
        let query = request.uri.query().unwrap_or_default();
        let query: BTreeMap<String, String> = form_urlencoded::parse(query.as_bytes())
            .into_owned()
            .collect();

        let signature = header(request, "authorization");
        if !signature.contains("Credential=id/") {
            return error_response(StatusCode::FORBIDDEN, "InvalidAccessKeyId");
        }
        if !signature.contains(REGION) {
            return error_response(StatusCode::BAD_REQUEST, "AuthorizationHeaderMalformed");
        }
        if let Some(remaining) = self.busy_request_count.checked_sub(1) {
            self.busy_request_count = remaining;
            return error_response(StatusCode::SERVICE_UNAVAILABLE, "SlowDown");
        }
        if let Some(code) = self
            .write_error_code
            .filter(|_| matches!(method, "PUT" | "POST"))
        {
            return error_response(StatusCode::FORBIDDEN, code);
        }
        // Require a checksum, as a bucket with Object Lock does.
        if method == "PUT" && header(request, "x-amz-checksum-sha256").is_empty() {
            return error_response(StatusCode::BAD_REQUEST, "MissingContentMD5");
        }

        let has_parameter = |name: &str| query.contains_key(name);
        match method {
            "POST" if has_parameter("uploads") => {
                self.pending_parts.insert(key, BTreeMap::new());
                ok_response(
                    "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
                )
            }
            "POST" => self.complete_upload(key),
            "PUT" if has_parameter("partNumber") => {
                let number = query["partNumber"].parse().unwrap();
                self.pending_parts
                    .get_mut(&key)
                    .map(|parts| parts.insert(number, body));
                ok_response("")
            }
            "PUT" => {
                self.stored.insert(key, body);
                ok_response("")
            }
            "DELETE" => {
                if self.pending_parts.remove(&key).is_none() {
                    self.stored.remove(&key);
                }
                (StatusCode::NO_CONTENT, Vec::new())
            }
            _ if has_parameter("list-type") => ok_response(self.list_objects(
                query.get("prefix").map_or("", String::as_str),
                has_parameter("delimiter"),
            )),
            _ => match self.stored.get(&key) {
                Some(bytes) => ok_response(bytes.clone()),
                None => error_response(StatusCode::NOT_FOUND, "NoSuchKey"),
            },
        }
    }

    fn complete_upload(&mut self, key: String) -> (StatusCode, Vec<u8>) {
        let parts: Vec<Vec<u8>> = self
            .pending_parts
            .remove(&key)
            .unwrap()
            .into_values()
            .collect();
        // All parts but the last must have the same size, as in Cloudflare R2.
        if parts
            .iter()
            .rev()
            .skip(1)
            .any(|part| part.len() != parts[0].len())
        {
            return error_response(StatusCode::BAD_REQUEST, "InvalidPart");
        }
        self.stored.insert(key, parts.concat());
        ok_response("<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>")
    }

    fn list_objects(&self, prefix: &str, stops_at_folders: bool) -> String {
        let listed = self.stored.iter().filter_map(|(key, bytes)| {
            let is_hidden = key.strip_prefix(prefix)?.contains('/') && stops_at_folders;
            (!is_hidden).then(|| {
                format!(
                    "<Contents><Key>{key}</Key><LastModified>2026-01-02T04:00:00.000Z</LastModified>\
                     <ETag>e</ETag><Size>{}</Size></Contents>",
                    bytes.len()
                )
            })
        });
        format!(
            "<ListBucketResult>{}</ListBucketResult>",
            listed.collect::<String>()
        )
    }
}
