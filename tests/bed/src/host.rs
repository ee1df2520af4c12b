//! The bed's requirements on the host (permissions, programs, kernel features, memory and disk),
//! and the one host setting that it changes while it is up.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::command::{new_command, run_checked, run_with_input};
use crate::layout::{Layout, STATE_DIR};
use crate::process::{current_boot_id, read_record, remove_file_if_exists, write_record};
use crate::progress::ProgressReporter;

/// A program (or file) and the Debian package that provides it.
pub type RequiredProgram = (&'static str, &'static str);

/// The programs that a running bed needs.
const REQUIRED_PROGRAMS: [RequiredProgram; 19] = [
    ("update-ca-certificates", "ca-certificates"),
    ("containerd", "containerd"),
    ("crun", "crun"),
    ("runc", "runc"),
    ("/usr/lib/cni/bridge", "containernetworking-plugins"),
    ("/usr/lib/cni/portmap", "containernetworking-plugins"),
    ("etcd", "etcd-server"),
    ("iptables", "iptables"),
    ("ip", "iproute2"),
    ("conntrack", "conntrack"),
    ("ethtool", "ethtool"),
    ("socat", "socat"),
    ("sysctl", "procps"),
    ("mount", "mount"),
    ("nsenter", "util-linux"),
    ("setsid", "util-linux"),
    ("losetup", "mount"),
    ("mkfs.ext4", "e2fsprogs"),
    ("mkfs.xfs", "xfsprogs"),
];

/// Prepares the host for a bed: checks permissions, installs missing programs, and checks kernel
/// features, memory and disk.
///
/// # Errors
/// A one-sentence description of the first thing that is missing.
pub fn prepare_host(progress: &ProgressReporter) -> Result<()> {
    require_root()?;
    install_missing_programs(&REQUIRED_PROGRAMS, progress)?;
    require_kernel_features()?;
    require_memory_and_disk(Path::new(STATE_DIR))?;
    if let Some(warning) = high_load_warning() {
        progress.print_line(&warning);
    }
    Ok(())
}

/// # Errors
/// If this is not root.
pub fn require_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "The bed needs root because it makes network namespaces and mounts; run it again with sudo, or on a virtual machine of your own."
    );
    Ok(())
}

/// Installs the packages of those `programs` that are missing, and reports the progress.
///
/// # Errors
/// If apt-get is missing or fails.
pub fn install_missing_programs(
    programs: &[RequiredProgram],
    progress: &ProgressReporter,
) -> Result<()> {
    let mut packages: Vec<&str> = programs
        .iter()
        .filter(|(program, _)| find_program(program).is_none())
        .map(|(_, package)| *package)
        .collect();
    packages.sort_unstable();
    packages.dedup();
    install_packages(&packages, progress)
}

/// Installs those `packages` that are missing, and reports the progress. A Go from another source
/// satisfies `golang-go`.
///
/// # Errors
/// If apt-get is missing or fails.
pub fn install_packages(packages: &[&str], progress: &ProgressReporter) -> Result<()> {
    // A second apt-get would fail.
    static APT_LOCK: Mutex<()> = Mutex::new(());
    let _apt_guard = APT_LOCK.lock().unwrap_or_else(PoisonError::into_inner);

    let mut packages = packages.to_vec();
    packages.retain(|package| {
        let has_other_go = *package == "golang-go" && find_program("go").is_some();
        !has_other_go && !is_installed(package)
    });
    if packages.is_empty() {
        return Ok(());
    }

    let list = packages.join(" ");
    ensure!(
        find_program("apt-get").is_some(),
        "The packages {list} are missing and cannot be installed because there is no apt-get; install them with this system's package manager."
    );

    let activity = format!("installing {list}");
    progress.run_step(activity, Some(Duration::from_secs(60)), |step| {
        let no_autostart = NoAutostartGuard::new()?;
        let apt_get = |words: &[&str]| {
            let mut apt_get = new_command(&[&["apt-get", "-qq"], words].concat());
            run_checked(apt_get.env("DEBIAN_FRONTEND", "noninteractive"))
        };

        let install = [&["install", "-y", "--no-install-recommends"], &packages[..]].concat();
        if apt_get(&install).is_err() {
            step.set_detail("package lists are out of date");
            apt_get(&["update"])?;
            apt_get(&install)?;
        }
        drop(no_autostart);
        Ok(())
    })
}

fn is_installed(package: &str) -> bool {
    let query = [
        "dpkg-query",
        "--show",
        "--showformat=${db:Status-Status}",
        package,
    ];
    run_checked(&mut new_command(&query)).is_ok_and(|status| status == "installed")
}

