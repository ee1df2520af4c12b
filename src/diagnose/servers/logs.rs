//! Which logs of a cluster's pods are read.

use std::collections::BTreeSet;

use anyhow::bail;
use jiff::Timestamp;

use model::cluster::snapshot::Snapshot;
use model::containers::logs::{LogKind, LogSource};
use model::fact::Why;
use model::kubernetes::{Container, ContainerState, Pod, Workload};

/// Which containers of a pod are read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ContainerChoice {
    /// The server's, or the init container that keeps it from starting.
    #[default]
    Server,
    Named(String),
    All,
}

/// Which runs of a container are read. Kubernetes keeps the logs of the last two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RunChoice {
    #[default]
    Current,
    Previous,
    Both,
}

/// Whether the log of mariadb-operator is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OperatorChoice {
    #[default]
    Omitted,
    IfReadable,
    Required,
}

/// The logs that a command asks for.
#[derive(Clone, Debug, Default)]
pub struct LogSelection {
    /// The names of the pods; empty for all.
    pub pods: Vec<String>,
    pub containers: ContainerChoice,
    pub runs: RunChoice,
    /// The kinds of the server's log files.
    pub files: Vec<LogKind>,
    pub operator: OperatorChoice,
}

/// A log that is to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedLog {
    pub source: LogSource,
    pub run: ContainerRun,
    /// For a file of which only the previous run is wanted: when that began and ended.
    pub period: Option<(Timestamp, Timestamp)>,
    /// Why the log cannot be read in the pod's present state.
    pub obstacle: Option<Why>,
}

/// Identifies a run of a container, and whether it has ended. A log that was read to its end has
/// more lines only if this changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerRun {
    pod_uid: String,
    restart_count: u32,
    pub is_running: bool,
}

impl LogSelection {
    /// The logs in which incidents are found.
    #[must_use]
    pub fn for_timeline(snapshot: &Snapshot) -> Self {
        Self {
            runs: RunChoice::Both,
            files: vec![LogKind::ErrorFile],
            operator: match snapshot.operator() {
                Some(_) => OperatorChoice::IfReadable,
                None => OperatorChoice::Omitted,
            },
            ..Self::default()
        }
    }

    /// Checks that the cluster has the pods, the container and the operator that are asked for.
    pub fn check(&self, snapshot: &Snapshot) -> anyhow::Result<()> {
        let cluster = &snapshot.target.name;
        if let Some(pod) = (self.pods.iter()).find(|pod| snapshot.ordinal_of_pod(pod).is_none()) {
            bail!("{pod} is no pod of {cluster}");
        }
        if self.operator == OperatorChoice::Required && snapshot.operator().is_none() {
            bail!("{cluster} is not managed by mariadb-operator");
        }

        let ContainerChoice::Named(container) = &self.containers else {
            return Ok(());
        };
        let layouts = snapshot.workloads().map(|set| &set.pod_layout);
        let declared = layouts.flat_map(|it| it.other_images.keys().chain([&it.server_container]));
        let pods = snapshot.member_pods();
        let injected = pods.flat_map(|pod| pod.init_containers.iter().chain(&pod.containers));
        let names: BTreeSet<&String> = declared.chain(injected.map(|it| &it.name)).collect();
        if names.contains(container) {
            return Ok(());
        }
        let names = Vec::from_iter(names.into_iter().cloned()).join(", ");
        bail!("the pods have no container {container}, only {names}")
    }

