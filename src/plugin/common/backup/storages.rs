//! Opens the storage of a place for a command.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use tokio::sync::OnceCell;

use api::Api;
use api::lookup::workloads::list_workloads;
use api::objects::NamespaceScope;
use api::process::{Process, run_until_interrupted, with_time_limit};
use diagnose::manifests::helper::{Helper, standalone_storage_helpers};
use diagnose::manifests::schedules::source::ScheduledBackups;
use execute::backup::foreign::is_backup_folder;
use execute::backup::storage::configured::{read_bucket_environment, read_scheduled_backups};
use execute::backup::storage::local::LocalStorage;
use execute::backup::storage::object::{BucketStorage, ObjectStoreEnvironment};
use execute::backup::storage::operator::OperatorBackupStorage;
use execute::backup::storage::pvc::PvcStorage;
use execute::backup::storage::snapshot::SnapshotStorage;
use execute::backup::storage::{Storage, StorageError, local};
use model::backup::BackupDescription;
use model::backup::earlier_data::EarlierData;
use model::backup::encryption::KeySource;
use model::backup::place::{BackupLocation, OperatorBackupName};
use model::failure::Failure;
use model::names::Target;

use super::cluster::{ClusterHandle, connect_to_api};
use super::helper_pod::{helper_name_suffix, with_helper_pod};
use super::new_file::ensure_can_create_file;
use crate::common::cluster::select_target_to_change;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::output::Printer;
use crate::output::transfer::{ExpectedSize, report_transfer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageAccess {
    Read,
    Write,
}

/// Opens the storage behind any backup location: a local disk, a PVC, a bucket or snapshots. It
/// handles Ctrl-C and `--timeout` itself, so that it can clean up. Use it only inside a `run_async`
/// call whose own signal handling is turned off.
pub struct StorageOpener<'a> {
    cluster: ClusterAccess<'a>,
    process: &'a Process,
    helper_args: &'a HelperPodArgs,
}

enum ClusterAccess<'a> {
    Connected(&'a ClusterHandle<'a>),
    /// Connects to Kubernetes on first use, because local files and buckets do not require it.
    OnDemand(&'a GlobalArgs, Box<OnceCell<Api>>),
}

/// A backup in a local file. If it is a temporary copy, it is deleted when this is dropped.
pub struct LocalBackup {
    pub path: PathBuf,
    /// The description of the backup, if it has one. The file's checksum has been verified against
    /// this description.
    pub description: Option<BackupDescription>,
    pub is_temporary: bool,
}

impl LocalBackup {
    /// Prevents a temporary copy of the backup from being deleted when this value is dropped.
    pub const fn keep_on_disk(&mut self) {
        self.is_temporary = false;
    }
}

impl Drop for LocalBackup {
    fn drop(&mut self) {
        if self.is_temporary {
            local::remove_local_backup(&self.path);
        }
    }
}

impl ClusterHandle<'_> {
    /// Returns a [`StorageOpener`] whose helper pods use the pod template of this cluster.
    pub fn storage_opener<'a>(&'a self, helper_args: &'a HelperPodArgs) -> StorageOpener<'a> {
        StorageOpener {
            cluster: ClusterAccess::Connected(self),
            process: self.process,
            helper_args,
        }
    }
}

impl<'a> StorageOpener<'a> {
    /// Creates a storage opener that connects to Kubernetes only if a backup location requires it.
    pub fn new(
        global: &'a GlobalArgs,
        helper_args: &'a HelperPodArgs,
        process: &'a Process,
    ) -> Self {
        Self {
            cluster: ClusterAccess::OnDemand(global, Box::default()),
            process,
            helper_args,
        }
    }

