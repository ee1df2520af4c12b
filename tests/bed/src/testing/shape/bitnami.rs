//! Imitations of what Bitnami's charts `mariadb-galera` and `mariadb` render: their names, paths
//! and policies.

use serde_json::{Value, json};

use super::habit::push_item;
use super::{
    CLUSTER_NAME, ClusterKind, ClusterShape, PASSWORD_SECRET, PodLayout, SMALL_SERVER_CONFIG,
    WRITER_DATABASE, WRITER_USER, container_resources, restricted_security_context,
    spread_constraints, with_probe_timing,
};

const VOLUME_MOUNT_PATH: &str = "/bitnami/mariadb";

const MARIADB_HOME: &str = "/opt/bitnami/mariadb";

/// The container command that the chart renders when neither bootstrap value is set.
const GALERA_COMMAND: &str = "exec /opt/bitnami/scripts/mariadb-galera/entrypoint.sh /opt/bitnami/scripts/mariadb-galera/run.sh";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BitnamiFlavor {
    /// `bitnami/mariadb`
    Standalone,
    /// `bitnami/mariadb-galera`
    Galera,
}

impl BitnamiFlavor {
    /// The name of the chart, and of the folder with its start scripts.
    #[must_use]
    pub const fn chart_name(self) -> &'static str {
        match self {
            Self::Standalone => "mariadb",
            Self::Galera => "mariadb-galera",
        }
    }

    #[must_use]
    pub fn image_name(self, series: &str) -> String {
        match self {
            Self::Standalone => format!("bed.local/bitnami-mariadb:{series}"),
            Self::Galera => format!("bed.local/mariadb-galera:{series}"),
        }
    }
}

fn flavor_of(shape: &ClusterShape) -> BitnamiFlavor {
    if shape.kind == ClusterKind::Galera {
        BitnamiFlavor::Galera
    } else {
        BitnamiFlavor::Standalone
    }
}

pub(super) fn layout(shape: &ClusterShape) -> PodLayout {
    PodLayout {
        container: flavor_of(shape).chart_name(),
        datadir: "/bitnami/mariadb/data",
        ..PodLayout::default()
    }
}

