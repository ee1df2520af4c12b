//! Runs an operation for a verb: plan, confirmation, steps and result.

mod aftercare;
pub mod context;
pub mod gitops;
mod manifest;
pub mod new_operation;
mod rehearsal;
mod replicas;
pub mod request;
mod result;
pub mod resume;
mod schedules;
pub mod stages;
mod takeover;
