//! The `backup list` command.

pub mod args;

use api::process::run_async;
use execute::backup::storage::Storage;
use model::backup::place::BackupLocation;
use model::failure::{Exit, Failure};

use self::args::BackupListArgs;
use super::screen::BackupList;
use crate::common::backup::storages::{StorageAccess, StorageOpener};
use crate::common::context::CommandContext;

/// Runs `backup list`.
pub fn run_backup_list(
    args: &BackupListArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let now = process.clock.now();
    let folder = args
        .folder
        .clone()
        .unwrap_or_else(|| BackupLocation::Local(".".into()));
    let storages = StorageOpener::new(global, &args.helper_pod, process);
    let listing = async {
        let folder = storages.resolve_folder(&folder).await?;
        let list = async |storage: &dyn Storage| Ok(storage.list_backups(&folder.path()).await?);
        let files = storages
            .with_storage(&folder, StorageAccess::Read, list)
            .await?;
        Ok(BackupList::from_files(&folder, files, now))
    };
    let list = run_async(false, listing)?;
    Ok(printer.print_result(&list))
}
