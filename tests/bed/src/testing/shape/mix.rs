//! Sets that combine several habits, each independent of the others: how people really write them.
//!
//! The same changes are made to the sets of the bed and to those of the model world in the hermetic tests.

use std::fmt;

use serde_json::{Value, json};

use super::habit::{push, sleeper};
use super::{DATADIR, ELSEWHERE, FILES, Kind, Layout, PASSWORDS, Plain, Shape};

/// How the configuration file gets into the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Config {
    /// One file of a ConfigMap is mounted.
    File,
    /// A ConfigMap is mounted as the folder of the configuration.
    Folder,
    /// The same, as a projected volume.
    Projected,
    /// An init container writes it.
    Written,
}

/// Where the data directory lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Data {
    Claim,
    /// In a folder of the claim.
    SubPath,
    /// One claim for all pods, with a folder for each.
    Shared,
    /// In a folder below the mount, by the configuration.
    Below,
    /// On an `emptyDir`.
    InPod,
    /// In a folder of the one node on which the pods may run.
    OnNode,
}

/// The other container of the pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Beside {
    Nobody,
    First,
    Last,
    /// An init container that keeps running.
    Native,
    /// It stands first, has the image of the server, and uses its socket.
    Tools,
}

/// What the container runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// A script that becomes the server.
    Exec,
    /// A shell that passes signals on to the server.
    Wrapper,
    /// A shell that does not: the server is killed when the grace period is over.
    Deaf,
    /// The server is told to read one option file and no other.
    OwnDefaults,
}

/// How the container's own tools log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Login {
    Environment,
    /// The environment names a file with the password.
    File,
    /// The container has no password; the server accepts its system user.
    Socket,
}

/// What the set says of its update strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strategy {
    Nothing,
    /// Its type, and nothing else.
    Type,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mix {
    pub config: Config,
    pub data: Data,
    pub beside: Beside,
    pub program: Program,
    pub login: Login,
    pub strategy: Strategy,
}

/// Folder of each node in which pods keep data; it goes with the bed.
const ON_NODE: &str = "/var/lib/kubelet/kept";

impl Mix {
    /// One of all combinations, with its topology and number of members: always the same for the same number.
    #[must_use]
    pub fn nth(number: u64) -> (Self, Kind, u32) {
        let mix = Self {
            config: one_of(
                number,
                1,
                &[
                    Config::Folder,
                    Config::File,
                    Config::Projected,
                    Config::Written,
                ],
            ),
            data: one_of(
                number,
                2,
                &[
                    Data::Claim,
                    Data::SubPath,
                    Data::Shared,
                    Data::Below,
                    Data::InPod,
                    Data::OnNode,
                    Data::Claim,
                    Data::SubPath,
                ],
            ),
            beside: one_of(
                number,
                3,
                &[
                    Beside::Nobody,
                    Beside::First,
                    Beside::Last,
                    Beside::Native,
                    Beside::Tools,
                ],
            ),
            // Those that end most operations with a refusal are rare.
            program: one_of(
                number,
                4,
                &[
                    Program::Exec,
                    Program::Exec,
                    Program::Exec,
                    Program::Wrapper,
                    Program::Wrapper,
                    Program::Deaf,
                    Program::OwnDefaults,
                ],
            ),
            login: one_of(number, 5, &[Login::Environment, Login::File, Login::Socket]),
            strategy: one_of(number, 6, &[Strategy::Nothing, Strategy::Type]),
        };
        let clusters = [
            (Kind::Galera, 3),
            (Kind::Galera, 2),
            (Kind::Galera, 3),
            (Kind::Galera, 1),
            (Kind::Replication, 3),
            (Kind::Single, 1),
        ];
        let (kind, members) = one_of(number, 7, &clusters);
        (mix, kind, members)
    }

    /// Whether the data is deleted with the pods.
    #[must_use]
    pub fn loses_data(self) -> bool {
        self.data == Data::InPod
    }

