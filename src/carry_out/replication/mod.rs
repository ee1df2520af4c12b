//! Changes replicas, their sources, and the route of clients to the primary.

pub mod operator_switchover;
pub mod relay_log;
pub mod replication_source;
pub mod routing;
pub mod seed;
pub mod source_host;
