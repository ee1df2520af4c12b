//! etcd, API server, controller-manager, scheduler and the provisioner of volumes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use crate::command::{new_command, run_checked};
use crate::layout::{API_ADDRESS, API_PORT, Layout, SERVICE_CIDR};
use crate::service::{Service, ServiceLocation, ServiceSpec};

const ETCD_CLIENT_URL: &str = "http://127.0.0.1:2379";
const ETCD_PEER_URL: &str = "http://127.0.0.1:2380";

/// The audit policy: each request is recorded once, without its body, which may hold secrets.
const AUDIT_POLICY: &str = r#"{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [{"level": "Metadata"}]}
"#;

/// The components of the control plane, in the order in which they start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlPlaneComponent {
    Etcd,
    ApiServer,
    ControllerManager,
    Scheduler,
    Provisioner,
}

impl ControlPlaneComponent {
    pub const ALL: [Self; 5] = [
        Self::Etcd,
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Provisioner,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Provisioner => "provisioner",
        }
    }
}

/// A handle to one control plane component of a bed.
#[derive(Debug, Clone)]
pub struct ControlPlaneHandle {
    layout: Layout,
    component: ControlPlaneComponent,
    /// Only etcd and the API server run: no controller creates the service accounts that the API
    /// server would require for every pod.
    api_only: bool,
}

impl ControlPlaneHandle {
    pub(crate) const fn new(
        layout: Layout,
        component: ControlPlaneComponent,
        api_only: bool,
    ) -> Self {
        Self {
            layout,
            component,
            api_only,
        }
    }

    pub(crate) fn service(&self) -> Service {
        Service::new(
            self.component.name(),
            &self.layout.run_dir(),
            &self.layout.log_dir(),
        )
    }

    /// Starts the component if it is not running, and waits until it responds.
    ///
    /// # Errors
    /// If it exits or does not respond within two minutes.
    pub fn start(&self) -> Result<()> {
        self.launch()?;
        self.wait_ready()
    }

    /// Starts the component if it is not running, without waiting for it.
    pub(crate) fn launch(&self) -> Result<()> {
        let program = self.program()?;
        self.service().start(&program)
    }

    /// Waits until the component responds. One without clients is ready as soon as it runs.
    pub(crate) fn wait_ready(&self) -> Result<()> {
        self.service()
            .wait_ready(Duration::from_secs(120), || self.is_ready())
    }

    fn is_ready(&self) -> bool {
        let url = match self.component {
            ControlPlaneComponent::Etcd => return is_listening(&self.layout, 2379),
            ControlPlaneComponent::ApiServer => "/readyz",
            _ => return true,
        };
        // Starting kubectl costs more than a refused connection.
        is_listening(&self.layout, API_PORT)
            && run_checked(
                admin_kubectl(&self.layout, &["get", "--raw", url]).env_remove("KUBECONFIG"),
            )
            .is_ok()
    }

    /// Kills the component at once, as a crash would.
    ///
    /// # Errors
    /// If the process does not end.
    pub fn kill(&self) -> Result<()> {
        self.service().kill()
    }

    #[must_use]
    pub fn is_running(&self) -> bool {
        self.service().process().is_some()
    }

    fn program(&self) -> Result<ServiceSpec> {
        let mut command_line = match self.component {
            ControlPlaneComponent::Etcd => self.etcd_command_line(),
            ControlPlaneComponent::ApiServer => self.api_server_command_line(),
            ControlPlaneComponent::ControllerManager => self.controller_manager_command_line(),
            ControlPlaneComponent::Scheduler => {
                self.client_command_line("kube-scheduler", "scheduler")
            }
            ControlPlaneComponent::Provisioner => vec![
                self.bin_path("bed"),
                String::from("provisioner"),
                format!("--name={}", self.layout.name()),
            ],
        };

        let mut configuration = Vec::new();
        if self.component == ControlPlaneComponent::ApiServer {
            let policy = self.layout.root().join("audit-policy.json");
            fs::write(&policy, AUDIT_POLICY)?;
            command_line.push(format!("--audit-policy-file={}", policy.display()));
            configuration.push(String::from(AUDIT_POLICY));
        }

        // A different build of the program counts as a different configuration.
        configuration.push(build_fingerprint(Path::new(&command_line[0])));
        Ok(ServiceSpec {
            location: ServiceLocation::Network(self.layout.netns_path()),
            command_line,
            configuration,
        })
    }

