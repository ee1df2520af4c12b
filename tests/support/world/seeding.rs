//! Volumes that are made for new replicas, and copies that servers give to helper pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::super::streams::FakeExec;
use super::{ClusterEngine, PodState, SharedWorld, SimCluster, SimMember};

pub(super) const FAILED_PRIMARY_LABEL: &str = "kubectl-mariadb/failed-primary";

/// The progress of seeding new replicas, and the faults that affect it.
#[derive(Clone, Default)]
pub struct SeedingState {
    /// Annotations of claims that were created, by ordinal.
    pub claim_annotations: BTreeMap<u32, Value>,
    /// The ordinals that have received their replication source.
    pub received_source: Vec<u32>,
    /// The donor of the copy that each ordinal has received.
    pub donor_by_ordinal: BTreeMap<u32, u32>,
    /// The `master.info` that servers saved before they were promoted.
    pub saved_master_info: BTreeMap<u32, String>,
    /// Replicas with a complete copy beside their data, the operation that made it, and the donor.
    pub staged_copies: BTreeMap<u32, (String, u32)>,
    /// Pods whose objects a finalizer keeps.
    pub parked_pods: BTreeSet<u32>,
    /// Pods that a failover has labelled.
    pub failed_primaries: BTreeSet<u32>,
    /// The donor's container has no mariadb-backup.
    pub lacks_mariadb_backup: bool,
    /// New servers get the `server_id` of their donor.
    pub duplicates_server_id: bool,
    /// The SQL thread of new servers stops with this error.
    pub apply_error: Option<(u32, &'static str)>,
    /// The configuration starts new servers writable.
    pub starts_writable: bool,
    /// The ordinals from whose pods the replication account cannot log in.
    pub denied_clients: BTreeSet<u32>,
    /// Replicas verify certificates, which name the pods in this domain only.
    pub certified_domain: Option<&'static str>,
}

/// The donor's replication password, which must never appear in any output.
pub const REPLICATION_PASSWORD: &str = "never-to-be-seen";

impl SimCluster {
    /// Creates a PVC.
    pub(super) fn create_claim(&mut self, object: &Value, request: &Request) -> FakeResponse {
        let name = object["metadata"]["name"].as_str().unwrap();
        let ordinal: u32 = name.rsplit('-').next().unwrap().parse().unwrap();
        if self
            .members
            .get(&ordinal)
            .is_some_and(|member| member.has_claim)
        {
            return FakeResponse::error(
                409,
                format!("persistentvolumeclaims \"{name}\" already exists"),
            );
        }

        assert_eq!(
            object["metadata"]["labels"]["app"],
            self.name.as_str(),
            "the set would not use it"
        );
        let donor_size = self
            .members
            .keys()
            .map(|ordinal| self.volumes.size_gi(*ordinal).0)
            .max()
            .unwrap();
        assert_eq!(
            object["spec"]["resources"]["requests"]["storage"],
            format!("{donor_size}Gi"),
            "as large as the donor's"
        );

        if request.query_param("dryRun").is_some() {
            return FakeResponse::Json(object.clone());
        }

        self.volumes.sizes.insert(ordinal, (donor_size, donor_size));
        self.seeding
            .claim_annotations
            .insert(ordinal, object["metadata"]["annotations"].clone());
        let recreations = self
            .members
            .get(&ordinal)
            .map_or(0, |member| member.claim_recreations + 1);
        self.members.insert(
            ordinal,
            SimMember {
                pod: PodState::Absent,
                claim_recreations: recreations,
                ..SimMember::new(ordinal)
            },
        );
        self.seeding.donor_by_ordinal.remove(&ordinal);

        let stored = self
            .claims()
            .into_iter()
            .find(|claim| claim["metadata"]["name"] == name);
        FakeResponse::Json(stored.unwrap())
    }

