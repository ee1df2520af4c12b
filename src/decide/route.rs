//! The route by which a copy travels from one pod to another.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::server::Server;
use crate::model::snapshot::Snapshot;

/// The port of Galera's state transfers.
const SST_PORT: u16 = 4444;

/// Whether the members of a cluster encrypt what they send to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MemberTraffic {
    Unencrypted,
    Encrypted,
    /// The servers whose settings would show whether traffic is encrypted do not respond.
    #[default]
    Unknown,
}

impl MemberTraffic {
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let servers: Vec<&Server> = snapshot
            .members
            .values()
            .filter_map(|member| member.server.known().ok())
            .collect();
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
}

fn uses_tls(server: &Server) -> bool {
    let galera_option = server
        .galera
        .as_ref()
        .and_then(|galera| galera.options.get("socket.ssl"));
    let is_on = |value: &String| ["yes", "on", "true", "1"].contains(&&*value.to_lowercase());

    server.access.require_secure_transport
        || galera_option.is_some_and(is_on)
        || server.channels.iter().any(|channel| channel.uses_tls)
}

/// The result of a test connection from the sending pod to the receiving pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortProbe {
    Connected,
    NoSocat,
    Blocked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyRoute {
    /// An unencrypted TCP connection between the pods.
    Direct,
    /// The copy travels through the API server and this program.
    Exec(ExecReason),
}

/// Why a copy goes through exec instead of directly from pod to pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExecReason {
    Tls,
    TlsUnknown,
    NoSocat,
    PortBlocked,
}

impl fmt::Display for ExecReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tls => f.write_str("the cluster uses TLS"),
            Self::TlsUnknown => f.write_str("no running server shows whether the cluster uses TLS"),
            Self::NoSocat => f.write_str("the image has no socat"),
            Self::PortBlocked => write!(f, "port {SST_PORT} is blocked between the pods"),
        }
    }
}

/// Chooses the route of a copy. Returns `None` if that depends on a port probe that has not been
/// made yet.
#[must_use]
pub const fn choose_route(traffic: MemberTraffic, probe: Option<PortProbe>) -> Option<CopyRoute> {
    Some(match (traffic, probe) {
        (MemberTraffic::Encrypted, _) => CopyRoute::Exec(ExecReason::Tls),
        (MemberTraffic::Unknown, _) => CopyRoute::Exec(ExecReason::TlsUnknown),
        (MemberTraffic::Unencrypted, None) => return None,
        (MemberTraffic::Unencrypted, Some(PortProbe::Connected)) => CopyRoute::Direct,
        (MemberTraffic::Unencrypted, Some(PortProbe::NoSocat)) => {
            CopyRoute::Exec(ExecReason::NoSocat)
        }
        (MemberTraffic::Unencrypted, Some(PortProbe::Blocked)) => {
            CopyRoute::Exec(ExecReason::PortBlocked)
        }
    })
}

/// The address at which `socat` accepts one connection, from `sender_ip` only.
#[must_use]
pub fn listen_address(sender_ip: &str) -> String {
    let (version, range) = if sender_ip.contains(':') {
        (6, format!("[{sender_ip}]/128"))
    } else {
        (4, format!("{sender_ip}/32"))
    };
    format!("TCP{version}-LISTEN:{SST_PORT},reuseaddr,range={range}")
}

/// The address to which `socat` connects.
#[must_use]
pub fn connect_address(receiver_ip: &str) -> String {
    if receiver_ip.contains(':') {
        format!("TCP6:[{receiver_ip}]:{SST_PORT}")
    } else {
        format!("TCP4:{receiver_ip}:{SST_PORT}")
    }
}

#[cfg(test)]
mod tests;
