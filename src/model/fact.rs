//! A fact is known, or unknown for a reason. Unknown never turns into a default.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::version::unsupported::UnsupportedServer;

/// A value that was read from the cluster, or the reason why it could not be read.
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
    /// The value was not read, because of `--no-exec` or because the command does not require it.
    #[serde(rename = "notAsked")]
    NotRequested,
    /// No running container or server could respond; the text is the reason.
    NotRunning(String),
    /// The user lacks a permission; the text names it, as `kubectl auth can-i` does.
    Forbidden(String),
    /// No response within the time limit.
    TimedOut(Duration),
    /// The API server cannot reach the kubelet of the pod's node; the text is its connection error.
    #[serde(rename = "unreachable")]
    KubeletUnreachable(String),
    /// The container responds, but its server cannot be queried; the message is one sentence for
    /// the user.
    #[serde(rename = "noSql")]
    SqlUnavailable {
        obstacle: SqlObstacle,
        message: String,
    },
    /// The server is another product, or too old.
    Unsupported(Box<UnsupportedServer>),
    /// Reading the value failed; the text is one sentence for the user.
    Failed(String),
}

/// Why a server cannot be queried with SQL, although its container responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SqlObstacle {
    /// Error 1045: the server rejects the password that the container has.
    WrongPassword,
    /// The container's environment and files name no password to use.
    NoPassword,
    /// Neither `mariadb` nor `mysql` is in the image.
    NoClient,
    /// Nothing listens on the socket: no server runs, or it is starting, receiving an SST, or
    /// waiting for another member.
    NoSocket,
    /// The server reports that it is not ready for statements yet.
    Starting,
    /// Error 1040: all of the server's connections are in use.
    TooManyConnections,
    /// Errors 1203 and 1226: the connection limit of this account is reached; others may connect.
    #[serde(rename = "accountLimit")]
    AccountConnectionLimit,
    /// The server accepts the connection, but does not respond within the time limit: it hangs, or
    /// was stopped by a signal.
    #[serde(rename = "silent")]
    Unresponsive,
    /// The server accepts the login, but does not complete a query of its state in time.
    StatementHangs,
    /// Error 2026: the client and the server do not agree on TLS.
    #[serde(rename = "tls")]
    TlsMismatch,
}

/// The interruption of a Kubernetes watch. While it lasts, the last observed state may be outdated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WatchInterruption {
    pub since: Timestamp,
    /// Why the updates stopped, in one sentence.
    #[serde(rename = "why")]
    pub reason: String,
}

impl<T> Fact<T> {
    /// The value, or the reason why it is unknown.
    pub const fn as_result(&self) -> Result<&T, &Why> {
        match self {
            Self::Known(value) => Ok(value),
            Self::Unknown(why) => Err(why),
        }
    }

    pub fn known(&self) -> Option<&T> {
        self.as_result().ok()
    }

    /// The value, for a decision that cannot be made without it.
    pub fn required(&self) -> Result<&T, Why> {
        self.as_result().map_err(Why::clone)
    }

    /// The items of a collection; none if it is unknown, so this cannot prove that an item is absent.
    pub fn known_items<'a>(&'a self) -> std::iter::Flatten<std::option::IntoIter<&'a T>>
    where
        &'a T: IntoIterator,
    {
        self.known().into_iter().flatten()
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
    #[must_use]
    pub const fn is_wrong_password(&self) -> bool {
        matches!(
            self,
            Self::SqlUnavailable {
                obstacle: SqlObstacle::WrongPassword,
                ..
            }
        )
    }

    /// The reason as one word, for machine-readable output.
    #[must_use]
    pub const fn reason_code(&self) -> &'static str {
        match self {
            Self::NotRequested => "NotAsked",
            Self::NotRunning(_) => "NotRunning",
            Self::Forbidden(_) => "Forbidden",
            Self::TimedOut(_) => "TimedOut",
            Self::KubeletUnreachable(_) => "Unreachable",
            Self::SqlUnavailable { obstacle, .. } => obstacle.reason_code(),
            Self::Unsupported(_) => "Unsupported",
            Self::Failed(_) => "Failed",
        }
    }
}

impl SqlObstacle {
    /// The obstacle as one word, for machine-readable output.
    #[must_use]
    pub const fn reason_code(self) -> &'static str {
        match self {
            Self::WrongPassword => "WrongPassword",
            Self::NoPassword => "NoPassword",
            Self::NoClient => "NoClient",
            Self::NoSocket => "NoSocket",
            Self::Starting => "Starting",
            Self::TooManyConnections => "TooManyConnections",
            Self::AccountConnectionLimit => "AccountLimit",
            Self::Unresponsive | Self::StatementHangs => "Silent",
            Self::TlsMismatch => "Tls",
        }
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRequested => f.write_str("not queried"),
            Self::NotRunning(what)
            | Self::Failed(what)
            | Self::SqlUnavailable { message: what, .. } => f.write_str(what),
            Self::Unsupported(server) => write!(f, "the server is {server}"),
            Self::Forbidden(permission) => write!(f, "you may not {permission}"),
            Self::TimedOut(limit) => write!(f, "no response within {}", DisplaySeconds(*limit)),
            Self::KubeletUnreachable(error) => write!(
                f,
                "the API server cannot reach the kubelet of its node: {error}"
            ),
        }
    }
}

/// Displays a duration in seconds, such as `3s` or `0.5s`.
struct DisplaySeconds(Duration);

impl fmt::Display for DisplaySeconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}s", self.0.as_secs_f64())
    }
}
