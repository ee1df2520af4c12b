//! What a snapshot means: findings, the verdict, and advice.
//!
//! [`compute_verdict`] is the way in for `status`. [`report`] has the catalog of findings and refusals,
//! and [`verdict`] raises them. [`manifests`] builds what the plugin puts into a cluster. The other
//! folders answer the questions about one subject that findings and commands share, such as which
//! member may bootstrap, or which server is backed up.
//!
//! This crate is pure: it uses no file, network, clock or terminal. Of the plugin, it may use `sql`
//! and `model`. It knows the kinds of operations, but not their steps: those are in `plan`.

pub mod backup;
pub mod client_access;
pub mod copy;
pub mod evidence;
pub mod galera;
pub mod manager;
pub mod manifests;
pub mod operation;
pub mod passwords;
pub mod pvc;
pub mod recover;
pub mod replication;
pub mod report;
pub mod servers;
pub mod verdict;
pub mod volumes;

pub use evidence::exit::{
    MissingFact, MissingFacts, exit_code_of_unread, missing_facts, verdict_exit_code,
};
pub use verdict::{ClusterState, Verdict, compute_verdict};
