//! The parts of a schedule that follow the plugin and the cluster: its script, its image and its
//! list of servers.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};
use std::collections::BTreeMap;

use model::cluster::applications::pods::claim_names;
use model::cluster::journal_summary::journal_name;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::schedules::{BackupCronJob, SCRIPT_DIGEST_ANNOTATION};
use sql::statement::session::SESSION_SETUP_SQL;

use super::address::{DEFAULT_SQL_PORT, ServerAddresses};
use super::objects::{copy_fields, job_variable, literal_env_variable, object_metadata};
use super::plan::{SchedulePlan, is_object_of_schedule, plan_changes};
use super::pool_room::{POOL_ROOM_VARIABLE, changed_pool_room};
use super::request::{ScheduleError, ScheduleName};
use super::scripts::{script_digest, script_files, script_items};
use crate::manager::managed_users;
use crate::manifests::helper::admission::{adapt_job, add_metadata, has_chosen_metadata};
use crate::manifests::helper::variables::array_items;
use crate::manifests::helper::{place_with_other_pvc_users, remove_disk_limit};
use crate::report::finding::Finding;
use crate::report::rules::audit::SCHEDULE_OUTDATED;

const OPERATIONS_VOLUME: &str = "backup-operations";
const INCOMPLETE_BACKUP_EXIT_CODE: u8 = 3;

/// The variables that only the scripts of earlier releases read.
const OBSOLETE_VARIABLES: [&str; 3] = ["SERVICE", "FIRST_ORDINAL", "REPLICAS"];

/// A schedule that `--refresh` would change.
#[derive(Debug)]
pub struct OutdatedSchedule {
    pub name: String,
    pub cluster: String,
    pub parts: Vec<&'static str>,
    /// The arguments of the plugin that refresh it.
    pub refresh_command: String,
}

impl OutdatedSchedule {
    /// The schedules that no longer fit the cluster. One that only has an older script still does.
    pub fn find_misfits(jobs: &[BackupCronJob], snapshot: &Snapshot) -> Vec<Self> {
        let outdated = jobs
            .iter()
            .filter_map(|it| Self::find(it, snapshot))
            .filter(|it| it.parts != ["script"]);
        BTreeMap::from_iter(outdated.map(|it| (it.name.clone(), it)))
            .into_values()
            .collect()
    }

    pub fn to_finding(&self) -> Finding {
        Finding::new(
            &SCHEDULE_OUTDATED,
            format!("the backup schedule {} is outdated", self.name),
        )
        .with_evidence("outdated", self.parts.join(", "))
        .suggest_plugin_command(&self.refresh_command)
    }

    /// Returns `None` if the CronJob is up to date, suspended, or that of another tool.
    #[must_use]
    pub fn find(job: &BackupCronJob, snapshot: &Snapshot) -> Option<Self> {
        let installed = job.installed.as_ref().filter(|_| !job.is_suspended)?;
        let set = snapshot
            .workloads()
            .find(|set| set.name == installed.cluster)?;

        let can_compare_servers =
            snapshot.objects.services.as_result().is_ok() && !snapshot.is_scaled_to_zero();
        let differs = |(name, value): &(&str, String)| {
            installed.variables.get(*name).map_or("", String::as_str) != value
        };
        let port = parse_port(installed.variables.get("SQL_PORT").map(String::as_str));
        let addresses = ServerAddresses::find(snapshot, &installed.name.parse().ok()?, port);
        let has_other_servers = can_compare_servers
            && addresses.is_ok_and(|wanted| wanted.variables.iter().any(differs));
        let pool_room = installed
            .variables
            .get(POOL_ROOM_VARIABLE)
            .map(String::as_str);
        let parts: Vec<&str> = [
            ("script", installed.script_digest != Some(script_digest())),
            ("image", installed.image != set.pod_layout.image),
            ("list of servers", has_other_servers),
            (
                "memory limit",
                changed_pool_room(pool_room, snapshot).is_some(),
            ),
            (
                "labels or annotations",
                !has_chosen_metadata(&installed.pod_metadata, set),
            ),
        ]
        .into_iter()
        .filter_map(|(part, is_outdated)| is_outdated.then_some(part))
        .collect();

        (!parts.is_empty()).then(|| Self {
            name: installed.name.clone(),
            cluster: installed.cluster.clone(),
            parts,
            refresh_command: format!(
                "backup schedule {} --name {} --refresh",
                set.name, installed.name
            ),
        })
    }
}

/// Plans the refresh of the `existing` objects of a schedule. All other settings stay, also those
/// that a user has edited.
///
/// # Errors
/// If the schedule has no CronJob, or its Jobs could not reach the servers.
pub fn plan_refresh(
    name: &ScheduleName,
    snapshot: &Snapshot,
    existing: &[Value],
) -> Result<SchedulePlan, ScheduleError> {
    let target = &snapshot.target;
    let own_objects = || {
        existing
            .iter()
            .filter(|it| is_object_of_schedule(it, name, target))
    };
    if own_objects().any(|it| it["kind"] == "Backup" || it["kind"] == "PhysicalBackup") {
        return Err(ScheduleError::RefreshWithOperator);
    }

    let port = parse_port(own_objects().find_map(|it| job_variable(it, "SQL_PORT")));
    let addresses = ServerAddresses::find(snapshot, name, port)?;
    let mut wanted = Vec::new();
    for cron_job in own_objects().filter(|it| it["kind"] == "CronJob") {
        let mut manifest = json!({"metadata": {}});
        copy_fields(cron_job, &mut manifest, &["apiVersion", "kind", "spec"]);
        copy_fields(
            &cron_job["metadata"],
            &mut manifest["metadata"],
            &["name", "namespace", "labels", "annotations"],
        );
        if let Some(annotations) = manifest["metadata"]["annotations"].as_object_mut() {
            annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        }
        refresh_cron_job(&mut manifest, snapshot, &addresses);
        wanted.push(manifest);
    }
    if wanted.is_empty() {
        return Err(ScheduleError::NoSchedule {
            cluster: target.name.clone(),
            name: name.to_string(),
        });
    }
    // The script comes first: the digest on a CronJob says that it has been written.
    let required = [script_config_map(name, snapshot)]
        .into_iter()
        .chain(addresses.own_service);
    let wanted: Vec<Value> = required.chain(wanted).collect();

    Ok(SchedulePlan {
        changes: plan_changes(name, target, existing, &wanted)?,
        refreshed_objects: wanted,
        ..SchedulePlan::default()
    })
}

