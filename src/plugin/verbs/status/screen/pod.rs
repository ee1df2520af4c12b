//! One pod of a cluster, in the document.

use jiff::Timestamp;
use serde::Serialize;

use model::cluster::server::{GaleraState, Server};
use model::cluster::snapshot::{Member, Snapshot};
use model::kubernetes::{Container, ContainerState, Pod};
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile};

use super::replication::ChannelStatus;
use crate::output::unknown::{UnknownReason, value_or_unknown_reason};

/// The role of a server in its cluster, as determined by SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Role {
    /// A server that others replicate from, and that does not itself replicate from any server.
    Primary,
    Replica,
    /// A member of a Galera cluster, whether or not it is in the primary component.
    Member,
    /// Sends a state transfer (SST or IST).
    Donor,
    /// Receives a state transfer (SST or IST).
    Joiner,
    /// A standalone server, which neither replicates from another server nor has replicas.
    Single,
}

impl Role {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Replica => "replica",
            Self::Member => "member",
            Self::Donor => "donor",
            Self::Joiner => "joiner",
            Self::Single => "single",
        }
    }
}

/// The status of one member of a cluster: its pod, its database server and its state files.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PodStatus {
    pub name: String,
    pub ordinal: u32,
    /// Whether this ordinal is among the StatefulSet's desired replicas.
    #[serde(rename = "wanted")]
    pub is_within_desired_replicas: bool,
    /// Whether the pod exists.
    pub exists: bool,
    /// The role of the server. `null` if it is unknown, or the server has none.
    pub role: Option<Role>,
    /// The state in one or two words, for display. The text may change between releases.
    pub state: String,
    /// Whether the pod is Ready.
    #[serde(rename = "ready")]
    pub is_ready: bool,
    pub node: Option<String>,
    pub ip: Option<String>,
    pub image: Option<String>,
    pub revision: Option<String>,
    /// Restarts of the database container.
    pub restarts: Option<u32>,
    #[serde(rename = "created")]
    pub created_at: Option<Timestamp>,
    pub server: Option<ServerStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "serverUnknown")]
    pub server_unknown_reason: Option<UnknownReason>,
    pub files: Option<PodFilesStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "filesUnknown")]
    pub files_unknown_reason: Option<UnknownReason>,
}

impl PodStatus {
    pub(super) fn new(
        snapshot: &Snapshot,
        ordinal: Ordinal,
        member: &Member,
        role: Option<Role>,
    ) -> Self {
        let pod = member.pod.as_ref();
        let container = pod.and_then(|pod| snapshot.server_container_in(pod));
        let (server, server_unknown_reason) = value_or_unknown_reason(&member.server, |server| {
            ServerStatus::new(snapshot, ordinal, server)
        });
        let (files, files_unknown_reason) =
            value_or_unknown_reason(&member.data_dir, |disk| PodFilesStatus::from(disk));

        Self {
            name: snapshot.pod_name(ordinal),
            ordinal: ordinal.number(),
            is_within_desired_replicas: snapshot.is_desired(ordinal),
            exists: pod.is_some(),
            role,
            state: member_state(snapshot, ordinal, member, role),
            is_ready: pod.is_some_and(|pod| pod.is_ready),
            node: pod.and_then(|pod| pod.node.clone()),
            ip: pod.and_then(|pod| pod.ip.clone()),
            image: container.map(|container| container.image.clone()),
            revision: pod.and_then(|pod| pod.revision.clone()),
            restarts: container.map(|container| container.restart_count),
            created_at: pod.map(|pod| pod.created_at),
            server,
            server_unknown_reason,
            files,
            files_unknown_reason,
        }
    }
}

/// Returns the state of a member in a word or two. This is the state of its server if the server
/// responded, and otherwise the state of its pod.
fn member_state(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    member: &Member,
    role: Option<Role>,
) -> String {
    let Some(pod) = &member.pod else {
        return "no pod".to_owned();
    };

    if let Ok(server) = member.server.as_result() {
        return server_state(server);
    }
    if role == Some(Role::Joiner) {
        return "joining".to_owned();
    }

    let init_containers =
        pod.init_containers_awaited_by(&snapshot.layout_of(ordinal).server_container);
    pod_state(pod, init_containers, snapshot.server_container_in(pod))
}

