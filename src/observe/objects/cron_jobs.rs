//! CronJobs that back up a cluster. Those of other tools are recognized by their text: a script in
//! a ConfigMap or an image is not read.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tokio::time::timeout;

use api::Api;
use api::writes::{ResourceKind, read_all_objects, read_labelled_objects};
use model::backup::{BackupCreationMethod, LastBackup};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::job::{JobOutcome, is_owned_by};
use model::names::secret_key::SecretKey;
use model::schedules::{
    BackupCronJob, CLUSTER_LABEL, InstalledSchedule, KIND_LABEL, SCHEDULE_LABEL,
    SCRIPT_DIGEST_ANNOTATION, STORAGE_ANNOTATION, ScheduledWork,
};

use super::jobs::add_last_errors;

/// What the Jobs have reported is an extra, and must not use up the time of the list.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(1);

/// Lists the CronJobs that back up a cluster. CronJobs of mariadb-operator are omitted, because
/// they are reported through its `Backup` objects.
pub async fn list_backup_cron_jobs(api: &Api, snapshot: &Snapshot) -> Fact<Vec<BackupCronJob>> {
    let services = snapshot
        .objects
        .services
        .known_items()
        .map(|service| service.name.clone());
    let sets = snapshot.workloads().map(|set| set.name.clone());
    let pods = snapshot
        .workloads()
        .flat_map(|set| (set.desired_ordinals()).map(|ordinal| ordinal.name()));
    let names: Vec<String> = services.chain(pods).chain(sets).collect();

    let namespace = &snapshot.target.namespace;
    let found = read_all_objects(api, ResourceKind::CronJobs, namespace)
        .await
        .map_err(Why::from);
    let has_schedule = found
        .iter()
        .flatten()
        .any(|object| is_scheduled_for(object, snapshot) == Some(true));
    // The permission is optional: the status of a CronJob covers the Jobs that it starts itself.
    let jobs = if has_schedule {
        read_labelled_objects(api, ResourceKind::Jobs, namespace, CLUSTER_LABEL)
            .await
            .unwrap_or_default()
    } else {
        Vec::new()
    };

    let mut found = found.map(|all| {
        let backs_up_cluster = |object: &&Value| {
            is_scheduled_for(object, snapshot)
                .unwrap_or_else(|| looks_like_backup_of(object, &names))
        };
        all.iter()
            .filter(backs_up_cluster)
            .filter_map(|object| parse_cron_job(object, &jobs))
            .collect::<Vec<_>>()
    });
    if let Ok(cron_jobs) = &mut found {
        Box::pin(add_last_errors(api, snapshot, cron_jobs, DETAILS_TIMEOUT)).await;
        if has_schedule {
            Box::pin(add_last_reports(api, namespace, cron_jobs)).await;
        }
    }
    found.into()
}

/// Adds what the last successful Job of each CronJob has left in the status of its pod.
async fn add_last_reports(api: &Api, namespace: &str, cron_jobs: &mut [BackupCronJob]) {
    let listing = read_labelled_objects(api, ResourceKind::Pods, namespace, SCHEDULE_LABEL);
    let Ok(Ok(pods)) = timeout(DETAILS_TIMEOUT, listing).await else {
        return;
    };
    for cron_job in cron_jobs {
        let reports = pods.iter().filter_map(|pod| {
            let schedule = &cron_job.installed.as_ref()?.name;
            let is_own = pod["metadata"]["labels"][SCHEDULE_LABEL] == **schedule
                && pod["spec"]["containers"][0]["command"][2] == cron_job.work.script_argument();
            let end = &pod["status"]["containerStatuses"][0]["state"]["terminated"];
            let report = (end["finishedAt"].as_str()?, end["message"].as_str()?);
            is_own.then_some(report)
        });
        cron_job.last_report = reports.max().map(|(_, message)| message.to_owned());
    }
}

/// The CronJobs that `backup schedule` created in a namespace.
pub struct ScheduleCronJobs(Vec<Value>);

