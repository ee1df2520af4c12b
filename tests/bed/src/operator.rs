//! mariadb-operator in the bed: installed only on request, since its build takes minutes. One that
//! was installed by hand is used instead.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cache::{Cache, digest};
use crate::command::{run_checked, run_with_input};
use crate::layout::API_ADDRESS;
use crate::process::wait_until;
use crate::progress::{ProgressReporter, ProgressStep};
use crate::service::{Service, ServiceLocation, ServiceSpec};
use crate::{Bed, components, images};

/// The operator's manifests that its Go module does not ship.
const MANIFEST: &str = include_str!("operator.yaml");

/// Replacements in the generated manifests: original text and the bed's text. The annotation tells
/// the cert-controller which webhooks it owns.
const MANIFEST_REPLACEMENTS: [(&str, &str); 4] = [
    ("name: manager-role", "name: mariadb-operator"),
    (
        "name: validating-webhook-configuration",
        "name: mariadb-operator-webhook\n  annotations: {k8s.mariadb.com/webhook: \"\"}",
    ),
    ("name: webhook-service", "name: mariadb-operator-webhook"),
    ("namespace: system", "namespace: mariadb-operator"),
];

/// A MariaDB object that only the webhook rejects, because it enables both Galera and replication.
const INVALID_MARIADB: &str = r#"{"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB",
    "metadata": {"name": "refused", "namespace": "mariadb-operator"},
    "spec": {"replicas": 3, "storage": {"size": "1Gi"}, "galera": {"enabled": true}, "replication": {"enabled": true}}}"#;

const USUAL_INSTALL_DURATION: Duration = Duration::from_secs(15);

/// Installs mariadb-operator, or what is missing of it, in a running bed, and waits until its
/// webhook validates objects.
///
/// # Errors
/// If it cannot be built, the bed has no nodes, or a part of it does not become ready.
pub fn install_operator(bed: &Bed, progress: &ProgressReporter) -> Result<()> {
    let cache = Cache::open()?;
    if has_archive() {
        start_archive_store(bed, &components::ensure_minio(&cache, progress)?)?;
    }
    if let Some(version) = installed_version(bed).filter(|_| !was_installed(bed)) {
        let activity = format!("waiting for mariadb-operator {version}");
        return progress.run_step(activity, None, |step| wait_until_ready(bed, step));
    }

    let built = components::ensure_operator(&cache, progress)?;
    let image = images::ensure_operator_archive(&cache, progress)?;
    ensure!(
        !bed.nodes().is_empty(),
        "mariadb-operator needs nodes to run on; bring the bed up without --api-only."
    );

    progress.run_step(
        format!("starting mariadb-operator {}", components::OPERATOR_VERSION),
        Some(USUAL_INSTALL_DURATION),
        |step| {
            // Always import: a node may be new, and it is quick if the image is already there.
            bed.nodes()
                .iter()
                .try_for_each(|node| node.import_image(&image))?;
            apply_manifests(bed, &built, step)?;
            wait_until_ready(bed, step)
        },
    )
}

/// The tag of the image of the bed's operator, if it has one.
fn installed_version(bed: &Bed) -> Option<String> {
    let image = run_checked(&mut bed.kubectl(&[
        "--namespace=mariadb-operator",
        "get",
        "deployment/mariadb-operator",
        "--output=jsonpath={.spec.template.spec.containers[0].image}",
    ]));
    Some(image.ok()?.rsplit_once(':')?.1.to_owned())
}

/// What the records of trials and lives say about the operator, such as `26.6.0 with an archive`.
#[must_use]
pub fn describe_operator(bed: &Bed) -> Option<String> {
    let suffix = if has_archive() {
        " with an archive"
    } else {
        ""
    };
    Some(format!("{}{suffix}", installed_version(bed)?))
}

/// Whether the operator's replication clusters archive their binary logs, which needs version 26.
pub(crate) fn has_archive() -> bool {
    std::env::var_os("BED_OPERATOR_ARCHIVE").is_some()
}

/// The bucket of the archives, and also the user and the password of its store.
pub(crate) const ARCHIVE_NAME: &str = "operator-archive";

pub(crate) fn archive_address() -> String {
    format!("{API_ADDRESS}:9000")
}

