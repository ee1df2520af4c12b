//! A node: containerd, kubelet and kube-proxy in their own namespaces.

mod config;
pub mod init;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::command::{new_command, run_checked};
use crate::control_plane::build_fingerprint;
use crate::layout::NodeLayout;
use crate::process::{
    Process, child_pids, read_record, remove_file_if_exists, spawn_detached, wait_until,
    write_record,
};
use crate::service::{Service, ServiceLocation, ServiceSpec, nsenter_node_prefix};
use crate::template::NodeImages;
use crate::{cgroup, host, network, pki};

/// The programs of a node, in the order in which they start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeService {
    Containerd,
    Kubelet,
    Proxy,
}

impl NodeService {
    pub const ALL: [Self; 3] = [Self::Containerd, Self::Kubelet, Self::Proxy];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Containerd => "containerd",
            Self::Kubelet => "kubelet",
            Self::Proxy => "kube-proxy",
        }
    }
}

/// One node of a bed.
#[derive(Debug, Clone)]
pub struct Node {
    layout: NodeLayout,
    /// How many nodes share the machine's memory.
    node_count: u32,
}

impl Node {
    pub(crate) const fn new(layout: NodeLayout, node_count: u32) -> Self {
        Self { layout, node_count }
    }

    #[must_use]
    pub const fn layout(&self) -> &NodeLayout {
        &self.layout
    }

    /// The node's name in Kubernetes, such as `n1`.
    #[must_use]
    pub fn name(&self) -> String {
        self.layout.name()
    }

    /// Imports the image into the node's containerd.
    ///
    /// # Errors
    /// If the node has no power, or rejects the archive.
    pub fn import_image(&self, image: &Path) -> Result<()> {
        let init_pid = self.init_pid().with_context(|| {
            format!(
                "Node {} cannot get an image because it has no power.",
                self.name()
            )
        })?;

        let socket = format!("/proc/{init_pid}/root/run/containerd/containerd.sock");
        let mut import = new_command(&[
            "ctr",
            "--address",
            &socket,
            "--namespace",
            "k8s.io",
            "images",
            "import",
            "--snapshotter",
            "overlayfs",
        ]);
        run_checked(import.arg(image))
            .with_context(|| format!("Node {} cannot take an image", self.name()))
            .map(drop)
    }

    /// The host PID of the node's PID 1, or `None` if the node is powered off.
    #[must_use]
    pub fn init_pid(&self) -> Option<u32> {
        self.init_process().map(|init| init.pid)
    }

    pub(crate) fn init_process(&self) -> Option<Process> {
        read_record(&self.init_record_path()).filter(Process::is_alive)
    }

    /// Builds a command that runs `words` inside the node.
    ///
    /// # Errors
    /// If the node is powered off.
    pub fn command<S: AsRef<str>>(&self, words: &[S]) -> Result<Command> {
        let init = self.require_powered_on()?;
        let mut command_words = nsenter_node_prefix(init.pid);
        command_words.extend(words.iter().map(|word| word.as_ref().to_owned()));
        Ok(new_command(&command_words))
    }

    /// The host PIDs of the processes of the pod with this UID.
    #[must_use]
    pub fn pod_pids(&self, uid: &str) -> Vec<u32> {
        cgroup::find_pids(&self.layout.cgroup(), &format!("pod{uid}"))
    }

    /// Powers the node on, or starts what is missing if it is already on, and sets its link up.
    /// Without `images`, the node keeps those that it has.
    /// Returns whether the kubelet was started by this call.
    ///
    /// # Errors
    /// If a namespace, a mount or a program cannot be set up.
    pub(crate) fn bring_up(&self, images: Option<&NodeImages>) -> Result<bool> {
        if self.init_process().is_none() {
            self.power_off()?;
            self.boot(images)
                .with_context(|| format!("Node {} cannot be started", self.name()))?;
        } else {
            network::set_link_state(&self.layout, true)?;
        }

        self.write_configuration()?;
        let previous_kubelet = self.service(NodeService::Kubelet).process();
        for service in NodeService::ALL {
            self.start_service(service)?;
        }
        // The template would require a restart of the node, and so end the clusters on it.
        if let Some(images) = images.filter(|images| self.lacks(images)) {
            for archive in &images.archives {
                self.import_image(archive)?;
            }
            self.record_images(&images.template)?;
        }

        Ok(previous_kubelet != self.service(NodeService::Kubelet).process())
    }

