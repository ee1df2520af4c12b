//! `cargo bed demo`: from nothing to `kubectl mariadb status` on a real Galera cluster.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::images::ServerImages;
use bed::progress::ProgressReporter;
use bed::testing::shape::{
    CLUSTER_NAME, ClusterKind, ClusterPasswords, ClusterShape, MariadbSeries,
};
use bed::{Bed, UpOptions};
use serde_json::json;

use super::cargo::cargo_build;
use super::shell::set_bed_environment;

/// The namespace of the demo cluster that runs from a plain StatefulSet.
pub const DEMO_NAMESPACE: &str = "demo";

/// Where to show it.
#[derive(clap::Args)]
pub struct DemoArgs {
    /// Show it on your own cluster: the kubeconfig to use. Nothing but the plugin is built
    #[arg(long)]
    kubeconfig: Option<PathBuf>,
    /// Show it on your own cluster: the context to use
    #[arg(long)]
    context: Option<String>,
    /// Who runs the cluster that is shown
    #[arg(long, value_enum, default_value_t = DemoSource::Plain, conflicts_with_all = ["kubeconfig", "context"])]
    source: DemoSource,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum DemoSource {
    /// A StatefulSet written by hand
    Plain,
    /// mariadb-operator
    Operator,
    /// A chart like Bitnami's mariadb-galera
    Bitnami,
}

impl DemoSource {
    fn shape(self) -> ClusterShape {
        match self {
            Self::Plain => ClusterShape::new(ClusterKind::Galera, MariadbSeries::V11_8),
            Self::Operator => ClusterShape::operator(ClusterKind::Galera, MariadbSeries::V11_8),
            Self::Bitnami => ClusterShape::bitnami(MariadbSeries::V11_8),
        }
    }

    const fn namespace(self) -> &'static str {
        match self {
            Self::Plain => DEMO_NAMESPACE,
            Self::Operator => "demo-operator",
            Self::Bitnami => "demo-bitnami",
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::Plain => "a plain StatefulSet",
            Self::Operator => "mariadb-operator",
            Self::Bitnami => "a chart like Bitnami's",
        }
    }
}

impl DemoArgs {
    pub const fn uses_own_cluster(&self) -> bool {
        self.kubeconfig.is_some() || self.context.is_some()
    }
}

/// Shows the plugin on a new cluster in `bed`, or on the user's own clusters.
///
/// # Errors
/// A one-sentence description of what does not work.
pub fn run(bed: &Bed, args: &DemoArgs) -> Result<ExitCode> {
    let progress = ProgressReporter::new();
    if args.uses_own_cluster() {
        return run_on_own_cluster(&build_plugin(BuildProfile::Release, &progress)?, args);
    }

    let plugin = prepare_demo(
        bed,
        args.source,
        ServerImages::Newest,
        BuildProfile::Dev,
        &progress,
    )?;
    let namespace = args.source.namespace();
    println!("\n$ kubectl mariadb status -n {namespace} {CLUSTER_NAME}");
    let mut status = bed.command(&[
        "kubectl",
        "mariadb",
        "status",
        "-n",
        namespace,
        CLUSTER_NAME,
    ]);
    set_bed_environment(&mut status, bed, plugin.parent())?;
    let exit_status = status.status().context("kubectl cannot be started")?;

    print_next_steps(bed, namespace);
    Ok(to_exit_code(exit_status))
}

/// Brings up the bed, builds the plugin and starts the demo cluster of `source`. Returns the
/// plugin's path.
///
/// # Errors
/// A one-sentence description of what does not work.
pub fn prepare_demo(
    bed: &Bed,
    source: DemoSource,
    server_images: ServerImages,
    profile: BuildProfile,
    progress: &ProgressReporter,
) -> Result<PathBuf> {
    let options = UpOptions {
        with_operator: source == DemoSource::Operator,
        server_images,
        progress: progress.clone(),
        ..UpOptions::default()
    };
    std::thread::scope(|scope| {
        let built = scope.spawn(|| build_plugin(profile, progress));
        bed::build_with_low_priority(&options)?;
        bed.up(&options)?;
        start_cluster(bed, source, progress)?;
        built
            .join()
            .map_err(|_| anyhow::anyhow!("The build of the plugin panicked."))?
    })
}

