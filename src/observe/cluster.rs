//! Finds and checks the members of one cluster, or of many.

pub(crate) mod binary_logs;
pub(crate) mod bootstrap_node;
pub(crate) mod causal_read;
pub(crate) mod datadirs;
pub(crate) mod fleet;
pub(crate) mod local_tables;
pub mod members;
pub(crate) mod outside;
pub(crate) mod peer_sets;
pub(crate) mod replica_option;
pub(crate) mod witnesses;
