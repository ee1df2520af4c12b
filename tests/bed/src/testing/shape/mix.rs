//! StatefulSets that combine several independent habits, as real ones do.
//!
//! The same changes are made to the sets of the bed and to those of the model world in the hermetic
//! tests.

use std::fmt;

use serde_json::{Value, json};

use super::habit::{push_item, sleeper_container};
use super::{
    CUSTOM_DATADIR, ClusterKind, ClusterShape, DEFAULT_DATADIR, PASSWORD_DIR, PASSWORD_SECRET,
    PlainOptions, PodLayout,
};

/// How the configuration file gets into the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigMount {
    /// One file of a ConfigMap is mounted.
    File,
    /// A ConfigMap is mounted as the folder of the configuration.
    Folder,
    /// A projected volume is mounted as the folder of the configuration.
    Projected,
    /// An init container writes the configuration file.
    InitContainer,
}

/// Where the data directory is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DataLocation {
    Claim,
    /// In a folder of the claim.
    SubPath,
    /// One claim for all pods, with a folder for each.
    SharedClaim,
    /// In a folder below the mount point, set in the configuration.
    BelowMount,
    /// On an `emptyDir`.
    EmptyDir,
    /// In a folder of the one node on which the pods may run.
    HostPath,
}

/// Whether the pod has a sidecar, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SidecarKind {
    Absent,
    First,
    Last,
    /// An init container that keeps running.
    Native,
    /// The first container, which has the server's image and uses its socket.
    Tools,
}

/// What the container runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StartCommand {
    /// A script that execs the server.
    Exec,
    /// A shell that passes signals on to the server.
    Wrapper,
    /// A shell that does not forward signals, so the server is killed when the grace period is
    /// over.
    IgnoresSignals,
    /// The server is told to read one option file and no other.
    DefaultsFile,
}

/// How the container's own tools log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoginMethod {
    Environment,
    /// The environment names a file with the password.
    File,
    /// The container has no password; the server accepts its system user.
    Socket,
}

/// How much of its update strategy the StatefulSet specifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UpdateStrategyStyle {
    Unset,
    /// Only the type is set.
    TypeOnly,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HabitMix {
    pub config: ConfigMount,
    pub data: DataLocation,
    pub sidecar: SidecarKind,
    pub program: StartCommand,
    pub login: LoginMethod,
    pub strategy: UpdateStrategyStyle,
}

/// The folder on each node in which pods keep hostPath data. It is removed with the bed.
pub const HOST_PATH_DIR: &str = "/var/lib/kubelet/kept";

impl HabitMix {
    /// Returns the combination for `number`, with its topology and number of members. The result is
    /// deterministic.
    #[must_use]
    pub fn nth(number: u64) -> (Self, ClusterKind, u32) {
        let mix = Self {
            config: pick_choice(
                number,
                1,
                &[
                    ConfigMount::Folder,
                    ConfigMount::File,
                    ConfigMount::Projected,
                    ConfigMount::InitContainer,
                ],
            ),
            data: pick_choice(
                number,
                2,
                &[
                    DataLocation::Claim,
                    DataLocation::SubPath,
                    DataLocation::SharedClaim,
                    DataLocation::BelowMount,
                    DataLocation::EmptyDir,
                    DataLocation::HostPath,
                    DataLocation::Claim,
                    DataLocation::SubPath,
                ],
            ),
            sidecar: pick_choice(
                number,
                3,
                &[
                    SidecarKind::Absent,
                    SidecarKind::First,
                    SidecarKind::Last,
                    SidecarKind::Native,
                    SidecarKind::Tools,
                ],
            ),
            // The choices that make most operations refuse are rare.
            program: pick_choice(
                number,
                4,
                &[
                    StartCommand::Exec,
                    StartCommand::Exec,
                    StartCommand::Exec,
                    StartCommand::Wrapper,
                    StartCommand::Wrapper,
                    StartCommand::IgnoresSignals,
                    StartCommand::DefaultsFile,
                ],
            ),
            login: pick_choice(
                number,
                5,
                &[
                    LoginMethod::Environment,
                    LoginMethod::File,
                    LoginMethod::Socket,
                ],
            ),
            strategy: pick_choice(
                number,
                6,
                &[UpdateStrategyStyle::Unset, UpdateStrategyStyle::TypeOnly],
            ),
        };

        let clusters = [
            (ClusterKind::Galera, 3),
            (ClusterKind::Galera, 2),
            (ClusterKind::Galera, 3),
            (ClusterKind::Galera, 1),
            (ClusterKind::Replication, 3),
            (ClusterKind::Single, 1),
        ];
        let (kind, members) = pick_choice(number, 7, &clusters);
        (mix, kind, members)
    }

