//! A database cluster in a namespace of its own.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use serde_json::{Value, json};

use super::poll::{self, ApiPoller};
use super::run::{ProcessOutput, checked_stdout, run_with_timeout, wait_until};
use super::shape::{
    CLUSTER_NAME, ClusterKind, ClusterPasswords, ClusterShape, ManifestSource, WRITER_USER,
};
use crate::Bed;

/// Gives 0 or 1. From MariaDB 12 on, the variable is a text, which counts as 0 in a sum.
pub const IS_READ_ONLY_SQL: &str = "SELECT CONCAT(@@read_only) NOT IN ('0', 'OFF')";

/// The label on the namespaces of tests, by which leftovers are found.
pub const TEST_NAMESPACE_LABEL: &str = "bed.local/test";

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// A MariaDB cluster under test, in its own namespace of the bed.
#[derive(Clone)]
pub struct TestCluster {
    pub bed: Bed,
    pub namespace: String,
    pub shape: ClusterShape,
    pub secrets: ClusterPasswords,
    poller: ApiPoller,
}

/// One pod, as the API server knew it at one moment.
#[derive(Clone, Debug)]
pub struct PodInfo {
    pub name: String,
    pub uid: String,
    pub phase: String,
    pub is_ready: bool,
    pub restarts: u64,
    node: Option<String>,
    ip: Option<String>,
    /// The state of the server's container, such as `waiting: CrashLoopBackOff`, `running` or
    /// `terminated: Error`.
    pub container_state: String,
}

impl PodInfo {
    /// # Errors
    /// It is on no node yet.
    pub fn node(&self) -> Result<&str> {
        self.node
            .as_deref()
            .with_context(|| format!("pod {} is on no node", self.name))
    }

    /// # Errors
    /// It has no address yet.
    pub fn address(&self) -> Result<&str> {
        self.ip
            .as_deref()
            .with_context(|| format!("pod {} has no address", self.name))
    }

    /// Parses a pod object; `container` names the container that runs the server.
    fn from_json(object: &Value, container: &str) -> Self {
        let text = |path: &str| {
            object
                .pointer(path)
                .and_then(Value::as_str)
                .map(str::to_owned)
        };
        let mut containers = object["status"]["containerStatuses"]
            .as_array()
            .into_iter()
            .flatten();
        let status = containers
            .find(|status| status["name"] == container)
            .unwrap_or(&Value::Null);
        let state = status["state"]
            .as_object()
            .and_then(|state| state.iter().next());

        Self {
            name: text("/metadata/name").unwrap_or_default(),
            uid: text("/metadata/uid").unwrap_or_default(),
            phase: text("/status/phase").unwrap_or_default(),
            is_ready: status["ready"] == json!(true),
            restarts: status["restartCount"].as_u64().unwrap_or_default(),
            node: text("/spec/nodeName"),
            ip: text("/status/podIP"),
            container_state: match state {
                Some((kind, details)) => match details["reason"].as_str() {
                    Some(reason) => format!("{kind}: {reason}"),
                    None => kind.clone(),
                },
                None => "none".to_owned(),
            },
        }
    }
}

impl TestCluster {
    /// Creates a namespace with a cluster of this shape, without waiting for it.
    ///
    /// # Errors
    /// The API server refuses an object.
    pub fn create(bed: &Bed, shape: ClusterShape) -> Result<Self> {
        let cluster = Self::prepare(bed, shape)?;
        let label = json!({TEST_NAMESPACE_LABEL: "yes"});
        let mut items = vec![
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": cluster.namespace, "labels": label}}),
        ];
        items.extend(cluster.shape.objects(&cluster.secrets));
        cluster.apply(&items)?;
        Ok(cluster)
    }

