//! Makes mariadb-operator run the backup that one of its objects describes, immediately.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::job::{JOB_START_TIMEOUT, JobClient, JobError, metadata_field};
use crate::api::Api;
use crate::api::objects::{NamespaceScope, list_backups};
use crate::api::writes::{
    ChangeFailure, ResourceKind, apply_json_patch, apply_merge_patch, create_object, delete_object,
    read_labelled_objects, read_object,
};
use crate::decide::schedules::on_demand::{
    BackupTrigger, COPY_SUCCESS_ANNOTATION, MAX_OBJECT_NAME_LENGTH, ORIGINAL_OBJECT_LABEL,
    SNAPSHOT_OWNER_LABEL, build_temporary_copy, choose_trigger, default_backup_object,
};
use crate::decide::schedules::{job_from_cron_job, manual_job_name};
use crate::model::fact::Why;
use crate::model::job::{JobOutcome, is_owned_by};
use crate::model::names::Target;
use crate::model::operator::{BackupKind, OperatorApiGroup};

/// A request to run a `Backup` or `PhysicalBackup` object of mariadb-operator.
pub struct OperatorBackupRequest<'a> {
    pub api: &'a Api,
    pub group: OperatorApiGroup,
    pub kind: BackupKind,
    pub target: &'a Target,
    pub name: &'a str,
}

impl OperatorBackupRequest<'_> {
    /// Makes mariadb-operator take one backup, and creates the backup object first if it does not
    /// exist. Returns the name of the Job, or `None` for a snapshot, which needs no Job.
    /// `timestamp` is the current time as a string of digits.
    ///
    /// # Errors
    /// If the backup was not started, or failed.
    pub async fn run(
        &self,
        timestamp: &str,
        check_interval: Duration,
        mut report_progress: impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let run = OperatorBackupRunner {
            backup_request: self,
            jobs: JobClient {
                api: self.api,
                namespace: &self.target.namespace,
                check_interval,
            },
            resource: ResourceKind::Backups(self.group, self.kind),
            timestamp,
        };

        match run.jobs.find_object(run.resource, self.name).await? {
            Some(object) => run.run_existing(&object, &mut report_progress).await,
            None if self.name.len() > MAX_OBJECT_NAME_LENGTH => Err(JobError::NameTooLong),
            None => run.create_and_run(&mut report_progress).await.map(Some),
        }
    }
}

struct OperatorBackupRunner<'a> {
    backup_request: &'a OperatorBackupRequest<'a>,
    jobs: JobClient<'a>,
    resource: ResourceKind,
    timestamp: &'a str,
}

