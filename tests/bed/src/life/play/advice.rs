//! An owner who runs the commands that the plugin prints.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bed::testing::run::wait_until;

use super::checks::{RECOVERY_TIMEOUT, STATUS_INTERVAL};
use super::{Condition, Player, Service};
use crate::life::command::{CommandResult, ask, is_reading};
use crate::life::report::Rule;
use crate::life::script::Adviser;

const PLUGIN_PREFIX: &str = "kubectl mariadb ";
/// The owner answers it by taking back all changes since the installation.
const EDIT_CONFIG_MAP: &str = "kubectl edit configmap ";
const PASSWORD_FILE: &str = "PASSWORD_FILE";
const DIAGNOSES: [&str; 3] = ["doctor", "password check", "verify-data"];
const MAX_COMMANDS: usize = 10;
/// How often the owner runs the same line.
const MAX_ATTEMPTS: usize = 2;
/// How long the owner waits for Healthy or for new advice. A killed command's lock lasts 60 s.
const PATIENCE: Duration = Duration::from_secs(100);
/// How long a command may take to show its effect, before it is repeated.
const REPEAT_DELAY: Duration = Duration::from_secs(20);

#[derive(Debug, PartialEq, Eq)]
enum Advice {
    /// It only shows something.
    Look,
    /// It may print further advice.
    Diagnose,
    /// It accepts a loss, has a blank to fill in, or requires the owner's chart or editor.
    Decide,
    Run,
}

fn classify(line: &str) -> Advice {
    let is_blank = |word: &str| word.len() > 2 && word.chars().all(|c| c.is_ascii_uppercase());
    // Quoted text is SQL or JSON.
    let unquoted = line.split(['\'', '"']).next().unwrap_or(line);
    let has_word = |words: &[&str]| unquoted.split([' ', '=']).any(|word| words.contains(&word));

    let is_look = match line.strip_prefix(PLUGIN_PREFIX) {
        Some(args) if DIAGNOSES.iter().any(|name| args.starts_with(name)) => {
            return Advice::Diagnose;
        }
        Some(args) if args.starts_with("sql") => !line.contains("--write"),
        Some(args) => is_reading(args),
        None => has_word(&["get", "describe", "logs", "events", "top"]),
    };
    if is_look {
        Advice::Look
    } else if line.starts_with(EDIT_CONFIG_MAP) {
        Advice::Run
    } else if has_word(&[
        "--accept-data-loss",
        "--give-up",
        "--skip-rehearsal",
        "--shell",
        "helm",
        "edit",
    ]) || unquoted.split([' ', '=', '/', ':']).any(is_blank)
    {
        Advice::Decide
    } else {
        Advice::Run
    }
}

