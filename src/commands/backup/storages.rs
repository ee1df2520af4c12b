//! Opens the storage of a place for a command.

use std::path::{Path, PathBuf};

use crate::carry_out::backup::foreign::is_backup_folder;
use crate::carry_out::backup::storage::claim::Store;
use crate::carry_out::backup::storage::local::{self, LocalStorage};
use crate::carry_out::backup::storage::object::{BucketStorage, Environment};
use crate::carry_out::backup::storage::snapshot::SnapshotStorage;
use crate::carry_out::backup::storage::{Storage, StorageError};
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::failure::{Failure, Kind};
use crate::model::backup::Backup;
use crate::model::backup::place::Place;
use crate::output::Printer;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, limited, until_interrupted};

use super::create::free;
use super::site::{Site, connect_to, failed};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum Access {
    Read,
    Write,
}

/// Gives a command the storage of any place. It handles Ctrl-C and `--timeout` itself, so that it
/// can clean up: use it in `run_async(false, …)`.
pub(in crate::commands) struct Storages<'a> {
    cluster: ClusterAccess<'a>,
    process: &'a Process,
    beside: &'a Beside,
}

enum ClusterAccess<'a> {
    Known(&'a Site<'a>),
    /// Local files and buckets require no Kubernetes.
    OnDemand(&'a Request),
}

/// A backup in a local file. A copy is deleted with this value, unless it is kept.
pub(in crate::commands) struct LocalBackup {
    pub path: PathBuf,
    /// If there is one, the checksum of the file was compared with it.
    pub description: Option<Backup>,
    is_temporary: bool,
}

impl LocalBackup {
    /// Leaves a copy on the disk.
    pub(in crate::commands) const fn keep(&mut self) {
        self.is_temporary = false;
    }
}

impl Drop for LocalBackup {
    fn drop(&mut self) {
        if self.is_temporary {
            local::remove(&self.path);
        }
    }
}

impl Site<'_> {
    /// Storages whose helper pods are made like the pods of this cluster.
    pub(in crate::commands) fn storages<'a>(&'a self, beside: &'a Beside) -> Storages<'a> {
        Storages {
            cluster: ClusterAccess::Known(self),
            process: self.process,
            beside,
        }
    }
}

impl<'a> Storages<'a> {
    /// For a command that may run without a cluster.
    pub(in crate::commands) const fn new(
        request: &'a Request,
        beside: &'a Beside,
        process: &'a Process,
    ) -> Self {
        Self {
            cluster: ClusterAccess::OnDemand(request),
            process,
            beside,
        }
    }

    /// Does `work` with the storage of `place`, in which it has the path `place.path()`. A PVC is
    /// mounted by one helper pod for all of the work.
    pub(in crate::commands) async fn open<T>(
        &self,
        place: &Place,
        access: Access,
        work: impl AsyncFnOnce(&dyn Storage) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match place {
            Place::Local(_) => self.until_ended(work(&LocalStorage)).await,
            Place::Claim(on) => Box::pin(self.open_claim(&on.claim, access, work)).await,
            Place::Bucket { bucket, .. } => {
                let environment = Environment {
                    variables: self.process.env.clone(),
                    home: self.process.home.clone(),
                    ca_bundle: None,
                };
                let opening = async { Ok(BucketStorage::open(bucket, &environment).await?) };
                let storage = self.until_ended(opening).await?;
                let result = self.until_ended(work(&storage)).await;
                storage.discard_unfinished().await;
                result
            }
            Place::Snapshot(_) => {
                let api = match self.cluster {
                    ClusterAccess::Known(site) => &site.api,
                    ClusterAccess::OnDemand(request) => &connect_to(request, self.process).await?,
                };
                self.until_ended(work(&SnapshotStorage::new(api))).await
            }
        }
    }

    /// The description of a backup, without reading the backup itself.
    pub(in crate::commands) async fn describe(&self, place: &Place) -> Result<Backup, Failure> {
        let path = file_path(place)?;
        let describing = async |storage: &dyn Storage| Ok(storage.describe(&path).await?);
        self.open(place, Access::Read, describing).await
    }

    /// The backup as a local file, with its checksum compared if it has a description. A backup
    /// that is stored elsewhere is copied into `folder` first.
    pub(in crate::commands) async fn local_backup(
        &self,
        place: &Place,
        folder: &Path,
        printer: &mut Printer,
    ) -> Result<LocalBackup, Failure> {
        let path = file_path(place)?;
        let copy = match place {
            Place::Local(_) => None,
            Place::Snapshot(_) => return Err(StorageError::NotAFile(place.to_string()).into()),
            _ => {
                let time = self.process.clock.now().strftime("%Y%m%dT%H%M%SZ");
                Some(folder.join(format!("{}.copy-{time}", place.local_name())))
            }
        };
        copy.as_deref().map_or(Ok(()), free)?;

        let reading = async |storage: &dyn Storage| {
            let stored = storage.get(&path).await?;
            let expected = ExpectedSize::About(stored.size_bytes);
            match &copy {
                Some(copy) => {
                    printer.progress(&format!("copying {place} to {}", copy.display()));
                    local::download(storage, &stored, copy, printer.transfer(expected)).await?;
                }
                None if stored.backup.is_some() => {
                    storage
                        .verify(&path, &mut printer.transfer(expected))
                        .await?;
                }
                None => {}
            }
            Ok(LocalBackup {
                path: copy.clone().unwrap_or_else(|| PathBuf::from(&path)),
                description: stored.backup,
                is_temporary: copy.is_some(),
            })
        };
        self.open(place, Access::Read, reading).await
    }

    async fn open_claim<T>(
        &self,
        claim: &str,
        access: Access,
        work: impl AsyncFnOnce(&dyn Storage) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let site = match self.cluster {
            ClusterAccess::Known(site) => site,
            ClusterAccess::OnDemand(request) => {
                &Site::any(request, self.beside.like.as_ref(), self.process).await?
            }
        };
        let helper = site.store(claim, access == Access::Write);
        site.beside(helper, self.beside, |pod| async {
            let store = Store::new(&site.api, pod).map_err(|why| failed(&why))?;
            work(&store.of_claim(claim)).await
        })
        .await
    }

    async fn until_ended<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let limited = limited(self.beside.timeout, "nothing was made", Box::pin(work));
        until_interrupted(self.process.signals, limited).await
    }
}

/// The path of a place that must be a single backup.
pub(in crate::commands) fn file_path(place: &Place) -> Result<String, Failure> {
    let is_one_backup = matches!(place, Place::Local(path) if is_backup_folder(path));
    if place.is_folder() && !is_one_backup {
        return Err(
            Failure::new(Kind::Usage, format!("{place} names no single backup"))
                .hint(format!("`backup list {place}` shows them")),
        );
    }
    Ok(place.path().into_owned())
}
