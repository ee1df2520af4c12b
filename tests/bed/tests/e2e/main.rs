//! The plugin against real servers: `cargo bed test` runs this inside the bed.
//!
//! Arguments are those of any Rust test (`--list`, `--exact`, `--skip`), with any number of
//! filters, and `--full`, `--all`, `--fresh`, `--within` and `--clusters` of `cargo bed test`.

mod application;
mod backup;
mod backup_faults;
mod backup_off_site;
mod backup_schedule;
mod catalogue;
mod causes;
mod charts;
mod client_access;
mod config;
mod contents;
mod contract;
mod copies;
mod defaults;
mod disk;
mod disturbed;
mod diverged_volume;
mod doctor;
mod documents;
mod dumps;
mod earlier_volume;
mod everyday;
mod exactness;
mod examples;
mod failover;
mod first_lines;
mod folders;
mod formats;
mod gitops;
mod grastate;
mod groups;
mod imports;
mod in_place;
mod instant;
mod kept_shells;
mod krew;
mod load;
mod logs;
mod main_commands;
mod mixes;
mod monitor;
mod object_store;
mod operations;
mod operator_leftovers;
mod password_check;
mod permissions;
mod point_in_time;
mod port_forward;
mod promises;
mod rebuild;
mod recover;
mod recreate;
mod rehearsal;
mod released;
mod repair;
mod replica;
mod restore;
mod restore_sessions;
mod roles;
mod safe_defaults;
mod scale;
mod sessions;
mod sql;
mod stage;
mod status;
mod steering;
mod support;
mod swaps;
mod switchover;
mod switchover_habits;
mod upgrade;
mod upgrade_check;
mod verify;
mod versions;
mod volumes;
mod watch;
mod with_operator;

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bed::Bed;
use bed::progress::ProgressReporter;
use bed::testing::cluster::delete_leftovers;
use bed::testing::faults::FaultInjector;
use bed::testing::ledger::FaultLedger;
use bed::testing::passed::{PassedTrials, TrialStatus};
use bed::testing::plugin::Plugin;
use bed::testing::plugin_version::PluginVersion;
use bed::testing::reliability;
use bed::testing::scope::Scope;
use bed::testing::shape::ManifestSource;
use jiff::SignedDuration;
use libtest_mimic::Arguments;

use groups::{Scenario, TestGroup, TestRun};

/// Two cores carry two Galera clusters that start at once.
const CLUSTERS: usize = 2;

