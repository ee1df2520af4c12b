//! An object store that speaks as much of the protocol of S3 as backups need.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use http::{Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

#[derive(Default)]
pub struct Objects {
    pub kept: BTreeMap<String, Vec<u8>>,
    /// The parts of uploads that are not complete.
    pub parts: BTreeMap<String, Vec<u8>>,
    /// Every write fails with this code.
    pub refuses: Option<&'static str>,
}

/// With one bucket, `shop`, and one key, `id`.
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
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes().to_vec();
    let query: BTreeMap<String, String> =
        form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect();
    let key = parts
        .uri
        .path()
        .strip_prefix("/shop/")
        .unwrap_or_default()
        .to_owned();
    let (status, text) = objects
        .lock()
        .unwrap()
        .answer(parts.method.as_str(), &key, &query, body);
    let response = Response::builder()
        .status(status)
        .header(http::header::ETAG, "\"e\"");
    Ok(response.body(Full::new(text.into())).unwrap())
}

impl Objects {
    fn answer(
        &mut self,
        method: &str,
        key: &str,
        query: &BTreeMap<String, String>,
        body: Vec<u8>,
    ) -> (StatusCode, Vec<u8>) {
        assert!(
            query["X-Amz-Credential"].starts_with("id/") && query.contains_key("X-Amz-Signature"),
            "{query:?}"
        );
        if let Some(code) = self
            .refuses
            .filter(|_| method != "GET" && method != "HEAD" && method != "DELETE")
        {
            return (
                StatusCode::FORBIDDEN,
                format!("<Error><Code>{code}</Code></Error>").into_bytes(),
            );
        }
        let has = |name: &str| query.contains_key(name);
        match method {
            "POST" if has("uploads") => {
                self.parts.insert(key.to_owned(), Vec::new());
                (
                    StatusCode::OK,
                    b"<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>".to_vec(),
                )
            }
            "PUT" if has("partNumber") => {
                self.parts.get_mut(key).unwrap().extend(body);
                (StatusCode::OK, Vec::new())
            }
            "POST" => {
                let whole = self.parts.remove(key).unwrap();
                self.kept.insert(key.to_owned(), whole);
                (StatusCode::OK, b"<CompleteMultipartUploadResult/>".to_vec())
            }
            "PUT" => {
                self.kept.insert(key.to_owned(), body);
                (StatusCode::OK, Vec::new())
            }
            "DELETE" => {
                self.parts.remove(key);
                (StatusCode::NO_CONTENT, Vec::new())
            }
            _ if has("list-type") => {
                let object = |(key, bytes): (&String, &Vec<u8>)| {
                    let size = bytes.len();
                    let encoded = || form_urlencoded::byte_serialize(key.as_bytes()).collect();
                    let key: String = if has("encoding-type") {
                        encoded()
                    } else {
                        key.clone()
                    };
                    format!(
                        "<Contents><Key>{key}</Key><LastModified>2026-01-02T04:00:00.000Z</LastModified><ETag>e</ETag><Size>{size}</Size>\
                         <StorageClass>STANDARD</StorageClass></Contents>"
                    )
                };
                let listed: String = self
                    .kept
                    .iter()
                    .filter(|(key, _)| key.starts_with(&query["prefix"]))
                    .map(object)
                    .collect();
                (
                    StatusCode::OK,
                    format!("<ListBucketResult>{listed}<MaxKeys>1000</MaxKeys></ListBucketResult>")
                        .into_bytes(),
                )
            }
            _ => self
                .kept
                .get(key)
                .map_or((StatusCode::NOT_FOUND, Vec::new()), |bytes| {
                    (
                        StatusCode::OK,
                        if method == "HEAD" {
                            Vec::new()
                        } else {
                            bytes.clone()
                        },
                    )
                }),
        }
    }
}
