//! Tests of the repository as a whole: its generated pages, its scripts, and what its crates import
//! and export.

#[cfg(target_os = "linux")]
mod backup_script;
#[cfg(target_os = "linux")]
mod busybox;
mod exports;
pub mod files;
pub mod generated;
mod imports;
mod login_script;
#[cfg(target_os = "linux")]
mod move_script;
pub mod schema;
mod sql_names;
