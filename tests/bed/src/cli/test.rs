//! `cargo bed test`: every check and every tier of tests, the cheap ones first.

mod outcome;
mod tour;

use std::num::NonZeroUsize;
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::{Context, Result, anyhow};
use bed::cache::Cache;
use bed::command::run_checked;
use bed::progress::ProgressReporter;
use bed::testing::plugin::BINARY_ENV_VAR;
use bed::testing::prerequisites::PROGRAMS;
use bed::testing::reliability;
use bed::testing::scope::Scope;
use bed::{Bed, UpOptions, components, host, images};
use jiff::SignedDuration;

use super::cargo::{BuildArtifacts, build_for_tests, cargo_command, workspace_root};
use crate::life::batch::{Batch, NamedLife};
use crate::life::known::stored_lives;
use outcome::{TestCounts, print_summary, run_and_count, run_tier};

/// What is asked for.
#[derive(clap::Args)]
pub struct TestArgs {
    /// Also the sweeps, mariadb-operator, charts, krew, and more faults and lives
    #[arg(long)]
    full: bool,
    /// Like --full, with every trial that has not passed with these sources; takes hours
    #[arg(long)]
    all: bool,
    /// With --all: start no further trial after this time, such as 40m
    #[arg(long, requires = "all", value_name = "DURATION")]
    within: Option<SignedDuration>,
    /// With --all: forget which trials have passed
    #[arg(long, requires = "all")]
    fresh: bool,
    /// Number of clusters at once [default: 3; with --full, --all or a filter: 2]
    #[arg(long, value_name = "N")]
    clusters: Option<NonZeroUsize>,
    /// Only those tests of --full or --all whose name contains one of these, and no lints
    filter: Vec<String>,
}

impl TestArgs {
    fn scope(&self) -> Scope {
        if self.all {
            Scope::All
        } else if self.full || !self.filter.is_empty() {
            Scope::Full
        } else {
            Scope::Main
        }
    }

    fn cluster_count(&self) -> usize {
        // Other trials than the main ones keep about one core busy.
        let default = if self.scope() == Scope::Main { 3 } else { 2 };
        self.clusters.map_or(default, NonZeroUsize::get)
    }

    fn selects_tour(&self) -> bool {
        self.filter.is_empty() || self.filter.iter().any(|filter| filter == "tour")
    }

    /// Filters know a life as `life::NAME`.
    fn selects_life(&self, name: &str) -> bool {
        if !self.filter.is_empty() {
            let mut parts = self
                .filter
                .iter()
                .filter_map(|filter| filter.strip_prefix("life::"));
            return parts.any(|part| name.contains(part));
        }
        match self.scope() {
            Scope::Main => name == "smoke-deployment",
            Scope::All if self.within.is_none() => true,
            Scope::Full | Scope::All => name.starts_with("smoke-") || name.starts_with("s09-"),
        }
    }
}

/// Runs the tiers one after the other, even if one fails.
///
/// # Errors
/// If the name of the API-only bed is invalid.
pub fn run(bed: &Bed, args: &TestArgs) -> Result<ExitCode> {
    let start = Instant::now();
    let scope = args.scope();
    let api_bed = Bed::open(&format!("{}api", bed.layout().name()))?;
    let mut outcomes = vec![run_tier("programs that tests run", || {
        host::install_missing_programs(&PROGRAMS, &ProgressReporter::new())?;
        Ok(TestCounts::default())
    })];
    let mut bed_build = None;
    if args.filter.is_empty() {
        bed_build = Some(std::thread::spawn(move || build_for_trials(scope)));
        outcomes.push(run_tier("formatting", || {
            run_cargo_check(&["fmt", "--all", "--check"])
        }));
        outcomes.push(run_tier("shell scripts", check_shell_scripts));
        // `--all-targets` leaves out the tests that require a bed.
        for (name, targets) in [
            ("lints", "--all-targets"),
            ("lints of the trials", "--test=*"),
        ] {
            outcomes.push(run_tier(name, || {
                run_cargo_check(&["clippy", "--quiet", targets, "--", "--deny=warnings"])
            }));
        }
    }

    let mut built = None;
    outcomes.push(run_tier("build", || {
        built = Some(build_for_tests()?);
        Ok(TestCounts::default())
    }));
    if let Some(bed_build) = bed_build {
        // Tests have deadlines, so they get the cores to themselves.
        outcomes.push(run_tier("rest of the bed's build", || {
            if let Ok(Err(cause)) = bed_build.join() {
                eprintln!("bed: {cause:#}\nThe tier that needs it tries again.");
            }
            Ok(TestCounts::default())
        }));
    }
    if let Some(built) = &built {
        outcomes.push(run_tier("tests without a cluster", || {
            run_hermetic_tests(args)
        }));
        outcomes.push(run_tier("tests with an API server", || {
            run_api_tests(&api_bed, built, args)
        }));
        outcomes.push(run_tier("trials and lives on real servers", || {
            run_on_real_servers(bed, built, args)
        }));
    }

    if args.all {
        outcomes.push(run_tier("docs/reliability.md", || {
            reliability::update_page(bed.layout().root()).map(|()| TestCounts::default())
        }));
    }

    Ok(print_summary(bed, &outcomes, start.elapsed()))
}

