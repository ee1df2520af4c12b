//! An object of mariadb-operator, as its documents show it; everything else is made by the
//! operator.

use serde_json::{Value, json};

use super::{
    CLUSTER_NAME, ClusterKind, ClusterShape, DEFAULT_DATADIR, MYSQL_ID, PASSWORD_SECRET, PodLayout,
    SMALL_SERVER_CONFIG, WRITER_DATABASE, WRITER_USER, container_resources,
    restricted_security_context,
};
use crate::operator::{ARCHIVE_NAME, archive_address, has_archive};

pub(super) const POD_LAYOUT: PodLayout = PodLayout {
    container: "mariadb",
    claim_name: "storage",
    datadir: DEFAULT_DATADIR,
    port: 3306,
    first_ordinal: 0,
};

pub(super) fn objects(shape: &ClusterShape) -> Vec<Value> {
    let password = |key: &str| json!({"name": PASSWORD_SECRET, "key": key, "generate": false});
    let mut object = json!({
        "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB", "metadata": {"name": CLUSTER_NAME},
        "spec": {
            "image": format!("bed.local/mariadb:{}", shape.version),
            "imagePullPolicy": "IfNotPresent",
            "replicas": shape.members,
            "rootPasswordSecretKeyRef": password("root"),
            "database": WRITER_DATABASE,
            "username": WRITER_USER,
            "passwordSecretKeyRef": password("writer"),
            "storage": {"size": shape.size, "storageClassName": shape.storage_class},
            "affinity": {"antiAffinityEnabled": shape.has_anti_affinity},
            "resources": container_resources(),
            "securityContext": restricted_security_context(MYSQL_ID),
            "volumes": [{"name": "socket", "emptyDir": {}}, {"name": "scratch", "emptyDir": {}}],
            "volumeMounts": [{"name": "socket", "mountPath": "/run/mysqld"}, {"name": "scratch", "mountPath": "/tmp"}],
            "myCnf": format!("[mariadb]\n{SMALL_SERVER_CONFIG}"),
            // The operator uses its own delay of 20 s unless the given one is greater than 0.
            "startupProbe": {"initialDelaySeconds": 1, "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 240},
            "readinessProbe": {"initialDelaySeconds": 1, "periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 2},
            "livenessProbe": {"initialDelaySeconds": 1, "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6},
        },
    });

    let agent = json!({"resources": {"requests": {"cpu": "5m", "memory": "16Mi"}}});
    if shape.kind == ClusterKind::Galera {
        object["spec"]["galera"] =
            json!({"enabled": true, "agent": agent, "providerOptions": {"gcache.size": "32M"}});
    } else if shape.kind == ClusterKind::Replication {
        object["spec"]["replication"] = json!({
            "enabled": true,
            "agent": agent,
            "replica": {"replPasswordSecretKeyRef": password("replication"), "connectionRetrySeconds": 2},
            // The operator's own switchover waits this long for a replica that it has not attached yet.
            "semiSyncAckTimeout": "500ms",
        });
        if has_archive() {
            object["spec"]["pointInTimeRecoveryRef"] = json!({"name": ARCHIVE_NAME});
            return [archive_objects(), vec![object]].concat();
        }
    }
    vec![object]
}

fn archive_objects() -> Vec<Value> {
    let key = json!({"name": ARCHIVE_NAME, "key": "key"});
    let storage = json!({"s3": {
        "endpoint": archive_address(), "bucket": ARCHIVE_NAME, "prefix": fastrand::u64(..).to_string(),
        "accessKeyIdSecretKeyRef": key, "secretAccessKeySecretKeyRef": key,
    }});
    let metadata = json!({"name": ARCHIVE_NAME});
    vec![
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"key": ARCHIVE_NAME}}),
        json!({
            "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "PhysicalBackup", "metadata": metadata,
            "spec": {"mariaDbRef": {"name": CLUSTER_NAME}, "schedule": {"cron": "0 0 1 1 *", "immediate": false}, "storage": storage},
        }),
        json!({
            "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "PointInTimeRecovery", "metadata": metadata,
            "spec": {"physicalBackupRef": metadata, "storage": storage},
        }),
    ]
}
