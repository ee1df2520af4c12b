//! An upgrade that stays unfinished during all events of a life, and the rule `series`.

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use mysql::prelude::Queryable;
use serde_json::{Value, json};

use super::checks::RECOVERY_TIMEOUT;
use super::{Condition, Player, Service};
use crate::life::command::CommandResult;
use crate::life::installation::{Background, Ending, NEW_SERIES, OLD_SERIES, Topology, Workload};
use crate::life::report::Rule;
use crate::life::site::START_TIMEOUT;
use crate::life::volumes::SeriesChange;
use crate::life::{name_of, text};

/// The commands that have to do their job while a canary is held.
const ESSENTIAL_COMMANDS: [&str; 9] = [
    "galera",
    "failover",
    "switchover",
    "repair",
    "rebuild",
    "restart",
    "backup",
    "restore",
    "password",
];
/// The findings that only say that a rollout is unfinished.
const ROLLOUT_FINDINGS: [&str; 6] = ["MDB132", "MDB133", "MDB241", "MDB349", "MDB516", "MDB517"];
/// `mariadb-upgrade` of 11.8 adds this column.
const SERIES_QUERY: &str = "SELECT VERSION() LIKE '11.%', COUNT(*) FROM information_schema.columns \
    WHERE table_schema = 'mysql' AND table_name = 'servers' AND column_name = 'Options'";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpgradeState {
    /// It has not begun, or it has ended.
    #[default]
    Absent,
    Held,
    /// A command has said that more members get the new series, and that this cannot be undone.
    Irreversible,
}

struct MemberSeries {
    pod: String,
    runs_new_series: bool,
    has_new_tables: bool,
}

