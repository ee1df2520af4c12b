//! The decisions of the commands that change a cluster, with one folder for each feature.

pub mod binlog;
pub mod config;
pub mod copy;
pub mod database;
pub mod edit_rollout;
pub mod galera;
pub(crate) mod hold;
pub(crate) mod operator;
pub mod passwords;
pub mod pvc;
pub mod rebuild;
pub mod repair;
pub mod replication;
pub mod resize;
pub mod restore;
pub mod rolling;
pub mod scale;
pub(crate) mod stop_start;
pub mod upgrade;