    /// Powers the node on and starts its services. Its disk keeps its contents.
    ///
    /// # Errors
    /// If a namespace, a mount or a program cannot be set up.
    pub fn power_on(&self) -> Result<()> {
        self.bring_up(None).map(drop)
    }

    /// Simulates a power failure: every process and mount of the node is gone at once. Its disk is
    /// kept.
    ///
    /// # Errors
    /// If a part of the node cannot be removed.
    pub fn power_off(&self) -> Result<()> {
        if let Some(init) = self.init_process() {
            init.kill()?;
        }
        // Also kill processes that were started into the node from outside, and a PID 1 whose
        // record was lost.
        for leftover in network::processes_in_namespace(&self.layout.netns_path()) {
            leftover.kill()?;
        }
        network::remove_node_network(&self.layout);
        cgroup::remove_group(&self.layout.cgroup())?;
        remove_file_if_exists(&self.init_record_path())
    }

    /// Disconnects the node from the network, like pulling its cable.
    ///
    /// # Errors
    /// If the node is powered off.
    pub fn disconnect(&self) -> Result<()> {
        self.require_powered_on()?;
        network::set_link_state(&self.layout, false)
    }

    /// Reconnects the node to the network.
    ///
    /// # Errors
    /// If the node is powered off.
    pub fn reconnect(&self) -> Result<()> {
        self.require_powered_on()?;
        network::set_link_state(&self.layout, true)
    }

    /// Kills one of the node's programs; its containers keep running.
    ///
    /// # Errors
    /// If it does not end.
    pub fn kill_service(&self, service: NodeService) -> Result<()> {
        self.service(service).kill()
    }

    /// Starts one of the node's services if it is not running.
    ///
    /// # Errors
    /// If the node is powered off or the program exits at once.
    pub fn start_service(&self, service: NodeService) -> Result<()> {
        let init = self.require_powered_on()?;
        let program = self.program(service, &init)?;
        let handle = self.service(service);

        match service {
            NodeService::Containerd => {
                let socket = format!("/proc/{}/root/run/containerd/containerd.sock", init.pid);
                handle.start(&program)?;
                handle.wait_ready(Duration::from_secs(30), || Path::new(&socket).exists())
            }
            // The socket exists a moment before its server responds ("server is not initialized
            // yet"), and a kubelet that connects in between exits.
            NodeService::Kubelet => {
                handle.start_until_ready(&program, 5, Duration::from_secs(60), || {
                    is_kubelet_listening(&init)
                })
            }
            NodeService::Proxy => handle.start(&program),
        }
    }

    #[must_use]
    pub fn is_running(&self, service: NodeService) -> bool {
        self.service(service).process().is_some()
    }

    pub(crate) fn service(&self, service: NodeService) -> Service {
        Service::new(
            service.name(),
            &self.layout.run_dir(),
            &self.layout.log_dir(),
        )
    }

    fn program(&self, service: NodeService, init: &Process) -> Result<ServiceSpec> {
        let config_path = |file: &str| format!("{}/{file}", config::CONFIG_DIR);
        let (program, files): (String, &[&str]) = match service {
            NodeService::Containerd => (String::from("containerd"), &["containerd.toml"]),
            NodeService::Kubelet => (config_path("bin/kubelet"), &["kubelet.yaml"]),
            NodeService::Proxy => (config_path("bin/kube-proxy"), &["proxy.yaml"]),
        };

        let mut command_line = vec![program];
        match service {
            NodeService::Containerd => {
                command_line.extend([String::from("--config"), config_path(files[0])]);
                command_line.extend([String::from("--log-level"), String::from("warn")]);
            }
            NodeService::Kubelet => command_line.extend(self.kubelet_flags()),
            NodeService::Proxy => command_line.push(format!("--config={}", config_path(files[0]))),
        }

        let folder = self.layout.config_dir();
        let mut configuration = vec![build_fingerprint(&folder.join("bin/kubelet"))];
        for file in files {
            configuration.push(fs::read_to_string(folder.join(file))?);
        }

        Ok(ServiceSpec {
            location: ServiceLocation::Node(init.clone()),
            command_line,
            configuration,
        })
    }

