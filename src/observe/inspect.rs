//! What only the commands that read and report need, beside the snapshot.

pub mod catalog;
pub mod client_access;
pub mod definitions;
pub mod doctor;
pub(crate) mod load;
pub mod logged_writes;
pub mod logs;
pub mod programs;
pub mod sessions;
pub mod slow_log;
pub mod verify_data;
