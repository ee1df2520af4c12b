//! PID 1 of a node: sets up the node's view of the file system, then only reaps child processes.
//!
//! It runs in its own PID, mount, UTS, IPC and network namespaces. Killing it simulates a power
//! failure: the kernel ends every process and drops every mount of the node.

use std::ffi::CStr;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change, unmount,
};
use rustix::process::{WaitOptions, wait};

use crate::command::{new_command, run_checked};

/// The file that tells the host that the node's file systems are mounted, relative to the node's
/// /var/lib.
pub(super) const READY_FILE: &str = "bed/ready";
/// The folder of dynamic volumes, relative to the node's /var/lib.
pub(crate) const VOLUMES_DIR: &str = "bed-pv";

const NO_MOUNT_OPTIONS: Option<&CStr> = None;

/// The sysctls that a kubelet requires. They are faked as already set, or it would write them to
/// the host's kernel.
const KUBELET_SYSCTLS: [(&str, &str); 6] = [
    ("vm/overcommit_memory", "1"),
    ("vm/panic_on_oom", "0"),
    ("kernel/panic", "10"),
    ("kernel/panic_on_oops", "1"),
    ("kernel/keys/root_maxkeys", "1000000"),
    ("kernel/keys/root_maxbytes", "25000000"),
];

/// Runs as PID 1 of the node `name` with its state in `root`; never returns unless it fails.
///
/// # Errors
/// If a mount is refused.
pub fn run(name: &str, root: &Path) -> Result<()> {
    let recursive = MountPropagationFlags::REC;
    mount_change("/", MountPropagationFlags::PRIVATE | recursive)
        .context("/ cannot be made private")?;
    mount(
        "proc",
        "/proc",
        "proc",
        MountFlags::empty(),
        NO_MOUNT_OPTIONS,
    )
    .context("/proc cannot be mounted")?;
    rustix::system::sethostname(name.as_bytes())?;

    // /run holds the state of containers, pod addresses and pod networks, which must not survive a
    // reboot.
    mount(
        "tmpfs",
        "/run",
        "tmpfs",
        MountFlags::empty(),
        Some(c"mode=755"),
    )
    .context("/run cannot be mounted")?;
    for folder in ["/run/lock", "/run/containerd", "/run/bed"] {
        fs::create_dir_all(folder)?;
    }

    fake_sysctls()?;
    hide_hybrid_cgroups()?;
    // /var/lib last: it hides the node's own folder.
    for folder in ["var/log", "var/lib"] {
        mount_bind(root.join(folder), Path::new("/").join(folder))
            .with_context(|| format!("/{folder} cannot be mounted"))?;
    }

    // Pods' mounts must reach the kubelet and the other way round.
    mount_change("/", MountPropagationFlags::SHARED | recursive)?;
    mount_volumes(&Path::new("/var/lib").join(VOLUMES_DIR))?;
    fs::write(Path::new("/var/lib").join(READY_FILE), "")?;

    loop {
        // ECHILD: there is no orphaned process yet.
        if wait(WaitOptions::empty()).is_err() {
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

fn fake_sysctls() -> Result<()> {
    for (setting, value) in KUBELET_SYSCTLS {
        let real = Path::new("/proc/sys").join(setting);
        if !real.exists() {
            continue;
        }
        let fake = Path::new("/run/bed").join(setting.replace('/', "."));
        fs::write(&fake, format!("{value}\n"))?;
        mount_bind(&fake, &real)
            .with_context(|| format!("{} cannot be covered", real.display()))?;
    }
    Ok(())
}

/// crun refuses a host that has controllers in both versions of cgroups. The kubelet uses only
/// version 1 there.
fn hide_hybrid_cgroups() -> Result<()> {
    let v2_mount = Path::new("/sys/fs/cgroup/unified");
    if v2_mount.join("cgroup.controllers").exists() {
        unmount(v2_mount, UnmountFlags::DETACH)
            .with_context(|| format!("{} cannot be unmounted", v2_mount.display()))?;
    }
    Ok(())
}

/// Volumes with a size of their own must be mounted before the kubelet starts: otherwise a pod
/// would get the empty folder below, without an error.
fn mount_volumes(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(folder)? {
        let image = entry?.path();
        if image
            .extension()
            .is_some_and(|extension| extension == "img")
        {
            run_checked(
                new_command(&["mount", "-o", "loop"]).args([&image, &image.with_extension("")]),
            )?;
        }
    }
    Ok(())
}
