//! One cluster of the model world: its StatefulSet, its pods and the behaviour of an exec into
//! them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::controller::SimController;
use super::deployments::SimWorkload;
use super::dumps::SimDatabases;
use super::galera::SimGalera;
use super::habits::AuthorHabits;
use super::operator::SimOperator;
use super::replication::SimReplication;
use super::rolling::RolloutState;
use super::seeding::SeedingState;
use super::volumes::SimVolumes;

/// A simulated MariaDB cluster: its StatefulSet, pods, volumes and servers.
pub struct SimCluster {
    pub namespace: String,
    pub name: String,
    pub workload: SimWorkload,
    pub replicas: u32,
    pub controller: SimController,
    pub rollout: RolloutState,
    pub seeding: SeedingState,
    pub partition: u32,
    pub image: String,
    pub version: String,
    /// Arguments of the database container.
    pub args: Vec<String>,
    pub members: BTreeMap<u32, SimMember>,
    pub engine: ClusterEngine,
    /// `status.disruptionsAllowed` of the cluster's PodDisruptionBudget.
    pub disruptions_allowed: u32,
    /// Warning events: `KIND/NAME`, reason, message.
    pub warning_events: Vec<(String, &'static str, &'static str)>,
    /// The state of mariadb-operator, if it manages the cluster.
    pub operator: Option<SimOperator>,
    pub volumes: SimVolumes,
    /// The ordinal whose pod the client Service selects by name. `None`: it selects all pods of the
    /// StatefulSet.
    pub client_service_target: Option<u32>,
    /// The servers reject the account in `wsrep_sst_auth`.
    pub rejects_sst_account: bool,
    /// The init container fails in helper and bootstrap pods with these host names.
    pub failing_init_hosts: Vec<&'static str>,
    pub databases: SimDatabases,
    /// The habits with which the StatefulSet was written, if it is not the standard one.
    pub habits: Option<AuthorHabits>,
    /// The pod template takes the root password from a Secret.
    pub has_password_secret: bool,
}

pub enum ClusterEngine {
    Galera(SimGalera),
    /// Replication, or a single server.
    Gtid(SimReplication),
}

impl ClusterEngine {
    pub fn is_running(&self, ordinal: u32) -> bool {
        match self {
            Self::Galera(galera) => galera.is_running(ordinal),
            Self::Gtid(replication) => replication.is_running(ordinal),
        }
    }

    /// Shuts a server down cleanly.
    pub fn stop(&mut self, ordinal: u32) {
        match self {
            Self::Galera(galera) => galera.stop(ordinal),
            Self::Gtid(replication) => replication.server(ordinal).is_running = false,
        }
    }

    pub fn kill(&mut self, ordinal: u32) {
        match self {
            Self::Galera(galera) => galera.kill(&[ordinal]),
            Self::Gtid(replication) => replication.server(ordinal).is_running = false,
        }
    }

    pub fn start(&mut self, ordinal: u32) {
        match self {
            Self::Galera(galera) => galera.start(ordinal),
            Self::Gtid(replication) => {
                let server = replication.server(ordinal);
                (server.is_running, server.is_write_locked) = (true, false);
            }
        }
    }
}

/// One ordinal: its pod, and the container in it.
pub struct SimMember {
    pub pod: PodState,
    pub node: String,
    pub restarts: u32,
    pub exec: ExecBehavior,
    pub sql: SqlBehavior,
    pub uptime: u64,
    pub is_desynced: bool,
    pub used_percent: u64,
    /// How many of its oldest binary logs were deleted.
    pub purged_log_count: usize,
    pub is_claim_deleted: bool,
    /// The server's switches, as the script that samples the pod prints them.
    pub switches: Vec<String>,
    pub markers: Vec<String>,
    /// A `grastate.dat` to report instead of the one that Galera would write.
    pub grastate_override: Option<&'static str>,
    /// The log of the container's latest run.
    pub log: &'static str,
    pub has_claim: bool,
    /// The server was killed, so the files that a clean stop writes are missing.
    pub was_killed: bool,
    /// The `read_only` in the server's configuration. `None`: it is not visible, and the server
    /// starts read-only.
    pub starts_read_only: Option<bool>,
    /// The configured `read_only` of the next pod, if the configuration has changed since this one
    /// started.
    pub next_starts_read_only: Option<bool>,
    /// The label `role`, which was added to the pod and is lost with it.
    pub role: Option<String>,
    /// The node whose disk holds the member's volume, as the scheduler recorded it.
    pub claim_node: Option<&'static str>,
    /// How often the pod was recreated.
    pub pod_recreations: u32,
    /// How often the PVC was recreated.
    pub claim_recreations: u32,
    pub sessions: Vec<super::sessions::SimSession>,
}

