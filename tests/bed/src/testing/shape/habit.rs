//! Sets as other people write them by hand: each has one habit of its own.

use serde_json::{Value, json};

use super::{
    CLIENT_SERVICE, DATADIR, ELSEWHERE, FILES, Kind, Layout, NAME, PASSWORDS, Plain, Shape,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// The container has a name of its own.
    Container,
    /// The server has another port.
    Port,
    /// The data directory is elsewhere, by an argument in the start script.
    DatadirArgument,
    /// The data directory is elsewhere, by the configuration file.
    DatadirConfig,
    /// The first ordinal is not 0.
    Ordinals,
    /// The server is a child of a shell, which stays PID 1.
    Wrapper,
    /// Another container comes before the server's.
    Sidecar,
    /// The environment names a file with the password.
    PasswordFile,
    /// The environment leads to no password, and every account requires one.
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
}

impl Habit {
    /// The name of the StatefulSet that [`Self::SecondSet`] adds.
    pub const SECOND_SET: &str = "other";

    /// Those that `status` is tried on. The others only show in an operation.
    pub const ALL: [Self; 11] = [
        Self::Container,
        Self::Port,
        Self::DatadirArgument,
        Self::DatadirConfig,
        Self::Ordinals,
        Self::Wrapper,
        Self::Sidecar,
        Self::PasswordFile,
        Self::NoPassword,
        Self::TlsRequired,
        Self::EmptyDir,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::Port => "port",
            Self::DatadirArgument => "datadir_argument",
            Self::DatadirConfig => "datadir_config",
            Self::Ordinals => "ordinals",
            Self::Wrapper => "wrapper",
            Self::Sidecar => "sidecar",
            Self::PasswordFile => "password_file",
            Self::NoPassword => "no_password",
            Self::TlsRequired => "tls_required",
            Self::EmptyDir => "empty_dir",
            Self::SecondSet => "second_set",
            Self::InitNeedsMember => "init_needs_member",
            Self::ShortLiveness => "short_liveness",
        }
    }

    /// One server shows most of them.
    pub(super) fn kind(self) -> Kind {
        if matches!(
            self,
            Self::Ordinals | Self::SecondSet | Self::InitNeedsMember | Self::ShortLiveness
        ) {
            Kind::Galera
        } else {
            Kind::Single
        }
    }

    pub(super) fn layout(self) -> Layout {
        let usual = Layout::default();
        match self {
            Self::Container => Layout {
                container: "database",
                ..usual
            },
            Self::Port => Layout {
                port: 3307,
                ..usual
            },
            Self::DatadirArgument | Self::DatadirConfig => Layout {
                datadir: ELSEWHERE,
                ..usual
            },
            Self::Ordinals => Layout { first: 3, ..usual },
            _ => usual,
        }
    }

    pub(super) fn objects(self, shape: &Shape) -> Vec<Value> {
        let mut objects = Plain::default().objects(shape);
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
            Self::Port => "port=3307\n".to_owned(),
            Self::DatadirConfig => format!("datadir={ELSEWHERE}\n"),
            Self::TlsRequired => "require_secure_transport=ON\n".to_owned(),
            _ => String::new(),
        };
        files["db.cnf"] = json!(format!(
            "{}{line}",
            files["db.cnf"].as_str().unwrap_or_default()
        ));
        let script = files["start.sh"].as_str().unwrap_or_default();
        let (server, file) = (
            "exec docker-entrypoint.sh mariadbd",
            format!("MARIADB_ROOT_PASSWORD_FILE={FILES}/root"),
        );
        files["start.sh"] = json!(match self {
            Self::DatadirArgument => script.replace(server, &format!("{server} --datadir={ELSEWHERE}")),
            Self::NoPassword => script.replace(server, &format!("{file} {server}")),
            Self::Wrapper => script.replace(
                &format!("{server}\n"),
                "docker-entrypoint.sh mariadbd &\nserver=$!\ntrap 'kill $server' TERM INT\nwait $server || wait $server\n",
            ),
            _ => script.to_owned(),
        });
    }

    fn change_set(self, set: &mut Value) {
        if self == Self::Ordinals {
            set["ordinals"] = json!({"start": self.layout().first});
        }
        if self == Self::EmptyDir {
            set["volumeClaimTemplates"] = json!([]);
        }
        let pod = &mut set["template"]["spec"];
        let server = &mut pod["containers"][0];
        if self.layout().datadir != DATADIR {
            server["volumeMounts"][0]["mountPath"] = json!("/srv/mariadb");
        }
        match self {
            Self::PasswordFile | Self::NoPassword => {
                without_password(&mut pod["containers"][0]);
                push(
                    &mut pod["volumes"],
                    json!({"name": "passwords", "secret": {"secretName": PASSWORDS, "defaultMode": 0o444}}),
                );
            }
            Self::EmptyDir => push(
                &mut pod["volumes"],
                json!({"name": self.layout().claim, "emptyDir": {}}),
            ),
            Self::InitNeedsMember => add_waiting_init_container(pod),
            Self::ShortLiveness => {
                server["startupProbe"] = Value::Null;
                server["livenessProbe"]["initialDelaySeconds"] = json!(25);
                server["livenessProbe"]["periodSeconds"] = json!(5);
            }
            Self::Sidecar => pod["containers"] = json!([sleeper("beside"), server.clone()]),
            _ => {}
        }
        if self == Self::PasswordFile {
            let named =
                json!({"name": "MARIADB_ROOT_PASSWORD_FILE", "value": format!("{FILES}/root")});
            push(&mut pod["containers"][0]["env"], named);
        }
    }
}

/// It shares a volume with the server, so that helper pods run it, too.
fn add_waiting_init_container(pod: &mut Value) {
    let script = format!(
        "[ \"$(hostname)\" = {NAME}-0 ] || timeout 3 bash -c 'exec 3<>/dev/tcp/{CLIENT_SERVICE}/3306' 2>/dev/null \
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
    push(&mut pod["containers"][0]["volumeMounts"], mount);
    push(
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

/// The password comes from a file; the image's own health check needs none.
fn without_password(server: &mut Value) {
    if let Some(env) = server["env"].as_array_mut() {
        env.retain(|variable| variable["name"] != "MARIADB_ROOT_PASSWORD");
    }
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        server[probe]["exec"]["command"] =
            json!(["healthcheck.sh", "--connect", "--innodb_initialized"]);
    }
    push(
        &mut server["volumeMounts"],
        json!({"name": "passwords", "mountPath": FILES}),
    );
}

/// A container that only waits for its end.
pub(super) fn sleeper(name: &str) -> Value {
    json!({
        "name": name, "image": "bed.local/busybox:1", "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1; done"],
    })
}

/// Adds to a list of the set's; a set without that list is a mistake that the tests of the shapes find.
pub(super) fn push(list: &mut Value, item: Value) {
    if let Some(list) = list.as_array_mut() {
        list.push(item);
    }
}
