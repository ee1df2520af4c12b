//! The options and time limits of a check.

use std::future::Future;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::model::fact::{Fact, Why};
use crate::process::Clock;

/// What a check of a cluster includes, and its time limit.
#[derive(Clone, Copy, Debug)]
pub struct ObserveOptions {
    /// Whether to run commands in the pods, instead of only reading the objects of the API server.
    pub should_exec: bool,
    /// The time limit for each pod, and for optional objects after the required ones are read.
    pub pod_timeout: Duration,
    pub clock: Clock,
}

pub(super) async fn join_fact_task<T>(task: JoinHandle<Fact<T>>) -> Fact<T> {
    task.await
        .unwrap_or_else(|_| Fact::Unknown(Why::Failed("the request was cancelled".into())))
}

/// Waits for an optional fact, which becomes unknown if it takes longer than `limit`.
pub async fn fact_within<T>(limit: Duration, fact: impl Future<Output = Fact<T>>) -> Fact<T> {
    tokio::time::timeout(limit, fact)
        .await
        .unwrap_or(Fact::Unknown(Why::TimedOut(limit)))
}
