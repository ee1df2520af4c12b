//! Time limits of a check.

use std::future::Future;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::model::fact::{Fact, Why};
use crate::process::Clock;

/// What is checked, and the time limits.
#[derive(Clone, Copy, Debug)]
pub struct Depth {
    /// Check the pods, not only the objects of the API server.
    pub exec: bool,
    /// The time limit for each pod, and for optional objects after the required ones are read.
    pub pod_timeout: Duration,
    pub clock: Clock,
}

pub(super) async fn joined<T>(task: JoinHandle<Fact<T>>) -> Fact<T> {
    task.await
        .unwrap_or_else(|_| Fact::Unknown(Why::Failed("the request was cancelled".into())))
}

/// An optional fact, or the reason for which it is unknown.
pub async fn within<T>(limit: Duration, asked: impl Future<Output = Fact<T>>) -> Fact<T> {
    tokio::time::timeout(limit, asked)
        .await
        .unwrap_or(Fact::Unknown(Why::TimedOut(limit)))
}
