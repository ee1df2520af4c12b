//! A StatefulSet for the official image, written by hand following good practice.

use serde_json::{Value, json};

use super::{
    CLIENT_SERVICE, CLUSTER_NAME, ClusterKind, ClusterShape, MYSQL_ID, MariadbSeries,
    PASSWORD_SECRET, SMALL_SERVER_CONFIG, WRITER_DATABASE, WRITER_USER, container_resources,
    restricted_security_context, spread_constraints, with_probe_timing,
};

/// Settings that applications ask for, and on which no statement of the plugin may depend.
const UNUSUAL_DEFAULTS: &str = "character_set_server=utf8mb4\ncollation_server=utf8mb4_unicode_ci\n\
    sql_mode=STRICT_ALL_TABLES,ONLY_FULL_GROUP_BY,PIPES_AS_CONCAT,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION\n\
    default_time_zone=+05:30\ntransaction_isolation=READ-COMMITTED\n";

/// What a Galera pod does before its server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GaleraStart {
    /// Recovers the position after an unclean stop and passes it to the server.
    WithRecovery,
    /// Starts the server as the official image does. After a crash of all members this re-forms the
    /// cluster with the zero UUID.
    WithoutRecovery,
}

/// What "Ready" means in this set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadinessCheck {
    /// With Galera, `wsrep_ready` is ON. Other kinds use `SelectOne`.
    WsrepReady,
    /// The server responds to `SELECT 1`, as a member without a primary component does too.
    SelectOne,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainOptions {
    pub start: GaleraStart,
    pub readiness: ReadinessCheck,
}

impl Default for PlainOptions {
    fn default() -> Self {
        Self {
            start: GaleraStart::WithRecovery,
            readiness: ReadinessCheck::WsrepReady,
        }
    }
}

