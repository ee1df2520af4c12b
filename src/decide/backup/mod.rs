//! Decisions about backups: their source, their names, and their binary logs.

pub mod logs;
pub mod source;
