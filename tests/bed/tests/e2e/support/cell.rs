//! One cell: writers run from its beginning to its end, and their rows are compared afterwards.

use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::cluster::{IS_READ_ONLY_SQL, TestCluster};
use bed::testing::oracle;
use bed::testing::shape::{CLIENT_SERVICE, CLUSTER_NAME, ClusterKind, ManifestSource, PRIMARY_SET};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable;
use serde_json::Value;

use crate::grastate::ensure_no_helpers_remain;
use crate::mixes::is_unfinished;
use crate::operations::describe_output;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// Longer than the plugin's own limit of 15 minutes, so that its message is seen.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(16 * 60);
/// Slow writers leave CPU time for the other rows of a run.
const ROW_DELAY: Duration = Duration::from_millis(250);
const WRITERS: usize = 2;

/// The Service of mariadb-operator that selects the primary.
pub const OPERATOR_PRIMARY_SERVICE: &str = "db-primary";

pub struct Cell<'a> {
    pub stage: &'a mut TestStage,
    writers: Writers,
}

/// A command of the plugin that was refused, or ended with an exit code other than 0.
#[derive(Debug)]
pub struct CommandFailure {
    /// The code of the refusal, or else the exit code.
    pub code: String,
    pub document: Value,
    transcript: String,
}

impl fmt::Display for CommandFailure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.code, self.transcript)
    }
}

impl std::error::Error for CommandFailure {}

impl<'a> Cell<'a> {
    /// Starts the writers, and waits for their first row.
    pub fn begin(stage: &'a mut TestStage) -> Result<Self> {
        let target = match client_service(&stage.cluster) {
            Some(service) => WriteTarget::ServiceWithRoot(service.to_owned()),
            None => WriteTarget::Pod(writable_ordinal(&stage.cluster)?),
        };
        let log = stage.artifacts_folder.join("acknowledged");
        let writers = Writers::start_steady(&stage.cluster, &target, WRITERS, ROW_DELAY, &log)?;
        writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
        Ok(Self { stage, writers })
    }

    /// Checks that the cluster is healthy and writable, and has every acknowledged row on every
    /// member. Returns the number of these rows.
    pub fn finish(self) -> Result<usize> {
        self.wait_for_writes()?;
        let written = self.writers.stop()?;

        self.stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
        oracle::check_final_state(&self.stage.cluster, &written.acknowledged)?;
        ensure!(!is_unfinished(self.stage)?, "an operation is unfinished");
        ensure_no_helpers_remain(self.stage)?;
        Ok(written.acknowledged.row_count())
    }

    pub fn cluster(&self) -> &TestCluster {
        &self.stage.cluster
    }

    /// Waits until clients can write. Where no Service leads them to the primary, they are given
    /// its address first.
    pub fn wait_for_writes(&self) -> Result<()> {
        self.redirect_writers();
        self.writers
            .wait_for_next_row(DEFAULT_WAIT_TIMEOUT)
            .map(drop)
    }

    /// Gives writers that use no Service the address of the only writable server, if there is one.
    pub fn redirect_writers(&self) {
        if client_service(self.cluster()).is_none()
            && let Ok(primary) = writable_ordinal(self.cluster())
        {
            self.writers.redirect_to(primary);
        }
    }

    /// Runs a command of the plugin with the cluster as its target.
    pub fn run_on_cluster(&self, args: &[&str]) -> Result<Value> {
        self.run(&[args, &[&self.cluster().shape.target()]].concat())
    }

    /// Runs a command of the plugin in the cluster's namespace.
    pub fn run(&self, args: &[&str]) -> Result<Value> {
        self.run_as_given(&[args, &["-n", &self.cluster().namespace]].concat())
    }

    /// Runs a command of the plugin, and returns its JSON document. Any exit code but 0 is a
    /// [`CommandFailure`].
    pub fn run_as_given(&self, args: &[&str]) -> Result<Value> {
        let mut args = [args, &["-o", "json"]].concat();
        if !args.iter().any(|arg| arg.starts_with("--pod-timeout")) {
            args.push(LONG_POD_TIMEOUT_FLAG);
        }
        let output = self.stage.plugin.run_within(&args, COMMAND_TIMEOUT)?;
        let document: Value = serde_json::from_str(&output.stdout).unwrap_or_default();

        let command = format!("kubectl mariadb {}", args.join(" "));
        let log = self.stage.artifacts_folder.join("commands.log");
        let mut log = File::options().create(true).append(true).open(log)?;
        writeln!(log, "$ {command}\n{}", describe_output(&output))?;
        if output.is_success() {
            return Ok(document);
        }

        let code = document["code"].as_str().map_or_else(
            || format!("exit code {}", output.code.unwrap_or(-1)),
            str::to_owned,
        );
        let summary = match document["kind"].as_str() {
            Some("Status") => &document["findings"],
            _ => &document,
        };
        let transcript = format!("{command}\n{}{summary:#}", output.stderr);
        Err(CommandFailure {
            code,
            document,
            transcript,
        }
        .into())
    }
}

/// The Service through which clients write, or `None` if they use the name of the primary's pod.
pub fn client_service(cluster: &TestCluster) -> Option<&'static str> {
    match (cluster.shape.source, cluster.shape.kind) {
        (ManifestSource::Textbook, _) => None,
        (ManifestSource::TwoSets, _) => Some(PRIMARY_SET),
        (ManifestSource::Bitnami, _) | (ManifestSource::Operator, ClusterKind::Single) => {
            Some(CLUSTER_NAME)
        }
        (ManifestSource::Operator, _) => Some(OPERATOR_PRIMARY_SERVICE),
        _ => Some(CLIENT_SERVICE),
    }
}

/// The only server that is writable. With Galera, the first one.
pub fn writable_ordinal(cluster: &TestCluster) -> Result<u32> {
    let is_writable = |ordinal: &u32| {
        let read_only = cluster
            .pod(*ordinal)
            .and_then(|pod| Ok(cluster.connect(&pod)?.query_first(IS_READ_ONLY_SQL)?));
        matches!(read_only, Ok(Some(0_u8)))
    };
    let writable: Vec<u32> = cluster.shape.ordinals().filter(is_writable).collect();

    ensure!(
        writable.len() < 2 || cluster.shape.kind == ClusterKind::Galera,
        "several servers are writable: {writable:?}"
    );
    writable.first().copied().context("no server is writable")
}
