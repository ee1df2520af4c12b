//! Backups that mariadb-operator makes: started now, as one of its objects describes them.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::api::Api;
use crate::api::objects::{Scope, list_backup_runs, list_backups};
use crate::api::writes::{Denied, Resource, create, delete, read};
use crate::model::fact::{Fact, Why};
use crate::model::names::Target;
use crate::model::operator::{ApiGroup, BackupKind, BackupRun, RunEnd};

/// How long the operator may take to begin.
const BEGINS: Duration = Duration::from_secs(60);

/// An object of mariadb-operator that describes a backup.
pub struct Description<'a> {
    pub api: &'a Api,
    pub group: ApiGroup,
    pub kind: BackupKind,
    pub target: &'a Target,
    pub name: &'a str,
}

impl Description<'_> {
    const fn resource(&self) -> Resource {
        Resource::Backups(self.group, self.kind)
    }

    fn words(&self) -> String {
        format!("{} {}", self.kind.name(), self.name)
    }

    /// Makes one backup, and returns the name of its Job: a snapshot has none. `stamp`: makes that name unique.
    ///
    /// # Errors
    /// It was not begun, or it failed.
    pub async fn run(
        &self,
        stamp: &str,
        check: Duration,
        mut told: impl FnMut(&str),
    ) -> Result<Option<String>, Why> {
        let (api, namespace) = (self.api, self.target.namespace.as_str());
        let object = read(api, self.resource(), namespace, self.name)
            .await
            .map_err(|denied| match denied {
                Denied::Gone => Why::Failed(format!(
                    "there is no {} in namespace {namespace}",
                    self.words()
                )),
                denied => denied.into(),
            })?;
        if object["spec"]["mariaDbRef"]["name"] != self.target.name.as_str() {
            let other = object["spec"]["mariaDbRef"]["name"]
                .as_str()
                .unwrap_or("another cluster");
            return Err(Why::Failed(format!(
                "{} is for {other}, and not for {}",
                self.words(),
                self.target.name
            )));
        }
        let name = format!("{}-{stamp}", self.name);
        // The operator gives a scheduled dump to a CronJob. Physical backups it schedules itself.
        if self.kind == BackupKind::Logical && !object["spec"]["schedule"].is_null() {
            let cron = read(api, Resource::CronJobs, namespace, self.name).await?;
            create(api, Resource::Jobs, namespace, &job(&cron, &name), false).await?;
            return self.ended(&name, None, check, &mut told).await.map(Some);
        }
        let copy = self.copy(&object, &name).await?;
        let made = create(api, self.resource(), namespace, &copy, false).await?;
        if !object["spec"]["storage"]["volumeSnapshot"].is_null() {
            return self
                .snapshot_ended(&name, made["metadata"]["uid"].as_str(), check)
                .await
                .map(|()| None);
        }
        self.ended(&name, made["metadata"]["uid"].as_str(), check, &mut told)
            .await
            .map(Some)
    }

    /// The same backup without a schedule, on the same volume.
    async fn copy(&self, object: &Value, name: &str) -> Result<Value, Why> {
        let mut spec = object["spec"].clone();
        if let Some(spec) = spec.as_object_mut() {
            spec.remove("schedule");
        }
        // A PVC that the operator creates has the name of the object.
        let claim = &object["spec"]["storage"]["persistentVolumeClaim"];
        if !claim.is_null() {
            match read(
                self.api,
                Resource::Claims,
                &self.target.namespace,
                self.name,
            )
            .await
            {
                Ok(_) => {
                    spec["storage"] =
                        json!({"volume": {"persistentVolumeClaim": {"claimName": self.name}}});
                }
                Err(Denied::Gone) => {}
                Err(denied) => return Err(denied.into()),
            }
        }
        Ok(json!({
            "apiVersion": object["apiVersion"], "kind": object["kind"],
            "metadata": {"name": name, "labels": {"app.kubernetes.io/managed-by": "kubectl-mariadb"}}, "spec": spec,
        }))
    }

    /// Waits for the end of the Job. `uid`: of the object that was created for it.
    async fn ended(
        &self,
        name: &str,
        uid: Option<&str>,
        check: Duration,
        told: &mut impl FnMut(&str),
    ) -> Result<String, Why> {
        let (began, mut running, mut failed) = (Instant::now(), None, 0);
        loop {
            match self.run_of(name).await? {
                Some(BackupRun {
                    job,
                    end: RunEnd::Succeeded { .. },
                    ..
                }) => return Ok(job),
                Some(BackupRun {
                    job,
                    end: RunEnd::Failed { why, .. },
                    ..
                }) => {
                    return Err(Why::Failed(format!("the Job {job} failed: {why}")));
                }
                Some(BackupRun { job, .. }) => {
                    if running.replace(job.clone()).is_none() {
                        told(&format!("the Job {job} is running"));
                    }
                    let found = read(self.api, Resource::Jobs, &self.target.namespace, &job)
                        .await
                        .unwrap_or_default();
                    let attempts = found["status"]["failed"].as_u64().unwrap_or_default();
                    if attempts > failed {
                        failed = attempts;
                        told(&format!(
                            "attempt {attempts} failed, and Kubernetes repeats it; its output: `kubectl logs job/{job} --all-containers`"
                        ));
                    }
                }
                None if running.is_some() => {
                    return Err(Why::Failed(format!("the Job of {name} was deleted")));
                }
                None if began.elapsed() > BEGINS => return Err(self.not_begun(name, uid).await),
                None => {}
            }
            sleep(check).await;
        }
    }

    /// Only the condition of the object shows how a snapshot ends.
    async fn snapshot_ended(
        &self,
        name: &str,
        uid: Option<&str>,
        check: Duration,
    ) -> Result<(), Why> {
        let began = Instant::now();
        loop {
            let found = list_backups(
                self.api,
                self.group,
                self.kind,
                Scope::Namespace(&self.target.namespace),
            )
            .await;
            let mut all = found
                .known()
                .map_err(Clone::clone)?
                .values()
                .flatten()
                .map(|(_, backup)| backup);
            let backup = all
                .find(|backup| backup.name == name)
                .ok_or_else(|| Why::Failed(format!("{name} was deleted")))?;
            match backup.last_failure() {
                Some((_, why)) => return Err(Why::Failed(why)),
                None if backup.last_success().is_some() => return Ok(()),
                None if backup.last_scheduled.is_none() && began.elapsed() > BEGINS => {
                    return Err(self.not_begun(name, uid).await);
                }
                None => sleep(check).await,
            }
        }
    }

    async fn run_of(&self, name: &str) -> Result<Option<BackupRun>, Why> {
        let runs = match list_backup_runs(self.api, Scope::Namespace(&self.target.namespace)).await
        {
            Fact::Known(runs) => runs,
            Fact::Unknown(why) => return Err(why),
        };
        let is_its = |run: &BackupRun| {
            run.job == name
                || run
                    .job
                    .strip_prefix(name)
                    .is_some_and(|rest| rest.starts_with('-'))
        };
        Ok(runs
            .into_values()
            .flatten()
            .map(|(_, run)| run)
            .find(is_its))
    }

    /// The reason of the operator. What it has not begun must not begin later.
    async fn not_begun(&self, name: &str, uid: Option<&str>) -> Why {
        let namespace = &self.target.namespace;
        let object = read(self.api, self.resource(), namespace, name)
            .await
            .unwrap_or_default();
        let conditions = object["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        let says = conditions
            .filter_map(|condition| condition["message"].as_str())
            .next_back()
            .unwrap_or("it gives no reason");
        if let Some(uid) = uid {
            let _ = delete(self.api, self.resource(), namespace, name, uid, false).await;
        }
        Why::Failed(format!(
            "mariadb-operator has not begun it within {} s: {says}",
            BEGINS.as_secs()
        ))
    }
}

/// A Job as the CronJob would create it, like `kubectl create job --from`.
fn job(cron: &Value, name: &str) -> Value {
    let template = &cron["spec"]["jobTemplate"];
    let mut metadata =
        json!({"name": name, "annotations": {"cronjob.kubernetes.io/instantiate": "manual"}});
    for field in ["labels", "annotations"] {
        for (key, value) in template["metadata"][field]
            .as_object()
            .into_iter()
            .flatten()
        {
            metadata[field][key] = value.clone();
        }
    }
    let owner = &cron["metadata"];
    metadata["ownerReferences"] = json!([
        {"apiVersion": "batch/v1", "kind": "CronJob", "name": owner["name"], "uid": owner["uid"], "controller": true}
    ]);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]})
}