    fn kubelet_flags(&self) -> Vec<String> {
        let name = self.name();
        let number = self.layout.number();
        let folder = config::CONFIG_DIR;
        vec![
            format!("--config={folder}/kubelet.yaml"),
            format!(
                "--kubeconfig={folder}/{}.conf",
                pki::node_file_stem(&self.layout)
            ),
            format!("--hostname-override={name}"),
            format!("--node-ip={}", self.layout.address()),
            String::from("--cert-dir=/var/lib/kubelet/pki"),
            String::from("--root-dir=/var/lib/kubelet"),
            format!(
                "--node-labels=topology.kubernetes.io/zone=z{number},topology.kubernetes.io/region=bed,bed.local/node={name}"
            ),
        ]
    }

    fn boot(&self, images: Option<&NodeImages>) -> Result<()> {
        let root = self.layout.root();
        let folders = [
            self.layout.log_dir(),
            self.layout.run_dir(),
            self.layout.config_dir().join("cni"),
            self.layout.config_dir().join("bin"),
            self.layout.var_lib().join("kubelet"),
            root.join("var/log/pods"),
            root.join("var/log/containers"),
        ];
        for folder in folders {
            fs::create_dir_all(folder)?;
        }

        if let Some(images) = images.filter(|images| self.lacks(images)) {
            self.install_images(&images.template)?;
        }
        cgroup::create_group(&self.layout.cgroup())?;
        network::create_node_network(&self.layout)?;

        let ready_file = self.layout.var_lib().join(init::READY_FILE);
        remove_file_if_exists(&ready_file)?;
        let init = self.spawn_init(&root)?;
        write_record(&self.init_record_path(), &init)?;
        wait_until(Duration::from_secs(20), || {
            ready_file.exists() || !init.is_alive()
        });
        if !ready_file.exists() || !init.is_alive() {
            bail!(self.init_failure_message());
        }
        Ok(())
    }

    fn init_failure_message(&self) -> String {
        let log = fs::read_to_string(self.init_log_path()).unwrap_or_default();
        let last_line = log.lines().rev().find(|line| !line.trim().is_empty());
        format!(
            "Its PID 1 ended or hangs; it said: {}",
            last_line.unwrap_or("nothing")
        )
    }

    fn spawn_init(&self, root: &Path) -> Result<Process> {
        let netns_flag = format!("--net={}", self.layout.netns_path().display());
        let unshare_words = [
            "unshare",
            "--pid",
            "--mount",
            "--uts",
            "--ipc",
            "--fork",
            "--propagation",
            "unchanged",
        ];
        let mut command = new_command(&[&["nsenter", &netns_flag], &unshare_words[..]].concat());
        let bed = self.layout.bed.bin_dir().join("bed");
        command.arg(bed).arg("node-init").arg(self.name()).arg(root);
        let parent = spawn_detached(&command, &self.init_log_path())?;

        let mut init = None;
        wait_until(Duration::from_secs(10), || {
            init = child_pids(parent)
                .first()
                .and_then(|pid| Process::from_pid(*pid));
            init.is_some() || Process::from_pid(parent).is_none()
        });
        init.with_context(|| self.init_failure_message())
    }

    /// Writes the configuration of the node's services and installs their binaries, because the
    /// bed's folder is hidden inside the node.
    fn write_configuration(&self) -> Result<()> {
        let folder = self.layout.config_dir();
        let total = host::meminfo_bytes("MemTotal")?;
        let reserved = total - total / u64::from(self.node_count.max(1));
        for (file, content) in config::render_files(&self.layout, reserved) {
            // kube-proxy exits when its configuration is written.
            let path = folder.join(file);
            if !fs::read_to_string(&path).is_ok_and(|present| present == content) {
                fs::write(path, content)?;
            }
        }

        pki::ensure_node_certificate(&self.layout)?;
        let file_stem = pki::node_file_stem(&self.layout);
        let pki = self.layout.bed.pki_dir();
        let files = [
            String::from("ca.crt"),
            String::from("proxy.conf"),
            format!("{file_stem}.crt"),
            format!("{file_stem}.key"),
            format!("{file_stem}.conf"),
        ];
        for file in files {
            fs::copy(pki.join(&file), folder.join(&file))
                .with_context(|| format!("{file} cannot be copied to node {}", self.name()))?;
        }

        for program in ["kubelet", "kube-proxy"] {
            let from = self.layout.bed.bin_dir().join(program);
            install_program(&from, &folder.join("bin").join(program))?;
        }
        Ok(())
    }

