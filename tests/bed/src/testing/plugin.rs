//! The plugin as its users run it: the real binary, a kubeconfig, a deadline.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::cluster::TestCluster;
use super::run::{ProcessOutput, run_with_timeout};
use crate::Bed;

/// The environment variable that names the binary under test.
pub const BINARY_ENV_VAR: &str = "KUBECTL_MARIADB";

/// The default timeout of a run: longer than any `status` may take with dead pods and a dead API
/// server.
const RUN_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Clone, Debug)]
pub struct Plugin {
    binary: PathBuf,
    kubeconfig: PathBuf,
    netns_path: PathBuf,
    working_dir: PathBuf,
}

/// The output of `status`, both as JSON and as the table that a person sees.
#[derive(Clone, Debug)]
pub struct StatusOutput {
    pub document: Value,
    pub json_run: ProcessOutput,
    pub table_run: ProcessOutput,
}

impl Plugin {
    /// # Errors
    /// There is no binary: neither `KUBECTL_MARIADB` nor the build folder of this test has one.
    pub fn for_bed(bed: &Bed) -> Result<Self> {
        let find_built_binary = || -> Option<PathBuf> {
            let current_exe = std::env::current_exe().ok()?;
            // target/debug/deps/e2e-… and target/debug/bed both end in target/debug.
            current_exe
                .ancestors()
                .skip(1)
                .take(2)
                .map(|folder| folder.join("kubectl-mariadb"))
                .find(|file| file.exists())
        };

        let binary = std::env::var_os(BINARY_ENV_VAR)
            .map(PathBuf::from)
            .or_else(find_built_binary);
        let binary = binary.with_context(|| {
            format!("there is no kubectl-mariadb to test; build it or name it in {BINARY_ENV_VAR}")
        })?;
        Self::at(bed, &binary)
    }

    /// # Errors
    /// There is no such file.
    pub fn at(bed: &Bed, binary: &Path) -> Result<Self> {
        ensure!(
            binary.exists(),
            "{BINARY_ENV_VAR} names {}, which is not there",
            binary.display()
        );

        Ok(Self {
            binary: std::path::absolute(binary)?,
            kubeconfig: bed.kubeconfig(),
            netns_path: bed.layout().netns_path(),
            working_dir: ".".into(),
        })
    }

    #[must_use]
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// Returns a copy that runs with another kubeconfig.
    #[must_use]
    pub fn with_kubeconfig(&self, kubeconfig: &Path) -> Self {
        Self {
            kubeconfig: kubeconfig.to_owned(),
            ..self.clone()
        }
    }

    /// Returns a copy that runs in another working directory.
    #[must_use]
    pub fn with_working_dir(&self, folder: &Path) -> Self {
        Self {
            working_dir: folder.to_owned(),
            ..self.clone()
        }
    }

    /// Builds the command `kubectl mariadb ARGS`, in the bed's network and with a clean
    /// environment.
    #[must_use]
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={}", self.netns_path.display()))
            .arg("--")
            .arg(&self.binary)
            .args(args);
        command
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .env("HOME", "/nonexistent")
            .env("COLUMNS", "80");
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .current_dir(&self.working_dir);
        command
    }

    /// # Errors
    /// It is not done after 40 s.
    pub fn run(&self, args: &[&str]) -> Result<ProcessOutput> {
        run_with_timeout(self.command(args), "", RUN_TIMEOUT)
    }

    /// Runs the plugin with a custom timeout, for commands that wait for pods.
    ///
    /// # Errors
    /// It is not done within `timeout`.
    pub fn run_within(&self, args: &[&str], timeout: Duration) -> Result<ProcessOutput> {
        run_with_timeout(self.command(args), "", timeout)
    }

    /// Runs `status` for the cluster twice, as a table and as JSON, with `extra_args`.
    ///
    /// # Errors
    /// It times out, or `-o json` prints anything but one document.
    pub fn status(&self, cluster: &TestCluster, extra_args: &[&str]) -> Result<StatusOutput> {
        let target = cluster.shape.target();
        let mut args = vec!["status", &target, "-n", &cluster.namespace];
        args.extend(extra_args);
        let table_run = self.run(&args)?;
        args.extend(["-o", "json"]);
        let json_run = self.run(&args)?;

        let document = serde_json::from_str(&json_run.stdout).with_context(|| {
            format!(
                "`status -o json` ended with {:?} and no document: {}{}",
                json_run.code, json_run.stdout, json_run.stderr
            )
        })?;
        Ok(StatusOutput {
            document,
            json_run,
            table_run,
        })
    }
}

impl StatusOutput {
    /// Codes of all findings.
    #[must_use]
    pub fn finding_codes(&self) -> BTreeSet<&str> {
        self.findings()
            .filter_map(|finding| finding["code"].as_str())
            .collect()
    }

    pub fn findings(&self) -> impl Iterator<Item = &Value> {
        self.document["findings"].as_array().into_iter().flatten()
    }

    /// The exit codes and the output of both runs, for the report of a failed test.
    #[must_use]
    pub fn transcript(&self) -> String {
        format!(
            "exit {:?} and {:?}\n{}{}\n{}",
            self.table_run.code,
            self.json_run.code,
            self.table_run.stdout,
            self.table_run.stderr,
            self.json_run.stdout
        )
    }
}