/// Fetches and builds the programs and images that the trials need.
fn build_for_trials(scope: Scope) -> Result<()> {
    let options = UpOptions {
        progress: ProgressReporter::plain(),
        ..UpOptions::default()
    };
    bed::build_with_low_priority(&options)?;

    if scope >= Scope::Full {
        let cache = Cache::open()?;
        images::ensure_operator_archive(&cache, &options.progress)?;
        components::ensure_krew(&cache, &options.progress)?;
    }
    Ok(())
}

/// Runs a cargo command as one check that passes or fails as a whole.
fn run_cargo_check(args: &[&str]) -> Result<TestCounts> {
    let status = cargo_command(args)
        .status()
        .context("cargo cannot be started")?;
    Ok(TestCounts::from_check(status.success()))
}

/// Runs shellcheck on every script except those that predate this check.
fn check_shell_scripts() -> Result<TestCounts> {
    host::install_missing_programs(&[("shellcheck", "shellcheck")], &ProgressReporter::new())?;
    let unchecked: Vec<&str> = include_str!("../../unchecked-scripts.txt")
        .lines()
        .collect();
    let found = Command::new("find")
        .args(["src", "tests", "benches", "release", "-name", "*.sh"])
        .current_dir(workspace_root())
        .output()
        .context("find cannot be started")?;
    let found = String::from_utf8(found.stdout)?;

    let status = Command::new("shellcheck")
        .args(found.lines().filter(|script| !unchecked.contains(script)))
        .current_dir(workspace_root())
        .status()
        .context("shellcheck cannot be started")?;
    Ok(TestCounts::from_check(status.success()))
}

fn run_hermetic_tests(args: &TestArgs) -> Result<TestCounts> {
    if args.scope() >= Scope::Full {
        return run_and_count(cargo_command(&["thorough"]).args(&args.filter));
    }
    let quick = run_and_count(&mut cargo_command(&["quick"]))?;
    let properties = run_and_count(&mut cargo_command(&[
        "quick",
        "--ignored",
        "::properties::",
    ]))?;
    Ok(quick.plus(properties).without_ignored())
}

fn run_api_tests(bed: &Bed, built: &BuildArtifacts, args: &TestArgs) -> Result<TestCounts> {
    let mut tests = test_command("api", bed, built, args)?;
    if args.scope() == Scope::Main {
        // It would have to be built.
        tests.arg("--skip=krew");
    }
    if !has_matching_tests(&tests)? {
        return Ok(TestCounts::default());
    }
    let options = UpOptions {
        api_only: true,
        ..UpOptions::default()
    };
    with_bed_up(bed, &options, || run_and_count(&mut tests))
}