    /// Whether the data is deleted with the pods.
    #[must_use]
    pub fn loses_data(self) -> bool {
        self.data == DataLocation::EmptyDir
    }

    /// Whether a command may be refused because of the set itself. All other refusals are errors.
    #[must_use]
    pub fn may_refuse(self, kind: ClusterKind, members: u32, command: &str) -> bool {
        let is_galera = kind == ClusterKind::Galera;
        let ignores_signals = self.program == StartCommand::IgnoresSignals;
        match command {
            _ if self.loses_data() => true,
            // Servers of other kinds need no particular order: `kubectl scale` is enough.
            "stop" => {
                !is_galera
                    || ignores_signals
                    || self.data == DataLocation::HostPath
                    || self.program == StartCommand::DefaultsFile
            }
            // A helper pod reads data through PVCs; and a server that reads only its own option
            // file cannot be bootstrapped.
            "recover" => {
                self.data == DataLocation::HostPath || self.program == StartCommand::DefaultsFile
            }
            // For other kinds, no other server copies the data to a new one.
            "scale" => {
                !is_galera
                    || self.data == DataLocation::HostPath
                    || (ignores_signals && members == 2)
            }
            // For other kinds the content of a volume is not always known, nor what a killed server
            // has left.
            "pvc" => !is_galera || ignores_signals,
            // A single Galera member has no other one to join when it starts; if one of two is
            // killed, the other loses the quorum.
            _ => is_galera && (members == 1 || (ignores_signals && members == 2)),
        }
    }

    pub(super) fn layout(self) -> PodLayout {
        let datadir = if self.data == DataLocation::BelowMount {
            CUSTOM_DATADIR
        } else {
            DEFAULT_DATADIR
        };
        PodLayout {
            datadir,
            ..PodLayout::default()
        }
    }

    pub(super) fn objects(self, shape: &ClusterShape) -> Vec<Value> {
        let mut objects = PlainOptions::default().objects(shape);
        for object in &mut objects {
            match object["kind"].as_str() {
                Some("ConfigMap") => self.change_files(&mut object["data"]),
                Some("StatefulSet") => {
                    self.apply_to_spec(&mut object["spec"]);
                    if self.starts_as_root() {
                        let containers = &mut object["spec"]["template"]["spec"]["containers"];
                        for container in containers.as_array_mut().into_iter().flatten() {
                            container["securityContext"] = json!({});
                        }
                    }
                }
                _ => {}
            }
        }

        if self.data == DataLocation::SharedClaim {
            let mut claim = shape.claim_template();
            (claim["apiVersion"], claim["kind"]) = (json!("v1"), json!("PersistentVolumeClaim"));
            claim["metadata"]["name"] = json!(SHARED_CLAIM_NAME);
            objects.insert(0, claim);
        }
        objects
    }

    /// Whether the container has no `securityContext`, as in most tutorials. Only root may write to
    /// a folder of a node.
    fn starts_as_root(self) -> bool {
        self.data == DataLocation::HostPath || self.config == ConfigMount::InitContainer
    }

