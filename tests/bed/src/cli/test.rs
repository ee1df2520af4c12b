//! `cargo bed test`: every check and every tier of tests, the cheap ones first.

use std::fmt;
use std::io::{BufRead, BufReader};
use std::num::NonZeroUsize;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bed::cache::Cache;
use bed::progress::{ProgressReporter, format_duration};
use bed::testing::plugin::BINARY_ENV_VAR;
use bed::testing::prerequisites::{NO_SKIP_ENV_VAR, PROGRAMS};
use bed::testing::reliability;
use bed::{Bed, UpOptions, components, host, images};
use jiff::SignedDuration;

use super::cargo::{BuildArtifacts, build_for_tests, cargo_command, workspace_root};
use crate::life::batch::{Batch, NamedLife};
use crate::life::known::stored_lives;

/// How the names of the lives begin that run without `--all`.
const SELECTED_LIVES: [&str; 2] = ["smoke-", "s09-"];

/// What is asked for.
#[derive(clap::Args)]
pub struct TestArgs {
    /// Every trial on real servers, not just a selection; leaves out those that have passed with
    /// these sources
    #[arg(long)]
    all: bool,
    /// With --all: start no further trial after this time, such as 40m
    #[arg(long, requires = "all", value_name = "DURATION")]
    within: Option<SignedDuration>,
    /// With --all: forget which trials have passed
    #[arg(long, requires = "all")]
    fresh: bool,
    /// Number of clusters at once; each keeps about one core busy
    #[arg(long, value_name = "N", default_value = "2")]
    clusters: NonZeroUsize,
    /// Only tests whose name contains one of these, and no lints
    filter: Vec<String>,
}

/// The result of one tier of tests.
struct TierOutcome {
    name: &'static str,
    counts: TestCounts,
    /// Why the tier could not be started or completed.
    error: Option<String>,
    duration: Duration,
}

#[derive(Clone, Copy, Default)]
struct TestCounts {
    passed: u32,
    failed: u32,
    /// Tests that were not run because the time limit was reached.
    ignored: u32,
}

impl fmt::Display for TierOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TestCounts { passed, failed, .. } = self.counts;
        let duration = format_duration(self.duration);
        write!(
            f,
            "{:34} {passed:>5} passed {failed:>4} failed {duration:>14}",
            self.name
        )?;
        match &self.error {
            Some(why) => write!(f, "   {why}"),
            None => Ok(()),
        }
    }
}

/// Runs the tiers one after the other, even if one fails.
///
/// # Errors
/// If the name of the API-only bed is invalid.
pub fn run(bed: &Bed, args: &TestArgs) -> Result<ExitCode> {
    let start = Instant::now();
    let api_bed = Bed::open(&format!("{}api", bed.layout().name()))?;
    let mut outcomes = vec![run_tier("programs that tests run", || {
        host::install_missing_programs(&PROGRAMS, &ProgressReporter::new())?;
        Ok(TestCounts::default())
    })];
    let mut bed_build = None;
    if args.filter.is_empty() {
        outcomes.push(run_tier("formatting", || {
            run_cargo_check(&["fmt", "--all", "--check"])
        }));
        outcomes.push(run_tier("shell scripts", check_shell_scripts));
        // Not earlier: only one apt-get can install at a time.
        bed_build = Some(std::thread::spawn(build_for_trials));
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
        outcomes.push(run_tier("tiers 1 and 2: hermetic", || {
            run_and_count(cargo_command(&["thorough"]).args(&args.filter))
        }));
        let api_only = UpOptions {
            api_only: true,
            ..UpOptions::default()
        };
        outcomes.push(run_tier("tier 3: API server without nodes", || {
            run_tests_on_bed(&api_bed, &api_only, &["api"], built, args)
        }));
        outcomes.push(run_tier("tier 4: the bed", || {
            run_tests_on_bed(bed, &UpOptions::default(), &["images", "e2e"], built, args)
        }));
        outcomes.push(run_tier("tier 4: lives", || run_lives(bed, built, args)));
    }

    if args.all {
        outcomes.push(run_tier("docs/reliability.md", || {
            reliability::update_page(bed.layout().root()).map(|()| TestCounts::default())
        }));
    }

    Ok(print_summary(bed, &outcomes, start.elapsed()))
}