    /// Opens the storage that contains `place`, and runs `work` with it. Within that storage, the
    /// backup's path is `place.path()`. For a PVC, one helper pod mounts it until `work` ends.
    pub async fn with_storage<T>(
        &self,
        place: &BackupLocation,
        access: StorageAccess,
        work: impl AsyncFnOnce(&dyn Storage) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match place {
            BackupLocation::Local(_) => self.await_or_cancel(work(&LocalStorage)).await,
            BackupLocation::Pvc(on_pvc) => {
                Box::pin(self.with_pvc_storage(&on_pvc.pvc_name, access, work)).await
            }
            BackupLocation::Bucket { bucket, .. } => {
                let mut environment = ObjectStoreEnvironment {
                    variables: self.process.env.clone(),
                    home: self.process.home.clone(),
                    ca_bundle: None,
                };
                let opening = async {
                    if let Some(object) = &bucket.configured_by {
                        environment =
                            read_bucket_environment(self.api().await?, object, environment).await?;
                    }
                    Ok(BucketStorage::open(bucket, &environment).await?)
                };
                let storage = self.await_or_cancel(opening).await?;
                let result = self.await_or_cancel(work(&storage)).await;
                storage.discard_unfinished_file().await;
                result
            }
            BackupLocation::Snapshot(_) => {
                let api = self.api().await?;
                self.await_or_cancel(work(&SnapshotStorage::new(api))).await
            }
        }
    }

    /// Reads the schedule that `cronjob/NAME` names. Returns `None` for any other location.
    pub async fn find_schedule(
        &self,
        place: &BackupLocation,
    ) -> Result<Option<ScheduledBackups>, Failure> {
        match parse_cron_job_name(place) {
            Some(name) => Ok(Some(read_scheduled_backups(self.api().await?, name).await?)),
            None => Ok(None),
        }
    }

    /// Resolves `backup/NAME`, `physicalbackup/NAME` or `cronjob/NAME` to the folder in which that
    /// object stores its backups. Any other location is returned unchanged.
    pub async fn resolve_folder(&self, place: &BackupLocation) -> Result<BackupLocation, Failure> {
        if let Some(schedule) = self.find_schedule(place).await? {
            return Ok(schedule.folder);
        }
        match parse_operator_object(place) {
            Some(object) => OperatorBackupStorage::read(self.api().await?, &object)
                .await?
                .backup_folder(),
            None => Ok(place.clone()),
        }
    }

    /// Resolves `backup/NAME`, `physicalbackup/NAME` or `cronjob/NAME` to that object's newest
    /// finished backup. Any other location is returned unchanged.
    pub async fn resolve_backup(&self, place: &BackupLocation) -> Result<BackupLocation, Failure> {
        self.resolve_backup_until(place, None).await
    }

    /// Like [`Self::resolve_backup`], but ignores the backups that a CronJob has made after `until`.
    pub async fn resolve_backup_until(
        &self,
        place: &BackupLocation,
        until: Option<Timestamp>,
    ) -> Result<BackupLocation, Failure> {
        if let Some(name) = parse_cron_job_name(place) {
            return Box::pin(self.find_newest_scheduled_backup(name, until)).await;
        }
        let Some(object) = parse_operator_object(place) else {
            return Ok(place.clone());
        };

        let api = self.api().await?;
        let operator = OperatorBackupStorage::read(api, &object).await?;
        let folder = operator.backup_folder()?;

        let listing = async |storage: &dyn Storage| Ok(storage.list_files(&folder.path()).await?);
        let files = Box::pin(self.with_storage(&folder, StorageAccess::Read, listing)).await?;
        let newest = operator.newest_complete_backup(&folder, &files).await?;
        api.log_notice(&format!(
            "the newest complete backup of {object} is {newest}"
        ));
        Ok(newest)
    }

