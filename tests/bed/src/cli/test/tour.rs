//! `cargo tour` as a test: it is the trial of `scale`, `upgrade --partition` and `galera recover` in
//! every run.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result};
use bed::images::GivenImage;
use bed::testing::artifacts::create_artifact_dir;
use bed::{Bed, images};

use super::super::cargo::cargo_build;
use super::outcome::TestCounts;

/// Its servers start sooner than those of 11.8, which each generate a TLS key.
const SERIES: &str = "10.11";

/// Takes the tour on the running bed. Its output is shown only if it fails.
pub fn take(bed: &Bed, plugin: &Path) -> Result<TestCounts> {
    let built = cargo_build(&["build", "--bin=tour"])?;
    let images = images::upgrade_versions(GivenImage::get().map_or(SERIES, GivenImage::series))?
        .without_downgrade();
    let folder = create_artifact_dir(bed, "tour")?;
    let transcript = folder.join("transcript.txt");
    let output = File::create(&transcript)?;
    let layout = bed.layout();

    let began = Instant::now();
    let status = Command::new("nsenter")
        .arg(format!("--net={}", layout.netns_path().display()))
        .arg(built.binary_path("tour")?)
        .args(["--context", "bed"])
        .args([
            "--from",
            &images.newest.image,
            "--image",
            &images.other.image,
        ])
        .arg("--plugin")
        .arg(plugin)
        .env_clear()
        .env("PATH", format!("{}:/usr/bin", layout.bin_dir().display()))
        .env("HOME", &folder)
        .env("KUBECONFIG", bed.kubeconfig())
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .status()
        .context("the tour cannot be started")?;

    let seconds = began.elapsed().as_secs();
    if status.success() {
        println!("tour: ok ({seconds} s)");
        fs::remove_dir_all(folder)?;
    } else {
        println!("{}\ntour: FAILED", fs::read_to_string(transcript)?);
    }
    Ok(TestCounts::from_check(status.success()))
}