struct Options {
    scope: Scope,
    fresh: bool,
    within: Option<Duration>,
    clusters: usize,
    /// Parts of names; empty: every trial.
    filters: Vec<String>,
    /// Arguments for libtest-mimic.
    harness: Arguments,
}

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(why) => {
            eprintln!("{why:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<ExitCode> {
    let options = options(std::env::args())?;
    bed::images::GivenImage::load()?;
    let mut catalogue = groups::filter_groups(
        catalogue::build_catalogue(options.scope),
        &options.filters,
        &options.harness,
    );
    if options.harness.list {
        return Ok(groups::list_tests(catalogue, &options.harness));
    }
    // Groups that need the bed to themselves come last among equals, so that fewer groups wait for
    // them.
    catalogue.sort_by_key(|group| group.is_exclusive);
    let bed = Bed::open(&std::env::var("BED").unwrap_or_else(|_| "bed".to_owned()))?;
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let passed_tests = (options.scope == Scope::All)
        .then(|| PassedTrials::open(bed.layout().root(), &repository))
        .transpose()?;
    let catalogue = match &passed_tests {
        // With a filter, trials run again even if they have passed.
        Some(passed) if options.filters.is_empty() => not_passed(catalogue, passed, options.fresh)?,
        _ => catalogue,
    };
    let has_trial = |name: &str| {
        let mut scenarios = catalogue.iter().flat_map(|group| &group.scenarios);
        scenarios.any(|scenario| scenario.name.contains(name))
    };
    if has_trial("documents::move")
        || catalogue
            .iter()
            .any(|group| group.shape.source == ManifestSource::Operator)
    {
        // Before any trial, so that the build slows none down; and outside the bed's network, where
        // the module proxy can be reached.
        bed::operator::install_operator(&bed, &ProgressReporter::new())?;
    }
    if has_trial("krew::") {
        // Without them only that trial fails, and says why.
        let _ = krew::ensure_programs();
    }
    let uses_bucket = has_trial("bucket") || has_trial("backup_off_site::encrypted");
    if uses_bucket {
        // Without it only that trial fails, and says why.
        let _ =
            bed::components::ensure_minio(&bed::cache::Cache::open()?, &ProgressReporter::new());
    }
    if has_trial("monitor::") || has_trial("certificates_are_verified") {
        // Without them only those trials fail, and say why.
        let _ = monitor::ensure_programs();
    }
    if has_trial("dumps::of_mydumper") {
        bed::host::install_packages(&["mydumper"], &ProgressReporter::new())?;
    }
    if uses_bucket {
        let _ =
            bed::images::ensure_rclone_image(&bed::cache::Cache::open()?, &ProgressReporter::new());
    }
    bed.enter_network()
        .context("the tests need a running bed: `cargo bed up`")?;
    let Some(_alone) = FaultLedger::at(bed.layout().root()).try_lock()? else {
        bail!("another test run uses this bed; wait for it, or bring up a second bed with --name");
    };
    FaultInjector::new(&bed)
        .undo_all()
        .context("a fault of an earlier run cannot be undone")?;
    delete_leftovers(&bed)?;
    let plugin = Plugin::for_bed(&bed)?;
    let plugin_version = PluginVersion::of_binary(plugin.binary(), &repository);
    reliability::save_trial_names(bed.layout().root(), &all_trial_names())?;
    let start_deadline = options.within.map(|limit| Instant::now() + limit);
    Ok(groups::run_groups(
        TestRun {
            bed,
            plugin,
            plugin_version,
            passed_tests,
            start_deadline,
        },
        catalogue,
        options.clusters,
        options.harness,
    ))
}

fn all_trial_names() -> Vec<String> {
    catalogue::build_catalogue(Scope::All)
        .into_iter()
        .flat_map(|group| group.scenarios)
        .map(|scenario| scenario.name)
        .collect()
}

/// The trials that have not passed with these sources, in the order of [`TrialStatus`].
fn not_passed(
    mut catalogue: Vec<TestGroup>,
    passed: &PassedTrials,
    fresh: bool,
) -> Result<Vec<TestGroup>> {
    if fresh {
        passed.clear()?;
    }
    let standings = passed.statuses()?;
    let standing = |scenario: &Scenario| standings.get(&scenario.name).copied().unwrap_or_default();
    let all: Vec<TrialStatus> = catalogue
        .iter()
        .flat_map(|group| &group.scenarios)
        .map(standing)
        .collect();
    let count = |wanted| all.iter().filter(|standing| **standing == wanted).count();
    let present = count(TrialStatus::PassedCurrent);
    let open = count(TrialStatus::NotPassed);
    let (all, earlier) = (all.len(), all.len() - present - open);
    eprintln!(
        "Of {all} trials, {present} have passed with these sources, {earlier} with earlier ones, and {open} have not passed."
    );
    catalogue.iter_mut().for_each(|group| {
        group
            .scenarios
            .retain(|scenario| standing(scenario) != TrialStatus::PassedCurrent);
    });
    catalogue.retain(|group| !group.scenarios.is_empty());
    let versions = reliability::read_passed_versions()?;
    catalogue.sort_by_key(|group| {
        group
            .scenarios
            .iter()
            .map(|it| (standing(it), versions.get(&it.name)))
            .min()
    });
    Ok(catalogue)
}

fn options(mut args: impl Iterator<Item = String>) -> Result<Options> {
    let mut rest: Vec<_> = args.next().into_iter().collect();
    let mut scope = Scope::Main;
    let mut fresh = false;
    let mut within = None;
    let mut clusters = CLUSTERS;
    let mut filters = Vec::new();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--full" => scope = Scope::Full,
            "--all" => scope = Scope::All,
            "--fresh" => fresh = true,
            "--within" => {
                let limit = args
                    .next()
                    .context("--within needs a duration, such as 40m")?;
                let parsed: SignedDuration = limit
                    .parse()
                    .with_context(|| format!("--within needs a duration, not {limit:?}"))?;
                within = Some(
                    parsed
                        .try_into()
                        .context("--within needs a duration that is not negative")?,
                );
            }
            "--clusters" => {
                let count = args.next().context("--clusters needs a number")?;
                clusters = count
                    .parse()
                    .with_context(|| format!("--clusters needs a number, not {count:?}"))?;
            }
            "--skip" | "--color" | "--format" | "--logfile" | "--test-threads" => {
                rest.push(arg);
                rest.extend(args.next());
            }
            option if option.starts_with('-') => rest.push(arg),
            _ => filters.push(arg),
        }
    }
    Ok(Options {
        scope,
        fresh,
        within,
        clusters: clusters.max(1),
        filters,
        harness: Arguments::from_iter(rest),
    })
}
