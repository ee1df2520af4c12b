//! Finds and kills the sessions that block others.

pub mod kill;