    fn change_files(self, files: &mut Value) {
        if self.data == DataLocation::BelowMount {
            files["db.cnf"] = json!(format!(
                "{}datadir={CUSTOM_DATADIR}\n",
                files["db.cnf"].as_str().unwrap_or_default()
            ));
        }

        let mut script = files["start.sh"].as_str().unwrap_or_default().to_owned();
        if self.login == LoginMethod::Socket {
            let account = "CREATE USER mysql@localhost IDENTIFIED VIA unix_socket;\nGRANT ALL ON *.* TO mysql@localhost WITH GRANT OPTION;\n";
            script = script.replacen("CREATE DATABASE", &format!("{account}CREATE DATABASE"), 1);
        }

        let server = "exec docker-entrypoint.sh mariadbd";
        let Some((before, arguments)) = script.rsplit_once(server) else {
            return;
        };
        let arguments = arguments.trim_end();
        let file = format!("export MARIADB_ROOT_PASSWORD_FILE={PASSWORD_DIR}/root");
        let before = if self.login == LoginMethod::Socket {
            format!("{before}{file}\n")
        } else {
            before.to_owned()
        };

        files["start.sh"] = json!(match self.program {
            StartCommand::Exec => format!("{before}{server}{arguments}\n"),
            StartCommand::Wrapper => format!(
                "{before}docker-entrypoint.sh mariadbd{arguments} &\nserver=$!\ntrap 'kill $server' TERM INT\nwait $server || wait $server\n"
            ),
            StartCommand::IgnoresSignals =>
                format!("{before}docker-entrypoint.sh mariadbd{arguments}\nended=$?\nexit $ended\n"),
            StartCommand::DefaultsFile =>
                format!("{before}{server} --defaults-file=/etc/mysql/mariadb.cnf{arguments}\n"),
        });
    }

    /// Applies the habits to the `spec` of a StatefulSet. Its only container must be the server's,
    /// with the data as its first mount, and with the file `db.cnf` of the volume `config` in the
    /// configuration folder.
    pub fn apply_to_spec(self, set: &mut Value) {
        if self.strategy == UpdateStrategyStyle::TypeOnly {
            set["updateStrategy"] = json!({"type": "RollingUpdate"});
        }
        if matches!(
            self.data,
            DataLocation::SharedClaim | DataLocation::EmptyDir | DataLocation::HostPath
        ) && let Some(set) = set.as_object_mut()
        {
            set.remove("volumeClaimTemplates");
        }

        let pod = &mut set["template"]["spec"];
        self.place_data(pod);
        self.mount_config(pod);
        match self.login {
            LoginMethod::Environment => {}
            LoginMethod::File | LoginMethod::Socket => {
                move_password_to_file(&mut pod["containers"][0]);
                push_item(
                    &mut pod["volumes"],
                    json!({"name": "passwords", "secret": {"secretName": PASSWORD_SECRET, "defaultMode": 0o444}}),
                );
            }
        }
        if self.login == LoginMethod::File {
            let password_file_variable = json!({"name": "MARIADB_ROOT_PASSWORD_FILE", "value": format!("{PASSWORD_DIR}/root")});
            push_item(&mut pod["containers"][0]["env"], password_file_variable);
        }

        if self.program == StartCommand::IgnoresSignals {
            pod["terminationGracePeriodSeconds"] = json!(10);
        }
        self.add_sidecar(pod);
    }

    fn place_data(self, pod: &mut Value) {
        let field_variable = |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let mount = &mut pod["containers"][0]["volumeMounts"][0];
        let volume = mount["name"].clone();
        match self.data {
            DataLocation::Claim => {}
            DataLocation::SubPath => mount["subPath"] = json!("mysql"),
            DataLocation::BelowMount => mount["mountPath"] = json!("/srv/mariadb"),
            DataLocation::EmptyDir => {
                push_item(&mut pod["volumes"], json!({"name": volume, "emptyDir": {}}));
            }
            DataLocation::SharedClaim => {
                mount["subPathExpr"] = json!("$(POD_NAME)");
                push_item(
                    &mut pod["volumes"],
                    json!({"name": volume, "persistentVolumeClaim": {"claimName": SHARED_CLAIM_NAME}}),
                );
            }
            DataLocation::HostPath => {
                mount["subPathExpr"] = json!("$(POD_NAMESPACE)/$(POD_NAME)");
                push_item(
                    &mut pod["volumes"],
                    json!({"name": volume, "hostPath": {"path": HOST_PATH_DIR, "type": "DirectoryOrCreate"}}),
                );
                pod["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"});
            }
        }

