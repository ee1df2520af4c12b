//! The pods and workloads behind the addresses of clients.

use std::collections::BTreeMap;

use super::Session;
use crate::client_access::ClientName;
use crate::cluster::replication_source::ip_in_dns_name;
use crate::fact::Why;

/// A pod from which clients may connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientPod {
    pub namespace: String,
    pub name: String,
    pub ips: Vec<String>,
    /// The pod's controller as kubectl names it, such as `deploy/web`, or else `pod/NAME`.
    pub workload: String,
    /// Whether the pod runs a backup program or mariadb-operator, which hold locks on purpose.
    pub is_maintenance: bool,
}

/// The known pods, by the addresses under which a server may list them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientDirectory {
    /// The namespace of the cluster. Workloads of other namespaces get theirs as a prefix.
    namespace: String,
    pods_by_address: BTreeMap<String, ClientPod>,
    /// Why pods could not be listed, so that some clients may be known only by their address.
    pub lookup_failure: Option<Why>,
}

impl ClientDirectory {
    #[must_use]
    pub fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            ..Self::default()
        }
    }

    pub fn add_pods(&mut self, pods: impl IntoIterator<Item = ClientPod>) {
        for pod in pods {
            let name = format!("{}.{}", pod.name, pod.namespace);
            for address in pod.ips.iter().cloned().chain([name]) {
                self.pods_by_address.insert(address, pod.clone());
            }
        }
    }

    #[must_use]
    pub fn pod_of(&self, session: &Session) -> Option<&ClientPod> {
        self.pod_at(session.address())
    }

    /// The workload at a host, or its pod if the workload is of no known kind.
    #[must_use]
    pub fn client_at(&self, host: &str) -> Option<ClientName> {
        let pod = self.pod_at(host)?;
        let parse = |name: &str| self.qualified_name(pod, name).parse().ok();
        parse(&pod.workload).or_else(|| parse(&format!("pod/{}", pod.name)))
    }

    /// The pod behind the host of a client. Unless `skip_name_resolve` is set, the server
    /// lists `10-0-0-7.SERVICE.NAMESPACE.svc…` or `POD.SERVICE.NAMESPACE.svc…` instead of an IP.
    #[must_use]
    pub fn pod_at(&self, host: &str) -> Option<&ClientPod> {
        let labels: Vec<&str> = host.split('.').collect();
        match (ip_of_host(host), labels.as_slice()) {
            (Some(ip), _) => self.pods_by_address.get(&ip),
            (None, [pod, _, namespace, "svc", ..]) => {
                self.pods_by_address.get(&format!("{pod}.{namespace}"))
            }
            (None, _) => None,
        }
    }

    /// The client of a session: `deploy/web`, `NAMESPACE/deploy/web` in another namespace, or else
    /// its address.
    #[must_use]
    pub fn client_of(&self, session: &Session) -> String {
        match self.pod_of(session) {
            Some(pod) => self.qualified_name(pod, &pod.workload),
            None => session.address().to_owned(),
        }
    }

    /// Whether `client` names the workload, the pod or the address of the session's client.
    #[must_use]
    pub fn is_session_of(&self, session: &Session, client: &str) -> bool {
        let names_pod = |pod: &ClientPod| {
            [pod.workload.clone(), format!("pod/{}", pod.name)]
                .iter()
                .any(|name| client == self.qualified_name(pod, name))
        };
        session.address() == client || self.pod_of(session).is_some_and(names_pod)
    }

    fn qualified_name(&self, pod: &ClientPod, name: &str) -> String {
        if pod.namespace == self.namespace {
            name.to_owned()
        } else {
            format!("{}/{name}", pod.namespace)
        }
    }
}

/// The IP address of a session's client, if its host is one or encodes one.
#[must_use]
pub fn ip_of(session: &Session) -> Option<String> {
    ip_of_host(session.address())
}

#[must_use]
pub fn ip_of_host(address: &str) -> Option<String> {
    let ip = address.parse().ok().or_else(|| ip_in_dns_name(address))?;
    (!ip.is_loopback()).then(|| ip.to_string())
}

/// The short name that kubectl has for a kind of workload, however the kind is written.
#[must_use]
pub fn short_kind(kind: &str) -> String {
    let kind = kind.to_lowercase();
    let short = match kind.as_str() {
        "deployment" | "deployments" => "deploy",
        "statefulset" | "statefulsets" => "sts",
        "daemonset" | "daemonsets" => "ds",
        "replicaset" | "replicasets" => "rs",
        "jobs" => "job",
        "po" | "pods" => "pod",
        other => other,
    };
    short.to_owned()
}
