//! What the scenarios share.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use bed::images::UpgradePair;
use bed::testing::cluster::{TestCluster, WsrepStatus};
use bed::testing::faults::{ActiveFault, FaultInjector};
use bed::testing::plugin::{Plugin, StatusOutput};
use bed::testing::reliability::{TrialObservation, TrialRecord, TrialSetup};
use bed::testing::run::wait_until;
use bed::testing::shape::ManifestSource;
use bed::testing::support::CellResult;

/// The time limit for anything that a healthy cluster does by itself.
pub const DEFAULT_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// What a test works with: its cluster, the plugin, and the means to inject faults.
#[derive(Clone)]
pub struct TestStage {
    /// The name of the test, such as `row_2::11.8`.
    pub test_name: String,
    pub results: SharedResults,
    pub cluster: TestCluster,
    /// The images of the cluster's MariaDB release series between which upgrades are tested.
    pub upgrade_images: UpgradePair,
    pub plugin: Plugin,
    pub faults: FaultInjector,
    /// The folder for this test's files. It is kept if the test fails.
    pub artifacts_folder: PathBuf,
}

/// What a trial reports for the generated pages. The runner saves it when the trial has ended.
#[derive(Default)]
pub struct TrialResults {
    pub observation: Option<TrialObservation>,
    pub support_cells: Vec<CellResult>,
}

#[derive(Clone, Default)]
pub struct SharedResults(Arc<Mutex<TrialResults>>);

impl SharedResults {
    pub fn lock(&self) -> MutexGuard<'_, TrialResults> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The expected result of `status`.
#[derive(Debug, Default)]
pub struct ExpectedStatus<'a> {
    pub exit_code: i32,
    /// The codes of the findings that `status` must report.
    pub required_codes: &'a [&'a str],
    /// The codes of the findings that `status` must not report.
    pub forbidden_codes: &'a [&'a str],
    /// Texts that the table output of `status` must contain.
    pub table_texts: &'a [&'a str],
}

impl TestStage {
    /// Saves the result of this test for `docs/reliability.md`. Call it at the end of the test.
    pub fn record_result(&self, record: TrialRecord) -> Result<()> {
        self.record_missing_rows(0, record)
    }

    /// Like [`Self::record_result`], for a test that passes even if rows are missing.
    pub fn record_missing_rows(&self, missing_rows: usize, record: TrialRecord) -> Result<()> {
        let shape = &self.cluster.shape;
        let source = match shape.source {
            ManifestSource::Operator => "mariadb-operator",
            ManifestSource::Bitnami => "Bitnami chart",
            ManifestSource::Deployment => "Deployment",
            ManifestSource::Plain(_)
            | ManifestSource::Habit(_)
            | ManifestSource::Mix(_)
            | ManifestSource::Textbook
            | ManifestSource::TwoSets => "StatefulSet",
        };
        let place = TrialSetup {
            topology: format!("{:?}", shape.kind),
            source: source.to_owned(),
            version: shape.version.to_string(),
        };
        self.results.lock().observation = Some(TrialObservation::new(place, record, missing_rows));
        Ok(())
    }

    /// Saves the first findings of `status` as the result of this test, for `docs/reliability.md`.
    /// Call it at the end of the test.
    pub fn record_status_findings(&self, fault: &str, status_output: &StatusOutput) -> Result<()> {
        let worrying = status_output
            .findings()
            .filter(|finding| finding["severity"] != "info")
            .take(3);
        let said = worrying
            .map(|finding| format!("{} {}", finding["code"], finding["summary"]).replace('"', ""));
        self.record_message(
            fault,
            &format!("`status`: {}", said.collect::<Vec<_>>().join("; ")),
        )
    }

    /// Saves the plugin's message as the result of a test in which the plugin changed nothing.
    pub fn record_message(&self, fault: &str, said: &str) -> Result<()> {
        let fault = fault.to_owned();
        let plugin_actions = said.to_owned();
        self.record_result(TrialRecord {
            fault,
            plugin_actions,
            duration: None,
            acknowledged_rows: None,
        })
    }

