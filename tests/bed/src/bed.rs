//! The test bed: bringing it up and down, and handles to its components.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::cache::{Cache, digest};
use crate::command::{new_command, run_checked, run_with_input};
use crate::control_plane::{ControlPlaneComponent, ControlPlaneHandle, admin_kubectl};
use crate::images::ServerImages;
use crate::layout::{Layout, MAX_NODES, STATE_DIR};
use crate::node::{Node, NodeService, install_program};
use crate::process::{read_record, remove_file_if_exists, wait_until, write_record};
use crate::progress::{ProgressReporter, ProgressStep};
use crate::status::BedStatus;
use crate::template::{NodeImages, build_containerd_template};
use crate::testing::faults::FaultInjector;
use crate::testing::ledger::FaultLedger;
use crate::{cgroup, components, host, images, logs, network, operator, pki};

/// Storage classes and DNS.
const BASE_MANIFEST: &str = include_str!("base.yaml");

const USUAL_UP_DURATION: Duration = Duration::from_secs(15);

/// How a bed is to be brought up.
#[derive(Debug, Clone)]
pub struct UpOptions {
    /// Number of nodes, from 1 to [`MAX_NODES`].
    pub nodes: u32,
    /// Start only etcd and the API server.
    pub api_only: bool,
    /// Also install mariadb-operator. Once installed, it stays in the bed.
    pub with_operator: bool,
    pub server_images: ServerImages,
    pub progress: ProgressReporter,
}

impl Default for UpOptions {
    fn default() -> Self {
        Self {
            nodes: 3,
            api_only: false,
            with_operator: false,
            server_images: ServerImages::All,
            progress: ProgressReporter::new(),
        }
    }
}

/// The topology that was last requested for a bed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BedTopology {
    pub nodes: u32,
    pub api_only: bool,
}

/// A test bed on this machine, whether running or not.
#[derive(Debug, Clone)]
pub struct Bed {
    layout: Layout,
}

impl Bed {
    /// Returns a handle to the bed of this name without starting anything.
    ///
    /// # Errors
    /// If the name is not a valid bed name.
    pub fn open(name: &str) -> Result<Self> {
        Ok(Self {
            layout: Layout::new(name)?,
        })
    }