    /// Starts a new replica on the copy that it received, and lets it catch up.
    pub(super) fn start_replica(&mut self, ordinal: u32) {
        let donor = *self
            .seeding
            .donor_by_ordinal
            .get(&ordinal)
            .expect("a replica starts from nothing");
        self.as_replication().clone_from_donor(donor, ordinal);
        if self.seeding.duplicates_server_id {
            self.as_replication().server(ordinal).server_id =
                super::replication::default_server_id(donor);
        }
        self.as_replication().server(ordinal).is_running = true;
        self.as_replication().start_sql_thread(ordinal);

        let starts_writable = self.seeding.starts_writable;
        let apply_error = self.seeding.apply_error;
        let server = self.as_replication().server(ordinal);
        server.read_only = !starts_writable;
        if let (Some((code, text)), Some(channel)) = (apply_error, server.channel.as_mut()) {
            channel.stop_applying(code, text);
        }
    }
}

impl SimCluster {
    /// Simulates the Job that stages, installs or discards the copy for a replica, and returns its
    /// log.
    pub(super) fn run_copy_task(&mut self, ordinal: u32, task: &str, mark: &str) -> &'static str {
        match task {
            "copy" => {
                let donor = self.seeding.donor_by_ordinal[&ordinal];
                self.seeding
                    .staged_copies
                    .insert(ordinal, (mark.to_owned(), donor));
                "kubectl-mariadb: finished\n"
            }
            "place" => {
                assert!(
                    !self.engine.is_running(ordinal),
                    "a server runs on the data that is replaced"
                );
                if let Some((made_by, donor)) = self.seeding.staged_copies.remove(&ordinal) {
                    assert_eq!(made_by, mark, "the copy of another operation");
                    self.as_replication().clone_from_donor(donor, ordinal);
                }
                "kubectl-mariadb: finished\n"
            }
            "erase" => {
                assert!(
                    !self.engine.is_running(ordinal),
                    "a server runs on the data that is erased"
                );
                self.as_galera().wipe_volume(ordinal);
                self.rollout.system_table_versions.remove(&ordinal);
                "kubectl-mariadb: finished\n"
            }
            _ => {
                self.seeding.staged_copies.remove(&ordinal);
                "kubectl-mariadb: finished\n"
            }
        }
    }

    /// Applies a JSON patch to the finalizers and the labels of a pod.
    pub(super) fn patch_pod(
        &mut self,
        name: &str,
        operations: &Value,
        dry_run: bool,
    ) -> Option<Value> {
        let ordinal = *self
            .members
            .keys()
            .find(|ordinal| self.pod_name(**ordinal) == name)?;
        let mut object = self.pod_object(ordinal)?;
        super::controller::apply_json_patch(&mut object, operations)?;
        if !dry_run {
            let role = object["metadata"]["labels"]["role"].as_str();
            self.member(ordinal).role = role.map(str::to_owned);
            let has_finalizers = object["metadata"]["finalizers"]
                .as_array()
                .is_some_and(|names| !names.is_empty());
            if object["metadata"]["labels"][FAILED_PRIMARY_LABEL].is_string() {
                self.seeding.failed_primaries.insert(ordinal);
            }
            if has_finalizers {
                self.seeding.parked_pods.insert(ordinal);
            } else if self.seeding.parked_pods.remove(&ordinal) {
                self.seeding.failed_primaries.remove(&ordinal);
            }
        }
        Some(object)
    }
}

/// `master.info` of a replica, as 10.11 writes it.
fn render_master_info(cluster: &SimCluster, ordinal: u32) -> Option<String> {
    let ClusterEngine::Gtid(replication) = &cluster.engine else {
        return None;
    };
    let row = replication.slave_status_row(ordinal, |source| cluster.pod_host(source))?;
    let host = row
        .into_iter()
        .find(|(column, _)| *column == "Master_Host")?
        .1;
    Some(master_info_with_host(cluster, &host))
}

