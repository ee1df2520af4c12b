//! What only the commands that read and report need, beside the snapshot.

pub mod client_access;
pub mod doctor;
pub(crate) mod load;
pub mod logs;
pub(crate) mod programs;
pub mod sessions;
pub mod verify_data;
