//! Interprets snapshots: findings, verdicts and plans. Like `model/`, it performs no I/O.

pub mod age;
pub mod backup;
pub mod binary_log_setup;
pub mod bootstrap_election;
mod bootstrap_switch;
pub mod can_stop;
pub mod component;
pub mod data_volume;
pub mod disputed_primary;
pub mod errant;
mod exit;
pub mod finding;
pub mod goal;
pub mod grastate_report;
pub mod helper;
pub mod loss_token;
pub mod manager;
pub mod operation;
pub mod primary_services;
pub mod recover;
pub mod refusal;
pub mod restore;
pub mod roles;
pub mod route;
pub mod rules;
pub mod schedules;
pub mod sql;
pub mod stability;
pub mod stop_record;
pub mod verdict;
pub mod versions;
pub mod volumes;
pub mod wait_condition;
pub mod wait_reason;

pub use exit::{MissingFact, MissingFacts, missing_facts, verdict_exit_code};
pub use verdict::{ClusterState, Verdict, compute_verdict};
