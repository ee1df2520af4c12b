//! An installation that runs in a namespace of the bed, as Kubernetes and an administrator see it.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bed::Bed;
use bed::process::Process;
use bed::testing::cluster::TestCluster;
use bed::testing::plugin::Plugin;
use bed::testing::run::{checked_stdout, run_with_timeout, wait_until};
use bed::testing::shape::{CLUSTER_NAME, PASSWORD_SECRET, WRITER_DATABASE};
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use serde_json::{Value, json};

use super::faults::refresh_mounts;
use super::installation::{
    Background, Installation, NEW_SERIES, RootPassword, STALL_CONFIG_MAP, Workload,
};
use super::{items, name_of, text};
use bed::testing::cluster::IS_READ_ONLY_SQL;

/// The label of a life's namespace. Its value is the ID of the process that plays it.
const OWNER_LABEL: &str = "bed.local/life";
/// The administrator as whom the checks read. The plugin never learns its password.
pub const AUDITOR: &str = "auditor";
pub const AUDITOR_PASSWORD: &str = "auditor-of-a-life";

/// For a first start, or a Job, on a busy machine.
pub const START_TIMEOUT: Duration = Duration::from_secs(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Dropping it deletes the namespace.
pub struct Site {
    pub installation: Installation,
    pub cluster: TestCluster,
    pub plugin: Plugin,
    /// The owner's working directory.
    pub folder: PathBuf,
    transcript: File,
    is_stalling: AtomicBool,
}

impl Site {
    /// Applies the manifest, without waiting for the pods.
    pub fn create(
        bed: &Bed,
        plugin: &Plugin,
        installation: &Installation,
        folder: &Path,
    ) -> Result<Self> {
        let site = Self {
            installation: installation.clone(),
            cluster: TestCluster::prepare(bed, installation.shape())?,
            plugin: plugin.with_working_dir(folder),
            folder: folder.to_owned(),
            transcript: File::create(folder.join("transcript.txt"))?,
            is_stalling: AtomicBool::new(installation.background == Some(Background::Stalled)),
        };

        let labels = json!({OWNER_LABEL: std::process::id().to_string()});
        let mut objects = vec![json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": site.cluster.namespace, "labels": labels},
        })];
        objects.extend(site.manifest());
        objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "backup-key"}, "stringData": {"key": "the key of the backups of a life"}}));
        site.cluster.apply(&objects)?;
        Ok(site)
    }

    /// The manifest of the first day.
    pub fn manifest(&self) -> Vec<Value> {
        self.installation
            .manifest(&self.cluster.namespace, &self.cluster.secrets)
    }

    pub fn log(&self, message: &str) {
        let time = jiff::Timestamp::now().strftime("%T");
        writeln!(&self.transcript, "{time} {}", message.trim_end()).ok();
    }

    pub fn list(&self, kind: &str) -> Result<Vec<Value>> {
        Ok(items(&self.cluster.get_object(kind)?["items"])
            .cloned()
            .collect())
    }

    pub fn workloads(&self) -> Result<Vec<Value>> {
        Ok([self.list("sts")?, self.list("deploy")?].concat())
    }

    /// The pods of the workloads whose names begin with `name`, also terminating ones.
    pub fn pods_of(&self, name: &str) -> Result<Vec<Value>> {
        let mut pods = self.list("pods")?;
        pods.retain(|pod| {
            let owner = &pod["metadata"]["ownerReferences"][0];
            ["StatefulSet", "ReplicaSet"].contains(&text(&owner["kind"]))
                && text(&owner["name"]).starts_with(name)
                && !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]))
        });
        Ok(pods)
    }

    pub fn members(&self) -> Result<Vec<Value>> {
        self.pods_of(CLUSTER_NAME)
    }

    /// The first member that accepts writes, or else the first one.
    pub fn primary(&self) -> Result<Value> {
        let members = self.members()?;
        let is_writable = |pod: &&Value| {
            self.connect_auditor(name_of(pod)).is_ok_and(|mut server| {
                matches!(server.query_first(IS_READ_ONLY_SQL), Ok(Some(0_u8)))
            })
        };
        let primary = members.iter().find(is_writable).or(members.first());
        primary.cloned().context("no member has a pod")
    }

    /// The last member that is not the primary, or else the only one.
    pub fn replica(&self) -> Result<Value> {
        let primary = self.primary()?;
        let mut members = self.members()?.into_iter();
        let replica = members.rfind(|pod| name_of(pod) != name_of(&primary));
        Ok(replica.unwrap_or(primary))
    }

    /// The first member that is not the primary, or else the only one.
    pub fn first_replica(&self) -> Result<Value> {
        let primary = self.primary()?;
        let mut members = self.members()?.into_iter();
        let replica = members.find(|pod| name_of(pod) != name_of(&primary));
        Ok(replica.unwrap_or(primary))
    }

    /// Whether a pod still fails its readiness probe with the new series.
    pub fn is_stalling(&self) -> bool {
        self.is_stalling.load(Ordering::Relaxed)
    }

    pub fn remove_cause_of_stall(&self) -> Result<()> {
        self.is_stalling.store(false, Ordering::Relaxed);
        let patch = r#"{"data":null}"#;
        self.cluster
            .kubectl(&["patch", "configmap", STALL_CONFIG_MAP, "-p", patch])?;
        refresh_mounts(self)
    }

    /// Whether only its probe keeps this pod from being Ready.
    fn is_stalled(&self, pod: &Value) -> bool {
        // A Galera member reads no table until it is Synced.
        let query = "SELECT VERSION() FROM mysql.global_priv LIMIT 1";
        let runs_new_series = |mut server: Conn| {
            let version = server.query_first::<String, _>(query);
            matches!(version, Ok(Some(version)) if version.starts_with(NEW_SERIES))
        };
        self.is_stalling()
            && name_of(pod) == self.installation.stalled_pod()
            && !is_terminating(pod)
            && self
                .connect_auditor(name_of(pod))
                .is_ok_and(runs_new_series)
    }

    pub fn server_container<'a>(&self, pod: &'a Value) -> Result<&'a Value> {
        items(&pod["spec"]["containers"])
            .find(|container| container["name"] == self.cluster.shape.layout().container)
            .context("the pod has no server container")
    }

    /// Checks that each workload has its pods, that all are Ready, and that no rollout is running.
    /// A stalled rollout counts as settled.
    pub fn ensure_settled(&self) -> Result<()> {
        for workload in self.workloads()? {
            let name = name_of(&workload);
            let (spec, status) = (&workload["spec"], &workload["status"]);
            let count = |number: &Value| number.as_u64().unwrap_or(0);
            let wanted = count(&spec["replicas"]);
            let partition = count(&spec["updateStrategy"]["rollingUpdate"]["partition"]);

            let pods = self.pods_of(name)?;
            let is_stalled = pods
                .iter()
                .any(|pod| !is_ready(pod) && self.is_stalled(pod));
            let ready = pods.iter().filter(|pod| is_ready(pod)).count() + usize::from(is_stalled);
            ensure!(
                ready == pods.len() && ready as u64 == wanted,
                "{name} has {ready} Ready pods of {}, and should have {wanted}",
                pods.len()
            );
            let is_rolled_out = count(&status["updatedReplicas"]) + partition >= wanted;
            ensure!(
                status["observedGeneration"] == workload["metadata"]["generation"]
                    && (is_rolled_out || is_stalled),
                "the rollout of {name} has not ended"
            );
        }
        Ok(())
    }

    pub fn connect_auditor(&self, pod: &str) -> Result<Conn> {
        connect(
            self.cluster.pod_named(pod)?.address()?,
            AUDITOR,
            AUDITOR_PASSWORD,
        )
    }

    /// Runs statements as an administrator, in the application's database on the primary.
    pub fn execute(&self, statements: &str) -> Result<()> {
        let mut server = self.connect_auditor(name_of(&self.primary()?))?;
        execute_all(&mut server, &format!("USE {WRITER_DATABASE}; {statements}"))
    }

    /// Waits for servers on empty volumes, and creates the account of the checks.
    pub fn adopt_empty_servers(&self) -> Result<()> {
        wait_until("the new servers run", START_TIMEOUT, || {
            self.ensure_settled()?;
            if self.installation.workload == Workload::Operator {
                // A single server may be empty again after a rotation of root's password.
                match self.cluster.shape.members {
                    1 => self.cluster.check_operator()?,
                    _ => self.cluster.check_health()?,
                }
            }
            let members = self.members()?;
            let first = members.first().context("no member has a pod")?;
            let address = text(&first["status"]["podIP"]);
            std::net::TcpStream::connect_timeout(
                &format!("{address}:3306").parse()?,
                Duration::from_secs(2),
            )?;

            let mut server = connect(address, "root", &self.initial_root_password(first)?)?;
            // A hand-written replication set starts read-only.
            let statements = format!("SET GLOBAL read_only = 0; \
                 GRANT ALL ON *.* TO {AUDITOR}@'%' IDENTIFIED BY '{AUDITOR_PASSWORD}' WITH GRANT OPTION");
            execute_all(&mut server, &statements)
        })
        .map(drop)
    }

    /// Whether mariadb-operator lacks the password of an account, because a rotation is unfinished.
    pub fn is_user_object_paused(&self) -> Result<bool> {
        let is_paused = |it: &Value| {
            it["metadata"]["annotations"]["kubectl-mariadb/paused-password"].is_string()
        };
        Ok(self.installation.workload == Workload::Operator
            && self.list("users")?.iter().any(is_paused))
    }

    /// Makes mariadb-operator create its databases and accounts now, not at its next periodic check.
    pub fn reconcile_sql_objects(&self) -> Result<()> {
        if self.installation.workload == Workload::Operator {
            let stamp = format!("bed.local/reconcile={:?}", std::time::UNIX_EPOCH.elapsed()?);
            self.cluster.kubectl(&[
                "annotate",
                "databases,users,grants",
                "--all",
                "--overwrite",
                &stamp,
            ])?;
        }
        Ok(())
    }

    /// The password that root gets when this pod starts on an empty volume.
    fn initial_root_password(&self, pod: &Value) -> Result<String> {
        match self.installation.stock.root {
            RootPassword::Empty => Ok(String::new()),
            RootPassword::Secret | RootPassword::File | RootPassword::Literal => {
                let template = "go-template={{.data.root | base64decode}}";
                self.cluster
                    .kubectl(&["get", "secret", PASSWORD_SECRET, "-o", template])
            }
            RootPassword::Random => {
                let log = self.cluster.kubectl(&["logs", name_of(pod)])?;
                let mut lines = log.lines();
                let found = lines.find_map(|line| line.split_once("GENERATED ROOT PASSWORD: "));
                Ok(found.context("no password is logged")?.1.to_owned())
            }
        }
    }

    /// Waits until a pod of each backup Job has ended.
    pub fn wait_for_jobs(&self) -> Result<()> {
        wait_until("the Jobs have ended", START_TIMEOUT, || {
            for job in self.list("jobs")? {
                let status = &job["status"];
                ensure!(
                    !status["succeeded"].is_null()
                        || !status["failed"].is_null()
                        || !name_of(&job).contains("backup"),
                    "{status}"
                );
            }
            Ok(())
        })
        .map(drop)
    }

    /// Runs the CronJobs whose names end with `suffix`, by name. Returns a line for each failure.
    pub fn run_cron_jobs(&self, suffix: &str) -> Result<Vec<String>> {
        let mut failures = Vec::new();
        let cron_jobs = self.list("cronjob")?;
        for name in cron_jobs
            .iter()
            .map(name_of)
            .filter(|name| name.ends_with(suffix))
        {
            let job = format!("{name}-{}", jiff::Timestamp::now().as_second());
            self.cluster
                .kubectl(&["create", "job", &job, &format!("--from=cronjob/{name}")])?;

            let job = format!("job/{job}");
            let mut has_succeeded = false;
            let end = wait_until("the Job has ended", START_TIMEOUT, || {
                let status = &self.cluster.get_object(&job)?["status"];
                has_succeeded = !status["succeeded"].is_null();
                ensure!(has_succeeded || !status["failed"].is_null(), "{status}");
                Ok(())
            });
            if !has_succeeded {
                let log = end
                    .and_then(|_| self.cluster.kubectl(&["logs", &job, "--tail=3"]))
                    .unwrap_or_else(|why| format!("{why:#}"));
                failures.push(format!("the Job of {name} fails: {}", log.trim()));
                // Its retries would run during later events.
                self.cluster.kubectl(&["delete", &job])?;
            }
        }
        self.log(&format!("failed Jobs: {failures:?}"));
        Ok(failures)
    }

    /// Runs a line in a shell that has `kubectl` and the plugin.
    pub fn run_shell(&self, line: &str) -> Result<()> {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-ec", line]).current_dir(&self.folder);
        let plugin_dir = self.plugin.binary().parent();
        crate::cli::shell::set_bed_environment(&mut shell, &self.cluster.bed, plugin_dir)?;

        let output = run_with_timeout(shell, "", START_TIMEOUT)?;
        self.log(&format!("$ {line}\n{}{}", output.stdout, output.stderr));
        if !output.is_success() {
            bail!("{}", output.stderr.trim());
        }
        Ok(())
    }

    fn running_statements(&self, pod: &str) -> Result<Vec<String>> {
        Ok(self
            .connect_auditor(pod)?
            .query("SELECT CONCAT_WS(' | ', user, time, state, LEFT(info, 200)) \
             FROM information_schema.processlist WHERE command <> 'Sleep' AND id <> CONNECTION_ID()")?)
    }

    /// Saves the objects, the events and the servers' logs.
    pub fn save_state(&self) {
        let save = |file: &str, args: &[&str]| {
            if let Ok(output) = self.cluster.kubectl(args) {
                std::fs::write(self.folder.join(file), output).ok();
            }
        };
        save("objects.yaml", &["get", "all,configmaps,pvc", "-o", "yaml"]);
        save("events.txt", &["events"]);
        for pod in self.members().unwrap_or_default().iter().map(name_of) {
            self.log(&format!(
                "statements on {pod}: {:#?}",
                self.running_statements(pod)
            ));
            let logs = ["logs", pod, "-c", self.cluster.shape.layout().container];
            save(&format!("{pod}.log"), &logs);
            save(
                &format!("{pod}.previous.log"),
                &[&logs[..], &["-p"]].concat(),
            );
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.cluster.delete().ok();
    }
}

