//! Decisions about backups: their source, their names, and their binary logs.

pub mod data_location;
pub mod databases;
pub mod extract;
pub mod logs;
pub mod operator_dumps;
pub mod operator_restore;
pub mod operator_source;
pub mod prune;
pub mod request;
pub mod route;
pub mod saved_accounts;
pub mod source;
pub mod trial_load;
pub mod unreplicated_rows;
