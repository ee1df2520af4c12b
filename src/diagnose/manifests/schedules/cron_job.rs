//! The CronJobs of a schedule, which run `backup.sh` in the image of the cluster.

use k8s_openapi::api::batch::v1::{CronJob, CronJobSpec, JobSpec, JobTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::operator::BackupKind;
use model::schedules::cron::Cron;
use model::schedules::retention::Retention;
use model::schedules::{
    BINLOG_COPY_JOB_ANNOTATION, KIND_LABEL, RESTORE_TEST_JOB_ANNOTATION, STORAGE_ANNOTATION,
    ScheduledWork,
};

use super::address::{DEFAULT_SQL_PORT, ServerAddresses};
use super::bucket::{add_uploader, bucket_notes, stage_on_pvc};
use super::login::{BackupJobCredentials, CredentialSources, ServerAccess};
use super::objects::{copy_fields, literal_env_variable, object_metadata, schedule_labels};
use super::plan::ScheduleManifests;
use super::pool_room::changed_pool_room;
use super::refresh::{refresh_cron_job, script_config_map};
use super::request::{
    BinlogCopyObstacle, CronOrNone, ScheduleEncryption, ScheduleError, ScheduleRequest,
    ScheduleStorage,
};
use crate::manifests::helper::variables::array_items;
use crate::manifests::helper::{BACKUPS_MOUNT_PATH, HelperBuilder, metadata_without_sidecars};
use crate::report::advice::ADMINISTRATOR_HINT;
use crate::volumes::data_volume::data_volume_name;

const SCRIPT_FOLDER: &str = "/kubectl-mariadb/script";
const JOB_CONTAINER_NAME: &str = "backup";

const DEFAULT_BINLOG_COPY_CRON: &str = "*/5 * * * *";

/// The time limit for a backup Job. A Job that hangs would prevent all later ones.
const BACKUP_DEADLINE_SECONDS: u32 = 12 * 3600;
const BINLOG_COPY_DEADLINE_SECONDS: u32 = 3600;

/// Builds the manifests for scheduled backups without mariadb-operator: a ConfigMap with the backup
/// script, and the CronJobs that run it. `server_pod` is the spec of a pod of the cluster.
///
/// # Errors
/// If a CronJob cannot do what is requested, or could not reach the servers.
pub fn cron_job_manifests(
    request: &ScheduleRequest,
    snapshot: &Snapshot,
    template: HelperBuilder<'_>,
    access: Option<&ServerAccess>,
    server_pod: Option<&Value>,
) -> Result<ScheduleManifests, ScheduleError> {
    if request.kind == BackupKind::Physical {
        return Err(ScheduleError::PhysicalWithoutOperator);
    }

    let no_container =
        |_| ScheduleError::NoContainer(template.set.pod_layout.server_container.clone());
    let server = template.database_container().map_err(no_container)?;
    let port = access.map_or_else(|| find_sql_port(server), |access| access.port);
    let addresses = ServerAddresses::find(snapshot, &request.name, port)?;
    let sources = CredentialSources {
        request,
        target: &snapshot.target,
        pod: &template.pod_template["spec"],
        server,
    };
    let login = sources.choose(access)?;

    let mut notes = Vec::from_iter(describe_login(&login).map(str::to_owned));
    let lacks_privileges = login
        .is_application_account
        .then_some(BinlogCopyObstacle::ApplicationAccount);
    let binlog_copy_cron = match (
        &request.binlog_copy_schedule,
        find_binlog_obstacle(snapshot).or(lacks_privileges),
    ) {
        (Some(CronOrNone::Never), _) => None,
        (Some(CronOrNone::OnCron(_)), Some(obstacle)) => {
            return Err(ScheduleError::CannotCopyBinlogs(obstacle));
        }
        (Some(CronOrNone::OnCron(cron)), None) => Some(cron.clone()),
        (None, Some(obstacle)) => {
            notes.push(format!(
                "Only the times of the backups can be restored. Binary logs are not copied, \
                 because {obstacle}."
            ));
            None
        }
        (None, None) => DEFAULT_BINLOG_COPY_CRON.parse().ok(),
    };

    let mut env = backup_script_env_variables(request, snapshot, port);
    if binlog_copy_cron.is_some() && matches!(request.storage, ScheduleStorage::Pvc { .. }) {
        env.push(literal_env_variable("COPY_LOGS", "yes"));
    }
    if let Some(hidden) = access
        .map(|it| &it.hidden_databases)
        .filter(|it| login.is_application_account && !it.is_empty())
    {
        env.push(literal_env_variable("HIDDEN_DATABASES", &hidden.join(" ")));
        notes.push(format!(
            "Every backup will be INCOMPLETE, and its Job fail, because that account may not read \
             {}. For complete ones, {ADMINISTRATOR_HINT}.",
            hidden.join(", ")
        ));
    }
    if let Some(room) = changed_pool_room(None, snapshot) {
        notes.push(format!("The buffer pool does not fit into the memory limit. Once the data exceeds {room} MiB, the Jobs fail instead of getting the server OOMKilled."));
    }
    if let ScheduleStorage::Bucket {
        access,
        staging_pvc,
        ..
    } = &request.storage
    {
        notes.extend(bucket_notes(access, staging_pvc.is_some()));
    }
    notes.extend(request.encryption.as_ref().map(ScheduleEncryption::note));

    let pod_spec = |login: &BackupJobCredentials| {
        let mut pod = build_job_pod_spec(&sources, template, env.clone(), login);
        if data_volume_name(snapshot).is_none() {
            make_volume_writable(&mut pod);
        }
        if let ScheduleStorage::Bucket {
            bucket,
            prefix,
            access,
            ..
        } = &request.storage
        {
            add_uploader(&mut pod, &format!("{bucket}/{prefix}"), access, server_pod);
        }
        if let Some(encryption) = &request.encryption {
            encryption.add_to(&mut pod, server_pod);
        }
        pod
    };
    let builder = CronJobBuilder { request, snapshot };
    let mut cron_jobs = vec![builder.backup_cron_job(pod_spec(&login))];
    if let Some(cron) = &binlog_copy_cron {
        cron_jobs.push(builder.binlog_copy_cron_job(cron, pod_spec(&login)));
    }
    if let Some(test) = &request.restore_test {
        let mut pod = pod_spec(&BackupJobCredentials::default());
        test.add_to(&mut pod, template).map_err(no_container)?;
        cron_jobs.push(builder.restore_test_cron_job(&test.cron, pod));
    }
    for cron_job in &mut cron_jobs {
        refresh_cron_job(cron_job, snapshot, &addresses);
    }

    let script = script_config_map(&request.name, snapshot);
    let required = [Some(script), login.own_secret, addresses.own_service];
    Ok(ScheduleManifests {
        objects: required.into_iter().flatten().chain(cron_jobs).collect(),
        own_account: login.own_account,
        binlog_copy_cron,
        notes,
    })
}

const fn describe_login(login: &BackupJobCredentials) -> Option<&'static str> {
    if login.is_application_account {
        Some(
            "The container has no root password that works, so the Jobs use the account of the \
             application. They save its databases, but no others, and no accounts.",
        )
    } else if login.own_account.is_some() {
        Some(
            "The Jobs cannot log in as root. They get an account that can read all data from any \
             host, with a random password in the Secret.",
        )
    } else if login.own_secret.is_some() {
        Some(
            "The Secret gets a copy of the password in the pod template. Repeat this command when \
             that password changes.",
        )
    } else {
        None
    }
}

