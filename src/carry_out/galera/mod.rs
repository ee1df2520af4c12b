//! Reads the volumes of a Galera cluster, and tests its SST account.

pub mod grastate;
pub mod outside;
pub mod sst_account;
