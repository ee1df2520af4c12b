//! The connection flags.

use std::path::PathBuf;
use std::time::Duration;

use super::SharedLogin;
use super::log::RequestLog;

/// The connection flags of kubectl, as the user typed them.
#[derive(Clone, Debug)]
pub struct ConnectionFlags {
    /// The only kubeconfig file to read (`--kubeconfig`).
    pub kubeconfig: Option<PathBuf>,
    pub context: Option<String>,
    pub cluster: Option<String>,
    pub user: Option<String>,
    /// The database account (`--db-user`).
    pub db_user: Option<String>,
    pub namespace: Option<String>,
    /// The user to impersonate (`--as`).
    pub as_user: Option<String>,
    pub as_groups: Vec<String>,
    pub as_uid: Option<String>,
    pub token: Option<String>,
    /// The address of the API server (`-s`, `--server`).
    pub server: Option<String>,
    pub tls_server_name: Option<String>,
    /// Whether to skip TLS verification; `None` keeps the value from the kubeconfig.
    pub insecure_skip_tls_verify: Option<bool>,
    pub certificate_authority: Option<PathBuf>,
    pub client_certificate: Option<PathBuf>,
    pub client_key: Option<PathBuf>,
    /// The time limit of each request; `None` (0 on the command line) means no limit.
    pub request_timeout: Option<Duration>,
    /// How long work in a pod may make no progress.
    pub stall_timeout: Duration,
    /// How long a server that has missed the time limit of a check is waited for.
    pub slow_server_timeout: Duration,
    /// Whether the run cannot prompt the user and may be cut short, as a completion is.
    pub is_unattended: bool,
    pub request_log: RequestLog,
    pub login: SharedLogin,
}

impl Default for ConnectionFlags {
    fn default() -> Self {
        Self {
            kubeconfig: None,
            context: None,
            cluster: None,
            user: None,
            db_user: None,
            namespace: None,
            as_user: None,
            as_groups: Vec::new(),
            as_uid: None,
            token: None,
            server: None,
            tls_server_name: None,
            insecure_skip_tls_verify: None,
            certificate_authority: None,
            client_certificate: None,
            client_key: None,
            request_timeout: Some(Duration::from_secs(10)),
            stall_timeout: Duration::MAX,
            slow_server_timeout: Duration::ZERO,
            is_unattended: false,
            request_log: RequestLog::default(),
            login: SharedLogin::default(),
        }
    }
}
