//! Reads the Kubernetes objects of a cluster, and the logs of its failed containers.

pub(super) mod assemble;
pub mod cron_jobs;
pub(super) mod extras;
pub(super) mod jobs;
pub(super) mod journals;
pub(super) mod logs;
pub(super) mod manager;
pub mod raw_objects;
pub mod restores;
pub(super) mod without_stateful_set;
