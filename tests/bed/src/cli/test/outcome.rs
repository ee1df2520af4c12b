//! Counting the tests of each tier, and the summary of a run.

use std::fmt;
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bed::Bed;
use bed::progress::format_duration;
use bed::testing::prerequisites::NO_SKIP_ENV_VAR;

/// The result of one tier of tests.
pub struct TierOutcome {
    name: &'static str,
    counts: TestCounts,
    /// Why the tier could not be started or completed.
    error: Option<String>,
    duration: Duration,
}

#[derive(Clone, Copy, Default)]
pub struct TestCounts {
    passed: u32,
    failed: u32,
    /// Tests that were not run because the time limit was reached.
    ignored: u32,
}

impl fmt::Display for TierOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TestCounts { passed, failed, .. } = self.counts;
        let duration = format_duration(self.duration);
        let counts = if passed + failed == 0 {
            String::new()
        } else {
            format!("{passed:>5} passed {failed:>4} failed")
        };
        write!(f, "{:34} {counts:24} {duration:>14}", self.name)?;
        match &self.error {
            Some(why) => write!(f, "   {why}"),
            None => Ok(()),
        }
    }
}

pub fn print_summary(bed: &Bed, outcomes: &[TierOutcome], duration: Duration) -> ExitCode {
    println!("\n{}", "─".repeat(72));
    for outcome in outcomes {
        println!("{outcome}");
    }

    let count: TestCounts = outcomes.iter().map(TierOutcome::total).sum();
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

    if count.passed + count.failed + count.ignored == 0 {
        println!("No test has such a name. With --all, the slow trials are searched too.");
        return ExitCode::from(2);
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
    pub fn from_check(has_passed: bool) -> Self {
        Self {
            passed: u32::from(has_passed),
            failed: u32::from(!has_passed),
            ignored: 0,
        }
    }

    /// For a run that leaves out tests on purpose.
    pub const fn without_ignored(self) -> Self {
        Self { ignored: 0, ..self }
    }

    pub const fn plus(self, other: Self) -> Self {
        Self {
            passed: self.passed + other.passed,
            failed: self.failed + other.failed,
            ignored: self.ignored + other.ignored,
        }
    }
}

impl std::iter::Sum for TestCounts {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), Self::plus)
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

pub fn run_tier(tier_name: &'static str, work: impl FnOnce() -> Result<TestCounts>) -> TierOutcome {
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

/// Runs tests, shows what they print, and adds up their results. None of them may skip itself.
pub fn run_and_count(test: &mut Command) -> Result<TestCounts> {
    let mut child = test
        .env(NO_SKIP_ENV_VAR, "1")
        .stdout(Stdio::piped())
        .spawn()
        .context("The tests cannot be started")?;
    let stdout = child.stdout.take().context("The tests have no output")?;

    let mut sum = TestCounts::default();
    let mut empty_runs = EmptyRunFilter::default();
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        sum = sum.plus(parse_summary_line(&line).unwrap_or_default());
        if empty_runs.keeps(&line) {
            println!("{line}");
        }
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

/// Leaves out what an executable prints in which no test was selected.
#[derive(Default)]
struct EmptyRunFilter {
    is_in_run_with_tests: bool,
}

impl EmptyRunFilter {
    fn keeps(&mut self, line: &str) -> bool {
        if line.starts_with("running ") {
            self.is_in_run_with_tests = line != "running 0 tests";
            return self.is_in_run_with_tests;
        }
        let is_summary = parse_summary_line(line).is_some();
        if is_summary {
            return std::mem::take(&mut self.is_in_run_with_tests);
        }
        self.is_in_run_with_tests || !line.is_empty()
    }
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
    fn executables_without_a_selected_test_print_nothing() {
        let empty = "\nrunning 0 tests\n\ntest result: ok. 0 passed; 0 failed; 0 ignored\n\n";
        let run = "running 1 test\n\nwhy\ntest result: FAILED. 0 passed; 1 failed; 0 ignored";
        let printed = format!("{empty}{run}\n{empty}error: a crash");

        let mut filter = EmptyRunFilter::default();
        let kept: Vec<&str> = printed.lines().filter(|line| filter.keeps(line)).collect();

        assert_eq!(kept.join("\n"), format!("{run}\nerror: a crash"));
    }

    #[test]
    fn a_broken_tier_is_a_failure() {
        let outcome = run_tier("broken", || anyhow::bail!("no compiler"));
        assert_eq!(outcome.total().failed, 1);
        assert!(outcome.to_string().ends_with("no compiler"));
    }
}
