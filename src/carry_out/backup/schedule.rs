//! Reading and changing the objects of a backup schedule.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::job::{JobError, Jobs, metadata};
use super::operated::Description;
use crate::api::writes::{Denied, Resource, create, delete, patch};
use crate::decide::schedules::{
    ObjectChange, ScheduleName, job_from_cron_job, manual_job_name, object_reference,
    update_operations,
};
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;
use crate::model::names::Target;
use crate::model::operator::{ApiGroup, BackupKind};

const GARBAGE_COLLECTION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
#[error("cannot {verb} {object}: {}", Why::from(denied.clone()))]
pub struct ChangeError {
    verb: &'static str,
    object: String,
    denied: Denied,
}

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Self {
        let kind = match error.denied {
            Denied::Forbidden(_) => Kind::Forbidden,
            _ => Kind::Other,
        };
        Self::new(kind, error.to_string())
    }
}

/// The objects of one schedule of one cluster.
pub struct ScheduleObjects<'a> {
    pub jobs: Jobs<'a>,
    pub target: &'a Target,
    pub name: &'a ScheduleName,
    /// Of the operator that manages the cluster.
    pub group: Option<ApiGroup>,
}

impl ScheduleObjects<'_> {
    /// Every object that has one of the names of the schedule.
    ///
    /// # Errors
    /// One of them cannot be read.
    pub async fn read_existing(&self) -> Result<Vec<Value>, JobError> {
        let name = self.name.to_string();
        let mut candidates = vec![
            (Resource::CronJobs, self.name.of_logs()),
            (Resource::CronJobs, name.clone()),
            (Resource::ConfigMaps, name.clone()),
        ];
        for kind in [BackupKind::Logical, BackupKind::Physical] {
            let resource = self.group.map(|group| Resource::Backups(group, kind));
            candidates.extend(resource.map(|resource| (resource, name.clone())));
        }

        let mut existing = Vec::new();
        for (resource, name) in candidates {
            existing.extend(self.jobs.find(resource, &name).await?);
        }
        Ok(existing)
    }

    /// Makes the changes in their order. With `dry_run`, the API server only checks them.
    ///
    /// # Errors
    /// The first change that fails.
    pub async fn apply(&self, changes: &[ObjectChange], dry_run: bool) -> Result<(), ChangeError> {
        for change in changes {
            let applied = self.apply_change(change, dry_run).await;
            applied.map_err(|denied| ChangeError {
                verb: change.verb(),
                object: object_reference(change.object()),
                denied,
            })?;
        }
        Ok(())
    }

    async fn apply_change(&self, change: &ObjectChange, dry_run: bool) -> Result<(), Denied> {
        let Jobs { api, namespace, .. } = self.jobs;
        let resource = self.resource_of(change.object());
        let name = metadata(change.object(), "name");

        if let ObjectChange::Delete(existing) | ObjectChange::Replace { existing, .. } = change {
            match delete(
                api,
                resource,
                namespace,
                name,
                metadata(existing, "uid"),
                dry_run,
            )
            .await
            {
                Ok(()) | Err(Denied::Gone) => {}
                Err(denied) => return Err(denied),
            }
        }
        match change {
            ObjectChange::Delete(_) => Ok(()),
            ObjectChange::Update { existing, wanted } => {
                let operations = update_operations(existing, wanted);
                patch(api, resource, namespace, name, &operations, dry_run)
                    .await
                    .map(drop)
            }
            ObjectChange::Create(wanted) | ObjectChange::Replace { wanted, .. } => {
                self.create_when_free(wanted, dry_run).await
            }
        }
    }

    /// The name may still belong to an object whose owner was just deleted.
    async fn create_when_free(&self, object: &Value, dry_run: bool) -> Result<(), Denied> {
        let Jobs { api, namespace, .. } = self.jobs;
        let began = Instant::now();
        loop {
            match create(api, self.resource_of(object), namespace, object, dry_run).await {
                // Admission has accepted it, and the deletion before it was a dry run, too.
                Err(Denied::Exists) if dry_run => return Ok(()),
                Err(Denied::Exists) if began.elapsed() < GARBAGE_COLLECTION_TIMEOUT => {
                    sleep(self.jobs.check_interval).await;
                }
                created => return created.map(drop),
            }
        }
    }

    fn resource_of(&self, object: &Value) -> Resource {
        match (object["kind"].as_str(), self.group) {
            (Some("Backup"), Some(group)) => Resource::Backups(group, BackupKind::Logical),
            (Some("PhysicalBackup"), Some(group)) => Resource::Backups(group, BackupKind::Physical),
            (Some("ConfigMap"), _) => Resource::ConfigMaps,
            (Some("PersistentVolumeClaim"), _) => Resource::Claims,
            _ => Resource::CronJobs,
        }
    }

    /// Makes a backup as the schedule would, and returns the name of its Job. `object`: the manifest
    /// that makes the backups.
    ///
    /// # Errors
    /// It was not begun, or it failed.
    pub async fn run_now(
        &self,
        object: &Value,
        stamp: &str,
        mut report_progress: impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let Jobs { api, namespace, .. } = self.jobs;
        let name = self.name.as_str();
        if let Resource::Backups(group, kind) = self.resource_of(object) {
            let target = self.target;
            let object = Description {
                api,
                group,
                kind,
                target,
                name,
            };
            return object
                .run(stamp, self.jobs.check_interval, report_progress)
                .await;
        }

        let cron_job = self.jobs.find(Resource::CronJobs, name).await?;
        let cron_job = cron_job.ok_or_else(|| JobError::Deleted(format!("the CronJob {name}")))?;
        let job = manual_job_name(name, stamp);
        create(
            api,
            Resource::Jobs,
            namespace,
            &job_from_cron_job(&cron_job, &job),
            false,
        )
        .await?;
        self.jobs.await_success(&job, &mut report_progress).await?;
        Ok(Some(job))
    }
}
