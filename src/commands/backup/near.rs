//! Where a temporary server can read a backup. One in a bucket is copied to this machine first.

use std::path::Path;

use crate::failure::{Failure, Kind};
use crate::model::backup::place::Place;
use crate::output::Printer;

use super::storages::{LocalBackup, Storages};

/// A place that a helper pod can mount, or a local file. A copy is deleted with it.
pub(in crate::commands) struct Near {
    pub place: Place,
    /// Where the backup is stored.
    pub named: Place,
    local: Option<LocalBackup>,
}

impl Near {
    /// The name of the cluster that it was made of, if that is known already.
    pub(super) fn cluster(&self) -> Option<&str> {
        let backup = self.local.as_ref()?.description.as_ref()?;
        Some(&backup.origin.as_ref()?.name)
    }

    /// Copies a backup from a bucket to the current folder, and checks a local one.
    pub(in crate::commands) async fn get(
        place: &Place,
        storages: &Storages<'_>,
        printer: &mut Printer,
    ) -> Result<Self, Failure> {
        let place = &storages.resolve(place).await?;
        if matches!(place, Place::Claim(_) | Place::Snapshot(_)) {
            return Ok(Self {
                place: place.clone(),
                named: place.clone(),
                local: None,
            });
        }
        let local = storages.local_backup(place, Path::new(""), printer).await?;
        Ok(Self {
            place: Place::Local(local.path.clone()),
            named: place.clone(),
            local: Some(local),
        })
    }
}

pub(super) fn useless(why: String) -> Failure {
    Failure::new(Kind::Other, why)
        .hint("if this repeats, do not rely on this backup: make a new one")
}
