//! Fault injection. Each fault is recorded in the ledger before it is injected. It is undone by its
//! handle, by the next run, or when the bed goes down.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;

use super::cluster::PodInfo;
use super::ledger::{Fault, FaultLedger};
use super::run::{checked_stdout, run_with_timeout};
use crate::Bed;
use crate::layout::NodeLayout;
use crate::process::Process;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// The direction in which packets are lost, seen from the node or pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossDirection {
    Both,
    /// Incoming packets are lost; outgoing ones arrive.
    Incoming,
    /// Outgoing packets are lost; incoming ones arrive.
    Outgoing,
}

/// Injects faults into one bed.
#[derive(Clone)]
pub struct FaultInjector {
    bed: Bed,
    ledger: FaultLedger,
}

/// A fault that lasts until it is healed; healed when dropped, so that a failed test leaves
/// nothing.
#[must_use = "a fault that is dropped at once was never there"]
pub struct ActiveFault {
    injector: FaultInjector,
    id: u64,
    fault: Option<Fault>,
}

impl ActiveFault {
    /// Undoes the fault.
    ///
    /// # Errors
    /// It cannot be undone; the ledger keeps it for the next run.
    pub fn heal(mut self) -> Result<()> {
        self.heal_once()
    }

    fn heal_once(&mut self) -> Result<()> {
        let Some(fault) = self.fault.take() else {
            return Ok(());
        };
        self.injector.undo(&fault)?;
        self.injector.ledger.record_undone(self.id)
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        if let Err(why) = self.heal_once() {
            eprintln!("a fault stays for the next run to undo: {why:#}");
        }
    }
}

impl FaultInjector {
    #[must_use]
    pub fn new(bed: &Bed) -> Self {
        Self {
            bed: bed.clone(),
            ledger: FaultLedger::at(bed.layout().root()),
        }
    }

    /// Undoes the faults of earlier runs, newest first, and tries all even if one fails. Only the
    /// run that holds the ledger's lock may call this.
    ///
    /// # Errors
    /// The first fault that cannot be undone; it stays in the ledger.
    pub fn undo_all(&self) -> Result<usize> {
        let active_faults = self.ledger.active_faults()?;
        let mut first_error = None;
        for (id, fault) in &active_faults {
            match self.undo(fault) {
                Ok(()) => self.ledger.record_undone(*id)?,
                Err(why) => drop(first_error.get_or_insert(why)),
            }
        }

        if let Some(why) = first_error {
            return Err(why);
        }
        self.ledger.clear()?;
        Ok(active_faults.len())
    }

    /// Sends SIGKILL to every mariadbd of a pod. This is done from outside, because PID 1 of a
    /// container ignores signals from inside.
    ///
    /// # Errors
    /// No server runs there, or it cannot be killed.
    pub fn kill_server(&self, pod: &PodInfo) -> Result<()> {
        self.kill_servers(std::slice::from_ref(pod))
    }

    /// Sends SIGKILL to the servers of several pods within a few milliseconds.
    ///
    /// # Errors
    /// A pod has no running server, or it cannot be killed.
    pub fn kill_servers(&self, pods: &[PodInfo]) -> Result<()> {
        let mut processes = Vec::new();
        for pod in pods {
            processes.extend(self.find_processes(pod, "mariadbd")?);
        }
        let names = pods
            .iter()
            .map(|pod| pod.name.as_str())
            .collect::<Vec<_>>()
            .join(",");

        let id = self.ledger.record_fault(&Fault::Killed {
            pod: names,
            processes: processes.clone(),
        })?;

        for process in &processes {
            process.signal(Signal::KILL)?;
        }
        // Wait for each to exit; those that are already gone are not signalled again.
        processes.iter().try_for_each(Process::kill)?;
        self.ledger.record_undone(id)
    }

    /// Sends SIGSTOP to the processes of a pod that are named `command`.
    ///
    /// # Errors
    /// There is none, or it cannot be stopped.
    pub fn pause_process(&self, pod: &PodInfo, command: &str) -> Result<ActiveFault> {
        let processes = self.find_processes(pod, command)?;
        self.inject(
            Fault::Paused {
                pod: pod.name.clone(),
                processes: processes.clone(),
            },
            || {
                processes
                    .iter()
                    .try_for_each(|process| process.signal(Signal::STOP))
            },
        )
    }

