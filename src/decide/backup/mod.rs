//! Decisions about backups: their source, their names, and their binary logs.

pub mod databases;
pub mod logs;
pub mod request;
pub mod source;