/// A new volume belongs to root. A server without a PVC has never needed `fsGroup` to write to one.
fn make_volume_writable(pod: &mut Value) {
    let user_of = |it: &Value| it["securityContext"]["runAsUser"].as_u64();
    let user = user_of(&pod["containers"][0]).or_else(|| user_of(pod));
    if let Some(user @ 1..) = user
        && pod.pointer("/securityContext/fsGroup").is_none()
    {
        pod["securityContext"]["fsGroup"] = json!(user);
    }
}

/// Returns why the binary logs cannot be copied, or `None` if at least one responding server has
/// usable logs. Also `None` if no server responds.
fn find_binlog_obstacle(snapshot: &Snapshot) -> Option<BinlogCopyObstacle> {
    let obstacle_of = |server: &Server| match &server.binlog {
        binlog if !binlog.is_enabled => Some(BinlogCopyObstacle::Disabled),
        binlog if binlog.is_in_innodb => Some(BinlogCopyObstacle::StoredInInnodb),
        binlog if server.galera.is_some() && !binlog.logs_replica_updates => {
            Some(BinlogCopyObstacle::NoLogSlaveUpdates)
        }
        _ => None,
    };

    let members = snapshot.members.values();
    let servers = members.filter_map(|member| member.server.known());
    let obstacles: Option<Vec<BinlogCopyObstacle>> = servers.map(obstacle_of).collect();
    obstacles?.first().copied()
}

struct CronJobBuilder<'a> {
    request: &'a ScheduleRequest,
    snapshot: &'a Snapshot,
}

