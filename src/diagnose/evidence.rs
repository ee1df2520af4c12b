//! How far a check can be relied on.

pub mod exit;
pub mod restarts;
pub mod stability;
pub mod start_fault;
pub mod unselected_pods;
pub mod wait_reason;
pub mod witnesses;
