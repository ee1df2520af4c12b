//! Makes mariadb-operator run the backup that one of its objects describes, immediately.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use api::Api;
use api::objects::{NamespaceScope, list_backups};
use api::writes::{
    ChangeFailure, ResourceKind, apply_json_patch, apply_merge_patch, create_object, delete_object,
    read_labelled_objects, read_object,
};
use diagnose::manifests::schedules::on_demand::{
    BackupTrigger, MAX_OBJECT_NAME_LENGTH, ORIGINAL_OBJECT_LABEL, SNAPSHOT_OWNER_LABEL,
    TEMPORARY_COPY_SUCCESS_ANNOTATION, build_temporary_copy_and_pvc, choose_trigger,
    default_backup_object,
};
use diagnose::manifests::schedules::{job_from_cron_job, manual_job_name};
use model::fact::Why;
use model::kubernetes::job::{JobOutcome, is_owned_by};
use model::names::Target;
use model::operator::{BackupKind, OperatorApiGroup};

use super::job::{JOB_START_TIMEOUT, JobClient, JobError, metadata_field};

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
    /// `timestamp_digits` is the current time as a string of digits.
    ///
    /// # Errors
    /// If the backup was not started, or failed.
    pub async fn run(
        &self,
        timestamp_digits: &str,
        poll_interval: Duration,
        mut report_progress: impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        let run = OperatorBackupRunner {
            backup_request: self,
            job_client: JobClient {
                api: self.api,
                namespace: &self.target.namespace,
                poll_interval,
            },
            backup_resource_kind: ResourceKind::Backups(self.group, self.kind),
            timestamp_digits,
        };

        match run
            .job_client
            .find_object(run.backup_resource_kind, self.name)
            .await?
        {
            Some(object) => run.run_existing(&object, &mut report_progress).await,
            None if self.name.len() > MAX_OBJECT_NAME_LENGTH => Err(JobError::NameTooLong),
            None => run.create_and_run(&mut report_progress).await.map(Some),
        }
    }
}

struct OperatorBackupRunner<'a> {
    backup_request: &'a OperatorBackupRequest<'a>,
    job_client: JobClient<'a>,
    backup_resource_kind: ResourceKind,
    timestamp_digits: &'a str,
}

