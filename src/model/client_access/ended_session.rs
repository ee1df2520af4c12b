//! "Aborted connection" in the log of a server.

use crate::passwords::denied_login::LOCAL_HOSTS;

/// A session of another host that the server has ended for a reason of its own, such as a failed `init_connect`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedSession {
    pub user: String,
    pub reason: String,
}

impl EndedSession {
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        // The client has left or was slow, or somebody has asked for the end.
        const OTHER_REASONS: [&str; 7] = [
            "got ",
            "kill",
            "closed",
            "close_connection",
            "shutdown",
            "slave",
            "unknown error",
        ];
        let (user, host, reason) = parse_aborted_connection(line)?;
        let lower = reason.to_lowercase();
        (!LOCAL_HOSTS.contains(&host) && !OTHER_REASONS.iter().any(|word| lower.contains(word)))
            .then(|| Self {
                user: user.to_owned(),
                reason: reason.to_owned(),
            })
    }
}

/// The user, the host and the reason. `None` if the client has not logged in.
pub(crate) fn parse_aborted_connection(line: &str) -> Option<(&str, &str, &str)> {
    let (_, rest) = line.split_once("[Warning] Aborted connection ")?;
    let (user, rest) = rest.split_once(" user: '")?.1.split_once("' host: '")?;
    let (host, rest) = rest.split_once('\'')?;
    let reason = rest.split_once('(')?.1.trim_end().strip_suffix(')')?;
    (user != "unauthenticated").then_some((user, host, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_counts_as_ended_only_for_a_reason_of_the_server() {
        let parse = |host: &str, reason: &str| {
            EndedSession::parse(&format!(
                "2027-01-05 16:16:32 7 [Warning] Aborted connection 7 to db: 'unconnected' user: 'shop' host: '{host}' ({reason})"
            ))
        };
        let reason = "init_connect command failed";
        assert_eq!(parse("10.0.0.7", reason).unwrap().reason, reason);
        assert_eq!(parse("localhost", reason), None);
        for reason in ["Got an error reading communication packets", "KILLED"] {
            assert_eq!(parse("10.0.0.7", reason), None);
        }
    }
}
