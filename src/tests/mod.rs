//! Tests of the repository as a whole: its generated pages, and the imports of its layers.

#[cfg(target_os = "linux")]
mod backup_script;
#[cfg(target_os = "linux")]
mod busybox;
pub mod files;
pub mod generated;
mod imports;
mod login_script;
#[cfg(target_os = "linux")]
mod move_script;