        if matches!(
            self.data,
            DataLocation::SharedClaim | DataLocation::HostPath
        ) {
            let environment = &mut pod["containers"][0]["env"];
            push_item(environment, field_variable("POD_NAME", "metadata.name"));
            push_item(
                environment,
                field_variable("POD_NAMESPACE", "metadata.namespace"),
            );
            // All pods must run on the node that has the data.
            if let Some(pod) = pod.as_object_mut() {
                pod.remove("topologySpreadConstraints");
            }
        }
    }

    fn mount_config(self, pod: &mut Value) {
        if self.config == ConfigMount::File {
            return;
        }
        if let Some(mounts) = pod["containers"][0]["volumeMounts"].as_array_mut() {
            mounts.retain(|mount| mount["subPath"] != "db.cnf");
        }
        push_item(
            &mut pod["containers"][0]["volumeMounts"],
            json!({"name": "settings", "mountPath": "/etc/mysql/conf.d"}),
        );

        let map = json!({"name": pod["volumes"][0]["configMap"]["name"], "items": [{"key": "db.cnf", "path": "db.cnf"}]});
        push_item(
            &mut pod["volumes"],
            match self.config {
                ConfigMount::Projected => {
                    json!({"name": "settings", "projected": {"sources": [{"configMap": map}]}})
                }
                ConfigMount::InitContainer => json!({"name": "settings", "emptyDir": {}}),
                ConfigMount::Folder | ConfigMount::File => {
                    json!({"name": "settings", "configMap": map})
                }
            },
        );

        if self.config == ConfigMount::InitContainer {
            add_init_container(
                pod,
                &json!({
                    "name": "configure", "image": "bed.local/busybox:1", "imagePullPolicy": "IfNotPresent",
                    "command": ["cp", "/config/db.cnf", "/settings/"],
                    "volumeMounts": [{"name": "config", "mountPath": "/config"}, {"name": "settings", "mountPath": "/settings"}],
                }),
            );
        }
    }

    fn add_sidecar(self, pod: &mut Value) {
        let server = pod["containers"][0].clone();
        match self.sidecar {
            SidecarKind::Absent => {}
            SidecarKind::First => pod["containers"] = json!([sleeper_container("beside"), server]),
            SidecarKind::Last => push_item(&mut pod["containers"], sleeper_container("beside")),
            SidecarKind::Native => {
                let mut native = sleeper_container("beside");
                native["restartPolicy"] = json!("Always");
                add_init_container(pod, &native);
            }
            SidecarKind::Tools => {
                let socket = json!({"name": "socket", "mountPath": "/run/mysqld"});
                let mut tools = sleeper_container("dump");
                tools["image"] = server["image"].clone();
                tools["volumeMounts"] = json!([socket]);
                pod["containers"] = json!([tools, server]);
                let mounts = &mut pod["containers"][1]["volumeMounts"];
                if !mounts
                    .as_array()
                    .is_some_and(|mounts| mounts.contains(&socket))
                {
                    push_item(mounts, socket);
                    push_item(
                        &mut pod["volumes"],
                        json!({"name": "socket", "emptyDir": {}}),
                    );
                }
            }
        }
    }
}

/// Makes the server and its probes read the password from a file.
fn move_password_to_file(server: &mut Value) {
    if let Some(env) = server["env"].as_array_mut() {
        env.retain(|variable| variable["name"] != "MARIADB_ROOT_PASSWORD");
    }
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        let script = &mut server[probe]["exec"]["command"][2];
        *script = json!(script.as_str().unwrap_or_default().replace(
            "$MARIADB_ROOT_PASSWORD",
            &format!("$(cat {PASSWORD_DIR}/root)")
        ));
    }
    push_item(
        &mut server["volumeMounts"],
        json!({"name": "passwords", "mountPath": PASSWORD_DIR}),
    );
}

