//! How the pod of a CronJob gets the password of the servers: by reference, never as a value.

use serde_json::{Value, json};

use super::request::{ScheduleError, ScheduleRequest};
use crate::decide::helper::variables::array_items;

const USER_VARIABLES: [&str; 2] = ["MARIADB_ROOT_USER", "MARIADB_MASTER_ROOT_USER"];
/// The variables for the root password, in the order in which `backup.sh` prefers them. Each also
/// exists with the suffix `_FILE`.
const PASSWORD_VARIABLES: [&str; 3] = [
    "MARIADB_ROOT_PASSWORD",
    "MYSQL_ROOT_PASSWORD",
    "MARIADB_MASTER_ROOT_PASSWORD",
];
const EMPTY_PASSWORD_VARIABLES: [&str; 3] = [
    "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD",
    "MYSQL_ALLOW_EMPTY_PASSWORD",
    "ALLOW_EMPTY_PASSWORD",
];

/// The parts of a pod spec that give a backup Job its database credentials.
#[derive(Debug, Default)]
pub(super) struct BackupJobCredentials {
    pub env: Vec<Value>,
    pub env_from: Vec<Value>,
    /// The volume mount and the volume of a password file.
    pub password_mount_and_volume: Option<(Value, Value)>,
}

/// Builds the database credentials for a backup Job. `pod` is the pod spec of the cluster, and
/// `server` its database container.
pub(super) fn build_job_credentials(
    request: &ScheduleRequest,
    cluster: &str,
    pod: &Value,
    server: &Value,
) -> Result<BackupJobCredentials, ScheduleError> {
    let mut login = match &request.password_secret {
        Some(secret) => BackupJobCredentials {
            env: vec![json!({
                "name": PASSWORD_VARIABLES[0],
                "valueFrom": {"secretKeyRef": {"name": secret.name, "key": secret.key}},
            })],
            ..BackupJobCredentials::default()
        },
        None => credentials_from_server_container(pod, server)
            .ok_or_else(|| ScheduleError::NoPasswordSecret(cluster.to_owned()))?,
    };

    match &request.sql_user {
        Some(user) => login
            .env
            .push(literal_env_variable(USER_VARIABLES[0], user)),
        None => login
            .env
            .extend(find_env_variables(server, &USER_VARIABLES).cloned()),
    }
    Ok(login)
}

/// Builds an environment variable whose value Kubernetes does not expand.
pub(super) fn literal_env_variable(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value.replace('$', "$$")})
}

fn find_env_variables<'a>(server: &'a Value, names: &[&str]) -> impl Iterator<Item = &'a Value> {
    names
        .iter()
        .filter_map(|name| array_items(&server["env"]).find(|variable| variable["name"] == *name))
}

fn credentials_from_server_container(pod: &Value, server: &Value) -> Option<BackupJobCredentials> {
    let is_set = |variable: &&Value| {
        !variable["valueFrom"].is_null()
            || variable["value"].as_str().is_some_and(|it| !it.is_empty())
    };
    if let Some(variable) = find_env_variables(server, &PASSWORD_VARIABLES).find(is_set) {
        return variable.get("valueFrom").map(|_| BackupJobCredentials {
            env: vec![variable.clone()],
            ..BackupJobCredentials::default()
        });
    }

    let file_variables = PASSWORD_VARIABLES.map(|name| format!("{name}_FILE"));
    let file_variables = file_variables.each_ref().map(String::as_str);
    if let Some(path) =
        find_env_variables(server, &file_variables).find_map(|it| it["value"].as_str())
    {
        return Some(BackupJobCredentials {
            env: vec![literal_env_variable("PASSWORD_FILE", path)],
            password_mount_and_volume: Some(find_secret_mount_and_volume(pod, server, path)?),
            ..BackupJobCredentials::default()
        });
    }

    let env_from: Vec<Value> = array_items(&server["envFrom"]).cloned().collect();
    let allows_empty = find_env_variables(server, &EMPTY_PASSWORD_VARIABLES).any(|it| is_set(&it));
    (allows_empty || !env_from.is_empty()).then(|| BackupJobCredentials {
        env_from,
        ..BackupJobCredentials::default()
    })
}

/// Finds the mount and the volume that provide the file `path`, if another pod can mount them too.
fn find_secret_mount_and_volume(pod: &Value, server: &Value, path: &str) -> Option<(Value, Value)> {
    let (_, mount) = array_items(&server["volumeMounts"])
        .filter_map(|mount| Some((mount["mountPath"].as_str()?, mount)))
        .filter(|(folder, _)| std::path::Path::new(path).starts_with(folder))
        .max_by_key(|(folder, _)| folder.len())?;
    let volume = array_items(&pod["volumes"]).find(|volume| volume["name"] == mount["name"])?;

    let is_shared = ["secret", "projected", "csi"]
        .iter()
        .any(|source| !volume[source].is_null());
    is_shared.then(|| (mount.clone(), volume.clone()))
}
