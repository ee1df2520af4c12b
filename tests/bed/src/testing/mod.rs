//! For tests: database clusters, writers, an oracle, and faults that any later run can undo.

pub mod artifacts;
pub mod audit;
pub mod cluster;
pub mod faults;
pub mod ledger;
pub mod oracle;
pub mod passed;
pub mod plugin;
mod poll;
pub mod reliability;
pub mod run;
pub mod shape;
pub mod support;
pub mod user;
pub mod writers;