impl Player<'_> {
    pub(super) fn follow(&mut self, adviser: Adviser) -> Result<Service> {
        let mut lines = match adviser {
            Adviser::Status => return self.follow_status(),
            Adviser::Doctor => self.advice_of(&ask(self.site, "doctor")?),
            Adviser::Result => self.advice_of(&self.last_result),
        };
        lines.dedup();
        for line in lines.iter().filter(|line| classify(line) == Advice::Run) {
            if !self.is_over {
                self.run_printed(line)?;
            }
        }
        Ok(self.as_before())
    }

    /// Follows `status`, and the results of its commands, until it is Healthy.
    pub(super) fn follow_status(&mut self) -> Result<Service> {
        if self.condition == Condition::Healthy {
            return Ok(Service::Required(Rule::Advice));
        }
        let mut done: Vec<String> = Vec::new();
        let mut from_result = Vec::new();
        let mut last_action = Instant::now();

        while !self.is_over {
            let status = ask(self.site, "status")?;
            let is_healthy = !self.check_system_tables(&status) && self.is_healthy(&status)?;
            let works = || self.site.ensure_settled().is_ok() && self.application.probe().is_ok();
            if self.is_over || (is_healthy && works()) {
                break;
            }

            let mut lines = [from_result.clone(), self.advice_of(&status)].concat();
            if self.has_unfinished_operation()? {
                lines.extend(ask(self.site, "operation show")?.printed_commands());
            }
            let attempts = |line: &&String| done.iter().filter(|other| other == line).count();
            let allowed = if last_action.elapsed() < REPEAT_DELAY {
                1
            } else {
                MAX_ATTEMPTS
            };
            let find = |advice, allowed| {
                let mut lines = lines.iter();
                lines.find(|line| classify(line) == advice && attempts(line) < allowed)
            };
            // It comes first only if a resume would wait forever.
            let give_up = lines
                .first()
                .filter(|it| it.contains(" --give-up") && attempts(it) == 0);
            let next = give_up
                .or_else(|| find(Advice::Run, allowed))
                .or_else(|| find(Advice::Diagnose, 1));

            if let Some(line) = next.filter(|_| done.len() < MAX_COMMANDS) {
                let is_arrow = self.first_arrow(&status).as_ref() == Some(line);
                from_result = self.run_printed(line)?;
                if is_arrow {
                    self.judge_arrow(line, &from_result)?;
                }
                done.push(line.clone());
                last_action = Instant::now();
            } else if last_action.elapsed() < PATIENCE {
                thread::sleep(STATUS_INTERVAL);
            } else if let Some(line) = lines.iter().find(|line| classify(line) == Advice::Decide) {
                bail!("the advice ends at a decision of the owner: {line}");
            } else {
                let namespace = format!(" -n {}", self.site.cluster.namespace);
                let done = done
                    .join("; ")
                    .replace(&namespace, "")
                    .replace(PLUGIN_PREFIX, "");
                let message = format!("a dead end after [{done}]; `status`: {}", status.summary());
                self.end_with_harm(Rule::Advice, &message);
            }
        }
        Ok(Service::Required(Rule::Advice))
    }

    fn first_arrow(&self, status: &CommandResult) -> Option<String> {
        let mut lines = self.advice_of(status).into_iter();
        lines.find(|line| classify(line) == Advice::Run)
    }

    /// Notes harm if the first command of `status` has been refused, and is still printed. A
    /// refusal that leaves a decision to the owner is none.
    fn judge_arrow(&mut self, line: &str, its_advice: &[String]) -> Result<()> {
        let is_refused = line.starts_with(PLUGIN_PREFIX) && self.last_result.is_refusal();
        let is_decision = its_advice
            .iter()
            .any(|line| classify(line) == Advice::Decide);
        if is_refused
            && !is_decision
            && self.first_arrow(&ask(self.site, "status")?).as_deref() == Some(line)
        {
            let message = format!("`{line}` is refused: {}", self.last_result.summary());
            self.note_harm(Rule::Advice, &message);
        }
        Ok(())
    }

    /// Runs a line as it is printed. Returns the commands that it prints in turn.
    fn run_printed(&mut self, line: &str) -> Result<Vec<String>> {
        let words = shell_words::split(line)?;
        if line.starts_with(EDIT_CONFIG_MAP) {
            let mut manifest = self.site.manifest().into_iter();
            let declared = manifest
                .find(|it| it["kind"] == "ConfigMap" && it["metadata"]["name"] == words[3])
                .with_context(|| format!("`{line}` names no ConfigMap of the manifest"))?;
            let patch = serde_json::json!({"data": declared["data"]}).to_string();
            self.site.cluster.kubectl(&[
                "patch",
                "configmap",
                &words[3],
                "--type=merge",
                "-p",
                &patch,
            ])?;
            return Ok(Vec::new());
        }
        // The advice asks the owner to write it.
        if line.contains(PASSWORD_FILE) {
            self.has_undeclared_root_password |= self.site.list("cronjob")?.is_empty();
            std::fs::write(
                self.site.folder.join(PASSWORD_FILE),
                "chosen-by-the-owner\n",
            )?;
        }
        let needs_shell = words
            .iter()
            .any(|word| ["|", "&&", ">", "<"].contains(&word.as_str()));
        if line.starts_with(PLUGIN_PREFIX) && !needs_shell {
            let result = self.run_command(&words[2..], None)?;
            if result.code == Some(2) {
                self.note_harm(
                    Rule::Advice,
                    &format!("`{line}` fails: {}", result.summary()),
                );
            }
            if result.code.is_none() {
                let message = format!("`{line}` does not end: {}", result.summary());
                self.end_with_harm(Rule::Advice, &message);
            }
            return Ok(self.advice_of(&result));
        }

        self.take_series_changes();
        if let Err(why) = self.site.run_shell(line) {
            self.note_harm(Rule::Advice, &format!("`{line}` fails: {why:#}"));
        }
        // People are slower than the controller, which looks at each PVC every 15 s and finds it lost.
        if line.contains("claimRef") {
            std::thread::sleep(std::time::Duration::from_secs(16));
        }
        // If the rollout is stuck, the checks say so.
        let timeout = RECOVERY_TIMEOUT * self.site.cluster.shape.members;
        wait_until("the rollout has ended", timeout, || {
            self.site.ensure_settled()
        })
        .ok();
        self.judge_series_changes(false);
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_runs_what_requires_no_decision() {
        for (line, advice) in [
            ("kubectl logs db-0 -p", Advice::Look),
            ("kubectl mariadb operation show db", Advice::Look),
            ("kubectl mariadb sql db -e 'SHOW TABLES'", Advice::Look),
            (
                "kubectl mariadb sql db --write -e 'START SLAVE'",
                Advice::Run,
            ),
            ("kubectl mariadb backup logs monday", Advice::Run),
            ("kubectl rollout restart deploy/web", Advice::Run),
            ("kubectl mariadb repair db --image IMAGE", Advice::Decide),
            (
                "kubectl mariadb failover db --accept-data-loss=0-1-5",
                Advice::Decide,
            ),
        ] {
            assert_eq!(classify(line), advice, "{line}");
        }
    }
}
