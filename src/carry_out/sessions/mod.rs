//! Finds and kills the sessions that block others.

pub mod kill;
pub mod lock_holders;