/// Finds a program on PATH or in Debian's standard directories, including those for root.
#[must_use]
pub fn find_program(name: &str) -> Option<PathBuf> {
    if name.starts_with('/') {
        return Some(PathBuf::from(name)).filter(|path| path.exists());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let standard_dirs = ["/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/bin", "/bin"];
    std::env::split_paths(&path)
        .chain(standard_dirs.map(PathBuf::from))
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}

/// A guard that keeps packages from starting their services on installation, through a temporary
/// `policy-rc.d`. The bed runs its own containerd and etcd.
struct NoAutostartGuard(Option<&'static Path>);

impl NoAutostartGuard {
    fn new() -> Result<Self> {
        use std::os::unix::fs::PermissionsExt;
        let policy = Path::new("/usr/sbin/policy-rc.d");
        if policy.exists() {
            return Ok(Self(None));
        }
        fs::write(policy, "#!/bin/sh\nexit 101\n")?;
        fs::set_permissions(policy, fs::Permissions::from_mode(0o755))?;
        Ok(Self(Some(policy)))
    }
}

impl Drop for NoAutostartGuard {
    fn drop(&mut self) {
        if let Some(policy) = self.0 {
            // A destructor cannot report the error, and the file only keeps services from starting.
            let _ = remove_file_if_exists(policy);
        }
    }
}

/// A shell script that tries each kernel feature in temporary namespaces and prints the missing
/// ones.
const KERNEL_PROBE_SCRIPT: &str = "
mount --make-rprivate / 2>/dev/null || { echo 'mount namespaces'; exit; }
mount -t proc proc /proc 2>/dev/null || echo 'PID namespaces'
ip link add br9 type bridge 2>/dev/null || echo 'network bridges (module bridge)'
ip link add v9 type veth peer name w9 2>/dev/null || echo 'virtual cables (module veth)'
iptables -w -t nat -A PREROUTING -p tcp -m comment --comment x -j DNAT --to-destination 10.0.0.1:1 2>/dev/null || echo 'iptables with NAT (modules ip_tables or nf_tables, nf_nat)'
iptables -w -A FORWARD -m conntrack --ctstate INVALID -m statistic --mode random --probability 0.5 -j DROP 2>/dev/null || echo 'iptables with conntrack and statistic'
sysctl -qw net.bridge.bridge-nf-call-iptables=1 2>/dev/null || echo 'iptables on bridges (module br_netfilter)'
mount -t tmpfs tmpfs /mnt 2>/dev/null && mkdir /mnt/l /mnt/u /mnt/w /mnt/m && mount -t overlay overlay -o lowerdir=/mnt/l,upperdir=/mnt/u,workdir=/mnt/w /mnt/m 2>/dev/null || echo 'overlay file systems (module overlay)'
losetup -f >/dev/null 2>&1 || echo 'loop devices (module loop)'
";

/// # Errors
/// If the kernel lacks a feature; all of them are named.
fn require_kernel_features() -> Result<()> {
    if find_program("modprobe").is_some() {
        let modules = [
            "overlay",
            "br_netfilter",
            "veth",
            "loop",
            "ip_tables",
            "nf_nat",
            "xt_conntrack",
            "xt_statistic",
        ];
        // Ignore failures: a built-in feature has no module, and the probe finds what is really
        // missing.
        let _ = run_checked(new_command(&["modprobe", "-a"]).args(modules));
    }

    let unshare_shell = [
        "unshare",
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "sh",
    ];
    let missing = run_with_input(&mut new_command(&unshare_shell), KERNEL_PROBE_SCRIPT).map_err(|cause| {
        anyhow!("The bed cannot run here because nobody may make namespaces in this kernel or container; use a virtual machine ({cause}).")
    })?;

    if !missing.is_empty() {
        let missing = missing.replace('\n', ", ");
        bail!(
            "The bed cannot run here because the kernel does not offer {missing}; load the modules or use a virtual machine with a distribution's kernel."
        );
    }
    Ok(())
}

const GIB: u64 = 1 << 30;

/// # Errors
/// If memory or disk are too small for a bed.
fn require_memory_and_disk(state: &Path) -> Result<()> {
    fs::create_dir_all(state)?;
    let available = meminfo_bytes("MemAvailable")?;
    ensure!(
        available >= 3 * GIB,
        "The machine is too busy for a bed because only {} MiB of memory are available; end something, 3 GiB are needed.",
        available >> 20
    );

    let disk = rustix::fs::statvfs(state)?;
    let free = disk.f_bavail * disk.f_frsize;
    ensure!(
        free >= 10 * GIB,
        "The disk is too full for a bed because only {} MiB are free in {}; free some, 10 GiB are needed.",
        free >> 20,
        state.display()
    );
    Ok(())
}

/// A field of /proc/meminfo in bytes.
///
/// # Errors
/// If the kernel does not report it.
pub(crate) fn meminfo_bytes(field: &str) -> Result<u64> {
    let table = fs::read_to_string("/proc/meminfo")?;
    let line = table
        .lines()
        .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib: u64 = line
        .and_then(|line| line.split_whitespace().next())
        .and_then(|number| number.parse().ok())
        .with_context(|| {
            format!("The size of a node is unknown because /proc/meminfo has no {field}.")
        })?;
    Ok(kib << 10)
}

fn high_load_warning() -> Option<String> {
    let load: f64 = fs::read_to_string("/proc/loadavg")
        .ok()?
        .split(' ')
        .next()?
        .parse()
        .ok()?;
    let cores = std::thread::available_parallelism().ok()?.get();
    let cores_f64 = f64::from(u32::try_from(cores).ok()?);

    (load > 4.0 * cores_f64).then(|| {
        format!("The machine is busy ({load:.0} processes want its {cores} cores): everything takes longer than it says.")
    })
}

/// The sysctl for inotify instances. Three kubelets need more than the kernel's default of 128.
const INOTIFY_LIMIT_PATH: &str = "/proc/sys/fs/inotify/max_user_instances";
const REQUIRED_INOTIFY_INSTANCES: u32 = 8192;

/// The host's inotify limit before the first bed of this boot came up.
#[derive(Serialize, Deserialize)]
struct OriginalLimits {
    #[serde(rename = "boot")]
    boot_id: String,
    #[serde(rename = "watchers")]
    inotify_instances: u32,
}

/// Raises the inotify limit for `bed`. It stays raised until the last bed goes down.
///
/// # Errors
/// If the setting cannot be changed or recorded.
pub(crate) fn raise_limits(bed: &Layout) -> Result<()> {
    let (record, beds_dir) = limit_record_paths();
    fs::create_dir_all(&beds_dir)?;

    let current_limit: u32 = fs::read_to_string(INOTIFY_LIMIT_PATH)?.trim().parse()?;
    let boot_id = current_boot_id();
    let is_recorded =
        read_record::<OriginalLimits>(&record).is_some_and(|original| original.boot_id == boot_id);
    if !is_recorded {
        // Beds of an earlier boot no longer need the limit.
        fs::remove_dir_all(&beds_dir)?;
        fs::create_dir_all(&beds_dir)?;
        write_record(
            &record,
            &OriginalLimits {
                boot_id,
                inotify_instances: current_limit,
            },
        )?;
    }

    fs::write(beds_dir.join(bed.name()), "")?;
    if current_limit < REQUIRED_INOTIFY_INSTANCES {
        fs::write(INOTIFY_LIMIT_PATH, REQUIRED_INOTIFY_INSTANCES.to_string()).with_context(|| {
            format!("{INOTIFY_LIMIT_PATH} cannot be raised to {REQUIRED_INOTIFY_INSTANCES}; the kubelets need it.")
        })?;
    }
    Ok(())
}

/// Restores the inotify limit if `bed` was the last bed that needed it.
///
/// # Errors
/// If the setting cannot be changed.
pub(crate) fn restore_limits(bed: &Layout) -> Result<()> {
    let (record, beds_dir) = limit_record_paths();
    remove_file_if_exists(&beds_dir.join(bed.name()))?;
    if fs::read_dir(&beds_dir).is_ok_and(|mut remaining| remaining.next().is_some()) {
        return Ok(());
    }

    if let Some(original) = read_record::<OriginalLimits>(&record)
        && original.boot_id == current_boot_id()
    {
        fs::write(INOTIFY_LIMIT_PATH, original.inotify_instances.to_string())?;
    }

    remove_file_if_exists(&record)?;
    for folder in [beds_dir.as_path(), &Path::new(STATE_DIR).join(".host")] {
        // The folder does not exist if no bed was up.
        let _ = fs::remove_dir(folder);
    }
    Ok(())
}

fn limit_record_paths() -> (PathBuf, PathBuf) {
    let shared = Path::new(STATE_DIR).join(".host");
    (shared.join("before.json"), shared.join("beds"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_on_path_and_by_place() {
        assert!(find_program("sh").is_some());
        assert!(find_program("/bin/sh").is_some());
        assert!(find_program("no-such-program").is_none());
        assert!(find_program("/no/such/file").is_none());
    }

    #[test]
    fn the_memory_of_the_machine_is_known() {
        let total = meminfo_bytes("MemTotal").unwrap();
        let available = meminfo_bytes("MemAvailable").unwrap();
        assert!(available <= total && total > GIB / 4);
        assert!(meminfo_bytes("NoSuchField").is_err());
    }
}