    /// Whether a command may be refused because of the set itself. All other refusals are errors.
    #[must_use]
    pub fn may_refuse(self, kind: Kind, members: u32, command: &str) -> bool {
        let (galera, deaf) = (kind == Kind::Galera, self.program == Program::Deaf);
        match command {
            _ if self.loses_data() => true,
            // Servers of other kinds need no particular order: `kubectl scale` is enough.
            "stop" => {
                !galera || deaf || self.data == Data::OnNode || self.program == Program::OwnDefaults
            }
            // A helper pod reads data through PVCs; and a server that reads only its own option file cannot be bootstrapped.
            "recover" => self.data == Data::OnNode || self.program == Program::OwnDefaults,
            // For other kinds, no other server copies the data to a new one.
            "scale" => !galera || self.data == Data::OnNode || (deaf && members == 2),
            // For other kinds the content of a volume is not always known, nor what a killed server has left.
            "pvc" => !galera || deaf,
            // A single Galera member has no other one to join when it starts; if one of two is killed, the other loses the quorum.
            _ => galera && (members == 1 || (deaf && members == 2)),
        }
    }

    pub(super) fn layout(self) -> Layout {
        let datadir = if self.data == Data::Below {
            ELSEWHERE
        } else {
            DATADIR
        };
        Layout {
            datadir,
            ..Layout::default()
        }
    }

    pub(super) fn objects(self, shape: &Shape) -> Vec<Value> {
        let mut objects = Plain::default().objects(shape);
        for object in &mut objects {
            match object["kind"].as_str() {
                Some("ConfigMap") => self.change_files(&mut object["data"]),
                Some("StatefulSet") => {
                    self.dress(&mut object["spec"]);
                    if self.starts_as_root() {
                        object["spec"]["template"]["spec"]["containers"]
                            .as_array_mut()
                            .into_iter()
                            .flatten()
                            .for_each(|container| container["securityContext"] = json!({}));
                    }
                }
                _ => {}
            }
        }
        if self.data == Data::Shared {
            let mut claim = shape.claim_template();
            (claim["apiVersion"], claim["kind"]) = (json!("v1"), json!("PersistentVolumeClaim"));
            claim["metadata"]["name"] = json!(SHARED);
            objects.insert(0, claim);
        }
        objects
    }

    /// Whether the container has no `securityContext`, as in most tutorials. Only root may write to
    /// a folder of a node.
    fn starts_as_root(self) -> bool {
        self.data == Data::OnNode || self.config == Config::Written
    }

    fn change_files(self, files: &mut Value) {
        if self.data == Data::Below {
            files["db.cnf"] = json!(format!(
                "{}datadir={ELSEWHERE}\n",
                files["db.cnf"].as_str().unwrap_or_default()
            ));
        }
        let mut script = files["start.sh"].as_str().unwrap_or_default().to_owned();
        if self.login == Login::Socket {
            let account = "CREATE USER mysql@localhost IDENTIFIED VIA unix_socket;\nGRANT ALL ON *.* TO mysql@localhost WITH GRANT OPTION;\n";
            script = script.replacen("CREATE DATABASE", &format!("{account}CREATE DATABASE"), 1);
        }
        let server = "exec docker-entrypoint.sh mariadbd";
        let Some((before, arguments)) = script.rsplit_once(server) else {
            return;
        };
        let (arguments, file) = (
            arguments.trim_end(),
            format!("export MARIADB_ROOT_PASSWORD_FILE={FILES}/root"),
        );
        let before = if self.login == Login::Socket {
            format!("{before}{file}\n")
        } else {
            before.to_owned()
        };
        files["start.sh"] = json!(match self.program {
            Program::Exec => format!("{before}{server}{arguments}\n"),
            Program::Wrapper => format!(
                "{before}docker-entrypoint.sh mariadbd{arguments} &\nserver=$!\ntrap 'kill $server' TERM INT\nwait $server || wait $server\n"
            ),
            Program::Deaf =>
                format!("{before}docker-entrypoint.sh mariadbd{arguments}\nended=$?\nexit $ended\n"),
            Program::OwnDefaults =>
                format!("{before}{server} --defaults-file=/etc/mysql/mariadb.cnf{arguments}\n"),
        });
    }

