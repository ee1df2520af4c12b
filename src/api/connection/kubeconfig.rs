//! Selects the API server and the user, from kubeconfig files or the service account of this pod.
//! Flags override both.
//!
//! The loader of kube fails if a file of a `KUBECONFIG` list is missing, and reads the process
//! environment. So the entries are chosen here, by the rules of client-go's `clientcmd`, and passed
//! to kube as values.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use kube::config::{AuthInfo, Cluster, Context, Kubeconfig, KubeconfigError};

use model::failure::Failure;

use crate::process::windows::find_preferred_kubeconfig;

use super::flags::ConnectionFlags;

/// The selected kubeconfig entries, with the connection flags applied.
#[derive(Debug, Default)]
pub(super) struct ResolvedKubeconfig {
    pub cluster: Cluster,
    pub user: AuthInfo,
    /// The name of the user entry; empty if there is none.
    pub user_name: String,
    pub namespace: String,
}

/// Selects the cluster, user and namespace, and applies the flags to them. Sends no request.
///
/// # Errors
/// There is no usable entry, a file cannot be read, or flags contradict each other.
pub(super) fn resolve_kubeconfig(
    flags: &ConnectionFlags,
    env: &BTreeMap<String, String>,
    home: Option<&Path>,
    service_account: &Path,
) -> Result<ResolvedKubeconfig, Failure> {
    let kubeconfig = load_kubeconfig(flags, env, home)?;
    let mut access = match select_entries(&kubeconfig, flags)? {
        Some(access) => access,
        None if flags.server.is_some() => ResolvedKubeconfig::default(),
        None => in_cluster_config(env, service_account).ok_or_else(no_api_server_failure)?,
    };

    apply_flags_to_cluster(&mut access.cluster, flags)?;
    apply_flags_to_user(&mut access.user, flags)?;
    if let Some(namespace) = &flags.namespace {
        access.namespace.clone_from(namespace);
    }
    if access.namespace.is_empty() {
        "default".clone_into(&mut access.namespace);
    }

    Ok(access)
}

fn no_api_server_failure() -> Failure {
    Failure::usage("no API server is named: there is no kubeconfig, and this is not a pod of a cluster")
        .with_hint("give --kubeconfig or set KUBECONFIG; `kubectl config current-context` shows what kubectl uses")
}

/// Loads the file of `--kubeconfig`, or else merges all existing files of `KUBECONFIG`, or else
/// loads `~/.kube/config`.
pub(crate) fn load_kubeconfig(
    flags: &ConnectionFlags,
    env: &BTreeMap<String, String>,
    home: Option<&Path>,
) -> Result<Kubeconfig, Failure> {
    if let Some(path) = &flags.kubeconfig {
        return read_kubeconfig(path)?.ok_or_else(|| {
            Failure::usage(format!("the kubeconfig {} does not exist", path.display()))
                .with_hint("see --kubeconfig")
        });
    }

    let mut merged = Kubeconfig::default();
    for path in &kubeconfig_paths(flags, env, home) {
        // A file that does not exist is skipped, as kubectl does.
        let Some(next) = read_kubeconfig(path)? else {
            continue;
        };
        merged = merged.merge(next).map_err(|problem| {
            Failure::usage(format!(
                "the kubeconfig {} conflicts with an earlier one: {problem}",
                path.display()
            ))
        })?;
    }

    Ok(merged)
}

/// The files that may hold kubeconfig entries. The first one that has an entry counts.
pub(super) fn kubeconfig_paths(
    flags: &ConnectionFlags,
    env: &BTreeMap<String, String>,
    home: Option<&Path>,
) -> Vec<PathBuf> {
    if let Some(path) = &flags.kubeconfig {
        return vec![path.clone()];
    }

    let listed = env.get("KUBECONFIG").map_or("", String::as_str);
    let mut paths: Vec<PathBuf> = std::env::split_paths(listed)
        .filter(|path| !path.as_os_str().is_empty())
        .collect();
    if cfg!(windows) && paths.is_empty() {
        paths.extend(find_preferred_kubeconfig(env));
    }
    if paths.is_empty()
        && let Some(home) = home
    {
        paths.push(home.join(".kube").join("config"));
    }
    paths
}