impl ScheduleCronJobs {
    /// The list is empty if the CronJobs cannot be read; `backup show` reports that error.
    pub async fn list(api: &Api, namespace: &str, limit: Duration) -> Self {
        let found = read_labelled_objects(api, ResourceKind::CronJobs, namespace, CLUSTER_LABEL);
        let found = timeout(limit, found).await.ok().and_then(Result::ok);
        Self(found.unwrap_or_default())
    }

    /// Adds the latest successful backup and restore test of the cluster.
    pub fn add_to_snapshot(&self, snapshot: &mut Snapshot) {
        snapshot.objects.last_scheduled_backup = self.last_backup(snapshot).map(Box::new);
        let cron_jobs = self.of_cluster(snapshot, &[]).into_iter();
        let tests = cron_jobs.filter(|job| job.work == ScheduledWork::RestoreTest);
        snapshot.objects.last_scheduled_test_at = tests.filter_map(|job| job.last_success_at).max();
    }

    /// Also adds the state of each schedule.
    pub async fn add_with_states(&self, api: &Api, snapshot: &mut Snapshot, limit: Duration) {
        self.add_to_snapshot(snapshot);
        if !self.of_cluster(snapshot, &[]).is_empty() {
            let listing = read_labelled_objects(
                api,
                ResourceKind::Jobs,
                &snapshot.target.namespace,
                CLUSTER_LABEL,
            );
            // The status of a CronJob covers the Jobs that it starts itself.
            let jobs = timeout(limit, listing).await.ok().and_then(Result::ok);
            let mut schedules = self.of_cluster(snapshot, &jobs.unwrap_or_default());
            Box::pin(add_last_errors(api, snapshot, &mut schedules, limit)).await;
            snapshot.objects.schedules = schedules;
        }
    }

    pub fn of_cluster(&self, snapshot: &Snapshot, jobs: &[Value]) -> Vec<BackupCronJob> {
        let own = self
            .0
            .iter()
            .filter(|it| is_scheduled_for(it, snapshot) == Some(true));
        own.filter_map(|it| parse_cron_job(it, jobs)).collect()
    }

    fn last_backup(&self, snapshot: &Snapshot) -> Option<LastBackup> {
        let backups = self
            .of_cluster(snapshot, &[])
            .into_iter()
            .filter(|it| it.makes_backups())
            .filter_map(|cron_job| {
                Some(LastBackup {
                    location: format!("cronjob/{}", cron_job.name),
                    local_host: None,
                    method: BackupCreationMethod::Logical,
                    as_of: cron_job.last_success_at?,
                    size_bytes: None,
                    description: None,
                })
            });
        backups.max_by_key(|backup| backup.as_of)
    }
}

/// Whether `backup schedule` created the CronJob for this cluster. `None`: another tool created it.
pub(crate) fn is_scheduled_for(object: &Value, snapshot: &Snapshot) -> Option<bool> {
    let name = object["metadata"]["labels"].get(CLUSTER_LABEL)?;
    let kind = object["metadata"]["labels"][KIND_LABEL].as_str();
    Some(
        snapshot.workloads().any(|set| {
            kind == set.recorded_kind() && (*name == set.name || *name == set.object_name)
        }),
    )
}

fn pod_spec(cron_job: &Value) -> &Value {
    &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
}

/// Whether a CronJob created by another tool appears to back up the cluster. `names` lists the
/// names of the cluster, its Services and its pods.
fn looks_like_backup_of(object: &Value, names: &[String]) -> bool {
    let pod = pod_spec(object);
    let text = format!("{} {pod}", object["metadata"]["name"]);
    let is_backup = ["backup", "dump"].iter().any(|word| text.contains(word))
        && ["maria", "mysql"].iter().any(|word| text.contains(word));

    let containers = ["containers", "initContainers"]
        .iter()
        .flat_map(|field| pod[field].as_array())
        .flatten();
    let arguments: String = containers
        .flat_map(|container| ["command", "args", "env"].map(|field| container[field].to_string()))
        .collect();
    let mut words =
        arguments.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    let mentions_cluster = words.any(|word| {
        names
            .iter()
            .any(|name| name == word.trim_start_matches("-h"))
    });

    is_backup && mentions_cluster && object["metadata"]["ownerReferences"][0]["kind"] != "Backup"
}

