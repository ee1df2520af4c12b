//! `backup verify` of a dump that has no description, and so no checksum.

use std::path::{Path, PathBuf};

use crate::carry_out::backup::reader::read_dump;
use crate::carry_out::backup::storage::local::download;
use crate::carry_out::backup::storage::{Storage, StorageError};
use crate::model::backup::Stored;
use crate::model::backup::place::Place;
use crate::model::dump::DumpError;

/// Reads the dump to its end. Returns whether it is known to be complete: only mariadb-dump and
/// mysqldump write a closing line.
pub(super) async fn read_to_end(
    storage: &dyn Storage,
    place: &Place,
    file: &Stored,
    progress: impl FnMut(u64),
) -> Result<bool, StorageError> {
    if let Place::Local(path) = place {
        return read_statements(place, path.clone()).await;
    }
    // The folder for temporary files is often small.
    let folder = tempfile::tempdir_in(".").or_else(|_| tempfile::tempdir());
    let folder = folder.map_err(StorageError::Sink)?;
    let copy = folder.path().join("dump");
    download(storage, file, &copy, progress).await?;
    read_statements(place, copy).await
}

async fn read_statements(place: &Place, path: PathBuf) -> Result<bool, StorageError> {
    let unusable = |error: &dyn std::fmt::Display| {
        StorageError::Unusable(format!("{place} cannot be restored: {error}"))
    };
    let read = tokio::task::spawn_blocking(move || has_closing_line(&path)).await;
    read.map_err(|error| unusable(&error))?
        .map_err(|error| unusable(&error))
}

fn has_closing_line(path: &Path) -> Result<bool, DumpError> {
    let mut statements = read_dump(path)?;
    statements.try_for_each(|statement| statement.map(drop))?;
    Ok(statements.is_of_mariadb_dump())
}
