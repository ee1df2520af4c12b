//! Why a request failed, in one sentence that includes the message of the server.

use std::io;
use std::time::Duration;

use hyper_util::client::legacy;

use crate::failure::{Failure, Kind};
use crate::model::fact::Why;

use super::ApiRequest;
use super::credential::PluginError;

/// A failed request. Becomes a [`Failure`] if its result was required, a [`Why`] if it was optional.
#[derive(Clone, Debug)]
pub(super) struct Trouble {
    pub kind: Kind,
    /// HTTP status, if the server gave one.
    pub code: Option<u16>,
    /// The message of the server, if there is one.
    pub words: Option<String>,
    /// One sentence. For a response of the server, its own message.
    pub message: String,
    pub hint: Option<String>,
    /// The permission that the request requires.
    pub permission: String,
    pub limit: Option<Duration>,
    /// The request cannot have reached the server.
    pub unsent: bool,
}

impl Trouble {
    fn new(ask: &ApiRequest<'_>, kind: Kind, message: String, hint: Option<&str>) -> Self {
        let hint = hint.map(str::to_owned);
        Self {
            kind,
            code: None,
            words: None,
            message,
            hint,
            permission: ask.permission(),
            limit: None,
            unsent: false,
        }
    }

    pub(super) fn timed_out(ask: &ApiRequest<'_>, server: &str, limit: Duration) -> Self {
        let message = format!(
            "the API server {server} did not respond within {}s ({})",
            limit.as_secs_f64(),
            ask.permission()
        );
        let hint = "check that it can be reached from here, or set a longer --request-timeout";
        Self {
            limit: Some(limit),
            ..Self::new(ask, Kind::Unreachable, message, Some(hint))
        }
    }

    pub(super) fn bad_name(ask: &ApiRequest<'_>, name: &str) -> Self {
        let message = format!("{name:?} cannot be the name of an object in Kubernetes");
        let hint = "names have lower-case letters, digits, '-' and '.'";
        Self {
            unsent: true,
            ..Self::new(ask, Kind::Usage, message, Some(hint))
        }
    }

    pub(super) fn unreadable(
        ask: &ApiRequest<'_>,
        server: &str,
        problem: &serde_json::Error,
    ) -> Self {
        let message = format!(
            "the response of {server} cannot be parsed ({}): {problem}",
            ask.permission()
        );
        Self::new(
            ask,
            Kind::Other,
            message,
            Some("check that the address is that of a Kubernetes API server"),
        )
    }

    pub(super) fn from_kube(ask: &ApiRequest<'_>, server: &str, problem: kube::Error) -> Self {
        match problem {
            kube::Error::Api(status) => Self::answered(ask, server, status.code, &status.message),
            kube::Error::Service(cause) => match cause.downcast_ref::<PluginError>() {
                Some(plugin) => Self::no_credential(ask, plugin),
                None => Self::broken(ask, server, cause.as_ref()),
            },
            kube::Error::HyperError(cause) => Self::broken(ask, server, &cause),
            other => {
                let message = format!("the request to {server} failed: {}", root_cause(&other));
                Self::new(ask, Kind::Other, message, None)
            }
        }
    }

    /// The credential plugin fails, so nothing was sent.
    pub(super) fn no_credential(ask: &ApiRequest<'_>, plugin: &PluginError) -> Self {
        Self {
            unsent: true,
            ..Self::new(ask, Kind::Unauthorized, plugin.to_string(), plugin.hint())
        }
    }

    /// A response was incomplete.
    pub(super) fn broke(ask: &ApiRequest<'_>, server: &str, problem: &io::Error) -> Self {
        Self::broken(ask, server, problem)
    }

    /// The server returned an error status.
    pub(super) fn answered(ask: &ApiRequest<'_>, server: &str, code: u16, words: &str) -> Self {
        let words = if words.is_empty() {
            "no reason given"
        } else {
            words
        };
        let (kind, message, hint) = match code {
            401 => (
                Kind::Unauthorized,
                format!("the API server {server} does not accept your credentials: {words}"),
                Some(
                    "log in again, or see `kubectl config view --minify` for the user of this context",
                ),
            ),
            403 => (Kind::Forbidden, words.to_owned(), None),
            404 => (Kind::NotFound, words.to_owned(), None),
            429 | 500.. => (
                Kind::Unreachable,
                format!(
                    "the API server {server} answered {code} ({}): {words}",
                    ask.permission()
                ),
                Some(
                    "try again; if it fails again, check the API server with `kubectl get --raw /readyz`",
                ),
            ),
            _ => (
                Kind::Other,
                format!(
                    "the API server {server} answered {code} ({}): {words}",
                    ask.permission()
                ),
                None,
            ),
        };
        let mut trouble = Self::new(ask, kind, message, hint);
        trouble.code = Some(code);
        trouble.words = Some(words.to_owned());
        if kind == Kind::Forbidden {
            trouble.hint = Some(format!("you need the permission to {}", ask.permission()));
        }
        trouble
    }

    /// No connection could be made, or it broke.
    fn broken(
        ask: &ApiRequest<'_>,
        server: &str,
        cause: &(dyn std::error::Error + Send + Sync + 'static),
    ) -> Self {
        let text = root_cause(cause);
        let unsent = chain(cause).any(|error| {
            error
                .downcast_ref::<legacy::Error>()
                .is_some_and(legacy::Error::is_connect)
        });
        let io = chain(cause)
            .filter_map(|error| error.downcast_ref::<io::Error>())
            .map(io::Error::kind)
            .last();
        let (what, hint) = if text.contains("invalid peer certificate") {
            (
                format!("the certificate of the API server {server} is not trusted: {text}"),
                "see --certificate-authority and --tls-server-name (an https proxy is checked with the same)",
            )
        } else if io == Some(io::ErrorKind::TimedOut) {
            (
                format!("the connection to the API server {server} timed out"),
                "check that it can be reached from here (network, VPN)",
            )
        } else if unsent {
            (
                format!("no connection to the API server {server}: {text}"),
                "check that it runs, and check its address and your proxy",
            )
        } else {
            (
                format!("the connection to the API server {server} broke: {text}"),
                "try again",
            )
        };
        Self {
            unsent,
            ..Self::new(ask, Kind::Unreachable, what, Some(hint))
        }
    }
}

type Cause<'a> = &'a (dyn std::error::Error + 'static);

fn chain<'a>(error: Cause<'a>) -> impl Iterator<Item = Cause<'a>> {
    std::iter::successors(Some(error), |error: &Cause<'a>| error.source())
}

/// The message of the last error in the chain. Those before it only show where it happened.
fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    chain(error)
        .last()
        .map(ToString::to_string)
        .unwrap_or_default()
}

impl From<Trouble> for Failure {
    fn from(trouble: Trouble) -> Self {
        Self {
            kind: trouble.kind,
            message: trouble.message,
            hint: trouble.hint,
        }
    }
}

impl From<Trouble> for Why {
    fn from(trouble: Trouble) -> Self {
        match (trouble.kind, trouble.limit) {
            (Kind::Forbidden, _) => Self::Forbidden(trouble.permission),
            (_, Some(limit)) => Self::TimedOut(limit),
            _ => Self::Failed(trouble.message),
        }
    }
}