impl OperatorBackupRunner<'_> {
    async fn create(&self, resource: ResourceKind, object: &Value) -> Result<Value, ChangeFailure> {
        create_object(self.jobs.api, resource, self.jobs.namespace, object, false).await
    }

    async fn delete(&self, resource: ResourceKind, object: &Value) -> Result<(), ChangeFailure> {
        let name = metadata_field(object, "name");
        let uid = metadata_field(object, "uid");
        match delete_object(
            self.jobs.api,
            resource,
            self.jobs.namespace,
            name,
            uid,
            false,
        )
        .await
        {
            Err(ChangeFailure::NotFound) => Ok(()),
            result => result,
        }
    }

    /// Creates the object without a schedule, which makes the operator run it once.
    async fn create_and_run(
        &self,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        let OperatorBackupRequest {
            api,
            group,
            kind,
            target,
            name,
        } = *self.backup_request;
        let mariadb = read_object(
            api,
            ResourceKind::MariaDbs(group),
            &target.namespace,
            &target.name,
        )
        .await?;

        let object = default_backup_object(kind, name, &mariadb);
        let object = self.create(self.resource, &object).await?;
        report_progress(&format!(
            "created {} {name}, which stores its backups in pvc/{name}",
            kind.kind_name()
        ));

        let job = self
            .jobs
            .wait_for_new_job(self.resource, &object, &[])
            .await;
        if let Err(JobError::NotStarted(_)) = job {
            // A backup that the operator has not started must not start later.
            self.delete(self.resource, &object).await?;
        }

        self.await_job(job?, report_progress).await
    }

    async fn run_existing(
        &self,
        object: &Value,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let cluster = &self.backup_request.target.name;
        let owner = object["spec"]["mariaDbRef"]["name"].as_str();
        if owner != Some(cluster) {
            return Err(JobError::WrongCluster {
                object: format!(
                    "{} {}",
                    self.backup_request.kind.kind_name(),
                    self.backup_request.name
                ),
                owner: owner.unwrap_or("another cluster").to_owned(),
                cluster: cluster.clone(),
            });
        }

        let job = match choose_trigger(self.backup_request.kind, object) {
            BackupTrigger::JobFromCronJob => self.start_from_cron_job(object).await?,
            BackupTrigger::DeleteJob => self.start_by_deleting_job(object, report_progress).await?,
            BackupTrigger::OnDemand if self.supports_on_demand(object).await => {
                self.start_on_demand(object).await?
            }
            BackupTrigger::OnDemand | BackupTrigger::TemporaryCopy => {
                return self.run_temporary_copy(object, report_progress).await;
            }
        };
        self.await_job(job, report_progress).await.map(Some)
    }

    async fn await_job(
        &self,
        job: String,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        self.jobs
            .wait_for_job_success(&job, report_progress)
            .await?;
        Ok(job)
    }

    async fn start_from_cron_job(&self, object: &Value) -> Result<String, JobError> {
        let started_at = Instant::now();
        while started_at.elapsed() < JOB_START_TIMEOUT {
            let cron_job = self
                .jobs
                .find_object(ResourceKind::CronJobs, self.backup_request.name)
                .await?;
            if let Some(cron_job) = cron_job.filter(|it| is_owned_by(it, object)) {
                let name = manual_job_name(self.backup_request.name, self.timestamp);
                self.create(ResourceKind::Jobs, &job_from_cron_job(&cron_job, &name))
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
        report_progress: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        let earlier_jobs = self.jobs.list_jobs_owned_by(object).await?;
        for job in &earlier_jobs {
            if JobOutcome::from_job(job).is_none() {
                // This Job may have started before the last commit, so a new one is still needed.
                let ended = self
                    .jobs
                    .wait_for_job_success(metadata_field(job, "name"), report_progress)
                    .await;
                if let Err(JobError::Api(denied)) = ended {
                    return Err(denied.into());
                }
            }
            self.delete(ResourceKind::Jobs, job).await?;
        }

        self.jobs
            .wait_for_new_job(self.resource, object, &earlier_jobs)
            .await
    }

    async fn request_on_demand(
        &self,
        object: &Value,
        dry_run: bool,
    ) -> Result<Value, ChangeFailure> {
        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": metadata_field(object, "uid")},
            {"op": "add", "path": "/spec/schedule/onDemand", "value": self.timestamp},
        ]);
        let JobClient { api, namespace, .. } = self.jobs;
        apply_json_patch(
            api,
            self.resource,
            namespace,
            self.backup_request.name,
            &operations,
            dry_run,
        )
        .await
    }

    /// Whether the installed CRD has the field `spec.schedule.onDemand`. This is tested by setting
    /// the field in a dry run: the API server drops fields that it does not know.
    async fn supports_on_demand(&self, object: &Value) -> bool {
        let patched = self.request_on_demand(object, true).await;
        patched.is_ok_and(|patched| patched["spec"]["schedule"]["onDemand"] == self.timestamp)
    }

    async fn start_on_demand(&self, object: &Value) -> Result<String, JobError> {
        let earlier_jobs = self.jobs.list_jobs_owned_by(object).await?;
        self.request_on_demand(object, false).await?;
        self.jobs
            .wait_for_new_job(self.resource, object, &earlier_jobs)
            .await
    }

    /// Takes a backup by creating a temporary copy of the backup object, without its schedule.
    /// Afterwards the copy is deleted, together with its Job and its staging PVC.
    async fn run_temporary_copy(
        &self,
        object: &Value,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        self.delete_leftover_copies().await?;
        let (copy, claim) = build_temporary_copy(object, self.timestamp);
        if let Some(claim) = claim
            && self
                .jobs
                .find_object(ResourceKind::Claims, self.backup_request.name)
                .await?
                .is_none()
        {
            self.create(ResourceKind::Claims, &claim).await?;
        }

        let copy = self.create(self.resource, &copy).await?;

        let result = if object["spec"]["storage"]["volumeSnapshot"].is_null() {
            match self.jobs.wait_for_new_job(self.resource, &copy, &[]).await {
                Ok(job) => self.await_job(job, report_progress).await.map(Some),
                Err(error) => Err(error),
            }
        } else {
            self.await_snapshot(&copy).await.map(|()| None)
        };

        if result.is_ok()
            && let Err(denied) = self.annotate_copy_success(&copy).await
        {
            report_progress(&format!("`status` will not show this backup: {denied}"));
        }
        // After a failed request the backup may still be running.
        if !matches!(result, Err(JobError::Api(_)))
            && let Err(denied) = self.delete_copy(&copy).await
        {
            let name = metadata_field(&copy, "name");
            report_progress(&format!(
                "the temporary copy {name} was not deleted: {denied}"
            ));
        }
        result
    }

    async fn annotate_copy_success(&self, copy: &Value) -> Result<Value, ChangeFailure> {
        let JobClient { api, namespace, .. } = self.jobs;
        let started_at = metadata_field(copy, "creationTimestamp");
        let change = json!({"metadata": {"annotations": {COPY_SUCCESS_ANNOTATION: started_at}}});
        apply_merge_patch(
            api,
            self.resource,
            namespace,
            self.backup_request.name,
            &change,
        )
        .await
    }

    /// Deletes temporary copies of the backup object that have finished, and that an interrupted
    /// command left behind.
    async fn delete_leftover_copies(&self) -> Result<(), ChangeFailure> {
        let JobClient { api, namespace, .. } = self.jobs;
        let selector = format!("{ORIGINAL_OBJECT_LABEL}={}", self.backup_request.name);
        for copy in read_labelled_objects(api, self.resource, namespace, &selector).await? {
            if copy["status"]["conditions"][0]["status"] == "True" {
                self.delete_copy(&copy).await?;
            }
        }
        Ok(())
    }

    /// Deletes a temporary copy of the backup object. The copy's VolumeSnapshots are relabelled as
    /// belonging to the original object, so that its retention policy applies to them.
    async fn delete_copy(&self, copy: &Value) -> Result<(), ChangeFailure> {
        let JobClient { api, namespace, .. } = self.jobs;
        if !copy["spec"]["storage"]["volumeSnapshot"].is_null() {
            let selector = format!("{SNAPSHOT_OWNER_LABEL}={}", metadata_field(copy, "name"));
            let relabel =
                json!({"metadata": {"labels": {SNAPSHOT_OWNER_LABEL: self.backup_request.name}}});
            let snapshots =
                read_labelled_objects(api, ResourceKind::VolumeSnapshots, namespace, &selector);
            let snapshots = snapshots.await?;
            // Without its snapshot, the copy would take another one.
            self.delete(self.resource, copy).await?;
            for snapshot in snapshots {
                let name = metadata_field(&snapshot, "name");
                apply_merge_patch(
                    api,
                    ResourceKind::VolumeSnapshots,
                    namespace,
                    name,
                    &relabel,
                )
                .await?;
            }
            return Ok(());
        }

        self.delete(self.resource, copy).await
    }

    /// Waits until a temporary copy of the backup object has taken its VolumeSnapshot. A snapshot
    /// has no Job, so the result is read from the object's condition.
    async fn await_snapshot(&self, copy: &Value) -> Result<(), JobError> {
        let OperatorBackupRequest {
            api, group, kind, ..
        } = *self.backup_request;
        let name = metadata_field(copy, "name");
        let started_at = Instant::now();
        loop {
            let listed = list_backups(
                api,
                group,
                kind,
                NamespaceScope::Namespace(self.jobs.namespace),
            )
            .await;
            let listed = listed.known().map_err(|why| match why {
                Why::Forbidden(permission) => ChangeFailure::Forbidden(permission.clone()),
                why => ChangeFailure::NotRun(why.to_string()),
            })?;
            let mut backups = listed.values().flatten().map(|(_, backup)| backup);
            let backup = backups.find(|backup| backup.name == name);
            let backup = backup.ok_or_else(|| JobError::Deleted(name.to_owned()))?;

            if let Some((_, why)) = backup.last_failure() {
                return Err(JobError::SnapshotFailed(why));
            }
            if backup.last_success().is_some() {
                return Ok(());
            }
            if backup.last_scheduled.is_none() && started_at.elapsed() > JOB_START_TIMEOUT {
                return Err(self.jobs.explain_not_started(self.resource, copy).await);
            }

            sleep(self.jobs.check_interval).await;
        }
    }
}