impl CronJobBuilder<'_> {
    fn metadata(&self, name: &str) -> ObjectMeta {
        let mut metadata = object_metadata(name, &self.request.name, &self.snapshot.target);
        if let Some(kind) = self.snapshot.target_workload().recorded_kind() {
            let labels = metadata.labels.get_or_insert_default();
            labels.insert(KIND_LABEL.to_owned(), kind.to_string());
        }
        metadata
    }

    fn backup_cron_job(&self, pod: Value) -> Value {
        let name = self.request.name.as_str();
        let mut cron_job =
            self.build_cron_job(name, &self.request.cron, ScheduledWork::Backup, pod);
        if let ScheduleStorage::Bucket {
            staging_pvc: Some(staging_pvc),
            ..
        } = &self.request.storage
        {
            stage_on_pvc(&mut cron_job, staging_pvc);
        }
        cron_job
    }

    fn binlog_copy_cron_job(&self, cron: &Cron, pod: Value) -> Value {
        let name = self.request.name.binlog_copy_cron_job_name();
        let mut cron_job = self.build_cron_job(&name, cron, ScheduledWork::LogCopy, pod);
        cron_job["metadata"]["annotations"][BINLOG_COPY_JOB_ANNOTATION] = json!("true");
        cron_job["spec"]["successfulJobsHistoryLimit"] = json!(1);
        cron_job
    }

    fn restore_test_cron_job(&self, cron: &Cron, pod: Value) -> Value {
        let name = self.request.name.restore_test_cron_job_name();
        let mut cron_job = self.build_cron_job(&name, cron, ScheduledWork::RestoreTest, pod);
        cron_job["metadata"]["annotations"][RESTORE_TEST_JOB_ANNOTATION] = json!("true");
        cron_job["spec"]["successfulJobsHistoryLimit"] = json!(1);
        cron_job
    }

    fn build_cron_job(
        &self,
        name: &str,
        cron: &Cron,
        work: ScheduledWork,
        mut pod: Value,
    ) -> Value {
        let deadline_seconds = match work {
            ScheduledWork::Backup | ScheduledWork::RestoreTest => BACKUP_DEADLINE_SECONDS,
            ScheduledWork::LogCopy => BINLOG_COPY_DEADLINE_SECONDS,
        };
        let script = format!("{SCRIPT_FOLDER}/backup.sh");
        pod["containers"][0]["command"] = json!(["sh", script, work.script_argument()]);
        let labels = schedule_labels(&self.request.name, &self.snapshot.target);
        let pod_metadata = metadata_without_sidecars(json!(labels), json!({}));

        let mut cron_job = json!(CronJob {
            metadata: self.metadata(name),
            spec: Some(CronJobSpec {
                schedule: cron.to_string(),
                concurrency_policy: Some("Forbid".to_owned()),
                successful_jobs_history_limit: Some(3),
                failed_jobs_history_limit: Some(1),
                job_template: JobTemplateSpec {
                    metadata: Some(ObjectMeta {
                        labels: Some(labels),
                        ..Default::default()
                    }),
                    spec: Some(JobSpec {
                        backoff_limit: Some(2),
                        active_deadline_seconds: Some(deadline_seconds.into()),
                        ..Default::default()
                    })
                },
                ..Default::default()
            }),
            status: None
        });
        cron_job["spec"]["jobTemplate"]["spec"]["template"] =
            json!({"metadata": pod_metadata, "spec": pod});

        cron_job["metadata"]["annotations"][STORAGE_ANNOTATION] =
            json!(self.request.storage.to_string());
        if let Some(zone) = &self.request.time_zone {
            cron_job["spec"]["timeZone"] = json!(zone);
        }
        cron_job
    }
}

