//! The conditions that several operations check before they begin, and before a step.

pub(crate) mod donor;
pub(crate) mod expected_topology;
pub mod gates;
pub(crate) mod member_volume;
mod operator_primary;
pub(crate) mod preflight;
pub(crate) mod standby;
mod workload_kind;
pub mod writable_replicas;
