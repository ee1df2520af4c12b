//! Hand-written StatefulSets that each differ from the plain one in one way.

use serde_json::{Value, json};

use super::{
    CLIENT_SERVICE, CLUSTER_NAME, CUSTOM_DATADIR, ClusterKind, ClusterShape, DEFAULT_DATADIR,
    PASSWORD_DIR, PASSWORD_SECRET, PlainOptions, PodLayout,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// The server's container has a custom name.
    CustomContainerName,
    /// The server listens on a custom port.
    CustomPort,
    /// A custom data directory is set by an argument in the start script.
    DatadirArgument,
    /// A custom data directory is set in the configuration file.
    DatadirConfig,
    /// The first ordinal is not 0.
    OffsetOrdinals,
    /// The server is a child of a shell, which stays PID 1.
    ShellWrapper,
    /// Another container comes before the server's.
    Sidecar,
    /// The environment names a file with the password.
    PasswordFile,
    /// No password can be found through the environment, and every account requires one.
    NoPassword,
    /// Accounts over TCP need TLS.
    TlsRequired,
    /// The data is in the pod and is deleted with it.
    EmptyDir,
    /// A second StatefulSet, scaled to 0, whose pods join the Galera cluster of the first.
    SecondSet,
    /// An init container fails on every ordinal but the first while no Galera member is Ready.
    InitNeedsMember,
    /// No startup probe, and a liveness probe that kills a Galera joiner after 40 s.
    ShortLiveness,
    /// The start script bootstraps by writing an option file into an `emptyDir`.
    SwitchInFile,
}

/// The folder of the option file that [`Habit::SwitchInFile`] writes.
const GENERATED_CONFIG_DIR: &str = "/etc/mysql/generated";

impl Habit {
    /// The name of the StatefulSet that [`Self::SecondSet`] adds.
    pub const SECOND_SET: &str = "other";

    /// The habits that `status` is tested on. The others only matter in an operation.
    pub const ALL: [Self; 11] = [
        Self::CustomContainerName,
        Self::CustomPort,
        Self::DatadirArgument,
        Self::DatadirConfig,
        Self::OffsetOrdinals,
        Self::ShellWrapper,
        Self::Sidecar,
        Self::PasswordFile,
        Self::NoPassword,
        Self::TlsRequired,
        Self::EmptyDir,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::CustomContainerName => "container",
            Self::CustomPort => "port",
            Self::DatadirArgument => "datadir_argument",
            Self::DatadirConfig => "datadir_config",
            Self::OffsetOrdinals => "ordinals",
            Self::ShellWrapper => "wrapper",
            Self::Sidecar => "sidecar",
            Self::PasswordFile => "password_file",
            Self::NoPassword => "no_password",
            Self::TlsRequired => "tls_required",
            Self::EmptyDir => "empty_dir",
            Self::SecondSet => "second_set",
            Self::InitNeedsMember => "init_needs_member",
            Self::ShortLiveness => "short_liveness",
            Self::SwitchInFile => "switch_in_file",
        }
    }

    /// The kind of cluster for this habit; a single server is enough for most.
    pub(super) fn kind(self) -> ClusterKind {
        if matches!(
            self,
            Self::OffsetOrdinals
                | Self::SecondSet
                | Self::InitNeedsMember
                | Self::ShortLiveness
                | Self::SwitchInFile
        ) {
            ClusterKind::Galera
        } else {
            ClusterKind::Single
        }
    }

    pub(super) fn layout(self) -> PodLayout {
        let default_layout = PodLayout::default();
        match self {
            Self::CustomContainerName => PodLayout {
                container: "database",
                ..default_layout
            },
            Self::CustomPort => PodLayout {
                port: 3307,
                ..default_layout
            },
            Self::DatadirArgument | Self::DatadirConfig => PodLayout {
                datadir: CUSTOM_DATADIR,
                ..default_layout
            },
            Self::OffsetOrdinals => PodLayout {
                first_ordinal: 3,
                ..default_layout
            },
            _ => default_layout,
        }
    }

    pub(super) fn objects(self, shape: &ClusterShape) -> Vec<Value> {
        let mut objects = PlainOptions::default().objects(shape);
        for object in &mut objects {
            match object["kind"].as_str() {
                Some("ConfigMap") => self.change_config(&mut object["data"]),
                Some("StatefulSet") => self.change_set(&mut object["spec"]),
                _ => {}
            }
        }

        if self == Self::SecondSet {
            let first = objects
                .iter()
                .find(|object| object["kind"] == "StatefulSet");
            objects.extend(first.map(second_set).into_iter().flatten());
        }
        objects
    }

    fn change_config(self, files: &mut Value) {
        let line = match self {
            Self::CustomPort => "port=3307\n".to_owned(),
            Self::DatadirConfig => format!("datadir={CUSTOM_DATADIR}\n"),
            Self::SwitchInFile => format!("!includedir {GENERATED_CONFIG_DIR}/\n"),
            Self::TlsRequired => "require_secure_transport=ON\n".to_owned(),
            _ => String::new(),
        };
        files["db.cnf"] = json!(format!(
            "{}{line}",
            files["db.cnf"].as_str().unwrap_or_default()
        ));

        let script = files["start.sh"].as_str().unwrap_or_default();
        let server = "exec docker-entrypoint.sh mariadbd";
        let file = format!("MARIADB_ROOT_PASSWORD_FILE={PASSWORD_DIR}/root");
        files["start.sh"] = json!(match self {
            Self::DatadirArgument => script.replace(server, &format!("{server} --datadir={CUSTOM_DATADIR}")),
            Self::NoPassword => script.replace(server, &format!("{file} {server}")),
            Self::SwitchInFile => script.replace(
                "args=\"$args --wsrep-new-cluster\"",
                &format!("printf '[galera]\\nwsrep_new_cluster=ON\\n' >{GENERATED_CONFIG_DIR}/first.cnf"),
            ),
            Self::ShellWrapper => script.replace(
                &format!("{server}\n"),
                "docker-entrypoint.sh mariadbd &\nserver=$!\ntrap 'kill $server' TERM INT\nwait $server || wait $server\n",
            ),
            _ => script.to_owned(),
        });
    }

    fn change_set(self, set: &mut Value) {
        if self == Self::OffsetOrdinals {
            set["ordinals"] = json!({"start": self.layout().first_ordinal});
        }
        if self == Self::EmptyDir {
            set["volumeClaimTemplates"] = json!([]);
        }

        let pod = &mut set["template"]["spec"];
        let server = &mut pod["containers"][0];
        if self.layout().datadir != DEFAULT_DATADIR {
            server["volumeMounts"][0]["mountPath"] = json!("/srv/mariadb");
        }

        match self {
            Self::PasswordFile | Self::NoPassword => {
                remove_password_from_env(&mut pod["containers"][0]);
                push_item(
                    &mut pod["volumes"],
                    json!({"name": "passwords", "secret": {"secretName": PASSWORD_SECRET, "defaultMode": 0o444}}),
                );
            }
            Self::EmptyDir => push_item(
                &mut pod["volumes"],
                json!({"name": self.layout().claim_name, "emptyDir": {}}),
            ),
            Self::InitNeedsMember => add_waiting_init_container(pod),
            Self::SwitchInFile => push_item(
                &mut server["volumeMounts"],
                json!({"name": "scratch", "mountPath": GENERATED_CONFIG_DIR, "subPath": "generated"}),
            ),
            Self::ShortLiveness => {
                server["startupProbe"] = Value::Null;
                server["livenessProbe"]["initialDelaySeconds"] = json!(25);
                server["livenessProbe"]["periodSeconds"] = json!(5);
            }
            Self::Sidecar => {
                pod["containers"] = json!([sleeper_container("beside"), server.clone()]);
            }
            _ => {}
        }

        if self == Self::PasswordFile {
            let password_file_variable = json!({"name": "MARIADB_ROOT_PASSWORD_FILE", "value": format!("{PASSWORD_DIR}/root")});
            push_item(&mut pod["containers"][0]["env"], password_file_variable);
        }
    }
}

