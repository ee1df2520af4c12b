//! The commands that inspect a cluster.

pub mod doctor;
pub mod grastate;
pub mod logs;
pub mod look;
pub mod manager;
pub mod operator;
pub mod password_check;
pub mod reasons;
pub mod report;
pub mod sessions;
pub mod sql;
pub mod status;
pub mod stop;
pub mod version;
pub mod wait;
pub mod watch;
pub mod workloads;
