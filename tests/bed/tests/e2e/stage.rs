//! What the scenarios share.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use bed::images::UpgradePair;
use bed::testing::cluster::{TestCluster, WsrepStatus};
use bed::testing::faults::{ActiveFault, FaultInjector};
use bed::testing::plugin::{Plugin, StatusOutput};
use bed::testing::reliability::{self, TrialRecord, TrialSetup};
use bed::testing::run::wait_until;
use bed::testing::shape::ManifestSource;

/// Long enough for anything that a healthy machine does by itself.
pub const SOON: Duration = Duration::from_secs(60);

pub struct Stage {
    /// `row_2::11.8`.
    pub trial: String,
    /// The folder in which the bed keeps the records of trials.
    pub root: PathBuf,
    pub cluster: TestCluster,
    /// Images of the cluster's series, for upgrades.
    pub images: UpgradePair,
    pub plugin: Plugin,
    pub faults: FaultInjector,
    /// Kept when the trial fails.
    pub folder: PathBuf,
}

/// The expected result of `status`.
#[derive(Debug, Default)]
pub struct Expected<'a> {
    pub exit: i32,
    /// Codes that must be among the findings.
    pub codes: &'a [&'a str],
    /// Codes that must not.
    pub without: &'a [&'a str],
    /// Text that the table must contain.
    pub says: &'a [&'a str],
}

impl Stage {
    /// Keeps the result of this trial for `docs/reliability.md`. The last call of a trial.
    pub fn record(&self, record: TrialRecord) -> Result<()> {
        let shape = &self.cluster.shape;
        let source = match shape.source {
            ManifestSource::Operator => "mariadb-operator",
            ManifestSource::Bitnami => "Bitnami chart",
            ManifestSource::Plain(_) | ManifestSource::Habit(_) | ManifestSource::Mix(_) => {
                "StatefulSet"
            }
        };
        let place = TrialSetup {
            topology: format!("{:?}", shape.kind),
            source: source.to_owned(),
            version: shape.version.to_string(),
        };
        reliability::save_record(&self.root, &self.trial, place, record)
    }

    /// Keeps the result of a trial of `status`: the first findings, as written. The last call of a
    /// trial.
    pub fn saw(&self, fault: &str, seen: &StatusOutput) -> Result<()> {
        let worrying = seen
            .findings()
            .filter(|finding| finding["severity"] != "info")
            .take(3);
        let said = worrying
            .map(|finding| format!("{} {}", finding["code"], finding["summary"]).replace('"', ""));
        self.said(
            fault,
            &format!("`status`: {}", said.collect::<Vec<_>>().join("; ")),
        )
    }

    /// Keeps the result of a trial that changed nothing.
    pub fn said(&self, fault: &str, said: &str) -> Result<()> {
        let fault = fault.to_owned();
        let plugin_actions = said.to_owned();
        self.record(TrialRecord {
            fault,
            plugin_actions,
            duration: None,
            acknowledged_rows: None,
        })
    }

    /// Runs `status` as the administrator and compares. It has a long pod timeout: the machine may
    /// be busy with other clusters.
    pub fn status(&self, expected: &Expected<'_>) -> Result<StatusOutput> {
        let seen = self.plugin.status(&self.cluster, &["--pod-timeout=15s"])?;
        compare(&seen, expected)?;
        Ok(seen)
    }

    /// As [`Self::status`], with the default timeouts.
    pub fn status_in_time(&self, expected: &Expected<'_>) -> Result<StatusOutput> {
        let seen = self.plugin.status(&self.cluster, &[])?;
        compare(&seen, expected)?;
        Ok(seen)
    }

    /// Waits until `is_so` holds for every member of `ordinals`.
    pub fn wait_wsrep(
        &self,
        what: &str,
        ordinals: &[u32],
        is_so: impl Fn(&WsrepStatus) -> bool,
    ) -> Result<Duration> {
        wait_until(what, SOON, || {
            for ordinal in ordinals {
                let wsrep = self.wsrep(*ordinal)?;
                ensure!(is_so(&wsrep), "db-{ordinal}: {wsrep:?}");
            }
            Ok(())
        })
    }

    /// Waits until an SST to the third member begins, and stops its processes at the donor.
    pub fn hold_copy(&self) -> Result<ActiveFault> {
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
            ensure!(began.elapsed() < SOON, "no state transfer began");
            // An SST this small is over within a second.
            thread::sleep(Duration::from_millis(3));
        }
    }

    pub fn wsrep(&self, ordinal: u32) -> Result<WsrepStatus> {
        WsrepStatus::query(&mut self.cluster.connect(&self.cluster.pod(ordinal)?)?)
    }
}

pub fn compare(seen: &StatusOutput, expected: &Expected<'_>) -> Result<()> {
    let mut wrong = Vec::new();
    for (form, ended) in [("table", &seen.table_run), ("json", &seen.json_run)] {
        if ended.code != Some(expected.exit) {
            wrong.push(format!(
                "exit code {:?} of the {form} instead of {}",
                ended.code, expected.exit
            ));
        }
    }
    let codes = seen.finding_codes();
    wrong.extend(
        expected
            .codes
            .iter()
            .filter(|code| !codes.contains(**code))
            .map(|code| format!("no {code}")),
    );
    wrong.extend(
        expected
            .without
            .iter()
            .filter(|code| codes.contains(**code))
            .map(|code| format!("a {code} too many")),
    );
    wrong.extend(
        expected
            .says
            .iter()
            .filter(|text| !seen.table_run.stdout.contains(**text))
            .map(|text| format!("the table does not contain {text:?}")),
    );
    if wrong.is_empty() {
        return Ok(());
    }
    bail!(
        "{}; findings {codes:?}\n{}",
        wrong.join("; "),
        seen.transcript()
    )
}
