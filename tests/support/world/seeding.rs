//! Volumes that are made for new replicas, and copies that servers give to helper pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::super::server::{Answer, Request};
use super::super::streams::Exec;
use super::{Cluster, Engine, Member, Pod, Shared};

/// How far a new replica's volume is, and what goes wrong.
#[derive(Clone, Default)]
pub struct Seeding {
    /// Annotations of claims that were created, by ordinal.
    pub made: BTreeMap<u32, Value>,
    /// The ordinals that got their replication source, and the donor of each copy.
    pub follows: Vec<u32>,
    pub given: BTreeMap<u32, u32>,
    /// The sources of servers before they were promoted, where they have kept them.
    pub kept: BTreeMap<u32, String>,
    /// Replicas with a complete copy beside their data, the operation that made it, and the donor.
    pub copies: BTreeMap<u32, (String, u32)>,
    /// Pods whose objects a finalizer keeps.
    pub parked: BTreeSet<u32>,
    /// The donor has no such program.
    pub no_backup: bool,
    /// New servers have the server_id of another one.
    pub twins: bool,
    /// New servers stop with this error.
    pub error: Option<(u32, &'static str)>,
    /// The configuration does not start them read-only.
    pub open: bool,
    /// The ordinals from whose pods the replication account cannot log in.
    pub denied_clients: BTreeSet<u32>,
    /// Replicas verify certificates, which name the pods in this domain only.
    pub certified_domain: Option<&'static str>,
}

/// The replication password of the donor. It must never be seen anywhere.
pub const SECRET: &str = "never-to-be-seen";

impl Cluster {
    /// Creates a PVC.
    pub(super) fn make_claim(&mut self, object: &Value, request: &Request) -> Answer {
        let name = object["metadata"]["name"].as_str().unwrap();
        let ordinal: u32 = name.rsplit('-').next().unwrap().parse().unwrap();
        if self
            .members
            .get(&ordinal)
            .is_some_and(|member| member.has_claim)
        {
            return Answer::error(
                409,
                format!("persistentvolumeclaims \"{name}\" already exists"),
            );
        }
        assert_eq!(
            object["metadata"]["labels"]["app"],
            self.name.as_str(),
            "the set would not use it"
        );
        let donors = self
            .members
            .keys()
            .map(|ordinal| self.volumes.size(*ordinal).0)
            .max()
            .unwrap();
        assert_eq!(
            object["spec"]["resources"]["requests"]["storage"],
            format!("{donors}Gi"),
            "as large as the donor's"
        );
        if request.query("dryRun").is_some() {
            return Answer::Json(object.clone());
        }
        self.volumes.sizes.insert(ordinal, (donors, donors));
        self.seeding
            .made
            .insert(ordinal, object["metadata"]["annotations"].clone());
        let remade = self
            .members
            .get(&ordinal)
            .map_or(0, |member| member.claims_remade + 1);
        self.members.insert(
            ordinal,
            Member {
                pod: Pod::Absent,
                claims_remade: remade,
                ..Member::new(ordinal)
            },
        );
        self.seeding.given.remove(&ordinal);
        let stored = self
            .claims()
            .into_iter()
            .find(|claim| claim["metadata"]["name"] == name);
        Answer::Json(stored.unwrap())
    }

    /// A server starts on what it was given, and catches up.
    pub(super) fn start_replica(&mut self, ordinal: u32) {
        let donor = *self
            .seeding
            .given
            .get(&ordinal)
            .expect("a replica starts from nothing");
        self.as_replication().clone_to(donor, ordinal);
        if self.seeding.twins {
            self.as_replication().server(ordinal).server_id = super::replication::server_id(donor);
        }
        self.as_replication().server(ordinal).running = true;
        self.as_replication().start_thread(ordinal);
        let (open, error) = (self.seeding.open, self.seeding.error);
        let server = self.as_replication().server(ordinal);
        server.read_only = !open;
        if let (Some((code, text)), Some(channel)) = (error, server.channel.as_mut()) {
            channel.stop_applying(code, text);
        }
    }
}

impl Cluster {
    /// What a Job does with the copy for a replica, and what it says then.
    pub(super) fn renew(&mut self, ordinal: u32, task: &str, mark: &str) -> &'static str {
        match task {
            "copy" => {
                let donor = self.seeding.given[&ordinal];
                self.seeding
                    .copies
                    .insert(ordinal, (mark.to_owned(), donor));
                "kubectl-mariadb: finished\n"
            }
            "place" => {
                assert!(
                    !self.engine.runs(ordinal),
                    "a server runs on the data that is replaced"
                );
                if let Some((made_by, donor)) = self.seeding.copies.remove(&ordinal) {
                    assert_eq!(made_by, mark, "the copy of another operation");
                    self.as_replication().clone_to(donor, ordinal);
                }
                "kubectl-mariadb: finished\n"
            }
            _ => {
                self.seeding.copies.remove(&ordinal);
                "kubectl-mariadb: finished\n"
            }
        }
    }

    /// Changes the finalizers of a pod.
    pub(super) fn patch_pod(
        &mut self,
        name: &str,
        operations: &Value,
        dry_run: bool,
    ) -> Option<Value> {
        let ordinal = *self
            .members
            .keys()
            .find(|ordinal| self.pod(**ordinal) == name)?;
        let mut object = self.pod_object(ordinal)?;
        super::controller::apply(&mut object, operations)?;
        if !dry_run {
            let role = object["metadata"]["labels"]["role"].as_str();
            self.member(ordinal).role = role.map(str::to_owned);
            let parks = object["metadata"]["finalizers"]
                .as_array()
                .is_some_and(|names| !names.is_empty());
            if parks {
                self.seeding.parked.insert(ordinal)
            } else {
                self.seeding.parked.remove(&ordinal)
            };
        }
        Some(object)
    }
}