    /// Chooses the namespace and the passwords, and creates nothing.
    ///
    /// # Errors
    /// The bed is not up.
    pub fn prepare(bed: &Bed, shape: ClusterShape) -> Result<Self> {
        let secrets = ClusterPasswords {
            root: random_name("root", 16)?,
            writer: random_name("writer", 16)?,
            replication: random_name("replication", 16)?,
        };
        let namespace = match shape.namespace {
            Some(name) => {
                wait_until_namespace_is_free(bed, name)?;
                name.to_owned()
            }
            None => random_name(&shape.name().replace('_', "-"), 6)?,
        };
        Ok(Self {
            bed: bed.clone(),
            namespace,
            shape,
            secrets,
            poller: ApiPoller::new(bed, COMMAND_TIMEOUT)?,
        })
    }

    /// Returns a handle to this cluster for use after it was scaled to `members`.
    #[must_use]
    pub fn with_members(&self, members: u32) -> Self {
        Self {
            shape: ClusterShape {
                members,
                ..self.shape.clone()
            },
            ..self.clone()
        }
    }

    /// Waits until a new cluster is healthy; makes the primary of a replication set writable, as
    /// its administrator would.
    ///
    /// # Errors
    /// It is not healthy within `timeout`.
    pub fn finish_startup(&self, timeout: Duration) -> Result<Duration> {
        if self.shape.kind == ClusterKind::Replication
            && self.shape.source != ManifestSource::Operator
        {
            wait_until("the primary is open", timeout, || self.make_writable(0))?;
        }
        self.wait_healthy(timeout)
    }

