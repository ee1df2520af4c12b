//! The values of the Helm charts that the plugin knows, in the version that is installed.

#[cfg(test)]
mod tests;

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::kubernetes::gitops::record::FieldRole;
use model::kubernetes::{ChartKind, PodLayout};
use model::version::Version;

use crate::manager::mariadb_object;

use KnownChart::{Bitnami, BitnamiGalera, CloudPirates, CloudPiratesGalera, Groundhog2k};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownChart {
    Bitnami,
    BitnamiGalera,
    CloudPirates,
    CloudPiratesGalera,
    Groundhog2k,
}

type ChartVersion = (u32, u32, u32);

/// The versions that have added a value. Helm silently ignores it in earlier ones.
const ADDED_VALUES: [(KnownChart, &str, ChartVersion); 7] = [
    (Bitnami, "topologySpreadConstraints", (9, 5, 0)),
    (Bitnami, "startupProbe", (9, 7, 0)),
    (Bitnami, "image.digest", (11, 3, 0)),
    (Bitnami, "terminationGracePeriodSeconds", (20, 5, 3)),
    (BitnamiGalera, "startupProbe", (5, 4, 0)),
    (BitnamiGalera, "topologySpreadConstraints", (5, 14, 0)),
    (BitnamiGalera, "image.digest", (7, 4, 4)),
];

/// The name of the image's value in a chart that has no `image.digest`.
pub const IMAGE_TAG_VALUE: &str = "image.tag";

/// The value with which a chart that has no `persistence` takes an existing PVC.
pub const CLAIM_NAME_VALUE: &str = "storage.persistentVolumeClaimName";

/// The chart of one StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct InstalledChart {
    pub kind: KnownChart,
    version: Option<ChartVersion>,
    is_secondary: Option<bool>,
}

impl InstalledChart {
    #[must_use]
    pub fn detect(layout: &PodLayout) -> Option<Self> {
        let label = |name: &str| layout.pod_labels.get(name).map(String::as_str);
        let chart_version = label("helm.sh/chart").and_then(|chart| chart.strip_prefix("mariadb-"));
        let has_mount = |volume: &str, path: &str| {
            layout
                .mounts
                .iter()
                .any(|mount| mount.volume == volume && mount.path == path)
        };
        let (kind, version) = match &layout.chart {
            Some(chart) if chart.kind == ChartKind::Bitnami => (Bitnami, chart.version.as_deref()),
            Some(chart) => (BitnamiGalera, chart.version.as_deref()),
            None if layout.is_cloud_pirates_galera() => (
                CloudPiratesGalera,
                label("helm.sh/chart").and_then(|it| it.rsplit('-').next()),
            ),
            None if chart_version.is_some_and(|version| version.starts_with("0.")) => {
                (CloudPirates, chart_version)
            }
            None if has_mount("configs", "/etc/mysql/conf.d")
                && has_mount("scripts", "/docker-entrypoint-initdb.d") =>
            {
                (Groundhog2k, None)
            }
            None => return None,
        };
        let version = version.and_then(|it| it.parse::<Version>().ok());
        let component = label("app.kubernetes.io/component").or(label("component"));
        Some(Self {
            kind,
            version: version.map(|it| (it.major, it.minor, it.patch)),
            is_secondary: component.map(|it| ["secondary", "slave"].contains(&it)),
        })
    }

    fn is_before(self, version: ChartVersion) -> bool {
        self.version.is_some_and(|it| it < version)
    }

    /// False for a value that was added later, or if the version is unknown.
    fn has_value(self, name: &str) -> bool {
        let mut added = ADDED_VALUES
            .iter()
            .filter(|it| (it.0, it.1) == (self.kind, name));
        added.all(|(_, _, since)| self.version >= Some(*since))
    }

    /// The keys for the primary and the replicas in Bitnami's chart.
    fn role_sections(self) -> [&'static str; 2] {
        if self.is_before((8, 0, 0)) {
            ["master", "slave"]
        } else {
            ["primary", "secondary"]
        }
    }