fn build_job_pod_spec(
    sources: &CredentialSources,
    template: HelperBuilder<'_>,
    mut env: Vec<Value>,
    login: &BackupJobCredentials,
) -> Value {
    let (request, server_container) = (sources.request, sources.server);
    env.extend_from_slice(&login.env);

    let mut mounts = vec![
        json!({"name": "backups", "mountPath": BACKUPS_MOUNT_PATH}),
        json!({"name": "backup-script", "mountPath": SCRIPT_FOLDER, "readOnly": true}),
        json!({"name": "backup-tmp", "mountPath": "/tmp"}),
    ];
    let mut volumes = vec![
        match &request.storage {
            ScheduleStorage::Pvc { name, .. } => {
                json!({"name": "backups", "persistentVolumeClaim": {"claimName": name}})
            }
            ScheduleStorage::Bucket { .. } => json!({"name": "backups", "emptyDir": {}}),
        },
        json!({"name": "backup-script", "configMap": {"name": request.name.as_str()}}),
        json!({"name": "backup-tmp", "emptyDir": {}}),
    ];
    if let Some((mount, volume)) = login.password_mount_and_volume.clone() {
        mounts.push(mount);
        volumes.push(volume);
    }

    let mut container = json!({
        "name": JOB_CONTAINER_NAME,
        "env": env,
        "volumeMounts": mounts,
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
    });
    copy_fields(
        server_container,
        &mut container,
        &["imagePullPolicy", "securityContext"],
    );
    copy_fields(
        &server_container["resources"],
        &mut container["resources"],
        &["limits"],
    );
    if !login.env_from.is_empty() {
        container["envFrom"] = json!(login.env_from);
    }

    let mut pod = template.base_pod_spec(None);
    pod["containers"] = json!([container]);
    pod["volumes"] = json!(volumes);
    // A backup must not displace other pods.
    if let Some(fields) = pod.as_object_mut() {
        fields.remove("priorityClassName");
    }

    pod
}

/// Returns the environment variables of `backup.sh` that a refresh keeps.
fn backup_script_env_variables(
    request: &ScheduleRequest,
    snapshot: &Snapshot,
    port: u16,
) -> Vec<Value> {
    let folder = match &request.storage {
        ScheduleStorage::Pvc { folder: None, .. } => ("FOLDER", BACKUPS_MOUNT_PATH.to_owned()),
        ScheduleStorage::Pvc {
            folder: Some(folder),
            ..
        } => ("FOLDER", format!("{BACKUPS_MOUNT_PATH}/{folder}")),
        // Without FOLDER, the script of an earlier release fails. It would not upload its backups.
        ScheduleStorage::Bucket { .. } => {
            ("STAGING_FOLDER", format!("{BACKUPS_MOUNT_PATH}/staging"))
        }
    };
    let stateful_set = snapshot.target_workload();
    let retention = match request.retention {
        Retention::Count(count) => ("KEEP_COUNT", count.to_string()),
        Retention::MaxAgeSeconds(seconds) => ("KEEP_SECONDS", seconds.to_string()),
    };
    let settings = [
        ("SCHEDULE", request.name.to_string()),
        ("CLUSTER", stateful_set.name.clone()),
        ("SQL_PORT", port.to_string()),
        folder,
        retention,
    ];

    let namespace = json!({
        "name": "NAMESPACE",
        "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}},
    });
    let settings = settings
        .iter()
        .map(|(name, value)| literal_env_variable(name, value));
    std::iter::once(namespace).chain(settings).collect()
}

fn find_sql_port(server_container: &Value) -> u16 {
    let in_arguments = array_items(&server_container["command"])
        .chain(array_items(&server_container["args"]))
        .filter_map(Value::as_str)
        .find_map(|word| word.strip_prefix("--port=")?.parse().ok());
    let declared = array_items(&server_container["ports"])
        .find(|port| matches!(port["name"].as_str(), Some("mysql" | "mariadb" | "sql")))
        .and_then(|port| port["containerPort"].as_u64()?.try_into().ok());
    in_arguments.or(declared).unwrap_or(DEFAULT_SQL_PORT)
}

/// Builds a Job as the CronJob would create it, like `kubectl create job --from`.
#[must_use]
pub fn job_from_cron_job(cron_job: &Value, name: &str) -> Value {
    let template = &cron_job["spec"]["jobTemplate"];
    let mut metadata = json!({"name": name});
    copy_fields(
        &template["metadata"],
        &mut metadata,
        &["labels", "annotations"],
    );

    metadata["annotations"]["cronjob.kubernetes.io/instantiate"] = json!("manual");
    metadata["ownerReferences"] = json!([{
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "name": cron_job["metadata"]["name"],
        "uid": cron_job["metadata"]["uid"],
        "controller": true,
    }]);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]})
}

/// The same for an additional backup, which must not displace one that the user may still want to restore.
#[must_use]
pub fn job_without_retention(cron_job: &Value, name: &str) -> Value {
    let mut job = job_from_cron_job(cron_job, name);
    let env = &mut job["spec"]["template"]["spec"]["containers"][0]["env"];
    let others = array_items(env)
        .filter(|it| it["name"] != "KEEP_COUNT")
        .cloned();
    *env = others
        .chain([literal_env_variable("KEEP_COUNT", &i32::MAX.to_string())])
        .collect();
    job
}