    /// Applies objects in the cluster's namespace, in this order.
    ///
    /// # Errors
    /// The API server refuses one.
    pub fn apply(&self, objects: &[Value]) -> Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let apply = self
            .bed
            .kubectl(&["-n", &self.namespace, "apply", "-f", "-"]);
        checked_stdout(apply, &list.to_string(), COMMAND_TIMEOUT).map(drop)
    }

    /// Runs `kubectl` in the cluster's namespace and returns its stdout.
    ///
    /// # Errors
    /// It exits with a code other than 0.
    pub fn kubectl(&self, args: &[&str]) -> Result<String> {
        checked_stdout(
            self.bed.kubectl(&[&["-n", &self.namespace], args].concat()),
            "",
            COMMAND_TIMEOUT,
        )
    }

    /// Gets an object or list, such as `sts/db`, as JSON.
    ///
    /// # Errors
    /// It does not exist.
    pub fn get_object(&self, resource: &str) -> Result<Value> {
        let text = match poll::api_path(&self.namespace, resource) {
            Some(path) => self.poller.get(&path),
            None => self.kubectl(&["get", resource, "-o", "json"]),
        };
        Ok(serde_json::from_str(&text?)?)
    }

    /// All pods of the cluster's StatefulSets, ordered by ordinal, or those of its Deployment
    /// that have not ended.
    ///
    /// # Errors
    /// The API server does not respond.
    pub fn pods(&self) -> Result<Vec<PodInfo>> {
        let list = self.get_object("pods")?;
        // Filter by owner, because the labels also match the pods of Jobs.
        let is_member = |pod: &&Value| {
            let owner = &pod["metadata"]["ownerReferences"][0]["kind"];
            let has_ended = matches!(
                pod["status"]["phase"].as_str(),
                Some("Succeeded" | "Failed")
            );
            match self.shape.source {
                ManifestSource::Deployment => {
                    owner == "ReplicaSet"
                        && pod["metadata"]["labels"]["app"] == CLUSTER_NAME
                        && !has_ended
                }
                _ => owner == "StatefulSet",
            }
        };
        let container = self.shape.layout().container;
        let items = list["items"].as_array().into_iter().flatten();
        let mut pods: Vec<_> = items
            .filter(is_member)
            .map(|pod| PodInfo::from_json(pod, container))
            .collect();
        pods.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(pods)
    }

    /// # Errors
    /// There is no such pod.
    pub fn pod(&self, ordinal: u32) -> Result<PodInfo> {
        self.pod_named(&self.pod_name(ordinal)?)
    }

    /// # Errors
    /// A Deployment has no pod, or several.
    pub fn pod_name(&self, ordinal: u32) -> Result<String> {
        if self.shape.source != ManifestSource::Deployment {
            return Ok(self.shape.pod_name(ordinal));
        }
        match &self.pods()?[..] {
            [pod] => Ok(pod.name.clone()),
            pods => bail!("the Deployment has {} pods", pods.len()),
        }
    }

    /// # Errors
    /// A Deployment has no pod, or several.
    pub fn pod_names(&self) -> Result<Vec<String>> {
        let ordinals = self.shape.ordinals();
        ordinals.map(|ordinal| self.pod_name(ordinal)).collect()
    }

    /// Gets a pod by name. It must have the StatefulSet's containers but need not belong to it.
    ///
    /// # Errors
    /// There is no such pod.
    pub fn pod_named(&self, name: &str) -> Result<PodInfo> {
        Ok(PodInfo::from_json(
            &self.get_object(&format!("pod/{name}"))?,
            self.shape.layout().container,
        ))
    }

    /// Runs SQL in the pod as root through its socket, as `kubectl exec` does it; returns
    /// tab-separated rows.
    ///
    /// # Errors
    /// The server or the exec fails.
    pub fn sql(&self, ordinal: u32, sql: &str) -> Result<String> {
        // The password is sent before the SQL, because some shapes have none in the environment.
        let client = "IFS= read -r MYSQL_PWD; export MYSQL_PWD; exec mariadb -uroot -N -B --raw --connect-timeout=3";
        let result = self.exec(ordinal, client, &format!("{}\n{sql}", self.secrets.root))?;
        ensure!(
            result.is_success(),
            "{} refuses `{sql}`: {}",
            self.shape.pod_name(ordinal),
            result.stderr.trim()
        );
        Ok(result.stdout.trim_end().to_owned())
    }

    /// Runs a shell script in the database container.
    ///
    /// # Errors
    /// It is not done within a minute.
    pub fn exec(&self, ordinal: u32, script: &str, stdin: &str) -> Result<ProcessOutput> {
        let pod = self.pod_name(ordinal)?;
        let args = [
            "-n",
            &self.namespace,
            "exec",
            "-i",
            &pod,
            "-c",
            self.shape.layout().container,
            "--",
            "sh",
            "-c",
            script,
        ];
        run_with_timeout(self.bed.kubectl(&args), stdin, 2 * COMMAND_TIMEOUT)
    }

    /// A connection over TCP directly to the pod, as root: fast, and independent of the API server.
    ///
    /// # Errors
    /// The server does not respond within 2 s.
    pub fn connect(&self, pod: &PodInfo) -> Result<Conn> {
        self.connect_as(
            (pod.address()?, self.shape.layout().port),
            "root",
            &self.secrets.root,
        )
    }

    /// Connects over TCP directly to the pod, with the account of the writers.
    ///
    /// # Errors
    /// The server does not respond within 2 s.
    pub fn connect_writer(&self, pod: &PodInfo) -> Result<Conn> {
        self.connect_writer_at(pod.address()?, self.shape.layout().port)
    }

    /// # Errors
    /// No server responds there.
    pub fn connect_writer_at(&self, address: &str, port: u16) -> Result<Conn> {
        self.connect_as((address, port), WRITER_USER, &self.secrets.writer)
    }

    /// # Errors
    /// No server responds there.
    pub fn connect_root_at(&self, address: &str, port: u16) -> Result<Conn> {
        self.connect_as((address, port), "root", &self.secrets.root)
    }

    fn connect_as(&self, (address, port): (&str, u16), user: &str, password: &str) -> Result<Conn> {
        let timeout = Some(Duration::from_secs(2));
        let options = OptsBuilder::new()
            .ip_or_hostname(Some(address))
            .tcp_port(port)
            .user(Some(user))
            .pass(Some(password))
            .prefer_socket(false)
            .tcp_connect_timeout(timeout)
            .read_timeout(Some(Duration::from_secs(10)))
            .write_timeout(timeout);
        Conn::new(options).with_context(|| format!("the server at {address} cannot be asked"))
    }

    /// Waits until two checks in a row, by SQL on every member and by Kubernetes, find no problem.
    ///
    /// # Errors
    /// The cluster is not healthy within `timeout`; the error names the last problem.
    pub fn wait_healthy(&self, timeout: Duration) -> Result<Duration> {
        wait_until(&format!("{} is healthy", self.namespace), timeout, || {
            let first = self.check_health();
            // Sleep after a failed check too: a starting cluster needs the CPU time.
            std::thread::sleep(Duration::from_millis(700));
            first.and_then(|()| self.check_health())
        })
    }

    /// Checks every member, by SQL and by Kubernetes.
    ///
    /// # Errors
    /// The first problem.
    pub fn check_health(&self) -> Result<()> {
        let pods = self.pods()?;
        ensure!(
            pods.len() == self.shape.members as usize,
            "{} of {} pods",
            pods.len(),
            self.shape.members
        );
        if let Some(pod) = pods.iter().find(|pod| !pod.is_ready) {
            bail!(
                "pod {} is not ready ({}, {})",
                pod.name,
                pod.phase,
                pod.container_state
            );
        }

        match self.shape.kind {
            ClusterKind::Galera => self.check_galera(&pods),
            ClusterKind::Replication => self.check_replication(&pods),
            // Use the socket, because one of these shapes requires TLS on TCP.
            ClusterKind::Single | ClusterKind::Independent => self
                .shape
                .ordinals()
                .try_for_each(|ordinal| self.sql(ordinal, "DO 1").map(drop)),
        }?;

        if self.shape.source == ManifestSource::Operator {
            self.check_operator()
        } else {
            Ok(())
        }
    }

    /// Checks that all conditions of the operator's object are True.
    /// Checks the conditions of the `MariaDB` object, which needs no password.
    ///
    /// # Errors
    /// One of them is not true.
    pub fn check_operator(&self) -> Result<()> {
        let object = self.get_object(&self.shape.target())?;
        let conditions = || {
            object["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten()
        };

        ensure!(
            conditions().any(|condition| condition["type"] == "Ready"),
            "the operator has not reported a condition yet"
        );
        let problems: Vec<_> = conditions()
            .filter(|condition| condition["status"] != "True")
            .map(|condition| &condition["message"])
            .collect();
        ensure!(problems.is_empty(), "the operator reports {problems:?}");
        Ok(())
    }

    fn check_galera(&self, pods: &[PodInfo]) -> Result<()> {
        let mut views = Vec::new();
        for pod in pods {
            let view = WsrepStatus::query(&mut self.connect(pod)?)?;
            ensure!(
                view.is_healthy(self.shape.members),
                "{}: {view:?}",
                pod.name
            );
            views.push((view.state_uuid, view.members));
        }

        views.dedup();
        ensure!(
            views.len() == 1,
            "members see different clusters: {views:?}"
        );
        Ok(())
    }

    fn check_replication(&self, pods: &[PodInfo]) -> Result<()> {
        let mut writable = Vec::new();
        for pod in pods {
            let mut server = self.connect(pod)?;
            if server.query_first::<u8, _>(IS_READ_ONLY_SQL)? == Some(0) {
                writable.push(&pod.name);
            }
            let replica: Option<mysql::Row> = server.query_first("SHOW ALL SLAVES STATUS")?;
            let Some(row) = replica else { continue };

            let text = |column: &str| {
                row.get_opt::<String, _>(column)
                    .and_then(Result::ok)
                    .unwrap_or_default()
            };
            let io = text("Slave_IO_Running");
            let sql = text("Slave_SQL_Running");
            ensure!(
                (io.as_str(), sql.as_str()) == ("Yes", "Yes"),
                "{}: io {io}, sql {sql}, {}{}",
                pod.name,
                text("Last_IO_Error"),
                text("Last_SQL_Error")
            );
            ensure!(text("Seconds_Behind_Master") == "0", "{} lags", pod.name);
        }

        ensure!(writable.len() == 1, "writable: {writable:?}");
        Ok(())
    }

    /// The host that a server replicates from, or `None` if it is not a replica.
    /// [`Self::check_health`] checks whether its threads run.
    ///
    /// # Errors
    /// The server does not respond.
    pub fn replication_source(&self, ordinal: u32) -> Result<Option<String>> {
        let row: Option<mysql::Row> = self
            .connect(&self.pod(ordinal)?)?
            .query_first("SHOW ALL SLAVES STATUS")?;
        let host = row
            .and_then(|row| row.get_opt::<String, _>("Master_Host"))
            .and_then(Result::ok);
        Ok(host.filter(|host| !host.is_empty()))
    }

    /// Makes a server writable; a replication set has no controller that does it.
    ///
    /// # Errors
    /// The server refuses.
    pub fn make_writable(&self, ordinal: u32) -> Result<()> {
        Ok(self
            .connect(&self.pod(ordinal)?)?
            .query_drop("SET GLOBAL read_only=0")?)
    }

    /// The folder of a pod's data volume on its node.
    ///
    /// # Errors
    /// It has no volume yet.
    pub fn volume_path(&self, ordinal: u32) -> Result<PathBuf> {
        let claim = self.get_object(&format!("pvc/{}", self.shape.pvc_name(ordinal)))?;
        let volume = claim["spec"]["volumeName"]
            .as_str()
            .context("the claim is not bound")?;
        let volume = self.get_object(&format!("pv/{volume}"))?;
        Ok(PathBuf::from(
            volume["spec"]["local"]["path"]
                .as_str()
                .context("no local volume")?,
        ))
    }

    /// Deletes the namespace without waiting until it is gone.
    ///
    /// # Errors
    /// The API server refuses.
    pub fn delete(&self) -> Result<()> {
        self.kubectl(&[
            "delete",
            "namespace",
            &self.namespace,
            "--wait=false",
            "--ignore-not-found",
        ])
        .map(drop)
    }
}