    fn etcd_command_line(&self) -> Vec<String> {
        let data = self.layout.root().join("etcd");
        let quota = 1_u64 << 30;
        vec![
            String::from("etcd"),
            String::from("--name=bed"),
            format!("--data-dir={}", data.display()),
            // The data of a bed is not worth waiting for the disk.
            String::from("--unsafe-no-fsync"),
            String::from("--log-level=warn"),
            format!("--listen-client-urls={ETCD_CLIENT_URL}"),
            format!("--advertise-client-urls={ETCD_CLIENT_URL}"),
            format!("--listen-peer-urls={ETCD_PEER_URL}"),
            format!("--initial-advertise-peer-urls={ETCD_PEER_URL}"),
            format!("--initial-cluster=bed={ETCD_PEER_URL}"),
            format!("--quota-backend-bytes={quota}"),
            String::from("--auto-compaction-mode=periodic"),
            String::from("--auto-compaction-retention=30m"),
        ]
    }

    fn api_server_command_line(&self) -> Vec<String> {
        let mut words = vec![
            self.bin_path("kube-apiserver"),
            String::from("--v=1"),
            format!("--etcd-servers={ETCD_CLIENT_URL}"),
            format!("--service-cluster-ip-range={SERVICE_CIDR}"),
            String::from("--bind-address=0.0.0.0"),
            format!("--secure-port={API_PORT}"),
            format!("--advertise-address={API_ADDRESS}"),
            String::from("--allow-privileged"),
            String::from("--authorization-mode=Node,RBAC"),
            String::from("--enable-admission-plugins=NodeRestriction"),
            format!("--client-ca-file={}", self.pki_path("ca.crt")),
            format!("--tls-cert-file={}", self.pki_path("apiserver.crt")),
            format!("--tls-private-key-file={}", self.pki_path("apiserver.key")),
            format!(
                "--kubelet-certificate-authority={}",
                self.pki_path("ca.crt")
            ),
            format!(
                "--kubelet-client-certificate={}",
                self.pki_path("kubelet-client.crt")
            ),
            format!(
                "--kubelet-client-key={}",
                self.pki_path("kubelet-client.key")
            ),
            String::from("--kubelet-preferred-address-types=InternalIP"),
            String::from("--service-account-issuer=https://kubernetes.default.svc.cluster.local"),
            format!(
                "--service-account-key-file={}",
                self.pki_path("service-accounts.pub")
            ),
            format!(
                "--service-account-signing-key-file={}",
                self.pki_path("service-accounts.key")
            ),
            // Webhooks are called at the pod's address, by the bed's routes: there is no kube-proxy
            // here.
            String::from("--enable-aggregator-routing=true"),
            String::from("--profiling=false"),
            // Tests do not want to wait five minutes for a dead node's pods.
            String::from("--default-not-ready-toleration-seconds=30"),
            String::from("--default-unreachable-toleration-seconds=30"),
            format!(
                "--audit-log-path={}",
                self.layout.log_dir().join("audit.log").display()
            ),
            String::from("--audit-log-maxsize=200"),
            String::from("--audit-log-maxbackup=4"),
        ];

        if self.api_only {
            words.push(String::from("--disable-admission-plugins=ServiceAccount"));
        }
        words
    }

    fn controller_manager_command_line(&self) -> Vec<String> {
        let mut words = self.client_command_line("kube-controller-manager", "controller-manager");
        words.extend([
            String::from("--use-service-account-credentials"),
            format!("--root-ca-file={}", self.pki_path("ca.crt")),
            format!(
                "--service-account-private-key-file={}",
                self.pki_path("service-accounts.key")
            ),
            format!("--cluster-signing-cert-file={}", self.pki_path("ca.crt")),
            format!("--cluster-signing-key-file={}", self.pki_path("ca.key")),
            String::from("--allocate-node-cidrs=false"),
            // A dead node is known after about 21 s.
            String::from("--node-monitor-period=2s"),
            String::from("--node-monitor-grace-period=20s"),
            String::from("--attach-detach-reconcile-sync-period=10s"),
        ]);
        words
    }

