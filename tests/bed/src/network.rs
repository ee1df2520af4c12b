//! The bed's network: one namespace with a bridge, and one namespace per node behind a veth pair.
//!
//! ```text
//! bed     br0 10.77.0.1        API server, clients; nothing leads out of here
//!  ├ vn1 ═ eth0 10.77.0.11     bed-n1, its pods behind cni0 10.88.1.0/24
//!  └ vn2 ═ eth0 10.77.0.12     bed-n2, its pods behind cni0 10.88.2.0/24
//! ```

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::command::{new_command, run_checked, run_with_input};
use crate::layout::{API_ADDRESS, Layout, MAX_NODES, NodeLayout};
use crate::process::{Process, all_pids, own_and_ancestor_pids, remove_file_if_exists};

/// `statfs` type of a mounted namespace.
const NSFS_MAGIC: i64 = 0x6e73_6673;

/// Creates the bed's namespace with its bridge, and routes to the pods of every possible node.
///
/// # Errors
/// If the kernel or missing permissions prevent it.
pub(crate) fn create_bed_network(bed: &Layout) -> Result<()> {
    if namespace_exists(&bed.netns_path()) {
        return Ok(());
    }

    add_namespace(bed.name(), &bed.netns_path())?;
    let mut lines = vec![
        String::from("link set lo up"),
        String::from("link add br0 type bridge"),
        format!("addr add {API_ADDRESS}/24 dev br0"),
        String::from("link set br0 up"),
        // A service that kube-proxy does not translate yet is refused here at once: a client that
        // connects too early can try again at once, instead of waiting half a minute for a timeout.
        String::from("route add unreachable default"),
    ];
    for number in 1..=MAX_NODES {
        lines.push(route_to_pods(&bed.node(number)?));
    }

    let result = run_ip_batch(bed.name(), &lines)
        .and_then(|()| set_sysctls(&bed.netns_path(), &["net.ipv4.ip_forward=1"]));
    result
        .inspect_err(|_| delete_namespace(bed.name(), &bed.netns_path()))
        .context("The bed's network cannot be made")
}

/// Creates a node's namespace and its veth pair to the bridge.
///
/// # Errors
/// If the bed's namespace does not exist.
pub(crate) fn create_node_network(node: &NodeLayout) -> Result<()> {
    let bed = node.bed.name();
    let node_netns = node.netns_name();
    add_namespace(&node_netns, &node.netns_path())?;
    let veth = node.veth_name();
    run_ip_batch(
        bed,
        &[
            format!("link add {veth} type veth peer name eth0 netns {node_netns}"),
            format!("link set {veth} master br0 up"),
        ],
    )?;

    let mut lines = vec![
        String::from("link set lo up"),
        format!("addr add {}/24 dev eth0", node.address()),
        String::from("link set eth0 up"),
        // A dead end: it only makes the services' addresses routable before they are translated.
        format!("route add default via {API_ADDRESS}"),
    ];
    for number in (1..=MAX_NODES).filter(|number| *number != node.number()) {
        lines.push(route_to_pods(&node.bed.node(number)?));
    }
    run_ip_batch(&node_netns, &lines)?;

    let settings = [
        "net.ipv4.ip_forward=1",
        "net.ipv4.conf.all.rp_filter=0",
        "net.bridge.bridge-nf-call-iptables=1",
    ];
    set_sysctls(&node.netns_path(), &settings)
}

/// Sets sysctls in one network namespace.
fn set_sysctls(network: &Path, settings: &[&str]) -> Result<()> {
    let netns_flag = format!("--net={}", network.display());
    run_checked(new_command(&["nsenter", &netns_flag, "sysctl", "-qw"]).args(settings))?;
    Ok(())
}

/// Removes a node's namespace and veth pair, as far as they exist.
pub(crate) fn remove_node_network(node: &NodeLayout) {
    let delete_veth = format!("link del {}", node.veth_name());
    // The veth usually disappears with the namespace of its other end.
    let _ = run_ip_batch(node.bed.name(), &[delete_veth]);
    delete_namespace(&node.netns_name(), &node.netns_path());
}

