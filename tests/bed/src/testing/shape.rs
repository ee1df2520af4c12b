//! The shape of a test cluster: who manages it, and its Kubernetes objects as users of that kind
//! write them.

mod bitnami;
mod deployment;
pub mod habit;
pub mod mix;
mod operator;
pub mod plain;
mod textbook;
mod two_sets;

use std::fmt;

use serde_json::{Value, json};

use crate::images::{GivenImage, UpgradePair, upgrade_versions};

pub use bitnami::BitnamiFlavor;
pub use deployment::{DEPLOYMENT_PVC, STOP_DELAY_FILE};
pub use habit::Habit;
pub use mix::HabitMix;
pub use plain::{GaleraStart, PlainOptions, ReadinessCheck};
pub use two_sets::{PRIMARY_SET, SECONDARY_SET};

/// The name of the StatefulSet, and of the operator's object or the chart's release that it belongs
/// to.
pub const CLUSTER_NAME: &str = "db";
/// The client Service of a plain cluster. With replication, it selects the initial primary.
pub const CLIENT_SERVICE: &str = "db-client";
/// Account of the writers, known on every kind of cluster.
pub const WRITER_USER: &str = "writer";
/// Database of the writers.
pub const WRITER_DATABASE: &str = "trial";
/// The name of the Secret with the passwords of a cluster.
pub const PASSWORD_SECRET: &str = "db-passwords";

/// The data directory of hand-written StatefulSets and of the operator.
const DEFAULT_DATADIR: &str = "/var/lib/mysql";
/// The data directory of shapes that do not use the default. The volume is mounted one level above
/// it.
const CUSTOM_DATADIR: &str = "/srv/mariadb/mysql";
/// The mount path of the Secret, in shapes that pass passwords as files.
const PASSWORD_DIR: &str = "/run/passwords";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterKind {
    Galera,
    /// GTID replication: ordinal 0 is the primary at first.
    Replication,
    /// One server.
    Single,
    /// Servers in one set that do not form a cluster.
    Independent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MariadbSeries {
    V10_11,
    V11_8,
    /// That of the [`GivenImage`].
    Given(&'static str),
}

impl fmt::Display for MariadbSeries {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::V10_11 => "10.11",
            Self::V11_8 => "11.8",
            Self::Given(series) => series,
        })
    }
}

/// Who wrote the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManifestSource {
    /// Written by hand, following good practice.
    Plain(PlainOptions),
    /// Written by hand, with one unusual habit.
    Habit(Habit),
    /// Written by hand, with a combination of habits.
    Mix(HabitMix),
    /// mariadb-operator, from an object of its own.
    Operator,
    /// An imitation of one of Bitnami's charts.
    Bitnami,
    /// Replication as tutorials describe it: the ordinal decides the role.
    Textbook,
    /// Replication with the primary in one StatefulSet and the replicas in another.
    TwoSets,
    /// A single server in a Deployment.
    Deployment,
}

/// The description of a test cluster, from which its Kubernetes objects are generated.
#[derive(Clone, Debug)]
pub struct ClusterShape {
    pub source: ManifestSource,
    pub kind: ClusterKind,
    pub version: MariadbSeries,
    pub members: u32,
    /// `bed-dir`: a directory; `bed-ext4`: a file system of exactly `size`.
    pub storage_class: &'static str,
    pub size: &'static str,
    /// Whether mariadb-operator requires a node for each member. It cannot be changed later.
    pub has_anti_affinity: bool,
    /// Default: a random name.
    pub namespace: Option<&'static str>,
}

/// The names, paths and port that a test needs to find in the pods of a shape.
#[derive(Clone, Copy, Debug)]
pub struct PodLayout {
    /// The container that runs the server.
    pub container: &'static str,
    /// The name of the volumeClaimTemplate for the data.
    pub claim_name: &'static str,
    pub datadir: &'static str,
    pub port: u16,
    pub first_ordinal: u32,
}

impl Default for PodLayout {
    fn default() -> Self {
        Self {
            container: "mariadb",
            claim_name: "data",
            datadir: DEFAULT_DATADIR,
            port: 3306,
            first_ordinal: 0,
        }
    }
}

