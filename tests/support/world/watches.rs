//! Watches of the model world: what changes between two moments becomes events, as the API server
//! writes them.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::body::Bytes;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{ApiCall, SharedWorld, World, filter_by_selectors};
use crate::support::server::{FakeResponse, Request};

/// How often the API server sends a bookmark.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);

/// The objects that each list returned, by resource version. A watch continues from there.
#[derive(Default)]
pub struct ListHistory(BTreeMap<(String, u64), Vec<Value>>);

impl ListHistory {
    pub fn record(&mut self, request: &Request, version: u64, objects: &[Value]) {
        self.0
            .insert((query_key(request), version), objects.to_vec());
    }

    /// Forgets all versions, as etcd does in a compaction.
    pub fn compact(&mut self) {
        self.0.clear();
    }
}

/// Identifies a query by the parts that a list and the watch that follows it have in common.
fn query_key(request: &Request) -> String {
    let part = |name: &str| request.query_param(name).unwrap_or_default().to_owned();
    format!(
        "{} {} {}",
        request.path,
        part("labelSelector"),
        part("fieldSelector")
    )
}

fn index_by_name(objects: Vec<Value>) -> BTreeMap<String, Value> {
    let name = |object: &Value| {
        format!(
            "{}/{}",
            object["metadata"]["namespace"], object["metadata"]["name"]
        )
    };
    objects
        .into_iter()
        .map(|object| (name(&object), object))
        .collect()
}

fn event_line(kind: &str, mut object: Value, version: u64) -> Bytes {
    object["metadata"]["resourceVersion"] = json!(version.to_string());
    Bytes::from(format!("{}\n", json!({ "type": kind, "object": object })))
}

fn expired_event() -> Bytes {
    let status = json!({ "kind": "Status", "status": "Failure", "code": 410, "reason": "Expired", "message": "too old resource version" });
    Bytes::from(format!(
        "{}\n",
        json!({ "type": "ERROR", "object": status })
    ))
}

/// Starts the watch that a request asks for.
pub fn start_watch(
    shared: &SharedWorld,
    world: &World,
    api_call: &ApiCall,
    request: &Request,
) -> FakeResponse {
    let from: u64 = request
        .query_param("resourceVersion")
        .and_then(|version| version.parse().ok())
        .unwrap_or(0);
    let (sender, receiver) = mpsc::channel(64);
    match world.list_history.0.get(&(query_key(request), from)) {
        None => {
            sender.try_send(Ok(expired_event())).unwrap();
        }
        Some(before) => {
            let watch = OpenWatch {
                shared: shared.clone(),
                group: api_call.group.clone(),
                resource: api_call.resource.clone(),
                namespace: api_call.namespace.clone(),
                request: Request {
                    method: request.method.clone(),
                    path: request.path.clone(),
                    query: request.query.clone(),
                    headers: request.headers.clone(),
                    body: Vec::new(),
                },
                known_objects: index_by_name(before.clone()),
                disconnect_count: world.disconnect_count,
                expiry_count: world.expiry_count,
                sender,
            };
            tokio::spawn(watch.run());
        }
    }
    FakeResponse::Stream(receiver)
}

struct OpenWatch {
    shared: SharedWorld,
    group: String,
    resource: String,
    namespace: Option<String>,
    request: Request,
    known_objects: BTreeMap<String, Value>,
    disconnect_count: u32,
    expiry_count: u32,
    sender: mpsc::Sender<std::io::Result<Bytes>>,
}

impl OpenWatch {
    async fn run(mut self) {
        let mut changed = self.shared.subscribe_to_changes();
        let seconds = self
            .request
            .query_param("timeoutSeconds")
            .and_then(|text| text.parse().ok())
            .unwrap_or(300);
        let mut end = std::pin::pin!(tokio::time::sleep(Duration::from_secs(seconds)));
        let mut bookmarks = tokio::time::interval_at(
            tokio::time::Instant::now() + BOOKMARK_INTERVAL,
            BOOKMARK_INTERVAL,
        );

        loop {
            for event in self.pending_events() {
                let is_last = event.is_err();
                if self.sender.send(event).await.is_err() || is_last {
                    return;
                }
            }
            if self.expiry_count != self.shared.lock_quietly().expiry_count {
                return;
            }
            tokio::select! {
                _ = changed.changed() => {}
                _ = bookmarks.tick() => {
                    let version = self.shared.resource_version();
                    let _ = self.sender.send(Ok(event_line("BOOKMARK", json!({}), version))).await;
                    let mut world = self.shared.lock_quietly();
                    let current: Vec<Value> = self.known_objects.values().cloned().collect();
                    world.list_history.record(&self.request, version, &current);
                }
                () = &mut end => return,
                () = self.sender.closed() => return,
            }
        }
    }

    /// The events for what has changed since the last call, or the event or error that ends the
    /// watch.
    fn pending_events(&mut self) -> Vec<std::io::Result<Bytes>> {
        let version = self.shared.resource_version();
        let mut world = self.shared.lock_quietly();
        if world.disconnect_count != self.disconnect_count {
            return vec![Err(std::io::Error::other("cut"))];
        }
        if world.expiry_count != self.expiry_count {
            return vec![Ok(expired_event())];
        }

        let objects = world
            .list_objects(&self.group, &self.resource, self.namespace.as_deref())
            .unwrap_or_default();
        let objects = filter_by_selectors(objects, &self.request);
        let current = index_by_name(objects.clone());

        let mut events = Vec::new();
        for (name, object) in &current {
            match self.known_objects.get(name) {
                None => events.push(Ok(event_line("ADDED", object.clone(), version))),
                Some(old) if old != object => {
                    events.push(Ok(event_line("MODIFIED", object.clone(), version)));
                }
                Some(_) => {}
            }
        }
        for (name, object) in &self.known_objects {
            if !current.contains_key(name) {
                events.push(Ok(event_line("DELETED", object.clone(), version)));
            }
        }

        if !events.is_empty() {
            world.list_history.record(&self.request, version, &objects);
        }
        self.known_objects = current;
        events
    }
}
