//! Observes the clients of a cluster.

pub mod activity;
mod candidates;
pub mod client_access;
pub mod clients;
pub mod password_holders;
pub mod probe_tests;
mod server_access;
pub mod survey;