pub(super) fn objects(shape: &ClusterShape) -> Vec<Value> {
    let chart = flavor_of(shape).chart_name();
    let selector =
        json!({"app.kubernetes.io/instance": CLUSTER_NAME, "app.kubernetes.io/name": chart});
    let mut labels = selector.clone();
    labels["app.kubernetes.io/managed-by"] = json!("Helm");
    labels["app.kubernetes.io/version"] = json!(shape.version.to_string());
    labels["helm.sh/chart"] = json!(format!("{chart}-16.0.2"));

    let new_object = |kind: &str, version: &str, name: &str| json!({"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels}});
    let with_field = |mut object: Value, key: &str, value: Value| {
        object[key] = value;
        object
    };
    let port = |name: &str, number: u16| json!({"name": name, "port": number, "targetPort": name});
    let headless = format!("{CLUSTER_NAME}-headless");
    let configuration = format!("{CLUSTER_NAME}-configuration");

    vec![
        with_field(
            new_object("ServiceAccount", "v1", CLUSTER_NAME),
            "automountServiceAccountToken",
            json!(false),
        ),
        with_field(
            new_object("ConfigMap", "v1", &configuration),
            "data",
            json!({"my.cnf": render_my_cnf(shape)}),
        ),
        with_field(
            new_object("Service", "v1", &headless),
            "spec",
            json!({
                "clusterIP": "None", "publishNotReadyAddresses": true, "selector": selector,
                "ports": [port("galera", 4567), port("ist", 4568), port("sst", 4444)],
            }),
        ),
        with_field(
            new_object("Service", "v1", CLUSTER_NAME),
            "spec",
            json!({"selector": selector, "ports": [port("mysql", 3306)]}),
        ),
        with_field(
            new_object("PodDisruptionBudget", "policy/v1", CLUSTER_NAME),
            "spec",
            json!({"maxUnavailable": 1, "selector": {"matchLabels": selector}}),
        ),
        with_field(
            new_object("StatefulSet", "apps/v1", CLUSTER_NAME),
            "spec",
            json!({
                "podManagementPolicy": "Parallel",
                "replicas": shape.members,
                "serviceName": headless,
                "selector": {"matchLabels": selector},
                "updateStrategy": {"type": "RollingUpdate"},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {
                        "automountServiceAccountToken": false,
                        "serviceAccountName": CLUSTER_NAME,
                        "terminationGracePeriodSeconds": 30,
                        "securityContext": {"fsGroup": 1001, "fsGroupChangePolicy": "Always"},
                        "topologySpreadConstraints": spread_constraints(&selector),
                        "containers": [server_container(shape)],
                        "volumes": [
                            {"name": "previous-boot", "emptyDir": {}},
                            {"name": "config", "configMap": {"name": configuration}},
                            {"name": "mariadb-credentials", "secret": {"secretName": PASSWORD_SECRET, "items": [
                                {"key": "root", "path": "mariadb-root-password"},
                                {"key": "writer", "path": "mariadb-password"},
                                {"key": "replication", "path": "mariadb-galera-mariabackup-password"},
                            ]}},
                            {"name": "empty-dir", "emptyDir": {}},
                        ],
                    },
                },
                "volumeClaimTemplates": [shape.claim_template()],
            }),
        ),
    ]
}

fn server_container(shape: &ClusterShape) -> Value {
    let variable = |name: &str, value: String| json!({"name": name, "value": value});
    let file = |name: &str, file: &str| variable(name, format!("{MARIADB_HOME}/secrets/{file}"));
    let field = |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let port = |name: &str, number: u16| json!({"name": name, "containerPort": number});
    // Succeeds also without a primary component, like the chart's.
    let status_probe = json!({"exec": {"command": ["bash", "-ec", "\
        MYSQL_PWD=\"${MARIADB_ROOT_PASSWORD:-$(<\"$MARIADB_ROOT_PASSWORD_FILE\")}\" exec timeout 4 mysqladmin status -u\"$MARIADB_ROOT_USER\""]}});
    let layout = layout(shape);

    let mut container = json!({
        "name": layout.container,
        "image": flavor_of(shape).image_name(&shape.version.to_string()),
        "imagePullPolicy": "IfNotPresent",
        "securityContext": restricted_security_context(1001),
        "env": [
            field("MY_POD_NAME", "metadata.name"),
            field("MY_POD_IP", "status.podIP"),
            variable("BITNAMI_DEBUG", "false".to_owned()),
            variable("MARIADB_ROOT_USER", "root".to_owned()),
            file("MARIADB_ROOT_PASSWORD_FILE", "mariadb-root-password"),
            variable("MARIADB_USER", WRITER_USER.to_owned()),
            file("MARIADB_PASSWORD_FILE", "mariadb-password"),
            variable("MARIADB_DATABASE", WRITER_DATABASE.to_owned()),
        ],
        "ports": [port("mysql", layout.port)],
        "startupProbe": with_probe_timing(&status_probe, 2, 120),
        "readinessProbe": with_probe_timing(&status_probe, 5, 2),
        "livenessProbe": with_probe_timing(&status_probe, 20, 3),
        "resources": container_resources(),
        "volumeMounts": [
            {"name": layout.claim_name, "mountPath": VOLUME_MOUNT_PATH},
            {"name": "empty-dir", "mountPath": format!("{MARIADB_HOME}/conf"), "subPath": "app-conf-dir"},
            {"name": "mariadb-credentials", "mountPath": format!("{MARIADB_HOME}/secrets")},
            {"name": "empty-dir", "mountPath": "/tmp", "subPath": "tmp-dir"},
            {"name": "empty-dir", "mountPath": format!("{MARIADB_HOME}/tmp"), "subPath": "app-tmp-dir"},
            {"name": "empty-dir", "mountPath": format!("{MARIADB_HOME}/logs"), "subPath": "app-logs-dir"},
        ],
    });

    let configuration =
        |path: &str| json!({"name": "config", "mountPath": path, "subPath": "my.cnf"});
    if flavor_of(shape) == BitnamiFlavor::Standalone {
        push_item(
            &mut container["volumeMounts"],
            configuration(&format!("{MARIADB_HOME}/conf/my.cnf")),
        );
        return container;
    }

    container["command"] = json!(["bash", "-ec", GALERA_COMMAND]);
    // The start script copies the file from there.
    push_item(
        &mut container["volumeMounts"],
        configuration("/bitnami/conf/my.cnf"),
    );
    push_item(
        &mut container["volumeMounts"],
        json!({"name": "previous-boot", "mountPath": format!("{MARIADB_HOME}/.bootstrap")}),
    );

    for (name, number) in [("galera", 4567), ("ist", 4568), ("sst", 4444)] {
        push_item(&mut container["ports"], port(name, number));
    }
    for setting in [
        variable("MARIADB_GALERA_CLUSTER_NAME", "galera".to_owned()),
        variable(
            "MARIADB_GALERA_CLUSTER_ADDRESS",
            format!("gcomm://{CLUSTER_NAME}-headless"),
        ),
        variable("MARIADB_GALERA_MARIABACKUP_USER", "mariabackup".to_owned()),
        file(
            "MARIADB_GALERA_MARIABACKUP_PASSWORD_FILE",
            "mariadb-galera-mariabackup-password",
        ),
    ] {
        push_item(&mut container["env"], setting);
    }
    container
}

fn render_my_cnf(shape: &ClusterShape) -> String {
    let server = format!(
        "[client]\nport=3306\nsocket={MARIADB_HOME}/tmp/mysql.sock\n\n\
         [mysqld]\nport=3306\nsocket={MARIADB_HOME}/tmp/mysql.sock\npid-file={MARIADB_HOME}/tmp/mysqld.pid\ndatadir={VOLUME_MOUNT_PATH}/data\ntmpdir={MARIADB_HOME}/tmp\n\
         bind-address=0.0.0.0\nskip-name-resolve\ndefault_storage_engine=InnoDB\n{SMALL_SERVER_CONFIG}"
    );
    match flavor_of(shape) {
        BitnamiFlavor::Standalone => server,
        BitnamiFlavor::Galera => format!(
            "{server}binlog_format=ROW\ninnodb_autoinc_lock_mode=2\ninnodb_flush_log_at_trx_commit=2\n\n\
             [galera]\nwsrep_on=ON\nwsrep_provider={MARIADB_HOME}/lib/libgalera_smm.so\nwsrep_sst_method=mariabackup\n\
             wsrep_cluster_address=gcomm://\nwsrep_provider_options=\"gcache.size=32M\"\n"
        ),
    }
}
