//! `restore --from backup/NAME` and `physicalbackup/NAME`.

use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::cli::operation::{Restore, RestoreMethod};
use crate::failure::Failure;
use crate::process::{Process, run_async};

use super::storages::Storages;

/// The same arguments, with the newest complete file in place of an object of mariadb-operator. It
/// is chosen once, so that a Job that ends meanwhile does not change what is restored.
///
/// # Errors
/// The object cannot be read, or has no complete backup.
pub fn resolve_restore_source(
    request: &Request,
    args: &Restore,
    process: &Process,
) -> Result<Restore, Failure> {
    let mut args = args.clone();
    if [RestoreMethod::Logical, RestoreMethod::Physical].contains(&args.method) {
        let beside = Beside {
            like: args.whole.target.clone(),
            timeout: args.whole.write.timeout,
            ..Beside::default()
        };
        let storages = Storages::new(request, &beside, process);
        args.from = run_async(false, storages.resolve(&args.from))?;
    }
    Ok(args)
}
