//! Makes an [`Api`] from flags, environment and files.

pub mod backoff;
pub(crate) mod client_provider;
pub(crate) mod credential;
pub mod flags;
pub(crate) mod kubeconfig;
pub mod log;
pub mod proxy;
pub mod reachability;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use kube::config::{AuthInfo, Cluster, Config, ExecAuthCluster};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use model::failure::{Failure, FailureKind};

use crate::secret::PodMemory;
use crate::{Api, EarlierChecks, ShellPool};
use client_provider::ClientProvider;
use credential::{CredentialPlugin, CredentialSource, OidcProvider, RenewableCredential};
use flags::ConnectionFlags;
use kubeconfig::ResolvedKubeconfig;
use log::LogLayer;

/// Where the service account of a pod is mounted.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Timeout for opening a connection. With kube's default of 30 s, one unresponsive address could
/// use up all the time of a command.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Prepares a connection. Runs the credential plugin or refreshes an expired ID token, and sends
/// nothing to the API server yet.
///
/// `env` is the process environment and `home` the home directory; nothing else is read from the
/// process.
///
/// # Errors
/// [`FailureKind::Usage`] if flags or kubeconfig contain nothing usable,
/// [`FailureKind::Unauthorized`] if no credential can be obtained.
pub async fn connect(
    flags: &ConnectionFlags,
    env: &BTreeMap<String, String>,
    home: Option<&Path>,
) -> Result<Api, Failure> {
    let access = kubeconfig::resolve_kubeconfig(flags, env, home, Path::new(SERVICE_ACCOUNT_DIR))?;
    let ResolvedKubeconfig {
        cluster,
        mut user,
        user_name,
        namespace,
    } = access;
    let server = cluster.server.clone().unwrap_or_default();
    let url = parse_server_url(&server)?;

    let identity = (flags.kubeconfig.clone(), server.clone(), user_name.clone());
    let exec = user.exec.take();
    let oidc = user
        .auth_provider
        .take_if(|provider| provider.name == "oidc");
    let source = match (oidc, exec) {
        _ if has_overriding_credentials(&user) => None,
        (Some(oidc), _) => Some(CredentialSource::Oidc(Arc::new(OidcProvider::new(
            user_name,
            oidc.config,
            kubeconfig::kubeconfig_paths(flags, env, home),
            env,
            flags.is_unattended,
        )))),
        (None, Some(exec)) => {
            let cluster_info = exec
                .provide_cluster_info
                .then(|| cluster_info_for_credential_plugin(&cluster))
                .transpose()?;
            let plugin = CredentialPlugin::new(exec, cluster_info, env, flags.is_unattended);
            Some(CredentialSource::Plugin(Arc::new(plugin)))
        }
        (None, None) => None,
    };
    let credential = match source {
        Some(source) => Some(flags.login.credential(identity, source).await?),
        None => None,
    };

    let config = build_client_config(url, &cluster, user, &namespace, env)?;
    let server_address: Arc<str> = server.into();
    let log = LogLayer {
        log: flags.request_log.clone(),
        server: Arc::clone(&server_address),
    };
    let client_provider = ClientProvider::new(config, credential, log).await?;
    let namespace = namespace.into();
    let log = flags.request_log.clone();

    Ok(Api {
        client_provider,
        server_address,
        namespace,
        request_timeout: flags.request_timeout,
        stall_timeout: flags.stall_timeout,
        slow_server_timeout: flags.slow_server_timeout,
        late_servers: PodMemory::default(),
        log,
        password: None,
        db_user: flags.db_user.as_deref().map(Arc::from),
        secret_passwords: PodMemory::default(),
        known_logins: PodMemory::default(),
        shells: ShellPool::default(),
        earlier_checks: EarlierChecks::default(),
        check: None,
        snapshot_at_hand: None,
        mode: crate::Mode::Live,
    })
}

/// The credential of the last connection. A further connection of the same user to the same server
/// takes it over, so that the user logs in only once.
#[derive(Clone, Default)]
pub struct SharedLogin(Arc<tokio::sync::Mutex<Option<(Identity, RenewableCredential)>>>);

