//! Resolves `restore --from backup/NAME` and `physicalbackup/NAME` to a file.

use api::process::{Process, run_async};
use model::failure::Failure;

use super::args::{RestoreArgs, RestoreMethod};
use crate::common::backup::storages::StorageOpener;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;

/// Returns `args` with the source resolved: a mariadb-operator backup object is replaced by its
/// newest complete file. The file is chosen only once, so that a backup Job that finishes later
/// cannot change what is restored.
///
/// # Errors
/// If the object cannot be read, or has no complete backup.
pub fn resolve_restore_source(
    global: &GlobalArgs,
    args: &RestoreArgs,
    process: &Process,
) -> Result<RestoreArgs, Failure> {
    let mut args = args.clone();
    if [RestoreMethod::Logical, RestoreMethod::Physical].contains(&args.method) {
        let helper_args = HelperPodArgs {
            like: args.cluster_change.target.clone(),
            timeout: args.cluster_change.write.timeout,
            ..HelperPodArgs::default()
        };
        let storages = StorageOpener::new(global, &helper_args, process);
        args.from = run_async(
            false,
            storages.resolve_backup_until(&args.from, args.to_time),
        )?;
    }

    Ok(args)
}
