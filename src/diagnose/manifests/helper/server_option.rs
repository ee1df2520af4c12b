//! How an option reaches the server through any start program: the bootstrap switch in the
//! bootstrap pod, and an invalid value in a trial start.
//!
//! MariaDB reads `my.cnf` in the directory that `MARIADB_HOME` or `MYSQL_HOME` names, in addition
//! to the configuration that the pod template mounts. So the option is on a volume at a path of its
//! own, and the mounts of the template stay unchanged.

use serde_json::{Value, json};

use model::kubernetes::{ControllerRef, Workload};

use super::{BootstrapTestResult, PodTemplateError};

use super::variables::push_item;

/// An option that is injected into the server of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerOption {
    /// Makes the server bootstrap the cluster.
    Bootstrap,
    /// A deliberately invalid option, which tests whether injected options reach the server. The
    /// server then exits with an error that names the value, before it opens data or joins a
    /// cluster (seen on 10.11 and 11.8).
    InvalidTestValue,
}

impl ServerOption {
    const fn as_config_line(self) -> &'static str {
        match self {
            Self::Bootstrap => "wsrep_new_cluster=ON",
            Self::InvalidTestValue => "binlog_format=kubectl-mariadb-trial",
        }
    }

    const fn as_argument(self) -> &'static str {
        match self {
            Self::Bootstrap => "--wsrep-new-cluster",
            Self::InvalidTestValue => "--binlog-format=kubectl-mariadb-trial",
        }
    }
}

/// The pod annotation that holds the text of the injected `my.cnf`.
const INJECTED_CONFIG_ANNOTATION: &str = "kubectl-mariadb/my.cnf";
const INJECTED_CONFIG_VOLUME: &str = "kubectl-mariadb-option";
const INJECTED_CONFIG_MOUNT_PATH: &str = "/kubectl-mariadb";
/// The environment variables that name a directory in which the server looks for `my.cnf`. The
/// first one that is set is used.
const MARIADB_HOME_VARIABLES: [&str; 2] = ["MARIADB_HOME", "MYSQL_HOME"];
/// The command-line options that make a server ignore the `my.cnf` that the plugin injects.
const OPTIONS_IGNORING_INJECTED_CONFIG: [&str; 2] = ["--defaults-file", "--no-defaults"];
/// Programs that pass their arguments to the server, or are the server.
const ARGUMENT_FORWARDING_PROGRAMS: [&str; 5] = [
    "docker-entrypoint.sh",
    "mariadbd",
    "mysqld",
    "mariadbd-safe",
    "mysqld_safe",
];

/// Changes the `annotations` and `spec` of a pod so that its server starts with `option`.
///
/// # Errors
/// If the option cannot reach the server.
pub(crate) fn inject_server_option(
    set: &Workload,
    annotations: &mut Value,
    spec: &mut Value,
    option: ServerOption,
) -> Result<(), PodTemplateError> {
    let name = set.pod_layout.server_container.as_str();
    let containers = spec["containers"].as_array_mut();
    let database = containers
        .into_iter()
        .flatten()
        .find(|container| container["name"] == name);
    let database = database.ok_or_else(|| PodTemplateError::MissingContainer(name.to_owned()))?;

    if let Some(variable) = set.pod_layout.profile.bootstrap_variable {
        set_env_variable(
            database,
            variable,
            if option == ServerOption::Bootstrap {
                "yes"
            } else {
                "no"
            },
        );
        return Ok(());
    }

    if set
        .owner
        .as_ref()
        .and_then(ControllerRef::operator_api_group)
        .is_some()
        || overrides_defaults_file(database)
    {
        return add_argument(database, option.as_argument());
    }

    let include_line = configured_mariadb_home(database)?.map_or_else(String::new, |home| {
        format!("!include {}/my.cnf\n", home.trim_end_matches('/'))
    });
    for home in MARIADB_HOME_VARIABLES {
        set_env_variable(database, home, INJECTED_CONFIG_MOUNT_PATH);
    }
    push_item(
        &mut database["volumeMounts"],
        json!({"name": INJECTED_CONFIG_VOLUME, "mountPath": INJECTED_CONFIG_MOUNT_PATH, "readOnly": true}),
    );

    annotations[INJECTED_CONFIG_ANNOTATION] = json!(format!(
        "{include_line}[galera]\n{}\n",
        option.as_config_line()
    ));
    let field = format!("metadata.annotations['{INJECTED_CONFIG_ANNOTATION}']");
    let file = json!({"path": "my.cnf", "fieldRef": {"fieldPath": field}});
    push_item(
        &mut spec["volumes"],
        json!({"name": INJECTED_CONFIG_VOLUME, "downwardAPI": {"items": [file]}}),
    );

    Ok(())
}

/// Returns the directory that `MARIADB_HOME` or `MYSQL_HOME` names in the database container, if
/// any. The server reads a `my.cnf` there.
fn configured_mariadb_home(database: &Value) -> Result<Option<&str>, PodTemplateError> {
    let variables = || database["env"].as_array().into_iter().flatten();
    let Some(variable) = MARIADB_HOME_VARIABLES
        .iter()
        .find_map(|home| variables().find(|variable| variable["name"] == *home))
    else {
        return Ok(None);
    };

    match variable["value"]
        .as_str()
        .filter(|value| !value.contains("$("))
    {
        Some(home) => Ok(Some(home).filter(|home| !home.is_empty())),
        None => Err(PodTemplateError::MariadbHomeNotLiteral {
            variable: variable["name"].as_str().unwrap_or_default().to_owned(),
        }),
    }
}

fn overrides_defaults_file(database: &Value) -> bool {
    let words = ["command", "args"]
        .into_iter()
        .flat_map(|field| database[field].as_array().into_iter().flatten());
    words.filter_map(Value::as_str).any(|word| {
        OPTIONS_IGNORING_INJECTED_CONFIG
            .iter()
            .any(|option| word.contains(option))
    })
}

fn add_argument(database: &mut Value, argument: &str) -> Result<(), PodTemplateError> {
    let first = database["command"][0].as_str();
    let program = first.map(|path| path.rsplit('/').next().unwrap_or(path));
    if let Some(program) = program.filter(|program| !ARGUMENT_FORWARDING_PROGRAMS.contains(program))
    {
        return Err(PodTemplateError::UnknownStartProgram {
            program: program.to_owned(),
        });
    }

    push_item(&mut database["args"], json!(argument));
    Ok(())
}

pub(super) fn set_env_variable(container: &mut Value, name: &str, value: &str) {
    if let Some(variables) = container["env"].as_array_mut() {
        variables.retain(|variable| variable["name"] != name);
    }
    push_item(&mut container["env"], json!({"name": name, "value": value}));
}

/// Reads from the log of a test pod whether the injected test option reached the server. Returns
/// `None` if the log does not show that yet.
#[must_use]
pub fn parse_bootstrap_test_log(log: &str) -> Option<BootstrapTestResult> {
    let names_trial_value =
        |line: &str| line.contains("rror while setting value 'kubectl-mariadb-trial'");
    if log.lines().any(names_trial_value) {
        return Some(BootstrapTestResult::OptionRead);
    }

    // `[Note] Starting MariaDB 11.8.9-MariaDB … as process 1`; before 10.11: `mariadbd (server …)
    // starting as process 1 …`.
    let start_line = log.lines().find(|line| line.contains(" as process "))?;
    Some(BootstrapTestResult::OptionNotRead(format!(
        "the server started without it: {}",
        start_line.trim()
    )))
}
