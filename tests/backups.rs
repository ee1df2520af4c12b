//! Backups, their schedules, and binary logs.

pub mod backup;
pub mod backup_extract;
pub mod backup_prune;
pub mod backup_schedule;
pub mod backup_storage;
pub mod binlog_purge;
pub mod point_in_time;
pub mod seed_script;
