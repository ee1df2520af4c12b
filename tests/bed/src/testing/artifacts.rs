//! The artifacts that are kept of a failed test: the logs of its pods and of every component.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use super::cluster::TestCluster;
use super::run::run_with_timeout;
use super::shape::ManifestSource;
use crate::Bed;

/// Creates an empty folder for a trial's artifacts, and removes those of an earlier run.
///
/// # Errors
/// The folder cannot be made.
pub fn create_artifact_dir(bed: &Bed, trial: &str) -> Result<PathBuf> {
    let dir_name = trial.replace(
        |c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_',
        "-",
    );
    let folder = bed.layout().root().join("kept").join(dir_name);

    if folder.exists() {
        fs::remove_dir_all(&folder)
            .with_context(|| format!("{} cannot be removed", folder.display()))?;
    }
    fs::create_dir_all(&folder).with_context(|| format!("{} cannot be made", folder.display()))?;
    Ok(folder)
}

/// Saves the cluster's objects, events and pod logs, and all logs of the bed itself, in `folder`.
/// Errors are ignored, because the test has already failed for another reason.
pub fn save_artifacts(bed: &Bed, cluster: Option<&TestCluster>, folder: &Path) {
    if let Some(cluster) = cluster {
        let namespace = cluster.namespace.as_str();
        let objects = "statefulset,pod,pvc,service,endpointslice,pdb,configmap,job";
        save_kubectl_output(
            bed,
            folder,
            "objects.yaml",
            &["-n", namespace, "get", objects, "-o", "yaml"],
        );
        save_kubectl_output(
            bed,
            folder,
            "pods.txt",
            &["-n", namespace, "get", "pods", "-o", "wide"],
        );
        save_kubectl_output(
            bed,
            folder,
            "events.txt",
            &[
                "-n",
                namespace,
                "get",
                "events",
                "--sort-by=.metadata.creationTimestamp",
            ],
        );

        if cluster.shape.source == ManifestSource::Operator {
            save_kubectl_output(
                bed,
                folder,
                "operator.yaml",
                &[
                    "-n",
                    namespace,
                    "get",
                    "mariadb,backup,physicalbackup",
                    "-o",
                    "yaml",
                ],
            );
            save_kubectl_output(
                bed,
                folder,
                "operator.log",
                &[
                    "-n",
                    "mariadb-operator",
                    "logs",
                    "deployment/mariadb-operator",
                    "--timestamps",
                ],
            );
        }

        for pod in cluster.pod_names().unwrap_or_default() {
            save_kubectl_output(
                bed,
                folder,
                &format!("{pod}.log"),
                &[
                    "-n",
                    namespace,
                    "logs",
                    &pod,
                    "--timestamps",
                    "--all-containers",
                    "--prefix",
                ],
            );
            save_kubectl_output(
                bed,
                folder,
                &format!("{pod}.previous.log"),
                &[
                    "-n",
                    namespace,
                    "logs",
                    &pod,
                    "--timestamps",
                    "-c",
                    cluster.shape.layout().container,
                    "-p",
                ],
            );
        }
    }

    bed.copy_logs_to(&folder.join("bed")).ok();
}

fn save_kubectl_output(bed: &Bed, folder: &Path, file: &str, args: &[&str]) {
    if let Ok(result) = run_with_timeout(bed.kubectl(args), "", Duration::from_secs(15)) {
        let text = if result.is_success() {
            result.stdout
        } else {
            result.stderr
        };
        fs::write(folder.join(file), text).ok();
    }
}
