//! The workloads around a cluster: their pods, and the passwords that they hold.

pub mod passwords;
pub mod pods;
