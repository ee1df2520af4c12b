//! `cargo bed test`: every check and every tier of tests, the cheap ones first.

use std::fmt;
use std::io::{BufRead, BufReader};
use std::num::NonZeroUsize;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bed::host;
use bed::progress::{Progress, spoken};
use bed::testing::plugin::BINARY;
use bed::testing::reliability;
use bed::{Bed, Options};
use jiff::SignedDuration;

use super::cargo::{Built, build, cargo, workspace};

/// What is asked for.
#[derive(clap::Args)]
pub struct Args {
    /// Every trial on real servers, not just a selection; leaves out those that have passed with these sources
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

/// What a tier came to.
struct Outcome {
    tier: &'static str,
    count: Count,
    /// Why it could not be run or to its end.
    broken: Option<String>,
    took: Duration,
}

#[derive(Clone, Copy, Default)]
struct Count {
    passed: u32,
    failed: u32,
    /// Not run: the time was up.
    ignored: u32,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Count { passed, failed, .. } = self.count;
        let took = spoken(self.took);
        write!(
            f,
            "{:34} {passed:>5} passed {failed:>4} failed {took:>14}",
            self.tier
        )?;
        match &self.broken {
            Some(why) => write!(f, "   {why}"),
            None => Ok(()),
        }
    }
}

/// Runs the tiers one after the other, whatever becomes of each.
///
/// # Errors
/// If the bed has no possible name.
pub fn run(bed: &Bed, args: &Args) -> Result<ExitCode> {
    let began = Instant::now();
    let api = Bed::open(&format!("{}api", bed.layout().name()))?;
    let mut outcomes = Vec::new();
    if args.filter.is_empty() {
        outcomes.push(tier("formatting", || check(&["fmt", "--all", "--check"])));
        outcomes.push(tier("shell scripts", check_shell_scripts));
        // `--all-targets` leaves out the tests that require a bed.
        for (name, targets) in [
            ("lints", "--all-targets"),
            ("lints of the trials", "--test=*"),
        ] {
            outcomes.push(tier(name, || {
                check(&["clippy", "--quiet", targets, "--", "--deny=warnings"])
            }));
        }
    }
    let mut built = None;
    outcomes.push(tier("build", || {
        // All at once: whatever is built with fewer packages has its dependencies with other features, and builds them again.
        built = Some(build(&["test", "--no-run", "--lib", "--bins", "--test=*"])?);
        Ok(Count::default())
    }));
    if let Some(built) = &built {
        outcomes.push(tier("tiers 1 and 2: hermetic", || {
            counted(cargo(&["quick"]).args(&args.filter))
        }));
        let api_only = Options {
            api_only: true,
            ..Options::default()
        };
        outcomes.push(tier("tier 3: API server without nodes", || {
            on_bed(&api, &api_only, &["api"], built, args)
        }));
        outcomes.push(tier("tier 4: the bed", || {
            on_bed(bed, &Options::default(), &["images", "e2e"], built, args)
        }));
    }
    if args.all {
        outcomes.push(tier("docs/reliability.md", || {
            reliability::update(bed.layout().root()).map(|()| Count::default())
        }));
    }
    Ok(summary(bed, &outcomes, began.elapsed()))
}

