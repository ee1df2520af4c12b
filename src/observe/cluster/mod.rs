//! Finds and checks the members of one cluster, or of many.

pub(super) mod binary_logs;
pub(super) mod bootstrap_node;
pub(super) mod datadirs;
pub(super) mod fleet;
pub mod members;
pub(super) mod outside;
pub(super) mod peer_sets;
pub(super) mod witnesses;