fn server_state(server: &Server) -> String {
    use model::galera::wsrep::ClusterStatus::{Disconnected, NonPrimary, Other, Primary};
    match &server.galera {
        Some(galera) => match &galera.status.cluster_status {
            Primary => galera.status.state_comment.clone(),
            NonPrimary => "non-Primary".to_owned(),
            Disconnected => "Disconnected".to_owned(),
            Other(text) => text.clone(),
        },
        None if server.channels.is_empty() && server.read_only => "read-only".to_owned(),
        None if server.client_access.setting_blocking_writes().is_some() => "read-only".to_owned(),
        None if server.channels.is_empty() => "writable".to_owned(),
        None => super::replication::replica_state(&server.channels).to_owned(),
    }
}

/// The state of a pod as `kubectl get pods` shows it.
fn pod_state(pod: &Pod, init_containers: &[Container], container: Option<&Container>) -> String {
    if pod.deletion_timestamp.is_some() {
        return "Terminating".to_owned();
    }

    let failure_reason = |container: &Container| match &container.state {
        ContainerState::Waiting { reason, .. } => Some(reason.clone()),
        ContainerState::Terminated(end) if end.exit_code != 0 || end.signal.is_some() => {
            Some(end.reason.clone())
        }
        ContainerState::Running { .. }
        | ContainerState::Terminated(_)
        | ContainerState::Unreported => None,
    };
    if let Some(reason) = init_containers.iter().find_map(failure_reason) {
        return format!("Init:{reason}");
    }

    match container.map(|container| &container.state) {
        Some(ContainerState::Waiting { reason, .. }) if !reason.is_empty() => reason.clone(),
        Some(ContainerState::Terminated(end)) => end.reason.clone(),
        Some(ContainerState::Running { .. }) => "Running".to_owned(),
        _ => pod.phase.clone(),
    }
}

/// The values that one server reported.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerStatus {
    #[serde(rename = "asked")]
    pub checked_at: Timestamp,
    /// The version number, for example `10.11.19`.
    pub version: String,
    /// The complete version text of the server.
    pub version_text: String,
    pub uptime_seconds: u64,
    pub server_id: u32,
    /// The value of `@@read_only`, which does not stop accounts with READ_ONLY ADMIN.
    #[serde(rename = "readOnly")]
    pub is_read_only: bool,
    pub gtid: GtidStatus,
    /// The Galera state of the server. `null` if it does not use Galera.
    pub galera: Option<GaleraMemberStatus>,
    /// The replication channels of the server.
    pub channels: Vec<ChannelStatus>,
    #[serde(rename = "replicasConnected")]
    pub connected_replica_count: u32,
    #[serde(rename = "connections")]
    pub connection_count: u32,
    pub connections_limit: u32,
}

/// The GTID position variables of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GtidStatus {
    pub binlog_pos: String,
    pub slave_pos: String,
    pub current_pos: String,
    pub binlog_state: String,
}

/// The Galera status that one member reports.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "MemberStatus"))]
pub struct GaleraMemberStatus {
    /// The value of `wsrep_cluster_status`: `Primary`, `non-Primary` or `Disconnected`.
    pub cluster_status: String,
    /// The value of `wsrep_local_state_comment`, such as `Synced`.
    pub state_comment: String,
    #[serde(rename = "ready")]
    pub is_ready: bool,
    #[serde(rename = "connected")]
    pub is_connected: bool,
    pub cluster_size: u32,
    pub state_uuid: String,
    /// The last committed seqno (`wsrep_last_committed`). `null` if there is none.
    pub seqno: Option<String>,
    pub conf_id: Option<String>,
    pub receive_queue: String,
    pub send_queue: String,
    pub flow_control: FlowControlStatus,
    /// The lowest write set that the member can send by IST (`wsrep_local_cached_downto`).
    pub cached_downto: Option<String>,
    #[serde(rename = "desync")]
    pub is_desynced: bool,
    pub provider_version: String,
}

/// The Galera flow control statistics of one member, counted since the server's start or the last
/// `FLUSH STATUS`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowControlStatus {
    #[serde(rename = "active")]
    pub is_active: bool,
    /// The fraction of time (0 to 1) that writes were paused since the last `FLUSH STATUS`.
    pub paused_fraction: f64,
    #[serde(rename = "sent")]
    pub pauses_sent: String,
    #[serde(rename = "received")]
    pub pauses_received: String,
}

