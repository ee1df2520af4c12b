//! What the owner has installed, and its manifest.

use anyhow::{Result, ensure};
use bed::images::GivenImage;
use bed::testing::shape::mix::{DataLocation, HOST_PATH_DIR};
use bed::testing::shape::{
    CLIENT_SERVICE, CLUSTER_NAME, ClusterKind, ClusterPasswords, ClusterShape, HabitMix,
    ManifestSource, MariadbSeries, PASSWORD_SECRET, PRIMARY_SET, SECONDARY_SET, WRITER_DATABASE,
    WRITER_USER,
};
use clap::{Args, Parser, ValueEnum};
use serde_json::{Value, json};

use super::{name_of, text};

/// The name of the application's Deployment.
pub const APPLICATION: &str = "web";
pub const OLD_SERIES: &str = "10.11";
pub const NEW_SERIES: &str = "11.8";
/// The ConfigMap whose key names the pod that does not become Ready with the new series.
pub const STALL_CONFIG_MAP: &str = "stall";

fn available_series() -> Vec<&'static str> {
    let mut series = vec![OLD_SERIES, NEW_SERIES];
    series.extend(GivenImage::get().map(GivenImage::series));
    series
}

#[derive(Clone, Debug, Parser)]
pub struct Installation {
    #[arg(long, default_value = "deployment")]
    pub workload: Workload,
    #[arg(long, default_value = "single")]
    pub topology: Topology,
    #[arg(long, default_value = OLD_SERIES, value_parser = available_series())]
    pub series: String,
    /// The number of a [`HabitMix`], for a StatefulSet with a start script of its own.
    #[arg(long)]
    pub habits: Option<u64>,
    #[command(flatten)]
    pub stock: StockOptions,
    /// Whether the PVCs can be expanded.
    #[arg(long)]
    pub expandable: bool,
    /// The memory limit, such as `256Mi`.
    #[arg(long)]
    pub memory: Option<String>,
    #[arg(long)]
    pub tz: Option<String>,
    /// Lines of my.cnf.
    #[arg(long = "set")]
    pub settings: Vec<String>,
    /// Whether my.cnf ends with a group for clients.
    #[arg(long)]
    pub client_group: bool,
    /// Whether the application reads only `DATABASE_URL`.
    #[arg(long)]
    pub url: bool,
    /// Whether triggers, an event and a foreign key link the two databases.
    #[arg(long)]
    pub linked: bool,
    /// Whether the application only reads after its first day.
    #[arg(long)]
    pub idle: bool,
    /// Further rows of 1 kB.
    #[arg(long, default_value_t = 0)]
    pub rows: u32,
    /// Further rows of 14 MB.
    #[arg(long, default_value_t = 0)]
    pub blobs: u32,
    /// An upgrade to the new series that stays unfinished during all events.
    #[arg(long)]
    pub background: Option<Background>,
    /// The partition of the canary. Default: the last ordinal.
    #[arg(long, requires = "background")]
    pub partition: Option<u32>,
    #[arg(long, default_value = "finish", requires = "background")]
    pub end: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Background {
    /// `upgrade --partition` holds it.
    Canary,
    /// After `kubectl set image`, the first new pod runs but fails its readiness probe.
    Stalled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Ending {
    Finish,
    Undo,
    /// The stalled pod becomes Ready, and Kubernetes replaces the others.
    Rollout,
}

/// The choices for a single server that the official image's entrypoint starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct StockOptions {
    #[arg(long, value_enum, default_value_t)]
    pub storage: Storage,
    #[arg(long, value_enum, default_value_t)]
    pub root: RootPassword,
    #[arg(long, value_enum, default_value_t)]
    pub probes: Probes,
    /// Whether a Deployment has the default strategy instead of `Recreate`.
    #[arg(long)]
    pub rolling: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    Deployment,
    Statefulset,
    Bitnami,
    Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Topology {
    Single,
    Galera,
    Replication,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Storage {
    #[default]
    Pvc,
    HostPath,
    EmptyDir,
    Container,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum RootPassword {
    #[default]
    Secret,
    Literal,
    Empty,
    Random,
    File,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Probes {
    None,
    #[default]
    Tcp,
    Healthcheck,
    /// As root, with the container's password.
    Login,
}

impl Installation {
    pub fn validate(&self) -> Result<()> {
        ensure!(
            self.workload != Workload::Deployment || self.is_single(),
            "a Deployment is a single server: choose another --workload"
        );
        ensure!(
            self.habits.is_none() || self.workload == Workload::Statefulset,
            "--habits requires --workload statefulset"
        );
        ensure!(
            self.is_stock() || self.stock == StockOptions::default(),
            "--storage, --root, --probes and --rolling apply only to a single server \
             in a Deployment or StatefulSet without --habits"
        );
        ensure!(
            self.background.is_none() || self.can_have_background(),
            "--background requires several members of {OLD_SERIES}, each with a PVC that is not --expandable"
        );
        if self.background == Some(Background::Stalled) {
            ensure!(
                self.workload != Workload::Operator && self.partition.is_none(),
                "--background stalled works with neither the operator nor --partition"
            );
        } else {
            ensure!(
                self.end != Ending::Rollout,
                "--end rollout requires --background stalled"
            );
        }
        Ok(())
    }

    /// The rule `series` knows a volume by the name of its folder on the node.
    pub fn can_have_background(&self) -> bool {
        let has_own_pvcs = self.habit_mix().is_none_or(|mix| {
            matches!(
                mix.data,
                DataLocation::Claim | DataLocation::SubPath | DataLocation::BelowMount
            )
        });
        !self.is_single() && self.series == OLD_SERIES && has_own_pvcs && !self.expandable
    }

    /// The StatefulSet in which an upgrade begins.
    pub fn upgraded_set(&self) -> &'static str {
        if self.has_two_sets() {
            SECONDARY_SET
        } else {
            CLUSTER_NAME
        }
    }

    pub fn last_ordinal(&self) -> u32 {
        self.shape().members - 1 - u32::from(self.has_two_sets())
    }

    pub fn stalled_pod(&self) -> String {
        format!("{}-{}", self.upgraded_set(), self.last_ordinal())
    }

    pub fn new_image(&self) -> String {
        let repository = match (self.workload, self.topology) {
            (Workload::Bitnami, Topology::Galera) => "mariadb-galera",
            (Workload::Bitnami, _) => "bitnami-mariadb",
            _ => "mariadb",
        };
        format!("bed.local/{repository}:{NEW_SERIES}")
    }

    pub fn is_single(&self) -> bool {
        self.topology == Topology::Single
    }

    /// Whether [`StockOptions`] apply.
    pub fn is_stock(&self) -> bool {
        matches!(self.workload, Workload::Deployment | Workload::Statefulset)
            && self.is_single()
            && self.habits.is_none()
    }

    pub fn data_outlives_pods(&self) -> bool {
        matches!(self.stock.storage, Storage::Pvc | Storage::HostPath)
            && !self.habit_mix().is_some_and(HabitMix::loses_data)
    }

    pub fn habit_mix(&self) -> Option<HabitMix> {
        self.habits.map(|number| HabitMix::nth(number).0)
    }

    pub fn has_two_sets(&self) -> bool {
        (self.workload, self.topology) == (Workload::Bitnami, Topology::Replication)
    }

    /// The name that the owner gives to the plugin.
    pub fn cluster_name(&self) -> &'static str {
        if self.has_two_sets() {
            PRIMARY_SET
        } else {
            CLUSTER_NAME
        }
    }

    pub fn shape(&self) -> ClusterShape {
        let kind = match self.topology {
            Topology::Single => ClusterKind::Single,
            Topology::Galera => ClusterKind::Galera,
            Topology::Replication => ClusterKind::Replication,
        };
        let series = match (self.series.as_str(), GivenImage::get()) {
            (series, Some(given)) if series == given.series() => {
                MariadbSeries::Given(given.series())
            }
            (OLD_SERIES, _) => MariadbSeries::V10_11,
            _ => MariadbSeries::V11_8,
        };

        let mut shape = ClusterShape::new(kind, series);
        shape.source = match self.workload {
            Workload::Deployment => ManifestSource::Deployment,
            Workload::Statefulset => self.habit_mix().map_or(shape.source, ManifestSource::Mix),
            Workload::Bitnami if self.has_two_sets() => ManifestSource::TwoSets,
            Workload::Bitnami => ManifestSource::Bitnami,
            Workload::Operator => ManifestSource::Operator,
        };
        shape.has_anti_affinity = false;
        if self.expandable {
            shape.storage_class = "bed-xfs-grow";
        }
        shape
    }

    /// All objects of the database and of the application.
    pub fn manifest(&self, namespace: &str, passwords: &ClusterPasswords) -> Vec<Value> {
        let mut objects = self.shape().objects(passwords);
        if self.is_stock() {
            objects.retain(|object| object["kind"] == "Secret");
            objects.extend(self.stock_objects(CLUSTER_NAME, namespace, passwords));
        }
        for object in &mut objects {
            self.customize(object, passwords);
        }
        if self.background == Some(Background::Stalled) {
            self.add_cause_of_stall(&mut objects);
        }
        objects.push(self.application());
        objects
    }

    /// Makes the readiness probe of one pod fail with the new series, while a ConfigMap names the pod.
    fn add_cause_of_stall(&self, objects: &mut Vec<Value>) {
        let container_name = self.shape().layout().container;
        let is_upgraded = |object: &&mut Value| {
            object["kind"] == "StatefulSet" && name_of(object) == self.upgraded_set()
        };
        for set in objects.iter_mut().filter(is_upgraded) {
            let pod = &mut set["spec"]["template"]["spec"];
            let volume = json!({"name": "stall", "configMap": {"name": STALL_CONFIG_MAP}});
            push(&mut pod["volumes"], volume);

            let containers = pod["containers"].as_array_mut().into_iter().flatten();
            for server in containers.filter(|container| container["name"] == container_name) {
                let mount = json!({"name": "stall", "mountPath": "/stall"});
                push(&mut server["volumeMounts"], mount);
                let script = &mut server["readinessProbe"]["exec"]["command"][2];
                *script = json!(format!(
                    "if [ -e /stall/$HOSTNAME ] && mariadb --version | grep -qF ' {NEW_SERIES}.'; \
                     then echo unknown version; exit 1; fi; {}",
                    text(script)
                ));
            }
        }
        objects.push(json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": STALL_CONFIG_MAP},
            "data": {self.stalled_pod(): ""},
        }));
    }

    pub fn client_service(&self) -> &'static str {
        match self.workload {
            Workload::Statefulset if !self.is_stock() => CLIENT_SERVICE,
            Workload::Operator if !self.is_single() => "db-primary",
            _ => self.cluster_name(),
        }
    }

