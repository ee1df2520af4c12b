//! Operations that replace the pods one after the other.

pub(crate) mod pod_labels;
pub(crate) mod primary_switch;
pub(crate) mod recreate;
pub mod restart;
pub(crate) mod restarted_primary;
pub(crate) mod restarted_replicas;
pub(crate) mod termination;