impl ClusterShape {
    fn with_defaults(source: ManifestSource, kind: ClusterKind, version: MariadbSeries) -> Self {
        let members = if kind == ClusterKind::Single { 1 } else { 3 };
        Self {
            source,
            kind,
            version,
            members,
            storage_class: "bed-dir",
            size: "1Gi",
            has_anti_affinity: true,
            namespace: None,
        }
    }

    /// A plain StatefulSet, written by hand following good practice.
    #[must_use]
    pub fn new(kind: ClusterKind, version: MariadbSeries) -> Self {
        Self::plain(PlainOptions::default(), kind, version)
    }

    #[must_use]
    pub fn plain(plain: PlainOptions, kind: ClusterKind, version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Plain(plain), kind, version)
    }

    #[must_use]
    pub fn habit(habit: Habit, version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Habit(habit), habit.kind(), version)
    }

    /// The combination of habits with this number.
    #[must_use]
    pub fn mix(number: u64, version: MariadbSeries) -> Self {
        let (mix, kind, members) = HabitMix::nth(number);
        Self {
            members,
            ..Self::with_defaults(ManifestSource::Mix(mix), kind, version)
        }
    }

    /// A single server, or a Galera or replication cluster, managed by mariadb-operator.
    #[must_use]
    pub fn operator(kind: ClusterKind, version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Operator, kind, version)
    }

    /// A cluster as Bitnami's chart `mariadb-galera` renders it.
    #[must_use]
    pub fn bitnami(version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Bitnami, ClusterKind::Galera, version)
    }

    /// A single server as Bitnami's chart `mariadb` renders it.
    #[must_use]
    pub fn bitnami_single(version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Bitnami, ClusterKind::Single, version)
    }

    /// Replication with roles by ordinal, and a binary log only on ordinal 0.
    #[must_use]
    pub fn textbook(version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Textbook, ClusterKind::Replication, version)
    }

    /// Replication in two StatefulSets. Ordinal 0 stands for the pod of [`PRIMARY_SET`], and the
    /// higher ones for the pods of [`SECONDARY_SET`].
    #[must_use]
    pub fn two_sets(version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::TwoSets, ClusterKind::Replication, version)
    }

    /// A single server in a Deployment. Only the running cluster knows the name of its pod.
    #[must_use]
    pub fn deployment(version: MariadbSeries) -> Self {
        Self::with_defaults(ManifestSource::Deployment, ClusterKind::Single, version)
    }

    /// The same on the [`GivenImage`], if there is one that can take the place of this shape's.
    #[must_use]
    pub fn on_given_image(mut self) -> Self {
        let imitates_bitnami = matches!(
            self.source,
            ManifestSource::Bitnami | ManifestSource::TwoSets
        );
        if let Some(given) = GivenImage::get()
            && self.version == MariadbSeries::V11_8
            && !imitates_bitnami
        {
            self.version = MariadbSeries::Given(given.series());
        }
        self
    }

    /// The shape's name in trials, such as `operator_galera`. A plain shape is named after its
    /// kind.
    #[must_use]
    pub fn name(&self) -> String {
        let kind = format!("{:?}", self.kind).to_lowercase();
        match self.source {
            ManifestSource::Plain(_) => kind,
            ManifestSource::Habit(habit) => format!("habit_{}", habit.name()),
            ManifestSource::Mix(_) => format!("mix_{kind}"),
            ManifestSource::Operator => format!("operator_{kind}"),
            ManifestSource::Bitnami if self.kind == ClusterKind::Galera => "bitnami".to_owned(),
            ManifestSource::Bitnami => format!("bitnami_{kind}"),
            ManifestSource::Textbook => "textbook".to_owned(),
            ManifestSource::TwoSets => "two_sets".to_owned(),
            ManifestSource::Deployment => "deployment".to_owned(),
        }
    }

    #[must_use]
    pub fn layout(&self) -> PodLayout {
        match self.source {
            ManifestSource::Plain(_) | ManifestSource::Textbook | ManifestSource::Deployment => {
                PodLayout::default()
            }
            ManifestSource::TwoSets => two_sets::POD_LAYOUT,
            ManifestSource::Habit(habit) => habit.layout(),
            ManifestSource::Mix(mix) => mix.layout(),
            ManifestSource::Operator => operator::POD_LAYOUT,
            ManifestSource::Bitnami => bitnami::layout(self),
        }
    }

    /// The cluster as an argument of the plugin, such as `sts/db`.
    #[must_use]
    pub fn target(&self) -> String {
        match self.source {
            ManifestSource::Operator => format!("mariadb/{CLUSTER_NAME}"),
            ManifestSource::TwoSets => format!("sts/{PRIMARY_SET}"),
            ManifestSource::Deployment => format!("deploy/{CLUSTER_NAME}"),
            _ => format!("sts/{CLUSTER_NAME}"),
        }
    }

    /// Two images between which the cluster can roll in both directions.
    ///
    /// # Errors
    /// If the images have not been built.
    pub fn upgrade_images(&self) -> anyhow::Result<UpgradePair> {
        let pair = upgrade_versions(&self.version.to_string())?;
        Ok(match self.kind {
            ClusterKind::Galera => pair.without_downgrade(),
            _ => pair,
        })
    }

    /// All objects of the cluster, in the order of creation. `secrets` appear in one Secret and
    /// nowhere else.
    #[must_use]
    pub fn objects(&self, secrets: &ClusterPasswords) -> Vec<Value> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": PASSWORD_SECRET},
            "stringData": {"root": secrets.root, "writer": secrets.writer, "replication": secrets.replication},
        });
        let mut objects = vec![secret];
        objects.extend(match self.source {
            ManifestSource::Plain(plain) => plain.objects(self),
            ManifestSource::Habit(habit) => habit.objects(self),
            ManifestSource::Mix(mix) => mix.objects(self),
            ManifestSource::Operator => operator::objects(self),
            ManifestSource::Bitnami => bitnami::objects(self),
            ManifestSource::Textbook => textbook::objects(self),
            ManifestSource::TwoSets => two_sets::objects(self),
            ManifestSource::Deployment => deployment::objects(self),
        });
        objects
    }

    #[must_use]
    pub fn pod_name(&self, ordinal: u32) -> String {
        match (self.source, ordinal) {
            (ManifestSource::TwoSets, 0) => format!("{PRIMARY_SET}-0"),
            (ManifestSource::TwoSets, _) => format!("{SECONDARY_SET}-{}", ordinal - 1),
            _ => format!("{CLUSTER_NAME}-{ordinal}"),
        }
    }

    /// Pod names by ordinal.
    pub fn pod_names(&self) -> impl Iterator<Item = String> + use<> {
        let shape = self.clone();
        self.ordinals().map(move |ordinal| shape.pod_name(ordinal))
    }

    pub fn ordinals(&self) -> impl Iterator<Item = u32> + use<> {
        let first_ordinal = self.layout().first_ordinal;
        first_ordinal..first_ordinal + self.members
    }

    /// The PVC with a member's data.
    #[must_use]
    pub fn pvc_name(&self, ordinal: u32) -> String {
        match self.source {
            ManifestSource::Deployment => DEPLOYMENT_PVC.to_owned(),
            _ => format!("{}-{}", self.layout().claim_name, self.pod_name(ordinal)),
        }
    }

    fn claim_template(&self) -> Value {
        json!({
            "metadata": {"name": self.layout().claim_name},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "storageClassName": self.storage_class,
                "resources": {"requests": {"storage": self.size}},
            },
        })
    }
}

