//! What operations do to the peers of their StatefulSet.
//!
//! A cluster has one lock. An operation is stored in the journal of its target, and may run only while the journals of the
//! peers have none. Each client reads those after it has written its own, so of two clients that
//! begin at once, at least one sees the other.

use serde_json::json;

use api::Api;
use api::writes::{ResourceKind, apply_json_patch, read_object};
use diagnose::report::refusal::Refusal;
use model::failure::Failure;
use model::kubernetes::Workload;
use model::names::Target;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::{Operation, Outcome};
use plan::lifecycle::resumption::unfinished_operation_refusal;

use super::journal::JournalHandle;

/// What happens to an operation of a peer that the new one may replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReplaceableOperation {
    Keep,
    End,
}

/// Refuses if the journal of one of `peers` has an operation that `intent` cannot replace.
///
/// # Errors
/// A journal cannot be read.
pub async fn refuse_if_peer_is_locked(
    own_journal: &JournalHandle<'_>,
    peers: &[Workload],
    intent: &Intent,
    replaceable: ReplaceableOperation,
) -> Result<Option<Refusal>, Failure> {
    for peer in peers {
        let target = peer.target();
        let mut handle = own_journal.read_other(&target).await?;
        let unfinished = handle.journal.current_operation.clone();
        let Some(operation) = unfinished.filter(|_| handle.journal.stateful_set_uid == peer.uid)
        else {
            continue;
        };

        let is_in_the_way = !intent.can_replace(&operation)
            || (replaceable == ReplaceableOperation::End
                && handle.end_operation(Outcome::Replaced).await.is_err());
        if is_in_the_way {
            return Ok(Some(unfinished_operation_refusal(
                &target,
                &operation,
                handle.now(),
            )));
        }
    }
    Ok(None)
}

/// Scales up a StatefulSet that has no pods, so that its members join a running Galera cluster.
///
/// # Errors
/// The StatefulSet cannot be changed.
pub async fn start_stateful_set(api: &Api, set: &Target, replicas: u32) -> Result<(), Failure> {
    let (namespace, name) = (&set.namespace, &set.name);
    let kind = ResourceKind::StatefulSets;
    let scale_up = async {
        let current = read_object(api, kind, namespace, name).await?;
        let patch = json!([
            {"op": "test", "path": "/metadata/uid", "value": current["metadata"]["uid"]},
            {"op": "test", "path": "/spec/replicas", "value": 0},
            {"op": "replace", "path": "/spec/replicas", "value": replicas},
        ]);
        apply_json_patch(api, kind, namespace, name, &patch).await
    };

    scale_up.await.map(drop).map_err(|cause| {
        let message = format!("the cluster is bootstrapped, but {name} was not started: {cause}");
        let hint = format!("`kubectl scale statefulset {name} --replicas={replicas}` starts it");
        Failure::other(message).with_hint(hint)
    })
}

/// The unfinished operation in the journal of one of `peers`, with the name of that StatefulSet.
///
/// # Errors
/// A journal cannot be read.
pub(crate) async fn find_peer_operation(
    own_journal: &JournalHandle<'_>,
    peers: &[Workload],
) -> Result<Option<(String, Operation)>, Failure> {
    for peer in peers {
        let target = peer.target();
        let journal = own_journal.read_other(&target).await?.journal;
        if let Some(operation) = journal.current_operation
            && journal.stateful_set_uid == peer.uid
        {
            return Ok(Some((peer.name.clone(), operation)));
        }
    }
    Ok(None)
}
