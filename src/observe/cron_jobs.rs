//! CronJobs that back up a cluster. They are recognized by their text: a script in a ConfigMap or an image is not read.

use serde_json::Value;

use crate::api::Api;
use crate::api::writes::{Resource, read_all};
use crate::model::fact::{Fact, Why};
use crate::model::schedule::BackupCronJob;
use crate::model::snapshot::Snapshot;

/// Without those of mariadb-operator, which its own objects describe.
pub async fn backup_cron_jobs(api: &Api, seen: &Snapshot) -> Fact<Vec<BackupCronJob>> {
    let services = seen
        .objects
        .services
        .known()
        .into_iter()
        .flatten()
        .map(|service| service.name.clone());
    let pods = seen
        .objects
        .stateful_set
        .wanted()
        .map(|ordinal| seen.pod_name(ordinal));
    let names: Vec<String> = services
        .chain(pods)
        .chain([seen.target.name.clone()])
        .collect();
    let found = read_all(api, Resource::CronJobs, &seen.target.namespace)
        .await
        .map_err(Why::from);
    found
        .map(|all| {
            all.iter()
                .filter_map(|object| of_cluster(object, &names))
                .collect()
        })
        .into()
}

/// `names`: of the cluster, its Services and its pods.
fn of_cluster(object: &Value, names: &[String]) -> Option<BackupCronJob> {
    let (name, pod) = (
        object["metadata"]["name"].as_str()?,
        &object["spec"]["jobTemplate"]["spec"]["template"]["spec"],
    );
    let text = format!("{name} {pod}");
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
    let names_it = words.any(|word| {
        names
            .iter()
            .any(|name| name == word.trim_start_matches("-h"))
    });
    if !is_backup || !names_it || object["metadata"]["ownerReferences"][0]["kind"] == "Backup" {
        return None;
    }
    let time = |path: &str| object.pointer(path)?.as_str()?.parse().ok();
    let claim = pod["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .find_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    Some(BackupCronJob {
        name: name.to_owned(),
        cron: object["spec"]["schedule"].as_str()?.to_owned(),
        suspended: object["spec"]["suspend"] == true,
        running: !object["status"]["active"][0].is_null(),
        created: time("/metadata/creationTimestamp"),
        last_scheduled: time("/status/lastScheduleTime"),
        last_success: time("/status/lastSuccessfulTime"),
        storage: claim.map(|claim| format!("pvc/{claim}")),
    })
}
