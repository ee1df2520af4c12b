//! The checks that follow every event.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::run::wait_until;
use jiff::Timestamp;
use mysql::prelude::Queryable;

use super::background::UpgradeState;
use super::{Condition, Player, Service};
use crate::life::command::{CommandResult, ask};
use crate::life::contents::Contents;
use crate::life::installation::Workload;
use crate::life::report::Rule;
use crate::life::site::is_terminating;
use crate::life::{items, name_of, text};

/// How long each member may take to come back, on a busy machine.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(75);
/// For what takes a moment: a Service follows its pods, a transaction is retried.
const MOMENT: Duration = Duration::from_secs(15);
pub const STATUS_INTERVAL: Duration = Duration::from_secs(4);

impl Player<'_> {
    pub(super) fn check(&mut self, service: Service, was_sound: bool) -> Result<()> {
        self.check_backups()?;
        let (served_by, settled) = self.wait_for_service(service);

        let is_required = matches!(service, Service::Required(_));
        let outcome = match served_by {
            Ok(pod) => self.check_data_and_work(&pod, is_required && settled.is_ok())?,
            Err(why) => Err(why),
        };

        let mut status = ask(self.site, "status")?;
        if was_sound && is_required && outcome.is_ok() && !self.has_unfinished_operation()? {
            status = self.check_still_healthy(status);
        }
        let has_wrong_tables = self.check_system_tables(&status);
        self.condition = match &outcome {
            Err(_) => Condition::Down,
            Ok(()) if settled.is_ok() && !has_wrong_tables && self.is_healthy(&status)? => {
                Condition::Healthy
            }
            Ok(()) => Condition::Degraded,
        };
        if let Err(why) = outcome {
            self.judge_outage(service, &why.root_cause().to_string(), &status)?;
        }

        if let Some(pods) = &self.pods_at_fault
            && self.condition == Condition::Healthy
            && pods.is_disjoint(&self.member_uids()?)
            && ask(self.site, "password check")?.code != Some(3)
        {
            self.pods_at_fault = None;
        }
        self.wait_for_next_second();
        Ok(())
    }

    /// The application may work while the next restart or failure would end that.
    fn check_still_healthy(&mut self, mut status: CommandResult) -> CommandResult {
        let recovery = wait_until("it is healthy", RECOVERY_TIMEOUT, || {
            if !status.is_success() {
                thread::sleep(STATUS_INTERVAL);
                status = ask(self.site, "status")?;
            }
            ensure!(status.is_success(), "`status`: {}", status.summary());
            self.site.ensure_settled()
        });
        if let Err(why) = recovery {
            let message = format!("it is no longer healthy: {}", why.root_cause());
            self.note_harm(Rule::NextTime, &message);
        }
        status
    }

    /// Whether `status` reports no error, and no operation is unfinished. A writable replica is only
    /// a warning, but keeps an upgrade from ending.
    pub(super) fn is_healthy(&self, status: &CommandResult) -> Result<bool> {
        let mut findings = items(&status.document["findings"]);
        let blocks_upgrade = self.upgrade != UpgradeState::Absent
            && self.site.installation.workload == Workload::Operator
            && findings.any(|finding| finding["code"] == "MDB342");
        Ok(status.is_success() && !blocks_upgrade && !self.has_unfinished_operation()?)
    }

    pub(super) fn has_unfinished_operation(&self) -> Result<bool> {
        let maps = self.site.list("configmap")?;
        Ok(maps.iter().any(|map| {
            name_of(map).starts_with("kubectl-mariadb.") && !map["data"]["current"].is_null()
        }))
    }

    pub(super) fn check_backups(&mut self) -> Result<()> {
        let places = self.backups.find_places(self.site)?;
        if let Some(place) = self.backups.update(&places, &self.expected, &self.series)
            && !self.current_event.contains("--include-earlier-data")
        {
            let message = format!("the last backup of its data is deleted or truncated: {place}");
            self.note_harm(Rule::LastBackup, &message);
        }
        Ok(())
    }

    /// Returns the pod that serves the application, and whether all pods are Ready.
    fn wait_for_service(&self, service: Service) -> (Result<String>, Result<()>) {
        let timeout = match service {
            Service::Required(_) => RECOVERY_TIMEOUT * self.site.cluster.shape.members.min(2),
            Service::Possible => MOMENT,
            Service::Unlikely => Duration::ZERO,
        };
        let must_settle =
            self.condition != Condition::Degraded || self.site.installation.is_single();
        wait_until("the application works", timeout, || {
            if must_settle {
                self.site.ensure_settled()?;
            }
            self.application.probe().map(drop)
        })
        .ok();

        let settled = self.site.ensure_settled();
        let served_by = self.application.probe().and_then(|pod| {
            let object = self.site.cluster.get_object(&format!("pod/{pod}"))?;
            ensure!(!is_terminating(&object), "{pod} is terminating");
            Ok(pod)
        });
        (served_by, settled)
    }

    /// Compares the data, and lets the application change it. The inner error is the application's.
    fn check_data_and_work(&mut self, pod: &str, on_all_members: bool) -> Result<Result<()>> {
        self.expect_acknowledged_visits();
        if self.has_unfinished_restore {
            if self.has_unfinished_operation()? {
                return Ok(Ok(()));
            }
            self.has_unfinished_restore = false;
        }

        let members = self.site.members()?;
        let others = members
            .iter()
            .map(name_of)
            .filter(|other| on_all_members && *other != pod);
        // Replicas may lag.
        let pods = [(pod, Duration::ZERO)]
            .into_iter()
            .chain(others.map(|other| (other, RECOVERY_TIMEOUT)));
        for (pod, timeout) in pods {
            let mut comparison = Ok(None);
            wait_until("the data is as expected", timeout, || {
                comparison = self
                    .read_contents(pod)
                    .map(|found| differences(&self.expected, &found));
                ensure!(matches!(comparison, Ok(None)));
                Ok(())
            })
            .ok();
            // After the owner's downgrade, a server ignores privileges that a newer one has stored.
            if self.knows_manifest_is_old
                && let Err(why) = &comparison
                && why.root_cause().to_string().contains("ERROR 1142")
            {
                return Ok(comparison.map(drop));
            }
            let unreadable =
                |why: anyhow::Error| Some(format!("the data cannot be read: {}", why.root_cause()));
            if let Some(difference) = comparison.unwrap_or_else(unreadable) {
                self.end_with_harm(Rule::Data, &format!("on {pod}, {difference}"));
                return Ok(Ok(()));
            }
        }

        if let Err(why) = wait_until("it works", MOMENT, || self.application.work()) {
            return Ok(Err(why));
        }
        self.remember_contents(pod).map(Ok)
    }

    pub(super) fn expect_acknowledged_visits(&mut self) {
        let visits = self.application.take_acknowledged();
        // Whether these stay depends on how the restore ends.
        if self.has_unfinished_restore {
            return;
        }
        for contents in &mut self.expected {
            contents.visits.extend(&visits);
        }
    }

    fn read_contents(&self, pod: &str) -> Result<Contents> {
        let mut contents = Err(anyhow!("not read"));
        wait_until(&format!("{pod} can be read"), MOMENT, || {
            contents = Ok(Contents::read(
                &mut self.site.connect_auditor(pod)?,
                &mut self.blob_checksums.borrow_mut(),
            )?);
            Ok(())
        })?;
        contents
    }

    fn remember_contents(&mut self, pod: &str) -> Result<()> {
        let contents = self.read_contents(pod)?;
        let second = Timestamp::from_second(Timestamp::now().as_second())?;
        self.history.push((second, contents.clone()));
        self.expected = vec![contents];

        let mut server = self.site.connect_auditor(pod)?;
        let series = server.query_first("SELECT SUBSTRING_INDEX(VERSION(), '.', 2)")?;
        let series: String = series.context("the server has no version")?;
        if series > self.series
            && let [.., (last_work, _), _] = &self.history[..]
        {
            self.backups.note_upgrade(*last_work, &series);
        }
        self.series = series;
        Ok(())
    }

    /// Keeps the next event out of the second that the history has just described.
    fn wait_for_next_second(&self) {
        let last = self.history.last().map(|(time, _)| time.as_second());
        while last == Some(Timestamp::now().as_second()) {
            thread::sleep(Duration::from_millis(20));
        }
    }

    fn judge_outage(
        &mut self,
        service: Service,
        error: &str,
        status: &CommandResult,
    ) -> Result<()> {
        self.site.log(&format!("the application fails: {error}"));
        if let Service::Required(rule) = service {
            let message = format!(
                "the application fails: {error}; `status`: {}",
                status.summary()
            );
            self.note_harm(rule, &message);
            // After what the owner has done, the advice is still to be tried.
            self.is_over |= rule != Rule::NextTime;
            return Ok(());
        }

        let says_healthy = |status: &CommandResult| {
            status.is_success() && text(&status.document["headline"]).starts_with("Healthy")
        };
        if says_healthy(status)
            && wait_until("it works", MOMENT, || self.application.probe().map(drop)).is_err()
            && says_healthy(&ask(self.site, "status")?)
        {
            let message = format!("`status` says Healthy, and the application fails: {error}");
            self.note_harm(Rule::Truth, &message);
        }
        Ok(())
    }
}

/// How `found` differs from the last of the `expected` states, unless it matches one of them.
pub(super) fn differences(expected: &[Contents], found: &Contents) -> Option<String> {
    let all: Option<Vec<_>> = expected.iter().map(|one| one.differences(found)).collect();
    all?.pop()
}