/// The deletion of an earlier cluster in this namespace may not be complete yet.
fn wait_until_namespace_is_free(bed: &Bed, name: &str) -> Result<()> {
    let target = format!("namespace/{name}");
    let wait = bed.kubectl(&["wait", "--for=delete", &target, "--timeout=120s"]);
    checked_stdout(wait, "", Duration::from_secs(130)).map(drop)
}

/// Deletes every namespace that a test left, and waits until they are gone.
///
/// # Errors
/// They are not gone within two minutes.
pub fn delete_leftovers(bed: &Bed) -> Result<()> {
    remove_pod_finalizers(bed)?;
    let delete = bed.kubectl(&[
        "delete",
        "namespace",
        "-l",
        &format!("{TEST_NAMESPACE_LABEL}=yes"),
        "--timeout=120s",
    ]);
    checked_stdout(delete, "", Duration::from_secs(130)).map(drop)
}

/// Removes the finalizer that a killed `rebuild` left on a pod, which would block the deletion of
/// its namespace.
fn remove_pod_finalizers(bed: &Bed) -> Result<()> {
    let pods: Value = serde_json::from_str(&checked_stdout(
        bed.kubectl(&["get", "pods", "-A", "-o", "json"]),
        "",
        COMMAND_TIMEOUT,
    )?)?;
    let has_finalizer = |pod: &&Value| {
        pod["metadata"]["finalizers"]
            .as_array()
            .is_some_and(|finalizers| finalizers.contains(&json!("kubectl-mariadb/parked")))
    };

    for pod in pods["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(has_finalizer)
    {
        let text = |field: &str| pod["metadata"][field].as_str().unwrap_or_default();
        let change = r#"{"metadata":{"finalizers":null}}"#;
        let patch = [
            "-n",
            text("namespace"),
            "patch",
            "pod",
            text("name"),
            "--type=merge",
            "-p",
            change,
        ];
        checked_stdout(bed.kubectl(&patch), "", COMMAND_TIMEOUT)?;
    }
    Ok(())
}

/// The state of the cluster, as one Galera server reports it.
#[derive(Clone, Debug)]
pub struct WsrepStatus {
    /// `wsrep_cluster_status`: `Primary`, `non-Primary` or `Disconnected`.
    pub cluster_status: String,
    /// `wsrep_local_state_comment`: `Synced`, `Joining: receiving State Transfer`, …
    pub local_state: String,
    pub is_ready: bool,
    pub cluster_size: u32,
    pub state_uuid: String,
    pub last_committed: i64,
    /// Names of the last primary component's members, sorted. Not `wsrep_incoming_addresses`: on a
    /// member that joined while another one did, that list may lack an address for good.
    pub members: Vec<String>,
}

impl WsrepStatus {
    /// # Errors
    /// The server does not respond.
    pub fn query(server: &mut Conn) -> Result<Self> {
        let rows: Vec<(String, String)> = server.query("SHOW GLOBAL STATUS LIKE 'wsrep%'")?;
        let members =
            server.query("SELECT node_name FROM mysql.wsrep_cluster_members ORDER BY 1")?;
        Ok(Self::from_rows(&rows, members))
    }

    fn from_rows(rows: &[(String, String)], members: Vec<String>) -> Self {
        let value = |name: &str| {
            rows.iter()
                .find(|(key, _)| key == name)
                .map_or("", |(_, value)| value.as_str())
        };
        Self {
            cluster_status: value("wsrep_cluster_status").to_owned(),
            local_state: value("wsrep_local_state_comment").to_owned(),
            is_ready: value("wsrep_ready") == "ON",
            cluster_size: value("wsrep_cluster_size").parse().unwrap_or_default(),
            state_uuid: value("wsrep_cluster_state_uuid").to_owned(),
            last_committed: value("wsrep_last_committed").parse().unwrap_or(-1),
            members,
        }
    }

    fn is_healthy(&self, members: u32) -> bool {
        self.cluster_status == "Primary"
            && self.local_state == "Synced"
            && self.is_ready
            && self.cluster_size == members
            && self.members.len() == members as usize
            && !self.state_uuid.starts_with("00000000-")
    }
}

/// Returns `prefix-` followed by random hexadecimal digits.
fn random_name(prefix: &str, digits: usize) -> Result<String> {
    let mut bytes = [0_u8; 8];
    File::open("/dev/urandom")
        .and_then(|mut source| source.read_exact(&mut bytes))
        .context("no random numbers")?;
    let word = format!("{:016x}", u64::from_le_bytes(bytes));
    Ok(format!("{prefix}-{}", &word[..digits.min(16)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_shows_why_it_does_not_run() {
        let object = json!({
            "metadata": {"name": "db-1", "uid": "u"}, "spec": {"nodeName": "n2"},
            "status": {"phase": "Running", "containerStatuses": [
                {"name": "agent", "ready": true},
                {"name": "mariadb", "ready": false, "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
            ]},
        });
        let pod = PodInfo::from_json(&object, "mariadb");
        assert_eq!(
            (
                pod.container_state.as_str(),
                pod.restarts,
                pod.node().unwrap()
            ),
            ("waiting: CrashLoopBackOff", 4, "n2")
        );
        assert_eq!(
            pod.address().unwrap_err().to_string(),
            "pod db-1 has no address"
        );
    }

    #[test]
    fn a_zero_uuid_is_not_healthy() {
        let rows = |uuid: &str| {
            [
                ("wsrep_cluster_status", "Primary"),
                ("wsrep_local_state_comment", "Synced"),
                ("wsrep_ready", "ON"),
                ("wsrep_cluster_size", "2"),
                ("wsrep_cluster_state_uuid", uuid),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
        };
        let is_healthy = |uuid: &str| {
            WsrepStatus::from_rows(&rows(uuid), vec!["db-0".into(), "db-1".into()]).is_healthy(2)
        };
        assert!(is_healthy("6b1f0000-0000-11f1-0000-000000000000"));
        assert!(!is_healthy("00000000-0000-0000-0000-000000000000"));
    }
}
