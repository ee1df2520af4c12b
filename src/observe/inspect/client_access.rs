//! Observes the clients of a cluster.

pub mod activity;
pub mod application;
mod candidates;
pub mod clients;
pub mod password_holders;
pub mod probe_tests;
mod server_access;
pub mod survey;