/// Creates the demo cluster of `source`, and waits until it is ready.
fn start_cluster(bed: &Bed, source: DemoSource, progress: &ProgressReporter) -> Result<()> {
    create_cluster(bed, source)?;
    let namespace = source.namespace();
    let from = source.description();
    let activity = format!("starting a Galera cluster of three members from {from}");
    progress.run_step(activity, Some(Duration::from_secs(40)), |_| {
        let set = format!("statefulset/{CLUSTER_NAME}");
        let wait_args: &[&str] = match source {
            DemoSource::Operator => &["wait", "--for=condition=Ready", "mariadb.k8s.mariadb.com", CLUSTER_NAME],
            DemoSource::Plain | DemoSource::Bitnami => &["rollout", "status", &set],
        };
        let output = bed.kubectl(wait_args).args(["--timeout=300s", "--namespace", namespace]).output()?;
        ensure!(
            output.status.success(),
            "The Galera cluster does not start; look at it with `cargo bed shell -- kubectl -n {namespace} describe pods`."
        );
        Ok(())
    })
}

/// How the plugin is built.
#[derive(Clone, Copy)]
pub enum BuildProfile {
    /// The profile of the tests, which share the build.
    Dev,
    /// The release profile, for a binary that the user keeps or that is measured.
    Release,
}

fn build_plugin(profile: BuildProfile, progress: &ProgressReporter) -> Result<PathBuf> {
    let (args, usual_seconds): (&[&str], _) = match profile {
        // A `--package` would change the features of the dependencies.
        BuildProfile::Dev => (&["build", "--bin=kubectl-mariadb"], 420),
        BuildProfile::Release => (&["build", "--release", "--package=kubectl-mariadb"], 360),
    };
    progress.run_step(
        "building the plugin",
        Some(Duration::from_secs(usual_seconds)),
        |_| {
            let built = cargo_build(args)?;
            built.binary_path("kubectl-mariadb").map(Path::to_owned)
        },
    )
}

fn run_on_own_cluster(plugin: &Path, args: &DemoArgs) -> Result<ExitCode> {
    let mut status = Command::new(plugin);
    status.args(["status", "--all-namespaces"]);
    if let Some(kubeconfig) = &args.kubeconfig {
        status.arg("--kubeconfig").arg(kubeconfig);
    }
    if let Some(context) = &args.context {
        status.arg("--context").arg(context);
    }

    let exit_status = status.status().context("The plugin cannot be started")?;
    println!(
        "\nThe plugin is {}; copy it to a folder of your PATH and say `kubectl mariadb --help`.",
        plugin.display()
    );
    Ok(to_exit_code(exit_status))
}

/// Applies the objects of the demo cluster; existing Secrets are kept.
fn create_cluster(bed: &Bed, source: DemoSource) -> Result<()> {
    let namespace = source.namespace();
    let secrets = ClusterPasswords {
        root: random_password()?,
        writer: random_password()?,
        replication: random_password()?,
    };
    let mut objects =
        vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})];
    objects.extend(source.shape().objects(&secrets));
    // The passwords of a running cluster must not change under it.
    let (secret_objects, other_objects): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|object| object["kind"] == "Secret");

    for (verb, items, may_exist) in [
        ("apply", &other_objects[..1], false),
        ("create", &secret_objects[..], true),
        ("apply", &other_objects[1..], false),
    ] {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
        let args = [verb, "--namespace", namespace, "--filename=-"];
        match bed::command::run_with_input(&mut bed.kubectl(&args), &list) {
            Err(cause) if may_exist && cause.to_string().contains("AlreadyExists") => {}
            result => drop(result.context("The Galera cluster cannot be created")?),
        }
    }
    Ok(())
}

/// Generates a password from 128 random bits.
fn random_password() -> Result<String> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

fn to_exit_code(status: std::process::ExitStatus) -> ExitCode {
    status
        .code()
        .and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from)
}

fn print_next_steps(bed: &Bed, namespace: &str) {
    let name = bed.layout().name();
    let cargo_bed = if name == "bed" {
        String::from("cargo bed")
    } else {
        format!("cargo bed --name {name}")
    };
    println!(
        "
Next steps:
  {cargo_bed} shell                      a shell with kubectl and kubectl mariadb; the cluster is in namespace {namespace}
  {cargo_bed} shell -- kubectl mariadb status -n {namespace} {CLUSTER_NAME}
Break something and look again:
  {cargo_bed} node n2 off                cut a node's power (`on` gives it back)
  {cargo_bed} node n3 cut                pull a node's network cable (`heal` plugs it in)
  {cargo_bed} api-server kill            (`start` brings it back)
  {cargo_bed} shell -- kubectl -n {namespace} delete pod {CLUSTER_NAME}-1
Take it down:
  {cargo_bed} down                       keeps its state for the next `up`; --purge throws it away"
    );
}