impl OperatorBackupRunner<'_> {
    async fn create(&self, resource: ResourceKind, object: &Value) -> Result<Value, ChangeFailure> {
        create_object(
            self.job_client.api,
            resource,
            self.job_client.namespace,
            object,
        )
        .await
    }

    async fn delete(&self, resource: ResourceKind, object: &Value) -> Result<(), ChangeFailure> {
        let name = metadata_field(object, "name");
        let uid = metadata_field(object, "uid");
        match delete_object(
            self.job_client.api,
            resource,
            self.job_client.namespace,
            name,
            uid,
        )
        .await
        {
            Err(ChangeFailure::NotFound) => Ok(()),
            result => result,
        }
    }

    /// Creates the backup object without a schedule, so that mariadb-operator takes one backup.
    /// Returns the name of its Job.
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
        let object = self.create(self.backup_resource_kind, &object).await?;
        report_progress(&format!(
            "created {} {name}, which stores its backups in pvc/{name}",
            kind.kind_name()
        ));

        let job = self
            .job_client
            .wait_for_new_job(self.backup_resource_kind, &object, &[])
            .await;
        if let Err(JobError::NotStarted(_)) = job {
            // A backup that the operator has not started must not start later.
            self.delete(self.backup_resource_kind, &object).await?;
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
                actual_cluster: owner.unwrap_or("another cluster").to_owned(),
                expected_cluster: cluster.clone(),
            });
        }

        let job = match choose_trigger(self.backup_request.kind, object) {
            BackupTrigger::JobFromCronJob => self.start_from_cron_job(object).await?,
            BackupTrigger::DeleteFinishedJob => {
                self.trigger_backup_by_deleting_job(object, report_progress)
                    .await?
            }
            BackupTrigger::OnDemandFieldOrCopy if self.supports_on_demand(object).await => {
                self.start_on_demand_backup(object).await?
            }
            BackupTrigger::OnDemandFieldOrCopy | BackupTrigger::TemporaryCopy => {
                return self
                    .back_up_via_temporary_object(object, report_progress)
                    .await;
            }
        };
        self.await_job(job, report_progress).await.map(Some)
    }

    async fn await_job(
        &self,
        job: String,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        self.job_client
            .wait_for_job_success(&job, report_progress)
            .await?;
        Ok(job)
    }

    async fn start_from_cron_job(&self, object: &Value) -> Result<String, JobError> {
        let started_at = Instant::now();
        while started_at.elapsed() < JOB_START_TIMEOUT {
            let cron_job = self
                .job_client
                .find_object(ResourceKind::CronJobs, self.backup_request.name)
                .await?;
            if let Some(cron_job) = cron_job.filter(|it| is_owned_by(it, object)) {
                let name = manual_job_name(self.backup_request.name, self.timestamp_digits);
                self.create(ResourceKind::Jobs, &job_from_cron_job(&cron_job, &name))
                    .await?;
                return Ok(name);
            }
            sleep(self.job_client.poll_interval).await;
        }

        Err(self
            .job_client
            .explain_not_started(self.backup_resource_kind, object)
            .await)
    }

    async fn trigger_backup_by_deleting_job(
        &self,
        object: &Value,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<String, JobError> {
        let earlier_jobs = self.job_client.list_jobs_owned_by(object).await?;
        for job in &earlier_jobs {
            if JobOutcome::from_job(job).is_none() {
                // This Job may have started before the last commit, so a new one is still needed.
                let ended = self
                    .job_client
                    .wait_for_job_success(metadata_field(job, "name"), report_progress)
                    .await;
                if let Err(JobError::Api(denied)) = ended {
                    return Err(denied.into());
                }
            }
            self.delete(ResourceKind::Jobs, job).await?;
        }

        self.job_client
            .wait_for_new_job(self.backup_resource_kind, object, &earlier_jobs)
            .await
    }

    async fn request_on_demand_backup(
        &self,
        api: &Api,
        object: &Value,
    ) -> Result<Value, ChangeFailure> {
        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": metadata_field(object, "uid")},
            {"op": "add", "path": "/spec/schedule/onDemand", "value": self.timestamp_digits},
        ]);
        apply_json_patch(
            api,
            self.backup_resource_kind,
            self.job_client.namespace,
            self.backup_request.name,
            &operations,
        )
        .await
    }

    /// Whether the installed CRD has the field `spec.schedule.onDemand`. This is tested by setting
    /// the field in a dry run: the API server drops fields that it does not know.
    async fn supports_on_demand(&self, object: &Value) -> bool {
        let api = self.job_client.api.dry_run();
        let patched = self.request_on_demand_backup(&api, object).await;
        patched
            .is_ok_and(|patched| patched["spec"]["schedule"]["onDemand"] == self.timestamp_digits)
    }

    async fn start_on_demand_backup(&self, object: &Value) -> Result<String, JobError> {
        let earlier_jobs = self.job_client.list_jobs_owned_by(object).await?;
        self.request_on_demand_backup(self.job_client.api, object)
            .await?;
        self.job_client
            .wait_for_new_job(self.backup_resource_kind, object, &earlier_jobs)
            .await
    }

    /// Takes a backup by creating a temporary copy of the backup object, without its schedule.
    /// Afterwards the copy is deleted, together with its Job and its staging PVC.
    async fn back_up_via_temporary_object(
        &self,
        object: &Value,
        report_progress: &mut impl FnMut(&str),
    ) -> Result<Option<String>, JobError> {
        self.delete_leftover_temporary_objects().await?;
        let (copy, claim) = build_temporary_copy_and_pvc(object, self.timestamp_digits);
        if let Some(claim) = claim
            && self
                .job_client
                .find_object(ResourceKind::Claims, self.backup_request.name)
                .await?
                .is_none()
        {
            self.create(ResourceKind::Claims, &claim).await?;
        }

        let copy = self.create(self.backup_resource_kind, &copy).await?;

        let result = if object["spec"]["storage"]["volumeSnapshot"].is_null() {
            match self
                .job_client
                .wait_for_new_job(self.backup_resource_kind, &copy, &[])
                .await
            {
                Ok(job) => self.await_job(job, report_progress).await.map(Some),
                Err(error) => Err(error),
            }
        } else {
            self.await_snapshot(&copy).await.map(|()| None)
        };

        if result.is_ok()
            && let Err(denied) = self.annotate_last_successful_backup(&copy).await
        {
            report_progress(&format!("`status` will not show this backup: {denied}"));
        }
        // After a failed request the backup may still be running.
        if !matches!(result, Err(JobError::Api(_)))
            && let Err(denied) = self.delete_temporary_object(&copy).await
        {
            let name = metadata_field(&copy, "name");
            report_progress(&format!(
                "the temporary copy {name} was not deleted: {denied}"
            ));
        }
        result
    }

    async fn annotate_last_successful_backup(&self, copy: &Value) -> Result<Value, ChangeFailure> {
        let JobClient { api, namespace, .. } = self.job_client;
        let started_at = metadata_field(copy, "creationTimestamp");
        let change =
            json!({"metadata": {"annotations": {TEMPORARY_COPY_SUCCESS_ANNOTATION: started_at}}});
        apply_merge_patch(
            api,
            self.backup_resource_kind,
            namespace,
            self.backup_request.name,
            &change,
        )
        .await
    }

    /// Deletes temporary copies of the backup object that have finished, and that an interrupted
    /// command left behind.
    async fn delete_leftover_temporary_objects(&self) -> Result<(), ChangeFailure> {
        let JobClient { api, namespace, .. } = self.job_client;
        let selector = format!("{ORIGINAL_OBJECT_LABEL}={}", self.backup_request.name);
        for copy in
            read_labelled_objects(api, self.backup_resource_kind, namespace, &selector).await?
        {
            if copy["status"]["conditions"][0]["status"] == "True" {
                self.delete_temporary_object(&copy).await?;
            }
        }
        Ok(())
    }

    /// Deletes a temporary copy of the backup object. The copy's VolumeSnapshots are relabelled as
    /// belonging to the original object, so that its retention policy applies to them.
    async fn delete_temporary_object(&self, copy: &Value) -> Result<(), ChangeFailure> {
        let JobClient { api, namespace, .. } = self.job_client;
        if !copy["spec"]["storage"]["volumeSnapshot"].is_null() {
            let selector = format!("{SNAPSHOT_OWNER_LABEL}={}", metadata_field(copy, "name"));
            let relabel =
                json!({"metadata": {"labels": {SNAPSHOT_OWNER_LABEL: self.backup_request.name}}});
            let snapshots =
                read_labelled_objects(api, ResourceKind::VolumeSnapshots, namespace, &selector);
            let snapshots = snapshots.await?;
            // Without its snapshot, the copy would take another one.
            self.delete(self.backup_resource_kind, copy).await?;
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

        self.delete(self.backup_resource_kind, copy).await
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
                NamespaceScope::Namespace(self.job_client.namespace),
            )
            .await;
            let listed = listed.as_result().map_err(|why| match why {
                Why::Forbidden(permission) => ChangeFailure::Forbidden(permission.clone()),
                why => ChangeFailure::NotRun(why.to_string()),
            })?;
            let mut backups = listed.values().flatten().map(|(_, backup)| backup);
            let backup = backups.find(|backup| backup.name == name);
            let backup = backup.ok_or_else(|| JobError::Deleted(name.to_owned()))?;

            if let Some((_, why)) = backup.last_failure_time_and_reason() {
                return Err(JobError::SnapshotFailed(why));
            }
            if backup.last_success().is_some() {
                return Ok(());
            }
            if backup.last_scheduled_at.is_none() && started_at.elapsed() > JOB_START_TIMEOUT {
                return Err(self
                    .job_client
                    .explain_not_started(self.backup_resource_kind, copy)
                    .await);
            }

            sleep(self.job_client.poll_interval).await;
        }
    }
}