/// The kubeconfig file, the server, and the name of the user entry.
type Identity = (Option<std::path::PathBuf>, String, String);

impl SharedLogin {
    async fn credential(
        &self,
        identity: Identity,
        source: CredentialSource,
    ) -> Result<RenewableCredential, Failure> {
        let mut last = self.0.lock().await;
        if let Some((owner, credential)) = &*last
            && *owner == identity
        {
            return Ok(credential.clone());
        }
        let credential = obtain_first_credential(source).await?;
        *last = Some((identity, credential.clone()));
        Ok(credential)
    }
}

impl std::fmt::Debug for SharedLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SharedLogin")
    }
}

async fn obtain_first_credential(source: CredentialSource) -> Result<RenewableCredential, Failure> {
    let credential = RenewableCredential::from_source(source).await;
    credential.map_err(|problem| {
        let failure = Failure::new(FailureKind::Unauthorized, problem.to_string());
        match problem.hint() {
            Some(hint) => failure.with_hint(hint),
            None => failure,
        }
    })
}

/// Whether the user entry has credentials that kubectl prefers to those of a [`CredentialSource`].
fn has_overriding_credentials(user: &AuthInfo) -> bool {
    let has_basic_auth = user.username.is_some() && user.password.is_some();
    has_basic_auth
        || user.auth_provider.is_some()
        || user.token.is_some()
        || user.token_file.is_some()
}

fn parse_server_url(server: &str) -> Result<Uri, Failure> {
    let with_scheme = if server.contains("://") {
        server.to_owned()
    } else {
        format!("http://{server}")
    };
    let uri: Result<Uri, _> = with_scheme.parse();
    match uri {
        Ok(uri) if matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some() => {
            Ok(uri)
        }
        _ => Err(Failure::usage(format!(
            "the address of the API server {server:?} is no http or https URL"
        ))
        .with_hint("see --server, or the cluster in the kubeconfig")),
    }
}

fn cluster_info_for_credential_plugin(cluster: &Cluster) -> Result<ExecAuthCluster, Failure> {
    ExecAuthCluster::try_from(cluster).map_err(|problem| Failure::usage(problem.to_string()))
}

fn build_client_config(
    url: Uri,
    cluster: &Cluster,
    user: AuthInfo,
    namespace: &str,
    env: &BTreeMap<String, String>,
) -> Result<Config, Failure> {
    let proxy_url = proxy::choose_proxy(&url, cluster.proxy_url.as_deref(), env)?;

    let mut config = Config::new(url);
    config.proxy_url = proxy_url;
    namespace.clone_into(&mut config.default_namespace);
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    if let Some(pem) = cluster_info_for_credential_plugin(cluster)?.certificate_authority_data {
        config.root_cert = Some(parse_certificates(&pem)?);
    } else if config.cluster_url.scheme_str() == Some("http") && config.proxy_url.is_none() {
        // Otherwise kube reads all root certificates of the system, even without TLS.
        config.root_cert = Some(Vec::new());
    }
    config.auth_info = user;

    config.connect_timeout = Some(CONNECT_TIMEOUT);
    // Each request has its own time limit, and only this program repeats requests: kube would
    // repeat a refused eviction for minutes.
    config.write_timeout = None;
    config.default_retry = false;
    Ok(config)
}

fn parse_certificates(pem: &[u8]) -> Result<Vec<Vec<u8>>, Failure> {
    let unusable_ca_failure = |problem: &str| {
        Failure::usage(format!(
            "the certificate authority is not usable: {problem}"
        ))
    };

    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem)
        .map(|item| item.map(|certificate| certificate.to_vec()))
        .collect();
    let parsed = parsed.map_err(|problem| unusable_ca_failure(&problem.to_string()))?;

    if parsed.is_empty() {
        Err(unusable_ca_failure("there is no certificate in it"))
    } else {
        Ok(parsed)
    }
}