impl PlainOptions {
    pub(super) fn objects(self, shape: &ClusterShape) -> Vec<Value> {
        let selector = json!({"app": CLUSTER_NAME});
        let mut primary = selector.clone();
        if shape.kind == ClusterKind::Replication {
            primary["statefulset.kubernetes.io/pod-name"] = json!(format!("{CLUSTER_NAME}-0"));
        }
        let port = shape.layout().port;

        vec![
            json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CLUSTER_NAME},
                "data": {"db.cnf": server_config(shape), "start.sh": self.start_script(shape)},
            }),
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": CLUSTER_NAME},
                "spec": {
                    "clusterIP": "None", "publishNotReadyAddresses": true, "selector": selector,
                    "ports": [{"name": "sql", "port": port}],
                },
            }),
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": CLIENT_SERVICE},
                "spec": {"selector": primary, "ports": [{"name": "sql", "port": port}]},
            }),
            json!({
                "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": CLUSTER_NAME},
                "spec": {"maxUnavailable": 1, "selector": {"matchLabels": selector}},
            }),
            self.stateful_set(shape),
        ]
    }

    fn stateful_set(self, shape: &ClusterShape) -> Value {
        let labels = json!({"app": CLUSTER_NAME});
        json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": CLUSTER_NAME},
            "spec": {
                "serviceName": CLUSTER_NAME,
                "replicas": shape.members,
                "podManagementPolicy": "OrderedReady",
                "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {
                        "terminationGracePeriodSeconds": 30,
                        "securityContext": pod_security_context(shape),
                        "topologySpreadConstraints": spread_constraints(&labels),
                        "containers": [self.server_container(shape)],
                        "volumes": [
                            {"name": "config", "configMap": {"name": CLUSTER_NAME}},
                            {"name": "socket", "emptyDir": {}},
                            {"name": "scratch", "emptyDir": {}},
                        ],
                    },
                },
                "volumeClaimTemplates": [shape.claim_template()],
            },
        })
    }

    fn server_container(self, shape: &ClusterShape) -> Value {
        let from_secret = |name: &str, key: &str| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": PASSWORD_SECRET, "key": key}}});
        let select_one_probe = exec_probe("exec timeout 3 mariadb -uroot -Ne 'SELECT 1'");
        let readiness_probe = match (shape.kind, self.readiness) {
            (ClusterKind::Galera, ReadinessCheck::WsrepReady) => exec_probe(
                "[ \"$(timeout 3 mariadb -uroot -Ne \"SELECT variable_value FROM information_schema.global_status \
                 WHERE variable_name='wsrep_ready'\")\" = ON ]",
            ),
            _ => select_one_probe.clone(),
        };

        let layout = shape.layout();
        json!({
            "name": layout.container,
            "image": format!("bed.local/mariadb:{}", shape.version),
            "imagePullPolicy": "IfNotPresent",
            "securityContext": restricted_security_context(MYSQL_ID),
            "command": ["bash", "/config/start.sh"],
            "env": [
                from_secret("MARIADB_ROOT_PASSWORD", "root"),
                from_secret("WRITER_PASSWORD", "writer"),
                from_secret("REPLICATION_PASSWORD", "replication"),
                {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                {"name": "MARIADB_INITDB_SKIP_TZINFO", "value": "1"},
            ],
            "ports": [{"name": "sql", "containerPort": layout.port}],
            "startupProbe": with_probe_timing(&select_one_probe, 2, 120),
            "readinessProbe": with_probe_timing(&readiness_probe, 5, 2),
            "livenessProbe": with_probe_timing(&select_one_probe, 20, 3),
            "resources": container_resources(),
            "volumeMounts": [
                {"name": layout.claim_name, "mountPath": layout.datadir},
                {"name": "config", "mountPath": "/config"},
                {"name": "config", "mountPath": "/etc/mysql/conf.d/db.cnf", "subPath": "db.cnf"},
                {"name": "socket", "mountPath": "/run/mysqld"},
                {"name": "scratch", "mountPath": "/tmp", "subPath": "tmp"},
                {"name": "scratch", "mountPath": "/docker-entrypoint-initdb.d", "subPath": "initdb"},
            ],
        })
    }

    fn start_script(self, shape: &ClusterShape) -> String {
        let datadir = shape.layout().datadir;
        let accounts = format!(
            "set -eu\nname=$(hostname); ordinal=${{name##*-}}; data={datadir}; args=\n\
            first_run=/docker-entrypoint-initdb.d/accounts.sql; mkdir -p \"${{first_run%/*}}\"\n\
            # Read by the very first start. A here document: no password in any argument list.\n\
            cat >\"$first_run\" <<SQL\n"
        );
        let writer = format!(
            "CREATE DATABASE {WRITER_DATABASE};\nCREATE USER {WRITER_USER}@'%' IDENTIFIED BY '$WRITER_PASSWORD';\nGRANT ALL ON {WRITER_DATABASE}.* TO {WRITER_USER}@'%';\n"
        );

        match shape.kind {
            ClusterKind::Galera => format!(
                "{accounts}{writer}SQL\n{}",
                galera_start_script(self.start, shape)
            ),
            ClusterKind::Single | ClusterKind::Independent => {
                format!("{accounts}{writer}SQL\nexec docker-entrypoint.sh mariadbd\n")
            }
            ClusterKind::Replication => format!(
                "{accounts}CREATE USER replication@'%' IDENTIFIED BY '$REPLICATION_PASSWORD';\n\
                 GRANT REPLICATION SLAVE ON *.* TO replication@'%';\n{writer}SQL\n\
                 # A replica starts empty and takes everything, accounts too, from the first binlog of the primary.\n\
                 [ \"$ordinal\" = 0 ] || cat >\"$first_run\" <<SQL\n\
                 RESET MASTER; SET GLOBAL gtid_slave_pos='';\n\
                 CHANGE MASTER TO MASTER_HOST='{CLUSTER_NAME}-0.{CLUSTER_NAME}', MASTER_USER='replication', MASTER_PASSWORD='$REPLICATION_PASSWORD',\n\
                 \x20 MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=2, MASTER_SSL_VERIFY_SERVER_CERT=0;\nSQL\n\
                 exec docker-entrypoint.sh mariadbd --server-id=$((100 + ordinal)) --report-host=\"$name.{CLUSTER_NAME}\"\n"
            ),
        }
    }
}

/// The pod's `securityContext`. With `fsGroup`, the server may write to `lost+found` but not change
/// its mode; without, it cannot even read it. Each series covers one of the two cases.
fn pod_security_context(shape: &ClusterShape) -> Value {
    match shape.version {
        MariadbSeries::V10_11 => json!({}),
        MariadbSeries::V11_8 | MariadbSeries::Given(_) => json!({"fsGroup": MYSQL_ID}),
    }
}

