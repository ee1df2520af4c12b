//! Reads the Kubernetes objects of a cluster, and the logs of its failed containers.

pub(crate) mod assemble;
pub mod cron_jobs;
pub(crate) mod declared;
pub(crate) mod extras;
pub(crate) mod failure_logs;
pub(crate) mod galera_options;
pub mod jobs;
pub(crate) mod journals;
pub(crate) mod manager;
pub mod raw_objects;
pub mod restores;
pub mod revisions;
pub(crate) mod without_stateful_set;
