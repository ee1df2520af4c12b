//! The data model. Values only: no clock, no network, no terminal, no dependency on other modules.

pub mod applications;
pub mod backup;
pub mod certificate_error;
pub mod client_access;
pub mod cluster;
pub mod comparison;
pub mod credentials;
pub mod denied_login;
pub mod dump;
pub mod fact;
pub mod failing_container;
pub mod galera;
pub mod image_profile;
pub mod json;
pub mod kubernetes;
pub mod names;
pub mod operator;
pub mod probe_test;
pub mod process_counters;
pub mod quote;
pub mod redaction;
pub mod replication;
pub mod schedule;
pub mod sql;
pub mod start_failure;
pub mod storage;
pub mod table_check;
pub mod target_name;
#[cfg(test)]
pub(crate) mod testing;
pub mod text_log;
pub mod unsupported;
pub mod version;
