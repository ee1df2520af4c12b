//! One containerd root that holds every image; each node gets it by hard links.
//!
//! Importing costs about 13 s per GB, which each node would otherwise pay again.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::cache::{Cache, digest};
use crate::command::{new_command, run_checked};
use crate::progress::{ProgressReporter, ProgressStep};

const CACHE_KIND: &str = "containerd";

/// A script that starts containerd in its own namespaces and imports the archives one by one.
/// Arguments: folder, archives.
const IMPORT_SCRIPT: &str = r#"
set -e
place=$1; shift
mount -t tmpfs tmpfs /run; mkdir -p /run/containerd
containerd --config "$place/containerd.toml" --log-level warn >"$place/containerd.log" 2>&1 &
for try in $(seq 200); do [ -S /run/containerd/containerd.sock ] && break; sleep 0.05; done
for archive; do
    ctr -n k8s.io images import --snapshotter overlayfs --digests=false "$archive" >&2
done
kill %1; wait %1 || true
"#;

/// The images that every node has.
pub(crate) struct NodeImages {
    /// A folder whose `root` is a containerd root with these images.
    pub template: PathBuf,
    /// The same images for a node that runs already.
    pub archives: Vec<PathBuf>,
}

/// Unpacks the images of all `archives` (docker-archive or OCI tars).
///
/// # Errors
/// If containerd refuses one of them.
pub(crate) fn build_containerd_template(
    cache: &Cache,
    progress: &ProgressReporter,
    archives: Vec<PathBuf>,
) -> Result<NodeImages> {
    let mut inputs = vec![run_checked(&mut new_command(&["containerd", "--version"]))?];
    for archive in &archives {
        let metadata = fs::metadata(archive)
            .with_context(|| format!("The image {} is not there", archive.display()))?;
        inputs.push(archive.display().to_string());
        inputs.push(format!("{} {}", metadata.size(), metadata.mtime()));
    }

    let inputs = digest(&inputs);
    let template_dir = cache.get_or_build(CACHE_KIND, &inputs, |template_dir| {
        let activity = format!("unpacking {} images for the nodes", archives.len());
        let usual = Duration::from_secs(30);
        progress.run_step(activity, Some(usual), |step| {
            import_archives(template_dir, &archives, step)
        })
    })?;

    // A template is large, and nodes made from an older one have their own hard links to it.
    cache.keep_only(CACHE_KIND, &inputs)?;
    Ok(NodeImages {
        template: template_dir,
        archives,
    })
}

fn import_archives(template_dir: &Path, archives: &[PathBuf], step: &ProgressStep) -> Result<()> {
    step.set_detail("with containerd");
    fs::write(
        template_dir.join("containerd.toml"),
        containerd_config(&template_dir.join("root")),
    )?;

    let namespace_flags = [
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "--propagation",
        "private",
    ];
    let mut unshare = Command::new("unshare");
    unshare
        .args(namespace_flags)
        .args(["bash", "-c", IMPORT_SCRIPT, "import"]);
    run_checked(unshare.arg(template_dir).args(archives))
        .with_context(|| "The images cannot be unpacked")?;
    Ok(())
}

fn containerd_config(root: &Path) -> String {
    let root = root.display();
    format!(
        r#"version = 2
root = "{root}"
state = "/run/containerd"
disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.aufs", "io.containerd.internal.v1.opt", "io.containerd.grpc.v1.cri"]
[grpc]
  address = "/run/containerd/containerd.sock"
"#
    )
}
