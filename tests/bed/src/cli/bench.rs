//! `cargo bed bench`: the figures of `docs/performance.md`, on the cluster of the demo.

use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use bed::Bed;
use bed::images::ServerImages;
use bed::progress::ProgressReporter;
use bed::testing::plugin::BINARY_ENV_VAR;
use bed::testing::shape::CLUSTER_NAME;

use super::cargo::cargo_build;
use super::demo::{self, BuildProfile, DEMO_NAMESPACE, DemoSource};
use super::shell::set_bed_environment;

/// Runs the benchmark inside the bed's network; `parts` selects parts of it.
///
/// # Errors
/// A one-sentence description of what does not work. A slow result is not an error.
pub fn run(bed: &Bed, parts: &[String]) -> Result<ExitCode> {
    // Build this before the plugin: both builds write the plugin to the same path, and the
    // benchmark build includes test-only code.
    let speed = cargo_build(&[
        "bench",
        "--package=kubectl-mariadb",
        "--bench=speed",
        "--no-run",
    ])?;
    let progress = ProgressReporter::new();
    if parts.iter().any(|part| "backup".contains(part.as_str())) {
        bed::host::install_packages(&["mydumper"], &progress)?;
    }
    let plugin = demo::prepare_demo(
        bed,
        DemoSource::Plain,
        ServerImages::All,
        BuildProfile::Release,
        &progress,
    )?;

    let images = bed::images::upgrade_versions("11.8")?;
    let patch = images.newest.version.rsplit('.').next().unwrap_or_default();
    bed.enter_network()?;
    let mut bench = Command::new(speed.test_path("speed")?);
    set_bed_environment(&mut bench, bed, plugin.parent())?;
    bench
        .args(parts)
        .env(BINARY_ENV_VAR, &plugin)
        .env(
            "SPEED_IMAGES",
            format!("{} {}", images.other.image, images.newest.image),
        )
        .env(
            "SPEED_TAGS",
            format!("{0} {0}.{patch}", images.newest.image),
        )
        .env("SPEED_CLUSTER", format!("{DEMO_NAMESPACE}/{CLUSTER_NAME}"));

    let status = bench.status().context("The benchmark cannot be started")?;
    Ok(if status.success() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
