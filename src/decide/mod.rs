//! Interprets snapshots: findings, verdicts and plans. Like `model/`, it performs no I/O.

pub mod backup;
pub mod can_stop;
pub mod disputed_primary;
pub mod election;
pub mod errant;
mod exit;
pub mod finding;
pub mod helper;
pub mod operation;
pub mod recover;
pub mod restore;
pub mod route;
pub mod rules;
pub mod schedules;
pub mod sql;
pub mod stability;
pub mod verdict;
pub mod versions;
pub mod volumes;
pub mod wait_condition;

pub use exit::{MissingFact, MissingFacts, missing_facts, verdict_exit_code};
pub use verdict::{ClusterState, Verdict, compute_verdict};