    /// Deletes pods at the same time, with their normal grace period, and does not wait.
    ///
    /// # Errors
    /// The API server refuses.
    pub fn delete_pods(&self, namespace: &str, pods: &[&str]) -> Result<()> {
        let id = self.ledger.record_fault(&Fault::PodsDeleted {
            pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
        })?;
        let args = [&["-n", namespace, "delete", "pod", "--wait=false"], pods].concat();
        checked_stdout(self.bed.kubectl(&args), "", COMMAND_TIMEOUT)?;
        self.ledger.record_undone(id)
    }

    /// Records that the caller is about to cordon a node; healing uncordons it.
    ///
    /// # Errors
    /// The ledger cannot be written.
    pub fn expect_cordon(&self, node: &str) -> Result<ActiveFault> {
        let node = node.to_owned();
        self.inject(Fault::Cordoned { node }, || Ok(()))
    }

    /// Cuts the power of a node; healing switches it on again.
    ///
    /// # Errors
    /// There is no such node, or it cannot be switched off.
    pub fn power_off(&self, node: &str) -> Result<ActiveFault> {
        self.inject(
            Fault::PoweredOff {
                node: node.to_owned(),
            },
            || self.bed.node_named(node)?.power_off(),
        )
    }

    /// Pulls the network cable of a node: the API server loses it too.
    ///
    /// # Errors
    /// The link cannot be set down.
    pub fn unplug(&self, node: &str) -> Result<ActiveFault> {
        self.inject(
            Fault::Unplugged {
                node: node.to_owned(),
            },
            || self.bed.node_named(node)?.disconnect(),
        )
    }

    /// Drops packets that a node sends or receives; [`Self::unplug`] is the same for both
    /// directions.
    ///
    /// # Errors
    /// The rules cannot be set.
    pub fn drop_node_traffic(&self, node: &str, direction: LossDirection) -> Result<ActiveFault> {
        let mut rules = Vec::new();
        if direction != LossDirection::Outgoing {
            rules.push(split_words("PREROUTING -t raw -i eth0 -j DROP"));
        }
        if direction != LossDirection::Incoming {
            rules.push(split_words("POSTROUTING -t mangle -o eth0 -j DROP"));
        }
        self.drop_packets(vec![(node.to_owned(), rules)])?
            .pop()
            .context("one node gives one fault")
    }

    /// Makes a network partition between two groups of pods; the API server, the probes and the
    /// tests still reach both.
    ///
    /// # Errors
    /// A pod has no address, or the rules cannot be set.
    pub fn partition(
        &self,
        first_group: &[&PodInfo],
        second_group: &[&PodInfo],
    ) -> Result<Vec<ActiveFault>> {
        let mut per_node: Vec<(String, Vec<Vec<String>>)> = Vec::new();
        for (own, others) in [(first_group, second_group), (second_group, first_group)] {
            for pod in own {
                let mut rules = Vec::new();
                for other in others {
                    let own = pod.address()?;
                    let other = other.address()?;
                    rules.push(split_words(&format!("FORWARD -s {own} -d {other} -j DROP")));
                    rules.push(split_words(&format!("FORWARD -s {other} -d {own} -j DROP")));
                }
                per_node.push((pod.node()?.to_owned(), rules));
            }
        }
        self.drop_packets(per_node)
    }

    /// Drops what these pods send to a TCP port of any other pod, as an egress NetworkPolicy would.
    ///
    /// # Errors
    /// A pod has no address, or the rules cannot be set.
    pub fn block_port(&self, pods: &[PodInfo], port: u16) -> Result<Vec<ActiveFault>> {
        let rules = pods.iter().map(|pod| {
            let rule = format!(
                "FORWARD -s {} -p tcp --dport {port} -j DROP",
                pod.address()?
            );
            Ok((pod.node()?.to_owned(), vec![split_words(&rule)]))
        });
        self.drop_packets(rules.collect::<Result<_>>()?)
    }