    fn customize(&self, object: &mut Value, passwords: &ClusterPasswords) {
        let last_group = if self.client_group {
            "\n[client]\nconnect-timeout=20"
        } else {
            ""
        };
        append_settings(object, &(self.settings.join("\n") + last_group));
        if name_of(object) == PASSWORD_SECRET {
            if self.url {
                object["stringData"]["url"] = json!(self.database_url(&passwords.writer));
            }
            if self.workload == Workload::Operator {
                object["metadata"]["labels"] = json!({"k8s.mariadb.com/watch": ""});
            }
        }

        let container_name = self.shape().layout().container;
        let server = if object["kind"] == "MariaDB" {
            object.get_mut("spec")
        } else {
            object
                .pointer_mut("/spec/template/spec/containers")
                .and_then(Value::as_array_mut)
                .and_then(|all| all.iter_mut().find(|one| one["name"] == container_name))
        };
        let Some(server) = server else { return };
        if let Some(zone) = &self.tz {
            push(&mut server["env"], variable("TZ", zone));
        }
        if let Some(limit) = &self.memory {
            server["resources"] = json!({"limits": {"memory": limit}});
        }
    }

    pub fn database_url(&self, password: &str) -> String {
        let host = self.client_service();
        format!("mysql://{WRITER_USER}:{password}@{host}:3306/{WRITER_DATABASE}")
    }