    fn lacks(&self, images: &NodeImages) -> bool {
        let current_images = fs::read_to_string(self.images_record_path()).unwrap_or_default();
        Path::new(&current_images) != images.template
    }

    /// Gives the node's containerd the images of `template`: hard links to the content, which is
    /// never written to, and copies of the databases.
    fn install_images(&self, template: &Path) -> Result<()> {
        let root = self.layout.var_lib().join("containerd");
        remove_file_if_exists(&self.images_record_path())?;
        remove_dir_if_exists(&root)?;

        let from = template.join("root");
        if run_checked(new_command(&["cp", "-al"]).args([&from, &root])).is_err() {
            // The cache is on another file system.
            remove_dir_if_exists(&root)?;
            run_checked(new_command(&["cp", "-a", "--reflink=auto"]).args([&from, &root]))?;
        }

        let databases = run_checked(new_command(&["find"]).arg(&from).args(["-name", "*.db"]))?;
        for database in databases.lines() {
            let target = root.join(Path::new(database).strip_prefix(&from)?);
            remove_file_if_exists(&target)?;
            fs::copy(database, target)?;
        }

        self.record_images(template)
    }

    fn record_images(&self, template: &Path) -> Result<()> {
        fs::write(
            self.images_record_path(),
            template.as_os_str().as_encoded_bytes(),
        )?;
        Ok(())
    }

    fn require_powered_on(&self) -> Result<Process> {
        self.init_process().with_context(|| {
            format!(
                "Node {} cannot do this because it has no power; give it power first.",
                self.name()
            )
        })
    }

    fn init_record_path(&self) -> PathBuf {
        self.layout.run_dir().join("init.json")
    }

    fn init_log_path(&self) -> PathBuf {
        self.layout.log_dir().join("init.log")
    }

    fn images_record_path(&self) -> PathBuf {
        self.layout.root().join("images")
    }
}

fn remove_dir_if_exists(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)
            .with_context(|| format!("{} cannot be removed", folder.display()))?;
    }
    Ok(())
}

/// Whether the kubelet listens on its health port. It opens the port once it has reached
/// containerd, and needs no API server for that.
fn is_kubelet_listening(init: &Process) -> bool {
    let sockets = fs::read_to_string(format!("/proc/{}/net/tcp", init.pid)).unwrap_or_default();
    let address = format!("0100007F:{:04X}", config::KUBELET_HEALTH_PORT);
    sockets.lines().any(|line| {
        let mut fields = line.split_whitespace().skip(1);
        fields.next() == Some(&address) && fields.nth(1) == Some("0A")
    })
}

/// Installs the program `from` as `to`: as a hard link if possible, otherwise as a copy.
pub(crate) fn install_program(from: &Path, to: &Path) -> Result<()> {
    use std::os::unix::fs::MetadataExt;
    let source = fs::metadata(from)
        .with_context(|| format!("The program {} is not there", from.display()))?;
    if let Ok(existing) = fs::metadata(to) {
        let is_same_file = existing.ino() == source.ino() && existing.dev() == source.dev();
        let is_copy =
            existing.size() == source.size() && existing.modified()? == source.modified()?;
        if is_same_file || is_copy {
            return Ok(());
        }
    }

    // A running program cannot be written to, but its name can be given to another file.
    remove_file_if_exists(to)?;
    if fs::hard_link(fs::canonicalize(from)?, to).is_err() {
        fs::copy(from, to).with_context(|| format!("{} cannot be written", to.display()))?;
        fs::File::options()
            .write(true)
            .open(to)?
            .set_modified(source.modified()?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_placed_once_and_replaced_when_it_changed() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("a");
        let to = folder.path().join("b");
        fs::write(&from, "one").unwrap();
        install_program(&from, &to).unwrap();
        install_program(&from, &to).unwrap();
        assert_eq!(fs::read(&to).unwrap(), b"one");
        remove_file_if_exists(&from).unwrap();
        fs::write(&from, "other").unwrap();
        install_program(&from, &to).unwrap();
        assert_eq!(fs::read(&to).unwrap(), b"other");
        assert!(install_program(&folder.path().join("absent"), &to).is_err());
    }
}