/// Settings that keep a server small, because a test machine runs a dozen.
const SMALL_SERVER_CONFIG: &str =
    "innodb_buffer_pool_size=64M\ninnodb_log_file_size=32M\nmax_connections=60\n";

fn container_resources() -> Value {
    json!({"requests": {"cpu": "50m", "memory": "256Mi"}, "limits": {"memory": "768Mi"}})
}

/// The user and the group `mysql` of the official image.
const MYSQL_ID: u32 = 999;

/// The `securityContext` of a container under the "restricted" Pod Security Standard, with a
/// read-only root file system.
fn restricted_security_context(user: u32) -> Value {
    json!({
        "runAsUser": user, "runAsGroup": user, "runAsNonRoot": true, "readOnlyRootFilesystem": true,
        "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
    })
}

/// Topology spread constraints for one member per node.
fn spread_constraints(labels: &Value) -> Value {
    json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": labels},
    }])
}

/// Returns `probe` set to run every `period` seconds and to fail after `failures` attempts.
fn with_probe_timing(probe: &Value, period: u32, failures: u32) -> Value {
    let mut probe = probe.clone();
    probe["periodSeconds"] = json!(period);
    probe["timeoutSeconds"] = json!(5);
    probe["failureThreshold"] = json!(failures);
    probe
}

