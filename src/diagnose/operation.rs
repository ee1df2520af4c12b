//! What findings and commands need to know of operations: their kinds, and their lock.

pub mod goal;
pub mod lock;
