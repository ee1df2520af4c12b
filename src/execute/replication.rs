//! Changes replicas, their sources, and the route of clients to the primary.

pub(crate) mod relay_log;
mod replica_option;
pub(crate) mod replication_source;
mod routing;
pub(crate) mod seed;
mod source_host;
mod start_mark;
pub(crate) mod write_lock;
