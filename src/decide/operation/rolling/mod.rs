//! Operations that replace the pods one after the other.

pub mod pod_labels;
mod recreate;
pub mod restart;
pub mod restarted_primary;
pub mod restarted_replicas;
pub mod termination;
pub mod upgrade;
