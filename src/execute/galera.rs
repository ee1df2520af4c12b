//! Reads the volumes of a Galera cluster, and tests its SST account.

pub mod grastate;
mod outside;
pub(crate) mod sst_account;
