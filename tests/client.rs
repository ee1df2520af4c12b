//! The connection to the API server, and what is sent through it.

pub mod connect;
pub mod exec;
pub mod objects;
pub mod oidc;
mod reading_ahead;
pub mod requests;
pub mod session;
mod shells;