fn start_of_last_failed_job(cron_job: &Value, jobs: &[Value]) -> Option<Timestamp> {
    jobs.iter()
        .filter(|job| is_owned_by(job, cron_job))
        .filter(|job| matches!(JobOutcome::from_job(job), Some(JobOutcome::Failed(_))))
        .filter_map(|job| job["metadata"]["creationTimestamp"].as_str()?.parse().ok())
        .max()
}

fn parse_cron_job(object: &Value, jobs: &[Value]) -> Option<BackupCronJob> {
    let annotations = &object["metadata"]["annotations"];
    let time = |path: &str| object.pointer(path)?.as_str()?.parse().ok();
    let claim = pod_spec(object)["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .find_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    let storage = annotations[STORAGE_ANNOTATION].as_str().map(str::to_owned);

    Some(BackupCronJob {
        name: object["metadata"]["name"].as_str()?.to_owned(),
        cron: object["spec"]["schedule"].as_str()?.to_owned(),
        is_suspended: object["spec"]["suspend"] == true,
        is_running: !object["status"]["active"][0].is_null(),
        created_at: time("/metadata/creationTimestamp"),
        last_scheduled_at: start_of_last_failed_job(object, jobs)
            .max(time("/status/lastScheduleTime")),
        last_success_at: time("/status/lastSuccessfulTime"),
        last_error: None,
        storage_location: storage.or_else(|| claim.map(|claim| format!("pvc/{claim}"))),
        work: ScheduledWork::of(object),
        last_report: None,
        installed: parse_installed_schedule(object),
    })
}

/// The login as `read_login` of `backup.sh` finds it.
fn parse_login(container: &Value) -> Option<(String, SecretKey)> {
    let find = |names: &[&str]| {
        let variables = container["env"].as_array()?;
        names
            .iter()
            .find_map(|name| variables.iter().rfind(|variable| variable["name"] == *name))
    };
    let (user, password) = if find(&["APPLICATION_ACCOUNT"]).is_some() {
        (
            Some(find(&["MARIADB_USER", "MYSQL_USER"])?),
            find(&["MARIADB_PASSWORD", "MYSQL_PASSWORD"]),
        )
    } else {
        (
            find(&["MARIADB_ROOT_USER", "MARIADB_MASTER_ROOT_USER"]),
            find(&[
                "MARIADB_ROOT_PASSWORD",
                "MYSQL_ROOT_PASSWORD",
                "MARIADB_MASTER_ROOT_PASSWORD",
            ]),
        )
    };
    let user = user.map_or(Some("root"), |variable| variable["value"].as_str())?;
    let reference = &password?["valueFrom"]["secretKeyRef"];
    let secret = SecretKey {
        name: reference["name"].as_str()?.to_owned(),
        key: reference["key"].as_str()?.to_owned(),
    };
    Some((user.replace("$$", "$"), secret))
}

fn parse_installed_schedule(object: &Value) -> Option<InstalledSchedule> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let metadata = &object["metadata"];
    let container = &pod_spec(object)["containers"][0];
    let variables = container["env"].as_array()?.iter();
    Some(InstalledSchedule {
        name: text(&metadata["labels"][SCHEDULE_LABEL])?,
        cluster: text(&metadata["labels"][CLUSTER_LABEL])?,
        image: text(&container["image"])?,
        pod_metadata: object["spec"]["jobTemplate"]["spec"]["template"]["metadata"].clone(),
        script_digest: text(&metadata["annotations"][SCRIPT_DIGEST_ANNOTATION]),
        login: parse_login(container),
        variables: variables
            .filter_map(|it| text(&it["name"]).zip(text(&it["value"])))
            .collect(),
    })
}

#[cfg(test)]
mod tests;
