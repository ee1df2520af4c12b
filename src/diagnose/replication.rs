//! Decisions about replication that findings and operations share.

pub mod binary_log_setup;
pub mod copy_source;
pub mod disputed_primary;
pub mod errant;
pub mod primary_services;
pub mod roles;