    fn client_command_line(&self, program: &str, user: &str) -> Vec<String> {
        let conf = self.pki_path(&format!("{user}.conf"));
        vec![
            self.bin_path(program),
            String::from("--v=1"),
            format!("--kubeconfig={conf}"),
            format!("--authentication-kubeconfig={conf}"),
            format!("--authorization-kubeconfig={conf}"),
            String::from("--bind-address=127.0.0.1"),
            String::from("--leader-elect=false"),
            String::from("--profiling=false"),
        ]
    }

    fn bin_path(&self, program: &str) -> String {
        self.layout.bin_dir().join(program).display().to_string()
    }

    fn pki_path(&self, file: &str) -> String {
        self.layout.pki_dir().join(file).display().to_string()
    }
}

/// Builds a `kubectl` command that runs as the bed's administrator inside the bed's network.
pub(crate) fn admin_kubectl(bed: &Layout, args: &[&str]) -> std::process::Command {
    let netns_flag = format!("--net={}", bed.netns_path().display());
    let mut kubectl = new_command(&["nsenter", &netns_flag]);
    kubectl
        .arg(bed.bin_dir().join("kubectl"))
        .arg("--kubeconfig")
        .arg(crate::pki::admin_kubeconfig_path(bed))
        .args(args);
    // kubectl starts with less CPU time without garbage collection; the memory limit is for
    // long-running watches.
    kubectl.envs([("GOGC", "off"), ("GOMEMLIMIT", "256MiB")]);
    kubectl
}

/// Identifies a build of a program by its path, size and modification time.
pub(crate) fn build_fingerprint(program: &Path) -> String {
    use std::os::unix::fs::MetadataExt;
    fs::metadata(program).map_or_else(
        |_| String::new(),
        |metadata| {
            format!(
                "{} {} {}",
                program.display(),
                metadata.size(),
                metadata.mtime()
            )
        },
    )
}

/// Whether a process listens on `port` in the bed's network, according to /proc/net/tcp and tcp6 of
/// that namespace.
fn is_listening(bed: &Layout, port: u16) -> bool {
    let netns_flag = format!("--net={}", bed.netns_path().display());
    let Ok(table) = run_checked(&mut new_command(&[
        "nsenter",
        &netns_flag,
        "cat",
        "/proc/net/tcp",
        "/proc/net/tcp6",
    ])) else {
        return false;
    };

    let port_suffix = format!(":{port:04X}");
    table.lines().any(|line| {
        let mut fields = line.split_whitespace().skip(1);
        fields
            .next()
            .is_some_and(|local| local.ends_with(&port_suffix))
            && fields.nth(1) == Some("0A")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command_line_of(part: ControlPlaneComponent, api_only: bool) -> Vec<String> {
        let bed = Layout::new("bed").unwrap();
        let part = ControlPlaneHandle::new(bed, part, api_only);
        match part.component {
            ControlPlaneComponent::Etcd => part.etcd_command_line(),
            ControlPlaneComponent::ApiServer => part.api_server_command_line(),
            _ => part.controller_manager_command_line(),
        }
    }

    #[test]
    fn nothing_but_the_api_server_listens_outside_its_own_host() {
        let all = [
            command_line_of(ControlPlaneComponent::Etcd, false),
            command_line_of(ControlPlaneComponent::ControllerManager, false),
        ]
        .concat();
        for word in all
            .iter()
            .filter(|word| word.contains("listen") || word.contains("bind"))
        {
            assert!(word.contains("127.0.0.1"), "{word}");
        }
        let api = command_line_of(ControlPlaneComponent::ApiServer, false);
        assert!(api.contains(&String::from("--bind-address=0.0.0.0")));
    }

    #[test]
    fn without_controllers_pods_need_no_service_account() {
        let admission = String::from("--disable-admission-plugins=ServiceAccount");
        assert!(command_line_of(ControlPlaneComponent::ApiServer, true).contains(&admission));
        assert!(!command_line_of(ControlPlaneComponent::ApiServer, false).contains(&admission));
    }
}