impl ServerStatus {
    fn new(snapshot: &Snapshot, ordinal: Ordinal, server: &Server) -> Self {
        Self {
            checked_at: server.queried_at,
            version: server.version.to_string(),
            version_text: server.version.text.clone(),
            uptime_seconds: server.uptime.as_secs(),
            server_id: server.server_id,
            is_read_only: server.read_only,
            gtid: GtidStatus {
                binlog_pos: server.gtid_variables.binlog_pos.to_string(),
                slave_pos: server.gtid_variables.slave_pos.to_string(),
                current_pos: server.gtid_variables.current_pos.to_string(),
                binlog_state: server.gtid_variables.binlog_state.to_string(),
            },
            galera: server.galera.as_ref().map(GaleraMemberStatus::from),
            channels: server
                .channels
                .iter()
                .map(|channel| ChannelStatus::new(snapshot, ordinal, channel))
                .collect(),
            connected_replica_count: server.connected_replica_count,
            connection_count: server.connections.connected,
            connections_limit: server.connections.limit,
        }
    }
}

impl From<&GaleraState> for GaleraMemberStatus {
    fn from(galera: &GaleraState) -> Self {
        let status = &galera.status;
        Self {
            cluster_status: super::galera::cluster_status_name(status).to_owned(),
            state_comment: status.state_comment.clone(),
            is_ready: status.is_ready,
            is_connected: status.is_connected,
            cluster_size: status.cluster_size,
            state_uuid: status.cluster_state_uuid.to_string(),
            seqno: status.last_committed.map(|seqno| seqno.to_string()),
            conf_id: status.conf_id.map(|id| id.to_string()),
            receive_queue: status.recv_queue.to_string(),
            send_queue: status.send_queue.to_string(),
            flow_control: FlowControlStatus {
                is_active: status.flow_control.is_active,
                paused_fraction: status.flow_control.paused_fraction,
                pauses_sent: status.flow_control.pauses_sent.to_string(),
                pauses_received: status.flow_control.pauses_received.to_string(),
            },
            cached_downto: status.cached_downto.map(|seqno| seqno.to_string()),
            is_desynced: galera.desync || status.desync_count.is_some_and(|count| count > 0),
            provider_version: status.provider_version.clone(),
        }
    }
}

/// The state files of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "FilesStatus"))]
pub struct PodFilesStatus {
    #[serde(rename = "asked")]
    pub checked_at: Timestamp,
    pub datadir: String,
    #[serde(rename = "initialised")]
    pub is_initialised: bool,
    /// The used part of the volume, as `df` reports it.
    pub volume_used_percent: u64,
    pub volume_used_bytes: String,
    pub volume_total_bytes: String,
    /// The content of `grastate.dat`. `null` if the file is missing, empty or damaged.
    pub grastate: Option<GrastateStatus>,
    /// The marker files that show a running or interrupted state transfer.
    #[serde(rename = "transferMarkers")]
    pub sst_marker_files: Vec<String>,
    /// The settings that would make this container bootstrap a new cluster at its next start.
    #[serde(rename = "bootstrapSwitches")]
    pub active_bootstrap_settings: Vec<String>,
}

/// The content of `grastate.dat`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GrastateStatus {
    pub uuid: String,
    /// The seqno that is saved in `grastate.dat`. `null` if the file says -1, as it always does
    /// while the server runs.
    pub seqno: Option<String>,
    pub safe_to_bootstrap: Option<bool>,
}

impl From<&DataDirState> for PodFilesStatus {
    fn from(disk: &DataDirState) -> Self {
        let grastate = match &disk.grastate {
            StateFile::Parsed(grastate) => Some(GrastateStatus {
                uuid: grastate.uuid.to_string(),
                seqno: grastate.seqno.map(|seqno| seqno.to_string()),
                safe_to_bootstrap: grastate.safe_to_bootstrap,
            }),
            StateFile::Absent | StateFile::Empty | StateFile::Malformed { .. } => None,
        };

        Self {
            checked_at: disk.checked_at,
            datadir: disk.datadir.clone(),
            is_initialised: disk.has_mysql_schema,
            volume_used_percent: disk.disk_space.used_percent(),
            volume_used_bytes: disk.disk_space.used_bytes.to_string(),
            volume_total_bytes: disk.disk_space.total_bytes.to_string(),
            grastate,
            sst_marker_files: disk.sst_marker_files.clone(),
            active_bootstrap_settings: disk.bootstrap_settings.clone(),
        }
    }
}