fn summary(bed: &Bed, outcomes: &[Outcome], took: Duration) -> ExitCode {
    println!("\n{}", "─".repeat(72));
    for outcome in outcomes {
        println!("{outcome}");
    }
    let count = outcomes
        .iter()
        .fold(Count::default(), |sum, outcome| sum.and(outcome.total()));
    if count.failed > 0 {
        let kept = bed.layout().root().join("kept");
        println!(
            "Logs of failed tests of the bed are kept in {}.",
            kept.display()
        );
    }
    if count.ignored > 0 {
        println!(
            "{} trials are left; the same command continues with them.",
            count.ignored
        );
    }
    println!("All of it took {}.", spoken(took));
    // The last line stands alone, so that whatever runs this can read it.
    println!("{} passed, {} failed", count.passed, count.failed);
    if count.failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

impl Count {
    fn of_check(has_passed: bool) -> Self {
        Self {
            passed: u32::from(has_passed),
            failed: u32::from(!has_passed),
            ignored: 0,
        }
    }

    const fn and(self, other: Self) -> Self {
        Self {
            passed: self.passed + other.passed,
            failed: self.failed + other.failed,
            ignored: self.ignored + other.ignored,
        }
    }
}

impl Outcome {
    /// A tier that broke counts as one more failure.
    fn total(&self) -> Count {
        let failed = u32::from(self.broken.is_some());
        self.count.and(Count {
            failed,
            ..Count::default()
        })
    }
}

fn tier(tier: &'static str, work: impl FnOnce() -> Result<Count>) -> Outcome {
    println!("\n── {tier}");
    let began = Instant::now();
    let (count, broken) = match work() {
        Ok(count) => (count, None),
        Err(cause) => (Count::default(), Some(format!("{cause:#}"))),
    };
    if let Some(why) = &broken {
        eprintln!("bed: {why}");
    }
    let took = began.elapsed();
    Outcome {
        tier,
        count,
        broken,
        took,
    }
}

/// One check that passes or fails as a whole.
fn check(args: &[&str]) -> Result<Count> {
    let status = cargo(args).status().context("cargo cannot be started")?;
    Ok(Count::of_check(status.success()))
}

/// Runs shellcheck on every script but those that are older than this check.
fn check_shell_scripts() -> Result<Count> {
    host::install(&[("shellcheck", "shellcheck")], &Progress::new())?;
    let unchecked: Vec<&str> = include_str!("../../unchecked-scripts.txt")
        .lines()
        .collect();
    let found = Command::new("find")
        .args(["src", "tests", "benches", "release", "-name", "*.sh"])
        .current_dir(workspace())
        .output()
        .context("find cannot be started")?;
    let found = String::from_utf8(found.stdout)?;

    let status = Command::new("shellcheck")
        .args(found.lines().filter(|script| !unchecked.contains(script)))
        .current_dir(workspace())
        .status()
        .context("shellcheck cannot be started")?;
    Ok(Count::of_check(status.success()))
}

/// The test programs `names`, run on `bed`, which is left as it was found: up or down. It stays down if no test matches.
/// A bed without controllers starts empty: there nothing that an interrupted run left is ever deleted.
fn on_bed(
    bed: &Bed,
    options: &Options,
    names: &[&str],
    built: &Built,
    args: &Args,
) -> Result<Count> {
    let plugin = built.program("kubectl-mariadb")?;
    let mut tests = Vec::new();
    for name in names {
        let mut test = Command::new(built.test(name)?);
        test.env("BED", bed.layout().name())
            .env(BINARY, plugin)
            .args(&args.filter);
        if *name == "e2e" {
            test.arg("--clusters").arg(args.clusters.to_string());
            test.args(args.all.then_some("--all"))
                .args(args.fresh.then_some("--fresh"));
            if let Some(limit) = args.within {
                test.arg("--within").arg(limit.to_string());
            }
        }
        if args.filter.is_empty() || lists_any(&mut test)? {
            tests.push(test);
        }
    }
    if tests.is_empty() {
        return Ok(Count::default());
    }
    let was_up = !options.api_only && bed.status().anything();
    if options.api_only {
        bed.down(true)?;
    }
    bed.up(options)?;
    let counts: Result<Vec<Count>> = tests.iter_mut().map(counted).collect();
    if !was_up {
        // The state of the whole bed holds the logs of failed tests.
        bed.down(options.api_only)?;
    }
    Ok(counts?.into_iter().fold(Count::default(), Count::and))
}

/// Whether a test program has tests with these arguments.
fn lists_any(test: &mut Command) -> Result<bool> {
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

/// Runs tests, shows what they print, and adds up their results.
fn counted(test: &mut Command) -> Result<Count> {
    let mut child = test
        .stdout(Stdio::piped())
        .spawn()
        .context("The tests cannot be started")?;
    let stdout = child.stdout.take().context("The tests have no output")?;
    let mut sum = Count::default();
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        sum = sum.and(result(&line).unwrap_or_default());
        println!("{line}");
    }
    let status = child.wait()?;
    // They did not build, or ended before they could say how many failed.
    anyhow::ensure!(
        status.success() || sum.failed > 0,
        "The tests ended with {status}."
    );
    Ok(sum)
}

/// `test result: ok. 46 passed; 0 failed; …`
fn result(line: &str) -> Option<Count> {
    let counts = line.strip_prefix("test result: ")?;
    let before = |word: &str| {
        let mut words = counts
            .split([' ', ';', '.'])
            .filter(|word| !word.is_empty());
        let mut last = "";
        words
            .find_map(|next| {
                if next == word {
                    Some(last)
                } else {
                    last = next;
                    None
                }
            })?
            .parse()
            .ok()
    };
    Some(Count {
        passed: before("passed")?,
        failed: before("failed")?,
        ignored: before("ignored")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_read_from_what_the_harness_prints() {
        let line = "test result: FAILED. 46 passed; 2 failed; 3 ignored; 0 measured; 0 filtered out; finished in 0.23s";
        let count = result(line).unwrap();
        assert_eq!((count.passed, count.failed, count.ignored), (46, 2, 3));
        assert!(result("test a ... ok").is_none());
        assert!(result("test result: ").is_none());
    }

    #[test]
    fn a_broken_tier_is_a_failure() {
        let outcome = tier("broken", || anyhow::bail!("no compiler"));
        assert_eq!(outcome.total().failed, 1);
        assert!(outcome.to_string().ends_with("no compiler"));
    }
}