    #[must_use]
    pub const fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The administrator's kubeconfig. Its server can be reached inside the bed's network only.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        pki::admin_kubeconfig_path(&self.layout)
    }

    /// `kubectl` with `args`, as administrator, inside the bed's network.
    #[must_use]
    pub fn kubectl(&self, args: &[&str]) -> Command {
        admin_kubectl(&self.layout, args)
    }

    /// Builds a command that runs `words` inside the bed's network namespace.
    #[must_use]
    pub fn command<S: AsRef<str>>(&self, words: &[S]) -> Command {
        let netns_flag = format!("--net={}", self.layout.netns_path().display());
        let mut nsenter = new_command(&["nsenter", &netns_flag, "--"]);
        nsenter.args(words.iter().map(AsRef::as_ref));
        nsenter
    }

    /// Moves the calling thread into the bed's network, with all threads and processes that it
    /// starts afterwards. Call it before a runtime is started.
    ///
    /// # Errors
    /// If the bed is not up.
    pub fn enter_network(&self) -> Result<()> {
        network::enter_namespace(&self.layout.netns_path())
    }

    /// Moves the calling thread into the network namespace of a node, where kube-proxy translates
    /// the addresses of Services.
    ///
    /// # Errors
    /// If the node is not up.
    pub fn enter_node_network(&self, number: u32) -> Result<()> {
        network::enter_namespace(&self.layout.node(number)?.netns_path())
    }

    #[must_use]
    pub fn api_server(&self) -> ControlPlaneHandle {
        self.component(ControlPlaneComponent::ApiServer)
    }

    #[must_use]
    pub fn component(&self, part: ControlPlaneComponent) -> ControlPlaneHandle {
        let api_only = self.topology().is_some_and(|shape| shape.api_only);
        ControlPlaneHandle::new(self.layout.clone(), part, api_only)
    }

    /// Returns the node with this number, counted from 1.
    ///
    /// # Errors
    /// If the number is not between 1 and [`MAX_NODES`].
    pub fn node(&self, number: u32) -> Result<Node> {
        let node_count = self.topology().map_or(number, |shape| shape.nodes);
        Ok(Node::new(self.layout.node(number)?, node_count))
    }

    /// The node that Kubernetes calls `name`.
    ///
    /// # Errors
    /// If the bed was not asked to have such a node.
    pub fn node_named(&self, name: &str) -> Result<Node> {
        let found = self.nodes().into_iter().find(|node| node.name() == name);
        found.with_context(|| {
            let names: Vec<String> = self.nodes().iter().map(Node::name).collect();
            let known_nodes = if names.is_empty() {
                String::from("it has none")
            } else {
                format!("it has {}", names.join(", "))
            };
            format!(
                "The bed {} has no node {name:?}; {known_nodes}.",
                self.layout.name()
            )
        })
    }

    /// The nodes of the topology that was last requested.
    #[must_use]
    pub fn nodes(&self) -> Vec<Node> {
        let topology = self.topology().filter(|topology| !topology.api_only);
        let numbers = 1..=topology.map_or(0, |shape| shape.nodes);
        numbers
            .filter_map(|number| self.node(number).ok())
            .collect()
    }

    /// Reports which components of the bed are running.
    #[must_use]
    pub fn status(&self) -> BedStatus {
        BedStatus::from_bed(self)
    }

    /// Copies the logs of every component and pod, and what the API server knows, into `folder`.
    ///
    /// # Errors
    /// If `folder` cannot be written.
    pub fn copy_logs_to(&self, folder: &Path) -> Result<()> {
        logs::copy_logs(self, folder)
    }

    /// Brings the bed up as `options` request. Components that already run with the right
    /// configuration are left alone; the others are started or restarted. State from an earlier run
    /// is kept.
    ///
    /// # Errors
    /// A one-sentence description of what is missing or does not work.
    pub fn up(&self, options: &UpOptions) -> Result<()> {
        let progress = &options.progress;
        self.layout.node(options.nodes)?;
        let (kubernetes, images) = build_binaries_and_images(options)?;

        let _lock = lock_state_dir()?;
        let topology = BedTopology {
            nodes: options.nodes,
            api_only: options.api_only,
        };
        let activity = format!("starting Kubernetes ({})", self.layout.name());
        progress
            .run_step(activity, Some(USUAL_UP_DURATION), |step| {
                self.prepare_state(&kubernetes, topology)?;
                network::create_bed_network(&self.layout)?;
                self.start_components(images.as_ref(), progress, step)
            })
            .inspect_err(|_| {
                progress.print_line("Try it again; if that does not help, `cargo bed down --purge` throws the state of the bed away.");
            })?;

        // Undo the faults that a killed test left behind. A running test undoes its own.
        if let Some(_claim) = FaultLedger::at(self.layout.root()).try_lock()? {
            FaultInjector::new(self).undo_all()?;
        }

        // Nodes whose images were replaced have lost the operator's image.
        let needs_operator =
            options.with_operator || (!options.api_only && operator::was_installed(self));
        if needs_operator {
            operator::install_operator(self, progress)
        } else {
            Ok(())
        }
    }

    fn prepare_state(&self, kubernetes: &Path, topology: BedTopology) -> Result<()> {
        let layout = &self.layout;
        for folder in [layout.bin_dir(), layout.log_dir(), layout.run_dir()] {
            fs::create_dir_all(folder)?;
        }
        fs::set_permissions(layout.root(), fs::Permissions::from_mode(0o700))?;

        for program in components::KUBERNETES_PROGRAMS {
            install_program(&kubernetes.join(program), &layout.bin_dir().join(program))?;
        }
        install_bed_binary(&layout.bin_dir().join("bed"))?;

        write_record(&self.topology_file(), &topology)?;
        pki::ensure_bed_certificates(layout)?;
        host::raise_limits(layout)
    }

    fn start_components(
        &self,
        images: Option<&NodeImages>,
        progress: &ProgressReporter,
        step: &ProgressStep,
    ) -> Result<()> {
        step.set_detail("etcd and API server");
        if let Err(cause) = self.component(ControlPlaneComponent::Etcd).start() {
            progress.print_line(&format!(
                "The state that the bed kept is of no use, so it begins anew: {cause:#}"
            ));
            self.reset_state()?;
            self.component(ControlPlaneComponent::Etcd).start()?;
        }

        self.api_server().launch()?;
        self.stop_surplus()?;
        std::thread::scope(|scope| {
            let boots: Vec<_> = self
                .nodes()
                .into_iter()
                .map(|node| {
                    scope.spawn(move || node.bring_up(images).map(|is_new| is_new.then_some(node)))
                })
                .collect();

            self.api_server().wait_ready()?;
            if boots.is_empty() {
                return Ok(());
            }

            for part in [
                ControlPlaneComponent::ControllerManager,
                ControlPlaneComponent::Scheduler,
                ControlPlaneComponent::Provisioner,
            ] {
                self.component(part).start()?;
            }
            self.apply_base_manifest()?;

            step.set_detail("nodes");
            let mut started = Vec::new();
            for boot in boots {
                let node = boot
                    .join()
                    .map_err(|_| anyhow::anyhow!("A node's start panicked."))??;
                started.extend(node);
            }
            self.wait_for_nodes(&started)?;

            step.set_detail("DNS");
            self.wait_for_dns()
        })
    }

    /// Stops the nodes and components that an earlier topology had and the current one does not.
    fn stop_surplus(&self) -> Result<()> {
        let node_count = u32::try_from(self.nodes().len())?;
        for number in node_count + 1..=MAX_NODES {
            let node = self.node(number)?;
            if node.layout().root().exists() {
                node.power_off()?;
                fs::remove_dir_all(node.layout().root())?;
                if node_count > 0 {
                    self.api_server().wait_ready()?;
                    run_checked(&mut self.kubectl(&[
                        "delete",
                        "node",
                        &node.name(),
                        "--ignore-not-found",
                    ]))?;
                }
            }
        }

        if node_count == 0 {
            for part in [
                ControlPlaneComponent::Provisioner,
                ControlPlaneComponent::Scheduler,
                ControlPlaneComponent::ControllerManager,
            ] {
                self.component(part).kill()?;
            }
        }
        Ok(())
    }

    fn apply_base_manifest(&self) -> Result<()> {
        let record = self.layout.root().join("base");
        let wanted_digest = digest([BASE_MANIFEST]);
        if fs::read_to_string(&record).is_ok_and(|applied| applied == wanted_digest) {
            return Ok(());
        }
        run_with_input(&mut self.kubectl(&["apply", "--filename=-"]), BASE_MANIFEST)
            .context("Storage classes and DNS cannot be set up")?;
        Ok(fs::write(record, wanted_digest)?)
    }

    /// Waits until every node is Ready. The API server still holds the status from an earlier run,
    /// so the newly `started` nodes must first renew their leases.
    fn wait_for_nodes(&self, started: &[Node]) -> Result<()> {
        let lease_renew_time = |node: &Node| {
            let lease_name = format!("lease/{}", node.name());
            let flags = [
                "--namespace=kube-node-lease",
                "--output=jsonpath={.spec.renewTime}",
            ];
            run_checked(self.kubectl(&["get", &lease_name]).args(flags)).unwrap_or_default()
        };

        let before: Vec<String> = started.iter().map(&lease_renew_time).collect();
        for (node, before) in started.iter().zip(before) {
            let renewed = wait_until(Duration::from_secs(60), || lease_renew_time(node) != before);
            if !renewed {
                bail!(
                    "The kubelet of node {} does not report to the API server; its log is {}.",
                    node.name(),
                    node.service(NodeService::Kubelet).log_path.display()
                );
            }
        }

        let names: Vec<String> = self.nodes().iter().map(Node::name).collect();
        let mut wait = self.kubectl(&["wait", "--for=condition=Ready", "--timeout=120s", "node"]);
        run_checked(wait.args(&names)).with_context(|| {
            let log = self.layout.root().join("nodes");
            format!(
                "Not every node is ready; their logs are in {}.",
                log.display()
            )
        })?;
        Ok(())
    }

    /// Waits until every node can resolve a name through the cluster's DNS Service.
    fn wait_for_dns(&self) -> Result<()> {
        let resolves = |node: &Node| {
            let netns_flag = format!("--net={}", node.layout().netns_path().display());
            let mut query = new_command(&["nsenter", &netns_flag]);
            query
                .arg(self.layout.bin_dir().join("bed"))
                .args(["resolve", "kubernetes.default.svc.cluster.local"]);
            run_checked(&mut query).is_ok()
        };

        for node in self.nodes() {
            if !wait_until(Duration::from_secs(90), || resolves(&node)) {
                bail!(
                    "The cluster's DNS does not respond on node {}; look at `kubectl -n kube-system get pods` in `cargo bed shell`.",
                    node.name()
                );
            }
        }
        Ok(())
    }

    /// Takes the bed down from any state, leaving no process, mount, namespace, cgroup or host
    /// setting behind. Its stored state is kept for the next `up`, unless `purge` is set.
    ///
    /// # Errors
    /// If something cannot be removed.
    pub fn down(&self, purge: bool) -> Result<()> {
        host::require_root()?;
        if !Path::new(STATE_DIR).exists() {
            return Ok(());
        }

        let lock = lock_state_dir()?;
        self.power_off_all()?;
        operator::archive_store(self).kill()?;
        for part in ControlPlaneComponent::ALL.into_iter().rev() {
            self.component(part).kill()?;
        }

        // All injected faults are gone with the nodes and components that they affected.
        FaultLedger::at(self.layout.root()).clear()?;
        network::remove_bed_network(&self.layout)?;
        cgroup::remove_group(&self.layout.cgroup())?;
        cgroup::remove_if_empty(self.layout.cgroup().parent());
        host::restore_limits(&self.layout)?;

        if purge && self.layout.root().exists() {
            fs::remove_dir_all(self.layout.root())?;
        }
        // The folder stays if it holds another bed.
        let _ = fs::remove_dir(STATE_DIR);
        drop(lock);
        Ok(())
    }

    fn power_off_all(&self) -> Result<()> {
        std::thread::scope(|scope| {
            let nodes: Vec<_> = (1..=MAX_NODES)
                .filter_map(|number| self.node(number).ok())
                .filter(|node| node.layout().root().exists() || node.layout().netns_path().exists())
                .map(|node| scope.spawn(move || node.power_off()))
                .collect();
            nodes.into_iter().try_for_each(|node| {
                node.join()
                    .map_err(|_| anyhow::anyhow!("A node's end panicked."))?
            })
        })
    }

    /// Deletes all state of the cluster: objects, volumes and container logs.
    fn reset_state(&self) -> Result<()> {
        self.component(ControlPlaneComponent::ApiServer).kill()?;
        self.component(ControlPlaneComponent::Etcd).kill()?;
        self.power_off_all()?;

        for folder in ["etcd", "nodes"] {
            let folder = self.layout.root().join(folder);
            if folder.exists() {
                fs::remove_dir_all(folder)?;
            }
        }
        remove_file_if_exists(&self.layout.root().join("operator"))?;
        remove_file_if_exists(&self.layout.root().join("base"))
    }

    pub(crate) fn topology(&self) -> Option<BedTopology> {
        read_record(&self.topology_file())
    }

    fn topology_file(&self) -> PathBuf {
        self.layout.root().join("shape.json")
    }
}

