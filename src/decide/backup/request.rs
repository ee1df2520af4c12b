//! What the flags of `backup create` ask for.

use jiff::Timestamp;

use crate::model::backup::Method;
use crate::model::backup::format::FileFormat;
use crate::model::backup::place::{Destination, Place};

pub struct BackupRequest<'a> {
    pub to: Option<&'a Destination>,
    pub method: Option<Method>,
    pub names_source: bool,
    pub names_databases: bool,
    pub names_snapshot_class: bool,
    pub omits_accounts: bool,
}

/// Flags that contradict each other.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlagConflict {
    #[error(
        "the object of mariadb-operator describes the backup: leave out --method, --from and -D"
    )]
    DescribedByObject,
    #[error(
        "--method snapshot and --to volumesnapshot/NAME belong together: leave out one of the flags"
    )]
    SnapshotPlace,
    #[error("--snapshot-class requires --method snapshot")]
    SnapshotClass,
    #[error(
        "a physical backup or a snapshot contains all databases: leave out -D, or use --method logical"
    )]
    Databases,
    #[error(
        "--no-accounts requires a logical backup to a file: all other backups contain the accounts"
    )]
    Accounts,
}

impl BackupRequest<'_> {
    /// # Errors
    /// The flags contradict each other.
    pub fn method(&self) -> Result<Method, FlagConflict> {
        let to_snapshot = matches!(self.to, Some(Destination::Place(Place::Snapshot(_))));
        let method = match self.method {
            Some(method) => method,
            None if to_snapshot => Method::Snapshot,
            None => Method::Logical,
        };

        let describes_backup = self.method.is_some() || self.names_source || self.names_databases;
        if matches!(self.to, Some(Destination::Object(..))) && describes_backup {
            Err(FlagConflict::DescribedByObject)
        } else if self.to.is_some() && to_snapshot != (method == Method::Snapshot) {
            Err(FlagConflict::SnapshotPlace)
        } else if self.names_snapshot_class && method != Method::Snapshot {
            Err(FlagConflict::SnapshotClass)
        } else if method != Method::Logical && self.names_databases {
            Err(FlagConflict::Databases)
        } else if self.omits_accounts
            && (method != Method::Logical || matches!(self.to, Some(Destination::Object(..))))
        {
            Err(FlagConflict::Accounts)
        } else {
            Ok(method)
        }
    }
}

/// The place of a new backup. Unless `given` names a file, its name is made of cluster and time.
#[must_use]
pub fn choose_place(given: Option<Place>, method: Method, cluster: &str, now: Timestamp) -> Place {
    let extension = FileFormat::default_extension(method);
    let name = format!("{cluster}-{}{extension}", now.strftime("%Y%m%dT%H%M%SZ"));
    match given {
        Some(place) if !place.is_folder() => place,
        _ if method == Method::Snapshot => Place::Snapshot(name.to_lowercase()),
        Some(folder) => folder.join(&name),
        None => Place::Local(name.into()),
    }
}
