//! How the pod of a CronJob gets the password of the servers: by reference, never as a value.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use model::names::Target;

use super::objects::{find_env_variables, job_variable, literal_env_variable, object_metadata};
use super::request::{ScheduleError, ScheduleName, ScheduleRequest};
use crate::manifests::helper::variables::array_items;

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

const APPLICATION_USER_VARIABLES: [&str; 2] = ["MARIADB_USER", "MYSQL_USER"];
const APPLICATION_PASSWORD_VARIABLES: [&str; 2] = ["MARIADB_PASSWORD", "MYSQL_PASSWORD"];
const SECRET_KEY: &str = "password";

/// What a server has said about logins from other pods.
pub struct ServerAccess {
    pub port: u16,
    pub root: RootAccess,
    /// The folders of the databases that the application's account does not see.
    pub hidden_databases: Vec<String>,
    /// A random password, in case the schedule requires an account of its own.
    pub new_password: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RootAccess {
    Remote,
    OnlyLocal,
    /// The container has only the account of an application.
    Unavailable,
}

/// An account that is created for one schedule, and dropped with it.
#[derive(Debug)]
pub struct ScheduleAccount {
    pub user: String,
    pub password: String,
}

/// What gives a backup Job its database credentials.
#[derive(Debug, Default)]
pub(super) struct BackupJobCredentials {
    pub env: Vec<Value>,
    pub env_from: Vec<Value>,
    /// The volume mount and the volume of a password file.
    pub password_mount_and_volume: Option<(Value, Value)>,
    pub own_secret: Option<Value>,
    pub own_account: Option<ScheduleAccount>,
    pub is_application_account: bool,
}

impl BackupJobCredentials {
    fn may_have_password(&self) -> bool {
        let is_user = |variable: &Value| USER_VARIABLES.iter().any(|it| variable["name"] == *it);
        !self.env_from.is_empty() || !self.env.iter().all(is_user)
    }
}

/// Where the credentials of a Job may come from.
pub(super) struct CredentialSources<'a> {
    pub request: &'a ScheduleRequest,
    pub target: &'a Target,
    /// The pod spec of the cluster.
    pub pod: &'a Value,
    /// Its database container.
    pub server: &'a Value,
}

