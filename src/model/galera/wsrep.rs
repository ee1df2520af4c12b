//! Galera as one server sees it: `SHOW GLOBAL STATUS LIKE 'wsrep%'` and the members table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::position::{InvalidPosition, parse_seqno, parse_uuid};
use super::protocols::GaleraProtocols;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ClusterStatus {
    Primary,
    NonPrimary,
    /// The server is in no group. If its process still runs, it will never rejoin by itself.
    Disconnected,
    Other(String),
}

/// The state of a Galera member (`wsrep_local_state`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LocalState {
    Initialized,
    Joining,
    /// The member is an SST donor, or was desynced by hand or by `FLUSH TABLES WITH READ LOCK`.
    DonorDesynced,
    Joined,
    Synced,
    Inconsistent,
    Other(String),
}

/// The Galera status variables of one server. Counters run from the server's start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WsrepStatus {
    pub cluster_status: ClusterStatus,
    pub local_state: LocalState,
    /// The name that the server gives to the state (`wsrep_local_state_comment`), for display.
    pub state_comment: String,
    #[serde(rename = "ready")]
    pub is_ready: bool,
    #[serde(rename = "connected")]
    pub is_connected: bool,
    /// The number of members in the view, including arbitrators and joiners (`wsrep_cluster_size`).
    /// The server caches the value, which is wrong if the cluster's state UUID is all zeros.
    pub cluster_size: u32,
    pub cluster_weight: Option<u32>,
    /// Live list of client addresses; an empty element is an arbitrator (garbd).
    pub incoming_addresses: Vec<String>,
    /// The view number (`wsrep_cluster_conf_id`). `None` outside a Primary view.
    pub conf_id: Option<u64>,
    /// `wsrep_cluster_state_uuid`. An empty value from the server is read as the nil UUID.
    pub cluster_state_uuid: Uuid,
    pub local_state_uuid: Uuid,
    /// The seqno of the last committed write set. `None` if the server has no position (-1).
    pub last_committed: Option<u64>,
    /// The server's id in the group, which changes with every restart. Absent if the server is in
    /// no group.
    pub gcomm_uuid: Option<Uuid>,
    /// `wsrep_evs_state`: `OPERATIONAL`, or the phase of a membership change. Absent if the server
    /// is in no group.
    pub evs_state: Option<String>,
    pub recv_queue: u64,
    /// The number of threads that apply write sets. Each thread may hold one write set that has
    /// left the receive queue but is not committed yet.
    #[serde(default)]
    #[serde(rename = "appliers")]
    pub applier_threads: Option<u64>,
    pub recv_queue_avg: f64,
    pub send_queue: u64,
    pub flow_control: FlowControl,
    /// The lowest write set this server can still send by IST.
    pub cached_downto: Option<u64>,
    pub desync_count: Option<u32>,
    pub provider_version: String,
    /// Those that the members use. `None` outside a cluster, and with a library that does not report them.
    #[serde(default)]
    pub protocols: Option<GaleraProtocols>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FlowControl {
    /// Nanoseconds paused by flow control since the server's start. A rate needs two samples.
    pub paused_ns: u64,
    /// The fraction of time paused by flow control since the last `FLUSH STATUS`.
    pub paused_fraction: f64,
    #[serde(rename = "sent")]
    pub pauses_sent: u64,
    #[serde(rename = "received")]
    pub pauses_received: u64,
    #[serde(rename = "active")]
    pub is_active: bool,
}

/// One row of `mysql.wsrep_cluster_members`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ViewMember {
    pub uuid: Uuid,
    pub cluster_uuid: Uuid,
    pub name: String,
    pub address: String,
}

