//! Observes the clients of a cluster.

pub mod activity;
pub mod client_access;
pub mod clients;
