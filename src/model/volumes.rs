//! Volumes, and the files on them.

pub mod binlog_files;
pub mod claims;
pub mod disk;
pub mod file_system;
pub mod quantity;