/// The bed is not started if no test matches.
fn run_on_real_servers(bed: &Bed, built: &BuildArtifacts, args: &TestArgs) -> Result<TestCounts> {
    let mut trials = trial_commands(bed, built, args)?;
    let lives = selected_lives(args)?;
    if trials.is_empty() && lives.is_empty() && !args.selects_tour() {
        return Ok(TestCounts::default());
    }

    let options = UpOptions {
        with_operator: lives.iter().any(NamedLife::needs_operator),
        ..UpOptions::default()
    };
    let mut run_trials = || {
        trials
            .iter_mut()
            .map(run_and_count)
            .sum::<Result<TestCounts>>()
    };
    let play_lives = || -> Result<TestCounts> {
        // A life mostly has one server, and waits more than a trial.
        let outcomes = Batch::new(bed, built.binary_path("kubectl-mariadb")?)?
            .play_all(lives.into_iter().map(Ok), 2 * args.cluster_count())?;
        Ok(outcomes
            .iter()
            .map(|(verdict, _)| TestCounts::from_check(verdict.is_expected()))
            .sum())
    };
    let take_tour = || {
        if args.selects_tour() {
            tour::take(bed, built.binary_path("kubectl-mariadb")?)
        } else {
            Ok(TestCounts::default())
        }
    };
    with_bed_up(bed, &options, || {
        // Some of these trials stop nodes, which neither a life nor the tour expects.
        let exclusive = (args.scope() >= Scope::Full).then(&mut run_trials);
        std::thread::scope(|threads| {
            let others = [threads.spawn(play_lives), threads.spawn(take_tour)];
            let trials = exclusive.unwrap_or_else(run_trials);
            let others = others.map(|it| it.join().map_err(|_| anyhow!("A thread panicked."))?);
            others.into_iter().chain([trials]).sum()
        })
    })
}

/// The executables that have selected tests for a bed with nodes.
fn trial_commands(bed: &Bed, built: &BuildArtifacts, args: &TestArgs) -> Result<Vec<Command>> {
    let mut commands = Vec::new();
    let images = test_command("images", bed, built, args)?;
    if args.scope() >= Scope::Full && has_matching_tests(&images)? {
        commands.push(images);
    }

    let mut trials = test_command("e2e", bed, built, args)?;
    trials
        .args(["--clusters", &args.cluster_count().to_string()])
        .args(args.scope().flag())
        .args(args.fresh.then_some("--fresh"));
    if let Some(limit) = args.within {
        trials.arg("--within").arg(limit.to_string());
    }
    if has_matching_tests(&trials)? {
        commands.push(trials);
    }
    Ok(commands)
}

fn test_command(name: &str, bed: &Bed, built: &BuildArtifacts, args: &TestArgs) -> Result<Command> {
    let mut test = Command::new(built.test_path(name)?);
    test.env("BED", bed.layout().name())
        .env(BINARY_ENV_VAR, built.binary_path("kubectl-mariadb")?)
        .args(&args.filter);
    Ok(test)
}

fn selected_lives(args: &TestArgs) -> Result<Vec<NamedLife>> {
    let mut lives = Vec::new();
    for file in stored_lives()? {
        let life = NamedLife::from_file(&file)?;
        if args.selects_life(&life.name) {
            lives.push(life);
        }
    }
    Ok(lives)
}

/// Starts the bed for `work`, and leaves it up or down as it was. An API-only bed starts empty,
/// because it has no controllers to delete what an interrupted run left.
fn with_bed_up<T>(bed: &Bed, options: &UpOptions, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let was_up = !options.api_only && bed.status().has_anything_up();
    if options.api_only {
        bed.down(true)?;
    }
    bed.up(options)?;
    let result = work();
    if !was_up {
        // Only an API-only bed is purged: the state of a full bed holds the logs of failed tests.
        bed.down(options.api_only)?;
    }
    result
}

/// Whether the test executable lists any test for its arguments.
fn has_matching_tests(test: &Command) -> Result<bool> {
    let mut list = Command::new(test.get_program());
    list.args(test.get_args()).arg("--list");
    for (name, value) in test.get_envs() {
        list.env(name, value.unwrap_or_default());
    }
    let listed = run_checked(&mut list).context("The tests cannot be listed")?;
    Ok(listed.lines().any(|line| line.ends_with(": test")))
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    fn lives_of(line: &str) -> Vec<String> {
        let matches =
            TestArgs::augment_args(clap::Command::new("test")).get_matches_from(line.split(' '));
        let lives = selected_lives(&TestArgs::from_arg_matches(&matches).unwrap()).unwrap();
        lives.into_iter().map(|life| life.name).collect()
    }

    #[test]
    fn each_scope_adds_lives() {
        assert_eq!(lives_of("test"), ["smoke-deployment"]);
        let full = lives_of("test --full");
        assert!(full.len() > 1 && full.contains(&"smoke-deployment".to_owned()));
        assert_eq!(lives_of("test --all --within 5m"), full);
        assert_eq!(lives_of("test --all").len(), stored_lives().unwrap().len());
        assert_eq!(lives_of("test life::smoke-move"), ["smoke-move"]);
        assert!(lives_of("test smoke-move").is_empty());
    }
}