impl Player<'_> {
    pub(super) fn begin_background(&mut self) -> Result<Service> {
        let installation = &self.site.installation;
        let (set, image) = (installation.upgraded_set(), installation.new_image());
        if installation.background == Some(Background::Stalled) {
            let container = self.site.cluster.shape.layout().container;
            self.site.run_shell(&format!(
                "kubectl set image sts/{set} {container}={image} -n {}",
                self.site.cluster.namespace
            ))?;
            wait_until("the rollout has stalled", START_TIMEOUT, || {
                self.site.ensure_settled()?;
                ensure!(
                    self.member_series()
                        .iter()
                        .any(|member| member.runs_new_series)
                );
                Ok(())
            })?;
        } else {
            let partition = installation
                .partition
                .unwrap_or(installation.last_ordinal());
            let flags = format!("--image {image} --partition {partition} --allow-lts-skip");
            let result = self.run_upgrade(set, &flags)?;
            ensure!(result.is_success(), "{}", result.summary());
        }
        self.upgrade = UpgradeState::Held;
        Ok(Service::Required(Rule::Application))
    }

    pub(super) fn end_background(&mut self) -> Result<Service> {
        let installation = &self.site.installation;
        let mut series = NEW_SERIES;
        match installation.end {
            Ending::Finish => self.finish_upgrade()?,
            Ending::Rollout => {
                self.site.remove_cause_of_stall()?;
                let settled = || self.site.ensure_settled();
                wait_until("the rollout has ended", START_TIMEOUT, settled)?;
            }
            Ending::Undo => {
                let must_succeed = self.can_be_undone()?;
                let result = self.run_upgrade(installation.upgraded_set(), "--undo")?;
                if result.is_refusal() && !must_succeed {
                    self.finish_upgrade()?;
                } else {
                    self.require_success(&result);
                    series = OLD_SERIES;
                }
            }
        }

        self.upgrade = UpgradeState::Absent;
        self.condition = Condition::Degraded;
        self.follow_status()?;
        if !self.is_over
            && let Err(why) = self.ensure_upgrade_has_ended(series)
        {
            self.end_with_harm(Rule::Series, &format!("{why:#}"));
        }
        Ok(Service::Required(Rule::Application))
    }

    fn finish_upgrade(&mut self) -> Result<()> {
        let installation = &self.site.installation;
        // Only the command that began a canary has had this flag.
        let flags = match installation.background {
            Some(Background::Stalled) => "--allow-lts-skip",
            _ => "",
        };
        let members = self.member_series();
        let was_mixed = members.iter().any(|member| !member.runs_new_series);
        let result = self.run_upgrade(installation.upgraded_set(), flags)?;
        if was_mixed || !result.is_refusal() {
            self.require_success(&result);
        }
        Ok(())
    }

    fn run_upgrade(&mut self, set: &str, flags: &str) -> Result<CommandResult> {
        let args = shell_words::split(&format!("upgrade {set} {flags}"))?;
        self.report.commands += 1;
        self.run_command(&args, None)
    }

    fn require_success(&mut self, result: &CommandResult) {
        if !result.is_success() {
            self.end_with_harm(Rule::Command, &result.summary());
        }
    }

    /// Whether a member that was held back can give its data to the others.
    fn can_be_undone(&self) -> Result<bool> {
        let primary = self.site.primary()?;
        let is_galera = self.site.installation.topology == Topology::Galera;
        let is_source = |member: &MemberSeries| {
            let is_held_back = !member.runs_new_series && !member.has_new_tables;
            is_held_back && (is_galera || member.pod == name_of(&primary))
        };
        Ok(self.upgrade == UpgradeState::Held && self.member_series().iter().any(is_source))
    }

    fn ensure_upgrade_has_ended(&self, series: &str) -> Result<()> {
        let members = self.member_series();
        ensure!(
            members.len() == self.site.members()?.len(),
            "a member does not respond"
        );
        for member in members {
            ensure!(
                member.runs_new_series == (series == NEW_SERIES),
                "{} does not run {series}",
                member.pod
            );
        }
        if self.site.installation.workload == Workload::Operator {
            let cluster = &self.site.cluster;
            let spec = &cluster.get_object(&cluster.shape.target())?["spec"];
            ensure!(
                spec["galera"]["recovery"]["enabled"] != false,
                "the operator's recovery is still switched off"
            );
        }
        Ok(())
    }

    /// Before an `upgrade` that is to continue a stalled rollout, the owner holds it and repairs the probe.
    pub(super) fn prepare_command(&mut self, args: &[String]) -> Result<()> {
        let continues_rollout = args[0] == "upgrade" && !args.iter().any(|arg| arg == "--undo");
        if continues_rollout && self.site.is_stalling() {
            let installation = &self.site.installation;
            let members = self.member_series();
            let is_held_back = |member: &MemberSeries| {
                !member.runs_new_series && member.pod.starts_with(installation.upgraded_set())
            };
            if members.iter().any(is_held_back) {
                let strategy = json!({"rollingUpdate": {"partition": installation.last_ordinal()}});
                let patch = json!({"spec": {"updateStrategy": strategy}}).to_string();
                let set = installation.upgraded_set();
                self.site
                    .cluster
                    .kubectl(&["patch", "sts", set, "-p", &patch])?;
            }
            self.site.remove_cause_of_stall()?;
            wait_until("all pods are Ready", RECOVERY_TIMEOUT, || {
                self.site.ensure_settled()
            })
            .ok();
        }
        self.take_series_changes();
        Ok(())
    }

    pub(super) fn take_series_changes(&self) -> Vec<SeriesChange> {
        self.series_changes.try_iter().collect()
    }

    pub(super) fn judge_series_of_command(&mut self, args: &[String], result: &CommandResult) {
        if self.upgrade == UpgradeState::Held && announces_upgrade(&result.output) {
            self.upgrade = UpgradeState::Irreversible;
        }
        let is_upgrade = args[0] == "upgrade" || result.document["operation"] == "upgrade";
        let is_undo = args.iter().any(|arg| arg == "--undo");
        self.judge_series_changes(is_upgrade && !is_undo);
    }

    /// Blames the plugin for the changes since they were last taken.
    pub(super) fn judge_series_changes(&mut self, is_upgrade: bool) {
        for change in self.take_series_changes() {
            let message = match change {
                SeriesChange::Upgrade(_)
                    if is_upgrade || self.upgrade == UpgradeState::Irreversible =>
                {
                    continue;
                }
                SeriesChange::Upgrade(pod) => {
                    format!(
                        "{NEW_SERIES} in {pod} has opened a volume of {OLD_SERIES}, unannounced"
                    )
                }
                SeriesChange::Downgrade(pod) => {
                    format!("{OLD_SERIES} in {pod} has opened data that {NEW_SERIES} had opened")
                }
            };
            self.end_with_harm(Rule::Series, &message);
        }
    }

    /// Counts a refusal, unless the unfinished upgrade excuses it.
    pub(super) fn judge_refusal(&mut self, args: &[String], result: &CommandResult) {
        let is_essential = ESSENTIAL_COMMANDS.contains(&args[0].as_str());
        let lines = result.printed_commands();
        // Galera's last older member could not join again.
        let is_essential = is_essential && result.document["code"] != "MDB195";
        let is_due_to_upgrade = !is_essential || lines.iter().any(|line| is_upgrade_command(line));
        let is_canary_held = self.upgrade == UpgradeState::Held
            && self.site.installation.background == Some(Background::Canary);
        if self.upgrade == UpgradeState::Absent || !is_due_to_upgrade {
            self.report.refusals += 1;
        } else if is_essential && is_canary_held {
            let message = format!("it is refused because of the canary: {}", result.summary());
            self.note_harm(Rule::Command, &message);
        }
    }

    /// The commands that it prints, except those that would merely end the background state.
    pub(super) fn advice_of(&self, result: &CommandResult) -> Vec<String> {
        if self.upgrade != UpgradeState::Held {
            return result.printed_commands();
        }
        let stalled_pods = json!([self.site.installation.stalled_pod()]);
        let is_baseline = |finding: &Value| {
            let is_stall = self.site.is_stalling() && finding["pods"] == stalled_pods;
            ROLLOUT_FINDINGS.contains(&text(&finding["code"]))
                || (is_stall && finding["severity"] == "warning")
        };
        let mut result = result.clone();
        if let Some(Value::Array(findings)) = result.document.get_mut("findings") {
            findings.retain(|finding| !is_baseline(finding));
        }
        if let Some(Value::Array(lines)) = result.document.get_mut("next") {
            lines.retain(|line| !is_upgrade_command(text(line)));
        }
        result.printed_commands()
    }

    /// Checks what `status` says about system tables of another series. Returns whether these
    /// require a cure now: a newer server may keep the old ones until the upgrade ends.
    pub(super) fn check_system_tables(&mut self, status: &CommandResult) -> bool {
        if self.site.installation.background.is_none() {
            return false;
        }
        let mut members = self.member_series();
        members.retain(|member| member.runs_new_series != member.has_new_tables);
        if let Some(member) = members.first()
            && text(&status.document["headline"]).starts_with("Healthy")
        {
            let message = format!(
                "`status` says Healthy, and {} has the system tables of another series",
                member.pod
            );
            self.end_with_harm(Rule::Series, &message);
        }
        let has_ended = self.upgrade == UpgradeState::Absent;
        members
            .iter()
            .any(|member| has_ended || member.has_new_tables)
    }

    /// Of the members that respond.
    fn member_series(&self) -> Vec<MemberSeries> {
        let pods = self.site.members().unwrap_or_default();
        let read = |pod: &str| {
            let mut server = self.site.connect_auditor(pod).ok()?;
            let (runs_new_series, has_new_tables) = server.query_first(SERIES_QUERY).ok()??;
            Some(MemberSeries {
                pod: pod.to_owned(),
                runs_new_series,
                has_new_tables,
            })
        };
        pods.iter().map(name_of).filter_map(read).collect()
    }
}

fn is_upgrade_command(line: &str) -> bool {
    line.starts_with("kubectl mariadb upgrade ")
}

/// Whether a sentence names both series, and says that this cannot be undone.
fn announces_upgrade(output: &str) -> bool {
    let unwrapped = output.split_whitespace().collect::<Vec<_>>().join(" ");
    unwrapped.split(". ").any(|sentence| {
        [OLD_SERIES, NEW_SERIES, "cannot be undone"]
            .iter()
            .all(|words| sentence.contains(words))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_is_one_sentence() {
        assert!(announces_upgrade(
            "db-0 goes from 10.11.19 to 11.8, which cannot\n    be undone. No row is lost."
        ));
        assert!(!announces_upgrade(
            "The servers run 10.11 and 11.8. A bootstrap cannot be undone."
        ));
    }
}
