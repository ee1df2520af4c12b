//! Replication in two StatefulSets, as Bitnami's chart `mariadb` arranges it: each has its own
//! Service, the template decides the role, and the replicas connect to the primary's Service.

use serde_json::{Value, json};

use super::bitnami::BitnamiFlavor;
use super::habit::push_item;
use super::{
    CLUSTER_NAME, ClusterShape, PASSWORD_SECRET, PodLayout, SMALL_SERVER_CONFIG, WRITER_DATABASE,
    WRITER_USER, container_resources, restricted_security_context, with_probe_timing,
};

/// The name of the primary's StatefulSet, and of its Service.
pub const PRIMARY_SET: &str = "db-primary";
/// The name of the replicas' StatefulSet, and of their Service.
pub const SECONDARY_SET: &str = "db-secondary";

pub(super) const POD_LAYOUT: PodLayout = PodLayout {
    container: "mariadb",
    claim_name: "data",
    datadir: "/bitnami/mariadb/data",
    port: 3306,
    first_ordinal: 0,
};

const MARIADB_HOME: &str = "/opt/bitnami/mariadb";
const HEADLESS_SERVICE: &str = "db-headless";
const START_SCRIPT: &str = include_str!("scripts/two-sets-start.sh");

/// What differs between the two StatefulSets.
struct Component {
    name: &'static str,
    label: &'static str,
    replicas: u32,
    /// The variable that names the file with root's password.
    root_password_variable: &'static str,
    variables: Vec<Value>,
}

pub(super) fn objects(shape: &ClusterShape) -> Vec<Value> {
    let configuration = format!(
        "[client-server]\nsocket={MARIADB_HOME}/tmp/mysql.sock\n\n\
         [mysqld]\ndatadir={}\npid-file={MARIADB_HOME}/tmp/mysqld.pid\ntmpdir={MARIADB_HOME}/tmp\n\
         skip-name-resolve\n{SMALL_SERVER_CONFIG}",
        POD_LAYOUT.datadir
    );
    let primary = Component {
        name: PRIMARY_SET,
        label: "primary",
        replicas: 1,
        root_password_variable: "MARIADB_ROOT_PASSWORD_FILE",
        variables: vec![
            variable("MARIADB_REPLICATION_MODE", "master"),
            variable("MARIADB_DATABASE", WRITER_DATABASE),
            variable("MARIADB_USER", WRITER_USER),
            password_file("MARIADB_PASSWORD_FILE", "writer"),
        ],
    };
    let secondary = Component {
        name: SECONDARY_SET,
        label: "secondary",
        replicas: shape.members - 1,
        root_password_variable: "MARIADB_MASTER_ROOT_PASSWORD_FILE",
        variables: vec![
            variable("MARIADB_REPLICATION_MODE", "slave"),
            variable("MARIADB_MASTER_HOST", PRIMARY_SET),
        ],
    };

    let mut objects = vec![
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CLUSTER_NAME},
            "data": {"my.cnf": configuration, "run.sh": START_SCRIPT},
        }),
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": HEADLESS_SERVICE},
            "spec": {"clusterIP": "None", "publishNotReadyAddresses": true, "selector": release_labels(), "ports": service_ports()},
        }),
    ];
    objects.extend(primary.objects(shape));
    objects.extend(secondary.objects(shape));
    objects
}

impl Component {
    fn objects(&self, shape: &ClusterShape) -> [Value; 3] {
        let mut labels = release_labels();
        labels["app.kubernetes.io/component"] = json!(self.label);
        let metadata = json!({"name": self.name, "labels": labels});

        [
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": metadata,
                "spec": {"selector": labels, "ports": service_ports()},
            }),
            json!({
                "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata,
                "spec": {"maxUnavailable": 1, "selector": {"matchLabels": labels}},
            }),
            json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata,
                "spec": {
                    "serviceName": HEADLESS_SERVICE,
                    "replicas": self.replicas,
                    "selector": {"matchLabels": labels},
                    "updateStrategy": {"type": "RollingUpdate"},
                    "template": {
                        "metadata": {"labels": labels},
                        "spec": {
                            "automountServiceAccountToken": false,
                            "securityContext": {"fsGroup": 1001},
                            "containers": [self.server_container(shape)],
                            "volumes": [
                                {"name": "config", "configMap": {"name": CLUSTER_NAME}},
                                {"name": "credentials", "secret": {"secretName": PASSWORD_SECRET}},
                                {"name": "empty-dir", "emptyDir": {}},
                            ],
                        },
                    },
                    "volumeClaimTemplates": [shape.claim_template()],
                },
            }),
        ]
    }

    fn server_container(&self, shape: &ClusterShape) -> Value {
        let status = format!(
            "MYSQL_PWD=$(<\"${}\") exec timeout 4 mariadb-admin status -uroot",
            self.root_password_variable
        );
        let probe = json!({"exec": {"command": ["bash", "-ec", status]}});

        let mut container = json!({
            "name": POD_LAYOUT.container,
            "image": BitnamiFlavor::Standalone.image_name(&shape.version.to_string()),
            "imagePullPolicy": "IfNotPresent",
            "securityContext": restricted_security_context(1001),
            "command": ["bash", "/opt/bitnami/scripts/mariadb/run.sh"],
            "env": self.variables,
            "ports": [{"name": "mysql", "containerPort": POD_LAYOUT.port}],
            "readinessProbe": with_probe_timing(&probe, 5, 2),
            "resources": container_resources(),
            "volumeMounts": [
                {"name": POD_LAYOUT.claim_name, "mountPath": "/bitnami/mariadb"},
                {"name": "config", "mountPath": "/opt/bitnami/scripts/mariadb/run.sh", "subPath": "run.sh"},
                {"name": "empty-dir", "mountPath": format!("{MARIADB_HOME}/conf"), "subPath": "app-conf-dir"},
                {"name": "config", "mountPath": format!("{MARIADB_HOME}/conf/my.cnf"), "subPath": "my.cnf"},
                {"name": "credentials", "mountPath": format!("{MARIADB_HOME}/secrets")},
                {"name": "empty-dir", "mountPath": format!("{MARIADB_HOME}/tmp"), "subPath": "app-tmp-dir"},
                {"name": "empty-dir", "mountPath": "/tmp", "subPath": "tmp-dir"},
            ],
        });
        for setting in [
            password_file(self.root_password_variable, "root"),
            variable("MARIADB_REPLICATION_USER", "replication"),
            password_file("MARIADB_REPLICATION_PASSWORD_FILE", "replication"),
        ] {
            push_item(&mut container["env"], setting);
        }
        container
    }
}

fn release_labels() -> Value {
    json!({"app.kubernetes.io/instance": CLUSTER_NAME, "app.kubernetes.io/name": "mariadb"})
}

fn service_ports() -> Value {
    json!([{"name": "mysql", "port": POD_LAYOUT.port, "targetPort": "mysql"}])
}

fn variable(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value})
}

fn password_file(name: &str, key: &str) -> Value {
    variable(name, &format!("{MARIADB_HOME}/secrets/{key}"))
}