    /// Runs `status` as the administrator, and fails unless the result is as `expected`. It uses a
    /// long pod timeout, because the machine may be busy with other clusters.
    pub fn expect_status(&self, expected: &ExpectedStatus<'_>) -> Result<StatusOutput> {
        let seen = self.plugin.status(&self.cluster, &["--pod-timeout=15s"])?;
        ensure_status_matches(&seen, expected)?;
        Ok(seen)
    }

    /// Like [`Self::expect_status`], but with the plugin's default timeouts.
    pub fn expect_status_with_default_timeouts(
        &self,
        expected: &ExpectedStatus<'_>,
    ) -> Result<StatusOutput> {
        let seen = self.plugin.status(&self.cluster, &[])?;
        ensure_status_matches(&seen, expected)?;
        Ok(seen)
    }

    /// Waits until `condition` is true for the wsrep status of every member in `ordinals`.
    pub fn wait_for_wsrep_status(
        &self,
        what: &str,
        ordinals: &[u32],
        condition: impl Fn(&WsrepStatus) -> bool,
    ) -> Result<Duration> {
        wait_until(what, DEFAULT_WAIT_TIMEOUT, || {
            for ordinal in ordinals {
                let wsrep = self.wsrep_status(*ordinal)?;
                ensure!(condition(&wsrep), "db-{ordinal}: {wsrep:?}");
            }
            Ok(())
        })
    }

    /// Waits until an SST to db-2 begins, and then pauses its process on the donor.
    pub fn pause_next_sst(&self) -> Result<ActiveFault> {
        let possible = [self.cluster.pod(0)?, self.cluster.pod(1)?];
        let began = Instant::now();
        loop {
            // Depends on the SST method of the set.
            let copies = ["rsync", "mariadb-backup", "mariabackup"];
            let both = possible
                .iter()
                .flat_map(|donor| copies.map(|copy| (donor, copy)));
            if let Some(paused) = both
                .into_iter()
                .find_map(|(donor, copy)| self.faults.pause_process(donor, copy).ok())
            {
                return Ok(paused);
            }
            ensure!(
                began.elapsed() < DEFAULT_WAIT_TIMEOUT,
                "no state transfer began"
            );
            // An SST this small is over within a second.
            thread::sleep(Duration::from_millis(3));
        }
    }

    pub fn wsrep_status(&self, ordinal: u32) -> Result<WsrepStatus> {
        WsrepStatus::query(&mut self.cluster.connect(&self.cluster.pod(ordinal)?)?)
    }
}

pub fn ensure_status_matches(
    status_output: &StatusOutput,
    expected: &ExpectedStatus<'_>,
) -> Result<()> {
    let mut wrong = Vec::new();
    for (form, ended) in [
        ("table", &status_output.table_run),
        ("json", &status_output.json_run),
    ] {
        if ended.code != Some(expected.exit_code) {
            wrong.push(format!(
                "exit code {:?} of the {form} instead of {}",
                ended.code, expected.exit_code
            ));
        }
    }
    let codes = status_output.finding_codes();
    wrong.extend(
        expected
            .required_codes
            .iter()
            .filter(|code| !codes.contains(**code))
            .map(|code| format!("no {code}")),
    );
    wrong.extend(
        expected
            .forbidden_codes
            .iter()
            .filter(|code| codes.contains(**code))
            .map(|code| format!("a {code} too many")),
    );
    wrong.extend(
        expected
            .table_texts
            .iter()
            .filter(|text| !status_output.table_run.stdout.contains(**text))
            .map(|text| format!("the table does not contain {text:?}")),
    );
    if wrong.is_empty() {
        return Ok(());
    }
    bail!(
        "{}; findings {codes:?}\n{}",
        wrong.join("; "),
        status_output.transcript()
    )
}