    async fn find_newest_scheduled_backup(
        &self,
        name: &str,
        until: Option<Timestamp>,
    ) -> Result<BackupLocation, Failure> {
        let api = self.api().await?;
        let backups = read_scheduled_backups(api, name).await?;
        let folder = &backups.folder;

        let listing = async |storage: &dyn Storage| Ok(storage.list_files(&folder.path()).await?);
        let files = Box::pin(self.with_storage(folder, StorageAccess::Read, listing)).await?;
        let period = until.map_or_else(String::new, |time| format!(" up to {time}"));
        let newest = backups.newest_backup(&files, until).ok_or_else(|| {
            let message = format!("cronjob/{name} has no backup{period} in {folder}");
            Failure::not_found(message)
                .with_hint(format!("`backup list cronjob/{name}` shows the folder, and `backup show` whether the schedule fails"))
        })?;

        let location = newest.location;
        api.log_notice(&format!(
            "the newest backup of cronjob/{name}{period} is {location}"
        ));
        if let Some((earlier, why)) = newest.earlier_data
            && why != EarlierData::OtherKey
        {
            api.log_notice(&format!(
                "warning: the earlier backup {earlier} {}: if the cluster was created again or emptied, name that file to get the former data",
                why.describe()
            ));
        }
        Ok(location)
    }

    /// Reads the description of a backup, without reading the backup itself.
    pub async fn read_backup_description(
        &self,
        place: &BackupLocation,
    ) -> Result<BackupDescription, Failure> {
        let place = &self.resolve_backup(place).await?;
        let path = single_backup_path(place)?;
        let describing = async |storage: &dyn Storage| Ok(storage.describe_backup(&path).await?);
        self.with_storage(place, StorageAccess::Read, describing)
            .await
    }

    /// Returns the backup as a local file, and verifies its checksum if it has a description. A
    /// backup that is encrypted or stored elsewhere is copied into `folder` first.
    pub async fn fetch_local_backup(
        &self,
        place: &BackupLocation,
        folder: &Path,
        printer: &mut Printer,
    ) -> Result<LocalBackup, Failure> {
        let place = &self.resolve_backup(place).await?;
        let path = single_backup_path(place)?;
        if matches!(place, BackupLocation::Snapshot(_)) {
            return Err(StorageError::NotAFile(place.to_string()).into());
        }

        let reading = async |storage: &dyn Storage| {
            let stored = storage.require_file(&path).await?;
            let expected_size = ExpectedSize::Approximate(stored.size_bytes);
            let key = self.key_for(place, stored.description.as_ref()).await?;
            if storage.is_local() && key.is_none() {
                if stored.description.is_some() {
                    storage
                        .verify_backup(&path, &mut report_transfer(expected_size))
                        .await?;
                }
                return Ok(LocalBackup {
                    path: PathBuf::from(&path),
                    description: stored.description,
                    is_temporary: false,
                });
            }

            let time = self.process.clock.now().strftime("%Y%m%dT%H%M%SZ");
            let copy = folder.join(format!("{}.copy-{time}", place.local_file_name()));
            ensure_can_create_file(&copy)?;
            printer.print_progress(&match key {
                Some(_) => format!(
                    "decrypting {place} to the temporary file {}",
                    copy.display()
                ),
                None => format!("copying {place} to {}", copy.display()),
            });
            let description = local::download_backup(
                storage,
                &stored,
                key.as_ref(),
                &copy,
                report_transfer(expected_size),
            )
            .await?;
            Ok(LocalBackup {
                path: copy,
                description,
                is_temporary: true,
            })
        };
        self.with_storage(place, StorageAccess::Read, reading).await
    }

    async fn with_pvc_storage<T>(
        &self,
        claim: &str,
        access: StorageAccess,
        work: impl AsyncFnOnce(&dyn Storage) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let api = self.api().await?;
        let helpers = self
            .pvc_helper_candidates(claim, access == StorageAccess::Write)
            .await?;
        let working = |pod| async {
            let store = PvcStorage::new(api, pod)?;
            work(&store.with_pvc_name(claim)).await
        };
        with_helper_pod(
            api,
            self.process,
            &helpers,
            self.helper_args.timeout,
            working,
        )
        .await
    }

