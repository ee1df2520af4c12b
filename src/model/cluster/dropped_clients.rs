//! The clients whose connections a server has ended, as its log records them.

use jiff::Timestamp;

use crate::client_access::ended_session::parse_aborted_connection;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    LargePacket,
    /// The client has sent nothing for too long.
    ReadTimeout,
    /// The client has not fetched its result.
    WriteTimeout,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedClient {
    pub at: Timestamp,
    pub user: String,
    pub reason: DropReason,
}

impl DroppedClient {
    /// `None` for any other line, and for a client that has not logged in, such as a TCP probe.
    #[must_use]
    pub fn parse(at: Timestamp, line: &str) -> Option<Self> {
        let (user, _, rest) = parse_aborted_connection(line)?;
        let reasons = [
            ("Got a packet bigger", DropReason::LargePacket),
            ("Got timeout reading", DropReason::ReadTimeout),
            ("Got timeout writing", DropReason::WriteTimeout),
        ];
        let (_, reason) = reasons.into_iter().find(|(text, _)| rest.contains(text))?;
        Some(Self {
            at,
            user: user.to_owned(),
            reason,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_limit_of_the_server_counts_and_never_a_probe() {
        let reason = |user: &str, text: &str| {
            let line = format!(
                "2027-01-04 19:51:37 7 [Warning] Aborted connection 7 to db: 'shop' user: '{user}' host: '10.0.0.7' ({text})"
            );
            DroppedClient::parse(Timestamp::UNIX_EPOCH, &line).map(|client| client.reason)
        };
        let timeout = "Got timeout reading communication packets";
        assert_eq!(
            reason(
                "shop",
                "Got a packet bigger than 'max_allowed_packet' bytes"
            ),
            Some(DropReason::LargePacket)
        );
        assert_eq!(reason("shop", timeout), Some(DropReason::ReadTimeout));
        assert_eq!(reason("unauthenticated", timeout), None);
        assert_eq!(
            reason("shop", "Got an error reading communication packets"),
            None
        );
    }
}
