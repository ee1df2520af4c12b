//! The volume that holds the data directory: where it is, whether it is missing, and what deletes it.

pub mod data_volume;
pub mod missing_claims;
pub mod pod_loss;
pub mod series;
