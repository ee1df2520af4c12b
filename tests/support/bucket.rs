//! An object store that speaks as much of the protocol of S3 as backups need.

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
pub struct Objects {
    pub kept: BTreeMap<String, Vec<u8>>,
    /// The parts of uploads that are not complete, by their numbers.
    pub parts: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    /// Every write fails with this code.
    pub refuses: Option<&'static str>,
    /// The next requests fail with status 503.
    pub busy_for: u32,
    /// The connection of each download of a backup breaks after this many bytes.
    pub breaks_after: Option<usize>,
    /// The method and the path of every request.
    pub requests: Vec<String>,
}

/// With one bucket, `shop`, and one key, `id`. It also issues that key, as STS and the metadata
/// service of EC2 do.
pub struct Store {
    pub url: String,
    pub objects: Arc<Mutex<Objects>>,
    accepting: tokio::task::JoinHandle<()>,
}

impl Drop for Store {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Store {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let objects = Arc::new(Mutex::new(Objects::default()));
        let shared = Arc::clone(&objects);
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let shared = Arc::clone(&shared);
                let answer = service_fn(move |request| answered(request, Arc::clone(&shared)));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), answer),
                );
            }
        });
        Self {
            url,
            objects,
            accepting,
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

async fn answered(
    request: http::Request<Incoming>,
    objects: Arc<Mutex<Objects>>,
) -> Result<Response<UnsyncBoxBody<Bytes, io::Error>>, Infallible> {
    let (request, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes().to_vec());
    let mut objects = objects.lock().unwrap();
    let (mut status, mut text) = match body {
        Ok(body) => objects.answer(&request, body),
        Err(_) => error(StatusCode::BAD_REQUEST, "IncompleteBody"),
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
        .breaks_after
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

fn error(status: StatusCode, code: &str) -> (StatusCode, Vec<u8>) {
    (status, format!("<Error><Code>{code}</Code></Error>").into())
}

fn ok(text: impl Into<Vec<u8>>) -> (StatusCode, Vec<u8>) {
    (StatusCode::OK, text.into())
}

fn issue_credentials(path: &str) -> (StatusCode, Vec<u8>) {
    ok(match path {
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

impl Objects {
    fn answer(&mut self, request: &Parts, body: Vec<u8>) -> (StatusCode, Vec<u8>) {
        let (method, path) = (request.method.as_str(), request.uri.path());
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
            return error(StatusCode::FORBIDDEN, "InvalidAccessKeyId");
        }
        if !signature.contains(REGION) {
            return error(StatusCode::BAD_REQUEST, "AuthorizationHeaderMalformed");
        }
        if let Some(remaining) = self.busy_for.checked_sub(1) {
            self.busy_for = remaining;
            return error(StatusCode::SERVICE_UNAVAILABLE, "SlowDown");
        }
        if let Some(code) = self.refuses.filter(|_| matches!(method, "PUT" | "POST")) {
            return error(StatusCode::FORBIDDEN, code);
        }
        // As with Object Lock.
        if method == "PUT" && header(request, "x-amz-checksum-sha256").is_empty() {
            return error(StatusCode::BAD_REQUEST, "MissingContentMD5");
        }

        let has = |name: &str| query.contains_key(name);
        match method {
            "POST" if has("uploads") => {
                self.parts.insert(key, BTreeMap::new());
                ok(
                    "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
                )
            }
            "POST" => self.complete(key),
            "PUT" if has("partNumber") => {
                let number = query["partNumber"].parse().unwrap();
                self.parts
                    .get_mut(&key)
                    .map(|parts| parts.insert(number, body));
                ok("")
            }
            "PUT" => {
                self.kept.insert(key, body);
                ok("")
            }
            "DELETE" => {
                if self.parts.remove(&key).is_none() {
                    self.kept.remove(&key);
                }
                (StatusCode::NO_CONTENT, Vec::new())
            }
            _ if has("list-type") => ok(self.list(
                query.get("prefix").map_or("", String::as_str),
                has("delimiter"),
            )),
            _ => match self.kept.get(&key) {
                Some(bytes) => ok(bytes.clone()),
                None => error(StatusCode::NOT_FOUND, "NoSuchKey"),
            },
        }
    }

    fn complete(&mut self, key: String) -> (StatusCode, Vec<u8>) {
        let parts: Vec<Vec<u8>> = self.parts.remove(&key).unwrap().into_values().collect();
        // As in Cloudflare R2.
        if parts
            .iter()
            .rev()
            .skip(1)
            .any(|part| part.len() != parts[0].len())
        {
            return error(StatusCode::BAD_REQUEST, "InvalidPart");
        }
        self.kept.insert(key, parts.concat());
        ok("<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>")
    }

    fn list(&self, prefix: &str, stops_at_folders: bool) -> String {
        let listed = self.kept.iter().filter_map(|(key, bytes)| {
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
