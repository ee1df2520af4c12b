//! Changes replicas, their sources, and the route of clients to the primary.

mod operator_switchover;
pub mod relay_log;
pub mod replication_source;
mod routing;
pub mod seed;
mod source_host;