    fn section(self) -> Option<&'static str> {
        (self.kind == Bitnami)
            .then(|| self.role_sections()[usize::from(self.is_secondary == Some(true))])
    }

    /// Puts `values` below the key of the StatefulSet. `None` if this version lacks one of them.
    #[must_use]
    pub fn place_values(self, values: Value) -> Option<Value> {
        let has_all = values.as_object()?.keys().all(|it| self.has_value(it));
        has_all.then(|| match self.section() {
            Some(section) => json!({ section: values }),
            None => values,
        })
    }

    /// The values for a PodDisruptionBudget that allows one eviction.
    #[must_use]
    pub fn budget_values(self) -> Option<Value> {
        self.version?;
        let (key, switch) = match self.kind {
            CloudPirates | CloudPiratesGalera | Groundhog2k => return None,
            Bitnami if self.is_before((8, 0, 0)) => ("podDisruptionBudget", "enabled"),
            Bitnami if self.is_before((10, 0, 0)) => ("pdb", "enabled"),
            BitnamiGalera if self.is_before((13, 2, 0)) => ("podDisruptionBudget", "create"),
            Bitnami | BitnamiGalera => ("pdb", "create"),
        };
        self.place_values(json!({key: {switch: true, "minAvailable": "", "maxUnavailable": 1}}))
    }

    /// The name of the list that becomes the arguments of the server, if the chart has one.
    #[must_use]
    pub const fn arguments_value(self) -> Option<&'static str> {
        match self.kind {
            CloudPirates => Some("args"),
            Groundhog2k => Some("settings.arguments"),
            Bitnami | BitnamiGalera | CloudPiratesGalera => None,
        }
    }

    /// The name of the value that sets a field of the StatefulSet.
    #[must_use]
    pub fn value_name(self, role: &FieldRole) -> Option<String> {
        let in_section = |name: &str| {
            self.section()
                .map_or_else(|| name.to_owned(), |section| format!("{section}.{name}"))
        };
        let name = match (role, self.kind) {
            (FieldRole::Image, Bitnami | BitnamiGalera) if self.has_value("image.digest") => {
                "image"
            }
            (FieldRole::Image, _) => IMAGE_TAG_VALUE,
            (FieldRole::Replicas, Bitnami) if self.is_secondary == Some(false) => return None,
            (FieldRole::Replicas, Bitnami) if self.is_before((8, 0, 0)) => "slave.replicas",
            (FieldRole::Replicas, Bitnami) => "secondary.replicaCount",
            (FieldRole::Replicas, BitnamiGalera) => "replicaCount",
            (FieldRole::Replicas, CloudPiratesGalera) => "galera.replicaCount",
            (FieldRole::Size(_), Groundhog2k) => "storage.requestedSize",
            (FieldRole::DataMount { .. }, Groundhog2k) => CLAIM_NAME_VALUE,
            (FieldRole::Size(_), _) => return Some(in_section("persistence.size")),
            (FieldRole::DataMount { .. }, _) => return Some(in_section("persistence")),
            (FieldRole::Resources, _) => return Some(in_section("resources")),
            _ => return None,
        };
        Some(name.to_owned())
    }
}

/// The Helm release of a StatefulSet whose chart is known.
pub struct KnownRelease<'a> {
    pub name: &'a str,
    pub chart: InstalledChart,
}

impl<'a> KnownRelease<'a> {
    #[must_use]
    pub fn new(name: Option<&'a str>, layout: &PodLayout) -> Option<Self> {
        Some(Self {
            name: name?,
            chart: InstalledChart::detect(layout)?,
        })
    }
}

/// Where the user adds server options, given as `NAME=VALUE`, and their form in that place.
#[must_use]
pub fn place_options(
    snapshot: &Snapshot,
    release: Option<&KnownRelease<'_>>,
    options: Vec<String>,
) -> (String, Vec<String>) {
    if let Some(object) = mariadb_object(snapshot) {
        return (
            format!("[mariadb] in spec.myCnf of MariaDB {}", object.name),
            options,
        );
    }
    let Some(KnownRelease { name, chart }) = release else {
        let mut names = snapshot
            .workloads()
            .map(|it| it.pod_layout.only_option_config_map());
        let place = match (names.next(), names.next()) {
            (Some(Some(name)), None) => format!("ConfigMap {name}"),
            _ => "the option file of the servers".to_owned(),
        };
        return (format!("[mariadb] in {place}"), options);
    };
    let flags = options.iter().map(|option| format!("--{option}")).collect();
    let (value, lines) = match chart.kind {
        Groundhog2k => ("[mariadb] in customConfig".to_owned(), options),
        CloudPirates | CloudPiratesGalera => (
            "[mariadb] in config.customConfiguration".to_owned(),
            options,
        ),
        BitnamiGalera => ("extraFlags".to_owned(), flags),
        Bitnami => {
            let [primary, secondary] = chart.role_sections();
            (
                format!("{primary}.extraFlags and {secondary}.extraFlags"),
                flags,
            )
        }
    };
    (format!("{value} of Helm release {name}"), lines)
}