/// Removes the bed's namespace and kills all processes in it, except this one.
///
/// # Errors
/// If a process does not end.
pub(crate) fn remove_bed_network(bed: &Layout) -> Result<()> {
    for process in processes_in_namespace(&bed.netns_path()) {
        process.kill()?;
    }
    delete_namespace(bed.name(), &bed.netns_path());
    Ok(())
}

/// Sets the link of a node up or down, like plugging or pulling its cable.
///
/// # Errors
/// If the node is powered off.
pub(crate) fn set_link_state(node: &NodeLayout, is_up: bool) -> Result<()> {
    let state = if is_up { "up" } else { "down" };
    let veth = node.veth_name();
    run_ip_batch(node.bed.name(), &[format!("link set {veth} {state}")])
        .with_context(|| format!("The cable of node {} cannot be moved", node.name()))
}

/// Whether a network namespace is mounted at this path. After a reboot, only the file may be left.
pub(crate) fn namespace_exists(network: &Path) -> bool {
    rustix::fs::statfs(network).is_ok_and(|found| found.f_type == NSFS_MAGIC)
}

/// Moves the calling thread, and every thread and process it starts afterwards, into `network`.
///
/// # Errors
/// If the namespace is not there or permissions are missing.
pub(crate) fn enter_namespace(network: &Path) -> Result<()> {
    let file = fs::File::open(network).ok().with_context(|| {
        format!("The network {} cannot be entered because it is not there; start the bed with `cargo bed up`.", network.display())
    })?;
    use std::os::fd::AsFd;
    move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
        .with_context(|| format!("The network {} cannot be entered", network.display()))
}

/// The processes in `network`, except this process and its ancestors.
pub(crate) fn processes_in_namespace(network: &Path) -> Vec<Process> {
    if !namespace_exists(network) {
        return Vec::new();
    }
    let Ok(namespace) = fs::metadata(network) else {
        return Vec::new();
    };

    let own_pids = own_and_ancestor_pids();
    let is_inside = |pid: &u32| {
        let net = fs::metadata(format!("/proc/{pid}/ns/net"));
        !own_pids.contains(pid)
            && net.is_ok_and(|net| (net.dev(), net.ino()) == (namespace.dev(), namespace.ino()))
    };
    let pids = all_pids().into_iter().filter(is_inside);
    pids.filter_map(Process::from_pid).collect()
}

fn route_to_pods(node: &NodeLayout) -> String {
    format!("route add {} via {}", node.pod_cidr(), node.address())
}

fn run_ip_batch(network: &str, lines: &[String]) -> Result<()> {
    let script = lines.join("\n") + "\n";
    run_with_input(
        &mut new_command(&["ip", "-n", network, "-batch", "-"]),
        &script,
    )?;
    Ok(())
}

fn add_namespace(name: &str, path: &Path) -> Result<()> {
    if path.exists() {
        delete_namespace(name, path);
    }
    run_checked(&mut new_command(&["ip", "netns", "add", name]))?;
    Ok(())
}

fn delete_namespace(name: &str, path: &Path) {
    if !path.exists() {
        return;
    }
    if namespace_exists(path) {
        // If it cannot be deleted, the next `ip netns add` reports the reason.
        let _ = run_checked(&mut new_command(&["ip", "netns", "del", name]));
    } else {
        let _ = remove_file_if_exists(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_file_is_no_namespace() {
        let folder = tempfile::tempdir().unwrap();
        let stale_file = folder.path().join("bed");
        assert!(!namespace_exists(&stale_file));
        fs::write(&stale_file, "").unwrap();
        assert!(!namespace_exists(&stale_file));
        assert!(namespace_exists(Path::new("/proc/self/ns/net")));
        delete_namespace("bed", &stale_file);
        assert!(!stale_file.exists());
    }
}
