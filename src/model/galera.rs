//! Galera as one server or data directory shows it.

pub mod bootstrap_switch;
pub mod cluster_address;
pub mod grastate;
pub mod gvwstate;
pub mod position;
pub mod protocols;
pub mod quorum;
pub mod recovered;
pub mod state_file_error;
pub mod stored_view;
pub mod wsrep;
