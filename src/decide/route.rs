//! The route by which a copy travels from one pod to another.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::server::Server;
use crate::model::snapshot::Snapshot;

/// The port of Galera's state transfers.
const PORT: u16 = 4444;

/// Whether the members of a cluster encrypt what they send to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MemberTraffic {
    Unencrypted,
    Encrypted,
    /// The servers that would show it do not respond.
    #[default]
    Unknown,
}

impl MemberTraffic {
    #[must_use]
    pub fn of(snapshot: &Snapshot) -> Self {
        let servers: Vec<&Server> = snapshot
            .members
            .values()
            .filter_map(|member| member.server.known().ok())
            .collect();
        let has_link = |server: &&Server| server.galera.is_some() || !server.channels.is_empty();
        let is_complete = !servers.is_empty() && servers.len() == snapshot.members.len();

        if servers.iter().copied().any(uses_tls) {
            Self::Encrypted
        } else if is_complete || servers.iter().any(has_link) {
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
pub enum Route {
    /// An unencrypted TCP connection between the pods.
    Direct,
    /// Through the API server and this program.
    Exec(ExecReason),
}

/// Why a copy does not travel directly.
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
            Self::PortBlocked => write!(f, "port {PORT} is blocked between the pods"),
        }
    }
}

/// The route of a copy. `None`: it depends on a probe, which has not been made.
#[must_use]
pub const fn choose_route(traffic: MemberTraffic, probe: Option<PortProbe>) -> Option<Route> {
    Some(match (traffic, probe) {
        (MemberTraffic::Encrypted, _) => Route::Exec(ExecReason::Tls),
        (MemberTraffic::Unknown, _) => Route::Exec(ExecReason::TlsUnknown),
        (MemberTraffic::Unencrypted, None) => return None,
        (MemberTraffic::Unencrypted, Some(PortProbe::Connected)) => Route::Direct,
        (MemberTraffic::Unencrypted, Some(PortProbe::NoSocat)) => Route::Exec(ExecReason::NoSocat),
        (MemberTraffic::Unencrypted, Some(PortProbe::Blocked)) => {
            Route::Exec(ExecReason::PortBlocked)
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
    format!("TCP{version}-LISTEN:{PORT},reuseaddr,range={range}")
}

/// The address to which `socat` connects.
#[must_use]
pub fn connect_address(receiver_ip: &str) -> String {
    if receiver_ip.contains(':') {
        format!("TCP6:[{receiver_ip}]:{PORT}")
    } else {
        format!("TCP4:{receiver_ip}:{PORT}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::{Fact, Why};
    use crate::model::names::Ordinal;
    use crate::model::testing::{healthy_galera, healthy_replication, server_of};

    #[test]
    fn tls_on_any_link_counts() {
        let mut replication = healthy_replication();
        assert_eq!(MemberTraffic::of(&replication), MemberTraffic::Unencrypted);
        server_of(&mut replication, 2).channels[0].uses_tls = true;
        assert_eq!(MemberTraffic::of(&replication), MemberTraffic::Encrypted);

        let mut galera = healthy_galera();
        assert_eq!(MemberTraffic::of(&galera), MemberTraffic::Unencrypted);
        let options = &mut server_of(&mut galera, 1).galera.as_mut().unwrap().options;
        options.insert("socket.ssl".to_owned(), "YES".to_owned());
        assert_eq!(MemberTraffic::of(&galera), MemberTraffic::Encrypted);
    }

    #[test]
    fn a_primary_alone_does_not_show_how_its_replicas_connect() {
        let mut snapshot = healthy_replication();
        for (ordinal, expected) in [(1, MemberTraffic::Unencrypted), (2, MemberTraffic::Unknown)] {
            snapshot.members.get_mut(&Ordinal(ordinal)).unwrap().server =
                Fact::Unknown(Why::NotAsked);
            assert_eq!(MemberTraffic::of(&snapshot), expected);
        }
    }

    #[test]
    fn only_an_unencrypted_cluster_with_an_open_port_copies_directly() {
        use MemberTraffic::{Encrypted, Unencrypted, Unknown};
        for traffic in [Unencrypted, Encrypted, Unknown] {
            assert_eq!(
                choose_route(traffic, None).is_none(),
                traffic == Unencrypted
            );
            for probe in [PortProbe::Connected, PortProbe::NoSocat, PortProbe::Blocked] {
                assert_eq!(
                    choose_route(traffic, Some(probe)) == Some(Route::Direct),
                    (traffic, probe) == (Unencrypted, PortProbe::Connected)
                );
            }
        }
    }

    #[test]
    fn a_receiver_accepts_only_the_sender() {
        assert_eq!(
            listen_address("10.0.0.12"),
            "TCP4-LISTEN:4444,reuseaddr,range=10.0.0.12/32"
        );
        assert_eq!(
            listen_address("fd00::c"),
            "TCP6-LISTEN:4444,reuseaddr,range=[fd00::c]/128"
        );
        assert_eq!(connect_address("fd00::9"), "TCP6:[fd00::9]:4444");
    }
}