/// The claim that all pods share.
pub const SHARED_CLAIM_NAME: &str = "db-shared";

fn add_init_container(pod: &mut Value, container: &Value) {
    if pod["initContainers"].is_null() {
        pod["initContainers"] = json!([]);
    }
    push_item(&mut pod["initContainers"], container.clone());
}

/// Lists the habits, such as `SubPath, Folder, Tools, Exec, Socket, TypeOnly`.
impl fmt::Display for HabitMix {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            config,
            data,
            sidecar,
            program,
            login,
            strategy,
        } = self;
        write!(
            out,
            "{data:?}, {config:?}, {sidecar:?}, {program:?}, {login:?}, {strategy:?}"
        )
    }
}

/// Picks one of `choices` for `number`. Each choice occurs once in every round of `choices.len()`
/// numbers; the starting point varies by habit and by round.
fn pick_choice<T: Copy>(number: u64, habit: u64, choices: &[T]) -> T {
    let count = choices.len() as u64;
    // One step of splitmix64.
    let mut hash = (number / count * 8 + habit).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^= hash >> 31;
    choices[usize::try_from((number + hash % count) % count).unwrap_or_default()]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::{ManifestSource, MariadbSeries};
    use super::*;

    #[test]
    fn the_first_few_have_each_habit_at_least_once() {
        let mixes: Vec<_> = (0..16).map(HabitMix::nth).collect();
        let count = |key: fn(&(HabitMix, ClusterKind, u32)) -> String| {
            mixes.iter().map(key).collect::<BTreeSet<_>>().len()
        };
        let counts = [
            count(|(mix, ..)| format!("{:?}", mix.config)),
            count(|(mix, ..)| format!("{:?}", mix.data)),
            count(|(mix, ..)| format!("{:?}", mix.sidecar)),
            count(|(mix, ..)| format!("{:?}", mix.program)),
            count(|(mix, ..)| format!("{:?}", mix.login)),
            count(|(mix, ..)| format!("{:?}", mix.strategy)),
            count(|(_, kind, members)| format!("{kind:?} {members}")),
        ];
        assert_eq!(counts, [4, 6, 5, 4, 3, 2, 5], "{mixes:#?}");
    }

    #[test]
    fn start_scripts_are_bash_and_mounts_have_volumes() {
        for number in 0..200 {
            let (mix, kind, members) = HabitMix::nth(number);
            let shape = ClusterShape {
                members,
                ..ClusterShape::with_defaults(ManifestSource::Mix(mix), kind, MariadbSeries::V11_8)
            };
            let secrets = super::super::ClusterPasswords {
                root: "r".into(),
                writer: "w".into(),
                replication: "c".into(),
            };
            let objects = shape.objects(&secrets);
            let find = |kind: &str| {
                objects
                    .iter()
                    .find(|object| object["kind"] == kind)
                    .unwrap()
            };

            let script = find("ConfigMap")["data"]["start.sh"].as_str().unwrap();
            let output = std::process::Command::new("bash")
                .args(["-n", "-c", script])
                .output()
                .unwrap();
            assert!(
                output.status.success(),
                "{mix}: {}\n{script}",
                String::from_utf8_lossy(&output.stderr)
            );

            let spec = &find("StatefulSet")["spec"];
            let pod = &spec["template"]["spec"];
            let names = |list: &Value| -> BTreeSet<String> {
                let all = list.as_array().into_iter().flatten();
                all.filter_map(|item| item["name"].as_str().or(item["metadata"]["name"].as_str()))
                    .map(str::to_owned)
                    .collect()
            };
            let volumes: BTreeSet<_> = names(&pod["volumes"])
                .union(&names(&spec["volumeClaimTemplates"]))
                .cloned()
                .collect();
            let containers = ["containers", "initContainers"]
                .iter()
                .flat_map(|list| pod[*list].as_array().into_iter().flatten());
            for container in containers {
                let mounted = names(&container["volumeMounts"]);
                assert!(
                    mounted.is_subset(&volumes),
                    "{mix}: {mounted:?} of {volumes:?}"
                );
            }
        }
    }
}
