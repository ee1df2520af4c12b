//! Replication as tutorials describe it. The ordinal decides the role at every start, only ordinal
//! 0 has a binary log, and no Service selects the primary: clients use the name of its pod.

use serde_json::{Value, json};

use super::{
    CLUSTER_NAME, ClusterShape, MYSQL_ID, PASSWORD_SECRET, SMALL_SERVER_CONFIG,
    container_resources, restricted_security_context, with_probe_timing,
};

const INIT_SCRIPT: &str = include_str!("scripts/textbook-init.sh");
const POST_START_SCRIPT: &str = include_str!("scripts/textbook-post-start.sh");

pub(super) fn objects(shape: &ClusterShape) -> Vec<Value> {
    let labels = json!({"app": CLUSTER_NAME});
    let ports = json!([{"name": "sql", "port": shape.layout().port}]);
    let common = format!("[mariadb]\n{SMALL_SERVER_CONFIG}gtid_strict_mode=ON\n");

    vec![
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CLUSTER_NAME},
            "data": {
                "primary.cnf": format!("{common}log_bin=binlog\nbinlog_format=ROW\nread_only=OFF\n"),
                "replica.cnf": format!("{common}relay_log=relay\nrelay_log_recovery=ON\nread_only=ON\n"),
            },
        }),
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": CLUSTER_NAME},
            "spec": {"clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels, "ports": ports},
        }),
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": format!("{CLUSTER_NAME}-read")},
            "spec": {"selector": labels, "ports": ports},
        }),
        json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": CLUSTER_NAME},
            "spec": {
                "serviceName": CLUSTER_NAME,
                "replicas": shape.members,
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": pod_spec(shape)},
                "volumeClaimTemplates": [shape.claim_template()],
            },
        }),
    ]
}

fn pod_spec(shape: &ClusterShape) -> Value {
    let from_secret = |name: &str, key: &str| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": PASSWORD_SECRET, "key": key}}});
    let image = format!("bed.local/mariadb:{}", shape.version);
    let probe = json!({"exec": {"command": [
        "sh", "-c", "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec timeout 3 mariadb -h127.0.0.1 -uroot -e 'DO 1'",
    ]}});
    let layout = shape.layout();

    json!({
        "securityContext": {"fsGroup": MYSQL_ID},
        "initContainers": [{
            "name": "choose-role", "image": image, "imagePullPolicy": "IfNotPresent",
            "securityContext": restricted_security_context(MYSQL_ID),
            "command": ["bash", "-c", INIT_SCRIPT],
            "env": [from_secret("MARIADB_ROOT_PASSWORD", "root")],
            "volumeMounts": [
                {"name": "config", "mountPath": "/config"},
                {"name": "generated", "mountPath": "/generated"},
            ],
        }],
        "containers": [{
            "name": layout.container, "image": image, "imagePullPolicy": "IfNotPresent",
            "securityContext": restricted_security_context(MYSQL_ID),
            "env": [
                from_secret("MARIADB_ROOT_PASSWORD", "root"),
                from_secret("WRITER_PASSWORD", "writer"),
                from_secret("REPLICATION_PASSWORD", "replication"),
                {"name": "MARIADB_INITDB_SKIP_TZINFO", "value": "1"},
            ],
            "ports": [{"name": "sql", "containerPort": layout.port}],
            "lifecycle": {"postStart": {"exec": {"command": ["bash", "-c", POST_START_SCRIPT]}}},
            "readinessProbe": with_probe_timing(&probe, 5, 2),
            "resources": container_resources(),
            "volumeMounts": [
                {"name": layout.claim_name, "mountPath": layout.datadir},
                {"name": "generated", "mountPath": "/etc/mysql/conf.d", "readOnly": true},
                {"name": "scratch", "mountPath": "/run/mysqld", "subPath": "run"},
                {"name": "scratch", "mountPath": "/tmp", "subPath": "tmp"},
            ],
        }],
        "volumes": [
            {"name": "config", "configMap": {"name": CLUSTER_NAME}},
            {"name": "generated", "emptyDir": {}},
            {"name": "scratch", "emptyDir": {}},
        ],
    })
}
