//! The route by which a copy travels from one pod to another.

use std::fmt;

use serde::{Deserialize, Serialize};

use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;

/// The port of Galera's state transfers.
const SST_PORT: u16 = 4444;

/// Whether the members of a cluster encrypt what they send to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MemberTrafficEncryption {
    Unencrypted,
    Encrypted,
    /// Whether traffic is encrypted is unknown, because the servers do not respond.
    #[default]
    Unknown,
}

impl MemberTrafficEncryption {
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let servers: Vec<&Server> = snapshot.servers().collect();
        let replicates = |server: &&Server| server.galera.is_some() || !server.channels.is_empty();
        let all_respond = !servers.is_empty() && servers.len() == snapshot.members.len();

        if servers.iter().copied().any(uses_tls) {
            Self::Encrypted
        } else if all_respond || servers.iter().any(replicates) {
            Self::Unencrypted
        } else {
            Self::Unknown
        }
    }

    /// The sentence to append to the description of a copy between pods, if it may be unencrypted.
    #[must_use]
    pub const fn copy_warning(self) -> &'static str {
        match self {
            Self::Unencrypted => " The copy goes from pod to pod unencrypted.",
            Self::Encrypted | Self::Unknown => "",
        }
    }
}

fn uses_tls(server: &Server) -> bool {
    let galera_option = server
        .galera
        .as_ref()
        .and_then(|galera| galera.provider_options.get("socket.ssl"));
    let is_on = |value: &String| ["yes", "on", "true", "1"].contains(&&*value.to_lowercase());

    server.client_access.require_secure_transport
        || galera_option.is_some_and(is_on)
        || server.channels.iter().any(|channel| channel.uses_tls)
}

/// The result of a test connection from the sending pod to the receiving pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortProbeResult {
    Connected,
    NoSocat,
    Blocked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyRoute {
    /// An unencrypted TCP connection between the pods.
    Direct,
    /// The data is streamed by `exec`, through the API server and this plugin.
    ThroughApiServer(IndirectCopyReason),
}

/// Why data is copied between two pods through the API server instead of a direct connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndirectCopyReason {
    ClusterUsesTls,
    TlsUnknown,
    NoSocat,
    PortBlocked,
}

impl fmt::Display for IndirectCopyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterUsesTls => f.write_str("the cluster uses TLS"),
            Self::TlsUnknown => f.write_str("no running server shows whether the cluster uses TLS"),
            Self::NoSocat => f.write_str("the image has no socat"),
            Self::PortBlocked => write!(f, "port {SST_PORT} is blocked between the pods"),
        }
    }
}

/// Chooses how to copy data between two pods. Returns `None` if the caller must first test the
/// connection between them, and pass the result as `probe`.
#[must_use]
pub const fn choose_copy_route(
    traffic: MemberTrafficEncryption,
    probe: Option<PortProbeResult>,
) -> Option<CopyRoute> {
    Some(match (traffic, probe) {
        (MemberTrafficEncryption::Encrypted, _) => {
            CopyRoute::ThroughApiServer(IndirectCopyReason::ClusterUsesTls)
        }
        (MemberTrafficEncryption::Unknown, _) => {
            CopyRoute::ThroughApiServer(IndirectCopyReason::TlsUnknown)
        }
        (MemberTrafficEncryption::Unencrypted, None) => return None,
        (MemberTrafficEncryption::Unencrypted, Some(PortProbeResult::Connected)) => {
            CopyRoute::Direct
        }
        (MemberTrafficEncryption::Unencrypted, Some(PortProbeResult::NoSocat)) => {
            CopyRoute::ThroughApiServer(IndirectCopyReason::NoSocat)
        }
        (MemberTrafficEncryption::Unencrypted, Some(PortProbeResult::Blocked)) => {
            CopyRoute::ThroughApiServer(IndirectCopyReason::PortBlocked)
        }
    })
}

/// Returns the `socat` address that listens for one connection, and accepts it only from
/// `sender_ip`.
#[must_use]
pub fn socat_listen_address(sender_ip: &str) -> String {
    let (version, range) = if sender_ip.contains(':') {
        (6, format!("[{sender_ip}]/128"))
    } else {
        (4, format!("{sender_ip}/32"))
    };
    format!("TCP{version}-LISTEN:{SST_PORT},reuseaddr,range={range}")
}

/// The address to which `socat` connects.
#[must_use]
pub fn socat_connect_address(receiver_ip: &str) -> String {
    if receiver_ip.contains(':') {
        format!("TCP6:[{receiver_ip}]:{SST_PORT}")
    } else {
        format!("TCP4:{receiver_ip}:{SST_PORT}")
    }
}

#[cfg(test)]
mod tests;
