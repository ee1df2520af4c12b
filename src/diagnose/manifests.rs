//! What the plugin puts into a cluster: helper pods, the objects of schedules, and edits of settings.

pub mod config;
pub mod helper;
pub mod limits;
pub mod schedules;
