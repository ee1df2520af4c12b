//! Notices other pods on the PVC that gets a copy, even those that live only for a moment.

use std::time::Duration;

use tokio::time::timeout;

use api::Api;
use api::objects::NamespaceScope;
use api::process::Clock;
use api::watch::{ClaimUser, WatchHandle, Watcher};
use api::writes::ChangeFailure;
use model::fact::Why;

use super::rejected;

/// A watch that is further behind counts as broken.
const MAX_WATCH_LAG: Duration = Duration::from_secs(15);
const INTERRUPTED: &str = "the watch for other pods was interrupted, so one may have changed the copy; run `pvc move` again";

pub(super) struct VisitorWatch {
    watcher: Watcher,
    users: WatchHandle<ClaimUser>,
    claim: String,
}

impl VisitorWatch {
    pub async fn start(
        api: &Api,
        clock: Clock,
        namespace: &str,
        claim: &str,
    ) -> Result<Self, ChangeFailure> {
        let watcher = Watcher::new(api, clock);
        let watch = Self {
            users: watcher.collect_claim_users(NamespaceScope::Namespace(namespace)),
            watcher,
            claim: claim.to_owned(),
        };
        let opening = watch.wait_for(|| match watch.users.unknown_reason() {
            None | Some(Why::NotRequested) => watch.users.has_opened().then_some(Ok(())),
            Some(why) => Some(Err(why)),
        });
        match timeout(MAX_WATCH_LAG, opening)
            .await
            .unwrap_or(Err(Why::TimedOut(MAX_WATCH_LAG)))
        {
            Ok(()) => Ok(watch),
            Err(Why::Forbidden(permission)) => Err(ChangeFailure::Forbidden(permission)),
            Err(why) => Err(rejected(&format!("the pods cannot be watched: {why}"))),
        }
    }

    async fn wait_for<T>(&self, find: impl Fn() -> Option<T>) -> T {
        loop {
            if let Some(found) = find() {
                return found;
            }
            self.watcher.change_notifier.notified().await;
        }
    }

    fn visitor(&self, helper: &str) -> Option<String> {
        let users = self.users.objects();
        let is_visitor = |it: &&ClaimUser| it.pod != helper && it.claims.contains(&self.claim);
        Some(users.known()?.iter().find(is_visitor)?.pod.clone())
    }

    /// Fails as soon as the watch has a gap.
    pub(crate) async fn await_visitor(&self, helper: &str) -> Result<String, ChangeFailure> {
        let has_gap = || self.users.has_gap().then(|| Err(rejected(INTERRUPTED)));
        self.wait_for(|| self.visitor(helper).map(Ok).or_else(has_gap))
            .await
    }

    /// Returns a pod that had the PVC before `helper` was deleted. Changes arrive in order, so a
    /// watch without a gap that has seen this deletion has seen all of them.
    pub async fn finish(self, helper: &str) -> Result<Option<String>, ChangeFailure> {
        let users = &self.users;
        let catching_up =
            self.wait_for(|| (users.has_gap() || users.has_seen_deletion(helper)).then_some(()));
        let has_timed_out = timeout(MAX_WATCH_LAG, catching_up).await.is_err();
        match self.visitor(helper) {
            None if has_timed_out || users.has_gap() => Err(rejected(INTERRUPTED)),
            visitor => Ok(visitor),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use api::connection::connect;
    use api::connection::flags::ConnectionFlags;

    fn event(kind: &str, pod: &str) -> Value {
        let volumes = json!([{"persistentVolumeClaim": {"claimName": "new"}}]);
        json!({"type": kind, "object": {"metadata": {"name": pod}, "spec": {"volumes": volumes}}})
    }

    /// An API server with a helper pod. Its first watch sends `events`, and then stays silent.
    async fn serve(listener: TcpListener, mut events: Vec<Value>) -> std::io::Result<()> {
        let mut watches = Vec::new();
        loop {
            let mut lines = BufReader::new(listener.accept().await?.0).lines();
            let mut is_watch = false;
            while let Some(line) = lines.next_line().await?.filter(|it| !it.is_empty()) {
                is_watch |= line.contains("watch=true");
            }
            let body = if is_watch {
                std::mem::take(&mut events)
            } else {
                vec![json!({"items": [event("", "helper")["object"]]})]
            };
            let mut stream = lines.into_inner();
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await?;
            for line in body {
                stream.write_all(format!("{line}\n").as_bytes()).await?;
            }
            watches.extend(is_watch.then_some(stream));
        }
    }

    async fn watch(events: &[Value]) -> VisitorWatch {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let flags = ConnectionFlags {
            server: Some(format!("http://{}", listener.local_addr().unwrap())),
            ..ConnectionFlags::default()
        };
        tokio::spawn(serve(listener, events.to_vec()));
        let api = connect(&flags, &BTreeMap::new(), None).await.unwrap();
        VisitorWatch::start(&api, Clock::System, "shop", "new")
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn only_a_watch_that_has_seen_everything_rules_out_visitors() {
        let end = || event("DELETED", "helper");
        assert_eq!(watch(&[end()]).await.finish("helper").await, Ok(None));

        let visited = watch(&[event("ADDED", "other"), event("DELETED", "other"), end()]).await;
        assert_eq!(visited.finish("helper").await, Ok(Some("other".to_owned())));

        let expired = watch(&[json!({"type": "ERROR", "object": {"code": 410}})]).await;
        assert_eq!(
            expired.await_visitor("helper").await,
            Err(rejected(INTERRUPTED))
        );
        assert_eq!(expired.finish("helper").await, Err(rejected(INTERRUPTED)));

        let silent = watch(&[]).await;
        tokio::time::pause();
        assert_eq!(silent.finish("helper").await, Err(rejected(INTERRUPTED)));
    }
}