    /// Limits the rate of a node's link in both directions. The kernel may lack support for a fixed
    /// delay, so the latency comes from queueing.
    ///
    /// # Errors
    /// The rate cannot be set.
    pub fn throttle_link(&self, node: &str, rate: &str) -> Result<ActiveFault> {
        self.inject(
            Fault::LinkThrottled {
                node: node.to_owned(),
            },
            || {
                for mut command in self.qdisc_commands(node, "replace")? {
                    command.args([
                        "root", "tbf", "rate", rate, "burst", "16kb", "latency", "400ms",
                    ]);
                    checked_stdout(command, "", COMMAND_TIMEOUT)?;
                }
                Ok(())
            },
        )
    }

    /// Fills the volume mounted at `folder` on `node` until `used_fraction` (0 to 1) of its bytes
    /// are in use.
    ///
    /// # Errors
    /// The folder is not there or shares the machine's disk, or the file cannot be made.
    pub fn fill_volume(
        &self,
        node: &str,
        folder: &Path,
        used_fraction: f64,
    ) -> Result<ActiveFault> {
        let path = folder.join("ballast");
        self.inject(
            Fault::VolumeFilled {
                node: node.to_owned(),
                path: path.clone(),
            },
            || {
                let mounted = self.host_path(node, folder)?;
                let parent = mounted.parent().context("a volume has a folder above it")?;
                let is_on_host_disk = fs::metadata(&mounted)?.dev() == fs::metadata(parent)?.dev();
                ensure!(
                    !is_on_host_disk,
                    "the volume {} has no size of its own; use the storage class bed-ext4",
                    folder.display()
                );

                let volume = rustix::fs::statvfs(&mounted)?;
                let used_blocks = volume.f_blocks - volume.f_bavail;
                #[allow(
                    clippy::cast_precision_loss,
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss
                )]
                let wanted_blocks = (volume.f_blocks as f64 * used_fraction) as u64;
                let file = fs::File::create(self.host_path(node, &path)?)?;
                let size = wanted_blocks.saturating_sub(used_blocks) * volume.f_frsize;
                Ok(rustix::fs::fallocate(
                    &file,
                    rustix::fs::FallocateFlags::empty(),
                    0,
                    size,
                )?)
            },
        )
    }

    /// Kills the API server; healing starts it and waits until it responds.
    ///
    /// # Errors
    /// It cannot be killed.
    pub fn kill_api_server(&self) -> Result<ActiveFault> {
        self.inject(Fault::ApiServerDown, || self.bed.api_server().kill())
    }

    /// Finds the processes of a pod by command name, as the kernel keeps it (15 characters).
    ///
    /// # Errors
    /// There is none.
    pub fn find_processes(&self, pod: &PodInfo, command: &str) -> Result<Vec<Process>> {
        let mut found = Vec::new();
        for pid in self.pod_pids(pod)? {
            let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            if name.trim_end() == command {
                found.extend(Process::from_pid(pid));
            }
        }
        ensure!(!found.is_empty(), "no {command} runs in pod {}", pod.name);
        Ok(found)
    }

    /// Every process of a pod.
    ///
    /// # Errors
    /// The pod is on no node.
    pub fn pod_pids(&self, pod: &PodInfo) -> Result<Vec<u32>> {
        Ok(self.bed.node_named(pod.node()?)?.pod_pids(&pod.uid))
    }

    /// Translates a path on a node to the host's view of it, including the node's mounts.
    ///
    /// # Errors
    /// The node does not run.
    pub fn host_path(&self, node: &str, path: &Path) -> Result<PathBuf> {
        let init_pid = self
            .bed
            .node_named(node)?
            .init_pid()
            .with_context(|| format!("node {node} is switched off"))?;
        Ok(PathBuf::from(format!("/proc/{init_pid}/root"))
            .join(path.strip_prefix("/").unwrap_or(path)))
    }

    fn inject(&self, fault: Fault, apply: impl FnOnce() -> Result<()>) -> Result<ActiveFault> {
        let id = self.ledger.record_fault(&fault)?;
        // If `apply` fails halfway, dropping the handle undoes the partial fault.
        let active = ActiveFault {
            injector: self.clone(),
            id,
            fault: Some(fault),
        };
        apply()?;
        Ok(active)
    }

    fn drop_packets(&self, per_node: Vec<(String, Vec<Vec<String>>)>) -> Result<Vec<ActiveFault>> {
        per_node
            .into_iter()
            .map(|(node, rules)| {
                self.inject(
                    Fault::PacketsDropped {
                        node: node.clone(),
                        rules: rules.clone(),
                    },
                    || {
                        rules
                            .iter()
                            .try_for_each(|rule| self.run_iptables(&node, "-I", rule).map(drop))
                    },
                )
            })
            .collect()
    }

    fn undo(&self, fault: &Fault) -> Result<()> {
        if fault
            .node()
            .is_some_and(|node| self.bed.node_named(node).is_err())
        {
            return Ok(()); // The bed has fewer nodes than it had.
        }

        match fault {
            Fault::Killed { .. } | Fault::PodsDeleted { .. } => Ok(()),
            Fault::Paused { processes, .. } => processes
                .iter()
                .try_for_each(|process| process.signal(Signal::CONT)),
            // By label, because the Node may have been deleted.
            Fault::Cordoned { node } => checked_stdout(
                self.bed
                    .kubectl(&["uncordon", "-l", &format!("kubernetes.io/hostname={node}")]),
                "",
                COMMAND_TIMEOUT,
            )
            .map(drop),
            Fault::PoweredOff { node } => self.bed.node_named(node)?.power_on(),
            Fault::Unplugged { node } => self.bed.node_named(node)?.reconnect(),
            Fault::PacketsDropped { node, rules } => {
                // A node that was powered off has lost its rules, so delete only those that exist.
                let is_present = |rule: &&Vec<String>| {
                    self.run_iptables(node, "-C", rule).is_ok_and(|found| found)
                };
                rules
                    .iter()
                    .filter(is_present)
                    .try_for_each(|rule| self.run_iptables(node, "-D", rule).map(drop))
            }
            Fault::LinkThrottled { node } => {
                for mut command in self.qdisc_commands(node, "del")? {
                    command.arg("root");
                    // Ignore "No such file": the link is not throttled any more.
                    run_with_timeout(command, "", COMMAND_TIMEOUT)?;
                }
                Ok(())
            }
            Fault::VolumeFilled { node, path } => {
                match fs::remove_file(self.host_path(node, path)?) {
                    Err(why) if why.kind() != std::io::ErrorKind::NotFound => {
                        Err(why).context("the ballast cannot be removed")
                    }
                    _ => Ok(()),
                }
            }
            Fault::ApiServerDown => self.bed.api_server().start(),
        }
    }

    /// Runs `iptables <verb> <rule>` on a node. Returns `false` if `-C` finds no such rule.
    fn run_iptables(&self, node: &str, verb: &str, rule: &[String]) -> Result<bool> {
        let node = self.bed.node_named(node)?.layout().clone();
        let mut command = command_in_node_network(&node, "iptables");
        command.args(["-w", verb]).args(rule);
        let result = run_with_timeout(command, "", COMMAND_TIMEOUT)?;

        if verb != "-C" && !result.is_success() {
            bail!(
                "iptables {verb} {} on {}: {}",
                rule.join(" "),
                node.name(),
                result.stderr.trim()
            );
        }
        Ok(result.is_success())
    }

    /// The `tc qdisc <verb>` commands for both ends of a node's veth pair.
    fn qdisc_commands(&self, node: &str, verb: &str) -> Result<[Command; 2]> {
        let node = self.bed.node_named(node)?.layout().clone();
        let mut outer = Command::new("tc");
        outer.args([
            "-n",
            self.bed.layout().name(),
            "qdisc",
            verb,
            "dev",
            &node.veth_name(),
        ]);
        let mut inner = Command::new("tc");
        inner.args(["-n", &node.netns_name(), "qdisc", verb, "dev", "eth0"]);
        Ok([outer, inner])
    }
}

/// Builds a command that runs a host program in the network namespace of a node.
fn command_in_node_network(node: &NodeLayout, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net={}", node.netns_path().display()))
        .args(["--", program]);
    command
}

fn split_words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}
