//! For tests: database clusters, writers, an oracle, and faults that any later run can undo.

#[cfg(target_os = "linux")]
pub mod artifacts;
#[cfg(target_os = "linux")]
pub mod audit;
#[cfg(target_os = "linux")]
pub mod cluster;
#[cfg(target_os = "linux")]
pub mod faults;
#[cfg(target_os = "linux")]
pub mod ledger;
pub mod markdown;
#[cfg(target_os = "linux")]
pub mod oracle;
#[cfg(target_os = "linux")]
pub mod overlap;
#[cfg(target_os = "linux")]
pub mod passed;
#[cfg(target_os = "linux")]
pub mod plugin;
#[cfg(target_os = "linux")]
pub mod plugin_version;
#[cfg(target_os = "linux")]
mod poll;
pub mod prerequisites;
#[cfg(target_os = "linux")]
pub mod reliability;
#[cfg(target_os = "linux")]
pub mod run;
pub mod scope;
pub mod shape;
#[cfg(target_os = "linux")]
pub mod support;
#[cfg(target_os = "linux")]
pub mod user;
#[cfg(target_os = "linux")]
pub mod writers;
