//! Reads where and how an object of mariadb-operator stores its backups.

use serde_json::Value;

use crate::api::Api;
use crate::api::objects::{Scope, backup_of_object, list_backup_runs};
use crate::api::secret::read_secret_key;
use crate::api::writes::{Denied, Resource, read};
use crate::decide::backup::operator_source::{RunHistory, bucket_access, storage_folder};
use crate::failure::{Failure, Kind};
use crate::model::backup::Stored;
use crate::model::backup::place::{OperatorObject, Place};
use crate::model::fact::{Fact, Why};
use crate::model::operator::{ApiGroup, BackupRun};

use super::StorageError;
use super::object::Environment;

/// A Backup or a PhysicalBackup, as the API server has returned it.
pub struct OperatorStorage<'a> {
    api: &'a Api,
    object: &'a OperatorObject,
    manifest: Value,
}

impl<'a> OperatorStorage<'a> {
    /// # Errors
    /// There is no such object in any API group of the operator, or it cannot be read.
    pub async fn read(api: &'a Api, object: &'a OperatorObject) -> Result<Self, Failure> {
        let (namespace, kind) = (api.namespace(), object.kind);
        for group in ApiGroup::ALL {
            match read(api, Resource::Backups(group, kind), namespace, &object.name).await {
                Ok(manifest) => {
                    return Ok(Self {
                        api,
                        object,
                        manifest,
                    });
                }
                Err(Denied::Gone) => {}
                // A role for today's operator need not name its other API groups.
                Err(Denied::Forbidden(_)) if group != ApiGroup::MariaDb => {}
                Err(denied) => return Err(StorageError::Cluster(denied.into()).into()),
            }
        }

        let (kind, name) = (kind.name(), &object.name);
        let message = format!(
            "there is no {kind} {name} in namespace {namespace}, and no local file {object}"
        );
        Err(Failure::new(Kind::NotFound, message)
            .hint("`backup show` lists the backup objects of a cluster"))
    }

    /// # Errors
    /// Its storage is no PVC, bucket or VolumeSnapshot.
    pub fn folder(&self) -> Result<Place, Failure> {
        storage_folder(self.object, &self.manifest["spec"]).map_err(|error| {
            Failure::new(Kind::Usage, error.to_string())
                .hint("create a PVC for that volume, and name pvc/NAME/FILE")
        })
    }

    /// The newest complete backup among the `files` of its folder.
    ///
    /// # Errors
    /// There is none, or the Jobs that tell a complete file from a part cannot be listed.
    pub async fn newest_complete(
        &self,
        folder: &Place,
        files: &[Stored],
    ) -> Result<Place, Failure> {
        let unreadable = || Failure::new(Kind::Other, format!("{} is not readable", self.object));
        let mut backup =
            backup_of_object(&self.manifest, self.object.kind).ok_or_else(unreadable)?;

        let jobs = list_backup_runs(self.api, Scope::Namespace(self.api.namespace())).await;
        let jobs = jobs
            .known()
            .map_err(|why| StorageError::Cluster(Why::clone(why)))?;
        let own = jobs
            .values()
            .flatten()
            .filter(|(owner, _)| owner.is(&backup));
        let runs: Vec<BackupRun> = own.map(|(_, run)| run.clone()).collect();
        backup.runs = Fact::Known(runs.clone());

        let history = RunHistory {
            object: self.object,
            runs: &runs,
            only_success: backup.last_success().filter(|_| backup.schedule.is_none()),
        };
        let may_have_files = backup.schedule.is_some() || history.only_success.is_some();
        let newest = history
            .newest_complete(folder, files)
            .filter(|_| may_have_files);
        let newest = newest.ok_or_else(|| {
            let message = format!("{} has no complete backup in {folder}", self.object);
            Failure::new(Kind::NotFound, message)
                .hint(format!("`backup list {}` shows its files", self.object))
        })?;
        Ok(folder.join(&newest.name))
    }

    /// The settings of its bucket. The credentials of the `user` apply only if the object names
    /// none, as with a role of its service account.
    ///
    /// # Errors
    /// A Secret that it names cannot be read.
    pub async fn environment(&self, mut user: Environment) -> Result<Environment, Failure> {
        let access = bucket_access(&self.manifest["spec"]);
        let named_by = self.object.to_string();

        let has_credentials = access.secrets.iter().any(|(name, _)| !name.contains("SSE"));
        user.variables.retain(|name, _| {
            let is_of_store = name.starts_with("AWS_") || name.starts_with("AZURE_");
            !(is_of_store && (has_credentials || name.contains("ENDPOINT_URL")))
        });
        user.home.take_if(|_| has_credentials);

        for (name, value) in access.variables {
            user.variables.insert(name.to_owned(), value);
        }
        for (name, key) in &access.secrets {
            let value = read_secret_key(self.api, key, &named_by).await?;
            let value = String::from_utf8_lossy(&value).trim().to_owned();
            user.variables.insert((*name).to_owned(), value);
        }
        if let Some(key) = &access.ca {
            user.ca_bundle = Some(read_secret_key(self.api, key, &named_by).await?);
        }
        Ok(user)
    }
}
