//! `cargo bed life`: plays drawn or stored lives.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bed::operator::describe_operator;
use bed::progress::ProgressReporter;
use bed::testing::plugin::BINARY_ENV_VAR;
use bed::testing::plugin_version::PluginVersion;
use bed::testing::reliability::lives::{LifeRecord, save_lives};
use bed::testing::reliability::update_page;
use bed::{Bed, UpOptions};
use jiff::SignedDuration;

use super::cargo::build_for_tests;
use crate::life::batch::{Batch, NamedLife};
use crate::life::known::stored_lives;

/// How many seeds are tried for one life that `--with` accepts.
const MAX_DRAWS: usize = 10_000;

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("lives").required(true).multiple(true))]
pub struct LifeArgs {
    /// Replay these files
    #[arg(group = "lives")]
    files: Vec<PathBuf>,
    /// Play the life of this seed; may be repeated
    #[arg(long, group = "lives", value_name = "N")]
    seed: Vec<u64>,
    /// Replay all of tests/bed/lives; the known failures must still fail
    #[arg(long, group = "lives")]
    stored: bool,
    /// Start lives of fresh seeds for this long, such as 40m
    #[arg(long, group = "lives", value_name = "DURATION", value_parser = parse_duration)]
    within: Option<Duration>,
    /// With --within: only lives that contain this text, such as galera; may be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    with: Vec<String>,
    /// With --within: start no more than this many lives
    #[arg(long, value_name = "N", requires = "within")]
    count: Option<NonZeroUsize>,
    /// Number of lives at once
    #[arg(long, value_name = "N", default_value = "4")]
    clusters: NonZeroUsize,
    /// Only print the lives
    #[arg(long, conflicts_with_all = ["within", "shorten"])]
    print: bool,
    /// Remove the events that the last harm does not depend on
    #[arg(long, conflicts_with_all = ["within", "stored"])]
    shorten: bool,
}

fn parse_duration(text: &str) -> Result<Duration> {
    let duration: SignedDuration = text
        .parse()
        .ok()
        .context("write a number with its unit, such as 40m")?;
    ensure!(duration.is_positive(), "it must be above zero");
    Ok(duration.unsigned_abs())
}

/// Starts the bed if necessary, and leaves it up.
///
/// # Errors
/// If a file is no life, or the bed or the plugin cannot be built.
pub fn run(bed: &Bed, args: &LifeArgs) -> Result<ExitCode> {
    let lives = first_lives(args)?;
    if args.print {
        for NamedLife { name, life } in &lives {
            println!("# {name}\n{life}");
        }
        return Ok(ExitCode::SUCCESS);
    }

    let plugin = match std::env::var_os(BINARY_ENV_VAR) {
        Some(path) => PathBuf::from(path),
        None => ProgressReporter::new().run_step("building the plugin", None, |_| {
            Ok(build_for_tests()?
                .binary_path("kubectl-mariadb")?
                .to_owned())
        })?,
    };
    // Also if it is up: after the demo, it lacks images.
    bed.up(&UpOptions::default())?;
    if args.within.is_some() || lives.iter().any(NamedLife::needs_operator) {
        bed::operator::install_operator(bed, &ProgressReporter::new())?;
    }

    // Lives run in the bed's network, where nothing can be fetched.
    bed::images::ensure_exporter_image(&bed::cache::Cache::open()?, &ProgressReporter::new())?;

    let batch = Batch::new(bed, &plugin)?;
    if args.shorten {
        lives.into_iter().try_for_each(|life| batch.shorten(life))?;
        return Ok(ExitCode::SUCCESS);
    }

    let kept = bed.layout().root().join("kept");
    println!(
        "The transcripts of running and failed lives are in {}.",
        kept.display()
    );
    let start = Instant::now();
    let fresh =
        std::iter::from_fn(|| (start.elapsed() < args.within?).then(|| fresh_life(&args.with)));
    let count = args.count.map_or(usize::MAX, NonZeroUsize::get);
    let queue = lives.into_iter().map(Ok).chain(fresh).take(count);
    let version = PluginVersion::of_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let outcomes = batch.play_all(queue, args.clusters.get())?;

    // Chosen lives are no sample, and another binary is not these sources.
    let is_sample =
        args.with.is_empty() && args.files.is_empty() && args.seed.is_empty() && !args.stored;
    if is_sample && std::env::var_os(BINARY_ENV_VAR).is_none() {
        let plugin = (version.unwrap_or_default())
            .with_server(bed::images::GivenImage::get())
            .with_operator(describe_operator(bed).as_deref());
        let records = outcomes.iter().map(|(_, report)| LifeRecord {
            name: report.name.clone(),
            plugin: plugin.clone(),
            harms: report
                .harms
                .iter()
                .map(|harm| format!("{}: after `{}`", harm.rule, harm.event))
                .collect(),
            doubt: report.doubt(None),
        });
        save_lives(records.collect())?;
        update_page(bed.layout().root())?;
    }

    let mut counts = BTreeMap::new();
    for (verdict, report) in &outcomes {
        *counts.entry(verdict.label()).or_insert(0) += 1;
        *counts.entry("total commands").or_insert(0) += report.commands;
        *counts.entry("total commands refused").or_insert(0) += report.refusals;
    }
    println!();
    for (label, count) in counts {
        println!("{count:>5} {label}");
    }
    let is_success = outcomes.iter().all(|(verdict, _)| verdict.is_expected());
    Ok(ExitCode::from(u8::from(!is_success)))
}

/// The lives that are known before the first one starts.
fn first_lives(args: &LifeArgs) -> Result<Vec<NamedLife>> {
    ensure!(
        args.with.is_empty() || args.within.is_some(),
        "--with requires --within."
    );
    let stored = if args.stored {
        stored_lives()?
    } else {
        Vec::new()
    };
    let files = args.files.iter().chain(&stored);
    let lives: Vec<_> = files
        .map(|file| NamedLife::from_file(file))
        .chain(args.seed.iter().copied().map(NamedLife::from_seed))
        .chain(args.within.map(|_| fresh_life(&args.with)))
        .collect::<Result<_>>()?;

    for (index, life) in lives.iter().enumerate() {
        if lives[..index].iter().any(|other| other.name == life.name) {
            bail!(
                "Two lives are called {}, and would share a folder.",
                life.name
            );
        }
    }
    Ok(lives)
}

fn fresh_life(required_texts: &[String]) -> Result<NamedLife> {
    for _ in 0..MAX_DRAWS {
        let drawn = NamedLife::from_seed(fastrand::u64(..100_000_000))?;
        let file = drawn.life.to_string();
        if required_texts.iter().all(|text| file.contains(text)) {
            return Ok(drawn);
        }
    }
    bail!("None of {MAX_DRAWS} lives contains {required_texts:?}; `--seed 1 --print` shows one.")
}
