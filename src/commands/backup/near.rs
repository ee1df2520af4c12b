//! Where a temporary server can read a backup. One in a bucket is copied to this machine first.

use std::path::{Path, PathBuf};

use crate::carry_out::backup::bucket::ObjectStore;
use crate::carry_out::backup::{described, intact, remove};
use crate::failure::{Failure, Kind};
use crate::model::backup::Backup;
use crate::model::backup::place::{OnClaim, Place};
use crate::output::Printer;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, until_interrupted};

use super::create::free;

/// Where a backup can be read. A copy is deleted with it.
pub(in crate::commands) struct Near {
    pub place: Place,
    /// Its description, if it is a local file, whose checksum was compared.
    pub backup: Option<Backup>,
    copy: Option<PathBuf>,
}

impl Drop for Near {
    fn drop(&mut self) {
        if let Some(copy) = &self.copy {
            remove(copy);
        }
    }
}

impl Near {
    /// The name of the cluster that it was made of, if that is known already.
    pub(super) fn cluster(&self) -> Option<&str> {
        Some(&self.backup.as_ref()?.origin.as_ref()?.name)
    }

    /// Copies a backup from a bucket to the current folder, and checks a local one.
    pub(in crate::commands) async fn get(
        place: &Place,
        process: &Process,
        printer: &mut Printer,
    ) -> Result<Self, Failure> {
        let (bucket, key) = match place {
            Place::Bucket { bucket, key } => (bucket, key),
            Place::Local(file) => {
                return Ok(Self {
                    place: place.clone(),
                    backup: Some(whole(file)?),
                    copy: None,
                });
            }
            Place::Claim(_) | Place::Snapshot(_) => {
                return Ok(Self {
                    place: place.clone(),
                    backup: None,
                    copy: None,
                });
            }
        };
        let objects = ObjectStore::new(bucket, &process.env)?;
        let copy = PathBuf::from(format!(
            "{}.copy-{}",
            last(key),
            process.clock.now().strftime("%Y%m%dT%H%M%SZ")
        ));
        free(&copy)?;
        let backup = fetch(&objects, place, key, Some(&copy), process, printer).await?;
        Ok(Self {
            place: Place::Local(copy.clone()),
            backup: Some(backup),
            copy: Some(copy),
        })
    }
}

/// The last part of a key, as the name of a local file.
pub(in crate::commands) fn last(key: &str) -> &str {
    key.rsplit('/')
        .find(|part| !part.is_empty())
        .unwrap_or("backup")
}

/// Reads an object to its end, and compares its checksum. `to`: a local file for it.
pub(in crate::commands) async fn fetch(
    objects: &ObjectStore,
    place: &Place,
    key: &str,
    to: Option<&Path>,
    process: &Process,
    printer: &mut Printer,
) -> Result<Backup, Failure> {
    if key.is_empty() {
        return Err(
            Failure::new(Kind::Usage, format!("{place} names no backup"))
                .hint(format!("`backup list {place}` shows them")),
        );
    }
    if let Some(to) = to {
        printer.progress(&format!("copying {place} to {}", to.display()));
    }
    let fetching = async {
        let backup = objects
            .backup(key)
            .await
            .map_err(|why| Failure::new(Kind::Other, why.to_string()))?;
        let told = printer.transfer(ExpectedSize::About(backup.dump.size_bytes));
        objects
            .fetch(key, &backup, to, told)
            .await
            .map(|()| backup)
            .map_err(|why| useless(why.to_string()))
    };
    until_interrupted(process.signals, fetching).await
}

/// A local backup, after a comparison of its checksum.
pub(in crate::commands) fn whole(file: &Path) -> Result<Backup, Failure> {
    described(file)
        .and_then(|backup| intact(file, &backup.dump).map(|()| backup))
        .map_err(useless)
}

pub(super) fn useless(why: String) -> Failure {
    Failure::new(Kind::Other, why)
        .hint("if this repeats, do not rely on this backup: make a new one")
}

pub(in crate::commands) fn file_of(on: &OnClaim) -> Result<&str, Failure> {
    on.file.as_deref().ok_or_else(|| {
        Failure::new(Kind::Usage, format!("{on} is a whole volume"))
            .hint(format!("name a file: `backup list {on}` shows them"))
    })
}