    /// Changes the `spec` of a set whose only container is the server's, with the data as its first mount, and with the file `db.cnf`
    /// of the volume `config` in the folder of the configuration.
    pub fn dress(self, set: &mut Value) {
        if self.strategy == Strategy::Type {
            set["updateStrategy"] = json!({"type": "RollingUpdate"});
        }
        if matches!(self.data, Data::Shared | Data::InPod | Data::OnNode)
            && let Some(set) = set.as_object_mut()
        {
            set.remove("volumeClaimTemplates");
        }
        let pod = &mut set["template"]["spec"];
        self.place_data(pod);
        self.mount_config(pod);
        match self.login {
            Login::Environment => {}
            Login::File | Login::Socket => {
                hide_password(&mut pod["containers"][0]);
                push(
                    &mut pod["volumes"],
                    json!({"name": "passwords", "secret": {"secretName": PASSWORDS, "defaultMode": 0o444}}),
                );
            }
        }
        if self.login == Login::File {
            let named =
                json!({"name": "MARIADB_ROOT_PASSWORD_FILE", "value": format!("{FILES}/root")});
            push(&mut pod["containers"][0]["env"], named);
        }
        if self.program == Program::Deaf {
            pod["terminationGracePeriodSeconds"] = json!(10);
        }
        self.add_container(pod);
    }

    fn place_data(self, pod: &mut Value) {
        let named = |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let mount = &mut pod["containers"][0]["volumeMounts"][0];
        let volume = mount["name"].clone();
        match self.data {
            Data::Claim => {}
            Data::SubPath => mount["subPath"] = json!("mysql"),
            Data::Below => mount["mountPath"] = json!("/srv/mariadb"),
            Data::InPod => push(&mut pod["volumes"], json!({"name": volume, "emptyDir": {}})),
            Data::Shared => {
                mount["subPathExpr"] = json!("$(POD_NAME)");
                push(
                    &mut pod["volumes"],
                    json!({"name": volume, "persistentVolumeClaim": {"claimName": SHARED}}),
                );
            }
            Data::OnNode => {
                mount["subPathExpr"] = json!("$(POD_NAMESPACE)/$(POD_NAME)");
                push(
                    &mut pod["volumes"],
                    json!({"name": volume, "hostPath": {"path": ON_NODE, "type": "DirectoryOrCreate"}}),
                );
                pod["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"});
            }
        }
        if matches!(self.data, Data::Shared | Data::OnNode) {
            let environment = &mut pod["containers"][0]["env"];
            push(environment, named("POD_NAME", "metadata.name"));
            push(environment, named("POD_NAMESPACE", "metadata.namespace"));
            // All of them run where the data lie.
            if let Some(pod) = pod.as_object_mut() {
                pod.remove("topologySpreadConstraints");
            }
        }
    }

    fn mount_config(self, pod: &mut Value) {
        if self.config == Config::File {
            return;
        }
        if let Some(mounts) = pod["containers"][0]["volumeMounts"].as_array_mut() {
            mounts.retain(|mount| mount["subPath"] != "db.cnf");
        }
        push(
            &mut pod["containers"][0]["volumeMounts"],
            json!({"name": "settings", "mountPath": "/etc/mysql/conf.d"}),
        );
        let map = json!({"name": pod["volumes"][0]["configMap"]["name"], "items": [{"key": "db.cnf", "path": "db.cnf"}]});
        push(
            &mut pod["volumes"],
            match self.config {
                Config::Projected => {
                    json!({"name": "settings", "projected": {"sources": [{"configMap": map}]}})
                }
                Config::Written => json!({"name": "settings", "emptyDir": {}}),
                Config::Folder | Config::File => json!({"name": "settings", "configMap": map}),
            },
        );
        if self.config == Config::Written {
            add_init(
                pod,
                &json!({
                    "name": "configure", "image": "bed.local/busybox:1", "imagePullPolicy": "IfNotPresent",
                    "command": ["cp", "/config/db.cnf", "/settings/"],
                    "volumeMounts": [{"name": "config", "mountPath": "/config"}, {"name": "settings", "mountPath": "/settings"}],
                }),
            );
        }
    }

    fn add_container(self, pod: &mut Value) {
        let server = pod["containers"][0].clone();
        match self.beside {
            Beside::Nobody => {}
            Beside::First => pod["containers"] = json!([sleeper("beside"), server]),
            Beside::Last => push(&mut pod["containers"], sleeper("beside")),
            Beside::Native => {
                let mut native = sleeper("beside");
                native["restartPolicy"] = json!("Always");
                add_init(pod, &native);
            }
            Beside::Tools => {
                let socket = json!({"name": "socket", "mountPath": "/run/mysqld"});
                let mut tools = sleeper("dump");
                tools["image"] = server["image"].clone();
                tools["volumeMounts"] = json!([socket]);
                pod["containers"] = json!([tools, server]);
                let mounts = &mut pod["containers"][1]["volumeMounts"];
                if !mounts
                    .as_array()
                    .is_some_and(|mounts| mounts.contains(&socket))
                {
                    push(mounts, socket);
                    push(
                        &mut pod["volumes"],
                        json!({"name": "socket", "emptyDir": {}}),
                    );
                }
            }
        }
    }
}