impl CredentialSources<'_> {
    /// Prefers the account that the user has named, then root, then an account of the schedule's
    /// own, then that of the application.
    pub fn choose(
        &self,
        access: Option<&ServerAccess>,
    ) -> Result<BackupJobCredentials, ScheduleError> {
        let was_password_accepted = access.is_some() && self.request.password_secret.is_some();
        let access = access.filter(|_| self.request.sql_user.is_none());
        let login = match access.map(|it| (it.root, &it.new_password)) {
            // A Job without a password would fail as soon as root gets one.
            Some((RootAccess::Remote, password)) => self
                .named_or_root()
                .filter(BackupJobCredentials::may_have_password)
                .or_else(|| Some(self.own_account(password))),
            Some((RootAccess::OnlyLocal, password)) => Some(self.own_account(password)),
            Some((RootAccess::Unavailable, _)) if self.request.password_secret.is_none() => {
                self.application_account()
            }
            _ => self.named_or_root(),
        };
        let mut login =
            login.ok_or_else(|| ScheduleError::NoPasswordSecret(self.target.name.clone()))?;
        if was_password_accepted {
            // The plugin has logged in without the line break that a Secret made from a file ends with.
            login
                .env
                .push(literal_env_variable("PASSWORD_IS_ONE_LINE", "yes"));
        }
        Ok(login)
    }

    fn named_or_root(&self) -> Option<BackupJobCredentials> {
        let mut login = match &self.request.password_secret {
            Some(secret) => password_from_secret(PASSWORD_VARIABLES[0], &secret.name, &secret.key),
            None => self.password_of_container(&PASSWORD_VARIABLES)?,
        };
        match &self.request.sql_user {
            Some(user) => login
                .env
                .push(literal_env_variable(USER_VARIABLES[0], user)),
            None => login
                .env
                .extend(find_env_variables(self.server, &USER_VARIABLES).cloned()),
        }
        Some(login)
    }

    fn own_account(&self, password: &str) -> BackupJobCredentials {
        let user = self.request.name.account_name();
        let mut login = self.password_in_own_secret(PASSWORD_VARIABLES[0], password);
        login
            .env
            .push(literal_env_variable(USER_VARIABLES[0], &user));
        login.own_account = Some(ScheduleAccount {
            user,
            password: password.to_owned(),
        });
        login
    }

    fn application_account(&self) -> Option<BackupJobCredentials> {
        let mut login = self.password_of_container(&APPLICATION_PASSWORD_VARIABLES)?;
        login
            .env
            .extend(find_env_variables(self.server, &APPLICATION_USER_VARIABLES).cloned());
        login
            .env
            .push(literal_env_variable("APPLICATION_ACCOUNT", "yes"));
        login.env_from = array_items(&self.server["envFrom"]).cloned().collect();
        login.is_application_account = true;
        Some(login)
    }

    fn password_in_own_secret(&self, variable: &str, password: &str) -> BackupJobCredentials {
        let name = self.request.name.secret_name();
        let secret = json!(Secret {
            metadata: object_metadata(&name, &self.request.name, self.target),
            data: Some([(SECRET_KEY.to_owned(), ByteString(password.into()))].into()),
            ..Default::default()
        });
        BackupJobCredentials {
            own_secret: Some(secret),
            ..password_from_secret(variable, &name, SECRET_KEY)
        }
    }

    /// The password that the database container has in one of the variables `names`. `None` if
    /// another pod cannot get it.
    fn password_of_container(&self, names: &[&str]) -> Option<BackupJobCredentials> {
        let server = self.server;
        let is_set = |variable: &&Value| {
            !variable["valueFrom"].is_null()
                || variable["value"].as_str().is_some_and(|it| !it.is_empty())
        };
        if let Some(variable) = find_env_variables(server, names).find(is_set) {
            return match variable["value"].as_str().filter(|it| !it.is_empty()) {
                // Kubernetes replaces `$(NAME)` by another variable, and `$$` by `$`.
                Some(text) if text.replace("$$", "").contains("$(") => None,
                Some(text) => Some(self.password_in_own_secret(names[0], &text.replace("$$", "$"))),
                None => Some(BackupJobCredentials {
                    env: vec![variable.clone()],
                    ..BackupJobCredentials::default()
                }),
            };
        }

        let file = names
            .iter()
            .find_map(|name| find_env_variables(server, &[&format!("{name}_FILE")]).find(is_set));
        if let Some(file) = file {
            let path = file["value"].as_str()?;
            return Some(BackupJobCredentials {
                env: vec![literal_env_variable("PASSWORD_FILE", path)],
                password_mount_and_volume: Some(find_secret_mount_and_volume(
                    self.pod, server, path,
                )?),
                ..BackupJobCredentials::default()
            });
        }

        let env_from: Vec<Value> = array_items(&server["envFrom"]).cloned().collect();
        let allows_empty =
            find_env_variables(server, &EMPTY_PASSWORD_VARIABLES).any(|it| is_set(&it));
        (allows_empty || !env_from.is_empty()).then(|| BackupJobCredentials {
            env_from,
            ..BackupJobCredentials::default()
        })
    }
}

fn password_from_secret(variable: &str, secret: &str, key: &str) -> BackupJobCredentials {
    let source = json!({"secretKeyRef": {"name": secret, "key": key}});
    BackupJobCredentials {
        env: vec![json!({"name": variable, "valueFrom": source})],
        ..BackupJobCredentials::default()
    }
}

/// Whether `object` is a CronJob that logs in with the account of the schedule.
#[must_use]
pub fn uses_own_account(object: &Value, schedule: &ScheduleName) -> bool {
    job_variable(object, USER_VARIABLES[0]) == Some(&schedule.account_name())
}

/// Finds the mount and the volume that provide the file `path`, if another pod can mount them too.
fn find_secret_mount_and_volume(pod: &Value, server: &Value, path: &str) -> Option<(Value, Value)> {
    let (_, mount) = array_items(&server["volumeMounts"])
        .filter_map(|mount| Some((mount["mountPath"].as_str()?, mount)))
        .filter(|(folder, _)| std::path::Path::new(path).starts_with(folder))
        .max_by_key(|(folder, _)| folder.len())?;
    let volume = array_items(&pod["volumes"]).find(|volume| volume["name"] == mount["name"])?;

    let is_shared = ["secret", "configMap", "projected", "csi"]
        .iter()
        .any(|source| !volume[source].is_null());
    is_shared.then(|| (mount.clone(), volume.clone()))
}
