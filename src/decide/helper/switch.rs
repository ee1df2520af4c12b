//! How an option reaches the server through any start program: the bootstrap switch in the bootstrap pod, and an invalid value in a trial
//! start.
//!
//! MariaDB reads `my.cnf` in the directory that `MARIADB_HOME` or `MYSQL_HOME` names, in addition to the configuration that the pod
//! template mounts. So the option is on a volume at a path of its own, and the mounts of the template stay unchanged.

use serde_json::{Value, json};

use crate::model::kubernetes::{Owner, StatefulSet};

use super::variables::push;

/// The option that the server gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerOption {
    /// It bootstraps the cluster.
    Bootstrap,
    /// An invalid value: the server ends while it reads its options, before it opens data or joins a cluster, and names the value
    /// (10.11, 11.8).
    Trial,
}

impl ServerOption {
    const fn option(self) -> &'static str {
        match self {
            Self::Bootstrap => "wsrep_new_cluster=ON",
            Self::Trial => "binlog_format=kubectl-mariadb-trial",
        }
    }

    const fn argument(self) -> &'static str {
        match self {
            Self::Bootstrap => "--wsrep-new-cluster",
            Self::Trial => "--binlog-format=kubectl-mariadb-trial",
        }
    }
}

/// The annotation of the pod that contains the text of `my.cnf`.
const ANNOTATION: &str = "kubectl-mariadb/my.cnf";
const VOLUME: &str = "kubectl-mariadb-option";
const HOME: &str = "/kubectl-mariadb";
/// The server reads the file in the first that is set.
const HOMES: [&str; 2] = ["MARIADB_HOME", "MYSQL_HOME"];
/// The Bitnami images bootstrap if this is `yes`. Their server reads only one configuration file.
const CHART_SWITCH: &str = "MARIADB_GALERA_CLUSTER_BOOTSTRAP";
/// With one of these options, a server does not read this `my.cnf`.
const OTHER_DEFAULTS: [&str; 2] = ["--defaults-file", "--no-defaults"];
/// Programs that pass their arguments to the server, or are the server.
const HAND_ON: [&str; 5] = [
    "docker-entrypoint.sh",
    "mariadbd",
    "mysqld",
    "mariadbd-safe",
    "mysqld_safe",
];

/// Has the database container of a pod start its server with the option `told`. `annotations` and `spec`: of that pod.
///
/// # Errors
/// Why the option cannot reach the server, as one sentence.
pub fn tell(
    set: &StatefulSet,
    annotations: &mut Value,
    spec: &mut Value,
    told: ServerOption,
) -> Result<(), String> {
    let name = set.layout.container.as_str();
    let containers = spec["containers"].as_array_mut();
    let database = containers
        .into_iter()
        .flatten()
        .find(|container| container["name"] == name);
    let database = database.ok_or_else(|| format!("the pod template has no container {name}"))?;
    if set.layout.chart.is_some() {
        set_variable(
            database,
            CHART_SWITCH,
            if told == ServerOption::Bootstrap {
                "yes"
            } else {
                "no"
            },
        );
        return Ok(());
    }
    if set.owner.as_ref().and_then(Owner::operator).is_some() || names_defaults(database) {
        return add_argument(database, told.argument());
    }
    let own = own_home(database)?.map_or_else(String::new, |home| {
        format!("!include {}/my.cnf\n", home.trim_end_matches('/'))
    });
    for home in HOMES {
        set_variable(database, home, HOME);
    }
    push(
        &mut database["volumeMounts"],
        json!({"name": VOLUME, "mountPath": HOME, "readOnly": true}),
    );
    annotations[ANNOTATION] = json!(format!("{own}[galera]\n{}\n", told.option()));
    let field = format!("metadata.annotations['{ANNOTATION}']");
    let file = json!({"path": "my.cnf", "fieldRef": {"fieldPath": field}});
    push(
        &mut spec["volumes"],
        json!({"name": VOLUME, "downwardAPI": {"items": [file]}}),
    );
    Ok(())
}

/// The directory whose `my.cnf` the server already reads.
fn own_home(database: &Value) -> Result<Option<&str>, String> {
    let variables = || database["env"].as_array().into_iter().flatten();
    let Some(variable) = HOMES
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
        None => Err(format!(
            "the pod template takes {} from elsewhere, so the bootstrap switch cannot be added to it",
            variable["name"]
        )),
    }
}

fn names_defaults(database: &Value) -> bool {
    let words = ["command", "args"]
        .into_iter()
        .flat_map(|field| database[field].as_array().into_iter().flatten());
    words
        .filter_map(Value::as_str)
        .any(|word| OTHER_DEFAULTS.iter().any(|option| word.contains(option)))
}

fn add_argument(database: &mut Value, argument: &str) -> Result<(), String> {
    let first = database["command"][0].as_str();
    let program = first.map(|path| path.rsplit('/').next().unwrap_or(path));
    if let Some(program) = program.filter(|program| !HAND_ON.contains(program)) {
        return Err(format!(
            "the database container starts {program}, which may not pass the bootstrap switch to the server; with --defaults-file or \
             --no-defaults the server does not read it from another file"
        ));
    }
    push(&mut database["args"], json!(argument));
    Ok(())
}

fn set_variable(container: &mut Value, name: &str, value: &str) {
    if let Some(variables) = container["env"].as_array_mut() {
        variables.retain(|variable| variable["name"] != name);
    }
    push(&mut container["env"], json!({"name": name, "value": value}));
}

/// Whether the option has reached the server, by the log of a trial start.
///
/// `None`: not known yet.
#[must_use]
pub fn reached(log: &str) -> Option<Result<(), String>> {
    let named = |line: &str| line.contains("rror while setting value 'kubectl-mariadb-trial'");
    if log.lines().any(named) {
        return Some(Ok(()));
    }
    // `[Note] Starting MariaDB 11.8.9-MariaDB … as process 1`; before 10.11: `mariadbd (server …) starting as process 1 …`.
    let starts = log.lines().find(|line| line.contains(" as process "))?;
    Some(Err(format!(
        "the server started without it: {}",
        starts.trim()
    )))
}
