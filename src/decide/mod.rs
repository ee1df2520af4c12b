//! Interprets snapshots: findings, verdicts and plans. Like `model/`, it performs no I/O.

pub mod advice;
pub mod age;
pub mod backup;
pub mod binlog_purge;
pub mod can_stop;
pub mod chart;
pub mod check;
pub mod client_access;
pub mod copy;
pub mod damaged_tables;
pub mod data_location;
pub mod data_volume;
pub mod doctor;
pub mod evidence;
pub mod finding;
pub mod galera;
pub mod goal;
pub mod helper;
pub mod limited_account;
pub mod lock;
pub mod logins;
pub mod manager;
pub mod memory;
pub mod missing_claims;
pub mod next_start;
pub mod operation;
pub mod pod_admission;
pub mod pod_loss;
pub mod pod_quota;
pub mod progress;
pub mod recover;
pub mod refusal;
pub mod replaced_volumes;
pub mod replication;
pub mod restore;
pub mod rules;
pub mod schedules;
pub mod sessions;
pub mod sql;
pub mod timeline;
pub mod unsupported;
pub mod user_objects;
pub mod verdict;
pub mod versions;
pub mod volumes;
pub mod wait_condition;

pub use evidence::exit::{
    MissingFact, MissingFacts, exit_code_of_unread, missing_facts, verdict_exit_code,
};
pub use verdict::{ClusterState, Verdict, compute_verdict};
