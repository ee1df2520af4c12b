//! The `backup` subcommands.

mod accessible;
mod cluster;
mod create;
mod errant;
mod extract;
mod foreign_dump;
mod helper_pod;
mod keys;
mod list_and_verify;
mod logs;
mod operator_restore;
mod prune;
mod restore_source;
mod schedule;
mod show;
mod storages;

pub(super) use accessible::AccessibleBackup;
pub(super) use cluster::ClusterHandle;
pub use create::run_backup_create;
pub(super) use create::{ensure_can_create_file, prepare_backup_task};
pub use errant::run_backup_errant;
pub(super) use errant::save_errant_to_file;
pub(super) use extract::DumpExtraction;
pub use extract::run_backup_extract;
pub use list_and_verify::{run_backup_list, run_backup_verify};
pub use logs::run_backup_logs;
pub(super) use operator_restore::restore_by_operator;
pub use prune::run_backup_prune;
pub use restore_source::resolve_restore_source;
pub use schedule::run_backup_schedule;
pub use show::run_backup_show;