    fn application(&self) -> Value {
        let env = if self.url {
            json!([secret_variable("DATABASE_URL", "url")])
        } else {
            json!([
                variable("DB_HOST", self.client_service()),
                variable("DB_USER", WRITER_USER),
                variable("DB_NAME", WRITER_DATABASE),
                secret_variable("DB_PASSWORD", "writer"),
            ])
        };
        let pod = json!({
            "terminationGracePeriodSeconds": 0,
            "containers": [{"name": APPLICATION, "image": "bed.local/busybox:1", "command": ["sleep", "86400"], "env": env}],
        });
        workload_object("Deployment", APPLICATION, &pod)
    }

    /// A single server as tutorials write it.
    pub fn stock_objects(
        &self,
        name: &str,
        namespace: &str,
        passwords: &ClusterPasswords,
    ) -> Vec<Value> {
        let mut objects = vec![
            json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name},
                "data": {"my.cnf": "[mysqld]\ninnodb_log_file_size=32M\n"},
            }),
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
                "spec": {"selector": {"app": name}, "ports": [{"port": 3306}]},
            }),
        ];
        let mut claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "storageClassName": self.shape().storage_class,
                "resources": {"requests": {"storage": "1Gi"}},
            },
        });
        let mut pod = self.stock_pod(name, namespace, passwords);
        let has_pvc = self.stock.storage == Storage::Pvc;

        if self.workload == Workload::Statefulset {
            let mut set = workload_object("StatefulSet", name, &pod);
            set["spec"]["serviceName"] = json!(name);
            if has_pvc {
                set["spec"]["volumeClaimTemplates"] = json!([claim]);
            }
            objects.push(set);
            return objects;
        }

        if has_pvc {
            claim["metadata"]["name"] = json!(format!("{name}-data"));
            let volume =
                json!({"name": "data", "persistentVolumeClaim": {"claimName": name_of(&claim)}});
            push(&mut pod["volumes"], volume);
            objects.push(claim);
        }
        let mut deployment = workload_object("Deployment", name, &pod);
        if !self.stock.rolling {
            deployment["spec"]["strategy"] = json!({"type": "Recreate"});
        }
        objects.push(deployment);
        objects
    }

    fn stock_pod(&self, name: &str, namespace: &str, passwords: &ClusterPasswords) -> Value {
        let mut pod = json!({"containers": [self.stock_container(passwords)]});
        let mut volumes = vec![json!({"name": "config", "configMap": {"name": name}})];
        let mut mounts = vec![json!({"name": "config", "mountPath": "/etc/mysql/conf.d"})];
        if self.stock.root == RootPassword::File {
            volumes.push(json!({"name": "passwords", "secret": {"secretName": PASSWORD_SECRET}}));
            mounts.push(json!({"name": "passwords", "mountPath": "/run/passwords"}));
        }

        if self.stock.storage != Storage::Container {
            mounts.push(json!({"name": "data", "mountPath": "/var/lib/mysql"}));
        }
        match self.stock.storage {
            Storage::Pvc | Storage::Container => {}
            Storage::EmptyDir => volumes.push(json!({"name": "data", "emptyDir": {}})),
            Storage::HostPath => {
                let path = format!("{HOST_PATH_DIR}/{namespace}");
                volumes.push(json!({"name": "data", "hostPath": {"path": path, "type": "DirectoryOrCreate"}}));
                pod["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"});
            }
        }
        pod["volumes"] = json!(volumes);
        pod["containers"][0]["volumeMounts"] = json!(mounts);
        pod
    }

    fn stock_container(&self, passwords: &ClusterPasswords) -> Value {
        let root = match self.stock.root {
            RootPassword::Secret => secret_variable("MARIADB_ROOT_PASSWORD", "root"),
            RootPassword::Literal => variable("MYSQL_ROOT_PASSWORD", &passwords.root),
            RootPassword::Empty => variable("MARIADB_ALLOW_EMPTY_ROOT_PASSWORD", "1"),
            RootPassword::Random => variable("MARIADB_RANDOM_ROOT_PASSWORD", "1"),
            RootPassword::File => variable("MARIADB_ROOT_PASSWORD_FILE", "/run/passwords/root"),
        };
        let mut container = json!({
            "name": "mariadb", "image": format!("bed.local/mariadb:{}", self.series),
            "env": [
                root,
                variable("MARIADB_DATABASE", WRITER_DATABASE),
                variable("MARIADB_USER", WRITER_USER),
                secret_variable("MARIADB_PASSWORD", "writer"),
                variable("MARIADB_INITDB_SKIP_TZINFO", "1"),
            ],
        });

        let mut probe = match self.stock.probes {
            Probes::None => return container,
            Probes::Tcp => json!({"tcpSocket": {"port": 3306}}),
            Probes::Healthcheck => {
                json!({"exec": {"command": ["healthcheck.sh", "--connect", "--innodb_initialized"]}})
            }
            Probes::Login => {
                let login = format!(
                    "MYSQL_PWD=${} exec mariadb-admin -uroot status",
                    text(&root["name"])
                );
                json!({"exec": {"command": ["sh", "-c", login]}})
            }
        };
        probe["timeoutSeconds"] = json!(8);
        probe["periodSeconds"] = json!(3);
        container["readinessProbe"] = probe.clone();
        probe["periodSeconds"] = json!(10);
        probe["initialDelaySeconds"] = json!(60);
        container["livenessProbe"] = probe;
        container
    }
}

/// Appends lines to the my.cnf of a ConfigMap or `MariaDB` object. Returns whether it has one.
pub fn append_settings(object: &mut Value, lines: &str) -> bool {
    ["/data/my.cnf", "/data/db.cnf", "/spec/myCnf"]
        .iter()
        .any(|pointer| {
            let file = object.pointer_mut(pointer);
            file.map(|file| *file = json!(format!("{}\n[mysqld]\n{lines}\n", text(file))))
                .is_some()
        })
}

fn workload_object(kind: &str, name: &str, pod: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
        "spec": {
            "replicas": 1, "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
        },
    })
}

fn variable(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value})
}

fn secret_variable(name: &str, key: &str) -> Value {
    json!({"name": name, "valueFrom": {"secretKeyRef": {"name": PASSWORD_SECRET, "key": key}}})
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(list) => list.push(item),
        None => *list = json!([item]),
    }
}
