//! What the servers of any topology show: their versions, load, sessions, logs and progress.

pub mod limited_account;
pub mod load;
pub mod logs;
pub mod next_start;
pub mod progress;
pub mod server_choice;
pub mod sessions;
pub mod verify_data;
pub mod version;
