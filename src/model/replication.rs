//! Replication: GTIDs, channels and binary logs.

pub mod binary_log;
pub mod changes;
pub mod gtid;
pub mod log_event;
pub mod log_rewriter;
pub mod log_summary;
pub mod logged_error;
pub mod move_position;
pub mod replica;
pub mod replica_login;
pub mod start_hook;