fn read_kubeconfig(path: &Path) -> Result<Option<Kubeconfig>, Failure> {
    match Kubeconfig::read_from(path) {
        Ok(mut kubeconfig) => {
            // An empty name counts as none: the next file of the list may have one.
            kubeconfig.current_context = kubeconfig.current_context.filter(|name| !name.is_empty());
            Ok(Some(kubeconfig))
        }
        Err(KubeconfigError::ReadConfig(problem, _))
            if problem.kind() == std::io::ErrorKind::NotFound =>
        {
            Ok(None)
        }
        Err(KubeconfigError::ReadConfig(problem, _)) => Err(Failure::usage(format!(
            "the kubeconfig {} cannot be read: {problem}",
            path.display()
        ))),
        Err(problem) => Err(Failure::usage(format!(
            "the kubeconfig {} is not valid: {}",
            path.display(),
            first_error_line(&problem)
        ))),
    }
}

/// The first line of a kubeconfig error. A YAML error also quotes lines of the file, which may
/// contain credentials.
fn first_error_line(problem: &KubeconfigError) -> String {
    problem
        .to_string()
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Selects the entries that the flags or the current context name; `None` if there are none.
fn select_entries(
    kubeconfig: &Kubeconfig,
    flags: &ConnectionFlags,
) -> Result<Option<ResolvedKubeconfig>, Failure> {
    let context = match flags
        .context
        .as_ref()
        .or(kubeconfig.current_context.as_ref())
    {
        Some(name) => find_entry(
            "context",
            name,
            kubeconfig
                .contexts
                .iter()
                .map(|entry| (&entry.name, &entry.context)),
        )?,
        None if flags.cluster.is_none() && flags.user.is_none() => {
            return select_without_context(kubeconfig, flags);
        }
        None => Context::default(),
    };

    let cluster = match flags.cluster.as_ref().unwrap_or(&context.cluster) {
        // With an address on the command line, no entry is required.
        name if name.is_empty() && flags.server.is_some() => Cluster::default(),
        name => find_entry(
            "cluster",
            name,
            kubeconfig
                .clusters
                .iter()
                .map(|entry| (&entry.name, &entry.cluster)),
        )?,
    };

    let user_name = flags.user.clone().or(context.user).unwrap_or_default();
    let user = match user_name.as_str() {
        "" => AuthInfo::default(),
        name => find_entry(
            "user",
            name,
            kubeconfig
                .auth_infos
                .iter()
                .map(|entry| (&entry.name, &entry.auth_info)),
        )?,
    };

    Ok(Some(ResolvedKubeconfig {
        cluster,
        user,
        user_name,
        namespace: context.namespace.unwrap_or_default(),
    }))
}

fn select_without_context(
    kubeconfig: &Kubeconfig,
    flags: &ConnectionFlags,
) -> Result<Option<ResolvedKubeconfig>, Failure> {
    if kubeconfig.contexts.is_empty() || flags.server.is_some() {
        return Ok(None);
    }

    let names = kubeconfig.contexts.iter().map(|entry| entry.name.as_str());
    Err(Failure::usage("the kubeconfig has no current context")
        .with_hint(format!("give --context: {}", join_names(names))))
}

fn find_entry<'a, T: Clone + Default + 'a>(
    kind: &str,
    name: &str,
    entries: impl Iterator<Item = (&'a String, &'a Option<T>)> + Clone,
) -> Result<T, Failure> {
    match entries.clone().find(|(entry, _)| *entry == name) {
        Some((_, value)) => Ok(value.clone().unwrap_or_default()),
        None => Err(
            Failure::usage(format!("the kubeconfig has no {kind} {name:?}")).with_hint(format!(
                "it has: {}",
                join_names(entries.map(|(entry, _)| entry.as_str()))
            )),
        ),
    }
}

fn join_names<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(", ")
    }
}

