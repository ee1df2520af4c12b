//! Volumes, and the files on them.

pub mod binlog_files;
pub mod disk;
pub mod file_system;
pub mod quantity;
pub mod volumes;
