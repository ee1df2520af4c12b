//! PVCs: which cluster they belong to, which of them can be deleted, and whether they can be
//! expanded.

pub mod claim_template;
pub mod expand;
pub mod list;
pub mod logs;
pub mod ownership;
pub mod prune;
pub mod removed_replicas;
pub mod report;
pub mod shared_claim;

#[cfg(test)]
mod tests;
