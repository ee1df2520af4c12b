//! Why a request failed, in one sentence that includes the message of the server.

use std::io;
use std::time::Duration;

use hyper_util::client::legacy;

use model::fact::Why;
use model::failure::{Failure, FailureKind};

use crate::ApiRequest;
use crate::connection::credential::CredentialError;

/// A failed request to the API server. Callers convert it to a [`Failure`] if the command cannot
/// continue without the result, and otherwise to a [`Why`], the reason for an unknown value.
#[derive(Clone, Debug)]
pub(super) struct ApiError {
    pub kind: FailureKind,
    /// HTTP status, if the server gave one.
    pub code: Option<u16>,
    /// The server's own message, if it sent one.
    pub server_message: Option<String>,
    /// One sentence for the user, which includes the server's message if there is one.
    pub message: String,
    pub hint: Option<String>,
    /// The RBAC permission that the failed request requires.
    pub required_permission: String,
    pub exceeded_timeout: Option<Duration>,
    /// Whether it is certain that the request did not reach the server.
    pub was_never_sent: bool,
}

impl ApiError {
    fn new(
        api_request: &ApiRequest<'_>,
        kind: FailureKind,
        message: String,
        hint: Option<&str>,
    ) -> Self {
        let hint = hint.map(str::to_owned);
        Self {
            kind,
            code: None,
            server_message: None,
            message,
            hint,
            required_permission: api_request.required_permission(),
            exceeded_timeout: None,
            was_never_sent: false,
        }
    }

    pub(super) fn timed_out(api_request: &ApiRequest<'_>, server: &str, limit: Duration) -> Self {
        let message = format!(
            "the API server {server} did not respond within {}s ({})",
            limit.as_secs_f64(),
            api_request.required_permission()
        );
        let hint = "check that it can be reached from here, or set a longer --request-timeout";
        Self {
            exceeded_timeout: Some(limit),
            ..Self::new(api_request, FailureKind::Unreachable, message, Some(hint))
        }
    }

    pub(super) fn invalid_name(api_request: &ApiRequest<'_>, name: &str) -> Self {
        let message = format!("{name:?} cannot be the name of an object in Kubernetes");
        let hint = "names have lower-case letters, digits, '-' and '.'";
        Self {
            was_never_sent: true,
            ..Self::new(api_request, FailureKind::Usage, message, Some(hint))
        }
    }

    pub(super) fn invalid_response(
        api_request: &ApiRequest<'_>,
        server: &str,
        problem: &serde_json::Error,
    ) -> Self {
        let message = format!(
            "the response of {server} cannot be parsed ({}): {problem}",
            api_request.required_permission()
        );
        Self::new(
            api_request,
            FailureKind::Other,
            message,
            Some("check that the address is that of a Kubernetes API server"),
        )
    }

    pub(super) fn from_kube(
        api_request: &ApiRequest<'_>,
        server: &str,
        problem: kube::Error,
    ) -> Self {
        match problem {
            kube::Error::Api(status) => {
                Self::from_status(api_request, server, status.code, &status.message)
            }
            kube::Error::Service(cause) => match cause.downcast_ref::<CredentialError>() {
                Some(credential_error) => {
                    Self::from_credential_error(api_request, credential_error)
                }
                None => Self::from_connection_error(api_request, server, cause.as_ref()),
            },
            kube::Error::HyperError(cause) => {
                Self::from_connection_error(api_request, server, &cause)
            }
            other => {
                let message = format!("the request to {server} failed: {}", root_cause(&other));
                Self::new(api_request, FailureKind::Other, message, None)
            }
        }
    }

    /// The error for a request that was not sent because no credential could be obtained.
    pub(super) fn from_credential_error(
        api_request: &ApiRequest<'_>,
        credential_error: &CredentialError,
    ) -> Self {
        Self {
            was_never_sent: true,
            ..Self::new(
                api_request,
                FailureKind::Unauthorized,
                credential_error.to_string(),
                credential_error.hint(),
            )
        }
    }

