//! The conditions that several operations check before they begin, and before a step.

pub mod donor;
pub mod expected_topology;
pub mod gates;
pub mod member_volume;
pub mod operator_primary;
pub mod preflight;
pub mod standby;
mod workload_kind;
pub mod writable_replicas;
