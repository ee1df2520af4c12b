//! Trials in groups: trials of one group share a cluster and run one after the other; groups run in
//! parallel. A group that touches nodes has the bed to itself.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, RwLock};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use bed::Bed;
use bed::images::GivenImage;
use bed::operator::describe_operator;
use bed::testing::artifacts;
use bed::testing::cluster::TestCluster;
use bed::testing::faults::FaultInjector;
use bed::testing::passed::PassedTrials;
use bed::testing::plugin::Plugin;
use bed::testing::plugin_version::PluginVersion;
use bed::testing::reliability;
use bed::testing::shape::ClusterShape;
use bed::testing::shape::ManifestSource;
use libtest_mimic::{Arguments, Completion, Failed, Trial};

use crate::stage::{SharedResults, TestStage};
use crate::support;

/// From nothing to three members, on a machine that is busy with other clusters.
pub const START: Duration = Duration::from_secs(240);
/// For a cluster that the previous scenario has broken and healed.
const RECOVERY: Duration = Duration::from_secs(150);

pub struct TestGroup {
    pub shape: ClusterShape,
    /// Whether the group must run while no other group does, because it disrupts nodes or the API
    /// server.
    pub is_exclusive: bool,
    pub scenarios: Vec<Scenario>,
}

#[derive(Clone)]
pub struct Scenario {
    /// The name of the test, such as `status::healthy::11.8`.
    pub name: String,
    /// Whether the scenario leaves the cluster unusable for further scenarios.
    pub breaks_cluster: bool,
    pub body: fn(&TestStage) -> Result<()>,
}

type Outcome = Result<Completion, Failed>;

/// The state that all tests of one run share.
pub struct TestRun {
    pub bed: Bed,
    pub plugin: Plugin,
    pub plugin_version: PluginVersion,
    /// The record of which tests have passed. `None` unless this run is part of `--all`; other runs
    /// change no file of the repository.
    pub passed_tests: Option<PassedTrials>,
    /// No new test is started after this time.
    pub start_deadline: Option<Instant>,
}

/// Keeps the scenarios whose names match the filters, and removes the groups that become empty.
pub fn filter_groups(
    mut catalogue: Vec<TestGroup>,
    filters: &[String],
    arguments: &Arguments,
) -> Vec<TestGroup> {
    for group in &mut catalogue {
        group.scenarios.retain(|scenario| {
            let meets = |filter: &String| {
                if arguments.exact {
                    scenario.name == *filter
                } else {
                    scenario.name.contains(filter.as_str())
                }
            };
            (filters.is_empty() || filters.iter().any(meets)) && !arguments.skip.iter().any(meets)
        });
    }
    catalogue.retain(|group| !group.scenarios.is_empty());
    catalogue
}

/// Prints the names of all tests.
pub fn list_tests(catalogue: Vec<TestGroup>, arguments: &Arguments) -> ExitCode {
    let scenarios = catalogue.into_iter().flat_map(|group| group.scenarios);
    let trials = scenarios
        .map(|scenario| Trial::test(scenario.name, || Ok(())))
        .collect();
    libtest_mimic::run(arguments, trials).exit_code()
}

