//! Backups that mariadb-operator makes now, as one of its objects describes them.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::job::{JobError, Jobs, START_TIMEOUT, metadata};
use crate::api::Api;
use crate::api::objects::{Scope, list_backups};
use crate::api::writes::{Denied, Resource, create, delete, merge, patch, read, read_labelled};
use crate::decide::schedules::on_demand::{
    COPY_LABEL, COPY_SUCCESS_ANNOTATION, MAX_OBJECT_NAME, SNAPSHOT_OWNER_LABEL, Trigger,
    first_backup_object, temporary_copy, trigger_for,
};
use crate::decide::schedules::{job_from_cron_job, manual_job_name};
use crate::model::fact::Why;
use crate::model::job::{JobEnd, is_owned_by};
use crate::model::names::Target;
use crate::model::operator::{ApiGroup, BackupKind};

/// An object of mariadb-operator that describes a backup.
pub struct Description<'a> {
    pub api: &'a Api,
    pub group: ApiGroup,
    pub kind: BackupKind,
    pub target: &'a Target,
    pub name: &'a str,
}

impl Description<'_> {
    /// Makes one backup, and returns the name of its Job: a snapshot has none. The object is created
    /// if there is none. `stamp`: the current time in digits.
    ///
    /// # Errors
    /// It was not begun, or it failed.
    pub async fn run(
        &self,
        stamp: &str,
        check_interval: Duration,
        mut report_progress: impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let run = OperatorRun {
            object: self,
            jobs: Jobs {
                api: self.api,
                namespace: &self.target.namespace,
                check_interval,
            },
            resource: Resource::Backups(self.group, self.kind),
            stamp,
        };
        match run.jobs.find(run.resource, self.name).await? {
            Some(object) => run.repeat(&object, &mut report_progress).await,
            None if self.name.len() > MAX_OBJECT_NAME => Err(JobError::LongName),
            None => run.create_object(&mut report_progress).await.map(Some),
        }
    }
}

struct OperatorRun<'a> {
    object: &'a Description<'a>,
    jobs: Jobs<'a>,
    resource: Resource,
    stamp: &'a str,
}