impl SimMember {
    /// A running member with its own volume.
    pub(super) fn new(ordinal: u32) -> Self {
        Self {
            pod: PodState::Running { ready: true },
            node: format!("n{}", ordinal % 3 + 1),
            restarts: 0,
            exec: ExecBehavior::Responds,
            sql: SqlBehavior::Responds,
            uptime: 3600,
            is_desynced: false,
            used_percent: 40,
            purged_log_count: 0,
            is_claim_deleted: false,
            switches: Vec::new(),
            markers: Vec::new(),
            grastate_override: None,
            log: "",
            has_claim: true,
            was_killed: false,
            starts_read_only: None,
            next_starts_read_only: None,
            role: None,
            claim_node: None,
            pod_recreations: 0,
            claim_recreations: 0,
            sessions: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodState {
    Absent,
    /// Not scheduled, with the scheduler's message.
    Pending(&'static str),
    Waiting {
        reason: &'static str,
        message: &'static str,
    },
    Running {
        ready: bool,
    },
}

/// The behaviour of an exec into the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExecBehavior {
    Responds,
    /// A dead node: there is never a response.
    Hangs,
    /// The response is late.
    Delayed(Duration),
    /// Half of the output, then a reset.
    ResetsMidway,
    /// Half of the output, then the end without a status.
    EndsWithoutStatus,
    ContainerMissing,
}

/// How a server responds to an SQL client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlBehavior {
    Responds,
    /// The server accepts only this password, which the container does not have.
    RequiresPassword(&'static str),
    /// The connection fails with this error line of the client.
    Refuses(&'static str),
    Unresponsive,
    /// The server works, but the client in its container does not start in time.
    SlowClient {
        has_writers: bool,
    },
    NoClient,
}

impl SimCluster {
    fn new(namespace: &str, name: &str, replicas: u32, engine: ClusterEngine) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            workload: SimWorkload::StatefulSet,
            replicas,
            controller: SimController::default(),
            rollout: RolloutState::default(),
            seeding: SeedingState::default(),
            partition: 0,
            image: "mariadb:11.8".to_owned(),
            version: "11.8.6".to_owned(),
            args: Vec::new(),
            members: (0..replicas)
                .map(|ordinal| (ordinal, SimMember::new(ordinal)))
                .collect(),
            engine,
            disruptions_allowed: 1,
            warning_events: Vec::new(),
            operator: None,
            volumes: SimVolumes::default(),
            client_service_target: None,
            rejects_sst_account: false,
            failing_init_hosts: Vec::new(),
            databases: SimDatabases::default(),
            habits: None,
            has_password_secret: false,
        }
    }

    /// Puts the cluster under a mariadb-operator that reports it as Ready but does not reconcile.
    pub fn with_passive_operator(mut self) -> Self {
        self.operator = Some(SimOperator::healthy(&self));
        self
    }

    /// The cluster's operator. Panics if it has none.
    pub fn operator(&mut self) -> &mut SimOperator {
        self.operator.as_mut().expect("a cluster that is managed")
    }

    pub fn galera(namespace: &str, name: &str, replicas: u32) -> Self {
        Self::new(
            namespace,
            name,
            replicas,
            ClusterEngine::Galera(SimGalera::healthy(name, 0..replicas)),
        )
    }

    /// A replication cluster whose primary is ordinal 0; with `replicas` 1, a single server.
    pub fn replication(namespace: &str, name: &str, replicas: u32) -> Self {
        // As in `tests/bed`, the Service of a hand-written replication cluster selects the first
        // pod by name.
        let client_service_target = Some(0);
        Self {
            client_service_target,
            ..Self::new(
                namespace,
                name,
                replicas,
                ClusterEngine::Gtid(SimReplication::healthy(0..replicas)),
            )
        }
    }

    /// Makes the client Service select only the pod of this ordinal.
    pub fn with_service_target(self, ordinal: u32) -> Self {
        Self {
            client_service_target: Some(ordinal),
            ..self
        }
    }

    /// Makes `primary` the primary of the replicating servers, and the pod that the client Service
    /// selects.
    pub fn with_primary(mut self, primary: u32) -> Self {
        let ordinals = self.members.keys().copied().collect();
        self.engine = ClusterEngine::Gtid(SimReplication::with_primary(Some(primary), ordinals));
        self.client_service_target = Some(primary);
        for member in self.members.values_mut() {
            member.starts_read_only = Some(true);
        }
        self
    }

    pub fn member(&mut self, ordinal: u32) -> &mut SimMember {
        self.members
            .get_mut(&ordinal)
            .expect("a member of this cluster")
    }

    /// Adds a Galera member without a pod, on a new and empty volume.
    pub fn add_galera_member(&mut self, ordinal: u32) {
        self.as_galera().add_member(ordinal);
        self.add_member(ordinal);
    }

    pub(super) fn add_member(&mut self, ordinal: u32) {
        self.members.insert(
            ordinal,
            SimMember {
                pod: PodState::Absent,
                ..SimMember::new(ordinal)
            },
        );
    }

    /// The cluster's Galera state. Panics if it is not a Galera cluster.
    pub fn as_galera(&mut self) -> &mut SimGalera {
        match &mut self.engine {
            ClusterEngine::Galera(galera) => galera,
            ClusterEngine::Gtid(_) => panic!("{} is no Galera cluster", self.name),
        }
    }

    pub fn as_replication(&mut self) -> &mut SimReplication {
        match &mut self.engine {
            ClusterEngine::Gtid(replication) => replication,
            ClusterEngine::Galera(_) => panic!("{} is a Galera cluster", self.name),
        }
    }

    /// Scales the set: surplus servers stop cleanly, the highest first; their volumes stay.
    pub fn scale(&mut self, replicas: u32) {
        self.replicas = replicas;
        let (running, down): (Vec<u32>, Vec<u32>) = self
            .members
            .keys()
            .partition(|ordinal| self.engine.is_running(**ordinal));

        for ordinal in running
            .into_iter()
            .rev()
            .filter(|ordinal| *ordinal >= replicas)
        {
            self.engine.stop(ordinal);
            self.member(ordinal).pod = PodState::Absent;
        }

        for ordinal in down.into_iter().filter(|ordinal| *ordinal < replicas) {
            self.engine.start(ordinal);
            self.member(ordinal).pod = PodState::Running { ready: true };
        }
    }

    /// The server is crash-looping; Kubernetes waits before it starts the container again.
    pub fn crash_loop(&mut self, ordinal: u32) {
        self.engine.kill(ordinal);
        let member = self.member(ordinal);
        member.restarts += 5;
        member.pod = PodState::Waiting {
            reason: "CrashLoopBackOff",
            message: "back-off 2m40s restarting failed container",
        };
    }

    pub fn pod_name(&self, ordinal: u32) -> String {
        match self.workload {
            SimWorkload::StatefulSet => format!("{}-{ordinal}", self.name),
            SimWorkload::Deployment { .. } => {
                format!("{}-xkq2{}", self.name, self.members[&0].pod_recreations)
            }
            SimWorkload::Pod => self.name.clone(),
        }
    }

    pub fn pod_ip(&self, ordinal: u32) -> String {
        format!("10.0.0.{}", 10 + ordinal)
    }

    /// The DNS name of the pod.
    pub fn pod_host(&self, ordinal: u32) -> String {
        format!(
            "{0}.{1}.{2}.svc.cluster.local",
            self.pod_name(ordinal),
            self.name,
            self.namespace
        )
    }
}