/// Deletes the namespaces of lives whose process is gone.
pub fn delete_abandoned(bed: &Bed) -> Result<()> {
    let kubectl = |args: &[&str]| checked_stdout(bed.kubectl(args), "", REQUEST_TIMEOUT);
    let list = kubectl(&["get", "namespaces", "-l", OWNER_LABEL, "-o", "json"])?;
    for namespace in items(&serde_json::from_str::<Value>(&list)?["items"]) {
        let pid = text(&namespace["metadata"]["labels"][OWNER_LABEL]).parse()?;
        if Process::from_pid(pid).is_none() {
            let name = name_of(namespace);
            kubectl(&[
                "delete",
                "namespace",
                name,
                "--wait=false",
                "--ignore-not-found",
            ])?;
        }
    }
    Ok(())
}

pub fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn is_ready(pod: &Value) -> bool {
    !is_terminating(pod)
        && items(&pod["status"]["conditions"])
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

pub fn connect(address: &str, user: &str, password: &str) -> Result<Conn> {
    ensure!(!address.is_empty(), "the server has no address");
    let options = OptsBuilder::new()
        .ip_or_hostname(Some(address))
        .user(Some(user))
        .pass(Some(password))
        .prefer_socket(false)
        .tcp_connect_timeout(Some(Duration::from_secs(2)))
        .read_timeout(Some(Duration::from_secs(20)))
        .init(vec!["SET NAMES utf8mb4"]);
    Ok(Conn::new(options)?)
}

/// Runs several statements. Unlike `query_drop`, it reports an error of any of them.
pub fn execute_all(server: &mut Conn, statements: &str) -> Result<()> {
    let mut results = server.query_iter(statements)?;
    while let Some(mut rows) = results.iter() {
        rows.try_for_each(|row| row.map(drop))?;
    }
    Ok(())
}