impl WsrepStatus {
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.cluster_status == ClusterStatus::Primary
    }

    /// Whether the server has closed its connection to the group. After a failed IST, it may still call itself non-Primary.
    #[must_use]
    pub fn has_left_group(&self) -> bool {
        self.cluster_status == ClusterStatus::Disconnected
            || !self.is_primary() && self.evs_state.is_none()
    }

    /// Whether the server is Synced in a primary component. It has then received every transaction,
    /// although some may still be in its receive queue.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.is_primary() && self.local_state == LocalState::Synced
    }

    /// Whether the server is Synced and accepts statements. A member that is not ready rejects
    /// every statement with error 1047.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.is_synced() && self.is_ready && self.is_connected
    }

    /// Parses the result of `SHOW GLOBAL STATUS LIKE 'wsrep%'`, given as lower-case names and
    /// values. Only the variables that Galera 26.4 omits on a server without a group may be
    /// missing.
    pub fn from_variables(
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, InvalidWsrepStatus> {
        let reader = StatusVariables(variables);

        Ok(Self {
            cluster_status: match reader.text("wsrep_cluster_status")? {
                "Primary" => ClusterStatus::Primary,
                "non-Primary" => ClusterStatus::NonPrimary,
                "Disconnected" => ClusterStatus::Disconnected,
                other => ClusterStatus::Other(other.to_owned()),
            },
            local_state: match reader.text("wsrep_local_state")? {
                "0" => LocalState::Initialized,
                "1" => LocalState::Joining,
                "2" => LocalState::DonorDesynced,
                "3" => LocalState::Joined,
                "4" => LocalState::Synced,
                "5" => LocalState::Inconsistent,
                other => LocalState::Other(other.to_owned()),
            },
            state_comment: reader.text("wsrep_local_state_comment")?.to_owned(),
            is_ready: reader.boolean("wsrep_ready")?,
            is_connected: reader.boolean("wsrep_connected")?,
            cluster_size: reader.number("wsrep_cluster_size")?,
            cluster_weight: reader.optional_number("wsrep_cluster_weight")?,
            incoming_addresses: parse_incoming_addresses(reader.text("wsrep_incoming_addresses")?),
            conf_id: reader.seqno("wsrep_cluster_conf_id")?,
            cluster_state_uuid: reader.uuid("wsrep_cluster_state_uuid")?,
            local_state_uuid: reader.uuid("wsrep_local_state_uuid")?,
            last_committed: reader.seqno("wsrep_last_committed")?,
            gcomm_uuid: match variables.get("wsrep_gcomm_uuid").map(String::as_str) {
                None | Some("") => None,
                Some(_) => Some(reader.uuid("wsrep_gcomm_uuid")?),
            },
            evs_state: variables
                .get("wsrep_evs_state")
                .filter(|state| !state.is_empty())
                .cloned(),
            recv_queue: reader.number("wsrep_local_recv_queue")?,
            applier_threads: reader.optional_number("wsrep_applier_thread_count")?,
            recv_queue_avg: reader.number("wsrep_local_recv_queue_avg")?,
            send_queue: reader.number("wsrep_local_send_queue")?,
            flow_control: FlowControl {
                paused_ns: reader.number("wsrep_flow_control_paused_ns")?,
                paused_fraction: reader.number("wsrep_flow_control_paused")?,
                pauses_sent: reader.number("wsrep_flow_control_sent")?,
                pauses_received: reader.number("wsrep_flow_control_recv")?,
                is_active: reader.boolean("wsrep_flow_control_active")?,
            },
            cached_downto: reader.seqno("wsrep_local_cached_downto")?,
            desync_count: reader.optional_number("wsrep_desync_count")?,
            provider_version: reader.text("wsrep_provider_version")?.to_owned(),
            protocols: reader.protocols(),
        })
    }
}

/// Parses the value of `wsrep_provider_options`, which has the form `a = b; c = d; `.
#[must_use]
pub fn parse_provider_options(text: &str) -> BTreeMap<String, String> {
    let pair = |option: &str| {
        option
            .split_once('=')
            .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
    };
    text.split(';').filter_map(pair).collect()
}

/// Splits `wsrep_incoming_addresses` at its commas. Empty elements are kept, because they stand for
/// arbitrators: `a:3306,b:3306,` has three elements. An empty text has none.
fn parse_incoming_addresses(text: &str) -> Vec<String> {
    if text.is_empty() {
        Vec::new()
    } else {
        text.split(',')
            .map(|address| address.trim().to_owned())
            .collect()
    }
}

/// Why the `wsrep%` status variables of a server cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidWsrepStatus {
    #[error("the server's status has no {0}")]
    MissingVariable(String),
    #[error("{name} is `{text}`, not a number")]
    NotANumber { name: String, text: String },
    #[error("{name} is `{text}`, neither on nor off")]
    NotABoolean { name: String, text: String },
    #[error("{name}: {problem}")]
    MalformedUuidOrSeqno {
        name: String,
        problem: InvalidPosition,
    },
}

struct StatusVariables<'a>(&'a BTreeMap<String, String>);

impl StatusVariables<'_> {
    fn text(&self, name: &str) -> Result<&str, InvalidWsrepStatus> {
        self.0
            .get(name)
            .map(String::as_str)
            .ok_or_else(|| InvalidWsrepStatus::MissingVariable(name.to_owned()))
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> Result<T, InvalidWsrepStatus> {
        let text = self.text(name)?;
        text.parse().map_err(|_| InvalidWsrepStatus::NotANumber {
            name: name.to_owned(),
            text: text.to_owned(),
        })
    }

    fn optional_number<T: std::str::FromStr>(
        &self,
        name: &str,
    ) -> Result<Option<T>, InvalidWsrepStatus> {
        if self.0.contains_key(name) {
            self.number(name).map(Some)
        } else {
            Ok(None)
        }
    }

    fn protocols(&self) -> Option<GaleraProtocols> {
        Some(GaleraProtocols {
            gcs: self.number("wsrep_protocol_gcs").ok()?,
            replicator: self.number("wsrep_protocol_replicator").ok()?,
            application: self.number("wsrep_protocol_application").ok()?,
        })
    }

    fn boolean(&self, name: &str) -> Result<bool, InvalidWsrepStatus> {
        match self.text(name)? {
            "ON" | "true" | "1" => Ok(true),
            "OFF" | "false" | "0" => Ok(false),
            other => Err(InvalidWsrepStatus::NotABoolean {
                name: name.to_owned(),
                text: other.to_owned(),
            }),
        }
    }

    fn seqno(&self, name: &str) -> Result<Option<u64>, InvalidWsrepStatus> {
        parse_seqno(self.text(name)?).map_err(|problem| InvalidWsrepStatus::MalformedUuidOrSeqno {
            name: name.to_owned(),
            problem,
        })
    }

    fn uuid(&self, name: &str) -> Result<Uuid, InvalidWsrepStatus> {
        match self.text(name)? {
            "" => Ok(Uuid::nil()),
            text => parse_uuid(text).map_err(|problem| InvalidWsrepStatus::MalformedUuidOrSeqno {
                name: name.to_owned(),
                problem,
            }),
        }
    }
}

#[cfg(test)]
mod tests;
