//! A fact is known, or unknown for a reason. Unknown never turns into a default.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The result of one probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fact<T> {
    Known(T),
    Unknown(Why),
}

/// Why something is not known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Why {
    /// It was not read (`--no-exec`, or a command that does not require it).
    NotAsked,
    /// No running container or server could respond; the text is the reason.
    NotRunning(String),
    /// The user lacks a permission; the text names it, as `kubectl auth can-i` does.
    Forbidden(String),
    /// No response within the time limit.
    TimedOut(Duration),
    /// The API server cannot reach the kubelet of the pod's node; the text is its connection error.
    Unreachable(String),
    /// The container responds, but its server cannot be queried; the message is one sentence for the user.
    NoSql { obstacle: Obstacle, message: String },
    /// Reading it failed; the text is one sentence.
    Failed(String),
}

/// Why the server in a container that responds cannot be queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Obstacle {
    /// Error 1045: the server rejects the password that the container has.
    WrongPassword,
    /// The container's environment and files name no password to use.
    NoPassword,
    /// Neither `mariadb` nor `mysql` is in the image.
    NoClient,
    /// Nothing listens on the socket: no server, one that is starting, a joiner, or one that waits for a member.
    NoSocket,
    /// The server reports that it is not ready for statements yet.
    Starting,
    /// Error 1040: all of the server's connections are in use.
    TooManyConnections,
    /// Errors 1203 and 1226: the connection limit of this account is reached; others may connect.
    AccountLimit,
    /// The server accepts the connection, but does not respond within the time limit: it hangs, or was stopped by a signal.
    #[serde(rename = "silent")]
    Unresponsive,
    /// Error 2026: the client and the server do not agree on TLS.
    Tls,
}

/// There are no updates any more, so the state that was seen last may be outdated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lost {
    pub since: Timestamp,
    /// One sentence.
    pub why: String,
}

impl<T> Fact<T> {
    /// The value, or why there is none.
    ///
    /// # Errors
    /// The reason the fact is unknown.
    pub const fn known(&self) -> Result<&T, &Why> {
        match self {
            Self::Known(value) => Ok(value),
            Self::Unknown(why) => Err(why),
        }
    }

    pub fn map<U>(self, f: impl FnOnce(T) -> U) -> Fact<U> {
        match self {
            Self::Known(value) => Fact::Known(f(value)),
            Self::Unknown(why) => Fact::Unknown(why),
        }
    }
}

impl<T> From<Result<T, Why>> for Fact<T> {
    fn from(result: Result<T, Why>) -> Self {
        match result {
            Ok(value) => Self::Known(value),
            Err(why) => Self::Unknown(why),
        }
    }
}

impl Why {
    /// One word for machines.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::NotAsked => "NotAsked",
            Self::NotRunning(_) => "NotRunning",
            Self::Forbidden(_) => "Forbidden",
            Self::TimedOut(_) => "TimedOut",
            Self::Unreachable(_) => "Unreachable",
            Self::NoSql { obstacle, .. } => obstacle.reason(),
            Self::Failed(_) => "Failed",
        }
    }
}

impl Obstacle {
    /// One word for machines.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::WrongPassword => "WrongPassword",
            Self::NoPassword => "NoPassword",
            Self::NoClient => "NoClient",
            Self::NoSocket => "NoSocket",
            Self::Starting => "Starting",
            Self::TooManyConnections => "TooManyConnections",
            Self::AccountLimit => "AccountLimit",
            Self::Unresponsive => "Silent",
            Self::Tls => "Tls",
        }
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAsked => f.write_str("not queried"),
            Self::NotRunning(what) | Self::Failed(what) | Self::NoSql { message: what, .. } => {
                f.write_str(what)
            }
            Self::Forbidden(permission) => write!(f, "you may not {permission}"),
            Self::TimedOut(limit) => write!(f, "no response within {}", Seconds(*limit)),
            Self::Unreachable(how) => write!(
                f,
                "the API server cannot reach the kubelet of its node: {how}"
            ),
        }
    }
}

/// A duration for the user: `3s`, `0.5s`.
struct Seconds(Duration);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}s", self.0.as_secs_f64())
    }
}
