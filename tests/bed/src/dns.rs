//! A single DNS query from a node, which checks that names, Services and pods work.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::layout::DNS_ADDRESS;

/// Checks that the cluster's DNS has an address for `name` (given without the trailing dot).
///
/// # Errors
/// If there is no response within a second, or no such name.
pub fn check_resolves(name: &str) -> Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    socket.connect((DNS_ADDRESS, 53))?;
    socket.send(&build_query(name))?;

    let mut response = [0; 512];
    let length = socket
        .recv(&mut response)
        .with_context(|| format!("The DNS does not respond at {DNS_ADDRESS}"))?;
    ensure!(
        has_address(&response[..length]),
        "The DNS knows no address of {name}."
    );
    Ok(())
}

/// Builds an RFC 1035 query of class IN and type A, with recursion desired.
fn build_query(name: &str) -> Vec<u8> {
    let mut packet = vec![0xbe, 0xd0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        packet.push(u8::try_from(label.len()).unwrap_or(u8::MAX));
        packet.extend_from_slice(label.as_bytes());
    }
    packet.extend_from_slice(&[0, 0, 1, 0, 1]);
    packet
}

/// Whether a DNS response has no error code and at least one answer record.
fn has_address(response: &[u8]) -> bool {
    response.len() > 12 && response[3] & 0x0f == 0 && (response[6], response[7]) != (0, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_follow_rfc_1035() {
        let packet = build_query("a.bc");
        assert_eq!(&packet[12..], [1, b'a', 2, b'b', b'c', 0, 0, 1, 0, 1]);
        assert!(!has_address(&packet));
        let mut response = packet;
        response[7] = 1;
        assert!(has_address(&response));
        response[3] = 0x83;
        assert!(!has_address(&response));
    }
}
