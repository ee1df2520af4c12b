//! What all operations are made of: decisions, steps and actions, and the checks and guards that judge
//! them. It knows no operation.

pub mod can_stop;
pub mod checks;
pub mod decision;
pub mod gitops;
pub mod guards;
pub(crate) mod held;
pub(crate) mod held_rollout;
pub mod member_pod;
pub(crate) mod operator_settings;
pub mod procedure;