pub(super) fn script_config_map(name: &ScheduleName, snapshot: &Snapshot) -> Value {
    json!(ConfigMap {
        metadata: object_metadata(name.as_str(), name, &snapshot.target),
        data: Some(
            script_files()
                .map(|(file, text)| (file.into(), text.into()))
                .collect()
        ),
        ..Default::default()
    })
}

/// Writes the image, the servers, and what the script requires into the manifest of a CronJob.
pub(super) fn refresh_cron_job(
    cron_job: &mut Value,
    snapshot: &Snapshot,
    addresses: &ServerAddresses,
) {
    cron_job["metadata"]["annotations"][SCRIPT_DIGEST_ANNOTATION] = json!(script_digest());
    let pool_room = changed_pool_room(job_variable(cron_job, POOL_ROOM_VARIABLE), snapshot);

    let set = Some(snapshot.target_workload());
    add_metadata(&mut cron_job["metadata"], set);
    adapt_job(&mut cron_job["spec"]["jobTemplate"], set);
    let job = &mut cron_job["spec"]["jobTemplate"]["spec"];
    if job.get("podFailurePolicy").is_none() && job["template"]["spec"]["restartPolicy"] == "Never"
    {
        // Another attempt would store the same incomplete backup again.
        let exit_codes = json!({"operator": "In", "values": [INCOMPLETE_BACKUP_EXIT_CODE]});
        job["podFailurePolicy"] =
            json!({"rules": [{"action": "FailJob", "onExitCodes": exit_codes}]});
    }

    let claim = claim_names(&job["template"]).next();
    if let Some(claim) = claim.map(str::to_owned) {
        place_with_other_pvc_users(&mut job["template"], &claim);
    }

    mount_operations(&mut job["template"]["spec"], snapshot);
    let volumes = job["template"]["spec"]["volumes"].as_array_mut();
    for volume in volumes.into_iter().flatten() {
        if volume["name"] == "backup-script"
            && let Some(items) = volume.pointer_mut("/configMap/items")
        {
            *items = script_items();
        }
    }
    for uploader in job
        .pointer_mut("/template/spec/initContainers")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        remove_disk_limit(uploader);
    }
    let container = &mut job["template"]["spec"]["containers"][0];
    remove_disk_limit(container);
    container["image"] = json!(snapshot.target_workload().pod_layout.image);

    let mut renewed = addresses.variables.clone();
    renewed.push(("SESSION_SETUP", SESSION_SETUP_SQL.to_owned()));
    let managed = managed_users(snapshot, snapshot.ordinal_range().first);
    renewed.push(("MANAGED_USERS", json!(managed).to_string()));
    renewed.extend(pool_room.map(|it| (POOL_ROOM_VARIABLE, it)));
    let is_kept = |variable: &&Value| {
        let mut replaced = renewed
            .iter()
            .map(|(name, _)| *name)
            .chain(OBSOLETE_VARIABLES);
        replaced.all(|name| variable["name"] != name)
    };
    let kept = array_items(&container["env"]).filter(is_kept).cloned();
    let added = renewed.iter().filter(|(_, value)| !value.is_empty());
    container["env"] = kept
        .chain(added.map(|(name, value)| literal_env_variable(name, value)))
        .collect();
}

/// Shows a Job the unfinished operations of the cluster, without access to the API server.
fn mount_operations(pod: &mut Value, snapshot: &Snapshot) {
    let source = |set: &Workload| {
        let items = json!([
            {"key": "current", "path": set.name},
            {"key": "suspended", "path": format!("{}.suspended", set.name)},
        ]);
        json!({"configMap": {"name": journal_name(&set.name), "optional": true, "items": items}})
    };
    let put = |list: &mut Value, entry: Value| {
        let others = array_items(list).filter(|it| it["name"] != OPERATIONS_VOLUME);
        *list = others.cloned().chain([entry]).collect();
    };
    let sources = Vec::from_iter(snapshot.workloads().map(source));
    put(
        &mut pod["volumes"],
        json!({"name": OPERATIONS_VOLUME, "projected": {"sources": sources}}),
    );
    put(
        &mut pod["containers"][0]["volumeMounts"],
        json!({"name": OPERATIONS_VOLUME, "mountPath": "/kubectl-mariadb/operations", "readOnly": true}),
    );
}

fn parse_port(variable: Option<&str>) -> u16 {
    variable
        .and_then(|port| port.parse().ok())
        .unwrap_or(DEFAULT_SQL_PORT)
}
