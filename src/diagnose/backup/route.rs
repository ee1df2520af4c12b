//! The route by which a copy travels from one pod to another.

use std::fmt;

/// The port of Galera's state transfers.
const SST_PORT: u16 = 4444;

/// The name in the certificate that is made for one copy.
pub const CERTIFICATE_NAME: &str = "kubectl-mariadb";

/// Why data is copied between two pods through the API server instead of a direct connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndirectCopyReason {
    NoSocat,
    PortBlocked,
}

impl fmt::Display for IndirectCopyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSocat => f.write_str("the image has no socat with TLS"),
            Self::PortBlocked => write!(f, "port {SST_PORT} is blocked between the pods"),
        }
    }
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
    format!(
        "OPENSSL-LISTEN:{SST_PORT},pf=ip{version},reuseaddr,range={range},commonname={CERTIFICATE_NAME}"
    )
}

/// The address to which `socat` connects.
#[must_use]
pub fn socat_connect_address(receiver_ip: &str) -> String {
    if receiver_ip.contains(':') {
        format!("OPENSSL:[{receiver_ip}]:{SST_PORT},pf=ip6,commonname={CERTIFICATE_NAME}")
    } else {
        format!("OPENSSL:{receiver_ip}:{SST_PORT},pf=ip4,commonname={CERTIFICATE_NAME}")
    }
}

#[cfg(test)]
mod tests;