fn server_config(shape: &ClusterShape) -> String {
    let common = format!(
        "[mariadb]\nbind_address=0.0.0.0\nskip_name_resolve=ON\nbinlog_format=ROW\ndefault_storage_engine=InnoDB\n\
         innodb_flush_log_at_trx_commit=1\n{SMALL_SERVER_CONFIG}{UNUSUAL_DEFAULTS}"
    );
    let kind_specific = match shape.kind {
        ClusterKind::Galera => format!(
            "innodb_autoinc_lock_mode=2\nwsrep_on=ON\nwsrep_provider=/usr/lib/galera/libgalera_smm.so\nwsrep_cluster_name={CLUSTER_NAME}\n\
             wsrep_cluster_address=gcomm://{}\nwsrep_sst_method=rsync\nwsrep_provider_options=\"gcache.size=32M\"\n",
            shape.pod_names().map(|pod| format!("{pod}.{CLUSTER_NAME}")).collect::<Vec<_>>().join(",")
        ),
        // Made writable by hand on the primary: a server never does this itself after a restart.
        ClusterKind::Replication => {
            "log_bin=binlog\nlog_slave_updates=ON\ngtid_strict_mode=ON\nread_only=ON\nrelay_log=relay\nslave_net_timeout=10\n"
                .to_owned()
        }
        ClusterKind::Single | ClusterKind::Independent => "log_bin=binlog\nserver_id=1\n".to_owned(),
    };
    format!("{common}{kind_specific}")
}

fn galera_start_script(start: GaleraStart, shape: &ClusterShape) -> String {
    let peers = shape.pod_names().collect::<Vec<_>>().join(" ");
    let first = shape.layout().first_ordinal;
    let recovery_script = match start {
        GaleraStart::WithoutRecovery => "",
        GaleraStart::WithRecovery => {
            "# After an unclean stop only InnoDB knows the position.\n\
             if [ -f $data/ibdata1 ] && grep -q '^seqno: *-1' $data/grastate.dat 2>/dev/null; then\n\
             \x20 mariadbd --user=mysql --wsrep-recover --log-error=/tmp/recover.log >/dev/null 2>&1 || true\n\
             \x20 position=$(sed -n 's/.*Recovered position: *//p' /tmp/recover.log | tail -1)\n\
             \x20 [ -z \"$position\" ] || args=\"$args --wsrep-start-position=$position\"\n\
             fi\n"
        }
    };

    format!(
        "# The address and not the name: DNS knows the name of a new pod only seconds later, and a joiner listens there at once.\n\
         args=\"--wsrep-node-name=$name --wsrep-node-address=$POD_IP\"\n\
         # A new cluster: only the first ordinal, only on an empty volume, only when no member answers; or what a clean stop marked.\n\
         lonely=yes\n\
         for peer in {peers}; do\n\
         \x20 [ $peer = $name ] || ! timeout 2 bash -c \"exec 3<>/dev/tcp/$peer.{CLUSTER_NAME}/4567\" 2>/dev/null || lonely=no\n\
         done\n\
         if [ $lonely = yes ]; then\n\
         \x20 if [ $ordinal = {first} ] && [ ! -f $data/grastate.dat ]; then args=\"$args --wsrep-new-cluster\"\n\
         \x20 elif grep -q '^safe_to_bootstrap: 1' $data/grastate.dat 2>/dev/null; then args=\"$args --wsrep-new-cluster\"; fi\n\
         fi\n\
         {recovery_script}\
         # The state transfer brings a joiner's data directory: nothing to initialise.\n\
         [ $ordinal = {first} ] || mkdir -p $data/mysql\n\
         exec docker-entrypoint.sh mariadbd $args\n"
    )
}

/// An exec probe that runs `command` with the root password only in its environment.
fn exec_probe(command: &str) -> Value {
    json!({"exec": {"command": ["sh", "-c", format!("export MYSQL_PWD=\"$MARIADB_ROOT_PASSWORD\"; {command}")]}})
}

#[cfg(test)]
mod tests {
    use super::super::MariadbSeries;
    use super::*;

    #[test]
    fn start_scripts_are_bash() {
        for kind in [
            ClusterKind::Galera,
            ClusterKind::Replication,
            ClusterKind::Single,
            ClusterKind::Independent,
        ] {
            for start in [GaleraStart::WithRecovery, GaleraStart::WithoutRecovery] {
                let plain = PlainOptions {
                    start,
                    ..PlainOptions::default()
                };
                let script =
                    plain.start_script(&ClusterShape::plain(plain, kind, MariadbSeries::V10_11));
                let output = std::process::Command::new("bash")
                    .args(["-n", "-c", &script])
                    .output()
                    .unwrap();
                assert!(
                    output.status.success(),
                    "{}\n{script}",
                    String::from_utf8_lossy(&output.stderr)
                );
            }
        }
    }

    #[test]
    fn only_the_recovering_start_knows_a_position() {
        let script = |start| {
            galera_start_script(
                start,
                &ClusterShape::new(ClusterKind::Galera, MariadbSeries::V11_8),
            )
        };
        assert!(script(GaleraStart::WithRecovery).contains("--wsrep-start-position"));
        assert!(!script(GaleraStart::WithoutRecovery).contains("--wsrep-start-position"));
    }
}