impl OperatorRun<'_> {
    async fn create(&self, resource: Resource, object: &Value) -> Result<Value, Denied> {
        create(self.jobs.api, resource, self.jobs.namespace, object, false).await
    }

    async fn delete(&self, resource: Resource, object: &Value) -> Result<(), Denied> {
        let (name, uid) = (metadata(object, "name"), metadata(object, "uid"));
        match delete(
            self.jobs.api,
            resource,
            self.jobs.namespace,
            name,
            uid,
            false,
        )
        .await
        {
            Err(Denied::Gone) => Ok(()),
            result => result,
        }
    }

    /// Creates the object without a schedule, which makes the operator run it once.
    async fn create_object(&self, report: &mut impl FnMut(&str)) -> Result<String, JobError> {
        let Description {
            api,
            group,
            kind,
            target,
            name,
        } = *self.object;
        let mariadb = read(
            api,
            Resource::MariaDbs(group),
            &target.namespace,
            &target.name,
        )
        .await?;
        let object = first_backup_object(kind, name, &mariadb);
        let object = self.create(self.resource, &object).await?;
        report(&format!(
            "created {} {name}, which stores its backups in pvc/{name}",
            kind.name()
        ));

        let job = self.jobs.await_created(self.resource, &object, &[]).await;
        if let Err(JobError::NotStarted(_)) = job {
            // What the operator has not begun must not begin later.
            self.delete(self.resource, &object).await?;
        }
        self.await_job(job?, report).await
    }

    async fn repeat(
        &self,
        object: &Value,
        report: &mut impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let cluster = &self.object.target.name;
        let owner = object["spec"]["mariaDbRef"]["name"].as_str();
        if owner != Some(cluster) {
            return Err(JobError::OtherCluster {
                object: format!("{} {}", self.object.kind.name(), self.object.name),
                owner: owner.unwrap_or("another cluster").to_owned(),
                cluster: cluster.clone(),
            });
        }

        let job = match trigger_for(self.object.kind, object) {
            Trigger::JobFromCronJob => self.start_from_cron_job(object).await?,
            Trigger::DeleteJob => self.start_by_deleting_job(object, report).await?,
            Trigger::OnDemand if self.supports_on_demand(object).await => {
                self.start_on_demand(object).await?
            }
            Trigger::OnDemand | Trigger::Copy => return self.run_copy(object, report).await,
        };
        self.await_job(job, report).await.map(Some)
    }

    async fn await_job(
        &self,
        job: String,
        report: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        self.jobs.await_success(&job, report).await?;
        Ok(job)
    }

    async fn start_from_cron_job(&self, object: &Value) -> Result<String, JobError> {
        let began = Instant::now();
        while began.elapsed() < START_TIMEOUT {
            let cron_job = self.jobs.find(Resource::CronJobs, self.object.name).await?;
            if let Some(cron_job) = cron_job.filter(|it| is_owned_by(it, object)) {
                let name = manual_job_name(self.object.name, self.stamp);
                self.create(Resource::Jobs, &job_from_cron_job(&cron_job, &name))
                    .await?;
                return Ok(name);
            }
            sleep(self.jobs.check_interval).await;
        }
        Err(self.jobs.explain_not_started(self.resource, object).await)
    }

    async fn start_by_deleting_job(
        &self,
        object: &Value,
        report: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        let earlier = self.jobs.owned_by(object).await?;
        for job in &earlier {
            if JobEnd::of(job).is_none() {
                // It may have begun before the last commit, so another one follows.
                let ended = self.jobs.await_success(metadata(job, "name"), report).await;
                if let Err(JobError::Api(denied)) = ended {
                    return Err(denied.into());
                }
            }
            self.delete(Resource::Jobs, job).await?;
        }
        self.jobs
            .await_created(self.resource, object, &earlier)
            .await
    }

    async fn request_on_demand(&self, object: &Value, dry_run: bool) -> Result<Value, Denied> {
        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": metadata(object, "uid")},
            {"op": "add", "path": "/spec/schedule/onDemand", "value": self.stamp},
        ]);
        let Jobs { api, namespace, .. } = self.jobs;
        patch(
            api,
            self.resource,
            namespace,
            self.object.name,
            &operations,
            dry_run,
        )
        .await
    }

    /// The API server drops a field that the CRD does not have.
    async fn supports_on_demand(&self, object: &Value) -> bool {
        let patched = self.request_on_demand(object, true).await;
        patched.is_ok_and(|patched| patched["spec"]["schedule"]["onDemand"] == self.stamp)
    }

    async fn start_on_demand(&self, object: &Value) -> Result<String, JobError> {
        let earlier = self.jobs.owned_by(object).await?;
        self.request_on_demand(object, false).await?;
        self.jobs
            .await_created(self.resource, object, &earlier)
            .await
    }

    /// Runs a copy without a schedule, and deletes it with its Job and its staging PVC.
    async fn run_copy(
        &self,
        object: &Value,
        report: &mut impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        self.delete_leftover_copies().await?;
        let (copy, claim) = temporary_copy(object, self.stamp);
        if let Some(claim) = claim
            && self
                .jobs
                .find(Resource::Claims, self.object.name)
                .await?
                .is_none()
        {
            self.create(Resource::Claims, &claim).await?;
        }
        let copy = self.create(self.resource, &copy).await?;

        let result = if object["spec"]["storage"]["volumeSnapshot"].is_null() {
            match self.jobs.await_created(self.resource, &copy, &[]).await {
                Ok(job) => self.await_job(job, report).await.map(Some),
                Err(error) => Err(error),
            }
        } else {
            self.await_snapshot(&copy).await.map(|()| None)
        };

        if result.is_ok()
            && let Err(denied) = self.record_success(&copy).await
        {
            report(&format!(
                "`status` will not show this backup: {}",
                Why::from(denied)
            ));
        }
        // After a failed request the backup may still be running.
        if !matches!(result, Err(JobError::Api(_)))
            && let Err(denied) = self.delete_copy(&copy).await
        {
            let name = metadata(&copy, "name");
            report(&format!(
                "the temporary copy {name} was not deleted: {}",
                Why::from(denied)
            ));
        }
        result
    }

    async fn record_success(&self, copy: &Value) -> Result<Value, Denied> {
        let Jobs { api, namespace, .. } = self.jobs;
        let began = metadata(copy, "creationTimestamp");
        let change = json!({"metadata": {"annotations": {COPY_SUCCESS_ANNOTATION: began}}});
        merge(api, self.resource, namespace, self.object.name, &change).await
    }

    /// Those of interrupted commands.
    async fn delete_leftover_copies(&self) -> Result<(), Denied> {
        let Jobs { api, namespace, .. } = self.jobs;
        let selector = format!("{COPY_LABEL}={}", self.object.name);
        for copy in read_labelled(api, self.resource, namespace, &selector).await? {
            if copy["status"]["conditions"][0]["status"] == "True" {
                self.delete_copy(&copy).await?;
            }
        }
        Ok(())
    }

    /// Its snapshot passes to the original, whose retention then applies to it.
    async fn delete_copy(&self, copy: &Value) -> Result<(), Denied> {
        let Jobs { api, namespace, .. } = self.jobs;
        if !copy["spec"]["storage"]["volumeSnapshot"].is_null() {
            let selector = format!("{SNAPSHOT_OWNER_LABEL}={}", metadata(copy, "name"));
            let relabel = json!({"metadata": {"labels": {SNAPSHOT_OWNER_LABEL: self.object.name}}});
            let snapshots = read_labelled(api, Resource::VolumeSnapshots, namespace, &selector);
            let snapshots = snapshots.await?;
            // Without its snapshot, the copy would take another one.
            self.delete(self.resource, copy).await?;
            for snapshot in snapshots {
                let name = metadata(&snapshot, "name");
                merge(api, Resource::VolumeSnapshots, namespace, name, &relabel).await?;
            }
            return Ok(());
        }
        self.delete(self.resource, copy).await
    }

    /// Only the condition of the object shows how a snapshot ends.
    async fn await_snapshot(&self, copy: &Value) -> Result<(), JobError> {
        let Description {
            api, group, kind, ..
        } = *self.object;
        let name = metadata(copy, "name");
        let began = Instant::now();
        loop {
            let listed =
                list_backups(api, group, kind, Scope::Namespace(self.jobs.namespace)).await;
            let listed = listed.known().map_err(|why| match why {
                Why::Forbidden(permission) => Denied::Forbidden(permission.clone()),
                why => Denied::Undone(why.to_string()),
            })?;
            let mut backups = listed.values().flatten().map(|(_, backup)| backup);
            let backup = backups.find(|backup| backup.name == name);
            let backup = backup.ok_or_else(|| JobError::Deleted(name.to_owned()))?;

            if let Some((_, why)) = backup.last_failure() {
                return Err(JobError::Snapshot(why));
            }
            if backup.last_success().is_some() {
                return Ok(());
            }
            if backup.last_scheduled.is_none() && began.elapsed() > START_TIMEOUT {
                return Err(self.jobs.explain_not_started(self.resource, copy).await);
            }
            sleep(self.jobs.check_interval).await;
        }
    }
}