fn master_info_with_host(cluster: &SimCluster, host: &str) -> String {
    let connection = [
        "33",
        "binlog.000002",
        "344",
        host,
        "repl",
        REPLICATION_PASSWORD,
        "3306",
        "2",
    ];
    let tls = cluster.seeding.certified_domain.map_or("0", |_| "1");
    let encrypted = [tls, "", "", "", "", "", tls];
    let rest = ["30.000", "", "0", "", "0", "", ""];
    let end = [
        "using_gtid=2",
        "do_domain_ids=0",
        "ignore_domain_ids=0",
        "END_MARKER",
    ];
    let lines = [&connection[..], &encrypted, &rest, &[""; 11], &end].concat();
    lines.iter().flat_map(|line| [*line, "\n"]).collect()
}

impl SharedWorld {
    /// Simulates a helper pod that receives the file with the replication source, or the copy.
    pub(super) async fn run_seed_script(self, mut exec: FakeExec, set: String, ordinal: u32) {
        let mut script = Vec::new();
        while let Some(line) = exec.read_line().await {
            if line == "--go" {
                break;
            }
            script.push(line);
        }

        if super::relay::is_probe_script(&script) {
            return self.answer_probe(exec).await;
        }
        if script.last().is_some_and(|call| call == "unpack_copy") {
            return self.unpack_copy(exec, &set, ordinal, &script).await;
        }

        let in_octal = script
            .iter()
            .find_map(|line| line.strip_prefix("in_octal='\\")?.strip_suffix('\''))
            .expect("the content of the file");
        let bytes = in_octal
            .split('\\')
            .map(|digits| u8::from_str_radix(digits, 8).unwrap());
        let text = String::from_utf8(bytes.collect()).unwrap();
        let file = Vec::from_iter(text.lines().map(str::to_owned));
        assert!(
            file[3].starts_with(&set)
                && file[5] == REPLICATION_PASSWORD
                && file.last().unwrap() == "END_MARKER",
            "{file:?}"
        );

        self.lock()
            .cluster(&set)
            .seeding
            .received_source
            .push(ordinal);
        exec.write_stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    /// Simulates the script that saves `master.info` in a server that is about to be promoted.
    pub(super) async fn save_master_info(self, mut exec: FakeExec, set: String, ordinal: u32) {
        {
            let mut world = self.lock();
            let cluster = world.cluster(&set);
            let file = render_master_info(cluster, ordinal).expect("a replica");
            cluster.seeding.saved_master_info.insert(ordinal, file);
        }
        exec.write_stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    /// Simulates the scripts that look for a saved account, and that save a new one. An account that
    /// was created on that server then stands for the only one of this world.
    pub(super) async fn keep_new_account(
        self,
        mut exec: FakeExec,
        set: &str,
        ordinal: u32,
        script: &[String],
    ) {
        let file = script
            .iter()
            .position(|line| line.starts_with("source_text="));
        let is_saved = {
            let mut world = self.lock();
            if let Some([_, _, _, host, _, password, ..]) = file.map(|start| &script[start..]) {
                let hash = model::passwords::SecretText::new(password).native_hash();
                let mut statements = world.statements.iter();
                assert!(
                    statements.any(|(pod, text)| *pod == format!("{set}-{ordinal}")
                        && text.contains(hash.reveal()))
                );
                let cluster = world.cluster(set);
                let file = master_info_with_host(cluster, host);
                cluster.seeding.saved_master_info.insert(ordinal, file);
            }
            world
                .cluster(set)
                .seeding
                .saved_master_info
                .contains_key(&ordinal)
        };
        let answer = if is_saved { "yes" } else { "no" };
        exec.write_stdout(format!("{answer}\nkubectl-mariadb: done\n"))
            .await;
        exec.exit(0).await;
    }

    /// Simulates a login with the replication account from the container of a future replica.
    pub(super) async fn try_source_login(
        self,
        mut exec: FakeExec,
        set: String,
        ordinal: u32,
        script: &[String],
    ) {
        assert!(script.contains(&format!("password='{REPLICATION_PASSWORD}'")));
        let (_, host) = script.last().unwrap().split_once("'--host=").unwrap();
        let (host, options) = host.split_once('\'').unwrap();
        let (pod, domain) = host.split_at(host.find('.').unwrap());
        let source: u32 = pod.rsplit('-').next().unwrap().parse().unwrap();

        let output = {
            let mut world = self.lock_quietly();
            let cluster = world.cluster(&set);
            let is_certified = cluster
                .seeding
                .certified_domain
                .is_none_or(|own| own == domain);
            if !is_certified && options.contains("'--ssl-verify-server-cert'") {
                "ERROR 2026 (HY000): TLS/SSL error: Hostname verification failed".to_owned()
            } else if cluster.seeding.denied_clients.contains(&ordinal) {
                format!(
                    "ERROR 1045 (28000): Access denied for user 'repl'@'{}'",
                    cluster.pod_ip(ordinal)
                )
            } else {
                let id = cluster.as_replication().server_id_of(source);
                format!("server_id\t{id}\nGRANT REPLICATION SLAVE ON *.* TO `repl`@`%`")
            }
        };
        exec.write_stdout(format!("{output}\nkubectl-mariadb: done\n"))
            .await;
        exec.exit(0).await;
    }

    /// Simulates the script that prints a server's `master.info`.
    pub(super) async fn print_master_info(
        self,
        mut exec: FakeExec,
        set: String,
        ordinal: u32,
        script: &[String],
    ) {
        let script_mentions = |words: &str| script.iter().any(|line| line.contains(words));
        assert!(
            script_mentions("master.info") && script_mentions("find_server"),
            "{script:?}"
        );
        let (file, lacks_mariadb_backup) = {
            let mut world = self.lock_quietly();
            let cluster = world.cluster(&set);
            let file = render_master_info(cluster, ordinal)
                .or_else(|| cluster.seeding.saved_master_info.get(&ordinal).cloned());
            let file = file.filter(|_| cluster.engine.is_running(ordinal));
            (
                file,
                cluster.seeding.lacks_mariadb_backup && script_mentions("mariadb-backup"),
            )
        };

        if lacks_mariadb_backup {
            exec.write_stderr("the container has no mariadb-backup\n")
                .await;
            return exec.exit(1).await;
        }
        let Some(file) = file else {
            exec.write_stderr(
                "it has no master.info in /var/lib/mysql, so its replication source is unknown\n",
            )
            .await;
            return exec.exit(1).await;
        };
        exec.write_stdout(format!("{file}\nkubectl-mariadb: done\n"))
            .await;
        exec.exit(0).await;
    }

    /// Simulates the donor's side of a copy.
    pub(super) async fn send_copy(
        self,
        mut exec: FakeExec,
        set: String,
        donor: u32,
        script: Vec<String>,
    ) {
        if self
            .lock_quietly()
            .cluster(&set)
            .seeding
            .lacks_mariadb_backup
        {
            exec.write_stderr("the container has no mariadb-backup\n")
                .await;
            return exec.exit(1).await;
        }
        self.send_to_peer(exec, &script, &donor.to_string(), "")
            .await;
    }

    /// Simulates a helper pod that unpacks a copy. The copy consists of the ordinal of its donor.
    async fn unpack_copy(self, mut exec: FakeExec, set: &str, ordinal: u32, script: &[String]) {
        let Some(copy) = self.receive_from_peer(&mut exec, script).await else {
            return;
        };
        let donor: u32 = copy.parse().unwrap();
        {
            let mut world = self.lock();
            let cluster = world.cluster(set);
            // The replica of a primary keeps its own account.
            let is_primary = !cluster.as_replication().has_source(donor);
            let seeding = &mut cluster.seeding;
            assert!(
                is_primary || seeding.received_source.contains(&ordinal),
                "it would have no replication source"
            );
            seeding.donor_by_ordinal.insert(ordinal, donor);
        }
        exec.write_stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }
}

/// The address of the helper pod that takes the copy for this ordinal.
pub fn seed_pod_ip(ordinal: u32) -> Value {
    json!(format!("10.0.9.{ordinal}"))
}