/// The password comes from a file, for the probes too.
fn hide_password(server: &mut Value) {
    if let Some(env) = server["env"].as_array_mut() {
        env.retain(|variable| variable["name"] != "MARIADB_ROOT_PASSWORD");
    }
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        let script = &mut server[probe]["exec"]["command"][2];
        *script = json!(
            script
                .as_str()
                .unwrap_or_default()
                .replace("$MARIADB_ROOT_PASSWORD", &format!("$(cat {FILES}/root)"))
        );
    }
    push(
        &mut server["volumeMounts"],
        json!({"name": "passwords", "mountPath": FILES}),
    );
}

/// The claim that all pods share.
pub const SHARED: &str = "db-shared";

fn add_init(pod: &mut Value, container: &Value) {
    if pod["initContainers"].is_null() {
        pod["initContainers"] = json!([]);
    }
    push(&mut pod["initContainers"], container.clone());
}

/// `SubPath, Folder, Tools, Exec, Socket, Type`
impl fmt::Display for Mix {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            config,
            data,
            beside,
            program,
            login,
            strategy,
        } = self;
        write!(
            out,
            "{data:?}, {config:?}, {beside:?}, {program:?}, {login:?}, {strategy:?}"
        )
    }
}

/// Each choice comes once in as many numbers as there are choices; where it begins differs by habit and from round to round.
fn one_of<T: Copy>(number: u64, habit: u64, choices: &[T]) -> T {
    let count = choices.len() as u64;
    // One step of splitmix64.
    let mut turn = (number / count * 8 + habit).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    turn = (turn ^ (turn >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    turn = (turn ^ (turn >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    turn ^= turn >> 31;
    choices[usize::try_from((number + turn % count) % count).unwrap_or_default()]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::{Source, Version};
    use super::*;

    #[test]
    fn the_first_few_have_each_habit_at_least_once() {
        let mixes: Vec<_> = (0..16).map(Mix::nth).collect();
        let count = |of: fn(&(Mix, Kind, u32)) -> String| {
            mixes.iter().map(of).collect::<BTreeSet<_>>().len()
        };
        let counts = [
            count(|(mix, ..)| format!("{:?}", mix.config)),
            count(|(mix, ..)| format!("{:?}", mix.data)),
            count(|(mix, ..)| format!("{:?}", mix.beside)),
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
            let (mix, kind, members) = Mix::nth(number);
            let shape = Shape {
                members,
                ..Shape::of(Source::Mix(mix), kind, Version::V11_8)
            };
            let secrets = super::super::Secrets {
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
            let ended = std::process::Command::new("bash")
                .args(["-n", "-c", script])
                .output()
                .unwrap();
            assert!(
                ended.status.success(),
                "{mix}: {}\n{script}",
                String::from_utf8_lossy(&ended.stderr)
            );
            let spec = &find("StatefulSet")["spec"];
            let pod = &spec["template"]["spec"];
            let names = |list: &Value| -> BTreeSet<String> {
                let all = list.as_array().into_iter().flatten();
                all.filter_map(|one| one["name"].as_str().or(one["metadata"]["name"].as_str()))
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
