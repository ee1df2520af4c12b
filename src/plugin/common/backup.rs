//! Access to backups, wherever they are stored.

pub mod accessible;
pub mod cluster;
pub mod errant;
mod helper_pod;
mod keys;
pub mod new_file;
pub mod storages;
pub mod test_restore;
