//! Operations that stop, start or recover a whole Galera cluster.

pub(crate) mod abort;
mod arbitrator;
pub(crate) mod bootstrap_sequence;
mod bootstrap_steps;
pub mod chosen_bootstrap_node;
pub(crate) mod client_route;
mod hold_traffic;
pub(crate) mod init_containers;
pub mod outside_members;
mod passwords;
pub mod progress;
pub mod recover;
mod recovery_obstacles;
mod scaled_to_zero;
pub(crate) mod single_member;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod trial_start;
