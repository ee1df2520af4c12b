//! Operations that stop, start or recover a whole Galera cluster.

pub mod abort;
mod arbitrator;
pub mod bootstrap_sequence;
mod bootstrap_steps;
pub mod chosen_bootstrap_node;
pub mod hold_traffic;
pub mod init_containers;
pub mod outside_members;
mod passwords;
pub mod progress;
pub mod recover;
pub mod recovery_obstacles;
pub mod scaled_to_zero;
pub mod single_member;
pub mod start;
pub mod stop;
pub mod trial_start;