/// Unique passwords, so that a test can search for them everywhere.
#[derive(Clone)]
pub struct ClusterPasswords {
    pub root: String,
    pub writer: String,
    pub replication: String,
}

impl ClusterPasswords {
    #[must_use]
    pub fn all(&self) -> [&str; 3] {
        [&self.root, &self.writer, &self.replication]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_passwords() -> ClusterPasswords {
        ClusterPasswords {
            root: "hush-root".into(),
            writer: "hush-writer".into(),
            replication: "hush-replication".into(),
        }
    }

    fn all_shapes() -> Vec<ClusterShape> {
        let version = MariadbSeries::V11_8;
        let kinds = [
            ClusterKind::Galera,
            ClusterKind::Replication,
            ClusterKind::Single,
            ClusterKind::Independent,
        ];
        let plain = kinds
            .into_iter()
            .map(|kind| ClusterShape::new(kind, version));
        let operator = [ClusterKind::Galera, ClusterKind::Replication]
            .into_iter()
            .map(|kind| ClusterShape::operator(kind, version));
        let habits = Habit::ALL
            .into_iter()
            .map(|habit| ClusterShape::habit(habit, version));
        plain
            .chain(operator)
            .chain(habits)
            .chain([
                ClusterShape::bitnami(version),
                ClusterShape::bitnami_single(version),
                ClusterShape::operator(ClusterKind::Single, version),
                ClusterShape::textbook(version),
                ClusterShape::two_sets(version),
                ClusterShape::deployment(version),
            ])
            .collect()
    }

    #[test]
    fn passwords_are_in_the_secret_only() {
        for shape in all_shapes() {
            let objects = shape.objects(&sample_passwords());
            let kinds_with_passwords: Vec<_> = objects
                .iter()
                .filter(|object| object.to_string().contains("hush-"))
                .map(|object| &object["kind"])
                .collect();
            assert_eq!(kinds_with_passwords, ["Secret"], "{}", shape.name());
        }
    }

    #[test]
    fn names_are_unique_and_containers_match_the_layout() {
        let mut names = std::collections::BTreeSet::new();
        for shape in all_shapes() {
            assert!(names.insert(shape.name()), "{} twice", shape.name());
            let objects = shape.objects(&sample_passwords());
            let Some(set) = objects
                .iter()
                .find(|object| object["apiVersion"] == "apps/v1")
            else {
                assert_eq!(shape.source, ManifestSource::Operator);
                continue;
            };

            let layout = shape.layout();
            let spec = &set["spec"]["template"]["spec"];
            let mut containers = spec["containers"].as_array().unwrap().iter();
            let server = containers
                .find(|container| container["name"] == layout.container)
                .unwrap();
            assert_eq!(
                server["ports"][0]["containerPort"],
                layout.port,
                "{}",
                shape.name()
            );

            let mounts = server["volumeMounts"].as_array().unwrap();
            let data = mounts
                .iter()
                .find(|mount| mount["name"] == layout.claim_name)
                .unwrap();
            assert!(
                layout
                    .datadir
                    .starts_with(data["mountPath"].as_str().unwrap()),
                "{}",
                shape.name()
            );

            assert_eq!(
                set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0),
                u64::from(layout.first_ordinal),
                "{}",
                shape.name()
            );
        }
    }
}