/// Builds what [`Bed::up`] needs, and starts nothing. It runs at a low priority, so that it takes
/// the core that a compiler beside it leaves idle.
///
/// # Errors
/// A one-sentence description of what is missing or cannot be built.
pub fn build_with_low_priority(options: &UpOptions) -> Result<()> {
    const NICENESS: i32 = 7;
    // On Linux, the priority belongs to one thread and to what that starts.
    std::thread::scope(|scope| {
        let build = scope.spawn(|| {
            rustix::process::nice(NICENESS)?;
            build_binaries_and_images(options).map(drop)
        });
        build
            .join()
            .map_err(|_| anyhow::anyhow!("The build of the bed panicked."))?
    })
}

/// Prepares the host, and builds the Kubernetes binaries and, unless the bed is API-only, the node
/// images.
fn build_binaries_and_images(options: &UpOptions) -> Result<(PathBuf, Option<NodeImages>)> {
    let progress = &options.progress;
    host::prepare_host(progress)?;
    if options.api_only {
        return Ok((
            components::ensure_kubernetes(&Cache::open()?, progress)?,
            None,
        ));
    }

    host::install_packages(images::BUILD_PACKAGES, progress)?;
    let cache = Cache::open()?;
    // Build both in parallel: the image builds mostly wait for the network or for a single process.
    std::thread::scope(|scope| {
        let kubernetes = scope.spawn(|| components::ensure_kubernetes(&cache, progress));
        let archives = images::ensure_archives(options.server_images, &cache, progress);
        let kubernetes = kubernetes
            .join()
            .map_err(|_| anyhow::anyhow!("The build of Kubernetes panicked."))??;
        Ok((
            kubernetes,
            Some(build_containerd_template(&cache, progress, archives?)?),
        ))
    })
}