    /// Returns the possible helper pods for mounting the PVC `claim`, in order of preference.
    async fn pvc_helper_candidates(
        &self,
        claim: &str,
        is_writable: bool,
    ) -> Result<Vec<Helper>, Failure> {
        let api = self.api().await?;
        let helper = match &self.cluster {
            ClusterAccess::Connected(handle) => handle.pvc_helper(claim, is_writable),
            ClusterAccess::OnDemand(..) => {
                match (self.find_any_cluster().await?, &self.helper_args.image) {
                    (Some(target), _) => {
                        let handle = ClusterHandle::new(api.clone(), target, self.process).await?;
                        handle.pvc_helper(claim, is_writable)
                    }
                    (None, Some(image)) => {
                        let name_suffix = helper_name_suffix(self.process);
                        return Ok(standalone_storage_helpers(
                            &name_suffix,
                            image,
                            claim,
                            is_writable,
                        )
                        .into());
                    }
                    (None, None) => {
                        let namespace = api.namespace();
                        let message = format!(
                            "namespace {namespace} has no cluster whose image a helper pod could use"
                        );
                        return Err(Failure::not_found(message)
                            .with_hint("add --image mariadb:lts, or another image with a shell"));
                    }
                }
            }
        };

        Ok(vec![helper?])
    }

    /// Returns the cluster that the user named, or else the first one in the namespace. The choice
    /// does not matter for a helper pod that only reads and writes files.
    async fn find_any_cluster(&self) -> Result<Option<Target>, Failure> {
        let api = self.api().await?;
        let requested_name = self.helper_args.like.as_ref();
        if requested_name.is_some() {
            return select_target_to_change(api, requested_name, false, self.process.terminal)
                .await
                .map(Some);
        }

        let sets = list_workloads(api, NamespaceScope::Namespace(api.namespace()), None).await?;
        Ok(sets
            .found
            .into_iter()
            .min_by_key(|it| it.kind)
            .map(|set| Target {
                namespace: set.namespace,
                name: set.name,
            }))
    }

    pub(super) const fn named_key(&self) -> Option<&KeySource> {
        match &self.cluster {
            ClusterAccess::Connected(handle) => handle.backup_key.as_ref(),
            ClusterAccess::OnDemand(global, _) => global.backup_key.as_ref(),
        }
    }

    pub(super) async fn api(&self) -> Result<&Api, Failure> {
        match &self.cluster {
            ClusterAccess::Connected(handle) => Ok(&handle.api),
            ClusterAccess::OnDemand(global, api) => {
                let connecting = || Box::pin(connect_to_api(global, self.process));
                api.get_or_try_init(connecting).await
            }
        }
    }

    async fn await_or_cancel<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let limited = with_time_limit(self.helper_args.timeout, "nothing was made", Box::pin(work));
        run_until_interrupted(self.process.signals, limited).await
    }
}

/// Parses a location such as `backup/NAME` as the name of a mariadb-operator object. Returns `None`
/// if a local file with that path exists.
fn parse_operator_object(place: &BackupLocation) -> Option<OperatorBackupName> {
    match place {
        BackupLocation::Local(path) if !path.exists() => OperatorBackupName::parse(path.to_str()?),
        _ => None,
    }
}

/// The name in `cronjob/NAME`, unless a local file has that path.
fn parse_cron_job_name(place: &BackupLocation) -> Option<&str> {
    let BackupLocation::Local(path) = place else {
        return None;
    };
    let name = path.to_str()?.strip_prefix("cronjob/")?;
    let is_name_byte = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (!name.is_empty() && name.bytes().all(is_name_byte) && !path.exists()).then_some(name)
}

/// Returns the path of `place`, or fails if it is a folder and not a single backup.
pub fn single_backup_path(place: &BackupLocation) -> Result<String, Failure> {
    let is_one_backup = matches!(place, BackupLocation::Local(path) if is_backup_folder(path));
    if place.is_folder() && !is_one_backup {
        return Err(Failure::usage(format!("{place} names no single backup"))
            .with_hint(format!("`backup list {place}` shows them")));
    }
    Ok(place.path().into_owned())
}