    /// Builds the error for a response whose body could not be read to the end.
    pub(super) fn from_io_error(
        api_request: &ApiRequest<'_>,
        server: &str,
        problem: &io::Error,
    ) -> Self {
        Self::from_connection_error(api_request, server, problem)
    }

    /// The error for a response with an error status.
    pub(super) fn from_status(
        api_request: &ApiRequest<'_>,
        server: &str,
        code: u16,
        server_message: &str,
    ) -> Self {
        let server_message = if server_message.is_empty() {
            "no reason given"
        } else {
            server_message
        };

        let (kind, message, hint) = match code {
            401 => (
                FailureKind::Unauthorized,
                format!(
                    "the API server {server} does not accept your credentials: {server_message}"
                ),
                Some(
                    "log in again, or see `kubectl config view --minify` for the user of this context",
                ),
            ),
            403 => (FailureKind::Forbidden, server_message.to_owned(), None),
            404 => (FailureKind::NotFound, server_message.to_owned(), None),
            429 | 500.. => (
                FailureKind::Unreachable,
                format!(
                    "the API server {server} answered {code} ({}): {server_message}",
                    api_request.required_permission()
                ),
                Some(
                    "try again; if it fails again, check the API server with `kubectl get --raw /readyz`",
                ),
            ),
            _ => (
                FailureKind::Other,
                format!(
                    "the API server {server} answered {code} ({}): {server_message}",
                    api_request.required_permission()
                ),
                None,
            ),
        };

        let mut api_error = Self::new(api_request, kind, message, hint);
        api_error.code = Some(code);
        api_error.server_message = Some(server_message.to_owned());
        if kind == FailureKind::Forbidden {
            api_error.hint = Some(format!(
                "you need the permission to {}",
                api_request.required_permission()
            ));
        }
        api_error
    }

    /// The error for a connection that could not be made, or that broke.
    fn from_connection_error(
        api_request: &ApiRequest<'_>,
        server: &str,
        cause: &(dyn std::error::Error + Send + Sync + 'static),
    ) -> Self {
        let text = root_cause(cause);
        let was_never_sent = error_chain(cause).any(|error| {
            error
                .downcast_ref::<legacy::Error>()
                .is_some_and(legacy::Error::is_connect)
        });
        let io_kind = error_chain(cause)
            .filter_map(|error| error.downcast_ref::<io::Error>())
            .map(io::Error::kind)
            .last();

        let (message, hint) = if text.contains("invalid peer certificate") {
            (
                format!("the certificate of the API server {server} is not trusted: {text}"),
                "see --certificate-authority and --tls-server-name (an https proxy is checked with the same)",
            )
        } else if io_kind == Some(io::ErrorKind::TimedOut) {
            (
                format!("the connection to the API server {server} timed out"),
                "check that it can be reached from here (network, VPN)",
            )
        } else if was_never_sent {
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
            was_never_sent,
            ..Self::new(api_request, FailureKind::Unreachable, message, Some(hint))
        }
    }
}

type DynError<'a> = &'a (dyn std::error::Error + 'static);

fn error_chain<'a>(error: DynError<'a>) -> impl Iterator<Item = DynError<'a>> {
    std::iter::successors(Some(error), |error: &DynError<'a>| error.source())
}

/// Returns the message of the innermost error in a chain of errors. The outer errors only say where
/// it happened.
pub(super) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    error_chain(error)
        .last()
        .map(ToString::to_string)
        .unwrap_or_default()
}

impl From<ApiError> for Failure {
    fn from(api_error: ApiError) -> Self {
        Self {
            kind: api_error.kind,
            message: api_error.message,
            hint: api_error.hint,
        }
    }
}

impl From<ApiError> for Why {
    fn from(api_error: ApiError) -> Self {
        match (api_error.kind, api_error.exceeded_timeout) {
            (FailureKind::Forbidden, _) => Self::Forbidden(api_error.required_permission),
            (_, Some(limit)) => Self::TimedOut(limit),
            _ => Self::Failed(api_error.message),
        }
    }
}
