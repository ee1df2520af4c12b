//! `cargo tour`: shows the main commands on a cluster of the user's choice, while a pod writes, and
//! checks every acknowledged row. It judges only by kubectl and the servers, never by the plugin.

mod site;
mod steps;

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use comfy_table::{Table, presets};

use site::Site;
use steps::{STEPS, Tour};

/// Show and check the main commands of kubectl mariadb, in a new namespace
///
/// The cluster needs a default storage class, and room for six small servers.
#[derive(Parser)]
#[command(name = "cargo tour")]
struct Args {
    /// The kubeconfig context to use
    #[arg(long)]
    context: String,
    /// The official image, or one like it
    #[arg(long, default_value = "mariadb:lts")]
    image: String,
    /// Install this image, and upgrade to --image [default: roll out a changed pod template]
    #[arg(long, value_name = "IMAGE")]
    from: Option<String>,
    /// Leave the namespace and its clusters to play with
    #[arg(long)]
    keep: bool,
    /// The plugin to try [default: build it]
    #[arg(long, value_name = "FILE")]
    plugin: Option<PathBuf>,
}

/// 16 hexadecimal digits. The keys of a `RandomState` come from the operating system.
fn random_word() -> String {
    format!("{:016x}", RandomState::new().hash_one(()))
}

fn build_plugin() -> Result<PathBuf> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()))
        .args([
            "build",
            "--locked",
            "--bin=kubectl-mariadb",
            "--message-format=json-render-diagnostics",
        ])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
        .stderr(Stdio::inherit())
        .output()
        .context("cargo cannot be started")?;
    ensure!(output.status.success(), "the plugin cannot be built");
    let messages =
        serde_json::Deserializer::from_slice(&output.stdout).into_iter::<serde_json::Value>();
    let programs = messages
        .flatten()
        .filter_map(|message| Some(PathBuf::from(message["executable"].as_str()?)));
    programs.last().context("cargo has built no program")
}

/// Runs the steps until one fails, and returns a row for each, and whether all have passed.
fn run_steps(tour: &mut Tour) -> (Table, bool) {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(["STEP", "RESULT", "TIME", "ROWS CHECKED"]);
    let mut has_failed = false;
    for (title, step) in STEPS {
        if has_failed {
            table.add_row([title, "not run"]);
            continue;
        }
        println!("\n=== {title}");
        let began = Instant::now();
        let result = step(tour).and_then(|()| tour.check_rows());
        let time = format!("{} s", began.elapsed().as_secs());
        has_failed = result.is_err();
        match result {
            Ok(rows) => table.add_row([title, "passed", &time, &rows.to_string()]),
            Err(_) if site::is_interrupted() => table.add_row([title, "interrupted", &time]),
            Err(error) => {
                tour.site.show_pods();
                eprintln!("error: {error:#}");
                table.add_row([title, "FAILED", &time])
            }
        };
    }
    (table, !has_failed)
}

fn run(args: Args) -> Result<bool> {
    let mut site = Site::connect(
        args.context,
        format!("mariadb-tour-{}", &random_word()[..6]),
    )?;
    site.plugin = match args.plugin {
        Some(file) => std::path::absolute(file)?,
        None => build_plugin()?,
    };
    let mut tour = Tour::new(site, args.image, args.from)?;
    site::catch_interrupts()?;

    let created = tour.site.create_namespace();
    let outcome = created.map(|()| run_steps(&mut tour));
    let Site {
        context,
        namespace,
        plugin,
    } = &tour.site;
    let removed = if args.keep && outcome.is_ok() {
        println!(
            "\nTo look around:  {} status --context {context} -n {namespace}",
            plugin.display()
        );
        println!("To remove it:    kubectl --context {context} delete namespace {namespace}");
        Ok(())
    } else {
        tour.site.remove_namespace()
    };
    let (table, has_passed) = outcome?;
    println!("\n{}", table.trim_fmt());
    removed.map(|()| has_passed)
}

fn main() -> ExitCode {
    let result = run(Args::parse());
    if let Err(error) = &result {
        eprintln!("error: {error:#}");
    }
    match result {
        Ok(true) => ExitCode::SUCCESS,
        _ if site::is_interrupted() => ExitCode::from(130),
        _ => ExitCode::FAILURE,
    }
}
