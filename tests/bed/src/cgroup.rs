//! The nodes' control groups, in every hierarchy of cgroup v1 or in the one of v2.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::process::wait_until;

const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// Creates `group` (relative to the root) in every hierarchy, with all controllers delegated to it.
///
/// # Errors
/// If there are no hierarchies or permissions are missing.
pub(crate) fn create_group(group: &Path) -> Result<()> {
    let hierarchies = list_hierarchies(Path::new(CGROUP_ROOT));
    if hierarchies.is_empty() {
        bail!(
            "The nodes cannot be confined because {CGROUP_ROOT} holds no cgroup hierarchy; mount cgroup2 (or the v1 controllers) there."
        );
    }

    for hierarchy in hierarchies {
        create_in_hierarchy(&hierarchy, group).with_context(|| {
            format!(
                "The cgroup {} cannot be made",
                hierarchy.join(group).display()
            )
        })?;
    }
    Ok(())
}

/// Removes `group` and all its descendants; their processes must have exited.
///
/// # Errors
/// If a cgroup still exists after five seconds. An exited process leaves its cgroup with a short
/// delay.
pub(crate) fn remove_group(group: &Path) -> Result<()> {
    let group_dirs: Vec<PathBuf> = list_hierarchies(Path::new(CGROUP_ROOT))
        .iter()
        .map(|hierarchy| hierarchy.join(group))
        .collect();
    let is_gone = wait_until(Duration::from_secs(5), || {
        for dir in &group_dirs {
            remove_recursively(dir);
        }
        !group_dirs.iter().any(|dir| dir.exists())
    });

    if !is_gone {
        bail!(
            "The cgroup {} cannot be removed because something still runs in it; look into its cgroup.procs files.",
            group.display()
        );
    }
    Ok(())
}

/// Removes `group` from each hierarchy in which it is empty.
pub(crate) fn remove_if_empty(group: Option<&Path>) {
    for hierarchy in list_hierarchies(Path::new(CGROUP_ROOT)) {
        if let Some(group) = group {
            // The cgroup stays if it holds the cgroup of another bed.
            let _ = fs::remove_dir(hierarchy.join(group));
        }
    }
}

/// Returns the PIDs in all cgroups below `group` whose path contains `path_part`.
pub(crate) fn find_pids(group: &Path, path_part: &str) -> Vec<u32> {
    let hierarchies = list_hierarchies(Path::new(CGROUP_ROOT));
    // Any hierarchy that the container runtime uses lists all processes; in v1, `pids` is one.
    let hierarchy = hierarchies.iter().find(|h| h.ends_with("pids"));
    let mut pids = Vec::new();
    if let Some(hierarchy) = hierarchy.or(hierarchies.first()) {
        collect_pids(&hierarchy.join(group), path_part, &mut pids);
    }
    pids
}

fn collect_pids(folder: &Path, path_part: &str, pids: &mut Vec<u32>) {
    if folder.to_string_lossy().contains(path_part) {
        let procs = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
        pids.extend(procs.lines().filter_map(|line| line.parse::<u32>().ok()));
    }
    for child in subfolders(folder) {
        collect_pids(&child, path_part, pids);
    }
}

/// The cgroup hierarchies: one folder for v2, or one per mounted controller for v1.
fn list_hierarchies(root: &Path) -> Vec<PathBuf> {
    if root.join("cgroup.controllers").exists() {
        return vec![root.to_owned()];
    }
    let mut folders = subfolders(root);
    folders.retain(|folder| folder.join("cgroup.procs").exists());
    folders
}

fn create_in_hierarchy(hierarchy: &Path, group: &Path) -> Result<()> {
    let is_unified = hierarchy.join("cgroup.controllers").exists();
    let mut dir = hierarchy.to_owned();
    for part in group {
        if is_unified {
            delegate_controllers(&dir)?;
        }

        let parent = dir.clone();
        dir.push(part);
        fs::create_dir_all(&dir)?;

        // A v1 cpuset starts empty and accepts no process until it is filled.
        for list in ["cpuset.cpus", "cpuset.mems"] {
            if !is_unified && dir.join(list).exists() {
                fs::write(dir.join(list), fs::read(parent.join(list))?)?;
            }
        }

        if parent == hierarchy {
            raise_cpu_weight(&dir)?;
        }
    }

    if is_unified {
        delegate_controllers(&dir)?;
    }
    Ok(())
}

/// Gives the group of all pods four times the default CPU weight. Each of a bed's fourteen services
/// has the default weight for itself, so on a busy machine the servers would miss the plugin's
/// timeouts.
fn raise_cpu_weight(dir: &Path) -> Result<()> {
    for (file, weight) in [("cpu.shares", "4096"), ("cpu.weight", "400")] {
        if dir.join(file).exists() {
            fs::write(dir.join(file), weight)?;
        }
    }
    Ok(())
}

/// Delegates the controllers of `dir` to its child cgroups (cgroup v2).
fn delegate_controllers(dir: &Path) -> Result<()> {
    let controllers = fs::read_to_string(dir.join("cgroup.controllers"))?;
    let wanted = ["cpu", "cpuset", "memory", "pids", "io", "hugetlb"];
    for controller in controllers
        .split_whitespace()
        .filter(|c| wanted.contains(c))
    {
        fs::write(dir.join("cgroup.subtree_control"), format!("+{controller}"))?;
    }
    Ok(())
}

fn remove_recursively(dir: &Path) {
    for child in subfolders(dir) {
        remove_recursively(&child);
    }
    // `remove_group` retries a cgroup that still holds an exiting process.
    let _ = fs::remove_dir(dir);
}

fn subfolders(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v1_has_a_hierarchy_per_controller_and_v2_one() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        for controller in ["pids", "memory"] {
            fs::create_dir(root.join(controller)).unwrap();
            fs::write(root.join(controller).join("cgroup.procs"), "").unwrap();
        }
        fs::create_dir(root.join("not-mounted")).unwrap();
        assert_eq!(list_hierarchies(root).len(), 2);
        fs::write(root.join("cgroup.controllers"), "cpu").unwrap();
        assert_eq!(list_hierarchies(root), [root.to_owned()]);
    }

    #[test]
    fn a_cpuset_inherits_what_its_parent_has() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        fs::write(root.join("cpuset.cpus"), "0-1\n").unwrap();
        let child = root.join("a");
        fs::create_dir(&child).unwrap();
        fs::write(child.join("cpuset.cpus"), "").unwrap();
        create_in_hierarchy(root, Path::new("a/b")).unwrap();
        assert_eq!(fs::read(child.join("cpuset.cpus")).unwrap(), b"0-1\n");
        assert!(child.join("b").is_dir());
    }

    #[test]
    fn processes_are_found_by_a_part_of_the_path() {
        let folder = tempfile::tempdir().unwrap();
        let pod = folder.path().join("kubepods/burstable/pod-1/container");
        fs::create_dir_all(&pod).unwrap();
        fs::write(pod.join("cgroup.procs"), "12\n34\n").unwrap();
        let mut pids = Vec::new();
        collect_pids(folder.path(), "pod-1", &mut pids);
        assert_eq!(pids, [12, 34]);
        pids.clear();
        collect_pids(folder.path(), "pod-2", &mut pids);
        assert!(pids.is_empty());
    }
}
