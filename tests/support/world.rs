//! The model world: StatefulSets, pods and the servers in them, behind the fake API server.
//!
//! A test changes the world between two checks of the program; what the program sees follows from
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;

use super::server::{FakeApiServer, FakeServerBuilder};

pub mod backups;
pub mod binary_logs;
mod checks;
pub mod client;
mod cluster;
pub mod config_maps;
pub mod controller;
mod deployments;
pub mod dumps;
mod exec;
pub mod galera;
mod habits;
pub mod helpers;
mod init_containers;
mod log_files;
mod logins;
mod objects;
mod operator;
mod operator_roles;
mod relay;
pub mod replication;
mod responses;
mod restoring;
pub mod rolling;
mod sample;
pub mod scaling;
mod schedules;
pub mod seeding;
pub mod sessions;
pub mod tables;
mod volume_files;
pub mod volumes;
mod watches;

pub use cluster::{ClusterEngine, ExecBehavior, PodState, SimCluster, SimMember, SqlBehavior};

use config_maps::ConfigMapStore;
use helpers::HelperJobs;
use responses::{ApiCall, filter_by_selectors};

/// The state of the simulated Kubernetes cluster and of the MariaDB servers in it.
#[derive(Default)]
pub struct World {
    pub nodes: BTreeMap<String, NodeState>,
    pub clusters: Vec<SimCluster>,
    /// Permissions that the user lacks: `list nodes`, `get pods/exec` …
    pub denied_permissions: BTreeSet<&'static str>,
    /// The images of the operators that are installed.
    pub operator_images: Vec<&'static str>,
    /// Whole `Pod` objects in which no server runs.
    pub other_pods: Vec<Value>,
    /// Whole `Secret` objects.
    pub secrets: Vec<Value>,
    pub helpers: HelperJobs,
    pub log_files: log_files::LogFiles,
    pub backups: backups::BackupVolume,
    pub schedules: schedules::ScheduleObjects,
    pub config_maps: ConfigMapStore,
    /// `HorizontalPodAutoscaler` objects of the namespace.
    pub horizontal_autoscalers: Vec<Value>,
    /// `VerticalPodAutoscaler` objects; without one the kind is not installed.
    pub vertical_autoscalers: Vec<Value>,
    /// If set, every request fails with this status and message.
    pub api_error: Option<(u16, &'static str)>,
    /// Incrementing this breaks every open watch and exec.
    pub disconnect_count: u32,
    /// Incrementing this ends every watch with 410.
    pub expiry_count: u32,
    pub list_history: watches::ListHistory,
    /// How often a PodDisruptionBudget refused an eviction.
    pub refused_evictions: u32,
    /// Scripted replies by pod name and statement. An empty pod name applies to all pods.
    pub replies: BTreeMap<(String, String), client::SqlReply>,
    /// Every statement that a server received, as pod name and statement.
    pub statements: Vec<(String, String)>,
    /// The accounts that clients named, empty for the container's own.
    pub accounts: Vec<String>,
    pub connection_count: u64,
    /// Connections whose statement was killed.
    pub killed_connections: BTreeSet<u64>,
    pub sql_mode: &'static str,
    /// The number of statements so far that changed a server's `read_only` or its replication.
    pub admin_statement_count: usize,
    /// The number of the admin statement whose response is lost: it is executed, and then the
    /// connection breaks.
    pub break_after_statement: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    Ready,
    NotReady,
    /// Its kubelet has stopped reporting.
    Unresponsive,
    /// With the taint `out-of-service`.
    OutOfService {
        is_back: bool,
    },
}

/// A world that a server and a test share.
#[derive(Clone)]
pub struct SharedWorld(Arc<SharedWorldState>);

struct SharedWorldState {
    world: Mutex<World>,
    /// Counts the changes to the world. Resource versions are derived from it.
    change_counter: tokio::sync::watch::Sender<u64>,
    /// The number of samples taken by all sessions and execs.
    sample_count: AtomicUsize,
}

/// Write access to the world. Dropping it makes the watches check for changes.
pub struct WorldGuard<'a> {
    world: Option<MutexGuard<'a, World>>,
    inner: &'a SharedWorldState,
}

impl Deref for WorldGuard<'_> {
    type Target = World;

    fn deref(&self) -> &World {
        self.world
            .as_ref()
            .expect("it exists until the guard is dropped")
    }
}

impl DerefMut for WorldGuard<'_> {
    fn deref_mut(&mut self) -> &mut World {
        self.world
            .as_mut()
            .expect("it exists until the guard is dropped")
    }
}

impl Drop for WorldGuard<'_> {
    fn drop(&mut self) {
        self.inner
            .change_counter
            .send_modify(|changes| *changes += 1);
        self.world = None;
    }
}

impl World {
    /// Creates a world with three Ready nodes and these clusters.
    pub fn with_clusters(clusters: impl IntoIterator<Item = SimCluster>) -> SharedWorld {
        let nodes = ["n1", "n2", "n3"]
            .map(|name| (name.to_owned(), NodeState::Ready))
            .into();
        let world = Mutex::new(Self {
            nodes,
            clusters: clusters.into_iter().collect(),
            ..Self::default()
        });
        SharedWorld(Arc::new(SharedWorldState {
            world,
            change_counter: tokio::sync::watch::Sender::new(100),
            sample_count: AtomicUsize::new(0),
        }))
    }

    /// Sets the response of all servers to a statement.
    pub fn set_reply(&mut self, statement: &str, response: client::SqlReply) {
        self.replies
            .insert((String::new(), statement.to_owned()), response);
    }

    /// Sets the response of one pod to a statement.
    pub fn set_pod_reply(&mut self, pod: &str, statement: &str, response: client::SqlReply) {
        self.replies
            .insert((pod.to_owned(), statement.to_owned()), response);
    }

    /// The cluster of this name.
    pub fn cluster(&mut self, name: &str) -> &mut SimCluster {
        self.clusters
            .iter_mut()
            .find(|cluster| cluster.name == name)
            .expect("a cluster of this world")
    }
}

impl SharedWorld {
    pub fn lock(&self) -> WorldGuard<'_> {
        WorldGuard {
            world: Some(self.0.world.lock().unwrap()),
            inner: &self.0,
        }
    }

    /// Locks the world without notifying watches: for reads, and for changes that no watch shows.
    fn lock_quietly(&self) -> MutexGuard<'_, World> {
        self.0.world.lock().unwrap()
    }

    fn subscribe_to_changes(&self) -> tokio::sync::watch::Receiver<u64> {
        self.0.change_counter.subscribe()
    }

    fn resource_version(&self) -> u64 {
        *self.0.change_counter.borrow()
    }

    /// How often pods were sampled.
    pub fn sample_count(&self) -> usize {
        self.0.sample_count.load(Ordering::SeqCst)
    }

    pub async fn serve(&self) -> FakeApiServer {
        self.serve_with(FakeApiServer::builder()).await
    }

    pub async fn serve_with(&self, builder: FakeServerBuilder) -> FakeApiServer {
        let world = self.clone();
        builder.start(move |request| world.respond(request)).await
    }
}
