//! Operations that move the primary.

pub mod primary_move;
pub mod switchover;