pub(crate) fn archive_store(bed: &Bed) -> Service {
    let layout = bed.layout();
    Service::new(ARCHIVE_NAME, &layout.run_dir(), &layout.log_dir())
}

fn start_archive_store(bed: &Bed, minio: &Path) -> Result<()> {
    let folder = bed.layout().root().join(ARCHIVE_NAME);
    fs::create_dir_all(folder.join(ARCHIVE_NAME))?;
    let command_line = vec![
        "env".to_owned(),
        format!("HOME={}", folder.display()),
        format!("MINIO_ROOT_USER={ARCHIVE_NAME}"),
        format!("MINIO_ROOT_PASSWORD={ARCHIVE_NAME}"),
        "MINIO_UPDATE=off".to_owned(),
        "MINIO_BROWSER=off".to_owned(),
        minio.display().to_string(),
        "server".to_owned(),
        format!("--address={}", archive_address()),
        folder.display().to_string(),
    ];
    archive_store(bed).start(&ServiceSpec {
        location: ServiceLocation::Network(bed.layout().netns_path()),
        command_line,
        configuration: Vec::new(),
    })
}

/// Whether the bed has installed its own operator before.
pub(crate) fn was_installed(bed: &Bed) -> bool {
    record_path(bed).exists()
}

/// The file that holds the digest of the applied manifests.
fn record_path(bed: &Bed) -> PathBuf {
    bed.layout().root().join("operator")
}

fn apply_manifests(bed: &Bed, built: &Path, step: &ProgressStep) -> Result<()> {
    let read = |file: &str| {
        fs::read_to_string(built.join(file))
            .with_context(|| format!("The operator's {file} cannot be read"))
    };
    let objects = MANIFEST_REPLACEMENTS.iter().fold(
        format!(
            "{MANIFEST}---\n{}---\n{}",
            read("role.yaml")?,
            read("manifests.yaml")?
        ),
        |text, (from, to)| text.replace(from, to),
    );
    let crds = read("crds.yaml")?;

    let record = record_path(bed);
    let wanted_digest = digest([crds.as_str(), objects.as_str()]);
    if fs::read_to_string(&record).is_ok_and(|applied| applied == wanted_digest) {
        return Ok(());
    }

    // The CRDs are too large for the annotation of a client-side apply.
    let apply_args = [
        "apply",
        "--server-side",
        "--force-conflicts",
        "--filename=-",
    ];
    step.set_detail("kinds");
    run_with_input(&mut bed.kubectl(&apply_args), &crds)
        .context("The operator's kinds cannot be made")?;
    step.set_detail("objects");
    run_with_input(&mut bed.kubectl(&apply_args), &objects)
        .context("The operator's objects cannot be made")?;
    Ok(fs::write(record, wanted_digest)?)
}

fn wait_until_ready(bed: &Bed, step: &ProgressStep) -> Result<()> {
    for deployment in [
        "mariadb-operator-cert-controller",
        "mariadb-operator-webhook",
        "mariadb-operator",
    ] {
        step.set_detail(deployment);
        let rollout = [
            "--namespace=mariadb-operator",
            "rollout",
            "status",
            "--timeout=120s",
            &format!("deployment/{deployment}"),
        ];
        run_checked(&mut bed.kubectl(&rollout)).with_context(|| {
            format!("The part {deployment} of the operator does not become ready")
        })?;
    }

    let mut response = String::new();
    let is_validating = wait_until(Duration::from_secs(60), || {
        let create = ["create", "--dry-run=server", "--filename=-"];
        response = run_with_input(&mut bed.kubectl(&create), INVALID_MARIADB)
            .map_or_else(|why| format!("{why:#}"), |_| String::new());
        response.contains("denied the request")
    });
    ensure!(
        is_validating,
        "The operator's webhook does not judge what the API server sends it; the last response: {response}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_image_is_of_the_version_that_is_built() {
        let images: Vec<_> = MANIFEST
            .lines()
            .filter(|line| line.contains("bed.local/mariadb-operator:"))
            .collect();
        assert_eq!(images.len(), 4);
        let ours = format!(
            "bed.local/mariadb-operator:{}",
            components::OPERATOR_VERSION
        );
        assert!(
            images.iter().all(|line| line.ends_with(&ours)),
            "{images:?}"
        );
    }
}
