//! Opens the storage of a place for a command.

use std::path::{Path, PathBuf};

use tokio::sync::OnceCell;

use crate::api::Api;
use crate::api::objects::{Scope, list_stateful_sets};
use crate::carry_out::backup::foreign::is_backup_folder;
use crate::carry_out::backup::storage::claim::Store;
use crate::carry_out::backup::storage::local::{self, LocalStorage};
use crate::carry_out::backup::storage::object::{BucketStorage, Environment};
use crate::carry_out::backup::storage::operator::OperatorStorage;
use crate::carry_out::backup::storage::snapshot::SnapshotStorage;
use crate::carry_out::backup::storage::{Storage, StorageError};
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::commands::cluster::changed_target;
use crate::decide::helper::{Helper, standalone_stores};
use crate::failure::{Failure, Kind};
use crate::model::backup::Backup;
use crate::model::backup::place::{OperatorObject, Place};
use crate::model::names::Target;
use crate::output::Printer;
use crate::output::transfer::ExpectedSize;
use crate::process::{Process, limited, until_interrupted};

use super::create::free;
use super::helper_pod::{helper_mark, with_helper_pod};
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
    OnDemand(&'a Request, Box<OnceCell<Api>>),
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
    pub(in crate::commands) fn new(
        request: &'a Request,
        beside: &'a Beside,
        process: &'a Process,
    ) -> Self {
        Self {
            cluster: ClusterAccess::OnDemand(request, Box::default()),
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
                let mut environment = Environment {
                    variables: self.process.env.clone(),
                    home: self.process.home.clone(),
                    ca_bundle: None,
                };
                let opening = async {
                    if let Some(object) = &bucket.configured_by {
                        let operator = OperatorStorage::read(self.api().await?, object).await?;
                        environment = operator.environment(environment).await?;
                    }
                    Ok(BucketStorage::open(bucket, &environment).await?)
                };
                let storage = self.until_ended(opening).await?;
                let result = self.until_ended(work(&storage)).await;
                storage.discard_unfinished().await;
                result
            }
            Place::Snapshot(_) => {
                let api = self.api().await?;
                self.until_ended(work(&SnapshotStorage::new(api))).await
            }
        }
    }

    /// The folder of `backup/NAME` or `physicalbackup/NAME`. Any other place is returned as it is.
    pub(in crate::commands) async fn resolve_folder(
        &self,
        place: &Place,
    ) -> Result<Place, Failure> {
        match operator_object(place) {
            Some(object) => OperatorStorage::read(self.api().await?, &object)
                .await?
                .folder(),
            None => Ok(place.clone()),
        }
    }

    /// The newest complete backup of `backup/NAME` or `physicalbackup/NAME`. Any other place is
    /// returned as it is.
    pub(in crate::commands) async fn resolve(&self, place: &Place) -> Result<Place, Failure> {
        let Some(object) = operator_object(place) else {
            return Ok(place.clone());
        };
        let api = self.api().await?;
        let operator = OperatorStorage::read(api, &object).await?;
        let folder = operator.folder()?;

        let listing = async |storage: &dyn Storage| Ok(storage.list(&folder.path()).await?);
        let files = Box::pin(self.open(&folder, Access::Read, listing)).await?;
        let newest = operator.newest_complete(&folder, &files).await?;
        api.notify(&format!(
            "the newest complete backup of {object} is {newest}"
        ));
        Ok(newest)
    }

    /// The description of a backup, without reading the backup itself.
    pub(in crate::commands) async fn describe(&self, place: &Place) -> Result<Backup, Failure> {
        let place = &self.resolve(place).await?;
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
        let place = &self.resolve(place).await?;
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
        let api = self.api().await?;
        let helpers = self.claim_helpers(claim, access == Access::Write).await?;
        let working = |pod| async {
            let store = Store::new(api, pod).map_err(|why| failed(&why))?;
            work(&store.of_claim(claim)).await
        };
        with_helper_pod(api, self.process, &helpers, self.beside.timeout, working).await
    }

    /// Helpers that can mount a PVC, the best first.
    async fn claim_helpers(&self, claim: &str, writes: bool) -> Result<Vec<Helper>, Failure> {
        let api = self.api().await?;
        let helper = match &self.cluster {
            ClusterAccess::Known(site) => site.store(claim, writes),
            ClusterAccess::OnDemand(..) => match (self.any_cluster().await?, &self.beside.image) {
                (Some(target), _) => {
                    let site = Site::of(api.clone(), target, self.process).await?;
                    site.store(claim, writes)
                }
                (None, Some(image)) => {
                    let mark = helper_mark(self.process);
                    return Ok(standalone_stores(&mark, image, claim, writes).into());
                }
                (None, None) => {
                    let namespace = api.namespace();
                    let message = format!(
                        "namespace {namespace} has no cluster whose image a helper pod could use"
                    );
                    return Err(Failure::new(Kind::NotFound, message)
                        .hint("add --image mariadb:lts, or another image with a shell"));
                }
            },
        };
        let unmade = |why| Failure::new(Kind::Other, format!("no helper pod can be made: {why}"));
        Ok(vec![helper.map_err(unmade)?])
    }

    /// Any cluster will do for a helper that only handles files.
    async fn any_cluster(&self) -> Result<Option<Target>, Failure> {
        let (api, like) = (self.api().await?, self.beside.like.as_ref());
        if like.is_some() {
            return changed_target(api, like, false, self.process.terminal)
                .await
                .map(Some);
        }
        let sets = list_stateful_sets(api, Scope::Namespace(api.namespace()), None).await?;
        Ok(sets.into_iter().next().map(|set| Target {
            namespace: set.namespace,
            name: set.name,
        }))
    }

    async fn api(&self) -> Result<&Api, Failure> {
        match &self.cluster {
            ClusterAccess::Known(site) => Ok(&site.api),
            ClusterAccess::OnDemand(request, api) => {
                let connecting = || Box::pin(connect_to(request, self.process));
                api.get_or_try_init(connecting).await
            }
        }
    }

    async fn until_ended<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let limited = limited(self.beside.timeout, "nothing was made", Box::pin(work));
        until_interrupted(self.process.signals, limited).await
    }
}

/// The object of mariadb-operator that a path means if there is no such local file.
fn operator_object(place: &Place) -> Option<OperatorObject> {
    match place {
        Place::Local(path) if !path.exists() => OperatorObject::parse(path.to_str()?),
        _ => None,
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