/// Adds an init container that waits for a Ready member. It shares a volume with the server, so
/// that helper pods run it, too.
fn add_waiting_init_container(pod: &mut Value) {
    let script = format!(
        "[ \"$(hostname)\" = {CLUSTER_NAME}-0 ] || timeout 3 bash -c 'exec 3<>/dev/tcp/{CLIENT_SERVICE}/3306' 2>/dev/null \
         || {{ echo 'no member is Ready'; exit 1; }}"
    );
    let mount = json!({"name": "prepared", "mountPath": "/prepared"});
    let server = &pod["containers"][0];
    let init = json!({
        "name": "wait-for-member", "image": server["image"], "imagePullPolicy": "IfNotPresent",
        "command": ["bash", "-c", script], "volumeMounts": [mount],
    });

    let mut init_containers = pod["initContainers"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    init_containers.push(init);
    pod["initContainers"] = json!(init_containers);
    push_item(&mut pod["containers"][0]["volumeMounts"], mount);
    push_item(
        &mut pod["volumes"],
        json!({"name": "prepared", "emptyDir": {}}),
    );
}

/// A StatefulSet like `first`, whose configuration names only the pods of `first`, and its Service.
fn second_set(first: &Value) -> [Value; 2] {
    let labels = json!({"app": Habit::SECOND_SET});
    let mut set = first.clone();
    set["metadata"]["name"] = json!(Habit::SECOND_SET);
    set["spec"]["replicas"] = json!(0);
    set["spec"]["selector"]["matchLabels"] = labels.clone();
    set["spec"]["template"]["metadata"]["labels"] = labels.clone();
    set["spec"]["serviceName"] = json!(Habit::SECOND_SET);

    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": Habit::SECOND_SET},
        "spec": {"clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels},
    });
    [service, set]
}

/// Removes the root password from the environment and mounts it as a file. The probes use the
/// image's own health check, which needs no password.
fn remove_password_from_env(server: &mut Value) {
    if let Some(env) = server["env"].as_array_mut() {
        env.retain(|variable| variable["name"] != "MARIADB_ROOT_PASSWORD");
    }
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        server[probe]["exec"]["command"] =
            json!(["healthcheck.sh", "--connect", "--innodb_initialized"]);
    }
    push_item(
        &mut server["volumeMounts"],
        json!({"name": "passwords", "mountPath": PASSWORD_DIR}),
    );
}

/// A container that only sleeps until it is terminated.
pub(super) fn sleeper_container(name: &str) -> Value {
    json!({
        "name": name, "image": "bed.local/busybox:1", "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1; done"],
    })
}

/// Appends to a JSON array. A missing array is a mistake that the tests of the shapes find.
pub(super) fn push_item(list: &mut Value, item: Value) {
    if let Some(list) = list.as_array_mut() {
        list.push(item);
    }
}