/// Builds the connection settings from the pod's service account. Returns `None` if this program
/// does not run in a pod.
fn in_cluster_config(
    env: &BTreeMap<String, String>,
    service_account: &Path,
) -> Option<ResolvedKubeconfig> {
    let variable = |name: &str| env.get(name).filter(|value| !value.is_empty());
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let port = variable("KUBERNETES_SERVICE_PORT")?;
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.clone()
    };

    let file = |name: &str| service_account.join(name);
    if !file("token").exists() {
        return None;
    }

    let namespace = variable("POD_NAMESPACE")
        .cloned()
        .or_else(|| std::fs::read_to_string(file("namespace")).ok());
    Some(ResolvedKubeconfig {
        cluster: Cluster {
            server: Some(format!("https://{host}:{port}")),
            certificate_authority: Some(file("ca.crt").to_string_lossy().into_owned()),
            ..Cluster::default()
        },
        user: AuthInfo {
            token_file: Some(file("token").to_string_lossy().into_owned()),
            ..AuthInfo::default()
        },
        user_name: String::new(),
        namespace: namespace.unwrap_or_default().trim().to_owned(),
    })
}

fn apply_flags_to_cluster(cluster: &mut Cluster, flags: &ConnectionFlags) -> Result<(), Failure> {
    let is_insecure = flags.insecure_skip_tls_verify.unwrap_or(false);
    if is_insecure && flags.certificate_authority.is_some() {
        return Err(Failure::usage(
            "--certificate-authority and --insecure-skip-tls-verify exclude each other",
        ));
    }

    if let Some(server) = &flags.server {
        cluster.server = Some(server.clone());
        // The TLS server name belongs to the address that is being replaced.
        cluster.tls_server_name = None;
    }
    if let Some(name) = &flags.tls_server_name {
        cluster.tls_server_name = Some(name.clone());
    }

    if is_insecure || flags.certificate_authority.is_some() {
        cluster.certificate_authority_data = None;
        cluster.certificate_authority = flags.certificate_authority.as_deref().map(path_to_string);
        cluster.insecure_skip_tls_verify = Some(is_insecure);
    } else if flags.insecure_skip_tls_verify.is_some() {
        cluster.insecure_skip_tls_verify = flags.insecure_skip_tls_verify;
    }

    match &cluster.server {
        Some(server) if !server.is_empty() => Ok(()),
        _ => Err(no_api_server_failure()),
    }
}

fn apply_flags_to_user(user: &mut AuthInfo, flags: &ConnectionFlags) -> Result<(), Failure> {
    if flags.token.is_some() || flags.client_certificate.is_some() || flags.client_key.is_some() {
        // Credentials on the command line replace those of the entry: otherwise kube would prefer
        // its password or plugin to the token, and the API server its certificate.
        *user = AuthInfo {
            impersonate: user.impersonate.take(),
            impersonate_uid: user.impersonate_uid.take(),
            impersonate_groups: user.impersonate_groups.take(),
            impersonate_user_extra: user.impersonate_user_extra.take(),
            token: flags.token.clone().map(Into::into),
            client_certificate: flags.client_certificate.as_deref().map(path_to_string),
            client_key: flags.client_key.as_deref().map(path_to_string),
            ..AuthInfo::default()
        };
    }

    if flags.client_certificate.is_some() != flags.client_key.is_some() {
        return Err(Failure::usage(
            "--client-certificate and --client-key must be used together",
        ));
    }

    if flags.as_user.is_some() {
        user.impersonate.clone_from(&flags.as_user);
    }
    if flags.as_uid.is_some() {
        user.impersonate_uid.clone_from(&flags.as_uid);
    }
    if !flags.as_groups.is_empty() {
        user.impersonate_groups = Some(flags.as_groups.clone());
    }

    let has_user = user
        .impersonate
        .as_ref()
        .is_some_and(|name| !name.is_empty());
    let has_groups = user
        .impersonate_groups
        .as_ref()
        .is_some_and(|groups| !groups.is_empty());
    if !has_user
        && (user.impersonate_uid.is_some() || has_groups || user.impersonate_user_extra.is_some())
    {
        return Err(
            Failure::usage("impersonation of a group, UID or extra requires a user")
                .with_hint("add --as USER"),
        );
    }

    Ok(())
}

fn path_to_string(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests;
