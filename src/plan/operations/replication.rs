//! Operations that make another server the primary.

pub mod primary_move;
pub mod switchover;