/// Takes a machine-wide lock, so that only one bed goes up or down at a time.
fn lock_state_dir() -> Result<File> {
    fs::create_dir_all(STATE_DIR)?;
    let folder = File::open(STATE_DIR)?;
    folder
        .lock()
        .with_context(|| format!("{STATE_DIR} cannot be locked"))?;
    Ok(folder)
}

/// Installs the `bed` program into the bed, where it serves as PID 1 of the nodes and as the
/// provisioner. The copy keeps working when a test starts them while the program is being rebuilt.
fn install_bed_binary(to: &Path) -> Result<()> {
    let current_exe = std::env::current_exe()?;
    let name = current_exe.file_name().unwrap_or_default();
    // A test binary is in target/debug/deps.
    let sibling_binary = || {
        current_exe
            .parent()?
            .parent()
            .map(|folder| folder.join("bed"))
    };
    let bed = if name == "bed" || name == "bed (deleted)" {
        // The file may have been rebuilt since this process started.
        Some(PathBuf::from("/proc/self/exe"))
    } else {
        sibling_binary().filter(|bed| bed.is_file())
    };

    match bed {
        Some(bed) if fs::read(&bed)? == fs::read(to).unwrap_or_default() => Ok(()),
        Some(bed) => {
            remove_file_if_exists(to)?;
            fs::copy(&bed, to)?;
            Ok(())
        }
        None if to.exists() => Ok(()),
        None => bail!("The program `bed` is not there; start the bed once with `cargo bed up`."),
    }
}
