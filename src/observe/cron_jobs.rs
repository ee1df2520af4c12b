//! CronJobs that back up a cluster. Those of other tools are recognized by their text: a script in
//! a ConfigMap or an image is not read.

use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;

use crate::api::Api;
use crate::api::writes::{ResourceKind, read_all_objects, read_labelled_objects};
use crate::model::backup::{BackupCreationMethod, LastBackup};
use crate::model::fact::{Fact, Why};
use crate::model::names::Target;
use crate::model::schedule::{
    BINLOG_COPY_JOB_ANNOTATION, BackupCronJob, CLUSTER_LABEL, STORAGE_ANNOTATION,
};
use crate::model::snapshot::Snapshot;

/// Lists the CronJobs that back up a cluster. CronJobs of mariadb-operator are omitted, because
/// they are reported through its `Backup` objects.
pub async fn list_backup_cron_jobs(api: &Api, snapshot: &Snapshot) -> Fact<Vec<BackupCronJob>> {
    let services = snapshot
        .objects
        .services
        .as_result()
        .into_iter()
        .flatten()
        .map(|service| service.name.clone());
    let pods = snapshot
        .objects
        .stateful_set
        .desired_ordinals()
        .map(|ordinal| snapshot.pod_name(ordinal));
    let names: Vec<String> = services
        .chain(pods)
        .chain([snapshot.target.name.clone()])
        .collect();

    let found = read_all_objects(api, ResourceKind::CronJobs, &snapshot.target.namespace)
        .await
        .map_err(Why::from);
    found
        .map(|all| {
            let backs_up_cluster =
                |object: &&Value| match object["metadata"]["labels"].get(CLUSTER_LABEL) {
                    Some(cluster) => *cluster == *snapshot.target.name,
                    None => looks_like_backup_of(object, &names),
                };
            all.iter()
                .filter(backs_up_cluster)
                .filter_map(parse_cron_job)
                .collect()
        })
        .into()
}

/// Returns the latest successful backup made by the CronJobs that `backup schedule` created.
/// Returns `None` if there is none, or if the CronJobs cannot be read; `backup show` reports that
/// error.
pub async fn read_last_scheduled_backup(
    api: &Api,
    target: &Target,
    limit: Duration,
) -> Option<Box<LastBackup>> {
    let selector = format!("{CLUSTER_LABEL}={}", target.name);
    let found = read_labelled_objects(api, ResourceKind::CronJobs, &target.namespace, &selector);
    let found = timeout(limit, found).await.ok()?;
    let cron_jobs = found.ok()?.into_iter().filter_map(|it| parse_cron_job(&it));

    let backups = cron_jobs
        .filter(|it| !it.copies_binlogs)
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
    backups.max_by_key(|backup| backup.as_of).map(Box::new)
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

fn parse_cron_job(object: &Value) -> Option<BackupCronJob> {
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
        last_scheduled_at: time("/status/lastScheduleTime"),
        last_success_at: time("/status/lastSuccessfulTime"),
        storage_location: storage.or_else(|| claim.map(|claim| format!("pvc/{claim}"))),
        copies_binlogs: annotations[BINLOG_COPY_JOB_ANNOTATION] == "true",
    })
}