/// `master.info` of a replica, as 10.11 writes it.
fn master_info(cluster: &Cluster, ordinal: u32) -> Option<String> {
    let Engine::Gtid(replication) = &cluster.engine else {
        return None;
    };
    let row = replication.channel_row(ordinal, |source| cluster.host(source))?;
    let host = row
        .into_iter()
        .find(|(column, _)| *column == "Master_Host")?
        .1;
    let told = [
        "33",
        "binlog.000002",
        "344",
        host.as_str(),
        "repl",
        SECRET,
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
    let lines = [&told[..], &encrypted, &rest, &[""; 11], &end].concat();
    Some(lines.iter().flat_map(|line| [*line, "\n"]).collect())
}

impl Shared {
    /// In a helper pod: the file with the replication source, or the copy.
    pub(super) async fn take_over(self, mut exec: Exec, set: String, ordinal: u32) {
        let mut script = Vec::new();
        while let Some(line) = exec.line().await {
            if line == "--go" {
                break;
            }
            script.push(line);
        }
        if super::relay::is_probe(&script) {
            return self.answer_probe(exec).await;
        }
        if script.last().is_some_and(|call| call == "unpack_copy") {
            return self.unpack_copy(exec, &set, ordinal, &script).await;
        }
        let size = script
            .iter()
            .find_map(|line| line.strip_prefix("size='")?.strip_suffix('\''))
            .expect("how much comes");
        let (size, mut file) = (size.parse::<usize>().unwrap(), Vec::new());
        while file
            .iter()
            .map(|line: &String| line.len() + 1)
            .sum::<usize>()
            < size
        {
            file.push(exec.line().await.unwrap());
        }
        assert!(
            file[3].starts_with(&set) && file[5] == SECRET && file.last().unwrap() == "END_MARKER",
            "{file:?}"
        );
        self.lock().cluster(&set).seeding.follows.push(ordinal);
        exec.stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    /// In the container of a server that is about to be promoted.
    pub(super) async fn keep_source(self, mut exec: Exec, set: String, ordinal: u32) {
        {
            let mut world = self.lock();
            let cluster = world.cluster(&set);
            let file = master_info(cluster, ordinal).expect("a replica");
            cluster.seeding.kept.insert(ordinal, file);
        }
        exec.stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    /// In the container of a future replica: a login with the replication account.
    pub(super) async fn try_source(
        self,
        mut exec: Exec,
        set: String,
        ordinal: u32,
        script: &[String],
    ) {
        assert!(script.contains(&format!("password='{SECRET}'")));
        let (_, host) = script.last().unwrap().split_once("'--host=").unwrap();
        let (host, options) = host.split_once('\'').unwrap();
        let (pod, domain) = host.split_at(host.find('.').unwrap());
        let source: u32 = pod.rsplit('-').next().unwrap().parse().unwrap();

        let output = {
            let mut world = self.peek();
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
                    cluster.ip(ordinal)
                )
            } else {
                let id = cluster.as_replication().server_id_of(source);
                format!("server_id\t{id}\nGRANT REPLICATION SLAVE ON *.* TO `repl`@`%`")
            }
        };
        exec.stdout(format!("{output}\nkubectl-mariadb: done\n"))
            .await;
        exec.exit(0).await;
    }

    /// In a server's own container: the file with its replication source.
    pub(super) async fn tell_source(
        self,
        mut exec: Exec,
        set: String,
        ordinal: u32,
        script: &[String],
    ) {
        let has = |words: &str| script.iter().any(|line| line.contains(words));
        assert!(has("master.info") && has("find_server"), "{script:?}");
        let (file, no_backup) = {
            let mut world = self.peek();
            let cluster = world.cluster(&set);
            let file = master_info(cluster, ordinal)
                .or_else(|| cluster.seeding.kept.get(&ordinal).cloned());
            let file = file.filter(|_| cluster.engine.runs(ordinal));
            (file, cluster.seeding.no_backup && has("mariadb-backup"))
        };
        if no_backup {
            exec.stderr("the container has no mariadb-backup\n").await;
            return exec.exit(1).await;
        }
        let Some(file) = file else {
            exec.stderr(
                "it has no master.info in /var/lib/mysql, so its replication source is unknown\n",
            )
            .await;
            return exec.exit(1).await;
        };
        exec.stdout(format!("{file}\nkubectl-mariadb: done\n"))
            .await;
        exec.exit(0).await;
    }

    /// In the donor.
    pub(super) async fn donate(self, mut exec: Exec, set: String, donor: u32, script: Vec<String>) {
        if self.peek().cluster(&set).seeding.no_backup {
            exec.stderr("the container has no mariadb-backup\n").await;
            return exec.exit(1).await;
        }
        self.send_to_peer(exec, &script, &donor.to_string(), "")
            .await;
    }

    /// In a helper pod. The copy consists of the ordinal of its donor.
    async fn unpack_copy(self, mut exec: Exec, set: &str, ordinal: u32, script: &[String]) {
        let Some(copy) = self.receive_from_peer(&mut exec, script).await else {
            return;
        };
        let donor: u32 = copy.parse().unwrap();
        {
            let mut world = self.lock();
            let cluster = world.cluster(set);
            // The replica of a primary keeps its own account.
            let is_primary = !cluster.as_replication().follows(donor);
            let seeding = &mut cluster.seeding;
            assert!(
                is_primary || seeding.follows.contains(&ordinal),
                "it would have no replication source"
            );
            seeding.given.insert(ordinal, donor);
        }
        exec.stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }
}

/// The address of the helper pod that takes the copy for this ordinal.
pub fn address(ordinal: u32) -> Value {
    json!(format!("10.0.9.{ordinal}"))
}