/// Runs all tests, in the order of their groups, with at most `clusters` clusters at once.
pub fn run_groups(
    run: TestRun,
    catalogue: Vec<TestGroup>,
    clusters: usize,
    mut arguments: Arguments,
) -> ExitCode {
    let (trials, queue) = begin(catalogue);
    let queue = Arc::new(Mutex::new(queue));
    let run = Arc::new(run);
    let alone = Arc::new(RwLock::new(()));
    for _ in 0..clusters {
        let run = Arc::clone(&run);
        let queue = Arc::clone(&queue);
        let alone = Arc::clone(&alone);
        thread::spawn(move || {
            let next = || queue.lock().ok()?.pop_front();
            while let Some(work) = next() {
                if work.alone {
                    let _bed = alone.write();
                    work.run(&run);
                } else {
                    let _bed = alone.read();
                    work.run(&run);
                }
            }
        });
    }
    // Trials only wait for their outcome, so they all run in parallel.
    arguments.test_threads = Some(trials.len().max(1));
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// Trials that wait for their outcome, and the work that produces it.
fn begin(catalogue: Vec<TestGroup>) -> (Vec<Trial>, VecDeque<Work>) {
    let mut trials = Vec::new();
    let mut queue = VecDeque::new();
    for group in catalogue {
        let mut scenarios = Vec::new();
        for scenario in group.scenarios {
            let (tell, outcome): (Sender<Outcome>, Receiver<Outcome>) = channel();
            let wait = move || {
                outcome
                    .recv()
                    .unwrap_or_else(|_| Err("the runner of this group died".into()))
            };
            trials.push(Trial::ignorable_test(scenario.name.clone(), wait));
            scenarios.push((scenario, tell));
        }
        queue.push_back(Work {
            shape: group.shape,
            alone: group.is_exclusive,
            scenarios,
        });
    }
    (trials, queue)
}

struct Work {
    shape: ClusterShape,
    alone: bool,
    scenarios: Vec<(Scenario, Sender<Outcome>)>,
}

impl Work {
    fn run(self, run: &TestRun) {
        let mut cluster = None;
        for (scenario, tell) in &self.scenarios {
            let began = Instant::now();
            if run.start_deadline.is_some_and(|until| began > until) {
                tell.send(Ok(Completion::ignored_with("the time was up")))
                    .ok();
                continue;
            }
            let outcome = self.trial(run, &mut cluster, scenario);
            eprintln!(
                "{:>6.1} s  {}",
                began.elapsed().as_secs_f32(),
                scenario.name
            );
            if let Some(why) = outcome.as_ref().err().and_then(Failed::message) {
                // The summary comes when everything has run, which may be hours later.
                eprintln!("{why}");
            }
            tell.send(outcome).ok();
        }
        end(&mut cluster);
    }

    fn trial(
        &self,
        run: &TestRun,
        cluster: &mut Option<TestCluster>,
        scenario: &Scenario,
    ) -> Outcome {
        let bed = &run.bed;
        let folder = artifacts::create_artifact_dir(bed, &scenario.name)?;
        let results = SharedResults::default();
        let outcome = self.play(run, cluster, scenario, &folder, results.clone());
        let saved = self.save_results(run, &scenario.name, outcome.is_err(), &results);
        let outcome = outcome.and(saved);
        if let Some(passed) = &run.passed_tests {
            passed.record_result(&scenario.name, outcome.is_ok())?;
        }
        match &outcome {
            Ok(()) => drop(std::fs::remove_dir_all(&folder)),
            Err(_) => artifacts::save_artifacts(bed, cluster.as_ref(), &folder),
        }
        if outcome.is_err() || scenario.breaks_cluster {
            end(cluster);
        }
        outcome.map(|()| Completion::Completed).map_err(|why| {
            format!(
                "{why:#}\nlogs of its pods and of every component: {}",
                folder.display()
            )
            .into()
        })
    }

    /// Saves the results for `docs/support.md` or `docs/reliability.md`, also if the cluster of the
    /// trial never started.
    fn save_results(
        &self,
        run: &TestRun,
        trial: &str,
        has_failed: bool,
        results: &SharedResults,
    ) -> Result<()> {
        let mut results = results.lock();
        let operator = (self.shape.source == ManifestSource::Operator)
            .then(|| describe_operator(&run.bed))
            .flatten();
        let given =
            GivenImage::get().filter(|given| given.series() == self.shape.version.to_string());
        let version = &(run.plugin_version.with_server(given)).with_operator(operator.as_deref());
        if trial.starts_with(support::TRIAL_PREFIX) {
            return support::save_cells(&self.shape, &results.support_cells, version);
        }
        let root = run.bed.layout().root();
        reliability::save_record(root, trial, version, has_failed, results.observation.take())
    }

    fn play(
        &self,
        run: &TestRun,
        cluster: &mut Option<TestCluster>,
        scenario: &Scenario,
        folder: &Path,
        results: SharedResults,
    ) -> Result<()> {
        let bed = &run.bed;
        self.fit(bed, cluster)?;
        let cluster = cluster.clone().context("a cluster was started")?;
        let test_name = scenario.name.clone();
        let plugin = run.plugin.with_working_dir(folder);
        let faults = FaultInjector::new(bed);
        let artifacts_folder = folder.to_owned();
        let upgrade_images = self.shape.upgrade_images()?;
        let stage = TestStage {
            test_name,
            results,
            cluster,
            upgrade_images,
            plugin,
            faults,
            artifacts_folder,
        };
        catch_unwind(AssertUnwindSafe(|| (scenario.body)(&stage))).unwrap_or_else(|panic| {
            let text = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied());
            Err(anyhow!("{}", text.unwrap_or("the scenario panicked")))
        })
    }

    /// Provides a healthy cluster: the existing one, or a new one.
    fn fit(&self, bed: &Bed, cluster: &mut Option<TestCluster>) -> Result<()> {
        if let Some(there) = cluster {
            there
                .wait_healthy(RECOVERY)
                .context("the cluster did not recover from the scenario before")?;
        } else {
            let new = cluster.insert(TestCluster::create(bed, self.shape.clone())?);
            if let Err(why) = new.finish_startup(START) {
                // The scheduler may have put the two volumes of a pod on two nodes: such a pod can
                // never start.
                eprintln!(
                    "{} does not start, and another one is made: {why:#}",
                    new.namespace
                );
                end(cluster);
                cluster
                    .insert(TestCluster::create(bed, self.shape.clone())?)
                    .finish_startup(START)?;
            }
        }
        Ok(())
    }
}

fn end(cluster: &mut Option<TestCluster>) {
    if let Some(Err(why)) = cluster.take().map(|cluster| cluster.delete()) {
        eprintln!("a namespace stays for the next run to delete: {why:#}");
    }
}
