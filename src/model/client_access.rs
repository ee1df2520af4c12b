//! What decides whether one application can connect: its settings, its route, and its account.

pub mod accounts;
pub mod ended_session;
pub mod logged;
pub mod settings;
pub mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod url;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde_json::Value;

use self::accounts::ServerAccess;
use self::settings::{ClientSettings, RunningValues};
use crate::fact::Fact;
use crate::kubernetes::target_name::is_valid_object_name;
use crate::names::Ordinal;
use crate::passwords::{Credential, ValueOrigin};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    Deployment,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
    Pod,
}

impl ClientKind {
    const ALL: [Self; 6] = [
        Self::Deployment,
        Self::StatefulSet,
        Self::DaemonSet,
        Self::Job,
        Self::CronJob,
        Self::Pod,
    ];

    /// The names that kubectl accepts. The first one is printed.
    const fn names(self) -> &'static [&'static str] {
        match self {
            Self::Deployment => &["deploy", "deployment", "deployments"],
            Self::StatefulSet => &["sts", "statefulset", "statefulsets"],
            Self::DaemonSet => &["ds", "daemonset", "daemonsets"],
            Self::Job => &["job", "jobs"],
            Self::CronJob => &["cronjob", "cj", "cronjobs"],
            Self::Pod => &["pod", "po", "pods"],
        }
    }

    /// The JSON pointer to the part of an object that has the `metadata` and `spec` of its pods.
    #[must_use]
    pub const fn template_pointer(self) -> &'static str {
        match self {
            Self::Pod => "",
            Self::CronJob => "/spec/jobTemplate/spec/template",
            _ => "/spec/template",
        }
    }
}

/// `[NAMESPACE/]KIND/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientName {
    pub namespace: Option<String>,
    pub kind: ClientKind,
    pub name: String,
}

impl ClientName {
    /// `KIND/NAME`, as kubectl takes it.
    #[must_use]
    pub fn path(&self) -> String {
        format!("{}/{}", self.kind.names()[0], self.name)
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{namespace}/{}", self.path()),
            None => f.write_str(&self.path()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write KIND/NAME or NAMESPACE/KIND/NAME, with deploy, sts, ds, job, cronjob or pod")]
pub struct InvalidClientName;

impl FromStr for ClientName {
    type Err = InvalidClientName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = Vec::from_iter(text.split('/'));
        let (namespace, kind, name) = match parts[..] {
            [kind, name] => (None, kind, name),
            [namespace, kind, name] => (Some(namespace.to_owned()), kind, name),
            _ => return Err(InvalidClientName),
        };
        if !is_valid_object_name(name) || !namespace.as_deref().is_none_or(is_valid_object_name) {
            return Err(InvalidClientName);
        }
        let kind = kind.split('.').next().unwrap_or(kind).to_ascii_lowercase();
        let kind = ClientKind::ALL
            .into_iter()
            .find(|it| it.names().contains(&kind.as_str()));
        Ok(Self {
            namespace,
            kind: kind.ok_or(InvalidClientName)?,
            name: name.to_owned(),
        })
    }
}

/// A pod of the client that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientInstance {
    pub name: String,
    /// `None` if it has none, or uses the node's network, where the server may see another one.
    pub address: Option<String>,
    /// By the name of each running container.
    pub containers: BTreeMap<String, Fact<RunningValues>>,
}

/// The objects of one namespace that decide where a connection leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceObjects {
    pub services: Fact<Vec<Value>>,
    pub pods: Fact<Vec<Value>>,
    pub policies: Fact<Vec<Value>>,
    /// The labels of the pod templates. They are read only if a Service selects no pod.
    pub template_labels: Fact<Vec<Value>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFacts {
    pub name: ClientName,
    pub namespace: String,
    /// The `metadata` and `spec` of its pods.
    pub template: Value,
    pub instances: Fact<Vec<ClientInstance>>,
    pub settings: Fact<ClientSettings>,
    pub client_objects: Arc<NamespaceObjects>,
    pub server_objects: Arc<NamespaceObjects>,
    pub servers: BTreeMap<Ordinal, Fact<ServerAccess>>,
    /// The credentials of the client's user that the cluster's own pods name.
    pub cluster_credentials: Vec<Credential>,
    /// The users for whom the cluster declares the client's password.
    pub users_of_password: Vec<String>,
    pub tried_password: Option<TriedPassword>,
    /// The `User` objects of mariadb-operator in the cluster's namespace, if they can be read.
    pub operator_users: Fact<Vec<Value>>,
    pub crash: Option<ClientCrash>,
}

/// A container of a client that has failed, and is not Ready again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCrash {
    pub pod: String,
    pub container: String,
    /// Such as `exit code 137 (OOMKilled)`.
    pub end: String,
    pub last_error: Option<String>,
}

/// Whether a `LabelSelector` of Kubernetes selects these labels.
#[must_use]
pub fn selects_labels(selector: &Value, labels: &Value) -> bool {
    let mut pairs = selector["matchLabels"].as_object().into_iter().flatten();
    let mut expressions = selector["matchExpressions"]
        .as_array()
        .into_iter()
        .flatten();
    pairs.all(|(key, value)| labels[key] == *value)
        && expressions.all(|expression| {
            let label = &labels[expression["key"].as_str().unwrap_or("")];
            let is_listed = expression["values"]
                .as_array()
                .is_some_and(|it| it.contains(label));
            match expression["operator"].as_str() {
                Some("In") => is_listed,
                Some("NotIn") => !is_listed,
                Some("Exists") => !label.is_null(),
                _ => label.is_null(),
            }
        })
}

#[must_use]
pub fn service_selects(service: &Value, labels: &Value) -> bool {
    let selector = service["spec"]["selector"].as_object();
    selector.is_some_and(|it| it.iter().all(|(key, value)| labels[key] == *value))
}

/// A login with the client's password, where the plugin has only that account and cannot read hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriedPassword {
    pub member: Ordinal,
    pub is_accepted: bool,
    /// Where the cluster declares a password of that account that the server accepts.
    pub working_origin: Option<ValueOrigin>,
}
