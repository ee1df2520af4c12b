//! Reads the Secrets and ConfigMaps that a lookup turns out to need.

use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use model::fact::{Fact, Why};
use model::passwords::environment::{DataKind, ReferencedData};

use crate::options::unknown_on_timeout;

/// Repeats `resolve` until `data` has all the Secrets and ConfigMaps that it looks up.
pub(crate) async fn resolve_with_data<T>(
    api: &Api,
    namespace: &str,
    data: &mut ReferencedData,
    limit: Duration,
    resolve: impl Fn(&mut ReferencedData) -> T,
) -> T {
    loop {
        let resolved = resolve(data);
        if data.wanted.is_empty() {
            return resolved;
        }
        let reads = std::mem::take(&mut data.wanted)
            .into_iter()
            .map(|object| async move {
                let kind = match object.kind {
                    DataKind::Secret => ResourceKind::Secrets,
                    DataKind::ConfigMap => ResourceKind::ConfigMaps,
                };
                let content = read_or_null(api, kind, namespace, &object.name, limit).await;
                (object, content)
            });
        data.objects.extend(join_all(reads).await);
    }
}

pub(crate) async fn read_or_null(
    api: &Api,
    kind: ResourceKind,
    namespace: &str,
    name: &str,
    limit: Duration,
) -> Fact<Value> {
    let read = async {
        match read_object(api, kind, namespace, name).await {
            Err(ChangeFailure::NotFound) => Fact::Known(Value::Null),
            Err(ChangeFailure::OutcomeUnknown(message)) => Fact::Unknown(Why::Failed(message)),
            other => other.map_err(Why::from).into(),
        }
    };
    Box::pin(unknown_on_timeout(limit, read)).await
}