    /// The selected logs of a pod of `set`.
    #[must_use]
    pub fn logs_of_member(&self, set: &Workload, pod: &Pod) -> Vec<SelectedLog> {
        if !self.pods.is_empty() && !self.pods.contains(&pod.name) {
            return Vec::new();
        }

        let server = &set.pod_layout.server_container;
        let blocking = pod.blocking_init_container(server);
        let is_chosen = |container: &&Container| match &self.containers {
            ContainerChoice::Server => container.name == *server || blocking == Some(*container),
            ContainerChoice::Named(name) => container.name == *name,
            ContainerChoice::All => true,
        };

        let containers = pod.init_containers.iter().chain(&pod.containers);
        let logs_of_container = |container: &Container| {
            let is_server = container.name == *server;
            let kinds = self.kinds_of(container, is_server).into_iter();
            let logs = kinds.map(|kind| SelectedLog {
                period: previous_period(container)
                    .filter(|_| kind.is_file() && self.runs == RunChoice::Previous),
                ..SelectedLog::new(&set.namespace, pod, container, is_server, kind)
            });
            logs.collect::<Vec<_>>()
        };
        containers
            .filter(is_chosen)
            .flat_map(logs_of_container)
            .collect()
    }

    /// Whether the result is incomplete without a log. A container that has never run has none.
    /// Most servers have no log file, so a missing permission to look for one does not count.
    #[must_use]
    pub fn requires(&self, kind: LogKind, why: &Why) -> bool {
        match (kind, why) {
            (_, Why::NotRunning(_)) | (LogKind::ErrorFile | LogKind::Sst, Why::Forbidden(_)) => {
                false
            }
            (LogKind::Previous, _) => self.runs == RunChoice::Previous,
            (LogKind::Operator, _) => self.operator == OperatorChoice::Required,
            _ => true,
        }
    }

    fn kinds_of(&self, container: &Container, is_server: bool) -> Vec<LogKind> {
        let has_restarted = container.last_termination.is_some();
        // While a container waits for its restart, its current log is that of the last run.
        let is_waiting = matches!(container.state, ContainerState::Waiting { .. });
        let mut kinds = match self.runs {
            RunChoice::Previous if !has_restarted => return Vec::new(),
            RunChoice::Previous => vec![LogKind::Previous],
            RunChoice::Both if has_restarted && !is_waiting => {
                vec![LogKind::Previous, LogKind::Container]
            }
            RunChoice::Both | RunChoice::Current => vec![LogKind::Container],
        };
        if is_server {
            kinds.extend(&self.files);
        }
        kinds
    }
}

impl SelectedLog {
    /// The log of a pod of mariadb-operator.
    #[must_use]
    pub fn of_operator(namespace: &str, pod: &Pod) -> Option<Self> {
        // Sidecars of a service mesh may come first.
        let is_controller = |container: &&Container| container.image.contains("operator");
        let container = pod.containers.iter().find(is_controller);
        let container = container.or_else(|| pod.containers.first())?;
        Some(Self::new(
            namespace,
            pod,
            container,
            false,
            LogKind::Operator,
        ))
    }

    fn new(
        namespace: &str,
        pod: &Pod,
        container: &Container,
        is_server: bool,
        kind: LogKind,
    ) -> Self {
        Self {
            source: LogSource {
                namespace: namespace.to_owned(),
                pod: pod.name.clone(),
                container: container.name.clone(),
                is_server,
                kind,
            },
            run: ContainerRun {
                pod_uid: pod.uid.clone(),
                restart_count: container.restart_count,
                is_running: matches!(container.state, ContainerState::Running { .. }),
            },
            period: None,
            obstacle: find_obstacle(container, kind),
        }
    }
}

fn find_obstacle(container: &Container, kind: LogKind) -> Option<Why> {
    let state = match &container.state {
        ContainerState::Running { .. } => return None,
        ContainerState::Terminated(_) if !kind.is_file() => return None,
        _ if !kind.is_file() && container.last_termination.is_some() => return None,
        ContainerState::Terminated(_) => "has ended".to_owned(),
        ContainerState::Waiting { reason, .. } => format!("waits: {reason}"),
        ContainerState::Unreported => "has not started".to_owned(),
    };
    Some(Why::NotRunning(format!(
        "container {} {state}",
        container.name
    )))
}

fn previous_period(container: &Container) -> Option<(Timestamp, Timestamp)> {
    let end = container.last_termination.as_ref()?;
    Some((
        end.started_at.unwrap_or(Timestamp::MIN),
        end.finished_at.unwrap_or(Timestamp::MAX),
    ))
}