/// Fetches and builds the programs and images that the selection of trials needs. This runs beside
/// cargo, since each of the two often leaves a core idle.
fn build_for_trials() -> Result<()> {
    let options = UpOptions {
        progress: ProgressReporter::plain(),
        ..UpOptions::default()
    };
    bed::build_binaries_and_images(&options)?;

    let cache = Cache::open()?;
    images::ensure_operator_archive(&cache, &options.progress)?;
    components::ensure_krew(&cache, &options.progress)?;
    Ok(())
}

fn print_summary(bed: &Bed, outcomes: &[TierOutcome], duration: Duration) -> ExitCode {
    println!("\n{}", "─".repeat(72));
    for outcome in outcomes {
        println!("{outcome}");
    }

    let count = outcomes.iter().fold(TestCounts::default(), |sum, outcome| {
        sum.plus(outcome.total())
    });
    if count.failed > 0 {
        let kept_logs_dir = bed.layout().root().join("kept");
        println!(
            "Logs of failed tests of the bed are kept in {}.",
            kept_logs_dir.display()
        );
    }
    if count.ignored > 0 {
        println!(
            "{} trials are left; the same command continues with them.",
            count.ignored
        );
    }

    println!("All of it took {}.", format_duration(duration));
    // The last line stands alone, so that whatever runs this can read it.
    println!("{} passed, {} failed", count.passed, count.failed);
    if count.failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

impl TestCounts {
    fn from_check(has_passed: bool) -> Self {
        Self {
            passed: u32::from(has_passed),
            failed: u32::from(!has_passed),
            ignored: 0,
        }
    }

    const fn plus(self, other: Self) -> Self {
        Self {
            passed: self.passed + other.passed,
            failed: self.failed + other.failed,
            ignored: self.ignored + other.ignored,
        }
    }
}

impl TierOutcome {
    /// The counts of the tier, with an error counted as one more failure.
    fn total(&self) -> TestCounts {
        let failed = u32::from(self.error.is_some());
        self.counts.plus(TestCounts {
            failed,
            ..TestCounts::default()
        })
    }
}

fn run_tier(tier_name: &'static str, work: impl FnOnce() -> Result<TestCounts>) -> TierOutcome {
    println!("\n── {tier_name}");
    let start = Instant::now();
    let (counts, error) = match work() {
        Ok(count) => (count, None),
        Err(cause) => (TestCounts::default(), Some(format!("{cause:#}"))),
    };
    if let Some(why) = &error {
        eprintln!("bed: {why}");
    }

    let duration = start.elapsed();
    TierOutcome {
        name: tier_name,
        counts,
        error,
        duration,
    }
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

/// Runs the test executables `names` on `bed`. It is not started if no test matches.
fn run_tests_on_bed(
    bed: &Bed,
    options: &UpOptions,
    names: &[&str],
    built: &BuildArtifacts,
    args: &TestArgs,
) -> Result<TestCounts> {
    let plugin = built.binary_path("kubectl-mariadb")?;
    let mut tests = Vec::new();
    for name in names {
        let mut test = Command::new(built.test_path(name)?);
        test.env("BED", bed.layout().name())
            .env(BINARY_ENV_VAR, plugin)
            .args(&args.filter);
        if *name == "e2e" {
            test.arg("--clusters").arg(args.clusters.to_string());
            test.args(args.all.then_some("--all"))
                .args(args.fresh.then_some("--fresh"));
            if let Some(limit) = args.within {
                test.arg("--within").arg(limit.to_string());
            }
        }
        if args.filter.is_empty() || has_matching_tests(&mut test)? {
            tests.push(test);
        }
    }

    if tests.is_empty() {
        return Ok(TestCounts::default());
    }

    let counts: Vec<TestCounts> = with_bed_up(bed, options, || {
        tests.iter_mut().map(run_and_count).collect()
    })?;
    Ok(counts
        .into_iter()
        .fold(TestCounts::default(), TestCounts::plus))
}

/// Plays the stored lives, which filters know as `life::NAME`.
fn run_lives(bed: &Bed, built: &BuildArtifacts, args: &TestArgs) -> Result<TestCounts> {
    let mut lives = Vec::new();
    for file in stored_lives()? {
        let life = NamedLife::from_file(&file)?;
        let is_selected = if args.filter.is_empty() {
            (args.all && args.within.is_none())
                || SELECTED_LIVES
                    .iter()
                    .any(|start| life.name.starts_with(start))
        } else {
            let mut parts = args
                .filter
                .iter()
                .filter_map(|it| it.strip_prefix("life::"));
            parts.any(|part| life.name.contains(part))
        };
        lives.extend(is_selected.then_some(life));
    }
    if lives.is_empty() {
        return Ok(TestCounts::default());
    }

    let options = UpOptions {
        with_operator: lives.iter().any(NamedLife::needs_operator),
        ..UpOptions::default()
    };
    let outcomes = with_bed_up(bed, &options, || {
        // A life mostly has one server, and waits more than a trial.
        Batch::new(bed, built.binary_path("kubectl-mariadb")?)?
            .play_all(lives.into_iter().map(Ok), 2 * args.clusters.get())
    })?;
    Ok(outcomes
        .iter()
        .map(|(verdict, _)| TestCounts::from_check(verdict.is_expected()))
        .fold(TestCounts::default(), TestCounts::plus))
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
fn has_matching_tests(test: &mut Command) -> Result<bool> {
    let mut list = Command::new(test.get_program());
    list.args(test.get_args()).arg("--list");
    for (name, value) in test.get_envs() {
        list.env(name, value.unwrap_or_default());
    }
    let listed = list.output().context("The tests cannot be started")?;
    Ok(String::from_utf8_lossy(&listed.stdout)
        .lines()
        .any(|line| line.ends_with(": test")))
}

/// Runs tests, shows what they print, and adds up their results. None of them may skip itself.
fn run_and_count(test: &mut Command) -> Result<TestCounts> {
    let mut child = test
        .env(NO_SKIP_ENV_VAR, "1")
        .stdout(Stdio::piped())
        .spawn()
        .context("The tests cannot be started")?;
    let stdout = child.stdout.take().context("The tests have no output")?;

    let mut sum = TestCounts::default();
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        sum = sum.plus(parse_summary_line(&line).unwrap_or_default());
        println!("{line}");
    }

    let status = child.wait()?;
    // Without a failed test, a failure means that the tests did not build or exited before their
    // summary.
    anyhow::ensure!(
        status.success() || sum.failed > 0,
        "The tests ended with {status}."
    );
    Ok(sum)
}

/// Parses a summary line such as `test result: ok. 46 passed; 0 failed; …`.
fn parse_summary_line(line: &str) -> Option<TestCounts> {
    let counts = line.strip_prefix("test result: ")?;
    let number_before = |word: &str| {
        let mut words = counts
            .split([' ', ';', '.'])
            .filter(|word| !word.is_empty());
        let mut previous = "";
        words
            .find_map(|next| {
                if next == word {
                    Some(previous)
                } else {
                    previous = next;
                    None
                }
            })?
            .parse()
            .ok()
    };
    Some(TestCounts {
        passed: number_before("passed")?,
        failed: number_before("failed")?,
        ignored: number_before("ignored")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_read_from_what_the_harness_prints() {
        let line = "test result: FAILED. 46 passed; 2 failed; 3 ignored; 0 measured; 0 filtered out; finished in 0.23s";
        let count = parse_summary_line(line).unwrap();
        assert_eq!((count.passed, count.failed, count.ignored), (46, 2, 3));
        assert!(parse_summary_line("test a ... ok").is_none());
        assert!(parse_summary_line("test result: ").is_none());
    }

    #[test]
    fn a_broken_tier_is_a_failure() {
        let outcome = run_tier("broken", || anyhow::bail!("no compiler"));
        assert_eq!(outcome.total().failed, 1);
        assert!(outcome.to_string().ends_with("no compiler"));
    }
}
